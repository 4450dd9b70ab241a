//! A member that was found, in the terms of an inventory.

use super::process::Process;
use super::unit::UnitLines;
use etcd::api::{Listed, MemberAddress, MemberUrl};
use etcd::options::{Options, Started, managed, resolve};
use model::cluster::adopted::options_of;
use model::desired::addresses::LOOPBACK;
use model::desired::served::{is_local, is_on, served, urls};
use model::inventory::{CertificateFiles, PeerScheme, Tls, is_extra_name};
use semver::Version;
use std::collections::BTreeMap;
use std::net::IpAddr;

/// The options that name certificates and keys.
pub const FILE_OPTIONS: [&str; 6] =
    ["trusted-ca-file", "cert-file", "key-file", "peer-trusted-ca-file", "peer-cert-file", "peer-key-file"];

/// The other options for which the inventory has keys of its own.
const DESCRIBED: &str = "name data-dir wal-dir listen-client-urls advertise-client-urls listen-peer-urls initial-advertise-peer-urls \
                         client-cert-auth peer-client-cert-auth";

#[derive(Debug, Clone)]
pub struct Member {
    /// The destination of SSH.
    pub ssh: String,
    pub process: Process,
    pub options: Options,
    /// The flags and variables that something else overrides.
    pub overridden: Vec<String>,
    /// The keys of its configuration file that etcd does not read.
    pub ignored: Vec<String>,
    /// The further options that are not in `options`, each with the reason.
    pub left_out: BTreeMap<String, &'static str>,
    /// Its entry in the member list, once that is known.
    pub listed: Option<Listed>,
    pub hostname: String,
    pub source: Source,
}

/// Where the description of a member comes from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Source {
    Process,
    /// The files that would start it.
    Files,
    /// Another member, since its host has nothing that would start it.
    Missing,
    /// Another member, since its host does not answer for this reason.
    Unreachable(String),
}

impl Source {
    #[must_use]
    pub fn is_read(&self) -> bool {
        matches!(self, Self::Process | Self::Files)
    }
}

/// Options that the inventory has, and those that it lacks with the reason.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Sorted<T> {
    pub kept: T,
    pub dropped: Vec<(String, String)>,
}

fn is_unspecified(url: &MemberUrl) -> bool {
    url.host().parse().is_ok_and(|address: IpAddr| address.is_unspecified())
}

/// The first of these URLs at which other hosts can reach a member.
pub fn public_url(urls: &[String]) -> Option<MemberUrl> {
    urls.iter().filter_map(|url| url.parse().ok()).find(|url| !is_local(url) && !is_unspecified(url))
}

impl Member {
    /// # Errors
    /// The options of the process cannot be read.
    pub fn new(ssh: &str, process: Process) -> Result<Self, String> {
        let Started { options, overridden, ignored, left_out } = options_of(&process.started)?;
        let source = if process.runs() { Source::Process } else { Source::Files };
        Ok(Self {
            ssh: ssh.to_owned(),
            process,
            options,
            overridden,
            ignored,
            left_out,
            listed: None,
            hostname: String::new(),
            source,
        })
    }

    /// The same, with its options read as the version that runs reads them.
    #[must_use]
    pub fn running(mut self, version: &Version) -> Self {
        // Before 3.4, a CA alone does not make etcd ask for a certificate.
        if etcd::version::is_old(version) && !is_on(&self.options, "client-cert-auth") {
            self.options.remove("trusted-ca-file");
        }
        self
    }

    pub fn name(&self) -> &str {
        self.listed.as_ref().map(|listed| &listed.name).or(self.options.get("name")).map_or("", String::as_str)
    }

    pub fn listeners(&self) -> Vec<MemberUrl> {
        urls(&self.options, "listen-client-urls")
    }

    /// The address and the port for clients.
    pub fn client(&self) -> (String, u16) {
        let advertised: Vec<String> =
            urls(&self.options, "advertise-client-urls").iter().map(ToString::to_string).collect();
        let listeners = self.listeners();
        let open = listeners.iter().find(|url| !is_local(url));
        match (public_url(&advertised), open) {
            (Some(url), _) => (url.host().to_owned(), url.port()),
            (None, Some(url)) if is_unspecified(url) => (self.ssh.clone(), url.port()),
            (None, Some(url)) => (url.host().to_owned(), url.port()),
            (None, None) => {
                // The address also tells the hosts apart.
                let named = self.peer().filter(|peer| !is_local(peer)).or(listeners.first().cloned());
                (
                    named.map_or(self.ssh.clone(), |url| url.host().to_owned()),
                    listeners.first().map_or(2379, MemberUrl::port),
                )
            }
        }
    }

    /// The URL under which the other members know it.
    pub fn peer(&self) -> Option<MemberUrl> {
        let listed = &self.listed.as_ref()?.peer_urls;
        public_url(listed).or_else(|| listed.first()?.parse().ok())
    }

