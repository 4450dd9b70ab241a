//! The options of a member, translated for a version of etcd.
//!
//! etcd 3.6 renamed its `experimental-` options, some to feature gates, and 3.7 removed the old names. An inventory may
//! contain either name, so that it also works for the versions that an upgrade passes.

use super::checks::{coming_renames, conflicts, warnings};
use super::table::{EtcdOption, FEATURE_GATES, Successor, find, has_feature_gates, managed, options};
use super::values::canonical;
use common::words::{ValueProblem, nearest, quoted};
use semver::Version;
use std::collections::{BTreeMap, BTreeSet};

/// Options that cannot be combined.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Conflict {
    /// The options, the most important one first. Those that are not set have their defaults.
    pub options: Vec<String>,
    pub finding: ValueProblem,
}

/// The options of a member for one version of etcd.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Resolved {
    /// The options by the version's names, with values that etcd understands: `8GiB` in bytes.
    pub settings: BTreeMap<String, String>,
    /// Options that cannot be used as written, by the written name: the version has no such option, etcd-ha sets it, or
    /// the value is invalid.
    pub refused: Vec<(String, ValueProblem)>,
    /// Conflicts between the other options, by the written names.
    pub conflicts: Vec<Conflict>,
    /// Warnings, one sentence each.
    pub warnings: Vec<String>,
    /// Those of the warnings that only give the other name of an option.
    pub renamed: Vec<String>,
}

/// Translates the options that an inventory contains.
#[must_use]
pub fn resolve(version: &Version, written: &BTreeMap<String, String>) -> Resolved {
    let mut resolved = Resolved::default();
    // The written names of each option, for messages.
    let mut sources: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for (name, value) in written {
        // Each feature gate is translated on its own.
        let parts = if name == FEATURE_GATES { value.split(',').collect() } else { vec![value.as_str()] };
        for part in parts {
            let Translated { option, value, note } = match translate(version, name, part) {
                Ok(translated) => translated,
                Err(finding) => {
                    resolved.refused.push((name.clone(), finding));
                    continue;
                }
            };
            let sources = sources.entry(option).or_default();
            match resolved.settings.get_mut(option) {
                None => {
                    resolved.settings.insert(option.to_owned(), value);
                }
                Some(gates) if option == FEATURE_GATES && !contains_gate(gates, &value) => {
                    gates.push(',');
                    gates.push_str(&value);
                }
                Some(_) => {
                    resolved.conflicts.push(duplicate(name, sources.first().copied().unwrap_or(option)));
                    continue;
                }
            }
            sources.push(name);
            resolved.warnings.extend(note.clone());
            resolved.renamed.extend(note);
        }
    }
    for (options, finding) in conflicts(version, &resolved.settings) {
        let mut names = BTreeSet::new();
        let written =
            options.into_iter().flat_map(|option| sources.get(option).cloned().unwrap_or_else(|| vec![option]));
        let options = written.filter(|name| names.insert(*name)).map(str::to_owned).collect();
        resolved.conflicts.push(Conflict { options, finding });
    }
    resolved.warnings.extend(warnings(&resolved.settings));
    let coming = coming_renames(version, &resolved.settings);
    resolved.warnings.extend(coming.clone());
    resolved.renamed.extend(coming);
    resolved
}

/// Translates the options for a version that an upgrade passes. Returns them with notes for the user. Options that the
/// version does not have are left out.
///
/// # Errors
/// The remaining options conflict.
pub fn for_stopover(
    version: &Version,
    settings: &BTreeMap<String, String>,
) -> Result<(BTreeMap<String, String>, Vec<String>), ValueProblem> {
    let resolved = resolve(version, settings);
    if let Some(conflict) = resolved.conflicts.into_iter().next() {
        return Err(conflict.finding);
    }
    let left_out = resolved.refused.into_iter().map(|(name, finding)| {
        let part = if name == FEATURE_GATES { format!("a part of `{name}`") } else { format!("option `{name}`") };
        format!("{part} is left out during the upgrade: {}", finding.message)
    });
    Ok((resolved.settings, left_out.chain(resolved.warnings).collect()))
}

/// An option, or a single feature gate, as a version understands it.
struct Translated {
    option: &'static str,
    value: String,
    /// Tells the user about another name.
    note: Option<String>,
}

/// Checks only that an option can be passed to etcd as it is written.
///
/// # Errors
/// The name is not that of a flag, etcd-ha sets the option, or the value is not one line.
pub fn require_passable(name: &str, value: &str) -> Result<(), ValueProblem> {
    let is_word = |word: &str| !word.is_empty() && word.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit());
    if !name.split('-').all(is_word) {
        return Err(ValueProblem::new(format!("{} is not the name of an option", quoted(name)))
            .help("write it as `etcd --help` does, without dashes in front"));
    }
    require_unmanaged(name)?;
    require_one_line(name, value)
}

