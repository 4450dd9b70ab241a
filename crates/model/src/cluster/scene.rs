//! States of a cluster, as the input of tasks.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::disallowed_methods,
    reason = "only tests use this module"
)]

use crate::cluster::bootstrap::BootstrapError;
use crate::cluster::health::ClusterHealth;
use crate::cluster::restore::Restore;
use crate::cluster::testing::{State, cluster, id, inventory};
use crate::cluster::{
    Change, Cluster, Disruption, Fact, Goal, HostNode, Local, LocalPki, Needs, SnapshotPlace, Turn, after,
};
use crate::desired::{BackupJob, Desired, Founding, Membership};
use crate::host::facts::{Login, Mounts, System};
use crate::host::{DataDir, FileKind, FileState, HostFacts, InstalledFiles, Process, Release, Space, UnitState};
use crate::inventory::{Host, Inventory, Paths};
use common::release::{Arch, Archive, Binary};
use etcd::identity::{ClusterId, read_wal_head};
use etcd::snapshot::Manifest;
use etcd::wal::Wal;
use pki::{KeyAlgorithm, Member, Pki, Settings, Subject};
use semver::Version;
use sha2::{Digest, Sha256};
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use time::macros::datetime;

/// The WAL file of a real member, without writes of clients.
pub const WAL: &[u8] = include_bytes!("scene.wal");
/// The cluster of that member.
pub const CLUSTER: ClusterId = ClusterId(0x0303_1b7d_57c3_3bbb);

const INVENTORY: &str = "
cluster: prod
etcd:
  version: 3.5.16
hosts:
  - { name: node01, address: 10.19.0.55 }
  - { name: node02, address: 10.19.0.56 }
  - { name: node03, address: 10.19.0.57 }
";

/// The state that the tasks on `node01` get.
#[derive(Clone)]
pub struct Scene {
    pub inventory: Inventory,
    pub facts: BTreeMap<String, Arc<HostFacts>>,
    pub desired: BTreeMap<String, Arc<Desired>>,
    pub installed: Option<InstalledFiles>,
    pub turn: Option<Turn>,
    pub probe: Option<i64>,
    pub membership: Option<Result<Membership, Vec<BootstrapError>>>,
    pub members: Option<Arc<ClusterHealth>>,
    pub version: Option<Version>,
    pub issue: Vec<String>,
    pub ca: String,
    pub other_cas: BTreeMap<String, PathBuf>,
    pub pki_warnings: Vec<String>,
    pub missing_releases: Vec<Arch>,
    pub downgrade: bool,
    pub leaving: Option<String>,
    pub restore: Option<Restore>,
    pub backup_job: Option<BackupJob>,
    pub snapshots: SnapshotPlace,
    pub snapshot: Option<PathBuf>,
    pub kept: Vec<Manifest>,
    pub member_certificates: Vec<pki::Profile>,
    pub backup_search: super::BackupSearch,
    pub unused_data: super::UnusedData,
    pub wals: BTreeMap<String, Wal>,
}

impl Scene {
    /// Three hosts without etcd.
    pub fn fresh() -> Self {
        // The hosts of a scene have no backup job, unless a test gives them one.
        let inventory = inventory(&format!("{INVENTORY}auto_maintain: false\nbackup: {{ schedule: never }}\n"));
        let facts = (1..).zip(&inventory.hosts).map(|(n, host)| (host.name.clone(), Arc::new(untouched(host, n))));
        let founding = Founding::of(&inventory, "prod-0123456789abcdef".into());
        let scene = Self {
            facts: facts.collect(),
            desired: BTreeMap::new(),
            membership: Some(Ok(Membership::Founding(founding))),
            inventory,
            installed: None,
            turn: None,
            probe: None,
            members: None,
            version: None,
            issue: Vec::new(),
            ca: pki().ca_pem().to_owned(),
            other_cas: BTreeMap::new(),
            pki_warnings: Vec::new(),
            missing_releases: Vec::new(),
            downgrade: false,
            leaving: None,
            restore: None,
            backup_job: None,
            snapshots: SnapshotPlace::Folder("/state/snapshots".into()),
            snapshot: None,
            kept: Vec::new(),
            member_certificates: Vec::new(),
            backup_search: super::BackupSearch::default(),
            unused_data: super::UnusedData::default(),
            wals: BTreeMap::new(),
        };
        scene.desiring("3.5.16", pki())
    }

    /// Three hosts in their desired states, and a healthy cluster with the leader `node02`.
    pub fn deployed() -> Self {
        let mut scene = Self { membership: Some(Ok(Membership::Standing(CLUSTER))), ..Self::fresh() };
        scene = scene.desiring("3.5.16", pki());
        scene.deploy();
        scene.members(&[State::Follows, State::Leads, State::Follows])
    }

