//! What the hosts record of the PKI beside the members' CA file and revocation list, since a PKI folder may be an old copy:
//!
//! ```text
//! issued NAME SERIAL     a client certificate
//! expires SERIAL TIME    its end, in seconds since the epoch
//! endpoints NAME KIND TIME URL...   what `connect KIND` has given a client at that millisecond; no URL if the client is gone
//! member NAME SERIAL     a certificate that a member has had
//! leaving NAME ADDRESS ROTATIONS SERIAL   a certificate of a member whose removal has begun, after so many rotations; `-` if unknown
//! begun ID DIGEST        a rotation to the CA file with this SHA-256
//! finished ID
//! aborted ID
//! since TIME             the first deploy, in seconds since the epoch
//! lost                   a restore has brought a cluster here whose record was on other hosts
//! ```
//!
//! Lines are only added, so two records merge into their union.

use super::client::client_names;
use super::client_name::{ADMIN, ClientName};
use super::endpoints::{EndpointsLine, list_lines_of_folder};
use super::error::PkiError;
use super::folder::Folder;
use super::former::digest;
use super::member_record::{LeavingCertificate, is_member_name, is_serial};
use super::replaced::{REPLACED, serial_in};
use super::rotation::{Rotation, Stage};
use super::settings::Settings;
use super::trust::not_after;
use std::collections::BTreeSet;
use time::OffsetDateTime;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Record(pub(super) BTreeSet<String>);

impl Record {
    /// All client certificates that the PKI folder has or had.
    ///
    /// # Errors
    /// If the folder cannot be read.
    pub fn of_clients(settings: &Settings) -> Result<Self, PkiError> {
        let (folder, mut record) = (Folder::open(&settings.dir)?, Self::default());
        let mut issued = folder.lines(REPLACED)?;
        for name in client_names(settings)?.iter().filter_map(|name| name.parse::<ClientName>().ok()) {
            let certificate = folder.holding(&name).read(&format!("{name}.pem"))?.unwrap_or_default();
            let Some(serial) = serial_in(&certificate) else { continue };
            issued.insert(format!("{name} {serial}"));
            if !name.is_admin()
                && let Some(end) = not_after(&certificate)
            {
                record.add(&format!("expires {serial} {}", end.unix_timestamp()));
            }
        }
        issued.iter().for_each(|line| record.add(&format!("issued {line}")));
        Ok(record)
    }

    /// Adds a line, unless it is none of a record. A host may send anything.
    pub fn add(&mut self, line: &str) {
        let is_hexadecimal = |word: &str| word.len() <= 64 && word.bytes().all(|byte| byte.is_ascii_hexdigit());
        let is_digest = |word: &str| word.len() == 64 && is_hexadecimal(word);
        let is_valid = match line.split(' ').collect::<Vec<_>>()[..] {
            ["issued", name, serial] => name.parse::<ClientName>().is_ok() && is_serial(serial),
            ["member", name, serial] => is_member_name(name) && is_serial(serial),
            ["leaving", ..] => LeavingCertificate::parse(line).is_some(),
            ["expires", serial, time] => is_hexadecimal(serial) && time.parse::<i64>().is_ok(),
            ["endpoints", ..] => EndpointsLine::parse(line).is_some(),
            ["begun", id, digest] => is_digest(id) && is_digest(digest),
            ["finished" | "aborted", id] => is_digest(id),
            ["since", time] => time.parse::<i64>().is_ok(),
            ["lost"] => true,
            _ => false,
        };
        self.0.extend(is_valid.then(|| line.to_owned()));
    }

    #[must_use]
    pub fn merged(mut self, other: &Self) -> Self {
        self.0.extend(other.0.iter().cloned());
        self
    }

    /// Merges the records of several hosts. An expiry or new endpoints can lift a refusal, and a removal revokes a member's
    /// certificates. So such a line counts only if most of the hosts with a record have it. One host cannot spread a false one.
    #[must_use]
    pub fn agreed_by(hosts: &[&Self]) -> Self {
        let record_count = hosts.iter().filter(|record| !record.0.is_empty()).count();
        let mut agreed = Self::default();
        for line in hosts.iter().flat_map(|record| &record.0) {
            let needs_majority =
                ["expires ", "endpoints ", "member ", "leaving "].iter().any(|kind| line.starts_with(kind));
            let witness_count = hosts.iter().filter(|record| record.0.contains(line)).count();
            if !needs_majority || 2 * witness_count > record_count {
                agreed.0.insert(line.clone());
            }
        }
        agreed
    }

