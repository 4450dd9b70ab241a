//! Private key files.

use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use common::files;
use russh::keys::ssh_key::public::KeyData;
use russh::keys::{self, Algorithm, PrivateKey, PublicKey};
use zeroize::Zeroizing;

use crate::Unusable;

/// OpenSSH's default names in `~/.ssh` (ssh_config(5), IdentityFile), the strongest type first.
pub(super) const DEFAULT_NAMES: [&str; 3] = ["id_ed25519", "id_ecdsa", "id_rsa"];

const MAX_SIZE: u64 = 1 << 20;

/// A private key file. `PrivateKey` is erased from memory when dropped, and its Debug output has no secrets.
#[derive(Debug)]
pub(super) struct KeyFile {
    pub(super) path: PathBuf,
    /// Also known for most encrypted keys.
    pub(super) public: Option<PublicKey>,
    pub(super) private: Result<Arc<PrivateKey>, Unusable>,
}

impl KeyFile {
    /// Loads a key file. A file that exists but cannot be used is no error, because another key may work.
    ///
    /// # Errors
    /// `NotFound` if neither `path` nor `path.pub` exists.
    pub(super) fn load(path: &Path) -> io::Result<Self> {
        let public = read_public_file(path);
        let unusable = |why| Self { path: path.to_path_buf(), public: public.clone(), private: Err(why) };
        match fs::metadata(path) {
            Ok(metadata) => Ok(Self::read(path, &metadata).unwrap_or_else(unusable)),
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                Ok(unusable(Unusable::Unreadable(error.to_string())))
            }
            Err(_) if public.is_some() => Ok(unusable(Unusable::PublicOnly)),
            Err(error) => Err(error),
        }
    }

    /// # Errors
    /// The private key cannot be used, and the file does not show its public key.
    fn read(path: &Path, metadata: &fs::Metadata) -> Result<Self, Unusable> {
        let file = |public, private| Ok(Self { path: path.to_path_buf(), public: Some(public), private });
        let text = read_text(path).map_err(|error| Unusable::Unreadable(error.to_string()))?;
        if let Ok(public) = PublicKey::from_openssh(text.trim()) {
            return file(public, Err(Unusable::PublicOnly));
        }
        // As in sshkey_perm_ok() of OpenSSH, others may read the file only if it belongs to another user.
        let mode = metadata.mode() & 0o7777;
        if mode & 0o077 != 0 && metadata.uid() == rustix::process::geteuid().as_raw() {
            return Err(Unusable::Permissions(mode));
        }
        if is_encrypted_pem(&text) {
            return Err(Unusable::Encrypted);
        }
        match keys::decode_secret_key(&text, None) {
            Ok(key) => {
                let public = key.public_key().clone();
                file(public, if is_security_key(&key) { Err(Unusable::SecurityKey) } else { Ok(Arc::new(key)) })
            }
            Err(keys::Error::KeyIsEncrypted) => {
                let key = PrivateKey::from_openssh(text.as_bytes()).map_err(|_| Unusable::Encrypted)?;
                let why = if is_security_key(&key) { Unusable::SecurityKey } else { Unusable::Encrypted };
                file(key.public_key().clone(), Err(why))
            }
            Err(error) => Err(Unusable::Malformed(error.to_string())),
        }
    }

    /// Decrypts a key file, which is slow by design.
    pub(super) fn unlock(path: &Path, passphrase: &str) -> Result<PrivateKey, Unusable> {
        let text = read_text(path).map_err(|error| Unusable::Unreadable(error.to_string()))?;
        let key = keys::decode_secret_key(&text, Some(passphrase)).map_err(|_| Unusable::WrongPassphrase)?;
        if is_security_key(&key) { Err(Unusable::SecurityKey) } else { Ok(key) }
    }

    pub(super) fn has_key(&self, key: &KeyData) -> bool {
        self.public.as_ref().is_some_and(|public| public.key_data() == key)
    }
}

fn is_security_key(key: &PrivateKey) -> bool {
    matches!(key.algorithm(), Algorithm::SkEcdsaSha2NistP256 | Algorithm::SkEd25519)
}

/// Reads a text file. No copy of its content stays in memory.
pub(super) fn read_text(path: &Path) -> io::Result<Zeroizing<String>> {
    let bytes = Zeroizing::new(files::read(path, MAX_SIZE)?);
    let text = std::str::from_utf8(&bytes).map_err(io::Error::other)?;
    Ok(Zeroizing::new(text.to_owned()))
}

/// Reads the public key in `path.pub`.
fn read_public_file(path: &Path) -> Option<PublicKey> {
    let mut name = path.as_os_str().to_owned();
    name.push(".pub");
    PublicKey::from_openssh(read_text(Path::new(&name)).ok()?.trim()).ok()
}

