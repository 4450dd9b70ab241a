//! Runs the program as a user does, and checks stdout, stderr and the exit code.
//!
//! Each test has its own home folder. No test uses the network: the hosts are ports of this machine on which nothing
//! listens.

#![allow(clippy::panic, clippy::unwrap_used)]

mod ansible;
mod become_password;
mod buckets;
mod ca_key;
mod certs;
mod check;
mod completions;
mod ctl;
mod files;
mod habits;
mod help;
mod history;
mod logs;
mod missing_secrets;
mod operations;
mod passwords_in_urls;
mod queries;
mod trust;
mod upgrade;
mod usage;

use ::operations::files::load_inventory;
use assert_cmd::Command;
use pki::{Member, Pki};
use serde_json::Value;
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use tempfile::TempDir;

/// Three hosts that refuse SSH connections: unused ports below 1024.
const UNREACHABLE: &str = "cluster: prod
hosts:
  - { name: node01, address: 192.0.2.1, ssh: { address: 127.0.0.1, port: 1 } }
  - { name: node02, address: 192.0.2.2, ssh: { address: 127.0.0.1, port: 2 } }
  - { name: node03, address: 192.0.2.3, ssh: { address: 127.0.0.1, port: 3 } }
";

/// A home folder with a working folder in it.
struct Desk {
    home: TempDir,
}

/// The result of a call.
#[derive(Debug, PartialEq, Eq)]
struct Said {
    status: i32,
    stdout: String,
    stderr: String,
}

impl Desk {
    fn new() -> Self {
        let home = tempfile::tempdir().unwrap();
        std::fs::create_dir(home.path().join("work")).unwrap();
        Self { home }
    }

    /// Adds an inventory `prod.yaml` whose hosts cannot be reached.
    fn with_inventory() -> Self {
        let desk = Self::new();
        desk.write("prod.yaml", UNREACHABLE);
        desk
    }

    fn path(&self, name: &str) -> PathBuf {
        self.home.path().join("work").join(name)
    }

    fn write(&self, name: &str, text: &str) {
        std::fs::write(self.path(name), text).unwrap();
    }

    fn read(&self, name: &str) -> String {
        std::fs::read_to_string(self.path(name)).unwrap()
    }

    /// The names of all files in the working folder.
    fn names(&self) -> Vec<String> {
        names(&self.home.path().join("work"))
    }

    /// The run logs of the cluster `prod`, oldest first.
    fn logs(&self) -> Vec<PathBuf> {
        let folder = self.home.path().join(".local/state/etcd-ha/prod/runs");
        if folder.exists() { names(&folder).into_iter().map(|name| folder.join(name)).collect() } else { Vec::new() }
    }

    fn run(&self, line: &str) -> Said {
        self.run_with(line, &[])
    }

    fn run_with(&self, line: &str, variables: &[(&str, &str)]) -> Said {
        let mut command = Command::new(env!("CARGO_BIN_EXE_etcd-ha"));
        command.args(line.split_whitespace()).current_dir(self.path("")).env_clear().env("HOME", self.home.path());
        let output = command.envs(variables.iter().copied()).output().unwrap();
        // This warning depends on the day on which the tests run.
        let aged = etcd::version::age_warning(time::OffsetDateTime::now_utc().date()).unwrap_or_default();
        Said {
            status: output.status.code().unwrap_or(-1),
            stdout: String::from_utf8(output.stdout).unwrap(),
            stderr: String::from_utf8(output.stderr).unwrap().replace(&format!("warning: {aged}\n"), ""),
        }
    }

    /// Issues the certificates that a deploy issues.
    fn make_certificates(&self) {
        let inventory = load_inventory(&self.path("prod.yaml")).unwrap();
        let members: Vec<Member> = inventory
            .hosts
            .iter()
            .map(|host| Member { name: host.name.clone(), names: vec![host.address.clone(), host.name.clone()] })
            .collect();
        let pki = Pki::load_or_issue(&inventory.pki, "prod", &members, None, time::OffsetDateTime::now_utc()).unwrap();
        pki.persist().unwrap();
    }
}

fn names(folder: &Path) -> Vec<String> {
    let mut names: Vec<String> =
        std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
    names.sort();
    names
}

