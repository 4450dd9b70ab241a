//! The scripts of tasks, in a real shell and a temporary folder. Stand-ins record the calls that would change the machine itself
//! (`systemctl`, `chown`).

mod service;

use crate::tasks::scripts::ConfirmScript;
use crate::tasks::{install::activate, install::prepare_host, install::stage_config, install::stage_release};
use common::testing::{Ran, SHELLS, run_in, shells};
use hosts::host::{MemberSection, member_script};
use model::cluster::scene::{Scene, other_pki};
use model::host::BINARIES;
use sha2::{Digest, Sha256};
use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;
use std::process::Command;
use tempfile::TempDir;

/// A host's file system, below a folder.
struct Root {
    shell: &'static str,
    folder: TempDir,
    programs: PathBuf,
}

impl Root {
    /// Runs a test once in each shell, each time with an empty folder.
    fn in_each_shell(test: impl Fn(Self)) {
        for shell in shells(&SHELLS) {
            test(Self::new(shell));
        }
    }

    fn new(shell: &'static str) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let programs = folder.path().join("programs");
        for name in ["programs", "etc/generations", "units", "opt/releases/3.5.16"] {
            std::fs::create_dir_all(folder.path().join(name)).unwrap();
        }
        for binary in BINARIES {
            std::fs::write(folder.path().join("opt/releases/3.5.16").join(binary), "").unwrap();
        }
        let root = Self { shell, folder, programs };
        root.program("systemctl", "");
        root.program("systemd-run", "");
        root.program("chown", "");
        root
    }

    /// A program that records its call, then runs `body`.
    fn program(&self, name: &str, body: &str) {
        let log = self.at("log");
        let script = format!("#!/bin/sh\nlog='{}'\necho \"{name} $*\" >>\"$log\"\n{body}\n", log.display());
        let path = self.programs.join(name);
        std::fs::write(&path, script).unwrap();
        std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o755)).unwrap();
    }

    fn at(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    fn read(&self, name: &str) -> String {
        std::fs::read_to_string(self.at(name)).unwrap_or_else(|error| panic!("{name}: {error}"))
    }

    fn link(&self, name: &str) -> String {
        let target = std::fs::read_link(self.at(name)).unwrap_or_else(|error| panic!("{name}: {error}"));
        target.display().to_string().replace(&format!("{}/", self.folder.path().display()), "")
    }

    fn names(&self, folder: &str) -> Vec<String> {
        let entries = std::fs::read_dir(self.at(folder)).unwrap();
        let mut names: Vec<String> = entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
        names.sort();
        names
    }

    /// The calls of the stand-ins since the last call of this function.
    fn log(&self) -> Vec<String> {
        let text = std::fs::read_to_string(self.at("log")).unwrap_or_default();
        std::fs::write(self.at("log"), "").unwrap();
        text.lines().map(str::to_owned).collect()
    }

    /// The scene's host, with its paths below this folder.
    fn host_of(&self, scene: Scene) -> Scene {
        let below = |name: &str| self.at(name).display().to_string();
        scene.below([below("opt"), below("etc"), below("data"), below("bin")])
    }

    fn run(&self, script: &str, stdin: &[u8]) -> Ran {
        let units = self.at("units").display().to_string();
        let script = script.replace("/etc/etcd-ha.d", &self.at("records").display().to_string());
        run_in(self.shell, &script.replace("/etc/systemd/system", &units), stdin, Some(&self.programs))
    }

    fn stage(&self, scene: &Scene) {
        let cluster = scene.cluster();
        let (text, data) = stage_config::script(&scene.node(&cluster), scene.desired());
        let ran = self.run(&text, &data);
        assert_eq!((ran.status, ran.stderr.as_str()), (0, ""));
    }

    fn activate(&self, scene: &Scene) -> Ran {
        let cluster = scene.cluster();
        let (node, desired) = (scene.node(&cluster), scene.desired());
        let script = activate::activation(
            &node,
            &desired.generation,
            "fallback",
            node.facts.is_new().then_some(desired.join.as_str()),
            Some(&node.next_record(&Default::default(), &desired.generation)),
        );
        self.run(&script, b"")
    }
}

