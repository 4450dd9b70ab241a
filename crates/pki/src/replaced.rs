//! The client certificates that are no longer in the folder. Each stays valid until it is revoked.

use super::authority::parse;
use super::details::serial;
use super::error::PkiError;
use super::folder::Folder;
use super::pem;
use std::collections::BTreeSet;

/// A name and a serial number in each line.
pub(super) const REPLACED: &str = "replaced";

/// Notes the certificate `<name>.pem` in `place`, before it is replaced or deleted.
pub(super) fn note_replaced(folder: &Folder, place: &Folder, name: &str) -> Result<(), PkiError> {
    let serial = place.read(&format!("{name}.pem"))?.and_then(|text| serial_in(&text));
    folder.add_lines(REPLACED, serial.map(|serial| format!("{name} {serial}")))
}

/// The serial number of the first certificate in a text.
pub(super) fn serial_in(text: &str) -> Option<String> {
    Some(serial(&parse(&pem::first_certificate(text)?).ok()?))
}

/// The serial numbers that were noted under a name.
pub(super) fn serials_of(folder: &Folder, name: &str) -> Result<BTreeSet<String>, PkiError> {
    let lines = folder.lines(REPLACED)?;
    Ok(lines.iter().filter_map(|line| line.strip_prefix(name)?.strip_prefix(' ')).map(str::to_owned).collect())
}
