//! Checks the content of archives.
//!
//! Hosts unpack archives as root. So no entry may reach outside of the top-level folder, and the path of a program must
//! contain that program and nothing else.

use crate::Binary;
use crate::digest::Hasher;
use crate::error::{DigestOrigin, Fault};
use crate::job::Job;
use common::files;
use flate2::read::MultiGzDecoder;
use std::collections::HashSet;
use std::io::{self, BufReader, Read};
use std::path::Path;
use tar::EntryType;

/// The size limit of an unpacked archive in bytes. A release has about 60 MB.
const UNPACKED_LIMIT: u64 = 1 << 30;

/// Returns the reason why a file has another digest than `expected`: it is cut short, or it is another file.
pub(crate) fn wrong_digest(file: &Path, job: &Job<'_>, found: String, expected: &str, origin: &DigestOrigin) -> Fault {
    match archive(file, job) {
        Err(Fault::Truncated) => Fault::Truncated,
        _ => Fault::WrongDigest { found, expected: expected.to_owned(), origin: origin.clone() },
    }
}

/// Checks an archive and returns its programs.
pub(crate) fn archive(file: &Path, job: &Job<'_>) -> Result<Vec<Binary>, Fault> {
    let file = files::open(file).map_err(Fault::Damaged)?;
    read(BufReader::with_capacity(128 * 1024, file), job, UNPACKED_LIMIT)
}

fn read(packed: impl io::BufRead, job: &Job<'_>, limit: u64) -> Result<Vec<Binary>, Fault> {
    // A gzip file may consist of several members. `gzip -d` on the hosts reads all of them.
    let mut unpacked = MultiGzDecoder::new(packed).take(limit);
    let binaries = read_tar(&mut unpacked, job);
    // The end of an archive that is too large looks like the end of a truncated one.
    if unpacked.limit() == 0 { Err(Fault::TooLarge(limit)) } else { binaries }
}

fn read_tar(unpacked: &mut impl Read, job: &Job<'_>) -> Result<Vec<Binary>, Fault> {
    let fault = |error: io::Error| match error.kind() {
        io::ErrorKind::UnexpectedEof => Fault::Truncated,
        _ => Fault::Damaged(error),
    };
    let mut layout = Layout::new(job);
    let mut found = Vec::new();
    let mut tar = tar::Archive::new(&mut *unpacked);
    for entry in tar.entries().map_err(fault)? {
        let mut entry = entry.map_err(fault)?;
        let path = entry.path_bytes().into_owned();
        let target = entry.link_name_bytes().map(|target| target.into_owned());
        let Some(program) = layout.check(&path, entry.header().entry_type(), target.as_deref())? else {
            continue;
        };
        let mut hasher = Hasher::default();
        let size = io::copy(&mut entry, &mut hasher).map_err(fault)?;
        // If the file ends within an entry, the tar reader reports the end of the entry.
        if size != entry.size() {
            return Err(Fault::Truncated);
        }
        found.push(Binary { name: program.to_owned(), sha256: hasher.hex(), size });
    }
    // The checksum of the gzip stream is at its end.
    io::copy(unpacked, &mut io::sink()).map_err(fault)?;
    let binary = |program: &&'static str| {
        let binary = found.iter().find(|binary| binary.name == *program);
        binary.cloned().ok_or(Fault::MissingBinary(program))
    };
    job.programs().iter().map(binary).collect()
}

/// The rules for the paths in an archive.
struct Layout {
    programs: &'static [&'static str],
    top: String,
    found: HashSet<&'static str>,
    links: HashSet<Vec<Vec<u8>>>,
}

impl Layout {
    fn new(job: &Job<'_>) -> Self {
        Self { programs: job.programs(), top: job.top_folder(), found: HashSet::new(), links: HashSet::new() }
    }