/// Whether a PEM file is encrypted. In OpenSSH's own format, the label does not tell.
fn is_encrypted_pem(text: &str) -> bool {
    text.lines()
        .any(|line| line.starts_with("-----BEGIN ENCRYPTED PRIVATE KEY") || line.starts_with("Proc-Type: 4,ENCRYPTED"))
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::PermissionsExt as _;
    use std::path::{Path, PathBuf};
    use std::process::Command;

    use russh::keys::PrivateKey;

    use super::{KeyFile, Unusable};

    /// Creates a key with `ssh-keygen`. Returns `false` if it is not installed.
    fn keygen(path: &Path, options: &[&str]) -> bool {
        let output = Command::new("ssh-keygen").args(["-q", "-f"]).arg(path).args(options).output();
        output.is_ok_and(|output| output.status.success())
    }

    #[test]
    fn load_reads_all_formats_of_ssh_keygen() {
        let folder = tempfile::tempdir().unwrap();
        let table: &[(&[&str], bool)] = &[
            (&["-t", "ed25519", "-N", ""], true),
            (&["-t", "rsa", "-b", "2048", "-N", ""], true),
            (&["-t", "ecdsa", "-N", ""], true),
            (&["-t", "rsa", "-b", "2048", "-m", "PEM", "-N", ""], true),
            (&["-t", "ecdsa", "-m", "PEM", "-N", ""], true),
            (&["-t", "ecdsa", "-b", "384", "-m", "PEM", "-N", ""], true),
            (&["-t", "rsa", "-b", "2048", "-m", "PKCS8", "-N", ""], true),
            (&["-t", "ecdsa", "-m", "PKCS8", "-N", ""], true),
            (&["-t", "ed25519", "-N", "secret"], false),
            (&["-t", "rsa", "-b", "2048", "-m", "PEM", "-N", "secret"], false),
            (&["-t", "ecdsa", "-m", "PKCS8", "-N", "secret"], false),
        ];
        for (index, (options, readable)) in table.iter().enumerate() {
            let path = folder.path().join(index.to_string());
            if !keygen(&path, options) {
                eprintln!("skipped: ssh-keygen is not installed");
                return;
            }
            // russh fails on one such key in 256: if its number begins with a zero byte.
            while *options == ["-t", "ecdsa", "-N", ""] && PrivateKey::read_openssh_file(&path).is_err() {
                fs::remove_file(&path).unwrap();
                assert!(keygen(&path, options));
            }
            let expected = fs::read_to_string(path.with_extension("pub")).unwrap();
            for public_beside in [true, false] {
                if !public_beside {
                    fs::remove_file(path.with_extension("pub")).unwrap();
                }
                let key = KeyFile::load(&path).unwrap();
                match &key.private {
                    Ok(_) => assert!(readable, "{options:?}"),
                    Err(why) => {
                        assert!(!readable, "{options:?}: {why}");
                        assert_eq!(*why, Unusable::Encrypted, "{options:?}");
                    }
                }
                // Encrypted PEM files do not show the public key.
                if public_beside || *readable || options.len() == 4 {
                    let public = key.public.unwrap().to_openssh().unwrap();
                    let (public, expected) = (public.split(' ').nth(1), expected.split(' ').nth(1));
                    assert_eq!(public, expected.map(str::trim), "{options:?}");
                }
            }
        }
    }

    #[test]
    fn load_refuses_files_that_others_can_read() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("key");
        if !keygen(&path, &["-t", "ed25519", "-N", ""]) {
            eprintln!("skipped: ssh-keygen is not installed");
            return;
        }
        for (mode, usable) in [(0o600, true), (0o400, true), (0o640, false), (0o604, false), (0o666, false)] {
            fs::set_permissions(&path, fs::Permissions::from_mode(mode)).unwrap();
            let key = KeyFile::load(&path).unwrap();
            assert_eq!(key.private.is_ok(), usable, "{mode:o}");
            if !usable {
                assert_eq!(key.private.unwrap_err(), Unusable::Permissions(mode));
                assert!(key.public.is_some(), "{mode:o}");
            }
        }
    }

    #[test]
    fn load_reports_files_without_a_private_key() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("key");
        let public = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIJdD7y3aLq454yWBdwLWbieU1ebz9/cu7/QEXn9OIeZJ me@here\n";
        let load = |path: &PathBuf| KeyFile::load(path).unwrap();

        assert_eq!(KeyFile::load(&path).unwrap_err().kind(), std::io::ErrorKind::NotFound);
        fs::write(path.with_extension("pub"), public).unwrap();
        assert_eq!(load(&path).private.unwrap_err(), Unusable::PublicOnly);
        assert!(load(&path).public.is_some());
        assert_eq!(load(&path.with_extension("pub")).private.unwrap_err(), Unusable::PublicOnly);

        for text in ["", "hello", "-----BEGIN OPENSSH PRIVATE KEY-----\nAAAA\n-----END OPENSSH PRIVATE KEY-----\n"] {
            fs::write(&path, text).unwrap();
            fs::set_permissions(&path, fs::Permissions::from_mode(0o600)).unwrap();
            assert!(matches!(load(&path).private, Err(Unusable::Malformed(_))), "{text:?}");
        }
        assert!(matches!(load(&folder.path().to_path_buf()).private, Err(Unusable::Unreadable(_))));
    }
}
