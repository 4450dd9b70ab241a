//! The topics of `etcd-ha help`, generated from the program's own lists.

use crate::cli::commands::parser;
use crate::cli::overview::all_commands;
use common::error::ExitStatus;
use model::inventory::build_usual_schema;
use operations::tasks::{ControllerTaskKind, HostTaskKind, TaskKind, VARIABLES};
use report::{Detail, pad, width, wrap};
use serde_json::Value;
use std::collections::BTreeSet;

/// The topics.
pub(super) const NAMES: [&str; 6] = ["all", "recovery", "inventory", "playbook", "exit-codes", "environment"];

/// The environment variables that the program reads.
const ENVIRONMENT: [(&str, &str); 21] = [
    ("ETCD_HA_INVENTORY", "The default of `--inventory`."),
    ("ETCD_HA_RELEASE", "Where the etcd binaries come from, like `--release`."),
    ("ETCD_HA_RELEASE_LIST", "Where `upgrade` looks for new releases, like `--release-list`."),
    ("ETCD_HA_BECOME_PASS_COMMAND", "The default of `--become-pass-command`."),
    ("AWS_ACCESS_KEY_ID", "With AWS_SECRET_ACCESS_KEY and AWS_SESSION_TOKEN: for S3 targets without `credentials`."),
    ("AWS_PROFILE", "The profile in AWS_SHARED_CREDENTIALS_FILE and AWS_CONFIG_FILE, by default in ~/.aws."),
    ("AWS_REGION, AWS_DEFAULT_REGION", "For S3 targets without `region`."),
    ("AWS_ENDPOINT_URL_S3, AWS_ENDPOINT_URL", "With AWS_CA_BUNDLE: for S3 targets that are not in the inventory."),
    ("AWS_EC2_METADATA_SERVICE_ENDPOINT", "The metadata service for `instance_role`."),
    ("NO_COLOR", "Set and not empty: no colours, and plain lines instead of bars (https://no-color.org)."),
    ("TERM", "`dumb` or unset: the same."),
    ("LC_ALL, LC_CTYPE, LANG", "The first that is set decides whether non-ASCII symbols are shown."),
    ("HOME", "`~` in the inventory, OpenSSH's files in ~/.ssh, and the default of the two below."),
    ("XDG_STATE_HOME", "Run logs and snapshots go below etcd-ha/ in it. Default: ~/.local/state."),
    ("XDG_CACHE_HOME", "Release archives are kept below etcd-ha/ in it. Default: ~/.cache."),
    ("XDG_RUNTIME_DIR, TMPDIR", "Where the private etcd's programs go if the state folder has `noexec`."),
    ("SSH_AUTH_SOCK", "The agent's socket; ssh_config's IdentityAgent may name another variable."),
    ("USER, LOGNAME", "The SSH user, unless the inventory or ssh_config names one."),
    ("PATH", "Used to find `ssh`, which evaluates ssh_config."),
    (
        "ALL_PROXY, HTTPS_PROXY, HTTP_PROXY",
        "The proxy for releases and S3; the first one that is set counts. Plain http ignores HTTPS_PROXY.",
    ),
    ("NO_PROXY", "Domains and addresses that are reached without the proxy, as `example.net,10.0.0.0/8`."),
];

/// The text of a topic.
pub(super) fn text(topic: &str, columns: usize, detail: Detail) -> Option<String> {
    match topic {
        "all" => Some(all_commands(&parser(), columns)),
        "recovery" => Some(include_str!("recovery.txt").to_owned()),
        "inventory" => Some(inventory(columns)),
        "playbook" => Some(playbook(columns, detail >= Detail::Tasks)),
        "exit-codes" => Some(exit_codes(columns)),
        "environment" => {
            let rows: Vec<_> = ENVIRONMENT.map(|(name, about)| (name.to_owned(), about.to_owned())).into();
            Some(format!("Variables of the environment that etcd-ha reads:\n\n{}", two_columns(&rows, columns)))
        }
        _ => None,
    }
}

