//! Why an authentication failed, and what helps.

use std::fmt;
use std::path::PathBuf;

use thiserror::Error;

/// Why a key or a certificate cannot be used.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[allow(missing_docs, reason = "the messages say it")]
pub enum Unusable {
    #[error("it has a passphrase and is not in the agent")]
    Encrypted,
    #[error("it has a passphrase, and none was typed")]
    NoPassphrase,
    #[error("it has a passphrase, and the typed one was wrong")]
    WrongPassphrase,
    #[error("it belongs to a security key, and is not in the agent")]
    SecurityKey,
    /// OpenSSH refuses such files, too.
    #[error("its mode {0:04o} lets others read it")]
    Permissions(u32),
    #[error("it is only a public key, and the agent has no private one for it")]
    PublicOnly,
    #[error("{0}")]
    Unreadable(String),
    #[error("no private key that can be read: {0}")]
    Malformed(String),
    #[error("no certificate that can be read: {0}")]
    NoCertificate(String),
    #[error("it is a host's certificate, not a user's")]
    HostCertificate,
    #[error("it expired on {0}")]
    Expired(String),
    #[error("it is not valid before {0}")]
    NotYetValid(String),
    #[error("neither the agent nor an identity file has its key")]
    NoKey,
}

/// A credential that was tried.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Credential {
    /// A key in the agent, with its comment.
    AgentKey(String),
    /// A certificate in the agent, with its comment.
    AgentCertificate(String),
    /// A key file.
    File(PathBuf),
    /// A certificate file.
    Certificate(PathBuf),
    /// Answers to the server's questions.
    KeyboardInteractive,
    /// A password.
    Password,
}

impl Credential {
    /// Whether it is a password or an answer to the server.
    pub(crate) fn is_password(&self) -> bool {
        matches!(self, Self::Password | Self::KeyboardInteractive)
    }
}

impl fmt::Display for Credential {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::AgentKey(comment) => write!(f, "agent key `{comment}`"),
            Self::AgentCertificate(comment) => write!(f, "agent certificate `{comment}`"),
            Self::File(path) => write!(f, "`{}`", path.display()),
            Self::Certificate(path) => write!(f, "certificate `{}`", path.display()),
            Self::KeyboardInteractive => f.write_str("keyboard-interactive"),
            Self::Password => f.write_str("password"),
        }
    }
}

/// The outcome of an attempt.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum Outcome {
    /// The server refused the credential.
    #[error("refused")]
    Refused,
    /// The server accepted the credential and requires another one.
    #[error("accepted, but another credential is required")]
    Partial,
    /// The agent did not sign.
    #[error("not signed by the agent: {0}")]
    NotSigned(String),
    /// The credential cannot be used.
    #[error("not used: {0}")]
    Unusable(#[from] Unusable),
    /// The server's question has no answer.
    #[error("not answered: {0}")]
    Unanswered(String),
    /// The server asked too much.
    #[error("given up: {0}")]
    Endless(String),
}

/// An attempt with one credential.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Attempt {
    /// The credential.
    pub credential: Credential,
    /// The type and fingerprint of a key, if known.
    pub key: Option<String>,
    /// The outcome.
    pub outcome: Outcome,
}

impl fmt::Display for Attempt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let key = self.key.as_ref().map_or_else(String::new, |key| format!(" ({key})"));
        write!(f, "{}{key} {}", self.credential, self.outcome)
    }
}

/// A failed authentication.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AuthFailure {
    /// The user to log in as.
    pub user: String,
    /// Whether no setting names the user, so that it is the local user's name.
    pub is_default_user: bool,
    /// All attempts in order.
    pub tried: Vec<Attempt>,
    /// The number of keys that were not tried, because servers disconnect after six refusals.
    pub untried: usize,
    /// The methods that the server accepts, such as `publickey`.
    pub accepted: Vec<String>,
    /// A message from the server or about the agent.
    pub remark: Option<String>,
    /// Whether the host is a jump host. Jump hosts do not get the password for the cluster's hosts.
    pub jump: bool,
}

impl fmt::Display for AuthFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut parts = Vec::new();
        if self.tried.is_empty() {
            parts.push("there is no key to try".to_owned());
        }
        for same in self.tried.chunk_by(|one, next| one == next) {
            let times = if same.len() > 1 { format!(" ({} times)", same.len()) } else { String::new() };
            parts.push(format!("{}{times}", same[0]));
        }
        if self.untried > 0 {
            parts.push(format!("{} more not tried", self.untried));
        }
        if !self.accepted.is_empty() {
            parts.push(format!("the server accepts {}", self.accepted.join(", ")));
        }
        parts.extend(self.remark.clone());
        f.write_str(&parts.join("; "))
    }
}

