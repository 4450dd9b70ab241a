//! `etcd-ha connect tunnel`

use crate::cli::context::Context;
use crate::cli::failure::{IoFailure, usage};
use crate::cli::query::{Patience, Query};
use crate::cli::terminal::interrupt::unless_stopped;
use clap::Args;
use common::error::{Error, ExitStatus};
use etcd_ha::clients::Forward;
use futures::future::join_all;
use model::desired::addresses::client_url;
use model::inventory::{Host, Inventory};
use report::{json, table};
use serde_json::json;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;
use tokio::net::TcpListener;
use tokio::task::JoinSet;

/// The time limit for the TCP connect to a host.
const CONNECT: Duration = Duration::from_secs(3);

const PORT_HINT: &str = "`--port` chooses the first port; `--port 0` takes any that are free";

/// Forward local ports to the members until Ctrl-C, for tools on this machine.
#[derive(Debug, Args)]
#[command(after_help = "\
Each member gets a port on 127.0.0.1, in the inventory's order. TLS connects the tool with the \
member, whose certificate is valid for 127.0.0.1 and localhost. Give a tool all endpoints, so that \
it can use another member if one is down. Do not use `--cluster` of etcdctl: it connects to the \
members' own URLs. Broken SSH connections are restored when a tool connects again.")]
pub(crate) struct Tunnel {
    #[command(flatten)]
    query: Query,
    /// The first member's port; the others follow. 0 chooses free ports.
    #[arg(long, value_name = "PORT", default_value_t = 12379)]
    port: u16,
    /// The address to listen on. With any but a loopback address, other machines can connect too.
    #[arg(long, value_name = "ADDRESS", default_value_t = IpAddr::V4(Ipv4Addr::LOCALHOST))]
    address: IpAddr,
}

impl Tunnel {
    pub fn run(self, context: Context) -> Result<ExitStatus, Error> {
        let inventory = self.query.target.load()?;
        crate::cli::pki_folder::issue_missing_admin(&context, &inventory)?;
        let ports = ports(self.port, inventory.hosts.len())?;
        self.query.ask(&context, inventory, Patience::allowing_slow_logins(CONNECT), async |hosts, stop| {
            let inventory = hosts.inventory();
            let (mut listeners, mut addresses) = (Vec::new(), Vec::new());
            for port in ports {
                let address = SocketAddr::new(self.address, port);
                let failed = |source| cannot_listen(address, source);
                let listener = TcpListener::bind(address).await.map_err(failed)?;
                addresses.push(listener.local_addr().map_err(failed)?);
                listeners.push(listener);
            }
            if !self.address.is_loopback() {
                let address = self.address;
                context
                    .output
                    .warn(&format!("other machines can connect to {address}; they need a client certificate"));
            }
            if !context.is_json() {
                context.output.out(&as_text(inventory, &addresses))?;
            }
            let output = context.output.clone();
            let forwards = Forward::to_all(&hosts, move |name, problem| {
                output.err(&match problem {
                    Some(problem) => format!("warning: member {name} cannot be reached: {problem}\n"),
                    None => format!("member {name} is reached again\n"),
                });
            });
            let mut accepting = JoinSet::new();
            for (forward, listener) in forwards.iter().zip(listeners) {
                accepting.spawn(forward.clone().accept(listener));
            }
            let serve = async {
                // Connect now, so that questions and errors come before the first tool connects.
                let problems = join_all(forwards.iter().map(|forward| forward.check(&hosts))).await;
                if context.is_json() {
                    context.output.out(&as_json(inventory, &addresses, &problems))?;
                }
                accepting.join_all().await;
                Ok::<_, Error>(())
            };
            unless_stopped(stop, serve).await.transpose()?;
            Ok(ExitStatus::Done)
        })?
    }
}

/// A port for each member.
fn ports(first: u16, members: usize) -> Result<Vec<u16>, Error> {
    if first == 0 {
        return Ok(vec![0; members]);
    }
    let ports: Vec<u16> = (first..=u16::MAX).take(members).collect();
    if ports.len() < members {
        let problem = format!("there are no ports for {members} members from {first} on: 65535 is the highest");
        return Err(usage(problem, PORT_HINT));
    }
    Ok(ports)
}

fn cannot_listen(address: SocketAddr, source: std::io::Error) -> IoFailure {
    let hint = match source.kind() {
        std::io::ErrorKind::AddrNotAvailable => "`--address` takes an address of this machine",
        _ => PORT_HINT,
    };
    IoFailure { hint: Some(hint.to_owned()), ..IoFailure::new(format!("cannot listen on {address}"), source) }
}

