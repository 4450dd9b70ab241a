//! The desired states of the cluster and their files, from real inventories, a real PKI and real [`Desired`]s.

use crate::edits::Certificates;
use crate::folder::Folder;
use crate::network::{Url, place_of_dns_name};
use crate::trust::Trust;
use etcd::api::Listed;
use etcd::identity::{ClusterId, MemberId};
use model::desired::config::{options_in, value_of};
use model::desired::{Desired, Membership};
use model::host::{FOUND, FileKind, GENERATION, Generation, HostFacts, LAYOUT1_MARK, MARK, digest_of};
use model::inventory::{Host, Inventory};
use operations::files::parse_inventory;
use release::{Arch, Archive, Binary};
use semver::Version;
use sha2::{Digest, Sha256};
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::path::Path;
use std::rc::Rc;
use std::sync::Arc;

/// The maximum number of hosts.
pub const MAX_HOSTS: usize = 7;
/// The number of desired files above which the cache is emptied between two histories.
const MAX_CACHED: usize = 5000;

/// A desired change to the cluster, compared with the first deploy.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Variant {
    /// No change.
    Base,
    /// A setting of all members.
    Setting,
    /// A setting that also changes the unit.
    Unit,
    /// Another patch release.
    Patch,
    /// Another minor release.
    Minor,
    /// Other leaf certificates of the same CA.
    Leaves,
    /// A setting of one member.
    Own(usize),
}

/// A text file.
#[derive(Debug)]
pub struct Text {
    pub text: String,
    pub sha256: String,
    /// The digest in the text, if it is an environment file.
    pub digest: Option<String>,
    /// The variables that a process gets from it.
    pub options: BTreeSet<String>,
    /// The URLs at which that process listens.
    pub client_urls: Vec<Url>,
    pub peer_urls: Vec<Url>,
    pub metrics_urls: Vec<Url>,
}

/// The files of a [`Desired`] on a host.
#[derive(Debug, Clone)]
pub struct HostFiles {
    pub environment: Arc<Text>,
    pub unit: Arc<Text>,
    pub release: Arc<Release>,
    /// The same files as facts about the host.
    pub generation: Generation,
    pub trust: Trust,
    /// The serial numbers in its revocation list.
    pub revoked: BTreeSet<String>,
    pub revocation_list: Vec<u8>,
    /// Only in a history of edits.
    pub certificates: Option<Rc<Certificates>>,
}

impl HostFiles {
    /// `install` is the folder for releases.
    pub fn of(desired: &Desired, install: &str) -> Self {
        let version = desired.archive.version.to_string();
        let list = desired.certificates.iter().find(|file| file.is_revocation_list());
        Self {
            environment: Text::new(&desired.environment),
            unit: Text::new(&desired.unit),
            generation: desired.as_generation(&format!("{install}/releases/{version}")),
            trust: Trust::of_files(desired),
            revoked: desired.revoked(),
            revocation_list: list.map(|file| file.content.to_vec()).unwrap_or_default(),
            certificates: None,
            release: Arc::new(Release {
                version,
                minor: desired.archive.version.minor,
                archive_sha256: desired.archive.sha256.clone(),
            }),
        }
    }

    /// The files with the same options that another tool wrote.
    pub fn of_others(&self) -> Self {
        let own = self.environment.digest.as_deref().expect("it is ours");
        let environment = Text::new(&self.environment.text.replace(own, digest_of(FOUND)));
        Self { environment, unit: Text::new("[Service]\nExecStart=/usr/bin/etcd\n"), ..self.clone() }
    }

    /// The files with the same options that the first release wrote, and the name of their generation.
    pub fn of_layout1(&self) -> (String, Self) {
        let (digest, own) = ("1".repeat(32), self.environment.digest.as_deref().expect("it is ours"));
        let old = |new: &Text| {
            Text::new(&new.text.replace(MARK, LAYOUT1_MARK).replace("/etcd/active/", "/etcd/").replace(own, &digest))
        };
        let mut files = Self { environment: old(&self.environment), unit: old(&self.unit), ..self.clone() };
        for (name, text) in [("etcd.conf", &files.environment), ("etcd.service", &files.unit)] {
            let file = files.generation.files.get_mut(name).expect("every generation has it");
            file.kind = FileKind::File { sha256: text.sha256.clone() };
        }
        (digest + "-0", files)
    }
}

/// An unpacked release.
#[derive(Debug)]
pub struct Release {
    pub version: String,
    pub minor: u64,
    pub archive_sha256: String,
}

pub fn digest(content: &str) -> String {
    data_encoding::HEXLOWER.encode(&Sha256::digest(content))
}

impl Text {
    fn new(text: &str) -> Arc<Self> {
        let own = value_of(text, GENERATION).map(str::to_owned);
        let [client_urls, peer_urls, metrics_urls] =
            ["CLIENT", "PEER", "METRICS"].map(|port| Url::list(value_of(text, &format!("ETCD_LISTEN_{port}_URLS"))));
        Arc::new(Self {
            text: text.to_owned(),
            sha256: digest(text),
            digest: own,
            options: options_in(text),
            client_urls,
            peer_urls,
            metrics_urls,
        })
    }
}

