//! The known messages, for decisions. The table has their texts and their meanings.

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Message {
    PortTaken,
    ForeignAddress,
    UnknownName,
    OtherPeerUrl,
    InvalidPeerUrl,
    Downgrade,
    Downgraded,
    OlderVersion,
    OldWal,
    V2Data,
    PromotedLearners,
    NotAPair,
    CertificateCut,
    NoClientUsage,
    WrongDnsName,
    WrongName,
    Expired,
    ToldExpired,
    Revoked,
    OtherCa,
    ToldOtherCa,
    Gateway,
    ToldBad,
    ServedExpired,
    ServedOtherCa,
    ServedWrongName,
    Bootstrapped,
    DataLost,
    NotMounted,
    Replaced,
    OtherCluster,
    Removed,
    OtherCount,
    NoAnswerOfOthers,
    NoQuorum,
    PeerSilent,
    PeerRefuses,
    DiskFull,
    Quota,
    Slow,
    BrokenWal,
    BrokenDb,
    DbMissing,
    RemovedLogger,
    InvalidValue,
    BadOptions,
    UnknownFlag,
    WrongArchitecture,
    NoBinary,
    ClosedBinary,
    NoUser,
    NoEnvironment,
    BadUnit,
    StartTimeout,
    NoPermission,
    FileMissing,
}

impl Message {
    /// Whether etcd has logged that a member's certificate is wrong.
    #[must_use]
    pub fn is_of_certificate(self) -> bool {
        matches!(
            self,
            Self::CertificateCut
                | Self::Expired
                | Self::Gateway
                | Self::NoClientUsage
                | Self::NotAPair
                | Self::OtherCa
                | Self::ToldBad
                | Self::ToldExpired
                | Self::ToldOtherCa
                | Self::WrongDnsName
                | Self::WrongName
        )
    }
}