#[test]
fn a_generation_is_staged_as_a_whole() {
    Root::in_each_shell(|root| {
        let scene = root.host_of(Scene::fresh());
        let cluster = scene.cluster();
        let desired = scene.desired();
        let (text, data) = stage_config::script(&scene.node(&cluster), desired);
        // An interrupted upload never looks complete, and the next one deletes its files.
        assert_ne!(root.run(&text, &data[..data.len() / 2]).status, 0);
        assert_eq!(root.names("etc/generations"), Vec::<String>::new());
        std::fs::create_dir(root.at("etc/generations/.incoming.killed")).unwrap();
        root.stage(&scene);
        assert_eq!(root.names("etc/generations"), [desired.generation.as_str()]);
        let at = |name: &str| format!("etc/generations/{}/{name}", desired.generation);
        for file in &desired.certificates {
            let staged = at(&format!("ssl/{}", file.name));
            assert_eq!(std::fs::read(root.at(&staged)).unwrap(), *file.content);
            assert_eq!(std::fs::metadata(root.at(&staged)).unwrap().permissions().mode() & 0o7777, file.mode);
        }
        assert_eq!(root.read(&at("etcd.conf")), desired.environment);
        assert_eq!(root.read(&at("etcd.service")), desired.unit);
        assert_eq!(root.link(&at("bin")), "opt/releases/3.5.16");
        // Process lists and logs would contain the script, so it has no keys.
        assert!(!text.contains("PRIVATE") && !text.contains("BEGIN"), "{text}");
    });
}

#[test]
fn a_first_activation_and_the_next_one() {
    Root::in_each_shell(|root| {
        let scene = root.host_of(Scene::fresh());
        let first = &scene.desired().generation;
        assert_eq!(root.activate(&scene).status, 1, "nothing is staged");
        assert_eq!(root.names("etc"), ["generations"]);
        root.stage(&scene);
        root.log();
        let ran = root.activate(&scene);
        assert_eq!((ran.status, ran.stderr.as_str()), (0, ""));
        assert_eq!(root.log(), ["systemctl enable --quiet etcd.service"]);
        assert_eq!(root.names("etc"), ["active", "etcd.conf", "generations", "join", "layout", "ssl"]);
        assert_eq!((root.read("etc/layout"), root.link("etc/ssl")), ("3\n".to_owned(), "active/ssl".to_owned()));
        assert_eq!(root.link("etc/active"), format!("generations/{first}"));
        assert_eq!(root.read("etc/join"), scene.desired().join);
        assert_eq!(root.read("units/etcd.service"), scene.desired().unit);
        assert_eq!(root.names("bin"), BINARIES);
        assert_eq!(root.link("bin/etcd"), "etc/active/bin/etcd");

        // In a turn, the host rolls back to the first generation, unless the member becomes healthy.
        let next = root.host_of(Scene::deployed()).wanting_another_setting().rolling();
        root.stage(&next);
        root.log();
        let ran = root.activate(&next);
        assert_eq!((ran.status, ran.stderr.as_str()), (0, ""));
        let log = root.log();
        assert!(log.iter().any(|call| call.starts_with("systemd-run") && call.contains("--on-active=90")), "{log:?}");
        assert_eq!(root.link("etc/fallback"), format!("generations/{first}"));
        assert_eq!(root.link("etc/active"), format!("generations/{}", next.desired().generation));
        assert!(root.read("etc/rollback.sh").contains("UNIT=etcd.service\n"));

        // A third change in the same turn, or by the next run, keeps the fallback.
        let third = root.host_of(Scene::deployed()).desiring("3.5.16", &other_pki()).rolling();
        root.stage(&third);
        assert_eq!(root.activate(&third).status, 0);
        assert_eq!(root.link("etc/fallback"), format!("generations/{first}"));
        assert_eq!(root.names("etc/generations").len(), 2, "{:?}", root.names("etc/generations"));

        let confirm = member_script(&third.inventory.hosts[0], ConfirmScript.section());
        assert_eq!(root.run(&confirm, b"").status, 0);
        assert_eq!(root.link("etc/previous"), format!("generations/{first}"));
        assert_eq!(root.names("etc"), ["active", "etcd.conf", "generations", "join", "layout", "previous", "ssl"]);
    });
}

