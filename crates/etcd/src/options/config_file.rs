//! Where etcd treats a configuration file differently from flags and variables, which etcd-ha's unit uses.
//!
//! The source is a comparison of `NewConfig` and the JSON keys in `embed/config.go` with the flags' names and defaults, from 3.4.0 to
//! 3.7.1. The other defaults that differ there are empty values in the place of the flags' defaults.

use super::started::{Options, Started};
use semver::Version;

/// The option for etcd's HTTP gateway, which serves the v3 API as JSON.
pub const GATEWAY_OPTION: &str = "enable-grpc-gateway";

const RETENTION_OPTION: &str = "auto-compaction-retention";

/// An option that was a flag before a configuration file could set it.
struct LateKey {
    option: &'static str,
    /// The first release that reads the option from a file.
    since: Version,
}

const LATE_KEYS: [LateKey; 7] = [
    LateKey { option: "socket-reuse-address", since: Version::new(3, 5, 10) },
    LateKey { option: "socket-reuse-port", since: Version::new(3, 5, 10) },
    LateKey { option: "client-cert-allowed-hostname", since: Version::new(3, 5, 14) },
    LateKey { option: "peer-cert-allowed-cn", since: Version::new(3, 5, 14) },
    LateKey { option: "peer-cert-allowed-hostname", since: Version::new(3, 5, 14) },
    LateKey { option: "experimental-peer-skip-client-san-verification", since: Version::new(3, 6, 0) },
    LateKey { option: "peer-skip-client-san-verification", since: Version::new(3, 6, 0) },
];

/// Some versions of etcd treat a configuration file differently from flags. This corrects the options from such a file, so that
/// the member behaves the same with flags.
pub fn match_effect_of_file(from_file: &mut Started, version: &Version) {
    for key in LATE_KEYS {
        if *version < key.since {
            from_file.leave_out(key.option, "this version of etcd does not read that from a configuration file");
        }
    }
    if ignores_retention(&from_file.options, version) {
        from_file.leave_out(RETENTION_OPTION, "etcd has not compacted, since the file has no `auto-compaction-mode`");
    }
    // Only in 3.4, the gateway is on by default with flags, but off with a file.
    if version.minor == 4 && !from_file.options.contains_key(GATEWAY_OPTION) {
        from_file.options.insert(GATEWAY_OPTION.to_owned(), "false".to_owned());
    }
}

/// Whether etcd ignores the retention among the options of a configuration file. From 3.3 to 3.5, only the flag
/// `auto-compaction-mode` has a default, and a number without a mode counts as 0, which turns compaction off.
fn ignores_retention(options: &Options, version: &Version) -> bool {
    let Some(retention) = options.get(RETENTION_OPTION) else { return false };
    let is_number = retention.parse::<u64>().is_ok();
    let lacks_default_mode = (3..=5).contains(&version.minor);
    is_number && lacks_default_mode && !options.contains_key("auto-compaction-mode")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::options::started;

    #[test]
    fn the_options_of_a_file_keep_their_effect_as_flags() {
        let retention = "auto-compaction-retention: '8'";
        let with_mode = "auto-compaction-retention: '8'\nauto-compaction-mode: revision";
        let allowed_name = "peer-transport-security: { allowed-cn: [a] }";
        let socket = "socket-options: { reuse-port: true }";
        for (version, file, expected_options, expected_named) in [
            ("3.3.27", "{}", "", 0),
            ("3.4.23", "{}", "enable-grpc-gateway=false", 0),
            ("3.4.23", "enable-grpc-gateway: true", "enable-grpc-gateway=true", 0),
            ("3.5.16", retention, "", 1),
            ("3.5.16", with_mode, "auto-compaction-mode=revision auto-compaction-retention=8", 0),
            ("3.6.14", retention, "auto-compaction-retention=8", 0),
            ("3.5.13", allowed_name, "", 1),
            ("3.5.14", allowed_name, "peer-cert-allowed-cn=a", 0),
            ("3.5.9", socket, "", 1),
            ("3.5.10", socket, "socket-reuse-port=true", 0),
            ("3.5.16", "experimental-peer-skip-client-san-verification: true", "", 1),
            ("3.5.16", "experimental-snapshot-catchup-entries: 9", "", 1),
            ("3.5.16", "experimental-snapshot-catch-up-entries: 9", "experimental-snapshot-catchup-entries=9", 0),
        ] {
            let mut read = started(&["--config-file=/f".to_owned()], &[], Some(file)).unwrap();
            match_effect_of_file(&mut read, &version.parse().unwrap());
            let options: Vec<String> = read.options.iter().map(|(name, value)| format!("{name}={value}")).collect();
            assert_eq!(options.join(" "), expected_options, "{version} {file}");
            assert_eq!(read.left_out.len() + read.ignored.len(), expected_named, "{version} {file}");
        }
    }
}
