//! The files of private keys, which can be encrypted: PKCS#8 with PBES2 (RFC 5958, RFC 8018), compatible with OpenSSL.

use super::error::{Flaw, PkiError};
use super::key::{Key, SecretPem};
use super::passphrase::Passphrase;
use super::pem::{self, ENCRYPTED_KEY};
use pkcs8::der::Decode as _;
use pkcs8::der::asn1::{AnyRef, OctetStringRef};
use pkcs8::pkcs5::pbes2::{Kdf, Parameters};
use pkcs8::pkcs5::{self, EncryptionScheme, scrypt};
use pkcs8::{EncodePrivateKey as _, EncryptedPrivateKeyInfoRef, PrivateKeyInfoRef};
use rcgen::KeyPair;
use rsa::pkcs1::DecodeRsaPrivateKey as _;
use zeroize::Zeroizing;

/// The scrypt parameters (RFC 7914) that OWASP recommends within 32 MiB, the limit that OpenSSL has by default.
const LOG_N: u8 = 14;
const BLOCK_SIZE: u32 = 8;
const PARALLELISM: u32 = 5;

/// The most expensive key derivation that is tried. Keys that need more would block this program or use up its memory.
const MAX_ITERATIONS: u32 = 20_000_000;
const MAX_MEMORY: u64 = 1 << 30;
const MAX_BLOCKS: u64 = 1 << 25;

/// Reads the first private key in `text`, which must not be encrypted.
pub(super) fn read_plain(text: &str) -> Result<Key, Flaw> {
    read(text, None)?.ok_or(Flaw::LegacyEncryption)
}

/// Reads the first private key in `text`: PKCS#8, PKCS#1 (RSA) or SEC1 (P-256, P-384), the formats of OpenSSL, cfssl and step.
/// Returns `None` if it is encrypted and there is no passphrase.
pub(super) fn read(text: &str, passphrase: Option<&Passphrase>) -> Result<Option<Key>, Flaw> {
    let block = pem::blocks(text)
        .map_err(|problem| Flaw::Damaged(problem.to_owned()))?
        .into_iter()
        .find(|block| block.label.ends_with("PRIVATE KEY"))
        .ok_or(Flaw::Empty("private key"))?;
    if block.encrypted {
        return Err(Flaw::LegacyEncryption);
    }
    let unsupported = || Flaw::Unsupported(block.label.clone());
    // The library's error is left out, since it could quote the key.
    let damaged = || Flaw::Damaged(format!("its `{}` block cannot be read", block.label));
    // ring reads only PKCS#8.
    let converted = match block.label.as_str() {
        "PRIVATE KEY" => None,
        "RSA PRIVATE KEY" => Some(rsa::PrivateKey::from_pkcs1_der(&block.der).map_err(|_| damaged())?.to_pkcs8_der()),
        "EC PRIVATE KEY" => match p256::SecretKey::from_sec1_der(&block.der) {
            Ok(key) => Some(key.to_pkcs8_der()),
            Err(_) => Some(p384::SecretKey::from_sec1_der(&block.der).map_err(|_| unsupported())?.to_pkcs8_der()),
        },
        pem::ENCRYPTED_KEY => return decrypt(&block.der, passphrase),
        _ => return Err(unsupported()),
    };
    let converted = converted.transpose().map_err(|_| damaged())?;
    let der = converted.as_ref().map_or(block.der.as_slice(), |der| der.as_bytes());
    match KeyPair::try_from(der) {
        Ok(key) => Ok(Some(Zeroizing::new(key))),
        Err(_) if PrivateKeyInfoRef::try_from(der).is_ok() => Err(unsupported()),
        Err(_) => Err(damaged()),
    }
}

