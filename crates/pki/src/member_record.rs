//! The lines of the hosts' record about members' certificates, by which those of a removed member are revoked.

use super::error::PkiError;
use super::folder::{self, Folder};
use super::profile::Profile;
use super::record::Record;
use super::replaced::serial_in;
use super::settings::Settings;
use super::trust::is_issued_by;
use std::collections::BTreeSet;

/// Stands for the serial number of a certificate that is not known.
const UNKNOWN_SERIAL: &str = "-";

/// A certificate of a member whose removal has begun. The removal may have been refused afterwards.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LeavingCertificate {
    pub member: String,
    pub address: String,
    /// `None` stands for the certificates that neither a host nor the PKI folder had.
    pub serial: Option<String>,
    /// The rotations of the CA that had begun by then, without aborted ones.
    earlier_rotations: usize,
}

impl LeavingCertificate {
    pub(super) fn parse(line: &str) -> Option<Self> {
        let ["leaving", member, address, rotations, serial] = line.split(' ').collect::<Vec<_>>()[..] else {
            return None;
        };
        let is_address = address.split(':').all(|part| part.is_empty() || is_member_name(part));
        if !is_member_name(member) || !is_address || !(serial == UNKNOWN_SERIAL || is_serial(serial)) {
            return None;
        }
        Some(Self {
            member: member.to_owned(),
            address: address.to_owned(),
            serial: if serial == UNKNOWN_SERIAL { None } else { Some(serial.to_owned()) },
            earlier_rotations: rotations.parse().ok()?,
        })
    }
}

/// Whether a word from a host is safe as a part of file names and of printed commands.
pub(super) fn is_member_name(word: &str) -> bool {
    word.starts_with(|first: char| first.is_ascii_alphanumeric())
        && word.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte))
}

/// Whether a word is a serial number in hexadecimal.
pub(super) fn is_serial(word: &str) -> bool {
    (1..=64).contains(&word.len()) && word.len().is_multiple_of(2) && word.bytes().all(|byte| byte.is_ascii_hexdigit())
}

/// Reads the server and the peer certificate that the PKI folder has for a member at `address`.
///
/// # Errors
/// If the folder cannot be read.
pub fn list_cached_certificates(settings: &Settings, member: &str, address: &str) -> Result<Vec<String>, PkiError> {
    let folder = Folder::new(&settings.dir);
    let mut certificates = Vec::new();
    for port in ["server", "peer"] {
        let Some(certificate) = folder.read(&format!("{member}-{port}.pem"))? else { continue };
        // A successor with the same name may have its certificates already.
        if Profile::of(&certificate).is_some_and(|profile| profile.covers(address)) {
            certificates.push(certificate.to_string());
        }
    }
    Ok(certificates)
}

impl Record {
    /// Records those of the `certificates` that this machine's CA has issued for `member`. A host may show any certificate.
    ///
    /// # Errors
    /// If the CA's certificate exists, and cannot be read.
    pub fn note_member(&mut self, settings: &Settings, member: &str, certificates: &[String]) -> Result<(), PkiError> {
        let path = settings.ca_files().certificate;
        if !path.exists() {
            return Ok(());
        }
        let ca = folder::read(&path).map_err(|source| PkiError::Read { path, source })?;
        for certificate in certificates {
            let Some(serial) = serial_in(certificate) else { continue };
            let line = format!("member {member} {serial}");
            if self.0.contains(&line) {
                continue;
            }
            let names_member = Profile::of(certificate).is_some_and(|profile| profile.covers(member));
            if names_member && is_issued_by(certificate, &ca) {
                self.add(&line);
            }
        }
        Ok(())
    }

    /// Whether any certificate is recorded for this member.
    #[must_use]
    pub fn knows_member(&self, member: &str) -> bool {
        self.after(&format!("member {member}")).next().is_some()
    }

    /// Records that the removal of a member begins, by one line for each of its certificates. [`LeavingCertificate`] reads those lines.
    /// `may_have_unrecorded_certificates` adds a line for the certificates whose serial numbers nobody knows.
    pub fn note_leaving(&mut self, member: &str, address: &str, may_have_unrecorded_certificates: bool) {
        let mut serials = self.list_serials_of(member);
        if serials.is_empty() || may_have_unrecorded_certificates {
            serials.insert(UNKNOWN_SERIAL.to_owned());
        }
        // Only a rotation that begins later drops every CA that may have signed these certificates.
        let earlier_rotations = self.count_finished_rotations() + self.open().count();
        for serial in serials {
            self.add(&format!("leaving {member} {address} {earlier_rotations} {serial}"));
        }
    }

    fn list_serials_of(&self, member: &str) -> BTreeSet<String> {
        self.after(&format!("member {member}")).map(str::to_owned).collect()
    }

    fn count_finished_rotations(&self) -> usize {
        self.after("finished").count()
    }

    /// The certificates of members whose removal has begun, unless a later rotation has dropped their CA.
    #[must_use]
    pub fn list_leaving_certificates(&self) -> Vec<LeavingCertificate> {
        let finished_rotations = self.count_finished_rotations();
        let certificates = self.0.iter().filter_map(|line| LeavingCertificate::parse(line));
        certificates.filter(|certificate| certificate.earlier_rotations >= finished_rotations).collect()
    }

    /// Whether the removal of a member with this name has begun.
    #[must_use]
    pub fn has_leaving_member(&self, name: &str) -> bool {
        self.after(&format!("leaving {name}")).next().is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::former::digest;

    fn record(lines: &[&str]) -> Record {
        let mut record = Record::default();
        for line in lines {
            record.add(line);
        }
        record
    }

    fn leaving_serials(record: &Record) -> Vec<Option<String>> {
        record.list_leaving_certificates().into_iter().map(|certificate| certificate.serial).collect()
    }

    #[test]
    fn a_removal_lists_all_certificates_of_that_member_until_a_later_rotation_ends() {
        let mut record = record(&["member a 01", "member a 02", "member ab 03", &format!("finished {}", digest("1"))]);
        record.note_leaving("a", "2001:db8::1", false);
        record.note_leaving("c", "c.example", false);
        assert_eq!(leaving_serials(&record), [Some("01".to_owned()), Some("02".to_owned()), None]);
        record.add(&format!("finished {}", digest("2")));
        assert_eq!(leaving_serials(&record), []);
    }

    #[test]
    fn one_host_cannot_have_a_certificate_revoked() {
        let honest = record(&["member a 01"]);
        let lying = record(&["member a 01", "member a 99", "leaving b 10.0.0.2 0 98"]);
        let mut agreed = Record::agreed_by(&[&honest, &honest, &lying]);
        agreed.note_leaving("a", "10.0.0.1", false);
        assert_eq!(leaving_serials(&agreed), [Some("01".to_owned())]);
    }

    #[test]
    fn names_that_are_no_hosts_are_not_read() {
        assert!(record(&["member ../a 01", "leaving -a x 0 01", "leaving a $(x) 0 01", "leaving a x 0 0"]).is_empty());
    }
}
