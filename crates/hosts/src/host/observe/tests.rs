use super::*;
use model::host::facts::parse::{former_route, route, routed};
use model::host::facts::{Login, Mounts, Network, System};
use model::host::{FileKind, Release, Space};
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
        logs: Vec::new(),
    };
    Observer { layout, ports: vec![2379], addresses: vec![LOOPBACK], earlier: None }.script("root")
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
}

#[test]
fn later_facts_keep_the_checks_of_a_new_host_until_it_has_our_unit() {
    let earlier = HostFacts::of(format!("{FRESH}hides-nothing yes\npackage dpkg etcd-server\n").as_bytes());
    let staged = HostFacts::since(Some(&earlier), b"checked before\n");
    assert_eq!(
        (staged.system.systemd, staged.system.hides_nothing, &staged.programs.packages),
        (Some(252), true, &earlier.programs.packages)
    );
    let active = HostFacts::since(Some(&staged), b"");
    assert_eq!(
        (active.system.machine.as_str(), active.system.systemd, active.programs.packages.len()),
        ("x86_64", None, 0)
    );
}

#[test]
fn routes_are_parsed() {
    for (line, expected) in [
        ("10.19.0.55 dev eth0 src 10.19.0.56 uid 0 \\    cache ", Some(("10.19.0.55", "10.19.0.56"))),
        ("10.0.0.1 via 10.19.0.1 dev eth0 src 10.19.0.156 uid 0 \\    cache ", Some(("10.0.0.1", "10.19.0.156"))),
        ("local 10.19.0.56 dev lo src 10.19.0.56 uid 0 \\    cache <local> ", Some(("10.19.0.56", "10.19.0.56"))),
        ("fd19::55 from :: dev eth0 proto kernel src fd19::56 metric 256 pref medium", Some(("fd19::55", "fd19::56"))),
        ("10.0.0.1 dev tun0", None),
        ("unreachable 10.0.0.1 dev lo", None),
        ("10.0.0.1 src", None),
        ("", None),
    ] {
        let address = |text: &str| text.parse::<IpAddr>().unwrap();
        assert_eq!(route(line), expected.map(|(to, from)| (address(to), address(from))), "{line}");
    }
}

