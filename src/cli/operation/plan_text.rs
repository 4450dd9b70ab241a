//! Prints the plan of a dry run.

use crate::cli::operation::plan_events::{ONLY_MEMBER_OUTAGE, find_only_member_to_restart};
use crate::cli::operation::plan_summary::describe_voters;
use common::units::boolean;
use model::cluster::offer::ClientEffect;
use model::desired::config::{OptionChange, option_changes};
use model::inventory::{Inventory, KeyChange};
use operations::engine::{Pending, Plan};
use operations::tasks::{ShortForm, Summary, TextDiff};
use operations::{Outcome, Planned};
use query::adopt::FILE_OPTIONS;
use report::{Style, diff, host_names, pad, visible, width};
use semver::Version;
use std::fmt::Write as _;

/// The list of passes, if there is more than one.
fn route(passes: &[Version]) -> String {
    let [first, _, ..] = passes else { return String::new() };
    let names: Vec<String> = passes.iter().map(ToString::to_string).collect();
    let names = names.join(", then ");
    format!("{} passes: etcd {names}. This is the plan of the first, to {first}:\n\n", passes.len())
}

/// The plans of all passes.
pub(crate) fn all_passes(outcome: &Outcome, style: Style, full: bool) -> String {
    let (mut parts, mut before) = (Vec::new(), None);
    let mut shown: Vec<&ClientEffect> = Vec::new();
    for Planned { pass, plan: own, .. } in &outcome.passes {
        let inventory = &*pass.scope.inventory;
        let is_next_version = before.replace(&inventory.version).is_some_and(|before| *before != inventory.version);
        let is_later = is_next_version && outcome.run.versions.len() > 1;
        let heading = if is_later {
            format!("then, to etcd {}:\n", inventory.version)
        } else if parts.is_empty() {
            format!("{}: changes\n", style.bold(&inventory.cluster))
        } else {
            "then:\n".to_owned()
        };
        if !own.is_empty() || !own.rolling.is_empty() {
            let new: Vec<&ClientEffect> = pass.client_effects.iter().filter(|one| !shown.contains(one)).collect();
            let steps = if pass.restores_onto_empty_hosts && !full {
                plan(&join_steps_on_empty_hosts(own, inventory), &pass.key_changes, inventory, style, full)
            } else {
                plan(own, &pass.key_changes, inventory, style, full)
            };
            parts.push(heading + &steps + &clients(&new, own, inventory, style));
            shown.extend(new);
        }
    }
    if !outcome.is_whole() && outcome.passes.last().is_some_and(|last| last.pass.decides_again) {
        parts.push("Further steps may follow. They depend on the result of these.\n".to_owned());
    }
    route(&outcome.run.versions) + &parts.join("\n")
}

/// Gives all steps on the hosts of a restore one line. The hosts have no data and no member, so nothing is at stake there.
fn join_steps_on_empty_hosts(plan: &Plan, inventory: &Inventory) -> Plan {
    let line = format!("install etcd {}, restore the backup, and start the member", inventory.version);
    let mut joined = plan.clone();
    for step in &mut joined.pending {
        if inventory.host(&step.host).is_some() {
            step.summary = Summary::new(&line);
        }
    }
    joined
}

/// A line of a plan, and the hosts to which it applies.
struct Row<'a> {
    text: String,
    hosts: Vec<&'a str>,
}

/// Adds a line for `host`. Hosts with the same line share a row.
fn add_row<'a>(rows: &mut Vec<Row<'a>>, text: String, host: &'a str) {
    match rows.iter_mut().find(|known| known.text == text) {
        Some(known) if known.hosts.contains(&host) => {}
        Some(known) => known.hosts.push(host),
        None => rows.push(Row { text, hosts: vec![host] }),
    }
}

fn table(rows: &[Row<'_>], inventory: &Inventory) -> String {
    let names = |row: &Row<'_>| match row.hosts[..] {
        // An adopted member may have the name by which plans call this machine.
        [only] if inventory.host(only).is_some() => only.to_owned(),
        _ => host_names(&row.hosts, inventory.hosts.len()),
    };
    let widest = rows.iter().map(|row| width(&names(row))).max().unwrap_or_default();
    rows.iter().map(|row| format!("  {}  {}\n", pad(&names(row), widest), visible(&row.text))).collect()
}

