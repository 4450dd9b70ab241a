//! A model of systemd with the member's unit, its rollback timer, and one unit that depends on the member.

use crate::disk::FakeDisk;
use crate::host::{Quirk, RETIREMENT_MARK, SWAP_BLOCK, UNIT_FILE};

pub const MEMBER_PID: &str = "4242";
pub const UPTIME_SECONDS: u64 = 9000;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FakeSystemd {
    /// The member's state, as `systemctl is-active` prints it.
    pub activity: &'static str,
    /// The generation with which the member's process was started. `None` without a process.
    pub running_generation: Option<String>,
    pub is_enabled: bool,
    pub timer_runs: bool,
    pub dependent_runs: bool,
    /// The text of the unit at the last reload.
    loaded_unit: Option<String>,
    /// The drop-ins that forbade a start at the last reload.
    loaded_blocks: Vec<&'static str>,
}

fn find_blocks(disk: &FakeDisk) -> Vec<&'static str> {
    [SWAP_BLOCK, RETIREMENT_MARK].into_iter().filter(|block| disk.has(block)).collect()
}

impl FakeSystemd {
    pub fn stopped() -> Self {
        Self {
            activity: "inactive",
            running_generation: None,
            is_enabled: false,
            timer_runs: false,
            dependent_runs: false,
            loaded_unit: None,
            loaded_blocks: Vec::new(),
        }
    }

    /// Whether a user or another unit could start the member, now or after a power cut.
    pub fn could_start_member(&self, disk: &FakeDisk) -> bool {
        let blocks = find_blocks(disk);
        let starts_now = self.loaded_unit.is_some() && !blocks.iter().any(|block| self.loaded_blocks.contains(block));
        let starts_after_power_cut = disk.has(UNIT_FILE) && !blocks.iter().any(|block| disk.is_synced(block));
        starts_now || starts_after_power_cut
    }

    pub fn reload(&mut self, disk: &FakeDisk) {
        self.loaded_unit = disk.read(UNIT_FILE).map(str::to_owned);
        self.loaded_blocks = find_blocks(disk);
    }

    fn needs_reload(&self, disk: &FakeDisk) -> bool {
        self.loaded_unit.as_deref() != disk.read(UNIT_FILE) || self.loaded_blocks != find_blocks(disk)
    }

    /// Starts the member with the active generation. Panics if systemd would refuse, or use an outdated unit.
    pub fn start_member(&mut self, disk: &FakeDisk, quirks: &[Quirk]) {
        assert!(find_blocks(disk).is_empty(), "the member is started in spite of a block");
        assert!(!self.needs_reload(disk), "the member is started with an outdated unit");
        assert_eq!(self.running_generation, None, "the member is started while it runs");
        let generation = disk.read("config/active").unwrap().trim_start_matches("generations/");
        let old_release_fails = quirks.iter().any(|quirk| matches!(quirk, Quirk::OldReleaseLogs(_)));
        self.activity = if old_release_fails && generation == "old-1" { "activating" } else { "active" };
        self.running_generation = Some(generation.to_owned());
    }

    pub fn stop_member(&mut self) {
        self.activity = "inactive";
        self.running_generation = None;
    }

    /// Returns the output of `systemctl show` or `systemctl is-active`. Panics at unknown arguments, such as a wrong unit.
    pub fn answer_query(&self, arguments: &str, disk: &FakeDisk, quirks: &[Quirk]) -> String {
        let answer = match arguments {
            "is-active etcd.service" => self.activity,
            "is-active -q etcd.service" => "",
            "is-active -- app.service" if self.dependent_runs => "active",
            "is-active -- app.service" | "is-active etcd-rollback.service etcd-rollback-now.service" => "inactive",
            "show etcd.service -p MainPID --value" if self.running_generation.is_some() => MEMBER_PID,
            "show etcd.service -p MainPID --value" => "0",
            "show etcd.service -p LoadState --value" if self.loaded_unit.is_some() => "loaded",
            "show etcd.service -p LoadState --value" => "not-found",
            "show etcd.service -p ControlGroup,FreezerState" => "FreezerState=running",
            "show etcd.service -p NeedDaemonReload --value" if self.needs_reload(disk) => "yes",
            "show etcd.service -p NeedDaemonReload --value" => "no",
            "show etcd.service -p ExecMainStartTimestampMonotonic --value" => {
                let second = if quirks.contains(&Quirk::MemberStartedLongAgo) { 1 } else { UPTIME_SECONDS - 1 };
                return std::time::Duration::from_secs(second).as_micros().to_string();
            }
            "show -p RequiredBy,RequisiteOf,BoundBy,ConsistsOf --value -- etcd.service" if self.dependent_runs => {
                "app.service"
            }
            "show -p RequiredBy,RequisiteOf,BoundBy,ConsistsOf --value -- etcd.service"
            | "show -p RequiredBy,RequisiteOf,BoundBy,ConsistsOf --value -- app.service" => "",
            "show -p SubState --value -- app.service" => "running",
            // The dependent unit ended before the member's start, so no user has stopped it since.
            "show -p ActiveExitTimestampMonotonic --value -- app.service" => "1",
            "show -p ActiveEnterTimestampMonotonic --value etcd.service" => "2",
            _ => panic!("the model lacks `systemctl {arguments}`"),
        };
        answer.to_owned()
    }

    /// Carries out a `systemctl` command. Panics at unknown arguments, such as a wrong unit.
    pub fn apply_command(&mut self, arguments: &str, disk: &FakeDisk, quirks: &[Quirk]) {
        match arguments {
            "start --no-block etcd.service" => self.start_member(disk, quirks),
            "stop etcd.service" | "kill -s KILL etcd.service" => self.stop_member(),
            "daemon-reload" => self.reload(disk),
            "enable --quiet etcd.service" | "disable --quiet etcd.service" => {
                self.is_enabled = arguments.starts_with("enable");
                self.reload(disk);
            }
            "reenable --quiet --no-reload etcd.service" => self.is_enabled = true,
            "stop etcd-rollback.timer" => self.timer_runs = false,
            "stop -- app.service" => self.dependent_runs = false,
            "start --no-block -- app.service" => self.dependent_runs = true,
            "reset-failed etcd.service"
            | "reset-failed etcd-rollback-now.service"
            | "stop etcd-rollback-dependents.timer" => {}
            _ => panic!("the model lacks `systemctl {arguments}`"),
        }
    }
}