    /// Brings all hosts into their desired states.
    fn deploy(&mut self) {
        for host in &self.inventory.hosts {
            if let Some(facts) = self.facts.get_mut(&host.name) {
                prepare(Arc::make_mut(facts), host, &self.desired[&host.name]);
            }
        }
        for change in [Change::Activate, Change::Start] {
            let cluster = self.cluster();
            let hosts = self.inventory.hosts.iter();
            let next = hosts.map(|host| (host.name.clone(), Arc::new(after(&self.node_of(&cluster, host), change))));
            let next = next.collect();
            drop(cluster);
            self.facts = next;
        }
    }

    /// The same with another observation of `node01`.
    pub fn facts(mut self, change: impl FnOnce(&mut HostFacts)) -> Self {
        if let Some(facts) = self.facts.get_mut("node01") {
            change(Arc::make_mut(facts));
        }
        self
    }

    /// The same with other facts about every host.
    pub fn facts_of_all(mut self, change: impl Fn(&mut HostFacts)) -> Self {
        self.facts.values_mut().for_each(|facts| change(Arc::make_mut(facts)));
        self
    }

    /// The same if this host does not answer.
    pub fn unobserved(mut self, host: &str) -> Self {
        self.facts.remove(host);
        self
    }

    /// The same with members in these states.
    pub fn members(self, states: &[State]) -> Self {
        Self { members: Some(Arc::new(cluster(states))), ..self }
    }

    /// The same after the member was restarted in its turn: the cluster's raft index then, the first process that was observed,
    /// its number of restarts by systemd, and for how many milliseconds it has been observed.
    pub fn disruption(self, front: u64, pid: u32, restarts: u32, seen_for: u64) -> Self {
        let seen_for = Duration::from_millis(seen_for);
        let disruption = Some(Disruption { front, pid, restarts, seen_for });
        let scene = self.rolling();
        Self { turn: scene.turn.map(|turn| Turn { disruption, ..turn }), ..scene }
    }

    /// The same in the member's turn of a rolling play.
    pub fn rolling(self) -> Self {
        let patience = Duration::from_secs(60);
        Self { turn: Some(Turn { patience, without_quorum: false, disruption: None }), ..self }
    }

    /// The same in the member's turn while the cluster has no quorum.
    pub fn without_quorum(self) -> Self {
        let scene = self.rolling();
        Self { turn: scene.turn.map(|turn| Turn { without_quorum: true, ..turn }), ..scene }
    }

    /// The same with the files of this release and PKI as the desired ones.
    pub fn desiring(mut self, version: &str, pki: &Pki) -> Self {
        let Some(Ok(membership)) = &self.membership else { panic!("no membership") };
        let desired = |host: &Host| {
            Desired::of(&self.inventory, host, &HostFacts::default(), membership, pki, archive(version), now()).unwrap()
        };
        let hosts = self.inventory.hosts.iter();
        self.desired = hosts.map(|host| (host.name.clone(), Arc::new(desired(host)))).collect();
        self
    }

    /// The same with a setting in the inventory that the running members do not have.
    pub fn wanting_another_setting(mut self) -> Self {
        for host in &mut self.inventory.hosts {
            host.settings.insert("heartbeat-interval".into(), "150".into());
        }
        self.desiring("3.5.16", pki())
    }

    /// The same with this version in the inventory.
    pub fn wanting_version(mut self, version: &str) -> Self {
        self.inventory.version = version.parse().unwrap();
        self
    }

    /// The same with members that run these versions.
    pub fn running(mut self, versions: [&str; 3]) -> Self {
        for (member, version) in Arc::make_mut(self.members.as_mut().unwrap()).members.iter_mut().zip(versions) {
            member.probe.report.as_mut().unwrap().status.version = version.to_owned();
        }
        self
    }

    /// The same with this cluster version.
    pub fn agreed(self, version: &str) -> Self {
        Self { version: Some(version.parse().unwrap()), ..self }
    }

    /// The same with `install`, `config`, `data` and `bin` of `node01` elsewhere.
    pub fn below(mut self, [install, config, data, bin]: [String; 4]) -> Self {
        self.inventory.hosts[0].paths = Paths { install, config, data, bin, wal: None, wal_name: "wal".to_owned() };
        let deployed = self.facts["node01"].system.has_etcd_user;
        self = self.desiring("3.5.16", pki());
        if deployed {
            let fresh = untouched(&self.inventory.hosts[0], 1);
            self = self.facts(|facts| *facts = fresh);
            self.deploy();
        }
        self
    }

