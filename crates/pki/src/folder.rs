//! The PKI folder. If a run is killed while it writes, the next run repairs the folder.

use super::authority::{belongs_to, parse};
use super::client_name::ClientName;
use super::error::PkiError;
use super::key::{Key, Pair, SecretPem};
use super::{key_file, pem};
use common::error::StoredFormat;
use common::files;
use std::collections::BTreeSet;
use std::fs::{self, DirBuilder, File, OpenOptions, Permissions};
use std::io::{self, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};
use x509_parser::certificate::X509Certificate;
use zeroize::Zeroizing;

/// The end of the names of key files.
pub(super) const KEY_SUFFIX: &str = "-key.pem";

/// The end of the names of temporary files.
const TEMPORARY_SUFFIX: &str = ".pem.new";

/// The largest file that is read. A chain of certificates takes a few kilobytes.
const MAX_SIZE: u64 = 1 << 20;

const FORMAT: StoredFormat = StoredFormat { name: "a PKI folder", version: 1 };

/// The file with the version of the folder's format.
const FORMAT_FILE: &str = "format";

/// A folder, which may not exist yet.
#[derive(Debug, Clone)]
pub(super) struct Folder {
    pub(super) path: PathBuf,
    /// Whether it is a cluster's PKI folder itself, which has a version.
    has_format: bool,
}

#[derive(Debug, Clone)]
pub(super) struct NewFile {
    name: String,
    text: SecretPem,
    mode: u32,
}

impl NewFile {
    /// A file that all users can read.
    pub(super) fn public(name: impl Into<String>, text: String) -> Self {
        Self { name: name.into(), text: SecretPem::new(Zeroizing::new(text)), mode: 0o644 }
    }

    /// A file that only its owner can read.
    pub(super) fn private(name: impl Into<String>, text: SecretPem) -> Self {
        Self { name: name.into(), text, mode: 0o600 }
    }

    /// A file that is private if its name is that of a key.
    pub(super) fn like(name: &str, text: Zeroizing<String>) -> Self {
        let mode = if name.ends_with(KEY_SUFFIX) { 0o600 } else { 0o644 };
        Self { name: name.to_owned(), text: SecretPem::new(text), mode }
    }

    /// The files `<stem>-key.pem` and `<stem>.pem`.
    pub(super) fn pair(stem: &str, pair: &Pair) -> [Self; 2] {
        let key = Self::private(format!("{stem}{KEY_SUFFIX}"), pair.key.clone());
        [key, Self::public(format!("{stem}.pem"), pair.certificate.clone())]
    }
}

impl Folder {
    pub(super) fn new(path: &Path) -> Self {
        Self { path: path.to_owned(), has_format: false }
    }

    /// The PKI folder of a cluster. Fails if a newer program has written it.
    pub(super) fn open(path: &Path) -> Result<Self, PkiError> {
        let folder = Self { path: path.to_owned(), has_format: true };
        // The next access to the folder reports why it cannot be read.
        if folder.file(FORMAT_FILE).exists() {
            let text = folder.read(FORMAT_FILE)?.unwrap_or_default();
            let version = text.trim().parse().map_err(|_| PkiError::Read {
                path: folder.file(FORMAT_FILE),
                source: io::Error::new(io::ErrorKind::InvalidData, "it does not contain the number of a format"),
            })?;
            FORMAT.check(path.display(), Some(version))?;
        }
        Ok(folder)
    }

    /// The subfolder with the certificates of applications.
    pub(super) fn clients(&self) -> Self {
        self.sub("clients")
    }

    pub(super) fn sub(&self, name: &str) -> Self {
        Self::new(&self.path.join(name))
    }

    /// The folder with the certificate of this client.
    pub(super) fn holding(&self, name: &ClientName) -> Self {
        if name.is_admin() { self.clone() } else { self.clients() }
    }

    pub(super) fn file(&self, name: &str) -> PathBuf {
        self.path.join(name)
    }

    /// Reads the file `name`, or returns `None` if it does not exist.
    pub(super) fn read(&self, name: &str) -> Result<Option<Zeroizing<String>>, PkiError> {
        self.read_with(name, read)
    }

    /// The same for a binary file without secrets.
    pub(super) fn read_bytes(&self, name: &str) -> Result<Option<Vec<u8>>, PkiError> {
        self.read_with(name, |path| files::read(path, MAX_SIZE))
    }

    fn read_with<T>(&self, name: &str, read: impl Fn(&Path) -> io::Result<T>) -> Result<Option<T>, PkiError> {
        let path = self.file(name);
        match read(&path) {
            Ok(content) => Ok(Some(content)),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(source) => Err(PkiError::Read { path, source }),
        }
    }

