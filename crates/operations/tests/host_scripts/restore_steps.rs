//! The scripts that the tasks of a restore send to a host, and when each is due.

use crate::host::{FakeHost, TOP, create_scene};
use crate::programs::ProgramCall;
use crate::restore_invariants::{
    DataPlaces, read_data, require_old_data, require_safe_start, require_safe_step, require_truthful_stage,
};
use crate::sandbox::{SNAPSHOT, Sandbox, ScriptRun};
use model::cluster::restore::{Action, Restore};
use model::cluster::scene::Scene;
use model::desired::sha256;
use model::host::{Former, RestoreRecord};
use operations::tasks::{restoring_script, swap_data_script};

/// The text that stands for the member's data before the restore.
pub const OLD_DATA: &str = "old";
/// The folder of the tested restore in each data folder.
pub const RESTORE_FOLDER: &str = "restore-abc";
pub const EARLIER_RESTORE_FOLDER: &str = "restore-111";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RestoreStep {
    StageData,
    Stop,
    Swap,
    Start,
    OpenFence,
    Finish,
    DiscardOldData,
    Cancel,
    Unstage,
    StopForUndo,
    SwapBack,
}

/// Returns the stage that the host has recorded for the tested restore. `None` if it knows only another restore, or none.
pub fn read_stage(host: &FakeHost) -> Option<&str> {
    if host.disk.read("config/restore/folder") != Some(RESTORE_FOLDER) {
        return None;
    }
    host.disk.read("config/restore/stage")
}

impl RestoreStep {
    /// Whether a run after an interruption takes this step. It follows the `check` of the step's task.
    fn is_due(self, host: &FakeHost) -> bool {
        let stage = read_stage(host);
        let member_runs = host.systemd.running_generation.is_some();
        let member_may_run = member_runs || host.systemd.is_enabled;
        match self {
            Self::StageData => matches!(stage, None | Some("staging")),
            Self::Stop => stage == Some("staged") || member_may_run,
            Self::Swap => stage == Some("stopped"),
            Self::Start => !member_runs,
            Self::OpenFence => host.disk.has("config/fence") || member_runs,
            Self::Finish => stage == Some("verified"),
            Self::DiscardOldData => true,
            Self::Cancel | Self::Unstage => matches!(stage, Some("staging" | "staged")),
            Self::StopForUndo if stage == Some("undoing") => member_may_run,
            Self::StopForUndo => matches!(stage, Some("stopped" | "swapped" | "verified" | "done")),
            Self::SwapBack => stage == Some("undoing"),
        }
    }
}

fn create_record() -> RestoreRecord {
    RestoreRecord {
        cluster_id: 0xabc,
        source: "backup.db".into(),
        sha256: sha256(SNAPSHOT),
        size: SNAPSHOT.len() as u64,
        number: 1,
        begun: model::cluster::scene::now(),
        version: semver::Version::new(3, 5, 16),
        token: "token".into(),
        revision: 1,
        bump: 0,
        compacted: 0,
        keys: 1,
        hash: 0,
        members: 3,
        serving: 3,
        recovers: false,
        undoes: false,
        raft_index: None,
        users: Default::default(),
        compared_by: Default::default(),
        former: Former::default(),
    }
}

/// Returns the call of `stage_data`. `abandoned_folder` is that of a restore that was only staged, or empty.
pub fn format_stage_call(abandoned_folder: &str, release: &str, expected_snapshot: &str) -> String {
    let digest = sha256(expected_snapshot);
    // The last letters stand for the checksum, which the host gets from the controller.
    let (database, checksum) = expected_snapshot.split_at(expected_snapshot.len() - 2);
    let snapshot = format!("{digest} '' {} {}", database.len(), data_encoding::BASE64.encode(checksum.as_bytes()));
    format!("stage_data 'the record' '{abandoned_folder}' {TOP}/opt/releases/{release} {snapshot} --name=node01")
}

/// Runs the scripts of a restore in a sandbox, and checks the invariants between their steps.
pub struct RestoreDriver<'a> {
    sandbox: &'a Sandbox,
    /// What the controller knows about the cluster.
    pub scene: Scene,
}

impl<'a> RestoreDriver<'a> {
    /// The host has a separate folder for its WAL, so a swap takes several renames.
    pub fn new(sandbox: &'a Sandbox) -> Self {
        // The swap is the only script that depends on this fact, and the unit is disabled by then.
        let mut scene = create_scene().facts(|facts| facts.unit.enabled = "disabled".into());
        scene.inventory.hosts[0].paths.wal = Some(format!("{TOP}/wal"));
        scene.restore = Some(Restore::of(Action::Restore, create_record()));
        Self { sandbox, scene }
    }

