//! Loads the certificates of a run from the PKI folder and from what the hosts have shown.

use super::certified_names::{NameClaims, members_to_certify};
use crate::fleet::certificates::local_pki::find_sibling_pki_folders;
use model::desired::safeguards::choose_peer_name;
use model::desired::sha256;
use model::inventory::{Inventory, SafeguardGoal};
use pki::{
    HeldCertificates, Holding, Kind, MemberChains, Pair, Passphrase, PeerName, Pki, PkiError, Revocations, Situation,
};
use std::collections::BTreeMap;
use std::sync::Arc;
use time::OffsetDateTime;

/// What a run does with the certificates.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Purpose {
    /// It may install them, or compares them with the hosts.
    Use,
    DryRun,
    /// The dry run of a deploy, which also works on a machine without the CA.
    Plan,
}

/// What lasts over all passes of a run.
#[derive(Debug, Clone, Default)]
pub struct PkiMemory {
    /// The revocation lists that the run has seen, each with the CA file of its host. A backup's has none.
    pub lists: Vec<(Option<String>, Revocations)>,
    /// The members' certificates that the run has issued.
    pub issued: BTreeMap<Kind, Pair>,
    /// The certificates that each observed host's member presents.
    pub member_chains: BTreeMap<String, MemberChains>,
}

/// All but the PKI folder that decides on the certificates.
#[derive(Clone)]
pub struct PkiInputs {
    pub inventory: Arc<Inventory>,
    pub purpose: Purpose,
    pub memory: PkiMemory,
    pub claims: NameClaims,
    /// The certificates on the observed hosts, by host name.
    pub holdings: BTreeMap<String, Holding>,
}

impl PkiInputs {
    /// Reads the PKI folder, and issues in memory what the members lack.
    ///
    /// # Errors
    /// The folder cannot be read, or its CA must not be used.
    pub fn load(&self, passphrase: Option<&Passphrase>) -> Result<Pki, PkiError> {
        let inventory = &self.inventory;
        let members = self.list_members()?;
        let now = OffsetDateTime::now_utc();
        let mut situation = self.describe_situation();
        let pki = Pki::load_for_hosts(&inventory.pki, &inventory.cluster, &members, &situation, passphrase, now)?;
        // Only the loaded CA tells which of the hosts' revocation lists belong to this cluster.
        situation.lists = self.find_lists_to_merge(&pki);
        if situation.lists.is_empty() || pki.creates_ca() {
            return Ok(pki);
        }
        Pki::load_for_hosts(&inventory.pki, &inventory.cluster, &members, &situation, passphrase, now)
    }

    /// Lists the members whose certificates etcd-ha issues, with their names.
    ///
    /// # Errors
    /// The folder cannot be read, or a host claims a name that it never had.
    pub fn list_members(&self) -> Result<Vec<pki::Member>, PkiError> {
        let mut claims = self.claims.clone();
        for claim in claims.values_mut() {
            claim.add_evidence(self.list_held().map(|held| held.server.clone()));
        }
        members_to_certify(&self.inventory, &claims, self.choose_stand_in_ca())
    }

    /// The common name for the members' peer certificates.
    #[must_use]
    pub fn peer_name(&self) -> PeerName {
        choose_peer_name(&self.inventory, &Vec::from_iter(self.list_held()))
    }

    fn describe_situation(&self) -> Situation {
        let mut holdings = self.holdings.clone();
        for host in &self.inventory.hosts {
            holdings.entry(host.name.clone()).or_insert(Holding::Unknown);
        }
        let needs_list = self.inventory.hosts.iter().any(|host| match &host.safeguard_goal {
            SafeguardGoal::Exactly(checks) => checks.revocation_list,
            SafeguardGoal::Keep | SafeguardGoal::Prepare => false,
        });
        // A list without revocations fits every CA.
        let seen_lists = self.memory.lists.iter().map(|(_, list)| list);
        Situation {
            lists: seen_lists.filter(|list| list.serials.is_empty()).cloned().collect(),
            peer_name: self.peer_name(),
            member_chains: self.list_member_chains(),
            needs_list,
            holdings,
            issued: self.memory.issued.clone(),
            is_dry_run: self.purpose != Purpose::Use,
            stand_in_ca: self.choose_stand_in_ca().map(str::to_owned),
        }
    }

    /// Lists what the members on the inventory's hosts present. An earlier pass may have had further hosts.
    #[must_use]
    pub fn list_member_chains(&self) -> Vec<MemberChains> {
        let chains_of_hosts = self.inventory.hosts.iter().filter_map(|host| self.memory.member_chains.get(&host.name));
        chains_of_hosts.cloned().collect()
    }

    fn list_held(&self) -> impl Iterator<Item = &HeldCertificates> {
        self.holdings.values().filter_map(|holding| match holding {
            Holding::Certificates(held) => Some(held),
            Holding::Unknown | Holding::Nothing => None,
        })
    }

    /// For a plan, returns the CA file that most members have. `None` if a neighbouring PKI folder has that CA: the inventory
    /// probably names the wrong folder then, and the plan's refusal says so.
    fn choose_stand_in_ca(&self) -> Option<&str> {
        if self.purpose != Purpose::Plan {
            return None;
        }
        let count_holders = |ca: &&str| self.list_held().filter(|held| held.ca == *ca).count();
        let most_common_ca = self.list_held().map(|held| held.ca.as_str()).max_by_key(count_holders)?;
        if find_sibling_pki_folders(&self.inventory).contains_key(&sha256(most_common_ca)) {
            return None;
        }
        Some(most_common_ca)
    }

    /// Returns those of the revocation lists seen that belong to this cluster's CA, and have serial numbers which `pki` lacks.
    fn find_lists_to_merge(&self, pki: &Pki) -> Vec<Revocations> {
        // Such a plan cannot tell whose a list is. It changes nothing, so it takes all.
        let plans_without_ca = self.purpose == Purpose::Plan && pki.ca_pem().is_empty();
        let mut lists = Vec::new();
        for (ca_of_host, list) in &self.memory.lists {
            let is_of_our_ca = match ca_of_host {
                Some(ca) => !pki::shared_cas(&[ca, pki.ca_pem()]).is_empty(),
                // The list comes from this run, or from a backup that is known to be this cluster's.
                None => true,
            };
            let has_new_serials = !list.serials.is_subset(&pki.revocations().serials);
            // A list without the serial numbers that lock members out saves a signature.
            let may_be_healed = !pki.left_out_serials().is_empty();
            if (has_new_serials || may_be_healed) && (is_of_our_ca || plans_without_ca) {
                lists.push(list.clone());
            }
        }
        lists
    }
}
