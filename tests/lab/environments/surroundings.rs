//! Hosts that were in use before etcd-ha came: what is there already, and what reaches etcd from outside.

use crate::fixture::releases;
use crate::members::{Members, node};
use crate::site::Site;
use crate::waiting::eventually;
use std::process::Command;
use std::time::Duration;

/// Another etcd serves on the same hosts, as on control-plane nodes of kubeadm. A deploy leaves it alone, and its advice for a
/// second cluster works.
pub fn another_etcd_on_the_hosts_is_left_alone() {
    let site = Site::up(3);
    let members: Vec<_> =
        (1..=3).map(|host| format!("{0}=http://{1}:2380", node(host), site.lab.address(host))).collect();
    for host in 1..=3 {
        let (name, address) = (node(host), site.lab.address(host));
        install_release(&site, host, "/opt/other");
        site.lab.read(
            &name,
            &format!(
                "mv /opt/other/etcd /opt/other/kube-store; \
                 systemd-run --quiet --unit=etcd-main /opt/other/kube-store --name {name} --data-dir /var/lib/etcd \
                 --listen-client-urls http://{address}:2379 --advertise-client-urls http://{address}:2379 \
                 --listen-peer-urls http://{address}:2380 --initial-advertise-peer-urls http://{address}:2380 \
                 --initial-cluster {}",
                members.join(",")
            ),
        );
    }
    let etcdctl = format!("/opt/other/etcdctl --endpoints http://{}:2379", site.lab.address(1));
    site.lab.read("node01", &format!("until {etcdctl} put theirs kept 2>/dev/null; do sleep 0.1; done"));

    let words = "another etcd runs there (`etcd-main.service`), and uses port 2379, port 2380, `/var/lib/etcd`";
    let refused = site.run("deploy").exits(4).says(&[words, "do not stop it or move its data if anything needs it"]);
    refused.never_says(&["aside"]);
    site.run("check").exits(1).says(&[words]).never_says(&["aside"]);

    let mut inventory = site.inventory(1..=3);
    inventory.etcd = "client_port: 3379\npeer_port: 3380".to_owned();
    inventory.sections = "service: etcd-second\n".to_owned();
    site.write(&inventory);
    site.run("deploy").exits(0).is_healthy(3);
    site.run("deploy").exits(0).is_unchanged(3);
    assert_eq!(site.lab.read("node01", &format!("{etcdctl} get theirs --print-value-only")), "kept");
}

/// systemd gives a proxy to every service, and PAM to every login, as in many companies. The members still reach each other, and the
/// hosts their members.
pub fn a_proxy_of_the_host_is_not_used_between_members() {
    const PROXY: &str = "http://127.0.0.1:9";
    let site = Site::up(3).with_release();
    for host in 1..=3 {
        site.lab.read(
            &node(host),
            &format!(
                "mkdir -p /etc/systemd/system.conf.d; \
                 printf '[Manager]\\nDefaultEnvironment=HTTPS_PROXY={PROXY} https_proxy={PROXY}\\n' \
                 >/etc/systemd/system.conf.d/proxy.conf; echo https_proxy={PROXY} >>/etc/environment; \
                 systemctl daemon-reexec"
            ),
        );
    }
    site.run("deploy").exits(0).is_healthy(3);
    let members = Members::of(&site, 3);
    assert_eq!(
        members.variable(1, "HTTPS_PROXY").as_deref(),
        Some(PROXY),
        "the proxy does not reach the service at all"
    );
    site.write_settings("snapshot-count: 20000");
    site.run("deploy").exits(0).is_healthy(3);
    site.run_with("etcdctl -i lab.yaml put through nothing").exits(0);
    members.assert_healthy();

    // Options of etcd come the same way. The dangerous ones never reach it, and the others are named.
    let conf = "/etc/systemd/system.conf.d/options.conf";
    for host in 1..=3 {
        site.lab.read(
            &node(host),
            &format!(
                "printf '[Manager]\\nDefaultEnvironment=ETCD_FORCE_NEW_CLUSTER=true ETCD_LOG_LEVEL=debug\\n' >{conf}; \
                 systemctl daemon-reexec"
            ),
        );
    }
    let words = "systemd gives every service on the host `ETCD_LOG_LEVEL`, which changes etcd's options";
    site.run("restart").exits(4).says(&[words, "remove it from `DefaultEnvironment=`"]);
    members.assert_healthy();
    for host in 1..=3 {
        site.lab.read(&node(host), &format!("rm {conf}; systemctl daemon-reexec"));
    }
    site.run("deploy").exits(0).is_healthy(3);
    site.run("deploy").exits(0).is_unchanged(3);
}

