//! sudo and doas with a password.

use crate::members::{Members, node};
use crate::site::{Inventory, RELAYED, Ran, Site};
use crate::waiting::{eventually, nothing_left};
use common::testing::is_timed;
use hosts::host::{Connection, Password};
use ssh::Connector;
use std::fs;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// A password with characters that shells and sudo treat specially.
const PASSWORD: &str = "Tr0ub4dor'&3 $x\"%h\\";

/// Rules for node01, node02 and node03 that require a password.
const RULES: [&str; 3] = [
    "printf 'Defaults lecture=always\\nops ALL=(ALL) ALL\\n' >/etc/sudoers.d/ops",
    "printf 'Defaults requiretty\\nops ALL=(ALL) ALL\\n' >/etc/sudoers.d/ops",
    "rm -f /etc/sudoers.d/ops; echo 'permit ops' >/etc/doas.conf; chmod 600 /etc/doas.conf",
];

/// The same rules without a password.
const RULES_WITHOUT: [&str; 3] = [
    "printf 'Defaults lecture=always\\nops ALL=(ALL) NOPASSWD:ALL\\n' >/etc/sudoers.d/ops",
    "printf 'Defaults requiretty\\nops ALL=(ALL) NOPASSWD:ALL\\n' >/etc/sudoers.d/ops",
    "echo 'permit nopass ops' >/etc/doas.conf",
];

fn set(site: &Site, rules: [&str; 3]) {
    for (host, rule) in (1..).zip(rules) {
        site.lab.read(&node(host), rule);
    }
}

/// Three hosts that require a password. The second one accepts it only on a terminal, and the third one uses doas.
fn hosts_with_password() -> (Site, Inventory) {
    let site = Site::up(3);
    let mut inventory = site.inventory(1..=3);
    inventory.ssh += "user: ops\n";
    inventory.hosts[2].2 = "ssh: { become: doas }".to_owned();
    site.write(&inventory);
    site.write_file("password", &format!("{PASSWORD}\nnot this\n"));
    site.write_file("wrong", "wrong\n");
    fs::write(site.lab.folder().join("password"), format!("ops:{PASSWORD}\n")).unwrap();
    for host in 1..=3 {
        let passwords = fs::File::open(site.lab.folder().join("password")).unwrap();
        let set = site.lab.command().args(["exec", &node(host), "chpasswd"]).stdin(passwords).status().unwrap();
        assert!(set.success());
    }
    set(&site, RULES);
    // Check that the hosts behave like that.
    for (host, command, words) in [
        (1, "sudo -n true", "a password is required"),
        (2, "sudo -n true", "must have a tty"),
        (3, "doas -n true", "Authentication required"),
    ] {
        let said = site.lab.command().args(["sh", &format!("ops@{}", node(host)), command]).output().unwrap();
        let said = String::from_utf8(said.stderr).unwrap();
        assert!(said.contains(words), "{}: {said}", node(host));
    }
    (site, inventory)
}

/// Runs `etcd-ha` with a file open as descriptor 3.
fn with_descriptor(site: &Site, words: &str, file: &str) -> Ran {
    let words = format!("{words} --become-pass-fd 3 -i lab.yaml");
    let inner = site.command(&words);
    let mut command = Command::new("/bin/sh");
    command.args(["-c", &format!("exec \"$0\" \"$@\" 3<{file}")]).arg(inner.get_program()).args(inner.get_args());
    command.current_dir(inner.get_current_dir().unwrap()).env_clear().stdin(Stdio::null());
    command.envs(inner.get_envs().filter_map(|(name, value)| Some((name, value?))));
    let begun = Instant::now();
    let output = command.output().unwrap();
    Ran::new(&words, &output, begun.elapsed())
}

fn with_command(site: &Site, words: &str) -> Ran {
    site.run(&format!("{words} --become-pass-command cat<password"))
}

/// Owner, mode and link target of each file that a deploy creates on a host.
fn rights(site: &Site, host: usize) -> String {
    let script = "find /etc/etcd /opt/etcd /usr/local/bin /var/lib/etcd /etc/systemd/system/etcd.service \
         -maxdepth 4 ! -path '*/member/*' -printf '%p %M %U:%G %l\\n' | \
         sed -E 's/[0-9a-f]{16}-[0-9a-f]{8}/GENERATION/g' | sort; id etcd";
    site.lab.read(&node(host), script)
}