    /// The cluster with all facts.
    pub fn cluster(&self) -> Cluster<'_> {
        let all = Needs {
            desired: true,
            installed: true,
            pki: true,
            releases: true,
            snapshots: true,
            backup_job: true,
            ..Needs::default()
        };
        self.cluster_for(all)
    }

    /// The cluster as a task with these needs gets it.
    pub fn cluster_for(&self, needs: Needs) -> Cluster<'_> {
        let pki = LocalPki {
            issue: self.issue.clone(),
            warnings: self.pki_warnings.clone(),
            ca: self.ca.clone(),
            other_cas: self.other_cas.clone(),
            new_ca: false,
            ..LocalPki::default()
        };
        let host = self.inventory.hosts[0].name.as_str();
        Cluster {
            inventory: &self.inventory,
            pass: Goal {
                leaving: self.leaving.as_deref(),
                has_successor: false,
                restore: self.restore.as_ref(),
                downgrade: self.downgrade,
                kept_cluster: None,
            },
            facts: self.facts.iter().map(|(host, facts)| (host.as_str(), facts.clone())).collect(),
            desired: self
                .desired
                .iter()
                .filter(|_| needs.desired)
                .map(|(host, desired)| (host.as_str(), desired.clone()))
                .collect(),
            installed: self
                .installed
                .iter()
                .filter(|_| needs.installed)
                .map(|files| (host, Arc::new(files.clone())))
                .collect(),
            membership: self.membership.clone(),
            members: self.members.clone(),
            agreed_version: self.version.clone(),
            local: Local {
                rotation: None,
                backup_job: Fact::requested(needs.backup_job, "backup_job", self.backup_job.as_ref()),
                pki: Fact::requested(needs.pki, "pki", pki),
                missing_releases: Fact::requested(needs.releases, "releases", self.missing_releases.clone()),
                snapshots: &self.snapshots,
                snapshot: self.snapshot.clone(),
                kept: Fact::requested(needs.snapshots, "snapshots", self.kept.clone()),
                wals: Fact::requested(needs.snapshots, "snapshots", self.wals.clone()),
                frozen_pki: false,
                client_names: Vec::new(),
                client_common_names: Default::default(),
                password_problem: None,
                member_certificates: self.member_certificates.clone(),
                backup_search: Some(self.backup_search.clone()),
                unused_data: Some(self.unused_data.clone()),
                lacks_ca_key: self.inventory.pki.is_without_ca_key(),
                begun: datetime!(2026-11-24 02:15:00 UTC),
            },
        }
    }

    pub fn node<'a>(&'a self, cluster: &'a Cluster<'a>) -> HostNode<'a> {
        self.node_of(cluster, &self.inventory.hosts[0])
    }

    fn node_of<'a>(&'a self, cluster: &'a Cluster<'a>, host: &'a Host) -> HostNode<'a> {
        HostNode { cluster, host, facts: &self.facts[&host.name], turn: self.turn, probe: self.probe }
    }

    pub fn desired(&self) -> &Desired {
        &self.desired["node01"]
    }
}

/// The same WAL file as if the member at this position (from 1) of [`cluster`] had written it.
pub fn wal_of(place: usize) -> Vec<u8> {
    // A protobuf varint of nine bytes, as in the file.
    let varint = |id: u64| -> Vec<u8> {
        (0..9).map(|byte| (id >> (7 * byte)) as u8 & 0x7f | if byte < 8 { 0x80 } else { 0 }).collect()
    };
    let written = read_wal_head(WAL).map(|head| varint(head.member.0)).unwrap_or_default();
    let at = WAL.windows(written.len()).position(|bytes| bytes == written).unwrap_or_default();
    [&WAL[..at], &varint(id(place).0), &WAL[at + written.len()..]].concat()
}

/// The user, the folders, the release and the data of a member.
fn prepare(facts: &mut HostFacts, host: &Host, desired: &Desired) {
    let paths = &host.paths;
    facts.system.has_etcd_user = true;
    let shared = [
        paths.install.clone(),
        format!("{}/releases", paths.install),
        paths.config.clone(),
        format!("{}/generations", paths.config),
    ];
    facts.files.extend(shared.map(|path| (path, folder(0o755, "root:root"))));
    facts.files.insert(paths.data.clone(), folder(0o700, "etcd:etcd"));
    let release = Release { archive_sha256: desired.archive.sha256.clone(), whole: true };
    facts.releases.insert(desired.archive.version.to_string(), release);
    let place = host.name.strip_prefix("node0").and_then(|place| place.parse().ok());
    facts.data = Some(DataDir { wal: place.map_or_else(|| WAL.to_vec(), wal_of), ..DataDir::default() });
    facts.network.listening = [host.client_port, host.peer_port].into();
    facts.unit.main_pid = 291;
}

/// One PKI for all scenes. It is never written to a disk.
pub fn pki() -> &'static Pki {
    static PKI: OnceLock<Pki> = OnceLock::new();
    PKI.get_or_init(other_pki)
}

