//! Members that others have set up, and that an inventory has adopted.

use crate::cluster::bootstrap::wal_head;
use crate::desired::addresses::{has_place_of, peer_url};
use crate::desired::config::{CLUSTER, found_environment, value_of};
use crate::host::{
    FOUND, HostFacts, HostLayout, OtherUnit, Process, Started, Supervisor, UnitState, digest_of, is_ours,
};
use crate::inventory::{Adopted, Host};
use etcd::options::{environment_name, match_effect_of_file, started};
use std::collections::{BTreeMap, BTreeSet};

/// Whether the inventory only guesses the options and the files of the host's member.
pub fn is_guessed(host: &Host, facts: &HostFacts) -> bool {
    host.adopted.is_some_and(|adopted| adopted.unread) && facts.has_wal() && !facts.supervisor().uses_our_files()
}

/// The options of a process, with etcd's defaults for its name and its URLs.
///
/// # Errors
/// Its configuration file cannot be read.
pub fn options_of(process: &Started) -> Result<etcd::options::Started, String> {
    let mut read = started(&process.arguments, &process.variables, process.file.as_deref())?;
    if process.file.is_some()
        && let Some(version) = &process.version
    {
        match_effect_of_file(&mut read, version);
    }
    // Before 3.4, one option did the work of two.
    for side in ["", "peer-"] {
        if let Some(ca) = read.options.remove(&format!("{side}ca-file")) {
            read.options.entry(format!("{side}trusted-ca-file")).or_insert(ca);
            read.options.insert(format!("{side}client-cert-auth"), "true".to_owned());
        }
    }
    let defaults = [
        ("name", "default"),
        ("listen-client-urls", "http://localhost:2379"),
        ("listen-peer-urls", "http://localhost:2380"),
    ];
    for (name, value) in defaults {
        read.options.entry(name.to_owned()).or_insert_with(|| value.to_owned());
    }
    for (name, value) in read.options.clone() {
        if name.contains("password") {
            read.leave_out(&name, "an inventory has no passwords");
        } else if name.contains(char::is_control) || value.contains(char::is_control) {
            read.leave_out(&name, "it has a line break or another control character");
        }
    }
    Ok(read)
}

/// Whether `url` has the host's peer port, and an address in whose place the host has the inventory's now.
fn is_peer_url_at_lost_address(url: &str, host: &Host, facts: &HostFacts) -> bool {
    let Ok(url) = url.parse::<etcd::api::MemberUrl>() else { return false };
    let lacks_old_address = url.host().parse().is_ok_and(|address| facts.lacks_address(address));
    let has_new_address =
        host.peer_address().parse().is_ok_and(|address: std::net::IpAddr| facts.network.addresses.contains(&address));
    url.port() == host.peer_port && lacks_old_address && has_new_address
}

/// Whether the host has the inventory's member. Its data shows that or, if that is lost or wrong, its files or its options.
fn is_member(host: &Host, adopted: Adopted, cluster: &str, facts: &HostFacts) -> bool {
    let has_place = || {
        let options = options_of(facts.service.started.as_ref()?).ok()?.options;
        let urls = match options.get("initial-advertise-peer-urls") {
            Some(urls) => urls,
            None if wal_head(facts).is_none() => options.get("listen-peer-urls")?,
            None => return None,
        };
        let urls: Vec<String> = urls.split(',').map(str::to_owned).collect();
        let has_new_address = urls.iter().any(|url| is_peer_url_at_lost_address(url, host, facts));
        Some((has_place_of(&urls, &peer_url(host)) || has_new_address) && options.get("name") == Some(&host.name))
    };
    let is_recorded = facts.config.environment.as_deref().is_some_and(|text| value_of(text, CLUSTER) == Some(cluster));
    // A restore by hand gives a pod another ID, and the pod may be down.
    let is_pod_of_host = facts.service.pod.is_some();
    is_pod_of_host
        || wal_head(facts).map_or(adopted.read_only, |wal| wal.cluster == adopted.cluster_id)
        || is_recorded
        || has_place() == Some(true)
}

/// The options of the member, as variables.
fn variables(host: &Host, started: &Started) -> BTreeSet<String> {
    let mut options = options_of(started).unwrap_or_default().options;
    // The process may have other paths for the same folders.
    options.insert("data-dir".to_owned(), host.paths.data.clone());
    options.entry("wal-dir".to_owned()).and_modify(|path| *path = HostLayout::of(host).wal);
    // The member list may have got another one since the first start.
    options.remove("initial-advertise-peer-urls");
    options.iter().map(|(name, value)| format!("{}={value}", environment_name(name))).collect()
}