    /// The ways to call it from its host, those with TLS first.
    pub fn ways(&self) -> Vec<MemberAddress> {
        let (address, port) = self.client();
        let own = MemberAddress::new(self.name(), &address, port);
        let mut ways = Vec::new();
        for url in self.listeners() {
            let at = if is_unspecified(&url) { LOOPBACK } else { url.host() };
            let listener = MemberAddress { address: at.to_owned(), port: url.port(), ..own.clone() };
            ways.extend([own.clone(), listener].map(|way| if url.has_tls() { way } else { way.plain() }));
        }
        ways.sort_by_key(|way| way.server_name.is_none());
        ways.dedup();
        ways
    }

    /// The addresses for the host's `listen`: none if the member listens only at its address.
    pub fn listen(&self) -> Vec<String> {
        let open = self.listeners().into_iter().filter(|url| !is_local(url));
        let mut addresses: Vec<String> = open.map(|url| url.host().to_owned()).collect();
        addresses.dedup();
        let address = self.client().0;
        match &addresses[..] {
            [] if address != "localhost" && address != LOOPBACK => vec![LOOPBACK.to_owned()],
            [only] if *only == address => Vec::new(),
            _ => addresses,
        }
    }

    /// The host's `peer_address`: none if the member listens for peers where it does for clients, under the same name.
    pub fn peer_address(&self) -> Option<String> {
        let host = |url: &MemberUrl| if is_local(url) { LOOPBACK } else { url.host() }.to_owned();
        let mut hosts: Vec<String> = urls(&self.options, "listen-peer-urls").iter().map(host).collect();
        hosts.dedup();
        let (peer, listen) = (self.peer()?.host().to_owned(), self.listen());
        (peer != self.client().0 || (!listen.is_empty() && hosts != listen)).then_some(peer)
    }

    /// Whether only its own host can reach the port of this option.
    pub fn is_private(&self, option: &str) -> bool {
        urls(&self.options, option).iter().all(is_local)
    }

    /// Whether only the host itself is served without TLS.
    pub fn has_local_plaintext(&self) -> bool {
        let is_plain = |url: &MemberUrl| is_local(url) && !url.has_tls();
        let listeners = self.listeners();
        !self.tls(None).serves_http() && listeners.iter().any(is_plain) && !listeners.iter().any(is_unspecified)
    }

    /// Its TLS. `ca` is the path of a CA for a member whose options name none.
    pub fn tls(&self, ca: Option<&str>) -> Tls {
        let tls = Tls { prepares_peers: false, ..served(&self.options, &Tls::default()).unwrap_or_default() };
        let path = |option: &str| self.process.files.get(option).map(|file| file.path.clone());
        let either = |option: &str, is_peer: bool| {
            let (client, peer) = (path(option).filter(|_| tls.serves_https()), path(&format!("peer-{option}")));
            let peer = peer.filter(|_| tls.peers == PeerScheme::Https);
            if is_peer { peer.or(client) } else { client.or(peer) }
        };
        let files = || {
            let client_ca = path("trusted-ca-file").filter(|_| tls.serves_https()).or(ca.map(str::to_owned));
            let ca = client_ca.or_else(|| either("trusted-ca-file", true))?;
            let same = |peer: &String| {
                self.certificates_in(peer).is_some() && self.certificates_in(peer) == self.certificates_in(&ca)
            };
            Some(CertificateFiles {
                cert: either("cert-file", false)?,
                key: either("key-file", false)?,
                peer_ca: either("trusted-ca-file", true).filter(|peer| !same(peer)).unwrap_or_else(|| ca.clone()),
                peer_cert: either("cert-file", true)?,
                peer_key: either("key-file", true)?,
                ca,
            })
        };
        Tls { files: files(), ..tls.clone() }
    }

    fn profile(&self, option: &str) -> Option<pki::Profile> {
        pki::Profile::of(&self.process.files.get(option)?.certificates)
    }

    /// The addresses under which the inventory names it.
    pub fn addresses(&self) -> impl Iterator<Item = String> {
        self.peer_address().into_iter().chain([self.client().0])
    }

    /// The names in its certificates that new ones would lack. No member may have one of the `addresses` of the others.
    pub fn extra_names(&self, addresses: &[String]) -> Vec<String> {
        let addresses = addresses.iter().cloned();
        let known: Vec<String> =
            addresses.chain([self.name(), "localhost", LOOPBACK, "::1"].map(str::to_owned)).collect();
        let names = ["cert-file", "peer-cert-file"]
            .into_iter()
            .filter_map(|option| self.profile(option))
            .flat_map(|own| own.names);
        let mut names: Vec<String> = names
            .filter(|name| is_extra_name(name) && !known.iter().any(|known| known.eq_ignore_ascii_case(name)))
            .collect();
        names.sort();
        names.dedup();
        names
    }