fn require_unmanaged(name: &str) -> Result<(), ValueProblem> {
    match managed(name) {
        Some(reason) => Err(ValueProblem::new(format!("option `{name}` cannot be set here")).help(reason)),
        None => Ok(()),
    }
}

fn require_one_line(name: &str, value: &str) -> Result<(), ValueProblem> {
    let Some(control) = value.chars().find(|c| c.is_control()) else { return Ok(()) };
    Err(ValueProblem::new(format!("the value of `{name}` contains {}", quoted(&control.to_string())))
        .help("a value is one line of text"))
}

fn translate(version: &Version, name: &str, value: &str) -> Result<Translated, ValueProblem> {
    require_unmanaged(name)?;
    let option = find(name).ok_or_else(|| unknown_option(version, name))?;
    require_one_line(name, value)?;
    if option.known.includes(version) {
        return Ok(Translated { option: option.name, value: canonical(version, option, value)?, note: None });
    }
    if name == FEATURE_GATES {
        return gate_as_option(version, option, value);
    }
    if let Some(Successor::Gate(gate)) = option.successor
        && has_feature_gates(version)
    {
        let value = canonical(version, option, value)?;
        let gate = format!("{gate}={value}");
        let note = format!("option `{name}: {value}` is written as `{FEATURE_GATES}: {gate}` for etcd {version}");
        return Ok(Translated { option: FEATURE_GATES, value: gate, note: Some(note) });
    }
    let other = other_name(version, option).ok_or_else(|| unavailable_option(version, option))?;
    // Errors have to mention the written name, so the value is checked for that one first.
    let value = canonical(version, other, &canonical(version, option, value)?)?;
    let note = format!("option `{name}` is written as `{}` for etcd {version}", other.name);
    Ok(Translated { option: other.name, value, note: Some(note) })
}

/// The same option under the name that a version has for it.
fn other_name(version: &Version, option: &EtcdOption) -> Option<&'static EtcdOption> {
    let replaces =
        |new: &EtcdOption, old: &EtcdOption| matches!(old.successor, Some(Successor::Option(name)) if name == new.name);
    options().find(|other| (replaces(other, option) || replaces(option, other)) && other.known.includes(version))
}

/// The option that a version without feature gates has for a gate.
fn gate_as_option(version: &Version, gates: &EtcdOption, gate: &str) -> Result<Translated, ValueProblem> {
    let (name, state) = gate.split_once('=').ok_or_else(|| unavailable_option(version, gates))?;
    let is_replaced = |option: &EtcdOption| matches!(option.successor, Some(Successor::Gate(gate)) if gate == name);
    let option = options().find(|option| is_replaced(option) && option.known.includes(version)).ok_or_else(|| {
        ValueProblem::new(format!(
            "etcd {version} has no feature gates, and no option in the place of {}",
            quoted(name)
        ))
    })?;
    let value = canonical(version, option, state)?;
    let note = format!("feature gate `{name}={value}` is written as `{}: {value}` for etcd {version}", option.name);
    Ok(Translated { option: option.name, value, note: Some(note) })
}

/// Whether `gates` set the same gate as `gate`, which has the format `Name=true`.
fn contains_gate(gates: &str, gate: &str) -> bool {
    let name = |gate: &str| gate.split('=').next().map(str::to_owned);
    gates.split(',').any(|other| name(other) == name(gate))
}

fn duplicate(one: &str, other: &str) -> Conflict {
    if one == other {
        let finding = ValueProblem::new(format!("`{one}` is set twice"));
        return Conflict { options: vec![one.to_owned()], finding };
    }
    let finding = ValueProblem::new(format!("`{one}` and `{other}` set the same option")).help("leave one of them out");
    Conflict { options: vec![one.to_owned(), other.to_owned()], finding }
}

/// The error for an option that no version has.
fn unknown_option(version: &Version, option: &str) -> ValueProblem {
    let finding = ValueProblem::new(format!("etcd has no option {}", quoted(option)));
    // Users copy options from command lines and environment files.
    let lower = option.to_ascii_lowercase();
    let name = lower.trim_start_matches('-').trim_start_matches("etcd_").replace('_', "-");
    let known = || options().filter(|option| option.known.includes(version)).map(|option| option.name);
    let same = known().find(|known| *known == name || name.strip_prefix("experimental-") == Some(*known));
    match same.or_else(|| nearest(&name, known())) {
        Some(known) => finding.help(format!("did you mean `{known}`?")),
        None => finding.help(format!("`etcd --help` of {version} lists them; write them without dashes in front, and new ones in `etcd.unchecked_settings`")),
    }
}

/// The error for an option that only other versions have, and this one not under another name.
fn unavailable_option(version: &Version, option: &EtcdOption) -> ValueProblem {
    let finding =
        ValueProblem::new(format!("etcd {version} has no option `{}`; it exists {}", option.name, option.known));
    match option.successor {
        Some(Successor::Instead(name)) => finding.help(format!("use `{name}`")),
        Some(Successor::Option(_) | Successor::Gate(_)) | None => finding,
    }
}

#[cfg(test)]
mod tests;
