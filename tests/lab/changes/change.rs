//! Changes of a running cluster: settings and versions, one member at a time.

use crate::members::{Members, node};
use crate::site::Site;
use crate::versions::{late_3_5, version_of};
use crate::waiting::eventually;
use std::time::Duration;

/// Checks that each member was restarted once, one at a time. `pids` are the processes from before. Returns the last host.
#[track_caller]
pub fn assert_restarted_one_by_one(members: &Members<'_>, pids: &[u32]) -> usize {
    let mut pauses: Vec<_> = members.hosts.iter().map(|&host| (members.last_pause(host), host)).collect();
    pauses.sort_unstable();
    for pair in pauses.windows(2) {
        let [((_, up), first), ((down, _), second)] = pair else { unreachable!() };
        assert!(up < down, "{} went down before {} was up again: {pauses:?}", node(*second), node(*first));
    }
    for (&host, before) in members.hosts.iter().zip(pids) {
        assert_ne!(members.site.pid(host), *before, "{} was not restarted", node(host));
        let restarts = members.site.lab.read(&node(host), "systemctl show etcd -p NRestarts --value");
        assert_eq!(restarts, "0", "{} crashed", node(host));
    }
    pauses.last().unwrap().1
}

pub fn a_host_specific_setting_restarts_only_that_host() {
    let site = Site::deployed();
    let members = Members::of(&site, 3);
    let pids = site.pids();
    let mut inventory = site.inventory(1..=3);
    inventory.hosts[1].2 = "etcd: { settings: { log-level: warn } }".to_owned();
    site.write(&inventory);
    site.run("deploy").exits(0).says(&["node02 restart: changed"]).never_says(&["node01 restart: changed"]);
    assert_eq!(members.variable(2, "ETCD_LOG_LEVEL").as_deref(), Some("warn"));
    assert_eq!(members.variable(1, "ETCD_LOG_LEVEL"), None);
    assert_eq!((site.pid(1), site.pid(3)), (pids[0], pids[2]));
    assert_ne!(site.pid(2), pids[1]);

    // An option that was added on the host is shown and removed. It is in effect because etcd crashed and restarted.
    site.lab.read("node03", "echo ETCD_LOG_LEVEL=debug >>/etc/etcd/active/etcd.conf; systemctl kill -s KILL etcd");
    eventually("systemd has started it again", Duration::from_secs(60), || {
        // Right after the signal, systemd still calls the killed process active.
        site.pid(3) != pids[2]
            && site.lab.read("node03", "systemctl is-active etcd || true") == "active"
            && members.variable(3, "ETCD_LOG_LEVEL").as_deref() == Some("debug")
    });
    let altered = "restart etcd: the member runs with options that were changed on the host";
    site.run("plan --detailed-exitcode").exits(10).says(&["-ETCD_LOG_LEVEL=debug", altered]);
    site.run("deploy").exits(0).says(&[altered]).never_says(&["node01 restart: changed", "node02 restart: changed"]);
    assert_eq!(members.variable(3, "ETCD_LOG_LEVEL"), None);
    members.assert_healthy();

    // New certificates need no restart, because etcd reads them at every handshake.
    let pids = site.pids();
    inventory.hosts[0].2 = "extra_names: [etcd.example.net]".to_owned();
    site.write(&inventory);
    site.run("deploy").exits(0).says(&["node01 activate: changed: activate certificates"]);
    assert_eq!((site.pid(1), site.pid(3)), (pids[0], pids[2]));
    let served = std::process::Command::new("sh")
        .arg("-c")
        .arg(format!(
            "openssl s_client -connect {}:2379 </dev/null 2>/dev/null | openssl x509 -noout -ext subjectAltName",
            site.lab.address(1)
        ))
        .output()
        .unwrap();
    let served = String::from_utf8_lossy(&served.stdout).into_owned();
    assert!(served.contains("DNS:etcd.example.net"), "{served}");
    members.assert_healthy();
}

/// A change that etcd does not start with stops at the first member, and the others stay as they are.
pub fn a_change_that_prevents_the_start_stops_at_the_first_member() {
    let site = Site::deployed();
    let members = Members::of(&site, 3);
    let pids = site.pids();
    let mut inventory = site.inventory(1..=3);
    // A valid URL, but with an address that no host has.
    inventory.settings = "listen-metrics-urls: \"http://192.0.2.1:2381\"".to_owned();
    site.write(&inventory);
    let before = [1, 2, 3].map(|host| site.lab.read(&node(host), "cat /etc/etcd/active/etcd.conf"));
    let ran = site.run("deploy --health-timeout 20").exits(6);
    let first = ran.first_host(" activate: changed");
    ran.says(&[
        " were not changed",
        &format!("{} restart: failed", node(first)),
        "etcd does not stay up",
        "cannot assign requested address",
        "journalctl -u etcd.service -n 50",
        &format!("{} rollback: changed", node(first)),
        "rolled back, healthy with its previous configuration",
    ]);
    assert_eq!(site.lab.read(&node(first), "cat /etc/etcd/active/etcd.conf"), before[first - 1]);
    assert_eq!(members.variable(first, "ETCD_LISTEN_METRICS_URLS"), None);
    for host in (1..=3).filter(|&host| host != first) {
        assert_eq!(site.pid(host), pids[host - 1], "{} was touched", node(host));
    }
    site.run("health").exits(0);
    site.write(&site.inventory(1..=3));
    site.run("deploy").exits(0).is_healthy(3);
    members.assert_healthy();
}

