//! What a takeover does with each directive and each environment variable of a member's old systemd unit.

use super::process::Process;
use common::words::quoted;
use model::desired::unit::OPEN_FILES;
use model::inventory::is_unit_line;
use report::one_line;

/// The beginnings of the directives that tune a process, and so apply to ours, too.
const TUNING: &str = "Nice CPU IOScheduling IOWeight IOAccounting Memory OOMScoreAdjust Slice TasksMax NUMA Limit";
/// The beginnings of the directives on supervision and sandboxing, which etcd-ha's unit decides. Their values are no secrets.
const REPLACED: &str = "Type Restart Timeout WorkingDirectory NotifyAccess Kill PermissionsStartOnly Protect Private NoNew \
                        Restrict SystemCall Capability AmbientCapabilities MemoryDeny ReadWrite UMask StartLimit \
                        LockPersonality RemoveIPC";
/// The beginnings of the directives that have no effect on the member, or whose effect is read from its process.
const NEEDS_NO_MENTION: &str =
    "Description= Documentation= WantedBy=multi-user.target User= Group= ExecStart= Environment";
/// The directives outside of the sandbox in which etcd-ha's unit differs from systemd's defaults.
const OWN_DEFAULTS: &str =
    "Type Restart RestartSec StartLimitIntervalSec TimeoutStartSec TimeoutStopSec LimitNOFILE OOMScoreAdjust";
/// The variables that the Go runtime reads.
const GO_VARIABLES: [&str; 6] = ["GODEBUG", "GOFIPS", "GOGC", "GOMAXPROCS", "GOMEMLIMIT", "GOTRACEBACK"];
/// The variables that systemd or a shell sets by itself.
const AUTOMATIC_VARIABLES: &str = "HOME INVOCATION_ID JOURNAL_STREAM LANG LOGNAME MEMORY_PRESSURE_WATCH MEMORY_PRESSURE_WRITE \
                                   NOTIFY_SOCKET OLDPWD PATH PWD SHELL SHLVL SYSTEMD_EXEC_PID USER _";
const NOT_IN_OUR_UNIT: &str = "etcd-ha's unit lacks that";

/// One `Key=value` of a unit file.
#[derive(Debug)]
struct Directive {
    key: String,
    value: String,
    is_in_service_section: bool,
}

/// The directives and the Go variables of an old unit, by what a takeover does with them.
#[derive(Debug, Default)]
pub struct UnitLines {
    /// The lines for the inventory's `unit`.
    pub kept: Vec<String>,
    /// What is left out, each with the reason.
    pub dropped: Vec<(String, String)>,
    /// The directives that etcd-ha's unit decides.
    replaced: Vec<Directive>,
}

impl UnitLines {
    /// Sorts the directives of the unit that starts this process, and the variables for its Go runtime.
    pub fn of(process: &Process) -> Self {
        let mut lines = Self::default();
        let directives = parse_directives(&process.unit_text);
        let command = find_last_value(&directives, "ExecStart").unwrap_or_default();
        let counts_processors = command.contains("GOMAXPROCS=$(nproc)") || command.contains("GOMAXPROCS=`nproc`");
        for directive in directives {
            lines.add_directive(directive);
        }
        for (name, value) in process.started.variables.iter().filter_map(|variable| variable.split_once('=')) {
            if name == "GOMAXPROCS" && counts_processors {
                lines.leave_out("GOMAXPROCS=$(nproc)", "etcd counts each host's processors by itself");
            } else if GO_VARIABLES.contains(&name) {
                lines.add_go_variable(name, value);
            }
        }
        lines
    }

    /// Records a directive of the old unit as kept, replaced or dropped.
    fn add_directive(&mut self, directive: Directive) {
        let line = format!("{}={}", directive.key, directive.value);
        if starts_with_any(&line, NEEDS_NO_MENTION) || only_waits_for_network(&directive) {
            return;
        }
        if starts_with_any(&line, REPLACED) || is_covered_by_our_file_limit(&directive) {
            self.replaced.push(directive);
        } else if !directive.is_in_service_section {
            self.leave_out(&one_line(&line), NOT_IN_OUR_UNIT);
        } else if starts_with_any(&line, TUNING) && is_unit_line(&line) {
            self.kept.push(line);
        } else {
            // The value may have a secret.
            self.leave_out(&format!("{}=", directive.key), NOT_IN_OUR_UNIT);
        }
    }

    /// Keeps a variable of the Go runtime as an `Environment=` line, unless its value would need quoting there.
    fn add_go_variable(&mut self, name: &str, value: &str) {
        let is_plain = value.chars().all(|character| character.is_ascii_alphanumeric() || "=,._-".contains(character));
        if is_plain {
            self.kept.push(format!("Environment={name}={value}"));
        } else {
            self.leave_out(name, "the value is computed, or has special characters");
        }
    }

