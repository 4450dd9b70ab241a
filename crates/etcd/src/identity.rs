//! The IDs of members and clusters.
//!
//! At bootstrap, etcd derives a member's ID from its peer URLs and the cluster token, and the cluster's ID from the IDs
//! of its members (etcd, `server/etcdserver/api/membership`). It writes both to the beginning of every WAL file, so they
//! can be read from the data directory of a stopped member.

use crate::wal::record::{Content, ENTRY, Entry, METADATA, Metadata, Next, encode, next};
use prost::Message as _;
use sha1::{Digest, Sha1};
use std::fmt;

/// A member's ID. It is displayed as etcd does it: in hexadecimal, without leading zeros.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct MemberId(pub u64);

/// A cluster's ID. It is displayed as etcd does it: in hexadecimal, without leading zeros.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ClusterId(pub u64);

impl fmt::Display for MemberId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:x}", self.0)
    }
}

impl fmt::Display for ClusterId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:x}", self.0)
    }
}

impl std::str::FromStr for ClusterId {
    type Err = std::num::ParseIntError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        u64::from_str_radix(text, 16).map(Self)
    }
}

/// The ID that etcd derives for a member at bootstrap.
#[must_use]
pub fn member_id(peer_urls: &[String], token: &str) -> MemberId {
    let mut urls = peer_urls.to_vec();
    urls.sort();
    MemberId(leading_u64((urls.concat() + token).as_bytes()))
}

/// The ID that etcd derives for a cluster at bootstrap.
#[must_use]
pub fn cluster_id(members: &[MemberId]) -> ClusterId {
    let mut ids = members.to_vec();
    ids.sort();
    let bytes: Vec<u8> = ids.iter().flat_map(|id| id.0.to_be_bytes()).collect();
    ClusterId(leading_u64(&bytes))
}

/// The first eight bytes of the SHA-1 of `bytes`.
fn leading_u64(bytes: &[u8]) -> u64 {
    Sha1::digest(bytes)[..8].iter().fold(0, |value, byte| value << 8 | u64::from(*byte))
}

/// The beginning of a WAL file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct WalHead {
    /// The member that wrote the file.
    pub member: MemberId,
    pub cluster: ClusterId,
    /// Whether an entry has a later term than the bootstrap (term 1). In that case the cluster once had a leader, and
    /// may hold data.
    pub had_leader: bool,
}

impl WalHead {
    /// Bytes that [`read_wal_head`] reads as this head, for models of a host. etcd could not start with them.
    #[must_use]
    pub fn to_bytes(self) -> Vec<u8> {
        let metadata = Metadata { member: self.member.0, cluster: self.cluster.0 };
        let entry = Entry { term: 1 + u64::from(self.had_leader), ..Entry::default() };
        [encode(METADATA, 0, metadata.encode_to_vec()), encode(ENTRY, 0, entry.encode_to_vec())].concat()
    }
}

