//! Determines how to reach a target.

use super::config::{Options, Query, SshConfig};
use super::settings::{Host, Jumps, Local};
use crate::{Hop, JumpHost, Proxy, Setting, Source, SshError, Target};

/// The maximum number of jump hosts. Longer routes are usually loops.
const MAX_JUMPS: usize = 8;

/// How to reach a target.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Route {
    /// The target. Its proxy leads to the jump hosts.
    pub hop: Hop,
    /// The name and settings of each host on the route, the nearest first.
    pub settings: Vec<(String, Vec<Setting>)>,
}

/// # Errors
/// ssh_config is invalid, or there are too many jump hosts.
pub(super) async fn route(target: &Target, config: &SshConfig, local: &Local<'_>) -> Result<Route, SshError> {
    let query = |host: &str| Query {
        config: target.config.clone(),
        host: host.to_owned(),
        user: target.user.clone(),
        port: target.port,
    };
    let query = match &target.ssh_address {
        Some(address) => query(address),
        // If the user has configured `ssh node01`, the inventory need not repeat the options.
        None if target.name != target.address && config.mentions(&query(&target.name)).await? => query(&target.name),
        None => query(&target.address),
    };
    let options = config.options(&query).await?;
    let jumps = match &target.jump {
        Some(hosts) => Jumps { hosts: hosts.clone(), source: Source::Inventory },
        None => configured_jumps(&options, &query.host)?,
    };
    let mut router = Router { target, config, local, settings: Vec::new() };
    let proxy = Box::pin(router.proxy(&jumps, 0)).await?;
    let name = query.host.clone();
    let (hop, settings) = Host { target, is_target: true, query, options, local }.resolve(proxy, &jumps);
    router.settings.push((name, settings));
    Ok(Route { hop, settings: router.settings })
}

/// The jump hosts in ssh_config.
fn configured_jumps(options: &Options, host: &str) -> Result<Jumps, SshError> {
    let Some(list) = options.one("ProxyJump") else { return Ok(Jumps { hosts: Vec::new(), source: Source::Default }) };
    let hosts = JumpHost::parse_list(list);
    let hosts = hosts.ok_or_else(|| SshError::config(host, format!("ProxyJump `{list}` is invalid")))?;
    Ok(Jumps { hosts, source: Source::SshConfig })
}

struct Router<'a> {
    target: &'a Target,
    config: &'a SshConfig,
    local: &'a Local<'a>,
    settings: Vec<(String, Vec<Setting>)>,
}

impl Router<'_> {
    /// The last of the jump hosts, each reached through the one before. As in OpenSSH, ProxyJump in ssh_config applies
    /// only to the first one. `further` is the number of jump hosts after these.
    async fn proxy(&mut self, jumps: &Jumps, further: usize) -> Result<Proxy, SshError> {
        let (target, local) = (self.target, self.local);
        let count = further + jumps.hosts.len();
        if count > MAX_JUMPS {
            let why = format!("there are more than {MAX_JUMPS} jump hosts");
            return Err(SshError::config(&target.name, why));
        }
        let mut proxy = Proxy::None;
        for (index, jump) in jumps.hosts.iter().enumerate() {
            let query = Query {
                config: target.config.clone(),
                host: jump.host.clone(),
                user: jump.user.clone(),
                port: jump.port,
            };
            let options = self.config.options(&query).await?;
            let before = if index == 0 {
                let own = configured_jumps(&options, &jump.host)?;
                proxy = Box::pin(self.proxy(&own, count)).await?;
                own
            } else {
                Jumps { hosts: jumps.hosts[..index].to_vec(), source: jumps.source }
            };
            let (hop, mut settings) = Host { target, is_target: false, query, options, local }.resolve(proxy, &before);
            // A port or a user in the list of jump hosts has the source of that list.
            for setting in &mut settings {
                if matches!(setting.keyword, "Port" | "User") && setting.source == Source::Inventory {
                    setting.source = jumps.source;
                }
            }
            self.settings.push((jump.host.clone(), settings));
            proxy = Proxy::Jump(Box::new(hop));
        }
        Ok(proxy)
    }
}
