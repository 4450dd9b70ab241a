//! The files with which a member takes backups by itself.

use super::config::own_address;
use super::sha256;
use crate::host::SYNC;
use crate::host::{BackupTimer, ENTER, HostLayout, MARK, OPEN_ETCDCTL, run_own, with_parameters};
use crate::inventory::{Host, Inventory};
use std::collections::BTreeMap;
use zeroize::Zeroizing;

/// The job's script, without its parameters.
const SCRIPT: [&str; 11] = [
    SYNC,
    OPEN_ETCDCTL,
    ENTER,
    include_str!("backup_job/failure.sh"),
    include_str!("backup_job/folder.sh"),
    include_str!("backup_job/members.sh"),
    include_str!("backup_job/turns.sh"),
    include_str!("backup_job/s3.sh"),
    include_str!("backup_job/targets.sh"),
    include_str!("backup_job/metrics.sh"),
    include_str!("backup_job.sh"),
];

/// Files by their names.
pub type JobFiles = BTreeMap<String, Zeroizing<String>>;

/// The part of the job that is the same for all members. It has their credentials.
#[derive(Clone, Default)]
pub struct BackupJob {
    pub files: JobFiles,
    /// For each target's number, the shell functions that name it and reach it.
    pub senders: BTreeMap<usize, String>,
    /// The targets for which the members get a session token.
    pub expiring: Vec<String>,
}

impl BackupJob {
    /// The same job for members that log in with a password.
    #[must_use]
    pub fn with_login(mut self, login: &etcd::api::Login) -> Self {
        self.files.insert("login".to_owned(), format!("{}:{}\n", login.user, *login.password).into());
        self
    }

    /// All files of the job on a host.
    #[must_use]
    pub fn files(&self, inventory: &Inventory, host: &Host) -> JobFiles {
        let (settings, layout) = (&inventory.backup, HostLayout::of(host));
        let (job, cluster, schedule) =
            (layout.backup_folder(), &inventory.cluster, settings.schedule.as_deref().unwrap_or_default());
        let client = if settings.client.is_some() { format!("{job}/client") } else { layout.certificate("server") };
        // A path has no spaces.
        let tls = format!("--cacert {} --cert {client}.pem --key {client}-key.pem", layout.certificate("ca.pem"));
        let tls = if host.tls.serves_http() { String::new() } else { tls };
        let metrics = settings.metrics_folder.as_ref().map(|folder| format!("{folder}/{}.prom", layout.backup_unit()));
        let script = with_parameters(
            &[
                ("JOB", &job),
                ("ACTIVE", &layout.active()),
                ("FENCE", &layout.fence_file()),
                ("DATABASE", &format!("{}/member/snap/db", host.paths.data)),
                ("REWOUND_LOG", &if settings.rewind { layout.wal.as_str() } else { "" }),
                ("ENDPOINT", &own_address(host).url()),
                ("TLS", &tls),
                ("CLUSTER", cluster),
                ("MEMBER", &host.name),
                ("SCHEDULE", &schedule),
                ("FOLDER", &settings.member_folder),
                ("METRICS", &metrics.as_deref().unwrap_or_default()),
                ("KEEP", &settings.keep.unwrap_or_default().last),
                ("TARGETS", &self.senders.keys().map(|number| format!("{number} ")).collect::<String>()),
            ],
            &self.senders.values().map(String::as_str).chain(SCRIPT).collect::<String>(),
        );
        let head = format!("{MARK}\n[Unit]\nDescription=backup of etcd cluster {cluster}\n");
        let run = run_own(&job, "run.sh", "");
        let service =
            format!("{head}\n[Service]\nType=oneshot\nExecStart=/bin/sh -c '{run}'\nTimeoutStartSec=2h\nNice=10\n");
        let timer =
            format!("{head}\n[Timer]\nOnCalendar={schedule}\nAccuracySec=1s\n\n[Install]\nWantedBy=timers.target\n");
        let own = [("run.sh", format!("{MARK}\n{script}")), ("unit.service", service), ("unit.timer", timer)];
        // Whoever replaces or removes the job deletes that file.
        let own = own.into_iter().chain(metrics.map(|path| ("metrics", path)));
        self.files.clone().into_iter().chain(own.map(|(name, text)| (name.to_owned(), text.into()))).collect()
    }

    /// The digest that a host with these files reports. systemd has a second copy of the units.
    #[must_use]
    pub fn digest(files: &JobFiles) -> String {
        let units = files.iter().filter(|(name, _)| name.starts_with("unit."));
        BackupTimer::digest_of(files.iter().chain(units).map(|(_, text)| sha256(text.as_bytes())))
    }
}

#[cfg(test)]
mod tests;
