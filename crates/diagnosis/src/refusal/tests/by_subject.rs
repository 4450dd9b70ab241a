//! The words of each obstacle. Capitals stand for a fact that the caller words.

use super::*;

#[test]
fn adoption() {
    let examples = [
        AdoptionObstacle::NoVersion,
        AdoptionObstacle::NoCaCertificate,
        AdoptionObstacle::TlsDiffers { one: "node01".into(), other: "node02".into() },
        AdoptionObstacle::ExpiredCaKey { end: time::OffsetDateTime::UNIX_EPOCH },
        AdoptionObstacle::NoCaKey { paths: vec!["PATHS".into()] },
        AdoptionObstacle::OnlyReadable { name: "node02".into(), why: "WHY".into() },
        AdoptionObstacle::EntryNotEditable { name: "node02".into(), lines: "LINES".into() },
        AdoptionObstacle::OtherMemberAnswers { name: "node02".into() },
        AdoptionObstacle::OnlyLocalAddresses { name: "node02".into() },
        AdoptionObstacle::OwnedByDistribution { ssh: "10.19.0.56".into(), name: "node02".into(), tool: "TOOL".into() },
        AdoptionObstacle::ManagedAlready { ssh: "10.19.0.56".into() },
        AdoptionObstacle::DataInContainer { ssh: "10.19.0.56".into() },
        AdoptionObstacle::OldMemberOutOfReach { name: "node02".into() },
        AdoptionObstacle::V2KeysWouldStay { keys: "KEYS".into() },
        AdoptionObstacle::OfKubeadm(crate::kubeadm::KubeadmsWork::Version),
        AdoptionObstacle::PodsOfOtherCluster { adopt_command: "etcd-ha adopt 10.0.0.1 --cluster prod".into() },
        AdoptionObstacle::OtherClusterAdopted { other: ClusterId(1), adopted: ClusterId(1) },
        AdoptionObstacle::ExpiredCertificate { path: "/etc/ssl/etcd.pem".into(), host: "node02".into() },
        AdoptionObstacle::SharedLogFolder { host: "node02".into(), other_file: "OTHER_FILE".into() },
        AdoptionObstacle::TwoMembers,
        AdoptionObstacle::OldSystemd { host: "HOST".into(), version: 219 },
        AdoptionObstacle::NotRead { host: "node02".into(), adopt_command: "ADOPT_COMMAND".into() },
        AdoptionObstacle::SharedDropIn { path: "/etc/ssl/etcd.pem".into(), name: "node02".into(), own: "OWN".into() },
        AdoptionObstacle::UnsafeStart { hazard: model::cluster::start_hazard::StartHazard::NoData },
    ];
    assert_complete(include_str!("../adoption.rs"), examples.iter());
    insta::assert_snapshot!(examples.map(shown).concat());
}

#[test]
fn backups() {
    let examples = [
        BackupObstacle::LatestInDoubt { candidates: "CANDIDATES".into() },
        BackupObstacle::OtherEncryption { why: "WHY".into() },
        BackupObstacle::KeysOfOtherCluster { backup: "prod-1.db.gz".into(), why: "WHY".into() },
        BackupObstacle::NamespaceTerminating { name: "node02".into() },
        BackupObstacle::NamespaceWasTerminating { name: "node02".into() },
        BackupObstacle::DefinitionTerminating { name: "node02".into() },
        BackupObstacle::DefinitionWasTerminating { name: "node02".into() },
        BackupObstacle::NoRoomForKeys { bytes: 5 },
        BackupObstacle::TooOldToRewind { version: "3.4.23".into() },
        BackupObstacle::NoTimeMarks,
        BackupObstacle::BeforeTimeMarks { since: "SINCE".into() },
        BackupObstacle::GapInTimeMarks { since: "SINCE".into(), until: "UNTIL".into() },
        BackupObstacle::MomentOutOfReach { problems: vec!["PROBLEMS".into()] },
        BackupObstacle::NoPast { problems: vec!["PROBLEMS".into()] },
        BackupObstacle::SeveralClusters { clusters: "CLUSTERS".into() },
        BackupObstacle::BadSource { why: "WHY".into() },
        BackupObstacle::NoSource { states: vec!["STATES".into()] },
        BackupObstacle::NoMainCluster,
        BackupObstacle::LacksV2Keys { keys: "KEYS".into() },
        BackupObstacle::Unseen { before: 9, causes: vec!["WHY".into()], is_fixable: true },
        BackupObstacle::Unseen { before: 9, causes: vec!["WHY".into()], is_fixable: false },
    ];
    assert_complete(include_str!("../backups.rs"), examples.iter());
    insta::assert_snapshot!(examples.map(shown).concat());
}

