use super::*;
use crate::desired::config::{CLUSTER, CLUSTER_ID};

fn founding(token: &str) -> Founding {
    let peers = (1..=3).map(|n| (format!("node0{n}"), format!("https://10.19.0.5{}:2380", 4 + n))).collect();
    Founding { token: token.into(), peers }
}

fn fresh() -> Founding {
    founding("fresh")
}

/// A host whose member belongs to the cluster with this token. Its first start is over, or not.
fn member(n: usize, token: &str, had_leader: bool, started: bool) -> Found {
    let own = founding(token);
    let host = format!("node0{n}");
    let wal = WalHead { member: own.member_id(&host).unwrap(), cluster: own.cluster_id(), had_leader };
    Found {
        host,
        data_dir: "/var/lib/etcd".into(),
        client_url: "https://10.19.0.55:2379".into(),
        wal_dir: "/var/lib/etcd/member/wal".into(),
        data: true,
        runs: true,
        crashes: false,
        has_wal: true,
        wal: Some(wal),
        environment: Some(format!("{CLUSTER}=prod\n{CLUSTER_ID}={}\n", own.cluster_id())),
        first_start: !started,
        founding: (!started).then_some(own),
        ..Found::default()
    }
}

fn empty(n: usize) -> Found {
    Found { host: format!("node0{n}"), data_dir: "/var/lib/etcd".into(), ..Found::default() }
}

/// The member with its files, but without data.
fn without_data(found: Found) -> Found {
    Found { data: false, runs: false, has_wal: false, wal: None, ..found }
}

fn new(token: &str) -> Result<Membership, Vec<BootstrapError>> {
    Ok(Membership::Founding(founding(token)))
}

fn standing(token: &str) -> Result<Membership, Vec<BootstrapError>> {
    Ok(Membership::Standing(founding(token).cluster_id()))
}

#[test]
fn a_kept_disk_counts_only_beside_a_host_that_names_its_cluster() {
    let ours = |n| member(n, "t1", true, true);
    let kept = |n, token| Found { environment: None, runs: false, is_kept_disk: true, ..member(n, token, true, true) };
    assert_eq!(membership(&[ours(1), kept(2, "t1"), kept(3, "t1")], fresh()), standing("t1"));
    assert_eq!(membership(&[without_data(ours(1)), kept(2, "t1"), kept(3, "t1")], fresh()), standing("t1"));
    assert!(membership(&[ours(1), kept(2, "t2"), kept(3, "t2")], fresh()).is_err());
    let problems = membership(&[kept(1, "t1"), kept(2, "t1"), empty(3)], fresh()).unwrap_err();
    let problems: Vec<_> = problems.into_iter().map(|error| error.problem).collect();
    assert_eq!(problems, vec![DataProblem::KeptDisk(founding("t1").cluster_id()); 2]);
}

#[test]
fn the_cluster_that_hosts_form_or_belong_to() {
    let starting = |n| Found { wal: None, ..member(n, "t1", false, false) };
    for (what, hosts, want) in [
        ("nothing is there", [empty(1), empty(2), empty(3)], new("fresh")),
        ("one member was started", [member(1, "t1", false, false), empty(2), empty(3)], new("t1")),
        ("one has no WAL yet", [starting(1), empty(2), empty(3)], new("t1")),
        ("another has no WAL yet", [member(1, "t1", false, false), starting(2), empty(3)], new("t1")),
        (
            "all have files, and no member was started",
            [1, 2, 3].map(|n| without_data(member(n, "t1", false, false))),
            new("t1"),
        ),
        ("one has files", [empty(1), without_data(member(2, "t1", false, false)), empty(3)], new("t1")),
        ("all run", [1, 2, 3].map(|n| member(n, "t1", true, true)), standing("t1")),
        (
            "a deploy was killed after the first quorum",
            [member(1, "t1", true, false), member(2, "t1", false, false), without_data(member(3, "t1", false, false))],
            standing("t1"),
        ),
        (
            "a member has not been ready yet",
            [member(1, "t1", true, true), member(2, "t1", true, true), member(3, "t1", true, false)],
            standing("t1"),
        ),
    ] {
        assert_eq!(membership(&hosts, fresh()), want, "{what}");
    }
}

/// The problems of hosts that do not belong together.
fn problems(hosts: &[Found]) -> Vec<BootstrapError> {
    membership(hosts, fresh()).unwrap_err()
}

/// Whether there is only this problem, on this host.
fn is(found: &[BootstrapError], host: &str, problem: fn(&DataProblem) -> bool) -> bool {
    matches!(found, [error] if error.host == host && problem(&error.problem))
}

