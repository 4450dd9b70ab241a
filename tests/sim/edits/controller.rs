//! The controller's PKI folder and desired files, which follow the inventory and the hosts' facts.

use super::copies::load_from_copy;
use super::{Issued, Workplace};
use crate::controller::Sim;
use crate::host_files::{archive, place};
use hosts::fleet::{certificate_names, summarize_pki};
use model::cluster::LocalPki;
use model::desired::former::former_names;
use model::desired::{Desired, Membership};
use model::host::HostFacts;
use model::inventory::Host;
use std::collections::BTreeSet;
use std::rc::Rc;
use std::sync::Arc;

impl Sim<'_> {
    pub fn workplace(&self) -> Option<Rc<Workplace>> {
        self.site.borrow().workplace.clone()
    }

    /// The certificates that the folder has for the member, or would issue. No simulated host claims a name that it never had.
    fn certificates_of(&self, host: &Host) -> Issued {
        let mut names = BTreeSet::from_iter(certificate_names(host).names);
        let facts = self.hosts[place(&host.address)].last.borrow();
        names.extend(facts.iter().flat_map(|facts| former_names(host, facts).names));
        let site = self.site.borrow();
        let number = site.issued.get(&host.name).map_or(0, |stored| stored.number + usize::from(stored.names != names));
        Issued { member: host.name.clone(), names, number }
    }

    fn all_certificates(&self) -> Vec<Issued> {
        let hosts = self.scope.inventory.hosts.iter().filter(|host| host.tls.is_issued());
        hosts.map(|host| self.certificates_of(host)).collect()
    }

    pub fn store_certificates(&self) {
        for issued in self.all_certificates() {
            self.site.borrow_mut().issued.insert(issued.member.clone(), issued);
        }
    }

    pub fn pki_in(&self, workplace: &Workplace) -> LocalPki {
        if let Some(pki) = load_from_copy(self, workplace) {
            return summarize_pki(&self.scope.inventory, &pki).unwrap();
        }
        let authority = &workplace.authority;
        let (ca, admin) = (authority.pki.ca_pem().to_owned(), authority.pki.admin().certificate.clone());
        let mut local = LocalPki { ca, admin, ..LocalPki::default() };
        for issued in self.all_certificates() {
            if self.site.borrow().issued.get(&issued.member) != Some(&issued) {
                local.issue.push(format!("issue the certificates of `{}`", issued.member));
                local.changes_folder = true;
            }
            let pki = authority.with_member(&issued);
            let server = pki.member(&issued.member).expect("it was issued").server.certificate.clone();
            local.members.insert(issued.member, server);
        }
        local
    }

    /// The desired files of a host. They are made again only after a new observation.
    pub fn desired_in(
        &self,
        workplace: &Workplace,
        host: &Host,
        facts: Arc<HostFacts>,
        membership: &Membership,
    ) -> Arc<Desired> {
        let mut known = self.hosts[place(&host.address)].desired.borrow_mut();
        known.take_if(|(by, _)| !Arc::ptr_eq(by, &facts));
        let (_, desired) = known.get_or_insert_with(|| {
            let inventory = &self.scope.inventory;
            let pki = load_from_copy(self, workplace)
                .unwrap_or_else(|| workplace.authority.with_member(&self.certificates_of(host)));
            let desired = Desired::of(
                inventory,
                host,
                &facts,
                membership,
                &pki,
                archive(&inventory.version.to_string()),
                time::OffsetDateTime::now_utc(),
            );
            (facts, Arc::new(desired.expect("the member has certificates")))
        });
        desired.clone()
    }
}