fn exit_codes(columns: usize) -> String {
    let row = |status: ExitStatus| {
        let next = status.next_step().map(|next| format!(": {next}")).unwrap_or_default();
        (status.code().to_string(), format!("{}{next}", status.meaning()))
    };
    let head = "A run's exit code says how it ended; of several failures the gravest counts.";
    format!("{}\n\n{}", wrapped(head, columns), two_columns(&ExitStatus::ALL.map(row), columns))
}

/// The topic `playbook`. Unless it `lists_all_tasks`, it leaves out the steps of the built-in playbooks.
fn playbook(columns: usize, lists_all_tasks: bool) -> String {
    let rows = |about: &[(&str, &str)]| -> Vec<(String, String)> {
        about.iter().map(|(name, about)| ((*name).to_owned(), about.trim().to_owned())).collect()
    };
    let task_rows = |about: &[(&str, &str)]| {
        let mut tasks = rows(about);
        tasks.retain(|(name, _)| lists_all_tasks || TaskKind::USUAL.contains(&name.as_str()));
        tasks
    };
    let parts = [
        (
            "A playbook is a YAML file with a `name` and a list of `plays`. `etcd-ha playbook show deploy` prints the one that \
             `etcd-ha deploy` runs, to be copied; `etcd-ha deploy --playbook FILE` runs your copy instead, \
             `etcd-ha playbook run FILE` runs any other playbook, and `--dry-run` says what either would do.",
            Vec::new(),
        ),
        (
            "A play begins only if no host failed in the one before. Its keys:",
            rows(&[
                ("name", "What it is for, a sentence."),
                (
                    "hosts",
                    "Names of the inventory's hosts, `leader` for the leader's host, or `controller` for this machine. Default: all.",
                ),
                ("mode", "One of the modes below. Default: `parallel`."),
                ("tasks", "What is done, in order: a task's key, or `key: { parameters }` with a `title` beside it."),
                ("before", "Tasks before a member's turn in a rolling play, if it is touched at all."),
                ("after", "Tasks after it, when the member is healthy again."),
            ]),
        ),
        (
            "Modes:",
            rows(&[
                ("parallel", "All hosts at once, `--forks` at most; every host finishes."),
                ("sequence", "One host after the other; the first failure ends it."),
                ("rolling", "One member after the other, the leader last, each only if the others can spare it."),
            ]),
        ),
        ("Tasks on hosts:", task_rows(HostTaskKind::ABOUT)),
        ("Tasks on the controller:", task_rows(ControllerTaskKind::ABOUT)),
    ];
    let mut text = String::new();
    for (head, rows) in parts {
        text += &format!("{}\n\n", wrapped(head, columns));
        if !rows.is_empty() {
            text += &format!("{}\n", two_columns(&rows, columns));
        }
    }
    if !lists_all_tasks {
        text += &format!(
            "{}\n\n",
            wrapped("`etcd-ha help playbook -v` also lists the tasks of the built-in playbooks.", columns)
        );
    }
    let tail = format!("Variables in parameters, such as {{{{ cluster }}}}: {}.", VARIABLES.join(", "));
    text + &format!("{}\n\nThe subcommand's own flags: etcd-ha playbook show --help\n", wrapped(&tail, columns))
}

fn inventory(columns: usize) -> String {
    let schema = build_usual_schema();
    let mut rows = Vec::new();
    keys(&schema, &schema, 0, &mut BTreeSet::new(), &mut rows);
    let head = "An inventory is a YAML file. `etcd-ha init` writes one to begin with, `etcd-ha schema` prints these keys \
                for editors. A key that is not here is refused; those with a star have to be there:";
    format!("{}\n\n{}", wrapped(head, columns), two_columns(&rows, columns))
}

