//! The CA.

use super::error::Flaw;
use super::key::Key;
use super::pem;
use super::validity::LAST_MOMENT;
use super::verify::Verifier;
use rcgen::{KeyPair, PublicKeyData};
use time::OffsetDateTime;
use x509_parser::certificate::X509Certificate;
use x509_parser::error::X509Error;
use x509_parser::prelude::FromDer;

/// The longest chain of CAs. The limit ends cycles of cross-signed CAs.
const MAX_CHAIN: usize = 8;

/// A CA: its certificate, those of the CAs above it, and its key.
pub(super) struct Authority {
    /// All certificates of the user's file, with which clients verify the members.
    pub(super) pem: String,
    /// The certificates of the CAs whose clients the members accept. None of them is above this CA: otherwise, every client with a
    /// certificate of the company could read all keys.
    pub(super) trusted: String,
    /// The subjects of further CAs in `trusted`.
    pub(super) also_trusted: Vec<String>,
    /// What members present with their certificates: the CA's certificate and those above it, without the root. Empty if the CA is
    /// the root.
    pub(super) chain: String,
    /// The DER bytes of the issuing certificate.
    pub(super) certificate: Vec<u8>,
    /// The key, unless it is encrypted and there is no passphrase.
    pub(super) key: Option<Key>,
    /// The latest start of validity in the chain.
    pub(super) not_before: OffsetDateTime,
    /// The earliest end of validity in the chain.
    pub(super) not_after: OffsetDateTime,
    pub(super) verifier: Verifier,
}

impl Authority {
    /// Reads the certificates in `text`. Returns `None` if `key` belongs to none of them, and an error if etcd, OpenSSL
    /// or rustls would reject what the CA issues.
    pub(super) fn new(text: &str, key: Key, now: OffsetDateTime) -> Result<Option<Self>, Flaw> {
        let authority = Self::find(text, now, |certificate| belongs_to(&key, certificate))?;
        Ok(authority.map(|authority| Self { key: Some(key), ..authority }))
    }

    /// Reads the certificates in `text` while the key is encrypted. The issuing one is the one that signed `leaf`, or
    /// else the first that has signed none of the others.
    pub(super) fn without_key(text: &str, leaf: Option<&[u8]>, now: OffsetDateTime) -> Result<Option<Self>, Flaw> {
        let leaf = leaf.and_then(|der| parse(der).ok());
        match Self::find(text, now, |ca| leaf.as_ref().is_some_and(|leaf| is_signed_by(leaf, ca))) {
            Ok(Some(authority)) => Ok(Some(authority)),
            Ok(None) | Err(_) => match Self::find(text, now, |ca| !has_signed_other_ca(ca, text))? {
                Some(lowest_ca) => Ok(Some(lowest_ca)),
                None => Self::find(text, now, |_| true),
            },
        }
    }

