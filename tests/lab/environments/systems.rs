//! A cluster's life on other systems than Debian 12, with the paths of `inventories/prod.yaml`.

use crate::adoption::{adopt, existing};
use crate::fixture::{output_of, release_url, releases};
use crate::members::node;
use crate::site::{Inventory, Site, shell};
use crate::versions::{newest_of, version_of};

const PATHS: &str =
    "paths: { install: /app/etcd, config: /app/etcd/config, bin: /app/etcd/bin, data: /app/etcddata }\n";

/// Runs a script on node03, over SSH.
#[track_caller]
pub fn on_last(site: &Site, script: &str) -> String {
    let output = site.lab.command().args(["sh", "node03", script]).output().unwrap();
    assert!(output.status.success(), "{script}: {output:?}");
    String::from_utf8_lossy(&output.stdout).trim().to_owned()
}

/// Deploy, change, reboot, backup, restore and replace.
fn live(site: &Site, inventory: &mut Inventory, flags: &str) {
    let run = |words: &str| {
        let ran = site.run(&format!("{words} {flags}")).exits(0);
        eprintln!("{words}: {:.0?}", ran.took);
        ran
    };
    inventory.sections += PATHS;
    site.write(inventory);
    run("deploy").is_healthy(3);
    run("deploy").says(&["lab is up to date"]);
    site.run_with("etcdctl put key before").exits(0);
    inventory.settings += "snapshot-count: 1001\n";
    site.write(inventory);
    run("deploy").is_healthy(3);
    on_last(site, "touch /run/before");
    run("reboot --all --limit node03");
    on_last(site, "test ! -e /run/before");
    site.run("backup").exits(0);
    site.run_with("etcdctl put key after").exits(0);
    run("restore latest --yes-restore lab");
    on_last(site, "systemctl stop etcd && rm -r /app/etcddata/member");
    run("replace node03").is_healthy(3);
    assert_eq!(site.run_with("etcdctl --on node03 get key --print-value-only").exits(0).stdout, "before\n");
}

/// Debian's builds of etcd need a newer C library than that.
pub fn a_cluster_lives_on_debian_11() {
    let version = newest_of(6);
    let site = Site::up_from(3, "bullseye").with_version(3, &version);
    live(&site, &mut site.inventory(1..=3), "");
    crate::slowness::assert_complete_report(&site);
}

pub fn a_cluster_lives_on_debian_13() {
    let site = Site::up_from(3, "trixie");
    live(&site, &mut site.inventory(1..=3), "");
    crate::slowness::assert_complete_report(&site);
}

/// With that level, bash writes here-documents to the disk, as it does on RHEL 8 and SLES 15.
const OLD_BASH_AND_FULL_TMP: &str = r#"
printf '#!/bin/bash\nBASH_COMPAT=50 exec -a sh /bin/bash "$@"\n' >/bin/old-sh; chmod 755 /bin/old-sh; ln -sfn old-sh /bin/sh
mount -t tmpfs -o size=4k tmpfs /tmp; head -c 4096 /dev/zero >/tmp/full
"#;

pub fn an_old_bash_works_with_a_full_tmp() {
    let site = Site::up(3).with_release();
    site.lab.read("node02", OLD_BASH_AND_FULL_TMP);
    assert!(!site.lab.exec("node02", "sh -c 'cat <<END\ntext\nEND'").status.success());
    site.run("deploy").exits(0).is_healthy(3);
    site.run_with("etcdctl put key before").exits(0);
    site.write_settings("snapshot-count: 1001");
    for command in ["deploy", "restart", "backup"] {
        site.run(command).exits(0);
    }
    site.run_with("etcdctl put key after").exits(0);
    site.run("restore latest --yes-restore lab").exits(0);
    site.lab.read("node02", "systemctl stop etcd");
    site.run("explain").exits(3).says(&["node02: etcd was stopped"]);
    site.run("repair").exits(0);
    assert_eq!(site.run_with("etcdctl --on node02 get key --print-value-only").exits(0).stdout, "before\n");
}

/// systemd 219, as on CentOS 7 and Amazon Linux 2, lacks `--value`.
const OLD_SYSTEMCTL: &str = r#"
mv /usr/bin/systemctl /usr/bin/systemctl.real
printf '%s\n' '#!/bin/sh' 'case " $* " in *" --version "*) echo systemd 219; exit;; *" --value "*) echo unrecognized option >&2; exit 1;; esac' \
  'exec /usr/bin/systemctl.real "$@"' >/usr/bin/systemctl
chmod 755 /usr/bin/systemctl
"#;

