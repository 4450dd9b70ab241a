//! `start`: starts the member.
//!
//! A member becomes ready only with a quorum, so the task cannot wait until the first member of a new cluster is healthy. It ends
//! once the process listens on its peer port. The play ends once the member is healthy.

use super::adopted_unit::{build_data_folder_probe, reload_and_check_edited_unit, require_safe_start};
use super::pod::{require_startable_pod, restart_pod};
use super::wait_healthy::readiness;
use crate::tasks::install::rollback::renewed;
use crate::tasks::scripts::{StartScript, UnblockStartScript};
use crate::tasks::{Decision, HostTask, Summary, TaskContext};
use diagnosis::cause::Obstacle;
use diagnosis::fitness::unusable_data;
use diagnosis::refusal::Refusal;
use hosts::fleet::TaskError;
use hosts::host::{Script, member_script};
use model::cluster::bootstrap::has_member;
use model::cluster::{Change, HostNode};
use model::desired::Membership;
use serde::Deserialize;
use std::time::Duration;

/// The time limit until a process listens on its peer port. It usually takes 0.1 s.
const LISTEN_LIMIT: Duration = Duration::from_secs(20);
/// A round of `wait_for_port.sh` takes a little longer than its pause. The time limit does not have to be exact.
const POLLING_ROUND: Duration = Duration::from_millis(25);

/// Start the member.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Start {
    /// Start only members of a new cluster, and those that have to run before they get the next minor version. The others start
    /// in their turns in a rolling play.
    #[serde(default)]
    pub new: bool,
    /// Whether the user has named the host, whose member then starts even if a newer cluster has replaced its own.
    #[serde(skip)]
    pub skips_boot_check: bool,
}

impl Start {
    /// Whether the member starts in its turn in a rolling play.
    fn leaves_to_turn(&self, node: &HostNode<'_>) -> bool {
        self.new && has_member(node.facts) && !node.is_before_next_minor()
    }
}

impl HostTask for Start {
    fn probe(&self, node: &HostNode<'_>) -> Option<String> {
        build_data_folder_probe(node)
    }

    fn check(&self, node: &HostNode<'_>) -> Result<Decision, TaskError> {
        if self.new && node.is_to_be_added() {
            return Ok(Decision::Nothing);
        }
        // The other checks would refuse the data of a replaced cluster, too.
        if self.skips_boot_check && node.facts.service.is_kept_down {
            require_not_retired(node)?;
            return Ok(Decision::one(Change::Start, "start etcd, although a newer cluster has replaced its own"));
        }
        let (unit, member, later) = (&node.facts.unit, has_member(node.facts), self.leaves_to_turn(node));
        if !later {
            fit(node)?;
        }
        let mut changes = Vec::new();
        let has_unit = if !node.facts.supervisor().uses_our_files() {
            node.facts.config.active.is_some() && !self.new
        } else {
            node.facts.service.unit_text.is_some()
        };
        if !unit.is_enabled() && has_unit {
            changes.push(Summary::new(format!("enable {}, so that a reboot starts it", node.layout().unit)));
        }
        if has_leftover_block(node) {
            changes.push(Summary::new("lift the block of its next start"));
        }
        if later {
            return Ok(Decision::all(Change::Harmless, changes));
        }
        if unit.is_down() || (!node.host.supervisor().uses_systemd() && unit.is_stopping()) {
            require_safe_start(node)?;
            changes.push(Summary::new("start etcd"));
        } else if !unit.ready() && !member && !node.facts.runs_active() {
            require_safe_start(node)?;
            // It does not serve yet, so restarting it needs no gate.
            changes.push(Summary::new("restart etcd, which is still starting with an older configuration"));
        }
        Ok(Decision::all(Change::Start, changes))
    }

    fn verify(&self, node: &HostNode<'_>) -> Result<Decision, TaskError> {
        // A host that got no files while the member list was unknown starts in its turn.
        let was_skipped = node.is_to_be_added() || (node.facts.config.active.is_none() && node.facts.unit.is_down());
        // A member that was ready before is no longer new.
        if self.new && (was_skipped || (self.leaves_to_turn(node) && node.facts.config.join.is_none())) {
            return Ok(Decision::Nothing);
        }
        readiness(node)
    }

