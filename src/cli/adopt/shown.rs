//! What `adopt` has found, for people and for programs.

use etcd::version;
use etcd_ha::desired::config::{advertised_url, peer_url};
use etcd_ha::inventory::Host;
use etcd_ha::report::{Style, count, json, one_line, table};
use etcd_ha::tools::adopt::Adoption;
use serde_json::json;

fn cluster_id(adoption: &Adoption) -> String {
    adoption.inventory.adopted().map(|adopted| adopted.cluster_id.to_string()).unwrap_or_default()
}

fn version_on(adoption: &Adoption, host: &Host) -> Option<String> {
    Some(adoption.health.member(&host.name)?.probe.report.as_ref().ok()?.status.version.clone())
}

pub(super) fn as_text(adoption: &Adoption, style: Style) -> String {
    let Adoption { inventory, health, users, read_only, risks, changes, .. } = adoption;
    let members = count(inventory.hosts.len(), "member");
    let mut text = format!("found cluster {} with {members}; {}\n", cluster_id(adoption), one_line(&health.summary()));
    let head = ["MEMBER", "VERSION", "CLIENTS", "UNIT", "USER", "DATA"].map(str::to_owned).to_vec();
    let rows = inventory.hosts.iter().zip(users).map(|(host, user)| {
        let unit = if read_only.is_some() { "-".to_owned() } else { host.service.clone() };
        let version = version_on(adoption, host).unwrap_or_default();
        vec![host.name.clone(), version, advertised_url(host), unit, user.clone(), host.paths.data.clone()]
    });
    text += &table(&std::iter::once(head).chain(rows).collect::<Vec<_>>());
    let read_only: Vec<String> = read_only.iter().cloned().collect();
    for (heading, lines) in [
        ("Unsafe", risks),
        ("A takeover would", changes),
        ("Adopted for reading, backups and `maintain`, since", &read_only),
    ] {
        if !lines.is_empty() {
            text += &format!("\n{}\n", style.bold(heading));
            text.extend(lines.iter().map(|line| format!("  - {}\n", one_line(line))));
        }
    }
    text
}

pub(super) fn next_steps(adoption: &Adoption) -> String {
    let (inventory, file) = (&adoption.inventory, adoption.inventory.shell_path());
    let mut text =
        format!("\nwrote {} and {}; no host was changed\n", inventory.path.display(), inventory.pki.dir.display());
    if let Some((host, path)) = &adoption.ca_key {
        text += &format!("not copied: the CA key {} on {host} (`--take-ca-key`)\n", one_line(path));
    }
    text += &format!("next: etcd-ha backup -i {file}\n");
    if adoption.read_only.is_none() {
        text += &if version::is_old(&inventory.version) {
            format!("      etcd-ha upgrade {} -i {file} --allow-outage\n", version::recommended())
        } else {
            format!("      etcd-ha deploy -i {file} --take-over\n")
        };
    }
    text
}

pub(super) fn as_json(adoption: &Adoption) -> String {
    let Adoption { inventory, read_only, risks, changes, .. } = adoption;
    let member = |host: &Host| {
        json!({
            "name": host.name, "version": version_on(adoption, host), "endpoint": advertised_url(host), "peer_url": peer_url(host),
            "data": host.paths.data,
        })
    };
    json(&json!({
        "v": 1, "cluster": inventory.cluster, "cluster_id": cluster_id(adoption), "inventory": inventory.path, "pki": inventory.pki.dir,
        "members": inventory.hosts.iter().map(member).collect::<Vec<_>>(), "read_only": read_only, "unsafe": risks, "takeover": changes,
    }))
}
