//! Checked release archives.

use crate::release::Arch;
use semver::Version;
use serde::{Deserialize, Serialize};
use std::path::PathBuf;

/// A release archive on the controller that passed every check.
///
/// `tar -xzf` unpacks it to [`top_folder`](Self::top_folder), which contains the binaries. Do not use
/// `--strip-components`: it counts a leading `./`, which some archives have. Set modes and owners after unpacking.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Archive {
    /// The etcd version.
    pub version: Version,
    /// The architecture.
    pub arch: Arch,
    /// The file, in the cache or where the user keeps it.
    pub path: PathBuf,
    /// SHA-256 of the archive in lower-case hex.
    pub sha256: String,
    /// Size of the archive in bytes.
    pub size: u64,
    /// etcd, etcdctl and, since 3.5, etcdutl; in this order.
    pub binaries: Vec<Binary>,
}

impl Archive {
    /// The only folder at the top level of the archive: `etcd-v3.5.16-linux-amd64`.
    #[must_use]
    pub fn top_folder(&self) -> String {
        top_folder(&self.version, self.arch)
    }

    /// The official file name: `etcd-v3.5.16-linux-amd64.tar.gz`. The file at [`path`](Self::path) may have another.
    #[must_use]
    pub fn file_name(&self) -> String {
        file_name(&self.version, self.arch)
    }
}

/// A program in an [`Archive`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Binary {
    /// `etcd`, `etcdctl` or `etcdutl`.
    pub name: String,
    /// SHA-256 of the unpacked program in lower-case hex.
    pub sha256: String,
    /// Size of the unpacked program in bytes.
    pub size: u64,
}

pub fn top_folder(version: &Version, arch: Arch) -> String {
    format!("etcd-v{version}-linux-{arch}")
}

pub fn file_name(version: &Version, arch: Arch) -> String {
    format!("{}.tar.gz", top_folder(version, arch))
}
