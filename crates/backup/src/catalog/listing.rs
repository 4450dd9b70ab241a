//! Lists the backups of a cluster, with their manifests.

use super::Catalog;
use super::name::{BackupName, REWOUND, has_backup_extension, is_of_rewound_backup};
use super::store::Store;
use super::stored::{Listing, Stored};
use common::boxed;
use etcd::snapshot::history::Break;
use etcd::snapshot::manifest::{DamageKind, ENCRYPTED, Manifest, Proof, manifest_name};
use futures::future::join_all;
use hosts::fleet::TaskError;
use model::inventory::Place;
use std::collections::BTreeMap;

/// The names of files, with their sizes in bytes.
pub(super) type FileSizes = BTreeMap<String, u64>;

/// Which of the cluster's backups a listing has.
#[derive(Debug, Clone, Copy)]
pub(crate) enum BackupFilter<'a> {
    /// All but the rewound ones.
    Ordinary,
    /// Like `Ordinary`, but of a bucket only those that decide about the newest one.
    Sample,
    Rewound,
    All,
    /// The backup with this file name, and perhaps others with a similar one.
    NamedLike(&'a str),
}

impl Catalog<'_> {
    /// Lists the cluster's backups at all `places` at once, the newest first. A place that fails does not hide the others.
    #[boxed(?Send)]
    pub(crate) async fn list<'f>(&self, places: &'f [Place], filter: BackupFilter<'f>) -> Listing {
        let results = join_all(places.iter().map(async |place| self.store_at(place).list_backups(filter).await)).await;
        let mut listing = Listing { backups: Vec::new(), failures: Vec::new() };
        for (place, result) in places.iter().zip(results) {
            match result {
                Ok(backups) => listing.backups.extend(backups),
                Err(error) => listing.failures.push((place.clone(), error)),
            }
        }
        share_contradictions(&mut listing.backups);
        listing.backups.sort_by_key(Stored::order);
        listing
    }

    /// Lists all backups of the cluster at `places`, also the rewound ones.
    pub async fn list_all(&self, places: &[Place]) -> Listing {
        self.list(places, BackupFilter::All).await
    }

    /// Lists the results of rewinds, wherever they may have been stored.
    pub(crate) async fn list_rewound(&self) -> Listing {
        self.list(&self.places.of_rewound_backups(), BackupFilter::Rewound).await
    }

    /// Lists the copies of the cluster's backup with this file name.
    pub(crate) async fn list_copies(&self, places: &[Place], file: &str) -> Listing {
        let mut listing = self.list(places, BackupFilter::NamedLike(file)).await;
        listing.backups.retain(|backup| backup.file == file);
        listing
    }
}

impl Store<'_> {
    /// Lists those backups of the cluster at this place that `filter` asks for, with their manifests.
    pub(crate) async fn list_backups(&self, filter: BackupFilter<'_>) -> Result<Vec<Stored>, TaskError> {
        let files = match filter {
            BackupFilter::Sample => return self.sample_backups().await,
            BackupFilter::Ordinary => self.list_ordinary_files().await?,
            BackupFilter::NamedLike(file) => files_of(self, file).await?,
            BackupFilter::Rewound => {
                let mut files = self.list(REWOUND).await?;
                files.retain(|name, _| is_of_rewound_backup(name));
                files
            }
            BackupFilter::All => {
                let mut files = self.list_ordinary_files().await?;
                // This listing may fail: a bucket's policy may allow only the cluster's name as a prefix.
                files.extend(self.list(REWOUND).await.unwrap_or_default());
                files
            }
        };
        self.find_backups_among(files).await
    }

    /// Lists the files that may belong to the cluster's backups, except the rewound ones.
    pub(super) async fn list_ordinary_files(&self) -> Result<FileSizes, TaskError> {
        let mut files = self.list(&format!("{}-", self.catalog.inventory.cluster)).await?;
        files.retain(|name, _| !is_of_rewound_backup(name));
        Ok(files)
    }

    /// Picks the cluster's backups from some files of this place, and reads their manifests. Returns the newest first.
    pub(super) async fn find_backups_among(&self, files: FileSizes) -> Result<Vec<Stored>, TaskError> {
        let cluster = self.catalog.inventory.cluster.as_str();
        // The controller's folders for snapshots belong to one cluster, so the names in them need not have its name.
        let is_own_folder = self.catalog.workspace.folder.snapshot_places().contains(&self.place);
        let may_be_backup = |file: &str| {
            let begins_with_cluster = file.trim_start_matches(REWOUND).starts_with(&format!("{cluster}-"));
            let is_own_snapshot = is_own_folder && BackupName::parse(file).is_some_and(|name| name.cluster.is_none());
            has_backup_extension(file) && (begins_with_cluster || is_own_snapshot)
        };
        let mut backups = with_manifests(self, files, may_be_backup).await?;
        // The beginning is not enough: the names of a cluster `prod-eu` also begin with `prod-`.
        backups.retain(|backup| match &backup.manifest {
            Some(manifest) => manifest.cluster == cluster,
            None => is_own_folder || BackupName::parse(&backup.file).is_some_and(|name| name.cluster == Some(cluster)),
        });
        backups.sort_by_key(Stored::order);
        Ok(backups)
    }

    /// Finds the file with this name, whichever cluster it belongs to. Empty if the place lacks it.
    pub(crate) async fn find_file(&self, file: &str) -> Result<Vec<Stored>, TaskError> {
        with_manifests(self, files_of(self, file).await?, |other| other == file).await
    }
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
async fn with_manifests(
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
