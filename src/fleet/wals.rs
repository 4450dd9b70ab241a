//! Reads the newest WAL files of the members.

use super::{Fleet, TaskError};
use crate::host::{HostLayout, Script, UNTRUSTED, with_parameters};
use crate::inventory::Host;
use etcd::wal::Wal;
use futures::future::join_all;
use std::collections::BTreeMap;
use std::fmt::Display;

/// The number of bytes per script. In Base64, they stay below the maximum output of a script.
const PART: usize = 1 << 20;
/// The maximum number of parts of a file. etcd starts a new file after 64 MiB.
const PARTS: usize = 128;

impl Fleet {
    /// The newest WAL file of each member, by host. Files that cannot be read are left out.
    pub async fn wals(&self) -> BTreeMap<String, Wal> {
        let wals = self
            .inventory
            .hosts
            .iter()
            .map(|host| async move { Some((host.name.clone(), self.wal(host).await.ok()??)) });
        join_all(wals).await.into_iter().flatten().collect()
    }

    pub(crate) async fn wal(&self, host: &Host) -> Result<Option<Wal>, TaskError> {
        if self.facts(host).await?.data.is_none() {
            return Ok(None);
        }
        self.wal_in(host, &HostLayout::of(host).wal).await
    }

    /// The newest WAL file in a folder of the host.
    pub(crate) async fn wal_in(&self, host: &Host, folder: &str) -> Result<Option<Wal>, TaskError> {
        let connection = self.connection(host).await?;
        let mut wal: Option<Wal> = None;
        for part in 0..PARTS {
            let parameters: [(&str, &dyn Display); 3] = [("FOLDER", &folder), ("SIZE", &PART), ("PART", &part)];
            let text = with_parameters(&parameters, &[UNTRUSTED, include_str!("read_wal.sh")].concat());
            let answer = connection.run(Script::read_only("read the newest WAL file", &text)).await?;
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
