//! The inventory of a cluster that was found. What all hosts share is written once.

use super::member::{Member, Source};
use etcd::identity::ClusterId;
use model::inventory::{ClientCertificates, ClientSchemes, PeerScheme, Tls, scalar};
use semver::Version;
use std::collections::BTreeMap;
use std::net::IpAddr;

/// Values as YAML, by the paths of their keys.
pub type Keys = BTreeMap<Vec<String>, String>;

/// The keys of an inventory, and those of a host, in the order in which they are written.
const ORDER: &str = "cluster adopted name address unread peer_address extra_names listen service etcd version tls auth certificates paths unit ssh";

/// What the members do not tell.
pub struct Given<'a> {
    /// The name of the cluster, and the user's keys for SSH and for the password.
    pub keys: &'a Keys,
    pub cluster_id: ClusterId,
    pub version: &'a Version,
    /// The path of a CA, for members whose options name none.
    pub ca: Option<&'a str>,
    /// Whether the v2 API has to stay on, although no option says so.
    pub enables_v2: bool,
}

/// A key such as `etcd.version` with its value.
pub fn key(path: &str, value: impl ToString) -> (Vec<String>, String) {
    (path.split('.').map(str::to_owned).collect(), value.to_string())
}

/// A text as YAML. Paths and numbers need no quotes.
pub fn text(value: &str) -> String {
    let is_path = value.starts_with('/') && value.chars().all(|c| c.is_ascii_alphanumeric() || "/._-".contains(c));
    if is_path || ["true", "false"].contains(&value) { value.to_owned() } else { scalar(value) }
}

fn list(values: &[String]) -> String {
    format!("[{}]", values.iter().map(|value| text(value)).collect::<Vec<_>>().join(", "))
}

/// The text of the file.
pub fn inventory_text(members: &[Member], given: &Given<'_>) -> String {
    let is_read_only = members.iter().any(|member| member.why_read_only().is_some());
    let addresses: Vec<String> = members.iter().flat_map(Member::addresses).collect();
    let names_of = |member: &Member| member.extra_names(&addresses);
    let read = || members.iter().filter(|member| member.source.is_read());
    let names = |member: &Member| {
        let mut names = if is_read_only { Vec::new() } else { names_of(member) };
        // Another member's certificate stands for its own.
        let is_shared = |name: &String| {
            read().all(|other| names_of(other).contains(name) && (read().count() > 1 || *name != other.hostname))
        };
        names.retain(|name| member.source.is_read() || is_shared(name));
        names
    };
    let mut hosts: Vec<Keys> =
        members.iter().map(|member| host_keys(member, names(member), given, is_read_only)).collect();
    let mut all = hosts.first().cloned().unwrap_or_default();
    all.retain(|path, value| {
        ["etcd", "paths", "service", "unit"].contains(&path[0].as_str())
            && hosts.iter().all(|host| host.get(path) == Some(value))
    });
    hosts.iter_mut().for_each(|host| host.retain(|path, _| !all.contains_key(path)));
    all.extend(given.keys.clone());
    all.extend([
        key("adopted.cluster_id", format_args!("\"{}\"", given.cluster_id)),
        key("etcd.version", given.version),
    ]);
    all.extend(members.first().map(|member| tls_keys(&member.tls(given.ca))).unwrap_or_default());
    let is_of_kubeadm = is_read_only && read().all(Member::is_pod_of_kubeadm);
    if is_of_kubeadm {
        all.extend([key("adopted.managed_by", "kubeadm")]);
    }
    if is_read_only && !is_of_kubeadm {
        all.extend([key("adopted.read_only", true)]);
    } else {
        // The old unit keeps all its files.
        let service = members.first().and_then(|member| member.process.service()).unwrap_or("etcd");
        let own = [("config", "/etc", ""), ("install", "/opt", ""), ("bin", "/opt", "/bin")];
        all.extend(
            own.map(|(name, top, end)| key(&format!("paths.{name}"), text(&format!("{top}/{service}-ha{end}")))),
        );
    }
    let hosts = hosts.iter().map(|host| lines(host, "    ").replacen("    ", "  - ", 1));
    let head = "# Written by `etcd-ha adopt` from what the hosts have. `etcd-ha help inventory` explains every key.\n";
    format!("{head}{}hosts:\n{}", lines(&all, ""), hosts.collect::<String>())
}

/// The lines of one host, as an item of a list. `addresses` are those of all members.
pub fn entry(member: &Member, addresses: &[String], given: &Given<'_>, is_read_only: bool) -> String {
    let names = if is_read_only { Vec::new() } else { member.extra_names(addresses) };
    lines(&host_keys(member, names, given, is_read_only), "  ").replacen("  ", "- ", 1)
}

