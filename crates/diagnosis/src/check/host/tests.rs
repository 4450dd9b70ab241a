use super::*;
use model::host::facts::{Login, Mounts, System};
use model::host::{DataDir, Mount};
use model::inventory::Inventory;
use std::path::Path;

fn host(settings: &str) -> Host {
    let text =
        format!("cluster: prod\netcd: {{ settings: {{ {settings} }} }}\nhosts: [{{ name: a, address: 192.0.2.1 }}]\n");
    Inventory::parse(Path::new("prod.yaml"), &text, None).unwrap().hosts.remove(0)
}

fn facts(host: &Host) -> HostFacts {
    let space = Space { free: 60 << 30, mount: "/".into(), in_memory: false, free_inodes: None };
    HostFacts {
        system: System {
            kernel: "Linux".into(),
            machine: "x86_64".into(),
            clock: Some(1.8e9),
            clock_skew: Some(0.01),
            booted_by_systemd: true,
            systemd: Some(252),
            ..System::default()
        },
        login: Login { uid: Some(0), ..Login::default() },
        mounts: Mounts {
            space: [&host.paths.install, &host.paths.data].map(|path| (path.clone(), space.clone())).into(),
            ..Mounts::default()
        },
        ..HostFacts::default()
    }
}

fn resources(host: &Host) -> Resources {
    let mount = Mount { point: "/".into(), kind: "ext4".into(), options: vec!["rw".into()] };
    Resources {
        volatile_journal: false,
        memory: Some(8 << 30),
        swap: Some(0),
        open_files: Some(OPEN_FILES),
        zone: Some("+0000".into()),
        no_temporary: false,
        inabilities: Default::default(),
        mounts: [&host.paths.install, &host.paths.data].map(|path| (path.clone(), mount.clone())).into(),
    }
}

/// A check without objections and disk measurements.
fn check<'a>(host: &'a Host, facts: &'a HostFacts) -> HostCheck<'a> {
    let resources = Ok(resources(host));
    HostCheck { host, facts, objections: Vec::new(), resources, disk: None, compared: true, valid_from: None }
}

/// The warnings and failures of a fit host after a change.
fn found(settings: &str, change: impl FnOnce(&mut HostFacts, &mut Resources)) -> Vec<(&'static str, Verdict, String)> {
    let host = host(settings);
    let (mut facts, mut resources) = (facts(&host), resources(&host));
    change(&mut facts, &mut resources);
    let check = HostCheck { resources: Ok(resources), valid_from: Some(1.7e9), ..check(&host, &facts) };
    let bad = |finding: CheckResult| {
        (finding.verdict != Verdict::Ok).then_some((finding.subject, finding.verdict, finding.measured))
    };
    check.judge().into_iter().filter_map(bad).collect()
}

#[test]
fn a_fit_host() {
    assert_eq!(found("", |_, _| {}), []);
    let host = host("");
    let facts = facts(&host);
    let check = HostCheck { disk: Some(Ok(vec![0.001; 100])), ..check(&host, &facts) };
    let lines: Vec<_> = check.judge().into_iter().map(|one| (one.subject, one.measured)).collect();
    let lines: Vec<_> = lines.iter().map(|(subject, measured)| (*subject, measured.as_str())).collect();
    assert_eq!(
        lines,
        [
            ("system", "Linux x86_64"),
            ("systemd", "252"),
            ("privilege", "root"),
            ("commands", "all found"),
            ("machine", "unique"),
            ("foreign files", "none"),
            ("ports", "2380 and 2379 are free"),
            ("data", "empty"),
            ("clock", "0.01 s ahead"),
            ("time zone", "+0000"),
            ("memory", "8.00 GiB"),
            ("swap", "off"),
            ("quota", "2.00 GiB"),
            ("release space", "60.00 GiB free on /"),
            ("data space", "60.00 GiB free on /"),
            ("writing", "all paths and /tmp"),
            ("install dir", "ext4 on /"),
            ("data dir", "ext4 on /"),
            ("open files", "65536"),
            ("disk", "p50 1.0 ms, p99 1.0 ms of 100 writes"),
        ]
    );
}