#[test]
fn kept_disks() {
    let examples = [
        KeptDiskObstacle::SeveralClusters,
        KeptDiskObstacle::NotAllHosts,
        KeptDiskObstacle::NoQuorum { disks: 1, voters: 3 },
        KeptDiskObstacle::LaterBackup { copy: "COPY".into(), restore: crate::command::Command::restore_latest() },
        KeptDiskObstacle::UnsupportedVersion(semver::Version::new(3, 3, 0)),
        KeptDiskObstacle::NotProvenOurs {
            host: "node02".into(),
            data_dir: "/var/lib/etcd".into(),
            peer_urls: vec!["http://localhost:2380".into()],
        },
    ];
    assert_complete(include_str!("../kept_disks.rs"), examples.iter());
    insta::assert_snapshot!(examples.map(shown).concat());
}

#[test]
fn restores() {
    let examples = [
        RestoreObstacle::SurvivorUnusable { log_error: "WHY".into(), database_error: "WHY".into() },
        RestoreObstacle::OldDataUnusable { why: "WHY".into() },
        RestoreObstacle::NewerData { name: "node02".into(), series: "SERIES".into(), desired: Version::new(3, 5, 16) },
        RestoreObstacle::MarkedDamaged { backup: "prod-1.db.gz".into(), reason: "REASON".into() },
        RestoreObstacle::NoEarlierLog,
        RestoreObstacle::V2KeysWouldBeLost { host: "node01".into(), keys: "KEYS".into() },
        RestoreObstacle::NoLoginToBackup,
        RestoreObstacle::NoLoginAfterwards,
        RestoreObstacle::WouldUpgradeData { program: "PROGRAM".into(), host: "node02".into(), minor: 5 },
        RestoreObstacle::OwnWritesNotSaved { host: "node02".into(), why: "WHY".into() },
        RestoreObstacle::OwnWritesUnknown { dispute: "DISPUTE".into(), why: "WHY".into() },
        RestoreObstacle::AboveQuota { size: 5 },
        RestoreObstacle::LeftOutAnswers { host: "node02".into(), is_named: true },
        RestoreObstacle::UnseenQuorum { why: "WHY".into() },
        RestoreObstacle::NewerBackup { why: "WHY".into(), name: "node02".into() },
        RestoreObstacle::BackupsNotListed { why: "WHY".into(), name: "node02".into() },
        RestoreObstacle::NotGone { name: "node02".into(), service: "SERVICE".into() },
        RestoreObstacle::SilentHosts { hosts: vec!["HOSTS".into()], problems: vec!["PROBLEMS".into()] },
        RestoreObstacle::LatestChanged { restore: "restore 1".into(), backup: "prod-1.db.gz".into() },
        RestoreObstacle::LatestChangedSinceFailure {
            restore: "restore 1".into(),
            failed_backup: "prod-1.db.gz".into(),
            backup: "prod-2.db.gz".into(),
        },
        RestoreObstacle::NoPassword { why: "WHY".into(), can_undo: false },
        RestoreObstacle::NoPassword { why: "WHY".into(), can_undo: true },
        RestoreObstacle::Complete { restore: "restore 1".into() },
        RestoreObstacle::OtherCluster { backup: "prod-1.db.gz".into(), why: "WHY".into() },
        RestoreObstacle::EarlierCa,
        RestoreObstacle::Overtaken,
        RestoreObstacle::NoEarlierData { host: "node02".into(), joined_later: true },
        RestoreObstacle::BeganWithOtherVersion { version: "3.4.23".into() },
        RestoreObstacle::LeftOutSilent { host: "node02".into() },
        RestoreObstacle::ForgottenAnswers { host: "node02".into() },
        RestoreObstacle::DataOfOtherCluster { there: "THERE".into(), here: "HERE".into() },
        RestoreObstacle::NotOurs { problems: vec!["PROBLEMS".into()] },
    ];
    assert_complete(include_str!("../restores.rs"), examples.iter());
    insta::assert_snapshot!(examples.map(shown).concat());
}

