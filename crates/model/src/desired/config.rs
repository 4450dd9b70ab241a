//! A member's environment file, and the digest that identifies it and the unit.

use super::addresses::{advertised_url, listening, listening_for_clients, listening_for_peers, peer_scheme, peer_url};
use super::safeguards::ALLOWED_PEER_NAMES;
use crate::cluster::space::{DEFAULT_RETENTION, RETENTION};
use crate::host::{GENERATION, HostFacts, HostLayout, MARK};
use crate::inventory::{ClientCertificates, ClientSchemes, Host, PeerScheme, Safeguards};
use etcd::api::url_host;
use etcd::identity::ClusterId;
use etcd::options::{environment_name, option_name};
use semver::Version;
use sha2::{Digest, Sha256};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::net::{IpAddr, Ipv4Addr};

/// The variable with the cluster's name in the inventory.
pub const CLUSTER: &str = "HA_CLUSTER";
/// The variable with the cluster's ID.
pub const CLUSTER_ID: &str = "HA_CLUSTER_ID";
/// The variable with the token of a new cluster.
pub const TOKEN: &str = "ETCD_INITIAL_CLUSTER_TOKEN";

/// The prefix of etcd's environment variables.
pub const PREFIX: &str = "ETCD_";
/// The prefix of the variables for a member's first start. etcd ignores them once it has data.
const FIRST_START: &str = "ETCD_INITIAL_CLUSTER";
/// The line of an environment file before the options that the user has set.
const SETTINGS: &str = "# From the inventory's settings.\n";

/// The environment file of a member, without the digest of [`with_digest`].
#[must_use]
pub fn environment(host: &Host, facts: &HostFacts, version: &Version, cluster: &str, id: ClusterId) -> String {
    let urls = |listen: &[IpAddr], schemes: &[&str], port: u16| {
        let at = |address: &IpAddr| {
            let host = url_host(&address.to_string());
            schemes.iter().map(move |scheme| format!("{scheme}://{host}:{port}"))
        };
        listen.iter().flat_map(at).collect::<Vec<_>>().join(",")
    };
    // `local` has the schemes for clients on the host itself.
    let with_local = |listen: Vec<IpAddr>, schemes: &[&str], local: &[&str], port: u16| {
        let loopback = [Ipv4Addr::LOCALHOST.into()];
        let has_local = listen.iter().any(IpAddr::is_unspecified) || listen == loopback;
        let all = urls(&listen, schemes, port);
        if has_local && local == schemes { all } else { format!("{all},{}", urls(&loopback, local, port)) }
    };
    let schemes: &[&str] = match host.tls.clients {
        ClientSchemes::Https => &["https"],
        ClientSchemes::Both => &["https", "http"],
        ClientSchemes::Http => &["http"],
    };
    let layout = HostLayout::of(host);
    let mut options = vec![
        ("name", host.name.clone()),
        ("data-dir", host.paths.data.clone()),
        (
            "listen-client-urls",
            with_local(
                listening_for_clients(host, facts),
                schemes,
                if host.local_plaintext { &["http"] } else { schemes },
                host.client_port,
            ),
        ),
        ("advertise-client-urls", advertised_url(host)),
        ("listen-peer-urls", urls(&listening_for_peers(host, facts), &[peer_scheme(host)], host.peer_port)),
        ("initial-advertise-peer-urls", peer_url(host)),
    ];
    options.extend(tls_options(host, &layout));
    if host.paths.wal.is_some() {
        options.push(("wal-dir", layout.wal.clone()));
    }
    if let Some(metrics) = host.metrics {
        let scheme = if metrics.tls { "https" } else { "http" };
        options.push(("listen-metrics-urls", with_local(listening(host, facts), &[scheme], &[scheme], metrics.port)));
    }
    if version.minor < 5 && !host.settings.contains_key("logger") {
        // Log JSON lines, which is the default since 3.5.
        options.push(("logger", "zap".to_owned()));
    }
    let own = options.len();
    options.extend(host.settings.iter().map(|(option, value)| (option.as_str(), value.clone())));
    let mut text = format!("{MARK}\n");
    for (index, (option, value)) in options.iter().enumerate() {
        if index == own {
            text.push_str(SETTINGS);
        }
        let _ = writeln!(text, "{}={}", environment_name(option), quoted(value));
    }
    let _ = writeln!(text, "{CLUSTER}={}\n{CLUSTER_ID}={id}", quoted(cluster));
    text
}

