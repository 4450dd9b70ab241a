//! The findings for known log messages, with the commands that fix the cause on the given host.

use super::disk::{make_room, usage};
use super::rejoin::{replace, replace_lost};
use super::view::{ClusterView, HostView};
use crate::cluster::bootstrap::Found;
use crate::cluster::bootstrap::strays::forced_out;
use crate::diagnosis::command::Command;
use crate::diagnosis::finding::{Finding, Remedy};
use crate::diagnosis::starts_as_desired;
use crate::fleet::Why;
use crate::host::{Holder, USER};
use crate::inventory::Host;
use crate::report::whole_seconds;

/// The log signatures of wrong certificates.
const CERTIFICATE: [&str; 11] = [
    "certificate-cut",
    "expired",
    "gateway",
    "no-client-usage",
    "not-a-pair",
    "other-ca",
    "told-bad",
    "told-expired",
    "told-other-ca",
    "wrong-dns-name",
    "wrong-name",
];

/// Whether the member has to join the cluster as a new one after this message.
pub(super) fn needs_new_member(why: &Why) -> bool {
    why.told.signature.needs_new_member
}

/// Whether the message is about a wrong certificate.
pub(super) fn is_certificate(why: &Why) -> bool {
    CERTIFICATE.contains(&why.told.signature.name)
}

/// The finding for the cause that a log message names.
pub(super) fn finding(view: &ClusterView, host: &Host, found: &HostView, why: &Why) -> Finding {
    let signature = why.told.signature;
    let message = why.told.summary.trim_end_matches('.');
    let (cause, next) = remedy(view, host, found, why);
    // The finding names the member.
    Finding::fault(signature.name, cause.unwrap_or_else(|| signature.cause.replace("a member's", "its")))
        .on(host)
        .because([format!("{} logged {} ago: {message}", why.said_by, whole_seconds(why.age))])
        .because(evidence(host, found, signature.name))
        .next(next)
}

/// What the host itself shows about the cause that a signature names.
fn evidence(host: &Host, found: &HostView, signature: &str) -> Option<String> {
    match signature {
        "disk-full" => usage(host, found),
        "port-taken" => {
            let Holder { port, pid, name } = other_program(found)?;
            Some(format!("`{name}`, process {pid}, listens on port {port} of {}", host.name))
        }
        "expired" | "told-expired" => {
            found.facts.clock_skew.map(|skew| format!("its clock differs from this machine's by {:.0} s", skew.abs()))
        }
        _ => None,
    }
}

/// The program that uses one of the member's ports.
fn other_program(found: &HostView) -> Option<&Holder> {
    found.close_up.holders.iter().find(|holder| holder.pid != found.facts.unit.main_pid)
}

