//! Errors of connections and commands.

use std::error::Error;
use std::fmt;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use common::error::{ExitStatus, Explain};

use crate::{AuthFailure, CertificateFault, ChangedHostKey, HostKeyFacts, Peer, RevokedHostKey};

/// What failed on which host.
#[derive(Debug)]
pub struct SshError {
    /// The host.
    pub peer: Box<Peer>,
    /// What failed.
    pub kind: ErrorKind,
}

/// What failed. [`SshError`] has the messages.
#[derive(Debug, strum::IntoStaticStr)]
#[strum(serialize_all = "kebab-case", prefix = "ssh.")]
#[allow(missing_docs, reason = "the messages say it")]
pub enum ErrorKind {
    Config(String),
    JumpHost(Arc<SshError>),
    ProxyCommand(String),
    Resolve(io::Error),
    TcpTimeout(Duration),
    Refused,
    NoRoute(io::Error),
    Connect(io::Error),
    BannerTimeout(Duration),
    KexTimeout(Duration),
    /// With the text that the host sent instead of, or in addition to, SSH. Sshd closes connections early if there are
    /// more than MaxStartups.
    ClosedEarly(Option<String>),
    /// With the first line that the host sent.
    NotSsh(Option<String>),
    NoCommonAlgorithm {
        kind: &'static str,
        ours: String,
        theirs: String,
    },
    NoAlgorithmAllowed {
        /// The keyword of ssh_config(5).
        keyword: &'static str,
        allowed: String,
        known: String,
    },
    Handshake(Box<dyn Error + Send + Sync>),
    HostKeyUnknown {
        key: Box<HostKeyFacts>,
        /// The files that do not contain the key.
        files: Vec<PathBuf>,
    },
    HostKeyChanged(Box<ChangedHostKey>),
    /// Host key checking is off, but a secret was about to be sent.
    HostKeyDistrusted(Box<ChangedHostKey>),
    HostKeyRevoked(Box<RevokedHostKey>),
    /// The file of RevokedHostKeys cannot be used.
    RevokedKeys {
        path: PathBuf,
        why: String,
    },
    HostKeyNotPinned {
        presented: Vec<HostKeyFacts>,
        /// Fingerprints.
        pinned: Vec<String>,
    },
    /// A known_hosts file, or the input of a command.
    File {
        /// `read` or `write`.
        action: &'static str,
        path: PathBuf,
        source: io::Error,
    },
    KeyFile {
        path: PathBuf,
        source: io::Error,
    },
    AuthTimeout {
        user: String,
        after: Duration,
    },
    AuthFailed(Box<AuthFailure>),
    /// The connection was in use. The command may or may not have run.
    ConnectionLost(Loss),
    NoExitStatus,
    ChannelRefused(&'static str),
    ExecRefused,
    TerminalRefused,
    NulInCommand,
    IdleTimeout(Duration),
    OutputTooLong(usize),
    TunnelRefused {
        to: String,
        /// The settings of sshd forbid all tunnels.
        prohibited: bool,
        reason: &'static str,
    },
}

/// How an established connection ended.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[allow(missing_docs, reason = "the messages say it")]
pub enum Loss {
    #[error("closed by the other side")]
    Closed,
    #[error("closed by the other side, saying `{0}`")]
    Disconnected(String),
    /// Neither data nor answers to keepalives arrived.
    #[error("timed out")]
    Silent,
    #[error("{0}")]
    Broken(String),
}

impl ErrorKind {
    /// The error for `peer`.
    pub(crate) fn on(self, peer: &Peer) -> SshError {
        SshError { peer: Box::new(peer.clone()), kind: self }
    }
}

impl SshError {
    /// ssh_config cannot be used for `host`.
    pub(crate) fn config(host: &str, why: String) -> Self {
        Self { peer: Box::new(Peer::new(host, 22)), kind: ErrorKind::Config(why) }
    }

