//! The commands, flags, variables and exit codes of each release, as recorded in `commands/RELEASE.txt`. Never remove an entry.
//!
//! A `command` line has the words of a subcommand, a colon, sample arguments, and flags. `@NAME` stands for the flags of a `set`
//! line. A flag is `-s,--long=a|*b$VARIABLE`: its names, its values or samples with a star before the default, and its variable.

#![allow(clippy::panic, clippy::unwrap_used)]

mod fields;
mod output;

use operations::files::load_inventory;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use tempfile::TempDir;

const RELEASES: [&str; 2] = [include_str!("commands/5154f56.txt"), include_str!("commands/b637715.txt")];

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

/// The rest of all lines of a release that start with `kind`.
fn entries(release: &'static str, kind: &'static str) -> impl Iterator<Item = &'static str> {
    release.lines().filter_map(move |line| line.strip_prefix(kind)?.strip_prefix(' '))
}

/// Each subcommand of each release, with its arguments and flags.
fn commands() -> BTreeSet<(&'static str, Vec<&'static str>)> {
    let mut commands = BTreeSet::new();
    for release in RELEASES {
        let sets: BTreeMap<_, _> = entries(release, "set").map(|line| line.split_once(' ').unwrap()).collect();
        for line in entries(release, "command") {
            let (words, items) = line.split_once(": ").unwrap();
            let items = items.split(' ').flat_map(|item| sets.get(item).copied().unwrap_or(item).split(' '));
            commands.insert((words, items.collect()));
        }
    }
    assert!(commands.len() > 60, "{}", commands.len());
    commands
}

/// All ways to write an argument or a flag.
fn spellings(item: &str) -> Vec<String> {
    let item = item.split('$').next().unwrap().replace('*', "");
    if !item.starts_with('-') {
        return item.split('|').map(str::to_owned).collect();
    }
    let Some((names, values)) = item.split_once('=') else { return item.split(',').map(str::to_owned).collect() };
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
            // With `--help`, `playbook NAME` is the present `playbook`.
            let help = if items.contains(&"deploy") { "" } else { "--help" };
            let items = items.into_iter().filter(|item| !help.is_empty() || !matches!(*item, "-q" | "--quiet"));
            let line = format!("{words} {} {help}", items.collect::<Vec<_>>().join(" "));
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
                Some((_, variable)) => format!("[env: {variable}="),
                None => format!("[default: {}]", item.split(['*', '|']).nth(1).unwrap()),
            };
            assert!(section.contains(&expected), "{words} {long}: {expected}: {section}");
        }
    }
}

#[test]
fn subcommands_print_the_version() {
    let home = Home::new();
    for line in entries(RELEASES[0], "command") {
        let (words, _) = line.split_once(':').unwrap();
        let expected = format!("etcd-ha-{} {}\n", words.replace(' ', "-"), env!("ETCD_HA_VERSION"));
        for flag in ["--version", "-V"] {
            let ran = home.run(&format!("{words} {flag}"));
            assert_eq!((ran.code, ran.stdout), (0, expected.clone()), "{words} {flag}");
        }
    }
    // These are for the program on the host.
    for line in ["etcdctl --version", "ctl -- --version", "exec -- cat --version"] {
        let ran = home.run(line);
        assert!(ran.code != 0 && ran.stdout.is_empty(), "{line}: {ran:?}");
    }
}

/// Other tests compare the topics with what the program does.
#[test]
fn topics_variables_exit_codes_and_playbooks_stay() {
    let home = Home::new();
    let (environment, codes) = (home.run("help environment").stdout, home.run("help exit-codes").stdout);
    let playbooks = home.run("playbook show").stdout;
    for release in RELEASES {
        let names = |kind| entries(release, kind).next().unwrap().split(' ');
        for topic in names("topics") {
            assert_eq!(home.run(&format!("help {topic}")).code, 0, "{topic}");
        }
        for variable in names("variables") {
            assert!(environment.split([' ', ',', ':', '\n']).any(|word| word == variable), "{variable}");
        }
        for playbook in names("playbooks") {
            assert!(playbooks.lines().any(|name| name == playbook), "{playbook}");
        }
        for (code, meaning) in entries(release, "exit").map(|line| line.split_once(' ').unwrap()) {
            let line = codes.lines().find(|line| line.starts_with(&format!("  {code} ")));
            assert!(line.is_some_and(|line| line.contains(meaning)), "{code}: {codes}");
        }
    }
}

/// `tests/lab/compatibility/old_commands.rs` does the same for commands that need hosts.
#[test]
fn json_fields_stay() {
    for release in fields::RELEASES {
        let home = Home::with_certificates();
        for case in fields::cases(release, "local") {
            let ran = home.run(&format!("-o json {}", case.line));
            case.check(Some(ran.code), &ran.stdout, &ran.stderr);
        }
    }
}
