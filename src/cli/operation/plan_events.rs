//! The plan as events, for JSON lines and the run log.

use model::cluster::Change;
use model::cluster::offer::{ClientEffect, Effect};
use model::inventory::{Host, Inventory};
use operations::Outcome;
use operations::engine::Plan;
use report::{Event, Style, diff};
use semver::Version;

pub(super) const ONLY_MEMBER_OUTAGE: &str = "reads and writes fail while the only member restarts";

/// The changed keys of all passes, then the steps, and the outage of a one-member cluster.
pub(crate) fn changes(outcome: &Outcome) -> Vec<Event> {
    let planned = outcome.passes.iter().filter(|planned| !planned.plan.is_empty());
    let keys = planned.flat_map(|planned| &planned.pass.key_changes).map(|(host, change)| Event::KeyPending {
        host: host.clone(),
        key: change.key.clone(),
        old: change.old.clone(),
        new: change.new.clone(),
        remark: change.remark(),
    });
    let outage =
        outcome.passes.iter().find_map(|planned| describe_outage(&planned.plan, &planned.pass.scope.inventory));
    keys.chain(pending(&outcome.run.plan)).chain(outage).collect()
}

/// Returns the host of a one-member cluster if the plan restarts its member. The clients then have no other member to turn to.
pub(super) fn find_only_member_to_restart<'a>(plan: &Plan, inventory: &'a Inventory) -> Option<&'a Host> {
    let [only_host] = &inventory.hosts[..] else { return None };
    let has_restart = plan.pending.iter().any(|pending| pending.change == Change::Restart);
    has_restart.then_some(only_host)
}

/// Returns the event for the clients' outage if the plan restarts the member of a one-member cluster.
pub(super) fn describe_outage(plan: &Plan, inventory: &Inventory) -> Option<Event> {
    let host = find_only_member_to_restart(plan, inventory)?;
    Some(Event::ClientEffect {
        kind: "loss".to_owned(),
        hosts: vec![host.name.clone()],
        message: ONLY_MEMBER_OUTAGE.to_owned(),
        connected: Vec::new(),
        recorded: Vec::new(),
        cuts_off: false,
    })
}

pub(crate) fn client_effect(ClientEffect { effect, hosts, connected, recorded, cuts_off, .. }: &ClientEffect) -> Event {
    Event::ClientEffect {
        kind: if matches!(effect, Effect::Loss(_)) { "loss" } else { "opening" }.to_owned(),
        hosts: hosts.clone(),
        message: effect.to_string(),
        connected: connected.iter().map(ToString::to_string).collect(),
        recorded: recorded.iter().cloned().collect(),
        cuts_off: *cuts_off,
    }
}

/// The steps, the turns, and a warning for each wait.
pub(crate) fn pending(plan: &Plan) -> Vec<Event> {
    let changes = plan.pending.iter().map(|pending| Event::ChangePending {
        host: pending.host.clone(),
        task: pending.task.clone(),
        change: pending.summary.text.clone(),
        diff: pending.summary.diff.as_ref().map(|change| {
            let old = Some(change.old.as_str()).filter(|old| !old.is_empty());
            diff(Style::default(), &pending.host, &change.path, old, Some(&change.new))
        }),
    });
    let turns = plan.rolling.iter().map(|turn| Event::TurnPending { host: turn.host.clone(), gate: turn.gate.clone() });
    let waits = plan.waits.iter().map(|reason| Event::Warning {
        host: None,
        message: format!("the run has to wait, and is refused if this lasts: {reason}"),
    });
    changes.chain(turns).chain(waits).collect()
}

/// The passes as events, if there is more than one.
pub(crate) fn passes(passes: &[Version]) -> Vec<Event> {
    let all = passes.len();
    let pending =
        |(pass, version): (usize, &Version)| Event::PassPending { pass, passes: all, version: version.to_string() };
    if all > 1 { (1..).zip(passes).map(pending).collect() } else { Vec::new() }
}
