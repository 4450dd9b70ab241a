//! Checks of options that depend on each other.

use super::table::{EtcdOption, FEATURE_GATES, Successor, find, has_feature_gates, options};
use common::words::ValueProblem;
use semver::Version;
use std::collections::BTreeMap;

/// etcd's default of `heartbeat-interval`, in milliseconds.
pub const DEFAULT_HEARTBEAT_MS: u64 = 100;
/// etcd's default of `election-timeout`, in milliseconds.
pub const DEFAULT_ELECTION_MS: u64 = 1000;
/// etcd's default of `quota-backend-bytes`.
pub const DEFAULT_QUOTA_BYTES: u64 = 2 << 30;
/// The maximum of `quota-backend-bytes` that etcd recommends (its documentation, "System limits").
pub const ADVISED_QUOTA_BYTES: u64 = 8 << 30;

/// The options that conflict, and the problem. With any of these conflicts etcd does not start
/// (`embed.Config.Validate`), or misinterprets the options.
pub(super) fn conflicts(
    version: &Version,
    settings: &BTreeMap<String, String>,
) -> Vec<(Vec<&'static str>, ValueProblem)> {
    let get = |name: &str| settings.get(name).map(String::as_str);
    let is_true = |name: &str| get(name) == Some("true");
    let gate = |name: &str| {
        let mut gates = get(FEATURE_GATES)?.split(',').filter_map(|gate| gate.split_once('='));
        gates.find_map(|(gate, state)| (gate == name).then_some(state))
    };
    let mut found = Vec::new();
    let mut add = |options: &[&'static str], finding: ValueProblem| found.push((options.to_vec(), finding));

    let milliseconds = |name: &str, default| get(name).and_then(|value| value.parse::<u64>().ok()).unwrap_or(default);
    let heartbeat = milliseconds("heartbeat-interval", DEFAULT_HEARTBEAT_MS);
    let election = milliseconds("election-timeout", DEFAULT_ELECTION_MS);
    if election < heartbeat.saturating_mul(5) {
        let message =
            format!("election-timeout of {election} ms is less than 5 x heartbeat-interval of {heartbeat} ms");
        let help = format!(
            "etcd refuses to start then; {} or more, and at least 10 x the round trip between members",
            heartbeat.saturating_mul(5)
        );
        add(&["election-timeout", "heartbeat-interval"], ValueProblem::new(message).help(help));
    }
    if get("tls-min-version") == Some("TLS1.3") {
        if get("tls-max-version") == Some("TLS1.2") {
            let finding = ValueProblem::new("tls-min-version is above tls-max-version");
            add(&["tls-min-version", "tls-max-version"], finding);
        }
        if get("cipher-suites").is_some_and(|suites| !suites.is_empty()) {
            let finding = ValueProblem::new("cipher-suites cannot be chosen when only TLS 1.3 is allowed");
            add(&["cipher-suites", "tls-min-version"], finding.help("leave cipher-suites out"));
        }
    }
    if get("auto-compaction-mode") == Some("revision")
        && get("auto-compaction-retention").is_some_and(|value| value.parse::<u64>().is_err())
    {
        let finding =
            ValueProblem::new("auto-compaction-retention is a length of time, but auto-compaction-mode is revision");
        let help = "etcd would read it as nanoseconds, and use them as revisions: write a number of revisions, or choose periodic";
        add(&["auto-compaction-retention", "auto-compaction-mode"], finding.help(help));
    }
    if is_true("enable-log-rotation") {
        let outputs: Vec<&str> = get("log-outputs").unwrap_or("default").split(',').collect();
        let files = outputs.iter().filter(|output| !["default", "stderr", "stdout"].contains(output)).count();
        if files > 1 || (files == 0 && outputs.len() == 1) {
            let finding = ValueProblem::new("enable-log-rotation needs exactly one file in log-outputs");
            let finding = finding.help("for example `log-outputs: /var/log/etcd/etcd.log`");
            add(&["enable-log-rotation", "log-outputs"], finding);
        }
    }
    let checkpoint = is_true("experimental-enable-lease-checkpoint") || gate("LeaseCheckpoint") == Some("true");
    let persist = "experimental-enable-lease-checkpoint-persist";
    if !checkpoint && (is_true(persist) || gate("LeaseCheckpointPersist") == Some("true")) {
        let finding = ValueProblem::new("lease checkpoints can only be persisted if they are enabled");
        let help = if has_feature_gates(version) {
            "add LeaseCheckpoint=true"
        } else {
            "add `experimental-enable-lease-checkpoint: true`"
        };
        add(&[persist, FEATURE_GATES], finding.help(help));
    }
    for option in options().filter(|option| get(option.name).is_some()) {
        let twin = match option.successor {
            Some(Successor::Option(name)) if get(name).is_some() && option.name.starts_with("experimental-") => name,
            Some(Successor::Gate(name)) if gate(name).is_some() => FEATURE_GATES,
            _ => continue,
        };
        let finding = ValueProblem::new(format!("`{}` and `{twin}` set the same option", option.name));
        add(&[option.name, twin], finding.help(format!("etcd rejects the combination: leave `{}` out", option.name)));
    }
    found
}

/// Warnings about options that are allowed but risky.
pub(super) fn warnings(settings: &BTreeMap<String, String>) -> Vec<String> {
    let mut warnings = Vec::new();
    if let Some(quota) = settings.get("quota-backend-bytes").and_then(|value| value.parse::<u64>().ok())
        && quota > ADVISED_QUOTA_BYTES
    {
        let size =
            if quota.is_multiple_of(1 << 30) { format!("{} GiB", quota >> 30) } else { format!("{quota} bytes") };
        warnings.push(format!(
            "quota-backend-bytes is {size}; etcd advises 8 GiB at most: a larger database makes starts, snapshots and recovery slow"
        ));
    }
    if settings.get("strict-reconfig-check").is_some_and(|value| value == "false") {
        warnings
            .push("strict-reconfig-check is off: etcd then allows membership changes that cost the quorum".to_owned());
    }
    warnings
}

/// Warnings about options that the next version has under another name.
pub(super) fn coming_renames(version: &Version, settings: &BTreeMap<String, String>) -> Vec<String> {
    let mut warnings = Vec::new();
    for option in options().filter(|option| settings.contains_key(option.name)) {
        let Some(instead) = replacement(version, option) else {
            continue;
        };
        warnings.push(format!("option `{}` is gone after 3.{}; `{instead}` replaces it", option.name, version.minor));
    }
    warnings
}

/// The replacement for an option that the next version lacks, if this version has it.
fn replacement(version: &Version, option: &EtcdOption) -> Option<String> {
    if !option.known.ends_after(version) {
        return None;
    }
    match option.successor.as_ref()? {
        Successor::Option(name) => find(name)?.known.includes(version).then(|| (*name).to_owned()),
        Successor::Instead(name) => Some((*name).to_owned()),
        Successor::Gate(gate) => has_feature_gates(version).then(|| format!("feature-gates: {gate}=…")),
    }
}
