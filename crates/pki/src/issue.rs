//! Issuing certificates.

use super::authority::{Authority, parse};
use super::error::{CaProblem, PkiError};
use super::kind::Kind;
use super::leaf::Desired;
use super::names::{MAX_COMMON_NAME, Name};
use super::pem;
use super::settings::{Settings, Subject};
use super::validity::end_of;
use pkcs8::der::asn1::{AnyRef, BitStringRef};
use pkcs8::der::{Decode as _, Encode as _};
use rcgen::{
    BasicConstraints, CertificateParams, CertificateRevocationListParams, DistinguishedName, DnType, DnValue,
    ExtendedKeyUsagePurpose, IsCa, Issuer, KeyIdMethod, KeyPair, KeyUsagePurpose, PublicKeyData, RevokedCertParams,
    SanType, SerialNumber, SignatureAlgorithm, SigningKey,
};
use std::collections::BTreeSet;
use std::error::Error;
use time::{Duration, OffsetDateTime};
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::ParsedExtension;

/// Certificates are valid from this long before they are issued, for hosts whose clocks are slow.
pub(super) const CLOCK_SKEW: Duration = Duration::HOUR;

/// Issues a self-signed CA certificate for `key`, in PEM form. Its name ends with `mark`.
pub(super) fn ca_certificate(
    settings: &Settings,
    cluster: &str,
    mark: &str,
    key: &KeyPair,
    now: OffsetDateTime,
) -> Result<String, PkiError> {
    let suffix = format!(" etcd CA{mark}");
    let cluster: String = cluster.chars().take(MAX_COMMON_NAME - suffix.len()).collect();
    let mut params = params(&settings.subject, &format!("{cluster}{suffix}"))?;
    params.not_before = now - CLOCK_SKEW;
    params.not_after = end_of(now, settings.ca_lifetime);
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    let certificate = params.self_signed(key).map_err(|error| not_issued(&Kind::Authority, error))?;
    Ok(pem::encode_certificate(certificate.der()))
}

fn not_issued(kind: &Kind, reason: impl ToString) -> PkiError {
    PkiError::Failed { action: format!("issue the {kind}"), reason: reason.to_string() }
}

/// Issues the certificate `desired` for `key` by a CA, in PEM form, and verifies it.
pub(super) fn leaf_certificate(
    settings: &Settings,
    authority: &Authority,
    desired: &Desired,
    key: &KeyPair,
    not_after: OffsetDateTime,
    now: OffsetDateTime,
) -> Result<String, PkiError> {
    let failed = |reason: String| not_issued(&desired.kind, reason);
    let mut params = params(&settings.subject, &desired.common_name)?;
    if desired.common_name.is_empty() {
        // A certificate needs a subject, and people need to recognize it.
        params.distinguished_name.push(DnType::OrganizationalUnitName, desired.stem());
    }
    params.not_before = (now - CLOCK_SKEW).max(authority.not_before);
    params.not_after = not_after;
    params.is_ca = IsCa::ExplicitNoCa;
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    if key.algorithm() == &rcgen::PKCS_RSA_SHA256 {
        params.key_usages.push(KeyUsagePurpose::KeyEncipherment);
    }
    if desired.is_server() {
        params.extended_key_usages.push(ExtendedKeyUsagePurpose::ServerAuth);
    }
    params.extended_key_usages.push(ExtendedKeyUsagePurpose::ClientAuth);
    for name in &desired.names {
        params.subject_alt_names.push(match name {
            Name::Ip(ip) => SanType::IpAddress(*ip),
            Name::Dns(name) | Name::Other(name) => {
                SanType::DnsName(name.as_str().try_into().map_err(|error: rcgen::Error| failed(error.to_string()))?)
            }
        });
    }
    let der = sign(&params, key, authority).map_err(failed)?;
    let unverifiable = |reason| settings.ca_files().unusable(CaProblem::Unverifiable(desired.kind.clone(), reason));
    if !parse(&der).is_ok_and(|leaf| authority.issued(&leaf)) {
        return Err(unverifiable("its issuer or signature is not the CA's".to_owned()));
    }
    let verified = authority.verifier.verify(&der, &[], desired.is_server(), now);
    verified.map_err(|error| unverifiable(error.to_string()))?;
    let chain = if desired.is_server() { authority.chain.as_str() } else { "" };
    Ok(pem::encode_certificate(&der) + chain)
}

