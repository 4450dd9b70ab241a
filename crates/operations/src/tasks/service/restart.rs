//! `restart`: restarts the member if its process was not started with the active files, no matter which run changed them.

use super::adopted_unit::{build_data_folder_probe, reload_and_check_edited_unit, require_safe_start};
use super::start::{fit, start};
use super::wait_healthy::{STEADY, crashed, readiness};
use crate::tasks::check::preflight::refuse;
use crate::tasks::install::rollback::renewed;
use crate::tasks::membership::hold_clients;
use crate::tasks::scripts::RestartScript;
use crate::tasks::{Decision, HostTask, ObservedIn, TaskContext};
use common::error::ExitStatus;
use diagnosis::fitness::overrides::object_to_new_overrides;
use diagnosis::refusal::ChangeObstacle;
use etcd::options::environment_name;
use hosts::fleet::TaskError;
use hosts::host::{MemberSection, Script, member_script};
use model::cluster::{Change, HostNode};
use model::desired::config::{additional, options_in, runs_with_others, values};
use model::desired::served::as_served;
use model::host::{HostFacts, Installation, digest_of};
use serde::Deserialize;
use std::collections::BTreeSet;
use std::time::Duration;

/// How long the script waits until the member is ready. After that the engine waits, which also watches the other members.
const READY_WITHIN: Duration = Duration::from_secs(1);

/// Restart the member if its process does not match the active files, or start it if it is down.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Restart {
    /// Restart the member in any case.
    #[serde(default)]
    pub always: bool,
}

/// The variables of the active files, without those that a drop-in overrides. No restart would give those to the process.
fn attainable_options(facts: &HostFacts) -> BTreeSet<String> {
    let environment = facts.config.environment.as_deref().unwrap_or_default();
    let mut variables = options_in(environment);
    if !facts.service.drop_ins.affect_variables() {
        return variables;
    }
    for overridden in facts.service.drop_ins.find_overridden(&values(environment)) {
        let assignment = format!("{}=", environment_name(&overridden.option));
        variables.retain(|variable| !variable.starts_with(&assignment));
    }
    variables
}

/// Fails if a restart with the same files would put a drop-in's override into effect, which no plan has shown.
fn require_no_new_override(facts: &HostFacts) -> Result<(), TaskError> {
    if !facts.runs_active() {
        return Ok(());
    }
    let active_options = values(facts.config.environment.as_deref().unwrap_or_default());
    refuse(object_to_new_overrides(facts, &active_options), ExitStatus::Refused)
}

/// Why the running process does not match the active files, if it does not.
#[must_use]
pub(crate) fn outdated(node: &HostNode<'_>) -> Option<&'static str> {
    let facts = node.facts;
    let process = facts.process.as_ref()?;
    let options = attainable_options(facts);
    // Drop-ins of the unit may add options.
    let altered = || runs_with_others(&process.variables, &options, !facts.unit.drop_ins.is_empty());
    match facts.running_generation().filter(|_| facts.installation() != Installation::TakingOver) {
        _ if facts.runs_as_found() => None,
        None => Some("its process was not started by etcd-ha's unit"),
        Some(_) if !facts.runs_active() && altered() => Some("the configuration was changed"),
        Some(_) if !facts.runs_active() => {
            Some(name_changed_part(facts).unwrap_or("the binary, unit or CA was changed"))
        }
        Some(_) if altered() => Some("the member runs with options that were changed on the host"),
        // An interrupted run wrote the unit, but did not reload systemd.
        Some(_) if facts.unit.needs_reload => Some("systemd has not read its unit file since it was changed"),
        Some(_) => None,
    }
}

/// Says in which part the active generation differs from the running one; of several, the weightiest. `None` if the host no longer has
/// the running generation.
fn name_changed_part(facts: &HostFacts) -> Option<&'static str> {
    let running_digest = facts.running_generation()?;
    let (_, running) = facts.config.generations.iter().find(|(name, _)| digest_of(name) == running_digest)?;
    let active = facts.generation()?;
    if running.release_folder() != active.release_folder() {
        return Some("the binary was changed");
    }
    if !running.trusts_like(active) {
        return Some("the CA or the revocation list was changed");
    }
    if running.sha256("etcd.service") != active.sha256("etcd.service") {
        return Some("the unit was changed");
    }
    None
}

