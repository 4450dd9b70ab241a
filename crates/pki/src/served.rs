//! Whether the certificate that a member presents on one of its ports is the desired one.

use super::authority::{Authority, parse};
use super::details::{Details, serial};
use super::error::PkiError;
use super::folder::Folder;
use super::kind::Kind;
use super::leaf::{Desired, Leaf};
use super::names::{self, Name};
use super::pem;
use super::rotation::Rotation;
use super::settings::{Member, Settings};
use super::validity::{expires_soon, format_time, in_seconds, signed};
use serde::Serialize;
use std::fmt;
use time::{Duration, OffsetDateTime};

/// A port of a member.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Role {
    Client,
    Peer,
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Client => "client",
            Self::Peer => "peer",
        })
    }
}

/// What is wrong with the certificate that a member presents.
///
/// Of several flaws, the first in this order causes the others, or its solution solves them too.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
pub enum ServedFlaw {
    /// It is damaged, or not from the cluster's CA. The text says what is wrong.
    #[error("{0}")]
    Foreign(String),
    /// It is not the one in the PKI folder.
    #[error("{}", match serial {
        Some(serial) => format!("it is not `{file}` of the PKI folder, whose serial number is {serial}"),
        None => format!("there is no `{file}` in the PKI folder"),
    })]
    Other {
        /// The file in the PKI folder.
        file: String,
        /// The serial number in that file; `None` if it is missing or damaged.
        serial: Option<String>,
    },
    /// Its validity starts in the future.
    #[error("it is not valid before {}", format_time(*.0))]
    NotYetValid(OffsetDateTime),
    /// It has expired, or lacks names or usages. The text says which.
    #[error("{0}")]
    Outdated(String),
    #[error("it expires on {}", format_time(*.0))]
    ExpiresSoon(OffsetDateTime),
}

impl ServedFlaw {
    /// Whether connections still work.
    #[must_use]
    pub fn can_wait(&self) -> bool {
        matches!(self, Self::ExpiresSoon(_))
    }