/// The text of an inventory that only leads to a host.
pub fn for_ssh(name: &str, address: &str, keys: &Keys) -> String {
    format!("{}hosts: [{{ name: {}, address: {} }}]\n", lines(keys, ""), scalar(name), scalar(address))
}

fn tls_keys(tls: &Tls) -> Keys {
    let word = |value: &dyn std::fmt::Debug| format!("{value:?}").to_lowercase();
    let asks_less = tls.serves_https() && tls.client_certificates != ClientCertificates::Identify;
    let keys = [
        (tls.clients != ClientSchemes::Https).then(|| key("tls.clients", word(&tls.clients))),
        (tls.peers != PeerScheme::Https).then(|| key("tls.peers", word(&tls.peers))),
        asks_less.then(|| key("tls.client_certificates", word(&tls.client_certificates))),
    ];
    keys.into_iter().flatten().collect()
}

fn host_keys(member: &Member, names: Vec<String>, given: &Given<'_>, is_read_only: bool) -> Keys {
    let ((address, port), peer) = (member.client(), member.peer());
    let (mut listen, unit) = (member.listen(), member.unit_lines().kept);
    // With a further address among its names, the member would listen on all.
    if listen.is_empty() && address.parse::<IpAddr>().is_ok() && names.iter().any(|name| name.parse::<IpAddr>().is_ok())
    {
        listen.push(address.clone());
    }
    let keys = [
        Some(key("name", scalar(member.name()))),
        Some(key("address", text(&address))),
        matches!(member.source, Source::Unreachable(_)).then(|| key("unread", true)),
        Some(key("paths.data", text(&member.process.data))),
        (member.ssh != address).then(|| key("ssh.address", text(&member.ssh))),
        member.peer_address().map(|peer| key("peer_address", text(&peer))),
        (!names.is_empty()).then(|| key("extra_names", list(&names))),
        (!listen.is_empty()).then(|| key("listen", list(&listen))),
        (port != 2379).then(|| key("etcd.client_port", port)),
        peer.as_ref().filter(|peer| peer.port() != 2380).map(|peer| key("etcd.peer_port", peer.port())),
        member.has_local_plaintext().then(|| key("etcd.local_plaintext", true)),
        member.process.service().filter(|name| *name != "etcd").map(|name| key("service", text(name))),
        (!unit.is_empty() && !is_read_only).then(|| key("unit", list(&unit))),
        member.wal().map(|wal| {
            wal.map_or_else(|exact| key("paths.wal_dir", text(exact)), |folder| key("paths.wal", text(folder)))
        }),
        given.enables_v2.then(|| key("etcd.settings.enable-v2", true)),
    ];
    let mut keys: Keys = keys.into_iter().flatten().collect();
    let settings = member.settings(given.version).kept;
    keys.extend(settings.iter().map(|(name, value)| key(&format!("etcd.settings.{name}"), text(value))));
    if let Some(files) = member.tls(given.ca).files {
        let has_peer_pair = (&files.peer_cert, &files.peer_key) != (&files.cert, &files.key);
        let paths = [
            ("ca", &files.ca, true),
            ("cert", &files.cert, true),
            ("key", &files.key, true),
            ("peer_ca", &files.peer_ca, files.peer_ca != files.ca),
            ("peer_cert", &files.peer_cert, has_peer_pair),
            ("peer_key", &files.peer_key, has_peer_pair),
        ];
        let paths = paths.into_iter().filter(|(.., is_needed)| *is_needed);
        keys.extend(paths.map(|(name, path, _)| key(&format!("certificates.{name}"), text(path))));
    }
    keys
}

/// The keys in block style, each line after `indent`.
fn lines(keys: &Keys, indent: &str) -> String {
    let place = |name: &String| (ORDER.split(' ').position(|known| known == name).unwrap_or(usize::MAX), name.clone());
    let mut keys: Vec<_> = keys.iter().collect();
    keys.sort_by_key(|(path, _)| path.iter().map(place).collect::<Vec<_>>());
    let (mut text, mut last): (String, &[String]) = (String::new(), &[]);
    for (path, value) in keys {
        let shared = path.iter().zip(last).take_while(|(one, other)| one == other).count();
        for (depth, name) in path.iter().enumerate().skip(shared) {
            let value = if depth + 1 == path.len() { format!(" {value}") } else { String::new() };
            text += &format!("{indent}{}{name}:{value}\n", "  ".repeat(depth));
        }
        last = path;
    }
    text
}
