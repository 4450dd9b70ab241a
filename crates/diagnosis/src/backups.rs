//! The state of the backups that the members take.

use common::text::{some_of, whole_seconds};
use model::cluster::{Cluster, Fact, NewestAtTarget, StoredBackups};
use model::host::{BackupTimer, FailureKind, HostFacts};
use time::OffsetDateTime;

/// How long a backup may take after it is due, in seconds.
const GRACE: i64 = 30;

fn find_timer(facts: &HostFacts) -> Option<&BackupTimer> {
    facts.backups.timer.as_ref().filter(|timer| !timer.maintains_only)
}

/// Where backups are scheduled.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Schedule {
    InInventory,
    /// The inventory has turned backups off: it is an old copy, or that edit is not deployed.
    OnlyOnHosts,
    NotSet,
}

impl Schedule {
    #[must_use]
    pub fn of(cluster: &Cluster<'_>) -> Self {
        if cluster.inventory.backup.schedule.is_some() {
            Self::InInventory
        } else if cluster.observed().any(|(_, facts)| find_timer(facts).is_some()) {
            Self::OnlyOnHosts
        } else {
            Self::NotSet
        }
    }

    /// The line of `status` if the inventory has no schedule.
    #[must_use]
    pub fn advice(self) -> Option<&'static str> {
        match self {
            Self::InInventory => None,
            Self::OnlyOnHosts => {
                Some("backups: the members have a timer, which `deploy` removes unless `backup.schedule` names a time")
            }
            Self::NotSet => Some("backups: none scheduled; `backup.schedule` in the inventory sets a time"),
        }
    }
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct BackupStatus {
    /// The age of the last backup that reached all targets, in seconds.
    pub age: Option<i64>,
    /// The age of a newer backup that somebody has taken by hand.
    pub manual_age: Option<i64>,
    /// Whether two backups are overdue. `None` if that depends on a host in `unread`.
    pub overdue: Option<bool>,
    /// The hosts whose timers could not be read. Each timer knows only the backups of its own member.
    pub unread: Vec<String>,
    /// Whether the state of any host's timer is known.
    pub has_read_timers: bool,
    /// Timers that are missing, and jobs that fail, even if another member steps in. Each names its remedy.
    pub problems: Vec<String>,
}

impl BackupStatus {
    /// `None` if the inventory has no schedule, or all hosts are known to have no member.
    #[must_use]
    pub fn of_cluster(cluster: &Cluster<'_>) -> Option<Self> {
        cluster.inventory.backup.schedule.as_ref()?;
        let is_default_job = cluster.inventory.backup.is_default_job;
        if is_default_job && cluster.observed().any(|(_, facts)| facts.awaits_takeover()) {
            return None;
        }
        let mut timers = Vec::new();
        let mut unread = Vec::new();
        for host in &cluster.inventory.hosts {
            match cluster.node(host).facts() {
                Fact::Known(facts) if facts.service.unit_text.is_none() && !facts.has_wal() => {}
                // Only root can read the job's folder.
                Fact::Known(facts) if facts.login.uid == Some(0) => {
                    timers.push((host.name.as_str(), find_timer(facts)))
                }
                _ => unread.push(host.name.clone()),
            }
        }
        if timers.is_empty() {
            return (!unread.is_empty() && !is_default_job).then(|| Self { unread, ..Self::default() });
        }
        let has_no_job = timers.iter().all(|(_, timer)| timer.is_none());
        if has_no_job && cluster.inventory.hosts.iter().any(|host| host.is_read_only()) {
            let problem = "`backup.schedule` has no effect with `adopted.read_only`; for kubeadm's pods, write `managed_by: kubeadm` instead";
            return Some(Self { problems: vec![problem.to_owned()], unread, ..Self::default() });
        }
        if has_no_job && is_default_job {
            let problem = "the members take no backups yet; `etcd-ha deploy` installs an hourly job".to_owned();
            return Some(Self { problems: vec![problem], has_read_timers: true, unread, ..Self::default() });
        }
        Some(Self::of(&timers, is_default_job, cluster.local.begun.unix_timestamp()).with_unread(unread))
    }

