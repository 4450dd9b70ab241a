//! All tasks that a playbook can use: one file per task in the folder of its group, and one line below for each.
//!
//! A task has a *check*, a pure function of the observed state that returns the changes to make, and an *apply*, which
//! makes them. After an apply, the engine observes again, and the check must find nothing left to do.

#[macro_use]
mod kinds;
mod access;
mod backup;
mod check;
mod context;
mod decision;
mod engine_tasks;
mod entry;
mod general;
mod install;
mod membership;
mod restore;
pub mod scripts;
mod service;
mod task;
#[cfg(test)]
pub(crate) mod tests;
mod upgrade;

pub use access::apply_users::ApplyUsers;
pub(crate) use access::apply_users::require_rights_to_hold;
pub(crate) use access::{close_connections::CloseConnections, mark_connections::MarkConnections};
pub use backup::check_backup_job::CheckBackupJob;
pub use backup::snapshot::Snapshot;
pub use backup::write_keys::WriteKeys;
pub(crate) use check::check_peers::CheckPeers;
pub(crate) use check::tls_fit::{Issued, require_tls_fit};
pub use context::{Applied, TaskContext};
pub use decision::{Decision, ObservedIn, ShortForm, Summary, TextDiff, Topic, Waiting};
pub use entry::{Entry, TaskKind};
pub use general::template::VARIABLES;
pub(crate) use install::certificates::{no_other_list, require_unfrozen, same_trust};
pub use install::change_pki::ChangePki;
pub(crate) use install::firewall::are_clients_limited;
pub use install::firewall::{Firewall, Inspection, Inspections};
pub use install::rollback::{BUSY, GRACE, roll_back, roll_back_now_script, timer_rollback_script};
pub(crate) use install::stage_config::StageConfig;
pub use membership::unretired;
pub(crate) use membership::{prepare_join::PrepareJoin, return_manifest::ReturnManifest};
pub(crate) use restore::discard_old_data::DiscardOldData;
pub(crate) use restore::open_fence::is_closed_to_clients;
pub use restore::restoring::restoring_script;
pub use restore::swap_back::UndoMethod;
pub use restore::swap_data::swap_data_script;
pub(crate) use service::await_members::{AwaitMembers, is_quorum_possible_without, list_hosts_that_stay_down};
pub(crate) use service::compact::Compact;
pub(crate) use service::force_restart::ForceRestart;
pub use service::pod::may_host_return_manifests;
pub(crate) use service::resume::Resume;
pub(crate) use service::save_open_files::SaveOpenFiles;
pub use service::wait_healthy::STEADY;
pub(crate) use service::wait_healthy::was_turned_away;
pub use task::Mode;

use hosts::fleet::{Fleet, TaskError};
use model::cluster::{Cluster, HostNode};
use task::{ControllerTask, HostTask, none};

tasks! {
    /// A task that runs on hosts, with its parameters.
    HostTaskKind: HostTask on HostNode<'_>, with TaskContext<'_> {
        /// Check that the host can run a member, and has no foreign data. With `any_version`, whatever version its member runs.
        check::preflight::Preflight,
        /// Create the system user and the folders.
        install::prepare_host::PrepareHost,
        /// Upload the release, and unpack it beside the others.
        install::stage_release::StageRelease,
        /// Upload configuration, certificates and unit, beside the active ones.
        install::stage_config::StageConfig,
        /// Remove a member from the cluster whose data is gone or damaged.
        membership::remove_member::RemoveMember,
        /// Stop a removed member permanently, and move its data aside.
        membership::retire_data::RetireData,
        /// Add a member to an existing cluster.
        membership::add_member::AddMember,
        /// Tell the other members the new address of a member. With `as_active`, the one in its active files.
        membership::move_member::MoveMember,
        /// Let members without a quorum meet at the addresses that their hosts had before.
        membership::former_addresses::FormerAddresses,
        /// Activate the staged files.
        install::activate::Activate,
        /// Activate the staged files at once if only the member's own certificates are new.
        install::activate_certificates::ActivateCertificates,
        /// Check that the files from before the last change still fit the host and the data.
        check::check_previous::CheckPrevious,
        /// Activate the files from before the last change. With `spec_only`, only record the earlier settings if they need the same files.
        install::activate_previous::ActivatePrevious,
        /// Delete the files that were staged, but never activated.
        install::delete_staged::DeleteStaged,
        /// Start the member. With `new`, only if its cluster is new, or before its next minor version.
        service::start::Start,
        /// Restart the member if it is down or its process does not match the active files, with `always` in any case.
        service::restart::Restart,
        /// Close the clients' connections if they may have access that was taken away, one member at a time. Restart the member where `ss -K` fails.
        access::close_connections::CloseConnections,
        /// Give a member a vote once it has all data.
        membership::promote_member::PromoteMember,
        /// Reboot the host. Without `all`, not within an hour after its last boot; with `if_required`, only if its updates need it.
        service::reboot::Reboot,
        /// Kill the member, and start it again 5 seconds later.
        service::crash::Crash,
        /// Defragment the member if that frees enough, or if the database is full. A leader hands over its leadership first.
        service::defragment::Defragment,
        /// Stop the member.
        service::stop::Stop,
        /// Keep the unit and the program of an adopted member, for a rollback.
        install::keep_found::KeepFound,
        /// Stop an adopted member that is not taken over, also for reboots.
        service::stop_found::StopFound,
        /// Stop the member permanently, and delete its files. With `data`, delete its data, too.
        install::remove_member_files::RemoveMemberFiles,
        /// Check that the host has the programs for scheduled backups.
        backup::check_backup_job::CheckBackupJob,
        /// Install the backup timer if the inventory has a schedule, and try its job; with `optional`, a failure is only a warning. Without a schedule, or with `remove`, remove it. The same goes for the service of `auto_maintain`, and the time marks of `backup.rewind`.
        backup::schedule_backups::ScheduleBackups,
        /// Restore: check that the host can take part.
        restore::check_restore::CheckRestore,
        /// Restore: upload the snapshot unless the host has it, and restore it beside the member's data.
        restore::stage_data::StageData,
        /// Restore: stop the member, also for reboots.
        restore::stop_for_swap::StopForSwap,
        /// Restore: put the restored data in place, and keep clients out.
        restore::swap_data::SwapData,
        /// Restore: start the member.
        restore::start_restored::StartRestored,
        /// Restore: stop the member, so that its next start serves clients.
        restore::open_fence::OpenFence,
        /// Restore: note that it is complete.
        restore::finish_restore::FinishRestore,
        /// Restore: return to the data from before. With `staged`, to a copy of it that was restored anew.
        restore::swap_back::SwapBack,
        /// Delete the data that restores have put aside.
        restore::discard_old_data::DiscardOldData,
        /// Run the command `argv`, `on` the host or the controller, if the path `creates` is missing and the command `unless` fails. Stop it after `timeout`.
        general::command::Command,
        /// Copy the controller's file `src` to the path `dest`, with `mode` and `owner`.
        general::copy::Copy,
        /// Bring the systemd `unit` into a `state`, and enable it or not.
        general::systemd::Systemd,
        /// Wait for a `port` or a `path`.
        general::wait_for::WaitFor,
    }
    of the engine {
        /// Move leadership to another member before this one is taken down.
        service::move_leadership::MoveLeadership,
        /// Wait until the member is healthy.
        service::wait_healthy::WaitHealthy,
        /// Stop the rollback timer of a healthy member.
        install::confirm::Confirm,
        /// Note that the clients' connections have to be closed.
        access::mark_connections::MarkConnections,
        /// Stop the units that systemd would stop with the member.
        service::stop_dependents::StopDependents,
        /// Start the units that systemd has stopped with the member.
        service::start_dependents::StartDependents,
        /// Let the next start of a static pod join the cluster.
        membership::prepare_join::PrepareJoin,
        /// Restart a new member's pod from kubeadm's manifest.
        membership::return_manifest::ReturnManifest,
        /// Continue the member's process if it is suspended.
        service::resume::Resume,
        /// Write deleted, open data files back to the disk, and stop the member.
        service::save_open_files::SaveOpenFiles,
        /// Kill the member if it does not answer or has deleted data files, and start it again.
        service::force_restart::ForceRestart,
    }
}

