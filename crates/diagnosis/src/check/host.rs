//! Judges one host by its facts and measurements.

use super::finding::{CheckResult, Source, Verdict};
use super::{disk, file_systems, log_space};
use crate::fitness::{DATA_SPACE, MAX_SKEW, NOTED_SKEW, OLDEST_SYSTEMD, Objection, RELEASE_SPACE, Subject, Weight};
use common::release::Arch;
use common::text::human_bytes;
use etcd::options::{ADVISED_QUOTA_BYTES, DEFAULT_HEARTBEAT_MS};
use model::cluster::space::quota_in_settings;
use model::desired::unit::OPEN_FILES;
use model::host::facts::System;
use model::host::{HostFacts, Resources, Space};
use model::inventory::Host;

/// The minimum memory, in bytes: 2 GB, less what the kernel and the firmware reserve.
const SMALL_MEMORY: u64 = 1_800_000_000;
/// The number of open files that etcd reserves for itself. It does not start with a limit up to this.
const RESERVED_FILES: u64 = 150;

/// Everything that is known about a host.
pub struct HostCheck<'a> {
    pub host: &'a Host,
    pub facts: &'a HostFacts,
    /// The objections of a deploy.
    pub objections: Vec<Objection>,
    pub resources: Result<Resources, String>,
    /// The durations of synced writes, in seconds. `None` if they were not measured.
    pub disk: Option<Result<Vec<f64>, String>>,
    /// Whether the data directories of all hosts were compared.
    pub compared: bool,
    /// The time from which all existing certificates are valid, in seconds since the epoch.
    pub valid_from: Option<f64>,
}