    /// `taken` is the time of the newest backup at the targets that no timer took, in seconds since the epoch.
    #[must_use]
    pub fn with_manual(self, taken: Option<i64>, now: i64) -> Self {
        let manual_age = taken.map(|taken| (now - taken).max(0)).filter(|age| self.age.is_none_or(|own| *age < own));
        Self { manual_age, ..self }
    }

    fn with_unread(mut self, unread: Vec<String>) -> Self {
        if !unread.is_empty() && self.is_overdue() {
            self.overdue = None;
        }
        Self { unread, ..self }
    }

    /// Whether two backups are known to be overdue.
    #[must_use]
    pub fn is_overdue(&self) -> bool {
        self.overdue == Some(true)
    }

    /// Combines the timers of the hosts that answer. `now` is in seconds since the epoch.
    #[must_use]
    pub fn of(hosts: &[(&str, Option<&BackupTimer>)], is_default_job: bool, now: i64) -> Self {
        let timers = || hosts.iter().filter_map(|(_, timer)| *timer);
        let newest = timers().filter(|timer| timer.good.is_some()).max_by_key(|timer| timer.good);
        let due = newest.map_or_else(|| timers().filter_map(|timer| timer.due).min(), |timer| timer.due);
        let good = newest.and_then(|timer| timer.good);
        let is_overdue = due.is_some_and(|due| now - GRACE > due);
        let has_recent_backup = good.is_some() && !is_overdue;
        let problem = |(host, timer): &(&str, Option<&BackupTimer>)| match timer
            .filter(|timer| !timer.digest.is_empty())
        {
            None => Some(format!("{host}: its backup timer does not run; `etcd-ha deploy` installs it")),
            Some(timer) => {
                let (what, why) = match (&timer.untried, &timer.failed) {
                    // A reboot ends a job, and nothing needs a repair then.
                    (None, Some((_, why))) if why.kind() == FailureKind::Stopped && has_recent_backup => return None,
                    (_, Some((_, why))) => ("its last backup failed", why),
                    (Some(why), None) => ("its backup job has not worked yet", why),
                    (None, None) => return None,
                };
                Some(format!(
                    "{host}: {what}: {why}; {}; {}",
                    BackupTimer::remedy(why),
                    BackupTimer::describe_next_attempt(is_default_job)
                ))
            }
        };
        Self {
            age: good.map(|good| now.saturating_sub(good).max(0)),
            overdue: Some(is_overdue),
            manual_age: None,
            unread: Vec::new(),
            has_read_timers: true,
            problems: hosts.iter().filter_map(problem).collect(),
        }
    }

    /// `last good backup: 12 min 05 s ago`
    #[must_use]
    pub fn line(&self) -> String {
        if !self.has_read_timers {
            return "last good backup: unknown, since no host's timer could be read".to_owned();
        }
        if !self.unread.is_empty() && (self.age.is_none() || self.overdue.is_none()) {
            let others = self.age.map_or("none".to_owned(), |age| format!("one {} ago", whole_seconds(age as f64)));
            return format!("last good backup: unknown without {}; the others took {others}", some_of(&self.unread));
        }
        let age = self.age.map_or("none yet".to_owned(), |age| format!("{} ago", whole_seconds(age as f64)));
        let overdue = if self.is_overdue() { "; WARNING: two backups are overdue" } else { "" };
        match self.manual_age {
            Some(manual) => {
                format!("last good backup: {} ago, by hand; scheduled: {age}{overdue}", whole_seconds(manual as f64))
            }
            // A new timer knows nothing of the backups from before it.
            None if self.age.is_none() => {
                format!("last good backup: {age} from these timers{overdue}; `etcd-ha backup list` shows any others")
            }
            None => format!("last good backup: {age}{overdue}"),
        }
    }
}

