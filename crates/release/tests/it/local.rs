//! Archives and binaries on the controller.

use std::fs::{self, File};
use std::io::Read as _;
use std::time::{Duration, SystemTime};

use release::{Arch, Source};
use tar::EntryType;

use super::fake::{self, Archive, files, program, sha256};
use super::{Controller, NAME, VERSION, archive_at, assert_complete, exit, message, url};

fn release() -> Vec<u8> {
    Archive::release(VERSION, Arch::Amd64).pack()
}

#[test]
fn found_by_file_folder_mirror_template_and_file_url() {
    let content = release();
    let controller = Controller::new();
    controller.put(NAME, &content);
    controller.put(&format!("mirror/v{VERSION}/{NAME}"), &content);
    controller.put("renamed.tgz", &content);
    let root = controller.file("");
    let root = root.to_str().unwrap().trim_end_matches('/');
    for (source, path) in [
        (archive_at(&controller.file(NAME)), NAME),
        (archive_at(&controller.file("renamed.tgz")), "renamed.tgz"),
        (archive_at(&controller.file("")), NAME),
        (archive_at(&controller.file("mirror")), "mirror/v3.5.16/etcd-v3.5.16-linux-amd64.tar.gz"),
        (archive_at(&controller.file("etcd-v{version}-linux-{arch}.tar.gz")), NAME),
        (url(format!("file://{root}/{NAME}")), NAME),
        (url(format!("file://localhost{root}/etcd%2Dv{{version}}-linux-{{arch}}.tar.gz")), NAME),
        (release::parse_source(root), NAME),
    ] {
        let archive = controller.obtain(&source).unwrap();
        assert_complete(&archive, &content);
        assert_eq!(archive.path.canonicalize().unwrap(), controller.file(path), "{source:?}");
    }
    assert!(files(&controller.cache().join("releases")).is_empty(), "the archive stays where it is");
}

#[test]
fn a_second_run_reads_nothing_and_a_changed_file_is_read_again() {
    let content = release();
    let controller = Controller::new();
    let path = controller.put(NAME, &content);
    controller.obtain(&archive_at(&path)).unwrap();
    assert!(!controller.reported().is_empty());
    assert_complete(&controller.obtain(&archive_at(&path)).unwrap(), &content);
    assert_eq!(controller.reported(), [], "nothing to do");

    // A change is detected even if size and modification time stay the same.
    let modified = path.metadata().unwrap().modified().unwrap();
    let mut broken = content.clone();
    broken[content.len() / 2] ^= 1;
    fs::write(&path, &broken).unwrap();
    File::options().write(true).open(&path).unwrap().set_modified(modified).unwrap();
    let error = controller.obtain(&archive_at(&path)).unwrap_err();
    assert!(message(error).contains("cannot be read as a tar.gz archive"));

    fs::write(&path, &content).unwrap();
    controller.obtain(&archive_at(&path)).unwrap();
    assert!(!controller.reported().is_empty());

    // With a damaged record, the archive is checked again.
    for record in files(&controller.cache().join("sources")) {
        fs::write(controller.cache().join("sources").join(record), "{").unwrap();
    }
    controller.obtain(&archive_at(&path)).unwrap();
    assert!(!controller.reported().is_empty());
}

#[test]
fn compares_the_digest_if_there_is_one() {
    let content = release();
    let right = sha256(&content);
    let wrong = sha256(b"something else");
    let mut with_digest = archive_at(&Controller::new().file(NAME));
    for (sums, given, verdict) in [
        (None, None, None),
        (Some(format!("{right}  {NAME}\n")), None, None),
        (Some(format!("{right} *{NAME}\r\n")), None, None),
        (Some(format!("{wrong}  other.tar.gz\n")), None, None),
        (Some(format!("{wrong}  {NAME}\n")), None, Some("SHA256SUMS` says")),
        (None, Some(right.to_uppercase()), None),
        (None, Some(wrong.clone()), Some("but the inventory says")),
        (None, Some("abc".to_owned()), Some("not a SHA-256 digest for amd64")),
        // The digest in the inventory takes precedence.
        (Some(format!("{wrong}  {NAME}\n")), Some(right.clone()), None),
    ] {
        let controller = Controller::new();
        let file = controller.put(NAME, &content);
        if let Some(sums) = &sums {
            controller.put("SHA256SUMS", sums.as_bytes());
        }
        if let Source::Archive { path, sha256 } = &mut with_digest {
            *path = file;
            sha256.clear();
            sha256.extend(given.clone().map(|digest| (Arch::Amd64, digest)));
        }
        match (controller.obtain(&with_digest), verdict) {
            (Ok(archive), None) => assert_complete(&archive, &content),
            (Err(error), Some(verdict)) => {
                assert_eq!(exit(&error), "Usage");
                let message = message(error);
                assert!(message.contains(verdict), "{message}");
            }
            (result, _) => panic!("{sums:?} {given:?}: {result:?}"),
        }
    }
}

