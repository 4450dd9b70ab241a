//! How the snapshot of a restore gets to the hosts, and when compression shortens a transfer.

use crate::inventory::Host;
use std::collections::BTreeMap;
use std::path::PathBuf;

/// Bytes per second that a controller with two cores compresses.
const COMPRESSION_RATE: f64 = 100e6;
/// Bytes per second that `gzip -d` writes on a host.
const DECOMPRESSION_RATE: f64 = 150e6;
/// Bytes per second that `gzip -1` reads on a host, even if the data does not compress.
const SLOWEST_COMPRESSION_ON_HOST: f64 = 20e6;
/// Rates and ratios are estimates. So compression has to promise at most this share of the time without it.
const REQUIRED_GAIN: f64 = 0.8;

/// The files from which a host can make the snapshot, besides the plain one on the controller.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SnapshotSources {
    /// The verified SHA-256 of the database, with which the snapshot ends. Each host has etcdutl check its data against this one.
    pub checksum: Vec<u8>,
    /// The backup on the controller, if it is stored compressed.
    pub gzip: Option<GzipFile>,
    /// What hosts should have already, by their names.
    pub own_copies: BTreeMap<String, OwnCopy>,
}

impl SnapshotSources {
    /// How many of the hosts have no copy of their own.
    #[must_use]
    pub fn count_uploads(&self, hosts: &[Host]) -> usize {
        hosts.iter().filter(|host| !self.own_copies.contains_key(&host.name)).count()
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GzipFile {
    pub path: PathBuf,
    pub size: u64,
}

/// When the controller gets its copy of a survivor's data.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Download {
    BeforeStaging,
    /// If the host can stage the data by itself.
    AfterOpening,
}

/// A file on a host that should have the snapshot's database.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum OwnCopy {
    /// The data folder from which a recovery or an undo has made the snapshot. The staging deletes the folder, as its `owner`.
    WorkingCopy { folder: String, owner: String },
    /// The member's scheduled backup.
    Backup { path: String, is_compressed: bool },
}

/// Whether any link could be slow enough for the compression of data that shrinks to this share of its size.
#[must_use]
pub fn is_compressible(ratio: f64) -> bool {
    ratio < REQUIRED_GAIN
}

/// Whether the hosts have the snapshot sooner if the controller compresses it first. The uploads share a link with `link_rate` bytes
/// per second.
#[must_use]
pub fn is_compressed_upload_faster(link_rate: f64, uploads: usize, ratio: f64) -> bool {
    let plain_seconds_per_byte = uploads as f64 / link_rate;
    // The hosts decompress while they receive.
    let sending = (plain_seconds_per_byte * ratio).max(1.0 / DECOMPRESSION_RATE);
    let compressed_seconds_per_byte = 1.0 / COMPRESSION_RATE + sending;
    compressed_seconds_per_byte < REQUIRED_GAIN * plain_seconds_per_byte
}

/// Whether a host should compress what it sends over a link with `link_rate` bytes per second. The host compresses while it sends,
/// so nothing is lost as long as gzip keeps up with the link.
#[must_use]
pub fn is_compressed_download_faster(link_rate: f64) -> bool {
    link_rate < SLOWEST_COMPRESSION_ON_HOST
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_upload_is_compressed_only_where_that_saves_time() {
        let of_mbit = |mbit: f64| mbit * 1e6 / 8.0;
        for (mbit, uploads, ratio, is_faster) in [
            (50.0, 3, 0.17, true),
            (50.0, 1, 0.7, true),
            (50.0, 3, 0.9, false),
            (1.0, 3, 1.0, false),
            (1_000.0, 3, 0.17, true),
            (1_000.0, 3, 0.5, false),
            (1_000.0, 1, 0.17, false),
            (10_000.0, 5, 0.01, false),
        ] {
            assert_eq!(
                is_compressed_upload_faster(of_mbit(mbit), uploads, ratio),
                is_faster,
                "{mbit} {uploads} {ratio}"
            );
            assert!(is_compressible(ratio) || !is_faster);
        }
    }
}
