//! What the planner can ask a run to find out.

use super::Origin;
use backup::Wanted;
use model::cluster::Needs;
use model::cluster::own_writes::Suspect;
use model::host::OtherHost;
use model::inventory::Host;

/// The question behind each field of [`Evidence`](super::Evidence).
#[derive(Debug, Clone, PartialEq)]
pub enum Need {
    Observation(Needs),
    Hosts(Vec<Host>),
    Answers(Vec<OtherHost>),
    Logs,
    Revision,
    Snapshot(Origin),
    Proof,
    /// After a bump to this revision, if there is one.
    Hash(Option<i64>),
    Quorum,
    Auth,
    /// Which data that restores have put aside is in no snapshot.
    UnsavedOldData,
    Users,
    /// The users that the history records as deleted.
    RemovedUsers,
    /// The declared clients whose password on this machine the cluster does not accept.
    RefusedPasswords,
    /// Whether this machine can sign with the CA key.
    CaKey,
    PutBack {
        wanted: Box<Wanted>,
        dry: bool,
    },
    /// On these hosts: in their members' data, or in the data that the restore with this folder has put aside.
    V2KeysOn(Vec<Host>, Option<String>),
    Clients,
    /// The client certificates that the PKI folder has or had.
    IssuedCertificates,
    /// Of the inventory's hosts, and of these.
    Connections(Vec<Host>),
    /// Whether there is any backup of the cluster.
    Backup,
    /// A backup with later writes than this host's member has, or than the revision if that is known.
    NewerBackup(Box<Host>, Option<i64>),
    /// Which of these hosts, whose databases are unusable, have a log that continues a backup or an older database.
    BasesForLogs(Vec<Host>),
    /// What the databases of the members that do not serve say about their clusters.
    Databases,
    /// The data on the hosts that no member uses.
    UnusedData,
    OwnWrites(Box<Suspect>),
    FailedDeploys,
    /// Whether the cluster has served, and when the user has destroyed it.
    PastService,
    /// The rules of the hosts' firewalls.
    Firewalls,
    /// The members' names for which a host finds no address.
    UnresolvedNames,
    /// Whether the user agrees to a takeover that the request lacks.
    TakeOver,
}
