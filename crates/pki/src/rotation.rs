//! The state of a CA rotation, in the subfolder `rotation` of the PKI folder:
//!
//! ```text
//! stage                        one word
//! id                           tells it from an aborted one to the same CA; earlier releases have written none
//! old-trust.pem                the CAs that members trusted at the beginning
//! old-peer-trust.pem           the same for peers, if they had their own
//! new-trust.pem                the CAs that they trust at the end
//! new/{ca.pem,ca-key.pem}      the new CA, unless the inventory names it
//! old/{ca.pem,admin*,clients/} the clients' files from before, for an abort
//! ```

use super::error::PkiError;
use super::folder::Folder;
use super::former::digest;
use super::settings::{CA_CERTIFICATE, CA_KEY, Settings};
use super::trust::{has_key_of, union};
use std::io;
use time::OffsetDateTime;

pub(super) const FOLDER: &str = "rotation";
pub(super) const STAGE: &str = "stage";
pub(super) const ID: &str = "id";
pub(super) const OLD_TRUST: &str = "old-trust.pem";
pub(super) const OLD_PEER_TRUST: &str = "old-peer-trust.pem";
pub(super) const NEW_TRUST: &str = "new-trust.pem";

/// What the members should have. A stage begins once all of them have reached the one before.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Stage {
    /// They trust both CAs, and keep their certificates.
    Trust,
    /// The same, and the folder has the clients' new files.
    Clients,
    /// They have certificates of the new CA.
    Switch,
    /// They trust only the new CA.
    Drop,
    /// They trust only the old CA again. This follows `Trust` or `Clients`.
    Abort,
}

impl Stage {
    const ALL: [Self; 5] = [Self::Trust, Self::Clients, Self::Switch, Self::Drop, Self::Abort];

    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Trust => "trust",
            Self::Clients => "clients",
            Self::Switch => "switch",
            Self::Drop => "drop",
            Self::Abort => "abort",
        }
    }

    /// Whether the members' certificates are to be of the new CA, so that there is no return.
    #[must_use]
    pub fn is_finishing(self) -> bool {
        matches!(self, Self::Switch | Self::Drop)
    }

    /// Whether the clients' files in the folder are of the new CA.
    #[must_use]
    pub fn has_new_clients(self) -> bool {
        self == Self::Clients || self.is_finishing()
    }

    /// The stage of the rotation that is under way.
    ///
    /// # Errors
    /// If its file cannot be read.
    pub fn read(settings: &Settings) -> Result<Option<Self>, PkiError> {
        let folder = Folder::new(&settings.dir).sub(FOLDER);
        if !folder.file(STAGE).exists() {
            return Ok(None);
        }
        let text = folder.read(STAGE)?.unwrap_or_default();
        let unknown = || PkiError::Read {
            path: folder.file(STAGE),
            source: io::Error::new(io::ErrorKind::InvalidData, "it does not name a stage of a rotation"),
        };
        Self::ALL.into_iter().find(|stage| stage.name() == text.trim()).map(Some).ok_or_else(unknown)
    }
}

/// A rotation that is under way. The texts are PEM.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Rotation {
    pub stage: Stage,
    /// Its name in the hosts' record.
    pub id: String,
    pub old: String,
    /// Empty if the peers have no CA of their own.
    pub old_of_peers: String,
    pub new: String,
}

impl Rotation {
    /// # Errors
    /// If one of its files cannot be read.
    pub fn read(settings: &Settings) -> Result<Option<Self>, PkiError> {
        let Some(stage) = Stage::read(settings)? else { return Ok(None) };
        let folder = Folder::new(&settings.dir).sub(FOLDER);
        let read = |name: &str| {
            let missing = || PkiError::Read { path: folder.file(name), source: io::ErrorKind::NotFound.into() };
            Ok::<_, PkiError>(folder.read(name)?.ok_or_else(missing)?.to_string())
        };
        let (old, old_of_peers, new) = (read(OLD_TRUST)?, read(OLD_PEER_TRUST)?, read(NEW_TRUST)?);
        let id = digest(&format!("{}{new}", folder.read(ID)?.unwrap_or_default().trim()));
        Ok(Some(Self { stage, id, old, old_of_peers, new }))
    }

    /// The CAs that members should trust now.
    #[must_use]
    pub fn trusted(&self) -> String {
        self.beside(&self.old)
    }

    /// The same for peers that have had a CA of their own.
    #[must_use]
    pub fn trusted_by_peers(&self) -> String {
        self.beside(if self.old_of_peers.is_empty() { &self.old } else { &self.old_of_peers })
    }

    fn beside(&self, old: &str) -> String {
        match self.stage {
            Stage::Trust | Stage::Clients | Stage::Switch => union(&self.new, old),
            Stage::Drop => self.new.clone(),
            Stage::Abort => old.to_owned(),
        }
    }

    pub(super) fn old_files(folder: &Folder) -> Folder {
        folder.sub(FOLDER).sub("old")
    }

    pub(super) fn new_ca(folder: &Folder) -> Folder {
        folder.sub(FOLDER).sub("new")
    }

    /// The settings with the CA that issues the members' certificates now, and whether only those get one that have none.
    pub(super) fn issuer_of_members(
        &self,
        settings: &Settings,
        now: OffsetDateTime,
    ) -> Result<(Option<Settings>, bool), PkiError> {
        if self.stage.is_finishing() {
            return Ok((Some(self.new_issuer(settings)?), false));
        }
        Ok(match self.old_issuer(settings, now) {
            Some(old) => (Some(old), false),
            None if self.stage == Stage::Clients => (Some(self.new_issuer(settings)?), true),
            None => (None, true),
        })
    }

    /// The settings with the old CA, if the folder has its key and it has not expired.
    fn old_issuer(&self, settings: &Settings, now: OffsetDateTime) -> Option<Settings> {
        let folder = Folder::new(&settings.dir);
        let old = settings.with_ca(Self::old_files(&folder).file(CA_CERTIFICATE), folder.file(CA_KEY));
        old.authority(None, now).is_ok_and(|ca| has_key_of(&self.old, &ca.certificate)).then_some(old)
    }

    /// The settings with the new CA.
    pub(super) fn new_issuer(&self, settings: &Settings) -> Result<Settings, PkiError> {
        let own = Self::new_ca(&Folder::new(&settings.dir));
        if own.file(CA_KEY).exists() {
            return Ok(settings.with_ca(own.file(CA_CERTIFICATE), own.file(CA_KEY)));
        }
        let named = settings.external_ca.as_ref().map(|_| settings.authority(None, OffsetDateTime::now_utc()));
        match named.transpose()? {
            Some(ca) if has_key_of(&self.new, &ca.certificate) => Ok(settings.clone()),
            _ => Err(PkiError::OtherNewCa(Folder::new(&settings.dir).sub(FOLDER).file(NEW_TRUST))),
        }
    }
}

impl Settings {
    /// The settings with the CA that issues client certificates now.
    pub(super) fn issuing(&self) -> Result<Self, PkiError> {
        match Rotation::read(self)? {
            Some(rotation) if rotation.stage.has_new_clients() => rotation.new_issuer(self),
            _ => Ok(self.clone()),
        }
    }
}