/// Parses the first bytes of a WAL file. Returns `None` if they are not from a WAL file, or too few.
#[must_use]
pub fn read_wal_head(bytes: &[u8]) -> Option<WalHead> {
    let (mut rest, mut ids, mut had_leader) = (bytes, None, false);
    loop {
        match next(rest) {
            Next::Record { record, length } => {
                match record.content()? {
                    Content::Metadata(own) => ids = Some((MemberId(own.member), ClusterId(own.cluster))),
                    Content::Entry(entry) => had_leader |= entry.term > 1,
                    _ => {}
                }
                rest = &rest[length..];
            }
            Next::Incomplete | Next::End => break,
            Next::Invalid => return None,
        }
    }
    ids.map(|(member, cluster)| WalHead { member, cluster, had_leader })
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    /// The IDs are those of a real cluster.
    #[test]
    fn ids_are_derived_as_etcd_does_it() {
        let token = "lab-e82ee0470f8c4841";
        let ids = [55, 56, 57].map(|n| member_id(&[format!("https://10.19.0.{n}:2380")], token));
        assert_eq!(ids.map(|id| id.to_string()), ["8d9745457e5cac0d", "b1895360b6be7067", "10c79a48ddaf715c"]);
        assert_eq!(cluster_id(&ids).to_string(), "c7f1841cecc94007");
    }

    #[test]
    fn order_of_urls_and_members_does_not_matter() {
        let urls = ["https://10.0.0.2:2380", "https://10.0.0.1:2380"].map(str::to_owned);
        let reversed = [urls[1].clone(), urls[0].clone()];
        assert_eq!(member_id(&urls, "t"), member_id(&reversed, "t"));
        assert_ne!(member_id(&urls, "t"), member_id(&urls, "u"));
        let (one, two) = (MemberId(1), MemberId(2));
        assert_eq!(cluster_id(&[one, two]), cluster_id(&[two, one]));
    }

    #[test]
    fn displayed_ids_can_be_parsed() {
        assert_eq!("3031b7d57c33bbb".parse(), Ok(ClusterId(0x0303_1b7d_57c3_3bbb)));
        assert_eq!(ClusterId(0x0303_1b7d_57c3_3bbb).to_string(), "3031b7d57c33bbb");
        assert!("".parse::<ClusterId>().is_err() && "x".parse::<ClusterId>().is_err());
    }

    /// The beginnings of WAL files of real members: one of a single member, and one of a member whose two peers never
    /// started. The latter was a candidate three times, which raises the term without an entry.
    const WALS: [(&str, &[u8], WalHead); 4] = [
        ("3.5.16", include_bytes!("identity/3.5.16.wal"), head(0x22a5_2428_bdb1_51a0, 0x0303_1b7d_57c3_3bbb, true)),
        (
            "3.5.16 without quorum",
            include_bytes!("identity/3.5.16-without-quorum.wal"),
            head(0x4098_14f1_2aea_7d09, 0x8108_8e1d_4d2d_ddae, false),
        ),
        ("3.4.23", include_bytes!("identity/3.4.23.wal"), head(0x4098_14f1_2aea_7d09, 0xae40_6476_53cf_000c, true)),
        (
            "3.4.23 without quorum",
            include_bytes!("identity/3.4.23-without-quorum.wal"),
            head(0x4098_14f1_2aea_7d09, 0x8108_8e1d_4d2d_ddae, false),
        ),
    ];

    const fn head(member: u64, cluster: u64, had_leader: bool) -> WalHead {
        WalHead { member: MemberId(member), cluster: ClusterId(cluster), had_leader }
    }

    #[test]
    fn files_of_real_members_are_read() {
        for (name, bytes, expected) in WALS {
            assert_eq!(read_wal_head(bytes), Some(expected), "{name}");
        }
    }

    #[test]
    fn other_bytes_are_rejected() {
        for bytes in [&b""[..], &[0; 8], &[0; 4096], &[0xff; 4096], b"not a wal at all", &WALS[0].1[..40]] {
            assert_eq!(read_wal_head(bytes), None);
        }
    }

    #[test]
    fn truncated_files_are_never_misread() {
        for (name, bytes, expected) in WALS {
            for length in 0..bytes.len() {
                if let Some(read) = read_wal_head(&bytes[..length]) {
                    assert_eq!(
                        (read.member, read.cluster),
                        (expected.member, expected.cluster),
                        "{name}, {length} bytes"
                    );
                    assert!(expected.had_leader || !read.had_leader, "{name}, {length} bytes");
                }
            }
        }
    }

    proptest! {
        #[test]
        fn random_bytes_cause_no_panic(bytes in prop::collection::vec(any::<u8>(), 0..600)) {
            let _ = read_wal_head(&bytes);
        }

        #[test]
        fn damaged_files_cause_no_panic(which in 0usize..4, damage in prop::collection::vec((0usize..1040, any::<u8>()), 1..8)) {
            let mut bytes = WALS[which].1.to_vec();
            for (at, byte) in damage {
                let at = at % bytes.len();
                bytes[at] = byte;
            }
            let _ = read_wal_head(&bytes);
        }
    }
}
