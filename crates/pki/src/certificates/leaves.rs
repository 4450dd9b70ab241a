//! Chooses the certificates of the members and of the administrator.
//!
//! A member keeps the certificate on its host if that fits. The folder is only a cache, so its copies agree on what is to be done.

use super::{Change, ListOrigin, NONE_YET, Pki};
use crate::authority::Authority;
use crate::error::PkiError;
use crate::folder::NewFile;
use crate::issue::leaf_certificate;
use crate::key::{Key, Pair, SecretPem, generate};
use crate::kind::Kind;
use crate::leaf::{Desired, Leaf, Reason, Renewal, outdated};
use crate::passphrase::PassphraseRequest;
use crate::pem;
use crate::profile::Profile;
use crate::replaced::serial_in;
use crate::revocation::Revocations;
use crate::settings::Settings;
use crate::situation::{HeldCertificates, Holding, Situation};
use crate::validity::{end_of, signed};
use time::OffsetDateTime;

/// No host records an admin certificate that exists only in memory, so `certs revoke` misses it. It expires soon instead.
const LIFETIME_IN_MEMORY: time::Duration = time::Duration::days(1);

const ALTERED: &str = "files on its host were changed";

/// Where a certificate comes from.
enum Choice {
    /// It exists, and fits.
    Existing(Pair),
    /// The host needs another one for this reason, and the folder has one that fits.
    Cached(Pair, Reason),
    New(Reason),
    /// Nothing is known of the host, so nothing is issued for it.
    Undecided,
}

/// Judges certificates by one CA, at one time.
struct Chooser<'a> {
    pki: &'a Pki,
    authority: &'a Authority,
    renewal: Renewal,
    situation: &'a Situation,
    /// Whether signing takes a passphrase that the run does not have.
    lacks_passphrase: bool,
}

