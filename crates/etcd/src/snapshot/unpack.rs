//! Finds the database in what people keep as a backup: a copy of `member/snap/db`, a data folder, or an archive of them or of a
//! snapshot. Only the content counts, and no name in an archive becomes a path.

use super::bolt;
use super::contents::{CHECKSUM, SECTOR, add_checksum};
use common::error::{ExitStatus, Explain};
use common::words::quoted;
use flate2::bufread::GzDecoder;
use std::cell::Cell;
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Cursor, Read};
use std::path::{Path, PathBuf};
use zip::result::ZipError;

/// How many archives and compressions may enclose the database.
const MAX_DEPTH: usize = 4;
/// The database below a member's data folder.
const IN_DATA: &str = "member/snap/db";

/// Why no snapshot can be made of a file.
#[derive(Debug, thiserror::Error)]
pub enum UnpackError {
    #[error("it is no snapshot and no database of etcd, and no gzip, zstd, zip or tar file with one")]
    NoDatabase,
    #[error("it is {0}, which etcd-ha does not unpack")]
    Unsupported(&'static str),
    #[error("it has several databases: {}", .0.iter().take(5).map(|name| quoted(name)).collect::<Vec<_>>().join(", "))]
    Several(Vec<String>),
    #[error("it unpacks to more than the limit of {} GiB", .0 >> 30)]
    TooLarge(u64),
    #[error("the archive is damaged or truncated")]
    Damaged(#[source] io::Error),
    #[error("it cannot be unpacked")]
    Io(#[source] io::Error),
}

impl Explain for UnpackError {
    fn exit(&self) -> ExitStatus {
        if matches!(self, Self::Io(_)) { ExitStatus::Failed } else { ExitStatus::Refused }
    }

    fn hint(&self) -> Option<String> {
        let hint = match self {
            Self::Io(_) => "free disk space, or set `XDG_STATE_HOME` to another folder",
            _ => "unpack it yourself, and name the database or the snapshot in it",
        };
        Some(hint.to_owned())
    }
}

#[derive(Debug, PartialEq, Eq)]
pub struct Unpacked {
    /// Whether the database came with its checksum. Otherwise it is a plain copy.
    pub had_checksum: bool,
    /// Whether `gzip -d` alone makes the database of the file.
    pub was_only_gzipped: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    Database,
    Gzip,
    Zstd,
    Zip,
    Tar,
    Unsupported(&'static str),
    Unknown,
}

/// The kind of a stream, and the whole stream.
fn recognize(mut stream: impl Read) -> io::Result<(Kind, impl Read)> {
    let mut head = Vec::new();
    stream.by_ref().take(SECTOR).read_to_end(&mut head)?;
    let kind = match head[..] {
        // These come first: a compressor may store a database's first bytes as they are, so that its magic number is in place.
        [0x1f, 0x8b, ..] => Kind::Gzip,
        // `pzstd` begins with a frame that is skipped.
        [0x28, 0xb5, 0x2f, 0xfd, ..] | [0x50..=0x5f, 0x2a, 0x4d, 0x18, ..] => Kind::Zstd,
        _ if bolt::is_database(&head) => Kind::Database,
        _ if head.get(257..262) == Some(b"ustar") => Kind::Tar,
        [b'P', b'K', 3, 4, ..] => Kind::Zip,
        [0xfd, b'7', b'z', b'X', b'Z', ..] => Kind::Unsupported("compressed with xz"),
        [b'B', b'Z', b'h', ..] => Kind::Unsupported("compressed with bzip2"),
        _ if head.starts_with(b"age-encryption.org/") => {
            Kind::Unsupported("encrypted with age, without `.age` in its name")
        }
        _ => Kind::Unknown,
    };
    Ok((kind, Cursor::new(head).chain(stream)))
}

/// Whether a file is anything else than a snapshot, intact or not.
///
/// # Errors
/// It cannot be read.
pub fn needs_unpacking(path: &Path) -> io::Result<bool> {
    let file = File::open(path)?;
    let rest = file.metadata()?.len() % SECTOR;
    Ok(match recognize(file)?.0 {
        Kind::Database => rest == 0,
        // Its first page may be damaged.
        Kind::Unknown => rest != CHECKSUM,
        _ => true,
    })
}

/// The database in a member's data folder, in a part of one, or in a folder that has exactly one of them.
#[must_use]
pub fn database_in(folder: &Path) -> Option<PathBuf> {
    let own = [IN_DATA, "snap/db", "db"].into_iter().map(|name| folder.join(name)).find(|path| path.is_file());
    own.or_else(|| {
        let below = fs::read_dir(folder).ok()?.flatten().map(|entry| entry.path().join(IN_DATA));
        <[PathBuf; 1]>::try_from(below.filter(|path| path.is_file()).collect::<Vec<_>>()).ok().map(|[only]| only)
    })
}

/// Writes the database in a file as a snapshot. It does not check the pages. `limit` is the most bytes to unpack.
///
/// # Errors
/// See [`UnpackError`].
pub fn unpack(from: &Path, to: &Path, limit: u64) -> Result<Unpacked, UnpackError> {
    let left = Cell::new(Some(limit));
    let mut search = Search { to, left: &left, limit, found: Vec::new(), are_leftovers: true, unsupported: None };
    search.file(from).map_err(|error| match (left.get(), error.raw_os_error()) {
        (None, _) => UnpackError::TooLarge(limit),
        (_, Some(_)) => UnpackError::Io(error),
        (_, None) => UnpackError::Damaged(error),
    })?;
    match (search.found.len(), search.unsupported) {
        (0, Some(what)) => return Err(UnpackError::Unsupported(what)),
        (0, _) => return Err(UnpackError::NoDatabase),
        (1, _) => {}
        _ => return Err(UnpackError::Several(search.found)),
    }
    // A file of any other size stays as it is, and fails the checks of a snapshot.
    let had_checksum = fs::metadata(to).map_err(UnpackError::Io)?.len() % SECTOR != 0;
    if !had_checksum {
        add_checksum(to).map_err(UnpackError::Io)?;
    }
    let was_only_gzipped = is_gzipped_database(from).map_err(UnpackError::Io)?;
    Ok(Unpacked { had_checksum, was_only_gzipped })
}

fn is_gzipped_database(path: &Path) -> io::Result<bool> {
    let (kind, stream) = recognize(File::open(path)?)?;
    if kind != Kind::Gzip {
        return Ok(false);
    }
    let (inner_kind, _) = recognize(GzDecoder::new(BufReader::new(stream)))?;
    Ok(inner_kind == Kind::Database)
}

struct Search<'a> {
    to: &'a Path,
    /// How many more bytes may be unpacked. `None` once there were too many.
    left: &'a Cell<Option<u64>>,
    limit: u64,
    /// The names of the best databases so far. The first one is written.
    found: Vec<String>,
    /// Whether they only lie in a data folder, beside its current database or without one.
    are_leftovers: bool,
    /// What could not be looked into.
    unsupported: Option<&'static str>,
}

impl Search<'_> {
    fn file(&mut self, path: &Path) -> io::Result<()> {
        let (kind, mut stream) = recognize(BufReader::new(File::open(path)?))?;
        if kind != Kind::Zip {
            return self.stream("", &mut stream, 0);
        }
        // Its list of files is at its end, so it cannot be read within another archive.
        let mut archive = zip::ZipArchive::new(BufReader::new(File::open(path)?))?;
        for index in 0..archive.len() {
            let entry = match archive.by_index(index) {
                Err(ZipError::UnsupportedArchive(_) | ZipError::CompressionMethodNotSupported(_)) => {
                    self.unsupported = Some("a zip file with a password or another method than deflate");
                    continue;
                }
                entry => entry?,
            };
            let name = String::from_utf8_lossy(entry.name_raw()).replace('\\', "/");
            self.decoded(&name, entry, 0)?;
        }
        Ok(())
    }

    fn stream(&mut self, name: &str, stream: &mut dyn Read, depth: usize) -> io::Result<()> {
        let (kind, mut stream) = recognize(stream)?;
        match kind {
            Kind::Database => self.database(name, &mut stream, depth),
            _ if depth == MAX_DEPTH => Ok(()),
            Kind::Gzip => self.decoded(name, Gzip(Some(GzDecoder::new(BufReader::new(stream)))), depth),
            Kind::Zstd => {
                let mut decoder = zstd::Decoder::new(stream)?;
                // The most that `zstd --long` writes.
                decoder.window_log_max(31)?;
                self.decoded(name, decoder, depth)
            }
            Kind::Tar => {
                for entry in tar::Archive::new(stream).entries()? {
                    let mut entry = entry?;
                    let name = String::from_utf8_lossy(&entry.path_bytes()).into_owned();
                    self.entry(&name, &mut entry, depth + 1)?;
                }
                Ok(())
            }
            Kind::Unsupported(what) => {
                self.unsupported = Some(what);
                Ok(())
            }
            Kind::Zip | Kind::Unknown => Ok(()),
        }
    }

    /// Looks into a file of a tar archive. Damage counts only if that file has a database; that of the archive shows in the next one.
    fn entry(&mut self, name: &str, entry: &mut dyn Read, depth: usize) -> io::Result<()> {
        if name.contains("GNUSparseFile") {
            self.unsupported = Some("a tar file with holes in the POSIX format");
        }
        let before = self.found.clone();
        match self.stream(name, entry, depth) {
            Err(error) if self.found == before && self.left.get().is_some() && error.raw_os_error().is_none() => Ok(()),
            result => result,
        }
    }

    /// Reads all that a decoder gives, since it compares its checksum at the end.
    fn decoded(&mut self, name: &str, decoder: impl Read, depth: usize) -> io::Result<()> {
        let mut stream = Limited { inner: decoder, left: self.left };
        self.stream(name, &mut stream, depth + 1)?;
        io::copy(&mut stream, &mut io::sink()).map(drop)
    }

    fn database(&mut self, name: &str, stream: &mut dyn Read, depth: usize) -> io::Result<()> {
        let is_current = Path::new(name).ends_with(IN_DATA) || name.trim_start_matches("./") == "snap/db";
        let is_leftover = !is_current && Path::new(name).parent().is_some_and(|folder| folder.ends_with("snap"));
        match (is_leftover, self.are_leftovers) {
            (true, false) => return Ok(()),
            (false, true) => (self.found, self.are_leftovers) = (Vec::new(), false),
            _ => {}
        }
        self.found.push(name.to_owned());
        if self.found.len() > 1 {
            return Ok(());
        }
        // A tar file can describe holes of any size.
        let limit = if depth == 0 { u64::MAX - 1 } else { self.limit };
        if io::copy(&mut stream.take(limit + 1), &mut File::create(self.to)?)? > limit {
            self.left.set(None);
            return Err(io::ErrorKind::FileTooLarge.into());
        }
        Ok(())
    }
}

/// Joined gzip files. Zeros may follow them, with which some tars fill their last block.
struct Gzip<R>(Option<GzDecoder<R>>);

impl<R: BufRead> Read for Gzip<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while let Some(decoder) = &mut self.0 {
            match decoder.read(buffer)? {
                0 if !buffer.is_empty() => {
                    let goes_on = decoder.get_mut().fill_buf()?.first().is_some_and(|byte| *byte != 0);
                    self.0 = self.0.take().filter(|_| goes_on).map(|ended| GzDecoder::new(ended.into_inner()));
                }
                length => return Ok(length),
            }
        }
        Ok(0)
    }
}

