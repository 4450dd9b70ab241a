//! Warns before an older copy of the inventory reverts later changes.
//!
//! Every run that deploys records a digest of its inventory on the hosts ([`Note::inventory`]). A different digest alone
//! means little, since every edit causes one. An inventory may be older if it was deployed before the last one, or if
//! another user or machine deployed the last one. `replace` and `remove` leave no record on the hosts that stay, so their
//! changes are told from the members.

use super::host_log::Note;
use etcd::identity::ClusterId;
use model::desired::config;
use model::host::HostFacts;
use model::inventory::{Host, Inventory};
use sha2::{Digest as _, Sha256};
use time::OffsetDateTime;
use time::macros::format_description;

/// A digest of what an inventory sets up on its hosts. Comments, the order, and SSH settings do not matter.
#[must_use]
pub(super) fn digest(inventory: &Inventory) -> String {
    let part = |host: &Host| {
        let environment =
            config::environment(host, &HostFacts::default(), &inventory.version, &inventory.cluster, ClusterId(0));
        format!("{}\n{environment}{}\n", inventory.version, host.extra_names.join(","))
    };
    let mut parts: Vec<String> = inventory.hosts.iter().map(part).collect();
    parts.sort();
    data_encoding::HEXLOWER.encode(&Sha256::digest(parts.concat())[..8])
}

/// The warning if this inventory may be an older copy. `options` are the etcd options that it changes. `notes` are the
/// records of a host, which are not trusted: they only lead to a warning.
#[must_use]
pub(super) fn describe_possible_revert(
    notes: &[Note],
    digest: &str,
    specs: &str,
    by: &str,
    options: &[String],
) -> Option<String> {
    let deployed = || notes.iter().rev().filter(|note| note.inventory.is_some());
    let last = deployed().next()?;
    let same = |note: &&Note| {
        note.inventory.as_deref() == Some(digest) && note.specs.as_deref().is_none_or(|own| own == specs)
    };
    let before = deployed().find(same);
    if same(&last) || (before.is_none() && last.by == by) {
        return None;
    }
    let effect = match before {
        Some(before) => format!("this one was deployed on {}, and reverts later changes", day(before.time)),
        None => "if this one is older, it reverts later changes".to_owned(),
    };
    let options =
        if options.is_empty() { String::new() } else { format!(" (changed options: {})", options.join(", ")) };
    let (user, day, version) = (&last.by, day(last.time), &last.version);
    Some(format!(
        "the last deploy, by {user} on {day}, used a different inventory, with etcd {version}; {effect}{options}"
    ))
}

/// The warning if this inventory brings back a host that left the cluster. `joining` are its hosts without data, `logs` the
/// records of all its hosts, and `unknown` the members that it lacks.
///
/// Each sign alone has an everyday cause, such as a host that is used again, or an edit that exchanges two hosts.
#[must_use]
pub(super) fn describe_returning_host(
    joining: &[&str],
    logs: &[(&str, Vec<Note>)],
    unknown: &[String],
    digest: &str,
) -> Option<String> {
    let mut notes = logs.iter().flat_map(|(_, notes)| notes.iter().rev().take_while(|note| note.command != "destroy"));
    let deployed = notes.any(|note| note.exit == Some(0) && note.inventory.as_deref() == Some(digest));
    let (host, _) = logs.iter().filter(|(host, _)| joining.contains(host)).find(|(_, notes)| {
        // A scheduled `backup` with the old inventory may still record its deletions there.
        let last = notes.iter().rfind(|note| !note.command.starts_with("backup") && note.command != "connect");
        let left = last.is_some_and(|note| ["replace", "remove"].contains(&note.command.as_str()));
        [deployed, left, !unknown.is_empty()].into_iter().filter(|sign| *sign).count() >= 2
    })?;
    let lacks = if unknown.is_empty() { String::new() } else { format!(", and lacks {}", unknown.join(", ")) };
    Some(format!(
        "this inventory has {host}, which left the cluster{lacks}; if it is an older copy, it reverts later changes"
    ))
}

