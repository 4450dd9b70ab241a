//! What all commands do alike: tips, dry runs, JSON, and the width of their text.

use super::{Desk, UNREACHABLE};
use model::inventory::Confirm;
use operations::files::load_inventory;
use std::process::{Command, Stdio};

/// The screen of a terminal with 80 columns.
fn on_terminal(desk: &Desk, line: &str) -> String {
    let mut command = Command::new("script");
    command.args(["-qec", &format!("stty cols 80 rows 24; {} {line}", env!("CARGO_BIN_EXE_etcd-ha")), "/dev/null"]);
    command.current_dir(desk.path("")).env_clear().env("HOME", desk.path("")).env("SHELL", "/bin/sh");
    String::from_utf8(command.stdin(Stdio::null()).output().unwrap().stdout).unwrap()
}

#[test]
fn mistakes_get_a_tip() {
    let desk = Desk::with_inventory();
    for (line, tip) in [
        ("snapshot save a.db", "`etcd-ha backup`"),
        ("snapshot restore a.db", "`etcd-ha restore`"),
        ("help snapshot restore", "`etcd-ha restore`"),
        ("help member remove", "`etcd-ha remove HOST`"),
        ("snapshot status a.db", "`etcd-ha backup verify`"),
        ("member list", "`etcd-ha status`"),
        ("member add node04", "add the host to the inventory"),
        ("-i prod.yaml member remove node01", "`etcd-ha remove HOST`"),
        ("member promote 1", "gives a learner its vote"),
        ("member update 1", "address or port"),
        ("endpoint status", "`etcd-ha status`"),
        ("endpoint health", "`etcd-ha health`"),
        ("deploy --version 3.7.1", "`etcd.version`"),
        ("deploy --version=3.7.1", "`etcd.version`"),
        ("upgrade --version v3.7.1", "`etcd-ha upgrade VERSION`"),
        ("init --cluster a --host 192.0.2.1 --version 3.6", "`etcd.version`"),
        ("upgrade prod.yaml", "`-i FILE`"),
        ("-i prod.yaml doctor", "`etcd-ha explain`"),
        ("rewind", "`etcd-ha backup rewind`"),
        ("backup create", "`etcd-ha backup`"),
        ("backup restore latest", "`etcd-ha restore`"),
        ("certs list", "`etcd-ha certs show`"),
        ("connect kubernetes", "`etcd-ha connect kubeadm`"),
        ("snapshots", "`etcd-ha backup list`"),
        ("auth enable", "`clients` and `auth`"),
        ("user add", "`clients` and `auth`"),
        ("delpoy", "exists: 'deploy'"),
        ("restor", "exists: 'restore'"),
        ("stat", "exists: 'status'"),
        ("backup lst", "exists: 'list'"),
        ("sessions", "'sessions'\n\nUsage"),
        ("certs rotate", "`etcd-ha certs renew`"),
        ("backup check", "`etcd-ha backup verify`"),
        ("forget", "`etcd-ha backup prune`"),
        ("deploy --auto-approve", "`--yes`"),
        ("plan --diff", "`-v`"),
        ("deploy -f prod.yaml", "`-i FILE`"),
        ("--config prod.yaml deploy", "`-i FILE`"),
        ("deploy prod.yaml", "`-i FILE`"),
        ("status prod.yaml", "`-i FILE`"),
        ("backup prod.yaml", "`-i FILE`"),
        ("upgrade v3.7", "is the newest known"),
        ("status --json", "`-o json`"),
        ("logs --tail 5", "`-n N`"),
        ("restart --nonsense", "'--nonsense'"),
        ("restart node1", "node01"),
        ("explain --since 24", "`24h`"),
        ("upgrade 3.7", "is the newest known"),
        ("status -i prod", "`-i prod.yaml`"),
        ("restore latest --yes", "`--yes` does not replace `--yes-restore`"),
        ("recover -y", "`--yes` does not replace `--yes-restore`"),
        ("destroy -y", "`--yes` does not replace `--yes-destroy`"),
    ] {
        let ended = desk.run(line);
        assert!(
            ended.status == 2 && ended.stderr.contains(tip) && !ended.stderr.contains("'-- --"),
            "{line}: {ended:?}"
        );
    }
    let ended = desk.run_with("restore", &[("ETCD_HA_RELEASE", "/srv")]);
    assert!(ended.stderr.contains("Usage: etcd-ha restore") && !ended.stderr.contains("--release"), "{ended:?}");
}

