//! Finds the backups of a cluster at all its places.

pub mod member_folders;
pub mod readable;
pub mod sample;
pub mod store;

use crate::catalog::store::Store;
use crate::manifest::{DamageKind, ENCRYPTED, ITS_MANIFEST, Manifest, Proof, manifest_name};
use crate::session::Backups;
use common::boxed;
use common::error::NewerFormat;
use etcd::snapshot::history::{Break, Condition, Entry, Point, breaks};
use futures::future::join_all;
use hosts::fleet::TaskError;
use model::inventory::Place;
use report::{count, one_line};
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::fmt;
use time::macros::format_description;
use time::{OffsetDateTime, PrimitiveDateTime};

/// The word for the newest backup.
pub const LATEST: &str = "latest";

/// The beginning of the names of rewound backups. No cluster has such a name, so neither `latest` nor retention sees them, also in
/// earlier releases and in the members' job.
pub(super) const REWOUND: &str = "_rewound-";

/// A file at a place.
#[derive(Debug, Clone)]
pub struct Stored {
    pub place: Place,
    pub file: String,
    /// In bytes.
    pub size: u64,
    pub manifest: Option<Manifest>,
    /// Why there is no `manifest`, if a newer program wrote it. Such a backup is never read, changed or deleted.
    pub newer: Option<NewerFormat>,
}

impl fmt::Display for Stored {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.place, self.file)
    }
}

impl Stored {
    /// The result of the last verification.
    #[must_use]
    pub fn proof(&self) -> Proof {
        self.manifest.as_ref().map(|manifest| manifest.proof.clone()).unwrap_or_default()
    }

    /// The same in words, unless it does not apply.
    #[must_use]
    pub fn state(&self) -> String {
        match &self.manifest {
            None => self.newer.as_ref().map_or_else(|| "no readable manifest".to_owned(), ToString::to_string),
            Some(manifest) if manifest.wrong_key && self.entry().is_usable() => {
                "NOT DECRYPTED: the key of the last verification did not fit".to_owned()
            }
            Some(manifest) => match (&manifest.proof, self.content()) {
                (proof @ (Proof::Unverified | Proof::Checksum), Some(content)) => format!("{content}, {proof}"),
                (proof, _) if manifest.rewound.is_some() => {
                    let keys_only = manifest.rewound.as_ref().is_some_and(|rewound| rewound.keys_only);
                    format!(
                        "{}{}: {proof}",
                        if keys_only { "only the keys rewound" } else { "rewound" },
                        if proof.is_confirmed() { "" } else { ", unconfirmed" }
                    )
                }
                (proof, _) => proof.to_string(),
            },
        }
    }

    /// Fails if a newer program wrote its manifest.
    pub(super) fn require_known_format(&self) -> Result<(), TaskError> {
        self.newer.clone().map_or(Ok(()), |newer| Err(newer.into()))
    }

    fn content(&self) -> Option<String> {
        let point = self.entry().point;
        Some(format!("{} at revision {}", count(point.keys? as usize, "key"), point.revision?))
    }

    /// The name, with what tells it from other backups.
    #[must_use]
    pub fn summary(&self) -> String {
        let content = self.content().filter(|_| self.entry().is_usable()).unwrap_or_else(|| self.state());
        let cluster = self.entry().point.cluster.map(|id| format!(", cluster {id:x}")).unwrap_or_default();
        one_line(&format!("{self} ({content}{cluster})"))
    }

    #[must_use]
    pub fn taken(&self) -> Option<OffsetDateTime> {
        self.manifest.as_ref().map(|manifest| manifest.taken).or_else(|| Some(time_in_name(&self.file)?.1))
    }

    /// Sorts the newest first. Members record whole seconds, so within a second the revision decides. Without a manifest, a backup may
    /// be the last of its second.
    pub(super) fn order(&self) -> impl Ord + use<> {
        let second = self.taken().map(OffsetDateTime::unix_timestamp);
        Reverse((second, self.manifest.is_none(), self.entry().point.revision, self.taken()))
    }

