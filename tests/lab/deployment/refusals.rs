//! Unsuitable hosts and inventories: a deploy reports them and changes nothing.

use crate::members::{Members, node};
use crate::site::{Inventory, Ran, Site};
use crate::versions::minor_before;
use common::testing::in_time;
use std::fs;

/// A state in which a deploy must change nothing.
struct Case {
    /// Shell scripts on node02 that create the state and undo it.
    make: &'static str,
    unmake: &'static str,
    exit: i32,
    words: &'static [&'static str],
}

const ON_FRESH_HOSTS: &[Case] = &[
    Case {
        make: "mkdir -p /var/lib/etcd; echo precious >/var/lib/etcd/notes",
        unmake: "rm -r /var/lib/etcd",
        exit: 4,
        words: &["data dir `/var/lib/etcd` is not empty, but is no etcd data dir", "a deploy never deletes data"],
    },
    Case {
        make: "printf '[Service]\\nExecStart=/bin/sleep 9999\\n' >/etc/systemd/system/etcd.service",
        unmake: "rm /etc/systemd/system/etcd.service; systemctl daemon-reload",
        exit: 4,
        words: &["`/etc/systemd/system/etcd.service` is there and was not written by etcd-ha"],
    },
    Case {
        // The unit of a distribution's package.
        make: "printf '[Service]\\nExecStart=/bin/sleep 9999\\n' >/usr/lib/systemd/system/etcd.service; \
               systemctl daemon-reload; systemctl start etcd",
        unmake: "systemctl stop etcd; rm /usr/lib/systemd/system/etcd.service; systemctl daemon-reload",
        exit: 4,
        words: &["another etcd runs there, from `/lib/systemd/system/etcd.service`"],
    },
    Case {
        make: "systemctl mask --quiet etcd",
        unmake: "systemctl unmask --quiet etcd; systemctl daemon-reload",
        exit: 4,
        words: &["`/etc/systemd/system/etcd.service` is not a file (is the unit masked?)"],
    },
    Case {
        make: "mkdir -p /etc/etcd/active; echo ETCD_NAME=other >/etc/etcd/active/etcd.conf",
        unmake: "rm -r /etc/etcd",
        exit: 4,
        words: &["`/etc/etcd/active/etcd.conf` is there and was not written by etcd-ha"],
    },
    Case {
        make: "cp /bin/true /usr/local/bin/etcd",
        unmake: "rm /usr/local/bin/etcd",
        exit: 4,
        words: &["`/usr/local/bin/etcd` is there and does not belong to a release of etcd-ha"],
    },
    Case {
        make: "systemd-run --quiet --unit=taker systemd-socket-activate -l 2379 cat; \
               while ! ss -Hltn | grep -q :2379; do sleep 0.05; done",
        unmake: "systemctl stop taker",
        exit: 4,
        words: &["something else listens on the client port 2379"],
    },
    Case {
        make: "systemd-run --quiet --unit=taker systemd-socket-activate -l 2380 cat; \
               while ! ss -Hltn | grep -q :2380; do sleep 0.05; done",
        unmake: "systemctl stop taker",
        exit: 4,
        words: &["something else listens on the peer port 2380"],
    },
    Case {
        make: "mkdir -p /opt/etcd; mount -t tmpfs -o size=50m tmpfs /opt/etcd",
        unmake: "umount /opt/etcd; rmdir /opt/etcd",
        exit: 1,
        words: &["50 MiB are free on /opt/etcd for the release, 150 MiB are needed"],
    },
    Case {
        make: "mkdir -p /var/lib/etcd; mount -t tmpfs -o size=300m tmpfs /var/lib/etcd",
        unmake: "umount /var/lib/etcd; rmdir /var/lib/etcd",
        exit: 1,
        words: &["300 MiB are free on /var/lib/etcd for etcd's data, 512 MiB are needed"],
    },
    Case {
        make: "mkdir -p /var/lib/etcd; mount -t tmpfs -o size=2g,nr_inodes=100 tmpfs /var/lib/etcd",
        unmake: "umount /var/lib/etcd; rmdir /var/lib/etcd",
        exit: 1,
        words: &["inodes are nearly used up on /var/lib/etcd"],
    },
    Case {
        make: "mount --bind /opt /opt; mount -o remount,ro,bind /opt",
        unmake: "umount /opt",
        exit: 1,
        words: &["`/opt/etcd` cannot be written"],
    },
    Case {
        // Each host is suitable, but the members could not connect to each other.
        make: "ip route add blackhole $(hostname -I | sed 's/56 *$/57/')",
        unmake: "ip route del blackhole $(hostname -I | sed 's/56 *$/57/')",
        exit: 1,
        words: &["host `node02` does not reach `node03` at ", "open the peer port between the members' hosts"],
    },
    Case {
        make: "mv /usr/bin/gzip /usr/bin/gzip.away",
        unmake: "mv /usr/bin/gzip.away /usr/bin/gzip",
        exit: 1,
        words: &["commands are missing: gzip"],
    },
];

