//! The processes of etcd on a host, and the units without one, as `survey.sh` describes them, and who manages each.

use etcd::identity::{WalHead, read_wal_head};
use model::host::{Started, decode, list_unit_variables};
use std::collections::{BTreeMap, BTreeSet};

/// The products that manage an etcd of their own: a part of their paths or programs, their name, and what to use instead.
const PRODUCTS: [(&str, &str, &str); 8] = [
    ("/var/lib/rancher/rke2", "RKE2", "`rke2 etcd-snapshot`"),
    ("/var/lib/rancher/k3s", "k3s", "`k3s etcd-snapshot`"),
    ("k3s-server", "k3s", "`k3s etcd-snapshot`"),
    ("/var/lib/k0s", "k0s", "`k0s etcd` and `k0s backup`"),
    ("/etc/kubernetes/static-pod-", "OpenShift", "its etcd operator and `cluster-backup.sh`"),
    ("/var/snap/microk8s", "MicroK8s", "`microk8s`"),
    ("etcd-manager", "kOps", "`etcd-manager-ctl`"),
    ("pd-server", "TiDB", "`tiup`"),
];

/// A process that has a member's database open, or what would start one. Paths are those of the host, and empty if it has none.
#[derive(Debug, Clone, Default)]
pub struct Process {
    pub identity: Option<WalHead>,
    pub started: Started,
    pub data: String,
    /// The folder with the files of the log.
    pub wal: String,
    pub in_data: Vec<String>,
    pub beside_wal: Vec<String>,
    pub program: String,
    pub user: String,
    /// Whether etcd-ha has started it.
    pub is_ours: bool,
    pub(super) has_own_root: bool,
    /// Its control group.
    group: String,
    main_pid: u32,
    unit_file: String,
    /// Whether a boot starts its unit.
    pub is_enabled: bool,
    /// Another program's file in the folder of its log.
    pub beside_log: Option<String>,
    /// The unit file with its drop-ins.
    pub unit_text: String,
    /// The names of all its environment variables.
    pub variable_names: BTreeSet<String>,
    /// The names of the variables that systemd gives to every service.
    pub inherited_variable_names: BTreeSet<String>,
    /// Its certificates and keys, by the names of their options.
    pub files: BTreeMap<String, File>,
    /// All files in their folders.
    pub beside: BTreeSet<String>,
}

#[derive(Debug, Clone, Default)]
pub struct File {
    pub path: String,
    /// As PEM; empty for a key.
    pub certificates: String,
}

/// What runs on a host.
#[derive(Debug, Default)]
pub struct Survey {
    pub processes: Vec<Process>,
    pub hostname: String,
    /// The data folders in the usual places.
    pub data_folders: Vec<String>,
    /// Programs and folders of products that may have etcd built in.
    signs: Vec<String>,
}

/// The name of the product to which one of these texts points, and the right tool for its etcd.
fn product<'a>(texts: impl Iterator<Item = &'a String> + Clone) -> Option<(&'static str, &'static str)> {
    let known = PRODUCTS.iter().find(|(part, ..)| texts.clone().any(|text| text.contains(part)));
    known.map(|(_, name, tool)| (*name, *tool))
}

fn identity(base64: &str) -> Option<WalHead> {
    read_wal_head(&data_encoding::BASE64.decode(base64.as_bytes()).unwrap_or_default())
}

impl Survey {
    #[must_use]
    pub fn read(answer: &str) -> Self {
        let mut survey = Self::default();
        for (key, value) in answer.lines().filter_map(|line| line.split_once(' ')) {
            match (key, survey.processes.last_mut()) {
                ("sign", _) => survey.signs.push(value.to_owned()),
                ("hostname", _) => value.clone_into(&mut survey.hostname),
                ("data-folder", _) => survey.data_folders.push(value.to_owned()),
                ("member", _) => survey.processes.push(Process { identity: identity(value), ..Process::default() }),
                (_, Some(process)) => process.read(key, value),
                (_, None) => {}
            }
        }
        survey
    }

    /// The product that has etcd built in, if there is such a one on the host.
    #[must_use]
    pub fn product(&self) -> Option<(&'static str, &'static str)> {
        product(self.signs.iter())
    }
}

impl Process {
    /// Reads the lines of the script.
    pub fn read_all(&mut self, answer: &str) {
        answer.lines().filter_map(|line| line.split_once(' ')).for_each(|(key, value)| self.read(key, value));
    }

