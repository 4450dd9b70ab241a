//! Warns before an older copy of the inventory reverts later changes.
//!
//! Every run that deploys records a digest of its inventory on the hosts ([`Note::inventory`]). A different digest alone
//! means little, since every edit causes one. An inventory may be older if it was deployed before the last one, or if
//! another user or machine deployed the last one. Up to 0.7.0, `replace` and `remove` left no record on the hosts that stay, so
//! their changes are told from the members.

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

/// Returns a warning if the inventory with the given digests, which `user` is about to deploy, may be an older copy.
/// `past_runs` are a host's records, the oldest first. They are not trusted, so they only lead to a warning.
#[must_use]
pub(super) fn describe_possible_revert(
    past_runs: &[Note],
    inventory_digest: &str,
    specs_digest: &str,
    user: &str,
    changed_options: &[String],
) -> Option<String> {
    // Only runs that deploy record an inventory.
    let last_deploy = past_runs.iter().rfind(|run| run.inventory.is_some())?;
    if has_used_inventory(last_deploy, inventory_digest, specs_digest) {
        return None;
    }
    let earlier_use = past_runs.iter().rfind(|run| has_used_inventory(run, inventory_digest, specs_digest));
    let effect = match earlier_use {
        Some(run) => format!("this one was deployed on {}, and reverts later changes", format_time(run.time)),
        // A new inventory from the user who deployed last is an ordinary edit.
        None if last_deploy.by == user => return None,
        None => "if this one is older, it reverts later changes".to_owned(),
    };
    Some(format_revert_warning(last_deploy, &effect, changed_options))
}

/// Whether `run` has used the inventory with these digests. The digest of the members' specs counts only if the run recorded one.
pub(super) fn has_used_inventory(run: &Note, inventory_digest: &str, specs_digest: &str) -> bool {
    if run.inventory.as_deref() != Some(inventory_digest) {
        return false;
    }
    run.specs.as_deref().is_none_or(|recorded_digest| recorded_digest == specs_digest)
}

/// Words the warning that `last_deploy` used a different inventory. `effect` says what deploying the present one would do.
fn format_revert_warning(last_deploy: &Note, effect: &str, changed_options: &[String]) -> String {
    let user = &last_deploy.by;
    let time = format_time(last_deploy.time);
    let version = &last_deploy.version;
    let warning =
        format!("the last deploy, by {user} on {time}, used a different inventory, with etcd {version}; {effect}");
    if changed_options.is_empty() {
        return warning;
    }
    format!("{warning} (changed options: {})", changed_options.join(", "))
}

/// Returns a warning if one of the inventory's `joining_hosts` seems to be a former member, which suggests an older inventory.
///
/// That takes two of three signs. One alone has an everyday cause, such as a reused host, or an edit that exchanges two hosts.
#[must_use]
pub(super) fn describe_returning_host(
    joining_hosts: &[&str],
    past_runs_by_host: &[(&str, Vec<Note>)],
    members_not_in_inventory: &[String],
    inventory_digest: &str,
) -> Option<String> {
    const MIN_SIGNS: usize = 2;
    let inventory_was_deployed =
        past_runs_by_host.iter().any(|(_, runs)| was_deployed_to_present_cluster(inventory_digest, runs));
    let inventory_lacks_members = !members_not_in_inventory.is_empty();
    for (host, past_runs) in past_runs_by_host {
        if !joining_hosts.contains(host) {
            continue;
        }
        let signs = [inventory_was_deployed, inventory_lacks_members, was_last_change_a_removal(past_runs)];
        let sign_count = signs.into_iter().filter(|applies| *applies).count();
        if sign_count >= MIN_SIGNS {
            return Some(format_returning_host_warning(host, members_not_in_inventory));
        }
    }
    None
}

/// Whether a host's `past_runs`, the oldest first, include a successful deploy of the inventory with this digest.
/// Runs before a `destroy` belong to an earlier cluster, and do not count.
fn was_deployed_to_present_cluster(inventory_digest: &str, past_runs: &[Note]) -> bool {
    let runs_since_destroy = past_runs.iter().rev().take_while(|run| run.command != "destroy");
    let mut successful_runs = runs_since_destroy.filter(|run| run.exit == Some(0));
    successful_runs.any(|run| run.inventory.as_deref() == Some(inventory_digest))
}

/// Whether a host's `past_runs`, the oldest first, end with a command that removes a member. Side commands do not count.
fn was_last_change_a_removal(past_runs: &[Note]) -> bool {
    for run in past_runs.iter().rev() {
        // A scheduled `backup` with the old inventory may still record its deletions on a host that has left.
        if run.is_side_command() {
            continue;
        }
        return run.command == "replace" || run.command == "remove";
    }
    false
}

/// Words the warning that the inventory brings back `host`, and names the members that the inventory lacks, if any.
fn format_returning_host_warning(host: &str, members_not_in_inventory: &[String]) -> String {
    let mut finding = format!("this inventory has {host}, which left the cluster");
    if !members_not_in_inventory.is_empty() {
        finding = format!("{finding}, and lacks {}", members_not_in_inventory.join(", "));
    }
    format!("{finding}; if it is an older copy, it reverts later changes")
}

pub(super) fn format_time(time: OffsetDateTime) -> String {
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
