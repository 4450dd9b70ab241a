//! The scripts that the model writes into units and jobs, or hands to the tasks, with their inputs.

use crate::host::{APPEND_TO_LOG, AS_USER, ENTER, LISTENS, OPEN_ETCDCTL, POD_FILES, POD_PROGRAMS, SYNC};

const DATABASE: &str = include_str!("desired/database.sh");
const FAILURE: &str = include_str!("desired/backup_job/failure.sh");
const BACKUP_FOLDER: &str = include_str!("desired/backup_job/folder.sh");
const BACKUP_RESERVE: &str = include_str!("desired/backup_job/reserve.sh");

common::scripts! {
    /// Tries what the host's programs can do, and answers with its exit status.
    AbilitiesScript { first, links, closing } = [LISTENS, include_str!("host/abilities.sh")];

    /// Replaces the host's record of what was deployed.
    StoreSpecsScript { spec_file, specs } = [include_str!("host/store_specs.sh")];

    /// The function `mark`, which notes the time and the last applied raft entry.
    TimeMarksScript { database, marks } = [DATABASE, include_str!("desired/time_marks.sh")];

    /// Keeps a member down after a boot if a newer cluster has replaced its own. The host stores it, and the unit runs it.
    BootCheckScript { account, config, database, wal, member, certificate, endpoints, state } =
        [AS_USER, DATABASE, include_str!("desired/boot_check.sh")];

    /// The functions that copy the programs of etcd's static pod. The calls follow it.
    PodProgramsScript { data, pod_folder } = [ENTER, POD_FILES, POD_PROGRAMS];

    /// Prepares a member's folder for the backups of a member that has left.
    ExpectBackupsScript { cluster, member, folder, is_default, active, database, wal, marks } =
        [ENTER, FAILURE, BACKUP_FOLDER, BACKUP_RESERVE, include_str!("desired/backup_job/expect.sh")];

    /// Takes a backup on a member, or maintains its database. The functions that reach the targets precede it.
    ///
    /// A deploy compares the digest of this text, so even a changed comment in a part replaces the job on all members.
    BackupJobScript {
        job, active, fence, database, rewound_log, endpoint, tls, cluster, member, schedule, folder, metrics, keep,
        keep_periods, is_default, compress, pki_record, history, targets, wal, makes_room, backup_unit, unit, lock, size_limit,
        maintenance_command, compacts, default_quota, default_retention, defragments, safe_versions, compact_from, near_quota, least_gain,
        defragmentation_reserve,
    } = [
        SYNC,
        OPEN_ETCDCTL,
        ENTER,
        FAILURE,
        BACKUP_FOLDER,
        include_str!("desired/backup_job/retention.sh"),
        BACKUP_RESERVE,
        include_str!("desired/backup_job/space.sh"),
        include_str!("desired/backup_job/members.sh"),
        include_str!("desired/backup_job/take.sh"),
        include_str!("desired/backup_job/turns.sh"),
        include_str!("desired/backup_job/s3.sh"),
        include_str!("desired/backup_job/targets.sh"),
        include_str!("desired/backup_job/metrics.sh"),
        APPEND_TO_LOG,
        include_str!("desired/backup_job/compaction.sh"),
        include_str!("desired/backup_job/defragmentation.sh"),
        include_str!("desired/backup_job/maintenance.sh"),
        include_str!("desired/backup_job.sh"),
    ];
}