/// A distribution's package of etcd, and an install folder from which nothing can run, are found beforehand. The advice works.
pub fn a_package_and_a_noexec_mount_are_found_beforehand() {
    let site = Site::up(1);
    std::fs::copy(releases().join("etcd-server.deb"), site.lab.folder().join("node01/m/root/etcd-server.deb")).unwrap();
    site.lab.read(
        "node01",
        "dpkg -i /root/etcd-server.deb >&2 && systemctl stop etcd; mkdir -p /opt/etcd && mount --bind /opt/etcd /opt/etcd && \
         mount -o remount,bind,noexec /opt/etcd",
    );
    let words = ["its package `etcd-server` also manages etcd", "run `apt-get purge etcd-server` on the host"];
    site.run("deploy").exits(4).says(&words);
    site.run("check").exits(1).says(&words);
    // Purging it later would delete the member's data.
    site.lab.read("node01", "apt-get remove --yes etcd-server >&2");
    site.run("deploy").exits(4).says(&words);
    site.lab.read("node01", "apt-get purge --yes etcd-server >&2");
    site.run("deploy").exits(1).says(&["no program can be run from `/opt/etcd`", "mount it without `noexec`"]);
    site.lab.read("node01", "mount -o remount,bind,exec /opt/etcd");
    site.run("deploy").exits(0).is_healthy(1);

    // Installed beside the member, it can be removed without harm.
    site.lab.read("node01", "dpkg -i --force-confold /root/etcd-server.deb >&2");
    let ran = site.run("deploy").exits(0).says(&["its package `etcd-server` was installed beside the member"]);
    let removal = ran.stderr.split("without its scripts: `").nth(1).unwrap().split('`').next().unwrap();
    site.lab.read("node01", &format!("{removal} --yes >&2"));
    site.run("deploy").exits(0).is_unchanged(1).never_says(&["etcd-server"]);
}

/// In an unprivileged container, systemd does not start a service from which it should hide files.
pub fn a_container_without_mounts_runs_etcd_with_less_hardening() {
    let site = Site::up(1);
    site.lab.run(&["confine", "node01"]);
    site.lab.run(&["reboot", "node01"]);
    site.run("deploy").exits(1).says(&["systemd cannot hide files from a service there", "set `hardening: minimal`"]);
    let mut inventory = site.inventory(1..=1);
    inventory.sections = "hardening: minimal\n".to_owned();
    site.write(&inventory);
    site.run("deploy").exits(0).is_healthy(1);
    site.run("deploy").exits(0).is_unchanged(1);
}

/// The data and the log each have a disk, on which file systems and quota tools keep files of their own.
pub fn the_write_ahead_log_can_have_its_own_disk() {
    let site = Site::up(3).with_release();
    for host in 1..=3 {
        site.lab.read(
            &node(host),
            "groupadd --system etcd; for disk in /srv/data /srv/wal; do mkdir -p $disk && mount --bind $disk $disk && \
             mkdir $disk/lost+found && touch $disk/aquota.user; done",
        );
    }
    let mut inventory = site.inventory(1..=3);
    inventory.sections = "paths: { data: /srv/data, wal: /srv/wal }\n".to_owned();
    site.write(&inventory);
    site.run("deploy").exits(0).is_healthy(3);
    site.lab.read("node01", "ls /srv/wal/wal/*.wal && [ ! -e /srv/data/member/wal ]");
    site.write_settings("snapshot-count: 20000");
    site.write(&inventory);
    site.run("deploy").exits(0).is_healthy(3);

    // The disk with the log is lost, and the database is still there.
    site.lab.read("node03", "systemctl stop etcd; rm -r /srv/wal/wal; systemctl start --no-block etcd");
    site.run("deploy").exits(4).says(&["has no write-ahead log, but cluster", "`etcd-ha replace node03`"]);
    site.run("replace node03").exits(0).is_healthy(3);
    Members::of(&site, 3).assert_healthy();
    assert_eq!(
        site.lab.read("node03", "systemctl is-enabled etcd; ls -d /srv/data/member.old-* | wc -l"),
        "enabled\n1"
    );

    let mut moved = inventory.clone();
    moved.sections = "paths: { data: /srv/data }\n".to_owned();
    site.write(&moved);
    site.run("deploy").exits(4).says(&["its member was set up with write-ahead log `/srv/wal/wal`"]);
    site.write(&inventory);
    site.run("destroy --data --yes-destroy lab").exits(0);
    assert_eq!(
        site.lab.read("node01", "ls /srv/wal /srv/data | sort -u"),
        "\n/srv/data:\n/srv/wal:\naquota.user\nlost+found"
    );
}

