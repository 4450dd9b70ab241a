//! Custom playbooks.

use crate::members::Members;
use crate::site::Site;
use std::fs;

const OWN: &str = r#"
name: tools
plays:
  - name: Tools on every host
    tasks:
      - title: Make a folder
        command: { argv: [install, -d, -m, "750", "/srv/{{ host.name }}"], creates: "/srv/{{ host.name }}" }
      - copy: { src: greeting.txt, dest: "/srv/{{ host.name }}/greeting", mode: "0640", owner: "root:adm" }
      - copy: { src: hello.service, dest: /etc/systemd/system/hello.service }
      - systemd: { unit: hello.service, state: started, enabled: true }
      - wait_for: { port: 9999 }
      - wait_for: { path: "/srv/{{ host.name }}/greeting" }
  - name: One after the other
    mode: sequence
    hosts: [node02, node01]
    tasks:
      - command: { argv: [sh, -c, "echo '{{ cluster }} {{ version }} {{ host.address }}' >/srv/said"], unless: [test, -e, /srv/said] }
"#;

pub fn a_custom_playbook_changes_each_host_once() {
    let site = Site::up(2);
    site.write_file("own.yaml", OWN);
    site.write_file("greeting.txt", "It's $HOME; `hello`\n");
    let unit = "[Unit]\nDescription=hello\n[Service]\nExecStart=systemd-socket-activate -l 9999 cat\n\
                [Install]\nWantedBy=multi-user.target\n";
    site.write_file("hello.service", unit);
    let plan = site.run("playbook run own.yaml --dry-run").exits(0).says(&["nothing was changed"]);
    assert!(plan.stdout.contains("node02") && plan.stdout.contains("start and enable hello.service"), "{plan:?}");
    assert_eq!(site.lab.read("node01", "ls /srv"), "");

    site.run("playbook run own.yaml").exits(0).says(&[
        "node01 Make a folder: changed: run `install -d -m 750 /srv/node01`",
        "node02 systemd: changed: start and enable hello.service",
        "One after the other (node02, node01)",
    ]);
    for (host, address) in [("node01", site.lab.address(1)), ("node02", site.lab.address(2))] {
        let script = format!(
            "stat -c '%a %U:%G' /srv/{host} /srv/{host}/greeting; cat /srv/{host}/greeting /srv/said; \
             systemctl is-active hello; systemctl is-enabled hello"
        );
        let wanted = format!(
            "750 root:root\n640 root:adm\nIt's $HOME; `hello`\nlab {} {address}\nactive\nenabled",
            site.version
        );
        assert_eq!(site.lab.read(host, &script), wanted, "{host}");
    }
    site.run("playbook run own.yaml").exits(0).never_says(&["changed:"]).ends("nothing to do");

    // After a file changed, only its copies are updated.
    fs::write(site.path("greeting.txt"), "new\n").unwrap();
    let run = site.run("playbook run own.yaml").exits(0).says(&["node01 copy: changed", "node02 copy: changed"]);
    assert_eq!(run.stderr.matches("changed:").count(), 2, "{run:?}");
    assert_eq!(site.lab.read("node02", "cat /srv/node02/greeting"), "new");
    site.lab.read("node02", "chmod 644 /srv/node02/greeting");
    site.run("playbook run own.yaml").exits(0).says(&["node02 copy: changed"]).never_says(&["node01 copy: changed"]);
    assert_eq!(site.lab.read("node02", "stat -c %a /srv/node02/greeting"), "640");

    failures_are_reported(&site);
    a_copy_does_not_follow_links_of_other_users(&site);
}

