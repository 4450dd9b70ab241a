//! Which keys and certificates are offered, and in which order.

use russh::keys::Certificate;
use russh::keys::agent::AgentIdentity;
use russh::keys::ssh_key::public::KeyData;

use super::certificate::CertificateFile;
use super::key_file::KeyFile;
use crate::{Login, Unusable};

/// A key or certificate to offer.
#[derive(Clone, Copy)]
pub(super) enum Candidate<'a> {
    Agent(&'a AgentIdentity),
    Key(&'a KeyFile),
    Certificate(&'a CertificateFile),
}

/// The ranks of a group of candidates: the first one by default, the second one if identity files are configured.
///
/// The default is the order of OpenSSH (`pubkey_prepare` in sshconnect2.c). Unlike in OpenSSH, configured identity files
/// come before the other keys of the agent, because servers disconnect after a few refused keys.
type Ranks = (u8, u8);

const CERTIFICATE_FILES: Ranks = (0, 0);
/// Certificates in the agent whose keys are in key files.
const AGENT_CERTIFICATES_OF_FILES: Ranks = (1, 1);
const OTHER_AGENT_CERTIFICATES: Ranks = (2, 4);
/// Keys in the agent that are also in key files.
const AGENT_KEYS_OF_FILES: Ranks = (3, 2);
const OTHER_AGENT_KEYS: Ranks = (4, 5);
const KEY_FILES: Ranks = (5, 3);
/// Key files that do not show their public key without the passphrase. They come last, so that the user is asked for a
/// passphrase only if nothing else helps.
const SEALED_KEY_FILES: Ranks = (6, 6);

/// The candidates in the order in which they are offered.
pub(super) fn candidates<'a>(
    login: &Login,
    keys: &'a [KeyFile],
    certificates: &'a [CertificateFile],
    agent: &'a [AgentIdentity],
) -> Vec<Candidate<'a>> {
    let key_file = |key: &KeyData| keys.iter().position(|file| file.has_key(key));
    let has_certificate = |key: &KeyData| {
        let valid = certificates.iter().filter_map(|file| file.certificate.as_ref().ok());
        valid.map(Certificate::public_key).any(|certified| certified == key)
    };
    let mut ranked: Vec<(Ranks, usize, Candidate<'a>)> = Vec::new();
    ranked.extend(certificates.iter().map(|file| (CERTIFICATE_FILES, 0, Candidate::Certificate(file))));
    for identity in agent {
        let key = identity.public_key();
        let file = key_file(key.key_data());
        if login.identities_only && file.is_none() && !has_certificate(key.key_data()) {
            continue;
        }
        let group = match (identity, file) {
            (AgentIdentity::Certificate { .. }, Some(_)) => AGENT_CERTIFICATES_OF_FILES,
            (AgentIdentity::Certificate { .. }, None) => OTHER_AGENT_CERTIFICATES,
            (AgentIdentity::PublicKey { .. }, Some(_)) => AGENT_KEYS_OF_FILES,
            (AgentIdentity::PublicKey { .. }, None) => OTHER_AGENT_KEYS,
        };
        ranked.push((group, file.unwrap_or_default(), Candidate::Agent(identity)));
    }
    for file in keys {
        let is_sealed = file.public.is_none() && matches!(file.private, Err(Unusable::Encrypted));
        let group = if is_sealed { SEALED_KEY_FILES } else { KEY_FILES };
        ranked.push((group, 0, Candidate::Key(file)));
    }
    let is_default = login.identity.is_empty();
    ranked.sort_by_key(|((default, configured), file, _)| (if is_default { *default } else { *configured }, *file));
    ranked.into_iter().map(|(_, _, candidate)| candidate).collect()
}

#[cfg(test)]
mod tests {
    use russh::keys::ssh_key::certificate::Builder;
    use russh::keys::ssh_key::private::Ed25519Keypair;
    use russh::keys::{PrivateKey, PublicKey};

    use super::*;

    fn key(number: u8) -> PublicKey {
        PrivateKey::from(Ed25519Keypair::from_seed(&[number; 32])).public_key().clone()
    }

    fn certificate(number: u8) -> Certificate {
        let mut builder = Builder::new([0; 16], key(number).key_data().clone(), 0, 1).unwrap();
        builder.all_principals_valid().unwrap();
        builder.sign(&PrivateKey::from(Ed25519Keypair::from_seed(&[99; 32]))).unwrap()
    }

    /// A file with key `number`, or a sealed file.
    fn key_file(number: Option<u8>) -> KeyFile {
        let path = number.map_or("sealed".to_owned(), |number| format!("file{number}"));
        KeyFile { path: path.into(), public: number.map(key), private: Err(Unusable::Encrypted) }
    }

    fn login(configured: bool, identities_only: bool) -> Login {
        Login {
            is_default_user: false,
            identity: if configured { vec!["key".into()] } else { Vec::new() },
            identity_is_required: false,
            identities_only,
            certificates: Vec::new(),
            agent: None,
            methods: Vec::new(),
            password_prompts: 3,
        }
    }

    #[test]
    fn candidates_are_in_order() {
        let agent_keys = |numbers: &[u8]| -> Vec<AgentIdentity> {
            let identity =
                |number: &u8| AgentIdentity::PublicKey { key: key(*number), comment: format!("key{number}") };
            numbers.iter().map(identity).collect()
        };
        let agent_certificates = |numbers: &[u8]| -> Vec<AgentIdentity> {
            let identity = |number: &u8| AgentIdentity::Certificate {
                certificate: certificate(*number),
                comment: format!("cert{number}"),
            };
            numbers.iter().map(identity).collect()
        };
        for (configured, only, files, certificate_files, certified, expected) in [
            (false, false, &[][..], &[][..], &[][..], "key1 key2 key3"),
            (false, false, &[Some(9)], &[], &[], "key1 key2 key3 file9"),
            (false, false, &[Some(3), None], &[], &[], "key3 key1 key2 file3 sealed"),
            (true, false, &[Some(9)], &[], &[], "file9 key1 key2 key3"),
            (true, false, &[None, Some(2)], &[], &[], "key2 file2 key1 key3 sealed"),
            (false, false, &[Some(2), Some(9)], &[], &[1, 2, 5], "cert2 cert1 cert5 key2 key1 key3 file2 file9"),
            (true, false, &[Some(2)], &[2], &[1, 2, 5], "certificate2 cert2 key2 file2 cert1 cert5 key1 key3"),
            (true, true, &[Some(2)], &[5], &[1, 2, 5], "certificate5 cert2 key2 file2 cert5"),
            (false, true, &[Some(9)], &[], &[1, 2, 5], "file9"),
        ] {
            let keys: Vec<KeyFile> = files.iter().copied().map(key_file).collect();
            let certificates: Vec<CertificateFile> = certificate_files
                .iter()
                .map(|number| CertificateFile {
                    path: format!("certificate{number}").into(),
                    certificate: Ok(certificate(*number)),
                })
                .collect();
            let agent = [agent_keys(&[1, 2, 3]), agent_certificates(certified)].concat();
            let found = candidates(&login(configured, only), &keys, &certificates, &agent);
            let names = found.iter().map(|candidate| match candidate {
                Candidate::Agent(identity) => identity.comment().to_owned(),
                Candidate::Key(file) => file.path.display().to_string(),
                Candidate::Certificate(file) => file.path.display().to_string(),
            });
            assert_eq!(names.collect::<Vec<_>>().join(" "), expected);
        }
    }
}