/// The first deploy failed, and its paths were wrong, too.
pub fn paths_can_change_until_a_member_has_started() {
    let site = Site::up(1);
    let mut inventory = site.inventory(1..=1);
    inventory.sections = "paths: { config: /etc/wrong, data: /var/lib/wrong }\n".to_owned();
    inventory.settings = "log-outputs: /nowhere/etcd.log".to_owned();
    // With this line, the preflight leaves the file to the user.
    inventory.hosts[0].2 = "unit: [ReadWritePaths=-/nowhere]".to_owned();
    site.write(&inventory);
    site.run("deploy").exits(1).says(&["open /nowhere/etcd.log"]);
    for data in ["one", "two", "three"] {
        inventory.sections = format!("paths: {{ config: /etc/wrong, data: /var/lib/{data} }}\n");
        site.write(&inventory);
        site.run("deploy").exits(1).says(&["open /nowhere/etcd.log"]);
    }
    site.write(&site.inventory(1..=1));
    site.lab.read("node01", "mkdir -p /var/lib/etcd; mount -t tmpfs tmpfs /var/lib/etcd");
    let words = ["delete `/etc/wrong`, which has keys", "`/var/lib/etcd` is in memory"];
    site.run("deploy").exits(0).says(&words).is_healthy(1);
    site.run("deploy").exits(0).is_unchanged(1);
}

/// Unpacks a release of etcd into a folder on a host.
fn install_release(site: &Site, host: usize, folder: &str) {
    let version = &site.version;
    let archive = releases().join(format!("v{version}/etcd-v{version}-linux-amd64.tar.gz"));
    let target = site.lab.folder().join(format!("{}/m{folder}", node(host)));
    std::fs::create_dir_all(&target).unwrap();
    let unpacked =
        Command::new("tar").arg("-xzf").arg(archive).arg("-C").arg(target).arg("--strip-components=1").status();
    assert!(unpacked.unwrap().success());
}

/// A former installation left a drop-in that replaces the program of the unit.
pub fn a_drop_in_that_replaces_etcd_is_found() {
    let site = Site::up(3);
    let folder = "/etc/systemd/system/etcd.service.d";
    let set = format!(
        "mkdir -p {folder}; printf '[Service]\\nExecStart=\\nExecStart=/usr/bin/etcd --name old\\n' >{folder}/old.conf; systemctl daemon-reload"
    );
    site.lab.read("node02", &set);
    let words = format!("`{folder}/old.conf` has systemd start another program");
    site.run("deploy").exits(1).says(&[&words, "delete its `ExecStart=` lines"]);
    let heal = format!("rm {folder}/old.conf; systemctl daemon-reload");
    site.lab.read("node02", &heal);
    site.run("deploy").exits(0).is_healthy(3);

    site.lab.read("node02", &format!("{set}; systemctl restart --no-block etcd"));
    let explain = || {
        let ran = site.run("explain").exits(3).says(&["a drop-in replaces the command", "etcd-ha repair"]);
        ran.never_says(&["the cause is unknown", "is refused"])
    };
    // The old process may still be stopping.
    explain();
    eventually("the start fails", Duration::from_secs(60), || {
        site.lab.read("node02", "systemctl show etcd -p NRestarts --value") != "0"
    });
    let said = explain();
    site.run("deploy").exits(1).says(&[&words]);
    site.lab.read("node02", &heal);
    for command in said.stdout.lines().filter_map(|line| line.trim().strip_prefix("etcd-ha ")) {
        site.run_printed_line(command).exits(0);
    }
    site.run("deploy").exits(0).is_healthy(3);
}
