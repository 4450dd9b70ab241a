//! `help`, `man`, `prometheus`, `--verbose`, `--quiet` and `NO_COLOR`.

use super::{Desk, said, steady};
use common::testing::installed;
use std::process::{Command, Stdio};

#[test]
fn help_of_a_subcommand() {
    let desk = Desk::new();
    for words in ["", "deploy", "certs", "certs show", "help", "man"] {
        assert_eq!(desk.run(&format!("help {words}")), desk.run(&format!("{words} --help")), "{words}");
    }
}

#[test]
fn help_exit_codes() {
    let want = "\
A run's exit code says how it ended; of several failures the gravest counts.

  0    done, or nothing to do
  1    a host or a task failed: fix the cause and run the same command again to
       continue
  2    the command line, the inventory or the playbook is wrong: nothing was
       changed; correct what the error points at
  3    the cluster is not healthy: `etcd-ha explain` says which member, and why
  4    refused, or stopped on purpose: the run would cost quorum or data, lacks
       something such as the CA key, or needs a step of yours; the message says
       what to do
  5    another run is at work on this cluster: wait for it to end, then run the
       same command again
  6    a change failed and was undone: a member runs its earlier files, or the
       old members serve again after a restore; the message and the journal say
       why
  10   changes are pending (`plan --detailed-exitcode`): `etcd-ha deploy` makes
       them
  130  interrupted: also if a question was answered with no; run the same
       command again to go on
";
    assert_eq!(Desk::new().run("help exit-codes"), said(0, want, ""));
}

#[test]
fn topics_match_the_parsers() {
    let desk = Desk::new();
    let told_of = |topic: &str| desk.run(&format!("help {topic}")).stdout;
    let short_playbook = told_of("playbook");
    for task in operations::tasks::TaskKind::USUAL {
        assert!(short_playbook.contains(&format!("\n  {task} ")), "{task}: {short_playbook}");
    }
    assert!(short_playbook.lines().count() <= 60 && !short_playbook.contains("swap_data"), "{short_playbook}");
    let playbook = told_of("playbook -v");
    for task in operations::tasks::TaskKind::names() {
        assert!(playbook.lines().any(|line| line.starts_with(&format!("  {task} "))), "{task}: {playbook}");
    }
    // The error message lists the keys that the parser accepts.
    desk.write("own.yaml", "name: own\nplays:\n  - { nonsense: 1 }\n");
    let refused = desk.run("playbook run own.yaml -i inventory.yaml").stderr;
    let (_, keys) = refused.split_once("the keys here are ").unwrap();
    let (_, rows) = playbook.split_once("Its keys:\n\n").unwrap();
    let rows = rows.lines().take_while(|line| !line.is_empty()).filter(|line| !line.starts_with("   "));
    let told: Vec<&str> = rows.filter_map(|line| line.split_whitespace().next()).collect();
    assert_eq!(told.join(", "), keys.lines().next().unwrap().replace('`', ""));
    let inventory = told_of("inventory");
    for line in ["  cluster*  ", "    client_port  ", "      scheme  ", "  hosts*  ", "    address*  "] {
        assert!(inventory.lines().any(|shown| shown.starts_with(line)), "{line}: {inventory}");
    }
}

/// The topic has every variable that the sources read.
#[test]
fn topic_has_every_environment_variable() {
    let told = Desk::new().run("help environment").stdout;
    let root = std::path::Path::new(env!("CARGO_MANIFEST_DIR"));
    let mut folders = vec![root.join("src"), root.join("crates")];
    let mut seen = std::collections::BTreeSet::new();
    while let Some(folder) = folders.pop() {
        for entry in std::fs::read_dir(folder).unwrap() {
            let path = entry.unwrap().path();
            if path.is_dir() {
                if !path.ends_with("tests/it") {
                    folders.push(path);
                }
                continue;
            }
            let text = String::from_utf8_lossy(&std::fs::read(&path).unwrap()).into_owned();
            let code = text.split("#[cfg(test)]").next().unwrap();
            for reading in ["env = \"", "var_os(\"", "env::var(\"", "value(\"", "folder(\""] {
                for (at, _) in code.match_indices(reading) {
                    let name: String = code[at + reading.len()..].chars().take_while(|c| *c != '"').collect();
                    if !name.is_empty() && name.chars().all(|c| c.is_ascii_uppercase() || c == '_') {
                        assert!(told.contains(&name), "{}: {name}", path.display());
                        seen.insert(name);
                    }
                }
            }
        }
    }
    assert!(seen.len() >= 8, "{seen:?}");
}