    /// The lines of a file, which need not exist.
    pub(super) fn lines(&self, name: &str) -> Result<BTreeSet<String>, PkiError> {
        Ok(self.read(name)?.unwrap_or_default().lines().map(str::to_owned).collect())
    }

    /// Adds those lines to a file that it lacks.
    pub(super) fn add_lines(&self, name: &str, lines: impl IntoIterator<Item = String>) -> Result<(), PkiError> {
        let mut all = self.lines(name)?;
        let known = all.len();
        all.extend(lines);
        if all.len() == known {
            return Ok(());
        }
        self.write(&[], &[NewFile::public(name, all.into_iter().map(|line| line + "\n").collect())])
    }

    /// Deletes a file, if it exists.
    pub(super) fn remove(&self, name: &str) -> Result<(), PkiError> {
        self.remove_with(name, |path| fs::remove_file(path))
    }

    /// Deletes a certificate and its key.
    pub(super) fn remove_pair(&self, stem: &str) -> Result<(), PkiError> {
        self.remove(&format!("{stem}{KEY_SUFFIX}"))?;
        self.remove(&format!("{stem}.pem"))
    }

    /// Deletes a subfolder with all its files, if it exists.
    pub(super) fn remove_folder(&self, name: &str) -> Result<(), PkiError> {
        self.remove_with(name, |path| fs::remove_dir_all(path))
    }

    fn remove_with(&self, name: &str, remove: impl Fn(&Path) -> io::Result<()>) -> Result<(), PkiError> {
        let path = self.file(name);
        match remove(&path).and_then(|()| File::open(&self.path)?.sync_all()) {
            Err(source) if source.kind() != io::ErrorKind::NotFound => Err(PkiError::Write { path, source }),
            _ => Ok(()),
        }
    }

    /// Reads the certificate `<stem>.pem` and its key, or returns `None` if there is no certificate. Also returns the DER
    /// bytes of the certificate.
    pub(super) fn read_pair(&self, stem: &str) -> Result<Option<(Vec<u8>, Pair)>, PkiError> {
        let Some(text) = self.read(&format!("{stem}.pem"))? else { return Ok(None) };
        let unusable = |problem| self.unusable(stem, problem);
        let mut chain = pem::chain(&text).map_err(unusable)?;
        let key = self.read_key(stem, &parse(&chain[0]).map_err(unusable)?)?;
        // Encoded again, to leave out other text in the file.
        let certificate = chain.iter().map(|der| pem::encode_certificate(der)).collect();
        Ok(Some((chain.swap_remove(0), Pair { certificate, key: SecretPem::of(&key) })))
    }

    /// Reads the key of `certificate`, which is the file `<stem>.pem`.
    pub(super) fn read_key(&self, stem: &str, certificate: &X509Certificate<'_>) -> Result<Key, PkiError> {
        let text = self.read(&format!("{stem}{KEY_SUFFIX}"))?;
        let problem = match text.map(|text| key_file::read_plain(&text)) {
            Some(Ok(key)) if belongs_to(&key, certificate) => return Ok(key),
            Some(Ok(_)) => "its key belongs to another certificate".to_owned(),
            Some(Err(flaw)) => format!("its key {flaw}"),
            None => "its key is missing".to_owned(),
        };
        Err(self.unusable(stem, problem))
    }

    fn unusable(&self, stem: &str, problem: String) -> PkiError {
        PkiError::Unusable { file: self.file(&format!("{stem}.pem")), problem }
    }

    /// The names of all PEM files, sorted.
    pub(super) fn pem_files(&self) -> Result<Vec<String>, PkiError> {
        Ok(self.files()?.into_iter().filter(|name| name.ends_with(".pem")).collect())
    }

    /// The names of all files that are not hidden, sorted.
    pub(super) fn files(&self) -> Result<Vec<String>, PkiError> {
        let failed = |source| PkiError::Read { path: self.path.clone(), source };
        let entries = match fs::read_dir(&self.path) {
            Ok(entries) => entries,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
            Err(error) => return Err(failed(error)),
        };
        let mut names = Vec::new();
        for entry in entries {
            if let Ok(name) = entry.map_err(failed)?.file_name().into_string()
                && !name.starts_with('.')
            {
                names.push(name);
            }
        }
        names.sort();
        Ok(names)
    }

    /// The names of all certificate files without `.pem`, sorted.
    pub(super) fn certificate_stems(&self) -> Result<Vec<String>, PkiError> {
        let files = self.pem_files()?;
        let certificates = files.iter().filter(|name| !name.ends_with(KEY_SUFFIX));
        Ok(certificates.filter_map(|name| name.strip_suffix(".pem")).map(str::to_owned).collect())
    }