    /// Checks the path and the type of an entry. Returns the name of the program if the entry is one.
    fn check(&mut self, path: &[u8], kind: EntryType, target: Option<&[u8]>) -> Result<Option<&'static str>, Fault> {
        if kind == EntryType::XGlobalHeader {
            return Ok(None);
        }
        let refuse = |reason| Err(Fault::UnsafeEntry { entry: String::from_utf8_lossy(path).into_owned(), reason });
        let Some(path) = resolve(&[], path) else {
            return refuse("which leads outside of the folder that it is unpacked in");
        };
        let Some(top) = path.first() else {
            return Ok(None);
        };
        if top != self.top.as_bytes() {
            let found = String::from_utf8_lossy(top).into_owned();
            return Err(Fault::WrongContent { found, expected: self.top.clone() });
        }
        if (1..=path.len()).any(|end| self.links.contains(&path[..end])) {
            return refuse("which is behind a link");
        }
        let program = match path.as_slice() {
            [_] if kind != EntryType::Directory => return refuse("which is not a folder"),
            [_, name] => {
                let same = |program: &&&str| program.as_bytes() == name.as_slice();
                self.programs.iter().find(same).copied()
            }
            _ => None,
        };
        match kind {
            EntryType::Regular | EntryType::Continuous => {
                let Some(program) = program else {
                    return Ok(None);
                };
                if self.found.insert(program) { Ok(Some(program)) } else { refuse("a second time") }
            }
            _ if program.is_some() => refuse("which is not a regular file"),
            EntryType::Directory => Ok(None),
            EntryType::Symlink => {
                // Releases before 3.5 contain a link from one document to another.
                let target = resolve(&path[..path.len() - 1], target.unwrap_or_default());
                if target.is_none_or(|target| target.first() != path.first()) {
                    return refuse("a link that leads outside of its folder");
                }
                self.links.insert(path);
                Ok(None)
            }
            _ => refuse("which is neither a file, a folder nor a symbolic link"),
        }
    }
}

