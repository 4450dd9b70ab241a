//! One run of a playbook, on the way to a request.

use crate::engine::UnreachedHost;
use crate::playbook::{Playbook, Recipe};
use crate::tasks::ChangePki;
use diagnosis::refusal::Refusal;
use diagnosis::remedy::Fix;
use model::cluster::offer::ClientEffect;
use model::cluster::restore::Action;
use model::cluster::{Restriction, Scope};
use model::inventory::{Host, Inventory, KeyChange};
use semver::Version;
use std::sync::Arc;

/// A pass that the planner is still filling in. It has a recipe in the place of the plays.
pub(crate) type Draft = Pass<Recipe>;

#[derive(Debug, Clone)]
pub struct Pass<Work = Playbook> {
    pub step: Step,
    pub playbook: Work,
    pub scope: Scope,
    /// The hosts that may be changed; empty means all.
    pub limit: Vec<String>,
    /// The hosts within the limit that could not be observed, and whose data was therefore not checked.
    pub unreached_hosts: Vec<UnreachedHost>,
    /// Whether it takes all members down on purpose, which the gate then allows.
    pub outage: bool,
    /// Limits its changes, if something else manages the members.
    pub restriction: Option<Restriction>,
    /// Whether the passes after it depend on its result, so that they are decided again.
    pub decides_again: bool,
    /// Whether it was planned without a member list that it depends on. The run may then find lost or surplus members.
    pub lacks_member_list: bool,
    /// The host that leaves for good in this pass, if etcd-ha has issued its certificates.
    pub host_to_revoke: Option<Box<Host>>,
    /// If the run succeeds without this pass: the warning after its failure.
    pub consequence_of_failure: Option<String>,
    /// The change of the inventory's file afterwards.
    pub edit: Option<Edit>,
    /// What the user has to agree to, if the plan does not say it.
    pub loss: Option<String>,
    /// Whether it restores a backup onto hosts that have neither data nor a member.
    pub restores_onto_empty_hosts: bool,
    /// One sentence each.
    pub warnings: Vec<String>,
    /// What the user is told at the end of the run, or of its preview.
    pub closing_notes: Vec<String>,
    /// Why the request is not fulfilled even if the pass succeeds. The run, and its preview, end with this refusal.
    pub shortfall: Option<Refusal>,
    /// The keys that get other values, each with its host.
    pub key_changes: Vec<(String, KeyChange)>,
    /// The same for the keys about etcd's users, which a plan shows with the pass that applies them.
    pub user_key_changes: Vec<(String, KeyChange)>,
    /// What this pass and those after it do to clients.
    pub client_effects: Vec<ClientEffect>,
}

/// What a pass achieves.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Step {
    /// Whatever its playbook does.
    Play,
    /// All members run a version on the way to the inventory's.
    Stopover(Version),
    /// All members have our unit, with the version and the protocols that they had.
    TakeOver,
    /// All members have a peer certificate, so that each can call one that serves TLS.
    PeerCertificates,
    /// The certificates of all members have the addresses from which they will call each other.
    PeerAddresses,
    /// The peer certificates of all members have the name that they are going to require of each other.
    PeerNames,
    /// No member requires a name of its peers, so that they can get certificates with other names.
    AnyPeerName,
    /// All members have the options that etcd-ha sets by itself.
    Safeguards,
    /// All members of a cluster that is too old for a takeover are stopped.
    StopOld,
    /// The hosts are as the inventory says.
    Deploy,
    /// This host is checked, and has the files for a member.
    Prepare(String),
    /// This host has a new member.
    Join(String),
    /// This host's member has left the cluster.
    Leave(String),
    /// This remedy was tried for these hosts. If it has failed, another one may still help.
    Repair(Fix, Vec<String>),
    /// The PKI folder has this change.
    ChangePki(ChangePki),
    /// All members have what the PKI folder has for them.
    Certificates,
    /// etcd's users and their rights are as the inventory says.
    Users,
    /// The restore with this number and this snapshot is done, undone or cancelled.
    Restore { action: Action, number: u64, sha256: String },
}

/// A change of the inventory's text.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Edit {
    pub old: String,
    pub new: String,
    /// What the user has to do if the file cannot be written.
    pub by_hand: String,
    /// What the user is told afterwards.
    pub notes: Vec<String>,
}

impl Step {
    /// Whether a preview can tell the cluster afterwards. It makes no keys and copies no data. Nor can it know what a member will
    /// answer that a repair brings back, or whether etcd raises an alarm again.
    pub(crate) fn can_be_foreseen(&self) -> bool {
        match self {
            Self::Repair(fix, _) => matches!(fix, Fix::CancelJoin | Fix::Remove | Fix::Rebuild | Fix::FreeSpace),
            Self::ChangePki(ChangePki::RevokeMembers(_)) => true,
            Self::ChangePki(_) | Self::StopOld | Self::Restore { .. } => false,
            _ => true,
        }
    }

