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

    /// Finds a signed list with the wanted revocations. That needs the CA key only if neither the folder's `own` list nor one of the
    /// `lists` from elsewhere has exactly those.
    pub(super) fn choose_list(
        &mut self,
        own: Revocations,
        lists: &[Revocations],
        settings: &Settings,
        passphrase: Option<&Passphrase>,
        now: OffsetDateTime,
    ) -> Result<(), PkiError> {
        for serial in &self.left_out {
            self.warnings.push(format!(
                "the revocation list leaves out the serial number {serial}, since a member presents it; only a new CA locks out a \
                 client with that number"
            ));
        }
        let wanted = std::mem::replace(&mut self.revocations, own).serials;
        let is_own_list_right = self.revocations.serials == wanted;
        let has_own_list = !self.revocations.der.is_empty();
        if is_own_list_right && (has_own_list || lists.is_empty()) {
            return Ok(());
        }
        let added_count = wanted.difference(&self.revocations.serials).count();
        if let Some(list) = lists.iter().find(|list| list.serials == wanted) {
            self.revocations = list.clone();
            if !is_own_list_right {
                self.note_merge(added_count);
            }
            return Ok(());
        }
        match Revocations::signed(wanted.clone(), &settings.issuing()?, passphrase, now) {
            Ok(list) => self.revocations = list,
            Err(PkiError::NoPassphrase(request)) => {
                self.members_await_signature = true;
                self.passphrase_request = Some(request);
                self.revocations.serials = wanted;
            }
            // A run that could do without the CA key must not fail here. No host gets a list that lacks one of its revocations.
            Err(_no_key) => {
                self.fall_back_on_harmless_list(lists);
                return Ok(());
            }
        }
        if added_count > 0 {
            self.note_merge(added_count);
        }
        if !self.left_out.is_empty() {
            self.changes.push(Change::LeaveOut(self.left_out.clone()));
        }
        Ok(())
    }

    fn note_merge(&mut self, added_count: usize) {
        if added_count > 0 && self.has_admin_file() {
            self.warnings.push("the PKI folder is an old copy, which lacks revocations of the cluster".to_owned());
        }
        self.changes.push(Change::Merge(added_count));
    }

    /// If the folder's list locks a member out, takes the longest of the `lists` that does not.
    fn fall_back_on_harmless_list(&mut self, lists: &[Revocations]) {
        let is_harmless = |list: &&Revocations| list.serials.is_disjoint(&self.left_out);
        if is_harmless(&&self.revocations) {
            return;
        }
        if let Some(longest) = lists.iter().filter(is_harmless).max_by_key(|list| list.serials.len()) {
            self.revocations = longest.clone();
        }
    }
}
