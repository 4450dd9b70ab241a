//! The facts about the processes and units of etcd on a host.

use crate::host::{ConnectionMarks, DropIns, SpecRecord, StartBlock, Started, Supervisor};
use std::collections::{BTreeMap, BTreeSet};

/// How the member is started, and how its start goes.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Service {
    pub supervisor: Supervisor,
    /// The manifests, if the inventory is of a cluster of kubeadm.
    pub pod: Option<Box<crate::host::StaticPod>>,
    /// The unit file's content.
    pub unit_text: Option<String>,
    /// A drop-in that replaces the program of etcd's unit.
    pub replaces: Option<String>,
    pub drop_ins: DropIns,
    /// How the process of an adopted member was started, or else how its unit would start one, unless that is ours.
    pub started: Option<Started>,
    /// How the unit of a running adopted member would start the next process. Its files may have changed since the last start.
    pub next_start: Option<Started>,
    /// The units that ran until a command stopped the member, and that were not seen active since.
    pub stopped_dependents: BTreeSet<String>,
    pub connection_marks: ConnectionMarks,
    /// What keeps systemd from starting the member.
    pub start_blocks: BTreeSet<StartBlock>,
    /// The first line of the script that checks a start after a boot, if the unit has that check.
    pub boot_check: Option<String>,
    /// Whether that check keeps the member down, since a newer cluster has replaced its own.
    pub is_kept_down: bool,
    /// Whether the unit's process has ended while systemd kept the unit frozen. Only a reboot lets that unit start again.
    pub stays_frozen: bool,
    /// How much the process has worked, if it is still starting: CPU time in hundredths of a second, plus pages read
    /// from disk.
    pub work: Option<u64>,
    /// How many bytes of the leader's snapshot the member has received, if a transfer is under way.
    pub incoming_snapshot: Option<u64>,
    /// The last journal lines of the unit, if it crashed.
    pub journal: String,
}

/// Other installations of etcd on the same host.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Neighbours {
    /// Another etcd, if the unit has no process. While its process is starting: another etcd that uses its data.
    pub process: Option<OtherEtcd>,
    /// The units of other clusters' members that etcd-ha set up there, and whether each runs. One that was disabled is left out.
    pub units: BTreeMap<String, bool>,
    /// All of the host's services that have processes.
    pub running_services: BTreeSet<String>,
    /// The specs of members with other units.
    pub specs: Vec<SpecRecord>,
    /// The config folder of a member that was set up with another `paths.config`, but has never started.
    pub never_started: Option<String>,
}

/// A process with the name `etcd` that does not belong to the unit.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OtherEtcd {
    /// Its process ID.
    pub process: u32,
    /// Whether it uses the data directory of the inventory.
    pub uses_data: bool,
    /// Whether it is the main process of the service that its control group names.
    pub is_main_process: bool,
    /// Its control group, which names the unit or the pod: `/system.slice/etcd-main.service`.
    pub group: String,
}

impl OtherEtcd {
    /// The systemd service that exists to run it.
    #[must_use]
    pub fn service(&self) -> Option<&str> {
        self.group.rsplit('/').next().filter(|name| self.is_main_process && name.ends_with(".service"))
    }
}

/// The unit's running process.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Process {
    /// The digest of everything with which it was started, if our unit started it.
    pub generation: Option<String>,
    /// Its environment variables of interest, as `NAME=value`.
    pub variables: BTreeSet<String>,
}