/// `ops` owns the destination folder, and replaces every new file with a link to a file of root.
fn a_copy_does_not_follow_links_of_other_users(site: &Site) {
    let root = |script: &str| site.lab.read("node01", script);
    root("echo secret >/etc/victim; chmod 600 /etc/victim; install -d -o ops -g ops /home/ops/in");
    root("ln -s /etc/cron.d /home/ops/link; chown -h ops:ops /home/ops/link");
    let exchange = "chdir q(/home/ops/in); while (1) { opendir D, q(.); \
                    for (grep { -f && !-l } readdir D) { unlink; symlink q(/etc/victim), $_ } }";
    root(&format!("systemd-run --quiet --unit=exchange --uid=ops perl -e '{exchange}'"));
    let copy = |dest: &str| {
        let task = format!("copy: {{ src: greeting.txt, dest: {dest}, mode: \"0644\", owner: ops }}");
        let play = format!("  - name: Try\n    hosts: [node01]\n    tasks:\n      - {task}\n");
        site.write_file("copy.yaml", &format!("name: copy\nplays:\n{play}"));
        site.run("playbook run copy.yaml")
    };
    for _ in 0..5 {
        copy("/home/ops/in/greeting");
    }
    assert_eq!(root("systemctl is-active exchange; systemctl stop exchange"), "active");
    assert_eq!(root("stat -c '%U %a' /etc/victim; cat /etc/victim"), "root 600\nsecret");

    // The path contains a symbolic link of another user.
    let ran = copy("/home/ops/link/job").exits(1);
    ran.says(&["/home/ops/link is a symbolic link in a folder where others than root can write"]);
    assert_eq!(root("ls /etc/cron.d/job 2>/dev/null || true"), "");
    copy("/home/ops/greeting").exits(0);
    assert_eq!(root("stat -c '%U %a' /home/ops/greeting; cat /home/ops/greeting"), "ops 644\nnew");
}

fn failures_are_reported(site: &Site) {
    let playbook = |tasks: &str| {
        site.write_file("failing.yaml", &format!("name: failing\nplays:\n  - name: Try\n    tasks:\n{tasks}"))
    };
    playbook(
        "      - command: { argv: [sh, -c, \"[ $(hostname) = node01 ] || { echo out; echo 'no luck today' >&2; exit 7; }\"] }\n\
         \x20     - command: { argv: [touch, /srv/after] }\n",
    );
    site.run("playbook run failing.yaml").exits(1).says(&[
        "node02 command: failed",
        "exited with status 7: no luck today",
        "node01 command: changed: run `touch /srv/after`",
        "stopped at `Try`",
    ]);
    assert_eq!(site.lab.read("node01", "ls /srv/after"), "/srv/after");
    assert_eq!(site.lab.read("node02", "ls /srv/after 2>/dev/null || true"), "");

    playbook("      - command: { argv: [/no/such/program] }\n");
    site.run("playbook run failing.yaml").exits(1).says(&["`/no/such/program` exited with status 127", "not found"]);
    playbook("      - systemd: { unit: no-such.service, state: started }\n");
    site.run("playbook run failing.yaml").exits(1).says(&["`systemctl start no-such.service`", "not found"]);
    playbook("      - copy: { src: no-such-file, dest: /srv/x }\n");
    site.run("playbook run failing.yaml").exits(1).says(&["cannot read `no-such-file`"]);
    playbook("      - wait_for: { port: 7 }\n");
    site.run("playbook run failing.yaml --health-timeout 2")
        .exits(1)
        .says(&["timed out after 2 s: port 7 is not available"]);
    // The command succeeds, but does not create the expected file.
    playbook("      - command: { argv: [\"true\"], creates: /srv/never }\n");
    site.run("playbook run failing.yaml").exits(1).says(&["the task completed, but the host still needs: run `true`"]);
    playbook("      - comand: { argv: [\"true\"] }\n");
    site.run("playbook run failing.yaml")
        .exits(2)
        .says(&["there is no task `comand`; did you mean `command`?", "failing.yaml:5:"]);
    site.write_file(
        "failing.yaml",
        "name: failing\nplays:\n  - name: Try\n    hosts: [node09]\n    tasks: [preflight]\n",
    );
    site.run("playbook run failing.yaml")
        .exits(2)
        .says(&["play `Try` is for host `node09`, which is not in the inventory"]);
}

pub fn the_deploy_playbook_can_be_extended() {
    let site = Site::up(1);
    let playbook = String::from_utf8(site.command("playbook show deploy").output().unwrap().stdout).unwrap();
    let own = format!(
        "{playbook}\n  - name: Note it\n    tasks:\n      - command: {{ argv: [sh, -c, \"{{{{ paths.bin }}}}/etcdctl version >/srv/version\"], \
         creates: /srv/version }}\n"
    );
    site.write_file("own.yaml", &own);
    site.run("deploy --playbook own.yaml").exits(0).is_healthy(1);
    assert!(site.lab.read("node01", "cat /srv/version").contains(&format!("etcdctl version: {}", site.version)));
    Members::of(&site, 1).assert_healthy();
    site.run("playbook run own.yaml").exits(0).says(&["nothing to do"]);
    general_tasks_cannot_bypass_the_quorum_gate(&site);
}