/// All that the desired files of a host depend on.
#[derive(PartialEq, Eq, Hash)]
struct Key {
    addresses: Vec<String>,
    name: String,
    address: String,
    version: Version,
    settings: BTreeMap<String, String>,
    /// The protocols, the checks of certificates, and whether the cluster is adopted.
    kind: String,
    other_leaves: bool,
    folder: Folder,
    cluster: ClusterId,
    founds: bool,
    members: Vec<(MemberId, Vec<String>)>,
}

/// Values that are created once for each thread.
#[derive(Default)]
pub struct Cache {
    inventories: RefCell<HashMap<String, Arc<Inventory>>>,
    desired: RefCell<HashMap<Key, Arc<Desired>>>,
    host_files: RefCell<HashMap<*const Desired, Rc<HostFiles>>>,
}

impl Cache {
    /// The inventory with this number of hosts.
    pub fn inventory(&self, hosts: usize, variant: Variant) -> Arc<Inventory> {
        self.parsed(&inventory_text(hosts, variant))
    }

    pub fn parsed(&self, text: &str) -> Arc<Inventory> {
        let parse =
            || parse_inventory(Path::new("prod.yaml"), text).unwrap_or_else(|error| panic!("{error:?}\n{text}"));
        self.inventories.borrow_mut().entry(text.to_owned()).or_insert_with(|| Arc::new(parse())).clone()
    }

    /// Forgets everything once there is too much. Each restore and each set of hosts has files of its own.
    pub fn limit_size(&self) {
        if self.desired.borrow().len() > MAX_CACHED {
            self.inventories.take();
            self.desired.take();
            self.host_files.take();
        }
    }

    /// The desired files of a host. `members` are those of the cluster that it joins.
    pub fn desired(
        &self,
        inventory: &Inventory,
        host: &Host,
        (variant, folder): (Variant, Folder),
        membership: &Membership,
        members: &[Listed],
    ) -> Arc<Desired> {
        let key = Key {
            addresses: inventory.hosts.iter().map(|host| host.address.clone()).collect(),
            name: host.name.clone(),
            address: host.address.clone(),
            version: inventory.version.clone(),
            settings: host.settings.clone(),
            kind: format!("{:?} {:?} {:?}", host.tls, host.adopted, host.safeguard_goal),
            other_leaves: variant == Variant::Leaves,
            folder,
            cluster: membership.cluster_id(),
            founds: matches!(membership, Membership::Founding(_)),
            members: members.iter().map(|member| (member.id, member.peer_urls.clone())).collect(),
        };
        let mut cache = self.desired.borrow_mut();
        let made = cache.entry(key).or_insert_with(|| {
            let archive = archive(&inventory.version.to_string());
            let desired = Desired::of(
                inventory,
                host,
                &HostFacts::default(),
                membership,
                folder.pki(variant),
                archive,
                time::OffsetDateTime::now_utc(),
            );
            Arc::new(desired.expect("the PKI has certificates for every host").joining(host, members))
        });
        made.clone()
    }

    /// The files of a value from [`Cache::desired`].
    pub fn host_files(&self, desired: &Desired) -> Rc<HostFiles> {
        let mut host_files = self.host_files.borrow_mut();
        let made = host_files
            .entry(std::ptr::from_ref(desired))
            .or_insert_with(|| Rc::new(HostFiles::of(desired, "/opt/etcd")));
        made.clone()
    }
}

/// The name of the host at this position, in every inventory.
pub fn name(place: usize) -> String {
    format!("node{:02}", place + 1)
}

/// The inverse of `name`.
pub fn place_of_name(host: &str) -> usize {
    (0..MAX_HOSTS).find(|place| name(*place) == host).expect("the name of a host")
}

pub fn address(place: usize) -> String {
    format!("10.19.0.{}", place + 55)
}

/// The place of the host with this address or DNS name.
pub fn place(address: &str) -> usize {
    let last = address.rsplit('.').next().and_then(|last| last.parse::<usize>().ok());
    last.map(|last| last - 55).or_else(|| place_of_dns_name(address)).expect("the address of a host")
}

pub fn inventory_text(hosts: usize, variant: Variant) -> String {
    let version = match variant {
        Variant::Patch => "3.5.37",
        Variant::Minor => "3.6.14",
        _ => "3.5.30",
    };
    let settings = match variant {
        Variant::Setting => "  settings: { heartbeat-interval: 150 }\n",
        Variant::Unit => "  settings: { log-outputs: /var/log/etcd/etcd.log }\n",
        _ => "",
    };
    // Only the hosts in histories of edits have backup jobs.
    let mut text = format!(
        "cluster: prod\nauto_maintain: false\nbackup: {{ schedule: never }}\netcd:\n  version: {version}\n{settings}hosts:\n"
    );
    for place in 0..hosts {
        let own = if variant == Variant::Own(place) { ", etcd: { settings: { snapshot-count: 5000 } }" } else { "" };
        text += &format!("  - {{ name: {}, address: {}{own} }}\n", name(place), address(place));
    }
    text
}

pub fn archive(version: &str) -> Archive {
    Archive {
        version: version.parse().expect("a version"),
        arch: Arch::Amd64,
        path: format!("/cache/etcd-v{version}-linux-amd64.tar.gz").into(),
        sha256: digest(version),
        size: 21 << 20,
        binaries: ["etcd", "etcdctl", "etcdutl"]
            .map(|name| Binary { name: name.into(), sha256: "b".repeat(64), size: 20 << 20 })
            .to_vec(),
    }
}
