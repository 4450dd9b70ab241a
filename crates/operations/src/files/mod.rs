//! Reads the user's files on the controller. The model only gets their text.

mod ansible;
mod document;
mod inventory;
mod pki_folder;

pub use ansible::{Imported, from_ansible, mistaken};
pub use document::read_document;
pub use inventory::{load_inventory, parse_inventory, read_inventory_text};
pub use pki_folder::{ca_without_client_certificate, is_client_of_etcd_ha};
