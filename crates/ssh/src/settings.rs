//! Determines the settings of a host: the inventory comes first, then ssh_config, then defaults.

use std::fmt;
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::time::Duration;

use super::config::{Options, Query, Tokens};
use super::hop::known_names;
use crate::{Algorithms, Hop, HostKeyChecking, HostKeys, JumpHost, KnownName, Login, Method, Proxy, Target};

/// The supported authentication methods in OpenSSH's order, and the keywords that disable them.
const METHODS: [(Method, &str); 3] = [
    (Method::PublicKey, "PubkeyAuthentication"),
    (Method::KeyboardInteractive, "KbdInteractiveAuthentication"),
    (Method::Password, "PasswordAuthentication"),
];

/// The source of a setting.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Source {
    /// The inventory.
    Inventory,
    /// The user's or the system's ssh_config.
    SshConfig,
    /// A default.
    Default,
}

impl fmt::Display for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Inventory => "inventory",
            Self::SshConfig => "ssh_config",
            Self::Default => "default",
        })
    }
}

/// A setting of a host.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Setting {
    /// The keyword of ssh_config(5).
    pub keyword: &'static str,
    /// The value.
    pub value: String,
    /// The source of the value.
    pub source: Source,
}

/// The user of this machine.
pub(super) struct Local<'a> {
    pub(super) home: Option<&'a Path>,
    pub(super) agent: Option<&'a Path>,
    pub(super) user: &'a str,
}

/// The jump hosts before a host, and where they are configured.
pub(super) struct Jumps {
    pub(super) hosts: Vec<JumpHost>,
    pub(super) source: Source,
}

/// A host on the route, and the sources of its settings.
pub(super) struct Host<'a> {
    pub(super) target: &'a Target,
    /// Whether this is the target itself, and not a jump host.
    pub(super) is_target: bool,
    pub(super) query: Query,
    pub(super) options: Options,
    pub(super) local: &'a Local<'a>,
}

/// The settings chosen so far.
struct Settings<'a> {
    options: &'a Options,
    list: Vec<Setting>,
}

impl Settings<'_> {
    fn record(&mut self, keyword: &'static str, value: String, source: Source) {
        self.list.push(Setting { keyword, value, source });
    }

    /// Chooses the first value, and records it as `show` formats it.
    fn choose<T>(
        &mut self,
        keyword: &'static str,
        inventory: Option<T>,
        config: Option<T>,
        default: T,
        show: impl Fn(&T) -> String,
    ) -> T {
        let (value, source) = match (inventory, config) {
            (Some(value), _) => (value, Source::Inventory),
            (None, Some(value)) => (value, Source::SshConfig),
            (None, None) => (default, Source::Default),
        };
        self.record(keyword, show(&value), source);
        value
    }

    /// Chooses a value that can be parsed and shown as it is.
    fn value<T: FromStr + ToString>(&mut self, keyword: &'static str, inventory: Option<T>, default: T) -> T {
        self.choose(keyword, inventory, self.options.parsed(keyword), default, T::to_string)
    }

    /// Chooses a time. OpenSSH disables a limit of 0 s, which is not supported here.
    fn seconds(&mut self, keyword: &'static str, inventory: Option<Duration>, default: u64) -> Duration {
        let config = self.options.parsed::<u64>(keyword).filter(|seconds| *seconds > 0).map(Duration::from_secs);
        self.choose(keyword, inventory, config, Duration::from_secs(default), |time| time.as_secs_f64().to_string())
    }

    fn flag(&mut self, keyword: &'static str) -> bool {
        let config = self.options.one(keyword).map(|value| matches!(value, "yes" | "true"));
        self.choose(keyword, None, config, false, |flag| if *flag { "yes" } else { "no" }.to_owned())
    }

    /// Records a setting that only ssh_config can have.
    fn optional(&mut self, keyword: &'static str, value: Option<&str>) {
        let source = if value.is_some() { Source::SshConfig } else { Source::Default };
        self.record(keyword, value.unwrap_or("none").to_owned(), source);
    }

    fn algorithms(&mut self, keyword: &'static str) -> Vec<String> {
        let config = self.options.one(keyword).map(|list| list.split(',').map(str::to_owned).collect());
        self.choose(keyword, None, config, Vec::new(), |list| or(list.join(","), "any"))
    }
}