tasks! {
    /// A task that runs once, on the controller.
    ControllerTaskKind: ControllerTask on Cluster<'_>, with Fleet {
        /// Fetch and check the release.
        install::fetch_release::FetchRelease,
        /// Issue the certificates. With `admin`, also renew the admin certificate now, and not after the run.
        install::certificates::Certificates,
        /// With `firewall: manage`, open the members' ports on all hosts. With `close: unused` or `all`, close ports instead.
        install::firewall::Firewall,
        /// Check that every host reaches every other's peer port.
        check::check_peers::CheckPeers,
        /// Have the member leave the cluster that `etcd-ha remove` names.
        membership::leave_cluster::LeaveCluster,
        /// Check that everything to be deleted belongs to this cluster.
        check::check_owner::CheckOwner,
        /// If the version is about to change, check that all members have the same data.
        check::compare_members::CompareMembers,
        /// Take a snapshot of the data. With `before: upgrade`, `destroy` or `restore`, only if that needs one.
        backup::snapshot::Snapshot,
        /// If members are to run an earlier minor version, have the cluster agree on that first.
        upgrade::downgrade::Downgrade,
        /// If members are to run the next minor version, have them take raft snapshots.
        upgrade::take_raft_snapshots::TakeRaftSnapshots,
        /// Compact the history if nothing else does, or if the database is full.
        service::compact::Compact,
        /// If the database was full and every member has room again, have the cluster accept writes. With `in_force`, by the quota with which the members run instead of the inventory's.
        service::disarm_alarm::DisarmAlarm,
        /// If etcd has found different data and all members have the same again, have the cluster accept writes.
        service::disarm_corrupt::DisarmCorrupt,
        /// Restore: check that no silent host is back and, in a recovery, that no member has taken a write since the copy. Otherwise, start the stopped members again.
        restore::check_logs::CheckLogs,
        /// Restore: disable the hosts that take no part, and note them on the others. With `only_note`, disable none.
        restore::leave_out::LeaveOut,
        /// Undo: allow the hosts that the restore left out to start again.
        restore::readmit_left_out::ReadmitLeftOut,
        /// Stop looking for the host that `etcd-ha remove` names. With `gone`, also if it cannot be reached.
        restore::forget_left_out::ForgetLeftOut,
        /// Restore: compare the members with the backup, and disarm its alarms.
        restore::verify_restore::VerifyRestore,
        /// Restore: take away the access that the inventory lacks. With `only_read_passwords`, change nothing yet.
        restore::restrict_users::RestrictUsers,
        /// Recovery: download the data of a member that has opened alone, and compare its hash.
        restore::compare_with_copy::CompareWithCopy,
        /// Check that all members are healthy.
        check::health::Health,
    }
    of the engine {
        /// Renew, revoke or rotate in the PKI folder.
        install::change_pki::ChangePki,
        /// Bring etcd's users and their rights to what the inventory says.
        access::apply_users::ApplyUsers,
        /// Write keys of a backup.
        backup::write_keys::WriteKeys,
        /// Wait for members that may come up by themselves.
        service::await_members::AwaitMembers,
    }
}
