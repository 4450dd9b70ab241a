//! Inventories without `etcd.version`. Their version is that of their cluster, which only the hosts know.

use super::model::{Inventory, Unversioned};
use crate::yaml::DocumentError;
use semver::Version;

impl Inventory {
    /// Whether `version` is only a guess until the hosts are observed.
    #[must_use]
    pub fn is_unversioned(&self) -> bool {
        self.unversioned.0.is_some()
    }

    /// The inventory for a cluster that runs `version`, unless it names a version itself.
    ///
    /// # Errors
    /// Its settings do not fit that version.
    pub fn keeping(&self, version: &Version) -> Result<Self, DocumentError> {
        let Some(text) = &self.unversioned.0 else { return Ok(self.clone()) };
        let checked = Self::parse_for(&self.path, text, version)?;
        // A command may have added or left out hosts since the text was read.
        let mut kept = Self { version: checked.version, unversioned: Unversioned::default(), ..self.clone() };
        for host in &mut kept.hosts {
            if let Some(same) = checked.hosts.iter().find(|other| other.name == host.name) {
                host.settings.clone_from(&same.settings);
            }
        }
        Ok(kept)
    }
}