#[test]
fn compares_a_new_digest_with_an_archive_that_was_checked_before() {
    let controller = Controller::new();
    let path = controller.put(NAME, &release());
    controller.obtain(&archive_at(&path)).unwrap();
    controller.put("SHA256SUMS", format!("{}  {NAME}\n", sha256(b"x")).as_bytes());
    let error = controller.obtain(&archive_at(&path)).unwrap_err();
    assert!(message(error).contains("SHA256SUMS` says"));
}

#[test]
fn rejects_invalid_archives_with_the_reason() {
    let top = "etcd-v3.5.16-linux-amd64";
    let etcd = program(Arch::Amd64, 9000, 1);
    let with = |path: &str, content: &[u8]| Archive::release(VERSION, Arch::Amd64).file(path, content).pack();
    let link = |path: &str, kind, target: &str| Archive::release(VERSION, Arch::Amd64).link(path, kind, target).pack();
    let only = |programs: &[(&str, &[u8])]| {
        let mut archive = Archive::empty();
        for (name, content) in programs {
            archive = archive.file(&format!("./{top}/{name}"), content);
        }
        archive.pack()
    };
    let whole = release();
    for (content, verdict) in [
        (whole[..whole.len() / 2].to_vec(), "is cut short"),
        (whole[..whole.len() - 1].to_vec(), "is cut short"),
        (Vec::new(), "is cut short"),
        (b"<html>not found</html>".to_vec(), "cannot be read as a tar.gz archive"),
        (fake::gzip(b"no tar archive"), "cannot be read as a tar.gz archive"),
        ([&whole[..], b"and more that is no gzip"].concat(), "cannot be read as a tar.gz archive"),
        (only(&[]), "lacks the binary `etcd`"),
        (only(&[("etcd", &etcd), ("etcdctl", &etcd)]), "lacks the binary `etcdutl`"),
        (
            Archive::release("3.5.30", Arch::Amd64).pack(),
            "holds `etcd-v3.5.30-linux-amd64` instead of the folder `etcd-v3.5.16-linux-amd64`",
        ),
        (
            Archive::release(VERSION, Arch::Arm64).pack(),
            "holds `etcd-v3.5.16-linux-arm64` instead of the folder `etcd-v3.5.16-linux-amd64`",
        ),
        (Archive::empty().file("etcd", &etcd).pack(), "holds `etcd` instead of the folder"),
        (with(&format!("{top}/../../etc/cron.d/x"), b"x"), "leads outside"),
        (with("/etc/cron.d/x", b"x"), "leads outside"),
        (with(&format!("{top}/etcd"), &etcd), "a second time"),
        (link(&format!("{top}/x"), EntryType::Symlink, "/etc"), "a link that leads outside"),
        (link(&format!("{top}/x"), EntryType::Link, "/etc/shadow"), "neither a file"),
        (Archive::empty().link(top, EntryType::Symlink, "/usr/local/bin").pack(), "which is not a folder"),
        (
            Archive::empty().link(&format!("{top}/etcd"), EntryType::Symlink, "etcdctl").pack(),
            "which is not a regular file",
        ),
    ] {
        let controller = Controller::new();
        let path = controller.put(NAME, &content);
        let error = controller.obtain(&archive_at(&path)).unwrap_err();
        assert_eq!(exit(&error), "Usage");
        let message = message(error);
        let verdict = verdict.replace("PATH", path.to_str().unwrap());
        assert!(message.contains(&verdict), "{message}\nis not\n{verdict}");
        assert!(message.contains(path.to_str().unwrap()), "{message}");
        assert_eq!(files(&controller.cache()), [""; 0], "{message}: the cache stays empty");
    }
}

#[test]
fn reports_a_cut_archive_also_if_its_digest_is_known() {
    let controller = Controller::new();
    let whole = release();
    let path = controller.put(NAME, &whole[..100_000]);
    controller.put("SHA256SUMS", format!("{}  {NAME}\n", sha256(&whole)).as_bytes());
    let error = controller.obtain(&archive_at(&path)).unwrap_err();
    assert!(message(error).ends_with("is cut short"));
}

#[test]
fn releases_before_3_5_have_two_programs() {
    let mut controller = Controller::new();
    controller.version = semver::Version::new(3, 4, 23);
    let top = "etcd-v3.4.23-linux-amd64";
    let content = Archive::empty()
        .file(&format!("./{top}/etcd"), &program(Arch::Amd64, 9000, 1))
        .file(&format!("./{top}/etcdctl"), &program(Arch::Amd64, 9000, 2))
        .link(&format!("./{top}/Documentation/README.md"), EntryType::Symlink, "docs.md")
        .pack();
    let archive = controller.obtain(&archive_at(&controller.put("e.tgz", &content))).unwrap();
    let names: Vec<_> = archive.binaries.iter().map(|binary| binary.name.as_str()).collect();
    assert_eq!(names, ["etcd", "etcdctl"]);
}

