use super::parse::network::{former_route, route, routed};
use super::*;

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
fn invalid_lines_are_left_out() {
    let facts =
        HostFacts::of(b"\xff\xfe\nstat |||\nspace x\nclock soon\nwal !!!\nunit\nrelease a\nlisten zz\nsha256 a\n");
    assert_eq!(facts.files.len() + facts.mounts.space.len() + facts.releases.len() + facts.network.listening.len(), 0);
}

/// What the script printed on real hosts (Debian 12, systemd 252).
const FRESH: &str = include_str!("recorded/fresh.txt");
const FRESH_AS_A_USER: &str = include_str!("recorded/fresh-as-a-user.txt");
const RUNNING: &str = include_str!("recorded/running.txt");
const CRASHED: &str = include_str!("recorded/crashed.txt");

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
        (
            "failed",
            "failed",
            "timeout\nunit ExecMainStartTimestampMonotonic=4\nunit ActiveEnterTimestampMonotonic=5",
            0,
            (false, false, false, true),
        ),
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