/// Decrypts a key from the DER bytes of an `EncryptedPrivateKeyInfo`. Returns `None` if there is no passphrase.
fn decrypt(der: &[u8], passphrase: Option<&Passphrase>) -> Result<Option<Key>, Flaw> {
    let Ok(info) = EncryptedPrivateKeyInfoRef::try_from(der) else {
        // The structure is right if only the cipher is unknown.
        let parts = AnyRef::from_der(der).and_then(|whole| {
            whole.sequence(|parts| {
                AnyRef::decode(parts)?;
                <&OctetStringRef>::decode(parts).map(drop)
            })
        });
        return Err(match parts {
            Ok(()) => unsupported(),
            Err(_) => Flaw::Damaged(format!("its `{ENCRYPTED_KEY}` block cannot be read")),
        });
    };
    match &info.encryption_algorithm {
        EncryptionScheme::Pbes2(parameters) if is_affordable(&parameters.kdf) => {}
        _ => return Err(unsupported()),
    }
    let Some(passphrase) = passphrase else { return Ok(None) };
    let der = info.decrypt(passphrase.bytes()).map_err(|error| match error {
        pkcs8::Error::EncryptedPrivateKey(
            pkcs5::Error::UnsupportedAlgorithm { .. } | pkcs5::Error::AlgorithmParametersInvalid { .. },
        ) => unsupported(),
        _ => Flaw::WrongPassphrase,
    })?;
    match KeyPair::try_from(der.as_bytes()) {
        Ok(key) => Ok(Some(Zeroizing::new(key))),
        Err(_) if PrivateKeyInfoRef::try_from(der.as_bytes()).is_ok() => {
            Err(Flaw::Unsupported("PRIVATE KEY".to_owned()))
        }
        // With a wrong passphrase, one padding in 256 is valid by chance, but what it leaves is not a key.
        Err(_) => Err(Flaw::WrongPassphrase),
    }
}

fn unsupported() -> Flaw {
    Flaw::Unsupported(ENCRYPTED_KEY.to_owned())
}

/// Whether deriving the key takes a bounded time and amount of memory.
fn is_affordable(kdf: &Kdf) -> bool {
    match kdf {
        Kdf::Pbkdf2(parameters) => parameters.iteration_count <= MAX_ITERATIONS,
        Kdf::Scrypt(parameters) => {
            let (r, p) = (u64::from(parameters.block_size), u64::from(parameters.parallelization));
            let blocks = parameters.cost_parameter.saturating_mul(r);
            blocks.saturating_mul(128) <= MAX_MEMORY && blocks.saturating_mul(p) <= MAX_BLOCKS
        }
        _ => false,
    }
}

