//! Secrets from the environment, a file or a command.

use crate::error::StorageError;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::{fmt, io};
use zeroize::Zeroizing;

/// Where a secret comes from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SecretSource {
    File(PathBuf),
    /// A shell command that prints it.
    Command(String),
}

impl fmt::Display for SecretSource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::File(path) => write!(f, "`{}`", path.display()),
            // The command itself may contain a secret.
            Self::Command(_) => f.write_str("the output of a `command` under `backup`"),
        }
    }
}

impl SecretSource {
    /// # Errors
    /// The file cannot be read, or the command fails.
    pub fn read(&self) -> Result<Zeroizing<String>, StorageError> {
        let text = match self {
            Self::File(path) => common::files::text(path, 1 << 20),
            Self::Command(command) => output_of(command),
        };
        text.map(Zeroizing::new).map_err(|source| StorageError::Unreadable { what: self.to_string(), source })
    }
}

fn output_of(command: &str) -> io::Result<String> {
    let output = Command::new("sh").args(["-c", command]).stderr(Stdio::inherit()).output()?;
    if !output.status.success() {
        return Err(io::Error::other(output.status.to_string()));
    }
    String::from_utf8(output.stdout).map_err(|error| io::Error::other(error.utf8_error()))
}

/// Credentials for S3: printable ASCII without quotes and backslashes.
pub struct Credentials {
    pub key: Zeroizing<String>,
    pub secret: Zeroizing<String>,
    pub token: Option<Zeroizing<String>>,
}

impl Credentials {
    /// Reads `NAME=value` lines with the names of AWS's environment variables, or the JSON of AWS's `credential_process`. Without a
    /// source, reads the environment.
    ///
    /// # Errors
    /// The source cannot be read, or has no credentials.
    pub fn load(source: Option<&SecretSource>) -> Result<Self, StorageError> {
        let found = match source {
            Some(source) => Self::parse(&source.read()?),
            None => Self::find(|variable, _| std::env::var(variable).ok()),
        };
        found.ok_or_else(|| StorageError::NoCredentials(source.map_or("the environment".into(), ToString::to_string)))
    }

    fn parse(text: &str) -> Option<Self> {
        if let Ok(json) = serde_json::from_str::<BTreeMap<String, serde_json::Value>>(text) {
            return Self::find(|_, field| Some(json.get(field)?.as_str()?.to_owned()));
        }
        // Of a file with several profiles, the first one counts.
        let profile = text.split("\n[").find(|part| part.contains('='))?;
        Self::find(|variable, _| {
            let mut pairs = profile.lines().filter_map(|line| line.trim_start_matches("export ").split_once('='));
            let (_, value) = pairs.find(|(name, _)| name.trim().eq_ignore_ascii_case(variable))?;
            Some(value.trim().trim_matches(['"', '\'']).to_owned())
        })
    }

    /// `value` gets the name of a variable, and that of the same field in JSON.
    fn find(value: impl Fn(&str, &str) -> Option<String>) -> Option<Self> {
        let plain = |c: char| c.is_ascii_graphic() && !"\"\\".contains(c);
        let get = |variable, field| {
            value(variable, field).map(Zeroizing::new).filter(|text| !text.is_empty() && text.chars().all(plain))
        };
        Some(Self {
            key: get("AWS_ACCESS_KEY_ID", "AccessKeyId")?,
            secret: get("AWS_SECRET_ACCESS_KEY", "SecretAccessKey")?,
            token: get("AWS_SESSION_TOKEN", "SessionToken"),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_usual_formats_are_read() {
        for (text, want) in [
            ("AWS_ACCESS_KEY_ID=k\r\nAWS_SECRET_ACCESS_KEY=s=\r\n", Some("k s= ")),
            ("export AWS_ACCESS_KEY_ID='k'\nexport AWS_SECRET_ACCESS_KEY=\"s\"\nAWS_SESSION_TOKEN=t", Some("k s t")),
            ("[a]\naws_access_key_id = k\naws_secret_access_key = s\n[b]\naws_session_token = t", Some("k s ")),
            (r#"{"Version": 1, "AccessKeyId": "k", "SecretAccessKey": "s", "SessionToken": "t"}"#, Some("k s t")),
            (r#"{"AccessKeyId": "k", "SecretAccessKey": "s\"\nurl = x"}"#, None),
            ("AWS_ACCESS_KEY_ID=k", None),
        ] {
            let words = |c: Credentials| format!("{} {} {}", *c.key, *c.secret, *c.token.unwrap_or_default());
            assert_eq!(Credentials::parse(text).map(words).as_deref(), want, "{text}");
        }
    }
}
