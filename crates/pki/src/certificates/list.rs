//! Chooses the members' revocation list: all revocations that any list has, apart from those that would lock a member out.

use super::{Change, Pki};
use crate::error::PkiError;
use crate::passphrase::Passphrase;
use crate::revocation::Revocations;
use crate::settings::Settings;
use std::collections::BTreeSet;
use time::OffsetDateTime;

impl Pki {
    /// The serial numbers that the members' list lacks on purpose, although some list has them.
    #[must_use]
    pub fn left_out_serials(&self) -> &BTreeSet<String> {
        &self.left_out
    }

    /// Takes serial numbers that members present out of the wanted revocations.
    pub(super) fn leave_out(&mut self, presented: impl IntoIterator<Item = String>) {
        for serial in presented {
            if self.revocations.serials.remove(&serial) {
                self.left_out.insert(serial);
            }
        }
    }

    /// Replaces the wanted revocations with a signed list of them. That needs the CA key only if neither the folder's `own` list nor one
    /// of the `lists` from elsewhere has exactly those.
    pub(super) fn choose_list(
        &mut self,
        own: Revocations,
        lists: &[Revocations],
        settings: &Settings,
        passphrase: Option<&Passphrase>,
        now: OffsetDateTime,
    ) -> Result<(), PkiError> {
        let wanted = self.revocations.serials.clone();
        let added_count = wanted.difference(&own.serials).count();
        let fitting_list = lists.iter().find(|list| list.serials == wanted);
        if own.serials == wanted {
            // If nothing is revoked, the folder may have no list, and the hosts an empty one.
            let has_own_list = !own.der.is_empty();
            self.revocations = if has_own_list { own } else { fitting_list.cloned().unwrap_or_default() };
        } else if let Some(list) = fitting_list {
            self.revocations = list.clone();
            self.note_merge(added_count);
        } else if self.sign_wanted_list(&settings.issuing()?, passphrase, now) {
            if added_count > 0 {
                self.note_merge(added_count);
            }
            if !self.left_out.is_empty() {
                self.changes.push(Change::LeaveOut(self.left_out.clone()));
            }
        } else {
            self.revocations = self.choose_harmless_list(own, lists);
        }
        for serial in self.left_out.difference(&self.revocations.serials) {
            self.warnings.push(format!(
                "the serial number {serial} is not revoked, since a member's certificate chain has it, too; only a new CA locks out \
                 the client with that number"
            ));
        }
        Ok(())
    }

    /// Signs the wanted revocations, or asks for the passphrase for that. Returns false if this machine cannot sign. That is no error,
    /// since many runs work without the CA key, and no host gets a list that lacks one of its revocations.
    fn sign_wanted_list(&mut self, issuer: &Settings, passphrase: Option<&Passphrase>, now: OffsetDateTime) -> bool {
        match Revocations::signed(self.revocations.serials.clone(), issuer, passphrase, now) {
            Ok(list) => self.revocations = list,
            Err(PkiError::NoPassphrase(request)) => {
                self.members_await_signature = true;
                self.passphrase_request = Some(request);
            }
            Err(error) => {
                if !self.left_out.is_empty() {
                    self.warnings.push(format!("a revocation list that lets all members in cannot be signed: {error}"));
                }
                return false;
            }
        }
        true
    }

    fn note_merge(&mut self, added_count: usize) {
        if added_count > 0 && self.has_admin_file() {
            self.warnings.push("the PKI folder is an old copy, which lacks revocations of the cluster".to_owned());
        }
        self.changes.push(Change::Merge(added_count));
    }

    /// Returns the folder's `own` list or, if that locks a member out, the longest of the `lists` that does not.
    fn choose_harmless_list(&self, own: Revocations, lists: &[Revocations]) -> Revocations {
        if own.serials.is_disjoint(&self.left_out) {
            return own;
        }
        let harmless_lists = lists.iter().filter(|list| list.serials.is_disjoint(&self.left_out));
        harmless_lists.max_by_key(|list| list.serials.len()).cloned().unwrap_or(own)
    }
}
