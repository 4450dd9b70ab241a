//! `start`, `stop` and `restart` on units that another tool has written, without a takeover.

use crate::adoption::{adopt, existing};
use crate::fixture::releases;
use crate::members::node;
use crate::site::{Ran, Site, shell};
use crate::versions::default_version;
use crate::waiting::eventually;
use std::time::Duration;

const HOSTS: [usize; 3] = [1, 2, 3];
const LIMIT: Duration = Duration::from_secs(120);
const SET_FORCE_VARIABLE: &str = "echo ETCD_FORCE_NEW_CLUSTER=true >>/etc/etcd.env";

/// Sets up three members as Kubespray does, writes the key `before`, and adopts them.
fn adopt_three_members(version: &str) -> Site {
    let site = existing(Site::up(3).with_release(), "kubespray", Some(version));
    site.lab.read("node01", "/root/ctl put before 1");
    adopt(&site, "");
    site
}

/// Lists each host's units, options, certificates and programs, with the times of their last changes.
fn list_installed_files(site: &Site) -> [String; 3] {
    let script = "find /etc/systemd/system /etc/etcd.env /etc/ssl/etcd /usr/local/bin -printf '%p %M %u %C@\\n' | sort";
    HOSTS.map(|host| site.lab.read(&node(host), script))
}

#[track_caller]
fn assert_all_have_key(site: &Site, key: &str) {
    for host in HOSTS {
        assert_eq!(site.lab.read(&node(host), &format!("/root/ctl get {key} --print-value-only")), "1");
    }
}

/// Runs the first printed command that contains these words.
#[track_caller]
fn follow(site: &Site, advice: &Ran, words: &str) -> Ran {
    let line = advice.line_with(words);
    let mut commands = line.split('`').filter_map(|part| part.trim().strip_prefix("etcd-ha "));
    site.run_printed_line(commands.find(|command| command.contains(words)).unwrap())
}

/// A change of node03 after which its unit must not start.
struct Hazard {
    set: &'static str,
    undo: &'static str,
    refusal: &'static str,
}

const HAZARDS: [Hazard; 5] = [
    Hazard { set: SET_FORCE_VARIABLE, undo: "sed -i /FORCE_NEW/d /etc/etcd.env", refusal: "`force-new-cluster`" },
    // systemd is not told of this edit.
    Hazard {
        set: "sed -i '/^ExecStart=/s/$/ --force-new-cluster/' /etc/systemd/system/etcd.service",
        undo: "sed -i 's/ --force-new-cluster//' /etc/systemd/system/etcd.service; systemctl daemon-reload",
        refusal: "`force-new-cluster`",
    },
    Hazard {
        set: "echo 'force-new-cluster: true' >/etc/etcd.yaml; echo ETCD_CONFIG_FILE=/etc/etcd.yaml >>/etc/etcd.env",
        undo: "sed -i /CONFIG_FILE/d /etc/etcd.env",
        refusal: "`force-new-cluster`",
    },
    Hazard {
        set: "echo ETCD_DATA_DIR=/srv/empty >>/etc/etcd.env",
        undo: "sed -i /srv.empty/d /etc/etcd.env",
        refusal: "`/srv/empty`",
    },
    Hazard {
        set: INSTALL_LATER_MINOR,
        undo: "mv /root/etcd /usr/local/bin/etcd",
        refusal: "the cluster has version 3.4",
    },
];
const INSTALL_LATER_MINOR: &str = "mv /usr/local/bin/etcd /root/etcd; cp /root/later-etcd /usr/local/bin/etcd";

/// Sets each hazard in turn, and checks that the command is refused and leaves all processes as they are.
fn assert_refuses_each_hazard(site: &Site, command: &str) {
    let pids = site.pids();
    for hazard in HAZARDS {
        site.lab.read("node03", hazard.set);
        site.run(command).exits(4).says(&[hazard.refusal]);
        assert_eq!(site.pids(), pids);
        site.lab.read("node03", hazard.undo);
    }
}

pub fn they_stop_start_and_restart_unless_that_does_harm() {
    let site = adopt_three_members("3.4.23");
    let later_program = site.lab.folder().join("node03/m/root/later-etcd");
    let unpack = "tar -xzOf v3.5.16/*.tar.gz --wildcards '*/etcd'";
    shell(&releases(), &format!("{unpack} | install /dev/stdin '{}'", later_program.display()));
    let files = list_installed_files(&site);
    let old_pids = site.pids();
    site.run("restart --dry-run").exits(0);
    assert_eq!(site.pids(), old_pids);
    site.run("restart").exits(0).is_healthy(3);
    assert!(site.pids().iter().zip(&old_pids).all(|(new, old)| new != old));
    site.run("stop --yes").exits(0);
    assert_eq!(site.pids(), [0; 3]);
    site.run("start").exits(0).is_healthy(3);
    assert_eq!(list_installed_files(&site), files);

    assert_refuses_each_hazard(&site, "restart --limit etcd3");
    site.run("stop --limit etcd3").exits(0);
    site.run("stop --limit etcd2").exits(4);
    assert_refuses_each_hazard(&site, "start");
    site.lab.read("node03", "mv /var/lib/etcd/member /root/member");
    site.run("start").exits(4);
    site.lab.read("node03", "test ! -e /var/lib/etcd/member && mv /root/member /var/lib/etcd");

    site.lab.read("node03", INSTALL_LATER_MINOR);
    site.run("repair").exits(4).says(&["the cluster has version 3.4"]);
    assert_eq!(site.pid(3), 0);
    follow(&site, &site.run("start").exits(4), "--take-over").exits(0);
    site.run("status").exits(0).never_says(&["3.5.16"]);
    assert_all_have_key(&site, "before");
}

pub fn a_forced_new_cluster_is_undone_by_the_printed_commands() {
    let site = adopt_three_members(&default_version());
    for host in ["node02", "node03"] {
        site.lab.read(host, "sed -i /^Restart=/d /etc/systemd/system/etcd.service; systemctl daemon-reload");
    }
    site.lab.read("node01", &format!("{SET_FORCE_VARIABLE}; systemctl restart etcd; /root/ctl put since 1"));
    eventually("the other members have exited", LIMIT, || site.pids()[1..] == [0, 0]);

    let advice = site.run("repair").exits(3).says(&["the writes that etcd1 has acknowledged since"]);
    follow(&site, &advice, "stop -i").exits(0).says(&["its host should not reboot"]);
    follow(&site, &site.run("repair").exits(3), "start -i").exits(0);
    let advice = site.run("repair").exits(3);
    assert_eq!(site.pid(1), 0);
    follow(&site, &advice, "--discard-writes").exits(0);

    let line_with_backup = advice.line_with("is saved as a backup");
    let backup = line_with_backup.rsplit(' ').next().unwrap();
    site.run(&format!("backup put-back {backup} --prefix since --yes")).exits(0);
    assert_all_have_key(&site, "before");
    assert_all_have_key(&site, "since");
}