fn find_supervisor(host: &Host, facts: &HostFacts) -> Supervisor {
    if host.supervisor().stays_with_other_tool() {
        return host.supervisor();
    }
    let is_our_unit = facts.service.unit_text.as_deref().is_some_and(is_ours);
    let has_other_unit = facts.unit.is_loaded() && !is_our_unit;
    let awaits_takeover = match facts.config.active.as_deref() {
        None => !is_our_unit,
        Some(FOUND) => has_other_unit,
        // After `destroy`, a package's unit is there again, and nothing is left to return to.
        Some(_) if facts.generation().is_none_or(|active| active.sha256("etcd.service").is_none()) => {
            has_other_unit && facts.unit.runs()
        }
        Some(_) if has_other_unit || facts.service.replaces.is_some() => {
            return Supervisor::OtherUnit(OtherUnit::InPlaceOfOurs);
        }
        Some(_) => false,
    };
    if awaits_takeover { Supervisor::OtherUnit(OtherUnit::Adopted) } else { Supervisor::OwnUnit }
}

/// Whether a member that etcd-ha has set up for `cluster` still has its files, and something else has replaced its unit.
fn has_unit_in_place_of_ours(host: &Host, cluster: &str, facts: &HostFacts) -> bool {
    let has_our_files = facts.generation().is_some_and(|active| active.sha256("etcd.service").is_some());
    let has_other_unit =
        facts.unit.is_loaded() && facts.service.unit_text.as_deref().is_some_and(|text| !is_ours(text));
    let is_of_cluster = crate::cluster::bootstrap::Found::on(host, facts).cluster_name() == Some(cluster);
    has_our_files && has_other_unit && is_of_cluster && !facts.is_retired()
}

/// Describes an adopted member of the cluster with this name like one of ours. Any other etcd stays foreign.
#[must_use]
pub fn recognized(host: &Host, cluster: &str, mut facts: HostFacts) -> HostFacts {
    if !host.supervisor().uses_systemd() {
        super::pods::complete_facts_of_pod(&mut facts);
    }
    let Some(adopted) =
        host.adopted.filter(|adopted| !host.supervisor().uses_systemd() || is_member(host, *adopted, cluster, &facts))
    else {
        facts.service.started = None;
        if host.adopted.is_none() && has_unit_in_place_of_ours(host, cluster, &facts) {
            facts.service.supervisor = Supervisor::OtherUnit(OtherUnit::InPlaceOfOurs);
        }
        return facts;
    };
    facts.service.supervisor = find_supervisor(host, &facts);
    let variables = facts.service.started.as_ref().map(|started| variables(host, started));
    if !facts.supervisor().uses_our_files() {
        for name in ["ca", "peer-ca", "server", "peer"] {
            let source = facts.tls.sources.get(&format!("{name}.pem"));
            facts.tls.certificates.extend(source.map(|source| (name.to_owned(), source.certificates.clone())));
        }
        let cluster_id = super::pods::find_expected_cluster_id(adopted, &facts);
        let entry = Host { adopted: Some(Adopted { cluster_id, ..adopted }), ..host.clone() };
        facts
            .config
            .environment
            .get_or_insert_with(|| found_environment(&entry, &variables.clone().unwrap_or_default(), cluster));
    }
    let pid = facts.service.started.as_ref().map_or(0, |started| started.pid);
    if adopted.read_only && pid != 0 && !facts.unit.runs() {
        let (load, active, sub) = ("loaded".into(), "active".into(), "running".into());
        facts.unit = UnitState { load, active, sub, main_pid: pid, ..UnitState::default() };
        facts.neighbours.process = None;
    }
    if let Some(variables) = variables.filter(|_| facts.unit.runs()) {
        facts.process = Some(Process { generation: Some(digest_of(FOUND).to_owned()), variables });
    }
    facts
}

/// The certificates in the host's own files, by their paths.
pub fn leaves<'a>(host: &'a Host, facts: &'a HostFacts) -> BTreeMap<&'a str, &'a str> {
    let files = host.tls.files.iter().flat_map(|files| [("server.pem", &files.cert), ("peer.pem", &files.peer_cert)]);
    let text = |name: &str| Some(facts.tls.sources.get(name)?.certificates.as_str());
    files.filter_map(|(name, path)| Some((path.as_str(), text(name)?))).collect()
}
