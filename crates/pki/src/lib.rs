//! The certificate authority (CA) of a cluster, and the certificates that it issues.
//!
//! [`Pki::load_or_issue`] reads the folder on the controller and issues in memory what is missing or outdated. It
//! writes nothing, so that a plan can call it. [`Pki::persist`] writes the result.

mod adopted;
mod authority;
mod ca_files;
mod certificates;
mod client;
mod client_name;
mod connected;
mod details;
mod endpoints;
mod error;
mod fingerprint;
mod folder;
mod former;
mod issue;
mod key;
mod key_command;
mod key_file;
mod kind;
mod leaf;
mod mark;
mod member_record;
mod names;
mod next_ca;
mod passphrase;
mod peer_name;
mod pem;
mod pkcs12;
mod presented;
mod profile;
mod record;
mod renewal;
mod replaced;
mod revocation;
mod rotating;
mod rotation;
mod served;
mod settings;
mod show;
mod situation;
mod trust;
mod upkeep;
mod validity;
mod verify;

pub use adopted::{Adopted, Signers, details, is_key_of, only_certificates, overlap};
pub use ca_files::CaKey;
pub use certificates::{Change, MemberCertificates, Pki};
pub use client::{
    ClientCertificate, ClientFiles, ClientRequest, ExpiringClient, IssuedClient, client_certificate, client_files,
    client_names, create_clients_folder, expiring_clients, issue_client, pem_bundle, require_issuable,
    write_client_files, write_private_file,
};
pub use client_name::ClientName;
pub use connected::Connected;
pub use details::Details;
pub use endpoints::{list_recorded_clients, note_endpoint_times, withdraw_endpoints};
pub use error::{CaProblem, EXPIRED_CA, Flaw, PkiError};
pub use fingerprint::Fingerprint;
pub use former::former_cas;
pub use key::{Pair, SecretPem};
pub use key_command::KeyCommand;
pub use kind::Kind;
pub use leaf::Reason;
pub use mark::Mark;
pub use member_record::{LeavingCertificate, list_cached_certificates};
pub use passphrase::{Passphrase, PassphraseProvider, PassphraseRequest};
pub use peer_name::{PEER_NAME, PeerName};
pub use pkcs12::pkcs12;
pub use presented::{MemberChains, PresentedSerial, find_presented_serials};
pub use profile::{Profile, list_member_certificates};
pub use record::Record;
pub use renewal::renew_ca;
pub use revocation::{
    Revocations, is_revoked, require_known, require_signing_key, revoke, revoked_serials, store_revocations_of_members,
};
pub use rotating::{Trusted, begin_rotation, end_rotation, enter_stage};
pub use rotation::{Rotation, Stage};
pub use served::{Inspection, Inspector, Role, ServedFlaw};
pub use settings::{CaFiles, KeyAlgorithm, Member, Settings, Subject};
pub use show::{CertificateInfo, show};
pub use situation::{HeldCertificates, Holding, Situation};
pub use trust::{admin_accepted_by, chains_to, end_of_trust, has_other_cas, is_issued_by, not_after, shared_cas};
pub use upkeep::update_folder;
pub use validity::format_time;
