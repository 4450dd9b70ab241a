mod by_subject;

use super::*;
use crate::cause::Obstacle;
use common::error::Explain as _;
use etcd::identity::{ClusterId, MemberId};
use model::cluster::bootstrap::{BootstrapError, DataProblem};
use model::cluster::gate::{Closed, Consequence, FirstStep, Margin};
use model::cluster::health::HealthIssue;
use model::cluster::problem::Problem;
use model::cluster::replacement::Refused;
use model::cluster::restore::Unfinished;
use model::cluster::space::NoRoom;
use model::cluster::{ExpiredCa, Restriction, health};
use model::host::OtherHost;
use semver::Version;
use std::fmt::Debug;

fn host() -> String {
    "node02".to_owned()
}

fn shown(refusal: impl Into<Refusal>) -> String {
    let refusal: Refusal = refusal.into();
    let checked: String = refusal.commands().map(|command| format!("    checked: {command}\n")).collect();
    format!("{refusal} ({:?})\n    hint: {}\n{checked}", refusal.exit, refusal.hint().unwrap())
}

/// Asserts that each variant of the first enum in `source` has an example.
fn assert_complete(source: &str, examples: impl Iterator<Item = impl Debug>) {
    let first_word = |text: &str| text.chars().take_while(char::is_ascii_alphanumeric).collect::<String>();
    let names: Vec<String> = examples.map(|example| first_word(&format!("{example:?}"))).collect();
    let declaration = source.split("pub enum ").nth(1).unwrap().split("\n}").next().unwrap();
    for variant in declaration.lines().filter_map(|line| line.strip_prefix("    ")).map(first_word) {
        assert!(variant.is_empty() || names.contains(&variant), "{variant}");
    }
}

#[test]
fn obstacles() {
    let of_recovery = [
        RecoveryObstacle::DataDiffers,
        RecoveryObstacle::HasQuorum,
        RecoveryObstacle::OnlyRemovedHosts,
        RecoveryObstacle::NoSurvivor,
        RecoveryObstacle::NoDataOn { host: host() },
        RecoveryObstacle::LogsNotComparable,
        RecoveryObstacle::QuorumCanReturn { intact: 2, voters: 3, best: host(), have_moved: true },
        RecoveryObstacle::QuorumCanReturn { intact: 2, voters: 3, best: host(), have_moved: false },
        RecoveryObstacle::MayHaveOwnWrites { host: host() },
        RecoveryObstacle::WritesSinceCopy { host: host() },
        RecoveryObstacle::QuorumIsBack,
        RecoveryObstacle::NothingToUndo,
        RecoveryObstacle::NothingToContinue,
        RecoveryObstacle::RestoreStranded { restore: "restore 1".into(), members: 3 },
        RecoveryObstacle::NoneServedBefore { restore: "restore 1".into() },
        RecoveryObstacle::TooFewFromBefore { restore: "restore 1".into(), present: 1, voters: 3 },
        RecoveryObstacle::OutsiderWouldServe { outsider: "node04=10.19.0.58".into() },
        RecoveryObstacle::RestoredDataMissing { host: host() },
        RecoveryObstacle::UnlikeBackup { host: host(), keys: 2, hash: 2, backup_keys: 9, backup_hash: 9 },
        RecoveryObstacle::RestoredDataDiffers { problem: Problem::Data("at revision 9".into()) },
    ];
    let examples = [
        Obstacle::DownWithData { host: host(), data_dir: "/var/lib/etcd".into(), other_unit: Some("etcd".into()) },
        Obstacle::NoUnit,
        Obstacle::NothingToStart,
        Obstacle::OnlyLearners { hosts: vec![host()] },
        Obstacle::NoMemberAnswers,
        Obstacle::BootTimeUnknown,
        Obstacle::NoSnapshot { why: "no member answers".into() },
        Obstacle::Unsound { findings: vec!["the members have different data".into()], step: FirstStep::CompareData },
        Obstacle::NoDiskSpace { mount: "/var".into(), free: 2 << 30, needed: 4 << 30, for_restore: true },
        Obstacle::NoDiskSpace { mount: "/var".into(), free: 2 << 30, needed: 4 << 30, for_restore: false },
        Obstacle::StillFull { host: host(), size: 2 << 30, quota: 2 << 30, of_live_keys: true },
        Obstacle::StillFull { host: host(), size: 2 << 30, quota: 2 << 30, of_live_keys: false },
        Obstacle::OldQuota { host: host() },
        Obstacle::NoneRuns { change: "the upgrade".into() },
        Obstacle::StrayVersion { host: host(), kept: Version::new(3, 5, 16), written: Version::new(3, 6, 14) },
        Obstacle::TooOldToRoll {
            old: Version::new(3, 2, 26),
            target: Version::new(3, 6, 14),
            file: "prod.yaml".into(),
        },
        Obstacle::OldMembersNotStopped,
        Obstacle::BelowClusterVersion {
            old: Version::new(3, 2, 26),
            cluster: Version::new(3, 6, 14),
            can_downgrade: true,
        },
        Obstacle::BelowClusterVersion {
            old: Version::new(3, 2, 26),
            cluster: Version::new(3, 6, 14),
            can_downgrade: false,
        },
        Obstacle::VersionsDiffer { newest: Version::new(3, 6, 14), is_ahead: true },
        Obstacle::VersionsDiffer { newest: Version::new(3, 6, 14), is_ahead: false },
    ];
    let of_rotation = [
        RotationObstacle::OldLayout { host: host() },
        RotationObstacle::AddressPending { host: host() },
        RotationObstacle::NoMembers,
        RotationObstacle::NoCertificates,
        RotationObstacle::ExternalCertificates,
        RotationObstacle::HostWouldMissChange { host: host(), can_remove: true },
        RotationObstacle::HostWouldMissChange { host: host(), can_remove: false },
        RotationObstacle::OutsiderWouldMissChange { name: host() },
        RotationObstacle::UndoWouldTrustOld,
        RotationObstacle::Aborting,
        RotationObstacle::ClientFilesMissing,
        RotationObstacle::Switching,
        RotationObstacle::HasNewCertificate { host: host() },
        RotationObstacle::RotationWasAborted { since: String::new() },
        RotationObstacle::RotationWasFinished { host: host(), since: String::new() },
        RotationObstacle::OtherCa { host: host(), since: String::new(), folder: RightFolder::Original },
        RotationObstacle::OtherCa { host: host(), since: String::new(), folder: RightFolder::Rotating },
        RotationObstacle::OtherCa { host: host(), since: String::new(), folder: RightFolder::Newer },
        RotationObstacle::OtherCa { host: host(), since: String::new(), folder: RightFolder::At("pki/prod".into()) },
        RotationObstacle::MissingCa { host: host(), since: String::new(), folder: RightFolder::Original.into() },
        RotationObstacle::TrustChanged,
        RotationObstacle::OtherRotation { since: String::new() },
    ];
    assert_complete(include_str!("../cause/obstacle.rs"), examples.iter());
    assert_complete(include_str!("recovery.rs"), of_recovery.iter());
    assert_complete(include_str!("rotation.rs"), of_rotation.iter());
    insta::assert_snapshot!(
        of_recovery.map(shown).concat() + &examples.map(shown).concat() + &of_rotation.map(shown).concat()
    );
}

