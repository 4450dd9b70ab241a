//! Commands that must not harm a cluster that works.

use crate::members::Members;
use crate::restore::RECOVER;
use crate::site::{Inventory, Site};
use crate::waiting::eventually;
use std::time::Duration;

pub fn a_change_that_refuses_new_connections_ends_at_the_first_member() {
    let site = Site::deployed();
    let pids = site.pids();
    for setting in [
        "cipher-suites: TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256",
        "peer-cert-allowed-cn: etcd-peer",
        "peer-crl-file: /etc/missing.crl",
        "peer-cert-allowed-hostname: peers.example",
    ] {
        site.write_settings(setting);
        site.run("deploy").exits(4).says(&[setting.split(':').next().unwrap()]);
    }
    assert_eq!(site.pids(), pids);

    // etcd reads the list at each handshake. The member still calls the others, and so it serves.
    site.write_settings("peer-crl-file: /etc/hostname");
    site.run("deploy").fails(6, "change.rolled-back").says(&["cannot open a new connection to"]);
    assert_eq!(site.pids().iter().zip(&pids).filter(|(now, before)| now != before).count(), 1);

    // The next run judges a change that a killed run has left unconfirmed.
    site.start("deploy").kill_at("restart: changed");
    site.run("deploy").fails(6, "change.rolled-back").says(&["cannot open a new connection to"]);
    let members = Members::of(&site, 3);
    members.assert_variable("ETCD_PEER_CRL_FILE", Some("/etc/etcd/active/ssl/crl.der"));
    members.assert_healthy();
}

pub fn a_recovery_loses_no_write_of_a_quorum_that_came_back() {
    let site = Site::deployed();
    let members = Members::of(&site, 3);
    for host in ["node02", "node03"] {
        site.lab.run(&["kill", host]);
    }
    let mut run = site.start(&format!("{RECOVER} --without node02,node03"));
    run.read_until("check_restore: ok");
    run.signal("STOP");
    site.lab.run(&["start", "node02"]);
    let put = format!("{} put late kept", members.etcdctl_line(1));
    eventually("the quorum is back", Duration::from_secs(90), || site.lab.exec("node01", &put).status.success());
    site.lab.run(&["kill", "node02"]);
    run.signal("CONT");
    run.wait().fails(4, "recovery.writes-since-copy");
    site.run(&format!("{RECOVER} --without node02,node03")).exits(0).is_healthy(1);
    assert_eq!(members.etcdctl(1, "get late --print-value-only"), "kept");
}

pub fn a_password_that_fails_costs_neither_data_nor_service() {
    let site = Site::deployed();
    let members = Members::of(&site, 3);
    site.run("backup --to open").exits(0);
    for words in ["user add root:first", "user grant-role root root", "put key 1", "auth enable"] {
        members.etcdctl(1, words);
    }
    site.write_file("password", "first\n");
    site.write(&Inventory {
        sections: "auth: { user: root, password: { file: password } }\n".into(),
        ..site.inventory(1..=3)
    });
    site.run("backup").exits(0);
    members.etcdctl(1, "--user root:first del key");
    site.run("backup put-back latest --prefix key").exits(0).says(&["put back 1 key"]);
    site.lab.read(
        "node01",
        &format!("echo second | {} --user root:first user passwd root --interactive=false", members.etcdctl_line(1)),
    );
    members.etcdctl(1, "--user root:second user add app:app");

    let pids = site.pids();
    site.run(RECOVER).fails(4, "restore.unseen-quorum").says(&["the members have a quorum"]);
    site.run(&format!("{RECOVER} --from node01"))
        .fails(4, "restore.unseen-quorum")
        .says(&["the members have a quorum"]);
    site.run("repair --dry-run").says(&["the members have a quorum"]).never_says(&["etcd-ha recover"]);
    assert_eq!(site.pids(), pids);

    // The quorum is on the hosts that the user leaves out.
    site.lab.read("node01", "systemctl stop etcd");
    let others = |script: &str| ["node02", "node03"].map(|host| site.lab.read(host, script));
    others("systemctl stop ssh");
    site.run(&format!("{RECOVER} --without node02,node03")).fails(4, "restore.left-out-answers");
    others("systemctl start ssh");
    site.lab.read("node01", "systemctl start etcd");

    site.write_file("password", "second\n");
    let open = crate::site::files_below(&site.path("open")).remove(0);
    site.run(&format!("restore {} --dry-run", open.display())).exits(0).never_says(&["turns authentication off"]);
    let ran = site.run("restore latest --keep-backup-users --yes-restore lab").says(&["deletes the users `app`"]);
    assert!(ran.position("earlier passwords of `root`") < ran.position("stop_for_swap"), "{}", ran.report());
    let get = format!("{} --user root:first get key --print-value-only", members.etcdctl_line(1));
    assert_eq!(site.lab.read("node02", &get), "1", "{}", ran.report());
    site.write_file("password", "first\n");
    site.run("status").exits(0);
}

