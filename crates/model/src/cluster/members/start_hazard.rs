//! When the unit of an adopted member must not start.
//!
//! etcd-ha's own unit has a fixed program, fixed options, and refuses to start without data. Another tool's unit starts whatever its
//! files say at that moment, and no rollback undoes that start.

use super::adopted::options_of;
use crate::cluster::{Cluster, HostNode};
use crate::desired::served::is_on;
use crate::host::{HostFacts, OtherUnit, Started, Supervisor};
use etcd::options::Options;
use semver::Version;

/// The harm that the next start of an adopted unit would do.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum StartHazard {
    #[error("its unit would start etcd without data, and clients could get an empty cluster")]
    NoData,
    #[error("its unit would start etcd with the folder `{folder}`, which does not have the member's data")]
    OtherDataFolder { folder: String },
    #[error("its unit would start etcd with `force-new-cluster`, which removes all other members")]
    ForcesNewCluster,
    #[error("its unit would start etcd {program}, and the cluster has version 3.{cluster_minor}")]
    OtherMinorVersion { program: Version, cluster_minor: u64 },
    #[error("its unit, its program or its configuration file cannot be read")]
    UnreadableFiles,
}

impl StartHazard {
    /// Says how a person ends the hazard without a takeover.
    #[must_use]
    pub fn describe_correction(&self) -> String {
        match self {
            Self::NoData => "if the data is on a disk that is not mounted, mount it".to_owned(),
            Self::OtherDataFolder { .. } => "set the unit's `data-dir` back, and run `systemctl daemon-reload`".to_owned(),
            Self::ForcesNewCluster => {
                "if the member has not left the others, delete `force-new-cluster` from its flags, variables or configuration \
                 file, and run `systemctl daemon-reload`"
                    .to_owned()
            }
            Self::OtherMinorVersion { cluster_minor, .. } => format!("put a program of etcd 3.{cluster_minor} back"),
            Self::UnreadableFiles => "put that file back".to_owned(),
        }
    }
}

/// Returns why the host's unit must not be started or restarted. `None` if that is safe, or the unit is etcd-ha's own.
#[must_use]
pub fn find_start_hazard(node: &HostNode<'_>) -> Option<StartHazard> {
    let is_pod_without_data = !node.host.supervisor().uses_systemd() && !node.facts.can_start();
    if is_pod_without_data || (is_run_by_adopted_unit(node.facts) && !node.facts.has_data()) {
        return Some(StartHazard::NoData);
    }
    find_hazard_in_unit(node)
}

/// Returns why the options or the program of an adopted unit make its next start unsafe. The member's data is not considered.
#[must_use]
pub fn find_hazard_in_unit(node: &HostNode<'_>) -> Option<StartHazard> {
    let facts = node.facts;
    if !is_run_by_adopted_unit(facts) {
        return None;
    }
    let Some(next_start) = find_next_start(facts) else { return Some(StartHazard::UnreadableFiles) };
    let Some(options) = read_next_options(facts) else { return Some(StartHazard::UnreadableFiles) };
    if is_on(&options, "force-new-cluster") {
        return Some(StartHazard::ForcesNewCluster);
    }
    if !facts.unit.is_loaded() || next_start.program.is_none() {
        return Some(StartHazard::UnreadableFiles);
    }
    if let Some(folder) = find_unconfirmed_data_folder(node)
        && next_start.other_data_folders.contains(&folder)
    {
        return Some(StartHazard::OtherDataFolder { folder });
    }
    find_version_hazard(node, next_start.version.as_ref()?)
}

/// Whether another tool's unit has started the member's present process, if there is one, and starts the next one.
#[must_use]
pub fn is_run_by_adopted_unit(facts: &HostFacts) -> bool {
    // In the rollback of a takeover, the old unit is back while the process is still from etcd-ha's files.
    let runs_our_files = facts.running_generation().is_some() && !facts.runs_as_found();
    facts.supervisor() == Supervisor::OtherUnit(OtherUnit::Adopted) && !runs_our_files
}

