//! What the user wants.

use crate::playbook::Playbook;
use backup::Wanted;
use model::cluster::Scope;
use model::desired::upgrade::Choice;
use model::inventory::{Host, Inventory};
use std::collections::BTreeSet;
use std::str::FromStr;
use std::sync::Arc;

/// The inventory, and what only the user decides.
#[derive(Debug, Clone)]
pub struct Request {
    pub inventory: Arc<Inventory>,
    /// The hosts that may be changed; empty means all.
    pub limit: Vec<String>,
    pub intent: Intent,
    pub take_over: TakeOver,
    /// Whether the run may take away the last endpoint, or the only way to log in, of a known client.
    pub cuts_off_clients: bool,
    /// Whether `auth.enabled: false` may turn etcd's authentication off.
    pub may_disable_auth: bool,
    /// Whether a deploy may create an empty cluster although that cluster has had other members, or has backups.
    pub new_cluster: bool,
    /// Whether a member may leave although it may have writes that the others lack.
    pub discards_writes: bool,
    /// Whether restored members get the inventory's version and settings, and not those that the cluster runs.
    pub as_inventory: bool,
    /// Whether a restore leaves the backup's users, rights and passwords as they are.
    pub keeps_backup_users: bool,
    /// Whether a restore may leave keys of etcd's v2 store behind.
    pub discards_v2_keys: bool,
    /// Whether to plan only.
    pub dry_run: bool,
    /// Random for each run. A restored cluster's ID follows from it.
    pub nonce: u64,
}

impl Request {
    /// Returns the addresses of the hosts that the run may have to change. It can do without all others.
    #[must_use]
    pub fn list_needed_addresses(&self) -> BTreeSet<String> {
        let (leaving_host, new_address) = match &self.intent {
            Intent::Repair | Intent::PutBack(_) => return BTreeSet::new(),
            Intent::Remove { host, .. } => (Some(&host.name), None),
            Intent::Replace { host, with: Some(new_host) } => (Some(host), new_host.address.clone()),
            _ => (None, None),
        };
        let mut addresses = BTreeSet::from_iter(new_address);
        for host in &self.inventory.hosts {
            let is_within_limit = self.limit.is_empty() || self.limit.contains(&host.name);
            if is_within_limit && leaving_host != Some(&host.name) {
                addresses.insert(host.address.clone());
            }
        }
        addresses
    }

    /// Returns the scope in which a run looks at the hosts of `inventory` between its passes.
    pub(crate) fn scope_between_passes(&self, inventory: &Arc<Inventory>) -> Scope {
        Scope { downgrade: self.intent.allows_downgrade(), ..Scope::of(inventory) }
    }
}

#[derive(Debug, Clone)]
pub enum Intent {
    /// Run a playbook once, whatever version the members run.
    Playbook(Playbook),
    /// Reach the inventory. With `prune`, members that it lacks leave.
    Deploy {
        playbook: Playbook,
        upgrade: Choice,
        prune: bool,
    },
    /// Return to the specs from before the last deploy.
    Rollback {
        /// Whether to undo the last deploy that has changed a member, even if a later one has failed before that.
        last_applied: bool,
    },
    /// Free space in the database, and apply nothing else of the inventory.
    Maintain,
    /// Write keys of a backup, and apply nothing of the inventory.
    PutBack(Wanted),
    /// Stop all members, or those of the limit.
    Stop,
    Destroy {
        data: bool,
    },
    /// With `forget`, only stop looking for a host that a restore left out.
    Remove {
        host: NamedHost,
        forget: bool,
    },
    /// Give a host a new member, or move its member to another host.
    Replace {
        host: String,
        with: Option<NamedHost>,
    },
    /// Apply every fix that cannot lose data, until the cluster is healthy.
    Repair,
    /// Change which certificates the members have or accept, and apply nothing else of the inventory.
    Certificates {
        action: CertificateAction,
        /// Whether all members may restart at once if they cannot do so one after the other.
        allow_outage: bool,
    },
    /// Replace the data on the inventory's hosts. Those in `without` are gone, and not among them.
    Restore {
        data: Data,
        without: Vec<Host>,
    },
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CertificateAction {
    /// New certificates for the members. With `ca`, the CA is extended first.
    Renew {
        ca: bool,
    },
    Revoke(pki::ClientName),
    /// The members trust the old and a new CA, and the clients' new files are written.
    Rotate,
    /// The same in the place of a rotation that another PKI folder has begun.
    Supersede,
    /// The members change to the new CA, and drop the old one.
    Finish,
    Abort,
}

/// What the user allows for members that others have set up.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum TakeOver {
    #[default]
    No,
    /// One restart of each.
    Rolling,
    /// Also an outage, if their version or their number needs it.
    WithOutage,
}

/// The data that a restore puts in place.
#[derive(Debug, Clone)]
pub enum Data {
    /// A backup or, without a name, that of an interrupted restore.
    Backup { name: Option<String>, again: bool, other_cluster: bool },
    /// That of the best survivor, or of this one.
    Survivor { from: Option<String> },
    /// That from before the last restore.
    Before { allow_outage: bool },
    /// The current data stays, and what earlier restores put aside is deleted.
    Current,
}

impl Intent {
    /// The host that leaves or joins, if the inventory may lack it.
    #[must_use]
    pub fn named_host(&self) -> Option<&str> {
        match self {
            Self::Remove { host, .. } | Self::Replace { with: Some(host), .. } => Some(&host.name),
            _ => None,
        }
    }

    /// Whether the run copies files or data to live hosts while others are probably dead: a move to a new host, or a restore.
    pub(crate) fn stages_beside_dead_hosts(&self) -> bool {
        matches!(
            self,
            Self::Replace { with: Some(_), .. }
                | Self::Restore { data: Data::Backup { .. } | Data::Survivor { .. }, .. }
        )
    }

    /// Whether the run brings back data or service, and so waits for no routine work.
    pub(crate) fn is_rescue(&self) -> bool {
        matches!(self, Self::Restore { .. } | Self::Repair | Self::Replace { .. } | Self::PutBack(_))
    }

    /// Whether members may go down a minor version.
    pub(crate) fn allows_downgrade(&self) -> bool {
        match self {
            Self::Rollback { .. } => true,
            Self::Deploy { upgrade, .. } => upgrade.downgrade,
            _ => false,
        }
    }

    /// Whether the run goes on if `auth.password` cannot be read. The undo of a restore must not depend on a secret store.
    #[must_use]
    pub fn works_without_password(&self) -> bool {
        matches!(self, Self::Restore { data: Data::Before { .. } | Data::Current, .. })
    }

    /// Whether all members are to serve afterwards.
    #[must_use]
    pub fn ends_in_service(&self) -> bool {
        !matches!(self, Self::Stop | Self::Destroy { .. } | Self::PutBack(_))
    }
}

/// A host that the inventory may lack: `node04`, or `node04=10.19.0.58`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NamedHost {
    pub name: String,
    pub address: Option<String>,
}

impl FromStr for NamedHost {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (name, address) = match text.split_once('=') {
            Some((name, address)) => (name, Some(address.to_owned())),
            None => (text, None),
        };
        // The inventory checks the rest.
        let is_word =
            |text: &str| !text.is_empty() && text.chars().all(|c| c.is_ascii_alphanumeric() || "-._:".contains(c));
        if !is_word(name) || !address.as_deref().is_none_or(is_word) {
            return Err("expected a name, or a name and an address: `node04=10.19.0.58`".to_owned());
        }
        Ok(Self { name: name.to_owned(), address })
    }
}