struct Limited<'a, R> {
    inner: R,
    left: &'a Cell<Option<u64>>,
}

impl<R: Read> Read for Limited<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.inner.read(buffer)?;
        self.left.set(self.left.get().and_then(|left| left.checked_sub(length as u64)));
        self.left.get().map(|_| length).ok_or_else(|| io::ErrorKind::FileTooLarge.into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Write as _;

    const SNAPSHOT: &[u8] = include_bytes!("etcd-3.5.16.db");
    const LIMIT: u64 = 1 << 20;

    fn database() -> &'static [u8] {
        &SNAPSHOT[..SNAPSHOT.len() - 32]
    }

    fn gzip(bytes: &[u8]) -> Vec<u8> {
        let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
        encoder.write_all(bytes).unwrap();
        encoder.finish().unwrap()
    }

    fn tar(files: &[(&str, &[u8])]) -> Vec<u8> {
        let mut builder = tar::Builder::new(Vec::new());
        for (name, bytes) in files {
            let mut header = tar::Header::new_gnu();
            header.set_size(bytes.len() as u64);
            builder.append_data(&mut header, name, *bytes).unwrap();
        }
        builder.into_inner().unwrap()
    }

    /// Whether the file had a checksum, or the error. The result has to be the snapshot.
    fn unpacked(bytes: &[u8]) -> Result<bool, String> {
        let folder = tempfile::tempdir().unwrap();
        let (from, to) = (folder.path().join("from"), folder.path().join("to"));
        fs::write(&from, bytes).unwrap();
        assert!(needs_unpacking(&from).unwrap());
        let Unpacked { had_checksum, .. } = unpack(&from, &to, LIMIT).map_err(|error| error.to_string())?;
        assert!(fs::read(to).unwrap() == SNAPSHOT);
        Ok(had_checksum)
    }

    #[test]
    fn the_current_database_is_found_among_others() {
        let older = &database()[..8192];
        let data = tar(&[
            ("etcd/member.old-1/snap/db", older),
            ("etcd/member/snap/db", database()),
            ("etcd/member/snap/9.snap.db", older),
        ]);
        let (first, second) = SNAPSHOT.split_at(5000);
        for (what, bytes, want) in [
            ("a copy", database().to_vec(), false),
            ("a data folder", gzip(&data), false),
            ("zeros after gzip", [gzip(SNAPSHOT), vec![0; 700]].concat(), true),
            ("beside a truncated log", tar(&[("log.gz", &gzip(b"old")[..12]), ("s.db", SNAPSHOT)]), true),
            ("joined gzip files", [gzip(first), gzip(second)].concat(), true),
            ("joined zstd files", [first, second].map(|part| zstd::encode_all(part, 1).unwrap()).concat(), true),
            (
                "beside another archive",
                tar(&[("pods.tar.gz", &gzip(&tar(&[("a", b"b")]))), ("s.gz", &gzip(SNAPSHOT))]),
                true,
            ),
        ] {
            assert_eq!(unpacked(&bytes), Ok(want), "{what}");
        }
    }

    #[test]
    fn other_files_are_refused_with_the_cause() {
        let packed = gzip(database());
        let mut flipped = packed.clone();
        flipped[packed.len() - 6] ^= 1;
        let zeros = vec![0; 2 * LIMIT as usize];
        for (bytes, want) in [
            (b"<html>404</html>".to_vec(), "it is no snapshot"),
            (Vec::new(), "it is no snapshot"),
            (gzip(&tar(&[("member/wal/0.wal", b"log")])), "it is no snapshot"),
            ((0..9).fold(SNAPSHOT.to_vec(), |bytes, _| gzip(&bytes)), "it is no snapshot"),
            (b"\xfd7zXZ\0".to_vec(), "it is compressed with xz"),
            (
                tar(&[("mon.db", SNAPSHOT), ("tue\x1b.db", SNAPSHOT)]),
                "it has several databases: `mon.db`, `tue\\u{1b}.db`",
            ),
            (tar(&[("member/snap/db", database()), ("s.db", SNAPSHOT)]), "it has several databases"),
            (tar(&[("db.gz", &packed[..packed.len() - 1])]), "the archive is damaged or truncated"),
            (packed[..packed.len() - 1].to_vec(), "the archive is damaged or truncated"),
            (flipped, "the archive is damaged or truncated"),
            (gzip(&[database(), &zeros].concat()), "it unpacks to more than the limit"),
            (gzip(&tar(&[("zeros", &zeros), ("db", database())])), "it unpacks to more than the limit"),
            (tar(&[("db", &[database(), &zeros].concat())]), "it unpacks to more than the limit"),
        ] {
            let error = unpacked(&bytes).unwrap_err();
            assert!(error.starts_with(want), "{error}");
        }
    }
}
