//! Playbooks: problems and how they are shown, the embedded playbooks, and the meaning of entries.

#![allow(clippy::panic, clippy::unwrap_used)]

use common::error::{Error, ExitStatus};
use operations::playbook::{DocumentError, Hooks, Playbook, Tasks, embedded, names};
use operations::tasks::{ControllerTaskKind, Mode, TaskKind};
use proptest::prelude::*;
use std::path::Path;

fn parsed(text: &str) -> Playbook {
    Playbook::parse("mine.yaml", text).unwrap_or_else(|error| panic!("{}", Error::from(error).render()))
}

/// A playbook with one play, of these lines.
fn play(lines: &str) -> String {
    let lines: String = lines.lines().map(|line| format!("    {line}\n")).collect();
    format!("name: mine\nplays:\n  - name: A play\n{lines}")
}

/// A playbook with one task, of this entry.
fn entry(entry: &str) -> String {
    play(&format!("tasks:\n  - {entry}"))
}

#[test]
fn problems_are_shown_as_expected() {
    crate::expected::compare_problems("tests/it/playbook", |name, text| Playbook::parse(name, text).err());
}

/// The quorum gate protects rolling plays only. In other plays, general tasks can only read the unit.
#[test]
fn general_tasks_can_change_the_unit_of_etcd_in_rolling_plays() {
    parsed(&play("mode: rolling\ntasks: [{ systemd: { unit: etcd, state: restarted } }]"));
    parsed(&play(
        "mode: rolling\ntasks: [{ command: { argv: [systemctl, stop, etcd] } }]\nbefore: [{ command: { argv: [systemctl, stop, etcd] } }]",
    ));
    parsed(&entry("command: { argv: [systemctl, status, etcd] }"));
    parsed(&entry("command: { argv: [systemctl, stop, etcd], on: controller }"));
    parsed(&entry("systemd: { unit: 'etcd@{{ cluster }}.service', state: started }"));
}

#[test]
fn files_that_cannot_be_read() {
    let folder = tempfile::tempdir().unwrap();
    let load = |name: &str| match Playbook::load(&folder.path().join(name)) {
        Err(error) => Error::from(error),
        Ok(playbook) => panic!("{playbook:?}"),
    };
    let at = |name: &str| folder.path().join(name).display().to_string();
    let missing = load("missing.yaml");
    assert_eq!(missing.exit(), ExitStatus::Usage);
    assert_eq!(
        missing.render(),
        format!(
            "error: cannot read playbook `{}`\n  caused by: No such file or directory (os error 2)\n\n\
             hint: `etcd-ha playbook show deploy` prints the one that `etcd-ha deploy` runs, to begin with\n",
            at("missing.yaml")
        )
    );
    std::fs::write(folder.path().join("binary.yaml"), b"name: \xff\n").unwrap();
    assert_eq!(
        load("binary.yaml").line(),
        format!("cannot read playbook `{}`: it is not UTF-8 text (byte 6, line 1)", at("binary.yaml"))
    );
    std::fs::write(folder.path().join("large.yaml"), "# ".repeat(600_000)).unwrap();
    std::os::unix::fs::symlink("/dev/zero", folder.path().join("endless.yaml")).unwrap();
    for name in ["large.yaml", "endless.yaml"] {
        let problem = "it is larger than the 1 MiB limit for such a file";
        assert_eq!(load(name).line(), format!("cannot read playbook `{}`: {problem}", at(name)));
    }
}

#[test]
fn every_playbook_is_embedded_and_valid() {
    let entries = |folder| std::fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join(folder)).unwrap();
    let mut files = Vec::new();
    for entry in entries("../../playbooks").chain(entries("src/playbook/steps")) {
        let path = entry.unwrap().path();
        let name = path.file_stem().unwrap().to_str().unwrap().to_owned();
        assert_eq!(path.extension().unwrap(), "yaml");
        let text = std::fs::read_to_string(&path).unwrap();
        assert_eq!(embedded(&name), Some(text.as_str()), "{name} is not embedded as it is");
        assert_eq!(parsed(&text).name, name);
        files.push(name);
    }
    files.retain(|name| Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("../../playbooks/{name}.yaml")).exists());
    files.sort();
    assert_eq!(names().collect::<Vec<_>>(), files);
    assert_eq!(operations::playbook::embedded("nope"), None);
}

