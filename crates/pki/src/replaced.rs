//! The client certificates that are no longer in the folder. Each stays valid until it is revoked.

use super::authority::parse;
use super::details::serial;
use super::error::PkiError;
use super::folder::Folder;
use super::pem;
use std::collections::BTreeSet;

/// A name and a serial number in each line.
const REPLACED: &str = "replaced";

/// Notes the certificate `<name>.pem` in `place`, before it is replaced or deleted.
pub(super) fn note_replaced(folder: &Folder, place: &Folder, name: &str) -> Result<(), PkiError> {
    let der = place.read(&format!("{name}.pem"))?.and_then(|text| pem::first_certificate(&text));
    let line = der.and_then(|der| Some(format!("{name} {}", serial(&parse(&der).ok()?))));
    folder.add_lines(REPLACED, line)
}

/// The serial numbers that were noted under a name.
pub(super) fn serials_of(folder: &Folder, name: &str) -> Result<BTreeSet<String>, PkiError> {
    let lines = folder.lines(REPLACED)?;
    Ok(lines.iter().filter_map(|line| line.strip_prefix(name)?.strip_prefix(' ')).map(str::to_owned).collect())
}