    /// Whether nothing answered at the other end of a tunnel, although the host allows tunnels.
    #[must_use]
    pub fn is_tunnel_refused(&self) -> bool {
        matches!(self.kind, ErrorKind::TunnelRefused { prohibited: false, .. })
    }

    /// Whether the host behaves as one does that restarts.
    #[must_use]
    pub fn is_out_of_reach(&self) -> bool {
        use ErrorKind::{
            BannerTimeout, ClosedEarly, Connect, ConnectionLost, KexTimeout, NoRoute, Refused, TcpTimeout,
        };
        matches!(self.kind, TcpTimeout(_) | Refused | NoRoute(_) | Connect(_))
            || matches!(self.kind, BannerTimeout(_) | KexTimeout(_) | ClosedEarly(_) | ConnectionLost(_))
    }

    /// Whether the settings of the host's sshd forbid tunnels.
    #[must_use]
    pub fn is_tunnel_prohibited(&self) -> bool {
        matches!(self.kind, ErrorKind::TunnelRefused { prohibited: true, .. })
    }
}

impl fmt::Display for SshError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let peer = &self.peer;
        match &self.kind {
            ErrorKind::Config(why) => write!(f, "ssh_config cannot be used for `{}`: {why}", peer.host),
            ErrorKind::JumpHost(_) => write!(f, "the jump host before `{peer}` cannot be used"),
            ErrorKind::ProxyCommand(why) => write!(f, "the ProxyCommand to `{peer}` failed: {why}"),
            ErrorKind::Resolve(_) => write!(f, "cannot resolve `{}`", peer.host),
            ErrorKind::TcpTimeout(after) => write!(f, "no answer from `{peer}` within {}", seconds(*after)),
            ErrorKind::Refused => write!(f, "`{peer}` refused the connection"),
            ErrorKind::NoRoute(_) => write!(f, "no route to `{peer}`"),
            ErrorKind::Connect(_) => write!(f, "cannot connect to `{peer}`"),
            ErrorKind::BannerTimeout(after) => {
                write!(f, "`{peer}` accepted the connection, but sent no SSH banner within {}", seconds(*after))
            }
            ErrorKind::KexTimeout(after) => {
                write!(f, "`{peer}` did not finish the key exchange within {}", seconds(*after))
            }
            ErrorKind::ClosedEarly(said) => {
                write!(f, "`{peer}` closed the connection before log-in{}", saying(said.as_deref()))
            }
            ErrorKind::NotSsh(said) => write!(f, "`{peer}` does not speak SSH{}", saying(said.as_deref())),
            ErrorKind::NoCommonAlgorithm { kind, ours, theirs } => {
                write!(
                    f,
                    "no common {kind} algorithm with `{peer}`: it offers {theirs}, and this machine offers {ours}"
                )
            }
            ErrorKind::NoAlgorithmAllowed { keyword, allowed, known } => {
                write!(f, "no usable algorithm for `{peer}`: {keyword} allows {allowed}, but supported are {known}")
            }
            ErrorKind::Handshake(_) => write!(f, "the key exchange with `{peer}` failed"),
            ErrorKind::HostKeyUnknown { key, files } => {
                write!(f, "the host key of `{peer}` is unknown: {key} is {}", nowhere(files))?;
                f.write_str(&ignored(key.certificate.as_ref()))
            }
            ErrorKind::HostKeyChanged(key) => {
                write!(f, "the host key of `{peer}` has changed: {key}{}", ignored(key.presented.certificate.as_ref()))
            }
            ErrorKind::HostKeyDistrusted(key) => {
                write!(f, "`{peer}` gets no password and no file, since its host key has changed: {key}")
            }
            ErrorKind::HostKeyRevoked(key) => write!(f, "the host key of `{peer}`, {key}"),
            ErrorKind::RevokedKeys { path, why } => {
                write!(f, "`{}` cannot be used to check the host key of `{peer}`: {why}", path.display())
            }
            ErrorKind::HostKeyNotPinned { presented, pinned } => {
                let presented: Vec<String> = presented.iter().map(ToString::to_string).collect();
                let (presented, pinned) = (presented.join(", "), pinned.join(", "));
                write!(f, "the host key of `{peer}` is not the one in the inventory: ")?;
                write!(f, "it presents {presented}, but the inventory has {pinned}")
            }
            ErrorKind::File { action, path, .. } => write!(f, "cannot {action} `{}`", path.display()),
            ErrorKind::KeyFile { path, .. } => write!(f, "cannot read the identity file `{}`", path.display()),
            ErrorKind::AuthTimeout { user, after } => {
                write!(f, "the login as `{user}` on `{peer}` did not finish within {}", seconds(*after))
            }
            ErrorKind::AuthFailed(failure) => write!(f, "cannot log in as `{}` on `{peer}`: {failure}", failure.user),
            ErrorKind::ConnectionLost(loss) => write!(f, "lost the connection to `{peer}`: {loss}"),
            ErrorKind::NoExitStatus => write!(f, "`{peer}` ended the command without an exit status"),
            ErrorKind::ChannelRefused(reason) => write!(f, "`{peer}` opens no session for a command: {reason}"),
            ErrorKind::ExecRefused => write!(f, "`{peer}` refused to run the command"),
            ErrorKind::TerminalRefused => write!(f, "`{peer}` provides no terminal"),
            ErrorKind::NulInCommand => write!(f, "the command for `{peer}` contains a NUL byte"),
            ErrorKind::IdleTimeout(after) => {
                write!(f, "the command on `{peer}` read no more input and did not end for {}", seconds(*after))
            }
            ErrorKind::OutputTooLong(limit) => write!(f, "the command on `{peer}` wrote more than {limit} bytes"),
            ErrorKind::TunnelRefused { to, reason, .. } => write!(f, "`{peer}` opens no tunnel to `{to}`: {reason}"),
        }
    }
}