    /// Adds the endpoints that the PKI folder has given to clients, unless the record has the same or later ones.
    ///
    /// # Errors
    /// If the folder cannot be read.
    pub fn with_endpoints_of_folder(mut self, settings: &Settings) -> Result<Self, PkiError> {
        let recorded_lines = self.newest_endpoints();
        for line in list_lines_of_folder(settings)? {
            if line.is_news_beside(&recorded_lines) {
                self.add(&line.to_string());
            }
        }
        Ok(self)
    }

    /// The last line with the endpoints of each client.
    pub(super) fn newest_endpoints(&self) -> Vec<EndpointsLine> {
        EndpointsLine::parse_newest(&self.0)
    }

    /// The applications that have a certificate which is neither among the `revoked` serial numbers, nor known to have expired.
    #[must_use]
    pub fn list_valid_clients(&self, revoked: &BTreeSet<String>, now: OffsetDateTime) -> BTreeSet<String> {
        let mut names = BTreeSet::new();
        for (name, serial, end) in self.list_client_certificates() {
            let has_expired = end.is_some_and(|end| end <= now);
            if !has_expired && !revoked.contains(serial) {
                names.insert(name.to_owned());
            }
        }
        names
    }

    /// The name and the serial number of each certificate of an application, with its end if that is known.
    #[must_use]
    pub fn list_client_certificates(&self) -> Vec<(&str, &str, Option<OffsetDateTime>)> {
        let mut certificates = Vec::new();
        for (name, serial) in self.after("issued").filter_map(|rest| rest.split_once(' ')) {
            let end = self.after(&format!("expires {serial}")).filter_map(|time| time.parse::<i64>().ok()).max();
            if name != ADMIN {
                certificates.push((name, serial, end.and_then(|end| OffsetDateTime::from_unix_timestamp(end).ok())));
            }
        }
        certificates
    }

    /// Adds how far a rotation has come. It takes the place of any other.
    #[must_use]
    pub fn with_rotation(mut self, rotation: &Rotation) -> Self {
        let own = &rotation.id;
        let mut lines = vec![format!("begun {own} {}", digest(&rotation.new))];
        match rotation.stage {
            Stage::Drop => lines.push(format!("finished {own}")),
            Stage::Abort => lines.push(format!("aborted {own}")),
            _ if self.is_aborted(own) => {}
            _ => lines.extend(self.open().filter(|(id, _)| id != own).map(|(id, _)| format!("aborted {id}"))),
        }
        self.0.extend(lines);
        self
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn note_beginning(&mut self, now: OffsetDateTime) {
        self.0.insert(format!("since {}", now.unix_timestamp()));
    }

    /// Whether the record is known to be younger than `time`.
    #[must_use]
    pub fn begins_after(&self, time: OffsetDateTime) -> bool {
        let beginning = self.after("since").filter_map(|since| since.parse::<i64>().ok()).min();
        beginning.is_some_and(|beginning| beginning > time.unix_timestamp())
    }

    pub fn note_loss(&mut self) {
        self.0.insert("lost".to_owned());
    }

    /// Whether an earlier record was lost. Each rotation in this one is later than that loss.
    #[must_use]
    pub fn has_loss(&self) -> bool {
        self.0.contains("lost")
    }

    /// The lines that `other` lacks.
    #[must_use]
    pub fn lines_beyond(&self, other: &Self) -> String {
        self.0.difference(&other.0).flat_map(|line| [line, "\n"]).collect()
    }

    pub(super) fn after<'a>(&'a self, start: &'a str) -> impl Iterator<Item = &'a str> {
        self.0.iter().filter_map(move |line| line.strip_prefix(start)?.strip_prefix(' '))
    }

    /// The ID and the digest of each rotation.
    fn rotations(&self) -> impl Iterator<Item = (&str, &str)> {
        self.after("begun").filter_map(|rest| rest.split_once(' '))
    }

    pub(super) fn open(&self) -> impl Iterator<Item = (&str, &str)> {
        self.rotations().filter(|(id, _)| !self.is_aborted(id) && !self.0.contains(&format!("finished {id}")))
    }

    /// The digests of the rotations that have not ended, except `own`. Each comes with whether it repeats an aborted one.
    pub fn other_rotations<'a>(&'a self, own: Option<&'a str>) -> impl Iterator<Item = (&'a str, bool)> {
        let repeats = |digest: &str| self.rotations().any(|(id, other)| other == digest && self.is_aborted(id));
        self.open().filter(move |(id, _)| Some(*id) != own).map(move |(_, digest)| (digest, repeats(digest)))
    }