pub fn only_sudo_and_doas_get_the_password() {
    let (site, mut inventory) = hosts_with_password();
    // Without a password option, no password is tried, and the error names the option.
    site.run("deploy").exits(1).says(&[
        "error: node01, node02: `sudo -n sh` wants a password for `ops`",
        "error: node03: `doas -n sh` wants a password for `ops`",
        "--ask-become-pass",
    ]);
    site.run("deploy --ask-become-pass").exits(2).says(&["there is none", "--become-pass-fd"]);

    let watches = Watch::all(&site);
    with_descriptor(&site, "deploy -v", "password").exits(0).is_healthy(3).never_says(&[
        PASSWORD,
        "cannot be understood",
        "not tried",
    ]);
    let members = Members::of(&site, 3);
    members.assert_healthy();

    let root = Site::up(1);
    root.run("deploy").exits(0);
    for host in 1..=3 {
        assert_eq!(rights(&site, host), rights(&root, 1), "{}", node(host));
    }
    drop(root);

    inventory.settings = "heartbeat-interval: 120".to_owned();
    site.write(&inventory);
    with_command(&site, "deploy -v").exits(0).says(&["3 of 3 members"]).never_says(&[PASSWORD]);
    with_command(&site, "health").exits(0).says(&["cluster is healthy"]).never_says(&[PASSWORD, RELAYED]);
    with_command(&site, "rollback -v").exits(0).never_says(&[PASSWORD]);
    let json = with_command(&site, "deploy -v -o json").exits(0).never_says(&[PASSWORD]);
    assert!(json.stdout.contains("run_finished"), "{json:?}");
    members.assert_healthy();
    for watch in watches {
        watch.found_nothing(&site);
    }
    for log in crate::site::files_below(&site.path("state")) {
        let text = String::from_utf8_lossy(&fs::read(&log).unwrap()).into_owned();
        assert!(!text.contains(PASSWORD) && !text.contains("Tr0ub4dor"), "{}", log.display());
    }

    print_times(&site);

    // If a host cannot resolve its own name, sudo is slow, and a warning explains why.
    site.lab.read("node01", "hostname nobody-knows");
    with_command(&site, "plan").exits(0).says(&["sudo does not find the host's own name"]);
}

/// Measures the cost of the password in a run without changes.
fn print_times(site: &Site) {
    let median = |deploy: &dyn Fn() -> Ran| {
        let mut times: Vec<_> =
            (0..if is_timed() { 5 } else { 1 }).map(|_| deploy().exits(0).is_healthy(3).took).collect();
        times.sort();
        times[times.len() / 2]
    };
    let with = median(&|| with_command(site, "deploy"));
    set(site, RULES_WITHOUT);
    // The password is available, but not needed.
    let unasked = median(&|| with_command(site, "deploy"));
    let without = median(&|| site.run("deploy"));
    eprintln!(
        "nothing to do: {with:?} with a password, {unasked:?} with one that nobody asks for, {without:?} without"
    );
}

/// Searches the arguments and environments of all processes on a host for the password.
struct Watch(usize);

impl Watch {
    fn all(site: &Site) -> Vec<Self> {
        site.write_file("pattern", PASSWORD);
        for host in 1..=3 {
            let pattern = fs::File::open(site.path("pattern")).unwrap();
            let put = ["exec", &node(host), "sh", "-c", "umask 077; cat >/root/pattern"];
            assert!(site.lab.command().args(put).stdin(pattern).status().unwrap().success());
            let script = "cd /root; cat >watch <<'END'\n\
                 while [ ! -e /root/stop ]; do\n\
                 cat /proc/[0-9]*/cmdline /proc/[0-9]*/environ 2>/dev/null | tr '\\0' ' ' >/root/sample\n\
                 grep -aFf /root/pattern /root/sample >>/root/found\n\
                 grep -acE '(sudo [-]S -p|doas [s]h)' /root/sample >>/root/seen\n\
                 sleep 0.05\n\
                 done\nEND\n\
                 systemd-run -q --nice 19 --unit watch sh /root/watch";
            site.lab.read(&node(host), script);
        }
        (1..=3).map(Self).collect()
    }

