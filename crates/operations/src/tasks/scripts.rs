//! The scripts of the tasks, with their inputs.

use hosts::host::scripts::MemberScript;
use hosts::host::{AS_USER, DELETED_FILES, FREEZER, RETIRE, SELINUX, START_BLOCK, STOP_UNIT, WORK};
use model::host::{ENTER, OPEN_ETCDCTL};

const SCHEDULE_RETURN: &str = "if [ -n \"$RETURN_AFTER\" ]; then schedule_return \"$RETURN_AFTER\"; fi\n";

common::scripts! {
    /// Installs the backup job from its input, or removes the job.
    ScheduleBackupsScript { job, name, maintenance, files } = [ENTER, include_str!("backup/schedule_backups.sh")];

    /// Tries the backup job, and prints why it fails.
    TryBackupJobScript { job, run, limit } = [include_str!("backup/try_backup_job.sh")];

    /// Starts the backup job, and does not wait for it.
    StartBackupJobScript { name } = [include_str!("backup/start_backup_job.sh")];

    /// Installs or removes the unit that notes the time marks.
    InstallTimeMarksScript { name, member, text } = [include_str!("backup/time_marks.sh")];

    /// Writes its input to a file.
    CopyFileScript { dest, digest, mode, owner } = [ENTER, include_str!("general/copy.sh")];

    /// Succeeds if a file has this content, mode and owner.
    IsCopiedScript { dest, digest, mode, owner, owners } = [include_str!("general/is_copied.sh").trim_ascii_end()];

    /// Creates the system user and the folders.
    PrepareHostScript { account, data, bin, folders } = [ENTER, include_str!("install/prepare_host.sh")];

    /// Gives the folders their SELinux labels.
    LabelFoldersScript in PrepareHostScript { labels, generic } = [SELINUX, include_str!("install/labels.sh")];

    /// Stages a release. A section that defines the function `obtain` precedes it.
    StageReleaseScript { releases, config, bin, version, name, sha256, top, binaries, seconds_at_most, kept } =
        [AS_USER, ENTER, include_str!("install/stage_release.sh")];

    /// Defines `obtain` to unpack an archive from the input.
    UnpackReleaseScript in StageReleaseScript { nice, is_far } = [include_str!("install/unpack_release.sh")];

    /// Sends the binaries of a release to another host.
    SendReleaseScript { folder, binaries, sha256, to, port, first_byte, longest } =
        [include_str!("install/send_release.sh")];

    /// Defines `obtain` to receive the binaries from another host.
    ReceiveReleaseScript in StageReleaseScript { address, sizes, total, digests, first_byte, longest } =
        [include_str!("install/receive_release.sh")];

    /// Writes a generation from its input.
    StageConfigScript { config, generation, release, files, copies } =
        [ENTER, AS_USER, include_str!("install/stage_config.sh")];

    /// Keeps the unit and the program that another tool has set up, as the active generation.
    KeepFoundScript in MemberScript {
        account, old_user, kept, program, version, releases, ours, staged, environment, owner, packages,
    } = [include_str!("install/keep_found.sh")];

    /// Activates a staged generation, and may start the rollback timer.
    ActivateScript in MemberScript {
        rewritten, generation, fallback, join, timeout, rollback, unconfirmed, enabled, layout, binaries,
    } = [include_str!("install/activate.sh")];

    /// Stops the rollback timer, and makes the last change final.
    ConfirmScript in MemberScript {} = ["stop_timer\nconfirm\n"];

    /// Deletes the generations to which no link leads.
    DeleteStagedScript in MemberScript {} = ["require_own\nprune\n"];

    /// Has systemd run the stored rollback script now.
    RollBackNowScript in MemberScript {} = [include_str!("install/rollback.sh")];

    /// Resolves the rules, and defines the functions for ufw and firewalld.
    FirewallScript { program, unit, record, addresses, rules, frozen } = [include_str!("install/firewall.sh")];

    /// Prints the firewall's rules, and those that it lacks.
    InspectFirewallScript in FirewallScript {} = [include_str!("install/firewall/inspect.sh")];

    /// Makes the rules the only ones that the firewall has for the member.
    SetFirewallScript in FirewallScript {} = [include_str!("install/firewall/set.sh")];

    /// Stops the member permanently, and deletes its files.
    RemoveMemberFilesScript {
        unit_file, spec_file, timer, unit, units, data, files, folders, keeps_data, trash, config,
    } = [ENTER, RETIRE, START_BLOCK, FREEZER, STOP_UNIT, include_str!("install/remove_member_files.sh")];

    /// Keeps clients on other machines from a learner. A unit runs it.
    HoldClientsScript in MemberScript { addresses } = [include_str!("membership/hold_clients.sh")];

    /// Starts the unit that runs [`HoldClientsScript`].
    StartHoldScript { hold, hold_script } = [include_str!("membership/start_hold.sh")];

    /// Closes the connections of a dead peer.
    ClosePeerStreamsScript { peer_address, own_port } = [include_str!("membership/close_peer_streams.sh")];

    /// Stops the unit that runs [`HoldClientsScript`].
    EndHoldScript { hold } = ["systemctl stop \"$HOLD\" 2>/dev/null || :\n"];

    /// Stops a removed member, and moves its data aside.
    RetireDataScript in MemberScript { has_our_unit, data, deletes_keys, wal, old, rest_of, successors } =
        [include_str!("membership/retire_data.sh")];

    /// The steps of a restore, as functions. The calls follow it.
    RestoringScript in MemberScript { account, our_account, take_data, data, wal, aside, leads } =
        [AS_USER, include_str!("restore/restoring.sh")];

    /// Tests for what the steps of a restore need. The calls follow it.
    RestorePrerequisitesScript {} = [ENTER, AS_USER, include_str!("restore/prerequisites.sh")];

    /// Keeps a member that takes no part in a restore from starting.
    LeaveOutScript in MemberScript { backup, maintenance, successors, kind, cause } = [include_str!("restore/leave_out.sh")];

    /// Lets a member start again if its retirement mark is of this kind, and although peers may run the undone cluster.
    ReadmitScript in MemberScript { kind, undone_cluster } =
        ["note_undone_cluster \"$UNDONE_CLUSTER\"\nif is_retired_by \"$KIND\"; then unretire; fi\n"];

    /// Kills the member, and starts it again.
    CrashScript in MemberScript {} = [include_str!("service/crash.sh")];

    /// Exits with an error unless the host is to be rebooted.
    IsRebootDueScript { required } = ["(\n", include_str!("service/reboot_due.sh"), ") || exit\n"];

    /// Asks the members of other clusters on the host whether their clusters can spare them.
    AskNeighboursScript { units, first } = [OPEN_ETCDCTL, include_str!("service/reboot_neighbours.sh")];

    /// Stops the member, and reboots the host.
    RebootScript in MemberScript {} = [include_str!("service/reboot.sh")];

    /// Continues a process that is suspended.
    ResumeScript { unit, etcd_pid } = [FREEZER, STOP_UNIT, include_str!("service/resume.sh")];

    /// Prints `idle` if the member's process makes no progress.
    IsWorkingScript { busy, data, wal, etcd_pid } = [WORK, include_str!("service/is_working.sh")];

    /// Writes the member's deleted, open files back, and kills it.
    KillMemberScript in MemberScript { aside, data, wal, etcd_pid } =
        [AS_USER, DELETED_FILES, include_str!("service/kill_member.sh")];

    /// Restarts the member.
    RestartScript in MemberScript { data, is_new_learner, limit, renew, wants_sample } =
        [WORK, include_str!("service/stalled_learner.sh"), include_str!("service/restart.sh")];

    /// Replaces the member's static pod by a new one.
    RestartPodScript in MemberScript { return_after } = [SCHEDULE_RETURN, "restart_pod\n"];

    /// Stops the API server beside a static pod.
    StopApiServerScript in MemberScript { return_after } = [SCHEDULE_RETURN, "stop_api_server 2\n"];

    /// Starts the API server beside a static pod, and prints a line if it does not become ready again.
    StartApiServerScript in MemberScript { limit } =
        ["unpark kube-apiserver.yaml\ncancel_return\nstart_api_server \"$LIMIT\"\n"];

    /// Stores the options for the first start of a new member in a static pod.
    PrepareJoinScript in MemberScript { join } = [include_str!("membership/prepare_join.sh")];

    /// Lets systemd start the member again.
    UnblockStartScript { unit_file } = [START_BLOCK, "unblock_start\nsystemctl daemon-reload\n"];

    /// Installs the check that keeps a member of a replaced cluster down after a boot.
    InstallBootCheckScript { unit_file, drop_in, script } = [START_BLOCK, include_str!("service/install_boot_check.sh")];

    /// Starts the unit from any state, and waits until the member listens or has crashed.
    StartScript in MemberScript { stop, renew, rounds, skips_boot_check } =
        [include_str!("service/start.sh"), include_str!("service/wait_for_port.sh")];

    /// Starts the units that depend on the member, and prints those that do not come up.
    StartDependentsScript in MemberScript { limit } = [include_str!("service/start_dependents.sh")];

    /// Succeeds if another unit would start the member again after a stop.
    WouldBeStartedScript { unit } = [include_str!("service/would_be_started.sh")];

    /// Stops the member, and waits until it has ended.
    StopScript in MemberScript { blocks } = [include_str!("service/stop.sh")];

    /// Stops the units that depend on the member.
    StopDependentsScript in MemberScript { limit, renew } = [include_str!("service/stop_dependents.sh")];

    /// Stops and disables a member that another tool has set up.
    StopFoundScript in MemberScript {} = [include_str!("service/stop_found.sh")];
}
