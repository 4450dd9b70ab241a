//! One host, with the defaults of the inventory.

use super::checker::{Checker, HOUR};
use crate::inventory::model::{Adopted, Hardening, Host, Metrics, Paths, ROOT, WHY_NOT_ROOT};
use crate::inventory::values::{Scheme, Settings};
use crate::inventory::{SafeguardGoal, rules, schema};
use crate::yaml::{At, Field, Problem, Texts};
use common::words::quoted;
use etcd::options;
use semver::Version;
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;

/// The name of the unit, unless the inventory has another one.
pub(super) const SERVICE: &str = "etcd";

/// The port for metrics in etcd's documentation.
const METRICS_PORT: u16 = 2381;

/// The defaults for every host.
pub(super) struct Defaults {
    pub(super) etcd: schema::Etcd,
    pub(super) ssh: schema::Ssh,
    pub(super) paths: schema::Paths,
    pub(super) hardening: Field<Hardening>,
    /// The name of the unit.
    pub(super) service: String,
    pub(super) unit: Field<Texts>,
    pub(super) tls: schema::Tls,
    pub(super) adopted: Option<Adopted>,
}

impl Checker<'_> {
    /// Checks a host. `known_version` is the version whose options are known.
    pub(super) fn host(
        &mut self,
        host: &At<schema::Host>,
        defaults: &Defaults,
        known_version: Option<&Version>,
    ) -> Host {
        let At { value: host, span } = host.clone();
        let name = host.name.required("name", &span, self.problems);
        self.check(&name, |text| rules::name("member", text));
        match name.value.as_str() {
            "controller" if defaults.adopted.is_none() => {
                let reason = "playbooks use this name for the machine that runs `etcd-ha`";
                self.refuse(&name.span, "a member cannot be named `controller`", reason);
            }
            // An existing member keeps its name, and `prepare_host` refuses a new one.
            ROOT => self.warn(format!("replace the member `{ROOT}` with one of another name: {WHY_NOT_ROOT}")),
            _ => {}
        }
        let address = host.address.required("address", &span, self.problems);
        self.check(&address, rules::address);
        let extra_names = host.extra_names.value().unwrap_or_default().0;
        for extra in extra_names.iter().filter(|name| !rules::is_extra_name(&name.value)).chain(&host.peer_address.at) {
            self.check(extra, rules::address);
        }
        if let Some(service) = &host.service.at {
            self.check(service, |name| rules::service(name, defaults.adopted.is_some()));
        }
        let own = host.etcd.value().unwrap_or_default();
        let client = own.client_port.or(&defaults.etcd.client_port);
        let peer = own.peer_port.or(&defaults.etcd.peer_port);
        let client_port = client.map_or(2379, |port| port.value.get());
        let peer_port = peer.map_or(2380, |port| port.value.get());
        if client_port == peer_port
            && let Some(at) = peer.or(client)
        {
            let message = format!("port {client_port} is both for clients and for peers");
            self.refuse(&at.span, message, "`etcd.client_port` and `etcd.peer_port` must differ");
        }
        let local_plaintext = own.local_plaintext.or(&defaults.etcd.local_plaintext).filter(|at| at.value);
        if let Some(at) = local_plaintext
            && rules::address(&address.value).is_ok()
            && address.value.parse::<IpAddr>().is_err()
            && (defaults.adopted.is_none() || host.listen.at.is_none())
        {
            let message = format!("`local_plaintext` needs an IP address, and host `{}` has a DNS name", name.value);
            let help = "a member with a DNS name listens on all addresses, so 127.0.0.1 is in use: \
                        set an IP address, and add the name to `extra_names`";
            self.refuse(&at.span, message, help);
        }
        let mut listen = self.listen(&host.listen.value().unwrap_or_default(), local_plaintext);
        // The member listens on 127.0.0.1 in any case. One that others have set up may listen only there.
        if defaults.adopted.is_none() || listen != [IpAddr::from(Ipv4Addr::LOCALHOST)] {
            listen.retain(|address| !address.is_loopback());
        }
        let peer_address = host.peer_address.value().filter(|peer| *peer != address.value || !listen.is_empty());
        let ssh = host.ssh.value().unwrap_or_default();
        Host {
            client_port,
            peer_port,
            metrics: self.metrics(defaults, &own, (client_port, peer_port)),
            listen,
            extra_names: extra_names.into_iter().map(|at| at.value).collect(),
            local_plaintext: local_plaintext.is_some(),
            settings: self.settings(&defaults.etcd.settings, &own.settings, known_version),
            r#become: ssh.r#become.or(&defaults.ssh.r#become).map(|at| at.value),
            ssh: self.ssh(&ssh, &defaults.ssh, &name.value, &address.value),
            paths: self.paths(&host.paths.value().unwrap_or_default(), defaults),
            service: host.service.value().unwrap_or_else(|| defaults.service.clone()),
            peer_address,
            unit: self.unit_lines(host.unit.or(&defaults.unit)),
            tls: self.tls(&defaults.tls, host.certificates),
            adopted: defaults.adopted.map(|all| Adopted { unread: host.unread.value().unwrap_or_default(), ..all }),
            kept_unit: None,
            coming_names: Vec::new(),
            unproven_names: Vec::new(),
            kept_certificates: None,
            safeguard_goal: SafeguardGoal::Keep,
            hardening: host.hardening.or(&defaults.hardening).map_or_else(Hardening::default, |at| at.value),
            name: name.value,
            address: address.value,
        }
    }

    /// Checks the addresses on which a member listens. `local_plaintext` is the place where that is switched on.
    fn listen(&mut self, Texts(texts): &Texts, local_plaintext: Option<&At<bool>>) -> Vec<IpAddr> {
        let mut addresses = Vec::new();
        for text in texts {
            match text.value.parse::<IpAddr>() {
                Ok(address) => addresses.push(address),
                Err(_) => self.refuse(
                    &text.span,
                    format!("{} is not an IP address", quoted(&text.value)),
                    "give addresses of the host without ports, or `0.0.0.0` for all of them",
                ),
            }
            if addresses.last().is_some_and(IpAddr::is_unspecified)
                && let Some(at) = local_plaintext
            {
                let message = format!("`listen: {}` and `local_plaintext` both use 127.0.0.1", text.value);
                self.refuse(
                    &at.span,
                    message,
                    "list the addresses of the host in `listen`, or leave out one of the two",
                );
            }
        }
        addresses
    }

    /// Checks the port for metrics.
    fn metrics(&mut self, defaults: &Defaults, own: &schema::HostEtcd, ports: (u16, u16)) -> Option<Metrics> {
        let At { value: written, span } = defaults.etcd.metrics.at.as_ref()?;
        let (port, span_of_port) =
            written.port.at.as_ref().map_or((METRICS_PORT, span), |at| (at.value.get(), &at.span));
        for (other, users) in [(ports.0, "clients"), (ports.1, "peers")] {
            if other == port {
                let message = format!("port {port} is both for metrics and for {users}");
                self.refuse(span_of_port, message, "`etcd.metrics.port` must be a separate port");
            }
        }
        for settings in [&defaults.etcd.settings, &own.settings].into_iter().flat_map(|settings| &settings.at) {
            for (name, _) in settings.value.0.iter().filter(|(name, _)| name.value == "listen-metrics-urls") {
                let message = "`listen-metrics-urls` and `etcd.metrics` set the same option";
                let problem = Problem::new(message, name.span.clone()).and(span.clone(), "and here");
                self.add(problem.help("leave one of them out"));
            }
        }
        let tls = written.scheme.at.as_ref().is_none_or(|scheme| scheme.value == Scheme::Https);
        if !tls {
            self.warn(format!(
                "every client that reaches port {port} of a host can read the member's metrics; they contain no keys or values"
            ));
        }
        Some(Metrics { port, tls })
    }

    /// Merges and checks the options of one member.
    fn settings(
        &mut self,
        defaults: &Field<Settings>,
        own: &Field<Settings>,
        known_version: Option<&Version>,
    ) -> BTreeMap<String, String> {
        let Some(version) = known_version else { return BTreeMap::new() };
        let written = [defaults, own].into_iter().flat_map(|settings| &settings.at).flat_map(|at| &at.value.0);
        let merged: BTreeMap<&str, &(At<String>, At<String>)> =
            written.map(|entry| (entry.0.value.as_str(), entry)).collect();
        let texts = merged.iter().map(|(name, (_, value))| ((*name).to_owned(), value.value.clone())).collect();
        let resolved = options::resolve(version, &texts);
        if resolved.refused.is_empty() {
            for warning in resolved.warnings {
                if resolved.renamed.contains(&warning) { self.advise(warning) } else { self.warn(warning) }
            }
        }
        for (option, finding) in resolved.refused {
            if let Some((name, value)) = merged.get(option.as_str()) {
                self.add(Problem::from_finding(finding, name.span.start..value.span.end.max(name.span.end)));
            }
        }
        for conflict in resolved.conflicts {
            let mut spans = conflict.options.iter().filter_map(|option| Some(&merged.get(option.as_str())?.1.span));
            if let Some(first) = spans.next() {
                let problem = Problem::from_finding(conflict.finding, first.clone());
                self.add(spans.fold(problem, |problem, other| problem.and(other.clone(), "and here")));
            }
        }
        resolved.settings
    }

    pub(super) fn ssh(
        &mut self,
        own: &schema::Ssh,
        defaults: &schema::Ssh,
        name: &str,
        address: &str,
    ) -> common::ssh_target::Target {
        let user = own.user.or(&defaults.user);
        if let Some(user) = user {
            self.check(user, rules::user);
        }
        if let Some(address) = &own.address.at {
            self.check(address, rules::address);
        }
        let connect_timeout = own.connect_timeout.or(&defaults.connect_timeout);
        let keepalive = own.keepalive.or(&defaults.keepalive);
        for (key, time) in [("ssh.connect_timeout", connect_timeout), ("ssh.keepalive", keepalive)] {
            self.check_time(key, time, &(Duration::from_secs(1)..=HOUR), "from 1s to 1h");
        }
        let host_key = own.host_key.clone().value().unwrap_or_default().0;
        for fingerprint in &host_key {
            self.check(fingerprint, rules::fingerprint);
        }
        common::ssh_target::Target {
            name: name.to_owned(),
            address: address.to_owned(),
            ssh_address: own.address.clone().value(),
            port: own.port.or(&defaults.port).map(|at| at.value.get()),
            user: user.map(|at| at.value.clone()),
            identity: self.local_paths(own.identity.or(&defaults.identity)),
            known_hosts: self.local_paths(own.known_hosts.or(&defaults.known_hosts)),
            host_key: host_key.into_iter().map(|at| at.value).collect(),
            host_key_checking: own.host_key_checking.or(&defaults.host_key_checking).map(|at| at.value.0),
            jump: own.jump.or(&defaults.jump).map(|at| self.jump_hosts(&at.value)),
            config: match own.config.or(&defaults.config) {
                None => common::ssh_target::ConfigFile::Usual,
                Some(at) if at.value == "none" => common::ssh_target::ConfigFile::None,
                Some(at) => common::ssh_target::ConfigFile::File(self.local_path(at)),
            },
            connect_timeout: connect_timeout.map(|at| at.value.0),
            tcp_timeout: None,
            keepalive: keepalive.map(|at| at.value.0),
        }
    }

    fn jump_hosts(&mut self, Texts(texts): &Texts) -> Vec<common::ssh_target::JumpHost> {
        let mut jumps = Vec::new();
        for text in texts {
            match common::ssh_target::JumpHost::parse_list(&text.value) {
                // `none` is an empty list.
                Some(list) if !list.is_empty() || texts.len() == 1 => jumps.extend(list),
                _ => self.refuse(
                    &text.span,
                    format!("{} is not a jump host", quoted(&text.value)),
                    "write `[user@]host[:port]`, several as a list or separated by commas, or `none`",
                ),
            }
        }
        jumps
    }

    fn paths(&mut self, own: &schema::Paths, all: &Defaults) -> Paths {
        let (defaults, service) = (&all.paths, &all.service);
        // Only one cluster can have its programs in the PATH.
        let bin = if service == SERVICE { "/usr/local/bin".to_owned() } else { format!("/opt/{service}/bin") };
        let wal = own.wal.or(&defaults.wal);
        let written = [
            ("install", own.install.or(&defaults.install), format!("/opt/{service}")),
            ("config", own.config.or(&defaults.config), format!("/etc/{service}")),
            ("data", own.data.or(&defaults.data), format!("/var/lib/{service}")),
            ("bin", own.bin.or(&defaults.bin), bin),
        ];
        let mut written = Vec::from(written);
        written.extend(wal.map(|at| ("wal", Some(at), String::new())));
        let folders: Vec<(&str, &str)> = written
            .iter()
            .map(|(key, at, default)| (*key, at.map_or(default.as_str(), |at| at.value.as_str())))
            .collect();
        for path in written.iter().filter_map(|(_, at, _)| *at) {
            self.check(path, rules::remote_path);
        }
        if folders.iter().all(|(_, path)| rules::remote_path(path).is_ok()) {
            let find = |key| written.iter().find(|(other, ..)| *other == key)?.1;
            for (key, other, finding) in rules::folders(&folders, all.adopted.is_some()) {
                // One of the two can be a default, which has no place.
                if let Some(at) = find(key).or_else(|| find(other?)) {
                    self.add(Problem::from_finding(finding, at.span.clone()));
                }
            }
        }
        let path = |key| folders.iter().find(|(other, _)| *other == key).map(|(_, path)| (*path).to_owned());
        let of = |key| path(key).unwrap_or_default();
        let (mut wal, mut wal_name) = (path("wal"), "wal".to_owned());
        if let Some(exact) = own.wal_dir.or(&defaults.wal_dir) {
            self.check(exact, rules::remote_path);
            if wal.is_some() || !all.adopted.is_some_and(|adopted| adopted.read_only) {
                let help = "set only `paths.wal`; the log is in its subfolder `wal`";
                self.refuse(&exact.span, "`paths.wal_dir` is only for clusters that are adopted for reading", help);
            }
            let (folder, name) = exact.value.rsplit_once('/').unwrap_or_default();
            (wal, wal_name) = (Some(folder.to_owned()), name.to_owned());
        }
        Paths { install: of("install"), config: of("config"), data: of("data"), bin: of("bin"), wal, wal_name }
    }
}
