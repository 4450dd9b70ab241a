//! Finds the cluster's data that lies unused on its hosts, and reads how far each copy goes.

use super::open_to_read;
use crate::catalog::Catalog;
use crate::catalog::name::BackupName;
use common::boxed;
use common::error::line;
use common::text::some_of;
use etcd::api::REVISION_OF_NEW_CLUSTER;
use etcd::identity::{ClusterId, MemberId, WalHead};
use etcd::snapshot::{StoredCluster, StoredRevisions};
use futures::future::join_all;
use hosts::fleet::{
    Fleet, SearchFor, TaskError, UnusedFile, UnusedFiles, UnusedKind, find_unused_files,
    read_cluster_and_revisions_from_file, read_wal_in_folder,
};
use model::cluster::bootstrap::{Found, wal_head};
use model::cluster::{UnusedData, UnusedDatabase, UnusedLog, identify_cluster};
use model::desired::addresses::{has_place_of, peer_url};
use model::host::HostFacts;
use model::inventory::{Host, Inventory, Place};
use std::fs::File;
use std::sync::Arc;
use std::time::Duration;

/// How many files of each kind are read on a host. A job of the user's may have left hundreds of snapshots.
const MAX_DATABASES: usize = 8;
const MAX_ARCHIVES: usize = 2;
/// An archive has to be downloaded and unpacked before it tells its revision.
const ARCHIVE_LIMIT: Duration = Duration::from_secs(5);

/// The files on one host.
struct HostFiles<'a> {
    host: &'a Host,
    facts: Arc<HostFacts>,
    files: Vec<UnusedFile>,
    is_cut_short: bool,
}

/// What shows to which cluster a database belongs.
#[derive(Default)]
struct Identities {
    logs: Vec<WalHead>,
    clusters_of_hosts: Vec<ClusterId>,
}

/// Searches the hosts that the run has observed. Leaves out damaged databases, and those of other clusters on the same hosts.
#[boxed(?Send)]
pub async fn find_unused_data(fleet: &Fleet, catalog: &Catalog<'_>, wanted: SearchFor) -> UnusedData {
    let mut unused = UnusedData::default();
    let hosts = &fleet.inventory.hosts;
    let answers = join_all(hosts.iter().map(|host| search_host(fleet, catalog, host, wanted))).await;
    let mut searched_hosts = Vec::new();
    for (host, answer) in hosts.iter().zip(answers) {
        match answer {
            Ok(host_files) => searched_hosts.extend(host_files),
            Err(error) => unused.unread.push(format!("{} was not searched for data: {}", host.name, line(&error))),
        }
    }
    let cut_short = searched_hosts.iter().filter(|host_files| host_files.is_cut_short);
    let names: Vec<String> = cut_short.map(|host_files| host_files.host.name.clone()).collect();
    if !names.is_empty() && wanted == SearchFor::Everything {
        unused.unread.push(format!("the search for data has not covered all files of {}", some_of(&names)));
    }
    let identities = collect_identities(&searched_hosts);
    let readings = searched_hosts.iter().map(|host_files| read_files(fleet, catalog, host_files, &identities));
    for on_host in join_all(readings).await {
        unused.databases.extend(on_host.databases);
        unused.logs.extend(on_host.logs);
        unused.unread.extend(on_host.unread);
    }
    unused
}

/// `None` if the run has not observed the host.
async fn search_host<'a>(
    fleet: &Fleet,
    catalog: &Catalog<'_>,
    host: &'a Host,
    wanted: SearchFor,
) -> Result<Option<HostFiles<'a>>, TaskError> {
    let Some(facts) = fleet.last_facts(host).await else { return Ok(None) };
    let connection = fleet.connection(host).await?;
    let UnusedFiles { mut files, is_cut_short } = find_unused_files(&connection, host, &facts, wanted).await?;
    for place in catalog.places.searched() {
        // The search for backups has those.
        if let Place::Member { folder, .. } = place {
            files.retain(|file| !file.path.starts_with(&format!("{folder}/")));
        }
    }
    files.retain(|file| !is_backup_of_job(&file.path, &fleet.inventory));
    // Snapshots and the files of other programs must not crowd out a member's folder.
    files.sort_by_key(|file| !file.path.ends_with("/snap/db"));
    Ok(Some(HostFiles { host, facts, files, is_cut_short }))
}

/// Whether the search for backups has this file, although the inventory may name no schedule.
fn is_backup_of_job(path: &str, inventory: &Inventory) -> bool {
    let Some((folder, file)) = path.rsplit_once('/') else { return false };
    let is_of_cluster = BackupName::parse(file).is_some_and(|name| name.cluster == Some(&inventory.cluster));
    folder == inventory.backup.member_folder && is_of_cluster
}

