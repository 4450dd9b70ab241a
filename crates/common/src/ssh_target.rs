//! How the inventory says to reach a host.

use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

/// How the inventory says to reach a host. ssh_config and defaults provide the missing settings.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Target {
    /// The name in the inventory. If ssh_config has options for it, they apply.
    pub name: String,
    /// The address of the host.
    pub address: String,
    /// The argument for `ssh` if it is not `address`: a name, an address, or an alias in ssh_config.
    pub ssh_address: Option<String>,
    /// The port of sshd.
    pub port: Option<u16>,
    /// The user to log in as.
    pub user: Option<String>,
    /// Private key files. Their copies in the agent are tried first, the agent's other keys last.
    pub identity: Vec<PathBuf>,
    /// Files with host keys. New keys (`accept-new`) are stored in the first one.
    pub known_hosts: Vec<PathBuf>,
    /// The allowed fingerprints (`SHA256:…`) of the host key. They replace known_hosts files.
    pub host_key: Vec<String>,
    /// How to handle unknown host keys.
    pub host_key_checking: Option<HostKeyChecking>,
    /// The jump hosts, the nearest first. An empty list overrides ssh_config.
    pub jump: Option<Vec<JumpHost>>,
    /// The ssh_config to read.
    pub config: ConfigFile,
    /// The time limit for each of: TCP connect, key exchange, login.
    pub connect_timeout: Option<Duration>,
    /// A lower limit for the TCP connect alone, which the kernel of a busy host answers at once.
    pub tcp_timeout: Option<Duration>,
    /// The time between two keepalives on an idle connection. It counts as dead after three unanswered ones.
    pub keepalive: Option<Duration>,
}

impl Target {
    /// A target with only a name and an address.
    #[must_use]
    pub fn new(name: &str, address: &str) -> Self {
        Self { name: name.to_owned(), address: address.to_owned(), ..Self::default() }
    }
}

/// The ssh_config to read.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub enum ConfigFile {
    /// The files of the user and the system, as `ssh` does.
    #[default]
    Usual,
    /// Only this file, as `ssh -F` does.
    File(PathBuf),
    /// None.
    None,
}

/// How to handle host keys. Revoked keys are always refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum HostKeyChecking {
    /// Accept only known keys.
    #[default]
    Strict,
    /// Also accept and store the keys of new hosts.
    AcceptNew,
    /// Accept all keys. A host whose key has changed gets no password and no file.
    Off,
}

impl fmt::Display for HostKeyChecking {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Strict => "strict",
            Self::AcceptNew => "accept-new",
            Self::Off => "off",
        })
    }
}

/// A jump host: `[user@]host[:port]` (ProxyJump in ssh_config(5)).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct JumpHost {
    /// The user to log in as.
    pub user: Option<String>,
    /// A name, an address, or an alias in ssh_config.
    pub host: String,
    /// The port of sshd.
    pub port: Option<u16>,
}

impl JumpHost {
    /// Parses `host`, `user@host:port`, `[2001:db8::1]:22` or `ssh://user@host:port`.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let text = text.trim();
        let text = text.strip_prefix("ssh://").map_or(text, |rest| rest.trim_end_matches('/'));
        let (user, address) = text.rsplit_once('@').map_or((None, text), |(user, address)| (Some(user), address));
        let (host, port) = match (address.strip_prefix('['), address.find(':')) {
            (Some(rest), _) => rest.split_once(']')?,
            (None, Some(colon)) if address.rfind(':') == Some(colon) => address.split_at(colon),
            // A name, or an IPv6 address without a port.
            (None, _) => (address, ""),
        };
        let port = match port {
            "" => None,
            port => Some(port.strip_prefix(':')?.parse().ok().filter(|port| *port > 0)?),
        };
        let is_invalid = |text: &str| text.is_empty() || text.starts_with('-') || text.contains(char::is_whitespace);
        if is_invalid(host) || user.is_some_and(is_invalid) {
            return None;
        }
        Some(Self { user: user.map(str::to_owned), host: host.to_owned(), port })
    }

    /// Parses a list with commas. `none` is an empty list.
    #[must_use]
    pub fn parse_list(text: &str) -> Option<Vec<Self>> {
        if text.trim().eq_ignore_ascii_case("none") {
            return Some(Vec::new());
        }
        text.split(',').map(Self::parse).collect()
    }
}

impl fmt::Display for JumpHost {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(user) = &self.user {
            write!(f, "{user}@")?;
        }
        match self.port {
            Some(port) => f.write_str(&host_port(&self.host, port)),
            None => f.write_str(&self.host),
        }
    }
}

/// `host:port`, with brackets around an IPv6 address.
pub fn host_port(host: &str, port: u16) -> String {
    if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}

#[cfg(test)]
mod tests {
    use super::JumpHost;

    #[test]
    fn jump_hosts_have_the_format_of_openssh() {
        for (text, expected) in [
            ("bastion", Some((None, "bastion", None))),
            ("ops@bastion:2222", Some((Some("ops"), "bastion", Some(2222)))),
            (" ssh://ops@bastion:22/ ", Some((Some("ops"), "bastion", Some(22)))),
            ("[2001:db8::1]:22", Some((None, "2001:db8::1", Some(22)))),
            ("a@b@[::1]", Some((Some("a@b"), "::1", None))),
            ("2001:db8::1", Some((None, "2001:db8::1", None))),
            ("", None),
            ("ops@", None),
            ("@b", None),
            ("-oProxyCommand=x", None),
            ("a b", None),
            ("a:0", None),
            ("a:x", None),
            ("[::1", None),
            ("[::1]22", None),
        ] {
            let parsed = JumpHost::parse(text);
            let parsed = parsed.as_ref().map(|jump| (jump.user.as_deref(), jump.host.as_str(), jump.port));
            assert_eq!(parsed, expected, "{text:?}");
        }
        assert_eq!(JumpHost::parse_list("none"), Some(Vec::new()));
        let list = JumpHost::parse_list("a@b:33,[::1]:2,c").unwrap();
        assert_eq!(list.iter().map(ToString::to_string).collect::<Vec<_>>(), ["a@b:33", "[::1]:2", "c"]);
        assert_eq!(JumpHost::parse_list("a,,b"), None);
    }
}
