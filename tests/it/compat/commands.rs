//! The commands, flags, variables and exit codes of the manual, as recorded in `commands/commands.txt`. To change or remove an entry
//! is a break, which needs its upgrade step in the changelog.
//!
//! A `command` line has the words of a subcommand, a colon, sample arguments, and flags. `@NAME` stands for the flags of a `set`
//! line. A flag is `-s,--long=a|*b$VARIABLE`: its names, its values or samples with a star before the default, and its variable.
//! `==` marks an optional value.

#![allow(clippy::panic, clippy::unwrap_used)]

mod fields;
mod output;

use operations::files::load_inventory;
use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use tempfile::TempDir;

const RECORD: &str = include_str!("commands/commands.txt");

/// Three hosts that refuse SSH connections.
const INVENTORY: &str = "cluster: prod
hosts:
  - { name: node01, address: 192.0.2.1, ssh: { address: 127.0.0.1, port: 1 } }
  - { name: node02, address: 192.0.2.2, ssh: { address: 127.0.0.1, port: 2 } }
  - { name: node03, address: 192.0.2.3, ssh: { address: 127.0.0.1, port: 3 } }
";

/// A home folder with an inventory.
struct Home(TempDir);

#[derive(Debug)]
struct Ran {
    code: i32,
    stdout: String,
    stderr: String,
}

impl Home {
    fn new() -> Self {
        let home = Self(tempfile::tempdir().unwrap());
        fs::write(home.path("prod.yaml"), INVENTORY).unwrap();
        home
    }