/// The controller dies during a member's turn. The host rolls back a bad change by itself, and keeps a good one.
pub fn a_host_without_a_controller_rolls_back_only_a_bad_change() {
    let site = Site::deployed();
    let members = Members::of(&site, 3);
    let first = 2;
    let on = |script: &str| site.lab.read(&node(first), script);
    let armed = "test -L /etc/etcd/fallback && echo yes || echo no";
    for (setting, kept) in
        [("listen-metrics-urls: \"http://192.0.2.1:2381\"", false), ("heartbeat-interval: 130", true)]
    {
        let mut inventory = site.inventory(1..=3);
        inventory.settings = setting.to_owned();
        site.write(&inventory);
        let before = on("cat /etc/etcd/active/etcd.conf");
        let pid = site.pid(first);
        site.start("deploy --limit node02 --health-timeout 3").kill_at(" activate: changed");
        assert!(on("cat /etc/etcd/active/etcd.conf") != before && on(armed) == "yes");
        // The controller may leave this state: the change is active and the member was restarted.
        on("systemctl restart --no-block etcd");
        eventually("the host keeps or rolls back the change", Duration::from_secs(90), || on(armed) == "no");
        eventually("the member is up", Duration::from_secs(60), || on("systemctl is-active etcd || true") == "active");
        assert_eq!(on("cat /etc/etcd/active/etcd.conf") != before, kept, "{setting}");
        assert_ne!(site.pid(first), pid, "{setting}");
        members.assert_healthy();
        assert_eq!(on("systemctl list-units --all --no-legend 'etcd-rollback*' | wc -l"), "0");
    }
    site.run("deploy").exits(0).is_healthy(3);
    site.run("deploy").exits(0).is_unchanged(3);
}

pub fn members_are_restarted_stopped_started_and_rolled_back() {
    let site = Site::deployed();
    let members = Members::of(&site, 3);
    let before = site.pids();
    site.run("restart --dry-run").exits(0).says(&["3 members to change; nothing was changed"]);
    assert_eq!(site.pids(), before);
    let writer = members.writer("restart");
    site.run("restart").exits(0).is_healthy(3);
    writer.stop();
    assert_restarted_one_by_one(&members, &before);

    // On a slow host, `systemctl` takes seconds to reach systemd.
    let slow = r#"'#!/bin/sh' 'case $* in *restart*) touch /run/slow; sleep 2;; esac' 'exec /bin/systemctl "$@"'"#;
    site.lab.read("node01", &format!("cd /usr/local/sbin && printf '%s\\n' {slow} >systemctl && chmod +x systemctl"));
    let old = site.pid(1);
    site.run("restart --limit node01").exits(0);
    assert_ne!(site.pid(1), old);
    site.lab.read("node01", "rm /usr/local/sbin/systemctl /run/slow");

    // One member can be stopped, two cannot.
    let running = site.pids();
    site.run("stop --limit node01,node02").exits(4).says(&["stops one member, not node01, node02"]);
    assert_eq!(site.pids(), running);
    site.run("stop --limit node02").exits(0);
    assert_eq!(site.pid(2), 0);
    site.run("restart --dry-run")
        .exits(0)
        .says(&["start etcd, which is down", "one member at a time: node02, "])
        .never_says(&["would be refused"]);
    let plan = site.run("restart --dry-run --limit node03").exits(4);
    assert!(plan.contains("would be refused: `node02` is already down"), "{plan:?}");
    site.run("stop --limit node01").fails(4, "gate.already-down").says(&[
        "not stopped: `node02` is already down, and the quorum would be lost",
        "`etcd-ha start --limit node02` starts it",
    ]);
    site.run("restart --limit node03").exits(4);
    site.run("start").exits(0).is_healthy(3);
    site.run("stop").exits(2).says(&["`stop` asks on the terminal, and there is none", "--yes"]);
    assert!(!site.pids().contains(&0));
    site.run("stop --yes").exits(0);
    assert_eq!(site.pids(), [0, 0, 0]);
    site.run("start").exits(0).is_healthy(3);

    // If one host is off, the others still form a quorum.
    site.run("stop --yes").exits(0);
    site.lab.run(&["kill", "node01"]);
    site.run("start").exits(1).says(&["node01 start: failed", "node02 start: changed: start etcd"]);
    eventually("two of three are healthy", Duration::from_secs(30), || {
        site.run("health").stdout.contains("cluster is degraded: 2 of 3 members healthy")
    });
    site.run("health").exits(3);
    site.lab.run(&["start", "node01"]);
    site.run("start").exits(0).is_healthy(3);

    // A change of one host is rolled back only there.
    let mut inventory = site.inventory(1..=3);
    inventory.settings = "heartbeat-interval: 140".to_owned();
    site.write(&inventory);
    site.run("deploy --limit node03,nodeX").exits(2).says(&["there is no host `nodeX` in the inventory"]);
    site.run("deploy --limit node03").exits(0).never_says(&["node01 restart", "node02 restart"]);
    assert_eq!(members.variable(3, "ETCD_HEARTBEAT_INTERVAL").as_deref(), Some("140"));
    assert_eq!(members.variable(1, "ETCD_HEARTBEAT_INTERVAL"), None);
    let before = site.host_states(1..=3);
    site.run("rollback --dry-run").exits(0).says(&[
        &format!("node03  return to the files from before the last change (etcd {} as now)", site.version),
        "node01: there is no earlier change to roll back",
        "1 member to change; nothing was changed",
    ]);
    site.run("rollback --dry-run --limit node01").exits(0).says(&["lab: no changes"]);
    site.assert_unchanged(&before);
    site.run("rollback --limit node03").exits(0).says(&["the next `etcd-ha deploy` applies it again"]);
    assert_eq!(members.variable(3, "ETCD_HEARTBEAT_INTERVAL"), None);
    site.run("rollback --limit node03").exits(0).says(&["nothing to do"]);
    members.assert_healthy();
}

