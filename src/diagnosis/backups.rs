//! The state of the backups that the members take.

use crate::host::BackupTimer;
use crate::report::whole_seconds;

/// How long a backup may take after it is due, in seconds.
const GRACE: i64 = 30;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct BackupStatus {
    /// The age of the last backup that reached all targets, in seconds.
    pub age: Option<i64>,
    /// Whether two backups are overdue.
    pub overdue: bool,
    /// Timers that are missing, and failures since the last good backup.
    pub problems: Vec<String>,
}

impl BackupStatus {
    /// Combines the timers of the hosts that answer. `now` is in seconds since the epoch.
    #[must_use]
    pub fn of(hosts: &[(&str, Option<&BackupTimer>)], now: i64) -> Self {
        let timers = || hosts.iter().filter_map(|(_, timer)| *timer);
        let newest = timers().filter(|timer| timer.good.is_some()).max_by_key(|timer| timer.good);
        let due = newest.map_or_else(|| timers().filter_map(|timer| timer.due).min(), |timer| timer.due);
        let good = newest.and_then(|timer| timer.good);
        let problem =
            |(host, timer): &(&str, Option<&BackupTimer>)| match timer.filter(|timer| !timer.digest.is_empty()) {
                None => Some(format!("{host}: its backup timer does not run; `etcd-ha deploy` installs it")),
                Some(timer) => {
                    let (_, why) = timer.failed.as_ref().filter(|(time, _)| Some(*time) >= good)?;
                    Some(format!("{host}: its last backup failed: {why}"))
                }
            };
        Self {
            age: good.map(|good| now.saturating_sub(good).max(0)),
            overdue: due.is_some_and(|due| now - GRACE > due),
            problems: hosts.iter().filter_map(problem).collect(),
        }
    }

    /// `last good backup: 12 min 05 s ago`
    #[must_use]
    pub fn line(&self) -> String {
        let age = self.age.map_or("none yet".to_owned(), |age| format!("{} ago", whole_seconds(age as f64)));
        let overdue = if self.overdue { "; WARNING: two backups are overdue" } else { "" };
        format!("last good backup: {age}{overdue}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_newest_backup_of_any_member_counts() {
        let timer =
            |good, due| BackupTimer { digest: "a".into(), good, due: Some(due), failed: Some((500, "full".into())) };
        for (what, one, other, want) in [
            ("just installed", timer(None, 2000), timer(None, 2000), (None, false, 2)),
            ("never worked", timer(None, 900), timer(None, 2000), (None, true, 2)),
            ("another member took over", timer(Some(100), 300), timer(Some(900), 1100), (Some(100), false, 0)),
            ("a new member hides nothing", timer(Some(100), 300), timer(None, 2000), (Some(900), true, 2)),
            ("a stopped timer", timer(Some(900), 1100), BackupTimer::default(), (Some(100), false, 1)),
        ] {
            let status = BackupStatus::of(&[("a", Some(&one)), ("b", Some(&other))], 1000);
            assert_eq!((status.age, status.overdue, status.problems.len()), want, "{what}");
        }
    }
}
