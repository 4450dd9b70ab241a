//! Creates release archives, valid ones and ones with a single fault.

use std::path::Path;

use flate2::Compression;
use flate2::write::GzEncoder;
use release::Arch;
use sha2::{Digest as _, Sha256};
use tar::{EntryType, Header};

pub fn sha256(bytes: &[u8]) -> String {
    data_encoding::HEXLOWER.encode(&Sha256::digest(bytes))
}

/// Returns incompressible content that depends on architecture and seed.
pub fn program(arch: Arch, size: usize, seed: u8) -> Vec<u8> {
    let mut state = u64::from(seed) * 2 + arch as u64 + 1;
    let mut program = Vec::with_capacity(size + 8);
    while program.len() < size {
        // The xorshift64 generator.
        state ^= state << 13;
        state ^= state >> 7;
        state ^= state << 17;
        program.extend(state.to_le_bytes());
    }
    program.truncate(size);
    program
}

pub const SIZE: usize = 150_000;

/// Builds an archive.
pub struct Archive {
    tar: tar::Builder<Vec<u8>>,
}

impl Archive {
    pub fn empty() -> Self {
        Self { tar: tar::Builder::new(Vec::new()) }
    }

    /// An official release of 3.5 or later.
    pub fn release(version: &str, arch: Arch) -> Self {
        let top = format!("etcd-v{version}-linux-{arch}");
        Self::empty()
            .folder(&format!("{top}/"))
            .file(&format!("{top}/README.md"), b"# etcd")
            .file(&format!("{top}/etcd"), &program(arch, SIZE, 1))
            .file(&format!("{top}/etcdctl"), &program(arch, SIZE, 2))
            .file(&format!("{top}/etcdutl"), &program(arch, SIZE, 3))
    }

    pub fn folder(self, path: &str) -> Self {
        self.entry(path, EntryType::Directory, b"", None)
    }

    pub fn file(self, path: &str, content: &[u8]) -> Self {
        self.entry(path, EntryType::Regular, content, None)
    }

    pub fn link(self, path: &str, kind: EntryType, target: &str) -> Self {
        self.entry(path, kind, b"", Some(target))
    }

    /// Adds an entry. `path` may be one that the tar crate would reject.
    fn entry(mut self, path: &str, kind: EntryType, content: &[u8], target: Option<&str>) -> Self {
        let mut header = Header::new_gnu();
        header.as_old_mut().name[..path.len()].copy_from_slice(path.as_bytes());
        header.set_entry_type(kind);
        header.set_mode(0o755);
        header.set_size(content.len() as u64);
        if let Some(target) = target {
            header.set_link_name_literal(target).unwrap();
        }
        header.set_cksum();
        self.tar.append(&header, content).unwrap();
        self
    }

    pub fn pack(self) -> Vec<u8> {
        gzip(&self.tar.into_inner().unwrap())
    }
}

pub fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut gz = GzEncoder::new(Vec::new(), Compression::fast());
    std::io::Write::write_all(&mut gz, bytes).unwrap();
    gz.finish().unwrap()
}

/// The relative paths of all files in a folder, except lock files.
pub fn files(folder: &Path) -> Vec<String> {
    let mut found = Vec::new();
    let mut folders = vec![folder.to_owned()];
    while let Some(current) = folders.pop() {
        let Ok(entries) = std::fs::read_dir(current) else {
            continue;
        };
        for entry in entries {
            let path = entry.unwrap().path();
            if path.is_dir() {
                folders.push(path);
            } else if path.extension().is_none_or(|ext| ext != "lock") {
                let below = path.strip_prefix(folder).unwrap();
                found.push(below.to_str().unwrap().to_owned());
            }
        }
    }
    found.sort();
    found
}