#[test]
fn every_command_takes_the_address_of_a_host_for_its_name() {
    let desk = Desk::with_inventory();
    desk.make_certificates();
    for line in [
        "restart HOST --dry-run",
        "stop --limit HOST --dry-run",
        "replace HOST --dry-run",
        "remove HOST --dry-run",
        "drill HOST --dry-run",
        "recover --from HOST --dry-run",
        "recover --without HOST --dry-run",
        "backup --from HOST --dry-run",
        "etcdctl --on HOST --dry-run del key",
        "exec node01,HOST --dry-run -- true",
        "logs node01,HOST",
        "ssh show HOST",
    ] {
        let by_name = desk.run(&line.replace("HOST", "node02"));
        let by_address = desk.run(&line.replace("HOST", "192.0.2.2"));
        assert_ne!(by_address.status, 2, "{line}: {by_address:?}");
        assert_eq!(by_address.status, by_name.status, "{line}: {by_address:?}");
        assert_eq!(by_address.stdout, by_name.stdout, "{line}");
        assert!(!by_address.stderr.contains("`192.0.2.2`"), "{line}: {by_address:?}");
    }
}

#[test]
fn init_takes_hosts_that_are_separated_by_commas() {
    let desk = Desk::new();
    assert_eq!(desk.run("init --cluster new --host 192.0.2.1,b=192.0.2.2 192.0.2.3").status, 0);
    let inventory = load_inventory(&desk.path("new.yaml")).unwrap();
    assert!(inventory.hosts.iter().map(|host| host.name.as_str()).eq(["node01", "b", "node03"]));
}

#[test]
fn ssh_show_says_whether_a_new_host_key_is_asked_about() {
    let desk = Desk::new();
    for (settings, expected) in [("config: none", " ask"), ("config: none, host_key_checking: strict", " strict")] {
        desk.write("prod.yaml", &format!("{UNREACHABLE}ssh: {{ {settings} }}\n"));
        let ended = desk.run("ssh show node01");
        let row = ended.stdout.lines().find(|line| line.contains("StrictHostKeyChecking"));
        assert!(row.is_some_and(|row| row.ends_with(expected)), "{ended:?}");
    }
}

#[test]
fn without_ssh_a_config_file_is_refused_unless_the_inventory_ignores_it() {
    let desk = Desk::new();
    let file = desk.home.path().join(".ssh/config");
    std::fs::create_dir(file.parent().unwrap()).unwrap();
    std::fs::write(&file, "Port 2222\n").unwrap();
    let show = |settings: &str| {
        desk.write("prod.yaml", &format!("cluster: prod\n{settings}\nhosts: {{ node01: 192.0.2.1 }}\n"));
        desk.run_with("ssh show node01", &[("PATH", "/nowhere")])
    };
    for settings in [String::new(), format!("ssh: {{ config: {} }}", file.display())] {
        let ended = show(&settings);
        assert_ne!(ended.status, 0, "{ended:?}");
        assert!(ended.stderr.contains(".ssh/config") && ended.stderr.contains("`ssh.config: none`"), "{ended:?}");
    }
    let ended = show("ssh: { config: none }");
    assert!(ended.status == 0 && !ended.stdout.contains("2222"), "{ended:?}");
}

#[test]
fn ssh_show_names_the_source_of_a_jump_hosts_port_and_user() {
    let desk = Desk::new();
    desk.write("ssh_config", "Host 192.0.2.1\n  ProxyJump guard@192.0.2.9:2222\n");
    desk.write("prod.yaml", "cluster: prod\nssh: { config: ssh_config }\nhosts: { node01: 192.0.2.1 }\n");
    let ended = desk.run("ssh show node01");
    for keyword in ["Port", "User"] {
        let is_of_jump_host = |line: &&str| line.contains(keyword) && (line.contains("2222") || line.contains("guard"));
        let row = ended.stdout.lines().find(is_of_jump_host);
        assert!(row.is_some_and(|row| row.contains("ssh_config")), "{ended:?}");
    }
}

