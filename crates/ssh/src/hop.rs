//! The settings for one host on the way to a target, after ssh_config and defaults.

use std::path::PathBuf;
use std::time::Duration;

use crate::{HostKeyChecking, Method, Peer};

/// A host to connect to: the target or a jump host.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Hop {
    /// The argument for `ssh`.
    pub name: String,
    /// HostName: the name or address to connect to.
    pub host: String,
    /// The port of sshd.
    pub port: u16,
    /// The user to log in as.
    pub user: String,
    /// What to log in with.
    pub login: Login,
    /// How to verify the host key.
    pub host_keys: HostKeys,
    /// The allowed algorithms.
    pub algorithms: Algorithms,
    /// The time limit for each of: TCP connect, key exchange, login.
    pub connect_timeout: Duration,
    /// Whether ssh_config sets `ConnectTimeout`.
    pub is_timeout_configured: bool,
    /// A lower limit for the TCP connect alone.
    pub tcp_timeout: Option<Duration>,
    /// The time between two keepalives on an idle connection.
    pub keepalive: Duration,
    /// The number of unanswered keepalives after which the connection counts as dead.
    pub keepalive_max: u32,
    /// What the connection goes through.
    pub proxy: Proxy,
}

impl Hop {
    /// The time limit for the TCP connect.
    #[must_use]
    pub fn tcp_limit(&self) -> Duration {
        self.tcp_timeout.unwrap_or(Duration::MAX).min(self.connect_timeout)
    }

    /// The host for messages, before its address is known.
    pub(super) fn peer(&self) -> Peer {
        let via = match &self.proxy {
            Proxy::None => None,
            Proxy::Jump(jump) => Some(jump.name.as_str().into()),
            Proxy::Command(_) => Some("its ProxyCommand".into()),
        };
        Peer { via, ..Peer::new(&self.host, self.port) }
    }
}

/// What a connection goes through.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Proxy {
    /// Nothing.
    None,
    /// ProxyJump: a jump host, which can have a proxy itself.
    Jump(Box<Hop>),
    /// ProxyCommand: a shell command whose stdin and stdout lead to the host. Its tokens are expanded.
    Command(String),
}

/// What to log in with (ssh_config(5)).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Login {
    /// Whether neither the inventory nor ssh_config names a user, so that the local user's name applies.
    pub is_default_user: bool,
    /// IdentityFile. Empty means the default files in `~/.ssh`.
    pub identity: Vec<PathBuf>,
    /// Whether the identity files are from the inventory, so that a missing one is an error.
    pub identity_is_required: bool,
    /// IdentitiesOnly: use only those keys of the agent that are also identity files.
    pub identities_only: bool,
    /// CertificateFile, in addition to the certificates next to the identity files.
    pub certificates: Vec<PathBuf>,
    /// IdentityAgent: the agent's socket.
    pub agent: Option<PathBuf>,
    /// PreferredAuthentications, without disabled methods.
    pub methods: Vec<Method>,
    /// NumberOfPasswordPrompts.
    pub password_prompts: u32,
}

/// How to verify a host key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HostKeys {
    /// The host's names in known_hosts files. New keys are stored under the first one.
    pub names: Vec<KnownName>,
    /// UserKnownHostsFile. New keys are stored in the first file.
    pub files: Vec<PathBuf>,
    /// GlobalKnownHostsFile.
    pub global_files: Vec<PathBuf>,
    /// RevokedHostKeys.
    pub revoked: Option<PathBuf>,
    /// StrictHostKeyChecking.
    pub checking: HostKeyChecking,
    /// Whether the user may be asked about an unknown key.
    pub asks: bool,
    /// The allowed fingerprints. If there are any, known_hosts files only revoke keys.
    pub pinned: Vec<String>,
    /// HashKnownHosts: store names as hashes.
    pub hashed: bool,
}

impl HostKeys {
    pub(super) fn all_files(&self) -> Vec<PathBuf> {
        self.files.iter().chain(&self.global_files).cloned().collect()
    }
}

/// A name in known_hosts files.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KnownName {
    /// `host`, `[host]:port`, or the value of HostKeyAlias.
    pub text: String,
    /// Whether another key under this name does not count as a changed key.
    pub weak: bool,
}

impl KnownName {
    /// The name in certificates, which is without the port.
    pub(super) fn principal(&self) -> &str {
        let host = self.text.strip_prefix('[').and_then(|rest| rest.rsplit_once("]:"));
        host.map_or(&self.text, |(host, _)| host)
    }
}

/// The names of a host in known_hosts files. `alias` is its HostKeyAlias, `name` its name in the inventory.
pub(super) fn known_names(host: &str, port: u16, alias: Option<&str>, name: Option<&str>) -> Vec<KnownName> {
    if let Some(alias) = alias {
        return vec![KnownName { text: alias.to_ascii_lowercase(), weak: false }];
    }
    let mut names: Vec<KnownName> = Vec::new();
    for host in [Some(host), name].into_iter().flatten().map(str::to_ascii_lowercase) {
        // As in OpenSSH, a key for the default port is also valid for other ports.
        let with_port = if port == 22 { host.clone() } else { format!("[{host}]:{port}") };
        for (text, weak) in [(with_port, false), (host, true)] {
            if names.iter().all(|name| name.text != text) {
                names.push(KnownName { text, weak });
            }
        }
    }
    names
}

/// Algorithms by their protocol names, in the order of preference. An empty list allows all.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Algorithms {
    /// Ciphers.
    pub ciphers: Vec<String>,
    /// KexAlgorithms.
    pub kex: Vec<String>,
    /// MACs.
    pub macs: Vec<String>,
    /// HostKeyAlgorithms.
    pub host_keys: Vec<String>,
}
