//! Members that others have set up, and that an inventory has adopted.

use super::bootstrap::wal_head;
use crate::host::{FOUND, HostFacts, HostLayout, Process, Started, UnitState, digest_of, is_ours};
use crate::inventory::Host;
use etcd::options::{Options, environment_name, started};

/// The options of a process, with etcd's defaults for its name and its URLs, and those that something else overrides.
///
/// # Errors
/// Its configuration file cannot be read.
pub fn options_of(process: &Started) -> Result<(Options, Vec<String>), String> {
    let mut read = started(&process.arguments, &process.variables, process.file.as_deref())?;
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
    read.options.retain(|name, value| !name.contains("password") && !(name.clone() + value).contains(char::is_control));
    Ok((read.options, read.overridden))
}

/// Describes an adopted member like one of ours, if its data has the inventory's cluster ID. Any other etcd stays foreign.
#[must_use]
pub fn recognized(host: &Host, mut facts: HostFacts) -> HostFacts {
    let cluster = wal_head(&facts).map(|wal| wal.cluster);
    let Some(adopted) = host.adopted.filter(|adopted| Some(adopted.cluster_id) == cluster) else {
        return HostFacts { started: None, ..facts };
    };
    let has_unit = facts.unit.load == "loaded" && !facts.unit_text.as_deref().is_some_and(is_ours);
    // After `destroy`, a package's unit is there again, and nothing is left to return to.
    let is_destroyed = facts.active.is_some() && !facts.generations.contains_key(FOUND) && facts.started.is_none();
    facts.has_foreign_unit = adopted.read_only || (has_unit && !is_destroyed);
    for name in ["ca", "server", "peer"] {
        if let Some(source) =
            facts.sources_of_certificates.get(&format!("{name}.pem")).filter(|_| facts.has_foreign_unit)
        {
            facts.certificates.insert(name.to_owned(), source.certificates.clone());
        }
    }
    let Some(process) = &facts.started else { return facts };
    if adopted.read_only && !facts.unit.runs() {
        let (load, active, sub) = ("loaded".into(), "active".into(), "running".into());
        facts.unit = UnitState { load, active, sub, main_pid: process.pid, ..UnitState::default() };
        facts.other_etcd = None;
    }
    if facts.unit.runs() {
        let mut options = options_of(process).unwrap_or_default().0;
        // The process may have other paths for the same folders.
        options.insert("data-dir".to_owned(), host.paths.data.clone());
        options.entry("wal-dir".to_owned()).and_modify(|path| *path = HostLayout::of(host).wal);
        let variables = options.iter().map(|(name, value)| format!("{}={value}", environment_name(name))).collect();
        facts.process = Some(Process { generation: Some(digest_of(FOUND).to_owned()), variables });
    }
    facts
}
