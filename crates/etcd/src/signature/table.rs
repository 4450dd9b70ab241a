//! The table of known messages. `recorded/` has an example of each, which `tests/lab/record` takes from real members.

use super::message::Message;

/// A failure that is recognized by its message.
#[derive(Debug, PartialEq, Eq)]
pub struct Signature {
    pub message: Message,
    /// The name, which is also that of the recorded example.
    pub name: &'static str,
    /// The messages, one of which has to match. `…` stands for any text.
    pub(super) messages: &'static [&'static str],
    pub specificity: Specificity,
    /// Whether only a new member can take its place: its data is gone, damaged, or not accepted any more.
    pub needs_new_member: bool,
    /// The meaning of the message, a clause.
    pub cause: &'static str,
    /// The cause in the words that follow the name of the affected member.
    pub own_cause: &'static str,
    /// The next step, without a full stop.
    pub next: &'static str,
    /// Whether that step works only for a member whose files are made from the inventory.
    pub next_needs_inventory: bool,
}

/// How much a message tells about the cause of a failure.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Specificity {
    /// The message names an effect, which many causes have.
    Effect,
    /// The message has several possible causes. Another line or another member's journal may name the cause.
    Ambiguous,
    /// The message names the cause.
    Cause,
}

const fn cause(
    message: Message,
    name: &'static str,
    messages: &'static [&'static str],
    cause: &'static str,
    next: &'static str,
) -> Signature {
    Signature {
        message,
        next_needs_inventory: false,
        name,
        messages,
        specificity: Specificity::Cause,
        needs_new_member: false,
        cause,
        own_cause: cause,
        next,
    }
}

impl Signature {
    const fn of_member(self, own_cause: &'static str) -> Self {
        Self { own_cause, ..self }
    }

    fn matches(&self, text: &str) -> bool {
        self.messages.iter().any(|message| message.split('…').all(|part| text.contains(part)))
    }

    const fn ambiguous(self) -> Self {
        Self { specificity: Specificity::Ambiguous, ..self }
    }

    const fn with_inventory(self) -> Self {
        Self { next_needs_inventory: true, ..self }
    }

    const fn of_data(self) -> Self {
        Self { needs_new_member: true, ..self }
    }

    const fn effect(self) -> Self {
        Self { specificity: Specificity::Effect, ..self }
    }
}

/// The first signature that matches a message.
#[must_use]
pub fn known(text: &str) -> Option<&'static Signature> {
    SIGNATURES.iter().find(|signature| signature.matches(text))
}

