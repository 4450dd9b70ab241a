//! The files with which a member takes backups by itself.

use super::addresses::own_address;
use super::sha256;
use crate::host::{BackupTimer, HostLayout, MARK, build_pod_program_functions, run_own};
use crate::inventory::{Host, Inventory};
use crate::scripts::BackupJobScript;
use common::script::ScriptSection;
use std::collections::BTreeMap;
use zeroize::Zeroizing;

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

/// Returns the shell code with which each run of a pod's backup job follows kubeadm's upgrades. Empty for a member with a unit.
fn build_preparation_for_pod(host: &Host) -> String {
    if !host.is_pod() {
        return String::new();
    }
    let layout = HostLayout::of(host);
    let mut calls = "copy_pod_programs".to_owned();
    for (name, path) in &layout.certificate_sources {
        calls += &format!("; link_certificate {name} {}", common::shell::quote(path));
    }
    // A plan runs the job with the argument `denied`, and must change nothing.
    format!("{}is_pod=yes\nif [ \"${{1:-}}\" != denied ]; then {calls}; fi\n", build_pod_program_functions(&layout))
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
        let active = if host.is_pod() { layout.pod_folder() } else { layout.active() };
        let client =
            if settings.client_of_job().is_some() { format!("{job}/client") } else { format!("{active}/ssl/server") };
        // A path has no spaces.
        let tls = format!("--cacert {active}/ssl/ca.pem --cert {client}.pem --key {client}-key.pem");
        let tls = if host.tls.serves_http() { String::new() } else { tls };
        let metrics = settings.metrics_folder.as_ref().map(|folder| format!("{folder}/{}.prom", layout.backup_unit()));
        let keep = settings.keep_on_members();
        let script = BackupJobScript {
            job: &job,
            active: &active,
            fence: &layout.fence_file(),
            database: &format!("{}/member/snap/db", host.paths.data),
            rewound_log: &if settings.rewind { layout.wal.as_str() } else { "" },
            endpoint: &own_address(host).url(),
            tls: &tls,
            cluster,
            member: &host.name,
            schedule: &schedule,
            folder: &settings.member_folder,
            metrics: &metrics.as_deref().unwrap_or_default(),
            keep: &keep.last,
            keep_periods: &format!("{} {} {} {}", keep.hourly, keep.daily, keep.weekly, keep.monthly),
            is_default: &settings.is_default_job,
            compress: &settings.compress,
            pki_record: &format!("{}/pki-record", host.paths.config),
            history: &format!("/var/log/etcd-ha/{cluster}.log"),
            targets: &self.senders.keys().map(|number| format!("{number} ")).collect::<String>(),
        };
        let senders: String = self.senders.values().map(String::as_str).collect();
        let text = script.preceded_by(ScriptSection::from_code(senders + &build_preparation_for_pod(host)));
        let head = format!("{MARK}\n[Unit]\nDescription=backup of etcd cluster {cluster}\n");
        let run = run_own(&job, "run.sh", "");
        let service =
            format!("{head}\n[Service]\nType=oneshot\nExecStart=/bin/sh -c '{run}'\nTimeoutStartSec=2h\nNice=10\n");
        let timer =
            format!("{head}\n[Timer]\nOnCalendar={schedule}\nAccuracySec=1s\n\n[Install]\nWantedBy=timers.target\n");
        let own = [("run.sh", format!("{MARK}\n{text}")), ("unit.service", service), ("unit.timer", timer)];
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