    /// What is known without reading the file.
    pub(super) fn entry(&self) -> Entry {
        match &self.manifest {
            None => Entry { point: Point::default(), condition: Condition::Unreadable, mark: None },
            Some(manifest @ Manifest { proof: Proof::Damaged { .. }, .. }) => manifest.entry(Condition::Damaged),
            Some(manifest) => manifest.entry(Condition::Unread),
        }
    }

    /// Why the file cannot be the one that its manifest describes.
    pub(super) fn wrong_size(&self) -> Option<String> {
        let expected = self.manifest.as_ref().map(|manifest| manifest.size).filter(|size| *size != self.size)?;
        let what = if self.size == 0 {
            "missing or truncated"
        } else if self.size < expected {
            "truncated"
        } else {
            "too long"
        };
        Some(format!("it is {what}: it has {} bytes, and {ITS_MANIFEST} says {expected}", self.size))
    }
}

/// The backups of several places.
pub struct Listing {
    /// The newest first.
    pub backups: Vec<Stored>,
    /// The places that could not be read.
    pub failures: Vec<(Place, TaskError)>,
}

impl Listing {
    /// For each backup, the break before which it is the last one at its place.
    #[must_use]
    pub fn breaks(&self) -> Vec<Option<Break>> {
        let mut places: BTreeMap<String, Vec<usize>> = BTreeMap::new();
        for (index, backup) in self.backups.iter().enumerate().filter(|(_, backup)| !backup.file.starts_with(REWOUND)) {
            places.entry(backup.place.to_string()).or_default().push(index);
            // Members take turns, so their folders also form one series.
            if matches!(backup.place, Place::Member { .. }) {
                places.entry(String::new()).or_default().push(index);
            }
        }
        let mut found = vec![None; self.backups.len()];
        for indices in places.into_values() {
            let entries: Vec<Entry> = indices.iter().map(|index| self.backups[*index].entry()).collect();
            indices.into_iter().zip(breaks(&entries)).for_each(|(index, kind)| found[index] = found[index].or(kind));
        }
        found
    }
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
    pub fn written_places(&self, named: &[Place]) -> Vec<Place> {
        let inventory = &self.fleet.inventory;
        let members = inventory.hosts.iter().filter(|_| named.is_empty() && inventory.backup.schedule.is_some());
        let folder = &inventory.backup.member_folder;
        let members = members.map(|host| Place::Member { host: host.name.clone(), folder: folder.clone() });
        self.targets(named).into_iter().chain(members).collect()
    }

    /// Where to look for backups. Without targets, an earlier command may have run in the inventory's folder.
    #[must_use]
    pub fn places(&self, named: &[Place]) -> Vec<Place> {
        let mut places = self.written_places(named);
        if named.is_empty() {
            places.extend(self.beside_inventory());
        }
        places
    }

    /// The folder of an inventory without targets, unless that is the current folder.
    pub(super) fn beside_inventory(&self) -> Option<Place> {
        let inventory = &self.fleet.inventory;
        let folder = inventory.path.parent()?;
        let is_current = folder.canonicalize().ok()? == std::env::current_dir().ok()?;
        let is_searched = inventory.backup.targets.is_empty() && !is_current && folder.read_dir().is_ok();
        is_searched.then(|| Place::Folder(folder.into()))
    }

    /// The folder on this machine for data that has no other place.
    #[must_use]
    pub fn spare_place(&self) -> Place {
        Place::Folder(self.state.join("recovered"))
    }

    /// The folders with the snapshots that other commands take or keep.
    pub(super) fn snapshot_places(&self) -> [Place; 3] {
        [Place::Folder(self.state.join("snapshots")), self.spare_place(), self.base_place()]
    }

    /// [`Backups::places`] with those folders, unless the user names places.
    #[must_use]
    pub fn all_places(&self, named: &[Place]) -> Vec<Place> {
        self.places(named).into_iter().chain(self.snapshot_places().into_iter().filter(|_| named.is_empty())).collect()
    }