#[test]
fn dry_runs_write_no_file_and_print_json_or_a_warning() {
    let desk = Desk::with_inventory();
    desk.make_certificates();
    let state = || (desk.names(), pki::Fingerprint::of(&load_inventory(&desk.path("prod.yaml")).unwrap().pki));
    let before = state();
    for line in [
        "init --dry-run --cluster new --host 192.0.2.1",
        "certs issue --dry-run --name app",
        "certs export --dry-run",
        "certs encrypt-ca --dry-run",
        "connect kubeadm --dry-run --role",
        "connect patroni --dry-run --role --all-keys",
        "connect prometheus --dry-run --all-keys",
        "connect client --dry-run --name app --prefix /app/ --all-keys",
        "exec --dry-run -- true",
        "etcdctl --dry-run del key",
    ] {
        let ended = desk.run(line);
        assert!(ended.status == 0 && format!("{ended:?}").contains("would "), "{line}: {ended:?}");
        let ended = desk.run(&format!("-o json {line}"));
        let is_json = serde_json::from_str::<serde_json::Value>(&ended.stdout).is_ok();
        assert!(is_json || ended.stderr.contains("`-o json` has no effect"), "{line}: {ended:?}");
        assert!(state() == before, "{line}");
    }
    for line in ["init --cluster prod --host 192.0.2.1", "certs issue --name root", "certs issue --name node01"] {
        let preview = desk.run(&format!("{line} --dry-run"));
        assert!(preview.status != 0 && preview.status == desk.run(line).status, "{line}: {preview:?}");
    }
}

#[test]
fn text_fits_a_terminal() {
    let desk = Desk::with_inventory();
    desk.make_certificates();
    for line in [
        "help all",
        "help recovery",
        "status -o wide",
        "ssh trust",
        "lock status",
        "certs issue --name node01",
        "destroy -y",
        "plan",
        "history",
    ] {
        let screen = on_terminal(&desk, line);
        let is_too_wide = |line: &str| line.chars().count() > 80 && line.trim().contains(' ');
        assert!(screen.lines().count() > 2 && !screen.lines().any(is_too_wide), "{line}\n{screen}");
    }
    let screen = on_terminal(&desk, "status");
    assert!(screen.lines().any(|line| line.trim() == "etcd-ha explain -i prod.yaml"), "{screen}");
}

#[test]
fn init_for_production_asks_and_any_inventory_gets_backups() {
    let desk = Desk::new();
    for (name, flag, confirm) in [("a", "--production", Confirm::Always), ("b", "", Confirm::Auto)] {
        assert_eq!(
            desk.run(&format!("init {flag} --cluster {name} --user ops --host me@192.0.2.1 192.0.2.2")).status,
            0
        );
        let inventory = load_inventory(&desk.path(&format!("{name}.yaml"))).unwrap();
        assert_eq!((inventory.confirm, inventory.backup.schedule.is_some()), (confirm, true));
        assert!(inventory.hosts.iter().map(|host| host.ssh.user.as_deref()).eq([Some("me"), Some("ops")]));
    }
    let plain = desk.read("b.yaml");
    desk.write("b.yaml", &format!("{plain}confirm: always\nfirewall: manage\nbackup: {{ schedule: daily }}\n"));
    load_inventory(&desk.path("b.yaml")).unwrap();
    desk.write("b.yaml", &plain.replace("#   user:", "  user:"));
    assert!(desk.run("plan -i b.yaml").stderr.contains("`user` belongs below `ssh`"));
}

#[test]
fn an_unknown_minor_version_is_read_and_not_changed() {
    let desk = Desk::new();
    desk.write(
        "prod.yaml",
        &format!("{UNREACHABLE}etcd: {{ version: 3.99.0, settings: {{ quota-backend-bytes: 1GiB }} }}\n"),
    );
    desk.make_certificates();
    for line in ["status", "health", "explain", "logs", "backup", "backup list"] {
        let ended = desk.run(line);
        assert!(ended.status != 2 && ended.stderr.contains("warning: etcd 3.99.0 is newer than"), "{line}: {ended:?}");
    }
    for line in ["deploy", "restart", "repair", "restore latest --yes-restore prod"] {
        let ended = desk.run(line);
        assert!(ended.status == 2 && ended.stderr.contains("etcd 3.99.0 is not supported"), "{line}: {ended:?}");
    }
}

#[test]
fn unchecked_settings_stay_options() {
    let desk = Desk::new();
    for (settings, problem) in [
        ("data-dir: /tmp", "cannot be set here"),
        ("ETCD_DATA_DIR: /tmp", "cannot be set here"),
        ("'a=b': c", "is not the name of an option"),
        ("later: \"a\\nETCD_NAME=b\"", "one line"),
        ("max-wals: 9", "is set twice"),
    ] {
        desk.write(
            "prod.yaml",
            &format!("{UNREACHABLE}etcd: {{ settings: {{ max-wals: 7 }}, unchecked_settings: {{ {settings} }} }}\n"),
        );
        let ended = desk.run("plan");
        assert!(ended.status == 2 && ended.stderr.contains(problem), "{settings}: {ended:?}");
    }
}