/// What clients lose, and what is opened to them.
fn clients(effects: &[&ClientEffect], plan: &Plan, inventory: &Inventory, style: Style) -> String {
    let mut rows: Vec<Row<'_>> = effects
        .iter()
        .map(|one| Row { text: one.to_string(), hosts: one.hosts.iter().map(String::as_str).collect() })
        .collect();
    if let Some(host) = find_only_member_to_restart(plan, inventory) {
        rows.push(Row { text: ONLY_MEMBER_OUTAGE.to_owned(), hosts: vec![&host.name] });
    }
    let table = table(&rows, inventory);
    if table.is_empty() { table } else { format!("{}\n{table}", style.bold("warning: this affects clients")) }
}

/// The changed keys and all steps with their hosts, then the order in which members are changed. `full` shows each step
/// with its own text, and adds the differences in text files.
fn plan(plan: &Plan, keys: &[(String, KeyChange)], inventory: &Inventory, style: Style, full: bool) -> String {
    let mut rows: Vec<Row<'_>> = Vec::new();
    let mut add = |text: String, host| add_row(&mut rows, text, host);
    for (host, change) in keys {
        add(change.to_string(), host.as_str());
    }
    let mut routine_steps: Vec<&Pending> = Vec::new();
    for pending in &plan.pending {
        match pending.summary.diff.as_ref().map(settings) {
            // The file may also have been changed on the host. Its URLs follow from other keys.
            Some(settings) if !settings.is_empty() && !full => {
                let has_other_keys =
                    keys.iter().any(|(host, change)| *host == pending.host && change.setting().is_none());
                for OptionChange { name, old, new } in settings {
                    // The options of an adopted member leave this one out, since the member list has its peer URL.
                    if name == "initial-advertise-peer-urls" && old.is_none() {
                        continue;
                    }
                    let is_on = |value: &Option<String>| value.as_deref().and_then(boolean);
                    if is_on(&old).is_some() && is_on(&old) == is_on(&new) {
                        continue;
                    }
                    if FILE_OPTIONS.contains(&name.as_str())
                        && old.is_some()
                        && let Some((folder, _)) = new.as_ref().and_then(|path| path.rsplit_once('/'))
                    {
                        add(format!("read the certificates from {folder}"), &pending.host);
                    } else if !(has_other_keys && name.ends_with("-urls")) {
                        add(KeyChange::of_setting(&name, old.as_deref(), new.as_deref()).to_string(), &pending.host);
                    }
                }
            }
            _ => match &pending.summary.short_form {
                ShortForm::Omitted if !full => routine_steps.push(pending),
                ShortForm::Shared(line) if !full => add(line.clone(), &pending.host),
                _ => add(pending.summary.text.clone(), &pending.host),
            },
        }
    }
    // A plan with changes must not look empty.
    if rows.is_empty() {
        for step in routine_steps {
            add_row(&mut rows, step.summary.text.clone(), &step.host);
        }
    }
    let mut text = table(&rows, inventory);
    if full {
        text += &diffs(plan, style);
    }
    if !plan.rolling.is_empty() {
        let order: Vec<&str> = plan.rolling.iter().map(|member| member.host.as_str()).collect();
        let _ = writeln!(text, "one member at a time: {}", order.join(", "));
        for member in plan.rolling.iter().filter(|member| !member.is_open) {
            let _ = writeln!(text, "  {} {}", member.host, member.gate);
        }
    }
    text + &describe_voters(&plan.votes)
}

/// The settings that a change of an environment file changes. Empty for other files and for new ones.
fn settings(diff: &TextDiff) -> Vec<OptionChange> {
    if diff.old.is_empty() { Vec::new() } else { option_changes(&diff.old, &diff.new) }
}

