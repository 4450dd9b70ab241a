//! Sources of the binaries.

use super::Arch;
use std::collections::BTreeMap;
use std::path::PathBuf;

/// The official release archives.
pub const OFFICIAL: &str =
    "https://github.com/etcd-io/etcd/releases/download/v{version}/etcd-v{version}-linux-{arch}.tar.gz";

/// The source of the binaries. URLs and paths may contain `{version}` and `{arch}`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Source {
    /// An archive at an https, http or file URL.
    Url {
        /// For example `https://example.net/v{version}/etcd-v{version}-linux-{arch}.tar.gz`.
        template: String,
        /// Digests by architecture in lower-case hex. For an architecture without one, `SHA256SUMS` next to the archive
        /// has to contain it.
        sha256: BTreeMap<Arch, String>,
    },
    /// A local archive, or a folder with archives that have official names.
    Archive {
        /// The file or folder.
        path: PathBuf,
        /// Digests by architecture in lower-case hex.
        sha256: BTreeMap<Arch, String>,
    },
    /// A folder with the binaries `etcd`, `etcdctl` and, since 3.5, `etcdutl`. For several architectures, its subfolders
    /// `amd64` and `arm64` contain them.
    Binaries(PathBuf),
}

impl Source {
    /// Whether the binaries come from etcd's own releases.
    #[must_use]
    pub fn is_official(&self) -> bool {
        matches!(self, Self::Url { template, .. } if template == OFFICIAL)
    }

    /// Adds expected digests of the archives.
    #[must_use]
    pub fn pinned(mut self, digests: &BTreeMap<Arch, String>) -> Self {
        if let Self::Url { sha256, .. } | Self::Archive { sha256, .. } = &mut self {
            sha256.extend(digests.clone());
        }
        self
    }
}