fn tls_options(host: &Host, layout: &HostLayout) -> Vec<(&'static str, String)> {
    let (tls, mut options) = (&host.tls, Vec::new());
    if tls.serves_https() {
        options.extend([
            ("cert-file", layout.certificate("server.pem")),
            ("key-file", layout.certificate("server-key.pem")),
        ]);
        // A CA alone makes etcd demand a certificate.
        if tls.client_certificates != ClientCertificates::Ignore {
            options.push(("trusted-ca-file", layout.certificate("ca.pem")));
        }
        if tls.client_certificates == ClientCertificates::Identify {
            options.push(("client-cert-auth", "true".to_owned()));
        }
    }
    if tls.has_peer_certificate() {
        options.extend([
            ("peer-cert-file", layout.certificate("peer.pem")),
            ("peer-key-file", layout.certificate("peer-key.pem")),
            ("peer-trusted-ca-file", layout.certificate(if tls.has_peer_ca() { "peer-ca.pem" } else { "ca.pem" })),
            ("peer-client-cert-auth", "true".to_owned()),
        ]);
    } else if tls.peers == PeerScheme::Auto {
        options.push(("peer-auto-tls", "true".to_owned()));
    }
    options
}

/// The name of the revocation list in a generation.
pub(super) const REVOCATIONS: &str = "crl.der";
/// The options with which a member refuses revoked certificates. The port for peers would accept a client's, too.
pub const REVOCATION_OPTIONS: [&str; 2] = ["client-crl-file", "peer-crl-file"];

/// Adds the options for these safeguards to an environment file.
#[must_use]
pub fn with_safeguards(environment: &str, host: &Host, safeguards: &Safeguards) -> String {
    let mut head = MARK.to_owned();
    let file = quoted(&HostLayout::of(host).certificate(REVOCATIONS));
    let ports = REVOCATION_OPTIONS.into_iter().zip([host.tls.serves_https(), host.tls.has_peer_certificate()]);
    for (option, has_tls) in ports {
        if safeguards.revocation_list && has_tls {
            let _ = write!(head, "\n{}={file}", environment_name(option));
        }
    }
    if let Some(name) = &safeguards.peer_name {
        let _ = write!(head, "\n{}={}", environment_name(ALLOWED_PEER_NAMES), quoted(name));
    }
    if safeguards.compaction {
        let _ = write!(head, "\n{}={DEFAULT_RETENTION}", environment_name(RETENTION));
    }
    environment.replacen(MARK, &head, 1)
}

/// The environment file for `host` with the safeguards that its member keeps, in order to compare its options with the present ones.
#[must_use]
pub fn comparable_environment(host: &Host, facts: &HostFacts, version: &Version) -> String {
    // The cluster's name and ID are no options of etcd.
    let text = environment(host, facts, version, "", ClusterId(0));
    with_safeguards(&text, host, &Safeguards::of_entry(host, facts).unwrap_or_default())
}

/// An environment file with the options of a member that others have started. No unit reads it.
#[must_use]
pub fn found_environment(host: &Host, variables: &BTreeSet<String>, cluster: &str) -> String {
    let mut text = format!("{MARK}\n");
    for (name, value) in variables.iter().filter_map(|line| line.split_once('=')) {
        let _ = writeln!(text, "{name}={}", quoted(value));
    }
    let id = host.adopted.map(|adopted| adopted.cluster_id.to_string()).unwrap_or_default();
    format!("{text}{CLUSTER}={}\n{CLUSTER_ID}={id}\n", quoted(cluster))
}

/// Quotes a value for systemd's environment files (systemd.exec(5), `EnvironmentFile=`).
fn quoted(value: &str) -> String {
    let plain = |c: char| c.is_ascii_alphanumeric() || "-_./:,=@%+[]*".contains(c);
    if !value.is_empty() && value.chars().all(plain) {
        return value.to_owned();
    }
    let mut text = String::from("\"");
    for c in value.chars() {
        if matches!(c, '"' | '\\' | '$' | '`') {
            text.push('\\');
        }
        text.push(c);
    }
    text.push('"');
    text
}

