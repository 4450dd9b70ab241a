//! The whole state of a fake host, as a value that tests prepare, copy and compare.

use crate::disk::{FakeDisk, Inode};
use crate::systemd::FakeSystemd;
use model::cluster::scene::Scene;

/// Stands for the top of the sandbox in the paths of the inventory.
pub const TOP: &str = "/SANDBOX";
pub const UNIT_FILE: &str = "units/etcd.service";
pub const SWAP_BLOCK: &str = "units/etcd.service.d/etcd-ha-swapping.conf";
pub const RETIREMENT_MARK: &str = "units/etcd.service.d/etcd-ha-retired.conf";

/// A condition of the host that changes the answers of stand-ins.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Quirk {
    MemberIsHealthy,
    /// The member's CPU time grows.
    MemberIsBusy,
    MemberStartedLongAgo,
    /// The member ends only by SIGKILL.
    StopHangs,
    /// With the generation `old-1`, the member logs this message and never gets ready.
    OldReleaseLogs(&'static str),
    /// The snapshot that the member receives from the leader grows.
    TransferGrows,
    TransferEnds,
    /// Another user can write to the config folder.
    ConfigIsOpen,
    /// No folder can be created in the data folder.
    DataDiskIsFull,
    SnapshotRestoreFails,
    /// `sync` is that of uutils, which needs a flag.
    Uutils,
}

#[derive(Debug, Clone)]
pub struct FakeHost {
    pub disk: FakeDisk,
    pub systemd: FakeSystemd,
    pub quirks: Vec<Quirk>,
    /// The user who owns the data folders.
    pub data_owner: String,
}

/// Returns a healthy cluster whose first host has its paths in the sandbox.
pub fn create_scene() -> Scene {
    Scene::deployed().below(["opt", "config", "data", "bin"].map(|folder| format!("{TOP}/{folder}")))
}

impl FakeHost {
    /// A host with the folders for a member, but without a member.
    pub fn empty() -> Self {
        let mut disk = FakeDisk::default();
        for folder in ["bin", "config/generations", "data", "specs", "units/multi-user.target.wants", "wal"] {
            disk.insert(folder, Inode::Folder);
        }
        Self { disk, systemd: FakeSystemd::stopped(), quirks: Vec::new(), data_owner: "etcd".to_owned() }
    }

    pub fn has(&self, quirk: Quirk) -> bool {
        self.quirks.contains(&quirk)
    }

    /// Returns a copy of the host with a change.
    pub fn with(&self, change: impl FnOnce(&mut Self)) -> Self {
        let mut host = self.clone();
        change(&mut host);
        host
    }

    pub fn with_quirk(&self, quirk: Quirk) -> Self {
        self.with(|host| host.quirks.push(quirk))
    }

    /// Adds a generation: a folder with the member's options, its unit, and a link to its release.
    pub fn add_generation(&mut self, name: &str, release: &str) {
        let folder = format!("config/generations/{name}");
        self.disk.write(&format!("{folder}/etcd.conf"), &format!("ETCD_NAME={name}\nHA_GENERATION={name}"));
        self.disk.write(&format!("{folder}/etcd.service"), &format!("unit of {name}"));
        self.disk.link(&format!("{folder}/bin"), &format!("../../../opt/releases/{release}"));
    }

    /// Turns the generation in `folder` into one that a takeover has kept of an adopted member.
    pub fn make_generation_foreign(&mut self, folder: &str) {
        self.disk.remove(&format!("{folder}/etcd.service"));
        self.disk.write(&format!("{folder}/unit"), "foreign unit");
        self.disk.write(&format!("{folder}/drop-ins/site.conf"), "foreign drop-in");
    }

    /// Activates a generation, and has the member run with it.
    pub fn run_generation(&mut self, name: &str) {
        self.disk.link("config/active", &format!("generations/{name}"));
        self.disk.write(UNIT_FILE, &format!("unit of {name}"));
        self.systemd.is_enabled = true;
        self.systemd.reload(&self.disk);
        self.systemd.start_member(&self.disk, &[]);
    }

    /// Returns the generation to which a link in the config folder leads.
    pub fn generation_at(&self, link: &str) -> Option<&str> {
        self.disk.read(&format!("config/{link}"))?.strip_prefix("generations/")
    }
}