    fn comes_up_later(&self) -> bool {
        true
    }

    async fn apply(&self, node: &HostNode<'_>, context: &TaskContext<'_>) -> Result<(), TaskError> {
        if self.leaves_to_turn(node) {
            let mut text = if has_leftover_block(node) { unblock_script(node) } else { String::new() };
            text += &format!("systemctl enable --quiet {}\n", node.layout().unit);
            return context.run(Script::new("enable etcd", &text)).await;
        }
        reload_and_check_edited_unit(node, context).await?;
        let listens = start_member(node, context, self.skips_boot_check).await?;
        context.look_now.set(!listens);
        Ok(())
    }
}

/// Whether the member runs although its start is blocked, as after an interrupted stop. systemd would not restart it after a crash.
fn has_leftover_block(node: &HostNode<'_>) -> bool {
    node.facts.unit.runs() && !node.facts.service.start_blocks.is_empty()
}

/// The script that lets systemd start the member again.
pub(crate) fn unblock_script(node: &HostNode<'_>) -> String {
    UnblockStartScript { unit_file: &node.layout().unit_file() }.text()
}

/// Starts the member. Returns whether its process listens on its peer port.
pub(crate) async fn start(node: &HostNode<'_>, context: &TaskContext<'_>) -> Result<bool, TaskError> {
    let skips_boot_check = false;
    start_member(node, context, skips_boot_check).await
}

async fn start_member(
    node: &HostNode<'_>,
    context: &TaskContext<'_>,
    skips_boot_check: bool,
) -> Result<bool, TaskError> {
    if !node.host.supervisor().uses_systemd() {
        return restart_pod(node, context).await;
    }
    context.progress("waiting for its peer port");
    Ok(context.output(Script::new("start etcd", &script(node, skips_boot_check))).await?.starts_with("listening"))
}

/// Fails if the member must never start with its data again.
pub(crate) fn require_not_retired(node: &HostNode<'_>) -> Result<(), TaskError> {
    Refusal::of_retired(node.host, node.facts).map_or(Ok(()), |refusal| Err(refusal.into()))
}

/// Fails if the host cannot start a member: no files, or data that does not fit.
pub(crate) fn fit(node: &HostNode<'_>) -> Result<(), TaskError> {
    if let Some(Err(errors)) = &node.cluster.membership {
        let own: Vec<_> = errors.iter().filter(|error| error.concerns(&node.host.name)).cloned().collect();
        if !own.is_empty() {
            return Err(own.into());
        }
    }
    if let Some(Ok(Membership::Standing(cluster))) = &node.cluster.membership
        && let Some(problem) = unusable_data(node, *cluster)
    {
        return Err(vec![problem].into());
    }
    require_not_retired(node)?;
    if !node.facts.unit.ready() {
        require_startable_pod(node)?;
    }
    if !node.facts.supervisor().uses_our_files() && node.facts.unit.load == "not-found" {
        return Err(Obstacle::NoUnit.into());
    }
    if node.facts.supervisor().starts_by_our_unit()
        && (node.facts.service.unit_text.is_none() || node.facts.config.environment.is_none())
    {
        return Err(Obstacle::NothingToStart.into());
    }
    Ok(())
}

/// The script that starts the unit from any state, and prints `listening` once the member listens on its peer port.
pub(crate) fn script(node: &HostNode<'_>, skips_boot_check: bool) -> String {
    let unit = &node.facts.unit;
    let yes = |is: bool| if is { "yes" } else { "" };
    // Stop it first, so that the old process and its failure are not mistaken for the new ones.
    // That includes a start that had no process yet when it was observed, and may have failed since.
    let stops = !unit.ready() && (unit.runs() || unit.crashed() || unit.comes_up());
    let rounds = LISTEN_LIMIT.as_millis() / POLLING_ROUND.as_millis();
    let script = StartScript {
        stop: &yes(stops),
        renew: &renewed(node),
        rounds: &rounds,
        skips_boot_check: &yes(skips_boot_check),
    };
    member_script(node.host, script.section())
}
