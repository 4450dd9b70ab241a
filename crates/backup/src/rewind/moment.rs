//! Makes the backup of a past moment, or says which moments can be reached.

use super::bases::{Base, Candidate, MAX_FAILURES};
use super::history::revisions_in;
use super::logs::{Chain, Logs, Search};
use super::marks::shown;
use super::replay::Replay;
use crate::catalog::REWOUND;
use crate::session::{Backups, Opened};
use common::boxed;
use common::error::ExitStatus;
use diagnosis::refusal::BackupObstacle;
use etcd::snapshot::manifest::{Manifest, Proof, Rewound};
use etcd::snapshot::timestamp;
use etcd::wal::{Effect, LogEntry};
use hosts::fleet::TaskError;
use model::desired::config::peer_url;
use report::count;
use std::ops::RangeInclusive;
use time::OffsetDateTime;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Moment {
    /// Just before the write that made this revision.
    BeforeRevision(i64),
    At(OffsetDateTime),
}

/// Where a replay takes its snapshot.
#[derive(Debug, Clone, Copy)]
enum Goal {
    /// After the last entry at which the data has this revision.
    Revision(i64),
    Entry(u64, OffsetDateTime),
}

impl Goal {
    fn is_before(self, backup: &Candidate) -> bool {
        match self {
            Self::Revision(revision) => backup.revision > Some(revision),
            Self::Entry(index, time) => backup.index.map_or(backup.manifest.taken > time, |own| own > index),
        }
    }

    fn is_after(self, chain: &Chain) -> bool {
        match self {
            Self::Revision(revision) => chain.present.last_revision() < revision,
            Self::Entry(index, _) => chain.log.last().index < index,
        }
    }
}

/// The data of the moment.
struct Found {
    snapshot: Opened,
    confirmed_by: Vec<String>,
    /// The member with the log. `None` if the data comes from the history in `base`.
    member: Option<String>,
    base: Option<Manifest>,
}

/// The values of `--before-revision` that lead to these revisions.
fn reachable(mut ranges: Vec<RangeInclusive<i64>>) -> String {
    ranges.sort_by_key(|range| *range.start());
    ranges.dedup_by(|later, kept| {
        let touches = *later.start() <= kept.end().saturating_add(1);
        *kept = *kept.start()..=if touches { *kept.end().max(later.end()) } else { *kept.end() };
        touches
    });
    let text = |range: RangeInclusive<i64>| match range.into_inner() {
        (first, i64::MAX) => format!("{} to the end of the log", first + 1),
        (first, last) if first == last => (first + 1).to_string(),
        (first, last) => format!("{} to {}", first + 1, last + 1),
    };
    ranges.into_iter().map(text).collect::<Vec<_>>().join(", and ")
}