/// The lines of `status` about each remote target, and about backups that are not encrypted.
pub(crate) fn describe_stored_backups(stored: &StoredBackups, now: OffsetDateTime) -> Vec<String> {
    let mut lines = Vec::new();
    for (target, newest) in &stored.targets {
        let age = match newest {
            NewestAtTarget::Taken(taken) => format!("{} ago", whole_seconds((now - *taken).as_seconds_f64().max(0.0))),
            NewestAtTarget::None => {
                "NONE; `etcd-ha backup` stores one, and the members do so only with a `backup.schedule`".to_owned()
            }
            NewestAtTarget::Unknown(reason) => format!("unknown: {reason}"),
        };
        lines.push(format!("newest backup in `{target}`: {age}"));
    }
    if !stored.plain.is_empty() {
        lines.push(format!(
            "these backups are not encrypted:\n{}\n\
             The members delete the default job's backups once `etcd-ha backup verify latest` has decrypted a later one. \
             They keep the last backup before a loss of data. `etcd-ha backup delete NAME` deletes any backup.",
            stored.plain.join("\n")
        ));
    }
    for reason in &stored.listing_errors {
        lines.push(format!("could not search a member for unencrypted backups: {reason}"));
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_problem_names_its_remedy() {
        let works = BackupTimer { digest: "a".into(), good: Some(900), ..BackupTimer::default() };
        for (why, remedy) in [
            ("Error: etcdserver: user name is empty", "gives the job a user"),
            ("Error: etcdserver: permission denied", "gives the job a user"),
            ("cannot copy to ssh://a/b: Permission denied (publickey).", "`member_credentials`"),
            ("cannot copy to s3://a: run.sh: 9: curl: not found", "install"),
            ("/b needs 256 MiB of space", "make room"),
            ("cannot write to /b: Permission denied", "`backup.member_folder` writable"),
            ("this member's data differs from that of the other members", "repair the member"),
        ] {
            let failed = BackupTimer { failed: Some((500, why.into())), ..works.clone() };
            for timer in [failed, BackupTimer { untried: Some(why.into()), ..works.clone() }] {
                let problems = BackupStatus::of(&[("a", Some(&timer)), ("b", Some(&works))], false, 1000).problems;
                assert!(matches!(&problems[..], [one] if one.contains(why) && one.contains(remedy)), "{problems:?}");
            }
        }
    }

    #[test]
    fn a_stopped_job_matters_only_without_a_recent_backup() {
        let failure = model::host::JobFailure::new("it was stopped".into(), Some("stopped"));
        let stopped = BackupTimer { digest: "a".into(), failed: Some((500, failure)), ..BackupTimer::default() };
        for (good, due, problems) in [(Some(900), 1100, 0), (Some(100), 300, 1), (None, 2000, 1)] {
            let other = BackupTimer { digest: "a".into(), good, due: Some(due), ..BackupTimer::default() };
            let status = BackupStatus::of(&[("a", Some(&stopped)), ("b", Some(&other))], false, 1000);
            assert_eq!(status.problems.len(), problems, "{good:?}");
        }
    }

    #[test]
    fn the_newest_backup_of_any_member_counts() {
        let timer = |good, due| BackupTimer {
            digest: "a".into(),
            good,
            due: Some(due),
            failed: Some((500, "full".into())),
            ..BackupTimer::default()
        };
        for (what, one, other, want) in [
            ("just installed", timer(None, 2000), timer(None, 2000), (None, false, 2)),
            ("never worked", timer(None, 900), timer(None, 2000), (None, true, 2)),
            ("another member took over", timer(Some(100), 300), timer(Some(900), 1100), (Some(100), false, 2)),
            ("a new member hides nothing", timer(Some(100), 300), timer(None, 2000), (Some(900), true, 2)),
            ("a stopped timer", timer(Some(900), 1100), BackupTimer::default(), (Some(100), false, 2)),
        ] {
            let status = BackupStatus::of(&[("a", Some(&one)), ("b", Some(&other))], false, 1000);
            assert_eq!((status.age, status.is_overdue(), status.problems.len()), want, "{what}");
        }
    }

    #[test]
    fn a_host_that_was_not_read_may_take_the_backups() {
        for (good, due, overdue, line) in [
            (None, 300, None, "unknown without b; the others took none"),
            (None, 2000, Some(false), "unknown without b; the others took none"),
            (Some(950), 960, None, "unknown without b; the others took one 50 s ago"),
            (Some(950), 2000, Some(false), "50 s ago"),
        ] {
            let timer = BackupTimer { digest: "a".into(), good, due: Some(due), ..BackupTimer::default() };
            let status = BackupStatus::of(&[("a", Some(&timer))], false, 1000).with_unread(vec!["b".into()]);
            assert_eq!((status.overdue, status.line()), (overdue, format!("last good backup: {line}")));
        }
    }
}
