//! The algorithms that a connection offers: the defaults, or those that ssh_config allows, in its order.

use std::borrow::Cow;

use russh::keys::{Algorithm, EcdsaCurve, HashAlg};
use russh::{Preferred, cipher, kex, mac};

use super::host_key::Expected;
use crate::{Algorithms, ErrorKind, HostKeyFacts};

/// The kind in [`ErrorKind::NoCommonAlgorithm`] for host keys.
pub(super) const HOST_KEY: &str = "host key";
/// The keyword in [`ErrorKind::NoAlgorithmAllowed`] for host keys.
pub(super) const HOST_KEY_ALGORITHMS: &str = "HostKeyAlgorithms";

/// In OpenSSH's order, followed by two groups that OpenSSH lacks. Hosts in FIPS mode allow only the NIST curves and the groups,
/// and a large group takes seconds of CPU time.
const KEY_EXCHANGES: [kex::Name; 12] = [
    kex::MLKEM768X25519_SHA256,
    kex::CURVE25519,
    kex::CURVE25519_PRE_RFC_8731,
    kex::ECDH_SHA2_NISTP256,
    kex::ECDH_SHA2_NISTP384,
    kex::ECDH_SHA2_NISTP521,
    kex::DH_GEX_SHA256,
    kex::DH_G16_SHA512,
    kex::DH_G18_SHA512,
    kex::DH_G14_SHA256,
    kex::DH_G15_SHA512,
    kex::DH_G17_SHA512,
];

/// AES-GCM is the fastest with AES instructions, which servers have.
const CIPHERS: [cipher::Name; 5] =
    [cipher::AES_256_GCM, cipher::CHACHA20_POLY1305, cipher::AES_256_CTR, cipher::AES_192_CTR, cipher::AES_128_CTR];

/// Authenticated ciphers, which use no MAC.
const AUTHENTICATED_CIPHERS: [cipher::Name; 3] = [cipher::AES_256_GCM, cipher::AES_128_GCM, cipher::CHACHA20_POLY1305];

/// Extensions that are negotiated in the list of key exchanges. Strict key exchange prevents the Terrapin attack.
const KEX_EXTENSIONS: [kex::Name; 2] = [kex::EXTENSION_SUPPORT_AS_CLIENT, kex::EXTENSION_OPENSSH_STRICT_KEX_AS_CLIENT];

const HOST_KEYS: [Algorithm; 6] = [
    Algorithm::Ed25519,
    Algorithm::Ecdsa { curve: EcdsaCurve::NistP256 },
    Algorithm::Ecdsa { curve: EcdsaCurve::NistP384 },
    Algorithm::Ecdsa { curve: EcdsaCurve::NistP521 },
    Algorithm::Rsa { hash: Some(HashAlg::Sha512) },
    Algorithm::Rsa { hash: Some(HashAlg::Sha256) },
];

/// The algorithms to offer. Host keys of the types in `rejected` are not requested again.
///
/// # Errors
/// russh supports nothing that ssh_config allows.
pub(super) fn preferred(
    allowed: &Algorithms,
    expected: &Expected,
    rejected: &[HostKeyFacts],
) -> Result<Preferred, ErrorKind> {
    let mut kex = KEY_EXCHANGES.to_vec();
    if !allowed.kex.is_empty() {
        kex = restrict("KexAlgorithms", &allowed.kex, kex::ALL_KEX_ALGORITHMS, &[kex::NONE])?;
    }
    kex.extend(KEX_EXTENSIONS);
    let mut ciphers = CIPHERS.to_vec();
    if !allowed.ciphers.is_empty() {
        ciphers = restrict("Ciphers", &allowed.ciphers, cipher::ALL_CIPHERS, &[cipher::NONE, cipher::CLEAR])?;
    }
    let mut macs = Preferred::DEFAULT.mac.into_owned();
    if !allowed.macs.is_empty() {
        match restrict("MACs", &allowed.macs, mac::ALL_MAC_ALGORITHMS, &[mac::NONE]) {
            Ok(allowed) => macs = allowed,
            // An empty list of MACs is not allowed. Without other ciphers, the default ones are offered but not used.
            Err(error) => {
                ciphers.retain(|cipher| AUTHENTICATED_CIPHERS.contains(cipher));
                if ciphers.is_empty() {
                    return Err(error);
                }
            }
        }
    }
    let (keys, certificates) = host_keys(&allowed.host_keys, expected, rejected);
    if keys.is_empty() && certificates.is_empty() {
        let known: Vec<String> = HOST_KEYS.iter().map(ToString::to_string).collect();
        return Err(none_allowed(HOST_KEY_ALGORITHMS, &allowed.host_keys, &known));
    }
    Ok(Preferred {
        kex: Cow::Owned(kex),
        key: Cow::Owned(keys),
        host_key_certificates: Cow::Owned(certificates),
        cipher: Cow::Owned(ciphers),
        mac: Cow::Owned(macs),
        ..Preferred::DEFAULT
    })
}

