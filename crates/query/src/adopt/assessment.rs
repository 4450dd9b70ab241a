//! What is unsafe about a cluster that was found, and what a takeover would change.

use super::differences::{Takeover, changes_addresses, describe_differences};
use super::member::Member;
use common::words::quoted;
use etcd::version;
use hosts::fleet::V2Keys;
use model::desired::served::is_on;
use model::host::HostFacts;
use model::inventory::{ClientCertificates, Host, Inventory, PeerScheme};
use semver::Version;
use std::collections::BTreeSet;
use std::sync::Arc;
use time::OffsetDateTime;

/// The number of days before its end from which a certificate counts as unsafe.
const EXPIRES_WITHIN: i64 = 90;

/// Groups values under their keys, in the order of their first appearance and without repetitions.
pub(super) fn grouped(pairs: impl Iterator<Item = (String, String)>) -> Vec<(String, Vec<String>)> {
    let mut groups: Vec<(String, Vec<String>)> = Vec::new();
    for (key, value) in pairs {
        match groups.iter_mut().find(|(other, _)| *other == key) {
            Some((_, values)) if values.contains(&value) => {}
            Some((_, values)) => values.push(value),
            None => groups.push((key, vec![value])),
        }
    }
    groups
}

/// One phrase for each risk, with the members that have it unless all do. `has_auth` says whether etcd's authentication is on,
/// if that is known.
pub fn risks(
    members: &[Member],
    runs: &Version,
    v2_keys: Option<&V2Keys>,
    has_auth: Option<bool>,
    now: OffsetDateTime,
) -> Vec<String> {
    let members: Vec<&Member> = members.iter().filter(|member| member.source.is_read()).collect();
    let each = members.iter().flat_map(|member| {
        risks_of(member, runs, has_auth, now).into_iter().map(|risk| (risk, member.name().to_owned()))
    });
    let phrase = |(risk, names): (String, Vec<String>)| {
        if names.len() == members.len() { risk } else { format!("{}: {risk}", names.join(", ")) }
    };
    let mut risks: Vec<String> = grouped(each).into_iter().map(phrase).collect();
    risks.extend(describe_floating_ssh_addresses(&members));
    risks.extend(v2_keys.map(|keys| format!("{keys}: no backup has them, and etcd 3.6 drops them")));
    let defects: Vec<&str> = version::defects(runs).map(|defect| defect.effect).collect();
    match (version::series(runs), version::supported(runs)) {
        (None, _) if version::is_unknown(runs) => risks.extend(version::unknown_warning(runs)),
        (None, _) => risks.push(format!("etcd {runs} has had no fixes for years")),
        (Some(_), Err(finding)) => risks.push(format!("{}: {}", finding.message, finding.help.unwrap_or_default())),
        (Some(series), Ok(())) => {
            risks.extend(series.end_of_life.as_ref().map(|month| format!("etcd {runs} gets no fixes since {month}")));
            let more = if defects.len() > 1 {
                format!(", and {} more that `etcd-ha upgrade` lists", defects.len() - 1)
            } else {
                String::new()
            };
            risks.extend(defects.first().map(|first| format!("etcd {runs} has a known defect: {first}{more}")));
        }
    }
    risks
}

/// Warns of a node of Kubernetes that was reached at another address than its own, unlike other nodes. kube-vip drops its
/// address when the API server stops.
fn describe_floating_ssh_addresses(members: &[&Member]) -> Vec<String> {
    let has_own_address = |member: &Member| member.ssh == member.client().0;
    if !members.iter().any(|member| has_own_address(member)) {
        return Vec::new();
    }
    let mut risks = Vec::new();
    for member in members.iter().filter(|member| member.is_pod_of_kubeadm() && !has_own_address(member)) {
        risks.push(format!(
            "{}: its `ssh.address` is {}; if that address moves between the nodes, as that of kube-vip does, delete that key",
            member.name(),
            quoted(&member.ssh)
        ));
    }
    risks
}