/// A table, and the settings for etcdctl on this machine.
fn as_text(inventory: &Inventory, addresses: &[SocketAddr]) -> String {
    let urls: Vec<String> = addresses.iter().map(|address| url(inventory, address)).collect();
    let head = ["MEMBER", "HERE", "THERE"].map(str::to_owned).to_vec();
    let rows = inventory.hosts.iter().zip(&urls);
    let rows = rows.map(|(host, url)| vec![host.name.clone(), url.clone(), client_url(host)]);
    let table = table(&std::iter::once(head).chain(rows).collect::<Vec<_>>());
    if !inventory.serves_https() {
        return format!("{table}\nfor an etcdctl on this machine:\n  export ETCDCTL_ENDPOINTS={}\n", urls.join(","));
    }
    let dir = std::path::absolute(&inventory.pki.dir).unwrap_or_else(|_| inventory.pki.dir.clone());
    let ca = inventory.pki.ca_files().certificate;
    let path = |path: std::path::PathBuf| common::shell::quote(&path.display().to_string());
    format!(
        "{table}\nfor an etcdctl on this machine:\n  export ETCDCTL_ENDPOINTS={}\n  export ETCDCTL_CACERT={}\n  export \
         ETCDCTL_CERT={}\n  export ETCDCTL_KEY={}\n",
        urls.join(","),
        path(ca),
        path(dir.join("admin.pem")),
        path(dir.join("admin-key.pem")),
    )
}

fn as_json(inventory: &Inventory, addresses: &[SocketAddr], problems: &[Option<String>]) -> String {
    let line = |((host, address), problem): ((&Host, &SocketAddr), &Option<String>)| {
        json(&json!({
            "v": 1, "member": host.name, "local": url(inventory, address),
            "remote": client_url(host), "reachable": problem.is_none(), "problem": problem,
        }))
    };
    inventory.hosts.iter().zip(addresses).zip(problems).map(line).collect()
}

/// The URL of a port. For one on all addresses, that is the loopback address, which the members' certificates have.
fn url(inventory: &Inventory, address: &SocketAddr) -> String {
    let ip = match address.ip() {
        IpAddr::V4(ip) if ip.is_unspecified() => Ipv4Addr::LOCALHOST.into(),
        IpAddr::V6(ip) if ip.is_unspecified() => Ipv6Addr::LOCALHOST.into(),
        ip => ip,
    };
    format!("{}://{}", if inventory.serves_https() { "https" } else { "http" }, SocketAddr::new(ip, address.port()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_port_per_member() {
        for (first, members, expected) in [
            (12379, 3, Some(vec![12379, 12380, 12381])),
            (0, 2, Some(vec![0, 0])),
            (65535, 1, Some(vec![65535])),
            (65534, 3, None),
        ] {
            assert_eq!(ports(first, members).ok(), expected, "{first} {members}");
        }
    }

    #[test]
    fn prints_the_settings_for_etcdctl() {
        let text = "cluster: x
pki: { dir: /p k/i }
hosts:
  - { name: a, address: 192.0.2.1 }
  - { name: member02, address: \"fd00::2\", etcd: { client_port: 4001 } }
";
        let inventory = Inventory::parse(std::path::Path::new("x.yaml"), text, None).unwrap();
        let addresses = ["127.0.0.1:12379", "0.0.0.0:12380"].map(|address| address.parse().unwrap());
        assert_eq!(
            as_text(&inventory, &addresses),
            "MEMBER    HERE                     THERE
a         https://127.0.0.1:12379  https://192.0.2.1:2379
member02  https://127.0.0.1:12380  https://[fd00::2]:4001

for an etcdctl on this machine:
  export ETCDCTL_ENDPOINTS=https://127.0.0.1:12379,https://127.0.0.1:12380
  export ETCDCTL_CACERT='/p k/i/ca.pem'
  export ETCDCTL_CERT='/p k/i/admin.pem'
  export ETCDCTL_KEY='/p k/i/admin-key.pem'
"
        );
        assert_eq!(
            as_json(&inventory, &addresses, &[None, None]).lines().nth(1).unwrap(),
            r#"{"v":1,"member":"member02","local":"https://127.0.0.1:12380","remote":"https://[fd00::2]:4001","reachable":true,"problem":null}"#
        );
    }
}
