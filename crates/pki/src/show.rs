//! The certificates in the PKI folder, for `etcd-ha certs show`.

use super::authority::{Authority, parse};
use super::details::Details;
use super::error::PkiError;
use super::folder::{self, Folder};
use super::kind::Kind;
use super::pem;
use super::revocation::Revocations;
use super::rotation::Rotation;
use super::settings::Settings;
use super::validity::{self, in_seconds};
use common::error::Error;
use serde::Serialize;
use std::io;
use std::path::{Path, PathBuf};
use time::OffsetDateTime;

const UNUSED: &str = "not in use: the inventory names another CA";
const OTHER_CA: &str = "another CA issued it";

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct CertificateInfo {
    pub file: PathBuf,
    /// The purpose, if the name of the file says it.
    #[serde(flatten)]
    pub kind: Option<Kind>,
    /// The contents, if they can be parsed.
    #[serde(flatten)]
    pub details: Option<Details>,
    /// Why the certificate cannot be used.
    pub problems: Vec<String>,
}

/// The certificates of the CA and of the PKI folder, damaged ones included. Writes nothing.
///
/// # Errors
/// If the folder cannot be read.
pub fn show(settings: &Settings, now: OffsetDateTime) -> Result<Vec<CertificateInfo>, PkiError> {
    let now = in_seconds(now);
    let folder = Folder::open(&settings.dir)?;
    let (rotation, settings) = (Rotation::read(settings)?, &settings.issuing()?);
    let files = settings.ca_files();
    let (authority, ca_problem) = match settings.authority(None, now) {
        Ok(authority) => (Some(authority), None),
        Err(PkiError::NoCertificates(_)) => (None, None),
        Err(error) => (None, Some(Error::from(error).line())),
    };
    let mut shown = match folder::read(&files.certificate) {
        Ok(text) => of_text(&files.certificate, Some(Kind::Authority), &text, now),
        Err(error) if error.kind() == io::ErrorKind::NotFound && ca_problem.is_none() => Vec::new(),
        Err(error) => vec![CertificateInfo::damaged(&files.certificate, Some(Kind::Authority), error.to_string())],
    };
    if let (Some(first), Some(problem)) = (shown.first_mut(), ca_problem) {
        // This problem names the certificate that causes it.
        first.problems = vec![problem];
    }
    for stem in folder.certificate_stems()? {
        match kind_of(&stem) {
            Some(Kind::Authority) if !files.external => {}
            Some(Kind::Authority) if folder.read("ca.pem")? == folder::read(&files.certificate).ok() => {}
            kind => shown.append(&mut of_file(&folder, &stem, kind, authority.as_ref(), now)),
        }
    }
    let clients = folder.clients();
    for stem in clients.certificate_stems()? {
        let kind = Some(Kind::Client { client: stem.clone() });
        shown.append(&mut of_file(&clients, &stem, kind, authority.as_ref(), now));
    }
    let revoked = Revocations::read(&folder).unwrap_or_default().serials;
    let is_revoked =
        |info: &&mut CertificateInfo| info.details.as_ref().is_some_and(|details| revoked.contains(&details.serial));
    shown.iter_mut().filter(is_revoked).for_each(|info| info.problems.push("it is revoked".to_owned()));
    if rotation.is_some() {
        // Both CAs are in use, and the folder's `ca.pem` may have the new one, too.
        let mut seen = std::collections::BTreeSet::new();
        shown.retain(|info| info.details.as_ref().is_none_or(|details| seen.insert(details.serial.clone())));
        shown
            .iter_mut()
            .for_each(|info| info.problems.retain(|problem| ![UNUSED, OTHER_CA].contains(&problem.as_str())));
    }
    Ok(shown)
}

/// The certificates in a file of the folder.
fn of_file(
    folder: &Folder,
    stem: &str,
    kind: Option<Kind>,
    authority: Option<&Authority>,
    now: OffsetDateTime,
) -> Vec<CertificateInfo> {
    let name = format!("{stem}.pem");
    let file = folder.file(&name);
    let text = match folder.read(&name) {
        Ok(text) => text.unwrap_or_default(),
        Err(error) => return vec![CertificateInfo::damaged(&file, kind, Error::from(error).line())],
    };
    let is_authority = kind == Some(Kind::Authority);
    let mut infos = of_text(&file, kind, &text, now);
    let Some(first) = infos.first_mut() else { return infos };
    if is_authority {
        first.problems.push(UNUSED.to_owned());
    } else if let Some(der) = pem::first_certificate(&text)
        && let Ok(certificate) = parse(&der)
    {
        if authority.is_some_and(|authority| !authority.issued(&certificate)) {
            first.problems.push(OTHER_CA.to_owned());
        }
        first.problems.extend(folder.read_key(stem, &certificate).err().map(|error| match error {
            PkiError::Unusable { problem, .. } => problem,
            error => Error::from(error).line(),
        }));
    }
    infos
}

/// The purpose of `<stem>.pem` in the PKI folder.
fn kind_of(stem: &str) -> Option<Kind> {
    match stem {
        "ca" => Some(Kind::Authority),
        "admin" => Some(Kind::Admin),
        _ => {
            let server = stem.strip_suffix("-server").map(|member| Kind::Server { member: member.to_owned() });
            server.or_else(|| Some(Kind::Peer { member: stem.strip_suffix("-peer")?.to_owned() }))
        }
    }
}

/// The certificates in `text`, or one entry with the problem if there are none.
fn of_text(file: &Path, kind: Option<Kind>, text: &str, now: OffsetDateTime) -> Vec<CertificateInfo> {
    let certificates = match pem::chain(text) {
        Ok(certificates) => certificates,
        Err(problem) => return vec![CertificateInfo::damaged(file, kind, problem)],
    };
    let info = |der: &Vec<u8>| match parse(der).and_then(|certificate| Details::new(&certificate, now)) {
        Ok(details) => {
            let problems = validity::problem(details.not_before, details.not_after, now).into_iter().collect();
            CertificateInfo { file: file.to_owned(), kind: kind.clone(), details: Some(details), problems }
        }
        Err(problem) => CertificateInfo::damaged(file, kind.clone(), problem),
    };
    certificates.iter().map(info).collect()
}

impl CertificateInfo {
    fn damaged(file: &Path, kind: Option<Kind>, problem: String) -> Self {
        Self { file: file.to_owned(), kind, details: None, problems: vec![problem] }
    }
}