pub fn a_restore_keeps_authentication_on() {
    let site = Site::deployed_alone();
    site.run("backup --to other").exits(0);
    let other_backup = crate::site::shell(&site.path(""), "ls other/*.db");
    Members::of(&site, 1).etcdctl(1, "put key 1");
    site.run("backup").exits(0);
    for words in ["user add root:first", "user grant-role root root", "auth enable"] {
        Members::of(&site, 1).etcdctl(1, words);
    }
    site.run("restore latest --keep-backup-users --dry-run").exits(0).says(&["this turns authentication off"]);
    let is_open =
        || site.lab.exec("node01", &format!("{} get key", Members::of(&site, 1).etcdctl_line(1))).status.success();
    site.run("restore latest --yes-restore lab").exits(0).never_says(&["authentication off"]);
    assert!(!is_open());
    // The members of a restore that is given up say nothing about the cluster before it.
    crate::restore::kill_after(&site, "restore latest --again --yes-restore lab", "swap_data: changed");
    site.run(&format!("restore {} --again --yes-restore lab", other_backup.trim())).exits(0);
    assert!(!is_open());
    // A stopped member's database tells that, too.
    site.run("stop --yes").exits(0);
    site.run("restore latest --again --yes-restore lab").exits(0);
    assert!(!is_open());
}

pub fn every_command_takes_releases_from_the_variable() {
    let site = Site::up(1);
    site.write(&Inventory {
        release: "{ url: 'file:///missing/{version}-{arch}.tar.gz' }".into(),
        ..site.inventory(1..=1)
    });
    let source = crate::fixture::release_url(&crate::fixture::releases());
    let needs_variable = |words: &str| {
        let (mut command, cache) = (site.command(&format!("{words} -i lab.yaml")), tempfile::tempdir().unwrap());
        let output = command.env("XDG_CACHE_HOME", cache.path()).output().unwrap();
        assert!(!output.status.success(), "{words}: {output:?}");
        let output = command.env("ETCD_HA_RELEASE", &source).output().unwrap();
        assert!(output.status.success(), "{words}: {output:?}");
    };
    needs_variable("check --no-disk");
    site.run(&format!("check --no-disk --release {source}")).exits(0);
    site.run(&format!("deploy --release {source}")).exits(0);
    std::fs::create_dir(site.path(".git")).unwrap();
    site.run("backup").exits(0).never_says(&["git work tree"]);
    site.run("backup --to .").exits(0).says(&["git work tree"]);
    needs_variable("backup verify latest --drill");
}