fn day(time: OffsetDateTime) -> String {
    time.format(format_description!("[year]-[month]-[day] [hour]:[minute] UTC")).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::cluster::testing::inventory;
    use model::host::RunName;
    use time::macros::datetime;

    /// `ada:one bob:two`: who deployed which inventory, the oldest first; `ada:` is a run that deployed none.
    fn notes(text: &str) -> Vec<Note> {
        let note = |(hour, word): (i64, &str)| {
            let (by, inventory) = word.split_once(':').unwrap();
            let run = RunName { id: "r".into(), by: by.into(), command: "deploy".into() };
            let time = datetime!(2026-11-22 08:00 UTC) + time::Duration::hours(hour);
            let inventory = (!inventory.is_empty()).then(|| inventory.to_owned());
            Note { inventory, ..Note::begins(&run, "3.5.30", time) }
        };
        (1..).zip(text.split_whitespace()).map(note).collect()
    }

    #[test]
    fn an_older_copy_is_told_from_an_edit() {
        let last = |by: &str, hour: u8| {
            format!(
                "the last deploy, by {by} on 2026-11-22 {hour:02}:00 UTC, used a different inventory, with etcd 3.5.30; "
            )
        };
        for (what, noted, want) in [
            ("nothing is noted", "", None),
            ("notes of an older program", "ada: bob:", None),
            ("the same again", "ada:this", None),
            ("the same by another user", "bob:this", None),
            ("the same after another command", "bob:this bob:", None),
            ("one user edits one file", "ada:one ada:two", None),
            (
                "back to what was deployed before",
                "ada:this ada:two",
                Some(last("ada", 10) + "this one was deployed on 2026-11-22 09:00 UTC, and reverts later changes"),
            ),
            (
                "another user deployed last",
                "ada:one bob:two",
                Some(last("bob", 10) + "if this one is older, it reverts later changes"),
            ),
        ] {
            assert_eq!(describe_possible_revert(&notes(noted), "this", "", "ada", &[]), want, "{what}");
        }
        let with_specs: Vec<_> =
            notes("ada:this ada:two").into_iter().map(|note| Note { specs: Some("old".into()), ..note }).collect();
        assert_eq!(describe_possible_revert(&with_specs, "this", "with a unit", "ada", &[]), None);
        let options = ["quota-backend-bytes".to_owned()];
        let text = describe_possible_revert(&notes("bob:two"), "this", "", "ada", &options).unwrap();
        assert!(text.ends_with("later changes (changed options: quota-backend-bytes)"), "{text}");
    }

    #[test]
    fn a_copy_from_before_a_change_of_members_is_told_from_an_edit() {
        let log = |text: &str| -> Vec<Note> {
            notes(text).into_iter().map(|note| Note { command: note.by.clone(), exit: Some(0), ..note }).collect()
        };
        for (what, stays, joins, lacks_one, want) in [
            ("replaced", "deploy:this", "deploy:this replace:", true, true),
            ("replaced, and installed anew", "deploy:this", "", true, true),
            ("a copy from between two replacements", "deploy:one", "replace: replace:", true, true),
            ("removed", "deploy:this", "deploy:this remove:", false, true),
            ("an edit exchanges two hosts", "deploy:one", "", true, false),
            ("a host is used again", "deploy:one", "deploy:one remove:", false, false),
            ("the rest after `--limit`", "deploy:this", "", false, false),
            ("an earlier cluster", "deploy:this destroy: deploy:one", "deploy:this destroy:", true, false),
        ] {
            let unknown = if lacks_one { vec!["c".to_owned()] } else { Vec::new() };
            let warning = describe_returning_host(&["b"], &[("a", log(stays)), ("b", log(joins))], &unknown, "this");
            assert_eq!(warning.is_some(), want, "{what}");
        }
    }

    #[test]
    fn a_digest_is_of_what_the_hosts_get() {
        let of = |text: &str| digest(&inventory(text));
        let one = "cluster: prod\netcd: { version: 3.5.16 }\nhosts: [{ name: a, address: 10.0.0.1 }, { name: b, address: 10.0.0.2 }]\n";
        let same = "# A comment.\ncluster: prod\netcd: { version: 3.5.16 }\nhosts: [{ name: b, address: 10.0.0.2 }, { name: a, address: 10.0.0.1 }]\n";
        assert_eq!(of(one), of(same));
        for (from, to) in [
            ("3.5.16", "3.5.17"),
            ("version: 3.5.16", "version: 3.5.16, settings: { log-level: warn }"),
            ("name: a,", "name: a, extra_names: [etcd.example.com],"),
        ] {
            assert_ne!(of(one), of(&one.replace(from, to)), "{to}");
        }
    }
}