#[test]
fn a_cluster_whose_data_is_gone_is_not_founded_again() {
    let lost = |n| without_data(member(n, "t1", true, true));
    // The others continue. The task on its host refuses to start it.
    assert_eq!(
        membership(&[member(1, "t1", true, true), member(2, "t1", true, true), lost(3)], fresh()),
        standing("t1")
    );
    // All disks are gone, or not mounted.
    let found = problems(&[lost(1), lost(2), lost(3)]);
    assert!(found.len() == 3 && matches!(found[0].problem, DataProblem::Gone(_)), "{found:?}");
    // One that runs may be about to write its first data.
    let runs = Found { runs: true, ..lost(3) };
    assert_eq!(membership(&[member(1, "t1", true, true), member(2, "t1", true, true), runs], fresh()), standing("t1"));
}

#[test]
fn members_of_a_standing_cluster_suffice_without_the_other_hosts() {
    let one = member(1, "t1", true, true);
    assert_eq!(membership_of_some(&[one.clone(), member(2, "t1", true, false)], fresh()), Some(standing("t1")));
    assert_eq!(membership_of_some(std::slice::from_ref(&one), fresh()), Some(standing("t1")));
    // The first start is not over, or one may have lost its data, or no host was observed.
    assert_eq!(membership_of_some(&[member(1, "t1", true, false)], fresh()), None);
    assert_eq!(membership_of_some(&[one.clone(), empty(2)], fresh()), None);
    assert_eq!(membership_of_some(&[], fresh()), None);
    assert!(membership_of_some(&[one, member(2, "other", true, true)], fresh()).unwrap().is_err());
}

#[test]
fn a_first_start_with_other_members_is_refused() {
    let mut now = fresh();
    now.peers[2].1 = "https://10.19.0.99:2380".into();
    let found = membership(&[member(1, "t1", false, false), empty(2), empty(3)], now.clone()).unwrap_err();
    assert!(is(&found, "node01", |problem| matches!(problem, DataProblem::Abandoned(_))), "{found:?}");
    // Every etcd that was started without options has the same IDs.
    let foreign = |n| Found { environment: None, host: format!("node0{n}"), ..member(1, "other", true, true) };
    let found = problems(&[foreign(1), foreign(2), empty(3)]);
    assert!(found.len() == 2 && found.iter().all(|one| matches!(one.problem, DataProblem::Foreign(_))), "{found:?}");
    // Without data nothing is lost.
    let begun = [without_data(member(1, "t1", false, false)), empty(2), empty(3)];
    assert_eq!(membership(&begun, now.clone()), Ok(Membership::Founding(now)));
}

#[test]
fn a_member_that_never_started_may_move() {
    let moves = |runs, crashes| {
        let mut host = Found { data_dir: "/srv/etcd".into(), ..without_data(member(1, "t1", false, false)) };
        host.environment = host.environment.map(|text| text + "ETCD_DATA_DIR=/var/lib/etcd\n");
        membership(&[Found { runs, crashes, ..host }], founding("t1")).is_ok()
    };
    assert!(moves(false, false) && moves(true, true));
    // It may be about to write its first data.
    assert!(!moves(true, false));
}

#[test]
fn a_member_does_not_move_to_another_data_dir() {
    let elsewhere = |n| {
        let mut host = Found { data_dir: "/srv/etcd".into(), ..without_data(member(n, "t1", true, true)) };
        host.environment = host.environment.map(|text| text + "ETCD_DATA_DIR=/var/lib/etcd\n");
        host
    };
    let found = problems(&[elsewhere(1), elsewhere(2), elsewhere(3)]);
    assert_eq!(found.len(), 3);
    assert!(matches!(found[0].problem, DataProblem::Moved { what: "data dir", .. }), "{found:?}");
    for runs in [true, false] {
        let found =
            problems(&[member(1, "t1", true, true), Found { runs, ..elsewhere(2) }, member(3, "t1", true, true)]);
        assert!(is(&found, "node02", |problem| matches!(problem, DataProblem::Moved { .. })), "{found:?}");
    }
}

/// etcd's own steps to restore a snapshot give the cluster a new ID.
#[test]
fn a_restored_cluster_is_accepted_if_every_host_has_its_data() {
    let restored = |n| Found { environment: member(n, "t2", true, true).environment, ..member(n, "t1", true, true) };
    assert_eq!(membership(&[restored(1), restored(2), restored(3)], fresh()), standing("t1"));
    assert_eq!(membership(&[restored(1), member(2, "t1", true, true), restored(3)], fresh()), standing("t1"));
}