/// Checks that a deploy fails like this, and changes nothing on any host.
#[track_caller]
fn refused(site: &Site, exit: i32, words: &[&str]) -> Ran {
    let before = site.host_states(1..=3);
    let ran = site.run("deploy").exits(exit).says(words);
    site.assert_unchanged(&before);
    ran
}

pub fn a_deploy_does_not_touch_unsuitable_hosts() {
    let site = Site::up(3);
    for case in ON_FRESH_HOSTS {
        site.lab.read("node02", case.make);
        let ran = refused(&site, case.exit, case.words);
        assert!(ran.stderr.contains("stopped"), "{ran:?}");
        // A plan reports it, too, unless the check has to open ports.
        if !case.words[0].contains("does not reach") {
            let _ = site.run("plan --detailed-exitcode").exits(case.exit).says(case.words);
        }
        site.lab.read("node02", case.unmake);
    }
    failed_connections_change_nothing(&site);

    // A noexec /tmp is no problem, because nothing runs from there.
    site.lab.read(
        "node02",
        "mount -t tmpfs -o noexec,nosuid,nodev tmpfs /tmp; mount --bind /var/tmp /var/tmp; \
         mount -o remount,bind,noexec /var/tmp",
    );
    site.write(&site.inventory(1..=3));
    site.run("deploy").exits(0);
    Members::of(&site, 3).assert_healthy();
}

fn failed_connections_change_nothing(site: &Site) {
    let plain = site.inventory(1..=3);
    let with = |change: &dyn Fn(&mut Inventory)| {
        let mut inventory = plain.clone();
        change(&mut inventory);
        site.write(&inventory);
    };
    with(&|inventory| inventory.hosts[1].2 = "ssh: { user: ops, become: false }".to_owned());
    let ran = refused(site, 1, &["the user who logs in is not root", "set `become: sudo`"]);
    assert!(ran.stderr.contains("node01 preflight: ok"), "{ran:?}");

    with(&|inventory| inventory.hosts[1].2 = "ssh: { user: nobody-there }".to_owned());
    refused(site, 1, &["cannot log in as `nobody-there`"]);

    with(&|inventory| inventory.hosts[1].2 = "ssh: { port: 2222 }".to_owned());
    refused(site, 1, &[&format!("`{}:2222` refused the connection", site.lab.address(2))]);

    // One machine with two addresses.
    let known = fs::read_to_string(site.path("known_hosts")).unwrap();
    let second = site.lab.address(1).replace(".55", ".155");
    site.lab.read("node01", &format!("ip addr add {second}/24 dev eth0"));
    with(&|inventory| inventory.hosts[1].1.clone_from(&second));
    let keys: Vec<&str> = known.lines().map(|line| line.split_once(' ').unwrap().1).collect();
    let known_twice = known.clone() + &format!("{second} {}\n", keys[0]);
    fs::write(site.path("known_hosts"), known_twice).unwrap();
    refused(site, 1, &["the host is the same machine as `node0"]);
    site.lab.read("node01", &format!("ip addr del {second}/24 dev eth0"));
    fs::write(site.path("known_hosts"), &known).unwrap();

    site.write(&plain);
    let others: String =
        known.lines().filter(|line| !line.starts_with(&site.lab.address(2))).map(|line| format!("{line}\n")).collect();
    fs::write(site.path("known_hosts"), others).unwrap();
    refused(site, 1, &[&format!("the host key of `{}:22` is unknown: ssh-ed25519 SHA256:", site.lab.address(2))]);
    fs::write(site.path("known_hosts"), known).unwrap();

    site.lab.run(&["cut", "node02"]);
    let ran = site.run("deploy").exits(1).says(&[
        "node01 preflight: ok",
        "node03 preflight: ok",
        &format!("no answer from `{}:22` within 3 s", site.lab.address(2)),
        "stopped at `Check the hosts`",
    ]);
    in_time(ran.took, 15);
    site.lab.run(&["heal", "node02"]);
    for host in 1..=3 {
        let there = site.lab.read(&node(host), "ls -d /etc/etcd /opt/etcd /var/lib/etcd 2>/dev/null || true");
        assert_eq!(there, "", "{}", node(host));
    }
}

