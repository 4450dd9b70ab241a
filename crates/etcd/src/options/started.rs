//! The options with which a process of etcd was started.
//!
//! With a configuration file, etcd ignores all flags and variables. Otherwise a flag wins over a variable, which only versions
//! before 3.4 accept together.

use super::table::{Kind, find, option_name};
use serde_json::Value;
use std::collections::BTreeMap;

const CONFIG_FILE: &str = "config-file";
/// The keys of a configuration file's two sections for TLS (`securityConfig` in `server/embed/config.go`).
const SECURITY_KEYS: &str = "cert-file key-file client-cert-file client-key-file client-cert-auth trusted-ca-file ca-file auto-tls \
                             allowed-cn allowed-hostname skip-client-san-verification";
/// The other flags that have no key at the top of such a file.
const ONLY_FLAGS: &str = "client-crl-file peer-crl-file client-cert-allowed-hostname peer-cert-allowed-cn peer-cert-allowed-hostname \
                          socket-reuse-port socket-reuse-address raft-read-timeout raft-write-timeout \
                          experimental-snapshot-catchup-entries";

/// Values by the names of their flags. Those that are empty are left out, since they mean the default.
pub type Options = BTreeMap<String, String>;

/// The options of a process.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Started {
    pub options: Options,
    /// The flags and variables that have no effect, since something else overrides them.
    pub overridden: Vec<String>,
    /// The keys of the configuration file that etcd does not read at their place.
    pub ignored: Vec<String>,
    /// The names of the further options that were set but are not in `options`, each with the reason.
    pub left_out: BTreeMap<String, &'static str>,
}

impl Started {
    /// Removes an option if it is set, and records the reason so that a report can name it.
    pub fn leave_out(&mut self, option: &str, reason: &'static str) {
        if self.options.remove(option).is_some() {
            self.left_out.insert(option.to_owned(), reason);
        }
    }
}

/// Reads the arguments after the program's name, the variables as `NAME=value`, and the configuration file, if there is one.
///
/// # Errors
/// The process has a configuration file, and `file` is not such a one. The text never quotes it.
pub fn started(arguments: &[String], variables: &[String], file: Option<&str>) -> Result<Started, String> {
    let variables = variables.iter().filter(|line| line.starts_with("ETCD_")).filter_map(|line| line.split_once('='));
    let variables = variables.filter(|(_, value)| !value.is_empty());
    let mut options: Options = variables.map(|(name, value)| (option_name(name), value.to_owned())).collect();
    let (mut overridden, mut ignored) = (Vec::new(), Vec::new());
    let flags = flags(arguments);
    overridden.extend(
        options
            .iter()
            .filter(|(name, value)| flags.get(*name).is_some_and(|flag| flag != *value))
            .map(|(name, _)| name.clone()),
    );
    options.extend(flags);
    if let Some(path) = options.remove(CONFIG_FILE).filter(|path| !path.is_empty()) {
        overridden = options.into_keys().collect();
        (options, ignored) =
            file.and_then(in_file).ok_or_else(|| format!("its configuration file `{path}` cannot be read"))?;
    }
    options.retain(|_, value| !value.is_empty());
    Ok(Started { options, overridden, ignored, left_out: BTreeMap::new() })
}

/// Returns the path of the configuration file that these arguments or variables name.
#[must_use]
pub fn find_config_file(arguments: &[String], variables: &[String]) -> Option<String> {
    let from_variable = variables.iter().find_map(|line| line.strip_prefix("ETCD_CONFIG_FILE="));
    flags(arguments).remove(CONFIG_FILE).or(from_variable.map(str::to_owned))
}

/// Go takes `-name value`, `--name value` and `--name=value`. etcd has no other arguments, so a flag without a value is a boolean.
fn flags(arguments: &[String]) -> Options {
    let mut flags = Options::new();
    let mut arguments = arguments.iter().peekable();
    while let Some(argument) = arguments.next() {
        let flag = argument.trim_start_matches('-');
        let (name, value) = match flag.split_once('=') {
            Some(pair) => pair,
            None => (flag, arguments.next_if(|next| !next.starts_with('-')).map_or("true", String::as_str)),
        };
        if !name.is_empty() {
            flags.insert(name.to_owned(), value.to_owned());
        }
    }
    flags
}