#[test]
fn routes_to_former_addresses_are_parsed() {
    for (line, expected) in [
        ("10.19.0.56 via 10.19.0.156 dev eth0 src 10.19.0.55 ", Some(("10.19.0.56", Some("10.19.0.55")))),
        ("10.19.0.56 via 10.19.0.156 dev eth0 ", Some(("10.19.0.56", None))),
        ("local 10.19.0.55 dev lo table local scope host ", Some(("10.19.0.55", Some("10.19.0.55")))),
        ("default via 10.19.0.1", None),
    ] {
        let address = |text: &str| text.parse::<IpAddr>().unwrap();
        assert_eq!(former_route(line), expected.map(|(to, from)| (address(to), from.map(address))), "{line}");
    }
    let routers = [
        "10.0.0.1 via 10.19.0.1 dev eth0 src 10.19.0.156",
        "10.19.0.56 via 10.19.0.56 dev eth0",
        "10.19.0.56 dev eth0",
    ];
    assert_eq!(routers.map(|line| routed(line).is_some()), [true, false, false]);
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
fn invalid_lines_are_left_out() {
    let facts =
        HostFacts::of(b"\xff\xfe\nstat |||\nspace x\nclock soon\nwal !!!\nunit\nrelease a\nlisten zz\nsha256 a\n");
    assert_eq!(facts.files.len() + facts.mounts.space.len() + facts.releases.len() + facts.network.listening.len(), 0);
}

/// What the script printed on real hosts (Debian 12, systemd 252).
const FRESH: &str = include_str!("fresh.txt");
const FRESH_AS_A_USER: &str = include_str!("fresh-as-a-user.txt");
const RUNNING: &str = include_str!("running.txt");
const CRASHED: &str = include_str!("crashed.txt");

#[test]
fn a_fresh_host() {
    let facts = HostFacts::of(FRESH.as_bytes());
    let expected = HostFacts {
        unit: UnitState {
            load: "not-found".into(),
            active: "inactive".into(),
            sub: "dead".into(),
            result: "success".into(),
            ..UnitState::default()
        },
        system: System {
            kernel: "Linux".into(),
            machine: "x86_64".into(),
            machine_id: "abf1f3779dc34fc0bc2222995ba675bf".into(),
            boot_id: "6eca7999-3ed3-47f5-9dfe-26af0662eef7".into(),
            clock: Some(1_797_630_531.781_945_8),
            booted_by_systemd: true,
            systemd: Some(252),
            ..System::default()
        },
        login: Login { uid: Some(0), ..Login::default() },
        mounts: Mounts {
            space: ["/opt/etcd", "/etc/etcd", "/var/lib/etcd", "/usr/local/bin"]
                .map(|path| {
                    let space = Space {
                        free: 71_900_628 * 1024,
                        mount: "/".into(),
                        in_memory: false,
                        free_inodes: Some(16_310_227),
                    };
                    (path.to_owned(), space)
                })
                .into(),
            ..Mounts::default()
        },
        network: Network {
            sources: [("10.19.0.56".parse().unwrap(), "10.19.8.57".parse().unwrap())].into(),
            routed: ["10.19.0.56".parse().unwrap()].into(),
            ..Network::default()
        },
        ..HostFacts::default()
    };
    assert_eq!(facts, expected);
    assert_eq!((facts.unit.runs(), facts.unit.ready(), facts.unit.crashed()), (false, false, false));
    assert_eq!(facts.unit.describe(), "inactive (dead)");
}

#[test]
fn a_host_observed_without_privileges() {
    let facts = HostFacts::of(FRESH_AS_A_USER.as_bytes());
    assert_eq!(facts.login.uid, Some(1000));
    assert_eq!(facts.mounts.read_only, ["/opt/etcd", "/etc/etcd", "/var/lib/etcd", "/usr/local/bin"]);
}

#[test]
fn a_running_member() {
    let facts = HostFacts::of(RUNNING.as_bytes());
    assert_eq!(
        facts.unit,
        UnitState {
            load: "loaded".into(),
            active: "active".into(),
            sub: "running".into(),
            result: "success".into(),
            main_pid: 2382,
            enabled: "enabled".into(),
            fragment: "/etc/systemd/system/etcd.service".into(),
            started_at: 1_984_272_383,
            ready_at: 1_984_423_143,
            ..UnitState::default()
        }
    );
    assert!(facts.unit.runs() && facts.unit.ready() && !facts.unit.crashed());
    assert_eq!(facts.unit.describe(), "active (running)");
    assert_eq!(facts.running_generation(), Some("3c7135c8eed23b66"));
    assert_eq!((facts.system.has_etcd_user, facts.has_leftovers(), facts.system.systemd), (true, false, None));
    assert_eq!(facts.config.active.as_deref(), Some("3c7135c8eed23b66-658854c4"));
    assert!(facts.runs_active() && facts.config.previous.is_some() && facts.unconfirmed().is_none());
    assert_eq!(facts.active_version(), Some(semver::Version::new(3, 5, 16)));
    let active = facts.generation().unwrap();
    let key = &active.files["ssl/server-key.pem"];
    assert_eq!((key.mode, key.owner.as_str()), (0o600, "etcd:etcd"));
    let sha256 = "8f0192ac5f97354a19c20d85a98a2ce431da35bc9e83690e8c106216f9e8c13c";
    assert_eq!(active.sha256("ssl/server-key.pem"), Some(sha256));
    assert_eq!(facts.link("/usr/local/bin/etcdctl"), Some("/etc/etcd/active/bin/etcdctl"));
    let data = &facts.files["/var/lib/etcd"];
    assert_eq!((&data.kind, data.mode, data.owner.as_str()), (&FileKind::Folder, 0o700, "etcd:etcd"));
    let archive = "b827ddc8a107beff9448eb66a57de22ded6357a49a2be6417d0a870735097c6d".to_owned();
    assert_eq!(facts.releases, [("3.5.16".to_owned(), Release { archive_sha256: archive, whole: true })].into());
    assert_eq!(facts.network.listening, [2379, 2380].into());
    assert_eq!(facts.data.as_ref().map(|data| data.wal.len()), Some(1024));
    assert!(facts.config.environment.unwrap().ends_with("HA_GENERATION=3c7135c8eed23b66\n"));
    assert!(facts.service.unit_text.unwrap().ends_with("WantedBy=multi-user.target\n"));
    assert_eq!(facts.service.journal, "");
}

#[test]
fn a_crashed_member() {
    let facts = HostFacts::of(CRASHED.as_bytes());
    assert!(!facts.unit.runs() && !facts.unit.ready() && facts.unit.crashed());
    assert_eq!(
        facts.unit.describe(),
        "activating (auto-restart), last result exit-code with status 1, restarted once by systemd"
    );
    assert_eq!(facts.running_generation(), None);
    assert!(facts.service.journal.contains("bind: address already in use"), "{}", facts.service.journal);
}

#[test]
fn an_altered_release_is_not_whole() {
    for (what, from, to) in [
        ("size", "3.5.16/etcd|regular file|755|root|root|25830992", "3.5.16/etcd|regular file|755|root|root|25830993"),
        ("mode", "3.5.16/etcdctl|regular file|755", "3.5.16/etcdctl|regular file|700"),
        ("time", "20202896|0|", "20202896|7|"),
        ("a binary that is gone", "/opt/etcd/releases/3.5.16/etcdutl|", "/opt/etcd/releases/3.5.15/etcdutl|"),
        ("no list", "release 3.5.16 etcd", "release 3.5.17 etcd"),
    ] {
        assert!(RUNNING.contains(from), "{what}");
        let facts = HostFacts::of(RUNNING.replace(from, to).as_bytes());
        assert!(!facts.releases["3.5.16"].whole, "{what}");
    }
}

#[test]
fn the_states_of_a_unit() {
    // Active, sub and result, main process; does it run, is it ready, did it crash, is it stopped?
    for (active, sub, result, pid, expected) in [
        ("active", "running", "success", 7, (true, true, false, false)),
        ("activating", "start", "success", 7, (true, false, false, false)),
        ("activating", "auto-restart", "exit-code", 0, (false, false, true, false)),
        ("activating", "auto-restart-queued", "exit-code", 0, (false, false, true, false)),
        ("deactivating", "stop-sigterm", "success", 7, (true, false, false, false)),
        ("deactivating", "final-sigterm", "exit-code", 0, (false, false, false, false)),
        ("inactive", "dead", "success", 0, (false, false, false, true)),
        ("inactive", "dead\nunit Job=812", "success", 0, (false, false, false, false)),
        ("failed", "failed", "start-limit-hit", 0, (false, false, true, false)),
        ("failed", "failed", "timeout\nunit ActiveEnterTimestampMonotonic=5", 0, (false, false, false, true)),
        ("failed", "failed", "timeout", 0, (false, false, true, false)),
        ("", "", "", 0, (false, false, false, true)),
    ] {
        let text = format!(
            "unit ActiveState={active}\nunit SubState={sub}\nunit Result={result}\nunit MainPID={pid}\nunit NeedDaemonReload=yes\n"
        );
        let unit = HostFacts::of(text.as_bytes()).unit;
        assert_eq!((unit.runs(), unit.ready(), unit.crashed(), unit.stopped()), expected, "{active} ({sub})");
        assert!(unit.needs_reload);
    }
}

proptest::proptest! {
    /// A host is not trusted: no answer makes the parser panic.
    #[test]
    fn random_answers_do_not_panic(answer in proptest::collection::vec(proptest::prelude::any::<u8>(), 0..400)) {
        let _ = HostFacts::of(&answer);
    }

    #[test]
    fn damaged_answers_do_not_panic(at in 0usize..9000, bytes in proptest::collection::vec(proptest::prelude::any::<u8>(), 1..40)) {
        let mut answer = RUNNING.as_bytes().to_vec();
        let at = at % answer.len();
        answer.splice(at..(at + bytes.len()).min(RUNNING.len()), bytes);
        let _ = HostFacts::of(&answer);
    }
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
