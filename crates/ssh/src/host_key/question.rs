//! Asks the user whether to trust a new host.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use tokio::sync::OnceCell;

use super::file::KnownFiles;
use super::verify::Verifier;
use crate::prompt::ask_one;
use crate::text::printable;
use crate::{HostKeyFacts, HostKeys, Prompt};

/// The hosts whose keys the user has seen, by their names in known_hosts files. A run asks once about each.
#[derive(Default)]
pub(crate) struct ShownKeys(Mutex<BTreeMap<String, Arc<OnceCell<()>>>>);

impl ShownKeys {
    pub(crate) fn of(&self, host_keys: &HostKeys) -> Arc<OnceCell<()>> {
        let name = host_keys.names.first().map(|name| name.text.clone()).unwrap_or_default();
        self.0.lock().unwrap_or_else(PoisonError::into_inner).entry(name).or_default().clone()
    }
}

/// Whether no file has a key or an authority for the host, and the user may add a key.
pub(crate) fn needs_question(host_keys: &HostKeys, files: &KnownFiles) -> bool {
    if !host_keys.asks || host_keys.files.is_empty() {
        return false;
    }
    let expected = Verifier::new(host_keys, files, true).map(|verifier| verifier.expected());
    expected.is_ok_and(|expected| expected.types.is_empty() && !expected.certified)
}

/// As with `ssh`, the fingerprint counts as a yes.
pub(crate) async fn user_trusts(prompt: &dyn Prompt, key: &HostKeyFacts) -> bool {
    let notice = [
        format!("{} is a new host. Its key is:", printable(&key.name)),
        format!("  {key}"),
        "To compare the key, run this on the host:".to_owned(),
        format!("  {}", key.fingerprint_command()),
    ];
    let Some(answer) = ask_one(prompt, &notice, "Trust it? [y/N] ".to_owned(), true).await else { return false };
    let answer = answer.trim();
    answer == key.fingerprint || matches!(answer.to_ascii_lowercase().as_str(), "y" | "yes")
}
