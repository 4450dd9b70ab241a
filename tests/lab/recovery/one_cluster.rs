//! Hosts that leave, or that a restore leaves out, never form a second cluster unnoticed.

use crate::members::Members;
use crate::restore::{RECOVER, RESTORE, UNDO, backed_up, kill_after, revision, value};
use crate::site::Site;
use crate::terminal::Terminal;
use crate::waiting::eventually;
use std::time::Duration;

pub fn hosts_that_a_recovery_leaves_out_are_disabled_found_and_retired() {
    let site = Site::deployed_with_backup();
    let members = Members::of(&site, 3);
    site.run("stop --limit node01").exits(0);
    members.etcdctl(2, "put key missed");
    site.run("backup").exits(0);
    site.lab.run(&["cut", "node03"]);
    site.lab.read("node02", "systemctl kill -s KILL etcd; systemctl stop etcd");

    let mut terminal = Terminal::open(&site, "etcd-ha recover --without node02,node03");
    terminal.wait_for("and node01 has only", 1);
    terminal.wait_for("Type the cluster's name", 1);
    assert_eq!(site.lab.read("node01", "ls /var/lib/etcd; journalctl -q -u etcd-salvage"), "member");
    terminal.press("lab\n");
    terminal.wait_for("`--from node01`", 1);
    assert_eq!(terminal.end().0, Some(4));
    site.run(&format!("{RECOVER} --without node02,node03 --from node01")).exits(0).is_healthy(1);
    assert_eq!(site.lab.read("node02", "systemctl is-enabled etcd || :"), "disabled");
    site.run("status --strict").exits(3).says(&["lab: healthy", "`etcd-ha explain -i lab.yaml` lists what to do"]);
    site.run("explain").says(&["etcd-ha remove -i lab.yaml node03="]);
    site.run("remove node03").exits(4).says(&["`--forget`"]);
    let warning = "node02, node03 may still have the data from before a restore, and nothing looks for it after this";
    site.run("destroy --dry-run").exits(0).says(&[warning, "`etcd-ha explain` says how to retire them"]);

    site.lab.run(&["heal", "node03"]);
    assert!(!site.lab.exec("node02", "systemctl start etcd").status.success());
    site.lab.read("node02", "rm /etc/systemd/system/etcd.service.d/etcd-ha-retired.conf; systemctl start etcd");
    site.run("restore --discard-old --yes-restore lab").exits(0).ends("there are two clusters");
    for command in ["status", "health", "explain", "deploy"] {
        site.run(command).exits(3).says(&["there are two clusters"]);
    }
    site.run("remove node03 --forget").exits(4);
    // Back in the inventory, they outnumber the recovered member.
    site.write(&site.inventory(1..=3));
    site.run("deploy").exits(4).says(&["`etcd-ha replace node02`"]).never_says(&["replace node01"]);
    site.write(&site.inventory(1..=2));
    site.run("replace node02").exits(3).says(&["there are two clusters: node03"]);
    // The member that joined later still knows of the last host.
    site.run("remove node01").exits(0).ends("there are two clusters: node03");
    site.run("remove node03").exits(0).is_healthy(1);
    assert_eq!(site.pid(3), 0);
    assert_eq!(value(&Members { hosts: vec![2], ..members }), "later");
    site.run("status --strict").exits(0);
}

pub fn an_undo_raises_the_revision_and_a_stranded_restore_can_be_replaced() {
    let site = Site::deployed_with_backup();
    let members = Members::of(&site, 3);
    site.write_settings("max-txn-ops: 200");
    site.run(RESTORE).exits(0);
    kill_after(&site, &format!("{RESTORE} --again"), "stage_data: changed");
    site.run(UNDO).exits(0).says(&["only its staged files were deleted"]).never_says(&["data from before"]);
    assert_eq!(value(&members), "saved");
    let seen = revision(&members);
    kill_after(&site, UNDO, "stage_data: changed");
    site.run(UNDO).exits(0).is_healthy(3);
    assert!(value(&members) == "later" && revision(&members) > seen);
    members.assert_variable("ETCD_MAX_TXN_OPS", None);
    site.run(UNDO).exits(0).is_unchanged(3);

    kill_after(&site, RESTORE, "swap_data: changed");
    site.lab.run(&["kill", "node02"]);
    site.lab.run(&["kill", "node03"]);
    for words in ["restore --continue --yes-restore lab", UNDO] {
        site.run(&format!("{words} --without node02,node03"))
            .exits(4)
            .says(&["quorum", "`etcd-ha restore FILE --without node02,node03`"]);
    }
    site.run(&format!("{RESTORE} --without node02,node03")).exits(0).is_healthy(1);
    assert_eq!(value(&members), "saved");
    site.run("remove node02 --forget").exits(0);
    site.run("status").exits(0).says(&["its keys still work", "`etcd-ha certs revoke -i lab.yaml node02`"]);
    site.run("certs revoke node02").exits(0);
    site.run("status").exits(0).says(&["node03"]).never_says(&["node02"]);
}