/// If a hook before a member's turn fails, the member is not touched.
pub fn hooks_run_before_and_after_each_member_s_turn() {
    let site = Site::deployed();
    let book = |before: &str| {
        format!(
            "name: hooked\nplays:\n  - name: Restart\n    mode: rolling\n    before:\n      - command: {{ argv: {before}, on: controller }}\n    \
             tasks:\n      - restart: {{ always: true }}\n    after:\n      \
             - command: {{ argv: [sh, -c, 'echo after {{{{ host.name }}}} >>/run/hooks'] }}\n"
        )
    };
    let before = site.pids();
    site.write_file("hooked.yaml", &book("['false']"));
    site.run("playbook run hooked.yaml").exits(1).says(&["the member was not changed, because an earlier step failed"]);
    assert_eq!(site.pids(), before);
    site.write_file("hooked.yaml", &book("[sh, -c, 'echo before {{ host.name }} >>hooks']"));
    site.run("playbook run hooked.yaml").exits(0);
    let mut lines: Vec<_> = std::fs::read_to_string(site.path("hooks")).unwrap().lines().map(str::to_owned).collect();
    lines.sort();
    assert_eq!(lines, ["before node01", "before node02", "before node03"]);
    for host in 1..=3 {
        assert_eq!(site.lab.read(&node(host), "cat /run/hooks"), format!("after {}", node(host)));
        assert_ne!(site.pid(host), before[host - 1]);
    }
}

/// An older inventory: a lower version and a quota below the size of the database are refused, and other changes cause
/// a warning.
pub fn an_older_inventory_causes_a_warning_or_a_refusal() {
    let site = Site::up_with(1, &version_of("trixie"));
    let warning = "used a different inventory, with etcd ";
    let old = site.inventory(1..=1);
    site.run("deploy").exits(0).never_says(&[warning]);
    let mut current = site.inventory(1..=1);
    current.settings = "max-request-bytes: 2097152".to_owned();
    site.write(&current);
    // A change based on the last inventory causes no warning.
    site.run("plan").exits(0).never_says(&[warning]);
    site.run("deploy").exits(0).never_says(&[warning]);
    site.write(&old);
    let told = [warning, "and reverts later changes", "changed options: max-request-bytes"];
    site.run("plan").exits(0).says(&told);
    site.run("deploy").exits(0).says(&told);

    current.version = late_3_5();
    site.write(&current);
    site.run("deploy").exits(0);
    let pid = site.pid(1);
    site.write(&old);
    let refused =
        [&*format!("the members run etcd {}, and the inventory has the earlier {}", current.version, old.version)];
    site.run("plan").exits(4).says(&refused);
    site.run("deploy").exits(4).says(&refused);
    // A new database is larger than this.
    current.settings = "quota-backend-bytes: 16384".to_owned();
    site.write(&current);
    site.run("deploy")
        .exits(4)
        .says(&["the inventory lowers its quota to 16.00 KiB", "write `quota-backend-bytes: 1GiB`"]);
    assert_eq!(site.pid(1), pid, "a refused deploy restarted the member");
    site.write(&old);
    site.run("deploy --allow-downgrade").exits(0);
    site.run("health").exits(0);
}
