//! What a member's database says about its cluster. That takes only a few of its pages.

use super::bolt::{Item, walk_some};
use crate::api::Listed;
use crate::identity::MemberId;
use semver::Version;
use serde::Deserialize;
use std::io::{self, Read, Seek};

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct StoredCluster {
    pub members: Vec<Listed>,
    /// The minor version that the members had agreed on.
    pub version: Option<Version>,
    /// The last raft entry that was applied to the database.
    pub index: u64,
    /// Where in the file that number is stored.
    pub index_offset: Option<u64>,
    pub is_auth_enabled: bool,
}

/// `Member` in `server/etcdserver/api/membership`.
#[derive(Deserialize)]
struct Member {
    id: u64,
    #[serde(default)]
    name: String,
    #[serde(rename = "peerURLs")]
    peer_urls: Vec<String>,
    #[serde(default, rename = "clientURLs")]
    client_urls: Vec<String>,
    #[serde(default, rename = "isLearner")]
    learner: bool,
}

impl StoredCluster {
    /// Reads the database in the first `size` bytes of `source`.
    ///
    /// # Errors
    /// [`io::ErrorKind::InvalidData`] if the database is damaged, and all errors of `source`.
    pub fn read(source: impl Read + Seek, size: u64) -> io::Result<Self> {
        let (mut stored, mut bucket) = (Self::default(), Vec::new());
        let is_wanted = |name: &[u8]| matches!(name, b"auth" | b"cluster" | b"members" | b"meta");
        walk_some(source, size, is_wanted, |item| {
            match item {
                Item::Bucket(name) => bucket = name.to_vec(),
                Item::Entry(key, value, offset) => stored.add(&bucket, key, value, offset),
            }
            Ok(())
        })?;
        Ok(stored)
    }

    fn add(&mut self, bucket: &[u8], key: &[u8], value: &[u8], offset: u64) {
        match (bucket, key) {
            (b"auth", b"authEnabled") => self.is_auth_enabled = value == [1],
            (b"cluster", b"clusterVersion") => self.version = String::from_utf8_lossy(value).parse().ok(),
            (b"meta", b"consistent_index") => {
                self.index = value.try_into().map_or(0, u64::from_be_bytes);
                self.index_offset = Some(offset);
            }
            (b"members", _) => {
                if let Ok(Member { id, name, peer_urls, client_urls, learner }) = serde_json::from_slice(value) {
                    self.members.push(Listed { id: MemberId(id), name, peer_urls, client_urls, learner });
                }
            }
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_database_names_its_members_and_their_version() {
        let bytes = include_bytes!("etcd-3.5.16.db");
        let read = |bytes: &[u8]| StoredCluster::read(io::Cursor::new(bytes), bytes.len() as u64);
        let stored = read(bytes).unwrap();
        assert!(
            matches!(&stored.members[..], [only] if only.name == "default" && only.peer_urls == ["http://127.0.0.1:42380"]),
            "{stored:?}"
        );
        assert!(stored.version == Some(Version::new(3, 5, 0)) && stored.index > 0, "{stored:?}");
        assert_eq!(read(&bytes[..8192]).unwrap_err().kind(), io::ErrorKind::InvalidData);
    }
}
