//! What is on a host that etcd-ha did not set up: another etcd, packages, units, files, links and listeners.

use super::edited_paths::{find_spec_with_other_config, list_edited_paths, take_edits_back};
use super::objection::{Objection, Subject};
use super::shared_host::advise_other_port;
use super::taken_ports;
use model::host::{BINARIES, FOUND, FileKind, HostFacts, HostLayout, OtherEtcd, USER, is_ours};
use model::inventory::Host;

/// What uses the host already: another etcd, or a package that manages one. Everything else that is foreign there belongs to it.
pub fn occupant(host: &Host, facts: &HostFacts) -> Option<Objection> {
    other_etcd(host, facts).or_else(|| package(host, facts))
}

/// Another running etcd that uses the member's data directory or ports.
fn other_etcd(host: &Host, facts: &HostFacts) -> Option<Objection> {
    let other = facts.neighbours.process.as_ref()?;
    // The member's own process may already listen.
    let ports = facts.network.listening.iter().filter(|_| !facts.unit.runs());
    let mut used: Vec<String> = ports.map(|port| format!("port {port}")).collect();
    if other.uses_data {
        used.push(format!("`{}`", host.paths.data));
    }
    if used.is_empty() {
        return None;
    }
    let whose = match other.service() {
        _ if other.group.contains("kubepods") => "the etcd of a Kubernetes control plane runs there".to_owned(),
        Some(unit) => format!("another etcd runs there (`{unit}`)"),
        None => format!("another etcd runs there (process {})", other.process),
    };
    let hint = format!(
        "do not stop it or move its data if anything needs it: `etcd-ha adopt` writes an inventory for it. For a second cluster on \
         the same hosts, {}",
        advise_on_second_cluster(host, facts, other)
    );
    let message = format!("{whose}, and uses {}", used.join(", "));
    Some(Objection::failed(Subject::Foreign, message).hint(hint))
}

/// Says what the inventory still lacks for its member to run beside `other_etcd` on the same host.
fn advise_on_second_cluster(host: &Host, facts: &HostFacts, other_etcd: &OtherEtcd) -> String {
    const DEFAULT_SERVICE: &str = "etcd";
    if host.service == DEFAULT_SERVICE {
        return "set `service: etcd-NAME` and other ports in `etcd` in the inventory".to_owned();
    }
    let mut steps = Vec::new();
    // A member that runs has its ports itself.
    if !facts.unit.runs() {
        steps.extend(facts.network.listening.iter().map(|port| advise_other_port(host, facts, *port)));
    }
    if other_etcd.uses_data {
        steps.push("set another `paths.data`".to_owned());
    }
    steps.join("; ")
}

fn has_our_unit(facts: &HostFacts) -> bool {
    facts.service.unit_text.as_deref().is_some_and(is_ours)
}

/// A package that was installed beside the member. That is no reason to refuse a deploy, which changes nothing about it.
pub(crate) fn later_package(facts: &HostFacts) -> Option<String> {
    let package = facts.programs.packages.first().filter(|_| has_our_unit(facts))?;
    if facts.config.generations.contains_key(FOUND) {
        return Some(format!(
            "its package `{}` is still installed: a removal of it would stop the member and delete its data. Once no rollback to it is \
             needed, remove it without its scripts: `{}{}`",
            package.name,
            if package.is_deb { format!("apt-mark unhold {} && ", package.name) } else { String::new() },
            package.quiet_removal()
        ));
    }
    Some(format!(
        "its package `{}` was installed beside the member: a removal of it would stop the member and delete its data. Remove it \
         without its scripts: `{}`",
        package.name,
        package.quiet_removal()
    ))
}

