//! Options that a drop-in of the unit overrides. No restart would give them to etcd.

use super::objection::{Objection, Subject};
use etcd::options::Options;
use model::cluster::HostNode;
use model::desired::config::{comparable_environment, settings_in, values};
use model::desired::next_record::Occasion;
use model::desired::served::present_options;
use model::host::{HostFacts, OverriddenOption};
use model::inventory::Host;
use semver::Version;

/// Whether drop-ins would change the variables of our unit. A takeover puts the drop-ins of the old unit aside.
fn has_relevant_drop_ins(facts: &HostFacts) -> bool {
    facts.service.drop_ins.affect_variables() && facts.supervisor().starts_by_our_unit() && !facts.awaits_takeover()
}

/// The options of the host's entry that a drop-in overrides.
pub fn find_overridden_options(host: &Host, facts: &HostFacts, version: &Version) -> Vec<OverriddenOption> {
    if !has_relevant_drop_ins(facts) {
        return Vec::new();
    }
    facts.service.drop_ins.find_overridden(&options_of_entry(host, facts, version))
}

fn options_of_entry(host: &Host, facts: &HostFacts, version: &Version) -> Options {
    values(&comparable_environment(host, facts, version))
}

/// Objects to the overrides that a start with `next_options` would bring about: the option gets a new value in our files, or the
/// process does not have the drop-in's value yet. An override with which the member runs already breaks nothing new.
pub fn object_to_new_overrides(facts: &HostFacts, next_options: &Options) -> Vec<Objection> {
    if !has_relevant_drop_ins(facts) {
        return Vec::new();
    }
    let in_active_files = values(facts.config.environment.as_deref().unwrap_or_default());
    let in_process = present_options(facts).unwrap_or_default();
    let mut objections = Vec::new();
    for overridden in facts.service.drop_ins.find_overridden(next_options) {
        let next_value = next_options.get(&overridden.option);
        let gets_new_value = in_active_files.get(&overridden.option) != next_value;
        let runs_with_our_value = facts.unit.ready() && in_process.get(&overridden.option) == next_value;
        if gets_new_value || runs_with_our_value {
            objections.push(object_to_override(&overridden));
        }
    }
    objections
}

/// Why the host must not get the files of its entry. A deploy promises every setting. A renewal, a repair and a rollback do not, so
/// only new overrides hold those up.
pub fn object_to_activation(node: &HostNode<'_>, occasion: &Occasion) -> Vec<Objection> {
    let version = &node.cluster.inventory.version;
    if !has_relevant_drop_ins(node.facts) {
        return Vec::new();
    }
    if matches!(occasion, Occasion::Deploy(_)) {
        return objections(node.host, node.facts, version);
    }
    object_to_new_overrides(node.facts, &options_of_entry(node.host, node.facts, version))
}

/// Names the option, and the file that the user has to edit.
pub fn object_to_override(overridden: &OverriddenOption) -> Objection {
    let OverriddenOption { option, drop_in, file } = overridden;
    let message = match file {
        Some(file) => format!("`{file}`, which the drop-in `{drop_in}` reads, overrides the option `{option}`"),
        None => format!("the drop-in `{drop_in}` removes the option `{option}`"),
    };
    let file_to_edit = file.as_ref().unwrap_or(drop_in);
    let hint = format!(
        "delete that line from `{file_to_edit}` on the host; options of etcd belong into the inventory's `etcd.settings`"
    );
    Objection::failed(Subject::DropIns, message).hint(hint)
}

/// Why the host's entry cannot take effect.
pub fn objections(host: &Host, facts: &HostFacts, version: &Version) -> Vec<Objection> {
    find_overridden_options(host, facts, version).iter().map(object_to_override).collect()
}

/// Warns of each setting that the inventory has dropped, but that will not get etcd's default, since a drop-in sets it.
pub(super) fn warn_of_dropped_settings(host: &Host, facts: &HostFacts) -> Vec<Objection> {
    if !has_relevant_drop_ins(facts) {
        return Vec::new();
    }
    let mut warnings = Vec::new();
    let deployed_settings = settings_in(facts.config.environment.as_deref().unwrap_or_default());
    for option in deployed_settings.keys().filter(|option| !host.settings.contains_key(*option)) {
        if let Some(file) = facts.service.drop_ins.find_file_setting(option) {
            let message = format!("`{option}` does not return to etcd's default, since `{file}` sets it");
            warnings.push(Objection::warning(Subject::DropIns, message));
        }
    }
    warnings
}
