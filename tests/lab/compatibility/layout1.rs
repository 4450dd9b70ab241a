//! Hosts with layout 1. The files in `layout1/` are those that the first release wrote; `make compat` compares them.

use crate::change::assert_restarted_one_by_one;
use crate::members::{Members, node};
use crate::mishaps::expire_certificates;
use crate::site::Site;

pub const UNIT: &str = include_str!("layout1/etcd.service");

/// The environment file of a host, with the heartbeat interval as its setting.
pub fn environment(site: &Site, host: usize, interval: u32, [token, cluster_id, generation]: [&str; 3]) -> String {
    let peers: Vec<_> = (1..=3).map(|host| format!("{}=https://{}:2380", node(host), site.lab.address(host))).collect();
    let (name, address, peers) = (node(host), site.lab.address(host), peers.join(","));
    format!(
        include_str!("layout1/etcd.conf"),
        name = name,
        address = address,
        peers = peers,
        token = token,
        interval = interval,
        cluster_id = cluster_id,
        generation = generation
    )
}

/// Gives a running cluster layout 1, with a heartbeat interval of 120 and, before its last change, 110.
pub fn install(site: &Site) {
    for host in 1..=3 {
        let file =
            |interval| environment(site, host, interval, ["lab-0123456789abcdef", "$id", &format!("{interval:032}")]);
        let (before, now) = (file(110), file(120));
        let script = format!(
            "set -e; umask 022; cd /etc/etcd; id=$(sed -n 's/^HA_CLUSTER_ID=//p' active/etcd.conf); release=$(readlink active/bin)
            cp -a active/ssl/. ../certificates; find . -mindepth 1 -delete; mv ../certificates .ssl-0123456789abcdef
            ln -s .ssl-0123456789abcdef ssl; rm -f /etc/etcd-ha.d/*.spec
            for name in etcd etcdctl etcdutl; do ln -sfn $release/$name /usr/local/bin/$name; done
            cat >/etc/systemd/system/etcd.service <<'END'\n{UNIT}END
            mkdir .previous; cp -a ssl /etc/systemd/system/etcd.service .previous; ln -s $release/etcd .previous/binary
            cat >.previous/etcd.conf <<END\n{before}END
            cat >etcd.conf <<END\n{now}END
            systemctl daemon-reload; systemctl restart etcd"
        );
        site.lab.read(&node(host), &script);
    }
    site.write_settings("heartbeat-interval: 120");
    site.wait_until_healthy();
}

#[track_caller]
fn assert_old_unit(site: &Site, host: usize, is_old: bool) {
    let unit = site.lab.read(&node(host), "cat /etc/systemd/system/etcd.service");
    assert_eq!(unit == UNIT.trim(), is_old, "{unit}");
}

/// Reads a cluster with layout 1 and a heartbeat interval of 120, and moves it to the present layout.
pub fn read_and_move(site: &Site) {
    let members = Members::of(site, 3);
    let before = site.host_states(1..=3);
    site.run_with("etcdctl -i lab.yaml put old kept").exits(0);
    site.run("status").exits(0).says(&["host layout 1"]).never_says(&["options", "the unit file", "did not"]);
    for command in ["health", "explain", "logs", "backup", "rollback --dry-run", "destroy --data --dry-run"] {
        site.run(command).exits(0).never_says(&["not created by", "aside"]);
    }
    site.run("plan --detailed-exitcode").exits(10).says(&["move to host layout 3", "one member at a time"]);
    site.assert_unchanged(&before);

    let writer = members.writer("moved");
    site.write_settings("heartbeat-interval: 120\nlisten-metrics-urls: http://192.0.2.1:2381");
    let failed = site.run("deploy").exits(6).first_host(" activate: changed");
    assert_old_unit(site, failed, true);
    assert_eq!(members.variable(failed, "ETCD_CERT_FILE").as_deref(), Some("/etc/etcd/ssl/server.pem"));

    site.write_settings("heartbeat-interval: 120");
    let pids = site.pids();
    let ran = site.run("deploy").exits(0).is_healthy(3);
    assert_eq!(ran.stderr.matches(" restart: changed").count(), 3, "{}", ran.report());
    assert_restarted_one_by_one(&members, &pids);
    for host in 1..=3 {
        assert_old_unit(site, host, false);
        assert_eq!(
            site.lab.read(&node(host), "ls -A /etc/etcd | xargs"),
            "active backup-job etcd.conf generations layout pki-record previous ssl"
        );
    }

    site.run("rollback").exits(0).is_healthy(3);
    (1..=3).for_each(|host| assert_old_unit(site, host, true));
    // The old unit and its files still work after a boot.
    site.lab.run(&["reboot", "node01"]);
    site.wait_until_healthy();
    site.run("deploy").exits(0).is_healthy(3).says(&["the port for peers admits clients"]);
    site.run("deploy").exits(0).is_healthy(3);
    members.assert_variable("ETCD_PEER_CERT_ALLOWED_CN", Some("etcd-ha:peer"));
    site.run("deploy").exits(0).is_unchanged(3);
    writer.stop();
    assert_eq!(members.etcdctl(2, "get old --print-value-only"), "kept");
}

pub fn a_cluster_is_read_and_moved_with_one_restart_each() {
    let site = Site::deployed();
    install(&site);
    read_and_move(&site);
    Members::of(&site, 3).assert_healthy();

    site.lab.read("node02", "echo 4 >/etc/etcd/layout");
    let before = site.host_states(1..=3);
    let words = "`/etc/etcd/layout` is a host layout of format 4";
    for command in ["plan", "deploy --limit node01", "restart", "remove node02", "restore latest --yes-restore lab"] {
        site.run(command).exits(4).says(&[words, "use a newer etcd-ha"]);
    }
    for command in ["status", "health --timeout 20", "explain"] {
        let ran = site.run(command);
        assert!(ran.code != Some(0) && ran.contains(words), "{}", ran.report());
    }
    site.assert_unchanged(&before);
}

/// Each of these operations is the first one after the older program.
pub fn a_cluster_is_rolled_back_repaired_and_destroyed() {
    let site = Site::deployed();
    let members = Members::of(&site, 3);
    members.etcdctl(1, "put old kept");
    install(&site);
    site.run("rollback").exits(0).is_healthy(3);
    members.assert_variable("ETCD_HEARTBEAT_INTERVAL", Some("110"));
    site.run("rollback").exits(0).is_unchanged(3);

    install(&site);
    site.lab.read("node03", "systemctl stop etcd; rm -r /var/lib/etcd/member");
    site.run("deploy").exits(4).says(&["etcd-ha replace node03"]);
    site.run("replace node03").exits(0).is_healthy(3);
    for host in ["node02", "node03"] {
        site.lab.read(host, "systemctl stop etcd; rm -r /var/lib/etcd/member");
    }
    site.run("recover --yes-restore lab").exits(0).is_healthy(3);

    // The next deploy continues with the data that `destroy` keeps.
    install(&site);
    site.run("destroy --yes-destroy lab").exits(0).never_says(&["not created by"]);
    assert_eq!(
        site.lab.read("node01", "ls -A /etc/etcd /usr/local/bin | xargs"),
        "/etc/etcd: etcd.conf /usr/local/bin:"
    );
    site.run("deploy").exits(0).is_healthy(3);
    assert_eq!(members.etcdctl(2, "get old --print-value-only"), "kept");
    site.run("destroy --data --yes-destroy lab").exits(0).never_says(&["not created by"]);
    assert_eq!(site.lab.read("node01", "ls -d /etc/etcd /opt/etcd /var/lib/etcd 2>/dev/null || true"), "");
}

pub fn a_cluster_with_expired_certificates_moves_after_a_stop() {
    let site = Site::deployed();
    let members = Members::of(&site, 3);
    members.etcdctl(1, "put before kept");
    install(&site);
    expire_certificates(&site, &members);
    site.run("deploy").fails(4, "gate.no-tls");
    site.run("stop --yes").exits(0);
    site.run("deploy").exits(0).is_healthy(3);
    assert_eq!(members.etcdctl(2, "get before --print-value-only"), "kept");
    assert_old_unit(&site, 1, false);
}