/// The options in a configuration file, and the keys that have no effect.
fn in_file(text: &str) -> Option<(Options, Vec<String>)> {
    let has = |list: &str, key: &str| list.split_whitespace().any(|known| known == key);
    let Value::Object(keys) = serde_saphyr::from_str(text).ok()? else { return None };
    let (mut options, mut ignored) = (Options::new(), Vec::new());
    for (key, value) in keys {
        let (side, section) = match (key.as_str(), &value) {
            ("client-transport-security", Value::Object(section)) => ("client", section),
            ("peer-transport-security", Value::Object(section)) => ("peer", section),
            ("socket-options", Value::Object(section)) => {
                options.extend(section.iter().map(|(name, value)| (format!("socket-{name}"), text_of(value))));
                continue;
            }
            // The flag has no hyphen in "catch-up".
            ("experimental-snapshot-catch-up-entries", _) => {
                options.insert("experimental-snapshot-catchup-entries".to_owned(), text_of(&value));
                continue;
            }
            _ if has(ONLY_FLAGS, &key) || has(SECURITY_KEYS, key.trim_start_matches("peer-")) => {
                ignored.push(key);
                continue;
            }
            _ => {
                // The file has lengths of time in nanoseconds.
                let is_time =
                    find(&key).is_some_and(|option| matches!(option.kind, Kind::Duration | Kind::PositiveDuration));
                let unit = if is_time && value.is_number() { "ns" } else { "" };
                options.insert(key, text_of(&value) + unit);
                continue;
            }
        };
        for (key, value) in section {
            let name = match side {
                _ if !has(SECURITY_KEYS, key) => {
                    ignored.push(format!("{side}-transport-security.{key}"));
                    continue;
                }
                _ if key.starts_with("allowed-") => format!("{side}-cert-{key}"),
                "peer" => format!("peer-{key}"),
                _ => key.clone(),
            };
            options.insert(name, text_of(value));
        }
    }
    Some((options, ignored))
}

fn text_of(value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::String(text) => text.clone(),
        Value::Array(items) => items.iter().map(text_of).collect::<Vec<_>>().join(","),
        other => other.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(arguments: &str, variables: &str, file: Option<&str>) -> Result<(String, String), String> {
        let words = |text: &str| text.split_whitespace().map(str::to_owned).collect::<Vec<_>>();
        let Started { options, overridden, .. } = started(&words(arguments), &words(variables), file)?;
        let options: Vec<String> = options.iter().map(|(name, value)| format!("{name}={value}")).collect();
        Ok((options.join(" "), overridden.join(" ")))
    }

    #[test]
    fn flags_have_several_forms_and_win_over_variables() {
        let arguments = "--name a -data-dir=/d --pre-vote --initial-cluster=a=http://a:1 --wal-dir= -debug";
        let variables = "ETCD_NAME=b ETCD_DATA_DIR=/d ETCD_WAL_DIR=/w ETCD_CORS= ETCDCTL_API=3 ETCD_MAX_WALS=5 HOME=/";
        let options = "data-dir=/d debug=true initial-cluster=a=http://a:1 max-wals=5 name=a pre-vote=true";
        assert_eq!(read(arguments, variables, None), Ok((options.into(), "name wal-dir".into())));
    }

    #[test]
    fn a_file_replaces_all_flags_and_variables() {
        let file = "name: 'c'\nwal-dir:\ngrpc-keepalive-timeout: 5000\nlog-outputs: [stderr, /l]\n\
                    client-transport-security: { cert-file: /c, client-cert-auth: false }\n\
                    peer-transport-security: { key-file: /k, allowed-cn: [x] }\n";
        let options = "cert-file=/c client-cert-auth=false grpc-keepalive-timeout=5000ns log-outputs=stderr,/l name=c \
                       peer-cert-allowed-cn=x peer-key-file=/k";
        let read_file = |arguments, variables| read(arguments, variables, Some(file));
        assert_eq!(
            read_file("--config-file /f --name a", "ETCD_MAX_WALS=5"),
            Ok((options.into(), "max-wals name".into()))
        );
        assert_eq!(read_file("", "ETCD_CONFIG_FILE=/f"), Ok((options.into(), String::new())));
        for file in [None, Some("- a"), Some("a: [")] {
            assert_eq!(read("--config-file=/f", "", file), Err("its configuration file `/f` cannot be read".into()));
        }
    }

    #[test]
    fn keys_in_the_wrong_place_of_a_file_have_no_effect() {
        let file = "name: a\nclient-cert-auth: true\ntrusted-ca-file: /ca\npeer-key-file: /k\npeer-crl-file: /l\n\
                    client-transport-security: { cert-file: /c, quota-backend-bytes: 1 }\n";
        let read = started(&["--config-file=/f".to_owned()], &[], Some(file)).unwrap();
        assert_eq!(read.options.keys().collect::<Vec<_>>(), ["cert-file", "name"]);
        assert_eq!(read.ignored.len(), 5, "{:?}", read.ignored);
    }
}