#[test]
fn names_every_path_that_was_searched() {
    let controller = Controller::new();
    let folder = controller.file("");
    let folder = folder.to_str().unwrap();
    for (source, verdict) in [
        (archive_at(&controller.file("no.tgz")), format!("no release archive at `{folder}no.tgz`")),
        (archive_at(&controller.file("")), format!("no release archive at `{folder}{NAME}`, `{folder}v3.5.16/{NAME}`")),
        (url(format!("file://{folder}no/{NAME}")), format!("`{folder}no/{NAME}`")),
        (Source::Binaries(controller.file("no")), format!("no folder of binaries at `{folder}no`")),
        (url("ftp://h/x.tgz"), "only https, http and file URLs".to_owned()),
        (url("file://h/x.tgz"), "three slashes".to_owned()),
        (url("http://127.0.0.1/"), "names no file".to_owned()),
        (url("http://127.0.0.1:port/x.tgz"), "invalid port number".to_owned()),
    ] {
        let error = controller.obtain(&source).unwrap_err();
        assert_eq!(exit(&error), "Usage", "{error}");
        let message = message(error);
        assert!(message.contains(&verdict), "{message}\nis not\n{verdict}");
    }
}

/// A folder with the three programs.
fn bare(controller: &Controller, folder: &str, arch: Arch) {
    for (seed, name) in (1..).zip(["etcd", "etcdctl", "etcdutl"]) {
        controller.put(&format!("{folder}/{name}"), &program(arch, fake::SIZE, seed));
    }
}

#[test]
fn packs_binaries_reproducibly_in_the_official_layout() {
    let (one, two) = (Controller::new(), Controller::new());
    bare(&one, "bin", Arch::Amd64);
    bare(&two, "elsewhere", Arch::Amd64);
    for name in ["etcd", "etcdctl", "etcdutl"] {
        let file = File::options().write(true).open(two.file("elsewhere").join(name)).unwrap();
        file.set_modified(SystemTime::now() - Duration::from_secs(86_400)).unwrap();
    }
    let a = one.obtain(&Source::Binaries(one.file("bin"))).unwrap();
    let b = two.obtain(&release::parse_source(two.file("elsewhere").to_str().unwrap())).unwrap();
    let content = fs::read(&a.path).unwrap();
    assert_complete(&a, &content);
    assert_eq!(a.sha256, b.sha256);

    let mut entries = Vec::new();
    let mut tar = tar::Archive::new(flate2::read::GzDecoder::new(content.as_slice()));
    for entry in tar.entries().unwrap() {
        let mut entry = entry.unwrap();
        let path = entry.path().unwrap().to_str().unwrap().to_owned();
        let mode = entry.header().mode().unwrap();
        let mut content = Vec::new();
        entry.read_to_end(&mut content).unwrap();
        entries.push((path, mode, content));
    }
    let top = a.top_folder();
    let program = |name, seed| (format!("{top}/{name}"), 0o755, program(Arch::Amd64, fake::SIZE, seed));
    assert!(
        entries
            == [
                (format!("{top}/"), 0o755, Vec::new()),
                program("etcd", 1),
                program("etcdctl", 2),
                program("etcdutl", 3)
            ]
    );

    // The second run has nothing to do. The third packs a changed program.
    one.obtain(&Source::Binaries(one.file("bin"))).unwrap();
    assert_eq!(one.reported(), []);
    one.put("bin/etcd", &fake::program(Arch::Amd64, fake::SIZE, 9));
    let c = one.obtain(&Source::Binaries(one.file("bin"))).unwrap();
    assert_ne!(c.sha256, a.sha256);
    assert_eq!(c.binaries[0].sha256, sha256(&fake::program(Arch::Amd64, fake::SIZE, 9)));
    assert!(files(&one.cache()).iter().all(|file| !file.ends_with(".part")), "no partial file is left");
}

#[test]
fn finds_binaries_by_architecture() {
    let controller = Controller::new();
    bare(&controller, "mixed/amd64", Arch::Amd64);
    bare(&controller, "mixed/arm64", Arch::Arm64);
    let mixed = release::parse_source(controller.file("mixed").to_str().unwrap());
    for arch in Arch::ALL {
        let archive = controller.obtain_for(&mixed, arch).unwrap();
        assert_eq!(archive.arch, arch);
        assert_binaries(&archive, arch);
    }

    bare(&controller, "part", Arch::Amd64);
    fs::remove_file(controller.file("part/etcdutl")).unwrap();
    fs::create_dir(controller.file("part/etcdutl")).unwrap();
    for (folder, verdict) in [("part", "`PATH` lacks the binary `etcdutl`"), ("", "lacks the binary `etcd`")] {
        let path = controller.file(folder);
        let error = controller.obtain(&Source::Binaries(path.clone())).unwrap_err();
        assert_eq!(exit(&error), "Usage");
        let message = message(error);
        let verdict = verdict.replace("PATH", path.to_str().unwrap());
        assert!(message.contains(&verdict), "{message}\nis not\n{verdict}");
    }
}

fn assert_binaries(archive: &release::Archive, arch: Arch) {
    for (seed, binary) in (1..).zip(&archive.binaries) {
        assert_eq!(binary.sha256, sha256(&program(arch, fake::SIZE, seed)));
    }
}