/// The parameters that all certificates share.
fn params(subject: &Subject, common_name: &str) -> Result<CertificateParams, PkiError> {
    let mut name = DistinguishedName::new();
    if let Some(country) = &subject.country {
        // RFC 5280 does not allow UTF-8 in this field.
        let country = country.as_str().try_into().map_err(|error: rcgen::Error| PkiError::Invalid {
            subject: format!("country `{country}`"),
            problem: error.to_string(),
        })?;
        name.push(DnType::CountryName, DnValue::PrintableString(country));
    }
    for (kind, value) in [
        (DnType::StateOrProvinceName, &subject.state),
        (DnType::LocalityName, &subject.locality),
        (DnType::OrganizationName, &subject.organization),
    ] {
        if let Some(value) = value {
            name.push(kind, value.as_str());
        }
    }
    if !common_name.is_empty() {
        name.push(DnType::CommonName, common_name);
    }
    let mut params = CertificateParams::default();
    params.distinguished_name = name;
    params.use_authority_key_identifier_extension = true;
    Ok(params)
}

/// Stands in for the CA's key while rcgen creates a certificate that is signed later.
struct NoSignature<'a>(&'a KeyPair);

impl PublicKeyData for NoSignature<'_> {
    fn der_bytes(&self) -> &[u8] {
        self.0.der_bytes()
    }

    fn algorithm(&self) -> &'static SignatureAlgorithm {
        self.0.algorithm()
    }
}

impl SigningKey for NoSignature<'_> {
    fn sign(&self, _: &[u8]) -> Result<Vec<u8>, rcgen::Error> {
        Ok(Vec::new())
    }
}

/// Creates and signs a certificate.
///
/// rcgen keeps a distinguished name as a map, which loses repeated attributes. The subjects of Active Directory's CAs
/// have them (`DC=com, DC=example`). So this function copies the CA's subject byte by byte into the certificate, and
/// signs it afterwards.
fn sign(params: &CertificateParams, key: &KeyPair, authority: &Authority) -> Result<Vec<u8>, String> {
    let ca = parse(&authority.certificate)?;
    let ca_key = authority.key.as_deref().ok_or("the CA key is encrypted")?;
    let draft = params.signed_by(key, &unnamed_issuer(&ca, ca_key)).map_err(|error| error.to_string())?;
    replace_issuer_and_sign(draft.der(), ISSUER, ca.subject().as_raw(), ca_key).map_err(|error| error.to_string())
}

fn unnamed_issuer<'a>(ca: &X509Certificate<'_>, key: &'a KeyPair) -> Issuer<'a, NoSignature<'a>> {
    let mut issuer = CertificateParams::default();
    issuer.distinguished_name = DistinguishedName::new();
    issuer.key_identifier_method = key_identifier(ca);
    Issuer::new(issuer, NoSignature(key))
}

/// Creates and signs a list of revoked certificates, which is valid for as long as the CA. The serial numbers are hexadecimal.
pub(super) fn revocation_list(
    authority: &Authority,
    serials: &BTreeSet<String>,
    now: OffsetDateTime,
) -> Result<Vec<u8>, String> {
    let ca = parse(&authority.certificate)?;
    let key = authority.key.as_deref().ok_or("the CA key is encrypted")?;
    let entry = |serial: &String| {
        let bytes = data_encoding::HEXUPPER_PERMISSIVE
            .decode(serial.as_bytes())
            .map_err(|_| format!("`{serial}` is no serial number"))?;
        let serial_number = SerialNumber::from_slice(&bytes);
        Ok(RevokedCertParams { serial_number, revocation_time: now, reason_code: None, invalidity_date: None })
    };
    let params = CertificateRevocationListParams {
        this_update: now - CLOCK_SKEW,
        next_update: authority.not_after,
        // A list only grows.
        crl_number: SerialNumber::from(serials.len() as u64),
        issuing_distribution_point: None,
        revoked_certs: serials.iter().map(entry).collect::<Result<_, String>>()?,
        key_identifier_method: key_identifier(&ca),
    };
    let draft = params.signed_by(&unnamed_issuer(&ca, key)).map_err(|error| error.to_string())?;
    replace_issuer_and_sign(draft.der(), ISSUER_OF_LIST, ca.subject().as_raw(), key).map_err(|error| error.to_string())
}

