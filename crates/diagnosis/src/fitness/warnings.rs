//! Warnings about a host's last change, and about the units that depend on its member.

use model::host::HostFacts;
use time::OffsetDateTime;
use time::macros::format_description;

/// Parses the file that the host writes after an automatic rollback: `1763953537 0123abcd failed`.
#[must_use]
pub fn rolled_back(line: &str) -> Option<String> {
    let mut words = line.split(' ');
    let at = OffsetDateTime::from_unix_timestamp(words.next()?.parse().ok()?).ok()?;
    let format = format_description!("[year]-[month]-[day] [hour]:[minute]:[second] UTC");
    let at = at.format(format).ok()?;
    let why = match words.nth(1)? {
        "untried" => "the run that made it ended before the member was restarted",
        _ => "its member did not become healthy with it",
    };
    Some(format!("it rolled back its last change at {at}: {why}"))
}

/// What the user should know about the units that depend on the member's, if there are any.
pub fn dependents_warning(facts: &HostFacts) -> Option<String> {
    let units =
        facts.unit.dependents.iter().map(|unit| format!("`{unit}`")).reduce(|all, next| format!("{all}, {next}"))?;
    if facts.pod_of_kubelet().is_some() {
        return Some("its API server stops before etcd, and starts again once the member serves".to_owned());
    }
    Some(format!(
        "each stop or restart of etcd also stops {units}, which etcd-ha then starts again; `Wants=` in the place of `Requires=`, \
         `BindsTo=` or `PartOf=` avoids that"
    ))
}