    /// The folder itself and its keys, if users other than their owner have access to them, with their modes.
    pub(super) fn exposed(&self) -> Result<Vec<(PathBuf, u32)>, PkiError> {
        let keys = self.pem_files()?.into_iter().filter(|name| name.ends_with(KEY_SUFFIX));
        let mut exposed = Vec::new();
        for path in std::iter::once(self.path.clone()).chain(keys.map(|name| self.file(&name))) {
            match exposed_mode(&path) {
                Ok(mode) => exposed.extend(mode.map(|mode| (path, mode))),
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                Err(source) => return Err(PkiError::Read { path, source }),
            }
        }
        Ok(exposed)
    }

    /// Restricts the folder and its keys to their owner, and writes `ca`, each file before the next, then `files`.
    ///
    /// Existing files of the CA are never replaced.
    pub(super) fn write(&self, ca: &[NewFile], files: &[NewFile]) -> Result<(), PkiError> {
        let failed = |source| PkiError::Write { path: self.path.clone(), source };
        self.create().map_err(failed)?;
        let folder = File::open(&self.path).map_err(failed)?;
        // Two runs that create a CA would mix their files. The kernel releases the lock when `folder` is closed.
        folder.lock().map_err(failed)?;
        for (path, _) in self.exposed()? {
            let mode = if path == self.path { 0o700 } else { 0o600 };
            fs::set_permissions(&path, Permissions::from_mode(mode))
                .map_err(|source| PkiError::Write { path, source })?;
        }
        self.remove_temporary_files().map_err(failed)?;
        if self.has_format && !self.file(FORMAT_FILE).exists() {
            self.replace(&NewFile::public(FORMAT_FILE, format!("{}\n", FORMAT.version)))?;
        }
        for file in ca {
            match self.read(&file.name)? {
                Some(existing) if existing.as_str() == file.text.expose() => continue,
                Some(_) => return Err(PkiError::CaExists(self.file(&file.name))),
                None => self.replace(file)?,
            }
            folder.sync_all().map_err(failed)?;
        }
        // Their order does not matter: the next run detects a certificate with the key of another.
        for file in files {
            self.replace(file)?;
        }
        folder.sync_all().map_err(failed)
    }

    /// Creates the folder with its `.gitignore`, and restricts it to its owner.
    pub(super) fn create_if_missing(&self) -> Result<(), PkiError> {
        self.write(&[], &[])
    }

    fn create(&self) -> io::Result<()> {
        if !self.path.is_dir() {
            DirBuilder::new().recursive(true).mode(0o700).create(&self.path)?;
            if let Some(parent) = self.path.parent().filter(|parent| !parent.as_os_str().is_empty()) {
                File::open(parent)?.sync_all()?;
            }
        }
        match OpenOptions::new().write(true).create_new(true).open(self.file(".gitignore")) {
            Ok(mut file) => file.write_all(b"*\n"),
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// Removes the temporary files of killed runs.
    fn remove_temporary_files(&self) -> io::Result<()> {
        for entry in fs::read_dir(&self.path)? {
            let entry = entry?;
            let name = entry.file_name();
            let name = name.to_string_lossy();
            if name.starts_with('.') && name.ends_with(TEMPORARY_SUFFIX) {
                fs::remove_file(entry.path())?;
            }
        }
        Ok(())
    }

    fn replace(&self, file: &NewFile) -> Result<(), PkiError> {
        write(&self.file(&file.name), file.text.expose().as_bytes(), file.mode, true)
    }
}

/// Writes a file atomically: other programs see the old content or all of the new one.
pub(super) fn write(path: &Path, bytes: &[u8], mode: u32, replace: bool) -> Result<(), PkiError> {
    let write = || {
        let folder = path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."));
        let mut file = tempfile::Builder::new()
            .prefix(".etcd-ha-")
            .suffix(TEMPORARY_SUFFIX)
            .permissions(Permissions::from_mode(mode))
            .tempfile_in(folder)?;
        file.write_all(bytes)?;
        file.as_file().sync_all()?;
        let persisted = if replace { file.persist(path) } else { file.persist_noclobber(path) };
        persisted.map(drop).map_err(|error| error.error)
    };
    write().map_err(|source: io::Error| PkiError::Write { path: path.to_owned(), source })
}

/// Reads a file. Bytes that are not UTF-8 are replaced, since PEM text does not have any.
pub(super) fn read(path: &Path) -> io::Result<Zeroizing<String>> {
    let bytes = Zeroizing::new(files::read(path, MAX_SIZE)?);
    Ok(Zeroizing::new(String::from_utf8_lossy(&bytes).into_owned()))
}

/// The mode of `path`, if users other than its owner have access to it.
pub(super) fn exposed_mode(path: &Path) -> io::Result<Option<u32>> {
    let mode = fs::metadata(path)?.permissions().mode() & 0o7777;
    Ok((mode & 0o077 != 0).then_some(mode))
}
