//! Edits of the inventory after which etcd-ha looks for a member in other places than those that it was deployed to.

use model::host::{HostFacts, HostLayout};
use model::inventory::{Host, KeyChange, MemberSpec};

/// Returns the spec of the member that the host's unit starts, if that member has run with another config folder than the
/// inventory's. The spec is stored outside of that folder.
#[must_use]
pub fn find_spec_with_other_config<'a>(host: &Host, facts: &'a HostFacts) -> Option<&'a MemberSpec> {
    let folder_in_unit = HostLayout::config_folder_in(facts.service.unit_text.as_deref()?)?;
    if folder_in_unit == host.paths.config || facts.neighbours.never_started.is_some() {
        return None;
    }
    let mut specs = facts.config.specs.as_ref()?.states.iter().map(|state| &state.deployed.spec);
    specs.find(|spec| spec.paths.config == folder_in_unit)
}

/// Lists the keys that say where a member and its data are, as far as the inventory differs from the `deployed` values.
#[must_use]
pub fn list_edited_paths(host: &Host, deployed: &MemberSpec) -> Vec<KeyChange> {
    let places = [
        ("paths.config", Some(&deployed.paths.config), Some(&host.paths.config)),
        ("paths.data", Some(&deployed.paths.data), Some(&host.paths.data)),
        ("paths.wal", deployed.paths.wal.as_ref(), host.paths.wal.as_ref()),
    ];
    let edited = places.into_iter().filter(|(_, old, new)| old != new);
    edited.map(|(key, old, new)| KeyChange { key: key.to_owned(), old: old.cloned(), new: new.cloned() }).collect()
}

/// Says how to return to the deployed values.
pub(crate) fn take_edits_back(edits: &[KeyChange]) -> String {
    let step = |KeyChange { key, old, .. }: &KeyChange| match old {
        Some(old) => format!("set `{key}` back to `{old}`"),
        None => format!("remove `{key}`"),
    };
    edits.iter().map(step).collect::<Vec<_>>().join(", and ")
}