    /// Also has the certificates that a deploy issues.
    fn with_certificates() -> Self {
        let home = Self::new();
        let inventory = load_inventory(&home.path("prod.yaml")).unwrap();
        let members = inventory.hosts.iter();
        let members: Vec<_> =
            members.map(|host| pki::Member { name: host.name.clone(), names: vec![host.address.clone()] }).collect();
        let now = time::OffsetDateTime::now_utc();
        pki::Pki::load_or_issue(&inventory.pki, "prod", &members, None, now).unwrap().persist().unwrap();
        home
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    fn run(&self, line: &str) -> Ran {
        self.start(Command::new(env!("CARGO_BIN_EXE_etcd-ha")).args(line.split_whitespace()))
    }

    /// Runs a shell script, in which `$0` is the program.
    fn sh(&self, script: &str) -> Ran {
        self.start(Command::new("sh").args(["-c", script, env!("CARGO_BIN_EXE_etcd-ha")]))
    }

    fn start(&self, command: &mut Command) -> Ran {
        command.current_dir(self.0.path()).stdin(Stdio::null()).env_clear().env("HOME", self.0.path());
        let output = command.env("PATH", std::env::var_os("PATH").unwrap()).output().unwrap();
        let text = |bytes| String::from_utf8(bytes).unwrap();
        Ran { code: output.status.code().unwrap(), stdout: text(output.stdout), stderr: text(output.stderr) }
    }
}

/// The rest of all lines of the record that start with `kind`.
fn entries(kind: &'static str) -> impl Iterator<Item = &'static str> {
    RECORD.lines().filter_map(move |line| line.strip_prefix(kind)?.strip_prefix(' '))
}

/// Each subcommand, with its arguments and flags.
fn commands() -> BTreeMap<&'static str, Vec<&'static str>> {
    let sets: BTreeMap<_, _> = entries("set").map(|line| line.split_once(' ').unwrap()).collect();
    let mut commands = BTreeMap::new();
    for line in entries("command") {
        let (words, items) = line.split_once(": ").unwrap();
        let items = items.split(' ').flat_map(|item| sets.get(item).copied().unwrap_or(item).split(' '));
        commands.insert(words, items.collect());
    }
    commands
}

/// All ways to write an argument or a flag.
fn spellings(item: &str) -> Vec<String> {
    let item = item.split('$').next().unwrap().replace('*', "");
    if !item.starts_with('-') {
        return item.split('|').map(str::to_owned).collect();
    }
    let Some((names, values)) = item.split_once('=') else { return item.split(',').map(str::to_owned).collect() };
    // With two equals signs, the value is optional, and follows only after such a sign.
    if values.starts_with('=') {
        return vec![names.to_owned(), format!("{names}{values}")];
    }
    let long = names.rsplit(',').next().unwrap();
    let mut spellings = vec![format!("{long}={}", values.split('|').next().unwrap())];
    spellings.extend(names.split(',').flat_map(|name| values.split('|').map(move |value| format!("{name} {value}"))));
    spellings
}

/// The parser checks every word before it comes to `--help`, but not yet whether they go together.
#[test]
fn every_flag_and_value_is_accepted() {
    let home = Home::new();
    for (words, items) in commands() {
        let spellings: Vec<_> = items.iter().map(|item| spellings(item)).collect();
        for round in 0..spellings.iter().map(Vec::len).max().unwrap() {
            let items: Vec<&str> = spellings.iter().map(|all| all[round % all.len()].as_str()).collect();
            let line = format!("{words} {} --help", items.join(" "));
            let ran = home.run(&line);
            assert_eq!(ran.code, 0, "{line}: {}", ran.stderr);
        }
    }
    assert_eq!(home.run("deploy --nonsense --help").code, 2);
    assert_eq!(home.run("logs --since nonsense --help").code, 2);
}

#[test]
fn defaults_and_variables_of_flags_stay() {
    let home = Home::new();
    for (words, items) in commands() {
        let help = home.run(&format!("help {words}")).stdout;
        // `help playbook` is a topic.
        let help = if words == "playbook" { home.run("playbook --help").stdout } else { help };
        for item in items.iter().filter(|item| item.contains(['*', '$'])) {
            let long = item.split('=').next().unwrap().rsplit(',').next().unwrap();
            let (_, rest) = help.split_once(&format!("{long} <")).unwrap_or_else(|| panic!("{words} {long}"));
            let lines = rest.lines().skip(1).take_while(|line| line.trim().is_empty() || line.starts_with("        "));
            let section: String = lines.collect();
            let expected = match item.split_once('$') {
                Some((_, variable)) => format!("[env: {variable}"),
                None => format!("[default: {}]", item.split(['*', '|']).nth(1).unwrap()),
            };
            assert!(section.contains(&expected), "{words} {long}: {expected}: {section}");
        }
    }
}

#[test]
fn the_record_has_every_command_and_flag_of_the_manual() {
    let (home, commands) = (Home::new(), commands());
    let manual = include_str!("../../../docs/reference/commands.md");
    for words in manual.lines().filter_map(|line| line.strip_prefix("### ")) {
        let items = commands.get(words).unwrap_or_else(|| panic!("the record lacks `{words}`"));
        let recorded: Vec<&str> = items.iter().flat_map(|item| item.split([',', '='])).collect();
        let help = home.run(&format!("help {words}")).stdout;
        let heads = help.lines().filter(|line| line.starts_with("  -") || line.starts_with("      --"));
        for flag in heads.flat_map(|head| head.split([' ', ',', '.', '['])).filter(|word| word.starts_with('-')) {
            assert!(recorded.contains(&flag) || matches!(flag, "-h" | "--help"), "the record lacks `{words} {flag}`");
        }
    }
}

/// Other tests compare the topics with what the program does.
#[test]
fn topics_variables_exit_codes_and_playbooks_stay() {
    let home = Home::new();
    let (environment, codes) = (home.run("help environment").stdout, home.run("help exit-codes").stdout);
    let playbooks = home.run("playbook show").stdout;
    let names = |kind| entries(kind).next().unwrap().split(' ');
    for topic in names("topics") {
        assert_eq!(home.run(&format!("help {topic}")).code, 0, "{topic}");
    }
    for variable in names("variables") {
        assert!(environment.split([' ', ',', ':', '\n']).any(|word| word == variable), "{variable}");
    }
    for playbook in names("playbooks") {
        assert!(playbooks.lines().any(|name| name == playbook), "{playbook}");
    }
    for (code, meaning) in entries("exit").map(|line| line.split_once(' ').unwrap()) {
        let line = codes.lines().find(|line| line.starts_with(&format!("  {code} ")));
        assert!(line.is_some_and(|line| line.contains(meaning)), "{code}: {codes}");
    }
}

/// `tests/lab/compatibility/json_fields.rs` does the same for commands that need hosts.
#[test]
fn json_fields_stay() {
    let home = Home::with_certificates();
    for case in fields::cases("local") {
        let ran = home.run(&format!("-o json {}", case.line));
        case.check(Some(ran.code), &ran.stdout, &ran.stderr);
    }
}