/// Returns how an adopted unit would start etcd now. If the unit does not show that, its running process is the best guess.
fn find_next_start(facts: &HostFacts) -> Option<&Started> {
    facts.service.next_start.as_ref().or(facts.service.started.as_ref())
}

/// Returns the options that an adopted member would get at its next start. `None` if they cannot be read.
fn read_next_options(facts: &HostFacts) -> Option<Options> {
    let parsed = options_of(find_next_start(facts)?).ok()?;
    Some(parsed.options)
}

/// Returns the `data-dir` of an adopted unit's next start if that path is not known to lead to the member's data. Only the host can
/// tell then, since the path may have a symbolic link.
#[must_use]
pub fn find_unconfirmed_data_folder(node: &HostNode<'_>) -> Option<String> {
    if !is_run_by_adopted_unit(node.facts) {
        return None;
    }
    let mut options = read_next_options(node.facts)?;
    let default_folder = format!("{}.etcd", options.get("name")?);
    let folder = options.remove("data-dir").unwrap_or(default_folder);
    if folder == node.host.paths.data {
        return None;
    }
    if folder.starts_with('/') {
        return Some(folder);
    }
    let working_folder = &find_next_start(node.facts)?.folder;
    Some(format!("{working_folder}/{folder}"))
}

/// Returns a hazard if starting the version `program` would begin an upgrade, which cannot be undone, or would replace a working
/// process with one that is too old for the data.
fn find_version_hazard(node: &HostNode<'_>, program: &Version) -> Option<StartHazard> {
    let is_up = node.facts.unit.ready();
    let present_version = node.facts.service.started.as_ref().and_then(|started| started.version.as_ref());
    if is_up && present_version.is_some_and(|version| version.minor == program.minor) {
        // The restart changes no version, even in the middle of an upgrade by hand.
        return None;
    }
    let cluster_minor = find_minor_version_of_cluster(node.cluster)?;
    let would_upgrade = program.minor > cluster_minor;
    let would_not_come_back = is_up && program.minor < cluster_minor;
    if would_upgrade || would_not_come_back {
        return Some(StartHazard::OtherMinorVersion { program: program.clone(), cluster_minor });
    }
    None
}

/// Returns the minor version that an adopted cluster has: 5 for etcd 3.5.
fn find_minor_version_of_cluster(cluster: &Cluster<'_>) -> Option<u64> {
    if let Some(supported_version) = cluster.found_version() {
        return Some(supported_version.minor);
    }
    // The cluster is older than etcd 3.4, so the members or their databases have to tell.
    let old_version = cluster.answering().min().or(cluster.agreed_version.clone())?;
    let has_never_agreed = old_version.minor == 0;
    if has_never_agreed { None } else { Some(old_version.minor) }
}

/// Whether the host's member is down, and has `force-new-cluster` in its adopted unit although the cluster has other members.
///
/// If it has run with that option, its data says that the others were removed. They then exit whenever it runs, with any options.
#[must_use]
pub fn may_have_forced_others_out(node: &HostNode<'_>) -> bool {
    let has_other_members = node.cluster.inventory.hosts.len() > 1;
    has_other_members && node.facts.unit.is_down() && find_start_hazard(node) == Some(StartHazard::ForcesNewCluster)
}

/// Returns the names of the hosts whose member is down, and whose adopted unit is unsafe to start. Waiting for them is futile.
#[must_use]
pub fn list_hosts_that_must_stay_down(cluster: &Cluster<'_>) -> Vec<String> {
    let mut host_names = Vec::new();
    for (host, facts) in cluster.observed() {
        let node = HostNode { cluster, host, facts, turn: None, probe: None };
        if facts.unit.is_down() && find_hazard_in_unit(&node).is_some() {
            host_names.push(host.name.clone());
        }
    }
    host_names
}