pub fn a_deploy_does_not_touch_data_of_another_cluster() {
    let site = Site::deployed();
    let members = Members::of(&site, 3);
    members.etcdctl(1, "put before kept");
    let pids = [site.pid(1), site.pid(2)];
    let data = |host: usize| site.lab.read(&node(host), "find /var/lib/etcd -printf '%p %s %T@\\n' | sort");
    let cluster = site.lab.read("node01", "sed -n 's/^HA_CLUSTER_ID=//p' /etc/etcd/active/etcd.conf");
    let refused_with = |words: &[&str]| {
        let before = data(3);
        refused(&site, 4, words);
        site.run("plan").exits(4).says(words);
        assert_eq!(data(3), before, "the data dir of node03 was touched");
        assert_eq!([site.pid(1), site.pid(2)], pids, "a member that is well was touched");
        assert_eq!(site.pid(3), 0, "the member was started");
        members.etcdctl(1, "put meanwhile kept");
    };

    // A member lost its disk.
    site.lab.read("node03", "systemctl stop etcd; mv /var/lib/etcd/member /root/member");
    let empty =
        format!("data dir `/var/lib/etcd` has no write-ahead log, but cluster {cluster} has a member for this host");
    refused_with(&[&empty, "if the data is gone, `etcd-ha replace node03`"]);
    site.lab.read("node03", "rmdir /var/lib/etcd");
    refused_with(&[&empty]);

    // Data of another cluster.
    let other = "install -d -o etcd -g etcd -m 700 /var/lib/etcd; cd /; timeout -s TERM 3 setpriv --reuid etcd \
         --regid etcd --clear-groups /usr/local/bin/etcd --data-dir /var/lib/etcd --name node03 \
         --listen-client-urls http://127.0.0.1:12379 --advertise-client-urls http://127.0.0.1:12379 \
         --listen-peer-urls http://127.0.0.1:12380 --initial-advertise-peer-urls http://127.0.0.1:12380 \
         --initial-cluster node03=http://127.0.0.1:12380 --initial-cluster-token other >/root/other.log 2>&1; \
         ls /var/lib/etcd/member";
    site.lab.read("node03", other);
    refused_with(&["node03: data dir `/var/lib/etcd` belongs to cluster ", &format!("to cluster {cluster}")]);

    // A copy of another member's data.
    site.lab.read("node03", "rm -r /var/lib/etcd/member");
    let folder = site.lab.folder();
    let status = std::process::Command::new("cp")
        .arg("-a")
        .arg(folder.join("node01/m/var/lib/etcd/member"))
        .arg(folder.join("node03/m/var/lib/etcd/"))
        .status();
    assert!(status.unwrap().success());
    refused_with(&["host `node03`: data dir `/var/lib/etcd` holds the data of member"]);

    // The member's own data.
    site.lab.read("node03", "rm -r /var/lib/etcd/member; mv /root/member /var/lib/etcd/");
    site.run("deploy").exits(0).says(&["node03 restart: changed: start etcd, which is down"]);
    assert_eq!(members.etcdctl(3, "get before --print-value-only"), "kept");
    members.assert_healthy();

    a_missing_ca_changes_nothing(&site, &members);
    impossible_changes_are_refused(&site);
    members.assert_healthy();

    // Data without the files that mark it as managed by etcd-ha.
    for host in 1..=3 {
        let script = "systemctl disable --now --quiet etcd; rm -r /etc/etcd /etc/systemd/system/etcd.service; systemctl daemon-reload";
        site.lab.read(&node(host), script);
    }
    let foreign = format!(
        "data dir `/var/lib/etcd` holds a member of cluster {cluster}, and the host has no unit or configuration"
    );
    let before: Vec<_> = (1..=3).map(data).collect();
    refused(&site, 4, &[&format!("error: node01: {foreign}"), &format!("error: node03: {foreign}")]);
    assert_eq!((1..=3).map(data).collect::<Vec<_>>(), before);
}