/// The tasks of `deploy`. Change this list only together with the procedure.
#[test]
fn the_procedure_of_a_deploy() {
    let plays: Vec<String> = parsed(embedded("deploy").unwrap())
        .plays()
        .iter()
        .cloned()
        .map(|play| match play.tasks {
            Tasks::Controller(tasks) => {
                let names: Vec<&str> = tasks.iter().map(|task| task.task.name()).collect();
                format!("controller: {}", names.join(" "))
            }
            Tasks::Hosts { hosts, mode, tasks, hooks } => {
                assert_eq!((hosts, hooks), (None, Hooks::default()));
                let names: Vec<&str> = tasks.iter().map(|task| task.task.name()).collect();
                format!("{}: {}", mode.name(), names.join(" "))
            }
        })
        .collect();
    assert_eq!(
        plays,
        [
            "parallel: preflight check_backup_job",
            "sequence: former_addresses",
            "controller: firewall check_peers",
            "controller: fetch_release certificates",
            "controller: compare_members snapshot",
            "parallel: prepare_host stage_release stage_config",
            "parallel: activate start",
            "controller: downgrade",
            "controller: take_raft_snapshots",
            "rolling: add_member move_member activate former_addresses restart promote_member",
            "parallel: former_addresses",
            "parallel: close_connections",
            "controller: disarm_alarm",
            "parallel: schedule_backups",
            "controller: firewall health",
        ]
    );
}

#[test]
fn forms_of_hosts_and_mode() {
    let hosts = |lines: &str| match &parsed(&play(lines)).plays()[0].tasks {
        Tasks::Hosts { hosts, mode, .. } => (hosts.clone(), *mode),
        Tasks::Controller(_) => panic!("{lines}"),
    };
    let named = |names: &[&str]| Some(names.iter().map(|name| (*name).to_owned()).collect());
    for (lines, want) in [
        ("tasks: [start]", (None, Mode::Parallel)),
        ("hosts: all\ntasks: [start]", (None, Mode::Parallel)),
        ("hosts: node01\nmode: sequence\ntasks: [start]", (named(&["node01"]), Mode::Sequence)),
        ("hosts: [node02, node01]\nmode: rolling\ntasks: [start]", (named(&["node02", "node01"]), Mode::Rolling)),
        ("mode: parallel\nhosts:\n  - node01\ntasks: [start]", (named(&["node01"]), Mode::Parallel)),
    ] {
        assert_eq!(hosts(lines), want, "{lines}");
    }
    let controller = parsed(&play("hosts: controller\ntasks: [health]"));
    assert!(matches!(&controller.plays()[0].tasks, Tasks::Controller(tasks) if tasks.len() == 1));
}

/// The title and the first task of a playbook.
fn first(text: &str) -> (Option<String>, String) {
    match &parsed(text).plays()[0].tasks {
        Tasks::Hosts { tasks, .. } => (tasks[0].title.clone(), format!("{:?}", tasks[0].task)),
        Tasks::Controller(tasks) => (tasks[0].title.clone(), format!("{:?}", tasks[0].task)),
    }
}