fn general_tasks_cannot_bypass_the_quorum_gate(site: &Site) {
    let play = |mode: &str, task: &str| {
        site.write_file(
            "gate.yaml",
            &format!("name: gate\nplays:\n  - name: Try\n    mode: {mode}\n    tasks:\n      - {task}\n"),
        );
        site.run("playbook run gate.yaml")
    };
    let pid = site.pid(1);
    // These are refused without a connection to a host.
    for task in ["systemd: { unit: etcd, state: restarted }", "command: { argv: [systemctl, stop, etcd] }"] {
        play("parallel", task).exits(2).says(&["gate.yaml:6:9", "no quorum gate stands before it"]);
    }
    play("parallel", "systemd: { unit: 'etcd.*', state: restarted }").exits(2).says(&["gate.yaml:6:", "has wildcards"]);
    // Only systemd knows these: an alias, and a unit that etcd requires.
    site.lab.read(
        "node01",
        "ln -s etcd.service /etc/systemd/system/db.service; mkdir -p /etc/systemd/system/etcd.service.d; \
         printf '[Unit]\\nRequires=needed.service\\n' >/etc/systemd/system/etcd.service.d/needed.conf; \
         printf '[Service]\\nExecStart=sleep infinity\\n' >/etc/systemd/system/needed.service; \
         systemctl daemon-reload; systemctl start needed",
    );
    for task in [
        "systemd: { unit: db, state: restarted }",
        "systemd: { unit: needed.service, state: stopped }",
        "command: { argv: [systemctl, kill, db.service] }",
        "command: { argv: [sh, -c, 'cd / && systemctl restart db'] }",
    ] {
        play("sequence", task).fails(4, "change.stops-all-members").says(&["is etcd.service or stops it"]);
    }
    play("parallel", "command: { argv: [systemctl, status, etcd] }").exits(0);
    play("parallel", "systemd: { unit: needed.service, state: started }").exits(0);
    assert_eq!(site.pid(1), pid);
    play("rolling", "systemd: { unit: db, state: restarted }").exits(0);
    assert_ne!(site.pid(1), pid);
}

pub fn a_command_does_not_make_a_stopped_member_healthy() {
    let site = Site::deployed();
    let play = |tasks: &str| {
        let play = format!("{{ name: Work, mode: rolling, hosts: [node03], tasks: [{tasks}] }}");
        site.write_file("work.yaml", &format!("name: work\nplays: [{play}]\n"));
        site.run("playbook run work.yaml")
    };
    let run = play("command: { argv: ['true'] }").exits(0);
    assert!(run.line_with("commands ran").contains("healthy"), "{run:?}");

    let run = play("stop, command: { argv: ['true'] }");
    assert!(!site.lab.exec("node03", "systemctl is-active etcd").status.success(), "{run:?}");
    assert!(!run.line_with("stopped, commands ran").contains("healthy"), "{run:?}");
}

/// Installs a package, and offers a newer version whose installation asks for a reboot.
const OFFER_UPDATE: &str = r#"
mkdir -p /srv/repo/package/DEBIAN; cd /srv/repo
describe() { printf 'Package: sample\nVersion: %s\nArchitecture: all\nMaintainer: nobody\nDescription: sample\n' "$1"; }
describe 1 >package/DEBIAN/control; dpkg-deb -b package old.deb; dpkg -i old.deb
describe 2 >package/DEBIAN/control
printf '#!/bin/sh\ntouch /run/reboot-required\n' >package/DEBIAN/postinst; chmod 755 package/DEBIAN/postinst
dpkg-deb -b package new.deb
{ describe 2; echo "Filename: ./new.deb"; echo "Size: $(stat -c %s new.deb)"; echo "SHA256: $(sha256sum <new.deb | cut -c1-64)"; } >Packages
echo 'deb [trusted=yes] file:/srv/repo ./' >>/etc/apt/sources.list
"#;