fn said(status: i32, stdout: &str, stderr: &str) -> Said {
    Said { status, stdout: stdout.to_owned(), stderr: stderr.to_owned() }
}

/// The lines without times, durations and the name of the run log, which differ from run to run.
fn steady(text: &str) -> Vec<String> {
    let span = |text: &str| text.ends_with(" ms") || text.ends_with(" s");
    text.lines()
        .map(|line| {
            let line = match line.split_once("Z ") {
                Some((time, rest)) if time.len() == 8 && time.as_bytes()[2] == b':' => rest,
                _ => line,
            };
            if let Some((before, _)) = line.split_once("/.local/state/etcd-ha/prod/runs/") {
                let what = before.split_once(": ").map_or("", |(what, _)| what);
                return format!("{what}: …");
            }
            match line.rsplit_once(" (") {
                Some((line, took)) if span(took.trim_end_matches(')')) => return format!("{line} (…)"),
                _ => {}
            }
            match line.rsplit_once("   ") {
                Some((line, took)) if span(took) => line.to_owned(),
                _ => line.to_owned(),
            }
        })
        .collect()
}

/// The overview fits on one screen.
#[test]
fn without_arguments_prints_help() {
    let desk = Desk::new();
    let ended = desk.run("");
    assert_eq!((ended.status, ended.stdout.as_str()), (2, ""));
    assert!(
        ended.stderr.starts_with("Deploy and run etcd clusters on your own Linux hosts, over SSH\n\nUsage: "),
        "{ended:?}"
    );
    assert!(ended.stderr.contains("\nSet up    init      Write an inventory for new hosts\n"), "{ended:?}");
    assert!(ended.stderr.lines().count() <= 24 && ended.stderr.lines().all(|line| line.len() <= 80), "{ended:?}");
    for line in ["-h", "--help", "help"] {
        assert_eq!(desk.run(line), said(0, &ended.stderr, ""), "{line}");
    }
}

#[test]
fn version() {
    let version = format!("etcd-ha {}\n", env!("ETCD_HA_VERSION"));
    assert_eq!(Desk::new().run("--version"), said(0, &version, ""));
    assert_eq!(Desk::new().run("-V"), said(0, &version, ""));
}

