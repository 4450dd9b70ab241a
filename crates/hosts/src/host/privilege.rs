//! Privilege escalation: the program, the password, and the reasons of a failure.

use bytes::Bytes;
use model::inventory::Become;
use std::collections::HashMap;
use std::fmt;
use std::sync::{Arc, Mutex, PoisonError};
use zeroize::Zeroizing;

/// The password for sudo or doas, shared by the hosts of a run.
///
/// It is sent to a host on stdin only, and only when the host asks for it. A host that refused it does not get it
/// again.
pub struct Password {
    text: Zeroizing<String>,
    states: Mutex<HashMap<String, Arc<tokio::sync::Mutex<PasswordState>>>>,
}

/// The state of the password on a host.
#[derive(Debug, Default)]
pub(super) enum PasswordState {
    /// Not tried yet.
    #[default]
    Untried,
    /// The host accepted it, or did not ask for it.
    Accepted,
    /// The host refused it. Another attempt could lock the account.
    Refused(ElevationFailure, String),
}

impl fmt::Debug for Password {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Password(…)")
    }
}

impl Password {
    /// The password, without a line end.
    #[must_use]
    pub fn new(text: Zeroizing<String>) -> Self {
        Self { text, states: Mutex::default() }
    }

    /// Its state on a host. Locked during the first attempt, so that there is only one.
    pub(super) fn state(&self, host: &str) -> Arc<tokio::sync::Mutex<PasswordState>> {
        self.states.lock().unwrap_or_else(PoisonError::into_inner).entry(host.to_owned()).or_default().clone()
    }

    /// The bytes to send. They are wiped after use.
    pub(super) fn line(&self) -> Bytes {
        Bytes::from_owner(Zeroizing::new([self.text.as_bytes(), b"\n"].concat()))
    }

    /// Removes the password from `text`, in case the host repeated it.
    pub(super) fn redact(&self, text: &str) -> String {
        text.replace(self.text.as_str(), "[password]")
    }
}

/// How a script becomes root on a host.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Access {
    /// The program.
    pub by: Become,
    /// Whether it may ask for the password.
    pub password: bool,
    /// Whether it needs a terminal.
    pub terminal: bool,
}

impl Access {
    /// Whether the program has to be ready before it gets the script.
    pub fn has_dialogue(self) -> bool {
        self.by != Become::No && (self.password || self.terminal)
    }

    /// The words before `sh`.
    pub fn program(self, prompt: &str) -> String {
        let program = self.command().trim_end_matches("sh");
        if self.by == Become::Sudo && self.password {
            // `%%` stands for `%` in a prompt, so a shell that prints its command line does not print the prompt.
            return format!("{program}-p '{}' ", prompt.replace('%', "%%"));
        }
        program.to_owned()
    }

    /// The command, for messages.
    pub fn command(self) -> &'static str {
        match (self.by, self.password) {
            (Become::No, _) => "sh",
            (Become::Sudo, true) => "sudo -S sh",
            (Become::Sudo, false) => "sudo -n sh",
            (Become::Doas, true) => "doas sh",
            (Become::Doas, false) => "doas -n sh",
        }
    }
}

/// Why a script cannot become root.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ElevationFailure {
    /// A password is needed, and there is none.
    PasswordRequired,
    /// The password is wrong.
    PasswordRefused,
    /// The user is not allowed to do it.
    NotAllowed,
    /// The program is missing.
    Missing,
    /// The program needs a terminal.
    TerminalRequired,
    /// Another reason, in the program's words.
    Other,
}

impl ElevationFailure {
    /// Parses the output of sudo or doas: the reason and the line with it. `None` if the output is from another
    /// program.
    pub fn read(output: &str, by: Become, answered: bool) -> Option<(Self, String)> {
        const SIGNS: &[(&str, ElevationFailure)] = &[
            ("must have a tty", ElevationFailure::TerminalRequired),
            ("not in the sudoers file", ElevationFailure::NotAllowed),
            ("is not allowed to", ElevationFailure::NotAllowed),
            ("may not run", ElevationFailure::NotAllowed),
            ("doas: Operation not permitted", ElevationFailure::NotAllowed),
            ("incorrect password attempt", ElevationFailure::PasswordRefused),
            ("Sorry, try again", ElevationFailure::PasswordRefused),
            ("doas: Authentication failed", ElevationFailure::PasswordRefused),
            ("a password is required", ElevationFailure::PasswordRequired),
            // sudo-rs, Ubuntu's default since 25.10.
            ("I'm afraid I can't do that", ElevationFailure::NotAllowed),
            ("Authentication failed, try again", ElevationFailure::PasswordRefused),
            ("interactive authentication is required", ElevationFailure::PasswordRequired),
            ("doas: Authentication required", ElevationFailure::PasswordRequired),
        ];
        let name = match by {
            Become::No => return None,
            Become::Sudo => "sudo",
            Become::Doas => "doas",
        };
        let lines = || output.lines().map(str::trim).filter(|line| !line.is_empty());
        for (sign, refusal) in SIGNS {
            if let Some(line) = lines().find(|line| line.contains(sign)) {
                // sudo also says that a password is required if it got one and was refused.
                let refusal =
                    if answered && *refusal == Self::PasswordRequired { Self::PasswordRefused } else { *refusal };
                return Some((refusal, line.to_owned()));
            }
        }
        let missing =
            |line: &&str| line.contains(name) && (line.contains("No such file") || line.contains("not found"));
        // doas also says this about its configuration.
        if let Some(line) = lines().find(missing).filter(|line| !line.starts_with(name)) {
            return Some((Self::Missing, line.to_owned()));
        }
        let own = format!("{name}: ");
        let line = lines().rfind(|line| line.contains(&own))?;
        Some((Self::Other, line.to_owned()))
    }
}

