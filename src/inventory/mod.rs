//! The inventory: the desired state of a cluster, as the user writes it.
//!
//! `schema` has the keys and their types, `check` fills in the defaults and checks the rules, and `model` has the result.

mod ansible;
mod backup;
mod check;
mod edit;
mod edit_hosts;
mod file;
mod load;
mod model;
mod rules;
mod schema;
mod select;
mod source;
mod spec;
mod spellings;
mod starter;
mod tls;
mod values;

pub use crate::yaml::{DocumentError, Problem};
pub use ansible::{Imported, from_ansible};
pub use backup::{BackupSettings, BackupTarget, Place, Retention};
pub use edit::{with_digests, with_version};
pub use edit_hosts::{with_address, with_entry, with_host, without_certificates, without_host};
pub use file::{load_inventory, parse_inventory, read_inventory_text};
pub use model::{
    Adopted, Become, ClientNetworks, Firewall, Hardening, Host, Inventory, Metrics, Paths, ROOT, Source, WHY_NOT_ROOT,
    ca_without_client_certificate, is_client_of_etcd_ha,
};
pub use rules::is_unit_line;
pub(crate) use rules::{is_extra_name, is_loopback};
pub use schema::json_schema;
pub use select::NoSuchHost;
pub use spec::{KeyChange, MemberSpec, SharedSpec, Treatment};
pub use starter::{NewHost, SCHEMA_FILE, scalar, starter, starter_for};
pub use tls::{CertificateFiles, ClientCertificates, ClientSchemes, PeerScheme, Tls};
