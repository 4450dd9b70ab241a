//! Lists the backups of a cluster, with their manifests.

use super::Catalog;
use super::name::{BackupName, REWOUND, has_backup_extension, is_of_rewound_backup};
use super::order::sort_newest_first;
use super::store::Store;
use super::stored::{Listing, Stored};
use common::boxed;
use common::error::NewerFormat;
use etcd::snapshot::history::Break;
use etcd::snapshot::manifest::{DamageKind, ENCRYPTED, Manifest, Proof, is_compressed, manifest_name};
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
    NewestAndSomeOlder,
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
        let mut backups = Vec::new();
        let mut failures = Vec::new();
        for (place, result) in places.iter().zip(results) {
            match result {
                Ok(backups_at_place) => backups.extend(backups_at_place),
                Err(error) => failures.push((place.clone(), error)),
            }
        }
        // If a verification found that one copy differs from the members' data, its unconfirmed duplicates count as damaged, too.
        share_contradictions(&mut backups);
        sort_newest_first(&mut backups);
        Listing::new(backups, failures)
    }

    /// Lists all backups of the cluster at `places`, also the rewound ones.
    pub async fn list_all(&self, places: &[Place]) -> Listing {
        self.list(places, BackupFilter::All).await
    }

    /// Lists the results of rewinds, wherever they may have been stored.
    pub(crate) async fn list_rewound(&self) -> Listing {
        self.list(&self.places.of_rewound_backups(), BackupFilter::Rewound).await
    }

    /// Whether a backup without a readable manifest has a file in that place, which is damaged or belongs to another backup.
    ///
    /// # Errors
    /// The place cannot be read.
    pub async fn has_broken_manifest(&self, backup: &Stored) -> Result<bool, TaskError> {
        if backup.manifest.is_some() {
            return Ok(false);
        }
        let store = self.store_at(&backup.place);
        let files = list_files_named_like(&store, &backup.file).await?;
        let name = manifest_name(&backup.file);
        if !files.contains_key(&name) {
            return Ok(false);
        }
        // A file that the user has decrypted or unpacked lies beside the intact manifest of its original.
        let manifests = read_manifests(&store, &[name], &files).await?;
        Ok(manifests.by_backup_file.is_empty() && manifests.too_new.is_empty())
    }

    /// Lists the copies of the cluster's backup with this file name.
    pub(crate) async fn list_copies(&self, places: &[Place], file: &str) -> Listing {
        let mut listing = self.list(places, BackupFilter::NamedLike(file)).await;
        listing.retain(|backup| backup.file == file);
        listing
    }
}

impl Store<'_> {
    /// Lists those backups of the cluster at this place that `filter` asks for, with their manifests.
    /// A rewound backup is a result of `backup rewind`. Its name begins with `REWOUND`, and that of an ordinary one with the
    /// cluster.
    pub(crate) async fn list_backups(&self, filter: BackupFilter<'_>) -> Result<Vec<Stored>, TaskError> {
        let files = match filter {
            BackupFilter::NewestAndSomeOlder => return self.sample_backups().await,
            BackupFilter::Ordinary => self.list_ordinary_files().await?,
            BackupFilter::NamedLike(file) => list_files_named_like(self, file).await?,
            BackupFilter::Rewound => {
                let mut files = self.list(REWOUND).await?;
                // Only a bucket filters by the prefix. A folder lists all its files.
                files.retain(|name, _| is_of_rewound_backup(name));
                files
            }
            BackupFilter::All => {
                let mut files = self.list_ordinary_files().await?;
                // A failure is ignored: a bucket's policy may allow only the cluster's name as a prefix.
                files.extend(self.list(REWOUND).await.unwrap_or_default());
                files
            }
        };
        self.find_backups_among(files).await
    }

    /// Lists the files that may belong to the cluster's backups, except the rewound ones.
    pub(crate) async fn list_ordinary_files(&self) -> Result<FileSizes, TaskError> {
        let mut files = self.list(&format!("{}-", self.catalog.inventory.cluster)).await?;
        files.retain(|name, _| !is_of_rewound_backup(name));
        Ok(files)
    }

    /// Picks the cluster's backups from some files of this place, and reads their manifests. Returns the newest first.
    pub(super) async fn find_backups_among(&self, files: FileSizes) -> Result<Vec<Stored>, TaskError> {
        let cluster = self.catalog.inventory.cluster.as_str();
        let is_cluster_folder = self.catalog.workspace.folder.snapshot_places().contains(&self.place);
        let filter = ClusterFilter { cluster, is_cluster_folder };
        // The names narrow the search, so that fewer manifests are read. The manifests then tell the cluster for certain.
        let mut backups = attach_manifests(self, files, |file| filter.accepts_name(file)).await?;
        drop_copies_made_with_gzip(&mut backups);
        backups.retain(|backup| filter.accepts_backup(backup));
        self.catalog.note_dates_in_future(&mut backups).await;
        sort_newest_first(&mut backups);
        Ok(backups)
    }

    /// Finds the file with this name, whichever cluster it belongs to. Empty if the place lacks it.
    pub(crate) async fn find_file(&self, file: &str) -> Result<Vec<Stored>, TaskError> {
        attach_manifests(self, list_files_named_like(self, file).await?, |other| other == file).await
    }
}