/// The steps that fix the cause, and a more specific description than the signature's, if there is one.
fn remedy(view: &ClusterView, host: &Host, found: &HostView, why: &Why) -> (Option<String>, Vec<Remedy>) {
    let signature = why.told.signature;
    let data = &host.paths.data;
    let new_files = |advice: &str| view.remedy_or_deploy(host, advice);
    match signature.name {
        "port-taken" => {
            let mut next =
                vec![Remedy::text("stop that program or its unit, or choose other ports; etcd then starts by itself")];
            let holder = other_program(found);
            next.extend(holder.map(|holder| view.exec(host, &format!("cat /proc/{}/cgroup", holder.pid))));
            (holder.map(|holder| format!("another program listens on its port {}", holder.port)), next)
        }
        "other-count" if found.close_up.data_empty == Some(false) => (None, replace_lost(view, host)),
        "bootstrapped" | "data-lost" | "other-count" => {
            let cause = format!("the member has lost its data: {data} is empty, or older than the data of the others");
            (Some(cause), replace_lost(view, host))
        }
        "removed" => {
            let cause = "the member was removed from the cluster, but still has its old data";
            let rejoin = || {
                [
                    vec![Remedy::text("remove the host from the inventory if it is no longer wanted")],
                    replace(view, host),
                ]
            };
            let found: Vec<_> =
                view.hosts().filter_map(|(host, found)| Some(Found::on(host, &found.as_ref().ok()?.facts))).collect();
            let forced = forced_out(&found, &view.health);
            (Some(cause.to_owned()), forced.map_or_else(|| rejoin().concat(), |advice| vec![Remedy::text(advice)]))
        }
        "other-cluster" => {
            let advice =
                "leave every data dir as it is, and check the addresses in the inventory. This compares the hosts:";
            (
                Some(format!("its data in {data} belongs to another cluster than that of its peers")),
                vec![Remedy::text(advice), view.line("plan", "")],
            )
        }
        "broken-db" | "broken-wal" | "db-missing" => (None, replace(view, host)),
        "wrong-name" | "wrong-dns-name" => {
            let from = why.from.as_deref().unwrap_or(&host.address);
            let cause = format!("its certificate does not name {from}, so the other members refuse it");
            let advice = if from == host.address {
                "deploy a certificate with that address:".to_owned()
            } else {
                format!("if {} connects from {from} on purpose, add that to its `extra_names`, then:", host.name)
            };
            (Some(cause), vec![view.deploy(&advice)])
        }
        "expired" | "told-expired" => {
            let cause = "its certificate has expired or is not valid yet, so the other members refuse it";
            (
                Some(cause.to_owned()),
                [vec![Remedy::text("correct the clock if it is wrong")], new_files("deploy a new certificate:")]
                    .concat(),
            )
        }
        _ if is_certificate(why) => (None, new_files(signature.next)),
        "disk-full" => (None, make_room(view, host, found)),
        "no-permission" => {
            let path = why.told.summary.split("open ").nth(1).and_then(|rest| rest.split(": permission denied").next());
            (path.map(|path| format!("etcd's user, `{USER}`, may not open {path}")), new_files(signature.next))
        }
        "peer-refuses" | "peer-silent" | "no-answer-of-others" | "no-quorum" | "start-timeout" => {
            (None, vec![Remedy::text(signature.next), view.line("check", "")])
        }
        "downgrade" | "downgraded" | "older-version" => {
            let version = &view.inventory.version;
            let advice =
                format!("set `etcd.version` (now {version}) to at least the version that the others run, then:");
            (None, vec![Remedy::text(advice), view.deploy("")])
        }
        "bad-unit" | "no-user" | "unknown-flag"
            if !found.facts.unit.drop_ins.is_empty() && !found.facts.installation().is_foreign() =>
        {
            let advice = format!("remove the drop-ins that change the unit ({}), then:", found.facts.unit.drop_ins);
            (None, vec![Remedy::text(advice), view.exec(host, "systemctl daemon-reload"), view.deploy("")])
        }
        _ => (None, general(view, host, found, &signature.next.replace("`etcd-ha deploy`", "deploy"))),
    }
}

/// The signature's own next step, and a deploy or rollback if that can help.
fn general(view: &ClusterView, host: &Host, found: &HostView, next: &str) -> Vec<Remedy> {
    if found.facts.installation().is_foreign() {
        // The inventory does not describe the files of such a member.
        let is_of_ours = next.contains("deploy") || next.contains("inventory");
        let next = if is_of_ours { "correct that in the member's own files, or:" } else { next };
        return [vec![Remedy::text(next)], view.remedy_or_repair(host)].concat();
    }
    if !starts_as_desired(&view.inventory, host, &found.facts) {
        let remedy = view.remedy_or_deploy(host, "deploy also reverts changes that were made on the host:");
        return [vec![Remedy::text(next)], remedy].concat();
    }
    let mut steps = vec![Remedy::text(format!(
        "{next}; the member was started as the inventory says, so deploy changes nothing until the inventory or the host \
         changes"
    ))];
    if found.facts.previous.is_some() {
        steps.push(Remedy::run("this restores the files from before the last change:", Command::Rollback));
    }
    steps
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::path::Path;

    /// The other signatures that this module and its siblings name.
    const OTHERS: [&str; 16] = [
        "bad-unit",
        "disk-full",
        "downgrade",
        "downgraded",
        "no-answer-of-others",
        "no-permission",
        "no-quorum",
        "no-user",
        "not-mounted",
        "older-version",
        "peer-refuses",
        "peer-silent",
        "port-taken",
        "slow",
        "start-timeout",
        "unknown-flag",
    ];

    /// Every signature has a recorded example with its name.
    #[test]
    fn signatures_exist() {
        let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("crates/etcd/src/signature/recorded");
        let files = std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap());
        let recorded: Vec<String> = files.map(|file| file.split(['@', '.']).next().unwrap().to_owned()).collect();
        for name in CERTIFICATE.iter().chain(&OTHERS) {
            assert!(recorded.iter().any(|recorded| recorded == name), "{name}");
        }
    }
}