    fn read(&mut self, key: &str, value: &str) {
        let text = value.to_owned();
        match (key, value.split_once('=')) {
            ("data", _) => self.data = text,
            ("wal", _) => self.wal = text,
            ("in-data", _) => self.in_data.push(text),
            ("beside-wal", _) => self.beside_wal.push(text),
            ("program", _) => self.program = text,
            ("user", _) => self.user = text,
            ("ours", _) => self.is_ours = true,
            ("own-root", _) => self.has_own_root = true,
            ("group", _) => self.group = text,
            ("unit", Some(("MainPID", pid))) => self.main_pid = pid.parse().unwrap_or_default(),
            ("unit", Some(("FragmentPath", path))) => self.unit_file = path.to_owned(),
            ("unit", Some(("UnitFileState", state))) => self.is_enabled = state == "enabled",
            ("log", _) => self.identity = identity(value),
            ("beside-log", _) => self.beside_log = Some(text),
            ("unit-text", _) => self.unit_text = decode(value),
            ("variable-names", _) => self.variable_names.extend(decode(value).lines().map(str::to_owned)),
            ("inherited-variable-names", _) => {
                self.inherited_variable_names.extend(decode(value).lines().map(str::to_owned))
            }
            ("started-unit", _) => {
                self.variable_names.extend(list_unit_variables(&decode(value)));
                self.started.read("unit", value);
            }
            ("beside", _) => _ = self.beside.insert(text),
            ("file", _) => {
                if let [option, certificates, path] = value.splitn(3, ' ').collect::<Vec<_>>()[..] {
                    self.files
                        .insert(option.to_owned(), File { path: path.to_owned(), certificates: decode(certificates) });
                }
            }
            _ => self.started.read(key.strip_prefix("started-").unwrap_or_default(), value),
        }
    }

    #[must_use]
    pub fn runs(&self) -> bool {
        self.started.pid != 0
    }

    /// The product that manages this member, if it is such a one.
    #[must_use]
    pub fn product(&self) -> Option<(&'static str, &'static str)> {
        let own = [&self.program, &self.data].into_iter();
        product(own.chain(&self.started.arguments).chain(&self.started.variables))
    }

    /// The name of the unit that runs nothing but this member, without `.service`.
    #[must_use]
    pub fn service(&self) -> Option<&str> {
        let name = self.group.rsplit('/').next()?.strip_suffix(".service")?;
        // Its main process may be a script that waits for etcd.
        (!self.runs() || self.main_pid == self.started.pid || (self.main_pid != 0 && name.contains("etcd")))
            .then_some(name)
    }

    #[must_use]
    pub fn is_in_pod(&self) -> bool {
        self.group.contains("kubepods")
    }

    /// What keeps etcd-ha from replacing the way in which the member is started, as the end of a sentence about it.
    #[must_use]
    pub fn why_read_only(&self) -> Option<&'static str> {
        let is_container =
            ["docker", "libpod", "containerd", "crio"].iter().any(|runtime| self.group.contains(runtime));
        Some(match self.service() {
            _ if self.is_in_pod() => "is a pod, which the kubelet would start again",
            _ if is_container || self.has_own_root => "runs in a container",
            None => "has no systemd unit of its own, to which a rollback could return",
            Some(name) if name.starts_with("snap.") => "belongs to a snap",
            Some(_) if self.unit_file.starts_with("/run/") => "has a unit that a reboot deletes or generates",
            Some(_) => return None,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn process(lines: &str) -> Process {
        Survey::read(&format!("member \nstarted-pid 7\n{lines}")).processes.remove(0)
    }

    #[test]
    fn only_a_member_with_a_unit_of_its_own_can_be_taken_over() {
        for (group, more, reason) in [
            ("/system.slice/dcs.service", "unit MainPID=7", None),
            ("/system.slice/etcd3.service", "unit MainPID=6", None),
            ("/system.slice/supervisor.service", "unit MainPID=6", Some("no systemd unit")),
            ("/user.slice/session-1.scope", "", Some("no systemd unit")),
            ("/system.slice/etcd.service", "unit MainPID=7\nown-root yes", Some("container")),
            ("/system.slice/docker-1f.scope", "", Some("container")),
            ("/kubepods.slice/cri-containerd-1f.scope", "", Some("pod")),
            ("/system.slice/snap.etcd.etcd.service", "unit MainPID=7", Some("snap")),
            (
                "/system.slice/etcd.service",
                "unit MainPID=7\nunit FragmentPath=/run/systemd/transient/etcd.service",
                Some("reboot"),
            ),
        ] {
            let why = process(&format!("group {group}\n{more}")).why_read_only();
            assert_eq!(why.is_some(), reason.is_some(), "{group}: {why:?}");
            assert!(why.zip(reason).is_none_or(|(why, reason)| why.contains(reason)), "{group}: {why:?}");
        }
    }

    #[test]
    fn products_are_known_by_their_paths() {
        let name = |lines: &str| process(lines).product().map(|(name, _)| name);
        assert_eq!(name("data /var/lib/rancher/rke2/server/db/etcd"), Some("RKE2"));
        assert_eq!(name("program /var/lib/k0s/bin/etcd"), Some("k0s"));
        let arguments = data_encoding::BASE64.encode(b"etcd\0--cert-file=/etc/kubernetes/static-pod-certs/a.crt\0");
        assert_eq!(name(&format!("started-arguments {arguments}")), Some("OpenShift"));
        assert_eq!(name("data /var/lib/etcd"), None);
        assert_eq!(Survey::read("sign k3s-server\n").product(), Some(("k3s", "`k3s etcd-snapshot`")));
    }
}
