//! Options that a drop-in of the unit overrides. No restart would give them to etcd.

use super::objection::{Objection, Subject};
use etcd::identity::ClusterId;
use etcd::options::Options;
use model::desired::config::{environment, settings_in, values, with_revocations};
use model::host::{HostFacts, OverriddenOption};
use model::inventory::Host;
use semver::Version;

/// Whether drop-ins would change the variables of our unit. A takeover puts the drop-ins of the old unit aside.
fn has_relevant_drop_ins(facts: &HostFacts) -> bool {
    let installation = facts.installation();
    facts.service.drop_ins.affect_variables() && !installation.has_other_unit() && !installation.awaits_takeover()
}

/// The options of the host's entry that a drop-in overrides.
pub fn find_overridden_options(host: &Host, facts: &HostFacts, version: &Version) -> Vec<OverriddenOption> {
    if !has_relevant_drop_ins(facts) {
        return Vec::new();
    }
    // The cluster's name and ID are no options of etcd.
    let text = environment(host, facts, version, "", ClusterId(0));
    let text = with_revocations(text, host, !facts.tls.revoked.is_empty());
    let options: Options = values(&text);
    facts.service.drop_ins.find_overridden(&options)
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