pub fn a_cluster_on_an_old_systemd_moves_to_newer_hosts() {
    let site = Site::up(3);
    let site = existing(site, "debian", None);
    site.lab.read("node01", "/root/ctl put key kept");
    (1..=3).for_each(|host| _ = site.lab.read(&node(host), OLD_SYSTEMCTL));
    adopt(&site, "").says(&["has systemd 219", "`--other-cluster`"]).never_says(&["--take-over"]);

    site.lab.run(&["add", "node04"]);
    std::fs::copy(site.lab.known_hosts(), site.path("known_hosts")).unwrap();
    let members = site.lab.read("node01", "/root/ctl member list");
    let replace = format!("replace node02 --with node04={} --take-over", site.lab.address(4));
    for command in ["deploy --take-over", "restart", "stop --limit node01", &replace] {
        site.run(command).exits(4).says(&["has systemd 219", "`--other-cluster`"]);
    }
    assert_eq!(site.lab.read("node01", "/root/ctl member list"), members);

    site.run("backup --to moved").exits(0);
    site.lab.read("node01", "/root/ctl put key later");
    (1..=3).for_each(|host| _ = site.lab.read(&node(host), "systemctl stop etcd"));
    // The way out also has to work if the cluster is down already.
    for command in ["repair", "recover --take-over --yes-restore lab"] {
        site.run(command).exits(4).says(&["has systemd 219", "`--other-cluster`"]);
    }
    site.run("backup --to rescued").exits(0);
    shell(&site.path(""), "rm -r lab.pki");
    site.write(&site.inventory(4..=4));
    for (folder, value) in [("moved", "kept\n"), ("rescued", "later\n")] {
        let backup = shell(&site.path(""), &format!("ls {folder}/*.db"));
        site.run(&format!("restore {} --other-cluster --yes-restore lab", backup.trim())).exits(0);
        assert_eq!(site.run_with("etcdctl -i lab.yaml get key --print-value-only").exits(0).stdout, value);
    }
}

/// An inventory of three hosts, with the longer timeouts that an emulated one needs.
pub fn for_emulation(site: &Site) -> Inventory {
    let mut inventory = site.inventory(1..=3);
    inventory.ssh = inventory.ssh.replace("timeout: 3s", "timeout: 30s");
    inventory.settings = "election-timeout: 5000\nheartbeat-interval: 500\n".to_owned();
    inventory
}

pub fn an_emulated_arm64_member_runs_beside_others() {
    let version = version_of("trixie");
    let site = Site::up_with(2, &version);
    site.lab.run(&["machine", "node03", "arm64"]);
    assert_eq!(on_last(&site, "uname -m"), "aarch64");
    let folder = site.path(&format!("mirror/v{version}"));
    std::fs::create_dir_all(&folder).unwrap();
    for file in std::fs::read_dir(releases().join(format!("v{version}"))).unwrap().flatten() {
        std::fs::copy(file.path(), folder.join(file.file_name())).unwrap();
    }
    output_of("machine", &["arm64", "release", folder.to_str().unwrap(), &version]);
    let release = format!("{{ url: \"{}\" }}", release_url(&site.path("mirror")));
    live(&site, &mut Inventory { release, ..for_emulation(&site) }, "--health-timeout 300");
}

pub fn an_emulated_machine_has_selinux_and_firewalls() {
    let site = Site::up(2);
    site.lab.run(&["machine", "node03"]);
    let on = |script: &str| on_last(&site, script);
    assert_eq!(on("systemctl start firewalld && getenforce"), "Enforcing");
    let mut inventory = for_emulation(&site);
    inventory.sections = "firewall: manage\n".to_owned();
    live(&site, &mut inventory, "--health-timeout 300");
    assert_eq!(on("getenforce; restorecon -Rnv /app/etcd/releases /app/etcd/config /app/etcddata"), "Enforcing");

    // This machine is a client, and no member.
    let is_open = |port| {
        let address = format!("{}:{port}", site.lab.address(3)).parse().unwrap();
        std::net::TcpStream::connect_timeout(&address, std::time::Duration::from_secs(3)).is_ok()
    };
    assert_eq!([2379, 2380].map(is_open), [true, false]);
    on("rm /etc/firewalld/zones/*.xml && firewall-cmd --reload");
    assert_eq!([2379, 2380].map(is_open), [false, false]);
    site.run("deploy").exits(0).says(&["firewalld on `node03`: check the rules"]);
    site.run("remove node02").exits(0);
    let rules = on("firewall-cmd --list-rich-rules; cat /etc/firewalld/zones/*.xml");
    assert_eq!([1, 2].map(|host| rules.matches(&site.lab.address(host)).count()), [2, 0], "{rules}");

    on("systemctl disable --now firewalld && ufw allow 22/tcp && ufw limit 2379/tcp && ufw --force enable");
    site.run("deploy").exits(0).says(&["ufw on `node03`"]);
    site.run("deploy").exits(0).says(&["lab is up to date"]);
    assert_eq!([2379, 2380].map(is_open), [true, false]);
    site.run("destroy --yes-destroy lab").exits(0);
    assert_eq!(on("ufw show added | tail -n +2"), "ufw allow 22/tcp\nufw limit 2379/tcp", "the user's rules stay");
}