/// Encodes a key, encrypted if there is a passphrase.
pub(super) fn encode(key: &KeyPair, passphrase: Option<&Passphrase>) -> Result<SecretPem, PkiError> {
    let Some(passphrase) = passphrase else { return Ok(SecretPem::of(key)) };
    let failed = |reason: String| PkiError::Failed { action: "encrypt the CA key".to_owned(), reason };
    let (mut salt, mut iv) = ([0; 16], [0; 16]);
    getrandom::fill(&mut salt).and_then(|()| getrandom::fill(&mut iv)).map_err(|error| failed(error.to_string()))?;
    let encrypt = || {
        let cost =
            scrypt::Params::new(LOG_N, BLOCK_SIZE, PARALLELISM).map_err(|_| pkcs8::Error::ParametersMalformed)?;
        let parameters = Parameters::generate_scrypt_aes256cbc(cost, &salt, iv)?;
        PrivateKeyInfoRef::try_from(key.serialized_der())?.encrypt_with_params(parameters, passphrase.bytes())
    };
    let der = encrypt().map_err(|error: pkcs8::Error| failed(error.to_string()))?;
    Ok(SecretPem::new(pem::encode(ENCRYPTED_KEY, der.as_bytes())))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::key::generate_one;
    use crate::settings::KeyAlgorithm;
    use pkcs8::der::Encode as _;
    use pkcs8::pkcs5::pbes2::{Pbkdf2Params, ScryptParams};

    fn passphrase(text: &str) -> Passphrase {
        Passphrase::new(Zeroizing::new(text.to_owned())).unwrap()
    }

    #[test]
    fn only_the_passphrase_decrypts_a_key() {
        for algorithm in [KeyAlgorithm::EcdsaP256, KeyAlgorithm::Rsa2048] {
            let key = generate_one(algorithm).unwrap();
            let text = encode(&key, Some(&passphrase("p"))).unwrap();
            assert_ne!(text, encode(&key, Some(&passphrase("p"))).unwrap(), "salt and IV are new each time");
            assert!(read(text.expose(), None).unwrap().is_none());
            assert_eq!(read(text.expose(), Some(&passphrase("p "))).err(), Some(Flaw::WrongPassphrase));
            let decrypted = read(text.expose(), Some(&passphrase("p"))).unwrap().unwrap();
            assert_eq!(decrypted.serialized_der(), key.serialized_der());
        }
    }

    #[test]
    fn a_wrong_passphrase_is_never_taken_for_a_damaged_key() {
        let key = generate_one(KeyAlgorithm::EcdsaP256).unwrap();
        // A cheap key derivation, for enough attempts that some leave a valid padding.
        let parameters = Parameters::generate_pbkdf2_sha256_aes256cbc(1, &[7; 16], [9; 16]).unwrap();
        let data = parameters.encrypt("right", key.serialized_der()).unwrap();
        let data = OctetStringRef::new(&data).unwrap();
        let info = EncryptedPrivateKeyInfoRef { encryption_algorithm: parameters.into(), encrypted_data: data };
        let der = info.to_der().unwrap();
        for number in 0..2000 {
            let wrong = decrypt(&der, Some(&passphrase(&number.to_string())));
            assert_eq!(wrong.err(), Some(Flaw::WrongPassphrase), "{number}");
        }
        assert!(decrypt(&der, Some(&passphrase("right"))).unwrap().is_some());
    }

    #[test]
    fn rejects_expensive_key_derivation() {
        let scrypt = |cost_parameter, block_size, parallelization| {
            let salt = Pbkdf2Params::hmac_sha256(1, &[0; 8]).unwrap().salt;
            Kdf::Scrypt(ScryptParams { salt, cost_parameter, block_size, parallelization, key_length: None })
        };
        let pbkdf2 = |iterations| Kdf::Pbkdf2(Pbkdf2Params::hmac_sha256(iterations, &[0; 8]).unwrap());
        for (kdf, affordable) in [
            (pbkdf2(600_000), true),
            (pbkdf2(20_000_001), false),
            (scrypt(1 << 14, 8, 5), true),
            (scrypt(1 << 20, 8, 1), true),
            (scrypt(1 << 21, 8, 1), false),
            (scrypt(1 << 14, 8, 1000), false),
            (scrypt(u64::MAX, u16::MAX, u16::MAX), false),
        ] {
            assert_eq!(is_affordable(&kdf), affordable, "{kdf:?}");
        }
    }

    #[test]
    fn says_what_is_wrong_with_a_key() {
        let block = |label: &str| format!("-----BEGIN {label}-----\nAAEC\n-----END {label}-----\n");
        let damaged = |problem: &str| Flaw::Damaged(problem.to_owned());
        let cases = [
            (String::new(), Flaw::Empty("private key")),
            (block("CERTIFICATE"), Flaw::Empty("private key")),
            (block("ENCRYPTED PRIVATE KEY"), damaged("its `ENCRYPTED PRIVATE KEY` block cannot be read")),
            (
                "-----BEGIN RSA PRIVATE KEY-----\nProc-Type: 4,ENCRYPTED\n\nAAEC\n-----END RSA PRIVATE KEY-----\n"
                    .to_owned(),
                Flaw::LegacyEncryption,
            ),
            (block("OPENSSH PRIVATE KEY"), Flaw::Unsupported("OPENSSH PRIVATE KEY".to_owned())),
            (block("PRIVATE KEY"), damaged("its `PRIVATE KEY` block cannot be read")),
            ("-----BEGIN PRIVATE KEY-----\nAA".to_owned(), damaged("its PEM text is cut off")),
        ];
        for (text, flaw) in cases {
            assert_eq!(read_plain(&text).err(), Some(flaw), "{text}");
        }
    }
}
