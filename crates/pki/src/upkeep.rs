//! Brings a copy of the PKI folder up to date. No member depends on that.

use super::certificates::Pki;
use super::error::PkiError;
use super::passphrase::Passphrase;
use super::presented::MemberChains;
use super::revocation::Revocations;
use super::settings::Settings;
use super::situation::Situation;
use time::OffsetDateTime;

/// Gives the folder a valid admin certificate and the cluster's `revocations`, and restricts its files. Never creates a CA.
///
/// # Errors
/// If the folder cannot be written, or something has to be signed and the CA key is not available.
pub fn update_folder(
    settings: &Settings,
    revocations: &Revocations,
    member_chains: &[MemberChains],
    passphrase: Option<&Passphrase>,
    now: OffsetDateTime,
) -> Result<(), PkiError> {
    let situation =
        Situation { lists: vec![revocations.clone()], member_chains: member_chains.to_vec(), ..Situation::default() };
    let name_of_new_ca = "unused";
    let load = || Pki::load_for_hosts(settings, name_of_new_ca, &[], &situation, passphrase, now);
    let mut pki = load()?;
    if pki.creates_ca() {
        return Ok(());
    }
    if pki.passphrase_request().is_some() && settings.has_unfetched_key() {
        settings.fetch_ca_key()?;
        pki = load()?;
    }
    pki.persist()
}