    /// Completes a place of the command line from the inventory, or else from the environment.
    pub(super) fn configured(&self, mut place: Place) -> Place {
        if let Some(known) = self.places(&[]).into_iter().find(|known| known.to_string() == place.to_string()) {
            return known;
        }
        let variable = |name| std::env::var(name).ok().filter(|value| !value.is_empty());
        match (&mut place, self.fleet.inventory.hosts.first()) {
            (Place::S3(bucket), _) => {
                bucket.endpoint = variable("AWS_ENDPOINT_URL_S3").or_else(|| variable("AWS_ENDPOINT_URL"));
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
    #[boxed(?Send)]
    pub async fn list(&self, places: &[Place]) -> Listing {
        self.gather(places, async |store| self.backups_in(store).await).await
    }

    /// The same with the rewound ones.
    #[boxed(?Send)]
    pub async fn list_with_rewound(&self, places: &[Place]) -> Listing {
        let find = async |store: &Store<'_>| {
            let mut files = self.files_in(store).await?;
            // A bucket's policy may allow only the cluster's name as a prefix.
            files.extend(store.list(REWOUND).await.unwrap_or_default());
            self.backups_among(store, files).await
        };
        self.gather(places, find).await
    }

    /// The backups that `find` finds at each place.
    pub(super) async fn gather(
        &self,
        places: &[Place],
        find: impl AsyncFn(&Store<'_>) -> Result<Vec<Stored>, TaskError>,
    ) -> Listing {
        let lists = join_all(places.iter().map(async |place| find(&Store::new(self, place)).await)).await;
        let mut listing = Listing { backups: Vec::new(), failures: Vec::new() };
        for (place, list) in places.iter().zip(lists) {
            match list {
                Ok(backups) => listing.backups.extend(backups),
                Err(error) => listing.failures.push((place.clone(), error)),
            }
        }
        share_contradictions(&mut listing.backups);
        listing.backups.sort_by_key(Stored::order);
        listing
    }

    /// The cluster's backups at one place, the newest first.
    pub(super) async fn backups_in(&self, store: &Store<'_>) -> Result<Vec<Stored>, TaskError> {
        self.backups_among(store, self.files_in(store).await?).await
    }

    /// The files of a place that may belong to the cluster's backups.
    pub(super) async fn files_in(&self, store: &Store<'_>) -> Result<BTreeMap<String, u64>, TaskError> {
        let mut files = store.list(&format!("{}-", self.fleet.inventory.cluster)).await?;
        files.retain(|name, _| !name.starts_with(REWOUND));
        Ok(files)
    }

    /// The copies of the cluster's backup with this name.
    pub(super) async fn list_named(&self, places: &[Place], file: &str) -> Listing {
        let find = async |store: &Store<'_>| self.backups_among(store, files_of(store, file).await?).await;
        let mut listing = self.gather(places, find).await;
        listing.backups.retain(|backup| backup.file == file);
        listing
    }

    /// The cluster's backups among some files of a place, the newest first.
    pub(super) async fn backups_among(
        &self,
        store: &Store<'_>,
        listed: BTreeMap<String, u64>,
    ) -> Result<Vec<Stored>, TaskError> {
        let cluster = &self.fleet.inventory.cluster;
        let has_owner = |name: &str, owner: &str| time_in_name(name).is_some_and(|(found, _)| found == owner);
        let has_snapshots = self.snapshot_places().contains(&store.place);
        let is_backup = |name: &str| {
            (name.trim_start_matches(REWOUND).starts_with(&format!("{cluster}-"))
                || (has_snapshots && has_owner(name, "")))
                && name.trim_end_matches(ENCRYPTED).ends_with(".db")
        };
        let mut backups = files(store, listed, is_backup).await?;
        backups.retain(|backup| match &backup.manifest {
            Some(manifest) => manifest.cluster == *cluster,
            None => has_snapshots || has_owner(&backup.file, cluster),
        });
        backups.sort_by_key(Stored::order);
        Ok(backups)
    }
}

/// The cluster and the time in the name of a backup. That of a snapshot begins with the time.
pub(super) fn time_in_name(file: &str) -> Option<(&str, OffsetDateTime)> {
    let name = file.trim_start_matches(REWOUND).trim_end_matches(ENCRYPTED).strip_suffix(".db")?;
    let format = format_description!("[year][month][day]T[hour][minute][second]Z");
    name.split('-').find_map(|word| {
        let time = PrimitiveDateTime::parse(word, format).ok()?.assume_utc();
        Some((name.split_once(word)?.0.strip_suffix('-').unwrap_or_default(), time))
    })
}

/// If members have contradicted one copy, that holds for all copies that none has confirmed.
fn share_contradictions(backups: &mut [Stored]) {
    let wrong = backups.iter().flat_map(|backup| &backup.manifest).filter(|manifest| manifest.proof.is_contradicted());
    let wrong: BTreeMap<String, Proof> =
        wrong.map(|manifest| (manifest.sha256.clone(), manifest.proof.clone())).collect();
    for manifest in backups.iter_mut().flat_map(|backup| &mut backup.manifest) {
        if let Some(proof) = wrong.get(&manifest.sha256).filter(|_| !manifest.proof.is_confirmed()) {
            manifest.set_proof(proof.clone());
        }
    }
}

/// The file with this name, if the place has it.
pub(super) async fn named(store: &Store<'_>, file: &str) -> Result<Vec<Stored>, TaskError> {
    files(store, files_of(store, file).await?, |other| other == file).await
}

/// The files of a place that belong to the backup with this name, and perhaps others with a similar one.
async fn files_of(store: &Store<'_>, file: &str) -> Result<BTreeMap<String, u64>, TaskError> {
    let manifest = manifest_name(file);
    let stem = manifest.trim_end_matches(".json");
    let mut listed = store.list(stem).await?;
    // The marks of the members' job begin with a dot.
    listed
        .retain(|name, _| name.starts_with(stem) || name.strip_prefix('.').is_some_and(|name| name.starts_with(stem)));
    Ok(listed)
}

/// The name of the manifest that a file is, or that belongs to it.
pub(super) fn manifest_of(file: &str) -> String {
    manifest_name(file.trim_end_matches(".json"))
}

/// Some files of a listing, with their manifests. A file of which only the manifest is left counts as empty.
async fn files(
    store: &Store<'_>,
    mut all: BTreeMap<String, u64>,
    select: impl Fn(&str) -> bool,
) -> Result<Vec<Stored>, TaskError> {
    let is_selected = |stem: &str| ["", ".db", ENCRYPTED, ".db.age"].iter().any(|end| select(&format!("{stem}{end}")));
    let names: Vec<String> =
        all.keys().filter(|name| name.strip_suffix(".json").is_some_and(is_selected)).cloned().collect();
    let mut newer = BTreeMap::new();
    let parse = |(name, json): (&String, Vec<u8>)| {
        let parsed = Manifest::parse(&store.place, name, &json).map_err(|error| newer.insert(name.clone(), error));
        parsed.ok()?.map(|manifest| (manifest.file.clone(), manifest))
    };
    let mut manifests: BTreeMap<String, Manifest> =
        names.iter().zip(store.read(&names).await?).filter_map(parse).collect();
    for (file, manifest) in &mut manifests {
        // The members' job leaves this mark.
        if all.contains_key(&format!(".{file}.before-break")) {
            manifest.before_break.get_or_insert(Break::Unknown);
        }
        all.entry(file.clone()).or_default();
    }
    for name in newer.keys() {
        // A newer program may give the file another name.
        if !all.keys().any(|file| manifest_name(file) == *name) {
            all.insert(format!("{}.db", name.trim_end_matches(".json")), 0);
        }
    }
    let stored = |(file, size): (String, u64)| {
        let newer = newer.get(&manifest_name(&file)).cloned();
        let mut stored = Stored { place: store.place.clone(), manifest: manifests.remove(&file), newer, file, size };
        if let (Some(reason), Some(manifest)) = (stored.wrong_size(), &mut stored.manifest) {
            manifest.set_proof(Proof::Damaged { reason, kind: Some(DamageKind::Mismatch) });
        }
        stored
    };
    Ok(all.into_iter().filter(|(name, _)| select(name)).map(stored).collect())
}