#[test]
fn certificates() {
    let examples = [
        CertificateObstacle::NoIssuerKey { path: "/etc/ssl/etcd.pem".into(), host: "node02".into() },
        CertificateObstacle::FileMissing { path: "/etc/ssl/etcd.pem".into() },
        CertificateObstacle::NoCaKey,
        CertificateObstacle::NotTrusted { ca: "CA".into(), since: "SINCE".into() },
        CertificateObstacle::InventoryNamesOthers,
        CertificateObstacle::ClientsOfOtherFolder { names: vec!["billing".into()], file: "prod.yaml".into() },
        CertificateObstacle::PlanNeedsLogin,
        CertificateObstacle::UnknownKeysOfMember { name: "node02".into() },
        CertificateObstacle::SerialOfMember {
            name: "old".into(),
            presented: pki::PresentedSerial { serial: "1000".into(), address: "10.0.0.1".into(), is_of_ca: true },
            names_own_ca: true,
        },
        CertificateObstacle::OpenPeerPort,
        CertificateObstacle::PeerLacksName { host: "node02".into(), path: "PATH".into(), name: "NAME".into() },
        CertificateObstacle::NeedsOutage { why: "WHY".into() },
        CertificateObstacle::NoClientCertificates { host: "node02".into() },
        CertificateObstacle::FolderCannotIssue {
            host: "node02".into(),
            why: "WHY".into(),
            leaving: "node02".into(),
            in_restore: true,
        },
        CertificateObstacle::FoundFilesMissing { host: "node02".into(), adopt_command: None },
        CertificateObstacle::PeersHaveOwnCa { host: "node02".into() },
        CertificateObstacle::RevokedElsewhere { host: "node02".into(), path: "/etc/ssl/etcd.pem".into() },
        CertificateObstacle::OwnRevocationList { option: "OPTION".into(), host: "node02".into() },
        CertificateObstacle::UntrustedCaFile {
            path: "/etc/ssl/etcd.pem".into(),
            host: "node02".into(),
            since: "SINCE".into(),
            is_folder_old: true,
        },
        CertificateObstacle::OldBackupClient { path: "/etc/ssl/etcd.pem".into() },
        CertificateObstacle::RevocationListInPem,
        CertificateObstacle::ClientRevoked { name: "node02".into(), file: "prod.yaml".into() },
        CertificateObstacle::GatewayRefusesName { name: "node02".into(), common_name: "COMMON_NAME".into() },
        CertificateObstacle::UnrecordedCertificates {
            name: "app".into(),
            gap: model::host::RecordGap::LostHosts,
            is_rotating: false,
            file: "prod.yaml".into(),
        },
        CertificateObstacle::UnrecordedCertificates {
            name: "app".into(),
            gap: model::host::RecordGap::OtherTool,
            is_rotating: true,
            file: "prod.yaml".into(),
        },
    ];
    assert_complete(include_str!("../certificates.rs"), examples.iter());
    insta::assert_snapshot!(examples.map(shown).concat());
}

#[test]
fn connections() {
    let examples = [
        ConnectionObstacle::LosesLogin,
        ConnectionObstacle::NameUnresolved(crate::probes::UnresolvedName {
            on: "HOST".into(),
            member: "MEMBER".into(),
            name: "NAME".into(),
        }),
        ConnectionObstacle::AuthCutsOffClients { lines: "LINES".into() },
        ConnectionObstacle::AuthWouldEnd,
        ConnectionObstacle::AuthLocksOut,
        ConnectionObstacle::UserTakesNoPassword { name: "app".into() },
        ConnectionObstacle::GatewayActsAsUser(model::users::gateway::GatewayCollision {
            user: "etcd".into(),
            hosts: vec!["node01".into(), "node02".into()],
        }),
        ConnectionObstacle::ClientsUnchecked,
        ConnectionObstacle::PasswordOnMixedVersions { members: vec!["node02".into(), "node03".into()] },
        ConnectionObstacle::RightsUnenforced { edit: AuthEdit::AddSection },
        ConnectionObstacle::WholeCaHasAccess { edit: AuthEdit::AddSection },
        ConnectionObstacle::ClientsDropped {
            clients: vec![model::users::DroppedClient { name: "k8s".into(), user: "apiserver".into() }],
            further_edit: Some(AuthEdit::AddKey),
        },
        ConnectionObstacle::CredentialOpensAllKeys {
            name: "prometheus".into(),
            doubt: Some("WHY".into()),
            edit: AuthEdit::AddSectionWithPassword,
            is_for_metrics: true,
        },
        ConnectionObstacle::UsersChangedDuringRun,
        ConnectionObstacle::RestartOutsideLimit { host: "node02".into() },
        ConnectionObstacle::WatchesStayOpen { hosts: vec!["node02".into()], file: "prod.yaml".into() },
        ConnectionObstacle::CutsOffClients { lines: "LINES".into(), has_one_member: false },
        ConnectionObstacle::CutsOffClients { lines: "LINES".into(), has_one_member: true },
        ConnectionObstacle::NoEndpointLeft {
            name: "node02".into(),
            endpoints: vec!["ENDPOINTS".into()],
            remedy: "REMEDY".into(),
            file: "prod.yaml".into(),
        },
        ConnectionObstacle::ConnectedToLeavingMember { addresses: "ADDRESSES".into(), member: "MEMBER".into() },
        ConnectionObstacle::LosesNames { host: "node02".into(), names: vec!["NAMES".into()] },
        ConnectionObstacle::TlsConflict { why: "WHY".into(), kind: ConflictKind::PeerUsage },
        ConnectionObstacle::PeersUseTlsNow,
        ConnectionObstacle::AddressGone { host: "node02".into(), address: "10.19.0.56".into() },
        ConnectionObstacle::CannotRoute { why: "WHY".into() },
        ConnectionObstacle::FormerAddressTaken { own: "OWN".into() },
        ConnectionObstacle::MoveBesideLearner,
        ConnectionObstacle::PeerUrlInUse { url: "https://10.19.0.56:2380".into(), holder: "node02".into() },
        ConnectionObstacle::SourceNotCertified { address: "10.19.0.56".into() },
        ConnectionObstacle::OtherClientProtocol { host: "node02".into(), has_tls: true },
        ConnectionObstacle::OtherPeerProtocol { host: "node02".into() },
        ConnectionObstacle::BothProtocolsUnreliable { version: Version::new(3, 5, 16), fixed: Version::new(3, 5, 16) },
        ConnectionObstacle::TransitionIncomplete { why: "WHY".into() },
        ConnectionObstacle::UserIsRoot { name: "node02".into() },
        ConnectionObstacle::PasswordUnknown { name: "node02".into(), file: "prod.yaml".into() },
    ];
    assert_complete(include_str!("../connections.rs"), examples.iter());
    insta::assert_snapshot!(examples.map(shown).concat());
}