impl Chooser<'_> {
    /// Chooses where one certificate comes from. For a member, an earlier step of the run counts first, then its host, and then
    /// the folder.
    fn choose(&self, desired: &Desired) -> Result<Choice, PkiError> {
        let in_folder = self.read_fitting_pair(desired)?;
        let Some(holding) = self.find_certificates_on_host(desired) else {
            return Ok(in_folder.map_or_else(Choice::New, Choice::Existing));
        };
        if let Some(issued) = self.situation.issued.get(&desired.kind)
            && self.find_reason_to_replace(&issued.certificate, desired).is_none()
        {
            return Ok(Choice::Existing(issued.clone()));
        }
        let cached = in_folder.ok();
        Ok(match holding {
            Holding::Unknown => cached.map_or(Choice::Undecided, Choice::Existing),
            Holding::Nothing => self.choose_first_certificate(cached, desired),
            Holding::Certificates(held) if held.is_retired && self.has_left_with(&held.server) => {
                self.choose_first_certificate(cached, desired)
            }
            Holding::Certificates(held) => self.keep_or_replace_held_certificate(held, cached, desired),
        })
    }

    /// Chooses the certificate for a host that has none. A cached one with another common name serves only if the CA key is not at
    /// hand: a rescue must not need that key for a better name.
    fn choose_first_certificate(&self, cached: Option<Pair>, desired: &Desired) -> Choice {
        let reason = Reason::Unusable(NONE_YET.to_owned());
        let cached_profile = cached.as_ref().and_then(|pair| Profile::of(&pair.certificate));
        let has_other_name = cached_profile.is_some_and(|profile| profile.common_name != desired.common_name);
        if has_other_name && self.authority.key.is_some() {
            return Choice::New(reason);
        }
        if cached.as_ref().is_some_and(|pair| self.has_left_with(&pair.certificate)) {
            return Choice::New(Reason::Unusable("a member that has left had it".to_owned()));
        }
        take_cached_or_issue(cached, reason)
    }

    /// Whether a member has left with this certificate. Its key may be in other hands, even if it is not revoked yet.
    fn has_left_with(&self, certificate: &str) -> bool {
        let Some(serial) = serial_in(certificate) else { return false };
        self.situation.holdings.values().any(|holding| match holding {
            Holding::Certificates(held) => held.leaving_serials.contains(&serial),
            Holding::Unknown | Holding::Nothing => false,
        })
    }

    /// For a member's certificate, returns which certificates that member's host has now.
    /// `None` if no host matters: the certificate is the admin's, or the CA is new.
    fn find_certificates_on_host(&self, desired: &Desired) -> Option<&Holding> {
        if self.pki.creates_ca() {
            return None;
        }
        let member_name = desired.kind.member_name()?;
        self.situation.holdings.get(member_name)
    }

    /// Chooses the certificate for a host that has one. `cached` is the folder's certificate, if that fits.
    fn keep_or_replace_held_certificate(
        &self,
        held: &HeldCertificates,
        cached: Option<Pair>,
        desired: &Desired,
    ) -> Choice {
        let certificate = if matches!(desired.kind, Kind::Server { .. }) { &held.server } else { &held.peer };
        if !held.may_change {
            return Choice::Existing(Pair::with_key_on_host(certificate));
        }
        // One file was copied over the other. The certificate may fit both ports, but it has the key of only one.
        if !held.are_unaltered && held.server == held.peer {
            return take_cached_or_issue(cached, Reason::Unusable(ALTERED.to_owned()));
        }
        let Some(reason) = self.find_reason_to_replace(certificate, desired) else {
            return self.keep_fitting_certificate(certificate, held.are_unaltered, cached);
        };
        // Copies of the PKI folder have different caches, so a new certificate keeps their results alike. There are two
        // exceptions: signing would need a passphrase, or the cache undoes an edit by hand on the host.
        if self.lacks_passphrase || !held.are_unaltered {
            return take_cached_or_issue(cached, reason);
        }
        Choice::New(reason)
    }

    /// Keeps a host's fitting certificate, if an intact key for it is in the folder or on the host.
    fn keep_fitting_certificate(&self, certificate: &str, are_files_unaltered: bool, cached: Option<Pair>) -> Choice {
        if let Some(cached) = &cached
            && cached.has_certificate(certificate)
        {
            return Choice::Existing(cached.clone());
        }
        // A dry run shows the repair of altered files anyway, and must not depend on the cache.
        if are_files_unaltered || self.situation.is_dry_run {
            return Choice::Existing(Pair::with_key_on_host(certificate));
        }
        take_cached_or_issue(cached, Reason::Unusable(ALTERED.to_owned()))
    }

    /// Reads a certificate with its key from the folder. The inner error says why the folder has none that fits.
    fn read_fitting_pair(&self, desired: &Desired) -> Result<Result<Pair, Reason>, PkiError> {
        let pair = match self.pki.folder.read_pair(&desired.stem()) {
            Ok(Some((_der, pair))) => pair,
            Ok(None) => return Ok(Err(Reason::Unusable(NONE_YET.to_owned()))),
            Err(PkiError::Unusable { problem, .. }) => return Ok(Err(Reason::Unusable(problem))),
            Err(error) => return Err(error),
        };
        match self.find_reason_to_replace(&pair.certificate, desired) {
            Some(reason) => Ok(Err(reason)),
            None => Ok(Ok(pair)),
        }
    }

    /// Returns why a certificate in PEM form cannot serve as the desired one, or `None` if it can.
    fn find_reason_to_replace(&self, certificate: &str, desired: &Desired) -> Option<Reason> {
        let der = pem::first_certificate(certificate).unwrap_or_default();
        let leaf = match Leaf::read(&der, &[], desired.is_server(), self.authority, self.renewal.now) {
            Ok(leaf) => leaf,
            Err(problem) => return Some(Reason::Unusable(problem)),
        };
        if desired.is_renewed {
            return Some(Reason::Unusable("it is renewed on request".to_owned()));
        }
        if self.pki.revocations.has(certificate) {
            return Some(Reason::Revoked);
        }
        outdated(&leaf, desired, self.renewal)
    }
}

fn take_cached_or_issue(cached: Option<Pair>, reason: Reason) -> Choice {
    match cached {
        Some(pair) => Choice::Cached(pair, reason),
        None => Choice::New(reason),
    }
}

