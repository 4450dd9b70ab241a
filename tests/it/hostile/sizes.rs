//! Local files that are too large, endless or no regular files. They are refused early, and take little memory.

use common::testing::is_timed;
use std::fs::{self, File};
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use release::Arch;

use super::controller::Controller;
use super::host::{Attack, FRESH, HostileHost};
use crate::servers::archives::{Archive, sha256};

/// The memory limit for refusing a file of 100 MB.
const MEMORY: u64 = 120 << 20;

/// What replaces a file.
#[derive(Debug, Clone, Copy)]
enum Instead {
    /// 100 MB without content.
    Sparse,
    /// 100 MB of text.
    Large,
    /// An endless device.
    Zeros,
    /// A pipe without a writer.
    Pipe,
    Folder,
}

impl Instead {
    fn put(self, path: &Path, large: &Path) {
        let _ = fs::remove_file(path);
        match self {
            Self::Sparse => File::create(path).unwrap().set_len(100_000_000).unwrap(),
            Self::Large => std::os::unix::fs::symlink(large, path).unwrap(),
            Self::Zeros => std::os::unix::fs::symlink("/dev/zero", path).unwrap(),
            Self::Pipe => assert!(Command::new("mkfifo").arg(path).status().unwrap().success()),
            Self::Folder => fs::create_dir(path).unwrap(),
        }
    }
}

/// Each file, and a command that reads it.
const FILES: &[(&str, &str)] = &[
    ("prod.yaml", "status -i prod.yaml"),
    ("site.yaml", "playbook run site.yaml -i prod.yaml --dry-run"),
    ("known_hosts", "status -i prod.yaml"),
    ("id", "status -i prod.yaml"),
    ("id-cert.pub", "status -i prod.yaml"),
    ("ssh_config", "ssh show -i configured.yaml node01"),
    ("prod.pki/ca.pem", "certs show -i prod.yaml"),
    ("prod.pki/ca-key.pem", "plan -i prod.yaml"),
    ("prod.pki/node01-server.pem", "plan -i prod.yaml"),
    ("etcd.tar.gz", "plan -i released.yaml"),
    ("SHA256SUMS", "plan -i released.yaml"),
    ("copied", "playbook run copy.yaml -i prod.yaml --dry-run"),
];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn too_large_and_special_files_are_refused_early() {
    let clock = time::OffsetDateTime::now_utc().unix_timestamp();
    let attack = Attack::answer(move |asked| asked.good(&format!("{FRESH}clock {clock}\n"), b""));
    let host = HostileHost::start(attack).await;
    let folder = tempfile::tempdir().unwrap();
    let large = folder.path().join("large");
    fs::write(&large, [&[b'a'; 99][..], b"\n"].concat().repeat(1_000_000)).unwrap();
    let archive = Archive::release("3.5.16", Arch::Amd64).pack();
    let mut violations = Vec::new();
    for (name, line) in FILES {
        use Instead::{Folder, Large, Pipe, Sparse, Zeros};
        for instead in [Sparse, Large, Zeros, Pipe, Folder] {
            let controller = Controller::new(&[host.address], &host.known(), "false");
            let inventory = fs::read_to_string(controller.path("prod.yaml")).unwrap();
            controller.write("site.yaml", "name: x\nplays:\n  - name: y\n    tasks: [preflight]\n");
            controller.write(
                "copy.yaml",
                "name: x\nplays:\n  - name: y\n    tasks:\n      - copy: { src: copied, dest: /tmp/copied }\n",
            );
            controller.write("copied", "x");
            controller.write("ssh_config", "Host *\n");
            controller.write("configured.yaml", &inventory.replace("config: none", "config: ./ssh_config"));
            let release = |more: &str| {
                let url = controller.path("etcd.tar.gz");
                format!("etcd: {{ version: 3.5.16 }}\nrelease: {{ url: \"file://{}\"{more} }}\nhosts:\n", url.display())
            };
            controller.write("released.yaml", &inventory.replace("hosts:\n", &release("")));
            let pinned = release(&format!(", sha256: {{ amd64: {} }}", sha256(&archive)));
            controller.write("prod.yaml", &inventory.replace("hosts:\n", &pinned));
            fs::write(controller.path("etcd.tar.gz"), &archive).unwrap();
            instead.put(&controller.path(name), &large);
            let ended = controller.run_with(line, &[("PATH", "/nowhere")]).await;
            let row = format!("{name} {instead:?}: {line}");
            violations.extend(ended.violations(&row));
            // A copied file may have any size, because it is never in memory as a whole.
            let fine = matches!(
                (*name, instead),
                ("copied", Sparse | Large) | ("ssh_config", Pipe) | ("id-cert.pub" | "SHA256SUMS", _)
            );
            // An empty certificate is replaced.
            let fine = fine || matches!((*name, instead), ("prod.pki/node01-server.pem", Pipe));
            let fine = fine || (*name == "known_hosts" && !matches!(instead, Folder));
            if ended.status == Some(0) && !fine && !line.starts_with("certs show") {
                violations.push(format!("{row}: it succeeded: {}", ended.said()));
            }
            // The error must name the file.
            if ended.status != Some(0) && !fine && !ended.said().contains(name) {
                violations.push(format!("{row}: the file is not named: {}", ended.said()));
            }
            if ended.memory > MEMORY {
                violations.push(format!("{row}: {} MiB", ended.memory >> 20));
            }
            if is_timed() && ended.took > Duration::from_secs(12) {
                violations.push(format!("{row}: {:?}", ended.took));
            }
        }
    }
    assert!(violations.is_empty(), "{} violations: {violations:#?}", violations.len());
}