/// Reverts [`quoted`].
fn unquoted(value: &str) -> String {
    let Some(inner) = value.strip_prefix('"').and_then(|rest| rest.strip_suffix('"')) else { return value.to_owned() };
    let mut text = String::new();
    let mut characters = inner.chars();
    while let Some(c) = characters.next() {
        text.extend(if c == '\\' { characters.next() } else { Some(c) });
    }
    text
}

/// Adds the digest of everything that the process depends on to an environment file. The environment of the process
/// then contains it.
#[must_use]
pub fn with_digest(environment: &str, digest: &str) -> String {
    format!("{environment}{GENERATION}={digest}\n")
}

/// The value of a variable in an environment file of etcd-ha.
#[must_use]
pub fn value_of<'a>(environment: &'a str, name: &str) -> Option<&'a str> {
    environment.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix('='))
}

/// The peer URL that an environment file of etcd-ha advertises.
#[must_use]
pub fn peer_url_in(environment: &str) -> Option<&str> {
    value_of(environment, "ETCD_INITIAL_ADVERTISE_PEER_URLS")
}

/// The lines of an environment file that set options of etcd. Layout 1 also has those for the first start there, which do not count.
#[must_use]
pub fn effective(environment: &str) -> Vec<&str> {
    environment.lines().filter(|line| line.starts_with(PREFIX) && !line.starts_with(FIRST_START)).collect()
}

/// The variables in an environment file that set options of etcd, as `NAME=value`.
#[must_use]
pub fn options_in(environment: &str) -> BTreeSet<String> {
    let options = effective(environment).into_iter().filter_map(|line| line.split_once('='));
    options.map(|(name, value)| format!("{name}={}", unquoted(value))).collect()
}

/// An option that differs between two environment files. `None` is etcd's default.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OptionChange {
    /// The name of the flag, without the dashes.
    pub name: String,
    pub old: Option<String>,
    pub new: Option<String>,
}

/// The options in the lines of an environment file, by the names of their flags.
#[must_use]
pub fn values(text: &str) -> BTreeMap<String, String> {
    let pairs = effective(text).into_iter().filter_map(|line| line.split_once('='));
    pairs.map(|(name, value)| (option_name(name), unquoted(value))).collect()
}

/// The inventory's settings from which an environment file was made.
#[must_use]
pub fn settings_in(environment: &str) -> BTreeMap<String, String> {
    let settings = environment.split_once(SETTINGS).unwrap_or_default().1;
    // Lines that were appended by hand are no settings.
    values(settings.split(&format!("\n{CLUSTER}=")).next().unwrap_or_default())
}

/// The options that differ between two environment files.
#[must_use]
pub fn option_changes(old: &str, new: &str) -> Vec<OptionChange> {
    let (old, new) = (values(old), values(new));
    let names: BTreeSet<&String> = old.keys().chain(new.keys()).collect();
    let change =
        |name: &String| OptionChange { name: name.clone(), old: old.get(name).cloned(), new: new.get(name).cloned() };
    names.into_iter().map(change).filter(|change| change.old != change.new).collect()
}

/// Whether a process with these variables runs with other options than `desired`, in the form of [`options_in`]. If the
/// unit has drop-ins, additional options are allowed.
#[must_use]
pub fn runs_with_others(variables: &BTreeSet<String>, desired: &BTreeSet<String>, has_drop_ins: bool) -> bool {
    !desired.is_subset(variables) || (!has_drop_ins && additional(variables, desired).next().is_some())
}

/// The variables beyond `desired`, except for those that a member gets for its first start only.
pub fn additional<'a>(
    variables: &'a BTreeSet<String>,
    desired: &'a BTreeSet<String>,
) -> impl Iterator<Item = &'a String> {
    variables.difference(desired).filter(|variable| !variable.starts_with(FIRST_START))
}

/// A digest of everything that a process depends on: binary, configuration, unit and CA. It does not include the other
/// certificates and the revocation list, since etcd reads them at each handshake.
#[must_use]
pub fn digest(archive_sha256: &str, environment: &str, unit: &str, ca_pem: &str) -> String {
    let mut hash = Sha256::new();
    for part in [archive_sha256, &effective(environment).join("\n"), unit, ca_pem] {
        hash.update((part.len() as u64).to_be_bytes());
        hash.update(part);
    }
    data_encoding::HEXLOWER.encode(&hash.finalize()[..8])
}

#[cfg(test)]
mod tests;