/// A certificate that `key` has signed, with another validity. Its subject, serial number and extensions stay the same, since the
/// certificates below it may refer to each of them.
pub(super) fn extended(
    root: &[u8],
    key: &KeyPair,
    not_before: OffsetDateTime,
    not_after: OffsetDateTime,
) -> Result<Vec<u8>, String> {
    let mut params = CertificateParams::default();
    (params.not_before, params.not_after) = (not_before, not_after);
    let extend = || -> Result<Vec<u8>, Box<dyn Error>> {
        let draft = params.self_signed(key)?;
        let (new, algorithm) = body_of(draft.der())?;
        let (mut fields, _) = body_of(root)?;
        for place in [ALGORITHM, VALIDITY] {
            *fields.get_mut(place).ok_or("it lacks a field")? = *new.get(place).ok_or("the draft lacks a field")?;
        }
        signed(fields, algorithm, key)
    };
    extend().map_err(|error| error.to_string())
}

/// The authority key identifier of certificates that `ca` issues, which is its own subject key identifier.
fn key_identifier(ca: &X509Certificate<'_>) -> KeyIdMethod {
    ca.iter_extensions()
        .find_map(|extension| match extension.parsed_extension() {
            ParsedExtension::SubjectKeyIdentifier(id) => Some(KeyIdMethod::PreSpecified(id.0.to_vec())),
            _ => None,
        })
        .unwrap_or(KeyIdMethod::Sha256)
}

/// Places in the signed part of a certificate and of a revocation list (RFC 5280, sections 4.1 and 5.1):
///
/// ```text
/// Certificate    ::= SEQUENCE { TBSCertificate, AlgorithmIdentifier, BIT STRING }
/// TBSCertificate ::= SEQUENCE { version, serialNumber, signature, issuer, validity, … }
/// TBSCertList    ::= SEQUENCE { version, signature, issuer, … }
/// ```
const ALGORITHM: usize = 2;
const ISSUER: usize = 3;
const VALIDITY: usize = 4;
const ISSUER_OF_LIST: usize = 2;

/// Replaces the issuer of `draft`, which is at `place`, and signs it with `key`.
fn replace_issuer_and_sign(
    draft: &[u8],
    place: usize,
    issuer: &[u8],
    key: &KeyPair,
) -> Result<Vec<u8>, Box<dyn Error>> {
    let (mut fields, algorithm) = body_of(draft)?;
    *fields.get_mut(place).ok_or("the draft has no issuer")? = AnyRef::from_der(issuer)?;
    signed(fields, algorithm, key)
}

/// The fields of the signed part, and the algorithm of the signature.
fn body_of(der: &[u8]) -> Result<(Vec<AnyRef<'_>>, AnyRef<'_>), Box<dyn Error>> {
    let parts = Vec::<AnyRef<'_>>::from_der(der)?;
    let &[body, algorithm, _] = parts.as_slice() else { return Err("it has no signed part".into()) };
    Ok((body.decode_as()?, algorithm))
}

fn signed(fields: Vec<AnyRef<'_>>, algorithm: AnyRef<'_>, key: &KeyPair) -> Result<Vec<u8>, Box<dyn Error>> {
    let body = fields.to_der()?;
    let signature = BitStringRef::from_bytes(&key.sign(&body)?)?.to_der()?;
    Ok(vec![AnyRef::from_der(&body)?, algorithm, AnyRef::from_der(&signature)?].to_der()?)
}