#[test]
fn changes() {
    let examples = [
        ChangeObstacle::FixedKeys {
            host: "node02".into(),
            edits: [("paths.config", Some("OLD")), ("paths.wal", None)]
                .map(|(key, old)| model::inventory::KeyChange {
                    key: key.into(),
                    old: old.map(Into::into),
                    new: Some("NEW".into()),
                })
                .into(),
        },
        ChangeObstacle::FixedKey {
            host: "node02".into(),
            key: "KEY".into(),
            change: "CHANGE".into(),
            why: "WHY".into(),
            old: "OLD".into(),
        },
        ChangeObstacle::VersionTooOld { version: Version::new(3, 5, 16) },
        ChangeObstacle::StopoverLimited {
            version: Version::new(3, 5, 16),
            stopover: Version::new(3, 5, 16),
            hosts: vec!["HOSTS".into()],
        },
        ChangeObstacle::V2Keys { keys: "KEYS".into() },
        ChangeObstacle::SizesUnknown,
        ChangeObstacle::ControllerReboots,
        ChangeObstacle::StopsAllMembers { units: "UNITS".into(), unit: "UNIT".into() },
        ChangeObstacle::TooSmallForDrill { members: 2 },
        ChangeObstacle::UnsafeDefragmentation { version: "3.4.23".into() },
        ChangeObstacle::NoSpaceToDefragment { free: "FREE".into(), needed: "NEEDED".into(), mount: "MOUNT".into() },
        ChangeObstacle::OtherClusterNeedsHost { why: "WHY".into(), host: "node02".into() },
        ChangeObstacle::DefaultEnvironment { variable: "VARIABLE".into() },
        ChangeObstacle::StopsSeveral { hosts: "HOSTS".into() },
        ChangeObstacle::EmptyTwin { signs: "SIGNS".into(), restore_line: None },
        ChangeObstacle::HasServed,
        ChangeObstacle::BackupsUnknown { problem: "PROBLEM".into(), list_line: "LIST".into() },
        ChangeObstacle::NewestLogNotUp { newest: "NEWEST".into(), others: vec!["OTHER".into()] },
        ChangeObstacle::DataFolderOfKubeadm { host: "HOST".into(), folder: "FOLDER".into() },
        ChangeObstacle::WrongClock { difference: "DIFFERENCE".into(), direction: "ahead of" },
        ChangeObstacle::NewCaNotValidYet { start: "START".into() },
    ];
    assert_complete(include_str!("../changes.rs"), examples.iter());
    insta::assert_snapshot!(examples.map(shown).concat());
}

#[test]
fn firewalls() {
    let examples = [
        FirewallObstacle::NoFirewall { host: "node02".into() },
        FirewallObstacle::OffAfterBoot { host: "node02".into(), program: "firewalld" },
        FirewallObstacle::OpenForAll { host: "node02".into(), port: 2379, setting: "SETTING".into() },
    ];
    assert_complete(include_str!("../firewalls.rs"), examples.iter());
    insta::assert_snapshot!(examples.map(shown).concat());
}
