use super::*;
use etcd::signature::known;
use model::cluster::bootstrap::split::Side;
use model::host::OtherHost;

const END: time::OffsetDateTime = time::macros::datetime!(2026-12-17 19:00 UTC);

fn examples() -> Vec<Cause> {
    let names = || vec!["node02".to_owned(), "node03".to_owned()];
    vec![
        Cause::HostSilent,
        Cause::NoSsh,
        Cause::SlowSsh,
        Cause::NoRoot,
        Cause::HostUnreadable,
        Cause::NoHostReached { hosts: 3 },
        Cause::DiskFull,
        Cause::NotMounted,
        Cause::NoSystemd,
        Cause::DataInUse { holder: "`old.service`".into() },
        Cause::PortTaken { port: 2380 },
        Cause::FirewallRuleMissing,
        Cause::FirewallChanged,
        Cause::SmallMtu,
        Cause::BrokenLink,
        Cause::ClientPortClosed { hosts: names() },
        Cause::NotSetUp,
        Cause::UnitMissing,
        Cause::UnitMasked { unit: "etcd.service".into() },
        Cause::UnitInvalid,
        Cause::ProgramReplaced,
        Cause::UnitRewritten,
        Cause::OnlyDataLeft,
        Cause::KeptDisks,
        Cause::OtherData { path: "/var/lib/etcd.bak/member".into() },
        Cause::FilesMissing,
        Cause::ServesWithoutFiles,
        Cause::NoPermission { path: "/var/lib/etcd".into(), has_our_unit: true },
        Cause::NotEnabled,
        Cause::SecondManifest,
        Cause::WouldFoundEmptyCluster,
        Cause::ApiServerParked,
        Cause::AdoptionOutdated,
        Cause::Moved(DataProblem::Moved { what: "name", was: "a".into(), now: "b".into() }),
        Cause::AddressLost { old_address: [10, 19, 0, 57].into() },
        Cause::Stopped,
        Cause::NotManaged,
        Cause::Crashing,
        Cause::Loading,
        Cause::ReceivingSnapshot { bytes: 5 << 20 },
        Cause::Frozen,
        Cause::Process(super::ProcessFault::ReadOnlyDisk),
        Cause::NotReady,
        Cause::NotServing(HealthIssue::NoLeader),
        Cause::OutsideQuorum,
        Cause::NotAsked(CallError::Ssh("the connection ended".into())),
        Cause::Logged(known("status=217/USER").unwrap()),
        Cause::LogLost { path: "/var/lib/etcd".into() },
        Cause::DatabaseLost { path: "/var/lib/etcd".into() },
        Cause::DataTooOld { path: "/var/lib/etcd".into(), signature: known("has already been bootstrapped").unwrap() },
        Cause::LogDamaged { path: "/var/lib/etcd".into() },
        Cause::DatabaseDamaged,
        Cause::DataDeleted,
        Cause::WrongData,
        Cause::BlamedByAlarm,
        Cause::OtherCluster(ClusterId(0xbad)),
        Cause::DataReplaced { expected: ClusterId(0xc1), actual: ClusterId(0xbad) },
        Cause::Misplaced(Misplacement::Swapped { owner: "node02".into() }),
        Cause::UnclearData(DataProblem::NotEtcd),
        Cause::OwnWrites,
        Cause::DifferentData,
        Cause::DifferentClusters,
        Cause::Split(Split {
            sides: vec![
                Side { cluster: ClusterId(0xa), hosts: vec!["a".into()], has_expected_id: true, is_majority: false },
                Side {
                    cluster: ClusterId(0xb),
                    hosts: vec!["b".into(), "c".into()],
                    has_expected_id: false,
                    is_majority: true,
                },
            ],
            is_adopted: true,
        }),
        Cause::NotCompared,
        Cause::Corrupt,
        Cause::NoSpace { is_full: true },
        Cause::NotJoinedYet,
        Cause::Awaited,
        Cause::Learner,
        Cause::Removed { has_data: true },
        Cause::TakenForRemoved,
        Cause::NotListed,
        Cause::Retired { successors: names() },
        Cause::Outsider { serves: true },
        Cause::OutsiderNeverStarted,
        Cause::OldInventory { unlisted: names(), outsiders: vec!["node04".into()] },
        Cause::RegisteredElsewhere(Problem::Moved {
            name: "node03".into(),
            known: vec!["https://a:2380".into()],
            desired: "https://b:2380".into(),
        }),
        Cause::ListedAsOther { other: "node03".into() },
        Cause::Rival(Problem::Rival(OtherHost::new("node03", "10.19.0.57", 2379).unwrap(), ClusterId(0xbad))),
        Cause::Disagreement,
        Cause::NotDeployed,
        Cause::NotFounded,
        Cause::HostsRemoved,
        Cause::Restoring(Unfinished { what: "the restore".into(), undoing: false }),
        Cause::NoQuorum { able: 1, voters: 3 },
        Cause::NoLeader,
        Cause::QuorumUnknown,
        Cause::TooFewServe { serving: 1, voters: 3 },
        Cause::SkippedVersion { hosts: vec!["node01".into()], skipped_minor: 5 },
        Cause::Unexplained { summary: "cluster is degraded".into() },
        Cause::Credentials { refusal: AccessDenial::Password, has_quorum: true },
        Cause::NoCredentials,
        Cause::NoTls,
        Cause::CertificateExpired,
        Cause::NameNotCertified {
            address: "10.19.1.57".into(),
            signature: known("does not match any of DNSNames").unwrap(),
        },
        Cause::AdoptedCertificatesExpired { hosts: names() },
        Cause::ExternalCertificateExpired { path: "/etc/ssl/peer.pem".into() },
        Cause::CaExpired(ExpiredCa { host: "node01".into(), end: END, is_external: false }),
        Cause::HalfRevoked,
        Cause::ConnectionsNotClosed,
        Cause::SafeguardsMissing(MissingSafeguards {
            revocation_list: true,
            peer_name: true,
            ..MissingSafeguards::default()
        }),
        Cause::KeysOfFormerMember { member: "node04".into() },
        Cause::ServesOtherCertificate { ports: "peer port 2380".into() },
        Cause::ServesWrongCertificate { ports: "peer port 2380".into() },
        Cause::AcceptsAnyone { ports: "peer port 2380".into() },
        Cause::CertificateEnds { name: "server".into(), date: END.date(), has_expired: false },
        Cause::ClientCertificate(ExpiringClient { name: "patroni".parse().unwrap(), not_after: END, expired: true }),
        Cause::ClientRefused,
        Cause::ClientsWithoutUser(vec!["app".into()]),
        Cause::NameUnresolved { name: "db3.lab.test".into(), hosts: vec!["node01".into(), "node02".into()] },
        Cause::PkiFolder { warning: "`prod.pki` has no usable admin certificate".into() },
        Cause::Rotation(Stage::Clients),
        Cause::BackupsFail,
        Cause::BackupsExist { is_empty: true },
        Cause::BackupsUnknown { error: "the bucket cannot be listed".into() },
        Cause::NoRewind,
        Cause::NoTimeMarks,
        Cause::OtherRun,
        Cause::ClockSkew,
        Cause::LittleSpace,
        Cause::NearQuota(vec![("node01".into(), 95)]),
        Cause::Drift(vec!["the unit file".into()]),
        Cause::UserDrift(vec!["turn authentication on".into()]),
        Cause::OptionsGuessed,
        Cause::NotAdopted { host: "node01".into() },
        Cause::RolledBack,
        Cause::MixedVersions,
        Cause::NewerVersion,
        Cause::LeftOut { host: "node03".into() },
        Cause::Unretired { host: "node03".into() },
        Cause::StartBlocked,
        Cause::StaleEndpoints { client: "patroni".into(), stale: vec!["https://10.19.0.59:2379".into()], all: 3 },
        Cause::Incident { kind: "past-outage", headline: "etcd or the host was down".into() },
        Cause::Gate(Closed::LastMember.into()),
        Cause::DataDir(
            BootstrapError { host: "node01".into(), data_dir: "/data".into(), problem: DataProblem::NotEtcd }.into(),
        ),
        Cause::Restricted(Restriction::ReadOnly),
        Cause::NotReplaced(Refused::NoPlace),
        Cause::Unfit(Objection::failed(crate::fitness::Subject::Systemd, "systemd does not run")),
        Cause::Unsupported("etcd 3.5.1 is no intermediate version on the way to 3.6".into()),
        Cause::Obstacle(Obstacle::HasQuorum.into()),
        Cause::ChangeObstacle(ChangeObstacle::SizesUnknown.into()),
        Cause::FirewallObstacle(FirewallObstacle::NoFirewall { host: "node02".into() }.into()),
        Cause::ConnectionObstacle(ConnectionObstacle::LosesLogin.into()),
        Cause::CertificateObstacle(CertificateObstacle::NoCaKey.into()),
        Cause::RestoreObstacle(RestoreObstacle::NoEarlierLog.into()),
        Cause::BackupObstacle(BackupObstacle::NoTimeMarks.into()),
        Cause::KeptDiskObstacle(KeptDiskObstacle::SeveralClusters.into()),
        Cause::AdoptionObstacle(AdoptionObstacle::NoVersion.into()),
    ]
}

fn first_word(text: &str) -> String {
    text.chars().take_while(char::is_ascii_alphanumeric).collect()
}

#[test]
fn every_cause_has_its_words_and_its_kind() {
    let declaration =
        include_str!("../cause.rs").split("pub enum Cause {").nth(1).unwrap().split("\n}").next().unwrap();
    let variants = declaration
        .lines()
        .filter_map(|line| line.strip_prefix("    "))
        .map(first_word)
        .filter(|word| !word.is_empty());
    let name = |cause: &Cause| first_word(&format!("{cause:?}"));
    assert_eq!(examples().iter().map(name).collect::<Vec<_>>(), variants.collect::<Vec<_>>());
    let lines: String =
        examples().iter().map(|cause| format!("{} ({}): {cause}\n", name(cause), cause.kind())).collect();
    insta::assert_snapshot!(lines);
}