impl Pki {
    /// Finds the certificates of the members and the admin, and issues those that are missing or outdated.
    pub(super) fn load_or_issue_leaves(
        &mut self,
        settings: &Settings,
        authority: &Authority,
        all_desired: &[Desired],
        situation: &Situation,
        now: OffsetDateTime,
    ) -> Result<(), PkiError> {
        let not_after = end_of(now, settings.leaf_lifetime).min(authority.not_after);
        let renewal = Renewal { now, before: signed(settings.renew_before), not_after };
        let lacks_passphrase = authority.key.is_none() && !settings.defers_ca_key() && !situation.is_dry_run;
        let chooser = Chooser { pki: self, authority, renewal, situation, lacks_passphrase };
        let choices = all_desired.iter().map(|desired| chooser.choose(desired)).collect::<Result<Vec<_>, _>>()?;
        let mut to_issue = Vec::new();
        for (desired, choice) in all_desired.iter().zip(choices) {
            if matches!(choice, Choice::New(_)) {
                to_issue.push(desired);
            }
            self.note_choice(desired, choice, situation.is_dry_run);
        }
        let issues_for_members = to_issue.iter().any(|desired| desired.is_server());
        if self.list_origin == ListOrigin::Nowhere && (issues_for_members || situation.needs_list) {
            if !issues_for_members {
                self.changes.push(Change::StartList);
            }
            self.start_list(settings, authority, situation.is_dry_run, now)?;
        }
        if authority.key.is_none() {
            self.mark_as_waiting_for_ca_key(settings, &to_issue);
            self.fall_back_on_stored_admin();
            return Ok(());
        }
        let keys = generate(settings.key, to_issue.len())?;
        for (desired, key) in to_issue.into_iter().zip(keys) {
            self.issue_leaf(settings, authority, desired, &key, renewal)?;
            // A dry run only shows that the CA can sign. Random keys would make its plan differ from one without the CA key.
            if situation.is_dry_run && desired.is_server() && !self.creates_ca() {
                self.pairs.insert(desired.kind.clone(), Pair::default());
            }
        }
        Ok(())
    }

    /// Signs a list without revocations. A member that has started with a list reads later revocations without a restart.
    fn start_list(
        &mut self,
        settings: &Settings,
        authority: &Authority,
        is_dry_run: bool,
        now: OffsetDateTime,
    ) -> Result<(), PkiError> {
        let mut list = Revocations::default();
        if authority.key.is_none() {
            self.passphrase_request = Some(PassphraseRequest { key: settings.ca_files().key, new: false });
            self.members_await_signature = true;
        } else if !is_dry_run {
            list = Revocations::signed_by(authority, list.serials, now)?;
        }
        self.list_origin = ListOrigin::New(list);
        Ok(())
    }

    /// Stores the chosen certificate, and lists it among the changes if it is to be issued. A new one stays empty for now.
    fn note_choice(&mut self, desired: &Desired, choice: Choice, is_dry_run: bool) {
        let file = self.folder.file(&format!("{}.pem", desired.stem()));
        let kind = desired.kind.clone();
        let pair = match choice {
            Choice::Undecided => return,
            Choice::Existing(pair) => pair,
            Choice::Cached(pair, reason) => {
                // Another copy of the folder would issue it, and a plan holds for all copies.
                if is_dry_run {
                    self.changes.push(Change::Issue { kind, file, reason });
                }
                pair
            }
            Choice::New(reason) => {
                self.changes.push(Change::Issue { kind, file, reason });
                Pair::default()
            }
        };
        self.pairs.insert(desired.kind.clone(), pair);
    }

    /// Notes that these certificates wait for the CA key, which is encrypted or not fetched yet.
    fn mark_as_waiting_for_ca_key(&mut self, settings: &Settings, unsigned: &[&Desired]) {
        if unsigned.is_empty() {
            return;
        }
        self.passphrase_request = Some(PassphraseRequest { key: settings.ca_files().key, new: false });
        if unsigned.iter().any(|desired| desired.is_server()) {
            self.members_await_signature = true;
        }
    }

    /// Uses the folder's admin certificate while no new one can be signed. The members may still accept it.
    fn fall_back_on_stored_admin(&mut self) {
        if let Ok(Some((_der, stored_admin))) = self.folder.read_pair("admin") {
            self.pairs.insert(Kind::Admin, stored_admin);
        }
    }

    /// Signs a certificate for this key, and queues its files for the PKI folder. The admin gets a second, short-lived certificate
    /// for runs that never write those files, since no host records it for a later revocation.
    fn issue_leaf(
        &mut self,
        settings: &Settings,
        authority: &Authority,
        desired: &Desired,
        key: &Key,
        renewal: Renewal,
    ) -> Result<(), PkiError> {
        let sign_until = |end| -> Result<Pair, PkiError> {
            let certificate = leaf_certificate(settings, authority, desired, key, end, renewal.now)?;
            Ok(Pair { certificate, key: SecretPem::of(key) })
        };
        if desired.kind == Kind::Admin && !self.creates_ca() {
            let early_end = renewal.not_after.min(renewal.now + LIFETIME_IN_MEMORY);
            self.admin_in_memory = Some(sign_until(early_end)?);
        }
        let pair = sign_until(renewal.not_after)?;
        self.new_leaves.extend(NewFile::pair(&desired.stem(), &pair));
        self.pairs.insert(desired.kind.clone(), pair);
        Ok(())
    }
}
