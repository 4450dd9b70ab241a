//! Makes the cause of a member's fault more precise, by its unit and by the journals that were read. No fix depends on that.

use super::host::{not_startable, unit_state};
use super::limits::{describe_unit_limits, diagnose_crash_at_limit};
use super::logged::{self, Logged};
use super::ports;
use super::process::add_step_for_hanging_start;
use crate::cause::{Cause, ProcessFault};
use crate::drift::drift;
use crate::finding::{Finding, Severity};
use crate::observation::Observation;
use crate::remedy::Remedy;
use crate::why::{last_said, why};
use common::text::whole_seconds;
use etcd::journal::{exit_reason, summary};
use etcd::log::{Level, Line};
use etcd::signature::{Message, Specificity};
use model::cluster::HostNode;
use model::cluster::health::MemberHealth;

/// The beginnings of the messages that etcd 3.4 to 3.7 log while they read their data, before they join the cluster.
const READS_DATA: [&str; 7] = [
    "starting an etcd server",
    "opened backend db",
    "recovered v",
    "Recovering ",
    "restored ",
    "bootstrapping storage",
    "restarting local member",
];

pub(super) fn refine(observation: &Observation<'_>, node: &HostNode<'_>, finding: Finding) -> Finding {
    if finding.cause == Cause::NotManaged {
        let has_unit = node.facts.unit.is_loaded();
        return if has_unit { finding.because(last_message(observation, node)) } else { finding };
    }
    let has_fix = finding.has_active_fix();
    if let Some(precise) = not_startable(observation, node) {
        return finding.refined_by(precise.next((!has_fix).then_some(Remedy::REPAIR)));
    }
    let precise = match finding.cause {
        Cause::Crashing => diagnose_crash_at_limit(observation, node)
            .or_else(|| of_crash(observation, node))
            .or_else(|| Some(of_unknown_crash(observation, node))),
        Cause::FilesMissing if node.facts.unit.keeps_crashing() => of_crash(observation, node),
        Cause::NotServing(_) | Cause::Frozen if is_behind_small_mtu(observation, node) => {
            return Finding { severity: Severity::Effect, ..finding };
        }
        Cause::NotServing(_) | Cause::Frozen | Cause::NoTls | Cause::Logged(_) => {
            of_running_member(observation, node, has_fix)
        }
        _ => None,
    };
    if precise.is_none() && matches!(finding.cause, Cause::NotServing(_) | Cause::Frozen) {
        return finding.because(quote_last_error(observation, node));
    }
    let Some(precise) = precise else { return finding };
    finding.refined_by(precise)
}

/// Quotes the last error that the member's running process has logged, as evidence for a fault whose cause is unknown.
fn quote_last_error(observation: &Observation<'_>, node: &HostNode<'_>) -> Option<String> {
    let close_up = observation.close_up(node.host)?;
    // The warnings of a start that has succeeded explain nothing.
    let max_age = close_up.active_for.or(close_up.process_age)?;
    let mut lines_of_process = close_up.journal.iter().filter(|line| line.age <= max_age);
    let last_error = lines_of_process.rfind(|line| reports_error(&line.message))?;
    Some(format!("its last error, {} ago: {}", whole_seconds(last_error.age), summary(&last_error.message)))
}

/// Whether a line of etcd's log reports an error. etcd logs most errors that it survives as warnings with the field `error`.
fn reports_error(message: &str) -> bool {
    let line = Line::read(message);
    line.level >= Some(Level::Error) || line.text("error").is_some()
}

fn is_behind_small_mtu(observation: &Observation<'_>, node: &HostNode<'_>) -> bool {
    observation.details.narrow.iter().any(|(from, to)| *from == node.host.name || *to == node.host.name)
}

fn of_crash(observation: &Observation<'_>, node: &HostNode<'_>) -> Option<Finding> {
    // What its peers see, such as a closed port, mostly follows from the crash.
    let is_telling = |logged: &Logged| {
        let signature = logged.line.signature;
        signature.specificity == Specificity::Cause
            || (logged.by == node.host.name && signature.message != Message::PeerRefuses)
    };
    let message = relevant_message(observation, node).filter(is_telling).or_else(|| logged::at_exit(node))?;
    let drift = drift(node.cluster.inventory, node.host, None, node.facts);
    let options = drift.iter().find(|difference| difference.kind == "options");
    let config = &node.host.paths.config;
    let options =
        options.map(|options| format!("{config}/active/etcd.conf differs from the inventory: {}", options.message));
    Some(logged::finding(observation, node, &message, true).because(options))
}

fn of_unknown_crash(observation: &Observation<'_>, node: &HostNode<'_>) -> Finding {
    if node.facts.unit.was_killed_while_ready() {
        return Finding::of(node.host, Cause::Process(ProcessFault::Killed));
    }
    let steps = [observation.line("logs", &node.host.name), observation.line("plan", "")];
    let finding = Finding::of(node.host, Cause::Crashing)
        .because(last_message(observation, node))
        .because(describe_unit_limits(node.facts))
        .next(steps);
    // After one crash, systemd's count of restarts looks the same whether the next start fails or never ends.
    if node.facts.unit.runs() { add_step_for_hanging_start(node, finding) } else { finding }
}