impl Error for SshError {
    fn source(&self) -> Option<&(dyn Error + 'static)> {
        match &self.kind {
            ErrorKind::JumpHost(source) => Some(&**source),
            ErrorKind::Handshake(source) => Some(&**source),
            ErrorKind::Resolve(source)
            | ErrorKind::NoRoute(source)
            | ErrorKind::Connect(source)
            | ErrorKind::File { source, .. }
            | ErrorKind::KeyFile { source, .. } => Some(source),
            _ => None,
        }
    }
}

impl Explain for SshError {
    fn kind(&self) -> &'static str {
        match &self.kind {
            ErrorKind::JumpHost(source) => source.kind(),
            kind => kind.into(),
        }
    }

    fn hint(&self) -> Option<String> {
        let port = self.peer.port;
        let hint = match &self.kind {
            ErrorKind::JumpHost(source) => return source.hint(),
            ErrorKind::AuthFailed(failure) => return Some(failure.hint()),
            ErrorKind::TcpTimeout(_) => {
                return Some(format!("check that the host is up and that no firewall drops port {port}"));
            }
            ErrorKind::Refused => return Some(format!("check that sshd runs there and listens on port {port}")),
            ErrorKind::NoAlgorithmAllowed { keyword, .. } => {
                return Some(format!("allow one of them by {keyword} in ssh_config, or set `ssh.config: none`"));
            }
            ErrorKind::HostKeyChanged(key) | ErrorKind::HostKeyDistrusted(key) => {
                return Some(format!(
                    "if the host was reinstalled, compare the fingerprint on its console and remove the old key \
                     with `ssh-keygen -R '{}' -f {}`; otherwise the connection may be intercepted",
                    key.presented.name,
                    key.file.display()
                ));
            }
            ErrorKind::Config(_) => "check the output of `ssh -G` for the host, or set `ssh.config: none`",
            ErrorKind::ProxyCommand(_) => "run the command by hand, as `etcd-ha ssh show` shows it",
            ErrorKind::Resolve(_) => "check the name, or give the host's IP address",
            ErrorKind::NoRoute(_) => "check the address, that the host is up, and the network between",
            ErrorKind::BannerTimeout(_) | ErrorKind::KexTimeout(_) => {
                "sshd hangs or the host is overloaded; check its console"
            }
            ErrorKind::ClosedEarly(_) => {
                "see sshd's log on the host; MaxStartups, PerSourcePenalties, hosts.deny and fail2ban all do this"
            }
            ErrorKind::NotSsh(_) => "check the port",
            ErrorKind::HostKeyUnknown { key, .. } => {
                return Some(format!(
                    "compare the fingerprint with `{}` on the host itself, then run \
                     `etcd-ha ssh trust`, with the address if the inventory lacks the host; `adopt` and `replace` also \
                     take `--accept-new`, and an inventory `host_key_checking: accept-new`",
                    key.fingerprint_command()
                ));
            }
            ErrorKind::RevokedKeys { .. } => "fix the file that RevokedHostKeys in ssh_config names",
            ErrorKind::HostKeyNotPinned { .. } => {
                "if the host was reinstalled, compare the fingerprint on its console and change `host_key` in the \
                 inventory; otherwise the connection may be intercepted"
            }
            ErrorKind::HostKeyRevoked(_) => "this key must not be used again: give the host a new one",
            ErrorKind::KeyFile { .. } => "check `identity` in the inventory",
            ErrorKind::ChannelRefused(_) => "check MaxSessions in the host's sshd_config",
            ErrorKind::ExecRefused => "check ForceCommand and the user's login shell on the host",
            ErrorKind::TerminalRefused => {
                "check PermitTTY in the host's sshd_config, and `no-pty` in the user's authorized_keys"
            }
            ErrorKind::NoExitStatus => "the command may or may not have run",
            ErrorKind::TunnelRefused { prohibited: true, .. } => {
                "check AllowTcpForwarding and PermitOpen in the host's sshd_config"
            }
            _ => return None,
        };
        Some(hint.to_owned())
    }

    fn exit(&self) -> ExitStatus {
        match &self.kind {
            ErrorKind::KeyFile { .. } | ErrorKind::Config(_) | ErrorKind::NoAlgorithmAllowed { .. } => {
                ExitStatus::Usage
            }
            ErrorKind::JumpHost(source) => source.exit(),
            _ => ExitStatus::Failed,
        }
    }
}