    fn find(
        text: &str,
        now: OffsetDateTime,
        is_issuer: impl Fn(&X509Certificate<'_>) -> bool,
    ) -> Result<Option<Self>, Flaw> {
        let bundle = pem::certificates(text).map_err(|problem| Flaw::Damaged(problem.to_owned()))?;
        if bundle.is_empty() {
            return Err(Flaw::Empty("certificate"));
        }
        let parsed = bundle.iter().map(|der| parse(der).map_err(Flaw::Damaged)).collect::<Result<Vec<_>, _>>()?;
        if let Some(other) = parsed.iter().find(|certificate| !certificate.is_ca()) {
            let subject = other.subject();
            return Err(Flaw::Unsuitable(format!("is not a CA's: `{subject}` lacks the basic constraint CA:TRUE")));
        }
        // A CA that is both self-signed and cross-signed has two certificates with the same key.
        let mut first_flaw = None;
        for (place, certificate) in parsed.iter().enumerate().filter(|(_, certificate)| is_issuer(certificate)) {
            match check_chain(certificate, &parsed, now) {
                Ok(chain) => return Self::at(place, &chain, &bundle, &parsed).map(Some),
                Err(flaw) => {
                    first_flaw.get_or_insert(flaw);
                }
            }
        }
        first_flaw.map_or(Ok(None), Err)
    }

    /// The CA at this place of the bundle, without its key.
    fn at(place: usize, chain: &Chain, bundle: &[Vec<u8>], parsed: &[X509Certificate<'_>]) -> Result<Self, Flaw> {
        // Encoded again, because the user's file can also hold the key, which must not reach the hosts.
        let encode = |at: usize| pem::encode_certificate(&bundle[at]);
        let trusted: Vec<usize> = (0..bundle.len()).filter(|at| !chain.above.contains(at)).collect();
        let own = parsed[place].subject();
        let others = trusted.iter().map(|at| parsed[*at].subject()).filter(|other| other.as_raw() != own.as_raw());
        let presented = std::iter::once(place).chain(chain.above.iter().copied());
        Ok(Self {
            pem: (0..bundle.len()).map(encode).collect(),
            trusted: trusted.iter().copied().map(encode).collect(),
            also_trusted: others.map(ToString::to_string).collect(),
            chain: presented.filter(|at| !names_itself(&parsed[*at])).map(encode).collect(),
            certificate: bundle[place].clone(),
            key: None,
            not_before: chain.not_before,
            not_after: chain.not_after,
            verifier: Verifier::new(trusted.iter().map(|at| bundle[*at].as_slice()))
                .map_err(|error| Flaw::Damaged(error.to_string()))?,
        })
    }

    /// Whether this CA issued `leaf`.
    pub(super) fn issued(&self, leaf: &X509Certificate<'_>) -> bool {
        parse(&self.certificate).is_ok_and(|ca| is_signed_by(leaf, &ca))
    }
}

/// Whether `ca` is above another CA in this PEM bundle.
fn has_signed_other_ca(ca: &X509Certificate<'_>, bundle: &str) -> bool {
    let encoded_certificates = pem::certificates(bundle).unwrap_or_default();
    let mut certificates = encoded_certificates.iter().filter_map(|der| parse(der).ok());
    certificates.any(|other| !names_itself(&other) && is_signed_by(&other, ca))
}

/// Parses one certificate, which takes up all of `der`.
pub(super) fn parse(der: &[u8]) -> Result<X509Certificate<'_>, String> {
    match X509Certificate::from_der(der) {
        Ok(([], certificate)) => Ok(certificate),
        Ok(_) => Err("bytes follow the certificate".to_owned()),
        Err(x509_parser::nom::Err::Incomplete(_)) => Err("the certificate is cut off".to_owned()),
        Err(x509_parser::nom::Err::Error(error) | x509_parser::nom::Err::Failure(error)) => Err(error.to_string()),
    }
}

/// Whether `key` is the private key of `certificate`.
pub(super) fn belongs_to(key: &KeyPair, certificate: &X509Certificate<'_>) -> bool {
    key.der_bytes() == certificate.public_key().subject_public_key.data.as_ref()
}

/// Whether the certificate is that of a root: it names itself as its issuer.
pub(super) fn names_itself(certificate: &X509Certificate<'_>) -> bool {
    certificate.subject().as_raw() == certificate.issuer().as_raw()
}

/// Whether `certificate` names `issuer` and has its signature. Verifiers compare the names byte by byte.
pub(super) fn is_signed_by(certificate: &X509Certificate<'_>, issuer: &X509Certificate<'_>) -> bool {
    certificate.issuer().as_raw() == issuer.subject().as_raw()
        && certificate.verify_signature(Some(issuer.public_key())).is_ok()
}

/// The CAs above an issuing one.
struct Chain {
    /// Their places in the bundle.
    above: Vec<usize>,
    /// The period in which all of them are valid.
    not_before: OffsetDateTime,
    not_after: OffsetDateTime,
}

/// Checks `issuer` and the CAs above it (RFC 5280, section 6.1), as far as the bundle has them.
fn check_chain(
    issuer: &X509Certificate<'_>,
    bundle: &[X509Certificate<'_>],
    now: OffsetDateTime,
) -> Result<Chain, Flaw> {
    let mut chain = Chain { above: Vec::new(), not_before: OffsetDateTime::UNIX_EPOCH, not_after: LAST_MOMENT };
    let mut current = issuer;
    for depth in 0..MAX_CHAIN {
        check_link(current, depth, now)?;
        chain.not_before = chain.not_before.max(current.validity().not_before.to_datetime());
        chain.not_after = chain.not_after.min(current.validity().not_after.to_datetime());

        let (subject, issuer) = (current.subject(), current.issuer());
        let wrong_signature = || {
            Flaw::Unsuitable(format!("is no valid chain: the signature on `{subject}` is not by the key of `{issuer}`"))
        };
        if names_itself(current) {
            return match current.verify_signature(None) {
                // Verifiers do not check the signature of a root, so its algorithm does not matter.
                Ok(()) | Err(X509Error::SignatureUnsupportedAlgorithm) => Ok(chain),
                Err(_) => Err(wrong_signature()),
            };
        }
        let mut above =
            bundle.iter().enumerate().filter(|(_, above)| above.subject().as_raw() == issuer.as_raw()).peekable();
        if above.peek().is_none() {
            return Ok(chain);
        }
        let (at, next) = above.find(|(_, above)| is_signed_by(current, above)).ok_or_else(wrong_signature)?;
        chain.above.push(at);
        current = next;
    }
    Err(path_length(current))
}

/// Checks a CA that has `depth` CAs below it.
fn check_link(certificate: &X509Certificate<'_>, depth: usize, now: OffsetDateTime) -> Result<(), Flaw> {
    let damaged = |error: X509Error| Flaw::Damaged(error.to_string());
    let subject = certificate.subject().to_string();
    let start = certificate.validity().not_before.to_datetime();
    let end = certificate.validity().not_after.to_datetime();
    if now < start {
        return Err(Flaw::NotYetValid { subject, start });
    }
    if now >= end {
        return Err(Flaw::Expired { subject, end });
    }
    if certificate.key_usage().map_err(damaged)?.is_some_and(|usage| !usage.value.key_cert_sign()) {
        return Err(Flaw::Unsuitable(format!(
            "may not issue certificates: `{subject}` lacks the key usage keyCertSign"
        )));
    }
    // Go applies the extended key usages of a CA to the certificates below it.
    let extended = certificate.extended_key_usage().map_err(damaged)?;
    if extended.is_some_and(|usage| !(usage.value.any || usage.value.server_auth && usage.value.client_auth)) {
        return Err(Flaw::Unsuitable(format!(
            "may not issue what etcd needs: the extended key usage of `{subject}` lacks serverAuth or clientAuth"
        )));
    }
    let constraints = certificate.basic_constraints().map_err(damaged)?;
    let max_depth = constraints.and_then(|constraints| constraints.value.path_len_constraint);
    if max_depth.is_some_and(|max| depth > max as usize) {
        return Err(path_length(certificate));
    }
    Ok(())
}

fn path_length(certificate: &X509Certificate<'_>) -> Flaw {
    Flaw::Unsuitable(format!(
        "is no valid chain: the path length of `{}` allows no CA this far below it",
        certificate.subject()
    ))
}