impl HostCheck<'_> {
    pub fn judge(&self) -> Vec<CheckResult> {
        let HostFacts { system: System { kernel, machine, .. }, .. } = self.facts;
        let mut all = vec![
            self.or_objection(
                CheckResult::new("system", Verdict::Ok, format!("{kernel} {machine}"))
                    .expected(format!("Linux on {}", Arch::ALL.map(Arch::as_str).join(" or ")), Source::PLATFORMS),
                &[Subject::System, Subject::Architecture],
            ),
        ];
        if kernel != "Linux" {
            return all;
        }
        all.extend(self.system());
        match &self.resources {
            Ok(resources) => all.extend(self.capacity(resources)),
            Err(why) => all.push(CheckResult::new("resources", Verdict::Warning, format!("not measured: {why}"))),
        }
        let heartbeat = self.host.settings.get("heartbeat-interval").and_then(|value| value.parse().ok());
        all.extend(self.disk.as_ref().map(|times| disk::judge(times, heartbeat.unwrap_or(DEFAULT_HEARTBEAT_MS))));
        all
    }

    fn system(&self) -> Vec<CheckResult> {
        let (host, facts) = (self.host, self.facts);
        let ok = |subject, measured: &str| CheckResult::new(subject, Verdict::Ok, measured);
        let systemd = facts.system.systemd.map_or_else(|| "systemd".to_owned(), |version| version.to_string());
        let user = if self.objects(Subject::Privilege) { "" } else { "root" };
        let ports = format!("{} and {}", host.peer_port, host.client_port);
        let ports = format!("{ports} {}", if facts.unit.runs() { "are used by its member" } else { "are free" });
        let data = match (facts.data.is_some(), self.compared) {
            (false, _) => "empty",
            (true, true) => "belongs to this cluster",
            (true, false) => "not compared with the data of all hosts",
        };
        let oldest = format!("{OLDEST_SYSTEMD} or newer");
        let rows: [(_, &str, &str, &[Subject]); 7] = [
            ("systemd", &systemd, &oldest, &[Subject::Systemd]),
            ("privilege", user, "root", &[Subject::Privilege]),
            ("commands", "all found", "coreutils, tar, gzip, systemd", &[Subject::Commands]),
            ("machine", "unique", "not the same machine as another host", &[Subject::Machine]),
            ("foreign files", "none", "only files that etcd-ha installed", &[Subject::Foreign]),
            ("ports", &ports, "not used by other programs", &[Subject::ClientPort, Subject::PeerPort]),
            ("data", data, "empty, or of this cluster", &[Subject::Data]),
        ];
        let mut all: Vec<CheckResult> = rows
            .into_iter()
            .map(|(name, measured, threshold, subjects)| {
                self.or_objection(ok(name, measured).expected(threshold, Source::ETCD_HA), subjects)
            })
            .collect();
        for (name, subject) in [
            ("version", Subject::Version),
            ("last change", Subject::LastChange),
            ("dependent units", Subject::Dependents),
            ("files of settings", Subject::Files),
            ("manifests", Subject::Manifests),
            ("start without data", Subject::FirstStart),
            ("drop-ins", Subject::DropIns),
        ] {
            if self.objects(subject) {
                all.push(self.or_objection(ok(name, ""), &[subject]));
            }
        }
        all.extend(self.clock());
        all
    }

    fn clock(&self) -> Vec<CheckResult> {
        let mut all = Vec::new();
        let zone = self.resources.as_ref().ok().and_then(|resources| resources.zone.as_deref());
        if let Some(skew) = self.facts.system.clock_skew {
            let way = if skew > 0.0 { "ahead" } else { "behind" };
            let clock = CheckResult::new("clock", Verdict::Ok, format!("{:.2} s {way}", skew.abs())).expected(
                format!("{NOTED_SKEW:.0} s off the controller's; fails beyond {MAX_SKEW:.0} s"),
                Source::ETCD_HA,
            );
            all.push(self.or_objection(clock.number("skew_seconds", skew), &[Subject::Clock]));
            if let Some(zone) = zone {
                all.push(time_zone(zone, skew));
            }
        }
        if let (Some(from), Some(clock)) = (self.valid_from, self.facts.system.clock) {
            let certificates = if clock < from {
                let measured = format!("not valid there for another {:.0} s", from - clock);
                CheckResult::new("certificates", Verdict::Failed, measured).hint("set the clocks by NTP")
            } else {
                CheckResult::new("certificates", Verdict::Ok, "valid")
            };
            all.push(certificates.expected("valid by the host's clock", Source::ETCD_HA));
        }
        all
    }

    fn capacity(&self, resources: &Resources) -> Vec<CheckResult> {
        let (host, facts) = (self.host, self.facts);
        let quota = quota_in_settings(&host.settings);
        let mut all = Vec::new();
        if let Some(bytes) = resources.memory {
            let (verdict, than) = match bytes {
                _ if bytes < SMALL_MEMORY => (Verdict::Warning, ""),
                _ if bytes < quota => (Verdict::Warning, ", less than quota-backend-bytes"),
                _ => (Verdict::Ok, ""),
            };
            let threshold = format!("2 GB and the quota of {}; 8 GB is typical", human_bytes(quota));
            let memory = CheckResult::new("memory", verdict, format!("{}{than}", human_bytes(bytes)));
            all.push(memory.expected(threshold, Source::HARDWARE).whole("bytes", bytes));
        }
        if let Some(bytes) = resources.swap {
            let (verdict, measured) = match bytes {
                0 => (Verdict::Ok, "off".to_owned()),
                _ => (Verdict::Warning, format!("on, {}", human_bytes(bytes))),
            };
            let hint = "swapping delays heartbeats: run `swapoff -a`, and remove the swap space from /etc/fstab";
            let swap = CheckResult::new("swap", verdict, measured).hint(hint);
            all.push(swap.expected("off", Source::ETCD_HA).whole("bytes", bytes));
        }
        let verdict = if quota > ADVISED_QUOTA_BYTES { Verdict::Warning } else { Verdict::Ok };
        let quota = CheckResult::new("quota", verdict, human_bytes(quota));
        all.push(quota.expected(format!("{} at most", human_bytes(ADVISED_QUOTA_BYTES)), Source::LIMITS));
        all.extend(self.space(host));
        let writing = if resources.no_temporary {
            CheckResult::new("writing", Verdict::Failed, "cannot create a temporary file (`mktemp`)")
                .hint("free space in /tmp, or make it writable")
        } else {
            CheckResult::new("writing", Verdict::Ok, "all paths and /tmp")
        };
        let writing = writing.expected("the inventory's paths and temporary files", Source::ETCD_HA);
        all.push(self.or_objection(writing, &[Subject::Writing]));
        all.extend(file_systems::judge(host, resources));
        if resources.volatile_journal {
            let journal = CheckResult::new("journal", Verdict::Warning, "lost at each boot")
                .expected("kept, so that `explain --since` finds the cause of a reboot", Source::ETCD_HA);
            all.push(journal.hint("set `Storage=persistent` in /etc/systemd/journald.conf"));
        }
        if let Some(files) = resources.open_files.filter(|_| facts.system.booted_by_systemd) {
            all.push(open_files(files));
        }
        all
    }

    fn space(&self, host: &Host) -> Vec<CheckResult> {
        let quota = quota_in_settings(&host.settings);
        // Existing data is part of the quota already.
        let for_data = if self.facts.data.is_none() { quota } else { 0 };
        let quota = format!("the quota of {}; fails below {}", human_bytes(quota), human_bytes(DATA_SPACE));
        let (install, data) = (&host.paths.install, &host.paths.data);
        let rows = [
            ("release space", install, 0, human_bytes(RELEASE_SPACE), Source::ETCD_HA, Subject::ReleaseSpace),
            ("data space", data, for_data, quota, Source::LIMITS, Subject::DataSpace),
        ];
        let finding = |(name, path, needed, threshold, source, subject)| {
            let Space { free, mount, .. } = self.facts.mounts.space.get::<String>(path)?;
            let verdict = if *free < needed { Verdict::Warning } else { Verdict::Ok };
            let found = CheckResult::new(name, verdict, format!("{} free on {mount}", human_bytes(*free)));
            Some(self.or_objection(found.expected(threshold, source).whole("free_bytes", *free), &[subject]))
        };
        rows.into_iter().filter_map(finding).chain(log_space::judge(host, self.facts, for_data)).collect()
    }

    fn objects(&self, subject: Subject) -> bool {
        self.objections.iter().any(|objection| objection.subject == subject)
    }

    /// Replaces the finding with a deploy's objections to these subjects, if there are any.
    fn or_objection(&self, finding: CheckResult, subjects: &[Subject]) -> CheckResult {
        let own: Vec<_> = self.objections.iter().filter(|objection| subjects.contains(&objection.subject)).collect();
        let weight = |objection: &&Objection| match objection.weight {
            Weight::Warning => Verdict::Warning,
            Weight::Failed => Verdict::Failed,
        };
        let Some(verdict) = own.iter().map(weight).max() else { return finding };
        // A failure makes a warning about the same subject redundant.
        let worst = own.iter().filter(|objection| weight(objection) == verdict);
        let measured = worst.map(|objection| objection.message.as_str()).collect::<Vec<_>>().join("; ");
        let hint = own.iter().find_map(|objection| objection.hint.clone());
        CheckResult { verdict, measured, hint, ..finding }
    }
}

