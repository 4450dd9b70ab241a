//! What a restore would replace, and with what.

use crate::catalog::member_folders::{Unreachable, with_member_folders};
use crate::session::{Backups, Opened};
use model::inventory::Place;
use report::{count, one_line, whole_seconds};
use std::fmt;
use time::{Duration, OffsetDateTime};

#[derive(Debug, Clone, Copy)]
struct Content {
    keys: usize,
    revision: i64,
}

/// The facts for the decision about a restore.
#[derive(Debug, Clone)]
pub struct Stakes {
    name: String,
    age: Option<Duration>,
    backup: Content,
    /// `None` if no member answers.
    cluster: Option<Content>,
    /// Revisions of clusters with different IDs cannot be compared, as after an earlier restore.
    has_same_id: bool,
    /// Empty if the user has named the backup.
    searched: Vec<Place>,
}

impl Backups<'_> {
    /// Compares a backup with the cluster. `is_latest` says whether a search has chosen the backup.
    pub async fn stakes(&self, opened: &Opened, is_latest: bool) -> Stakes {
        let (id, cluster) = self.live_content().await.unzip();
        let manifest = opened.manifest.as_ref();
        // A rewound backup is younger than its data.
        let taken = manifest.filter(|manifest| manifest.rewound.is_none()).map(|manifest| manifest.taken);
        Stakes {
            name: opened.name.clone(),
            age: taken.map(|taken| OffsetDateTime::now_utc() - taken),
            backup: Content { keys: opened.keys.count() as usize, revision: opened.contents.newest },
            cluster,
            has_same_id: manifest.is_some_and(|manifest| Some(&manifest.cluster_id) == id.as_ref()),
            searched: if is_latest {
                with_member_folders(self, self.places(&[]), Unreachable::Skip).await
            } else {
                Vec::new()
            },
        }
    }

    /// The ID and the content of the cluster.
    async fn live_content(&self) -> Option<(String, Content)> {
        let members = self.fleet.standing_cluster(None).await.ok()?;
        let serving = members.members.iter().find(|member| member.serves())?;
        let id = serving.probe.report.as_ref().ok()?.status.cluster;
        let member = self.fleet.member(self.fleet.inventory.host(&serving.probe.host)?).await.ok()?;
        let revision = member.revision().await.ok()?;
        let keys = member.count_keys(revision).await.ok()?;
        Some((id.to_string(), Content { keys: keys.try_into().ok()?, revision }))
    }
}

impl fmt::Display for Content {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} at revision {}", count(self.keys, "key"), self.revision)
    }
}

/// Whole lines.
impl fmt::Display for Stakes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !self.searched.is_empty() {
            let places: Vec<String> = self.searched.iter().map(|place| format!("`{place}`")).collect();
            writeln!(f, "Searched:     {}", one_line(&places.join(", ")))?;
        }
        let age = match self.age {
            Some(age) if !age.is_negative() => format!("{} old", whole_seconds(age.as_seconds_f64())),
            _ => "of unknown age".to_owned(),
        };
        writeln!(f, "Backup:       {}, {age}, {}", one_line(&self.name), self.backup)?;
        let Some(cluster) = self.cluster else { return writeln!(f, "Cluster now:  its keys could not be counted") };
        match usize::try_from(cluster.revision.saturating_sub(self.backup.revision)) {
            Ok(lost) if self.has_same_id => {
                writeln!(f, "Cluster now:  {cluster}; {} will be lost", count(lost, "revision"))
            }
            _ => writeln!(f, "Cluster now:  {cluster}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lost_revisions_are_counted_only_within_one_history() {
        for (revision, has_same_id, end) in [
            (Some(155), true, "151 keys at revision 155; 153 revisions will be lost\n"),
            (Some(155), false, "151 keys at revision 155\n"),
            (Some(1), true, "151 keys at revision 1\n"),
            (None, false, "could not be counted\n"),
        ] {
            let stakes = Stakes {
                name: "a.db".into(),
                age: Some(Duration::seconds(30)),
                backup: Content { keys: 1, revision: 2 },
                cluster: revision.map(|revision| Content { keys: 151, revision }),
                has_same_id,
                searched: Vec::new(),
            };
            let text = stakes.to_string();
            assert!(text.contains("a.db, 30 s old, 1 key at revision 2\n") && text.ends_with(end), "{text}");
        }
    }
}
