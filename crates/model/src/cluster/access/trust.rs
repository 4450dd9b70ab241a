//! Which certificates the members accept.

use crate::cluster::state::{Cluster, LocalPki};
use crate::desired::sha256;
use crate::host::HostFacts;
use crate::inventory::Host;
use pki::{Record, Trusted, end_of_trust, format_time, has_other_cas, shared_cas};
use time::OffsetDateTime;

/// Members with an expired CA live on their open connections. One that restarts cannot return to the others.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("the CA of the member on `{host}` expired on {}", format_time(*.end))]
pub struct ExpiredCa {
    pub host: String,
    pub end: OffsetDateTime,
    pub is_external: bool,
}

impl ExpiredCa {
    /// Whether all CAs in one of the member's active files have expired.
    #[must_use]
    pub fn on(host: &Host, facts: &HostFacts, now: OffsetDateTime) -> Option<Self> {
        let ends = ["ca", "peer-ca"].into_iter().filter_map(|name| end_of_trust(facts.tls.certificates.get(name)?));
        let end = ends.min().filter(|end| *end <= now && facts.has_wal())?;
        Some(Self { host: host.name.clone(), end, is_external: host.tls.files.is_some() })
    }
}

impl LocalPki {
    /// Whether the folder is at a rotation that the host's record calls aborted.
    #[must_use]
    pub fn is_aborted_on(&self, facts: &HostFacts) -> bool {
        self.rotation.as_ref().is_some_and(|(id, aborts)| !aborts && facts.tls.pki_record.is_aborted(id))
    }

    /// Whether the host's record has a rotation of another folder that has not ended. An earlier release records no end.
    #[must_use]
    pub fn lacks_rotation_on(&self, facts: &HostFacts) -> bool {
        let has_ended = |new: &str| facts.trusted_ca() == Some(new) || sha256(&self.ca) == new;
        let mut others = facts.tls.pki_record.other_rotations(self.rotation.as_ref().map(|(id, _)| id.as_str()));
        others.any(|(new, repeats)| !has_ended(new) && (repeats || !self.former_cas.contains(new)))
    }

    /// Whether the member has a CA file that the folder, or the files that the inventory names, must not replace.
    #[must_use]
    pub fn lacks_ca_of(&self, host: &Host, facts: &HostFacts) -> bool {
        let Some(trusted) = facts.trusted_ca().filter(|_| host.tls.has_certificates()) else { return false };
        if let Some((source, active)) = facts.tls.sources.get("ca.pem").zip(facts.tls.certificates.get("ca")) {
            let is_replaced = || {
                self.rotation.is_none()
                    && facts.tls.pki_record.has_finished_rotation()
                    && shared_cas(&[active, &source.certificates]).is_empty()
            };
            return self.lacks_rotation_on(facts) || self.is_aborted_on(facts) || is_replaced();
        }
        let is_former = !self.new_ca
            && !self.lacks_rotation_on(facts)
            && self.former_cas.contains(trusted)
            && self.later_ca.as_deref() != Some(trusted);
        let is_adopted =
            || host.adopted.is_some() && facts.tls.certificates.get("ca").is_some_and(|ca| has_no_other(ca, &self.ca));
        self.is_aborted_on(facts)
            || (host.tls.is_issued() && !(trusted == sha256(&self.ca) || is_former || is_adopted()))
    }

    /// The end of a sentence on the members' CA, with its last change if that is known.
    #[must_use]
    pub fn since(&self) -> String {
        self.last_change.as_ref().map(|change| format!(": {change}")).unwrap_or_default()
    }
}

/// Whether a CA file is the known one in another form.
fn has_no_other(cas: &str, known: &str) -> bool {
    !shared_cas(&[cas, known]).is_empty() && !has_other_cas(cas, known)
}

impl Cluster<'_> {
    /// The expired CA of a member, whether it runs or not.
    #[must_use]
    pub fn expired_ca(&self) -> Option<ExpiredCa> {
        self.observed().find_map(|(host, facts)| ExpiredCa::on(host, facts, self.local.begun))
    }

    /// # Errors
    /// A member runs with an expired CA, so none may restart.
    pub fn require_valid_ca(&self) -> Result<(), ExpiredCa> {
        let mut running = self.observed().filter(|(_, facts)| facts.unit.runs());
        running.find_map(|(host, facts)| ExpiredCa::on(host, facts, self.local.begun)).map_or(Ok(()), Err)
    }

    /// What the hosts with data trust. Each member's certificates are of a CA that all of them have.
    #[must_use]
    pub fn trusted(&self) -> Trusted {
        let members = || self.observed().map(|(_, facts)| facts).filter(|facts| facts.has_wal());
        let shared = |name: &str| {
            shared_cas(
                &members().filter_map(|facts| Some(facts.tls.certificates.get(name)?.as_str())).collect::<Vec<_>>(),
            )
        };
        Trusted {
            clients: shared("ca"),
            peers: shared("peer-ca"),
            files: members().filter_map(|facts| Some(facts.trusted_ca()?.to_owned())).collect(),
            revoked: members().flat_map(|facts| facts.tls.revoked.clone()).collect(),
            record: members().fold(Record::default(), |all, facts| all.merged(&facts.tls.pki_record)),
        }
    }

    /// Whether the members are known to have none of these CAs.
    #[must_use]
    pub fn trusts_none_of(&self, cas: &str) -> bool {
        let theirs = self.trusted().clients;
        !theirs.is_empty() && shared_cas(&[&theirs, cas]).is_empty()
    }

    /// The PKI folder, if it is lost or older than the members' CA files. A single member that differs may be damaged instead.
    #[must_use]
    pub fn unfit_folder(&self) -> Option<&LocalPki> {
        let pki = self.local.pki.as_ref().required().ok()?;
        let members = self.observed().filter(|(_, facts)| facts.trusted_ca().is_some());
        let unknown = members.clone().filter(|(host, facts)| pki.lacks_ca_of(host, facts)).count();
        // The hosts record a rotation before the first of them gets its CA.
        let lacks_rotation = members.clone().any(|(_, facts)| pki.lacks_rotation_on(facts));
        (lacks_rotation || 2 * unknown > members.count() || (unknown > 0 && self.has_other_rotation(pki)))
            .then_some(pki)
    }

    /// Whether another PKI folder has begun a rotation that has not ended. Earlier releases have left no record of that.
    #[must_use]
    pub fn has_other_rotation(&self, pki: &LocalPki) -> bool {
        let has_more = |(host, facts): (&Host, &HostFacts)| {
            pki.lacks_ca_of(host, facts)
                && facts.tls.certificates.get("ca").is_some_and(|cas| has_other_cas(cas, &pki.ca))
        };
        self.observed().any(|(host, facts)| pki.lacks_rotation_on(facts) || has_more((host, facts)))
    }
}
