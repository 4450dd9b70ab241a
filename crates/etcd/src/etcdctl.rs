//! The environment that etcdctl needs to reach a cluster.

use std::collections::BTreeSet;

/// The flags that take a value, which may be the next argument.
const FLAGS_WITH_VALUE: &str = "-d -w --cacert --cert --command-timeout --dial-timeout --discovery-srv \
    --discovery-srv-name --endpoints --keepalive-time --keepalive-timeout --key --new-user-password --password --user \
    --write-out";

/// The commands that print no stored key or value, unless a flag asks for that.
const COMMANDS_WITHOUT_DATA: &str =
    "alarm auth check compaction defrag del downgrade endpoint help member move-leader put role snapshot user version";

/// The commands and subcommands that change nothing in etcd.
const READING_COMMANDS: &str = "get, watch, version, help, completion, options, alarm list, auth status, endpoint hashkv, \
    endpoint health, endpoint status, lease list, lease timetolive, member list, role get, role list, user get, user list, \
    snapshot status";
/// Those that may change something, or write a file on the host.
const CHANGING_COMMANDS: &str = "put, del, txn, compaction, defrag, elect, lock, make-mirror, move-leader, alarm disarm, \
    auth disable, auth enable, check datascale, check perf, downgrade cancel, downgrade enable, downgrade validate, lease grant, \
    lease keep-alive, lease revoke, member add, member promote, member remove, member update, role add, role delete, \
    role grant-permission, role revoke-permission, snapshot restore, snapshot save, user add, user delete, user grant-role, \
    user passwd, user revoke-role";

/// What etcdctl needs to reach a cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Setup {
    /// The client URLs of all members.
    pub endpoints: Vec<String>,
    /// The client URL of the member on the host where etcdctl runs.
    pub own: String,
    /// The paths of the files; empty if the members need none.
    pub ca: String,
    pub certificate: String,
    pub key: String,
}

/// The environment variables for etcdctl with these `arguments`.
///
/// A flag replaces its variable, since etcdctl fails if both are set: "conflicting environment variable is shadowed by
/// corresponding command-line flag" (`pkg/flags`). Certificate and key belong together.
#[must_use]
pub fn variables(arguments: &[String], setup: &Setup) -> Vec<(&'static str, String)> {
    let parsed = parse(arguments);
    let has = |flag: &str| parsed.flags.contains(flag);
    let mut variables = Vec::new();
    if !has("--endpoints") {
        // A snapshot is taken of one member: etcdctl refuses several endpoints.
        let is_snapshot = parsed.words.starts_with(&["snapshot", "save"]);
        let endpoints = if is_snapshot { setup.own.clone() } else { setup.endpoints.join(",") };
        variables.push(("ETCDCTL_ENDPOINTS", endpoints));
    }
    if !has("--cacert") && !setup.ca.is_empty() {
        variables.push(("ETCDCTL_CACERT", setup.ca.clone()));
    }
    if !has("--cert") && !has("--key") && !setup.key.is_empty() {
        variables.push(("ETCDCTL_CERT", setup.certificate.clone()));
        variables.push(("ETCDCTL_KEY", setup.key.clone()));
    }
    variables
}

/// The file into which etcdctl saves a snapshot.
#[must_use]
pub fn snapshot_file(arguments: &[String]) -> Option<&str> {
    match parse(arguments).words[..] {
        ["snapshot", "save", file] if file != "-" => Some(file),
        _ => None,
    }
}

/// Whether the arguments name a user of etcd.
#[must_use]
pub fn has_user(arguments: &[String]) -> bool {
    parse(arguments).flags.contains("--user")
}

/// Whether the arguments replace the default endpoints.
#[must_use]
pub fn has_endpoints(arguments: &[String]) -> bool {
    parse(arguments).flags.contains("--endpoints")
}

/// Whether etcdctl takes its endpoints from the member list.
#[must_use]
pub fn uses_member_list(arguments: &[String]) -> bool {
    parse(arguments).flags.contains("--cluster")
}

/// Whether only the leader can serve the command, and the arguments do not say which member to call.
#[must_use]
pub fn needs_leader(arguments: &[String]) -> bool {
    matches!(parse(arguments).words[..], ["move-leader", _] | ["member", "promote", _]) && !has_endpoints(arguments)
}

