//! When raft entries were applied. The log has no clock, so the hosts note time and index. Times are seconds since the epoch.

use diagnosis::refusal::BackupObstacle;
use hosts::fleet::TaskError;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

/// A mark stands for a later time only within so many seconds, unless nothing was written until the next one.
const MAX_AGE: i64 = 60;

/// All entries up to `index` were applied before `time`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Mark {
    pub time: i64,
    pub index: u64,
}

impl Mark {
    /// The lines `TIME INDEX` of a host whose clock is `skew` seconds ahead. `date` rounds down, and a power cut may truncate a line.
    pub fn read_all(text: &str, skew: i64) -> Vec<Self> {
        let read = |line: &str| {
            let (time, index) = line.strip_suffix('\n')?.split_once(' ')?;
            Some(Self {
                time: (i64::from(time.parse::<u32>().ok()?) + 1).checked_sub(skew)?,
                index: index.parse().ok()?,
            })
        };
        text.split_inclusive('\n').filter_map(read).collect()
    }
}

pub(super) fn shown(time: i64) -> String {
    OffsetDateTime::from_unix_timestamp(time).ok().and_then(|time| time.format(&Rfc3339).ok()).unwrap_or_default()
}

/// The marks of all members, in the order of both time and index.
#[derive(Debug, Clone, Default)]
pub(crate) struct Marks(Vec<Mark>);

impl Marks {
    /// Leaves out the marks of members that were behind.
    pub fn new(mut all: Vec<Mark>) -> Self {
        all.sort_unstable();
        all.dedup_by(|later, kept| later.index < kept.index);
        Self(all)
    }

    /// Drops the marks since the last write. Without a quorum, they may be those of a member that gets no writes.
    pub fn drop_idle_end(&mut self) {
        let last = self.last().map(|last| last.index);
        self.0.truncate(self.0.partition_point(|mark| Some(mark.index) < last) + 1);
    }

    /// The reverse of [`Mark::read_all`].
    pub fn text(&self) -> String {
        self.0.iter().map(|mark| format!("{} {}\n", mark.time - 1, mark.index)).collect()
    }

    /// The last mark up to a time.
    pub fn before(&self, time: i64) -> Option<Mark> {
        self.0[..self.0.partition_point(|mark| mark.time <= time)].last().copied()
    }

    /// Returns the last mark up to `time`, and how many seconds of writes a rewind to that mark may miss.
    /// Refuses if there is no such mark, or if more than [`MAX_AGE`] seconds may be missed.
    pub fn find_last_mark_before(&self, time: i64) -> Result<(Mark, i64), TaskError> {
        let Some(mark) = self.before(time) else {
            return Err(TaskError::refused(match self.0.first() {
                Some(first) => BackupObstacle::BeforeTimeMarks { since: shown(first.time) },
                None => BackupObstacle::NoTimeMarks,
            }));
        };
        if self.was_idle_between(mark, time) {
            return Ok((mark, 0));
        }
        let missed_seconds = time - mark.time;
        if missed_seconds > MAX_AGE {
            let gap = BackupObstacle::GapInTimeMarks { since: shown(mark.time), until: shown(time) };
            return Err(TaskError::refused(gap));
        }
        Ok((mark, missed_seconds))
    }

    /// Whether nothing was written from `start` to `end_time`: the first mark after that time still has the same log index.
    fn was_idle_between(&self, start: Mark, end_time: i64) -> bool {
        let Self(marks) = self;
        let next_mark = marks.iter().find(|mark| mark.time > end_time);
        next_mark.is_some_and(|next| next.index == start.index)
    }

    /// The times after which and before which an entry was applied.
    pub fn around(&self, index: u64) -> (Option<i64>, Option<i64>) {
        let (earlier, later) = self.0.split_at(self.0.partition_point(|mark| mark.index < index));
        // The time was rounded up, and the index was read before the time.
        (earlier.last().map(|mark| mark.time - 2), later.first().map(|mark| mark.time))
    }

    pub fn last(&self) -> Option<Mark> {
        self.0.last().copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_that_is_cut_off_does_not_show_an_idle_cluster() {
        let mut marks = Marks::new(Mark::read_all("99 5\n109 8\n499 8\n509 8\n", 0));
        marks.drop_idle_end();
        assert!(marks.text() == "99 5\n109 8\n" && marks.find_last_mark_before(505).is_err(), "{marks:?}");
    }

    #[test]
    fn a_time_never_leads_to_a_later_write() {
        let hosts = [("99 5\n109 8\n119 8\n499 8\n509 9\n999 20\n1009 2", 0), ("84 6\n94 6\n\x00104 7\n", -20)];
        let marks = Marks::new(hosts.iter().flat_map(|(text, skew)| Mark::read_all(text, *skew)).collect());
        for (what, time, want) in [
            ("before the first mark", 99, None),
            ("a clock that is behind", 104, Some((5, 4))),
            ("the mark of that host", 105, Some((6, 0))),
            ("a member that is behind", 116, Some((8, 0))),
            ("no marks and no writes", 400, Some((8, 0))),
            ("writes without marks", 900, None),
            ("after the last mark", 1030, Some((20, 30))),
        ] {
            assert_eq!(marks.find_last_mark_before(time).ok().map(|(mark, age)| (mark.index, age)), want, "{what}");
        }
        assert_eq!(
            [5, 9, 21].map(|index| marks.around(index)),
            [(None, Some(100)), (Some(498), Some(510)), (Some(998), None)]
        );
    }
}
