//! Diagnoses one member by itself.

use super::disk;
use super::view::{ClusterView, HostView, Unreachable, has_no_unit};
use super::{certificates, data, rejoin, remedy};
use crate::cluster::bootstrap::Found;
use crate::cluster::health::HealthIssue;
use crate::cluster::left_out::retirement;
use crate::diagnosis::drift::drift;
use crate::diagnosis::finding::{Finding, MOVED, OWN_WRITES, REWRITTEN, Remedy};
use crate::fleet::{Why, last_said, why};
use crate::host::{HostFacts, HostLayout, JournalLine, OtherEtcd};
use crate::inventory::Host;
use crate::report::whole_seconds;
use etcd::client::CallError;
use etcd::signature::{Specificity, known};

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

/// The diagnosis of one member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Diagnosis {
    Healthy,
    /// It does not serve, but only because of other members.
    Waiting,
    /// It does not serve, since large packets do not pass between it and another.
    CutOff,
    /// It has a fault of its own.
    Faulty(Finding),
}

/// Diagnoses the member on a host.
pub(super) fn diagnose(view: &ClusterView, host: &Host, found: &Result<HostView, Unreachable>) -> Diagnosis {
    let found = match found {
        Ok(found) => found,
        Err(error) => return Diagnosis::Faulty(unreachable(view, host, error)),
    };
    let fails = view.member(host).is_some_and(|member| member.issue.is_some());
    let is_cause =
        |finding: &Finding| [REWRITTEN, OWN_WRITES].contains(&finding.kind) || (fails && finding.kind == MOVED);
    let moved = || view.complete_advice(host).filter(is_cause);
    if let Some(finding) = data::wrong(view, host).or_else(moved) {
        return Diagnosis::Faulty(finding);
    }
    if let Some((cause, step)) = retirement(host, &found.facts) {
        return Diagnosis::Faulty(Finding::fault("retired", cause).on(host).next([Remedy::text(step)]));
    }
    let why = relevant_message(view, host, &found.facts);
    if let Some(finding) = host_fault(view, host, found, why.as_ref()) {
        return Diagnosis::Faulty(finding);
    }
    let issue = view.member(host).and_then(|member| member.issue.as_ref());
    let cause = why.as_ref().filter(|why| why.told.signature.specificity == Specificity::Cause);
    // A member that still reads its data does not answer its peers either, so their messages are no cause.
    if issue.is_some() && cause.is_none_or(|why| why.said_by != host.name) && is_loading(found) {
        return Diagnosis::Faulty(loading(host, found));
    }
    if issue.is_some() && view.is_cut_off(host) {
        return Diagnosis::CutOff;
    }
    let explained = |why: &Why| Diagnosis::Faulty(remedy::finding(view, host, found, why));
    match issue {
        None | Some(HealthIssue::Alarm(_) | HealthIssue::Learner) => {
            cause.filter(|why| concerns_healthy(why, host)).map_or(Diagnosis::Healthy, explained)
        }
        Some(issue) => match (issue, cause) {
            (_, Some(why)) => explained(why),
            (HealthIssue::Unreachable(CallError::Tls(error)), None) => Diagnosis::Faulty(no_tls(view, host, error)),
            (HealthIssue::Unreachable(CallError::Timeout { .. }), None) if found.facts.unit.ready() => {
                Diagnosis::Faulty(frozen(view, host, found, issue))
            }
            // Peers complain about this member. Its own complaints may be about the peers.
            (_, None) => match &why {
                Some(why) if why.said_by != host.name && view.has_quorum() => explained(why),
                _ => Diagnosis::Waiting,
            },
        },
    }
}

/// Whether a message matters although the member is healthy: new connections may fail.
fn concerns_healthy(why: &Why, host: &Host) -> bool {
    if why.said_by == host.name {
        return matches!(why.told.signature.name, "disk-full" | "gateway");
    }
    // A peer's prober repeats its last result until the next attempt.
    !why.told.summary.starts_with("prober ")
}