/// A package of the distribution that would change the member.
fn package(host: &Host, facts: &HostFacts) -> Option<Objection> {
    let was_taken_over = host.adopted.is_some() && facts.config.active.is_some();
    let package = facts
        .programs
        .packages
        .first()
        .filter(|_| !has_our_unit(facts) && facts.supervisor().uses_our_files() && !was_taken_over)?;
    let message = format!(
        "its package `{}` also manages etcd: an upgrade of it could restart the member, and its removal delete `{}` or the \
         user `{USER}`",
        package.name, host.paths.data
    );
    let hint = format!(
        "to keep that etcd, `etcd-ha adopt` writes an inventory for it; if nothing needs it and its data, run `{}` on the host, then \
         deploy again",
        package.removal()
    );
    Some(Objection::failed(Subject::Foreign, message).hint(hint))
}

/// Units, files, links and listeners that etcd-ha did not create, and that are in the way.
pub fn foreign(host: &Host, facts: &HostFacts) -> Vec<Objection> {
    // The links and the listeners belong to that member, too.
    if let Some(deployed) = find_spec_with_other_config(host, facts) {
        let message = format!("it has a member of cluster `{}` with other `paths`", deployed.cluster);
        let hint = format!(
            "if you mean that member, {}; a second cluster on the host needs its own `service` and ports",
            take_edits_back(&list_edited_paths(host, deployed))
        );
        return vec![Objection::failed(Subject::Foreign, message).hint(hint)];
    }
    let layout = HostLayout::of(host);
    let mut foreign = Vec::new();
    let hint = "etcd-ha touches nothing that it did not set up: stop and disable what is there before you move it aside, \
                or choose other `paths` and ports; `etcd-ha adopt` writes an inventory for an etcd that is to stay";
    let mut found = |subject, message| {
        foreign.push(Objection::failed(subject, message).hint(hint.to_owned()));
    };
    let unit_file = layout.unit_file();
    match facts.unit.fragment.as_str() {
        _ if !facts.unit.runs() || !facts.supervisor().starts_by_our_unit() => {}
        // Our unit file was deleted after the start. A deploy writes it again.
        "" if facts.running_generation().is_some() => {}
        "" => found(Subject::Foreign, "another etcd runs there, whose unit file is gone".to_owned()),
        fragment if fragment == unit_file => {}
        fragment => found(Subject::Foreign, format!("another etcd runs there, from `{fragment}`")),
    }
    let texts = [(&unit_file, &facts.service.unit_text), (&layout.environment_file(), &facts.config.environment)];
    for (path, text) in texts.into_iter().skip(usize::from(!facts.supervisor().starts_by_our_unit())) {
        if text.as_ref().is_some_and(|text| !is_ours(text)) {
            found(Subject::Foreign, format!("`{path}` is there and was not written by etcd-ha"));
        }
    }
    if has_our_unit(facts)
        && !facts.service.unit_text.as_ref().is_some_and(|text| layout.is_started_by(text))
        && facts.neighbours.never_started.is_none()
    {
        let config = &host.paths.config;
        let message = format!("`{unit_file}` belongs to a member with another `paths.config` than `{config}`");
        found(Subject::Foreign, message);
    }
    for path in &facts.path_problems.non_regular_files {
        found(Subject::Foreign, format!("`{path}` is not a file (is the unit masked?); if so, run `systemctl unmask`"));
    }
    let releases = format!("{}/releases/", host.paths.install);
    for binary in BINARIES {
        let path = format!("{}/{binary}", host.paths.bin);
        let ours = [Some(&host.paths.config), facts.neighbours.never_started.as_ref()];
        let ours = |target: &str| ours.iter().flatten().any(|folder| target.starts_with(&format!("{folder}/active/")));
        match facts.files.get(&path).map(|state| &state.kind) {
            None => {}
            // Layout 1 links to the release itself.
            Some(FileKind::Link { target }) if ours(target) || target.starts_with(&releases) => {}
            Some(_) => {
                let message = format!("`{path}` is there and does not belong to a release of etcd-ha");
                found(Subject::Foreign, message);
            }
        }
    }
    foreign.extend(taken_ports::objections(host, facts, hint));
    foreign
}
