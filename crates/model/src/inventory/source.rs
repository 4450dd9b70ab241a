//! The text from which an inventory was read. It is checked again for other hosts, and for the version of the cluster if it names none.

use super::model::{Inventory, Source};
use crate::yaml::DocumentError;
use semver::Version;

impl Inventory {
    #[must_use]
    pub fn written(&self) -> &str {
        &self.source.text
    }

    /// Whether `version` is only a guess until the hosts are observed.
    #[must_use]
    pub fn is_unversioned(&self) -> bool {
        self.source.lacks_version
    }

    /// The same inventory with this version, whatever the cluster runs.
    #[must_use]
    pub fn at(&self, version: Version) -> Self {
        Self { version, source: Source { lacks_version: false, ..self.source.clone() }, ..self.clone() }
    }

    /// The inventory for a cluster that runs `version`, unless it names a version itself.
    ///
    /// # Errors
    /// Its settings do not fit that version.
    pub fn keeping(&self, version: &Version) -> Result<Self, DocumentError> {
        if !self.is_unversioned() {
            return Ok(self.clone());
        }
        let checked = Self::parse_for(&self.path, self.written(), version, self.source.home.as_deref())?;
        // A command may have left out hosts since the text was read.
        let mut kept = self.at(checked.version.clone());
        for host in &mut kept.hosts {
            if let Some(same) = checked.host(&host.name) {
                host.settings.clone_from(&same.settings);
            }
        }
        Ok(kept)
    }

    /// Whether the user has left the version to etcd-ha.
    #[must_use]
    pub fn is_version_implied(&self) -> bool {
        self.source.is_version_implied
    }

    /// Chooses another version, if the user has left that to etcd-ha.
    ///
    /// # Errors
    /// Its settings do not fit that version.
    pub fn with_implied_version(&self, version: &Version) -> Result<Self, DocumentError> {
        let source = Source { lacks_version: self.is_version_implied(), ..self.source.clone() };
        Self { source, ..self.clone() }.keeping(version)
    }

    /// The same inventory with the hosts of a changed text.
    ///
    /// # Errors
    /// That text has problems.
    pub fn edited(&self, text: &str) -> Result<Self, DocumentError> {
        let Self { hosts, source, .. } = Self::parse_for(&self.path, text, &self.version, self.source.home.as_deref())?;
        Ok(Self { hosts, source: Source { text: source.text, ..self.source.clone() }, ..self.clone() })
    }
}
