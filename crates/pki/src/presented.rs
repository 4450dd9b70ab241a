//! The serial numbers that members present in their handshakes.
//!
//! etcd compares every certificate of a chain with the revocation list, and ignores the issuer. CAs that count their serial numbers
//! repeat them, so the revocation of a client can hit a member, or the CA in the chains of all members.

use super::authority::{is_signed_by, parse};
use super::details::serial;
use super::pem;
use super::profile::Profile;
use super::trust::{chains_to, shared_cas};
use std::collections::BTreeSet;

/// The certificates of one member, as its host reports them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct MemberChains {
    /// The member's address, and then its other names.
    pub names: Vec<String>,
    /// Each of its certificates as PEM, followed by the CAs that it sends along.
    pub chains: Vec<String>,
    /// The CAs that it trusts on either port, as PEM.
    pub cas: String,
    /// The address and the serial number of each certificate with which a member has left, by the host's record.
    pub leaving: BTreeSet<(String, String)>,
}

/// A serial number that no revocation list may have.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct PresentedSerial {
    pub serial: String,
    /// The address of the member that presents it.
    pub address: String,
    /// Whether it is that of a CA in the member's chain, and not of the member's own certificate.
    pub is_of_ca: bool,
}

/// Finds those of the `candidates` that the members present.
///
/// A host may lie in order to keep a certificate valid. So a certificate counts only if it leads to a CA that all members trust,
/// and is either a CA or valid for the host's name.
#[must_use]
pub fn find_presented_serials(members: &[MemberChains], candidates: &BTreeSet<String>) -> Vec<PresentedSerial> {
    let mut presented = BTreeSet::new();
    if candidates.is_empty() {
        return Vec::new();
    }
    let bundles: Vec<&str> = members.iter().map(|member| member.cas.as_str()).filter(|cas| !cas.is_empty()).collect();
    let trusted_by_all = shared_cas(&bundles);
    for member in members {
        let Some(address) = member.names.first() else { continue };
        for chain in &member.chains {
            for der in pem::certificates(chain).unwrap_or_default() {
                let Ok(certificate) = parse(&der) else { continue };
                let found = PresentedSerial {
                    serial: serial(&certificate),
                    address: address.clone(),
                    is_of_ca: certificate.is_ca(),
                };
                if !candidates.contains(&found.serial) {
                    continue;
                }
                let is_genuine = is_related_to(&der, chain, &trusted_by_all);
                if is_genuine && (found.is_of_ca || is_own_certificate(&der, &found, member, members)) {
                    presented.insert(found);
                }
            }
        }
    }
    Vec::from_iter(presented)
}

/// Whether the certificate leads to one of the `trusted` CAs through `chain`, or has issued one of them.
fn is_related_to(der: &[u8], chain: &str, trusted: &str) -> bool {
    let certificate = pem::encode_certificate(der);
    chains_to(&format!("{certificate}{chain}"), trusted) || chains_to(trusted, &certificate)
}

/// Whether the certificate names the member, and no earlier member has left with it.
fn is_own_certificate(
    der: &[u8],
    found: &PresentedSerial,
    member: &MemberChains,
    all_members: &[MemberChains],
) -> bool {
    let names_member = Profile::of_der(der).is_some_and(|profile| member.names.iter().any(|name| profile.covers(name)));
    let entry = (found.address.clone(), found.serial.clone());
    let has_left = all_members.iter().any(|other| other.leaving.contains(&entry));
    names_member && !has_left
}

/// Lists the serial numbers of the intermediate CAs in a bundle. Members send those along with their certificates.
pub(super) fn list_serials_of_intermediates(bundle: &str) -> BTreeSet<String> {
    let mut serials = BTreeSet::new();
    for der in pem::certificates(bundle).unwrap_or_default() {
        if let Ok(certificate) = parse(&der)
            && !is_signed_by(&certificate, &certificate)
        {
            serials.insert(serial(&certificate));
        }
    }
    serials
}
