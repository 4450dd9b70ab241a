//! Where backups are written and looked for, as far as that is known without a host.

use crate::workspace::StateFolder;
use hosts::fleet::TaskError;
use model::inventory::{Inventory, Place};
use std::path::{Path, PathBuf};

/// The places that follow from the inventory.
#[derive(Clone, Copy)]
pub struct BackupPlaces<'a> {
    pub(super) inventory: &'a Inventory,
    pub(super) folder: &'a StateFolder,
}

impl BackupPlaces<'_> {
    /// Where the controller stores a backup: at the inventory's targets or, without any, in the default folder.
    #[must_use]
    pub fn targets(&self) -> Vec<Place> {
        let targets = &self.inventory.backup.targets;
        if targets.is_empty() {
            return vec![Place::Folder(self.default_folder())];
        }
        targets.iter().map(|target| target.place.clone()).collect()
    }

    /// The folder `CLUSTER.backups` beside the inventory. It gets a `.gitignore` before its first backup.
    #[must_use]
    pub fn default_folder(&self) -> PathBuf {
        self.inventory.path.with_file_name(format!("{}.backups", self.inventory.cluster))
    }

    /// Where `etcd-ha backup` without `--to` has stored backups, also in earlier releases.
    pub(crate) fn of_manual_backups(&self) -> Vec<Place> {
        let mut places = self.targets();
        places.extend(self.earlier_default_folders());
        places
    }

    /// Where the controller stores a backup: at the places that the user names or, without any, at the targets.
    #[must_use]
    pub fn named_or_targets(&self, named: &[Place]) -> Vec<Place> {
        if named.is_empty() { self.targets() } else { self.complete_all(named) }
    }

    /// Where new backups appear: at the targets and, with a schedule of the user's, in a folder on each member's host. The
    /// hosts name the folders of the default job when they are asked, so that a dead host fails no command.
    pub(crate) fn written(&self) -> Vec<Place> {
        let mut places = self.targets();
        if self.inventory.backup.has_own_schedule() {
            for host in &self.inventory.hosts {
                places.push(Place::Member {
                    host: host.name.clone(),
                    folder: self.inventory.backup.member_folder.clone(),
                });
            }
        }
        places
    }

    /// Where backups are looked for.
    #[must_use]
    pub fn searched(&self) -> Vec<Place> {
        let mut places = self.written();
        places.extend(self.earlier_default_folders());
        places
    }

    /// Where backups are looked for, and the controller's folders with the snapshots of other commands.
    #[must_use]
    pub fn searched_with_snapshots(&self) -> Vec<Place> {
        let mut places = self.searched();
        places.extend(self.folder.snapshot_places());
        places
    }

    /// Where a rewind may have stored its result.
    pub(super) fn of_rewound_backups(&self) -> Vec<Place> {
        let mut places = self.of_manual_backups();
        places.push(self.folder.spare_place());
        places
    }

    /// Without targets, earlier releases stored a backup in the folder in which the command ran, which is often the inventory's.
    fn earlier_default_folders(&self) -> Vec<Place> {
        if !self.inventory.backup.targets.is_empty() {
            return Vec::new();
        }
        let mut searched = Vec::from_iter(self.default_folder().canonicalize().ok());
        let mut places = Vec::new();
        for folder in [Path::new(".")].into_iter().chain(self.inventory.path.parent()) {
            // An unreadable folder would only make the search fail.
            let (Ok(canonical), Ok(_)) = (folder.canonicalize(), folder.read_dir()) else { continue };
            if !searched.contains(&canonical) {
                searched.push(canonical);
                places.push(Place::Folder(folder.into()));
            }
        }
        places
    }

    /// Parses the folder in the path or URL of a backup. `HOST:FOLDER` with a host of the inventory is that member's folder.
    pub(crate) fn parse_folder(&self, text: &str) -> Result<Place, TaskError> {
        if let Some((host, folder)) = text.split_once(':')
            && self.inventory.host(host).is_some()
        {
            return Ok(Place::Member { host: host.into(), folder: folder.into() });
        }
        // The caller has cut off `/FILE`. Without the slash, the root folder would be an empty text.
        let place = Place::parse(&format!("{text}/"))?;
        Ok(self.complete_settings(place))
    }

    /// Adds the connection settings to the places of a command line.
    #[must_use]
    pub fn complete_all(&self, named: &[Place]) -> Vec<Place> {
        named.iter().map(|place| self.complete_settings(place.clone())).collect()
    }

    /// Adds the connection settings that a URL on the command line lacks. They come from the inventory's entry for that place.
    /// Without one, a bucket uses the environment, and an SSH server the settings of the first host.
    fn complete_settings(&self, mut place: Place) -> Place {
        let inventory_places = self.searched();
        if let Some(configured) = inventory_places.into_iter().find(|known| known.to_string() == place.to_string()) {
            return configured;
        }
        if let Place::S3(bucket) = &mut place {
            bucket.endpoint = read_variable("AWS_ENDPOINT_URL_S3").or_else(|| read_variable("AWS_ENDPOINT_URL"));
            bucket.ca = read_variable("AWS_CA_BUNDLE").map(Into::into);
        }
        if let Place::Ssh { target, .. } = &mut place
            && let Some(first_host) = self.inventory.hosts.first()
        {
            target.identity = first_host.ssh.identity.clone();
            target.known_hosts = first_host.ssh.known_hosts.clone();
            target.config = first_host.ssh.config.clone();
        }
        place
    }
}

/// The value of an environment variable, unless it is empty.
fn read_variable(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}

/// Lists places for a message, each in backticks.
pub(crate) fn quote_places(places: &[Place]) -> String {
    let quoted: Vec<String> = places.iter().map(|place| format!("`{place}`")).collect();
    quoted.join(", ")
}