/// `10 s` or `1.5 s`.
fn seconds(duration: Duration) -> String {
    let seconds = duration.as_secs_f64();
    if seconds.fract() == 0.0 { format!("{seconds:.0} s") } else { format!("{seconds:.1} s") }
}

fn saying(said: Option<&str>) -> String {
    said.map_or_else(String::new, |said| format!(", saying `{said}`"))
}

fn ignored(certificate: Option<&CertificateFault>) -> String {
    certificate.map_or_else(String::new, |fault| format!("; its certificate does not count: {fault}"))
}

fn nowhere(files: &[PathBuf]) -> String {
    if files.is_empty() {
        return "in no known_hosts file, because none is configured".to_owned();
    }
    let names: Vec<String> = files.iter().map(|file| format!("`{}`", file.display())).collect();
    format!("in none of {}", names.join(", "))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::{SshError, seconds};

    #[test]
    fn seconds_have_at_most_one_decimal() {
        assert_eq!(seconds(Duration::from_secs(10)), "10 s");
        assert_eq!(seconds(Duration::from_millis(1500)), "1.5 s");
    }

    /// clippy's `result_large_err`.
    #[test]
    fn errors_are_at_most_128_bytes() {
        assert!(size_of::<SshError>() <= 128, "{}", size_of::<SshError>());
    }
}