fn collect_identities(searched_hosts: &[HostFiles<'_>]) -> Identities {
    let mut identities = Identities::default();
    for HostFiles { host, facts, files, .. } in searched_hosts {
        identities.logs.extend(wal_head(facts));
        let found = Found::on(host, facts);
        let cluster_in_data = found.cluster();
        let cluster_in_configuration = found.recorded();
        identities.clusters_of_hosts.extend(cluster_in_data);
        identities.clusters_of_hosts.extend(cluster_in_configuration);
        for file in files {
            if let UnusedKind::Log(head) = file.kind {
                identities.logs.push(head);
            }
        }
    }
    identities
}

async fn read_files(
    fleet: &Fleet,
    catalog: &Catalog<'_>,
    host_files: &HostFiles<'_>,
    identities: &Identities,
) -> UnusedData {
    let HostFiles { host, facts, files, .. } = host_files;
    let mut unused = UnusedData::default();
    let mut note_failure = |file: &UnusedFile, reason: String| {
        unused.unread.push(format!("`{}:{}` may have data, but was not read: {reason}", host.name, file.path));
    };
    let mut contents = Vec::new();
    for file in files.iter().filter(|file| file.kind == UnusedKind::Database).take(MAX_DATABASES) {
        match read_database(fleet, host, file).await {
            Ok(content) => contents.push((file, content)),
            Err(error) => note_failure(file, line(&error)),
        }
    }
    for file in files.iter().filter(|file| file.kind == UnusedKind::Archive).take(MAX_ARCHIVES) {
        match tokio::time::timeout(ARCHIVE_LIMIT, read_archive(fleet, catalog, host, file)).await {
            Ok(Ok(content)) => contents.push((file, content)),
            Ok(Err(error)) => note_failure(file, line(&error)),
            Err(_elapsed) => note_failure(file, "it is large; `etcd-ha backup verify` tells its revision".to_owned()),
        }
    }
    if !facts.has_wal() {
        for file in files.iter().filter(|file| !is_log_of_other_host(file, host, &contents)) {
            match read_log(fleet, host, file, identities).await {
                Ok(log) => unused.logs.extend(log),
                Err(error) => note_failure(file, line(&error)),
            }
        }
    }
    for (file, content) in contents {
        let Some((stored, revisions)) = content else { continue };
        let members: Vec<MemberId> = stored.members.iter().map(|member| member.id).collect();
        let cluster = identify_cluster(&members, &identities.logs, &identities.clusters_of_hosts);
        let has_id_of_hosts = cluster.is_some_and(|id| identities.clusters_of_hosts.contains(&id));
        let is_ours = has_id_of_hosts || has_member_on(&stored, &fleet.inventory.hosts);
        if is_ours && revisions.current > REVISION_OF_NEW_CLUSTER {
            unused.databases.push(UnusedDatabase {
                host: host.name.clone(),
                path: file.path.clone(),
                last_write: file.last_write,
                cluster,
                revision: revisions.current,
                index: stored.index,
            });
        }
    }
    unused
}

/// Whether the file is a log, and one of the databases lists its member with the address of another host.
fn is_log_of_other_host(file: &UnusedFile, host: &Host, contents: &[(&UnusedFile, Content)]) -> bool {
    let UnusedKind::Log(head) = file.kind else { return false };
    let databases = contents.iter().filter_map(|(_, content)| content.as_ref());
    let mut members = databases.flat_map(|(stored, _)| &stored.members);
    members.any(|member| member.id == head.member && !has_place_of(&member.peer_urls, &peer_url(host)))
}

/// Whether the database lists a member with the address and the port of one of the hosts.
fn has_member_on(stored: &StoredCluster, hosts: &[Host]) -> bool {
    let urls: Vec<String> = stored.members.iter().flat_map(|member| member.peer_urls.clone()).collect();
    hosts.iter().any(|host| has_place_of(&urls, &peer_url(host)))
}

/// `None` if the database is damaged, or not one of etcd.
type Content = Option<(StoredCluster, StoredRevisions)>;

async fn read_database(fleet: &Fleet, host: &Host, file: &UnusedFile) -> Result<Content, TaskError> {
    let connection = fleet.connection(host).await?;
    Ok(read_cluster_and_revisions_from_file(&connection, &file.path).await?)
}

async fn read_archive(
    fleet: &Fleet,
    catalog: &Catalog<'_>,
    host: &Host,
    file: &UnusedFile,
) -> Result<Content, TaskError> {
    let name = format!("{}:{}", host.name, file.path);
    let opened = open_to_read(fleet, catalog, &name).await?;
    let read = || -> std::io::Result<Content> {
        let mut database = File::open(&opened.path)?;
        let size = database.metadata()?.len();
        Ok(Some((StoredCluster::read(&mut database, size)?, StoredRevisions::read(&mut database, size)?)))
    };
    read().map_err(|source| TaskError::Local { path: name, source })
}

/// `None` unless the file is a readable log of the hosts' cluster.
async fn read_log(
    fleet: &Fleet,
    host: &Host,
    file: &UnusedFile,
    identities: &Identities,
) -> Result<Option<UnusedLog>, TaskError> {
    let UnusedKind::Log(head) = file.kind else { return Ok(None) };
    if !identities.clusters_of_hosts.contains(&head.cluster) {
        return Ok(None);
    }
    let Some(log) = read_wal_in_folder(fleet.at(host), &file.path).await? else { return Ok(None) };
    Ok(Some(UnusedLog {
        host: host.name.clone(),
        folder: file.path.clone(),
        last_write: file.last_write,
        cluster: head.cluster,
        last_entry: log.end.last().index,
    }))
}
