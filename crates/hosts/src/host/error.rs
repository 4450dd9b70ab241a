//! What can go wrong on a host.

use super::lock_script::SILENCE;
use super::privilege::ElevationFailure;
use common::error::{ExitStatus, Explain, NewerFormat};
use model::host::{BECOME_ROOT, HostAccess, LockHolder};
use ssh::{ErrorKind, SshError};

/// An error on a host.
#[derive(Debug, thiserror::Error, strum::IntoStaticStr)]
#[strum(serialize_all = "kebab-case", prefix = "host.")]
#[allow(missing_docs, reason = "the messages say it")]
pub enum HostError {
    #[error("host `{host}`")]
    Ssh {
        host: String,
        #[source]
        source: Box<SshError>,
    },
    #[error("host `{host}` accepted the login, but did not answer within {} s", limit.as_secs())]
    NoAnswer { host: String, limit: std::time::Duration },
    /// The login works, but the login shell does not run scripts.
    #[error("host `{host}`: commands cannot be run as `{user}` (the login shell {status}): {output}")]
    NoShell { host: String, user: String, status: String, output: String },
    /// sudo or doas refused.
    #[error("host `{host}`: {}", denial(command, user, *refusal, message))]
    Privilege { host: String, user: String, command: &'static str, refusal: ElevationFailure, message: String },
    /// Private keys would be in that log.
    #[error("host `{host}`: sudo logs the input of commands (`log_input`), and would log private keys")]
    InputLogged { host: String, user: String },
    /// `what` is the purpose of the script that would have printed them.
    #[error(
        "host `{host}`: {what}: sudo logs the output of commands (`log_output`), and would log private keys or etcd's data"
    )]
    OutputLogged { host: String, user: String, what: String },
    /// A script failed. `what` is its purpose.
    #[error("host `{host}`: {what} exited with status {status}{}", last_lines(.stderr))]
    Script { host: String, what: String, status: i64, stderr: String },
    #[error("host `{host}`: {what}: the answer cannot be understood: {problem}")]
    Garbled { host: String, what: String, problem: String },
    #[error("host `{host}`: {newer}")]
    Newer { host: String, newer: Box<NewerFormat> },
    #[error("host `{host}`: the record of a restore in `{folder}` is damaged")]
    DamagedRestore { host: String, folder: String },
    #[error("host `{host}`: another run holds the lock: {holder}")]
    Locked { host: String, holder: Box<LockHolder> },
    /// Another run took the lock, or the host released it, since it got no signal from the controller.
    #[error("host `{host}`: this run no longer holds the lock, so it may not go on there")]
    LockLost { host: String },
    #[error("host `{host}`: the user who logs in is not root")]
    NotRoot { host: String },
    #[error("host `{host}` cannot be locked: {why}")]
    NoLock { host: String, why: String },
}

impl HostError {
    /// Whether no script can run on the host: it cannot be reached, or grants no privileges.
    #[must_use]
    pub fn is_of_access(&self) -> bool {
        matches!(self, Self::Ssh { .. } | Self::NoShell { .. } | Self::Privilege { .. } | Self::NotRoot { .. })
    }

    /// Whether the run may not continue, since it does not hold the lock.
    #[must_use]
    pub fn is_of_lock(&self) -> bool {
        matches!(self, Self::Locked { .. } | Self::LockLost { .. })
    }

    /// Whether the connection broke while it was in use.
    #[must_use]
    pub fn is_connection_lost(&self) -> bool {
        matches!(self, Self::Ssh { source, .. } if matches!(source.kind, ErrorKind::ConnectionLost(_)))
    }

    #[must_use]
    pub fn is_login_refused(&self) -> bool {
        matches!(self, Self::Ssh { source, .. } if matches!(source.kind, ErrorKind::AuthFailed(_)))
    }
}

fn last_lines(stderr: &str) -> String {
    let lines: Vec<&str> = stderr.lines().filter(|line| !line.trim().is_empty()).collect();
    let tail = &lines[lines.len().saturating_sub(10)..];
    if tail.is_empty() { String::new() } else { format!(": {}", tail.join("\n    ")) }
}