/// Tells the backups of one cluster from the other files at a place.
struct ClusterFilter<'a> {
    cluster: &'a str,
    /// Whether the place is one of the controller's folders for this cluster alone.
    is_cluster_folder: bool,
}

impl ClusterFilter<'_> {
    /// Whether a file may be a backup of the cluster, judging by its name. For a cluster `prod`, those of `prod-eu` pass, too.
    fn accepts_name(&self, file: &str) -> bool {
        if !has_backup_extension(file) {
            return false;
        }
        if file.trim_start_matches(REWOUND).starts_with(&format!("{}-", self.cluster)) {
            return true;
        }
        // In a folder for this cluster alone, a name may omit the cluster.
        self.is_cluster_folder && BackupName::parse(file).is_some_and(|name| name.cluster.is_none())
    }

    /// Whether a backup belongs to the cluster. Its manifest decides. Without one, its folder or its name has to show that.
    fn accepts_backup(&self, backup: &Stored) -> bool {
        if let Some(manifest) = &backup.manifest {
            return manifest.cluster == self.cluster;
        }
        self.is_cluster_folder || BackupName::parse(&backup.file).is_some_and(|name| name.cluster == Some(self.cluster))
    }
}

/// Drops the files that a user has made from an intact backup with `gzip -k` or `gunzip -k`. Such a copy has the backup's name
/// with another ending, and no manifest of its own.
fn drop_copies_made_with_gzip(backups: &mut Vec<Stored>) {
    let mut originals_by_manifest = BTreeMap::new();
    for backup in backups.iter().filter(|backup| backup.manifest.is_some() && backup.entry().is_usable()) {
        originals_by_manifest.insert(manifest_name(&backup.file), backup.file.clone());
    }
    let is_copy = |file: &String| match originals_by_manifest.get(&manifest_name(file)) {
        Some(original) => original != file && (is_compressed(original) || is_compressed(file)),
        None => false,
    };
    backups.retain(|backup| !is_copy(&backup.file));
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

/// Lists the files whose names begin like that of the backup `file`, without its extension. Among them are the backup, its
/// manifest (`STEM.json`), and hidden marker files about it (`.STEM.db.before-break`).
async fn list_files_named_like(store: &Store<'_>, file: &str) -> Result<FileSizes, TaskError> {
    let manifest = manifest_name(file);
    let stem = manifest.trim_end_matches(".json");
    let hidden_stem = format!(".{stem}");
    let mut files = store.list(stem).await?;
    // Only a bucket filters by the prefix. A folder lists all its files.
    files.retain(|name, _size| name.starts_with(stem) || name.starts_with(&hidden_stem));
    Ok(files)
}

/// The name of the manifest that a file is, or that belongs to it.
pub(super) fn manifest_name_for(file: &str) -> String {
    manifest_name(file.trim_end_matches(".json"))
}

/// The manifests that were read at one place.
#[derive(Default)]
struct Manifests {
    by_backup_file: BTreeMap<String, Manifest>,
    /// Those that a newer release has written, by the name of the manifest itself.
    too_new: BTreeMap<String, NewerFormat>,
}

/// Reads and parses the manifests with these names. A damaged one is skipped, and one of a newer release is only noted as such.
async fn read_manifests(store: &Store<'_>, names: &[String], files: &FileSizes) -> Result<Manifests, TaskError> {
    let mut manifests = Manifests::default();
    for (name, json) in names.iter().zip(store.read(names, files).await?) {
        match Manifest::parse(&store.place, name, &json) {
            Ok(Some(manifest)) => {
                manifests.by_backup_file.insert(manifest.file.clone(), manifest);
            }
            // The manifest is damaged, or describes another file.
            Ok(None) => {}
            Err(newer_format) => {
                manifests.too_new.insert(name.clone(), newer_format);
            }
        }
    }
    Ok(manifests)
}

/// Returns the names of the manifests (`STEM.json`) among `files` that may describe a backup whose name `is_selected` accepts.
fn select_manifest_names(files: &FileSizes, is_selected: &impl Fn(&str) -> bool) -> Vec<String> {
    let backup_extensions = ["", ".db", ENCRYPTED, ".db.age", ".db.gz", ".db.gz.age"];
    let mut names = Vec::new();
    for name in files.keys() {
        let Some(stem) = name.strip_suffix(".json") else { continue };
        if backup_extensions.iter().any(|extension| is_selected(&format!("{stem}{extension}"))) {
            names.push(name.clone());
        }
    }
    names
}

/// Adds an empty file to `files` for each manifest whose backup is missing, so that the backup is still listed.
fn add_missing_backups(files: &mut FileSizes, manifests: &Manifests) {
    for file in manifests.by_backup_file.keys() {
        files.entry(file.clone()).or_default();
    }
    // The manifest of a newer release cannot be parsed, so the name of its backup is a guess.
    for name in manifests.too_new.keys() {
        if !files.keys().any(|file| manifest_name(file) == *name) {
            files.insert(format!("{}.db", name.trim_end_matches(".json")), 0);
        }
    }
}

/// Returns the `files` that `is_selected` accepts as backups, each with its manifest if that is readable.
/// A backup that is missing, or has another size than its manifest says, is returned as damaged.
async fn attach_manifests(
    store: &Store<'_>,
    mut files: FileSizes,
    is_selected: impl Fn(&str) -> bool,
) -> Result<Vec<Stored>, TaskError> {
    let manifest_names = select_manifest_names(&files, &is_selected);
    let mut manifests = read_manifests(store, &manifest_names, &files).await?;
    apply_marker_files(&mut manifests, &files);
    add_missing_backups(&mut files, &manifests);
    files.retain(|file, _size| is_selected(file));

    let mut backups = Vec::new();
    for (file, size) in files {
        let manifest = manifests.by_backup_file.remove(&file);
        let newer_format = manifests.too_new.get(&manifest_name(&file)).cloned();
        let mut backup = Stored { place: store.place.clone(), manifest, newer: newer_format, file, size };
        mark_damaged_if_size_differs(&mut backup);
        backups.push(backup);
    }
    Ok(backups)
}

/// Notes in each manifest whether its backup is the last one before a break in the cluster's history, such as a loss of keys.
/// The scheduled job on the hosts records this with a marker file: one for a mere fall of the key count, and one for the rest.
fn apply_marker_files(manifests: &mut Manifests, files: &FileSizes) {
    for (backup_file, manifest) in &mut manifests.by_backup_file {
        if files.contains_key(&format!(".{backup_file}.before-break")) {
            manifest.before_break.get_or_insert(Break::Unknown);
        }
        if files.contains_key(&format!(".{backup_file}.before-fall")) {
            manifest.before_break.get_or_insert(Break::Keys);
        }
    }
}

/// Marks a backup as damaged, in memory only, if its file has another size than its manifest says.
fn mark_damaged_if_size_differs(backup: &mut Stored) {
    if let Some(reason) = backup.describe_size_mismatch()
        && let Some(manifest) = &mut backup.manifest
    {
        manifest.set_proof(Proof::Damaged { reason, kind: Some(DamageKind::Mismatch) });
    }
}