fn of_running_member(observation: &Observation<'_>, node: &HostNode<'_>, has_fix: bool) -> Option<Finding> {
    let message = relevant_message(observation, node);
    let names_cause = |logged: &Logged| logged.line.signature.specificity == Specificity::Cause;
    // A member that still reads its data does not answer its peers either, so their messages are no cause.
    let has_own_cause = message.as_ref().is_some_and(|logged| names_cause(logged) && logged.by == node.host.name);
    if !has_own_cause && let Some(finding) = loading(observation, node) {
        return Some(finding);
    }
    let message = message?;
    // A vague message says less than a failed handshake or a frozen process.
    if has_fix && !names_cause(&message) {
        return None;
    }
    Some(logged::finding(observation, node, &message, has_fix))
}

/// The finding if the member's process still reads its data, by the last message that it logged.
fn loading(observation: &Observation<'_>, node: &HostNode<'_>) -> Option<Finding> {
    let close_up = observation.close_up(node.host)?;
    let age = close_up.process_age?;
    let own = close_up.journal.iter().filter(|entry| entry.age <= age + 1.0 && entry.message.starts_with('{'));
    let last = own.min_by(|one, other| one.age.total_cmp(&other.age))?;
    let reads_data = READS_DATA.iter().any(|start| last.message.contains(&format!("\"msg\":\"{start}")));
    if !reads_data || !node.facts.unit.runs() || node.facts.unit.ready() {
        return None;
    }
    let finding = Finding::of(node.host, Cause::Loading)
        .because([format!("its process has run for {}", whole_seconds(age))])
        .because(last_message(observation, node));
    Some(finding.outside(
        "wait: with a large database, etcd takes minutes to start. Other commands wait while it makes progress, up to ten times \
         `--health-timeout`",
    ))
}

/// The finding if messages show that new connections of a member fail, which its open ones hide.
pub(super) fn of_healthy_member(observation: &Observation<'_>, node: &HostNode<'_>) -> Option<Finding> {
    if !node.member().is_some_and(MemberHealth::serves) {
        return None;
    }
    let message = relevant_message(observation, node)?;
    let signature = message.line.signature;
    let matters = if message.by == node.host.name {
        matches!(signature.message, Message::DiskFull | Message::Gateway)
    } else {
        !message.line.is_of_prober
    };
    if !matters || signature.specificity != Specificity::Cause {
        return None;
    }
    Some(logged::finding(observation, node, &message, false).because([unit_state(node.facts)]))
}

/// The most relevant message about the member in all journals, unless its cause is gone.
fn relevant_message(observation: &Observation<'_>, node: &HostNode<'_>) -> Option<Logged> {
    let HostNode { host, facts, cluster, .. } = *node;
    if observation.details.close_ups.is_empty() {
        return None;
    }
    let health = observation.health.as_ref()?;
    let why = why(host, facts, &health.hosts_by_id(), &observation.journals())?;
    let signature = why.told.signature;
    // A slow leader names the member to which its heartbeat was late.
    if signature.message == Message::Slow && why.said_by != host.name {
        return None;
    }
    // A downgrade ends the start. A member that runs on logs the same words about older members.
    if signature.message == Message::Downgrade && facts.unit.runs() && !facts.unit.keeps_crashing() {
        return None;
    }
    // A healthy member has its data. A listed member has joined again since it was removed.
    let is_healthy = node.member().is_some_and(MemberHealth::serves);
    let is_listed = observation.can_change_members() && cluster.node(host).listed().is_known_and(|id| id.is_some());
    if (signature.needs_new_member && is_healthy) || (signature.message == Message::Removed && is_listed) {
        return None;
    }
    // A valid certificate may still lack the address from which the member connects.
    let is_from_known_address =
        why.from.as_ref().is_none_or(|from| *from == host.address || host.extra_names.contains(from));
    if signature.message.is_of_certificate() && is_from_known_address && ports::are_valid(observation, node) {
        return None;
    }
    // A stray and the majority log the same about each other.
    if signature.message == Message::OtherCluster && health.with_wrong_data().next().is_some() {
        return None;
    }
    Some(why.into())
}

fn last_message(observation: &Observation<'_>, node: &HostNode<'_>) -> Option<String> {
    let message = match observation.close_up(node.host) {
        // A pod's log is not in the journal.
        Some(close_up) if close_up.journal.is_empty() && !node.host.is_of_kubeadm() => {
            return Some(
                "there is no journal of it since the boot; with `Storage=none`, journald keeps none".to_owned(),
            );
        }
        // systemd may have begun the next start before the whole journal was read.
        close_up => exit_reason(node.facts.service.journal.lines()).or_else(|| last_said(close_up?)),
    };
    Some(format!("its last message: {}", message?))
}
