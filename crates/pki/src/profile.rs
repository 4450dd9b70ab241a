//! The properties of a certificate on which etcd's TLS options depend.

use super::authority::parse;
use super::error::PkiError;
use super::folder::Folder;
use super::settings::{KeyAlgorithm, Member, Settings};
use super::{leaf, names, pem};
use x509_parser::public_key::PublicKey;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Profile {
    pub common_name: String,
    /// Addresses, and DNS names in lower case.
    pub names: Vec<String>,
    pub is_rsa: bool,
    pub server_auth: bool,
    pub client_auth: bool,
}

/// Reads the server certificates of all members that were ever deployed with this folder. Damaged ones are left out.
///
/// # Errors
/// If the folder cannot be read.
pub fn list_member_certificates(settings: &Settings) -> Result<Vec<Profile>, PkiError> {
    let folder = Folder::new(&settings.dir);
    let mut profiles = Vec::new();
    for file in folder.pem_files()? {
        let Some(member) = file.strip_suffix("-server.pem") else { continue };
        // Earlier releases kept the clients' certificates here, and the name of a client may end like that.
        if folder.file(&format!("{member}-peer.pem")).exists() {
            profiles.extend(folder.read(&file)?.and_then(|text| Profile::of(&text)));
        }
    }
    Ok(profiles)
}

impl Profile {
    /// That of the first certificate in a text.
    #[must_use]
    pub fn of(text: &str) -> Option<Self> {
        Self::of_der(&pem::first_certificate(text)?)
    }

    #[must_use]
    pub fn of_der(der: &[u8]) -> Option<Self> {
        let certificate = &parse(der).ok()?;
        let usage = certificate.extended_key_usage().ok()?.map(|usage| usage.value);
        let names = leaf::names(certificate).ok()?.into_iter().map(|name| name.to_string());
        Some(Self {
            common_name: leaf::common_name(certificate),
            names: names.filter(|name| names::Name::parse(name).is_some()).collect(),
            is_rsa: matches!(certificate.public_key().parsed(), Ok(PublicKey::RSA(_))),
            server_auth: usage.is_none_or(|usage| usage.any || usage.server_auth),
            client_auth: usage.is_none_or(|usage| usage.any || usage.client_auth),
        })
    }

    /// That of the certificates that the member would be issued.
    #[must_use]
    pub fn planned(member: &Member, key: KeyAlgorithm) -> Self {
        Self {
            common_name: member.name.clone(),
            names: names::of_member(member).unwrap_or_default().iter().map(ToString::to_string).collect(),
            is_rsa: key != KeyAlgorithm::EcdsaP256,
            server_auth: true,
            client_auth: true,
        }
    }

    /// Whether it is valid for an address or a DNS name.
    #[must_use]
    pub fn covers(&self, name: &str) -> bool {
        let Some(name) = names::Name::parse(name.trim_matches(['[', ']'])).map(|name| name.to_string()) else {
            return false;
        };
        self.names.contains(&name)
            || name.split_once('.').is_some_and(|(_, domain)| self.names.contains(&format!("*.{domain}")))
    }
}
