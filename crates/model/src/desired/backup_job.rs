//! The files with which a member takes backups, and maintains its database, by itself.

use super::addresses::own_address;
use super::safeguards::may_shorten_default_retention;
use super::sha256;
use crate::cluster::space::{self, quota_in_settings};
use crate::history::{MAINTENANCE_COMMAND, SIZE_LIMIT};
use crate::host::{BackupTimer, HostLayout, LOCK_FOLDER, MARK, build_pod_program_functions, run_own};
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
    if !host.supervisor().has_programs_in_image() {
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

/// The path of the file with the job's metrics.
fn find_metrics_file(inventory: &Inventory, layout: &HostLayout) -> Option<String> {
    let folder = inventory.backup.metrics_folder.as_ref()?;
    Some(format!("{folder}/{}.prom", layout.backup_unit()))
}

/// The members agree on the order of their defragmentations only if each can tell which others are near their quota.
fn have_all_members_one_quota(inventory: &Inventory) -> bool {
    inventory
        .hosts
        .array_windows()
        .all(|[one, next]| quota_in_settings(&one.settings) == quota_in_settings(&next.settings))
}

/// The service and the timer for backups.
fn build_backup_units(cluster: &str, job_folder: &str, schedule: &str) -> [(&'static str, String); 2] {
    let head = format!("{MARK}\n[Unit]\nDescription=backup of etcd cluster {cluster}\n");
    let run = run_own(job_folder, "run.sh", "");
    let service =
        format!("{head}\n[Service]\nType=oneshot\nExecStart=/bin/sh -c '{run}'\nTimeoutStartSec=2h\nNice=10\n");
    let timer =
        format!("{head}\n[Timer]\nOnCalendar={schedule}\nAccuracySec=1s\n\n[Install]\nWantedBy=timers.target\n");
    [("unit.service", service), ("unit.timer", timer)]
}

/// The service runs all the time, since a timer would write to the journal at each look. Its runtime directory shows that it runs.
fn build_maintenance_unit(cluster: &str, layout: &HostLayout) -> String {
    let run = run_own(&layout.backup_folder(), "run.sh", "maintain");
    let name = layout.maintenance_unit();
    // A running unit with the mark in its first line counts as a member. SIGPIPE ends the watches that no process reads any more.
    format!(
        "[Unit]\n{MARK}\nDescription=maintenance of etcd cluster {cluster}\n\n\
         [Service]\nType=exec\nExecStart=/bin/sh -c '{run}'\nRuntimeDirectory={name}\nRestart=on-failure\nRestartSec=30\n\
         IgnoreSIGPIPE=no\n\n\
         [Install]\nWantedBy=multi-user.target\n"
    )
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
        let layout = HostLayout::of(host);
        let mut own = vec![("run.sh", self.build_script(inventory, host))];
        if let Some(schedule) = &inventory.backup.schedule {
            own.extend(build_backup_units(&inventory.cluster, &layout.backup_folder(), schedule));
        }
        if inventory.do_members_maintain_themselves() {
            own.push(("unit.maintain", build_maintenance_unit(&inventory.cluster, &layout)));
        }
        // Whoever replaces or removes the job deletes that file.
        own.extend(find_metrics_file(inventory, &layout).map(|path| ("metrics", path)));
        let mut files = self.files.clone();
        files.extend(own.into_iter().map(|(name, text)| (name.to_owned(), text.into())));
        files
    }

    fn build_script(&self, inventory: &Inventory, host: &Host) -> String {
        let (settings, layout) = (&inventory.backup, HostLayout::of(host));
        let (job, cluster, schedule) =
            (layout.backup_folder(), &inventory.cluster, settings.schedule.as_deref().unwrap_or_default());
        let active = if host.supervisor().has_programs_in_image() { layout.pod_folder() } else { layout.active() };
        let client =
            if settings.client_of_job().is_some() { format!("{job}/client") } else { format!("{active}/ssl/server") };
        // A path has no spaces.
        let tls = format!("--cacert {active}/ssl/ca.pem --cert {client}.pem --key {client}-key.pem");
        let tls = if host.tls.serves_http() { String::new() } else { tls };
        let safe_versions = etcd::version::list_first_with_safe_unattended_defrag();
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
            metrics: &find_metrics_file(inventory, &layout).unwrap_or_default(),
            keep: &keep.last,
            keep_periods: &format!("{} {} {} {}", keep.hourly, keep.daily, keep.weekly, keep.monthly),
            is_default: &settings.is_default_job,
            compress: &settings.compress,
            pki_record: &format!("{}/pki-record", host.paths.config),
            history: &format!("/var/log/etcd-ha/{cluster}.log"),
            targets: &self.senders.keys().map(|number| format!("{number} ")).collect::<String>(),
            wal: &layout.wal,
            makes_room: &settings.may_delete_for_room(),
            backup_unit: &layout.backup_unit(),
            unit: &layout.unit,
            lock: &LOCK_FOLDER,
            size_limit: &SIZE_LIMIT,
            maintenance_command: &MAINTENANCE_COMMAND,
            compacts: &may_shorten_default_retention(inventory, host),
            default_quota: &etcd::options::DEFAULT_QUOTA_BYTES,
            default_retention: &space::DEFAULT_RETENTION,
            defragments: &have_all_members_one_quota(inventory),
            safe_versions: &safe_versions.map(|version| format!("{version} ")).collect::<String>(),
            compact_from: &space::COMPACT_FROM,
            near_quota: &space::NEAR_QUOTA,
            least_gain: &space::LEAST_GAIN,
            defragmentation_reserve: &space::DEFRAGMENTATION_RESERVE,
        };
        let senders: String = self.senders.values().map(String::as_str).collect();
        let text = script.preceded_by(ScriptSection::from_code(senders + &build_preparation_for_pod(host)));
        format!("{MARK}\n{text}")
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
