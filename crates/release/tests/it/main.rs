//! Obtains valid and invalid release archives from a web server, files and folders.

// clippy.toml allows these only in test functions, not in their helpers.
#![allow(clippy::unwrap_used, clippy::panic)]

pub mod fake;
mod local;
mod remote;
mod routes;
pub mod server;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::time::Duration;

use common::error::Explain as _;
use release::{self, Arch, Archive, Network, ReleaseError, Source};
use semver::Version;
use tempfile::TempDir;

const VERSION: &str = "3.5.16";
const NAME: &str = "etcd-v3.5.16-linux-amd64.tar.gz";

/// A controller with a cache and a folder for files.
struct Controller {
    dir: TempDir,
    network: Network,
    version: Version,
    /// The progress that the last run reported.
    reported: Mutex<Vec<(String, u64, Option<u64>)>>,
}

impl Controller {
    fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        std::fs::create_dir(dir.path().join("files")).unwrap();
        Self {
            dir,
            network: Network {
                proxy: None,
                https_proxy: None,
                unusable_proxies: Default::default(),
                no_proxy: String::new(),
                connect_timeout: Duration::from_secs(5),
                io_timeout: Duration::from_secs(5),
                retry_delays: vec![Duration::from_millis(5); 3],
            },
            version: Version::parse(VERSION).unwrap(),
            reported: Mutex::default(),
        }
    }

    fn without_retries() -> Self {
        let mut controller = Self::new();
        controller.network.retry_delays.clear();
        controller
    }

    fn cache(&self) -> PathBuf {
        self.dir.path().join("cache")
    }

    fn file(&self, name: &str) -> PathBuf {
        self.dir.path().join("files").join(name)
    }

    fn put(&self, name: &str, content: &[u8]) -> PathBuf {
        let path = self.file(name);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(&path, content).unwrap();
        path
    }

    fn obtain(&self, source: &Source) -> Result<Archive, ReleaseError> {
        self.obtain_for(source, Arch::Amd64)
    }

    fn obtain_for(&self, source: &Source, arch: Arch) -> Result<Archive, ReleaseError> {
        self.reported.lock().unwrap().clear();
        release::obtain(&self.network, source, &self.version, arch, &self.cache(), &|progress| {
            self.reported.lock().unwrap().push((progress.message.to_owned(), progress.done, progress.total));
        })
    }

    /// The progress of the last run. It is empty if the run had nothing to do.
    fn reported(&self) -> Vec<(String, u64, Option<u64>)> {
        self.reported.lock().unwrap().clone()
    }
}

fn url(template: impl Into<String>) -> Source {
    Source::Url { template: template.into(), sha256: BTreeMap::new() }
}

fn url_with(template: impl Into<String>, sha256: &str) -> Source {
    Source::Url { template: template.into(), sha256: BTreeMap::from([(Arch::Amd64, sha256.to_owned())]) }
}

fn archive_at(path: &Path) -> Source {
    Source::Archive { path: path.to_owned(), sha256: BTreeMap::new() }
}

/// Checks every field of the archive against its content.
fn assert_complete(archive: &Archive, content: &[u8]) {
    assert_eq!(std::fs::read(&archive.path).unwrap(), content);
    assert_eq!(archive.sha256, fake::sha256(content));
    assert_eq!(archive.size, content.len() as u64);
    assert_eq!(archive.version.to_string(), VERSION);
    assert_eq!(archive.file_name(), NAME);
    let programs: Vec<_> =
        archive.binaries.iter().map(|binary| (binary.name.as_str(), binary.size, binary.sha256.clone())).collect();
    let expected = |name, seed| {
        let program = fake::program(archive.arch, fake::SIZE, seed);
        (name, program.len() as u64, fake::sha256(&program))
    };
    assert_eq!(programs, [expected("etcd", 1), expected("etcdctl", 2), expected("etcdutl", 3)]);
}

/// The message with its causes.
fn message(error: ReleaseError) -> String {
    common::error::Error::from(error).line()
}

/// The name of the exit status.
fn exit(error: &ReleaseError) -> String {
    format!("{:?}", error.exit())
}