/// Whether etcdctl calls each endpoint in turn. Other commands send their request to any one of them.
#[must_use]
pub fn calls_each_endpoint(arguments: &[String]) -> bool {
    matches!(parse(arguments).words[..], ["endpoint" | "defrag" | "move-leader", ..])
}

/// Whether etcdctl may print keys, values or a password. That holds for all commands that are not known to print none.
#[must_use]
pub fn may_print_secrets(arguments: &[String]) -> bool {
    let Arguments { flags, words } = parse(arguments);
    // `--debug` prints the password, and `snapshot save -` the snapshot.
    if ["--debug", "--prev-kv", "-"].iter().any(|flag| flags.contains(flag)) {
        return true;
    }
    match words[..] {
        ["snapshot", "save", "-"] => true,
        ["lease", ..] => flags.contains("--keys"),
        [command, ..] => !COMMANDS_WITHOUT_DATA.split(' ').any(|known| known == command),
        [] => false,
    }
}

/// The name of the subcommand, if it may change something. All names come from fixed lists, so no secret can be among them.
#[must_use]
pub fn name_changing_command(arguments: &[String]) -> Option<&'static str> {
    let Arguments { flags, words } = parse(arguments);
    let is_called = |command: &&str| words.starts_with(&command.split(' ').collect::<Vec<_>>());
    let only_prints_help = words.is_empty() || flags.contains("--help") || flags.contains("-h");
    // `watch KEY -- PROGRAM` runs that program as root.
    if words.first() == Some(&"watch") && arguments.iter().any(|argument| argument == "--") {
        return Some("watch");
    }
    if only_prints_help || READING_COMMANDS.split(", ").any(|command| is_called(&command)) {
        return None;
    }
    Some(CHANGING_COMMANDS.split(", ").find(is_called).unwrap_or("(unknown subcommand)"))
}

/// The device file that etcdctl would replace. `snapshot save` writes to a temporary file and renames it, so that
/// `snapshot save /dev/stdout` as root replaces the device `/dev/stdout` by a file.
#[must_use]
pub fn replaced_device(arguments: &[String]) -> Option<&str> {
    match parse(arguments).words[..] {
        ["snapshot", "save", path, ..] if path.starts_with("/dev/") || path.starts_with("/proc/") => Some(path),
        _ => None,
    }
}

/// The user that etcdctl would create or grant a role.
#[must_use]
pub fn granted_user(arguments: &[String]) -> Option<&str> {
    match parse(arguments).words[..] {
        // The argument may be `NAME:PASSWORD`.
        ["user", "add", user] => user.split(':').next(),
        ["user", "grant-role", user] => Some(user),
        _ => None,
    }
}

struct Arguments<'a> {
    /// The flags, without their values.
    flags: BTreeSet<&'a str>,
    /// The first three arguments that are neither flags nor their values: command, subcommand and its argument.
    words: Vec<&'a str>,
}