/// Errors on the command line are reported before anything is changed.
#[test]
fn invalid_command_lines() {
    let sshd = TcpListener::bind("127.0.0.1:0").unwrap();
    sshd.set_nonblocking(true).unwrap();
    let desk = Desk::new();
    let port = sshd.local_addr().unwrap().port();
    desk.write(
        "prod.yaml",
        &format!("cluster: prod\nhosts:\n  - {{ name: a, address: 192.0.2.1, ssh: {{ address: 127.0.0.1, port: {port} }} }}\n"),
    );
    desk.write("empty.yaml", "name: mine\nplays: []\n");
    desk.write("old.yaml", "cluster: prod\netcd: { version: 3.3.1 }\nhosts:\n  - { name: a, address: 192.0.2.1 }\n");
    desk.write(
        "typo.yaml",
        "cluster: prod\netcd:\n  settings: { heartbeat-intervall: 100 }\nhosts:\n  - { name: a, address: 192.0.2.1 }\n",
    );
    for (line, want) in [
        (
            "deply",
            "error: unrecognized subcommand 'deply'\n\n  tip: a similar subcommand exists: 'deploy'\n\n\
             Usage: etcd-ha [OPTIONS] <COMMAND>\n\nFor more information, try '--help'.\n",
        ),
        (
            "deploy",
            "error: there are 3 inventories in this folder: `old.yaml`, `prod.yaml`, `typo.yaml`\n\n\
             hint: name one with `-i FILE` or in `ETCD_HA_INVENTORY`\n",
        ),
        (
            "deploy -i prod.yaml --forsk 3",
            "error: unexpected argument '--forsk' found\n\n  tip: a similar argument exists: '--forks'\n\n\
             Usage: etcd-ha deploy --inventory <FILE> --forks <N> [HOST]...\n\nFor more information, try '--help'.\n",
        ),
        (
            "deploy -i prod.yaml --forks 0",
            "error: invalid value '0' for '--forks <N>': 0 is not in 1..=65535\n\n\
             For more information, try '--help'.\n",
        ),
        (
            "deploy -i prod.yaml --health-timeout 0",
            "error: invalid value '0' for '--health-timeout <DURATION>': expected a time from 100ms to 24h, such as `10s` or `2m`\n\n\
             For more information, try '--help'.\n",
        ),
        (
            "deploy -i prod.yaml --detailed-exitcode",
            "error: the following required arguments were not provided:\n  --dry-run\n\n\
             Usage: etcd-ha deploy --dry-run --inventory <FILE> --detailed-exitcode [HOST]...\n\n\
             For more information, try '--help'.\n",
        ),
        (
            "deploy -i prod.yaml --dry-run --probe",
            "error: the argument '--dry-run' cannot be used with '--probe'\n\n\
             Usage: etcd-ha deploy --inventory <FILE> --dry-run [HOST]...\n\n\
             For more information, try '--help'.\n",
        ),
        (
            "-o yaml deploy -i prod.yaml",
            "error: invalid value 'yaml' for '--output <OUTPUT>'\n  [possible values: text, json]\n\n\
             For more information, try '--help'.\n",
        ),
        (
            "deploy -i missing.yaml",
            "error: cannot read inventory `missing.yaml`\n  caused by: No such file or directory (os error 2)\n\n\
             hint: `etcd-ha init --cluster NAME --host ADDRESS …` writes a starter inventory\n",
        ),
        (
            "deploy -i old.yaml",
            "error: inventory `old.yaml` has 1 problem

  × etcd 3.3.1 is not supported
   ╭─[old.yaml:2:18]
 1 │ cluster: prod
 2 │ etcd: { version: 3.3.1 }
   ·                  ──┬──
   ·                    ╰── here
 3 │ hosts:
   ╰────
  help: supported are 3.4, 3.5, 3.6, 3.7; newest known: 3.4.45, 3.5.37, 3.6.18, 3.7.5
",
        ),
        (
            "plan -i typo.yaml",
            "error: inventory `typo.yaml` has 1 problem

  × etcd has no option `heartbeat-intervall`
   ╭─[typo.yaml:3:15]
 2 │ etcd:
 3 │   settings: { heartbeat-intervall: 100 }
   ·               ────────────┬───────────
   ·                           ╰── here
 4 │ hosts:
   ╰────
  help: did you mean `heartbeat-interval`?
",
        ),
        (
            "deploy -i prod.yaml --playbook missing.yaml",
            "error: cannot read playbook `missing.yaml`\n  caused by: No such file or directory (os error 2)\n\n\
             hint: `etcd-ha playbook show deploy` prints the one that `etcd-ha deploy` runs, to begin with\n",
        ),
        (
            "playbook run empty.yaml -i prod.yaml",
            "error: playbook `empty.yaml` has 1 problem

  × there are no plays
   ╭─[empty.yaml:2:8]
 1 │ name: mine
 2 │ plays: []
   ·        ┬
   ·        ╰── here
   ╰────
",
        ),
        (
            "destroy -i prod.yaml",
            "error: `destroy` asks on the terminal, and there is none\n\n\
             hint: without a terminal, use `--yes-destroy NAME`; `--dry-run` shows what would happen\n",
        ),
        (
            "destroy -i prod.yaml --yes-destroy test",
            "error: `--yes-destroy` says `test`, and the cluster of this inventory is `prod`; nothing was changed\n\n\
             hint: is it the right inventory?\n",
        ),
        (
            "destroy -i prod.yaml --yes-destroy prod --limit a",
            "error: `destroy` is for the whole cluster, and `--limit` names some of its hosts\n\n\
             hint: `etcd-ha remove HOST` removes a single member\n",
        ),
        ("playbook show nope", "error: there is no playbook `nope`; there are: {playbooks}\n"),
        (
            "playbook show delpoy",
            "error: there is no playbook `delpoy`; there are: {playbooks}\n\n\
             hint: did you mean `deploy`?\n",
        ),
        (
            "help inventroy",
            "error: there is no subcommand and no topic `inventroy`\n\nhint: did you mean `inventory`?\n",
        ),
        ("help certs shwo", "error: there is no subcommand `shwo` of `certs`\n\nhint: did you mean `show`?\n"),
        (
            "help nothing-like-it",
            "error: there is no subcommand and no topic `nothing-like-it`\n\n\
             hint: the topics are all, recovery, inventory, playbook, exit-codes, environment; `etcd-ha help all` lists the subcommands\n",
        ),
        ("man delpoy", "error: there is no subcommand `delpoy`\n\nhint: did you mean `deploy`?\n"),
        (
            "-q -v deploy -i prod.yaml",
            "error: the argument '--quiet' cannot be used with '--verbose...'\n\n\
             Usage: etcd-ha --quiet <COMMAND>\n\nFor more information, try '--help'.\n",
        ),
    ] {
        let want = want.replace("{playbooks}", &::operations::playbook::names().collect::<Vec<_>>().join(", "));
        assert_eq!(desk.run(line), said(2, "", &want), "{line}");
    }
    for line in ["health -i old.yaml", "certs show -i old.yaml", "-o json deploy -i old.yaml"] {
        let ended = desk.run(line);
        assert_eq!((ended.status, ended.stdout.as_str()), (2, ""), "{line}");
        assert!(ended.stderr.starts_with("error: inventory `old.yaml` has 1 problem\n"), "{line}: {}", ended.stderr);
    }
    assert!(sshd.accept().is_err(), "somebody connected");
    assert_eq!(desk.names(), ["empty.yaml", "old.yaml", "prod.yaml", "typo.yaml"]);
    // Only the records of failed deploys are left, which keep a later rollback from undoing a good deploy.
    assert_eq!(names(desk.home.path()), [".local", "work"]);
    let state = desk.home.path().join(".local/state/etcd-ha");
    assert_eq!(names(&state), [".attempts", "prod"]);
    assert_eq!(names(&state.join("prod")), ["attempts"]);
}

