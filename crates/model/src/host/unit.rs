//! The state of etcd's systemd unit.

use super::start_block::drop_blocks_from;
use std::collections::{BTreeMap, BTreeSet};

/// The output of `systemctl show` for a unit (systemd's D-Bus properties).
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct UnitState {
    /// `loaded`, `not-found`, `masked`, `bad-setting`, …
    pub load: String,
    /// `active`, `activating`, `deactivating`, `inactive` or `failed`.
    pub active: String,
    /// `running`, `start`, `auto-restart`, `dead`, …
    pub sub: String,
    /// How the service ended last: `success`, `exit-code`, `signal`, `timeout`, …
    pub result: String,
    /// The exit status of the last main process.
    pub exit_status: i32,
    /// The main process, or 0.
    pub main_pid: u32,
    /// The number of restarts by systemd.
    pub restarts: u32,
    /// `enabled`, `disabled`, …
    pub enabled: String,
    /// The active unit file.
    pub fragment: String,
    /// Whether the file has changed since systemd read it.
    pub needs_reload: bool,
    /// Drop-in files of the unit, without our blocks of its start.
    pub drop_ins: String,
    /// The units of other programs that systemd stops and restarts with this one.
    pub dependents: BTreeSet<String>,
    /// When the last main process was started, in microseconds since the boot.
    pub started_at: u64,
    /// When the service last became ready, in microseconds since the boot.
    pub ready_at: u64,
}

impl UnitState {
    /// The properties to ask for.
    pub const PROPERTIES: &'static str = "LoadState,ActiveState,SubState,Result,ExecMainStatus,MainPID,NRestarts,\
         UnitFileState,FragmentPath,NeedDaemonReload,DropInPaths,Job,RequiredBy,RequisiteOf,BoundBy,ConsistsOf,\
         ExecMainStartTimestampMonotonic,ActiveEnterTimestampMonotonic,FreezerState";

    /// What systemd says about a unit that does not exist.
    #[must_use]
    pub fn not_found() -> Self {
        Self {
            load: "not-found".into(),
            active: "inactive".into(),
            sub: "dead".into(),
            result: "success".into(),
            ..Self::default()
        }
    }

    pub fn parse(properties: &BTreeMap<&str, &str>) -> Self {
        let text = |name: &str| properties.get(name).copied().unwrap_or_default().to_owned();
        let number = |name: &str| text(name).parse::<u64>().unwrap_or_default();
        // In the middle of `systemctl restart`, a unit is inactive for a moment, and its start is queued.
        let active = text("ActiveState");
        let starts = active == "inactive" && !text("Job").is_empty();
        let (started_at, ready_at) =
            (number("ExecMainStartTimestampMonotonic"), number("ActiveEnterTimestampMonotonic"));
        // systemd calls it a failure if it had to kill a service that did not stop in time.
        let killed = active == "failed" && text("Result") == "timeout" && was_ready(started_at, ready_at);
        let dependents = ["RequiredBy", "RequisiteOf", "BoundBy", "ConsistsOf"].map(text).join(" ");
        Self {
            dependents: units_in(&dependents).filter(|unit| !unit.ends_with("-ha-marks.service")).collect(),
            load: text("LoadState"),
            active: if starts {
                "activating".to_owned()
            } else if killed {
                "inactive".to_owned()
            } else {
                active
            },
            // systemd 254 has a second name for the end of that state.
            sub: text("SubState").trim_end_matches("-queued").to_owned(),
            result: text("Result"),
            exit_status: text("ExecMainStatus").parse().unwrap_or_default(),
            main_pid: text("MainPID").parse().unwrap_or_default(),
            restarts: text("NRestarts").parse().unwrap_or_default(),
            enabled: text("UnitFileState"),
            fragment: text("FragmentPath"),
            needs_reload: text("NeedDaemonReload") == "yes",
            drop_ins: drop_blocks_from(&text("DropInPaths")),
            started_at,
            ready_at,
        }
    }

    /// Whether systemd has found the unit, and could read it.
    pub fn is_loaded(&self) -> bool {
        self.load == "loaded"
    }

    pub fn is_masked(&self) -> bool {
        self.load == "masked"
    }

    /// Whether a boot starts the unit.
    pub fn is_enabled(&self) -> bool {
        self.enabled == "enabled"
    }

    /// Whether the unit has a process, ready or still starting.
    #[must_use]
    pub fn runs(&self) -> bool {
        self.main_pid != 0
    }

    /// Whether the service is ready.
    #[must_use]
    pub fn ready(&self) -> bool {
        self.active == "active" && self.runs()
    }

    /// Whether the unit has no process, and systemd neither starts one nor has given up.
    #[must_use]
    pub fn stopped(&self) -> bool {
        !self.runs() && matches!(self.active.as_str(), "inactive" | "")
    }

    /// Whether systemd is ending the process, which may be a part of a restart.
    #[must_use]
    pub fn is_stopping(&self) -> bool {
        self.active == "deactivating"
    }

    /// Whether the process ended, and systemd will restart it or has given up.
    #[must_use]
    pub fn crashed(&self) -> bool {
        self.active == "failed" || self.sub == "auto-restart"
    }

    /// Whether SIGKILL has ended the last process after that had become ready.
    #[must_use]
    pub fn was_killed_while_ready(&self) -> bool {
        const SIGKILL: i32 = 9;
        self.result == "signal" && self.exit_status == SIGKILL && was_ready(self.started_at, self.ready_at)
    }

    /// Whether the process has crashed, or systemd restarted it and it is not ready yet.
    #[must_use]
    pub fn keeps_crashing(&self) -> bool {
        self.crashed() || (self.restarts > 0 && !self.ready())
    }

    /// Whether the member is about to come up by itself: its process is starting, or systemd is about to restart one
    /// that had been ready. A process that ended before it was ready will most likely do so again.
    #[must_use]
    pub fn comes_up(&self) -> bool {
        self.active == "activating" && (self.sub != "auto-restart" || was_ready(self.started_at, self.ready_at))
    }

    /// Whether it keeps crashing, and was not merely killed once.
    #[must_use]
    pub fn fails_to_start(&self) -> bool {
        self.keeps_crashing() && !(self.crashed() && self.comes_up())
    }

    /// Whether the unit neither serves nor is about to.
    #[must_use]
    pub fn is_down(&self) -> bool {
        !self.runs() || self.crashed()
    }

    /// The state for messages, with details of a failure.
    #[must_use]
    pub fn describe(&self) -> String {
        let mut text = format!("{} ({})", self.active, self.sub);
        if self.result != "success" && !self.result.is_empty() {
            text += &format!(", last result {}", self.result);
            // It is 0 if no main process was started.
            if self.exit_status != 0 {
                text += &format!(" with status {}", self.exit_status);
            }
        }
        match self.restarts {
            0 => {}
            1 => text += ", restarted once by systemd",
            times => text += &format!(", restarted {times} times by systemd"),
        }
        text
    }
}

/// Whether the last process became ready, by when it was started and when the service last became ready. systemd resets
/// the first time at each start, so that stays 0 if a step before the process fails.
fn was_ready(started_at: u64, ready_at: u64) -> bool {
    started_at > 0 && ready_at >= started_at
}

/// The names of units in a list from a host. systemd quotes those with a backslash.
pub fn units_in(list: &str) -> impl Iterator<Item = String> {
    let is_name = |name: &String| name.chars().all(|c| c.is_ascii_alphanumeric() || r":-_.@\".contains(c));
    list.split_whitespace().map(|name| name.trim_matches('"').replace(r"\\", r"\")).filter(is_name).take(100)
}