pub fn a_member_keeps_its_name_on_a_new_host_and_the_old_inventory_does_no_harm() {
    let site = Site::up(4).with_release();
    let members = backed_up(&site, &site.inventory(1..=3));
    let to = |host| format!("replace node03 --with node03={}", site.lab.address(host));
    let is_at = |host| {
        let list = members.etcdctl(1, "member list");
        list.lines().count() == 3 && list.contains(&format!("node03, https://{}:", site.lab.address(host)))
    };
    site.lab.read("node04", "mv /usr/bin/tar /root");
    site.run(&to(4)).exits(1).says(&["commands are missing: tar"]);
    assert!(is_at(3));
    site.lab.read("node04", "mv /root/tar /usr/bin");
    site.run(&to(4)).exits(0).is_healthy(3);
    site.run(&to(4)).exits(0).is_unchanged(3);
    assert!(is_at(4) && site.pid(3) == 0);

    let current = std::fs::read_to_string(site.path("lab.yaml")).unwrap();
    site.write(&site.inventory(3..=3));
    site.run("explain").exits(3).says(&["were removed from the cluster"]).never_says(&["recover"]);
    site.run(RECOVER).exits(4).says(&["old copy"]);
    site.run(RESTORE).exits(4).says(&["the member node01=", "would go on serving"]);
    site.write_file("lab.yaml", &current);

    site.lab.run(&["kill", "node04"]);
    eventually("the others serve", Duration::from_secs(60), || site.run("status").contains("2 of 3 voters"));
    site.run(&to(3)).exits(0).is_healthy(3);
    Members::of(&site, 3).assert_healthy();
}

pub fn a_restore_disables_hosts_that_were_deleted_from_the_inventory() {
    let site = Site::deployed_with_backup();
    site.run("stop --yes").exits(0);
    site.write(&site.inventory(1..=1));
    site.run(RESTORE).exits(0).is_healthy(1);
    for host in ["node02", "node03"] {
        assert_eq!(site.lab.read(host, "systemctl is-enabled etcd || :"), "disabled");
    }

    // With an inventory of the retired hosts, as a cron job may have it.
    site.write(&site.inventory(2..=3));
    for (words, exit) in [("repair --yes", 3), ("explain", 3), ("start", 4), ("deploy", 4), ("deploy --dry-run", 4)] {
        site.run(words).exits(exit).says(&["the member was retired, and the cluster went on with", "node01="]);
    }
    site.run(&format!("{RECOVER} --from node02")).exits(4).says(&["the member was retired"]);
    site.lab.read("node02", "systemctl enable etcd");
    site.lab.run(&["reboot", "node02"]);
    assert!(!site.lab.exec("node02", "systemctl start etcd").status.success());
    assert_eq!([site.pid(2), site.pid(3)], [0, 0]);

    site.write(&site.inventory(1..=1));
    site.run(&format!("{UNDO} --allow-outage")).exits(0);
    site.write(&site.inventory(1..=3));
    site.run("start").exits(0).is_healthy(3);
    assert_eq!(value(&Members::of(&site, 3)), "later");
}