impl AuthFailure {
    /// The next step that helps most likely.
    pub(crate) fn hint(&self) -> String {
        let credential_hint = self.advise_on_credentials();
        if !self.is_default_user {
            return credential_hint;
        }
        let user_hint = self.advise_on_default_user();
        // A server refuses an unknown user in the same way as a wrong key.
        let was_refused = self.tried.iter().any(|attempt| attempt.outcome == Outcome::Refused);
        if was_refused {
            return format!("{user_hint}. If the user is right, {credential_hint}");
        }
        format!("{credential_hint}. Also, {user_hint}")
    }

    /// Says where to name the user, for a login that has fallen back to the local user's name.
    fn advise_on_default_user(&self) -> String {
        let step = if self.jump {
            "write the jump host as `USER@HOST` in `ssh.jump`"
        } else {
            "set `ssh.user` in the inventory (for `adopt`: `USER@HOST`), on cloud images to `ubuntu`, `ec2-user` or the like"
        };
        format!("`{}` is only your local user name: {step}", self.user)
    }

    /// Says which key or password to add or correct, assuming that the user name is right.
    fn advise_on_credentials(&self) -> String {
        let accepts = |method: &str| self.accepted.iter().any(|accepted| accepted == method);
        let accepts_password = accepts("password") || accepts("keyboard-interactive");
        let passwords = || self.tried.iter().filter(|attempt| attempt.credential.is_password());
        // Keys help only if the server accepts them.
        if (accepts("publickey") || !accepts_password)
            && let Some(hint) = self.tried.iter().find_map(Attempt::hint)
        {
            return hint;
        }
        if passwords().any(|attempt| attempt.outcome == Outcome::Refused) {
            return "check the password, and sshd's log on the host: PermitRootLogin and PAM can also refuse a correct password"
                .to_owned();
        }
        if accepts_password && !accepts("publickey") && passwords().count() == 0 {
            let hint = if self.jump {
                "run the command on a terminal to enter the jump host's password, or log in there with a key"
            } else {
                "use `--ask-pass`, or without a terminal `--pass-command` or `--pass-fd`"
            };
            return hint.to_owned();
        }
        let or = if accepts_password && !self.jump { ", or use `--ask-pass` or `--pass-command`" } else { "" };
        let has_no_usable_key = self.tried.iter().all(|attempt| matches!(attempt.outcome, Outcome::Unusable(_)));
        if has_no_usable_key {
            return format!(
                "set a key file as `identity` in the inventory, or add a key to your agent with `ssh-add`{or}"
            );
        }
        if self.untried > 0 {
            return "set the right key file as `identity` in the inventory".to_owned();
        }
        format!("check `~{}/.ssh/authorized_keys` on the host and sshd's log there{or}", self.user)
    }
}

impl Attempt {
    /// How to make an unusable key or certificate usable.
    fn hint(&self) -> Option<String> {
        let Outcome::Unusable(why) = &self.outcome else { return None };
        let has_passphrase = matches!(why, Unusable::Encrypted | Unusable::NoPassphrase | Unusable::WrongPassphrase);
        Some(match (&self.credential, why) {
            (Credential::File(path), _) if has_passphrase => {
                format!("add the key to your agent with `ssh-add {}`", path.display())
            }
            (Credential::File(path), Unusable::SecurityKey) => {
                format!("plug in the security key and add it to your agent with `ssh-add {}`", path.display())
            }
            (Credential::File(path), Unusable::PublicOnly) if path.extension() == Some("pub".as_ref()) => {
                let private_key = path.with_extension("");
                format!(
                    "set the private key `{}` as `identity`, or add it to your agent with `ssh-add`",
                    private_key.display()
                )
            }
            (Credential::File(path), Unusable::Permissions(_)) => format!("run `chmod 600 {}`", path.display()),
            (Credential::Certificate(path), _) if has_passphrase => {
                format!("add the key of `{}` to your agent with `ssh-add`", path.display())
            }
            (_, Unusable::Expired(_)) => "have your CA sign a new certificate".to_owned(),
            (_, Unusable::NotYetValid(_)) => {
                "check this machine's clock, or wait until the certificate is valid".to_owned()
            }
            (Credential::Certificate(path), Unusable::NoKey) => {
                format!("set the key of `{}` as `identity` in the inventory", path.display())
            }
            _ => return None,
        })
    }
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;