#[rustfmt::skip]
pub(super) const SIGNATURES: &[Signature] = &[
    // Ports and addresses.
    cause(Message::PortTaken, "port-taken", &["bind: address already in use"],
        "another program listens on that port",
        "`ss -ltnp` on that host names it: stop it, or choose other ports"),
    cause(Message::ForeignAddress, "foreign-address", &["bind: cannot assign requested address"],
        "the host does not have this address",
        "correct `address` or the listen URLs in the inventory; `ip address` on that host lists its addresses").with_inventory(),
    cause(Message::UnknownName, "unknown-name", &["couldn't find local name…in the initial cluster configuration"],
        "`initial-cluster` does not contain the member's name",
        "remove `name` and `initial-cluster` from the settings, if they are there: etcd-ha writes both"),
    cause(Message::OtherPeerUrl, "other-peer-url", &["missing from --initial-advertise-peer-urls"],
        "`initial-cluster` has another peer URL for the member than it advertises",
        "remove `initial-advertise-peer-urls` from the settings, if it is there, and correct `address`"),
    cause(Message::InvalidPeerUrl, "invalid-peer-url", &["failed NewURLs"],
        "the member list contains an invalid peer URL",
        "correct it with `etcdctl member update` on a member that still runs"),

    // Versions.
    cause(Message::Downgrade, "downgrade", &["invalid downgrade", "version \"…\" is not supported"],
        "all members ran a newer minor version, and since then etcd does not start an older one on their data",
        "deploy the newer version again; from 3.6 on, `etcd-ha upgrade VERSION --allow-downgrade` then returns with all data").with_inventory(),
    cause(Message::Downgraded, "downgraded", &["cluster cannot be downgraded"],
        "all members ran a newer minor version, and since then etcd does not start an older one on their data",
        "deploy the newer version again; from 3.6 on, `etcd-ha upgrade VERSION --allow-downgrade` then returns with all data").with_inventory(),
    cause(Message::OlderVersion, "older-version", &["incompatible with current running cluster"],
        "the other members run a newer minor version and reject older ones",
        "deploy the version that the others run").with_inventory(),
    cause(Message::OldWal, "old-wal", &["unmarshal should never fail (proto: cannot parse invalid wire-format data)"],
        "etcd 3.7 cannot read log entries that 3.5 wrote, and the member has no newer raft snapshot",
        "return to the previous version; an upgrade by etcd-ha has every member take a raft snapshot first"),
    cause(Message::V2Data, "v2-data", &["detected disallowed v2 WAL", "detected disallowed custom content in v2store"],
        "its data contains requests of the v2 API, which etcd refuses since 3.6",
        "return to the previous version; an upgrade by etcd-ha has every member take a raft snapshot first"),
    cause(Message::PromotedLearners, "promoted-learners", &["membership: too many learner members in cluster"],
        "its data still lists promoted members as learners, which is a fault of older 3.5 releases",
        "run the newest 3.5 release on every member first, then upgrade"),

    // Certificates of the member.
    cause(Message::NotAPair, "not-a-pair", &["private key does not match public key"],
        "certificate and key do not belong together",
        "run deploy again, which replaces both").with_inventory(),
    cause(Message::CertificateCut, "certificate-cut", &["failed to find any PEM data in certificate input"],
        "a certificate file is empty or truncated",
        "run deploy again, which replaces the certificates").with_inventory(),

    // Certificates of peers. Most details are in the journal of the member that refuses.
    cause(Message::NoClientUsage, "no-client-usage", &["specifies an incompatible key usage"],
        "a member's peer certificate is not valid for clients, and members are each other's clients",
        "have the peer certificates issued for both server and client authentication")
        .of_member("its peer certificate is not valid for clients, and members are each other's clients"),
    cause(Message::WrongDnsName, "wrong-dns-name", &["does not match any of DNSNames"],
        "a member connects from an address that its certificate does not contain",
        "add that address to `extra_names` of the host it belongs to"),
    cause(Message::WrongName, "wrong-name", &["certificate is valid for…, not "],
        "a member is reached at an address, or connects from one, that its certificate does not contain",
        "add that address to `extra_names` of the host it belongs to"),
    cause(Message::Expired, "expired", &["certificate has expired or is not yet valid"],
        "a certificate has expired or is not valid yet, or a clock is wrong",
        "compare the hosts' clocks, then run deploy, which renews expired certificates").with_inventory(),
    cause(Message::ToldExpired, "told-expired", &["tls: expired certificate"],
        "the other side reports that the member's certificate has expired or is not valid yet",
        "compare the hosts' clocks, then run deploy, which renews expired certificates").with_inventory().ambiguous(),
    cause(Message::Revoked, "revoked", &["certificate serial … revoked"],
        "a certificate, or a CA in its chain, has a serial number that the revocation list has",
        "that is normal for a revoked client; if a member presents that number, run repair").with_inventory().ambiguous(),
    cause(Message::OtherCa, "other-ca", &["certificate signed by unknown authority"],
        "a member's certificate is from another CA than the trusted one",
        "all members have to trust the CA before certificates from it are used: deploy from the PKI folder of the others").with_inventory()
        .of_member("its certificate is from another CA than the one that a peer trusts"),
    cause(Message::ToldOtherCa, "told-other-ca", &["unknown certificate authority"],
        "the other side does not trust the CA of the member's certificate",
        "all members have to trust the CA before certificates from it are used: deploy from the PKI folder of the others").with_inventory().ambiguous(),
    cause(Message::Gateway, "gateway", &["error reading server preface…tls: bad certificate"],
        "its server certificate is not valid for clients, and the JSON gateway is a client of its own member",
        "have the server certificates issued for both server and client authentication"),
    cause(Message::ToldBad, "told-bad", &["remote error: tls: bad certificate"],
        "the other side refuses the member's certificate",
        "the journal of the other member names the reason").ambiguous(),

    // Server certificates, as etcd-ha's own client reports them.
    cause(Message::ServedExpired, "served-expired", &["invalid peer certificate: certificate expired"],
        "its server certificate has expired",
        "run deploy, which renews expired certificates").with_inventory(),
    cause(Message::ServedOtherCa, "served-other-ca", &["invalid peer certificate: UnknownIssuer"],
        "its server certificate is from another CA than the one in the PKI folder",
        "run deploy from the PKI folder that the members have their certificates from").with_inventory(),
    cause(Message::ServedWrongName, "served-wrong-name", &["invalid peer certificate: certificate not valid for name"],
        "its server certificate does not contain the address that it is reached at",
        "run deploy, which replaces the certificates").with_inventory(),

    // Identity and data.
    cause(Message::Bootstrapped, "bootstrapped", &["has already been bootstrapped"],
        "its data directory is empty, but the cluster knows the member",
        "stop its unit; then restore its data directory, or remove the member from the cluster and add it again; never start it as new").of_data(),
    cause(Message::DataLost, "data-lost", &["tocommit(…is out of range"],
        "the member has lost data that it had confirmed: its data directory is empty or an old copy",
        "stop its unit; then restore its data directory, or remove the member from the cluster and add it again").of_data(),
    cause(Message::DataLost, "data-lost", &["etcd is not started: there is no write-ahead log in"],
        "the member has no data, so etcd is not started",
        "restore its data directory, or remove the member from the cluster and add it again").of_data(),
    cause(Message::NotMounted, "not-mounted", &["etcd is not started: the disk for…cannot be mounted"],
        "the disk with its data cannot be mounted",
        "check the disk and its line in /etc/fstab; once it is mounted, etcd starts by itself"),
    cause(Message::Replaced, "replaced", &["etcd is not started: a newer cluster has replaced"],
        "a restore or a recovery has replaced the member's cluster while its host was away, so etcd is not started",
        "get the current inventory; `etcd-ha remove` retires the member, and `etcd-ha start --limit` starts it all the same"),
    cause(Message::OtherCluster, "other-cluster", &["cluster ID mismatch"],
        "its data directory belongs to another cluster than its peers",
        "find out which of them has the right data, and delete nothing before that").of_data(),
    cause(Message::Removed, "removed", &["permanently removed from the cluster", "data-dir used by this member must be removed"],
        "the member was removed from the cluster",
        "the host needs a new member").of_data(),
    cause(Message::OtherCount, "other-count", &["member count is unequal"],
        "`initial-cluster` lists other members than the cluster has",
        "make the inventory's hosts match the cluster's members: `etcdctl member list` on a healthy one").with_inventory().of_data(),
    cause(Message::NoAnswerOfOthers, "no-answer-of-others", &["could not retrieve cluster information from the given URLs"],
        "no other member answers it",
        "start the other members first, or open the peer port between the hosts").effect(),
    cause(Message::NoQuorum, "no-quorum", &["failed to publish local member to cluster through raft"],
        "the member finds no quorum",
        "check the other members: more than half of all have to run and reach each other").effect(),

    // Connections between members.
    cause(Message::PeerSilent, "peer-silent", &["dial tcp …i/o timeout"],
        "a member's peer port does not answer",
        "open the peer port between the hosts, and check that they are up").effect()
        .of_member("its peer port does not answer"),
    cause(Message::PeerRefuses, "peer-refuses", &["connect: connection refused"],
        "a member's peer port refuses connections",
        "start that member if it is down; otherwise check its listen URLs and its firewall").effect()
        .of_member("its peer port refuses connections"),

    // The disk.
    cause(Message::DiskFull, "disk-full", &["no space left on device"],
        "the disk is full",
        "free disk space on that host; etcd starts again by itself"),
    cause(Message::Quota, "quota", &["database space exceeded"],
        "the database has reached its quota",
        "compact the history and defragment the members one by one, then disarm the alarm NOSPACE"),
    cause(Message::Slow, "slow", &["leader failed to send out heartbeat on time"],
        "the leader's disk or CPU is too slow",
        "look what else uses that host's disk and CPU; `etcd_disk_wal_fsync_duration_seconds` should stay below 10 ms").ambiguous(),
    cause(Message::BrokenWal, "broken-wal", &["walpb: crc mismatch", "proto: Record: illegal tag", "failed to open WAL…wal: file not found",
        "failed to read WAL…slice bounds out of range"],
        "the write-ahead log is damaged",
        "leave its data directory in place: the member needs the data of the others, or a restore").of_data(),
    cause(Message::BrokenDb, "broken-db", &["failed to open database…invalid database", "panic: freepages: ", "Page expected to be: ", "fatal error: fault"],
        "the database file is damaged",
        "leave its data directory in place: the member needs the data of the others, or a restore").of_data(),
    cause(Message::DbMissing, "db-missing", &["failed to recover v3 backend from snapshot"],
        "the database file is missing, or older than the newest raft snapshot",
        "leave its data directory in place: the member needs the data of the others, or a restore").of_data(),

    // Options.
    cause(Message::RemovedLogger, "removed-logger", &["--logger=capnslog is removed"],
        "this version no longer has this logger",
        "remove `logger` from the settings"),
    cause(Message::InvalidValue, "invalid-value", &["invalid value…for ETCD_", "unrecognized feature gate"],
        "an option has a value that this version does not accept",
        "correct that option in the inventory's settings").with_inventory(),
    cause(Message::UnknownFlag, "unknown-flag", &["flag provided but not defined"],
        "the unit starts etcd with a flag that this version does not know",
        "remove the flag from the unit or its drop-in; options belong in the inventory's settings").with_inventory(),

    // systemd.
    cause(Message::WrongArchitecture, "wrong-architecture", &["Failed at step EXEC…Exec format error"],
        "the binary is for another architecture, or damaged",
        "run deploy again, which checks the release on that host").with_inventory(),
    cause(Message::NoBinary, "no-binary", &["Failed at step EXEC…No such file or directory"],
        "the binary is missing, or the unit hides it",
        "if `unit` has `InaccessiblePaths=` or the like, leave the binary's folder out; otherwise run deploy again, which installs it").with_inventory(),
    cause(Message::ClosedBinary, "closed-binary", &["Failed at step EXEC…Permission denied"],
        "etcd's user has no access to the binary or a folder above it, or its file system is mounted noexec",
        "let that user run the binary, and enter each folder on the way to it; `namei -l` shows those"),
    cause(Message::NoUser, "no-user", &["status=217/USER"],
        "the user of its unit does not exist",
        "run deploy again, which creates it").with_inventory(),
    cause(Message::NoEnvironment, "no-environment", &["Failed to load environment files"],
        "an environment file of its unit is missing or unreadable",
        "run deploy again, which writes it").with_inventory(),
    cause(Message::BadUnit, "bad-unit", &["bad unit file setting"],
        "systemd does not understand the unit, or a drop-in of it",
        "`systemd-analyze verify etcd.service` on that host names the line"),
    cause(Message::StartTimeout, "start-timeout", &["start operation timed out"],
        "systemd stopped it before it found a quorum",
        "check the other members: more than half of all have to run and reach each other").effect(),

    // General messages, which the ones above may contain.
    cause(Message::NoPermission, "no-permission", &[": permission denied"],
        "etcd's user has no access to that file or folder",
        "run deploy again, which sets owners and modes; that user needs access to the folders above, too").with_inventory(),
    cause(Message::FileMissing, "file-missing", &["open …: no such file or directory"],
        "a file that the options name is missing",
        "run deploy again, which writes its own files; the inventory's settings name the others").with_inventory().ambiguous(),
    // etcd also says this of a configuration file that it cannot open.
    cause(Message::BadOptions, "bad-options", &["failed to verify flags"],
        "the options do not fit together, or one of them is not of this version",
        "correct that option in the inventory's settings").with_inventory(),
];