impl Backups<'_> {
    /// Makes a snapshot of a past moment, with its manifest.
    ///
    /// # Errors
    /// The moment cannot be reached exactly, or this machine cannot run the replay.
    #[boxed(?Send)]
    pub async fn rewind(&self, moment: Moment, search: &Search) -> Result<Opened, TaskError> {
        let mut logs = Logs::save(self, search).await?;
        let goal = self.goal(moment, &logs)?;
        let mut candidates = self.candidates(&mut logs).await;
        // The history needs no private etcd.
        let failure = match self.rewind_with_any(goal, &mut candidates, &mut logs).await {
            Ok(Some(found)) => return self.described(found, &logs).await,
            other => other.err(),
        };
        let mut ranges = Vec::new();
        if let Goal::Revision(revision) = goal
            && let Some(later) = self.history_with(revision, &mut candidates, &mut logs, &mut ranges).await
        {
            let (snapshot, confirmed_by) = self.cut(&later, revision, &logs.present.cluster_id).await?;
            failure.iter().for_each(|error| logs.note_error(error));
            self.warn(format!(
                "no replay leads to this moment, so the keys come from etcd's history; leases, users and roles are those of revision {}",
                later.contents.newest
            ));
            return self.described(Found { snapshot, confirmed_by, member: None, base: later.manifest }, &logs).await;
        }
        failure.map_or(Ok(()), Err)?;
        Err(self.out_of_reach(moment, ranges, &mut candidates, logs).await)
    }

    /// Reads further logs until one leads to the goal.
    async fn rewind_with_any(
        &self,
        goal: Goal,
        candidates: &mut [Candidate],
        logs: &mut Logs<'_>,
    ) -> Result<Option<Found>, TaskError> {
        let mut tried = Vec::new();
        // Of the cluster before a restore, only a saved log has the members' hashes.
        if logs.search.cluster_id.is_some() {
            logs.read_saved().await;
        }
        loop {
            let mut chains = logs.chains();
            chains.sort_by_key(|chain| chain.present.witnesses.is_empty());
            for chain in chains {
                let key = (chain.present.time, chain.log.first());
                if !tried.contains(&key)
                    && !goal.is_after(&chain)
                    && let Some(found) = self.rewind_with(&chain, goal, candidates, logs).await?
                {
                    return Ok(Some(found));
                }
                tried.push(key);
            }
            if matches!(goal, Goal::Revision(_)) {
                self.hold_history(logs).await;
            }
            if !logs.read_member().await && !logs.read_saved().await {
                return Ok(None);
            }
        }
    }

    fn goal(&self, moment: Moment, logs: &Logs<'_>) -> Result<Goal, TaskError> {
        let wrong = |problem, hint| Err(TaskError::problem(ExitStatus::Usage, problem, hint));
        match (moment, logs.present.last_revision()) {
            (Moment::BeforeRevision(revision), newest) if revision - 1 > newest => wrong(
                format!("there is no revision {revision}: the cluster is at {newest}"),
                "`etcd-ha backup timeline` shows the revisions of deletions",
            ),
            (Moment::BeforeRevision(revision), _) => Ok(Goal::Revision(revision - 1)),
            (Moment::At(time), _) if time > logs.present.time => wrong(
                format!("{} is in the future", shown(time.unix_timestamp())),
                "a time without a day and a zone is of today in UTC; `2026-11-26T14:02:00+01:00` has both",
            ),
            (Moment::At(time), _) => {
                let (mark, age) = logs.marks.rewind_to(time.unix_timestamp())?;
                let lacking =
                    if age > 0 { format!("; writes of the {age} s after that are left out") } else { String::new() };
                self.step(format!("the last noted time is {}{lacking}", shown(mark.time)));
                Ok(Goal::Entry(mark.index, time))
            }
        }
    }

    /// Tries the newest backups before the goal, and then an empty database.
    async fn rewind_with(
        &self,
        chain: &Chain,
        goal: Goal,
        candidates: &mut [Candidate],
        logs: &mut Logs<'_>,
    ) -> Result<Option<Found>, TaskError> {
        let (earliest, mut failures) = (chain.log.earliest_base(), 0);
        for candidate in candidates.iter_mut().rev().filter(|candidate| !goal.is_before(candidate)) {
            if let Some(base) = self.base(candidate, &chain.log, logs).await.filter(|_| !goal.is_before(candidate)) {
                match self.replay_to(goal, chain, base).await? {
                    Ok(found) => return Ok(Some(found)),
                    Err(why) => logs.note_inexact(&format!("`{}`", candidate.manifest.file), &why),
                }
                failures += 1;
            }
            if failures == MAX_FAILURES || candidate.index.is_some_and(|index| index < earliest) {
                break;
            }
        }
        if earliest > 0 {
            return Ok(None);
        }
        let replayed = self.replay_to(goal, chain, Base::default()).await?;
        Ok(replayed.map_err(|why| logs.note_inexact("the whole log", &why)).ok())
    }

    /// The inner error says why the result would not be exact.
    #[boxed(?Send)]
    async fn replay_to(&self, goal: Goal, chain: &Chain, base: Base) -> Result<Result<Found, String>, TaskError> {
        let mut replay = Replay::start(self, chain, &base).await?;
        let base = base.backup.and_then(|backup| backup.manifest);
        match goal {
            Goal::Entry(index, _) => replay.advance(i64::MAX, index).await?,
            Goal::Revision(revision) => replay.advance(revision, u64::MAX).await?,
        }
        let reached = replay.revision;
        if matches!(goal, Goal::Revision(revision) if revision != reached) {
            replay.end().await;
            return Ok(Err(format!("the log ends at revision {reached}")));
        }
        // Entries after the present revision may not be committed.
        let seeks_next = matches!(goal, Goal::Revision(_)) && chain.present.revision != Some(reached);
        while seeks_next && replay.step(&mut |entry| !entry.request.effect.may_write()).await? {}
        let (mut snapshot, index, doubtful) = (replay.snapshot().await?, replay.index, replay.doubtful);
        let later = if seeks_next {
            replay.with_bar(async |replay| last_change_before_next(replay).await).await?
        } else {
            None
        };
        let confirmed_by = match replay.prove().await?.1 {
            Ok(members) => members,
            Err(why) => return Ok(Err(why)),
        };
        if let Some(later) = later {
            let mut replay = Replay::start(self, chain, &Base { backup: Some(snapshot), index }).await?;
            replay.advance(i64::MAX, later).await?;
            snapshot = replay.snapshot().await?;
            replay.end().await;
        }
        if doubtful > 0 {
            self.warn(format!(
                "the log has {} that read a compacted revision; etcd before 3.7 applies their writes although the client gets an error",
                count(doubtful, "transaction")
            ));
        }
        Ok(Ok(Found { snapshot, confirmed_by, member: Some(chain.member.clone()), base }))
    }

    async fn described(&self, found: Found, logs: &Logs<'_>) -> Result<Opened, TaskError> {
        let (Found { mut snapshot, confirmed_by, member, base }, inventory) = (found, &self.fleet.inventory);
        if confirmed_by.is_empty() {
            self.warn("no member has given a hash to compare with, so the result is unconfirmed".to_owned());
        }
        let (revision, compacted, keys) = (snapshot.contents.newest, snapshot.keys.compacted, snapshot.keys.count());
        let hash = self.hash(&snapshot, compacted).await?;
        let rewound = Rewound {
            base: base.as_ref().map(|base| base.file.clone()),
            keys_only: member.is_none(),
            peer_urls: inventory.hosts.iter().map(peer_url).collect(),
        };
        let member = member.or(base.map(|base| base.member)).unwrap_or_default();
        let file = format!("{REWOUND}{}-{}-revision-{revision}.db", inventory.cluster, timestamp(logs.present.time));
        let mut manifest = Manifest {
            ca: self.fleet.ca_digest().await.ok(),
            proof: Proof::Verified { revision, compacted, hash, keys, confirmed_by },
            rewound: Some(rewound),
            ..Manifest::new(file, &inventory.cluster, logs.present.cluster_id.clone(), &member, &snapshot.contents)
        };
        manifest.set_content(revision, keys);
        if let Some(host) = inventory.host(&member).or(inventory.hosts.first()) {
            manifest.revoked = self.fleet.revocation_list(host).await;
        }
        snapshot.manifest = Some(manifest);
        logs.expire().await;
        Ok(snapshot)
    }

    async fn out_of_reach(
        &self,
        moment: Moment,
        mut ranges: Vec<RangeInclusive<i64>>,
        candidates: &mut [Candidate],
        mut logs: Logs<'_>,
    ) -> TaskError {
        let is_contradicted = logs.is_contradicted;
        let mut problems = vec![match moment {
            Moment::BeforeRevision(revision) => format!("the moment before revision {revision} cannot be reached"),
            Moment::At(time) => format!("{} cannot be reached", shown(time.unix_timestamp())),
        }];
        let chains = logs.chains();
        let places = self
            .places(&[])
            .iter()
            .chain(&logs.search.places)
            .map(|place| format!("`{place}`"))
            .collect::<Vec<_>>()
            .join(", ");
        problems.extend(match chains.first().map(|chain| &chain.log) {
            None => Some("there is no intact log up to the present".to_owned()),
            Some(log) if log.upgrade().is_some() => {
                Some("a replay does not cross a change of etcd's minor version".to_owned())
            }
            Some(_) => {
                (!is_contradicted).then(|| format!("the log continues no backup from before that moment in {places}"))
            }
        });
        for chain in chains.iter().filter(|_| !is_contradicted) {
            let Some(base) = self.oldest_base(candidates, &chain.log, &mut logs).await else { continue };
            let first = base.backup.as_ref().map_or(1, |backup| *revisions_in(backup).start());
            ranges.push(first..=chain.present.last_revision());
            if let (Moment::At(_), Some(since)) = (moment, logs.marks.around(base.index).1) {
                problems.push(format!(
                    "`--at` can be {} to {}",
                    shown(since),
                    shown(chain.present.time.unix_timestamp())
                ));
            }
        }
        problems.append(&mut logs.problems);
        problems.extend(logs.other_cluster().await);
        if !ranges.is_empty() {
            problems.push(format!("`--before-revision` can be {}", reachable(ranges)));
        }
        TaskError::refused(BackupObstacle::MomentOutOfReach { problems })
    }
}

/// Goes on to the next revision. Only applying a write shows whether it fails, so leases or users may have changed since the last
/// snapshot. Returns the last entry that did that.
async fn last_change_before_next(replay: &mut Replay<'_>) -> Result<Option<u64>, TaskError> {
    let (revision, mut changes) = (replay.revision, [None; 2]);
    let mut note = |entry: &LogEntry| {
        if matches!(entry.request.effect, Effect::State | Effect::Revoke | Effect::Compaction(_)) {
            changes = [Some(entry.index), changes[0]];
        }
        true
    };
    while replay.step_towards(revision + 1, &mut note).await? {}
    Ok(changes.into_iter().flatten().find(|index| replay.revision == revision || *index < replay.index))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reachable_revisions_are_joined_where_they_touch() {
        assert_eq!(reachable(vec![20..=30, 1..=4, 22..=25, 5..=9, 12..=12]), "2 to 10, and 13, and 21 to 31");
        assert_eq!(reachable(vec![7..=i64::MAX, 9..=9]), "8 to the end of the log");
    }
}
