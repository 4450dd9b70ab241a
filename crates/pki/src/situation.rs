//! What a run knows beside the PKI folder when it chooses the certificates.

use super::key::Pair;
use super::kind::Kind;
use super::peer_name::PeerName;
use super::presented::MemberChains;
use super::revocation::Revocations;
use std::collections::{BTreeMap, BTreeSet};

/// With the default value, only the folder counts.
#[derive(Debug, Clone, Default)]
pub struct Situation {
    /// The revocation lists of hosts and backups.
    pub lists: Vec<Revocations>,
    /// The certificates that the members present. No revocation list gets their serial numbers.
    pub member_chains: Vec<MemberChains>,
    /// What the hosts have, by the names of their members. For any other member, only the folder counts.
    pub holdings: BTreeMap<String, Holding>,
    /// The certificates that the run has issued already. They need not be in the folder.
    pub issued: BTreeMap<Kind, Pair>,
    /// Whether nothing will be changed. The result then names the same changes, whatever the folder has cached.
    pub is_dry_run: bool,
    /// For a plan, which signs nothing: the members' CA file. It takes the place of a CA that this machine lacks.
    pub stand_in_ca: Option<String>,
    pub peer_name: PeerName,
    /// Whether members are to get a revocation list, even if nothing is revoked.
    pub needs_list: bool,
}

/// What a member's host has.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Holding {
    /// The host was not observed, or the run gives it no certificates.
    Unknown,
    Nothing,
    Certificates(HeldCertificates),
}

/// A member's active certificates, as PEM. Their host may lie, so they count only if they verify against this machine's CA.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HeldCertificates {
    pub ca: String,
    pub server: String,
    pub peer: String,
    /// The value of `peer-cert-allowed-cn` in the member's active files.
    pub allowed_peer_names: Option<String>,
    /// The serial numbers of members whose removal has begun, by the host's record.
    pub leaving_serials: BTreeSet<String>,
    /// Whether the host has no member, since it has been removed.
    pub is_retired: bool,
    /// Whether the files and their keys are as etcd-ha has written them.
    pub are_unaltered: bool,
    /// Whether the user's `--limit` lets the run change the host.
    pub may_change: bool,
}
