//! Host keys as messages describe them.

use std::fmt;
use std::path::PathBuf;

use russh::keys::ssh_key::public::KeyData;
use russh::keys::{HashAlg, PublicKey};
use thiserror::Error;

use crate::KnownName;
use crate::text::utc;

/// A host key as the host presented it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HostKeyFacts {
    /// The name in known_hosts files: `host`, or `[host]:port`.
    pub name: String,
    /// The key type, such as `ssh-ed25519`.
    pub algorithm: String,
    /// `SHA256:…`, as `ssh-keygen -l` prints it.
    pub fingerprint: String,
    /// Why the host's certificate was ignored. `None` if the host has no certificate, or a valid one.
    pub certificate: Option<CertificateFault>,
}

impl HostKeyFacts {
    pub(crate) fn new(names: &[KnownName], key: &PublicKey) -> Self {
        Self {
            name: names.first().map(|name| name.text.clone()).unwrap_or_default(),
            algorithm: key.algorithm().to_string(),
            fingerprint: fingerprint(key.key_data()),
            certificate: None,
        }
    }

    /// Returns the command that prints this key's fingerprint on the host, if sshd keeps its keys in the usual place.
    #[must_use]
    pub fn fingerprint_command(&self) -> String {
        let key_type = ["ed25519", "ecdsa", "rsa"].into_iter().find(|key_type| self.algorithm.contains(key_type));
        format!("ssh-keygen -lf /etc/ssh/ssh_host_{}_key.pub", key_type.unwrap_or("TYPE"))
    }
}

impl fmt::Display for HostKeyFacts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.algorithm, self.fingerprint)
    }
}

/// `SHA256:…`, as `ssh-keygen -l` prints it.
pub(crate) fn fingerprint(key: &KeyData) -> String {
    key.fingerprint(HashAlg::Sha256).to_string()
}

/// Why a host's certificate was ignored.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[allow(missing_docs, reason = "the messages say it")]
pub enum CertificateFault {
    /// With the fingerprint of the authority.
    #[error("its authority {0} is not trusted for this host")]
    Authority(String),
    #[error("its signature is wrong")]
    Signature,
    /// SHA-1 or DSA.
    #[error("its signature algorithm is not secure")]
    WeakSignature,
    #[error("it is for users, not for hosts")]
    NotForHosts,
    /// In seconds since 1970.
    #[error("it is valid from {} on", utc(*.0))]
    NotYetValid(u64),
    /// In seconds since 1970.
    #[error("it expired at {}", utc(*.0))]
    Expired(u64),
    #[error("it names no host")]
    NoPrincipals,
    #[error("it is for {}", .0.join(", "))]
    Principals(Vec<String>),
    #[error("it has unknown critical options: {}", .0.join(", "))]
    CriticalOptions(Vec<String>),
}

/// A host key that differs from the one in a known_hosts file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ChangedHostKey {
    /// The key that the host presented.
    pub presented: HostKeyFacts,
    /// The known key.
    pub known: HostKeyFacts,
    /// The known_hosts file.
    pub file: PathBuf,
    /// The line in `file`, from 1.
    pub line: usize,
}

impl fmt::Display for ChangedHostKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { presented, known, file, line } = self;
        write!(f, "it presents {presented}, but `{}:{line}` has {known}", file.display())
    }
}

/// A revoked host key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RevokedHostKey {
    /// The key that the host presented.
    pub presented: HostKeyFacts,
    /// What the key has to do with the revocation, such as `is revoked`.
    pub reason: String,
    /// The known_hosts file, or the file of RevokedHostKeys.
    pub file: PathBuf,
    /// The line in `file`, from 1. `None` in a binary revocation list.
    pub line: Option<usize>,
}

impl fmt::Display for RevokedHostKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let line = self.line.map_or_else(String::new, |line| format!(":{line}"));
        write!(f, "{}, {} by `{}{line}`", self.presented, self.reason, self.file.display())
    }
}