#[test]
fn tasks_without_required_parameters_need_only_a_name() {
    let mut alone = 0;
    for name in TaskKind::names() {
        let hosts =
            if ControllerTaskKind::ABOUT.iter().any(|(own, _)| *own == name) { "hosts: controller\n" } else { "" };
        let written = |entry: &str| play(&format!("{hosts}tasks:\n  - {entry}"));
        if ["command", "copy", "systemd", "wait_for"].contains(&name) {
            assert!(Playbook::parse("mine.yaml", &written(name)).is_err(), "{name}");
            continue;
        }
        let bare = first(&written(name));
        for form in [format!("{name}:"), format!("{name}: {{}}"), format!("{name}: null")] {
            assert_eq!(first(&written(&form)), bare, "{form}");
        }
        let (title, task) = first(&written(&format!("title: In other words\n    {name}:")));
        assert_eq!((title.as_deref(), task), (Some("In other words"), bare.1));
        alone += 1;
    }
    assert!(alone > 10, "only {alone}");
}

#[test]
fn parameters_of_the_general_tasks() {
    for (written, want) in [
        (
            "command: { argv: [sleep, 5, true, 0x10, '{{ host.name }}'], creates: /tmp/x, unless: [test, -e, /x] }",
            r#"Command(Command { argv: [Template("sleep"), Template("5"), Template("true"), Template("0x10"), Template("{{ host.name }}")], on: Host, creates: Some(Template("/tmp/x")), unless: Some([Template("test"), Template("-e"), Template("/x")]), timeout: None })"#,
        ),
        (
            "copy: { src: a, dest: b }",
            r#"Copy(Copy { src: Template("a"), dest: Template("b"), mode: "0644", owner: "root:root" })"#,
        ),
        (
            "copy: { src: a, dest: b, mode: 0600, owner: etcd }",
            r#"Copy(Copy { src: Template("a"), dest: Template("b"), mode: "0600", owner: "etcd" })"#,
        ),
        (
            "systemd: { unit: chrony.service, state: restarted, enabled: true }",
            r#"Systemd(Systemd { unit: Template("chrony.service"), state: Restarted, enabled: Some(true) })"#,
        ),
        ("wait_for: { port: 2379 }", "WaitFor(WaitFor { port: Some(2379), path: None })"),
        ("wait_for: { path: /x }", r#"WaitFor(WaitFor { port: None, path: Some(Template("/x")) })"#),
        ("restart: { always: true }", "Restart(Restart { always: true })"),
        ("start: { new: true }", "Start(Start { new: true, skips_boot_check: false })"),
    ] {
        assert_eq!(first(&entry(written)).1, want, "{written}");
    }
}

proptest! {
    /// Every problem has a place in the text.
    #[test]
    fn any_text_is_read_or_refused(text in "(name|plays|tasks|hosts|mode|start|[-:\\[\\]{}&*#'\" \\t\\n|>]|all|x){0,40}") {
        if let Err(DocumentError::Invalid { problems, .. }) = Playbook::parse("mine.yaml", &text) {
            for (span, _) in problems.iter().flat_map(|problem| &problem.labels) {
                prop_assert!(text.get(span.clone()).is_some(), "{span:?} of {text:?}");
            }
        }
    }

    #[test]
    fn any_damage_to_a_playbook_is_read_or_refused(at in 0usize..2400, with in "\\PC{0,3}|[\\x00-\\x1f]") {
        let mut text = embedded("deploy").unwrap().to_owned();
        let at = at % text.len();
        if text.is_char_boundary(at) {
            text.insert_str(at, &with);
            if let Err(error) = Playbook::parse("mine.yaml", &text) {
                let shown = Error::from(error).render();
                prop_assert!(!shown.chars().any(|c| c.is_control() && c != '\n'), "{shown:?}");
            }
        }
    }
}

#[test]
fn only_a_stop_of_all_hosts_at_once_is_an_outage() {
    for (play, is_outage) in [
        ("tasks: [stop]", true),
        ("mode: sequence, hosts: [b, a], tasks: [stop]", true),
        ("hosts: [a], tasks: [stop]", false),
        ("mode: rolling, tasks: [stop]", false),
        ("tasks: [restart]", false),
    ] {
        let playbook = parsed(&format!("name: mine\nplays: [{{ name: x, {play} }}]"));
        assert_eq!(playbook.stops_all(&["a", "b"]), is_outage, "{play}");
    }
}
