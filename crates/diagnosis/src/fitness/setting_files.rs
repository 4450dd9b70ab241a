//! Whether a member could use the files that its settings name. etcd would only crash, with a message that names no file.

use super::objection::{Objection, Subject, Weight};
use model::desired::config::values;
use model::host::{HostFacts, HostLayout, SettingFile, USER};
use model::inventory::{Hardening, Host};
use std::path::Path;

/// The files that etcd-ha puts into `ssl`.
const OURS: [&str; 7] =
    ["ca.pem", "peer-ca.pem", "server.pem", "server-key.pem", "peer.pem", "peer-key.pem", "crl.der"];
/// The folders that the sandbox hides.
const HIDDEN: [&str; 5] = ["/home", "/root", "/run/user", "/tmp", "/var/tmp"];
/// Parts of the names of systemd's settings that change which files a service can use.
const OF_ACCESS: [&str; 7] = ["Paths", "Directory", "Credential", "Protect", "PrivateTmp", "Groups", "Capabilities"];

/// Those for all services, which some distributions have, do not count.
fn has_own_drop_ins(host: &Host, facts: &HostFacts) -> bool {
    facts.unit.drop_ins.contains(&format!("/{}.d/", HostLayout::of(host).unit))
}

/// Why the member cannot use the file.
fn problem(file: &SettingFile, host: &Host, facts: &HostFacts) -> Option<String> {
    let (path, paths) = (Path::new(&file.path), &host.paths);
    if ["ssl", "active", "generations"].iter().any(|folder| path.starts_with(Path::new(&paths.config).join(folder))) {
        let is_ours = OURS.iter().any(|name| path.ends_with(name));
        return (!is_ours).then(|| "is in a folder that each deploy replaces".to_owned());
    }
    let is_in_data = [&paths.data].into_iter().chain(&paths.wal).any(|folder| path.starts_with(folder));
    if file.is_written && (is_in_data || HostLayout::of(host).logs.contains(&file.path)) {
        return None;
    }
    // What the user's own lines provide is not known.
    let mut keys = host.unit.iter().filter_map(|line| line.split('=').next());
    if keys.any(|key| OF_ACCESS.iter().any(|part| key.contains(part))) {
        return None;
    }
    let is_sandboxed = host.hardening == Hardening::Full && !has_own_drop_ins(host, facts);
    let has_own_folder_in = |hidden: &&str| {
        [&paths.data, &paths.config, &paths.bin, &paths.install].iter().any(|own| own.starts_with(hidden))
    };
    let is_hidden = HIDDEN.iter().any(|hidden| path.starts_with(hidden)) && !HIDDEN.iter().any(has_own_folder_in);
    let is_temporary = path.starts_with("/tmp") || path.starts_with("/var/tmp");
    if path.is_relative() {
        Some("is no absolute path".to_owned())
    } else if file.is_written && is_sandboxed && !is_temporary {
        Some("is read-only in etcd's sandbox".to_owned())
    } else if facts.path_problems.missing_files.contains(&file.path) {
        Some(if file.is_written { "is in a folder that does not exist" } else { "does not exist" }.to_owned())
    } else if !file.is_written && is_sandboxed && is_hidden {
        Some("is hidden in etcd's sandbox".to_owned())
    } else {
        facts.path_problems.closed_files.contains(&file.path).then(|| format!("is closed to the user `{USER}`"))
    }
}

/// A file that a member runs with already is only a warning, since a refusal would prevent every other change.
pub fn objections(host: &Host, facts: &HostFacts) -> Vec<Objection> {
    let mut objections = Vec::new();
    // A takeover has its own checks of the old installation's files.
    if !facts.supervisor().uses_our_files() {
        return objections;
    }
    let config = &host.paths.config;
    for file in HostLayout::of(host).setting_files {
        let Some(problem) = problem(&file, host, facts) else { continue };
        let message = format!("`{}` in the setting `{}` {problem}", file.path, file.option);
        let hint = if file.is_written {
            "name a file in a folder of its own below /var/log, such as /var/log/etcd/etcd.log; the unit creates that folder".to_owned()
        } else {
            format!(
                "put the file on each host, into a folder such as {config}/files, and let the user `{USER}` read it"
            )
        };
        let active = values(facts.config.environment.as_deref().unwrap_or_default());
        let is_in_use = facts.unit.ready() && active.get(file.option).is_some_and(|value| value.contains(&file.path));
        // A drop-in may provide the file.
        let objection = if is_in_use || has_own_drop_ins(host, facts) { Objection::warning } else { Objection::failed };
        objections.push(objection(Subject::Files, message).hint(hint));
    }
    let in_ssl = facts
        .generation()
        .into_iter()
        .flat_map(|active| active.files.keys())
        .filter_map(|name| name.strip_prefix("ssl/"));
    for name in in_ssl.filter(|name| !OURS.contains(name)) {
        let message = format!(
            "the next change drops `{config}/ssl/{name}`, which etcd-ha did not put there: move it to another folder"
        );
        objections.push(Objection::warning(Subject::Files, message));
    }
    objections
}

/// Those that stop a run.
pub fn unusable_files(host: &Host, facts: &HostFacts) -> Vec<Objection> {
    objections(host, facts).into_iter().filter(|one| one.weight == Weight::Failed).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::cluster::testing::inventory;
    use model::host::facts::PathProblems;

    #[test]
    fn a_file_that_etcd_could_not_use_is_found() {
        let facts = HostFacts {
            path_problems: PathProblems {
                missing_files: ["/etc/missing".to_owned()].into(),
                closed_files: ["/etc/closed".to_owned()].into(),
                ..PathProblems::default()
            },
            ..HostFacts::default()
        };
        for (setting, more, want) in [
            ("log-outputs: /var/log/etcd.log", "", "read-only"),
            ("log-outputs: /var/log/etcd.log", "unit: [ReadWritePaths=/var/log]", ""),
            ("log-outputs: 'stderr,/var/log/etcd/etcd.log'", "", ""),
            ("log-outputs: /etc/closed", "hardening: minimal", "closed"),
            ("auth-token: 'jwt,priv-key=/etc/etcd/ssl/jwt.pem'", "", "each deploy replaces"),
            ("auth-token: 'jwt,priv-key=/etc/etcd/jwt.pem,pub-key=/etc/missing'", "", "does not exist"),
            ("auth-token: 'jwt,priv-key=/root/jwt.pem'", "", "hidden"),
            ("auth-token: 'jwt,priv-key=/etc/etcd/jwt.pem'", "", ""),
            ("client-crl-file: /etc/closed", "", "closed"),
        ] {
            let text = format!(
                "cluster: prod\netcd: {{ settings: {{ {setting} }} }}\n{more}\nhosts: [{{ name: a, address: a }}]"
            );
            let said: String =
                objections(&inventory(&text).hosts[0], &facts).into_iter().map(|one| one.message).collect();
            assert!(said.contains(want) && said.is_empty() == want.is_empty(), "{setting}: {said}");
        }
    }
}