fn denial(command: &str, user: &str, refusal: ElevationFailure, message: &str) -> String {
    match refusal {
        ElevationFailure::PasswordRequired => format!("`{command}` wants a password for `{user}`"),
        ElevationFailure::PasswordRefused => format!("`{command}` refused the password for `{user}`"),
        ElevationFailure::Missing => format!("`{command}` cannot be run for `{user}`: {message}"),
        ElevationFailure::NotAllowed | ElevationFailure::TerminalRequired | ElevationFailure::Other => {
            format!("`{command}` was refused for `{user}`: {message}")
        }
    }
}

/// The hint after a refusal.
fn next_step(command: &str, user: &str, refusal: ElevationFailure) -> String {
    let (program, rule) = if command.starts_with("doas") {
        ("doas", "a `permit nopass` rule in /etc/doas.conf")
    } else {
        ("sudo", "a NOPASSWD rule in /etc/sudoers.d")
    };
    match refusal {
        ElevationFailure::PasswordRequired => format!(
            "use `--ask-become-pass` (without a terminal `--become-pass-fd` or `--become-pass-command`), or give \
             `{user}` {rule}"
        ),
        ElevationFailure::PasswordRefused => format!(
            "this run does not try it again, since the account could be locked; if the hosts have different passwords, \
             select them one by one with `--limit`, or give `{user}` {rule}"
        ),
        ElevationFailure::Missing => format!(
            "install {program}, set `become` to the installed program (`sudo` or `doas`), or log in as root \
             (`ssh.user: root`)"
        ),
        ElevationFailure::NotAllowed => {
            format!("let `{user}` run `sh` as root by {rule}, or log in as root (`ssh.user: root`)")
        }
        ElevationFailure::TerminalRequired | ElevationFailure::Other => {
            format!("check {program}'s settings on the host, or log in as root (`ssh.user: root`)")
        }
    }
}

/// The hint for a login that succeeded, but printed `output` instead of running a script.
fn advise_on_login_without_shell(user: &str, output: &str) -> String {
    if let Some(image_user) = find_user_named_by_cloud_init(output) {
        return format!(
            "this image does not let `{user}` run commands: set `ssh.user` to `{image_user}` in the inventory"
        );
    }
    format!(
        "`{user}` needs a login shell that runs `sh`; check /etc/passwd, sshd's ForceCommand and `command=` in \
         authorized_keys, or set another `ssh.user`"
    )
}

/// Returns `ubuntu` for `Please login as the user "ubuntu" ...`, which cloud-init's forced command for root prints.
/// The text comes from the host, so only a plain user name is accepted.
fn find_user_named_by_cloud_init(output: &str) -> Option<&str> {
    /// What cloud-init prints for an image without a default user.
    const NO_USER: &str = "NONE";
    let (_, from_name) = output.split_once("Please login as the user \"")?;
    let (name, _) = from_name.split_once('"')?;
    let is_plain = name.chars().all(|character| character.is_ascii_alphanumeric() || "._-".contains(character));
    if name.is_empty() || name == NO_USER || !is_plain {
        return None;
    }
    Some(name)
}

