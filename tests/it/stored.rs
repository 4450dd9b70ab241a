//! What the releases stored, and what users wrote for them, opens today. What a newer program stored is refused and kept.
//!
//! `stored/first` and `stored/second` have the files of the two releases. Their programs wrote them in a lab with one member; only
//! the names of the user and of the folders were replaced. Never change these files. The private keys are left out.

#![allow(clippy::panic, clippy::unwrap_used)]

mod backups;
mod history;
mod inventories;
mod pki_folder;
mod specs;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use tempfile::TempDir;

const RELEASES: [&str; 2] = ["first", "second"];

/// The end of every refusal of format 2.
const NEWER: &str = "of format 2, and this program reads format 1; use a newer etcd-ha";

/// The state of the cluster `lab`, below the home folder.
const STATE: &str = ".local/state/etcd-ha/lab";

fn fixture(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/it/stored").join(name)
}

/// The files in a folder, sorted.
fn files(folder: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    let mut files: Vec<PathBuf> = entries.filter(|path| path.is_file()).collect();
    files.sort();
    files
}

/// A home folder with the inventory of a cluster whose host refuses connections.
struct Home(TempDir);

impl Home {
    fn new() -> Self {
        let home = Self(tempfile::tempdir().unwrap());
        let host = "{ name: node01, address: 10.19.9.55, ssh: { address: 127.0.0.1, port: 1 } }";
        fs::write(home.path("lab.yaml"), format!("cluster: lab\nbackup: {{ keep: {{ last: 1 }} }}\nhosts: [{host}]\n"))
            .unwrap();
        home
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    /// Copies the files of a fixture's folder, and unpacks them.
    fn put(&self, from: &str, to: &str) {
        fs::create_dir_all(self.path(to)).unwrap();
        for file in files(&fixture(from)) {
            let name = file.file_name().unwrap().to_str().unwrap();
            let mut copy = fs::File::create(self.path(to).join(name.trim_end_matches(".gz"))).unwrap();
            let mut source = fs::File::open(&file).unwrap();
            match name.strip_suffix(".gz") {
                Some(_) => std::io::copy(&mut flate2::read::GzDecoder::new(source), &mut copy),
                None => std::io::copy(&mut source, &mut copy),
            }
            .unwrap();
        }
    }

    /// Runs the program, checks its exit code, and returns stdout and stderr.
    #[track_caller]
    fn run(&self, line: &str, exit: i32) -> String {
        let mut command = Command::new(env!("CARGO_BIN_EXE_etcd-ha"));
        command.args(line.split_whitespace()).current_dir(self.0.path()).env_clear().env("HOME", self.0.path());
        let output = command.output().unwrap();
        let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert_eq!(output.status.code(), Some(exit), "{line}: {text}");
        text
    }

    #[track_caller]
    fn says(&self, line: &str, exit: i32, parts: &[&str]) {
        let text = self.run(line, exit);
        assert!(parts.iter().all(|part| text.contains(part)), "{line}: {parts:?} in {text}");
    }
}
