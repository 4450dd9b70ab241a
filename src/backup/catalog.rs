//! Finds the backups of a cluster at all its places.

use super::manifest::{ENCRYPTED, Manifest, Proof, manifest_name};
use super::session::Backups;
use super::store::Store;
use crate::fleet::TaskError;
use crate::inventory::Place;
use common::error::{ExitStatus, line};
use futures::future::join_all;
use std::cmp::Reverse;
use std::fmt;
use std::path::Path;

/// The word for the newest backup.
pub const LATEST: &str = "latest";

/// A file at a place.
#[derive(Debug, Clone)]
pub struct Stored {
    pub place: Place,
    pub file: String,
    /// In bytes.
    pub size: u64,
    pub manifest: Option<Manifest>,
}

impl fmt::Display for Stored {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.place, self.file)
    }
}

impl Stored {
    /// Why the file cannot be the one that its manifest describes.
    pub(super) fn wrong_size(&self) -> Option<String> {
        let expected = self.manifest.as_ref().map(|manifest| manifest.size).filter(|size| *size != self.size)?;
        let what = if self.size < expected { "truncated" } else { "too long" };
        Some(format!("it is {what}: it has {} bytes, and its manifest says {expected}", self.size))
    }
}

/// The backups of several places.
pub struct Listing {
    /// The newest first. Each has a manifest.
    pub backups: Vec<Stored>,
    /// The places that could not be read.
    pub failures: Vec<(Place, TaskError)>,
}

impl Backups<'_> {
    /// The places that the user names or, without any, the inventory's targets, or the current folder.
    #[must_use]
    pub fn targets(&self, named: &[Place]) -> Vec<Place> {
        let targets = &self.fleet.inventory.backup.targets;
        match named {
            [] if targets.is_empty() => vec![Place::Folder(".".into())],
            [] => targets.iter().map(|target| target.place.clone()).collect(),
            named => named.iter().map(|place| self.configured(place.clone())).collect(),
        }
    }

    /// The same with the members' own folders, unless the user names places.
    #[must_use]
    pub fn places(&self, named: &[Place]) -> Vec<Place> {
        let inventory = &self.fleet.inventory;
        let members = inventory.hosts.iter().filter(|_| named.is_empty() && inventory.backup.schedule.is_some());
        let folder = &inventory.backup.member_folder;
        let members = members.map(|host| Place::Member { host: host.name.clone(), folder: folder.clone() });
        self.targets(named).into_iter().chain(members).collect()
    }

    /// Completes a place of the command line from the inventory, or else from the environment.
    fn configured(&self, mut place: Place) -> Place {
        if let Some(known) = self.places(&[]).into_iter().find(|known| known.to_string() == place.to_string()) {
            return known;
        }
        let variable = |name| std::env::var(name).ok().filter(|value| !value.is_empty());
        match (&mut place, self.fleet.inventory.hosts.first()) {
            (Place::S3(bucket), _) => {
                (bucket.endpoint, bucket.region) = (variable("AWS_ENDPOINT_URL"), variable("AWS_REGION"));
                bucket.ca = variable("AWS_CA_BUNDLE").map(Into::into);
            }
            (Place::Ssh { target, .. }, Some(host)) => {
                let ssh = host.ssh.clone();
                (target.identity, target.known_hosts, target.config) = (ssh.identity, ssh.known_hosts, ssh.config);
            }
            _ => {}
        }
        place
    }

    /// The cluster's backups at these places.
    pub async fn list(&self, places: &[Place]) -> Listing {
        let lists = join_all(places.iter().map(async |place| self.backups_in(&Store::new(self, place)).await)).await;
        let mut listing = Listing { backups: Vec::new(), failures: Vec::new() };
        for (place, list) in places.iter().zip(lists) {
            match list {
                Ok(backups) => listing.backups.extend(backups),
                Err(error) => listing.failures.push((place.clone(), error)),
            }
        }
        newest_first(&mut listing.backups);
        listing
    }

    /// The cluster's backups at one place, the newest first.
    pub(super) async fn backups_in(&self, store: &Store<'_>) -> Result<Vec<Stored>, TaskError> {
        let cluster = &self.fleet.inventory.cluster;
        let is_backup =
            |name: &str| name.starts_with(&format!("{cluster}-")) && name.trim_end_matches(ENCRYPTED).ends_with(".db");
        let mut backups = files(store, is_backup).await?;
        backups.retain(|backup| backup.manifest.as_ref().is_some_and(|manifest| manifest.cluster == *cluster));
        newest_first(&mut backups);
        Ok(backups)
    }

    /// All copies of the backup that the user names: by [`LATEST`], its name, its path or its URL.
    pub(super) async fn find(&self, name: &str) -> Result<Vec<Stored>, TaskError> {
        let here = (name != LATEST && Path::new(name).is_file()).then_some((".", name));
        if let Some((folder, file)) = name.rsplit_once('/').or(here) {
            let is_host = |name: &str| self.fleet.inventory.hosts.iter().any(|host| host.name == name);
            let place = match folder.split_once(':') {
                Some((host, folder)) if is_host(host) => Place::Member { host: host.into(), folder: folder.into() },
                _ => self.configured(Place::parse(&format!("{folder}/"))?),
            };
            return files(&Store::new(self, &place), |other| other == file).await;
        }
        let Listing { mut backups, failures } = self.list(&self.places(&[])).await;
        for (place, error) in failures {
            if name == LATEST && !matches!(place, Place::Member { .. }) {
                let problem = format!("it is not known which backup is the latest: {}", line(&error));
                return Err(TaskError::problem(
                    ExitStatus::Failed,
                    problem,
                    "name one that `etcd-ha backup list` shows",
                ));
            }
            self.warn(line(&error));
        }
        let file = backups.first().filter(|_| name == LATEST).map_or(name, |newest| &newest.file).to_owned();
        backups.retain(|backup| backup.file == file);
        Ok(backups)
    }
}

fn newest_first(backups: &mut [Stored]) {
    backups.sort_by_key(|backup| Reverse(backup.manifest.as_ref().map(|manifest| manifest.taken)));
}

/// Some files of a place, with their manifests.
async fn files(store: &Store<'_>, select: impl Fn(&str) -> bool) -> Result<Vec<Stored>, TaskError> {
    let all = store.list().await?;
    let selected = || all.iter().filter(|(name, _)| select(name));
    let names: Vec<String> =
        selected().map(|(name, _)| manifest_name(name)).filter(|name| all.contains_key(name)).collect();
    let manifests: Vec<Manifest> =
        store.read(&names).await?.iter().flat_map(|json| serde_json::from_slice(json)).collect();
    let stored = |(file, size): (&String, &u64)| {
        let manifest = manifests.iter().find(|manifest| manifest.file == *file).cloned();
        let mut stored = Stored { place: store.place.clone(), file: file.clone(), size: *size, manifest };
        if let (Some(reason), Some(manifest)) = (stored.wrong_size(), &mut stored.manifest) {
            manifest.proof = Proof::Damaged { reason };
        }
        stored
    };
    Ok(selected().map(stored).collect())
}