/// groff renders all pages without warnings.
#[test]
fn manual_pages() {
    if !installed("groff") {
        return;
    }
    let desk = Desk::new();
    let ended = desk.run("man --dir pages/man1");
    assert_eq!((ended.status, ended.stderr.as_str()), (0, ""));
    let pages: Vec<&str> = ended.stdout.lines().collect();
    for page in ["etcd-ha.1", "etcd-ha-deploy.1", "etcd-ha-certs-show.1"] {
        assert!(pages.contains(&format!("pages/man1/{page}").as_str()), "{page}: {pages:?}");
    }
    for page in pages {
        let text = desk.read(page);
        let output =
            Command::new("groff").args(["-man", "-ww", "-Tutf8", "-P-cbou"]).arg(desk.path(page)).output().unwrap();
        assert_eq!(String::from_utf8_lossy(&output.stderr), "", "{page}: {text}");
        let shown = String::from_utf8_lossy(&output.stdout).into_owned();
        for part in ["SYNOPSIS", "OPTIONS", "EXIT STATUS", "refused, or stopped on purpose"] {
            assert!(shown.contains(part), "{page}: {part}: {shown}");
        }
    }
    assert_eq!(desk.run("man certs show").stdout, desk.read("pages/man1/etcd-ha-certs-show.1"));
}

/// Clients get a certificate of their own, and the files that are named exist.
#[test]
fn configurations_of_clients() {
    let desk = Desk::with_inventory();
    assert_eq!(desk.run("connect kubeadm").status, 1);
    desk.make_certificates();
    for (client, certificate) in
        [("kubeadm", "apiserver-etcd-client"), ("patroni", "patroni"), ("prometheus --all-keys", "prometheus")]
    {
        let first = desk.run(&format!("connect {client}"));
        assert_eq!(first.status, 0, "{first:?}");
        let issued = format!("issued the client certificate prod.pki/clients/{certificate}.pem\n");
        assert!(first.stderr.contains(&issued), "{first:?}");
        let files = first.stdout.lines().filter_map(|line| line.strip_prefix("#   ")?.split_whitespace().next());
        assert_eq!(files.filter(|file| desk.path(file).is_file()).count(), 3, "{first:?}");
        let again = desk.run(&format!("connect {client}"));
        assert_eq!((again.status, &again.stdout), (0, &first.stdout));
        assert!(!again.stderr.contains("issued"), "{again:?}");
    }
    assert!(desk.run("connect prometheus --rules").stdout.contains("alert: etcdMembersDown\n"));
}

/// A failed connection counts as a round trip.
#[test]
fn very_verbose_reports_round_trips() {
    let desk = Desk::with_inventory();
    desk.make_certificates();
    for line in ["health -i prod.yaml", "plan -i prod.yaml"] {
        let connects = |flag| {
            let ended = desk.run(&format!("{line} {flag}"));
            ended.stderr.lines().filter(|line| line.contains(" connect: ") && line.ends_with(", failed")).count()
        };
        assert_eq!((connects("-v"), connects("-vv")), (0, 3), "{line}");
    }
}

#[test]
fn quiet_keeps_failures() {
    let desk = Desk::with_inventory();
    let loud = desk.run("plan -v -i prod.yaml");
    let quiet = desk.run("plan -q -i prod.yaml");
    assert_eq!((quiet.status, &quiet.stdout), (loud.status, &loud.stdout));
    // Failures, hints and the result are the same as without `--quiet`.
    let mut loud = steady(&loud.stderr);
    loud.retain(|line| !line.contains(" preflight: "));
    assert_eq!(steady(&quiet.stderr), loud);
}

/// Help texts and usage errors respect `NO_COLOR` and `TERM`.
#[test]
fn colours_of_usage_errors() {
    let desk = Desk::new();
    let shown = |variables: &[(&str, &str)]| {
        let mut command = Command::new("script");
        command.args(["-qec", &format!("{} deply; {0} help", env!("CARGO_BIN_EXE_etcd-ha")), "/dev/null"]);
        command.current_dir(desk.path("")).env_clear().env("HOME", desk.path("")).env("SHELL", "/bin/sh");
        let output = command.envs(variables.iter().copied()).stdin(Stdio::null()).output().unwrap();
        String::from_utf8(output.stdout).unwrap()
    };
    for (variables, coloured) in [
        (&[("TERM", "xterm")][..], true),
        (&[("TERM", "xterm"), ("NO_COLOR", "")], true),
        (&[("TERM", "xterm"), ("NO_COLOR", "1")], false),
        (&[("TERM", "dumb")], false),
    ] {
        let text = shown(variables);
        assert!(text.contains("unrecognized subcommand") && text.contains("Usage:"), "{text}");
        assert_eq!(text.contains('\x1b'), coloured, "{variables:?}: {text}");
    }
}