pub fn the_mark_of_a_retired_member_lasts_as_long_as_its_data() {
    let site = Site::deployed();
    site.run("backup").exits(0);
    site.run("stop --yes").exits(0);
    site.write(&site.inventory(1..=1));
    site.run(RESTORE).exits(0).is_healthy(1);

    site.write(&site.inventory(2..=3));
    let drop_ins = || site.lab.read("node02", "cat /etc/systemd/system/etcd.service.d/* 2>/dev/null || :");
    let written = site.lab.read("node02", "cat /etc/systemd/system/etcd.service.d/etcd-ha-retired.conf");
    assert!(written.contains("Retired by"), "{written}");
    // As a package would have it.
    site.lab.read("node02", "printf '[Service]\\nExecStart=/bin/true\\n' >/lib/systemd/system/etcd.service");
    site.run("destroy --yes-destroy lab --no-snapshot").exits(0);
    assert_eq!(drop_ins(), written);
    site.run("destroy --yes-destroy lab --data --no-snapshot").exits(0);
    assert_eq!(drop_ins(), "");
}

pub fn a_recovery_asks_the_hosts_that_it_leaves_out_by_every_route() {
    let site = Site::deployed();
    let members = Members::of(&site, 3);
    let mut inventory = site.inventory(1..=3);
    inventory.ssh += "user: ops\n";
    site.write(&inventory);
    site.run("backup").exits(0);
    let on_others = |script: &str| ["node02", "node03"].map(|host| site.lab.read(host, script));
    let partition = |verb: &str| {
        [2, 3].map(|host| site.lab.read("node01", &format!("ip route {verb} blackhole {}", site.lab.address(host))))
    };
    partition("add");
    let put = format!("{} put key majority", members.etcdctl_line(2));
    eventually("the majority serves", Duration::from_secs(60), || site.lab.exec("node02", &put).status.success());
    let without = |words: &str| site.run(&format!("{words} --without node02,node03"));
    let pids = site.pids();

    // Only this machine reaches the members.
    on_others("systemctl stop ssh");
    for words in [RECOVER, RESTORE, "recover --dry-run"] {
        without(words).exits(4).says(&["would go on serving other data"]);
    }
    site.run("explain").exits(3).never_says(&["--without"]);

    // Only a tunnel through their own hosts does, where sudo refuses.
    let closed_port = format!("to 10.19.{}.1 ipproto 6 sport 2379 blackhole", site.lab.id());
    on_others(&format!("set -e; ip rule add {closed_port}; mv /etc/sudoers.d/ops /root; systemctl start ssh"));
    without(RECOVER).exits(4).says(&["would go on serving other data"]);
    assert_eq!(site.pids(), pids);

    // Nothing does.
    on_others("mv /root/ops /etc/sudoers.d; systemctl stop ssh");
    let mut terminal = Terminal::open(&site, "NO_COLOR=1 LANG=C.UTF-8 etcd-ha recover --without node02,node03");
    terminal.wait_for("`node02`, `node03` cannot be reached, so their etcd cannot be disabled", 1);
    let (code, screen) = terminal.answer(&[(", to continue: ", "lab\n")]);
    assert_eq!(code, Some(0), "{screen}");
    assert!(screen.contains("✓ Stop all members") && !screen.contains("✓ Disable"), "{screen}");

    on_others(&format!("set -e; ip rule del {closed_port}; systemctl start ssh"));
    site.run("explain").exits(3).says(&["there are two clusters", "restore --undo --allow-outage"]);
    partition("del");
    site.write(&inventory);
    site.run(&format!("{UNDO} --allow-outage")).exits(0);
    assert_eq!(value(&members), "majority");
}

pub fn a_host_that_was_down_at_its_removal_is_noticed_when_it_is_back() {
    let site = Site::deployed();
    site.lab.read("node03", "systemctl stop etcd");
    site.lab.run(&["kill", "node03"]);
    site.run("remove node03").exits(0);
    site.run("status").exits(0).never_says(&["node03"]);
    site.lab.run(&["start", "node03"]);
    let removal = format!("remove -i lab.yaml node03={}", site.lab.address(3));
    site.run("status --strict").exits(3).says(&["is not retired", &removal]);
    site.run_with(&removal).exits(0);
    assert_eq!(site.lab.read("node03", "systemctl is-enabled etcd || :"), "disabled");
    site.run("status").exits(0).never_says(&["node03"]);
}