#[test]
fn closed_gates() {
    let (margin, full) = (Margin { voters: 3, healthy: 2 }, NoRoom { size: 2 << 30, quota: 2 << 30 });
    let outsider = || Problem::UnknownMember { id: MemberId(4), name: "node04".into(), failure: None };
    let rival = OtherHost::new("node04", "10.19.0.58", 2379).unwrap();
    let examples = [
        (Closed::Problem(Problem::FilesGone(host())), Some(FirstStep::Explain)),
        (Closed::Problem(Problem::Rival(rival.clone(), ClusterId(2))), Some(FirstStep::RemoveRival(rival))),
        (Closed::Denied(health::AccessDenial::Password), Some(FirstStep::LogIn(health::AccessDenial::Password))),
        (Closed::Full(full), Some(FirstStep::RaiseQuota(full))),
        (Closed::OldDataNeeded, None),
        (Closed::Unhealthy(host(), HealthIssue::Learner, margin), None),
        (Closed::WrongData(host(), HealthIssue::Diverged), Some(FirstStep::ReplaceData(host()))),
        (Closed::NotAllServe(host(), HealthIssue::Learner), None),
        (Closed::NoSsh(host(), margin), None),
        (Closed::MayBeDown(host(), Consequence::QuorumLost, margin), None),
        (Closed::NoTls(host(), margin), None),
        (Closed::NoAnswer(host(), margin), None),
        (Closed::AlreadyDown(host(), Consequence::QuorumLost, margin), Some(FirstStep::Start(host()))),
        (Closed::Down(host(), Consequence::NoJoin, margin), Some(FirstStep::RepairOrReplace(host()))),
        (Closed::OutsiderDown(outsider(), margin), Some(FirstStep::Prune)),
        (Closed::OutsiderNeeded(outsider(), Consequence::NeededForQuorum, margin), Some(FirstStep::Prune)),
        (Closed::TwoMembers(Margin { voters: 2, healthy: 2 }), Some(FirstStep::StopBoth)),
        (Closed::LastMember, None),
        (Closed::HostNeeded("WHY".into()), Some(FirstStep::ReachOrReplace(host()))),
        (Closed::StillVoter(host(), margin), None),
        (
            Closed::NoQuorum {
                hosts: vec![host()],
                outsider: Some(outsider()),
                margin: Margin { voters: 3, healthy: 0 },
            },
            None,
        ),
    ];
    assert_complete(
        include_str!("../../../model/src/cluster/gate/closed.rs"),
        examples.iter().map(|(reason, _)| reason),
    );
    insta::assert_snapshot!(examples.map(|(reason, first)| shown(Refusal::of_gate(reason, first))).concat());
}