    /// Records a directive or a variable that the takeover drops, for the report.
    fn leave_out(&mut self, name: &str, reason: &str) {
        self.dropped.push((name.to_owned(), reason.to_owned()));
    }

    /// Lists how the text `new_unit` differs from the old unit in the directives that etcd-ha decides, such as
    /// `Restart=always (was on-failure)`.
    pub fn list_replacements(&self, new_unit: &str) -> Vec<String> {
        let new_directives = parse_directives(new_unit);
        let old_keys = self.replaced.iter().map(|directive| directive.key.as_str());
        let mut phrases = Vec::new();
        for key in OWN_DEFAULTS.split_whitespace().chain(old_keys) {
            let old_value = find_last_value(&self.replaced, key);
            let new_value = find_last_value(&new_directives, key);
            let is_kept = self.kept.iter().any(|line| line.starts_with(&format!("{key}=")));
            if is_kept || old_value == new_value {
                continue;
            }
            let mut phrase = match new_value {
                Some(value) => format!("`{key}={value}`"),
                None => format!("no `{key}=`"),
            };
            if let Some(value) = old_value {
                phrase += &format!(" (was {})", quoted(value));
            }
            phrases.push(phrase);
        }
        phrases
    }
}

/// Returns the script or program through which the unit starts etcd, such as `ionice`. `None` if the unit starts etcd itself.
pub fn find_wrapper(process: &Process) -> Option<String> {
    let directives = parse_directives(&process.unit_text);
    let command = find_last_value(&directives, "ExecStart")?;
    let first_word = command.split_whitespace().next()?;
    // systemd allows these characters as flags before the path.
    let unit_program = first_word.trim_start_matches(['-', '@', ':', '+', '!']).trim_matches('"');
    let etcd_program = process.started.program.as_deref()?;
    // The folders may differ by a link, as `/bin` and `/usr/bin` do.
    if unit_program.rsplit('/').next() == etcd_program.rsplit('/').next() {
        return None;
    }
    Some(unit_program.to_owned())
}

/// Lists the names of the member's environment variables that a takeover drops, apart from etcd's options and those of Go.
pub fn list_dropped_variables(process: &Process) -> Vec<&str> {
    let mut dropped = Vec::new();
    for name in process.variable_names.difference(&process.inherited_variable_names) {
        // The survey does not read the values of passwords, so they are not among the options.
        let is_option = name.starts_with("ETCD_") && !name.contains("PASSWORD");
        let is_automatic = AUTOMATIC_VARIABLES.split_whitespace().any(|automatic| automatic == name);
        if !is_option && !is_automatic && !GO_VARIABLES.contains(&name.as_str()) {
            dropped.push(name.as_str());
        }
    }
    dropped
}

/// Reads the directives of a systemd unit file and its drop-ins, in their order.
fn parse_directives(unit_text: &str) -> Vec<Directive> {
    let is_comment = |line: &str| line.starts_with(['#', ';']);
    let lines: Vec<&str> = unit_text.lines().map(str::trim).filter(|line| !is_comment(line)).collect();
    // A backslash continues a line, also across comments.
    let joined_text = lines.join("\n").replace("\\\n", " ");
    let mut directives = Vec::new();
    let mut is_in_service_section = false;
    for line in joined_text.lines() {
        if line.starts_with('[') {
            is_in_service_section = line == "[Service]";
        } else if let Some((key, value)) = line.split_once('=') {
            directives.push(Directive {
                key: key.trim().to_owned(),
                value: value.trim().to_owned(),
                is_in_service_section,
            });
        }
    }
    directives
}

/// Returns the last value for a key, since a drop-in overrides the unit file before it.
fn find_last_value<'a>(directives: &'a [Directive], key: &str) -> Option<&'a str> {
    let directive = directives.iter().rfind(|directive| directive.key == key)?;
    Some(&directive.value)
}

/// Whether the line begins with one of the space-separated `prefixes`.
fn starts_with_any(line: &str, prefixes: &str) -> bool {
    prefixes.split_whitespace().any(|prefix| line.starts_with(prefix))
}

/// Whether the directive is a dependency on nothing but the network, for which etcd-ha's unit waits, too.
fn only_waits_for_network(directive: &Directive) -> bool {
    !directive.is_in_service_section && directive.value.split_whitespace().all(|unit| unit.starts_with("network"))
}

/// Whether the directive is a limit of open files that is no higher than that of etcd-ha's unit.
fn is_covered_by_our_file_limit(directive: &Directive) -> bool {
    directive.key == "LimitNOFILE" && directive.value.parse().is_ok_and(|limit: u64| limit <= OPEN_FILES)
}
