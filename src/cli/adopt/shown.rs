//! What `adopt` has found, for people and for programs.

use diagnosis::explain::Explanation;
use etcd::version;
use model::desired::addresses::{advertised_url, peer_url};
use model::inventory::Host;
use query::adopt::{Adoption, Described, ListSource, Source};
use report::{Style, count, json, one_line, table_within};
use serde_json::json;

fn cluster_id(adoption: &Adoption) -> String {
    adoption.inventory.adopted().map(|adopted| adopted.cluster_id.to_string()).unwrap_or_default()
}

/// What was not read from a running member, one phrase each.
fn sources(adoption: &Adoption) -> Vec<String> {
    let of = |(host, member): (&Host, &Described)| {
        let how = match &member.source {
            Source::Process => return None,
            Source::Files => {
                "no process runs with the data on disk, so its unit, its files and its data folder were read".to_owned()
            }
            Source::Missing => "the host has nothing that would start it, so its entry follows the others".to_owned(),
            Source::Unreachable(why) => format!("its entry follows the others, and has `unread`: {why}"),
        };
        Some(format!("{}: {how}", host.name))
    };
    let list = match &adoption.list_source {
        ListSource::Data { member, folder } => {
            Some(format!("no member told the member list, so it is from {folder} on {member}"))
        }
        // A list from the options is among the risks.
        ListSource::Answer | ListSource::Options => None,
    };
    adoption.inventory.hosts.iter().zip(&adoption.members).filter_map(of).chain(list).collect()
}

pub(super) fn as_text(
    adoption: &Adoption,
    explanation: Option<&Explanation>,
    style: Style,
    columns: Option<usize>,
) -> String {
    let Adoption { inventory, members, read_only, risks, changes, .. } = adoption;
    let state = explanation.map(|it| format!("; {}", one_line(&it.summary))).unwrap_or_default();
    let mut text = format!("found cluster {} with {}{state}\n", cluster_id(adoption), count(members.len(), "member"));
    let head = ["MEMBER", "VERSION", "CLIENTS", "UNIT", "USER", "DATA"].map(str::to_owned).to_vec();
    let rows = inventory.hosts.iter().zip(members).map(|(host, member)| {
        let unit = if read_only.is_some() { "-".to_owned() } else { host.service.clone() };
        let version = member.version.as_ref().map_or("-".to_owned(), ToString::to_string);
        let user = if member.user.is_empty() { "-" } else { &member.user };
        vec![host.name.clone(), version, advertised_url(host), unit, user.to_owned(), host.paths.data.clone()]
    });
    text += &table_within(&std::iter::once(head).chain(rows).collect::<Vec<_>>(), columns);
    let read_only: Vec<String> = read_only.iter().cloned().collect();
    let scope = if inventory.has_pods() {
        "Adopted for backups, repairs and restores. kubeadm keeps settings, upgrades, nodes and certificates, since"
    } else {
        "Adopted for reading, backups and `maintain`, since"
    };
    for (heading, lines) in [
        ("Not read from a running member", &sources(adoption)),
        ("Unsafe", risks),
        ("A takeover would", changes),
        (scope, &read_only),
    ] {
        if !lines.is_empty() {
            text += &format!("\n{}\n", style.bold(heading));
            text.extend(lines.iter().map(|line| format!("  - {}\n", one_line(line))));
        }
    }
    text
}

/// The diagnosis of a broken cluster has the steps after the backup.
pub(super) fn next_steps(adoption: &Adoption, is_broken: bool) -> String {
    let (inventory, file) = (&adoption.inventory, adoption.inventory.shell_path());
    let mut text =
        format!("\nwrote {} and {}; no host was changed\n", inventory.path.display(), inventory.pki.dir.display());
    if let Some((host, path)) = &adoption.ca_key {
        text += &format!("not copied: the CA key {} on {host} (`--take-ca-key`)\n", one_line(path));
    }
    if adoption.lacks_ca_key && adoption.read_only.is_none() {
        text += "the CA key is needed for a new or reinstalled host, and for new clients; `adopt` with `--take-ca-key` can add it later\n";
    }
    if adoption.is_denied && inventory.auth.is_none() {
        text += &format!(
            "etcd's authentication is enabled: if you have root's password, add `auth: {{ password: {{ file: FILE }} }}` to {file}\n"
        );
    }
    if adoption.list_source == ListSource::Options && is_broken {
        // No database can be read, so there is nothing to back up.
        return text;
    }
    text += &format!("next:\n  etcd-ha backup -i {file}\n");
    if adoption.has_old_systemd {
        return format!("{text}{}\n", diagnosis::fitness::WAY_FROM_OLD_SYSTEMD);
    }
    if adoption.read_only.is_none() && !is_broken && !version::is_unknown(&inventory.version) {
        text += &if version::is_old(&inventory.version) {
            format!("  etcd-ha upgrade {} -i {file} --allow-outage\n", version::recommended())
        } else {
            let outage = if inventory.hosts.len() == 2 { " --allow-outage" } else { "" };
            format!("  etcd-ha deploy -i {file} --take-over{outage}\n")
        };
    }
    text
}

pub(super) fn as_json(adoption: &Adoption, explanation: Option<&Explanation>) -> String {
    let Adoption { inventory, read_only, risks, changes, .. } = adoption;
    let member = |(host, member): (&Host, &Described)| {
        let source = match member.source {
            Source::Process => "process",
            Source::Files => "files",
            Source::Missing => "missing",
            Source::Unreachable(_) => "unreachable",
        };
        json!({
            "name": host.name, "version": member.version.as_ref().map(ToString::to_string), "source": source, "endpoint": advertised_url(host), "peer_url": peer_url(host),
            "data": host.paths.data,
        })
    };
    json(&json!({
        "v": 1, "cluster": inventory.cluster, "cluster_id": cluster_id(adoption), "inventory": inventory.path, "pki": inventory.pki.dir,
        "members": inventory.hosts.iter().zip(&adoption.members).map(member).collect::<Vec<_>>(), "read_only": read_only, "managed_by": inventory.has_pods().then_some("kubeadm"), "unsafe": risks, "takeover": changes,
        "findings": explanation.map(|explanation| explanation.values().collect::<Vec<_>>()),
    }))
}
