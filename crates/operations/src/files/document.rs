//! Reads the text of an inventory or a playbook.

use model::yaml::{DocumentError, Format, MAX_SIZE};
use std::io;
use std::path::Path;

/// Loads the text of a file.
pub fn read_document(format: Format, path: &Path) -> Result<String, DocumentError> {
    let text = common::files::read(path, MAX_SIZE).and_then(|bytes| {
        String::from_utf8(bytes).map_err(|error| {
            let offset = error.utf8_error().valid_up_to();
            let line = error.as_bytes().iter().take(offset).filter(|byte| **byte == b'\n').count() + 1;
            let problem = format!("it is not UTF-8 text (byte {offset}, line {line})");
            io::Error::new(io::ErrorKind::InvalidData, problem)
        })
    });
    text.map_err(|source| DocumentError::Unreadable { file: format.file(path), source })
}