    /// The next step for the user.
    #[must_use]
    pub fn hint(&self) -> &'static str {
        match self {
            Self::Foreign(_) => {
                "find out who installed it; `etcd-ha deploy` replaces it with the one in the PKI folder"
            }
            Self::Outdated(_) | Self::ExpiresSoon(_) => "`etcd-ha deploy` replaces it with a new one",
            Self::NotYetValid(_) => "compare the clocks of this machine and of the one that issued it",
            Self::Other { serial: Some(_), .. } => "`etcd-ha deploy` replaces it with the one in the PKI folder",
            Self::Other { serial: None, .. } => {
                "`etcd-ha deploy` issues one; if another controller deploys this cluster, copy its PKI folder"
            }
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Inspection {
    /// The certificate, if it can be parsed.
    #[serde(flatten)]
    pub certificate: Option<Details>,
    #[serde(skip)]
    pub flaws: Vec<ServedFlaw>,
}

/// Inspects the certificates that members present.
pub struct Inspector {
    folder: Folder,
    authority: Authority,
    renew_before: Duration,
    now: OffsetDateTime,
    /// During a rotation, a member may have a certificate of either CA.
    rotation: Option<Rotation>,
}

impl Inspector {
    /// Inspects a chain that others have issued. It has to be valid, and of the CA. Only a peer also calls others with it.
    #[must_use]
    pub fn inspect_foreign(&self, role: Role, chain: &[Vec<u8>]) -> Inspection {
        let read = chain.split_first().and_then(|(der, intermediates)| {
            let cas = self.rotation.as_ref().map(Rotation::trusted);
            let issuer = cas.and_then(|cas| Authority::without_key(&cas, Some(der), self.now).ok()?);
            let authority = issuer.as_ref().unwrap_or(&self.authority);
            let mut leaf = Leaf::read(der, intermediates, false, authority, self.now).ok()?;
            if role == Role::Client {
                let verified = authority.verifier.verify_server(der, intermediates, self.now);
                (leaf.client_auth, leaf.rejected) = (true, verified.err().map(|error| error.to_string()));
            }
            Some((leaf, Details::new(&parse(der).ok()?, self.now).ok()?))
        });
        let Some((leaf, details)) = read else {
            return Inspection { certificate: None, flaws: vec![ServedFlaw::Foreign("it cannot be read".to_owned())] };
        };
        let flaws = flaws(&leaf, &details.issuer, &[], None, self.renew_before, self.now);
        Inspection { certificate: Some(details), flaws }
    }

    /// Reads the CA.
    ///
    /// # Errors
    /// If there is no CA, or it cannot be used.
    pub fn new(settings: &Settings, now: OffsetDateTime) -> Result<Self, PkiError> {
        let now = in_seconds(now);
        let folder = Folder::open(&settings.dir)?;
        let rotation = Rotation::read(settings)?;
        let authority = match &rotation {
            Some(rotation) => settings.ca_files().checked(Authority::without_key(&rotation.trusted(), None, now))?,
            None => settings.authority(None, now)?,
        };
        Ok(Self { folder, authority, renew_before: signed(settings.renew_before), now, rotation })
    }

    /// Whether the folder has this certificate for one of the member's ports.
    fn is_in_folder(&self, member: &Member, der: &[u8]) -> Result<bool, PkiError> {
        for port in ["server", "peer"] {
            let text = self.folder.read(&format!("{}-{port}.pem", member.name))?.unwrap_or_default();
            if pem::first_certificate(&text).as_deref() == Some(der) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Inspects the chain that `member` presents on a port, its own certificate first.
    ///
    /// # Errors
    /// If the PKI folder cannot be read, or the names of the member cannot be in a certificate.
    pub fn inspect(&self, member: &Member, role: Role, chain: &[Vec<u8>]) -> Result<Inspection, PkiError> {
        if self.rotation.is_some() {
            return Ok(self.inspect_foreign(role, chain));
        }
        let kind = match role {
            Role::Client => Kind::Server { member: member.name.clone() },
            Role::Peer => Kind::Peer { member: member.name.clone() },
        };
        let desired = Desired::new(kind, names::of_member(member)?);
        let file = format!("{}.pem", desired.stem());
        let own = self.folder.read(&file)?.unwrap_or_default();
        let expected = pem::first_certificate(&own);
        let served = chain.split_first().ok_or_else(|| "there is none".to_owned()).and_then(|(der, intermediates)| {
            let leaf = Leaf::read(der, intermediates, true, &self.authority, self.now)?;
            Ok((leaf, Details::new(&parse(der)?, self.now)?, der))
        });
        let (leaf, details, served_der) = match served {
            Ok(served) => served,
            Err(problem) => {
                let flaw = ServedFlaw::Foreign(format!("it cannot be read: {problem}"));
                return Ok(Inspection { certificate: None, flaws: vec![flaw] });
            }
        };
        // The folder is only a cache. Its certificate helps to explain a wrong one, but any other that fits is as good.
        let own_flaws = flaws(&leaf, &details.issuer, &desired.names, None, self.renew_before, self.now);
        let is_of_other_port = expected.as_ref() != Some(served_der) && self.is_in_folder(member, served_der)?;
        let fits = own_flaws.iter().all(ServedFlaw::can_wait) && !is_of_other_port;
        let is_expected = fits || expected.as_ref().is_none_or(|expected| expected == served_der);
        let other = (!is_expected).then(|| {
            let serial = expected.and_then(|der| parse(&der).ok().map(|certificate| serial(&certificate)));
            ServedFlaw::Other { file, serial }
        });
        let flaws = flaws(&leaf, &details.issuer, &desired.names, other, self.renew_before, self.now);
        Ok(Inspection { certificate: Some(details), flaws })
    }
}

/// The flaws of a certificate that should contain `names`. `other` is set if it is not the one in the PKI folder.
fn flaws(
    leaf: &Leaf,
    issuer: &str,
    names: &[Name],
    other: Option<ServedFlaw>,
    renew_before: Duration,
    now: OffsetDateTime,
) -> Vec<ServedFlaw> {
    let mut flaws = Vec::new();
    // An intermediate CA below the cluster's is valid too.
    if !leaf.issued_by_ca && leaf.rejected.is_some() {
        flaws.push(ServedFlaw::Foreign(format!("another CA issued it: `{issuer}`")));
    }
    if now >= leaf.not_after {
        flaws.push(ServedFlaw::Outdated(format!("it expired on {}", format_time(leaf.not_after))));
    } else if now < leaf.not_before {
        flaws.push(ServedFlaw::NotYetValid(leaf.not_before));
    }
    let missing: Vec<_> =
        names.iter().filter(|name| !leaf.names.contains(name)).map(|name| format!("`{name}`")).collect();
    if !missing.is_empty() {
        flaws.push(ServedFlaw::Outdated(format!("it does not name {}", missing.join(", "))));
    }
    flaws.extend(leaf.missing_usages(true).map(ServedFlaw::Outdated));
    // The library reports only its first finding, which the flaws above describe better.
    if let (true, Some(reason)) = (flaws.is_empty(), &leaf.rejected) {
        flaws.push(ServedFlaw::Foreign(format!("it does not verify: {reason}")));
    }
    flaws.extend(other);
    if flaws.is_empty() && expires_soon(leaf.not_before, leaf.not_after, renew_before, now) {
        flaws.push(ServedFlaw::ExpiresSoon(leaf.not_after));
    }
    flaws
}

#[cfg(test)]
mod tests;