/// The differences in text files. A difference that is the same on several hosts is printed once.
fn diffs(plan: &Plan, style: Style) -> String {
    let mut text = String::new();
    let mut shown: Vec<&TextDiff> = Vec::new();
    for pending in &plan.pending {
        let Some(change) = pending.summary.diff.as_ref().filter(|change| !shown.contains(change)) else { continue };
        shown.push(change);
        let old = Some(change.old.as_str()).filter(|old| !old.is_empty());
        text += &format!("\n{}", diff(style, &pending.host, &change.path, old, Some(&change.new)));
    }
    if text.is_empty() { text } else { text + "\n" }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::operation::plan_events::{describe_outage, passes, pending};
    use model::cluster::Change;
    use operations::engine::Rolling;
    use report::{Event, json_line};

    fn inventory() -> Inventory {
        let text = "cluster: prod\nhosts:\n  - { name: node01, address: 10.19.0.55 }\n  \
                    - { name: node02, address: 10.19.0.56 }\n  - { name: node03, address: 10.19.0.57 }\n";
        Inventory::parse(std::path::Path::new("prod.yaml"), text, None).unwrap()
    }

    fn change(host: &str, task: &str, change: Change, text: &str) -> Pending {
        let summary = Summary::new(text);
        Pending { host: host.into(), task: task.into(), change, summary }
    }

    fn with_diff(mut pending: Pending, old: &str, new: &str) -> Pending {
        pending.summary.diff = Some(TextDiff { path: "/etc/etcd/etcd.conf".into(), old: old.into(), new: new.into() });
        pending
    }

    fn a_plan() -> Plan {
        let (old, new) = ("ETCD_NAME=x\nETCD_SNAPSHOT_COUNT=2\n", "ETCD_NAME=x\nETCD_SNAPSHOT_COUNT=3\n");
        let (written, restart) = ("write /etc/etcd/etcd.conf", "restart etcd: it runs with an older configuration");
        let turn =
            |host: &str, gate: &str| Rolling { host: host.into(), gate: gate.into(), is_open: gate.ends_with("spare") };
        let margin = "3 voters, 3 healthy, 2 needed: 1 to spare";
        Plan {
            pending: vec![
                change("controller", "certificates", Change::Harmless, "issue admin certificate: there is none yet"),
                with_diff(change("node01", "activate", Change::Activate, written), old, new),
                change("node01", "restart", Change::Restart, restart),
                with_diff(change("node02", "activate", Change::Activate, written), old, new),
                change("node02", "move_leadership", Change::MoveLeadership, "move leadership to `node01`"),
                change("node02", "restart", Change::Restart, restart),
                with_diff(change("node03", "activate", Change::Activate, written), "", "A=1\n"),
            ],
            rolling: vec![
                turn("node01", margin),
                turn("node02", margin),
                turn("node03", "would be refused: node01 is down"),
            ],
            votes: vec![1, 2, 3],
            ..Plan::default()
        }
    }

    #[test]
    fn groups_changes_by_hosts() {
        let expected = "  this machine    issue admin certificate: there is none yet
  node01, node02  snapshot-count: 2 → 3
  node01, node02  restart etcd: it runs with an older configuration
  node02          move leadership to `node01`
  node03          write /etc/etcd/etcd.conf
one member at a time: node01, node02, node03
  node03 would be refused: node01 is down
voters: 1 → 2 → 3
failures that the cluster tolerates: 0 → 0 → 1
";
        assert_eq!(plan(&a_plan(), &[], &inventory(), Style::new(false), false), expected);
        let full = plan(&a_plan(), &[], &inventory(), Style::new(false), true);
        let diff = "
--- /etc/etcd/etcd.conf (on node01)
+++ /etc/etcd/etcd.conf (desired)
@@ -1,2 +1,2 @@
 ETCD_NAME=x
-ETCD_SNAPSHOT_COUNT=2
+ETCD_SNAPSHOT_COUNT=3

--- /dev/null (on node03: absent)
+++ /etc/etcd/etcd.conf (desired)
@@ -0,0 +1 @@
+A=1

one member at a time: ";
        assert!(full.contains("  all hosts       write /etc/etcd/etcd.conf\n") && full.contains(diff), "{full}");
    }

    #[test]
    fn a_wait_is_a_warning() {
        let steps = Plan { waits: ["member `node01`: no leader".to_owned()].into(), ..Plan::default() };
        let message = "the run has to wait, and is refused if this lasts: member `node01`: no leader".to_owned();
        assert_eq!(pending(&steps), [report::Event::Warning { host: None, message }]);
    }

    #[test]
    fn only_a_full_plan_has_each_step() {
        let step = |text: &str, short_form| {
            let summary = Summary::new(text).shortened(short_form);
            Pending { summary, ..change("node01", "task", Change::Harmless, "") }
        };
        let shared = ShortForm::Shared("delete files".into());
        let pending =
            vec![step("stage", ShortForm::Omitted), step("delete a", shared.clone()), step("delete b", shared)];
        let mut steps = Plan { pending, ..Plan::default() };
        let shown = |steps: &Plan, full| plan(steps, &[], &inventory(), Style::new(false), full);
        assert_eq!(shown(&steps, false), "  node01  delete files\n");
        assert_eq!(shown(&steps, true), "  node01  stage\n  node01  delete a\n  node01  delete b\n");
        steps.pending.truncate(1);
        assert_eq!(shown(&steps, false), "  node01  stage\n");
    }

    #[test]
    fn empty_hosts_share_one_line() {
        let inventory = inventory();
        let steps = Plan { pending: a_plan().pending, ..Plan::default() };
        let text = plan(&join_steps_on_empty_hosts(&steps, &inventory), &[], &inventory, Style::new(false), false);
        let expected = format!(
            "  this machine  issue admin certificate: there is none yet\n  \
             all hosts     install etcd {}, restore the backup, and start the member\n",
            inventory.version
        );
        assert_eq!(text, expected);
    }

    #[test]
    fn prints_passes() {
        let versions: Vec<Version> = ["3.5.33", "3.6.14", "3.7.1"].map(|text| text.parse().unwrap()).to_vec();
        assert_eq!(
            route(&versions),
            "3 passes: etcd 3.5.33, then 3.6.14, then 3.7.1. This is the plan of the first, to 3.5.33:\n\n"
        );
        let events = passes(&versions);
        assert_eq!(events.len(), 3);
        assert_eq!(events[1], Event::PassPending { pass: 2, passes: 3, version: "3.6.14".into() });
        assert_eq!((route(&versions[..1]), passes(&versions[..1])), (String::new(), vec![]));
    }

    #[test]
    fn plan_as_json_lines() {
        let at = time::macros::datetime!(2026-11-22 10:14:30 UTC);
        let lines: Vec<String> = pending(&a_plan()).iter().map(|event| json_line(at, event)).collect();
        assert_eq!(lines.len(), 10);
        assert_eq!(
            lines[1],
            "{\"v\":1,\"time\":\"2026-11-22T10:14:30.000Z\",\"event\":\"change_pending\",\"host\":\"node01\",\
             \"task\":\"activate\",\"change\":\"write /etc/etcd/etcd.conf\",\"diff\":\"--- /etc/etcd/etcd.conf (on \
             node01)\\n+++ /etc/etcd/etcd.conf (desired)\\n@@ -1,2 +1,2 @@\\n ETCD_NAME=x\\n-ETCD_SNAPSHOT_COUNT=2\\n+ETCD_SNAPSHOT_COUNT=3\\n\"}\n"
        );
        assert_eq!(
            lines[9],
            "{\"v\":1,\"time\":\"2026-11-22T10:14:30.000Z\",\"event\":\"turn_pending\",\"host\":\"node03\",\
             \"gate\":\"would be refused: node01 is down\"}\n"
        );
    }

    #[test]
    fn a_restart_affects_clients_if_there_is_no_other_member() {
        let mut inventory = inventory();
        assert_eq!(clients(&[], &a_plan(), &inventory, Style::new(false)), "");
        assert!(describe_outage(&a_plan(), &inventory).is_none());
        inventory.hosts.truncate(1);
        let event = serde_json::to_value(describe_outage(&a_plan(), &inventory)).unwrap();
        assert_eq!((&event["event"], &event["kind"]), (&"client_effect".into(), &"loss".into()));
        assert_eq!((&event["hosts"][0], &event["cuts_off"]), (&"node01".into(), &false.into()));
        let expected =
            "warning: this affects clients\n  node01  reads and writes fail while the only member restarts\n";
        assert_eq!(clients(&[], &a_plan(), &inventory, Style::new(false)), expected);
    }
}
