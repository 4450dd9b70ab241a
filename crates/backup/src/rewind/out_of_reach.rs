//! Says why a moment cannot be reached, and which ones can.

use super::Moment;
use super::bases::{Candidate, open_oldest_base};
use super::history::revisions_in;
use super::logs::{Chain, Logs};
use super::marks::shown;
use crate::catalog::places::quote_places;
use diagnosis::refusal::BackupObstacle;
use hosts::fleet::TaskError;
use std::ops::RangeInclusive;

/// Builds the refusal for a moment that no rewind reaches: the causes, and the values of `--at` and `--before-revision` that
/// would work. `available` has the revisions that are known to be reachable without a replay.
pub(super) async fn refuse_moment(
    moment: Moment,
    mut available: Vec<RangeInclusive<i64>>,
    backups: &mut [Candidate],
    mut logs: Logs<'_>,
) -> TaskError {
    let mut problems = vec![match moment {
        Moment::BeforeRevision(revision) => format!("the moment before revision {revision} cannot be reached"),
        Moment::At(time) => format!("{} cannot be reached", shown(time.unix_timestamp())),
    }];
    problems.extend(explain_missing_replay(&logs));
    // If a replay has differed from the members' data, no other replay is promised to work.
    let trusted_chains = if logs.is_contradicted { Vec::new() } else { logs.build_gapless_chains() };
    for chain in trusted_chains {
        let Some(range) = find_replayable_range(&chain, backups, &mut logs).await else { continue };
        available.push(range.revisions);
        if matches!(moment, Moment::At(_))
            && let Some(times) = range.times
        {
            problems.push(format!("`--at` can be {} to {}", shown(*times.start()), shown(*times.end())));
        }
    }
    problems.append(&mut logs.problems);
    let hint_at_log_before_restore = logs.suggest_log_before_restore().await;
    problems.extend(hint_at_log_before_restore);
    if !available.is_empty() {
        problems.push(format!("`--before-revision` can be {}", describe_reachable(available)));
    }
    TaskError::refused(BackupObstacle::MomentOutOfReach { problems })
}

/// The moments that the replay of one write-ahead log can reach.
struct ReplayableRange {
    revisions: RangeInclusive<i64>,
    /// In seconds since the epoch. `None` if no member has noted a time in this range.
    times: Option<RangeInclusive<i64>>,
}

/// Finds the moments that `chain`, a stretch of write-ahead log without a gap, can reach: from the oldest backup that it
/// continues to its end. `None` if the chain needs a backup, and none fits.
async fn find_replayable_range(
    chain: &Chain,
    backups: &mut [Candidate],
    logs: &mut Logs<'_>,
) -> Option<ReplayableRange> {
    let base = open_oldest_base(backups, &chain.log, logs).await?;
    // Without a backup, the replay begins with an empty database, which has revision 1.
    let first_revision = base.backup.as_ref().map_or(1, |backup| *revisions_in(backup).start());
    let (_time_before_base, time_after_base) = logs.marks.around(base.index);
    let end = &chain.present;
    Some(ReplayableRange {
        revisions: first_revision..=end.last_revision(),
        times: time_after_base.map(|start| start..=end.time.unix_timestamp()),
    })
}

/// Says why no replay of the write-ahead log leads to a moment: no intact log, an upgrade within it, or no fitting backup.
/// `None` if the cause is instead a replay that differed from the members' data, which `logs.problems` explains already.
fn explain_missing_replay(logs: &Logs<'_>) -> Option<String> {
    let chains = logs.build_gapless_chains();
    let Some(newest) = chains.first() else { return Some("no intact log up to the present could be read".to_owned()) };
    if newest.log.upgrade().is_some() {
        return Some("a replay does not cross a change of etcd's minor version".to_owned());
    }
    if logs.is_contradicted {
        return None;
    }
    Some(format!("the log continues no backup from before that moment in {}", quote_searched_places(logs)))
}

/// Lists the inventory's places with backups, and those that the user has named, for a message.
pub(super) fn quote_searched_places(logs: &Logs<'_>) -> String {
    quote_places(&[logs.catalog().places.searched(), logs.search.places.clone()].concat())
}

/// Lists the values of `--before-revision` that lead to these revisions. Each value is one more than the revision it leads to.
fn describe_reachable(ranges: Vec<RangeInclusive<i64>>) -> String {
    let text = |range: RangeInclusive<i64>| match range.into_inner() {
        (first, i64::MAX) => format!("{} to the end of the log", first + 1),
        (first, last) if first == last => (first + 1).to_string(),
        (first, last) => format!("{} to {}", first + 1, last + 1),
    };
    merge_ranges(ranges).into_iter().map(text).collect::<Vec<_>>().join(", and ")
}

/// Sorts ranges, and joins those that overlap or are adjacent.
fn merge_ranges(mut ranges: Vec<RangeInclusive<i64>>) -> Vec<RangeInclusive<i64>> {
    ranges.sort_by_key(|range| *range.start());
    let mut merged: Vec<RangeInclusive<i64>> = Vec::new();
    for range in ranges {
        if let Some(previous) = merged.last_mut()
            && *range.start() <= previous.end().saturating_add(1)
        {
            let end = i64::max(*previous.end(), *range.end());
            *previous = *previous.start()..=end;
        } else {
            merged.push(range);
        }
    }
    merged
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reachable_revisions_are_joined_where_they_touch() {
        assert_eq!(describe_reachable(vec![20..=30, 1..=4, 22..=25, 5..=9, 12..=12]), "2 to 10, and 13, and 21 to 31");
        assert_eq!(describe_reachable(vec![7..=i64::MAX, 9..=9]), "8 to the end of the log");
    }
}