impl Explain for HostError {
    fn kind(&self) -> &'static str {
        match self {
            Self::Ssh { source, .. } => source.kind(),
            other => other.into(),
        }
    }

    fn hint(&self) -> Option<String> {
        match self {
            Self::Ssh { source, .. } => source.hint(),
            Self::NoShell { user, output, .. } if output.contains("password has expired") => Some(format!(
                "log in there as `{user}` with `ssh` and set a new password, or set it as root: `passwd {user}`"
            )),
            Self::InputLogged { user, .. } => Some(format!(
                "exempt that user: write `NOLOG_INPUT:` before the commands in its last rule, as in \
                 `{user} ALL=(ALL) NOPASSWD: NOLOG_INPUT: ALL` (`visudo`)"
            )),
            Self::OutputLogged { user, .. } => Some(format!(
                "exempt that user: write `NOLOG_OUTPUT:` before the commands in its last rule, as in \
                 `{user} ALL=(ALL) NOPASSWD: NOLOG_OUTPUT: ALL` (`visudo`)"
            )),
            Self::NoShell { user, output, .. } => Some(advise_on_login_without_shell(user, output)),
            Self::Privilege { user, command, refusal, .. } => Some(next_step(command, user, *refusal)),
            Self::Script { stderr, .. } if stderr.contains("No space left on device") => {
                Some("free space or inodes on that host (`df -h`, `df -i`), and run the command again".to_owned())
            }
            // dash has these words for every failed write.
            Self::Script { stderr, .. } if stderr.contains(": I/O error") => {
                Some("a disk of that host is full or failing: check `df -h` and `df -i`, and run the command again".to_owned())
            }
            Self::Script { stderr, .. } if stderr.contains("Read-only file system") => {
                Some("remount it writable, or set other `paths`, and run the command again".to_owned())
            }
            Self::Locked { .. } => Some(
                "wait for its end, then run the same command again; `etcd-ha lock status` names the holder, and \
                 `etcd-ha lock release` takes the lock away from a run that hangs"
                    .to_owned(),
            ),
            Self::LockLost { .. } => Some(format!(
                "`etcd-ha lock release` took it away, or the host got no signal from this machine for {} s; run the same \
                 command again to continue",
                SILENCE.as_secs()
            )),
            Self::NoAnswer { .. } => Some("the host is overloaded or its disk hangs: check its console, or raise `--timeout`".to_owned()),
            Self::NotRoot { .. } => Some(BECOME_ROOT.to_owned()),
            Self::NoLock { .. } => {
                Some("a run needs the lock, to exclude others; fix the host (a reboot ends a process that cannot be killed) and run the command again".to_owned())
            }
            Self::DamagedRestore { .. } => Some(
                "copy the file `record` from another host; if the restore has finished, deleting the folder loses only `restore --undo`"
                    .to_owned(),
            ),
            Self::Script { .. } | Self::Garbled { .. } | Self::Newer { .. } => None,
        }
    }

    fn exit(&self) -> ExitStatus {
        match self {
            Self::Locked { .. } | Self::LockLost { .. } => ExitStatus::Locked,
            Self::InputLogged { .. } | Self::OutputLogged { .. } | Self::Newer { .. } | Self::DamagedRestore { .. } => {
                ExitStatus::Refused
            }
            _ => ExitStatus::Failed,
        }
    }
}

#[must_use]
pub fn access_after(error: &HostError) -> HostAccess {
    let source = match error {
        HostError::Ssh { source, .. } => source,
        HostError::NoAnswer { .. } => return HostAccess::Slow,
        HostError::NoShell { .. } => return HostAccess::NoSsh,
        HostError::Privilege { .. } | HostError::NotRoot { .. } => return HostAccess::NoRoot,
        _ => return HostAccess::Unreadable,
    };
    match source.kind {
        // A proxy accepts the connection for a host that is down.
        ErrorKind::BannerTimeout(_) | ErrorKind::ClosedEarly(_) if source.peer.via.is_some() => HostAccess::Silent,
        ErrorKind::BannerTimeout(_)
        | ErrorKind::KexTimeout(_)
        | ErrorKind::AuthTimeout { .. }
        | ErrorKind::IdleTimeout(_) => HostAccess::Slow,
        ErrorKind::Refused
        | ErrorKind::ClosedEarly(_)
        | ErrorKind::NotSsh(_)
        | ErrorKind::NoCommonAlgorithm { .. }
        | ErrorKind::HostKeyUnknown { .. }
        | ErrorKind::HostKeyChanged(_)
        | ErrorKind::HostKeyRevoked(_)
        | ErrorKind::HostKeyNotPinned { .. }
        | ErrorKind::AuthFailed(_)
        | ErrorKind::ChannelRefused(_)
        | ErrorKind::ExecRefused => HostAccess::NoSsh,
        _ => HostAccess::Silent,
    }
}

#[cfg(test)]
mod tests {
    use super::advise_on_login_without_shell;

    #[test]
    fn a_forced_command_points_to_the_user_of_the_image() {
        for (name, expected) in [
            ("ubuntu", "set `ssh.user` to `ubuntu`"),
            ("ec2-user", "set `ssh.user` to `ec2-user`"),
            ("NONE", "set another `ssh.user`"),
            ("", "set another `ssh.user`"),
            ("a`, then run `b", "set another `ssh.user`"),
        ] {
            let output = format!("Welcome\nPlease login as the user \"{name}\" rather than the user \"root\".");
            let hint = advise_on_login_without_shell("root", &output);
            assert!(hint.contains(expected), "{name}: {hint}");
        }
    }
}
