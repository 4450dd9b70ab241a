//! The release to obtain, and reports of the progress.

use crate::Arch;
use common::release::archive;
use semver::Version;
use std::path::{Path, PathBuf};

/// The progress of one step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Progress<'a> {
    /// The step, for example "downloading `etcd-v3.5.16-linux-amd64.tar.gz`".
    pub message: &'a str,
    /// Finished bytes. A resumed download includes those of earlier runs.
    pub done: u64,
    /// Total bytes, if known.
    pub total: Option<u64>,
}

/// Receives the progress, at most ten times a second per step.
pub type OnProgress<'a> = &'a (dyn Fn(Progress<'_>) + Send + Sync);

/// The release to obtain.
#[derive(Clone, Copy)]
pub(crate) struct Job<'a> {
    pub(crate) version: &'a Version,
    pub(crate) arch: Arch,
    pub(crate) on_progress: OnProgress<'a>,
}

impl Job<'_> {
    pub(crate) fn top_folder(&self) -> String {
        archive::top_folder(self.version, self.arch)
    }

    pub(crate) fn file_name(&self) -> String {
        archive::file_name(self.version, self.arch)
    }

    /// The programs in a release of this version. etcdutl exists since 3.5:
    /// <https://github.com/etcd-io/etcd/blob/main/CHANGELOG/CHANGELOG-3.5.md>.
    pub(crate) fn programs(&self) -> &'static [&'static str] {
        if (self.version.major, self.version.minor) >= (3, 5) {
            &["etcd", "etcdctl", "etcdutl"]
        } else {
            &["etcd", "etcdctl"]
        }
    }

    /// Replaces `{version}` and `{arch}`.
    pub(crate) fn fill(&self, template: &str) -> String {
        template.replace("{version}", &self.version.to_string()).replace("{arch}", self.arch.as_str())
    }

    /// Replaces `{version}` and `{arch}` in a path. A path that is not UTF-8 stays unchanged.
    pub(crate) fn fill_path(&self, path: &Path) -> PathBuf {
        path.to_str().map_or_else(|| path.to_owned(), |path| PathBuf::from(self.fill(path)))
    }

    pub(crate) fn report(&self, message: &str, done: u64, total: Option<u64>) {
        (self.on_progress)(Progress { message, done, total });
    }
}
