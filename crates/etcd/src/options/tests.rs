use super::table::{EtcdOption, FEATURE_GATES, Kind, MANAGED, Successor, find, options};
use super::values::go_duration;
use super::{environment_name, option_name, resolve};
use common::words::ValueProblem;
use semver::Version;
use std::collections::{BTreeMap, BTreeSet};

pub(super) fn version(text: &str) -> Version {
    text.parse().unwrap()
}

/// Resolves a single option. Returns its value, also the name and a note if the name is another one, or the error.
pub(super) fn resolved(at: &str, option: &str, value: &str) -> String {
    let resolved = resolve(&version(at), &settings(&[(option, value)]));
    if let Some((name, ValueProblem { message, help })) = resolved.refused.into_iter().next() {
        assert_eq!(name, option);
        return [Some(message), help].into_iter().flatten().collect::<Vec<_>>().join("; ");
    }
    let (name, value) = resolved.settings.into_iter().next().unwrap();
    let notes = resolved.warnings.into_iter().filter(|note| note.contains("is written as"));
    let name = if name == option { None } else { Some(format!("{name}={value}")) };
    [vec![name.unwrap_or(value)], notes.collect()].concat().join("; ")
}

#[test]
fn values() {
    for (at, option, value, expected) in [
        ("3.5.16", "heartbeat-interval", "100", "100"),
        ("3.5.16", "heartbeat-interval", "0100", "100"),
        (
            "3.5.16",
            "heartbeat-interval",
            "0",
            "`heartbeat-interval` expects a whole number, found `0`; from 1 to 50000",
        ),
        (
            "3.5.16",
            "heartbeat-interval",
            "+100",
            "`heartbeat-interval` expects a whole number, found `+100`; from 1 to 50000",
        ),
        (
            "3.5.16",
            "election-timeout",
            "50001",
            "`election-timeout` expects a whole number, found `50001`; from 1 to 50000",
        ),
        ("3.5.16", "snapshot-count", "-1", "`snapshot-count` expects a whole number, found `-1`; 0 or more"),
        ("3.5.16", "quota-backend-bytes", "8GiB", "8589934592"),
        ("3.5.16", "quota-backend-bytes", "512MiB", "536870912"),
        ("3.5.16", "grpc-keepalive-interval", "30d", "720h"),
        ("3.5.16", "quota-backend-bytes", "8589934592", "8589934592"),
        (
            "3.5.16",
            "quota-backend-bytes",
            "8GB",
            "`quota-backend-bytes` expects a size, found `8GB`; that unit means 1000 to some and 1024 to others: write `8GiB`, or bytes",
        ),
        (
            "3.5.16",
            "quota-backend-bytes",
            "99999999TiB",
            "`quota-backend-bytes` expects a size, found `99999999TiB`; a whole number of bytes, or with a unit of KiB, MiB, GiB: `8GiB`",
        ),
        ("3.5.16", "pre-vote", "True", "true"),
        ("3.5.16", "pre-vote", "yes", "true"),
        ("3.5.16", "grpc-keepalive-interval", "1h30m", "1h30m"),
        (
            "3.5.16",
            "grpc-keepalive-interval",
            "30",
            "`grpc-keepalive-interval` expects a length of time, found `30`; numbers with units of ms, s, m, h: `500ms`, `1h30m`",
        ),
        (
            "3.5.16",
            "experimental-compact-hash-check-time",
            "0s",
            "`experimental-compact-hash-check-time` expects a length of time above zero, found `0s`; for example `1m`",
        ),
        ("3.5.16", "auto-compaction-retention", "8", "8"),
        ("3.5.16", "auto-compaction-retention", "5m", "5m"),
        ("3.4.23", "logger", "capnslog", "capnslog"),
        ("3.5.32", "v2-deprecation", "write-only-skip-check", "write-only-skip-check"),
        ("3.7.1", "v2-deprecation", "write-only-skip-check", "write-only-skip-check"),
        (
            "3.6.14",
            "v2-deprecation",
            "not-yet",
            "`v2-deprecation` expects one of write-only, write-only-drop-data, write-only-skip-check, gone in etcd 3.6.14, found `not-yet`; \
             known are write-only, write-only-drop-data, write-only-skip-check, gone",
        ),
        ("3.5.16", "logger", "capnslog", "`logger` expects one of zap in etcd 3.5.16, found `capnslog`; known are zap"),
        (
            "3.5.16",
            "log-level",
            "warning",
            "`log-level` expects one of debug, info, warn, error, panic, fatal in etcd 3.5.16, found `warning`; known are debug, info, warn, error, panic, fatal",
        ),
        ("3.5.16", "log-level", "INFO", "info"),
        (
            "3.6.14",
            "feature-gates",
            "InitialCorruptCheck=true,CompactHashCheck=true",
            "InitialCorruptCheck=true,CompactHashCheck=true",
        ),
        (
            "3.6.14",
            "feature-gates",
            "FastLeaseKeepAlive=true",
            "etcd 3.6.14 has no feature gate `FastLeaseKeepAlive`; known are AllAlpha, AllBeta, CompactHashCheck, InitialCorruptCheck, LeaseCheckpoint, LeaseCheckpointPersist, SetMemberLocalAddr, StopGRPCServiceOnDefrag, TxnModeWriteWithSharedBuffer",
        ),
        ("3.7.1", "feature-gates", "FastLeaseKeepAlive=true", "FastLeaseKeepAlive=true"),
        (
            "3.6.14",
            "feature-gates",
            "CompactHashcheck=true",
            "etcd 3.6.14 has no feature gate `CompactHashcheck`; did you mean `CompactHashCheck`?",
        ),
        (
            "3.6.14",
            "feature-gates",
            "CompactHashCheck",
            "`feature-gates` expects gates, found `CompactHashCheck`; `Name=true`, several separated by commas",
        ),
        (
            "3.5.16",
            "auth-token",
            "simple\nETCD_NAME=x",
            "the value of `auth-token` contains `\\n`; a value is one line of text",
        ),
    ] {
        assert_eq!(resolved(at, option, value), expected, "{at} {option}={value}");
    }
}