/// The PKI folder or the CA key is lost.
fn a_missing_ca_changes_nothing(site: &Site, members: &Members<'_>) {
    let pids = site.pids();
    fs::rename(site.path("lab.pki"), site.path("away.pki")).unwrap();
    refused(site, 4, &["the PKI folder is missing or has no CA", "`away.pki` has that CA"]);
    // No new CA was created, which the next run could take for the right one.
    assert!(!site.path("lab.pki/ca.pem").exists(), "a CA was made beside a living cluster");
    let _ = fs::remove_dir_all(site.path("lab.pki"));
    fs::rename(site.path("away.pki"), site.path("lab.pki")).unwrap();

    fs::rename(site.path("lab.pki/ca-key.pem"), site.path("ca-key.away")).unwrap();
    refused(site, 4, &["`lab.pki/ca-key.pem` is missing, but `lab.pki/ca.pem` exists", "restore it from a backup"]);
    fs::rename(site.path("ca-key.away"), site.path("lab.pki/ca-key.pem")).unwrap();
    site.run("deploy").exits(0).says(&["lab is up to date"]);
    assert_eq!(site.pids(), pids);
    members.assert_healthy();
}

/// Changes that an inventory cannot make to an existing cluster.
fn impossible_changes_are_refused(site: &Site) {
    let plain = site.inventory(1..=3);
    let with = |change: &dyn Fn(&mut Inventory)| {
        let mut inventory = plain.clone();
        change(&mut inventory);
        site.write(&inventory);
    };
    with(&|inventory| inventory.version = minor_before(&site.version));
    refused(site, 4, &["going down to"]);
    with(&|inventory| inventory.hosts[1].2 = "paths: { data: /data }".to_owned());
    refused(site, 4, &["its member was set up with data dir `/var/lib/etcd`, the inventory says `/data`"]);
    site.write(&plain);
    site.wait_until_healthy();
}

/// The disk had enough space when it was checked, but is full when the files are copied.
pub fn a_disk_that_fills_up_is_reported_and_the_next_run_continues() {
    let site = Site::up(3);
    site.lab.read("node02", "mkdir /opt/etcd; mount -t tmpfs -o size=200m tmpfs /opt/etcd");
    let playbook = site.command("playbook show deploy").output().unwrap();
    let playbook = String::from_utf8(playbook.stdout).unwrap();
    let fill = "tasks:\n      - command: { argv: [fallocate, -l, 190M, /opt/fill], creates: /opt/fill }\n      - prepare_host\n\
                \x20     - command: { argv: [sh, -c, \"if [ $(hostname) = node02 ]; then mv /opt/fill /opt/etcd/; fi\"] }\n\
                \x20     - stage_release\n      - stage_config\n";
    let changed = playbook.replace("tasks: [prepare_host, stage_release, stage_config]\n", fill);
    assert_ne!(changed, playbook);
    site.write_file("filling.yaml", &changed);
    site.run("deploy --playbook filling.yaml").exits(1).says(&[
        "node02 stage_release: failed",
        "No space left on device",
        "free space or inodes on that host",
        "node03 stage_config: changed",
        "stopped at `Copy files to the hosts`",
    ]);
    let left =
        site.lab.read("node02", "ls -A /opt/etcd/releases; ls /etc/systemd/system/etcd.service 2>/dev/null || true");
    assert_eq!(left, "", "something is left of it");
    for host in [1, 3] {
        assert_eq!(site.pid(host), 0, "{} was started", node(host));
    }
    site.lab.read("node02", "rm /opt/etcd/fill");
    site.run("deploy").exits(0).is_healthy(3);
    Members::of(&site, 3).assert_healthy();
}
