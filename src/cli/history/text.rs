//! The history as text: a line for each run, and all about one run.

use super::entry::Entry;
use crate::cli::terminal::times;
use model::history::short_run_id;
use report::{cut, table};
use std::collections::BTreeMap;

/// One line for each run. At a terminal, the end of a long line is cut off.
pub(super) fn list_entries(entries: &[Entry], columns: Option<usize>) -> String {
    let mut rows = vec![["ID", "WHEN", "BY", "COMMAND", "RESULT", "CHANGES"].map(str::to_owned).to_vec()];
    for entry in entries {
        let run = &entry.first;
        let (result, summary) = match entry.exit {
            Some(0) => ("done", entry.summarize()),
            Some(_) => ("failed", format!("{}; {}", describe_results(entry), entry.summarize())),
            None => ("not finished", format!("{}; {}", describe_results(entry), entry.summarize())),
        };
        let (id, when) = (short_run_id(&run.run), times::local(run.time));
        let cells = [id, &when, &run.by, &run.command, result, summary.trim_end_matches("; ")];
        rows.push(cells.map(|cell| if cell.is_empty() { "-".to_owned() } else { cell.to_owned() }).to_vec());
    }
    let width = columns.unwrap_or(usize::MAX);
    table(&rows).lines().map(|line| cut(line, width, "…") + "\n").collect()
}

/// `changed (node01, node03); rolled back (node02)`
fn describe_results(entry: &Entry) -> String {
    group_hosts(entry.list_hosts().into_iter().map(|host| (host, entry.name_result_on(host))))
}

/// Takes pairs of a host and its result, and names each result once.
fn group_hosts<'a>(results: impl Iterator<Item = (&'a str, &'a str)>) -> String {
    let mut hosts_by_result: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for (host, result) in results {
        hosts_by_result.entry(result).or_default().push(host);
    }
    let groups: Vec<String> =
        hosts_by_result.iter().map(|(result, hosts)| format!("{result} ({})", hosts.join(", "))).collect();
    groups.join("; ")
}

/// All that the hosts know of a run.
pub(super) fn describe_entry(entry: &Entry) -> String {
    let run = &entry.first;
    let invocation = &run.invocation;
    let by = if run.from.is_empty() { run.by.clone() } else { format!("{}, from {}", run.by, run.from) };
    let fields = [
        ("run", Some(run.run.clone())),
        ("when", Some(times::local(run.time))),
        ("by", Some(by)),
        ("command", Some(invocation.command_line.clone().unwrap_or_else(|| run.command.clone()))),
        ("playbook", invocation.playbook.clone()),
        ("commit", invocation.commit.as_ref().map(|commit| commit.describe())),
        ("reason", invocation.reason.clone()),
        ("etcd", (!run.version.is_empty()).then(|| run.version.clone())),
        ("result", Some(describe_results(entry))),
    ];
    let rows: Vec<Vec<String>> =
        fields.into_iter().filter_map(|(name, value)| Some(vec![name.to_owned(), value?])).collect();
    let mut lines = list_changes(entry);
    for (host, message) in &entry.changes.failures {
        lines.push(format!("failed on {host}: {message}"));
    }
    if lines.is_empty() {
        return table(&rows);
    }
    format!("{}\n{}\n", table(&rows), lines.join("\n"))
}

fn list_changes(entry: &Entry) -> Vec<String> {
    let mut lines = Vec::new();
    for change in &entry.changes.keys {
        let effects = group_hosts(change.hosts.iter().map(|(host, effect)| (host.as_str(), effect.words())));
        lines.push(format!("{}: {effects}", change.describe()));
    }
    for action in &entry.changes.actions {
        let hosts: Vec<&str> = action.hosts.iter().map(String::as_str).collect();
        lines.push(if hosts.is_empty() {
            action.text.clone()
        } else {
            format!("{} ({})", action.text, hosts.join(", "))
        });
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::super::entry::merge_records;
    use super::*;
    use hosts::fleet::Note;
    use model::history::Effect;
    use model::host::RunName;
    use model::inventory::KeyChange;
    use time::OffsetDateTime;

    fn note(run: &str, minute: i64, end: Option<(u8, &str)>) -> Note {
        let name = RunName { id: run.into(), by: "ada@desk".into(), command: "deploy".into() };
        let time = OffsetDateTime::UNIX_EPOCH + time::Duration::minutes(minute);
        Note {
            exit: end.map(|(exit, _)| exit),
            result: end.map(|(_, result)| result.into()),
            ..Note::begins(&name, "3.5.16", time)
        }
    }

    fn with_effects(mut note: Note, effects: [Effect; 3]) -> Note {
        let change = KeyChange::of_setting("election-timeout", Some("1000"), Some("2500"));
        for (host, effect) in ["node01", "node02", "node03"].into_iter().zip(effects) {
            note.changes.add_key(&change, host, effect);
            if note.exit.is_some() {
                note.changes.add_effect(host, effect);
            }
        }
        note
    }

    #[test]
    fn combines_the_records_of_earlier_releases() {
        let done = Some((0, "done"));
        let entries = merge_records(vec![
            ("node01".into(), vec![note("a", 1, None), note("a", 2, done), note("b", 5, None)]),
            ("node02".into(), vec![note("a", 1, None), note("a", 3, Some((1, "`start`: it broke")))]),
            // Only the end of a host's file is read, so the first record of a run can be missing.
            ("node03".into(), vec![note("a", 3, done)]),
        ]);
        let results: Vec<_> = entries.iter().map(describe_results).collect();
        assert_eq!(results, ["not finished (node01)", "`start`: it broke (node02); done (node01, node03)"]);
        assert_eq!(
            entries[0].to_json()["hosts"].to_string(),
            r#"[{"host":"node01","exit":null,"result":null,"effect":null}]"#
        );
        let list = list_entries(&entries, Some(60));
        assert!(list.lines().count() == 3 && list.lines().all(|line| report::width(line) <= 60), "{list}");
    }

    #[test]
    fn a_failed_run_has_the_effect_on_each_host() {
        let effects = [Effect::Changed, Effect::RolledBack, Effect::Untouched];
        let mut end = with_effects(note("a", 2, Some((4, "changed"))), effects);
        end.changes.failures.insert("node02".into(), "it broke".into());
        let begin = with_effects(note("a", 1, None), [Effect::Unknown; 3]);
        let entries = merge_records(vec![("node01".into(), vec![begin.clone(), end])]);
        let end = "election-timeout: 1000ms → 2500ms: changed (node01); rolled back (node02); untouched (node03)\n\
                   failed on node02: it broke\n";
        assert!(describe_entry(&entries[0]).ends_with(end), "{}", describe_entry(&entries[0]));

        let killed = merge_records(vec![("node01".into(), vec![begin])]);
        let line = "election-timeout: 1000ms → 2500ms: perhaps changed (node01); untouched (node02, node03)";
        assert_eq!(list_changes(&killed[0]), [line]);
    }
}