#[test]
fn finds_the_inventory() {
    let desk = Desk::with_inventory();
    let none = said(
        0,
        "this machine has no certificates in prod.pki; the first `etcd-ha deploy` makes them\n",
        queries::NO_ACCESS_TABLE,
    );
    assert_eq!(desk.run("certs show"), none);
    desk.write("test.yaml", UNREACHABLE);
    assert_eq!(desk.run("certs show").status, 2);
    assert_eq!(desk.run_with("certs show", &[("ETCD_HA_INVENTORY", "prod.yaml")]), none);
}

/// The lines of a text in JSON lines.
fn json(text: &str) -> Vec<Value> {
    text.lines().map(|line| serde_json::from_str(line).unwrap_or_else(|error| panic!("{line}: {error}"))).collect()
}

/// Every flag has a description, no line is too long, and `-h` fits on a screen.
#[test]
fn help_explains_every_flag() {
    let desk = Desk::new();
    let pages = desk.run("man --dir pages").stdout;
    let commands = pages.lines().map(|page| page.trim_start_matches("pages/etcd-ha").trim_end_matches(".1"));
    let commands: Vec<String> = commands
        .map(|name| name.replace("-ca", "@ca").replace("put-back", "put@back").replace('-', " ").replace('@', "-"))
        .collect();
    assert!(commands.len() > 30, "{commands:?}");
    for command in commands {
        for form in ["-h", "--help"] {
            let ended = desk.run(&format!("{command} {form}"));
            assert_eq!((ended.status, ended.stderr.as_str()), (0, ""), "{command}");
            assert!(ended.stdout.lines().all(|line| line.chars().count() <= 100), "{command} {form}: {}", ended.stdout);
            if form == "-h" {
                let bare = |line: &str| line.trim_start().starts_with('-') && !line.trim().contains("  ");
                // In 80 columns, the description of a long flag is on the next line.
                let is_description = |line: &str| line.starts_with(&" ".repeat(10));
                let mut pairs = ended.stdout.lines().zip(ended.stdout.lines().skip(1).chain([""]));
                assert!(!pairs.any(|(line, next)| bare(line) && !is_description(next)), "{command}: {}", ended.stdout);
                assert!(ended.stdout.lines().count() <= 50, "{command}: {}", ended.stdout);
            }
        }
    }
}