    use super::{Attempt, AuthFailure, Credential, Outcome, Unusable};

    #[test]
    fn hint_depends_on_the_methods_that_the_server_accepts() {
        let file = || Credential::File(PathBuf::from("/k/id"));
        let certificate = || Credential::Certificate(PathBuf::from("/k/id-cert.pub"));
        let public_file = Credential::File(PathBuf::from("/k/id.old.pub"));
        let unusable = Outcome::Unusable;
        for (tried, accepted, jump, expected) in [
            (vec![], "publickey", false, "set a key file as `identity`"),
            (vec![], "publickey password", false, "with `ssh-add`, or use `--ask-pass`"),
            (vec![], "publickey password", true, "with `ssh-add`"),
            (vec![], "password", false, "use `--ask-pass`, or without a terminal `--pass-command`"),
            (vec![], "keyboard-interactive", false, "use `--ask-pass`"),
            (vec![], "password", true, "run the command on a terminal"),
            (vec![(file(), Outcome::Refused)], "publickey", false, "check `~ops/.ssh/authorized_keys`"),
            (vec![(file(), Outcome::Refused)], "password", false, "use `--ask-pass`"),
            (vec![(public_file, unusable(Unusable::PublicOnly))], "publickey", false, "the private key `/k/id.old` as"),
            (vec![(file(), unusable(Unusable::PublicOnly))], "publickey", false, "set a key file"),
            (vec![(file(), unusable(Unusable::Malformed("x".into())))], "publickey", false, "set a key file"),
            (vec![(file(), unusable(Unusable::Unreadable("x".into())))], "publickey", false, "set a key file"),
            (vec![(file(), Outcome::Partial)], "password", false, "use `--ask-pass`"),
            (vec![(file(), unusable(Unusable::Encrypted))], "publickey password", false, "`ssh-add /k/id`"),
            (vec![(file(), unusable(Unusable::NoPassphrase))], "publickey", false, "`ssh-add /k/id`"),
            (vec![(file(), unusable(Unusable::Encrypted))], "password", false, "use `--ask-pass`"),
            (vec![(file(), unusable(Unusable::SecurityKey))], "publickey", false, "plug in the security key"),
            (vec![(file(), unusable(Unusable::Permissions(0o644)))], "", false, "run `chmod 600 /k/id`"),
            (vec![(certificate(), unusable(Unusable::Expired("x".into())))], "publickey", false, "a new certificate"),
            (vec![(certificate(), unusable(Unusable::NoKey))], "publickey", false, "set the key of"),
            (vec![(Credential::Password, Outcome::Refused)], "publickey password", false, "check the password"),
            (vec![(Credential::KeyboardInteractive, Outcome::Refused)], "password", false, "check the password"),
        ] {
            let attempt = |(credential, outcome)| Attempt { credential, key: None, outcome };
            let tried: Vec<Attempt> = tried.into_iter().map(attempt).collect();
            let accepted = accepted.split_whitespace().map(str::to_owned).collect();
            let failure = AuthFailure {
                user: "ops".to_owned(),
                is_default_user: false,
                tried,
                untried: 0,
                accepted,
                remark: None,
                jump,
            };
            let hint = failure.hint();
            assert!(hint.contains(expected), "{failure:?}: {hint}");
        }
    }

    #[test]
    fn hint_says_where_to_name_a_user_that_is_only_the_default() {
        for (is_default_user, jump, outcome, beginning) in [
            (true, false, Outcome::Refused, "`ops` is only your local user name: set `ssh.user`"),
            (true, true, Outcome::Refused, "`ops` is only your local user name: write the jump host"),
            (true, false, Unusable::Permissions(0o644).into(), "run `chmod 600 /k/id`. Also, `ops` is only"),
            (false, false, Outcome::Refused, "check `~ops/.ssh/authorized_keys`"),
        ] {
            let tried = vec![Attempt { credential: Credential::File("/k/id".into()), key: None, outcome }];
            let accepted = vec!["publickey".to_owned()];
            let failure = AuthFailure {
                user: "ops".to_owned(),
                is_default_user,
                tried,
                untried: 0,
                accepted,
                remark: None,
                jump,
            };
            assert!(failure.hint().starts_with(beginning), "{}", failure.hint());
        }
    }
}