#[test]
fn thresholds() {
    use Verdict::{Failed, Warning};
    type Case = (&'static str, fn(&mut HostFacts, &mut Resources), Option<(&'static str, Verdict, &'static str)>);
    let cases: [Case; 24] = [
        ("", |_, r| r.memory = Some(3_000_000_000), None),
        (
            "",
            |_, r| r.memory = Some(2_000_000_000),
            Some(("memory", Warning, "1.86 GiB, less than quota-backend-bytes")),
        ),
        ("", |_, r| r.memory = Some(1_799_999_999), Some(("memory", Warning, "1.68 GiB"))),
        ("quota-backend-bytes: 1GiB", |_, r| r.memory = Some(1_800_000_000), None),
        ("quota-backend-bytes: 8GiB", |_, r| r.memory = Some(16 << 30), None),
        ("quota-backend-bytes: 8GiB", |_, r| r.memory = Some(8 << 30), None),
        ("quota-backend-bytes: 8589934593", |_, r| r.memory = Some(16 << 30), Some(("quota", Warning, "8.00 GiB"))),
        ("", |_, r| r.swap = Some(1 << 30), Some(("swap", Warning, "on, 1.00 GiB"))),
        ("", |_, r| r.open_files = Some(OPEN_FILES - 1), Some(("open files", Warning, "65535"))),
        ("", |_, r| r.open_files = Some(151), Some(("open files", Warning, "151"))),
        ("", |_, r| r.open_files = Some(150), Some(("open files", Failed, "150"))),
        ("", |_, r| r.open_files = Some(u64::MAX), None),
        ("", |_, r| r.no_temporary = true, Some(("writing", Failed, "cannot create a temporary file (`mktemp`)"))),
        ("", |_, r| r.zone = Some("+0530".into()), None),
        (
            "",
            |s, _| s.system.clock_skew = Some(7200.4),
            Some(("time zone", Warning, "+0000, and its clock is 2 h ahead: is local time set as UTC?")),
        ),
        (
            "",
            |s, _| s.system.clock_skew = Some(-3541.0),
            Some(("time zone", Warning, "+0000, and its clock is 1 h behind: is local time set as UTC?")),
        ),
        ("", |s, _| s.system.clock_skew = Some(3660.0), None),
        ("", |s, _| s.system.clock_skew = Some(59.0), None),
        ("", |s, _| s.system.clock = Some(1.7e9), None),
        (
            "",
            |s, _| s.system.clock = Some(1.7e9 - 90.0),
            Some(("certificates", Failed, "not valid there for another 90 s")),
        ),
        (
            "quota-backend-bytes: 4GiB",
            |s, _| s.mounts.space.get_mut("/var/lib/etcd").unwrap().free = (4 << 30) - 1,
            Some(("data space", Warning, "4.00 GiB free on /")),
        ),
        ("quota-backend-bytes: 4GiB", |s, _| s.mounts.space.get_mut("/var/lib/etcd").unwrap().free = 4 << 30, None),
        (
            "",
            |s, _| {
                s.mounts.space.get_mut("/var/lib/etcd").unwrap().free = 1 << 30;
                s.data = Some(DataDir::default());
            },
            None,
        ),
        (
            "",
            |_, r| r.mounts.get_mut("/opt/etcd").unwrap().options.push("noexec".into()),
            Some(("install dir", Failed, "ext4 on /: noexec: etcd could not be run from there")),
        ),
    ];
    for (number, (settings, change, want)) in cases.into_iter().enumerate() {
        let want: Vec<_> =
            want.into_iter().map(|(subject, verdict, text)| (subject, verdict, text.to_owned())).collect();
        assert_eq!(found(settings, change), want, "case {number}");
    }
}

#[test]
fn objections_of_a_deploy_replace_findings() {
    let host = host("");
    let facts = facts(&host);
    let objection = |subject, weight, message: &str, hint: Option<&str>| Objection {
        subject,
        weight,
        message: message.into(),
        hint: hint.map(str::to_owned),
    };
    let subjects = [
        (Subject::System, "system"),
        (Subject::Architecture, "system"),
        (Subject::Systemd, "systemd"),
        (Subject::Privilege, "privilege"),
        (Subject::Commands, "commands"),
        (Subject::Writing, "writing"),
        (Subject::ReleaseSpace, "release space"),
        (Subject::DataSpace, "data space"),
        (Subject::Clock, "clock"),
        (Subject::Machine, "machine"),
        (Subject::Data, "data"),
        (Subject::Version, "version"),
        (Subject::Foreign, "foreign files"),
        (Subject::ClientPort, "ports"),
        (Subject::PeerPort, "ports"),
        (Subject::LastChange, "last change"),
        (Subject::Dependents, "dependent units"),
        (Subject::Files, "files of settings"),
        (Subject::DropIns, "drop-ins"),
    ];
    for (subject, name) in subjects {
        for (weight, verdict) in [(Weight::Warning, Verdict::Warning), (Weight::Failed, Verdict::Failed)] {
            let objections = vec![objection(subject, weight, "it is so", Some("do this"))];
            let check = HostCheck { objections, ..check(&host, &facts) };
            let bad: Vec<_> = check.judge().into_iter().filter(|finding| finding.verdict != Verdict::Ok).collect();
            assert_eq!(bad.len(), 1, "{name}: {bad:?}");
            assert_eq!((bad[0].subject, bad[0].verdict, bad[0].measured.as_str()), (name, verdict, "it is so"));
            assert_eq!(bad[0].hint.as_deref(), Some("do this"), "{name}");
        }
    }
    // All failures of a subject are reported, and its warnings are not.
    let objections = vec![
        objection(Subject::ClientPort, Weight::Failed, "2379 is taken", None),
        objection(Subject::PeerPort, Weight::Failed, "2380 is taken", Some("move it")),
        objection(Subject::Clock, Weight::Failed, "too far off", None),
        objection(Subject::Clock, Weight::Warning, "off", None),
    ];
    let check = HostCheck { objections, resources: Err("why".into()), ..check(&host, &facts) };
    let bad = check.judge().into_iter().filter(|finding| finding.verdict != Verdict::Ok);
    let bad: Vec<_> = bad.map(|one| (one.subject, one.measured, one.hint)).collect();
    assert_eq!(
        bad,
        [
            ("ports", "2379 is taken; 2380 is taken".to_owned(), Some("move it".to_owned())),
            ("clock", "too far off".to_owned(), None),
            ("resources", "not measured: why".to_owned(), None),
        ]
    );
}

#[test]
fn only_the_system_is_judged_without_linux() {
    let host = host("");
    let facts = HostFacts {
        system: System { kernel: "FreeBSD".into(), machine: "amd64".into(), ..System::default() },
        ..HostFacts::default()
    };
    assert_eq!(check(&host, &facts).judge().len(), 1);
}

#[test]
fn data_belongs_to_the_cluster_only_if_all_hosts_were_compared() {
    let host = host("");
    let mut facts = facts(&host);
    facts.data = Some(DataDir::default());
    for (compared, want) in [(true, "belongs to this cluster"), (false, "not compared with the data of all hosts")] {
        let check = HostCheck { compared, ..check(&host, &facts) };
        let data = check.judge().into_iter().find(|finding| finding.subject == "data");
        assert_eq!(data.unwrap().measured, want);
    }
}
