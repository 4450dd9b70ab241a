//! The scripts that reach, lock, observe and probe a host, with their inputs.

use super::script::{
    AS_USER, DELETED_FILES, FREEZER, LAYOUT1, OF_DISK, ORIGIN, RETIRE, SELINUX, START_BLOCK, STARTED, STOP_UNIT,
    UNTRUSTED, VISIBLE, WAL_HEAD, WORK,
};
use model::host::{ENTER, LISTENS, OPEN_ETCDCTL, POD_FILES, POD_PROGRAMS, SYNC};

const DEPENDENTS: &str = include_str!("dependents.sh");
const LOCK_FUNCTIONS: &str = include_str!("lock_functions.sh");
const MEMBER: &str = include_str!("member.sh");
const POD_API_SERVER: &str = include_str!("pod/api_server.sh");
const POD_MANIFESTS: &str = include_str!("pod/manifests.sh");
const SPAWNING: &str = include_str!("spawning.sh");

common::scripts! {
    /// The root shell, which runs all other scripts. Each further request assigns the inputs again.
    FrameScript { marker, input, on_terminal, has_dialogue, stays } = [SYNC, include_str!("frame.sh")];

    /// The beginning of a script whose output is streamed.
    BeginStreamScript {} = [include_str!("stream.sh")];

    /// Ends the processes of a streamed script once the controller is gone.
    WatchStreamScript { process, group, started } = [include_str!("watch.sh")];

    /// The beginning of each script of a run. It fails if the run has lost the lock.
    LockGuardScript { lock, run, works, lost, lost_status } = [include_str!("lock_guard.sh")];

    /// Takes the host's lock, and holds it.
    TakeLockScript { lock, own, head, again, silence, aftermath } =
        [LOCK_FUNCTIONS, ORIGIN, include_str!("lock_take.sh")];

    /// Prints who holds the lock.
    LockStatusScript { lock } = [LOCK_FUNCTIONS, VISIBLE, include_str!("lock_status.sh")];

    /// Takes the lock away from a run.
    BreakLockScript { lock, run } = [LOCK_FUNCTIONS, include_str!("lock_break.sh")];

    /// Has systemd run another script as soon as this run gives up its lock.
    AfterRunScript { lock, later } = [include_str!("after_run.sh")];

    /// Prints the facts about a host.
    ObserveScript {
        delimiter, again, checked, adopted, is_pod, sources, logs, setting_files, mark, layout1_mark, unit, unit_file, account,
        installers, install, config, data, wal, bin, trash, old_data, restore_data, backup_job, backup_unit, maintenance_unit, marks_unit,
        firewall, spec_file, connection_mark, ports, port_filter, routes, former_routes, properties, watch_seconds,
    } = [
        WORK,
        RETIRE,
        START_BLOCK,
        OF_DISK,
        AS_USER,
        STARTED,
        SELINUX,
        include_str!("packages.sh"),
        include_str!("drop_ins.sh"),
        include_str!("kept_files.sh"),
        WAL_HEAD,
        include_str!("never_started.sh"),
        SPAWNING,
        include_str!("started_since.sh"),
        LAYOUT1,
        include_str!("layout1_observe.sh"),
        UNTRUSTED,
        DELETED_FILES,
        FREEZER,
        include_str!("observe/output.sh"),
        include_str!("observe/system.sh"),
        include_str!("observe/unit.sh"),
        include_str!("observe/processes.sh"),
        include_str!("observe/runtime.sh"),
        include_str!("observe/oom_kill.sh"),
        include_str!("observe/paths.sh"),
        include_str!("observe/config.sh"),
        include_str!("observe/data.sh"),
        include_str!("observe/network.sh"),
        include_str!("observe.sh"),
    ];

    /// The functions with which [`ObserveScript`] reports a static pod.
    ObservePodScript in ObserveScript {} = [LISTENS, POD_FILES, include_str!("observe/pod.sh")];

    /// Prints the unit's journal, its state over time, and who listens on the ports.
    CloseUpScript { unit, data, ports, lines_at_most, bytes_at_most } =
        [OF_DISK, UNTRUSTED, include_str!("close_up.sh")];

    /// Measures how long writes to the data disk take.
    MeasureDiskScript { data, seconds_at_most, writes } = [ENTER, AS_USER, include_str!("disk.sh")];

    /// Prints a member's files.
    InstalledFilesScript {
        install, config, data, wal, bin, unit_file, spec_file, mark, layout1_mark, trash, old_data, restore_data,
        connection_mark,
    } = [OF_DISK, LAYOUT1, RETIRE, START_BLOCK, include_str!("installed.sh")];

    /// Prints the host's memory, limits and mounts.
    ResourcesScript { open_files, paths } = [UNTRUSTED, include_str!("resources.sh")];

    /// Prints the part of the journal that its arguments select.
    JournalScript {} = [include_str!("journal.sh")];

    /// Prints the log of etcd's static pod and exits, unless the member has a unit.
    PodLogScript { unit, since, until, last, follow } = [include_str!("pod_log.sh")];

    /// The functions of each script that works on a member. [`member_script`](super::member_script) adds a section to it.
    MemberScript { config, bin, layout1_mark, unit, unit_file, timer, run_rollback, endpoint, peer_port } = [
        ENTER,
        LISTENS,
        OPEN_ETCDCTL,
        SPAWNING,
        DEPENDENTS,
        START_BLOCK,
        FREEZER,
        STOP_UNIT,
        MEMBER,
        include_str!("unit.sh"),
        RETIRE,
        LAYOUT1,
        include_str!("layout1_keep.sh"),
    ];

    /// Replaces the functions that stop and start a unit by those for a static pod of kubeadm.
    PodMemberScript in MemberScript { data, wal_folder, pod_folder, return_unit, return_script, run_return } =
        [POD_FILES, POD_PROGRAMS, POD_MANIFESTS, POD_API_SERVER, include_str!("pod/member.sh")];

    /// Puts the parked manifests back. The host stores it, and runs it without the controller.
    ReturnManifestsScript { data, wal_folder, peer_port, return_unit } =
        [SYNC, LISTENS, POD_FILES, POD_MANIFESTS, POD_API_SERVER, include_str!("pod/return.sh")];

    /// Creates the config folder if it is missing.
    CreateConfigScript in MemberScript {} = ["[ -e \"$CONFIG\" ] || enter \"$CONFIG\" 755\n"];

    /// Changes into the config folder. A host with layout 1 gets its generations.
    EnterConfigScript in MemberScript {} = ["enter_config \"$CONFIG\"\nif is_layout1; then keep_found; fi\n"];

    /// Returns to the generation before the last change. The host stores it, and runs it without the controller.
    RollbackScript { config, unit, unit_file, timer, run_rollback, endpoint, peer_port, longest, busy, data } = [
        SYNC,
        ENTER,
        LISTENS,
        OPEN_ETCDCTL,
        SPAWNING,
        DEPENDENTS,
        START_BLOCK,
        FREEZER,
        STOP_UNIT,
        MEMBER,
        WORK,
        include_str!("rollback.sh"),
    ];

    /// Listens on a port until its input ends.
    ListenScript { address, port } = [LISTENS, include_str!("../probe/listen.sh")];

    /// Prints the exit status of a failed lookup of a name.
    IsNameKnownScript { name } = ["getent hosts \"$NAME\" >/dev/null || echo $?"];

    /// Prints the addresses of a name in the background, each after the number `index`.
    ResolveNameScript { name, index } = ["timeout 5 getent ahosts \"$NAME\" | sed \"s/^/$INDEX /\" &\n"];

    /// Functions that look up names and addresses. The caller appends the calls.
    LookupsScript {} = [include_str!("../probe/lookups.sh")];
}
