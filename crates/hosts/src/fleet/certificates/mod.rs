//! The credentials for calls to the members, and the certificates on the hosts.

pub mod access;
pub mod credentials_input;
pub mod found_certificates;
pub mod in_manifest;
pub mod local_pki;
pub mod member_certificate;
pub mod pki_record;