#[test]
fn unknown_and_unavailable_options() {
    for (at, option, expected) in [
        (
            "3.5.16",
            "heartbeat-intervall",
            "etcd has no option `heartbeat-intervall`; did you mean `heartbeat-interval`?",
        ),
        (
            "3.5.16",
            "--heartbeat-interval",
            "etcd has no option `--heartbeat-interval`; did you mean `heartbeat-interval`?",
        ),
        (
            "3.5.16",
            "ETCD_HEARTBEAT_INTERVAL",
            "etcd has no option `ETCD_HEARTBEAT_INTERVAL`; did you mean `heartbeat-interval`?",
        ),
        (
            "3.6.14",
            "experimental-max-learners",
            "etcd has no option `experimental-max-learners`; did you mean `max-learners`?",
        ),
        (
            "3.5.16",
            "frobnicate",
            "etcd has no option `frobnicate`; `etcd --help` of 3.5.16 lists them; write them without dashes in front, and new ones in `etcd.unchecked_settings`",
        ),
        ("3.5.16", "debug", "etcd 3.5.16 has no option `debug`; it exists in 3.4 only; use `log-level`"),
        ("3.5.16", "log-format", "etcd 3.5.16 has no option `log-format`; it exists from 3.6 on"),
        (
            "3.5.15",
            "compaction-sleep-interval",
            "etcd 3.5.15 has no option `compaction-sleep-interval`; it exists from 3.6 on",
        ),
        (
            "3.5.13",
            "experimental-snapshot-catchup-entries",
            "etcd 3.5.13 has no option `experimental-snapshot-catchup-entries`; it exists from 3.5.14 until 3.6",
        ),
        (
            "3.5.4",
            "experimental-compact-hash-check-enabled",
            "etcd 3.5.4 has no option `experimental-compact-hash-check-enabled`; it exists from 3.5.5 until 3.6",
        ),
        (
            "3.4.23",
            "tls-min-version",
            "etcd 3.4.23 has no option `tls-min-version`; it exists from 3.4.25 and 3.5.8 on",
        ),
        (
            "3.5.16",
            "experimental-enable-v2v3",
            "option `experimental-enable-v2v3` cannot be set here; 3.6 has no v2 API, and data written through it prevents the upgrade",
        ),
        ("3.6.5", "enable-v2", "etcd 3.6.5 has no option `enable-v2`; it exists until 3.5"),
        ("3.5.16", "data-dir", "option `data-dir` cannot be set here; `paths.data` is the data folder"),
    ] {
        assert_eq!(resolved(at, option, "true"), expected, "{at} {option}");
    }
}

#[test]
fn go_durations() {
    for (text, expected) in [
        ("0", Some(false)),
        ("0s", Some(false)),
        ("1h30m", Some(true)),
        ("1.5h", Some(true)),
        (".5s", Some(true)),
        ("100us", Some(true)),
        ("100µs", Some(true)),
        ("", None),
        ("5", None),
        ("-5s", None),
        ("5d", None),
        ("1.2.3s", None),
        (".s", None),
        ("5s5", None),
        ("5 s", None),
    ] {
        assert_eq!(go_duration(text), expected, "{text}");
    }
}

pub(super) fn settings(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
    pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
}