/// A fault that the host shows, regardless of the member's answer.
fn host_fault(view: &ClusterView, host: &Host, found: &HostView, why: Option<&Why>) -> Option<Finding> {
    let (facts, unit) = (&*found.facts, &found.facts.unit);
    if host.adopted.is_some_and(|adopted| adopted.read_only)
        && unit.is_down()
        && disk::full(view, host, found).is_none()
    {
        let is_lost = Found::on(host, facts).is_lost();
        return Some(if is_lost { rejoin::data_lost(view, host, found) } else { not_managed(view, host, found) });
    }
    if let Some(finding) = not_startable(view, host, found).or_else(|| disk::full(view, host, found)) {
        return Some(finding);
    }
    if let Some(other) = facts.other_etcd.as_ref().filter(|other| other.uses_data) {
        return Some(data_in_use(view, host, found, other));
    }
    if let Some(id) = view.added_member(host) {
        return Some(rejoin::added(view, host, found, id));
    }
    let known = |signature: &str| why.filter(|why| why.told.signature.name == signature);
    let explained = |why: &Why| remedy::finding(view, host, found, why);
    if Found::on(host, facts).is_lost() {
        return Some(known("not-mounted").map_or_else(|| rejoin::data_lost(view, host, found), explained));
    }
    if unit.keeps_crashing() {
        return Some(crashed(view, host, found, why));
    }
    unit.is_down().then(|| known("removed").map_or_else(|| stopped(view, host, found), explained))
}

/// The finding for an adopted member that is down, and that something else starts.
fn not_managed(view: &ClusterView, host: &Host, found: &HostView) -> Finding {
    let finding = Finding::fault("not-running", "etcd does not run, and etcd-ha does not manage this member").on(host);
    if found.facts.unit.load != "loaded" {
        let next =
            "start it with what set it up; for a pod, `crictl ps -a` and the journal of the kubelet say why it is down";
        return finding.because([format!("no process uses {}", host.paths.data)]).next([Remedy::text(next)]);
    }
    let start = view.exec(host, &format!("systemctl restart {}", HostLayout::of(host).unit));
    finding
        .because([found.unit_state()])
        .because(last_message(found))
        .next([Remedy::text("remove the cause, then start it:"), start])
}

/// The most relevant message about the member in all journals, unless its cause is gone.
fn relevant_message(view: &ClusterView, host: &Host, facts: &HostFacts) -> Option<Why> {
    let why = why(host, facts, &view.health.hosts_by_id(), &view.journals())?;
    // A healthy member has its data, so never advise to move that away. A listed member has joined again since it was
    // removed.
    let is_healthy = view.member(host).is_some_and(|member| member.issue.is_none());
    let has_joined = why.told.signature.name == "removed" && view.has_quorum() && view.is_listed(host);
    let refuted = remedy::needs_new_member(&why) && (is_healthy || has_joined);
    // A valid certificate may still lack the address from which the member connects.
    let from_known_address =
        why.from.as_ref().is_none_or(|from| *from == host.address || host.extra_names.contains(from));
    let fixed = remedy::is_certificate(&why) && from_known_address && certificates::are_valid(view, host);
    // A stray and the majority log the same about each other.
    let is_about_stray = why.told.signature.name == "other-cluster" && view.health.with_wrong_data().next().is_some();
    (!refuted && !fixed && !is_about_stray).then_some(why)
}

/// Whether the member's process still reads its data, by the last message that it logged.
fn is_loading(found: &HostView) -> bool {
    let (unit, age) = (&found.facts.unit, found.close_up.process_age);
    let own = found.close_up.journal.iter().filter(|entry| age.is_some_and(|age| entry.age <= age + 1.0));
    let last = own.filter(|entry| entry.message.starts_with('{')).min_by(|one, other| one.age.total_cmp(&other.age));
    let reads =
        |entry: &JournalLine| READS_DATA.iter().any(|start| entry.message.contains(&format!("\"msg\":\"{start}")));
    unit.runs() && !unit.ready() && last.is_some_and(reads)
}

