//! Chooses a release that the user's source has, where the user names none.

use model::desired::upgrade::Candidates;
use model::inventory::Inventory;
use release::{Arch, Network, ReleaseError};
use semver::Version;
use std::collections::BTreeSet;
use std::path::Path;

/// The first candidate that the inventory's source has for all `architectures` or, if none is known, for any. Blocks on the network.
///
/// If the source has no candidate, or cannot tell, the result is the preferred release. Fetching that release reports the problem.
#[must_use]
pub fn choose_release(
    inventory: &Inventory,
    candidates: &Candidates,
    architectures: &BTreeSet<Arch>,
    cache: &Path,
) -> Version {
    let Candidates { preferred, fallbacks } = candidates;
    let has_all_releases = inventory.release.is_official() && release::key_fixing_version(&inventory.release).is_none();
    if has_all_releases || fallbacks.is_empty() {
        return preferred.clone();
    }
    for version in std::iter::once(preferred).chain(fallbacks) {
        match source_has(inventory, version, architectures, cache) {
            Ok(true) => return version.clone(),
            Ok(false) => {}
            Err(_) => break,
        }
    }
    preferred.clone()
}

fn source_has(
    inventory: &Inventory,
    version: &Version,
    architectures: &BTreeSet<Arch>,
    cache: &Path,
) -> Result<bool, ReleaseError> {
    // Without retries, since plans also work where the source cannot be reached.
    let network = Network { retry_delays: Vec::new(), ..Network::from_env() };
    let digests = inventory.digests.get(version).cloned().unwrap_or_default();
    let has = |arch| release::is_available(&network, &inventory.release, &digests, version, arch, cache);
    if architectures.is_empty() {
        return Arch::ALL.into_iter().try_fold(false, |has_any, arch| Ok(has_any || has(arch)?));
    }
    architectures.iter().try_fold(true, |has_all, arch| Ok(has_all && has(*arch)?))
}