#[test]
fn data_that_does_not_belong_together_is_refused() {
    let (ours, other) = (|n| member(n, "t1", true, true), |n| member(n, "t2", true, true));
    let without_files = |n| Found { environment: None, ..ours(n) };
    let other_files = Found { environment: other(1).environment, ..ours(1) };
    let (t1, t2) = (founding("t1").cluster_id(), founding("t2").cluster_id());
    let other_host = "node01".to_owned();
    for (what, hosts, host, problem) in [
        (
            "another cluster",
            [ours(1), other(2), empty(3)],
            "node02",
            DataProblem::Different { cluster: t2, other_host: other_host.clone(), other: t1 },
        ),
        ("a foreign member", [without_files(1), empty(2), empty(3)], "node01", DataProblem::Foreign(t1)),
        (
            "our member without its etcd.conf",
            [ours(1), without_files(2), ours(3)],
            "node02",
            DataProblem::Unrecorded { cluster: t1, other_host: other_host.clone() },
        ),
        ("files of a later cluster", [other_files, empty(2), empty(3)], "node01", DataProblem::Mismatch(t1)),
        ("no data of etcd", [empty(1), Found { data: true, ..empty(2) }, empty(3)], "node02", DataProblem::NotEtcd),
    ] {
        let found = problems(&hosts);
        assert!(found.iter().any(|error| error.host == host && error.problem == problem), "{what}: {found:?}");
    }
}

#[test]
fn a_copied_data_dir_is_refused_without_a_member_list() {
    let ours = |n| member(n, "t1", true, true);
    let copy = Found { wal: ours(1).wal, ..ours(2) };
    let member = founding("t1").member_id("node01").unwrap();
    let expected = copy.error(DataProblem::SameMember { member, other_host: "node01".to_owned() });
    assert_eq!(misplaced::list_misplaced_data(&[ours(1), copy, ours(3)], None), [expected]);
}

#[test]
fn a_member_that_serves_from_deleted_files_has_formed_its_cluster() {
    let without_log = Found { runs: true, is_ready: true, ..without_data(member(1, "t1", true, true)) };
    assert_eq!(membership(&[without_log], fresh()), standing("t1"));
}

#[test]
fn only_files_of_the_cluster_may_be_deleted() {
    let own = |n| member(n, "t1", true, true);
    let problems =
        |hosts: &[Found], data| of_others(hosts, "prod", data).iter().map(ToString::to_string).collect::<Vec<_>>();
    let none: [&str; 0] = [];
    for data in [false, true] {
        assert_eq!(problems(&[own(1), own(2), own(3)], data), none);
        // Some hosts are done already.
        assert_eq!(problems(&[empty(1), own(2), empty(3)], data), none);
        assert_eq!(problems(&[empty(1), empty(2), empty(3)], data), none);
        let other = Found { environment: own(3).environment.map(|text| text.replace("prod", "other")), ..own(3) };
        assert_eq!(
            problems(&[own(1), own(2), other], data),
            ["host `node03`: its member was set up for cluster `other`, the inventory is of cluster `prod`"]
        );
        // The same name, but another cluster.
        let said = problems(&[own(1), own(2), member(3, "t2", true, true)], data);
        assert!(
            said.len() == 1 && said[0].starts_with("host `node03`: data dir `/var/lib/etcd` belongs to"),
            "{said:?}"
        );
    }
    let hosts = [own(1), Found { environment: None, ..own(2) }, Found { wal: None, ..own(3) }];
    assert_eq!(problems(&hosts, false), none);
    let said = problems(&hosts, true);
    assert!(said.len() == 2 && said[0].ends_with("that etcd-ha did not set up"), "{said:?}");
    assert!(said[1].ends_with("is no etcd data dir"), "{said:?}");
    let swapped = Found { wal: member(1, "t2", true, true).wal, ..own(1) };
    let said = problems(&[swapped], true);
    assert!(said.len() == 1 && said[0].ends_with("its etcd.conf to another"), "{said:?}");
}

#[test]
fn the_database_of_a_failed_join_is_no_foreign_data() {
    let old = |n| member(n, "old", true, true);
    let failed = Found { data: true, without_wal: true, first_start: true, ..without_data(old(3)) };
    assert_eq!(membership(&[old(1), old(2), failed.clone()], fresh()), standing("old"));
    let of_others = Found { environment: None, first_start: false, ..failed };
    assert_eq!(membership(&[old(1), old(2), of_others], fresh()).unwrap_err()[0].problem, DataProblem::NotEtcd);
}
