//! Merges the clients' endpoints of the PKI folder with those that the hosts have recorded. The later `connect` wins.

use super::client_name::ClientName;
use super::connected::{Connected, FOLDER};
use super::error::PkiError;
use super::folder::{Folder, NewFile};
use super::record::Record;
use super::settings::Settings;
use std::collections::BTreeSet;
use std::fmt;
use time::OffsetDateTime;

/// The file beside the clients' files that says when each was written. It has lines of the hosts' record.
const TIMES_FILE: &str = ".times";
/// The time of a file from a release that kept no times. Any recorded endpoints take precedence.
const UNKNOWN_TIME: u64 = 0;

/// The endpoints that a client was given at one time. A client without any is gone.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct EndpointsLine {
    client: Connected,
    /// In milliseconds since the epoch.
    time: u64,
}

impl EndpointsLine {
    /// Reads `endpoints NAME KIND TIME URL...`. A host may send anything, and the kind appears in a printed command.
    pub(super) fn parse(line: &str) -> Option<Self> {
        let words: Vec<&str> = line.split(' ').collect();
        let ["endpoints", name, kind, time, urls @ ..] = words.as_slice() else { return None };
        let is_plain_word = !kind.is_empty() && kind.chars().all(|letter| letter.is_ascii_lowercase());
        if !is_plain_word || !urls.iter().all(|url| is_plain_url(url)) {
            return None;
        }
        let endpoints = urls.iter().map(|url| (*url).to_owned()).collect();
        let client = Connected { name: name.parse().ok()?, kind: (*kind).to_owned(), endpoints };
        Some(Self { client, time: time.parse().ok()? })
    }

    /// Reads the newest line of each client, and ignores all other lines.
    pub(super) fn parse_newest(lines: &BTreeSet<String>) -> Vec<Self> {
        let mut parsed: Vec<Self> = lines.iter().filter_map(|line| Self::parse(line)).collect();
        parsed.sort_by_cached_key(|line| (line.client.file_name(), std::cmp::Reverse(line.time)));
        parsed.dedup_by_key(|line| line.client.file_name());
        parsed
    }

    /// Whether this line tells more than the `known` ones: its client is unknown, or has got other endpoints since.
    pub(super) fn is_news_beside(&self, known: &[Self]) -> bool {
        match known.iter().find(|other| other.client.is_same_client(&self.client)) {
            Some(other) => self.time > other.time && self.client != other.client,
            None => !self.client.endpoints.is_empty(),
        }
    }
}

fn is_plain_url(url: &str) -> bool {
    !url.is_empty() && url.chars().all(|letter| letter.is_ascii_alphanumeric() || ":/.-_[]%".contains(letter))
}

impl fmt::Display for EndpointsLine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Connected { name, kind, endpoints } = &self.client;
        write!(f, "endpoints {name} {kind} {}", self.time)?;
        endpoints.iter().try_for_each(|url| write!(f, " {url}"))
    }
}

/// Lists the folder's clients with their times. A file that was edited or deleted counts as a little later than its noted time.
pub(super) fn list_lines_of_folder(settings: &Settings) -> Result<Vec<EndpointsLine>, PkiError> {
    let files = Connected::all(settings)?;
    let noted_lines = Folder::new(&settings.dir).sub(FOLDER).lines(TIMES_FILE)?;
    let mut lines = EndpointsLine::parse_newest(&noted_lines);
    for line in &mut lines {
        let file = files.iter().find(|file| file.is_same_client(&line.client));
        let present_endpoints = file.map(|file| file.endpoints.clone()).unwrap_or_default();
        if present_endpoints != line.client.endpoints {
            line.client.endpoints = present_endpoints;
            line.time = line.time.saturating_add(1);
        }
    }
    for client in files {
        if !lines.iter().any(|line| line.client.is_same_client(&client)) {
            lines.push(EndpointsLine { client, time: UNKNOWN_TIME });
        }
    }
    Ok(lines)
}

/// Notes in the folder that these clients have got their endpoints now. The folder's other clients keep their times.
///
/// # Errors
/// If the folder cannot be read or written.
pub fn note_endpoint_times(settings: &Settings, clients: &[Connected], now: OffsetDateTime) -> Result<(), PkiError> {
    const NANOSECONDS_PER_MILLISECOND: i128 = 1_000_000;
    let time = u64::try_from(now.unix_timestamp_nanos() / NANOSECONDS_PER_MILLISECOND).unwrap_or(UNKNOWN_TIME);
    let mut lines = list_lines_of_folder(settings)?;
    for client in clients {
        lines.retain(|line| !line.client.is_same_client(client));
        lines.push(EndpointsLine { client: client.clone(), time });
    }
    let folder = Folder::new(&settings.dir).sub(FOLDER);
    let texts: BTreeSet<String> = lines.iter().map(ToString::to_string).collect();
    if texts == folder.lines(TIMES_FILE)? {
        return Ok(());
    }
    folder.write(&[], &[NewFile::public(TIMES_FILE, texts.into_iter().map(|text| text + "\n").collect())])
}

/// Notes in the folder that a revoked client is gone, also if another copy of the folder has given it its endpoints.
///
/// # Errors
/// If the folder cannot be read or written.
pub fn withdraw_endpoints(
    settings: &Settings,
    record: &Record,
    name: &ClientName,
    now: OffsetDateTime,
) -> Result<(), PkiError> {
    let mut gone_clients = Vec::new();
    for line in record.newest_endpoints() {
        if line.client.name == *name {
            gone_clients.push(Connected { endpoints: Vec::new(), ..line.client });
        }
    }
    note_endpoint_times(settings, &gone_clients, now)
}

/// Lists the clients that `connect` has given endpoints, from any copy of the PKI folder. If a minority of the hosts has later
/// endpoints for a client, the list has that client twice: a host that lies can add a client, but hide none.
///
/// # Errors
/// If the folder cannot be read.
pub fn list_recorded_clients(settings: &Settings, hosts: &[&Record]) -> Result<Vec<Connected>, PkiError> {
    let trusted_lines = Record::agreed_by(hosts).with_endpoints_of_folder(settings)?.newest_endpoints();
    let mut clients: Vec<Connected> = trusted_lines.iter().map(|line| line.client.clone()).collect();
    for line in hosts.iter().flat_map(|record| record.newest_endpoints()) {
        if line.is_news_beside(&trusted_lines) && !clients.contains(&line.client) {
            clients.push(line.client);
        }
    }
    clients.retain(|client| !client.endpoints.is_empty());
    let is_only_issued = |client: &Connected| client.kind == Connected::CERTIFICATE;
    let connected_names: Vec<ClientName> =
        clients.iter().filter(|client| !is_only_issued(client)).map(|client| client.name.clone()).collect();
    clients.retain(|client| !is_only_issued(client) || !connected_names.contains(&client.name));
    Ok(clients)
}