fn loading(host: &Host, found: &HostView) -> Finding {
    let age = found.close_up.process_age.map_or_else(String::new, |age| format!(" for {}", whole_seconds(age)));
    Finding::fault("starting", "etcd is starting, and still reads its data")
        .on(host)
        .because([found.unit_state() + &age])
        .because(last_message(found))
        .next([Remedy::text(
            "wait: with a large database, etcd takes minutes to start. Other commands wait while it makes progress, up to \
             ten times `--health-timeout`",
        )])
}

/// The finding for a member that waits until another process releases the lock on its database.
fn data_in_use(view: &ClusterView, host: &Host, found: &HostView, other: &OtherEtcd) -> Finding {
    let (whose, stop) = match other.service() {
        Some(unit) => (format!("`{unit}`"), format!("systemctl stop {unit}")),
        None => (format!("process {}", other.process), format!("kill {}", other.process)),
    };
    Finding::fault("data-in-use", format!("another etcd uses its data: {whose}"))
        .on(host)
        .because([found.unit_state()])
        .next([Remedy::text("stop that etcd, unless something needs it:"), view.exec(host, &stop)])
        .next(found.facts.unit.stopped().then_some(Remedy::REPAIR))
}

fn last_message(found: &HostView) -> Option<String> {
    if found.close_up.journal.is_empty() {
        return Some("there is no journal of it since the boot; with `Storage=none`, journald keeps none".to_owned());
    }
    last_said(&found.close_up).map(|message| format!("its last message: {message}"))
}

fn unreachable(view: &ClusterView, host: &Host, error: &Unreachable) -> Finding {
    let hint = error.hint.as_deref().unwrap_or("check that the host runs and that its network is up");
    Finding::fault("unreachable", "the host cannot be reached over SSH")
        .on(host)
        .because([error.why.clone()])
        .next([Remedy::text(hint), Remedy::text("when the host boots, its member starts by itself and keeps its data")])
        .next(view.has_quorum().then(|| Remedy::text(format!("if the host is gone for good, `etcd-ha replace {} --with NAME=ADDRESS` moves its member to a new one", host.name))).filter(|_| host.adopted.is_some_and(|adopted| !adopted.read_only)))
}

/// The finding if systemd cannot start the unit at all.
fn not_startable(view: &ClusterView, host: &Host, found: &HostView) -> Option<Finding> {
    let (facts, unit) = (&*found.facts, &found.facts.unit);
    let name = HostLayout::of(host).unit;
    let finding = if !facts.booted_by_systemd {
        Finding::fault("no-systemd", "the host was not booted with systemd")
            .because(["there is no /run/systemd/system".to_owned()])
            .next([Remedy::text("run etcd on another host")])
    } else if unit.load == "masked" {
        Finding::fault("masked", format!("{name} is masked, so nothing can start it"))
            .because([format!("systemd says: {} {}", unit.load, unit.describe())])
            .next([view.exec(host, &format!("systemctl unmask {name}")), Remedy::REPAIR])
    } else if has_no_unit(facts) && facts.installation().is_foreign() {
        let finding = Finding::fault("not-set-up", "the unit is missing").because([format!("there is no {name}")]);
        finding.next(view.remedy_or_repair(host))
    } else if has_no_unit(facts) {
        Finding::fault("not-set-up", "no member is deployed on this host")
            .because([format!("there is no {name}")])
            .next(rejoin::set_up(view, host, found))
    } else if let Some(drop_in) =
        facts.replaces.as_ref().filter(|_| !unit.ready() && !facts.installation().is_foreign())
    {
        Finding::fault("replaced", "a drop-in has systemd start another program instead of the member's")
            .because([format!("{drop_in} has `ExecStart=`")])
            .next([
                Remedy::text("delete these lines, or the whole file, then start the member:"),
                view.exec(host, "systemctl daemon-reload"),
                Remedy::REPAIR,
            ])
    } else if unit.load == "bad-setting" || unit.load == "error" {
        let drop_ins = if unit.drop_ins.is_empty() { String::new() } else { format!(", drop-ins {}", unit.drop_ins) };
        Finding::fault("bad-unit", "systemd cannot read the unit or one of its drop-ins")
            .because([format!("systemd says: {}; unit file {}{drop_ins}", unit.load, unit.fragment)])
            .next([
                Remedy::text("this shows the invalid line; remove it or the whole drop-in, then start the member:"),
                view.exec(host, &format!("systemd-analyze verify {name}")),
                Remedy::REPAIR,
            ])
    } else {
        return None;
    };
    Some(finding.on(host))
}