#[test]
fn conflicts() {
    for (at, pairs, expected) in [
        ("3.5.16", &[("heartbeat-interval", "200")] as &[(&str, &str)], vec![]),
        (
            "3.5.16",
            &[("heartbeat-interval", "201")],
            vec!["election-timeout of 1000 ms is less than 5 x heartbeat-interval of 201 ms"],
        ),
        (
            "3.5.16",
            &[("election-timeout", "499")],
            vec!["election-timeout of 499 ms is less than 5 x heartbeat-interval of 100 ms"],
        ),
        ("3.5.16", &[("election-timeout", "500")], vec![]),
        ("3.5.16", &[("heartbeat-interval", "500"), ("election-timeout", "2500")], vec![]),
        (
            "3.5.16",
            &[("tls-min-version", "TLS1.3"), ("tls-max-version", "TLS1.2")],
            vec!["tls-min-version is above tls-max-version"],
        ),
        (
            "3.5.16",
            &[("tls-min-version", "TLS1.3"), ("cipher-suites", "X")],
            vec!["cipher-suites cannot be chosen when only TLS 1.3 is allowed"],
        ),
        (
            "3.5.16",
            &[("auto-compaction-mode", "revision"), ("auto-compaction-retention", "5m")],
            vec!["auto-compaction-retention is a length of time, but auto-compaction-mode is revision"],
        ),
        ("3.5.16", &[("auto-compaction-mode", "revision"), ("auto-compaction-retention", "1000")], vec![]),
        (
            "3.5.16",
            &[("enable-log-rotation", "true")],
            vec!["enable-log-rotation needs exactly one file in log-outputs"],
        ),
        ("3.5.16", &[("enable-log-rotation", "true"), ("log-outputs", "/a,stderr")], vec![]),
        (
            "3.5.16",
            &[("enable-log-rotation", "true"), ("log-outputs", "/a,/b")],
            vec!["enable-log-rotation needs exactly one file in log-outputs"],
        ),
        (
            "3.5.16",
            &[("experimental-enable-lease-checkpoint-persist", "true")],
            vec!["lease checkpoints can only be persisted if they are enabled"],
        ),
        (
            "3.6.14",
            &[("feature-gates", "LeaseCheckpointPersist=true")],
            vec!["lease checkpoints can only be persisted if they are enabled"],
        ),
        ("3.6.14", &[("feature-gates", "LeaseCheckpointPersist=true,LeaseCheckpoint=true")], vec![]),
        (
            "3.6.14",
            &[("corrupt-check-time", "1h"), ("experimental-corrupt-check-time", "1h")],
            vec!["`experimental-corrupt-check-time` and `corrupt-check-time` set the same option"],
        ),
        (
            "3.6.14",
            &[("feature-gates", "CompactHashCheck=true"), ("experimental-compact-hash-check-enabled", "true")],
            vec!["`experimental-compact-hash-check-enabled` and `feature-gates` set the same option"],
        ),
    ] {
        let conflicts = resolve(&version(at), &settings(pairs)).conflicts;
        let messages: Vec<&str> = conflicts.iter().map(|conflict| conflict.finding.message.as_str()).collect();
        assert_eq!(messages, expected, "{at} {pairs:?}");
    }
}

#[test]
fn warnings() {
    for (at, pairs, expected) in [
        ("3.5.16", &[("quota-backend-bytes", "8589934592")] as &[(&str, &str)], vec![]),
        (
            "3.5.16",
            &[("quota-backend-bytes", "17179869184")],
            vec![
                "quota-backend-bytes is 16 GiB; etcd advises 8 GiB at most: a larger database makes starts, snapshots and recovery slow",
            ],
        ),
        ("3.5.16", &[("experimental-corrupt-check-time", "1h")], vec![]),
        (
            "3.6.14",
            &[("experimental-corrupt-check-time", "1h")],
            vec!["option `experimental-corrupt-check-time` is gone after 3.6; `corrupt-check-time` replaces it"],
        ),
        (
            "3.6.14",
            &[("experimental-initial-corrupt-check", "true")],
            vec![
                "option `experimental-initial-corrupt-check` is gone after 3.6; `feature-gates: InitialCorruptCheck=…` replaces it",
            ],
        ),
    ] {
        assert_eq!(resolve(&version(at), &settings(pairs)).warnings, expected, "{at} {pairs:?}");
    }
}

#[test]
fn environment_names() {
    assert_eq!(environment_name("heartbeat-interval"), "ETCD_HEARTBEAT_INTERVAL");
    assert_eq!(option_name("ETCD_HEARTBEAT_INTERVAL"), "heartbeat-interval");
}

#[test]
fn table_is_consistent() {
    let managed = MANAGED.iter().flat_map(|(_, names)| names.split(' '));
    let mut names = BTreeSet::new();
    for name in managed.chain(options().map(|option| option.name)) {
        assert!(names.insert(name), "{name} is listed twice");
    }
    for EtcdOption { name, known, successor, .. } in options() {
        let minors = known.0.iter().skip_while(|patch| patch.is_none()).skip_while(|patch| patch.is_some());
        assert!(known.0.iter().any(Option::is_some), "no version has {name}");
        assert!(minors.flatten().next().is_none(), "{name} is missing in between");
        match successor {
            Some(Successor::Option(new) | Successor::Instead(new)) => assert!(find(new).is_some(), "{new}"),
            Some(Successor::Gate(gate)) => {
                let Some(Kind::Gates(gates)) = find(FEATURE_GATES).map(|option| &option.kind) else { panic!() };
                assert!(gates.iter().any(|(name, _)| name == gate), "{gate}");
            }
            None => assert!(!name.starts_with("experimental-"), "{name} has no successor"),
        }
    }
}
