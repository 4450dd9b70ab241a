//! `defragment`: has a member give the free pages of its database back to the file system.

use crate::tasks::{Decision, HostTask, ObservedIn, TaskContext};
use common::shell::quote;
use diagnosis::refusal::ChangeObstacle;
use hosts::fleet::TaskError;
use hosts::host::Script;
use model::cluster::health::ClusterHealth;
use model::cluster::space::{DEFRAGMENTATION_RESERVE, Database};
use model::cluster::{Change, HostNode, Needs};
use report::human_bytes;
use semver::Version;
use serde::Deserialize;

/// Defragment the member if that frees enough, or if the database is full.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Defragment {}

/// Refuses the releases in which a crash during a defragmentation can corrupt the data.
fn require_safe_version(node: &HostNode<'_>) -> Result<(), TaskError> {
    let report = node.member().and_then(|member| member.probe.report.as_ref().ok());
    let version = report.and_then(|report| report.status.version.parse::<Version>().ok());
    let Some(version) = version.filter(etcd::version::defragments_unsafely) else {
        return Ok(());
    };
    Err(TaskError::refused(ChangeObstacle::UnsafeDefragmentation { version: version.to_string() }))
}

/// etcd writes a second file before it deletes the first.
fn require_disk_space(node: &HostNode<'_>, database: &Database) -> Result<(), TaskError> {
    let needed = database.in_use.saturating_add(DEFRAGMENTATION_RESERVE);
    let Some(space) = node.facts.mounts.space.get(&node.host.paths.data).filter(|space| space.free < needed) else {
        return Ok(());
    };
    let (free, needed) = (human_bytes(space.free), human_bytes(needed));
    Err(TaskError::refused(ChangeObstacle::NoSpaceToDefragment {
        free: free.to_string(),
        needed: needed.to_string(),
        mount: space.mount.to_string(),
    }))
}

impl HostTask for Defragment {
    fn needs(&self) -> Needs {
        Needs { members: true, ..Needs::default() }
    }

    fn check(&self, node: &HostNode<'_>) -> Result<Decision, TaskError> {
        let Some(database) = Database::of(node.cluster, node.host) else {
            // It may still be working for a run that was killed.
            let silent = Decision::unhealthy("the member does not answer", ObservedIn::Cluster);
            return Ok(if node.facts.unit.runs() { silent } else { Decision::Nothing });
        };
        if !database.needs_defragmentation() {
            return Ok(Decision::Nothing);
        }
        require_safe_version(node)?;
        require_disk_space(node, &database)?;
        let pause = match node.cluster.members.as_deref().map(ClusterHealth::voters) {
            Some(1) => "; the only member serves no client meanwhile",
            Some(2) => "; with two members, writes may wait meanwhile",
            _ => "",
        };
        let (size, free) = (human_bytes(database.size), human_bytes(database.free()));
        Ok(Decision::one(Change::Defragment, format!("defragment the database: {free} of {size} are free{pause}")))
    }

    /// The member has confirmed it. A database that is full of live data is still full.
    fn verify(&self, _node: &HostNode<'_>) -> Result<Decision, TaskError> {
        Ok(Decision::Nothing)
    }

    async fn apply(&self, node: &HostNode<'_>, context: &TaskContext<'_>) -> Result<(), TaskError> {
        context.progress("defragmenting");
        context.fleet.change_member(node.host, async |member| member.defragment().await).await?;
        // A new file has replaced the database, and older versions of etcd do not sync that.
        let text = format!("sync {}\n", quote(&format!("{}/member/snap", node.host.paths.data)));
        context.run(Script::new("sync the database's directory", &text)).await
    }
}