/// Splits a path that is relative to `folder` and resolves `.` and `..`. Returns `None` if the path is absolute or leaves
/// the archive at any point.
fn resolve(folder: &[Vec<u8>], path: &[u8]) -> Option<Vec<Vec<u8>>> {
    if path.starts_with(b"/") {
        return None;
    }
    let mut parts = folder.to_vec();
    for part in path.split(|byte| *byte == b'/') {
        match part {
            b"" | b"." => {}
            // tar refuses every `..` in the path of an entry.
            b".." if folder.is_empty() => return None,
            b".." => drop(parts.pop()?),
            _ => parts.push(part.to_vec()),
        }
    }
    Some(parts)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Arch;

    fn packed(bytes: &[u8]) -> Vec<u8> {
        let mut gz = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
        io::Write::write_all(&mut gz, bytes).unwrap();
        gz.finish().unwrap()
    }

    fn read_all(archive: &[u8], limit: u64) -> Result<Vec<Binary>, Fault> {
        let version = semver::Version::new(3, 4, 23);
        let job = Job { version: &version, arch: Arch::Amd64, on_progress: &|_| {} };
        read(archive, &job, limit)
    }

    #[test]
    fn a_tar_bomb_is_rejected() {
        // In an entry, and after the end of the archive.
        let mut entry = tar::Header::new_gnu();
        entry.set_path("etcd-v3.4.23-linux-amd64/zeros").unwrap();
        entry.set_size(1 << 20);
        entry.set_cksum();
        let mut inside = entry.as_bytes().to_vec();
        inside.resize(2 << 20, 0);
        for bytes in [inside, vec![0; 1 << 20]] {
            let archive = packed(&bytes);
            assert!(archive.len() < 20_000);
            assert!(matches!(read_all(&archive, 500_000), Err(Fault::TooLarge(500_000))));
            assert!(matches!(read_all(&archive, 4 << 20), Err(Fault::MissingBinary(_))));
        }
    }

    #[test]
    fn a_tar_stream_that_ends_within_a_program_is_truncated() {
        let mut entry = tar::Header::new_gnu();
        entry.set_path("etcd-v3.4.23-linux-amd64/etcd").unwrap();
        entry.set_size(4096);
        entry.set_cksum();
        let mut tar = entry.as_bytes().to_vec();
        tar.resize(2048, 0);
        assert!(matches!(read_all(&packed(&tar), 1 << 20), Err(Fault::Truncated)));
    }

    #[test]
    fn checks_type_and_path_of_entries() {
        use EntryType as Kind;
        let version = semver::Version::new(3, 5, 16);
        let job = Job { version: &version, arch: Arch::Amd64, on_progress: &|_| {} };
        const FINE: &str = "";
        for (name, kind, target, verdict) in [
            ("T/etcd", Kind::Regular, None, FINE),
            ("./T/etcd", Kind::Regular, None, FINE),
            ("T//./etcd", Kind::Regular, None, FINE),
            ("./", Kind::Directory, None, FINE),
            ("T/", Kind::Directory, None, FINE),
            ("T/Documentation/x.md", Kind::Regular, None, FINE),
            ("T/Documentation/README.md", Kind::Symlink, Some("docs.md"), FINE),
            ("T/a/b/link", Kind::Symlink, Some("../../c"), FINE),
            ("pax_global_header", Kind::XGlobalHeader, None, FINE),
            ("../T/etcd", Kind::Regular, None, "outside of the folder"),
            ("T/../etcd", Kind::Regular, None, "outside of the folder"),
            ("T/x/../../../etc/cron.d/x", Kind::Regular, None, "outside of the folder"),
            ("/etc/passwd", Kind::Regular, None, "outside of the folder"),
            ("etcd", Kind::Regular, None, "instead of the folder"),
            ("etcd-v3.5.30-linux-amd64/etcd", Kind::Regular, None, "instead of the folder"),
            ("T", Kind::Symlink, Some("/usr/local/bin"), "not a folder"),
            ("T", Kind::Regular, None, "not a folder"),
            ("T/etcd", Kind::Symlink, Some("other"), "not a regular file"),
            ("T/etcd", Kind::Link, Some("T/other"), "not a regular file"),
            ("T/etcdctl", Kind::Directory, None, "not a regular file"),
            ("T/etcdutl", Kind::GNUSparse, None, "not a regular file"),
            ("T/x", Kind::Symlink, Some("/etc"), "leads outside"),
            ("T/x", Kind::Symlink, Some(".."), "leads outside"),
            ("T/x", Kind::Symlink, Some("../../../etc"), "leads outside"),
            ("T/x", Kind::Symlink, Some("../other"), "leads outside"),
            ("T/x", Kind::Link, Some("T/etcd"), "neither a file"),
            ("T/x", Kind::Char, None, "neither a file"),
            ("T/x", Kind::Fifo, None, "neither a file"),
        ] {
            let top = job.top_folder();
            let name = if name == "T" { top.clone() } else { name.replace("T/", &format!("{top}/")) };
            let error = Layout::new(&job)
                .check(name.as_bytes(), kind, target.map(str::as_bytes))
                .map_or_else(|error| error.to_string(), |_| String::new());
            assert!(
                if verdict == FINE { error.is_empty() } else { error.contains(verdict) },
                "{name} {kind:?}: {error:?} is not {verdict:?}"
            );
        }
    }

    #[test]
    fn rejects_entries_behind_links_and_duplicates() {
        let version = semver::Version::new(3, 5, 16);
        let job = Job { version: &version, arch: Arch::Amd64, on_progress: &|_| {} };
        let name = |rest: &str| format!("{}/{rest}", job.top_folder()).into_bytes();
        let mut layout = Layout::new(&job);
        layout.check(&name("x"), EntryType::Symlink, Some(b".")).unwrap();
        for beyond in ["x", "x/etcd", "x/y/z"] {
            let error = layout.check(&name(beyond), EntryType::Regular, None).unwrap_err();
            assert!(error.to_string().contains("behind a link"), "{error}");
        }
        assert_eq!(layout.check(&name("etcd"), EntryType::Regular, None).unwrap(), Some("etcd"));
        let error = layout.check(&name("etcd"), EntryType::Regular, None).unwrap_err();
        assert!(error.to_string().contains("second time"), "{error}");
    }
}