fn risks_of(member: &Member, runs: &Version, has_auth: Option<bool>, now: OffsetDateTime) -> Vec<String> {
    let has_users = has_auth == Some(true);
    let caveat = if has_auth.is_none() { ", unless etcd's authentication is on" } else { "" };
    let (tls, options) = (member.tls(None), &member.options);
    let is_open = tls.serves_https() && tls.client_certificates == ClientCertificates::Ignore;
    let is_private = member.is_private("listen-client-urls");
    let risks = [
        (
            tls.serves_http() && !has_users && !is_private,
            &*format!("clients need no TLS: anyone who can reach the port can read and write all keys{caveat}"),
        ),
        (
            tls.serves_http() && has_users && !is_private,
            "clients need no TLS, so passwords and data can be read on the network",
        ),
        (
            is_open && !has_users,
            &*format!("clients need no certificate: anyone who can reach the port can read and write all keys{caveat}"),
        ),
        (
            (member.has_local_plaintext() || (is_private && tls.serves_http())) && !has_users,
            &*format!("every user of a host can read and write all keys at http://127.0.0.1{caveat}"),
        ),
        (
            tls.peers == PeerScheme::Http && !member.is_private("listen-peer-urls"),
            "peers use no TLS: anyone who can reach their port can change the data",
        ),
        (
            tls.peers == PeerScheme::Https && version::is_old(runs) && !is_on(options, "peer-client-cert-auth"),
            "peers need no certificate: anyone who can reach their port can change the data",
        ),
        (tls.peers == PeerScheme::Auto, "peers do not verify each other (`peer-auto-tls`)"),
        (is_on(options, "force-new-cluster"), "`force-new-cluster` is set: its next start removes all other members"),
        (is_on(options, "unsafe-no-fsync"), "`unsafe-no-fsync` is set: a power cut loses acknowledged writes"),
        (
            member.listed.as_ref().is_some_and(|listed| listed.learner),
            "the member is a learner; a deploy gives it a vote",
        ),
        (
            member.process.started.file_is_newer,
            "its configuration file was changed after its start: the inventory has the file's options, and some may not be in effect",
        ),
        (
            member.process.program.ends_with(" (deleted)"),
            "its program was replaced: its next start may run another version",
        ),
    ];
    let mut risks: Vec<String> =
        risks.into_iter().filter(|(applies, _)| *applies).map(|(_, risk)| risk.to_owned()).collect();
    for file in member.process.files.values() {
        let Some(details) = pki::details(&file.certificates, now).filter(|details| details.days_left < EXPIRES_WITHIN)
        else {
            continue;
        };
        let expires = if details.not_after <= now { "expired" } else { "expires" };
        let effect = if details.not_after <= now { ": a member that restarts stays outside" } else { "" };
        risks.push(format!("{} {expires} on {}{effect}", quoted(&file.path), details.not_after.date()));
    }
    risks
}

/// One phrase for each change of a takeover. `read` has the members that were read, with their hosts.
pub fn changes(read: &[(&Member, &Host, Arc<HostFacts>)], inventory: &Inventory, runs: &Version) -> Vec<String> {
    let (members, facts) = (|| read.iter().map(|(member, ..)| *member), || read.iter().map(|(.., facts)| facts));
    let others: Vec<String> = members()
        .filter_map(|member| Some((member.name(), member.process.started.version.as_ref()?)))
        .filter(|(_, own)| (own.minor, own.patch) != (runs.minor, runs.patch))
        .map(|(name, own)| format!("{own} on {name}"))
        .collect();
    let takeovers: Vec<Takeover<'_>> = read
        .iter()
        .map(|(member, host, facts)| Takeover { member, host, facts, version: &inventory.version })
        .collect();
    let mut changes = vec![match runs.minor {
        ..3 => "stop all members, and move the data into a later version by a snapshot".to_owned(),
        _ if *runs != inventory.version => {
            format!("restart each member once, with etcd {} instead of {runs}", inventory.version)
        }
        _ if !others.is_empty() => {
            format!("restart each member once, with the cluster's etcd {runs} instead of {}", others.join(", "))
        }
        _ if changes_addresses(&takeovers) => {
            "restart each member once, with the same version and data, and the other addresses below".to_owned()
        }
        _ => "restart each member once, with the same version, data and addresses".to_owned(),
    }];
    changes.push(
        "run each member as the user `etcd` in a sandbox; the old unit and its drop-ins are kept for a rollback"
            .to_owned(),
    );
    if inventory.hosts.iter().any(|host| host.tls.files.is_some()) {
        changes.push(
            "use copies of the certificates: after you have renewed them in their place, deploy again".to_owned(),
        );
    }
    let dependents: std::collections::BTreeSet<&String> = facts().flat_map(|facts| &facts.unit.dependents).collect();
    changes.extend(dependents.into_iter().map(|unit| {
        format!("restart `{unit}` with its member, since it depends on etcd's unit; `Wants=` there avoids that")
    }));
    let packages = facts().flat_map(|facts| &facts.programs.packages).filter(|package| package.is_deb);
    changes.extend(
        packages
            .take(1)
            .map(|package| format!("hold the package `{}`, so that apt leaves the member alone", package.name)),
    );
    let closed: BTreeSet<&String> = facts().flat_map(|facts| &facts.path_problems.closed_parents).collect();
    changes.extend(
        closed.into_iter().map(|folder| {
            format!("let others pass {}, but not list it, so that `etcd` reaches its data", quoted(folder))
        }),
    );
    changes.extend(describe_differences(&takeovers));
    let is_etcds = |path: &&String| ["/member", "/lost+found", "/fixtures"].iter().any(|end| path.ends_with(end));
    let other = members().flat_map(|member| &member.process.in_data).find(|path| !is_etcds(path));
    changes.extend(other.map(|path| format!("let only `etcd` enter the data folder, which also has {}", quoted(path))));
    changes
}