/// The algorithms in `known` but not in `excluded` that ssh_config allows, in its order.
fn restrict<N: AsRef<str> + Copy + PartialEq>(
    keyword: &'static str,
    allowed: &[String],
    known: &[&N],
    excluded: &[N],
) -> Result<Vec<N>, ErrorKind> {
    let known: Vec<N> = known.iter().map(|name| **name).filter(|name| !excluded.contains(name)).collect();
    let find = |allowed: &String| known.iter().find(|known| known.as_ref() == allowed).copied();
    let found: Vec<N> = allowed.iter().filter_map(find).collect();
    if found.is_empty() {
        let known: Vec<String> = known.iter().map(|name| name.as_ref().to_owned()).collect();
        return Err(none_allowed(keyword, allowed, &known));
    }
    Ok(found)
}

fn none_allowed(keyword: &'static str, allowed: &[String], known: &[String]) -> ErrorKind {
    ErrorKind::NoAlgorithmAllowed { keyword, allowed: allowed.join(", "), known: known.join(", ") }
}

/// The host key types to request, without and with a certificate. Known types come first.
fn host_keys(allowed: &[String], expected: &Expected, rejected: &[HostKeyFacts]) -> (Vec<Algorithm>, Vec<Algorithm>) {
    let (keys, mut certificates) = if allowed.is_empty() {
        (HOST_KEYS.to_vec(), HOST_KEYS.to_vec())
    } else {
        // SHA-1 has to be allowed explicitly.
        let known = || HOST_KEYS.into_iter().chain([Algorithm::Rsa { hash: None }]);
        let named = |name: fn(&Algorithm) -> String| {
            let find = |allowed: &String| known().find(|algorithm| name(algorithm) == *allowed);
            allowed.iter().filter_map(find).collect::<Vec<_>>()
        };
        (named(ToString::to_string), named(Algorithm::to_certificate_type))
    };
    let is_new = |algorithm: &Algorithm| rejected.iter().all(|key| key.algorithm != key_type(algorithm));
    let is_known = |algorithm: &Algorithm| expected.types.iter().any(|known| key_type(known) == key_type(algorithm));
    let (mut keys, others): (Vec<_>, Vec<_>) = keys.into_iter().filter(is_new).partition(is_known);
    keys.extend(others);
    // Without an authority, a certificate is worth no more than its key.
    if !expected.certified && !keys.is_empty() {
        certificates.clear();
    }
    certificates.retain(is_new);
    (keys, certificates)
}