pub fn root_runs_no_etcdctl_that_another_user_has_put_in_its_place() {
    let site = Site::up(1).with_release();
    site.write(&Inventory { sections: "backup: { schedule: '2099-01-01' }\n".into(), ..site.inventory(1..=1) });
    site.run("deploy").exits(0);
    let on_host = |script: &str| site.lab.read("node01", script);
    on_host("chown etcd /opt/etcd");
    site.run_with("etcdctl -i lab.yaml version").exits(0);
    on_host(
        "cd /opt/etcd/releases/*; rm etcdctl; printf '#!/bin/sh\\nid -u >>/tmp/ran\\n' >etcdctl; chmod 755 etcdctl; chown etcd etcdctl",
    );
    let trial = on_host("sh /etc/etcd/backup-job/run.sh trial || :");
    let etcdctl = site.run_with("etcdctl -i lab.yaml version");
    assert_eq!(on_host("cat /tmp/ran 2>/dev/null || :"), "");
    assert!(trial.contains("belongs to another user than root"), "{trial}");
    etcdctl.exits(1).says(&["belongs to another user than root"]);
}

pub fn root_takes_nothing_from_a_config_folder_that_another_user_has_replaced() {
    let site = Site::up(1).with_release();
    let on_host = |script: &str| site.lab.read("node01", script);
    let sections = "paths: { config: /app/etcd/config }\nbackup: { schedule: '2099-01-01' }\n".into();
    site.write(&Inventory { sections, ..site.inventory(1..=1) });
    on_host("mkdir /app");
    site.run("deploy").exits(0);
    on_host("chown ops /app");
    site.run("deploy").exits(0).says(&["another user can change `/app`", "restart"]);
    site.run("deploy").exits(0).is_unchanged(1);
    on_host("systemctl start etcd-ha-backup; ls /var/backups/etcd/*.db");

    // The owner of /app puts a copy in the folder's place, with a script and a `PATH` of its own.
    on_host(
        "cd /app; mv etcd real; cp -a real etcd; mkdir own; printf '#!/bin/sh\\nid -u >>/tmp/ran\\n' >own/systemctl; \
         chmod 755 own/systemctl; echo PATH=/app/own:/usr/bin >>etcd/config/active/etcd.conf; \
         sed -i '1a id -u >>/tmp/ran' etcd/config/backup-job/run.sh; chown -R ops etcd own",
    );
    on_host("systemctl start etcd-ha-backup || :; systemctl restart etcd || :");
    site.run("rollback").says(&["another user"]);
    assert_eq!(on_host("cat /tmp/ran 2>/dev/null || :"), "");
    let journal = on_host("journalctl -o cat -u etcd -u etcd-ha-backup");
    assert!(journal.contains("etcd is not started: /app/etcd/config is missing, or another user"), "{journal}");
    assert!(journal.contains("backup-job/run.sh is missing, or another user"), "{journal}");

    on_host("cd /app; rm -r etcd; mv real etcd");
    site.run("start").exits(0).is_healthy(1);
    site.run("backup").exits(0);
    site.run("restore latest --yes-restore lab").exits(0).is_healthy(1);
}

pub fn no_playbook_changes_a_cluster_that_is_adopted_for_reading() {
    let site = Site::deployed_alone();
    let (id, pid) = (site.lab.read("node01", "sed -n 's/^HA_CLUSTER_ID=//p' /etc/etcd/active/etcd.conf"), site.pid(1));
    let sections = format!("adopted: {{ cluster_id: '{id}', read_only: true }}\n");
    site.write(&Inventory { sections, ..site.inventory(1..=1) });
    for (name, task) in [
        ("health", "stop"),
        ("health", "command: { argv: [touch, /tmp/ran] }"),
        ("maintain", "command: { argv: ['true'], unless: [touch, /tmp/ran] }"),
    ] {
        site.write_file("own.yaml", &format!("name: {name}\nplays:\n  - name: Look\n    tasks:\n      - {task}\n"));
        site.run("playbook run own.yaml").fails(4, "adoption.read-only");
    }
    assert_eq!((site.pid(1), site.lab.read("node01", "find /tmp -name ran")), (pid, String::new()));
}
