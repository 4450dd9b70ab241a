//! Copies of the PKI folder with the same CA, which the program's own code reads.

use super::Workplace;
use crate::controller::Sim;
use crate::host_files::place;
use hosts::fleet::{NameClaim, PkiInputs, PkiMemory, Purpose};
use model::desired::{CertificateFile, describe_holding};
use model::inventory::Inventory;
use pki::Pki;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::rc::Rc;
use std::sync::Arc;
use tempfile::TempDir;

/// What a colleague or a CI job has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CopyKind {
    /// The folder as it was after the first deploy.
    Old,
    /// The folder of an interrupted deploy, with certificates that fit the inventory, and that no host has.
    Ahead,
    OnlyCa,
    Missing,
}

impl CopyKind {
    pub const ALL: [Self; 4] = [Self::Old, Self::Ahead, Self::OnlyCa, Self::Missing];
}

/// A real folder for one plan.
pub struct FolderCopy {
    parent: TempDir,
    /// The certificates for each pass. The hosts do not change during a plan.
    loaded: Vec<(Arc<Inventory>, Rc<Pki>)>,
}

impl FolderCopy {
    pub fn create(kind: CopyKind, workplace: &Workplace, inventory: &Inventory) -> Self {
        let copy = Self { parent: tempfile::tempdir().unwrap(), loaded: Vec::new() };
        if kind == CopyKind::Missing {
            return copy;
        }
        std::fs::create_dir(copy.path()).unwrap();
        for file in ["ca.pem", "ca-key.pem"] {
            std::fs::copy(workplace.authority.settings.dir.join(file), copy.path().join(file)).unwrap();
        }
        match kind {
            CopyKind::Old => copy.write_first_certificates(workplace),
            CopyKind::Ahead => copy.issue_certificates(inventory),
            CopyKind::OnlyCa | CopyKind::Missing => {}
        }
        copy
    }

    fn path(&self) -> PathBuf {
        self.parent.path().join("copy.pki")
    }

    fn write_first_certificates(&self, workplace: &Workplace) {
        for place in 0..super::workplace::HOSTS {
            for CertificateFile { name, content, .. } in workplace.authority.files_on(place) {
                let file_name = format!("{}-{name}", crate::host_files::name(place));
                std::fs::write(self.path().join(file_name), content).unwrap();
            }
        }
    }

    fn issue_certificates(&self, inventory: &Inventory) {
        let members: Vec<_> = inventory.hosts.iter().map(hosts::fleet::certificate_names).collect();
        let settings = crate::folder::settings(&self.path());
        let pki = Pki::load_or_issue(&settings, "lab", &members, None, time::OffsetDateTime::now_utc()).unwrap();
        pki.persist().unwrap();
    }
}

/// The certificates of the present pass, if the plan is made with a copy of the folder.
pub fn load_from_copy(sim: &Sim<'_>, workplace: &Workplace) -> Option<Rc<Pki>> {
    let mut copy = workplace.copy.borrow_mut();
    let copy = copy.as_mut()?;
    if let Some((_, pki)) = copy.loaded.iter().find(|(inventory, _)| *inventory == sim.scope.inventory) {
        return Some(pki.clone());
    }
    let mut inventory = Inventory::clone(&sim.scope.inventory);
    inventory.pki.dir = copy.path();
    let mut claims = BTreeMap::new();
    let mut holdings = BTreeMap::new();
    let mut memory = PkiMemory::default();
    for host in &inventory.hosts {
        let Some(facts) = sim.hosts[place(&host.address)].last.borrow().clone() else { continue };
        claims.extend(NameClaim::of(host, &facts).map(|claim| (host.name.clone(), claim)));
        memory.lists.extend(pki::Revocations::parse(facts.tls.revocation_list.clone()).map(|list| (None, list)));
        holdings.insert(host.name.clone(), describe_holding(host, &(sim.shared.show)(facts)));
    }
    let inputs = PkiInputs { inventory: inventory.into(), purpose: Purpose::Plan, memory, claims, holdings };
    let pki = Rc::new(inputs.load(None).unwrap());
    copy.loaded.push((sim.scope.inventory.clone(), pki.clone()));
    Some(pki)
}