/// The key type for a signature algorithm. RSA has several algorithms.
fn key_type(algorithm: &Algorithm) -> String {
    match algorithm {
        Algorithm::Rsa { .. } => Algorithm::Rsa { hash: None }.to_string(),
        other => other.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::peer::Peer;

    fn list(text: &str) -> Vec<String> {
        text.split(',').filter(|name| !name.is_empty()).map(str::to_owned).collect()
    }

    fn rejected(algorithm: &str) -> HostKeyFacts {
        HostKeyFacts {
            name: "node01".to_owned(),
            algorithm: algorithm.to_owned(),
            fingerprint: String::new(),
            certificate: None,
        }
    }

    fn offered(allowed: &Algorithms, expected: &Expected, rejected: &[HostKeyFacts]) -> Result<[String; 5], String> {
        let offered = preferred(allowed, expected, rejected);
        let offered = offered.map_err(|kind| kind.on(&Peer::new("node01", 22)).to_string())?;
        let join = |names: Vec<&str>| names.join(",");
        let keys: Vec<String> = offered.key.iter().map(ToString::to_string).collect();
        let certificates: Vec<String> =
            offered.host_key_certificates.iter().map(Algorithm::to_certificate_type).collect();
        Ok([
            join(offered.kex.iter().map(AsRef::as_ref).collect()),
            join(offered.cipher.iter().map(AsRef::as_ref).collect()),
            join(offered.mac.iter().map(AsRef::as_ref).collect()),
            keys.join(","),
            certificates.join(","),
        ])
    }

    #[test]
    fn preferred_follows_the_order_of_ssh_config() {
        let gcm = "aes256-gcm@openssh.com";
        let extensions = "ext-info-c,kex-strict-c-v00@openssh.com";
        let allowed = Algorithms {
            kex: list("sntrup761x25519-sha512,ecdh-sha2-nistp256,curve25519-sha256,none"),
            ciphers: list("aes128-ctr,3des-cbc,aes256-gcm@openssh.com,none"),
            macs: list("hmac-sha1,umac-64@openssh.com,hmac-sha2-256"),
            host_keys: list(
                "rsa-sha2-256,ssh-rsa,sk-ssh-ed25519@openssh.com,ssh-ed25519,ssh-ed25519-cert-v01@openssh.com",
            ),
        };
        let mut offer = [
            format!("ecdh-sha2-nistp256,curve25519-sha256,{extensions}"),
            format!("aes128-ctr,{gcm}"),
            "hmac-sha1,hmac-sha2-256".to_owned(),
            "rsa-sha2-256,ssh-rsa,ssh-ed25519".to_owned(),
            String::new(),
        ];
        assert_eq!(offered(&allowed, &Expected::default(), &[]), Ok(offer.clone()));
        // Known types come first. Certificates are requested if there is an authority.
        let expected = Expected { types: vec![Algorithm::Ed25519], certified: true };
        offer[3] = "ssh-ed25519,rsa-sha2-256,ssh-rsa".to_owned();
        offer[4] = "ssh-ed25519-cert-v01@openssh.com".to_owned();
        assert_eq!(offered(&allowed, &expected, &[]), Ok(offer.clone()));
        offer[3] = "ssh-ed25519".to_owned();
        assert_eq!(offered(&allowed, &expected, &[rejected("ssh-rsa")]), Ok(offer));
        // Without restrictions in ssh_config.
        let [kex, ciphers, macs, keys, certificates] = offered(&Algorithms::default(), &expected, &[]).unwrap();
        assert!(kex.starts_with("mlkem768x25519-sha256,curve25519-sha256,"), "{kex}");
        assert!(ciphers.starts_with(gcm) && macs.starts_with("hmac-sha2-512-etm"), "{ciphers} {macs}");
        assert!(keys.starts_with("ssh-ed25519,ecdsa-sha2-nistp256,") && !keys.contains("ssh-rsa"), "{keys}");
        assert_eq!(certificates.split(',').count(), 6);
        // If only certificates are allowed, they are requested even without an authority, for their keys.
        let allowed = Algorithms { host_keys: list("ssh-ed25519-cert-v01@openssh.com"), ..Algorithms::default() };
        let [.., keys, certificates] = offered(&allowed, &Expected::default(), &[]).unwrap();
        assert_eq!((keys.as_str(), certificates.as_str()), ("", "ssh-ed25519-cert-v01@openssh.com"));
    }

    #[test]
    fn the_nist_curves_come_before_all_groups() {
        let [kex, ..] = offered(&Algorithms::default(), &Expected::default(), &[]).unwrap();
        let (curves, _) = kex.split_once(",diffie-hellman").unwrap();
        assert!(curves.ends_with("@libssh.org,ecdh-sha2-nistp256,ecdh-sha2-nistp384,ecdh-sha2-nistp521"), "{kex}");
        assert!(kex.ends_with(",ext-info-c,kex-strict-c-v00@openssh.com") && !kex.contains("sha1"), "{kex}");
    }

    #[test]
    fn an_empty_selection_is_an_error() {
        let none = Algorithms::default;
        for (allowed, words) in [
            (
                Algorithms { kex: list("sntrup761x25519-sha512,x"), ..none() },
                "no usable algorithm for `node01:22`: KexAlgorithms allows sntrup761x25519-sha512, x, but supported \
                 are mlkem768x25519-sha256, ",
            ),
            (Algorithms { ciphers: list("3des-cbc"), ..none() }, "Ciphers allows 3des-cbc, but supported are aes"),
            (
                Algorithms { macs: list("umac-64@openssh.com"), ciphers: list("aes256-ctr"), ..none() },
                "MACs allows umac-64@openssh.com, but supported are hmac-",
            ),
            (
                Algorithms { host_keys: list("ssh-dss"), ..none() },
                "HostKeyAlgorithms allows ssh-dss, but supported are ssh-ed25519, ",
            ),
        ] {
            let error = offered(&allowed, &Expected::default(), &[]).unwrap_err();
            assert!(error.contains(words), "{error}");
        }
        // Authenticated ciphers work without an allowed MAC.
        let allowed = Algorithms { macs: list("umac-64@openssh.com"), ..none() };
        let [_, ciphers, ..] = offered(&allowed, &Expected::default(), &[]).unwrap();
        assert_eq!(ciphers, "aes256-gcm@openssh.com,chacha20-poly1305@openssh.com");
    }
}