    /// The name of the generation with the options of the restored cluster.
    pub fn restored_generation(&self) -> &str {
        &self.scene.desired().generation
    }

    /// Returns the product's script with these calls of functions in `restoring.sh`.
    pub fn assemble_calls(&self, calls: &str) -> String {
        restoring_script(&self.scene.node(&self.scene.cluster()), calls)
    }

    /// Returns the script that the controller sends for a step.
    fn assemble_step(&self, step: RestoreStep, host: &FakeHost) -> String {
        let abandoned_folder = match host.disk.read("config/restore/stage") {
            Some("staging" | "staged") => host.disk.read("config/restore/folder").unwrap(),
            _ => "",
        };
        let stage_call = format_stage_call(abandoned_folder, "3.5.16", SNAPSHOT);
        self.assemble_calls(match step {
            RestoreStep::StageData => &stage_call,
            RestoreStep::Stop => "take_down stopped",
            RestoreStep::Swap => return swap_data_script(&self.scene.node(&self.scene.cluster())).unwrap(),
            // The part of `start.sh` that applies to a stopped and enabled member.
            RestoreStep::Start => r#"unblock_start; reload; systemctl start --no-block "$UNIT""#,
            RestoreStep::OpenFence => "open_fence",
            RestoreStep::Finish => "write restore/stage done",
            RestoreStep::DiscardOldData => "discard_old_data",
            RestoreStep::Cancel => "cancel",
            RestoreStep::Unstage => "unstage",
            RestoreStep::StopForUndo => "take_down undoing",
            RestoreStep::SwapBack => "swap_back",
        })
    }

    /// Checks all invariants of a restore. `initial_host` is the host before the present script.
    fn check_invariants(&self, initial_host: &FakeHost, host: &FakeHost, next_step: Option<&ProgramCall>) {
        let mut all_places = vec![DataPlaces::new("data", "member")];
        if self.scene.inventory.hosts[0].paths.wal.is_some() {
            all_places.push(DataPlaces::new("wal", "wal"));
        }
        let had_old_data = initial_host.disk.files.keys().any(|path| initial_host.disk.read(path) == Some(OLD_DATA));
        // The old data may go once no record leads an undo to it, not even after a power cut.
        let is_discarded = read_data(host, "data/member") == Some(SNAPSHOT)
            && !host.disk.has("config/restore")
            && host.disk.is_synced("config/restore");
        for places in &all_places {
            if had_old_data && !is_discarded {
                require_old_data(host, places);
            }
            require_truthful_stage(host, places);
        }
        require_safe_start(host, &all_places, self.restored_generation());
        if let Some(step) = next_step {
            require_safe_step(host, step, &all_places);
        }
    }

    /// Runs a script to its end. The name of the restored generation depends on random keys, so the trace has a fixed one.
    pub fn run_script(&self, host: &FakeHost, script: &str) -> ScriptRun {
        let mut run = self.sandbox.run(host, script, &|now, next_step| self.check_invariants(host, now, next_step));
        run.trace = run.trace.replace(self.restored_generation(), "restored-1");
        run
    }

    pub fn run_step(&self, host: &FakeHost, step: RestoreStep) -> ScriptRun {
        self.run_script(host, &self.assemble_step(step, host))
    }

    /// Takes those of the steps that are due, and returns the host after them.
    pub fn run_due_steps(&self, host: &FakeHost, steps: &[RestoreStep]) -> FakeHost {
        let mut host = host.clone();
        for &step in steps {
            if step.is_due(&host) {
                host = self.run_step(&host, step).expect_success();
            }
        }
        host
    }

    /// Kills the script of a step after each of its changes. `check` gets the host after the kill, and the host after the whole
    /// script. Returns the latter.
    pub fn kill_after_each_change(
        &self,
        host: &FakeHost,
        step: RestoreStep,
        check: impl Fn(&FakeHost, &FakeHost),
    ) -> FakeHost {
        let script = self.assemble_step(step, host);
        let whole_run = self.run_script(host, &script);
        assert!(!whole_run.kill_points.is_empty(), "{}", whole_run.trace);
        for &kill_point in &whole_run.kill_points {
            let killed = self
                .sandbox
                .kill_at(kill_point, host, &script, &|now, next_step| self.check_invariants(host, now, next_step));
            check(&killed.host, &whole_run.host);
        }
        whole_run.expect_success()
    }
}
