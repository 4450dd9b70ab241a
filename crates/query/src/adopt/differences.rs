//! Names the options, directives and variables of found members that a takeover changes or drops. Each phrase continues the words
//! "A takeover would".

use super::assessment::grouped;
use super::member::{FILE_OPTIONS, Member};
use super::unit::{find_wrapper, list_dropped_variables};
use common::words::quoted;
use etcd::identity::ClusterId;
use etcd::options::{GATEWAY_OPTION, environment_name, is_known};
use etcd::version;
use model::desired::config::{OptionChange, environment, found_environment, option_changes};
use model::desired::served::is_on;
use model::desired::unit::unit;
use model::host::HostFacts;
use model::inventory::Host;
use semver::Version;
use std::collections::BTreeSet;

/// A member as it was found, and the inventory's entry that replaces its configuration.
pub struct Takeover<'a> {
    pub member: &'a Member,
    pub host: &'a Host,
    pub facts: &'a HostFacts,
    /// The version of etcd after the takeover.
    pub version: &'a Version,
}

/// Describes what these takeovers change, keep and drop. What several members share is said once.
pub fn describe_differences(takeovers: &[Takeover<'_>]) -> Vec<String> {
    let mut phrases = describe_new_values(takeovers);
    for phrase in takeovers.iter().flat_map(describe_defaults) {
        if !phrases.contains(&phrase) {
            phrases.push(phrase);
        }
    }
    for (action, items) in grouped(takeovers.iter().flat_map(list_unit_changes)) {
        phrases.push(format!("{action} {}", items.join(", ")));
    }
    let dropped = takeovers.iter().flat_map(list_dropped);
    for (reason, names) in grouped(dropped.map(|(name, reason)| (reason, format!("`{name}`")))) {
        phrases.push(format!("drop {}: {reason}", names.join(", ")));
    }
    phrases
}

/// Whether a takeover changes any URL on which a member listens, or which a member advertises.
pub fn changes_addresses(takeovers: &[Takeover<'_>]) -> bool {
    takeovers.iter().flat_map(list_option_changes).any(|change| change.name.ends_with("-urls"))
}

/// Returns a phrase for each option that gets another value, with the first such member as the example.
fn describe_new_values(takeovers: &[Takeover<'_>]) -> Vec<String> {
    let mut examples_by_option = Vec::new();
    for takeover in takeovers {
        for change in list_option_changes(takeover) {
            let old = change.old.as_deref().unwrap_or("its default");
            let new = change.new.as_deref().unwrap_or("its default");
            let example = format!("{new} instead of {old} on {}", takeover.host.name);
            examples_by_option.push((change.name, example));
        }
    }
    let mut phrases = Vec::new();
    for (option, examples) in grouped(examples_by_option.into_iter()) {
        let mut phrase = format!("set `{option}`: {}", examples[0]);
        if examples.len() > 1 {
            phrase += &format!(", and {} more", examples.len() - 1);
        }
        phrases.push(phrase);
    }
    phrases
}

/// Compares a member's present options with those after its takeover. Leaves out the options that the inventory copies, and those
/// that the report lists as dropped.
fn list_option_changes(takeover: &Takeover<'_>) -> Vec<OptionChange> {
    let Takeover { member, host, facts, version } = *takeover;
    // The cluster's name and ID are no options, so any values will do.
    let cluster_name = "";
    let variables = member.options.iter().map(|(name, value)| format!("{}={value}", environment_name(name)));
    let old_file = found_environment(host, &variables.collect(), cluster_name);
    let installable_version = version.clone().max(version::oldest());
    let new_file = environment(host, facts, &installable_version, cluster_name, ClusterId::default());

    let settings = member.settings(version);
    let mut changes = option_changes(&old_file, &new_file);
    changes.retain(|change| !settings.kept.contains_key(&change.name));
    changes.retain(|change| settings.dropped.iter().all(|(name, _reason)| *name != change.name));
    changes.retain(|change| !has_same_effect(change, member));
    changes
}

/// Whether the new value of a member's option is only another way to write the old one.
fn has_same_effect(change: &OptionChange, member: &Member) -> bool {
    let name = change.name.as_str();
    match name {
        // The new paths are the folders that the process has open.
        "data-dir" | "wal-dir" => true,
        "peer-client-cert-auth" if does_peer_ca_demand_certificates(member) => change.new.is_some(),
        // etcd-ha writes these only to turn them on.
        "client-cert-auth" | "peer-client-cert-auth" => is_on(&member.options, name) == change.new.is_some(),
        // The new path is that of a copy.
        _ if FILE_OPTIONS.contains(&name) => change.old.is_some() && change.new.is_some(),
        _ => change.old.as_deref().map(split_urls) == change.new.as_deref().map(split_urls),
    }
}

/// Whether the member demands certificates from its peers just because it has a CA for them. Old versions of etcd also need a flag.
fn does_peer_ca_demand_certificates(member: &Member) -> bool {
    let Some(running_version) = &member.process.started.version else { return false };
    !version::is_old(running_version) && member.options.contains_key("peer-trusted-ca-file")
}

/// Splits a list of URLs for a comparison in which neither their order nor the spelling of the loopback address counts.
fn split_urls(list: &str) -> BTreeSet<String> {
    list.split(',').map(|url| url.replace("//localhost:", "//127.0.0.1:")).collect()
}

/// Describes the effects of a takeover that the member's old configuration does not show, since they follow from etcd's version.
fn describe_defaults(takeover: &Takeover<'_>) -> Vec<String> {
    let member = takeover.member;
    let mut phrases = Vec::new();
    if member.options.contains_key(GATEWAY_OPTION) && !is_on(&member.options, GATEWAY_OPTION) {
        phrases.push(format!("keep the HTTP gateway off; to turn it on, delete `{GATEWAY_OPTION}` from the inventory"));
    }
    let Some(running_version) = &member.process.started.version else { return phrases };
    if version::is_old(running_version) {
        phrases.push("use the later version's defaults for all options that are not set".to_owned());
        if !takeover.host.settings.contains_key("enable-v2") {
            phrases.push("turn the v2 API off; the setting `enable-v2: true` keeps it up to etcd 3.5".to_owned());
        }
        return phrases;
    }
    for option in member.settings(takeover.version).kept.keys() {
        if !is_known(option, running_version) {
            phrases.push(format!("put `{option}` into effect, which etcd {running_version} ignores under that name"));
        }
    }
    phrases
}

/// Lists what a takeover does to the member's systemd unit, as pairs of an action and its object.
fn list_unit_changes(takeover: &Takeover<'_>) -> Vec<(String, String)> {
    let process = &takeover.member.process;
    let lines = takeover.member.unit_lines();
    let mut changes = Vec::new();
    for line in &lines.kept {
        changes.push(("keep in the inventory's `unit`:".to_owned(), quoted(line)));
    }
    for replacement in lines.list_replacements(&unit(takeover.host)) {
        changes.push(("change the unit:".to_owned(), replacement));
    }
    if let Some(wrapper) = find_wrapper(process) {
        changes.push(("start etcd directly, and not through".to_owned(), quoted(&wrapper)));
    }
    for name in list_dropped_variables(process) {
        changes.push(("drop the variables".to_owned(), quoted(name)));
    }
    changes
}

/// Lists the member's options and unit directives that the inventory lacks, as pairs of a name and the reason.
fn list_dropped(takeover: &Takeover<'_>) -> Vec<(String, String)> {
    let member = takeover.member;
    let mut dropped = member.settings(takeover.version).dropped;
    dropped.extend(member.unit_lines().dropped);
    for name in &member.overridden {
        dropped.push((name.clone(), "another value takes precedence".to_owned()));
    }
    for name in &member.ignored {
        dropped.push((name.clone(), "etcd does not read that at its place in the file".to_owned()));
    }
    for (name, reason) in &member.left_out {
        dropped.push((name.clone(), (*reason).to_owned()));
    }
    dropped
}