    fn found_nothing(self, site: &Site) {
        let node = node(self.0);
        // It saw the processes that get the password.
        assert!(
            site.lab.read(&node, "grep -vcx 0 /root/seen || true") != "0",
            "{node}: the programs were not observed"
        );
        assert_eq!(site.lab.read(&node, "cat /root/found"), "", "{node}");
        // It finds the password if a process has it only for a moment.
        site.lab.read(&node, "sh -c 'sleep 3; :' \"$(cat /root/pattern)\"");
        assert_ne!(
            site.lab.read(&node, "touch /root/stop; cat /root/found"),
            "",
            "{node}: the watch does not find the password"
        );
        let logs = "journalctl --no-pager -o export | grep -aFcf /root/pattern; \
             grep -raFlf /root/pattern /var/log /tmp /var/tmp /home /etc /run 2>/dev/null; true";
        site.lab.read(&node, "systemctl stop watch 2>/dev/null; rm -f /root/sample /root/found");
        assert_eq!(site.lab.read(&node, logs), "0", "{node}");
    }
}

pub fn a_wrong_password_is_tried_once_and_missing_rights_are_reported() {
    let (site, _) = hosts_with_password();
    let attempts = || -> Vec<usize> {
        (1..=3)
            .map(|host| {
                let script = "journalctl --sync; journalctl --no-pager -o cat | \
                     grep -cE 'pam_unix\\((sudo|doas):auth\\): authentication failure' || true";
                site.lab.read(&node(host), script).parse().unwrap()
            })
            .collect()
    };
    let before = attempts();
    let refused = [
        "error: node01, node02: `sudo -S sh` refused the password for `ops`",
        "error: node03: `doas sh` refused the password for `ops`",
        "does not try it again",
    ];
    with_descriptor(&site, "deploy", "wrong").exits(1).says(&refused);
    let after: Vec<usize> = attempts().iter().zip(&before).map(|(after, before)| after - before).collect();
    assert_eq!(after, [1, 1, 1]);
    with_descriptor(&site, "deploy --limit node01 --dry-run", "wrong").exits(1);

    // A user without privileges.
    set(&site, ["rm /etc/sudoers.d/ops", "sed -i /ops/d /etc/sudoers.d/ops", ": >/etc/doas.conf"]);
    with_command(&site, "deploy").exits(1).says(&[
        "error: node01, node02: `sudo -S sh` was refused for `ops`: ops is not in the sudoers file",
        "error: node03: `doas sh` was refused for `ops`: doas: Operation not permitted",
        "let `ops` run `sh` as root",
    ]);
    set(&site, ["mv /usr/bin/sudo /root/", "mv /usr/bin/sudo /root/", "mv /usr/bin/doas /root/"]);
    for ran in [with_command(&site, "deploy"), site.run("deploy")] {
        ran.exits(1).says(&["cannot be run for `ops`: env: 'sudo': No such file", "env: 'doas': No such file"]);
    }
    set(&site, ["mv /root/sudo /usr/bin/", "mv /root/sudo /usr/bin/", "mv /root/doas /usr/bin/"]);
    for host in 1..=3 {
        assert_eq!(site.lab.read(&node(host), "ls -A /opt; id etcd 2>&1 || true"), "id: 'etcd': no such user");
    }

    // A host without terminals, and one where doas needs no password.
    set(&site, RULES);
    set(&site, [":", "echo 'PermitTTY no' >>/etc/ssh/sshd_config; systemctl restart ssh", RULES_WITHOUT[2]]);
    let ran =
        with_command(&site, "deploy").exits(1).says(&["provides no terminal", "PermitTTY", "node03 preflight: ok"]);
    assert!(ran.stderr.contains("node02"), "{ran:?}");
    set(&site, RULES_WITHOUT);
    set(&site, [":", "sed -i '/PermitTTY/d' /etc/ssh/sshd_config; systemctl restart ssh", ":"]);
    site.run("deploy").exits(0).is_healthy(3);
    site.run("deploy").exits(0).is_unchanged(3);
}