    #[must_use]
    pub fn has_finished_rotation(&self) -> bool {
        self.after("finished").next().is_some()
    }

    #[must_use]
    pub fn is_aborted(&self, id: &str) -> bool {
        self.0.contains(&format!("aborted {id}"))
    }

    /// The serial numbers that were issued under a name.
    #[must_use]
    pub fn serials_of(&self, name: &ClientName) -> Vec<String> {
        self.after(&format!("issued {name}")).map(str::to_owned).collect()
    }

    /// The names of the applications with a certificate in this record that the `hosts` lack, unless it is `revoked`.
    #[must_use]
    pub fn list_clients_unknown_to(&self, hosts: &Self, revoked: &BTreeSet<String>) -> BTreeSet<String> {
        let mut names = BTreeSet::new();
        for line in self.0.difference(&hosts.0) {
            if let ["issued", name, serial] = line.split(' ').collect::<Vec<_>>()[..]
                && name != ADMIN
                && !revoked.contains(serial)
            {
                names.insert(name.to_owned());
            }
        }
        names
    }

    /// Notes them in the PKI folder, so that a revocation covers the certificates of other copies.
    ///
    /// # Errors
    /// If the folder cannot be written.
    pub fn note_serials_of(&self, name: &ClientName, settings: &Settings) -> Result<(), PkiError> {
        let lines = self.serials_of(name).into_iter().map(|serial| format!("{name} {serial}"));
        Folder::open(&settings.dir)?.add_lines(REPLACED, lines)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rotation(stage: Stage, new: &str) -> Rotation {
        Rotation {
            stage,
            id: digest(&format!("id of {new}")),
            old: String::new(),
            old_of_peers: String::new(),
            new: new.to_owned(),
        }
    }

    #[test]
    fn only_lines_of_a_record_are_read() {
        let mut record = Record::default();
        for line in
            ["issued app 0a1b", "issued app2 ff", "issued app", "issued app xyz", "issued ../a 01", "begun 12", ""]
        {
            record.add(line);
        }
        assert_eq!(record.lines_beyond(&Record::default()), "issued app 0a1b\nissued app2 ff\n");
        assert_eq!(record.serials_of(&"app".parse().unwrap()), ["0a1b"]);
    }

    #[test]
    fn a_rotation_lasts_until_it_ends_or_another_takes_its_place() {
        let begun = Record::default().with_rotation(&rotation(Stage::Trust, "a"));
        let open = |stage, new| {
            begun
                .clone()
                .with_rotation(&rotation(stage, new))
                .other_rotations(None)
                .map(|(new, _)| new.to_owned())
                .collect::<Vec<_>>()
        };
        assert_eq!(open(Stage::Switch, "a"), [digest("a")]);
        assert_eq!(open(Stage::Trust, "b"), [digest("b")]);
        assert_eq!(open(Stage::Abort, "b"), [digest("a")]);
        assert!(open(Stage::Drop, "a").is_empty() && open(Stage::Abort, "a").is_empty());
        let again = Rotation { id: digest("again"), ..rotation(Stage::Trust, "a") };
        let record = begun.with_rotation(&rotation(Stage::Abort, "a")).with_rotation(&again);
        assert!(!record.is_aborted(&again.id) && record.other_rotations(Some(&again.id)).next().is_none());
        assert_eq!(record.other_rotations(None).collect::<Vec<_>>(), [(digest("a").as_str(), true)]);
    }
}
