//! Which safeguards a member gets in a pass. It keeps those that it has, unless the planner says otherwise.

use super::config::{REVOCATION_OPTIONS, settings_in, values};
use crate::cluster::space::{COMPACTION_MODE, DEFAULT_RETENTION, RETENTION};
use crate::host::{HostFacts, Installation};
use crate::inventory::{ClientKind, Host, Inventory, PeerScheme, SafeguardGoal, Safeguards};
use pki::{HeldCertificates, PEER_NAME, PeerName, Pki, Profile};

/// The option with the common names that a member accepts of its peers.
pub const ALLOWED_PEER_NAMES: &str = "peer-cert-allowed-cn";
/// etcd does not start with both of these options.
pub const PEER_NAME_OPTIONS: [&str; 2] = [ALLOWED_PEER_NAMES, "peer-cert-allowed-hostname"];

impl Safeguards {
    /// Reads them from an environment file of etcd-ha. The same options among the user's settings do not count.
    #[must_use]
    pub fn in_environment(environment: &str) -> Self {
        let settings = settings_in(environment);
        let mut options = values(environment);
        options.retain(|option, _| !settings.contains_key(option));
        Self {
            revocation_list: REVOCATION_OPTIONS.iter().any(|option| options.contains_key(*option)),
            peer_name: options.remove(ALLOWED_PEER_NAMES),
            compaction: options.get(RETENTION).is_some_and(|retention| retention == DEFAULT_RETENTION),
        }
    }

    /// Those in the host's active files. `None` if the host has no files for a member.
    #[must_use]
    pub fn on_host(facts: &HostFacts) -> Option<Self> {
        if !facts.supervisor().uses_our_files() || facts.installation() == Installation::Layout1 {
            return Some(Self::default());
        }
        facts.config.environment.as_deref().map(Self::in_environment)
    }

    /// Those that the member has after the pass with this entry. `None` for a member of a new cluster.
    #[must_use]
    pub fn of_entry(host: &Host, facts: &HostFacts) -> Option<Self> {
        let safeguards = match &host.safeguard_goal {
            SafeguardGoal::Exactly(safeguards) => safeguards.clone(),
            SafeguardGoal::Keep | SafeguardGoal::Prepare => Self::on_host(facts)?,
        };
        Some(safeguards.fitted_to(host))
    }

    /// Those that a member of a new cluster gets, as far as `pki` has what they need.
    #[must_use]
    pub fn of_new_cluster(inventory: &Inventory, host: &Host, pki: &Pki) -> Self {
        let mut safeguards = Self {
            revocation_list: host.tls.is_issued() && pki.has_list(),
            peer_name: None,
            compaction: wants_default_compaction(inventory),
        };
        if inventory.issues_all_certificates() && pki.do_all_peers_have_name() {
            safeguards.peer_name = Some(PEER_NAME.to_owned());
        }
        safeguards.fitted_to(host)
    }

    /// Drops the safeguards for which the host has no TLS, or a setting of its own.
    #[must_use]
    pub fn fitted_to(mut self, host: &Host) -> Self {
        let has_setting = |options: [&str; 2]| options.iter().any(|option| host.settings.contains_key(*option));
        if !host.tls.has_certificates() || has_setting(REVOCATION_OPTIONS) {
            self.revocation_list = false;
        }
        if host.tls.peers != PeerScheme::Https || has_setting(PEER_NAME_OPTIONS) {
            self.peer_name = None;
        }
        let counts_revisions = host.settings.get(COMPACTION_MODE).is_some_and(|mode| mode == "revision");
        if host.settings.contains_key(RETENTION) || counts_revisions {
            self.compaction = false;
        }
        self
    }
}

/// Whether members without a retention in their settings get the default. An API server of Kubernetes compacts by itself, and
/// adopted members keep their options.
#[must_use]
pub fn wants_default_compaction(inventory: &Inventory) -> bool {
    let serves_kubernetes = inventory.users.present_clients().any(|client| client.kind == ClientKind::Kubernetes);
    inventory.adopted().is_none() && !serves_kubernetes
}

/// Whether the member compacts before the default retention ends if the quota is near. A retention of the user's, and Kubernetes,
/// are left alone.
#[must_use]
pub fn compacts_early(inventory: &Inventory, host: &Host) -> bool {
    wants_default_compaction(inventory) && may_shorten_default_retention(inventory, host)
}

/// The same for the members' job. That sees by itself whether etcd runs with the default retention, which it never does for Kubernetes.
pub(super) fn may_shorten_default_retention(inventory: &Inventory, host: &Host) -> bool {
    let default = Safeguards { compaction: true, ..Safeguards::default() };
    inventory.do_members_maintain_themselves() && default.fitted_to(host).compaction
}

/// Whether a value of `peer-cert-allowed-cn`, which may be a list, admits this common name.
#[must_use]
pub fn admits_name(allowed_names: &str, name: &str) -> bool {
    allowed_names.split(',').any(|allowed| allowed.trim() == name)
}

/// Chooses the common name for the peer certificates that a pass with `inventory` issues. `held` has those of the observed hosts.
#[must_use]
pub fn choose_peer_name(inventory: &Inventory, held: &[&HeldCertificates]) -> PeerName {
    for host in &inventory.hosts {
        match &host.safeguard_goal {
            SafeguardGoal::Prepare => return PeerName::Required(PEER_NAME.to_owned()),
            SafeguardGoal::Exactly(Safeguards { peer_name: Some(name), .. }) => {
                return PeerName::Required(name.clone());
            }
            SafeguardGoal::Exactly(_) | SafeguardGoal::Keep => {}
        }
    }
    let of_settings: Vec<&String> =
        inventory.hosts.iter().filter_map(|host| host.settings.get(ALLOWED_PEER_NAMES)).collect();
    let of_members: Vec<&String> = held.iter().filter_map(|held| held.allowed_peer_names.as_ref()).collect();
    let drops_name = |host: &Host| matches!(host.safeguard_goal, SafeguardGoal::Exactly(_));
    let do_members_admit_our_name = of_members.iter().all(|allowed| admits_name(allowed, PEER_NAME));
    if of_settings.is_empty() && do_members_admit_our_name && inventory.hosts.iter().all(drops_name) {
        return PeerName::Preferred;
    }
    if of_settings.iter().chain(&of_members).any(|allowed| admits_name(allowed, PEER_NAME)) {
        return PeerName::Required(PEER_NAME.to_owned());
    }
    if let Some(name) = find_name_that_all_have_and_require(held) {
        return PeerName::Required(name);
    }
    if of_settings.is_empty() && of_members.is_empty() { PeerName::Preferred } else { PeerName::OfMember }
}

/// Finds the common name that members with certificates from elsewhere share and require. Those of etcd-ha need it, too, when it
/// replaces them. One host cannot choose the name, and none can choose that of the administrator.
fn find_name_that_all_have_and_require(held: &[&HeldCertificates]) -> Option<String> {
    let name = held.first()?.allowed_peer_names.clone()?;
    let has_and_requires_name = |held: &&HeldCertificates| {
        let has_name = Profile::of(&held.peer).is_some_and(|certificate| certificate.common_name == name);
        has_name && held.allowed_peer_names.as_ref() == Some(&name)
    };
    if name != etcd::users::ROOT && held.iter().all(has_and_requires_name) { Some(name) } else { None }
}
