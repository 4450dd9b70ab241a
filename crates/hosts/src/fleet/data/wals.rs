//! Reads the newest WAL files of the members.

use crate::fleet::{Fleet, TaskError};
use crate::host::{Script, UNTRUSTED};
use etcd::wal::Wal;
use futures::future::join_all;
use model::host::{HostLayout, with_parameters};
use model::inventory::Host;
use std::collections::BTreeMap;
use std::fmt::Display;

/// The number of bytes per script. In Base64, they stay below the maximum output of a script.
const PART: usize = 1 << 20;
/// The maximum number of parts of a file. etcd starts a new file after 64 MiB.
const PARTS: usize = 128;

impl Fleet {
    /// The newest WAL file of each member, by host. Files that cannot be read are left out.
    pub async fn wals(&self) -> BTreeMap<String, Wal> {
        self.wals_and_refusal().await.0
    }

    /// The files of [`Fleet::wals`], and the error if sudo's log keeps a host from sending its own, which may be the newest.
    pub async fn wals_and_refusal(&self) -> (BTreeMap<String, Wal>, Option<TaskError>) {
        let hosts = &self.inventory.hosts;
        let mut wals = BTreeMap::new();
        let mut refusal = None;
        for (host, wal) in hosts.iter().zip(join_all(hosts.iter().map(|host| self.wal(host))).await) {
            match wal {
                Ok(Some(wal)) => _ = wals.insert(host.name.clone(), wal),
                Err(error) if error.is_output_logged() => _ = refusal.get_or_insert(error),
                Ok(None) | Err(_) => {}
            }
        }
        (wals, refusal)
    }

    pub async fn wal(&self, host: &Host) -> Result<Option<Wal>, TaskError> {
        if self.facts(host).await?.data.is_none() {
            return Ok(None);
        }
        self.wal_in(host, &HostLayout::of(host).wal).await
    }

    /// The newest WAL file in a folder of the host.
    pub async fn wal_in(&self, host: &Host, folder: &str) -> Result<Option<Wal>, TaskError> {
        let connection = self.connection(host).await?;
        let mut wal: Option<Wal> = None;
        for part in 0..PARTS {
            let parameters: [(&str, &dyn Display); 3] = [("FOLDER", &folder), ("SIZE", &PART), ("PART", &part)];
            let text = with_parameters(&parameters, &[UNTRUSTED, include_str!("read_wal.sh")].concat());
            let answer =
                connection.run(Script::read_only("read the newest WAL file", &text).printing_secrets()).await?;
            let Some((name, bytes)) = read(&answer) else { return Ok(None) };
            if wal.is_none() {
                wal = Wal::named(&name);
            }
            if !wal.as_mut().is_some_and(|wal| wal.read(&bytes)) {
                break;
            }
        }
        Ok(wal)
    }
}

/// Parses the file's name, and the bytes after it.
fn read(answer: &[u8]) -> Option<(String, Vec<u8>)> {
    let text = std::str::from_utf8(answer).ok()?;
    let (name, bytes) = text.split_once('\n')?;
    Some((name.to_owned(), data_encoding::BASE64.decode(bytes.trim().as_bytes()).ok()?))
}

#[cfg(test)]
mod tests {
    use crate::host::WAL_HEAD;
    use common::testing::{SHELLS, command, shells};
    use etcd::identity::read_wal_head;

    const WITH_LEADER: &[u8] = include_bytes!("../../../../etcd/src/identity/3.5.16.wal");
    const WITHOUT_LEADER: &[u8] = include_bytes!("../../../../etcd/src/identity/3.4.23-without-quorum.wal");

    #[test]
    fn a_wal_head_without_data_says_the_same_as_the_file() {
        let ids = &WITH_LEADER[..24 + usize::from(WITH_LEADER[16]).next_multiple_of(8)];
        // An entry of term 300, without a type.
        let write = b"\x18\0\0\0\0\0\0\0\x08\x02\x10\x81\x01\x1a\x11\x10\xac\x02\x22\x0csecret-value";
        let file = tempfile::NamedTempFile::new().unwrap();
        for (what, bytes, had_leader) in [
            ("a first file", WITH_LEADER.to_vec(), Some(true)),
            ("no leader yet", WITHOUT_LEADER.to_vec(), Some(false)),
            ("a later file", [ids, write].concat(), Some(true)),
            ("a part of a write", [ids, &write[..30]].concat(), Some(false)),
            ("damage after the IDs", [ids, b"secret-value"].concat(), None),
            ("another file", b"secret-value".to_vec(), None),
            ("zeros", vec![0; 2000], None),
            ("an empty file", Vec::new(), None),
        ] {
            std::fs::write(&file, &bytes).unwrap();
            assert_eq!(read_wal_head(&bytes).map(|head| head.had_leader), had_leader, "{what}");
            for shell in shells(&SHELLS) {
                let script = format!("set -eu\n{WAL_HEAD}wal_head_without_data 16384 \"$1\"");
                let ran = command(shell).args(["-c", &script, "sh"]).arg(file.path()).output().unwrap();
                assert!(ran.status.success(), "{shell}, {what}: {ran:?}");
                assert_eq!(read_wal_head(&ran.stdout), read_wal_head(&bytes), "{shell}, {what}");
                assert_eq!(ran.stdout.is_empty(), bytes.is_empty(), "{shell}, {what}");
                assert!(!String::from_utf8_lossy(&ran.stdout).contains("secret"), "{shell}, {what}");
            }
        }
    }
}
