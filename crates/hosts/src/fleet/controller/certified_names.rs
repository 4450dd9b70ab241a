//! The names in the members' certificates. A host may keep names that it had, but must not choose new ones.

use model::desired::former::{addresses_to_inherit, former_names};
use model::host::{HostFacts, Undo};
use model::inventory::{Host, Inventory};
use pki::{PkiError, Profile};
use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;

/// What a host says about the names of its member.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct NameClaim {
    former: BTreeSet<String>,
    /// Its present and its earlier server certificate, as PEM.
    certificates: Vec<String>,
}

/// The claims by the names of their hosts.
pub type NameClaims = BTreeMap<String, NameClaim>;

impl NameClaim {
    /// `None` if all names of the member come from the user.
    #[must_use]
    pub fn of(host: &Host, facts: &HostFacts) -> Option<Self> {
        let mut former = former_names(host, facts).names;
        former.extend(addresses_to_inherit(host, facts).into_iter().filter(|address| !host.names().contains(address)));
        if former.is_empty() && host.unproven_names.is_empty() {
            return None;
        }
        let mut certificates = Vec::from_iter(facts.tls.certificates.get("server").cloned());
        if let Some(Undo::To { certificate, .. }) = facts.spec_state().map(|state| &state.undo) {
            certificates.push(certificate.clone());
        }
        Some(Self { former, certificates })
    }

    /// Adds certificates that may prove the claimed names. They count only if the cluster's CA has issued them.
    pub(super) fn add_evidence(&mut self, certificates: impl Iterator<Item = String>) {
        self.certificates.extend(certificates);
    }
}

/// A member's names and addresses, for its certificates.
#[must_use]
pub fn certificate_names(host: &Host) -> pki::Member {
    pki::Member { name: host.name.clone(), names: [host.names(), host.coming_names.clone()].concat() }
}

/// The names to certify: with the former ones, and without those from the host that none of the `proofs` has.
fn proven_names(host: &Host, claim: &NameClaim, proofs: &[Profile]) -> Result<pki::Member, PkiError> {
    if host.unproven_names.contains(&host.name) && proofs.iter().all(|proof| proof.common_name != host.name) {
        let problem = "no certificate of the CA shows that it had this name; write it into the inventory".to_owned();
        return Err(PkiError::Invalid { subject: format!("member `{}`", host.name), problem });
    }
    let is_proven = |name: &String| proofs.iter().any(|proof| proof.covers(name));
    let mut member = certificate_names(host);
    member.names.retain(|name| !host.unproven_names.contains(name) || is_proven(name));
    member.names.extend(claim.former.iter().filter(|name| is_proven(name)).cloned());
    Ok(member)
}

/// The claim's certificates that our CA has issued, and the members' certificates in the PKI folder.
fn proofs(inventory: &Inventory, claim: &NameClaim, stand_in_ca: Option<&str>) -> Result<Vec<Profile>, PkiError> {
    let settings = &inventory.pki;
    let path = settings.ca_files().certificate;
    let mut cas = match std::fs::read_to_string(&path) {
        Ok(text) => text,
        Err(source) if source.kind() == ErrorKind::PermissionDenied => return Err(PkiError::Read { path, source }),
        // A CA that is missing or damaged proves no name.
        Err(_) => stand_in_ca.unwrap_or_default().to_owned(),
    };
    cas.extend(pki::Rotation::read(settings)?.map(|rotation| rotation.old));
    let issued = claim.certificates.iter().filter(|text| pki::is_issued_by(text, &cas)).cloned();
    // The folder need not have these files: the certificates in the claim prove names as well.
    let stored = |host: &Host| std::fs::read_to_string(settings.dir.join(format!("{}-server.pem", host.name))).ok();
    let profiles = issued.chain(inventory.hosts.iter().filter_map(stored)).filter_map(|text| Profile::of(&text));
    Ok(profiles.filter(|profile| profile.server_auth).collect())
}

/// The members whose certificates etcd-ha issues. The end of a rotation also replaces those from elsewhere.
pub(super) fn members_to_certify(
    inventory: &Inventory,
    claims: &NameClaims,
    stand_in_ca: Option<&str>,
) -> Result<Vec<pki::Member>, PkiError> {
    let replaces_all = pki::Stage::read(&inventory.pki)?.is_some_and(pki::Stage::is_finishing);
    let is_ours = |host: &&Host| if replaces_all { host.tls.has_certificates() } else { host.tls.is_issued() };
    let member = |host: &Host| {
        if host.unproven_names.is_empty() && !claims.contains_key(&host.name) {
            return Ok(certificate_names(host));
        }
        let claim = claims.get(&host.name).cloned().unwrap_or_default();
        proven_names(host, &claim, &proofs(inventory, &claim, stand_in_ca)?)
    };
    inventory.hosts.iter().filter(is_ours).map(member).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::cluster::testing::inventory;

    #[test]
    fn a_host_gets_no_certificate_for_a_name_that_it_never_had() {
        let text = "cluster: prod\nhosts: [{ name: a, address: a.example, extra_names: [old.example, bank.example] }]";
        let mut host = inventory(text).hosts[0].clone();
        host.unproven_names.clone_from(&host.extra_names);
        let claim = NameClaim { former: ["10.0.0.1".into(), "10.0.0.9".into()].into(), ..NameClaim::default() };
        let proofs = [Profile { names: vec!["old.example".into(), "10.0.0.1".into()], ..Profile::default() }];
        assert_eq!(proven_names(&host, &claim, &proofs).unwrap().names, ["a.example", "a", "old.example", "10.0.0.1"]);
        host.unproven_names.push(host.name.clone());
        assert!(proven_names(&host, &claim, &proofs).is_err());
    }
}
