//! What a restore would replace, and with what.

use crate::catalog::Catalog;
use crate::snapshot::Opened;
use common::error::line;
use hosts::fleet::{HealthCache, MemberClients};
use model::inventory::{Inventory, Place};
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
    /// The error says why the keys could not be counted.
    cluster: Result<Content, String>,
    /// Revisions of clusters with different IDs cannot be compared, as after an earlier restore.
    has_same_id: bool,
    /// Empty if the user has named the backup.
    searched: Vec<Place>,
}

impl Stakes {
    /// Collects the size and the age of a backup, and the size of the running cluster, for the question before a restore.
    pub async fn assess(
        inventory: &Inventory,
        clients: &MemberClients,
        health_cache: &HealthCache,
        backup: &Opened,
    ) -> Self {
        let live = read_live_content(inventory, clients, health_cache).await;
        let mut age = None;
        let mut has_same_id = false;
        if let Some(manifest) = &backup.manifest {
            // The two revisions can be compared only if they are of the same cluster ID.
            has_same_id = live.as_ref().is_ok_and(|live| live.cluster_id == manifest.cluster_id);
            // A result of `backup rewind` was made later than the moment that it shows, so the age of its data is unknown.
            if manifest.rewound.is_none() {
                age = Some(OffsetDateTime::now_utc() - manifest.taken);
            }
        }
        Self {
            name: backup.name.clone(),
            age,
            backup: Content { keys: backup.keys.count() as usize, revision: backup.contents.newest },
            cluster: live.map(|live| live.content),
            has_same_id,
            // `add_searched_places` fills this in.
            searched: Vec::new(),
        }
    }

    /// Adds the places that were searched, for a backup that the user has named as `latest`.
    pub async fn add_searched_places(&mut self, catalog: &Catalog<'_>) {
        self.searched = catalog.discover_places().await;
    }

    /// Returns the lines on the backup, without the comparison with the cluster.
    #[must_use]
    pub fn describe_backup(&self) -> String {
        let mut text = String::new();
        if !self.searched.is_empty() {
            let places: Vec<String> = self.searched.iter().map(|place| format!("`{place}`")).collect();
            text += &format!("Searched:     {}\n", one_line(&places.join(", ")));
        }
        let age = match self.age {
            Some(age) if !age.is_negative() => format!("{} old", whole_seconds(age.as_seconds_f64())),
            _ => "of unknown age".to_owned(),
        };
        text + &format!("Backup:       {}, {age}, {}\n", one_line(&self.name), self.backup)
    }
}

const NO_MEMBER_SERVES: &str = "no member serves";

struct LiveContent {
    cluster_id: String,
    content: Content,
}

/// Asks a serving member for the cluster's ID, revision and number of keys. The error is a reason for the user.
async fn read_live_content(
    inventory: &Inventory,
    clients: &MemberClients,
    health_cache: &HealthCache,
) -> Result<LiveContent, String> {
    let members = health_cache.get().await.map_err(|error| line(&error))?;
    let serving = members.members.iter().find(|member| member.serves()).ok_or(NO_MEMBER_SERVES)?;
    let report = serving.probe.report.as_ref().map_err(|_| NO_MEMBER_SERVES)?;
    let host = inventory.host(&serving.probe.host).ok_or(NO_MEMBER_SERVES)?;
    let client = clients.get(host).await.map_err(|error| line(&error))?;
    let revision = client.revision().await.map_err(|error| error.to_string())?;
    let keys = client.count_keys(revision).await.map_err(|error| error.to_string())?;
    let content = Content { keys: keys as usize, revision };
    Ok(LiveContent { cluster_id: report.status.cluster.to_string(), content })
}

impl fmt::Display for Content {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} at revision {}", count(self.keys, "key"), self.revision)
    }
}

/// Whole lines.
impl fmt::Display for Stakes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.describe_backup())?;
        let cluster = match &self.cluster {
            Ok(cluster) => cluster,
            Err(reason) => return writeln!(f, "Cluster now:  its keys could not be counted: {}", one_line(reason)),
        };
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
            (None, false, "could not be counted: no member serves\n"),
        ] {
            let stakes = Stakes {
                name: "a.db".into(),
                age: Some(Duration::seconds(30)),
                backup: Content { keys: 1, revision: 2 },
                cluster: revision.map(|revision| Content { keys: 151, revision }).ok_or(NO_MEMBER_SERVES.to_owned()),
                has_same_id,
                searched: Vec::new(),
            };
            let text = stakes.to_string();
            assert!(text.contains("a.db, 30 s old, 1 key at revision 2\n") && text.ends_with(end), "{text}");
        }
    }
}