pub fn the_example_patches_each_host_and_reboots_where_required() {
    let site = Site::deployed();
    let patch = format!("playbook run {}/examples/patch.yaml", crate::program::REPOSITORY);
    for host in ["node01", "node02", "node03"] {
        site.lab.read(host, ": >/etc/apt/sources.list; touch /run/first-boot");
    }
    site.lab.read("node02", OFFER_UPDATE);
    let version = || site.lab.read("node02", "dpkg-query -W -f '${Version}' sample");

    site.lab.read("node03", "systemctl stop etcd");
    site.run(&patch).exits(3);
    assert_eq!(version(), "1");
    site.run("start").exits(0);

    // Nothing listens on that port of the host itself.
    let unreachable = "/etc/apt/sources.list.d/unreachable.list";
    for host in ["node01", "node02", "node03"] {
        site.lab.read(host, &format!("echo 'deb [trusted=yes] http://127.0.0.1:1/debian ./' >{unreachable}"));
    }
    site.run(&patch).exits(1).says(&["Failed to fetch"]);
    assert_eq!(version(), "1");
    for host in ["node01", "node02", "node03"] {
        site.lab.read(host, &format!("rm {unreachable}"));
    }
    site.lab.read("node03", "touch /run/reboot-needed");
    site.run("reboot --if-required --dry-run").exits(0).says(&["node03  reboot the host"]);
    site.lab.read("node03", "rm /run/reboot-needed");

    site.lab.read("node02", "systemd-run --quiet --unit shop-database sleep 1000");
    // systemd 239 leaves the control group of a service that has ended.
    site.lab.read(
        "node02",
        "for top in /sys/fs/cgroup /sys/fs/cgroup/systemd; do mkdir $top/system.slice/ended.service || :; done",
    );
    let plan = site.run("reboot --all --dry-run").exits(0);
    assert!(
        plan.line_with("also takes down").ends_with("node02: the reboot also takes down shop-database"),
        "{plan:?}"
    );

    site.run(&patch).exits(0).is_healthy(3).says(&["node01  commands ran", "node02  commands ran"]);
    assert_eq!(version(), "2");
    for (host, has_rebooted) in [("node01", false), ("node02", true), ("node03", false)] {
        assert_eq!(!site.lab.exec(host, "test -e /run/first-boot").status.success(), has_rebooted, "{host}");
    }
    Members::of(&site, 3).assert_healthy();
}

pub fn a_command_is_stopped_after_its_timeout() {
    let site = Site::up(1);
    let run = |command: &str| {
        site.write_file(
            "slow.yaml",
            &format!("name: slow\nplays:\n  - {{ name: Wait, tasks: [command: {{ {command} }}] }}\n"),
        );
        site.run("playbook run slow.yaml")
    };
    run("argv: [sh, -c, 'sleep 900 & sleep 900'], timeout: 2s").exits(1).says(&["within its `timeout` of 2 s"]);
    assert!(!site.lab.exec("node01", "pgrep -x sleep").status.success());
    run("argv: [sleep, '900'], on: controller, timeout: 1s").exits(1).says(&["within its `timeout` of 1 s"]);
    run("argv: [sh, -c, 'exit 124'], timeout: 1h").exits(1).never_says(&["`timeout`"]);
    run("argv: ['true'], timeout: soon").exits(2).says(&["slow.yaml:3"]);
    // Without `timeout`, a host's script ends after 120 s.
    run("argv: [sleep, '125'], timeout: 5m").exits(0).says(&["node01: running `sleep 125` ("]);
}

const CHECK_AFTER_A_PAUSE: &str = r#"
name: late-check
plays:
  - name: Wait for the test
    hosts: [node01]
    tasks:
      - command: { argv: [sh, -c, "touch /root/waits; until [ -e /root/go ]; do sleep 0.1; done; rm /root/waits /root/go"] }
  - name: Check the network
    hosts: controller
    tasks: [check_peers]
"#;

pub fn a_member_that_ends_during_a_run_is_no_fault_of_the_network() {
    let site = Site::up(3).with_release();
    site.write(&site.inventory(1..=3));
    site.run("deploy").exits(0);
    site.write_file("late-check.yaml", CHECK_AFTER_A_PAUSE);
    let run_with_pause_for = |script: &str| {
        let running = site.start("playbook run late-check.yaml");
        site.lab.read("node01", "timeout 60 sh -c 'until [ -e /root/waits ]; do sleep 0.1; done'");
        site.lab.read("node03", script);
        site.lab.read("node01", "touch /root/go");
        running.wait()
    };
    run_with_pause_for("systemctl stop etcd").exits(0).never_says(&["does not reach"]);

    // A real fault of the network is still found.
    site.lab.read("node03", "systemctl start etcd");
    let cut = format!("systemctl stop etcd; ip route add blackhole {}", site.lab.address(2));
    run_with_pause_for(&cut)
        .exits(1)
        .says(&["host `node02` does not reach `node03`"])
        .never_says(&["host `node01` does not reach"]);
}
