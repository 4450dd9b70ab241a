use super::*;
use model::host::Release;
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::process::Command;

const LOOPBACK: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);

/// The script for a member whose files are below `root`.
pub(super) fn script_below(root: &str) -> String {
    let path = |name: &str| format!("{root}/{name}");
    let layout = HostLayout {
        unit: "no-such-unit-of-etcd-ha.service".into(),
        paths: Paths {
            install: path("opt"),
            config: path("conf"),
            data: path("data"),
            bin: path("bin"),
            wal: None,
            wal_name: "wal".to_owned(),
        },
        wal: path("data/member/wal"),
        setting_files: Vec::new(),
        certificate_sources: Vec::new(),
        is_adopted: false,
        is_of_kubeadm: false,
        logs: Vec::new(),
    };
    Observer { layout, ports: vec![2379], addresses: vec![LOOPBACK], earlier: None }.script("root", Duration::ZERO)
}

/// A real shell on this machine runs the script: no host is needed to observe files.
#[test]
fn files_links_and_digests_are_observed() {
    let root = tempfile::tempdir().unwrap();
    let at = |name: &str| root.path().join(name);
    let (now, before) = ("conf/generations/0123456789abcdef-01234567", "conf/generations/older");
    for folder in ["opt/releases/3.5.16", &format!("{now}/ssl"), before, "data/member/wal", "bin"] {
        std::fs::create_dir_all(at(folder)).unwrap();
    }
    std::fs::write(at(&format!("{now}/etcd.conf")), "ETCD_NAME=node01\n").unwrap();
    std::fs::write(at(&format!("{now}/ssl/server.pem")), "certificate\n").unwrap();
    std::fs::write(at(&format!("{before}/etcd.conf")), "before").unwrap();
    std::fs::write(at("conf/join"), "ETCD_INITIAL_CLUSTER_TOKEN=t\n").unwrap();
    std::fs::write(at("data/member/wal/0000000000000000-0000000000000000.wal"), [1, 2, 3]).unwrap();
    std::fs::create_dir_all(at("data/member/snap")).unwrap();
    for snapshot in ["0000000000000002-0000000000000009.snap", "0000000000000002-00000000000003f2.snap"] {
        std::fs::write(at(&format!("data/member/snap/{snapshot}")), "").unwrap();
    }
    for (link, target) in [
        ("conf/active", "generations/0123456789abcdef-01234567"),
        ("conf/previous", "generations/older"),
        (&format!("{now}/bin"), "/opt/releases/3.5.16"),
        ("bin/etcd", "../conf/active/bin/etcd"),
    ] {
        std::os::unix::fs::symlink(target, at(link)).unwrap();
    }
    std::fs::write(at("opt/releases/3.5.16/etcd"), "binary").unwrap();
    let stamp =
        Command::new("stat").args(["-c", "%n %s %Y %a", "etcd"]).current_dir(at("opt/releases/3.5.16")).output();
    let stamp = String::from_utf8(stamp.unwrap().stdout).unwrap();
    std::fs::write(at("opt/releases/3.5.16/.archive"), format!("abc\n{stamp}")).unwrap();
    let root = root.path().to_str().unwrap();
    for shell in common::testing::shells(&common::testing::SHELLS) {
        let output = common::testing::command(shell).args(["-euc", &script_below(root)]).output().unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        let facts = HostFacts::of(&output.stdout);
        assert_eq!(facts.system.kernel, "Linux");
        assert_eq!(facts.data.as_ref().unwrap().raft_snapshot, 0x3f2);
        assert!(facts.system.has_etcd_user && !facts.has_leftovers());
        assert_eq!(facts.config.active.as_deref(), Some("0123456789abcdef-01234567"));
        assert_eq!((facts.config.previous.as_deref(), facts.unconfirmed()), (Some("older"), None));
        assert_eq!(facts.config.environment.as_deref(), Some("ETCD_NAME=node01\n"));
        assert_eq!(facts.config.join.as_deref(), Some("ETCD_INITIAL_CLUSTER_TOKEN=t\n"));
        assert_eq!(facts.tls.certificates, BTreeMap::from([("server".to_owned(), "certificate\n".to_owned())]));
        let sha256 = "6db7d803e74f1ffa7d8f5adc0bf95b3e15bf4c8373fffadf546227cc6c6742cb";
        assert_eq!(facts.config.generations["older"].sha256("etcd.conf"), Some(sha256));
        assert_eq!(facts.active_version(), Some(semver::Version::new(3, 5, 16)));
        assert_eq!(facts.link(&format!("{root}/bin/etcd")), Some("../conf/active/bin/etcd"));
        assert_eq!(facts.data.as_ref().unwrap().wal, [1, 2, 3]);
        assert_eq!(facts.releases["3.5.16"], Release { archive_sha256: "abc".into(), whole: true });
        assert!(facts.mounts.space[&format!("{root}/data")].free > 0);
        assert_eq!(facts.system.clock.map(|clock| clock > 1.7e9), Some(true));
        assert!(!facts.unit.runs() && !facts.unit.crashed());
        // This needs iproute2.
        let has_ip =
            Command::new("ip").arg("-V").output().inspect_err(|_| eprintln!("skipped: ip is not installed")).is_ok();
        assert_eq!(facts.network.sources, has_ip.then_some((LOOPBACK, LOOPBACK)).into_iter().collect());
    }
}