/// The number of times that doas has asked. Its prompt cannot be changed.
pub(super) fn doas_prompts(output: &[u8]) -> usize {
    let output = String::from_utf8_lossy(output);
    let asks = |line: &&str| line.split_once("doas (").is_some_and(|(_, rest)| rest.contains(") password: "));
    match output.lines().filter(asks).count() {
        // Other PAM modules use other words.
        0 if output.trim_end().ends_with("assword:") => 1,
        count => count,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refusals() {
        use ElevationFailure::{Missing, NotAllowed, Other, PasswordRefused, PasswordRequired, TerminalRequired};
        for (by, answered, output, expected) in [
            (Become::Sudo, false, "noise\nsudo: a password is required\n", Some(PasswordRequired)),
            (Become::Sudo, true, "Sorry, try again.\n", Some(PasswordRefused)),
            (
                Become::Sudo,
                true,
                "sudo: no password was provided\nsudo: a password is required\n",
                Some(PasswordRefused),
            ),
            (Become::Sudo, true, "sudo: 1 incorrect password attempt\n", Some(PasswordRefused)),
            (Become::Sudo, true, "ops is not in the sudoers file.\nThis incident has been reported.", Some(NotAllowed)),
            (
                Become::Sudo,
                false,
                "Sorry, user ops is not allowed to execute '/bin/sh' as root on node01.",
                Some(NotAllowed),
            ),
            (Become::Sudo, false, "Sorry, user ops may not run sudo on node01.", Some(NotAllowed)),
            (Become::Sudo, false, "sudo: sorry, you must have a tty to run sudo", Some(TerminalRequired)),
            (Become::Sudo, false, "env: 'sudo': No such file or directory", Some(Missing)),
            (Become::Sudo, false, "sudo: /etc/sudoers is world writable\n", Some(Other)),
            (Become::Sudo, false, "sudo: interactive authentication is required\n", Some(PasswordRequired)),
            (Become::Sudo, true, "sudo: Authentication failed, try again.\n", Some(PasswordRefused)),
            (Become::Sudo, true, "sudo: I'm sorry ops. I'm afraid I can't do that\n", Some(NotAllowed)),
            (Become::Sudo, false, "This account is currently not available.", None),
            (Become::Sudo, false, "", None),
            (Become::No, false, "sudo: a password is required", None),
            (Become::Doas, false, "doas: Authentication required", Some(PasswordRequired)),
            (Become::Doas, true, "doas (ops@node03) password: \r\ndoas: Authentication failed", Some(PasswordRefused)),
            (Become::Doas, false, "doas: Operation not permitted", Some(NotAllowed)),
            (Become::Doas, false, "doas: doas is not enabled, /etc/doas.conf: No such file or directory", Some(Other)),
            (Become::Doas, false, "env: \u{2018}doas\u{2019}: No such file or directory", Some(Missing)),
        ] {
            let read = ElevationFailure::read(output, by, answered);
            assert_eq!(read.as_ref().map(|(refusal, _)| *refusal), expected, "{output}");
            assert!(read.is_none_or(|(_, line)| output.contains(&line) && !line.contains('\n')), "{output}");
        }
    }

    #[test]
    fn prompts_of_doas() {
        for (output, expected) in [
            (&b""[..], 0),
            (b"welcome\r\n", 0),
            (b"change your password: soon\n", 0),
            (b"\rdoas (ops@node03) password: ", 1),
            (b"noise\n\rdoas (ops@node03) password: \r\n", 1),
            (b"\rdoas (ops@node03) password: \n\rdoas (ops@node03) password: ", 2),
            (b"Corporate Password: ", 1),
        ] {
            assert_eq!(doas_prompts(output), expected, "{}", String::from_utf8_lossy(output));
        }
    }

    #[test]
    fn the_password_is_redacted() {
        let password = Password::new(Zeroizing::new("s3cret".to_owned()));
        assert_eq!(format!("{password:?}"), "Password(…)");
        assert_eq!(password.redact("echo s3cret s3cret"), "echo [password] [password]");
        assert_eq!(&password.line()[..], b"s3cret\n");
    }
}