#[test]
fn the_previous_generation_stays_if_readlink_stops_at_a_missing_link() {
    Root::in_each_shell(|root| {
        root.program("readlink", r#"for link; do command -p readlink "$link" || exit; done"#);
        for (link, generation) in [("active", "new"), ("previous", "old")] {
            std::os::unix::fs::symlink(format!("generations/{generation}"), root.at("etc").join(link)).unwrap();
        }
        for generation in ["new", "old", "unused"] {
            std::fs::create_dir(root.at("etc/generations").join(generation)).unwrap();
        }
        let prune =
            member_script(&root.host_of(Scene::fresh()).inventory.hosts[0], MemberSection::from_code("prune\n"));
        assert_eq!(root.run(&prune, b"").status, 0);
        assert_eq!(root.names("etc/generations"), ["new", "old"]);
    });
}

/// After a failed script, the next run can continue.
#[test]
fn an_interrupted_activation_can_be_repeated() {
    Root::in_each_shell(|root| {
        let scene = root.host_of(Scene::fresh());
        root.stage(&scene);
        root.program("systemctl", "exit 1");
        assert_ne!(root.activate(&scene).status, 0);
        root.program("systemctl", "");
        assert_eq!(root.activate(&scene).status, 0);
        assert_eq!(root.read("etc/active/etcd.conf"), scene.desired().environment);
    });
}

/// A release archive whose `etcd` reports the version `says`, and its digest.
fn release(root: &Root, says: &str) -> (Vec<u8>, String) {
    let top = root.at("archive/etcd-v3.5.16-linux-amd64");
    std::fs::create_dir_all(&top).unwrap();
    for name in ["etcd", "etcdctl", "etcdutl"] {
        let script = format!("#!/bin/sh\necho 'etcd Version: {says}'\necho 'Git SHA: x'\n");
        std::fs::write(top.join(name), script).unwrap();
        std::fs::set_permissions(top.join(name), std::fs::Permissions::from_mode(0o600)).unwrap();
    }
    let archive = root.at("archive.tar.gz");
    let packed = Command::new("tar")
        .args(["-czf", archive.to_str().unwrap(), "-C", root.at("archive").to_str().unwrap(), "."])
        .status();
    assert!(packed.unwrap().success());
    let bytes = std::fs::read(archive).unwrap();
    let sha256 = data_encoding::HEXLOWER.encode(&Sha256::digest(&bytes));
    (bytes, sha256)
}

const NEAR: stage_release::Unpacking = stage_release::Unpacking { gently: true, is_far: false };
const FAR: stage_release::Unpacking = stage_release::Unpacking { gently: true, is_far: true };

/// Runs a test in each shell, for a near and for a far host.
fn at_each_distance(test: impl Fn(Root, stage_release::Unpacking)) {
    for unpacking in [NEAR, FAR] {
        Root::in_each_shell(|root| test(root, unpacking));
    }
}

fn unpack(root: &Root, unpacking: stage_release::Unpacking, sha256: &str, bytes: &[u8]) -> Ran {
    let archive = release::Archive { sha256: sha256.to_owned(), ..model::cluster::scene::archive("3.5.16") };
    let scene = root.host_of(Scene::fresh());
    run_in(
        root.shell,
        &stage_release::script(&scene.inventory.hosts[0], &archive, &archive.version.to_string(), unpacking),
        bytes,
        None,
    )
}

#[test]
fn a_release_is_unpacked_beside_the_others() {
    at_each_distance(|root, unpacking| {
        std::fs::remove_dir_all(root.at("opt/releases/3.5.16")).unwrap();
        let (bytes, sha256) = release(&root, "3.5.16");
        let ran = unpack(&root, unpacking, &sha256, &bytes);
        assert_eq!((ran.status, ran.stderr.as_str()), (0, ""));
        assert_eq!(root.names("opt/releases"), ["3.5.16"]);
        assert_eq!(root.names("opt/releases/3.5.16"), [".archive", "etcd", "etcdctl", "etcdutl"]);
        let mode = std::fs::metadata(root.at("opt/releases/3.5.16/etcd")).unwrap().permissions().mode() & 0o7777;
        assert_eq!(mode, 0o755);
        let noted = root.read("opt/releases/3.5.16/.archive");
        let lines: Vec<&str> = noted.lines().collect();
        assert_eq!(lines[0], sha256);
        let names: Vec<&str> = lines[1..].iter().map(|line| line.split(' ').next().unwrap()).collect();
        assert_eq!(names, ["etcd", "etcdctl", "etcdutl"]);
        assert!(lines[1..].iter().all(|line| line.ends_with(" 755")), "{noted}");
    });
}

#[test]
fn what_does_not_arrive_as_it_was_sent_leaves_nothing() {
    at_each_distance(|root, unpacking| {
        let (bytes, sha256) = release(&root, "3.5.16");
        let (other, other_sha256) = release(&root, "3.5.160");
        let longer = [&bytes[..], b"more"].concat();
        for (what, sent, digest, want) in [
            ("cut", &bytes[..bytes.len() / 2], &sha256, "the archive arrived incomplete or cannot be unpacked"),
            ("empty", &b""[..], &sha256, "the archive arrived incomplete or cannot be unpacked"),
            ("another one", &other, &sha256, "the archive arrived with digest "),
            ("another version", &other, &other_sha256, "the unpacked etcd is another version: etcd Version: 3.5.160"),
            ("with more behind it", &longer, &sha256, "the archive arrived"),
        ] {
            let ran = unpack(&root, unpacking, digest, sent);
            assert_eq!(ran.status, 1, "{what}");
            assert!(ran.stderr.lines().any(|line| line.starts_with(want)), "{what}: {}", ran.stderr);
            assert_eq!(root.names("opt/releases"), ["3.5.16"], "{what}");
            assert_eq!(root.names("opt/releases/3.5.16"), BINARIES, "{what}");
        }
    });
}

#[test]
fn an_unpacked_etcd_is_given_little_time_and_its_output_a_bound() {
    Root::in_each_shell(|root| {
        for (says, seconds, want) in [
            ("$(sleep 60)", 1, "the unpacked etcd cannot be run: it said nothing within 1 s"),
            ("$(sleep 60 >&2 & echo 4.0.0)", 1, "the unpacked etcd cannot be run: "),
            ("$(yes | head -c 1000000)", 10, "the unpacked etcd is another version: etcd Version: y"),
        ] {
            let (bytes, sha256) = release(&root, &says.replace('$', "'$").replace(')', ")'"));
            let archive = release::Archive { sha256, ..model::cluster::scene::archive("3.5.16") };
            let scene = root.host_of(Scene::fresh());
            let script = stage_release::script(&scene.inventory.hosts[0], &archive, "3.5.16", NEAR);
            let begun = std::time::Instant::now();
            let ran = run_in(
                root.shell,
                &script.replace("SECONDS_AT_MOST=10", &format!("SECONDS_AT_MOST={seconds}")),
                &bytes,
                None,
            );
            let line = ran.stderr.lines().next().unwrap_or_default();
            assert!(
                ran.status == 1 && line.starts_with(want),
                "{says}: {}",
                line.chars().take(200).collect::<String>()
            );
            assert!(ran.stderr.len() < 5000, "{says}");
            common::testing::in_time(begun.elapsed(), 30);
        }
    });
}

#[test]
fn old_releases_and_killed_uploads_are_cleared_away() {
    Root::in_each_shell(|root| {
        let aged = |name: &str, days: u32| {
            let path = root.at(&format!("opt/releases/{name}"));
            std::fs::create_dir_all(&path).unwrap();
            let touched = Command::new("touch").args(["-d", &format!("{days} days ago")]).arg(path).status();
            assert!(touched.unwrap().success());
        };
        for (name, days) in [("3.4.23", 40), ("3.5.9", 30), ("3.5.10", 20), ("3.5.16", 50), (".incoming.killed", 1)] {
            aged(name, days);
        }
        std::fs::create_dir(root.at("opt/releases/.incoming.running")).unwrap();
        std::fs::create_dir(root.at("opt/releases/notes")).unwrap();
        let (bytes, sha256) = release(&root, "3.5.16");
        let ran = unpack(&root, NEAR, &sha256, &bytes);
        assert_eq!((ran.status, ran.stderr.as_str()), (0, ""));
        assert_eq!(root.names("opt/releases"), [".incoming.running", "3.5.10", "3.5.16", "3.5.9", "notes"]);
    });
}

#[test]
fn the_folders_are_created() {
    Root::in_each_shell(|root| {
        std::fs::remove_dir_all(root.at("etc")).unwrap();
        root.program("id", "exit 0");
        root.program("getent", "exit 0");
        let scene = root.host_of(Scene::fresh());
        let ran = root.run(&prepare_host::script(&scene.inventory.hosts[0], true), b"");
        assert_eq!((ran.status, ran.stderr.as_str()), (0, ""));
        let mode = |name: &str| std::fs::metadata(root.at(name)).unwrap().permissions().mode() & 0o7777;
        assert_eq!((mode("etc/generations"), mode("data"), mode("bin")), (0o755, 0o700, 0o755));
        assert!(root.log().contains(&"chown etcd:etcd .".to_owned()));
    });
}