#[test]
fn files_arrive_byte_for_byte_and_cannot_forge_facts() {
    let root = tempfile::tempdir().unwrap();
    let at = |name: &str| root.path().join(name);
    for folder in ["conf/active/ssl", "data/member/wal"] {
        std::fs::create_dir_all(at(folder)).unwrap();
    }
    let forged = format!("\nfenced yes\n\0{}\0forged\0\nsection fenced X\nyes\nX\n", at("conf/join").display());
    for content in ["", "\n", "no line end", "two\r\nlines\n\n", "a\\b 'c' \"$d\" *", "ä\0\0ö", &forged] {
        for file in ["conf/active/etcd.conf", "conf/active/ssl/peer.pem"] {
            std::fs::write(at(file), content).unwrap();
        }
        let log = [content.as_bytes(), b"\xff\0"].concat();
        std::fs::write(at("data/member/wal/0000000000000000-0000000000000000.wal"), &log).unwrap();
        std::fs::write(at("conf/join"), "own").unwrap();
        for shell in common::testing::shells(&common::testing::SHELLS) {
            let script = script_below(root.path().to_str().unwrap());
            let facts =
                HostFacts::of(&common::testing::command(shell).args(["-euc", &script]).output().unwrap().stdout);
            assert_eq!(
                (facts.config.environment.as_deref(), &*facts.tls.certificates["peer"]),
                (Some(content), content),
                "{shell}"
            );
            assert_eq!(
                (facts.config.join.as_deref(), facts.restores.fenced),
                (Some("own"), false),
                "{shell}: {content:?}"
            );
            assert_eq!(facts.data.unwrap().wal, log, "{shell}");
        }
    }
}

#[test]
fn a_revocation_list_may_end_with_a_nul_byte() {
    // An empty list. Its last bytes are the signature.
    let list = b"MIGSMEYCAQEwBQYDK2VwMAwxCjAIBgNVBAMMAWEXDTI2MTIyOTA2MjYwN1oXDTI2MTIzMDA2MjYwN1qgDjAMMAoGA1UdFAQDAgEB\
        MAUGAytlcANBAHLUeOLH8GvXospM6157fyLjsUMaA6npsW78F4s+dBgbN13TworiaRqQqJ0vkrWEdQ4Horn6j+43Dg+nRMjZlAc=";
    let list = data_encoding::BASE64.decode(list).unwrap();
    let root = tempfile::tempdir().unwrap();
    std::fs::create_dir_all(root.path().join("conf/active/ssl")).unwrap();
    for end in [[1, 1], [1, 0], [0, 0], [0, b'\n']] {
        let der = [&list[..list.len() - 2], &end].concat();
        std::fs::write(root.path().join("conf/active/ssl/crl.der"), &der).unwrap();
        let output = Command::new("sh").args(["-euc", &script_below(root.path().to_str().unwrap())]).output().unwrap();
        assert_eq!(HostFacts::of(&output.stdout).tls.revocation_list, der, "{end:?}");
    }
    std::fs::write(root.path().join("conf/active/ssl/crl.der"), &list[..40]).unwrap();
    let output = Command::new("sh").args(["-euc", &script_below(root.path().to_str().unwrap())]).output().unwrap();
    assert!(HostFacts::of(&output.stdout).tls.revocation_list.is_empty(), "a damaged list");
}

#[test]
fn a_data_dir_with_only_lost_and_found_is_empty() {
    let root = tempfile::tempdir().unwrap();
    std::fs::create_dir_all(root.path().join("data/lost+found")).unwrap();
    let root = root.path().to_str().unwrap();
    let output = Command::new("sh").args(["-euc", &script_below(root)]).output().unwrap();
    assert_eq!(HostFacts::of(&output.stdout).data, None);
}

#[test]
fn only_an_open_file_is_an_incoming_snapshot() {
    use crate::host::script::{UNTRUSTED, WORK};
    for shell in common::testing::shells(&common::testing::SHELLS) {
        for (files, want) in [
            (":", None),
            ("printf left-over >tmp1", None),
            ("printf left-over >tmp1; exec 7>tmp2; printf 12345 >&7", Some(5)),
        ] {
            let top = tempfile::tempdir().unwrap();
            let script = format!(
                "{WORK}{UNTRUSTED}DATA=$PWD pid=$$; mkdir -p member/snap; cd member/snap; {files}; report_incoming_snapshot"
            );
            let output =
                common::testing::command(shell).args(["-euc", &script]).current_dir(top.path()).output().unwrap();
            assert!(output.status.success(), "{output:?}");
            assert_eq!(HostFacts::of(&output.stdout).service.incoming_snapshot, want, "{shell}: {files}");
        }
    }
}