impl Host<'_> {
    /// The settings as a [`Hop`], and as a list for the user.
    pub(super) fn resolve(&self, proxy: Proxy, jumps: &Jumps) -> (Hop, Vec<Setting>) {
        let Self { target, query, options, local, .. } = self;
        let mut settings = Settings { options, list: Vec::new() };
        let host_name = options.one("HostName").map(|host| host.replace("%h", &query.host));
        // A HostName in ssh_config overrides the address in the inventory.
        let address = target.ssh_address.as_ref().unwrap_or(&target.address);
        let address = (self.is_target && host_name.is_none()).then(|| address.clone());
        let host = settings.choose("HostName", address, host_name, query.host.clone(), String::clone);
        let port = settings.value("Port", query.port, 22);
        let user = settings.value("User", query.user.clone(), local.user.to_owned());
        let key_alias = options.some("HostKeyAlias");
        let tokens = Tokens {
            home: local.home,
            host: &host,
            name: &query.host,
            key_name: key_alias.unwrap_or(&query.host),
            port,
            user: &user,
            local_user: local.user,
        };

        // `ssh -G` prints either ProxyCommand or ProxyJump, whichever comes first. Jump hosts from the inventory, or on
        // the way to this jump host, override both.
        let is_overridden = !jumps.hosts.is_empty() || jumps.source == Source::Inventory;
        let command = options.some("ProxyCommand").filter(|_| !is_overridden).map(|command| tokens.expand(command));
        let jump_names: Vec<String> = jumps.hosts.iter().map(ToString::to_string).collect();
        settings.record("ProxyJump", or(jump_names.join(","), "none"), jumps.source);
        settings.optional("ProxyCommand", command.as_deref());

        let login = self.login(&mut settings, &tokens);
        let names = known_names(&host, port, key_alias, self.is_target.then_some(target.name.as_str()));
        let host_keys = self.host_keys(&mut settings, &tokens, names);
        settings.optional("HostKeyAlias", key_alias);
        let keepalives = options.parsed::<u32>("ServerAliveCountMax").filter(|count| *count > 0);
        let hop = Hop {
            name: query.host.clone(),
            host,
            port,
            user,
            login,
            host_keys,
            connect_timeout: settings.seconds("ConnectTimeout", target.connect_timeout, 10),
            is_timeout_configured: options.parsed::<u64>("ConnectTimeout").is_some_and(|seconds| seconds > 0),
            tcp_timeout: target.tcp_timeout,
            // With three keepalives, a dead connection is detected after 20 s.
            keepalive: settings.seconds("ServerAliveInterval", target.keepalive, 5),
            keepalive_max: settings.choose("ServerAliveCountMax", None, keepalives, 3, u32::to_string),
            algorithms: Algorithms {
                ciphers: settings.algorithms("Ciphers"),
                kex: settings.algorithms("KexAlgorithms"),
                macs: settings.algorithms("MACs"),
                host_keys: settings.algorithms("HostKeyAlgorithms"),
            },
            proxy: command.map_or(proxy, Proxy::Command),
        };
        (hop, settings.list)
    }

    fn login(&self, settings: &mut Settings<'_>, tokens: &Tokens<'_>) -> Login {
        let options = &self.options;
        let files = |keyword: &str| Some(tokens.paths(options.all(keyword)?.iter().map(String::as_str)));
        let identity_is_required = !self.target.identity.is_empty();
        let own = identity_is_required.then(|| self.target.identity.clone());
        let identity = settings.choose("IdentityFile", own, files("IdentityFile"), Vec::new(), |files| {
            or(join(files), "~/.ssh/id_ed25519 ~/.ssh/id_ecdsa ~/.ssh/id_rsa")
        });
        let certificates = settings
            .choose("CertificateFile", None, files("CertificateFile"), Vec::new(), |files| or(join(files), "none"));
        let identities_only = settings.flag("IdentitiesOnly");
        let agent = options.one("IdentityAgent").map(|agent| self.agent_socket(agent, tokens));
        let default_agent = (self.local.agent.map(Path::to_owned), "SSH_AUTH_SOCK".to_owned());
        let (agent, _) = settings.choose("IdentityAgent", None, agent, default_agent, |(_, shown)| shown.clone());

        let is_enabled = |(_, keyword): &&(Method, &str)| !matches!(options.one(keyword), Some("no" | "false"));
        let enabled: Vec<Method> = METHODS.iter().filter(is_enabled).map(|(method, _)| *method).collect();
        let preferred = options.one("PreferredAuthentications").map(|list| {
            let methods = list.split(',').filter_map(|name| name.trim().parse().ok());
            methods.filter(|method| enabled.contains(method)).collect()
        });
        let configured = preferred.or_else(|| (enabled.len() < METHODS.len()).then(|| enabled.clone()));
        let methods = settings.choose("PreferredAuthentications", None, configured, enabled, |methods| {
            methods.iter().map(String::from).collect::<Vec<_>>().join(",")
        });
        let password_prompts = settings.value("NumberOfPasswordPrompts", None, 3);
        let is_default_user = self.query.user.is_none() && options.one("User").is_none();
        Login {
            is_default_user,
            identity,
            identity_is_required,
            identities_only,
            certificates,
            agent,
            methods,
            password_prompts,
        }
    }

    /// The path of the agent's socket, and the text for the user.
    fn agent_socket(&self, value: &str, tokens: &Tokens<'_>) -> (Option<PathBuf>, String) {
        let path = match value {
            "none" => None,
            "SSH_AUTH_SOCK" => return (self.local.agent.map(Path::to_owned), value.to_owned()),
            variable if variable.starts_with('$') => {
                let name = variable.trim_start_matches('$').trim_start_matches('{').trim_end_matches('}');
                std::env::var_os(name).map(PathBuf::from)
            }
            path => Some(tokens.path(path)),
        };
        let shown = path.as_ref().map_or_else(|| "none".to_owned(), |path| path.display().to_string());
        (path, shown)
    }

    fn host_keys(&self, settings: &mut Settings<'_>, tokens: &Tokens<'_>, names: Vec<KnownName>) -> HostKeys {
        let (target, options) = (self.target, &self.options);
        let show = |files: &Vec<PathBuf>| or(join(files), "none");
        let files = |keyword: &str| Some(tokens.paths(options.one(keyword)?.split_ascii_whitespace()));
        let own = (!target.known_hosts.is_empty()).then(|| target.known_hosts.clone());
        // The files of the inventory replace the global ones, too.
        let no_global = own.is_some().then(Vec::new);
        let user_defaults = match tokens.home {
            Some(_) => tokens.paths(["~/.ssh/known_hosts", "~/.ssh/known_hosts2"].into_iter()),
            None => Vec::new(),
        };
        let user_files = settings.choose("UserKnownHostsFile", own, files("UserKnownHostsFile"), user_defaults, show);
        let global_defaults = ["/etc/ssh/ssh_known_hosts", "/etc/ssh/ssh_known_hosts2"].map(PathBuf::from).to_vec();
        let global_files = files("GlobalKnownHostsFile");
        let global_files = settings.choose("GlobalKnownHostsFile", no_global, global_files, global_defaults, show);
        let checking = options.one("StrictHostKeyChecking").map(|value| match value {
            "accept-new" => HostKeyChecking::AcceptNew,
            "no" | "off" | "false" => HostKeyChecking::Off,
            // Also for `ask`.
            _ => HostKeyChecking::Strict,
        });
        let (own, default) = (target.host_key_checking, HostKeyChecking::Strict);
        let pinned = if self.is_target { target.host_key.clone() } else { Vec::new() };
        let is_on = |keyword| matches!(options.one(keyword), Some("yes" | "true"));
        let asks = checking.unwrap_or(default) == HostKeyChecking::Strict
            && own.is_none()
            && pinned.is_empty()
            && !is_on("StrictHostKeyChecking")
            && !is_on("BatchMode");
        let show_checking = |checking: &HostKeyChecking| if asks { "ask".to_owned() } else { checking.to_string() };
        let checking = settings.choose("StrictHostKeyChecking", own, checking, default, show_checking);
        let hashed = settings.flag("HashKnownHosts");
        let revoked = options.some("RevokedHostKeys").map(|file| tokens.path(file));
        settings.optional("RevokedHostKeys", revoked.as_ref().map(|path| path.display().to_string()).as_deref());
        if !pinned.is_empty() {
            settings.record("host_key", pinned.join(" "), Source::Inventory);
        }
        HostKeys { names, files: user_files, global_files, revoked, checking, asks, pinned, hashed }
    }
}

fn join(paths: &[PathBuf]) -> String {
    paths.iter().map(|path| path.display().to_string()).collect::<Vec<_>>().join(" ")
}

/// `text`, or `default` if it is empty.
fn or(text: String, default: &str) -> String {
    if text.is_empty() { default.to_owned() } else { text }
}