/// The finding for a member whose process fails again and again.
fn crashed(view: &ClusterView, host: &Host, found: &HostView, why: Option<&Why>) -> Finding {
    let unit = format!("etcd does not stay up: {}", found.facts.unit.describe());
    // The closed port that its peers see follows from the crash.
    let Some(why) = why.filter(|why| why.told.signature.name != "peer-refuses") else {
        return unknown(view, host, found, "etcd does not stay up, for an unknown reason", unit);
    };
    let drift = drift(&view.inventory, host, None, &found.facts);
    let options = drift.iter().find(|difference| difference.kind == "options").map(|options| {
        let config = &host.paths.config;
        format!("{config}/active/etcd.conf differs from the inventory: {}", options.message)
    });
    remedy::finding(view, host, found, why).because([unit]).because(options)
}

fn stopped(view: &ClusterView, host: &Host, found: &HostView) -> Finding {
    let since = found.close_up.inactive_for.map_or_else(String::new, |since| format!(" for {}", whole_seconds(since)));
    let enabled = if found.facts.unit.enabled == "enabled" { "" } else { "; a reboot would not start it either" };
    Finding::fault("stopped", "etcd was stopped, and does not start again by itself")
        .on(host)
        .because([format!("{}{since}{enabled}", found.unit_state())])
        .next(view.remedy_or_repair(host))
}

/// The finding for a member to whose client port no TLS connection is possible.
fn no_tls(view: &ClusterView, host: &Host, error: &str) -> Finding {
    let (kind, cause) = match known(error) {
        Some(signature) => (signature.name, signature.cause),
        None => ("tls", "no TLS connection to its client port is possible"),
    };
    let next = format!("replace its certificates with those in {}:", view.inventory.pki.dir.display());
    Finding::fault(kind, cause)
        .on(host)
        .because([format!("client port {}: {error}", host.client_port)])
        .next(view.remedy_or_deploy(host, &next))
}

/// The finding for a member that accepts connections, but does not answer.
fn frozen(view: &ClusterView, host: &Host, found: &HostView, issue: &HealthIssue) -> Finding {
    let pid = found.facts.unit.main_pid;
    let cause = "etcd runs, but does not answer: it is frozen, or the host's disk or CPU is far too slow";
    Finding::fault("silent", cause)
        .on(host)
        .because([issue.to_string(), format!("{}, process {pid}", found.unit_state())])
        .next([
            Remedy::text("check the state of the process (T: stopped, D: waits for the disk):"),
            view.exec(host, &format!("cat /proc/{pid}/status")),
        ])
        .next(view.remedy_or_repair(host))
}

/// The finding for a member that does not serve, although the others have a quorum.
pub(super) fn unexplained(view: &ClusterView, host: &Host) -> Option<Finding> {
    let found = view.host(host)?;
    let issue = view.member(host).and_then(|member| member.issue.as_ref());
    let finding = match relevant_message(view, host, &found.facts) {
        Some(why) => remedy::finding(view, host, found, &why),
        None => unknown(view, host, found, "the member does not serve, for an unknown reason", found.unit_state()),
    };
    Some(finding.because(issue.map(|issue| format!("health check: {issue}"))))
}

/// The finding if nothing explains the problem. It shows the member's last message.
fn unknown(view: &ClusterView, host: &Host, found: &HostView, cause: &str, unit: String) -> Finding {
    let next = [view.line("logs", &host.name), view.line("plan", "")];
    Finding::fault("unknown", cause)
        .on(host)
        .because(last_message(found))
        .because([unit])
        .next(next)
        .next(view.remedy(host).unwrap_or_default())
}