    /// Whether it gives the members the inventory's specs, or specs on the way there.
    pub(crate) fn applies_specs(&self) -> bool {
        matches!(self, Self::Stopover(_) | Self::TakeOver | Self::PeerCertificates | Self::Deploy)
    }

    /// Whether it is a remedy that changes something.
    pub(crate) fn repairs(&self) -> bool {
        matches!(self, Self::Repair(fix, _) if *fix != Fix::Wait)
    }
}

impl Draft {
    /// A pass on all hosts, behind the gate.
    pub(crate) fn new(step: Step, playbook: impl Into<Recipe>, inventory: &Arc<Inventory>) -> Self {
        let (limit, warnings, scope) = (Vec::new(), Vec::new(), Scope::of(inventory));
        Self {
            step,
            playbook: playbook.into(),
            scope,
            limit,
            unreached_hosts: Vec::new(),
            outage: false,
            restriction: None,
            decides_again: false,
            lacks_member_list: false,
            host_to_revoke: None,
            consequence_of_failure: None,
            edit: None,
            loss: None,
            restores_onto_empty_hosts: false,
            warnings,
            closing_notes: Vec::new(),
            shortfall: None,
            key_changes: Vec::new(),
            user_key_changes: Vec::new(),
            client_effects: Vec::new(),
        }
    }

    /// Changes the entries of the pass's hosts. The inventory is copied only if an entry changes, since another one costs an observation.
    pub(super) fn edit_hosts(&mut self, edit: impl FnMut(&mut Host)) {
        let mut hosts = self.scope.inventory.hosts.clone();
        hosts.iter_mut().for_each(edit);
        if hosts != self.scope.inventory.hosts {
            Arc::make_mut(&mut self.scope.inventory).hosts = hosts;
        }
    }

    /// Lets the pass change only this host.
    pub(crate) fn limit_to_host(self, host: &str) -> Self {
        Self { limit: vec![host.to_owned()], ..self }
    }

    /// Lets the pass change only these hosts. An empty limit means all hosts; the pass is then an outage if its playbook stops
    /// all members at once.
    pub(crate) fn with_host_limit(self, limit: &[String]) -> Self {
        let hosts: Vec<&str> = self.scope.inventory.hosts.iter().map(|host| host.name.as_str()).collect();
        Self { outage: limit.is_empty() && self.playbook.build().stops_all(&hosts), limit: limit.to_vec(), ..self }
    }

    /// Whether the pass activates the files of its inventory on the members, other than as part of a restore.
    pub(crate) fn applies_inventory(&self) -> bool {
        self.scope.restore.is_none() && self.playbook.build().activates_files()
    }

    /// Whether the pass gives hosts their configuration and certificates.
    pub(crate) fn stages_config(&self) -> bool {
        self.playbook.build().stages_config()
    }

    pub(super) fn build(self) -> Pass {
        Pass {
            step: self.step,
            playbook: self.playbook.build(),
            scope: self.scope,
            limit: self.limit,
            unreached_hosts: self.unreached_hosts,
            outage: self.outage,
            restriction: self.restriction,
            decides_again: self.decides_again,
            lacks_member_list: self.lacks_member_list,
            host_to_revoke: self.host_to_revoke,
            consequence_of_failure: self.consequence_of_failure,
            edit: self.edit,
            loss: self.loss,
            restores_onto_empty_hosts: self.restores_onto_empty_hosts,
            warnings: self.warnings,
            closing_notes: self.closing_notes,
            shortfall: self.shortfall,
            key_changes: self.key_changes,
            user_key_changes: self.user_key_changes,
            client_effects: self.client_effects,
        }
    }
}

impl Pass {
    /// Whether the pass applies the inventory to the members' files or to etcd's users, other than as part of a restore.
    pub(crate) fn is_part_of_deploy(&self) -> bool {
        self.step == Step::Users || (self.scope.restore.is_none() && self.playbook.activates_files())
    }
}

impl<Work> Pass<Work> {
    /// The entry that the pass gives a host of the request, unless its limit leaves that host out.
    pub(crate) fn find_planned_host(&self, host: &Host) -> Option<&Host> {
        let entry = self.scope.inventory.hosts.iter().find(|entry| entry.is_at_place_of(host))?;
        (self.limit.is_empty() || self.limit.contains(&entry.name)).then_some(entry)
    }

    /// The hosts that the pass may change. An empty limit means all hosts of its inventory.
    pub(super) fn hosts_within_limit(&self) -> impl Iterator<Item = &Host> {
        self.scope.inventory.hosts.iter().filter(|host| self.limit.is_empty() || self.limit.contains(&host.name))
    }

    /// Whether it restores the cluster on other hosts than before.
    #[must_use]
    pub fn leaves_hosts_out(&self) -> bool {
        self.scope.restore.as_ref().is_some_and(|restore| !restore.left_out.is_empty())
    }

    /// The version, if the pass deploys one.
    pub(crate) fn version(&self) -> Option<&Version> {
        self.step.applies_specs().then_some(&self.scope.inventory.version)
    }
}
