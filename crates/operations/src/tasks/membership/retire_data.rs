//! `retire_data`: moves the data of a member aside that was removed from the cluster. etcd never uses it again.

use crate::tasks::scripts::RetireDataScript;
use crate::tasks::service::start_dependents::left_stopped;
use crate::tasks::service::stop::LIMIT;
use crate::tasks::{Decision, HostTask, ObservedIn, TaskContext};
use diagnosis::refusal::RestoreObstacle;
use hosts::fleet::TaskError;
use hosts::host::{Script, member_script_for_kept_disk};
use model::cluster::bootstrap::Found;
use model::cluster::bootstrap::strays::strays;
use model::cluster::health::HealthIssue;
use model::cluster::left_out::host_of;
use model::cluster::{Change, HostNode, MemberState};
use model::host::{HostLayout, Installation, OLD_DATA, OtherHost};
use serde::Deserialize;

/// Stop a removed member for good, and move its data aside.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RetireData {
    /// Whether our copies of the member's keys are deleted, too. The planner sets it.
    #[serde(skip)]
    pub deletes_keys: bool,
}

/// Whether the host has served this cluster under another ID.
fn was_ours(node: &HostNode<'_>) -> bool {
    let (all, own) = (node.cluster.found(), Found::on(node.host, node.facts));
    let left_out = |other: &Found| other.left_out.contains(&own.address) && other.cluster_name() == own.cluster_name();
    strays(&all).contains_key(&own.host) || all.iter().any(left_out)
}

impl HostTask for RetireData {
    fn check(&self, node: &HostNode<'_>) -> Result<Decision, TaskError> {
        let unit = &node.facts.unit;
        let leaves = node.cluster.leaving().is_some_and(|leaving| leaving.name == node.host.name);
        let has_unit = (node.facts.service.unit_text.is_some() && node.facts.config.active.is_some())
            || !node.facts.supervisor().uses_our_files();
        let lacks_mark = has_unit && node.facts.retirement.mark.is_none();
        let text = match node.member_state() {
            MemberState::Removed(_)
                if matches!(
                    node.member().and_then(|member| member.issue.as_ref()),
                    Some(HealthIssue::Misplaced(_))
                ) =>
            {
                format!("move the other member's data to {}/{OLD_DATA}…", node.host.paths.data)
            }
            MemberState::Removed(id) => {
                format!(
                    "stop the removed member {id} permanently, and move its data to {}/{OLD_DATA}…",
                    node.host.paths.data
                )
            }
            // Its write-ahead log was on another disk. The next member must not find the rest.
            _ if node.turn.is_some() && node.has_rest() => {
                format!("move what is left of the old member's data to {}/{OLD_DATA}…", node.host.paths.data)
            }
            // Its data is gone, or on a disk that may come back.
            MemberState::New | MemberState::Unknown
                if leaves && (lacks_mark || unit.is_enabled() || !unit.stopped()) =>
            {
                "stop the removed member permanently".to_owned()
            }
            _ => return Ok(Decision::Nothing),
        };
        let clusters = node.cluster.members.iter().flat_map(|members| members.reports());
        let here = clusters.map(|(_, report)| report.status.cluster).next();
        if let Some((there, here)) = Found::on(node.host, node.facts)
            .cluster()
            .zip(here)
            .filter(|(there, here)| there != here && !was_ours(node))
        {
            return Err(TaskError::refused(RestoreObstacle::DataOfOtherCluster {
                there: there.to_string(),
                here: here.to_string(),
            }));
        }
        // A member that is cut off from the others may have an old member list. After a removal, they may elect a leader first.
        if !node.cluster.has_quorum() {
            let waiting = "without a quorum, it is not certain that the others have removed the member";
            return Ok(Decision::unhealthy(waiting, ObservedIn::Cluster));
        }
        crate::tasks::service::pod::require_stoppable_pod(node)?;
        let text = if self.deletes_keys { format!("{text}; delete its keys") } else { text };
        Ok(Decision::one(Change::Retire, text))
    }

    fn warnings(&self, node: &HostNode<'_>) -> Vec<String> {
        if node.cluster.leaving().is_none_or(|leaving| leaving.name != node.host.name) {
            return Vec::new();
        }
        left_stopped(node.facts)
    }

    async fn apply(&self, node: &HostNode<'_>, context: &TaskContext<'_>) -> Result<(), TaskError> {
        let wal = node.host.paths.wal.as_deref().unwrap_or_default();
        let rest_of = if node.has_rest() && node.facts.data_files.lacks_wal() {
            HostLayout::of(node.host).wal
        } else {
            String::new()
        };
        let members = node.cluster.members.iter().filter(|_| node.cluster.leaving().is_some());
        let staying: Vec<OtherHost> = members.flat_map(|members| members.list()).filter_map(host_of).collect();
        let has_our_unit = if node.facts.installation() == Installation::Ours { "yes" } else { "" };
        let script = RetireDataScript {
            deletes_keys: &if self.deletes_keys { "yes" } else { "" },
            has_our_unit: &has_our_unit,
            data: &node.host.paths.data,
            wal: &wal,
            old: &OLD_DATA,
            rest_of: &rest_of,
            successors: &OtherHost::lines(&staying),
        };
        let text = member_script_for_kept_disk(node.host, script.section());
        context.run(Script::new("move the old data aside", &text).extend_limit(LIMIT)).await
    }
}
