//! Questions about a bundle: the CA certificates that a member trusts, as PEM.

use super::authority::{is_signed_by, parse};
use super::folder::Folder;
use super::key::Pair;
use super::pem;
use super::settings::Settings;
use super::validity::period;
use time::OffsetDateTime;
use x509_parser::error::X509Error;

fn certificates(bundle: &str) -> Vec<Vec<u8>> {
    pem::certificates(bundle).unwrap_or_default()
}

fn ends(bundle: &str) -> impl Iterator<Item = OffsetDateTime> {
    certificates(bundle).into_iter().filter_map(|der| Some(period(&parse(&der).ok()?).1))
}

/// When the first certificate in `text` expires; `None` if there is none that can be parsed.
#[must_use]
pub fn not_after(text: &str) -> Option<OffsetDateTime> {
    Some(period(&parse(&pem::first_certificate(text)?).ok()?).1)
}

/// When the last CA of a bundle expires. A member accepts no certificate after that.
#[must_use]
pub fn end_of_trust(bundle: &str) -> Option<OffsetDateTime> {
    ends(bundle).max()
}

/// Whether a certificate with this end is valid for as long as a CA of the bundle.
pub(super) fn ends_with_a_ca(end: OffsetDateTime, bundle: &str) -> bool {
    ends(bundle).any(|own| own <= end)
}

/// Whether a CA of the bundle has issued the first certificate in `leaf`.
#[must_use]
pub fn is_issued_by(leaf: &str, bundle: &str) -> bool {
    let Some(leaf) = pem::first_certificate(leaf) else { return false };
    let is_issuer = |ca: &Vec<u8>| matches!((parse(&leaf), parse(ca)), (Ok(leaf), Ok(ca)) if is_signed_by(&leaf, &ca));
    certificates(bundle).iter().any(is_issuer)
}

/// Whether the first certificate of `chain` leads to one in the bundle, through the others in any order. For a signature that only
/// etcd can verify, such as one with P-521, the issuer's name decides.
#[must_use]
pub fn chains_to(chain: &str, bundle: &str) -> bool {
    let (mut others, trusted) = (certificates(chain), certificates(bundle));
    let has_signed = |ca: &[u8], leaf: &[u8]| {
        let (Ok(leaf), Ok(ca)) = (parse(leaf), parse(ca)) else { return false };
        let verified = leaf.verify_signature(Some(ca.public_key()));
        leaf.issuer().as_raw() == ca.subject().as_raw()
            && matches!(verified, Ok(()) | Err(X509Error::SignatureUnsupportedAlgorithm))
    };
    let mut reached: Vec<Vec<u8>> = others.drain(..others.len().min(1)).collect();
    while let Some(own) = reached.pop() {
        if trusted.iter().any(|ca| *ca == own || has_signed(ca, &own)) {
            return true;
        }
        reached.extend(others.extract_if(.., |ca| has_signed(ca, &own)));
    }
    false
}

/// Whether the bundle has a CA with the key of this certificate. A CA keeps its key when it is renewed.
pub(super) fn has_key_of(bundle: &str, certificate: &[u8]) -> bool {
    let key = |der: &[u8]| Some(parse(der).ok()?.public_key().raw.to_vec());
    key(certificate).is_some_and(|wanted| certificates(bundle).iter().any(|der| key(der).as_ref() == Some(&wanted)))
}

/// Whether `bundle` has a CA of `known`, and another one.
#[must_use]
pub fn has_other_cas(bundle: &str, known: &str) -> bool {
    let (ours, others): (Vec<_>, Vec<_>) = certificates(bundle).into_iter().partition(|der| has_key_of(known, der));
    !ours.is_empty() && !others.is_empty()
}

/// The CAs of the first bundle that all bundles have.
#[must_use]
pub fn shared_cas(bundles: &[&str]) -> String {
    let first = bundles.first().map(|first| certificates(first)).unwrap_or_default();
    let shared = first.iter().filter(|der| bundles.iter().all(|bundle| has_key_of(bundle, der)));
    shared.map(|der| pem::encode_certificate(der)).collect()
}

/// The certificates of both bundles, each once.
pub(super) fn union(first: &str, second: &str) -> String {
    let mut all = certificates(first);
    for der in certificates(second) {
        if !all.contains(&der) {
            all.push(der);
        }
    }
    all.iter().map(|der| pem::encode_certificate(der)).collect()
}

/// The admin certificate of the PKI folder, if it is valid and a CA of the bundle has issued it.
#[must_use]
pub fn admin_accepted_by(settings: &Settings, bundle: &str, now: OffsetDateTime) -> Option<Pair> {
    accepted_admin(&Folder::new(&settings.dir), bundle, now)
}

pub(super) fn accepted_admin(folder: &Folder, bundle: &str, now: OffsetDateTime) -> Option<Pair> {
    let (der, pair) = folder.read_pair("admin").ok()??;
    let (start, end) = period(&parse(&der).ok()?);
    ((start..end).contains(&now) && is_issued_by(&pair.certificate, bundle)).then_some(pair)
}
