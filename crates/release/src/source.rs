//! Sources of the binaries.

use crate::http::parse_url;
use crate::{Arch, ReleaseError};
use common::release::Source;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use url::Url;

/// The inventory key that limits this source to one version, if any: a file, a folder of binaries or a URL without
/// `{version}`, or digests.
#[must_use]
pub fn key_fixing_version(source: &Source) -> Option<&'static str> {
    let fixed = |path: &Path| !path.to_string_lossy().contains("{version}");
    match source {
        Source::Url { sha256, .. } | Source::Archive { sha256, .. } if !sha256.is_empty() => Some("release.sha256"),
        Source::Url { template, .. } => (!template.contains("{version}")).then_some("release.url"),
        Source::Archive { path, .. } => (fixed(path) && !path.is_dir()).then_some("release.archive"),
        Source::Binaries(folder) => fixed(folder).then_some("release.binaries"),
    }
}

/// Parses the value of `--release URL-or-path`: a URL, a folder with binaries, a folder with archives, or an archive.
///
/// This function checks whether a folder contains binaries. A missing file or folder is an error only in
/// [`obtain`](crate::obtain).
#[must_use]
pub fn parse_source(text: &str) -> Source {
    let sha256 = BTreeMap::new();
    if text.contains("://") {
        return Source::Url { template: text.to_owned(), sha256 };
    }
    let path = PathBuf::from(text);
    if contains_binaries(&path) { Source::Binaries(path) } else { Source::Archive { path, sha256 } }
}

/// The place of an archive.
pub(crate) enum Location {
    File(PathBuf),
    Web(Url),
}

impl Location {
    pub(crate) fn parse(url: &str) -> Result<Self, ReleaseError> {
        let bad = |reason: &str| ReleaseError::BadUrl(reason.to_owned());
        let url = parse_url(url)?;
        match url.scheme() {
            "http" | "https" if url.path().ends_with('/') => Err(bad("it names no file")),
            "http" | "https" => Ok(Self::Web(url)),
            "file" => match url.to_file_path() {
                Ok(path) => Ok(Self::File(path)),
                Err(()) => Err(bad("a file URL has to have three slashes and an absolute path")),
            },
            _ => Err(bad("only https, http and file URLs are supported")),
        }
    }
}

fn contains_binaries(folder: &Path) -> bool {
    folder.join("etcd").is_file() || Arch::ALL.iter().any(|arch| folder.join(arch.as_str()).join("etcd").is_file())
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn finds_the_key_that_fixes_the_version() {
        let dir = tempfile::tempdir().unwrap();
        let digests = BTreeMap::from([(Arch::Amd64, "0".repeat(64))]);
        let url = |template: &str, sha256: &BTreeMap<_, _>| Source::Url {
            template: template.to_owned(),
            sha256: sha256.clone(),
        };
        let archive =
            |path: &Path, sha256: &BTreeMap<_, _>| Source::Archive { path: path.to_owned(), sha256: sha256.clone() };
        let none = BTreeMap::new();
        for (source, key) in [
            (url("https://m/etcd-{version}.tgz", &none), None),
            (url("https://m/etcd.tgz", &none), Some("release.url")),
            (url("https://m/etcd-{version}.tgz", &digests), Some("release.sha256")),
            (archive(dir.path(), &none), None),
            (archive(&dir.path().join("etcd-{version}.tgz"), &none), None),
            (archive(&dir.path().join("etcd.tgz"), &none), Some("release.archive")),
            (archive(dir.path(), &digests), Some("release.sha256")),
            (Source::Binaries(dir.path().to_owned()), Some("release.binaries")),
            (Source::Binaries(dir.path().join("{version}")), None),
        ] {
            assert_eq!(key_fixing_version(&source), key, "{source:?}");
        }
    }

    #[test]
    fn parses_the_release_option() {
        let dir = tempfile::tempdir().unwrap();
        for folder in ["mirror", "bare", "mixed/arm64", "odd/etcd"] {
            fs::create_dir_all(dir.path().join(folder)).unwrap();
        }
        fs::write(dir.path().join("bare/etcd"), "").unwrap();
        fs::write(dir.path().join("mixed/arm64/etcd"), "").unwrap();
        let at = |name: &str| dir.path().join(name).to_str().unwrap().to_owned();
        let url = |template: &str| Source::Url { template: template.to_owned(), sha256: BTreeMap::new() };
        let archive = |path: String| Source::Archive { path: path.into(), sha256: BTreeMap::new() };
        for (text, source) in [
            ("http://m/{version}.tgz".to_owned(), url("http://m/{version}.tgz")),
            ("FILE:///srv/e.tgz".into(), url("FILE:///srv/e.tgz")),
            // `obtain` reports the unsupported scheme.
            ("ftp://m/e.tgz".into(), url("ftp://m/e.tgz")),
            (at("mirror"), archive(at("mirror"))),
            (at("e-{arch}.tgz"), archive(at("e-{arch}.tgz"))),
            (at("odd"), archive(at("odd"))),
            (at("bare"), Source::Binaries(at("bare").into())),
            (at("mixed"), Source::Binaries(at("mixed").into())),
        ] {
            assert_eq!(parse_source(&text), source, "{text}");
        }
    }
}