fn in_data_dir(problem: DataProblem) -> Refusal {
    BootstrapError { host: host(), data_dir: "/data".to_owned(), problem }.into()
}

#[test]
fn data_dirs() {
    let (cluster, other, member) = (ClusterId(1), ClusterId(2), MemberId(3));
    let other_host = || "node01".to_owned();
    let examples = [
        DataProblem::NotEtcd,
        DataProblem::Foreign(cluster),
        DataProblem::KeptDisk(cluster),
        DataProblem::Unrecorded { cluster, other_host: other_host() },
        DataProblem::Different { cluster, other_host: other_host(), other },
        DataProblem::SameMember { member, other_host: other_host() },
        DataProblem::OtherMember { member, owner: Some(other_host()) },
        DataProblem::Abandoned(other_host()),
        DataProblem::Moved { what: "name", was: "a".into(), now: "b".into() },
        DataProblem::Moved { what: "data dir", was: "/old".into(), now: "/data".into() },
        DataProblem::OtherName { was: "a".into(), now: "b".into() },
        DataProblem::Gone(cluster),
        DataProblem::Mismatch(cluster),
        DataProblem::Lost { cluster, quorum: true, damage: None },
        DataProblem::Lost { cluster, quorum: false, damage: None },
        DataProblem::Removed { member, cluster, forced_by: None },
        DataProblem::Removed { member, cluster, forced_by: Some(other_host()) },
        DataProblem::Retired,
        DataProblem::Stray { cluster, live: other },
    ];
    insta::assert_snapshot!(examples.map(in_data_dir).map(shown).concat());
}

#[test]
fn other_errors_of_the_model() {
    let end = time::macros::datetime!(2026-12-17 19:00 UTC);
    let restrictions = [
        Restriction::ReadOnly,
        Restriction::NotTakenOver { hosts: vec![host()], file: "prod.yaml".into() },
        Restriction::Rewritten { hosts: vec![host()], file: "prod.yaml".into() },
    ];
    let replacements = [
        Refused::NoAddress(host()),
        Refused::NoPlace,
        Refused::Stopped(host()),
        Refused::NoHost(host()),
        Refused::NameInUse { name: host(), address: "10.19.0.56".into() },
        Refused::Shrinks { old: host(), name: "node03".into() },
        Refused::NoSpare(host()),
        Refused::SameData(host()),
    ];
    let texts = [
        restrictions.map(shown).concat(),
        replacements.map(shown).concat(),
        [false, true].map(|undoing| shown(Unfinished { what: "restore 1".into(), undoing })).concat(),
        [false, true].map(|is_external| shown(ExpiredCa { host: host(), end, is_external })).concat(),
    ];
    insta::assert_snapshot!(texts.concat());
}

#[test]
fn a_hint_stops_the_unit_before_it_moves_data() {
    let twin = DataProblem::SameMember { member: MemberId(1), other_host: "b".to_owned() };
    for problem in
        [DataProblem::NotEtcd, DataProblem::Foreign(ClusterId(1)), DataProblem::Abandoned(String::new()), twin]
    {
        let hint = in_data_dir(problem).hint().unwrap();
        assert!(hint.split_once(" move ").unwrap().0.contains("stop and disable"), "{hint}");
    }
}

#[test]
fn an_advised_restore_leaves_out_the_same_hosts() {
    let mut refusal = Refusal::from(RecoveryObstacle::NoSurvivor);
    refusal.restore_without(&[host()]);
    assert!(refusal.hint().unwrap().contains("`etcd-ha restore latest --without node02`"));
}

#[test]
fn an_inventory_with_the_hosts_of_another_cluster_is_not_told_to_destroy_it() {
    let hint = shown(super::ChangeObstacle::FixedKey {
        host: host(),
        key: "cluster".into(),
        change: "prod → staging".into(),
        why: "WHY".into(),
        old: "prod".into(),
    });
    assert!(hint.contains("check `hosts`") && !hint.contains("destroy"), "{hint}");
}