/// Lists the keys of a mapping, with nested mappings indented. Expands each definition only once; `shown` has their names.
fn keys(schema: &Value, root: &Value, depth: usize, shown: &mut BTreeSet<String>, rows: &mut Vec<(String, String)>) {
    let required = |key: &str| {
        let required = schema.get("required").and_then(Value::as_array);
        required.is_some_and(|required| required.iter().any(|name| name == key))
    };
    let Some(properties) = schema.get("properties").and_then(Value::as_object) else { return };
    for (key, value) in properties {
        let star = if required(key) { "*" } else { "" };
        let about = value.get("description").and_then(Value::as_str).unwrap_or_default();
        let mut about = about.to_owned();
        if let Some(words) = value.get("enum").and_then(Value::as_array) {
            let words = words.iter().filter_map(Value::as_str).collect::<Vec<_>>().join(", ");
            about += &format!(" One of {words}.");
        }
        rows.push((format!("{}{key}{star}", "  ".repeat(depth)), about));
        if let Some(inner) = definition(value)
            && let Some(schema) = root.get("$defs").and_then(|defs| defs.get(inner))
            && shown.insert(inner.to_owned())
        {
            keys(schema, root, depth + 1, shown, rows);
        }
    }
}

/// The name of the definition for a value or its items.
fn definition(value: &Value) -> Option<&str> {
    let direct = value.get("$ref").and_then(Value::as_str);
    let any = || value.get("anyOf")?.as_array()?.iter().find_map(|one| one.get("$ref")?.as_str());
    let items = || value.get("items")?.get("$ref")?.as_str();
    let entries = || value.get("additionalProperties")?.get("$ref")?.as_str();
    direct.or_else(any).or_else(items).or_else(entries)?.strip_prefix("#/$defs/")
}

/// Formats names and their descriptions in two columns.
pub(super) fn two_columns(rows: &[(String, String)], columns: usize) -> String {
    let widest = rows.iter().map(|(name, _)| width(name)).max().unwrap_or_default();
    // The description of a long name starts on the next line.
    let beside = widest.min(columns / 3);
    let mut text = String::new();
    for (name, about) in rows {
        let lines = wrap(about, columns.saturating_sub(beside + 4));
        let mut lines = lines.iter();
        let first = if width(name) <= beside { lines.next().map(String::as_str).unwrap_or_default() } else { "" };
        text += format!("  {}  {first}", pad(name, beside)).trim_end();
        text.push('\n');
        for line in lines {
            text += &format!("{}{line}\n", " ".repeat(beside + 4));
        }
    }
    text
}

fn wrapped(text: &str, columns: usize) -> String {
    wrap(text, columns).join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn topics_fit_the_width() {
        for topic in NAMES {
            for columns in [40, 80, 100] {
                let text = text(topic, columns, Detail::Tasks).unwrap();
                let long = text.lines().find(|line| width(line) > columns && !line.contains("flags:"));
                // A word that is longer than the line is not split.
                assert!(columns == 40 || long.is_none(), "{topic}: {long:?}");
                assert!(text.lines().count() > 8, "{text}");
            }
        }
        assert_eq!(text("deploy", 80, Detail::Normal), None);
    }

    #[test]
    fn wraps_descriptions() {
        let rows = [("a".to_owned(), "one two three".to_owned()), ("much longer".to_owned(), "four".to_owned())];
        assert_eq!(two_columns(&rows, 18), "  a       one two\n          three\n  much longer\n          four\n");
    }

    #[test]
    fn explains_every_inventory_key() {
        let text = inventory(100);
        for line in ["  cluster*", "    client_port", "      country", "  hosts*", "    address*"] {
            assert!(text.lines().any(|shown| shown.starts_with(line)), "{line}: {text}");
        }
        let mut rows = Vec::new();
        let schema = build_usual_schema();
        keys(&schema, &schema, 0, &mut BTreeSet::new(), &mut rows);
        for (key, about) in &rows {
            assert!(!about.trim().is_empty(), "{key}");
        }
    }
}