/// An option of etcd that the process has got, although neither its files nor a drop-in set it.
fn inherited(node: &HostNode<'_>) -> Option<String> {
    let (facts, process) = (node.facts, node.facts.process.as_ref()?);
    let own = options_in(facts.config.environment.as_deref().unwrap_or_default());
    if !facts.supervisor().uses_our_files()
        || !facts.unit.drop_ins.is_empty()
        || !facts.runs_active()
        || !own.is_subset(&process.variables)
    {
        return None;
    }
    let variable = additional(&process.variables, &own).next()?;
    variable.split('=').next().map(str::to_owned)
}

impl HostTask for Restart {
    fn probe(&self, node: &HostNode<'_>) -> Option<String> {
        build_data_folder_probe(node)
    }

    fn check(&self, node: &HostNode<'_>) -> Result<Decision, TaskError> {
        let is_parked = !node.host.supervisor().uses_systemd() && node.facts.unit.is_stopping();
        // systemd is about to start a member that was killed. But a new member needs a start of its own: the last exit is that of
        // the old one, and must not count as its crash.
        let replaces_crashed_member = node.facts.unit.crashed() && node.facts.config.join.is_some();
        if is_parked || replaces_crashed_member || (node.facts.unit.is_down() && !node.facts.unit.comes_up()) {
            fit(node)?;
            require_safe_start(node)?;
            return Ok(Decision::one(Change::Restart, "start etcd, which is down"));
        }
        if self.always {
            require_safe_start(node)?;
            return Ok(Decision::one(Change::Restart, "restart etcd"));
        }
        Ok(match outdated(node) {
            Some(why) => {
                require_safe_start(node)?;
                require_no_new_override(node.facts)?;
                Decision::one(Change::Restart, format!("restart etcd: {why}"))
            }
            None => Decision::Nothing,
        })
    }

    fn verify(&self, node: &HostNode<'_>) -> Result<Decision, TaskError> {
        crashed(node)?;
        if let Some(variable) = inherited(node) {
            return Err(TaskError::refused(ChangeObstacle::DefaultEnvironment { variable: variable.to_string() }));
        }
        let spawning = node.facts.is_spawning();
        let decided = if self.always || spawning { Decision::Nothing } else { self.check(node)? };
        let alone = node.turn.is_some_and(|turn| turn.without_quorum);
        match decided {
            Decision::Nothing if !node.facts.unit.ready() && !alone => readiness(node),
            _ if spawning => Ok(Decision::unhealthy("systemd still prepares etcd's process", ObservedIn::Host)),
            decided => Ok(decided),
        }
    }

    async fn apply(&self, node: &HostNode<'_>, context: &TaskContext<'_>) -> Result<(), TaskError> {
        reload_and_check_edited_unit(node, context).await?;
        if !node.host.supervisor().uses_systemd() {
            return super::pod::restart_pod(node, context).await.map(drop);
        }
        if node.turn.is_some_and(|turn| turn.without_quorum) {
            if node.cluster.runs_stranger(node.host, node.facts) {
                let stop = format!("systemctl stop {}", common::shell::quote(&node.layout().unit));
                context.run(Script::new("stop the other etcd", &stop).extend_limit(super::stop::LIMIT)).await?;
            }
            // The member becomes ready only with a quorum, which may need members that are changed later.
            return start(node, context).await.map(drop);
        }
        let limit = context.fleet.options.health_timeout;
        // With `--direct`, the controller is a client on another machine, too.
        let hold = if context.fleet.options.direct { String::new() } else { hold_clients::before_start(node) };
        let is_new_learner = hold_clients::is_learner(node) && !node.facts.has_wal();
        // A member that restarts in a turn of its own has to keep running for a moment, before the next member's turn begins.
        let watch_for = if node.turn.is_some() { STEADY } else { Duration::ZERO };
        let script = RestartScript {
            data: &node.host.paths.data,
            is_new_learner: &if is_new_learner { "yes" } else { "" },
            limit: &READY_WITHIN.min(limit).as_secs(),
            renew: &renewed(node),
            wants_sample: &if watch_for.is_zero() { "" } else { "yes" },
        };
        let steps = MemberSection::from_code(hold).followed_by(script.section());
        let text = member_script(&as_served(node.host, node.facts), steps);
        let stopping = if node.facts.unit.dependents.is_empty() { Duration::ZERO } else { super::stop::LIMIT };
        context.progress("restarting");
        let restart = Script::new("restart etcd", &text).extend_limit(limit + stopping);
        let sample = context.output_and_watch_process(restart, watch_for).await?;
        let number = |name: &str| sample.lines().find_map(|line| line.strip_prefix(name)?.parse().ok());
        context.sample.set(number("MainPID=").filter(|pid| *pid != 0).zip(number("NRestarts=")));
        Ok(())
    }
}
