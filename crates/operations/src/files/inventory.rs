//! Reads inventories on this machine.

use crate::files::ansible::mistaken;
use crate::files::read_document;
use common::files::without_byte_order_mark;
use model::inventory::Inventory;
use model::inventory::load::FORMAT;
use model::yaml::DocumentError;
use std::path::Path;

/// # Errors
/// The file cannot be read, or has problems. The error has all of them.
pub fn load_inventory(path: &Path) -> Result<Inventory, DocumentError> {
    parse_inventory(path, &read_inventory_text(path)?)
}

/// The text of an inventory file, unchecked.
///
/// # Errors
/// The file cannot be read, or is not text.
pub fn read_inventory_text(path: &Path) -> Result<String, DocumentError> {
    read_document(FORMAT, path)
}

/// Parses an inventory in which `~` is the home of the current user. `path` is its file, which need not exist.
///
/// # Errors
/// The text has problems, or is an inventory of Ansible.
pub fn parse_inventory(path: &Path, text: &str) -> Result<Inventory, DocumentError> {
    let home = std::env::var_os("HOME").filter(|home| !home.is_empty());
    Inventory::parse(path, text, home.as_ref().map(Path::new)).map_err(|error| {
        match mistaken(path, without_byte_order_mark(text)) {
            Some(finding) => FORMAT.unusable(path, finding),
            None => error,
        }
    })
}
