//! The keys that a plan does not write, since Kubernetes would lose data or fail.

use super::keys::Keys;
use common::words::quoted;
use model::kubernetes::Registry;

/// Why keys are protected. That can be all keys, so the sentences are made only when they are shown.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Harms {
    pub registry: Registry,
    /// The place of each key, and the position of its reason.
    pub found: Vec<(u32, u32)>,
    pub reasons: Vec<String>,
}

impl Harms {
    pub fn sentences(&self, keys: &Keys) -> impl Iterator<Item = String> {
        self.found.iter().filter_map(|(place, reason)| {
            let key = self.registry.read(&keys[*place as usize])?;
            let name = key.namespace.map_or(key.name.to_owned(), |namespace| format!("{namespace}/{}", key.name));
            Some(format!("{} {} is not written: {}", key.kind, quoted(&name), self.reasons[*reason as usize]))
        })
    }
}
