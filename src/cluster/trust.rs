//! Which certificates the members accept.

use super::state::Cluster;
use crate::host::HostFacts;
use crate::inventory::Host;
use common::error::{ExitStatus, Explain};
use pki::{EXPIRED_CA, Trusted, end_of_trust, format_time, shared_cas};
use time::OffsetDateTime;

/// Members with an expired CA live on their open connections. One that restarts cannot return to the others.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("the CA of the member on `{host}` expired on {}", format_time(*.end))]
pub struct ExpiredCa {
    host: String,
    end: OffsetDateTime,
    is_external: bool,
}

impl Explain for ExpiredCa {
    fn hint(&self) -> Option<String> {
        let hint = "renew the files of `certificates` on all hosts, then run `etcd-ha stop` and `etcd-ha deploy`; or replace the CA \
                    with `etcd-ha certs rotate-ca --allow-outage`";
        Some(if self.is_external { hint } else { EXPIRED_CA }.to_owned())
    }

    fn exit(&self) -> ExitStatus {
        ExitStatus::Refused
    }
}

impl ExpiredCa {
    /// Whether all CAs in one of the member's active files have expired.
    #[must_use]
    pub fn on(host: &Host, facts: &HostFacts, now: OffsetDateTime) -> Option<Self> {
        let ends = ["ca", "peer-ca"].into_iter().filter_map(|name| end_of_trust(facts.certificates.get(name)?));
        let end = ends.min().filter(|end| *end <= now && facts.has_wal())?;
        Some(Self { host: host.name.clone(), end, is_external: host.tls.files.is_some() })
    }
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
            shared_cas(&members().filter_map(|facts| Some(facts.certificates.get(name)?.as_str())).collect::<Vec<_>>())
        };
        Trusted {
            clients: shared("ca"),
            peers: shared("peer-ca"),
            files: members().filter_map(|facts| Some(facts.trusted_ca()?.to_owned())).collect(),
            revoked: members().flat_map(|facts| facts.revoked.clone()).collect(),
        }
    }
}