pub fn an_interrupted_command_leaves_no_processes_or_files() {
    let (site, _) = hosts_with_password();
    exec_leaves_no_processes(&site);
    let left = |host| site.lab.read(&node(host), "ls -A /opt/etcd/releases 2>/dev/null | grep incoming || true");
    for host in 1..=3 {
        site.lab.run(&["rate", &node(host), "20mbit"]);
    }
    let deploy = site.start("deploy --become-pass-command cat<password");
    for host in 1..=3 {
        eventually("an upload is under way", Duration::from_secs(60), || !left(host).is_empty());
    }
    deploy.kill();
    // The brackets keep pgrep's own shell out of the result. On a terminal, sudo itself waits forever if the connection ends in
    // the moment before it starts the command (seen with 1.9.13), so that only the commands count.
    let gone = "pgrep -fa '^sh -c st[t]y|doas [s]h|^head [-]c' || true";
    for host in 1..=3 {
        nothing_left("files of the upload", Duration::from_secs(60), || left(host));
        nothing_left("processes of the upload", Duration::from_secs(60), || site.lab.read(&node(host), gone));
        site.lab.run(&["rate", &node(host), "off"]);
    }
    let runtime = tokio::runtime::Runtime::new().unwrap();
    runtime.block_on(held_processes_end_with_the_connection(&site));
    with_command(&site, "deploy").exits(0).is_healthy(3);
}

/// `exec` separates stdout and stderr where possible, and its processes end with the controller.
fn exec_leaves_no_processes(site: &Site) {
    let exec = |words: &str| {
        let words = format!("exec --become-pass-command cat<password -i lab.yaml {words}");
        site.command(&words).output().unwrap()
    };
    for host in 1..=3 {
        let ran = exec(&format!("{} -- id -u", node(host)));
        assert_eq!((&ran.stdout[..], &ran.stderr[..]), (&b"0\n"[..], &b""[..]), "{}", node(host));
        let ran = exec(&format!("{} -- ls /nowhere", node(host)));
        let said = [ran.stdout, ran.stderr].map(|said| String::from_utf8(said).unwrap());
        assert_eq!(ran.status.code(), Some(2), "{said:?}");
        let said = said.concat();
        assert!(said.contains("cannot access '/nowhere'") && said.lines().count() == 1, "{}: {said}", node(host));
    }
    let sleeps = |host| site.lab.read(&node(host), "pgrep -fa '^sleep 300|[h]ead -c|sudo [-]S|doas [s]h' || true");
    let gone = || {
        for host in 1..=3 {
            nothing_left("processes of the command", Duration::from_secs(10), || sleeps(host));
        }
    };
    assert_eq!(exec("--timeout 2 -- sleep 300").status.code(), Some(124));
    gone();
    let stubborn = "env --ignore-signal=TERM sleep 300";
    // One host at a time, so that the controller still runs after it has dropped the sessions behind sudo's terminal.
    assert_eq!(exec(&format!("node02 node03 --forks 1 --timeout 4 -- {stubborn}")).status.code(), Some(124));
    gone();
    for (signal, words) in [("INT", "sleep 300"), ("KILL", "sleep 300"), ("KILL", stubborn)] {
        let mut command = site.command(&format!("exec --become-pass-command cat<password -i lab.yaml -- {words}"));
        let mut child = command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
        for host in 1..=3 {
            let sleeping = || sleeps(host).contains("sleep 300");
            eventually("it sleeps", Duration::from_secs(20), sleeping);
        }
        assert!(Command::new("kill").args(["-s", signal, &child.id().to_string()]).status().unwrap().success());
        child.wait().unwrap();
        gone();
    }
}

/// A held process keeps running until the hold or the connection ends.
async fn held_processes_end_with_the_connection(site: &Site) {
    let file = site.path("lab.yaml");
    let inventory = model::inventory::Inventory::parse(&file, &fs::read_to_string(&file).unwrap(), None).unwrap();
    let password = Arc::new(Password::new(zeroize::Zeroizing::new(PASSWORD.to_owned())));
    for (number, host) in (1..).zip(&inventory.hosts) {
        let marks = || site.lab.read(&node(number), "ls /run/held* 2>/dev/null || true");
        let script = "trap 'rm -f /run/held' EXIT; touch /run/held; id -u; cat >/dev/null; touch /run/held-ended";
        for polite in [true, false] {
            let connection = Connection::open(&Connector::default(), host, Some(password.clone())).await.unwrap();
            let (held, line) = connection.hold("hold", script).await.unwrap();
            assert_eq!(line, "0");
            tokio::time::sleep(Duration::from_secs(1)).await;
            assert_eq!(marks(), "/run/held", "{}", host.name);
            if polite {
                held.end().await;
                assert_eq!(marks(), "/run/held-ended", "{}", host.name);
                site.lab.read(&node(number), "rm /run/held-ended");
            } else {
                drop((held, connection));
                eventually("the hold ends with the connection", Duration::from_secs(20), || {
                    !marks().lines().any(|mark| mark == "/run/held")
                });
            }
        }
    }
}
