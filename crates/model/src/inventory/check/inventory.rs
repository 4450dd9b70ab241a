//! The whole inventory.

use super::checker::Checker;
use super::clients::check_user_settings;
use super::host::{Defaults, SERVICE};
use super::members::member_count;
use crate::inventory::model::{Host, Inventory};
use crate::inventory::{Source, rules, schema};
use crate::yaml::{At, Problem};
use common::words::{ValueProblem, quoted};
use etcd::options::require_passable;
use etcd::version;
use semver::Version;
use std::ops::Range;
use std::path::Path;

/// The number of WAL files that a member keeps with `backup.rewind`.
const REWIND_WALS: u32 = 32;

/// Checks an inventory. `span` is the place of the document. The result is only valid if there are no problems.
pub(in crate::inventory) fn check(
    path: &Path,
    home: Option<&Path>,
    written: schema::Inventory,
    default_version: &Version,
    span: &Range<usize>,
    problems: &mut Vec<Problem>,
) -> Inventory {
    let folder = path.parent().map(Path::to_path_buf).unwrap_or_default();
    let mut checker = Checker { folder, home, problems, warnings: Vec::new(), advice: Vec::new() };
    let cluster = written.cluster.required("cluster", span, checker.problems);
    checker.check(&cluster, |text| rules::name("cluster", text));
    let adopted = checker.adopted(written.adopted);
    if let Some(service) = &written.service.at {
        checker.check(service, |name| rules::service(name, adopted.is_some()));
    }
    let defaults = Defaults {
        etcd: written.etcd.value().unwrap_or_default(),
        ssh: written.ssh.value().unwrap_or_default(),
        paths: written.paths.value().unwrap_or_default(),
        hardening: written.hardening,
        unit: written.unit,
        tls: written.tls.value().unwrap_or_default(),
        adopted,
        service: written.service.value().unwrap_or_else(|| SERVICE.to_owned()),
    };
    for (key, value) in [
        ("address", defaults.ssh.address.at.as_ref().map(|at| &at.span)),
        ("host_key", defaults.ssh.host_key.at.as_ref().map(|at| &at.span)),
    ] {
        if let Some(span) = value {
            let help = format!("put it under its host: `ssh: {{ {key}: … }}`");
            checker.refuse(span, format!("`ssh.{key}` cannot be the same for all hosts"), &help);
        }
    }
    let (version, known_version) =
        checker.version(defaults.etcd.version.at.as_ref(), default_version, adopted.is_some());
    let auth_enabled = written.auth.at.as_ref().and_then(|auth| auth.value.enabled.at.clone());
    let clients = written.clients.value().unwrap_or_default();
    let auth = checker.auth(written.auth);
    let (release, digests) = checker.release(&written.release.value().unwrap_or_default(), &version);
    let mut pki = checker.pki(&written.pki.value().unwrap_or_default(), path);
    let accepts_open_peer_port = defaults.tls.accept_open_peer_port.clone().value().unwrap_or_default();
    let confirm = written.confirm.value().unwrap_or_default();
    let auto_maintain = written.auto_maintain.value().unwrap_or(true);
    let firewall = written.firewall.value().unwrap_or_default();
    let client_networks = written.client_networks.at.map(|networks| checker.client_networks(&networks, firewall));
    let backup = written.backup.value().unwrap_or_default();
    if let Some(hosts) = written.hosts.at.as_ref().filter(|hosts| hosts.value.is_empty()) {
        checker.refuse(&hosts.span, "there are no hosts", "write each as `- { name: node01, address: 10.0.0.1 }`");
    }
    let hosts = written.hosts.required("hosts", span, checker.problems).value;
    let written: Vec<_> = hosts.into_iter().filter_map(|host| host.at).collect();
    let mut hosts: Vec<_> = written.iter().map(|host| checker.host(host, &defaults, known_version.as_ref())).collect();
    checker.add_unchecked_settings(&defaults.etcd, &mut hosts);
    checker.members(&written, &hosts);
    pki.key_is_optional = hosts.iter().any(|host| !host.tls.is_issued());
    checker.warnings.extend(member_count(hosts.len()));
    if let Some(rewind) = &backup.rewind.at
        && rewind.value
        && hosts.iter().any(|host| host.supervisor().gets_files_from_kubeadm())
    {
        let help = "delete the key; `etcd-ha undelete` works without it";
        checker.refuse(&rewind.span, "`backup.rewind` changes etcd's settings, which are kubeadm's", help);
    }
    let backup = checker.backup(backup, &defaults, &hosts);
    for host in hosts.iter_mut().filter(|_| backup.rewind) {
        host.settings.entry("max-wals".to_owned()).or_insert_with(|| REWIND_WALS.to_string());
    }
    if backup.rewind && version < Version::new(3, 5, 0) {
        checker.warn("`backup.rewind` is of no use before etcd 3.5".to_owned());
    }
    let own_user = auth.as_ref().map(|(user, _)| user.as_str());
    let users = check_user_settings(&mut checker, auth_enabled, &clients, own_user, &hosts);
    let Checker { warnings, advice, .. } = checker;
    Inventory {
        path: path.to_path_buf(),
        cluster: cluster.value,
        version,
        source: Source::default(),
        release,
        digests,
        pki,
        confirm,
        auto_maintain,
        accepts_open_peer_port,
        firewall,
        client_networks,
        backup,
        auth,
        users,
        hosts,
        warnings,
        advice,
    }
}

impl Checker<'_> {
    fn add_unchecked_settings(&mut self, etcd: &schema::Etcd, hosts: &mut [Host]) {
        for (name, value) in etcd.unchecked_settings.at.iter().flat_map(|settings| &settings.value.0) {
            if let Err(finding) = require_passable(&name.value, &value.value) {
                self.add(Problem::from_finding(finding, name.span.clone()));
                continue;
            }
            for host in &mut *hosts {
                if host.settings.insert(name.value.clone(), value.value.clone()).is_some() {
                    self.refuse(&name.span, format!("option `{}` is set twice", name.value), "leave one of them out");
                }
            }
        }
    }

    /// Returns the desired version, and the version whose options are known, if any. etcd-ha knows the options of some
    /// versions that it refuses.
    fn version(
        &mut self,
        written: Option<&At<String>>,
        default: &Version,
        is_adopted: bool,
    ) -> (Version, Option<Version>) {
        let default = default.clone();
        let Some(written) = written else {
            return (default.clone(), Some(version::for_options(&default)));
        };
        let text = written.value.as_str();
        let parsed = Version::parse(text);
        let finding = match &parsed {
            // The settings are for the takeover, which leads to a later version.
            Ok(version) if is_adopted && version::is_old(version) => return (version.clone(), Some(version::oldest())),
            Ok(version) if version::is_unknown(version) => {
                return (version.clone(), Some(version::for_options(version)));
            }
            Ok(version) => match version::supported(version) {
                Ok(()) => return (version.clone(), Some(version.clone())),
                Err(finding) => finding,
            },
            Err(_) => match Version::parse(&format!("{text}.0")).ok().and_then(|minor| version::series(&minor)) {
                Some(series) => ValueProblem::new(format!("{} has many releases", quoted(text))).help(format!(
                    "name one, so that all runs install the same; the newest known is `{}`",
                    series.newest
                )),
                None => ValueProblem::new(format!("{} is not a version", quoted(text)))
                    .help(format!("write three numbers, for example `{}`", version::recommended())),
            },
        };
        self.add(Problem::from_finding(finding, written.span.clone()));
        (default, parsed.ok().filter(|version| version::series(version).is_some()))
    }
}
