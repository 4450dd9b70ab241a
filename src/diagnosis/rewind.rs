//! What `status` says about rewinds.

use super::status::ClusterStatus;
use crate::cluster::Reach;
use crate::host::HostFacts;
use crate::report::whole_seconds;

impl ClusterStatus {
    pub(crate) fn set_reach(&mut self, reach: Reach) {
        self.reach = Some(reach);
        if reach == Reach::Nothing {
            let problem = "the members' log no longer reaches a backup, so a rewind cannot replay it; run `etcd-ha backup`, and take \
                           backups more often or raise `max-wals`";
            self.problems.push(problem.to_owned());
        }
    }

    pub(crate) fn check_marks(&mut self, host: &str, facts: &HostFacts) {
        if facts.unit.ready() && !facts.notes_marks && !facts.installation().is_foreign() {
            self.problems
                .push(format!("{host}: it notes no times for `backup rewind --at`; `etcd-ha deploy` sets that up"));
        }
    }

    /// `a rewind reaches back 5 h 12 min`
    #[must_use]
    pub fn reach_line(&self) -> Option<String> {
        Some(match self.reach? {
            Reach::Creation => "a rewind reaches back to the creation of the cluster".to_owned(),
            Reach::Backup(taken) => {
                format!("a rewind reaches back {}", whole_seconds((self.at - taken).as_seconds_f64().max(0.0)))
            }
            Reach::Unknown => "how far a rewind reaches is not known; `etcd-ha backup timeline` finds out".to_owned(),
            Reach::Nothing => return None,
        })
    }
}
