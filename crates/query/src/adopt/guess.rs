//! Describes a member whose host cannot be read, by the example of another one.

use super::member::{Member, Source, public_url};
use etcd::api::{Listed, MemberUrl, url_host};
use model::desired::served::urls;

/// What is known of such a member.
pub struct Absent {
    pub ssh: String,
    pub listed: Listed,
    /// The name of its host, if that answers.
    pub hostname: Option<String>,
    pub source: Source,
}

/// The example's options and paths, with the name and the addresses of the absent member.
pub fn like(example: &Member, absent: Absent) -> Member {
    let Absent { ssh, listed, hostname, source } = absent;
    let mut member = Member { ssh, source, listed: Some(listed.clone()), ..example.clone() };
    let own = example.listed.as_ref().unwrap_or(&listed);
    let peer = public_url(&own.peer_urls).zip(public_url(&listed.peer_urls));
    let client = public_url(&own.client_urls).zip(public_url(&listed.client_urls));
    let moved = |url: &MemberUrl| {
        let pairs = || client.iter().chain(&peer);
        let host = pairs().find(|(old, _)| old.host() == url.host()).map_or(url.host(), |(_, new)| new.host());
        let host = match &peer {
            // Only its address for peers is known.
            Some((_, new)) if listed.client_urls.is_empty() && host == example.client().0 => new.host(),
            _ => host,
        };
        let port = pairs().find(|(old, _)| old.port() == url.port()).map_or(url.port(), |(_, new)| new.port());
        format!("{}://{}:{port}", if url.has_tls() { "https" } else { "http" }, url_host(host))
    };
    for (name, value) in member.options.iter_mut().filter(|(name, _)| name.ends_with("-urls")) {
        *value = urls(&example.options, name).iter().map(moved).collect::<Vec<_>>().join(",");
    }
    let names = [(example.hostname.as_str(), hostname.as_deref()), (example.name(), Some(&listed.name))];
    let rename = |path: &mut String| {
        let Some((folder, file)) = path.rsplit_once('/') else { return };
        let fits = |old: &str| old.len() > 1 && old != "etcd" && file.contains(old);
        if let Some((old, new)) = names.iter().find_map(|(old, new)| Some((*old, new.filter(|_| fits(old))?))) {
            *path = format!("{folder}/{}", file.replace(old, new));
        }
    };
    let process = &mut member.process;
    process.files.values_mut().for_each(|file| rename(&mut file.path));
    let was_inside = process.wal == format!("{}/member/wal", process.data);
    rename(&mut process.data);
    if was_inside {
        process.wal = format!("{}/member/wal", process.data);
    }
    (process.identity, process.started.version) = (None, None);
    process.user.clear();
    member
}