fn parse(arguments: &[String]) -> Arguments<'_> {
    let mut parsed = Arguments { flags: BTreeSet::new(), words: Vec::new() };
    let mut only_words = false;
    let mut arguments = arguments.iter().map(String::as_str);
    while let Some(argument) = arguments.next() {
        if only_words || !argument.starts_with('-') {
            if parsed.words.len() < 3 {
                parsed.words.push(argument);
            }
        } else if argument == "--" {
            only_words = true;
        } else {
            parsed.flags.insert(argument.split('=').next().unwrap_or_default());
            if FLAGS_WITH_VALUE.split(' ').any(|flag| flag == argument) {
                arguments.next();
            }
        }
    }
    parsed
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_subcommand_of_a_change_is_named() {
        for (line, name) in [
            ("get /a --prefix", None),
            ("-w json member list", None),
            ("put --help", None),
            ("--user root:hunter2 put /a hunter2", Some("put")),
            ("user add app:hunter2", Some("user add")),
            ("watch /a -- reboot", Some("watch")),
            ("--lease hunter2 put /a b", Some("(unknown subcommand)")),
        ] {
            assert_eq!(name_changing_command(&line.split(' ').map(str::to_owned).collect::<Vec<_>>()), name, "{line}");
        }
    }

    #[test]
    fn only_known_commands_print_no_secrets() {
        let prints = |line: &str| may_print_secrets(&line.split(' ').map(str::to_owned).collect::<Vec<_>>());
        for line in
            ["member list", "-w table endpoint status", "put get 1", "snapshot save a.db", "lease list", "--help"]
        {
            assert!(!prints(line), "{line}");
        }
        for line in [
            "get member",
            "--user put watch a",
            "txn",
            "del a --prev-kv=true",
            "member list --debug",
            "snapshot save -",
            "snapshot save -- -",
            "lease timetolive 1 --keys",
            "new-command",
        ] {
            assert!(prints(line), "{line}");
        }
    }

    fn variables_for(line: &str) -> String {
        let setup = Setup {
            endpoints: vec!["https://a:1".to_owned(), "https://b:1".to_owned()],
            own: "https://b:1".to_owned(),
            ca: "/ca".to_owned(),
            certificate: "/cert".to_owned(),
            key: "/key".to_owned(),
        };
        let variables = variables(&split(line), &setup);
        variables.iter().map(|(name, value)| format!("{name}={value}")).collect::<Vec<_>>().join(" ")
    }

    fn split(line: &str) -> Vec<String> {
        line.split_whitespace().map(str::to_owned).collect()
    }

    #[test]
    fn flags_replace_variables() {
        const ALL: &str = "ETCDCTL_ENDPOINTS=https://a:1,https://b:1";
        const OWN: &str = "ETCDCTL_ENDPOINTS=https://b:1";
        const CA: &str = "ETCDCTL_CACERT=/ca";
        const PAIR: &str = "ETCDCTL_CERT=/cert ETCDCTL_KEY=/key";
        for (line, expected) in [
            ("", &[ALL, CA, PAIR][..]),
            ("get foo --prefix", &[ALL, CA, PAIR]),
            ("endpoint health --endpoints https://c:1", &[CA, PAIR]),
            ("--endpoints=https://c:1 endpoint health", &[CA, PAIR]),
            ("get foo --cacert /x", &[ALL, PAIR]),
            ("get foo --cert /x --key /y", &[ALL, CA]),
            ("get foo --cert=/x", &[ALL, CA]),
            ("get foo --key=/x", &[ALL, CA]),
            // Arguments after `--` and values of flags are not flags.
            ("put -- --endpoints --cert", &[ALL, CA, PAIR]),
            ("--user --endpoints get foo", &[ALL, CA, PAIR]),
            ("snapshot save /tmp/x.db", &[OWN, CA, PAIR]),
            ("--command-timeout 60s -w json snapshot --debug save /tmp/x.db", &[OWN, CA, PAIR]),
            ("--command-timeout=60s snapshot save /tmp/x.db", &[OWN, CA, PAIR]),
            ("snapshot save --endpoints https://c:1 /tmp/x.db", &[CA, PAIR]),
            ("snapshot status /tmp/x.db", &[ALL, CA, PAIR]),
            ("put snapshot save", &[ALL, CA, PAIR]),
        ] {
            assert_eq!(variables_for(line), expected.join(" "), "{line}");
        }
    }

    #[test]
    fn created_and_granted_users_are_found() {
        for (line, expected) in [
            ("user add node01", Some("node01")),
            ("user add node01:secret", Some("node01")),
            ("--user root:x user add --no-password node01", Some("node01")),
            ("user add --new-user-password x node01", Some("node01")),
            ("user grant-role node01 root", Some("node01")),
            ("user delete node01", None),
            ("user list", None),
            ("put user add", None),
            ("get user", None),
        ] {
            assert_eq!(granted_user(&split(line)), expected, "{line}");
        }
    }

    #[test]
    fn replaced_devices_are_found() {
        for (line, expected) in [
            ("snapshot save /dev/stdout", Some("/dev/stdout")),
            ("--command-timeout 60s snapshot save -- /proc/self/fd/1", Some("/proc/self/fd/1")),
            ("snapshot save /root/x.db", None),
            ("snapshot save", None),
            ("put snapshot save /dev/stdout", None),
            ("get /dev/stdout", None),
        ] {
            assert_eq!(replaced_device(&split(line)), expected, "{line}");
        }
    }
}
