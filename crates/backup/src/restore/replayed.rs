//! The data of a survivor that stays alone. Its host stages it without a transfer, and the controller gets a copy after the opening.

use super::survivor::store_copy_of_survivor;
use crate::snapshot::Opened;
use crate::take::replay::Replay;
use crate::take::salvage::{MemberFiles, download_database_file, make_unconfirmed_manifest};
use crate::workspace::Workspace;
use common::boxed;
use etcd::identity::ClusterId;
use etcd::snapshot::{StoredCluster, StoredRevisions};
use hosts::fleet::{Fleet, TaskError, read_cluster_and_revisions_from_file};
use model::cluster::transfer::OwnCopy;
use model::host::RestoreRecord;
use model::inventory::Host;
use std::collections::BTreeMap;

/// The data of a restore, before it is staged.
pub enum RestoreSource {
    OnController(Box<Opened>),
    OnHost(Box<ReplayedCopy>),
}

impl RestoreSource {
    /// The hosts that have this data in a file of their own.
    #[must_use]
    pub fn own_copies(&self) -> &BTreeMap<String, OwnCopy> {
        match self {
            Self::OnController(snapshot) => &snapshot.own_copies,
            Self::OnHost(copy) => &copy.own_copies,
        }
    }

    /// The digest in the record of its restore.
    #[must_use]
    pub fn sha256(&self) -> &str {
        match self {
            Self::OnController(snapshot) => &snapshot.contents.sha256,
            Self::OnHost(_) => "",
        }
    }
}

/// A host's copy of its member's database, with the whole log applied.
pub struct ReplayedCopy {
    /// Where the data comes from, for messages.
    pub name: String,
    /// The database on the host.
    pub path: String,
    /// In bytes.
    pub size: u64,
    pub cluster: StoredCluster,
    pub revisions: StoredRevisions,
    /// `None` if etcd has not told it.
    pub keys: Option<u64>,
    pub own_copies: BTreeMap<String, OwnCopy>,
}

/// Reads the member list and the revisions from a few pages of the working copy. `None` if those pages are damaged or too large.
pub(super) async fn describe_replayed_copy(
    files: &MemberFiles<'_>,
    replay: &Replay,
) -> Result<Option<ReplayedCopy>, TaskError> {
    let host = files.host;
    let path = files.replayed_database();
    let connection = host.connection().await?;
    let Some((cluster, revisions)) = read_cluster_and_revisions_from_file(&connection, &path).await? else {
        return Ok(None);
    };
    // A lease may expire after etcd has counted the keys, so the count holds only at the same revision.
    let keys = match replay.key_count {
        Some((revision, keys)) if revision == revisions.current => Some(keys),
        _ => None,
    };
    Ok(Some(ReplayedCopy {
        name: format!("{}:{}", host.name, host.paths.data),
        path,
        size: replay.database_size,
        cluster,
        revisions,
        keys,
        own_copies: BTreeMap::from([(host.name.clone(), files.working_copy())]),
    }))
}

/// Downloads the database from which `host` has staged this restore, checks its pages, and stores it on the controller.
///
/// # Errors
/// The database is damaged, or cannot be copied.
#[boxed(?Send)]
pub async fn save_source_of_restore<'a>(
    fleet: &'a Fleet,
    workspace: &'a Workspace<'a>,
    host: &'a Host,
    record: &'a RestoreRecord,
) -> Result<Opened, TaskError> {
    let folder = format!("{}/source", record.folder());
    let mut files = MemberFiles::put_aside(&folder, fleet.at(host), &record.version.to_string());
    files.is_stored_plain = fleet.inventory.backup.recipients.is_empty();
    let mut snapshot = download_database_file(workspace, &files).await?;
    let mut manifest = make_unconfirmed_manifest(fleet, workspace.notifier, &snapshot, host).await?;
    // The host's own files are those of the restored cluster by now.
    manifest.cluster_id = record.former.cluster_id.map(|id| ClusterId(id).to_string()).unwrap_or_default();
    snapshot.manifest = Some(manifest);
    store_copy_of_survivor(fleet, workspace, &mut snapshot).await?;
    Ok(snapshot)
}