/// A PKI with a CA of its own.
pub fn other_pki() -> Pki {
    let settings = Settings {
        dir: "/nonexistent/prod.pki".into(),
        external_ca: None,
        key_command: None,
        encrypt_ca_key: false,
        key: KeyAlgorithm::EcdsaP256,
        subject: Subject::default(),
        ca_lifetime: Duration::from_secs(87_600 * 3600),
        leaf_lifetime: Duration::from_secs(87_600 * 3600),
        renew_before: Duration::from_secs(30 * 86_400),
        key_is_optional: false,
    };
    let members: Vec<Member> =
        (1..=3).map(|n| Member { name: format!("node0{n}"), names: vec![format!("10.19.0.{}", 54 + n)] }).collect();
    Pki::load_or_issue(&settings, "prod", &members, None, now()).unwrap()
}

pub fn archive(version: &str) -> Archive {
    Archive {
        version: version.parse().unwrap(),
        arch: Arch::Amd64,
        path: format!("/cache/etcd-v{version}-linux-amd64.tar.gz").into(),
        sha256: if version == "3.5.16" { "5" } else { "6" }.repeat(64),
        size: 21 << 20,
        binaries: ["etcd", "etcdctl", "etcdutl"]
            .map(|name| Binary { name: name.into(), sha256: "b".repeat(64), size: 20 << 20 })
            .to_vec(),
    }
}

fn untouched(host: &Host, number: u32) -> HostFacts {
    let Host { paths, .. } = host;
    let space = Space { free: 60 << 30, mount: "/".into(), in_memory: false, free_inodes: Some(16_000_000) };
    HostFacts {
        unit: UnitState::not_found(),
        system: System {
            kernel: "Linux".into(),
            machine: "x86_64".into(),
            machine_id: format!("machine{number}"),
            boot_id: format!("boot{number}"),
            clock: Some(1.8e9),
            clock_skew: Some(0.01),
            booted_by_systemd: true,
            systemd: Some(252),
            ..System::default()
        },
        login: Login { uid: Some(0), ..Login::default() },
        mounts: Mounts {
            space: [&paths.install, &paths.config, &paths.data, &paths.bin]
                .map(|path| (path.clone(), space.clone()))
                .into(),
            ..Mounts::default()
        },
        ..HostFacts::default()
    }
}

pub fn file(content: &str, mode: u32, owner: &str) -> FileState {
    let sha256 = data_encoding::HEXLOWER.encode(&Sha256::digest(content));
    FileState { kind: FileKind::File { sha256 }, mode, owner: owner.into() }
}

pub fn folder(mode: u32, owner: &str) -> FileState {
    FileState { kind: FileKind::Folder, mode, owner: owner.into() }
}

pub fn link(target: &str) -> FileState {
    FileState { kind: FileKind::Link { target: target.into() }, mode: 0o777, owner: "root:root".into() }
}

/// A process of the unit, started with files of this digest.
pub fn run(facts: &mut HostFacts, generation: Option<&str>) {
    facts.unit = UnitState {
        load: "loaded".into(),
        active: "active".into(),
        sub: "running".into(),
        result: "success".into(),
        main_pid: 292,
        enabled: "enabled".into(),
        fragment: "/etc/systemd/system/etcd.service".into(),
        ..UnitState::default()
    };
    let environment = facts.config.environment.clone().unwrap_or_default();
    let variables = environment.lines().filter(|line| line.starts_with("ETCD_")).map(str::to_owned).collect();
    facts.process = Some(Process { generation: generation.map(str::to_owned), variables });
}

/// The unit stays enabled, but nothing runs.
pub fn stop(facts: &mut HostFacts) {
    run(facts, None);
    facts.unit.main_pid = 0;
    facts.unit.active = "inactive".into();
    facts.unit.sub = "dead".into();
    facts.process = None;
    facts.network.listening.clear();
}

/// The process runs, but has not reported to systemd that it is ready.
pub fn starting(facts: &mut HostFacts, generation: Option<&str>) {
    run(facts, generation);
    facts.unit.active = "activating".into();
    facts.unit.sub = "start".into();
}

/// The process has failed, and systemd will restart it.
pub fn crash(facts: &mut HostFacts) {
    stop(facts);
    facts.unit.active = "activating".into();
    facts.unit.sub = "auto-restart".into();
    facts.unit.result = "exit-code".into();
    facts.unit.exit_status = 1;
    facts.unit.restarts = 3;
    facts.service.journal =
        "{\"level\":\"fatal\",\"msg\":\"discovery failed\",\"error\":\"listen tcp 10.19.0.55:2380: bind: address already in use\"}\n"
            .into();
}

/// The certificates of a scene are issued by the real clock.
pub fn now() -> time::OffsetDateTime {
    time::OffsetDateTime::now_utc()
}