    fn certificates_in(&self, path: &str) -> Option<&str> {
        self.process.files.values().find(|file| file.path == path).map(|file| file.certificates.as_str())
    }

    /// The folder for `paths.wal`, or as an error the log's own folder if that key cannot describe it. `None`: it is in the data.
    pub fn wal(&self) -> Option<Result<&str, &str>> {
        let Process { data, wal, beside_wal, .. } = &self.process;
        if *wal == format!("{data}/member/wal") {
            return None;
        }
        let is_own = |path: &String| path == wal || path == data || path.ends_with("/lost+found");
        let parent = wal.strip_suffix("/wal").filter(|parent| parent != data && beside_wal.iter().all(is_own));
        Some(parent.ok_or(wal.as_str()))
    }

    /// Whether the member is a static pod with kubeadm's layout, which etcd-ha can stop and start.
    pub fn is_pod_of_kubeadm(&self) -> bool {
        let has_ca_of_kubeadm = self.options.get("trusted-ca-file").is_some_and(|path| path.ends_with("/etcd/ca.crt"));
        let has_unusual_wal = matches!(self.wal(), Some(Err(_)));
        self.process.is_in_pod() && has_ca_of_kubeadm && !has_unusual_wal
    }

    /// What keeps etcd-ha from taking the member over, as the end of a sentence about it.
    pub fn why_read_only(&self) -> Option<&'static str> {
        let tls = self.tls(None);
        let lacks_ca = tls.peers == PeerScheme::Https && !self.process.files.contains_key("peer-trusted-ca-file");
        match self.process.why_read_only() {
            None if matches!(self.wal(), Some(Err(_))) => {
                Some("has a `wal-dir` that is not `wal` in a folder of its own")
            }
            None if lacks_ca => Some("has no `peer-trusted-ca-file`"),
            None if self.options.contains_key("peer-client-cert-file")
                && self.profile("peer-cert-file").is_some_and(|own| !own.client_auth) =>
            {
                Some(
                    "calls its peers with `peer-client-cert-file`, and has a peer certificate that is only for servers",
                )
            }
            None if self.options.contains_key("listen-client-http-urls") => {
                Some("serves its HTTP API on a port of its own")
            }
            why => why,
        }
    }

    /// Its options as the settings for a version.
    pub fn settings(&self, version: &Version) -> Sorted<BTreeMap<String, String>> {
        let mut sorted = Sorted::<BTreeMap<String, String>>::default();
        // The settings of an old version are for the one that takes it over.
        let version = &version.clone().max(Version::new(3, 4, 0));
        let is_auto = self.tls(None).peers == PeerScheme::Auto;
        for (name, value) in &self.options {
            if DESCRIBED.split_whitespace().chain(FILE_OPTIONS).any(|own| own == name)
                || (is_auto && name == "peer-auto-tls")
            {
                continue;
            }
            let is_outside = |output: &str| {
                let is_below = output.strip_prefix("/var/log/").is_some_and(|rest| rest.contains('/'));
                !is_below && !["default", "stderr", "stdout", "systemd/journal"].contains(&output)
            };
            let has_file_outside =
                self.options.get("log-outputs").is_some_and(|outputs| outputs.split(',').any(is_outside));
            let is_of_log = ["log-outputs", "enable-log-rotation", "log-rotation-config-json"].contains(&name.as_str());
            let refused =
                resolve(&etcd::version::for_options(version), &BTreeMap::from([(name.clone(), value.clone())]))
                    .refused
                    .pop();
            let reason = match refused {
                _ if name.starts_with("initial-cluster") || name.starts_with("discovery") => {
                    "only a first start needs that".to_owned()
                }
                _ if name.ends_with("client-cert-file") || name.ends_with("client-key-file") => {
                    "the member calls others with the certificate that it serves".to_owned()
                }
                _ if is_of_log && self.process.beside_log.is_some() => {
                    "other programs use the folder of that log, so etcd logs to the journal".to_owned()
                }
                _ if is_of_log && has_file_outside => {
                    "etcd logs to the journal, or into a folder of its own in /var/log".to_owned()
                }
                Some(_) if name.ends_with("auto-tls") || ["false", "off"].contains(&value.as_str()) => {
                    "no effect".to_owned()
                }
                Some((_, finding)) => managed(name).map_or(finding.message, str::to_owned),
                None => {
                    sorted.kept.insert(name.clone(), value.clone());
                    continue;
                }
            };
            sorted.dropped.push((name.clone(), reason));
        }
        sorted
    }

    /// The lines of its unit, by what a takeover does with them.
    pub fn unit_lines(&self) -> UnitLines {
        UnitLines::of(&self.process)
    }
}
