//! The inventory: the desired state of a cluster, as the user writes it.
//!
//! `schema` has the keys and their types, `check` fills in the defaults and checks the rules, and `model` has the result.

mod backup;
mod check;
mod clients;
mod edit;
mod edit_hosts;
pub mod load;
mod model;
mod rules;
mod safeguards;
mod schema;
mod select;
mod source;
mod spec;
pub mod spellings;
pub mod starter;
mod tls;
mod values;

pub use crate::yaml::{DocumentError, Problem};
pub use backup::{BackupSettings, BackupTarget, Place, Retention, is_recipient};
pub use clients::{ClientKind, DeclaredClient, UserSettings, certificates_name_users, patroni_prefix};
pub use edit::{with_cluster_id, with_digests, with_version};
pub use edit_hosts::{
    states_data_path, with_address, with_data_path, with_entry, with_host, without_certificates, without_host,
};
pub use model::{
    Adopted, Become, ClientNetworks, Confirm, Firewall, Hardening, Host, Inventory, Metrics, Paths, ROOT, Source,
    WHY_NOT_ROOT,
};
pub use rules::{is_extra_name, is_loopback, is_unit_line};
pub use safeguards::{SafeguardGoal, Safeguards};
pub use schema::build_usual_schema;
pub use select::{NoSuchHost, advise_inventory_flag};
pub use spec::{ClientSpec, KeyChange, MemberSpec, SharedSpec, Treatment};
pub use spellings::json_schema;
pub use starter::{NewHost, SCHEMA_FILE, scalar, starter, starter_for};
pub use tls::{CertificateFiles, ClientCertificates, ClientSchemes, PeerScheme, Tls};
