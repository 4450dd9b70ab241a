//! Real certificates for any names. Each is issued once, and shared by the histories of a thread.

use crate::folder::settings;
use crate::host_files::{address, name};
use crate::network::resolve;
use model::desired::{CertificateFile, Desired};
use pki::{Member, Pki, Profile, Settings};
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::net::Ipv4Addr;
use std::path::Path;
use std::rc::Rc;
use time::OffsetDateTime;

/// Identifies a member's certificates in the PKI folder.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Issued {
    pub member: String,
    pub names: BTreeSet<String>,
    /// How often they were replaced. A return to earlier names makes new certificates, too.
    pub number: usize,
}

pub struct Authority {
    pub settings: Settings,
    created: OffsetDateTime,
    /// The CA and the admin certificate.
    pub pki: Pki,
    issued: RefCell<HashMap<Issued, Rc<Pki>>>,
}

/// The certificates of a generation.
#[derive(Debug)]
pub struct Certificates {
    /// As PEM, by their names in the facts.
    pub texts: BTreeMap<String, String>,
    pub server_names: Vec<String>,
    pub peer_names: Vec<String>,
    /// The addresses from which peers accept the member's calls.
    pub peer_sources: Vec<Ipv4Addr>,
    /// Whether the server certificate is of the client's CA, and whether the CA file accepts the client's certificate.
    pub is_trusted: bool,
    pub trusts_client: bool,
}

impl Authority {
    pub fn new(folder: &Path) -> Self {
        let (settings, created) = (settings(folder), OffsetDateTime::now_utc());
        let pki = Pki::load_or_issue(&settings, "lab", &[], None, created).unwrap();
        pki.persist().unwrap();
        Self { settings, created, pki, issued: RefCell::default() }
    }

    pub fn with_member(&self, issued: &Issued) -> Rc<Pki> {
        let issue = || {
            let member = Member { name: issued.member.clone(), names: issued.names.iter().cloned().collect() };
            Rc::new(Pki::load_or_issue(&self.settings, "lab", &[member], None, self.created).unwrap())
        };
        self.issued.borrow_mut().entry(issued.clone()).or_insert_with(issue).clone()
    }

    /// The files that the host has for the key `certificates`: copies of its first ones.
    pub fn files_on(&self, place: usize) -> Vec<CertificateFile> {
        let pki =
            self.with_member(&Issued { member: name(place), names: [name(place), address(place)].into(), number: 0 });
        let own = CertificateFile::of_member(pki.member(&name(place)).expect("it was issued"));
        own.into_iter().chain([CertificateFile::of_ca(&pki)]).collect()
    }

    /// Reads the certificates that the host gets with these files. `None` without TLS.
    pub fn read(&self, desired: &Desired, place: usize) -> Option<Certificates> {
        let on_host = self.files_on(place);
        let mut texts = BTreeMap::new();
        for stem in ["ca", "server", "peer"] {
            let file = desired.certificates.iter().find(|file| file.name.strip_suffix(".pem") == Some(stem))?;
            let source = on_host.iter().find(|source| source.sha256 == file.sha256).unwrap_or(file);
            texts.insert(stem.to_owned(), String::from_utf8(source.content.to_vec()).unwrap());
        }
        let [server_names, peer_names] =
            ["server", "peer"].map(|stem| Profile::of(&texts[stem]).expect("a certificate").names);
        Some(Certificates {
            is_trusted: pki::is_issued_by(&texts["server"], self.pki.ca_pem()),
            trusts_client: pki::is_issued_by(&self.pki.admin().certificate, &texts["ca"]),
            peer_sources: peer_names.iter().filter_map(|name| resolve(name)).collect(),
            server_names,
            peer_names,
            texts,
        })
    }
}
