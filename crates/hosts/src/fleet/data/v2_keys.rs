//! Finds the keys of etcd's v2 store. No snapshot of the database has them, and etcd 3.6 does not start with them.

use crate::fleet::scripts::V2KeysScript;
use crate::fleet::{HostHandle, TaskError};
use crate::host::Script;
use model::host::HostLayout;
use report::{count, one_line};
use std::collections::BTreeSet;
use std::fmt;

/// The maximum number of paths from the snapshot, and from the log.
const MAX_PATHS: usize = 10_000;
const SHOWN: usize = 3;

/// The paths of keys, without their folders. Those that have expired since the last raft snapshot may be among them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct V2Keys(Vec<String>);

impl V2Keys {
    /// Reads the script's output. `None` if there are no keys.
    fn read(answer: &str) -> Option<Self> {
        let mut paths = BTreeSet::new();
        for (action, path) in answer.lines().filter_map(|line| line.split_once(" /1")) {
            let path = path.trim_end_matches('/');
            if action == "delete" {
                paths.retain(|other: &&str| {
                    *other != path && !other.strip_prefix(path).is_some_and(|rest| rest.starts_with('/'))
                });
            } else if !path.is_empty() {
                paths.insert(path);
            }
        }
        let folders: BTreeSet<&str> = paths.iter().filter_map(|path| Some(path.rsplit_once('/')?.0)).collect();
        let keys: Vec<String> = paths.difference(&folders).map(|path| one_line(path)).collect();
        (!keys.is_empty()).then_some(Self(keys))
    }
}

/// `5 v2 keys (/a, /b, /c, …)`
impl fmt::Display for V2Keys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let shown = self.0.iter().take(SHOWN).map(String::as_str).chain((self.0.len() > SHOWN).then_some("…"));
        write!(f, "{} ({})", count(self.0.len(), "v2 key"), shown.collect::<Vec<_>>().join(", "))
    }
}

/// Searches the data files of the host's member for keys of etcd's v2 store. `None` if there are none.
///
/// # Errors
/// The host cannot be reached.
pub async fn find_v2_keys(host: HostHandle<'_>) -> Result<Option<V2Keys>, TaskError> {
    search(host, &format!("{}/member/snap", host.paths.data), &HostLayout::of(&host).wal).await
}

/// Searches the data that a restore has put aside for keys of etcd's v2 store. `folder` is the name of that restore's folder.
///
/// # Errors
/// The host cannot be reached.
pub async fn find_old_v2_keys(host: HostHandle<'_>, folder: &str) -> Result<Option<V2Keys>, TaskError> {
    let member = format!("{}/{folder}/old", host.paths.data);
    let wal = match &host.paths.wal {
        Some(parent) => format!("{parent}/{folder}/old"),
        None => format!("{member}/wal"),
    };
    search(host, &format!("{member}/snap"), &wal).await
}

async fn search(host: HostHandle<'_>, snap: &str, wal: &str) -> Result<Option<V2Keys>, TaskError> {
    let script = V2KeysScript { snap: &snap, wal: &wal, most: &MAX_PATHS }.text();
    let connection = host.connection().await?;
    let output = connection.run(Script::read_only("look for v2 keys", &script)).await?;
    Ok(V2Keys::read(&String::from_utf8_lossy(&output)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn folders_and_deleted_keys_do_not_count() {
        let keys = |answer: &str| V2Keys::read(answer).map(|keys| keys.to_string());
        assert_eq!(keys("set /1/a\nset /1/a/b\nset /1/ab\n").unwrap(), "2 v2 keys (/a/b, /ab)");
        assert_eq!(keys("set /1/a\nset /1/a/b\nset /1/ab\ndelete /1/a\n").unwrap(), "1 v2 key (/ab)");
        assert_eq!(keys("set /1/a\nset /1/b\nset /1/c\nset /1/d\n").unwrap(), "4 v2 keys (/a, /b, /c, …)");
        assert_eq!(keys("set /1/a\ndelete /1/a\nset /1/\nother\n"), None);
    }
}