/// Any time zone works, since certificates use UTC. But a clock that is wrong by whole hours was probably set to local
/// time.
fn time_zone(zone: &str, skew: f64) -> CheckResult {
    let hours = (skew / 3600.0).round();
    let whole = hours != 0.0 && (skew - hours * 3600.0).abs() < 60.0;
    let finding = if whole {
        let way = if skew > 0.0 { "ahead" } else { "behind" };
        let measured = format!("{zone}, and its clock is {} h {way}: is local time set as UTC?", hours.abs());
        CheckResult::new("time zone", Verdict::Warning, measured).hint("`timedatectl` shows and sets both")
    } else {
        CheckResult::new("time zone", Verdict::Ok, zone)
    };
    finding.expected("any: certificates carry UTC", Source::ETCD_HA)
}

fn open_files(files: u64) -> CheckResult {
    let measured = if files == u64::MAX { "unlimited".to_owned() } else { files.to_string() };
    let threshold = format!("{OPEN_FILES}; etcd does not start with {RESERVED_FILES} or fewer");
    let verdict = match files {
        OPEN_FILES.. => Verdict::Ok,
        0..=RESERVED_FILES => Verdict::Failed,
        _ => Verdict::Warning,
    };
    CheckResult::new("open files", verdict, measured)
        .expected(threshold, Source::ETCD)
        .whole("files", files)
        .hint("no process can get a higher limit: raise `fs.nr_open`, or the container's limit of open files")
}

#[cfg(test)]
mod tests;
