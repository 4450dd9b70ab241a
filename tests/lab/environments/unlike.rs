//! Hosts that are not like Debian's, and not like each other.

use crate::fixture::programs;
use crate::members::{Members, node};
use crate::program::program;
use crate::s3::S3;
use crate::site::{Inventory, Ran, Running, Site, shell};
use crate::waiting::eventually;
use std::process::{Command, Stdio};
use std::time::Duration;

/// The DNS name of the third host.
const NAME: &str = "etcd3.corp.example";

/// Puts programs onto a host while it is off, since they replace libraries.
fn install(site: &Site, host: usize, name: &str) {
    site.lab.run(&["stop", &node(host)]);
    let root = site.lab.folder().join(node(host)).join("m");
    shell(&root, &format!("cp -a --remove-destination '{}/usr' .", programs(name).display()));
    site.lab.run(&["start", &node(host)]);
}

fn hosts() -> Site {
    let site = Site::up_from(3, "clients");
    install(&site, 1, "uutils");
    let ubuntu = "cd /usr/lib/cargo/bin; chmod 4755 sudo; ln -sf $PWD/sudo /usr/bin/sudo; cd coreutils; \
                  for name in *; do if [ -e \"/usr/bin/$name\" ]; then ln -sf \"$PWD/$name\" /usr/bin/; fi; done; \
                  readlink --version; sudo --version 2>&1";
    let versions = site.lab.read("node01", ubuntu);
    assert!(versions.contains("uutils") && versions.contains("sudo-rs"), "{versions}");

    install(&site, 2, "old-curl");
    let versions = site.lab.read("node02", "ln -sf bash /bin/sh; sh --version; curl --version");
    assert!(versions.contains("GNU bash") && versions.contains("curl 7.74"), "{versions}");

    let company = r#"useradd --system -N -g nogroup etcd
        useradd --badname -u 1500 -g users -d /home/ada -s /bin/bash 'CORP\ada'; cp -a /home/ops /home/ada; chown -R 1500 /home/ada
        echo '#1500 ALL=(ALL) NOPASSWD:ALL' >/etc/sudoers.d/ada
        echo Storage=none >>/etc/systemd/journald.conf; systemctl restart systemd-journald"#;
    site.lab.read("node03", &format!("set -e; {company}"));
    (1..=3).for_each(|host| resolve(&site, host, 3));
    site
}

/// Has a host resolve [`NAME`] to the address of another.
fn resolve(site: &Site, host: usize, to: usize) {
    site.lab.read(
        &node(host),
        &format!("sed -i /{NAME}/d /etc/hosts; echo '{} {NAME}' >>/etc/hosts", site.lab.address(to)),
    );
}

fn inventory(site: &Site, s3: &S3<'_>) -> Inventory {
    let sections = format!("backup: {{ schedule: '2099-01-01', targets: [{{ {} }}] }}\n", s3.target("lab"));
    let mut inventory =
        Inventory { sections, settings: "ETCD_HEARTBEAT_INTERVAL: 120ms".to_owned(), ..site.inventory(1..=3) };
    let address = site.lab.address(3);
    inventory.hosts[0].2 = "ssh: { user: ops, become: yes }".to_owned();
    inventory.hosts[2].1 = NAME.to_owned();
    inventory.hosts[2].2 = format!(r"extra_names: {address}, ssh: {{ address: {address}, user: 'CORP\ada' }}");
    inventory
}

/// Runs the program under `nohup` on a machine without /proc, and hangs up after it has begun.
fn run_without_proc(site: &Site, words: &str) -> Ran {
    let (inner, mut command) = (site.command(""), Command::new("unshare"));
    let line = format!("umount -l /proc; exec nohup '{}' {words} -i lab.yaml -v", program().display());
    command.args(["--mount", "sh", "-ec", &line]).current_dir(site.path("")).env_clear();
    command.envs(inner.get_envs().filter_map(|(name, value)| Some((name, value?))));
    let child = command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let mut run = Running::of(words.to_owned(), child);
    run.read_until("preflight: ok");
    run.signal("HUP");
    run.wait()
}

pub fn a_cluster_of_unlike_hosts_goes_through_its_whole_life() {
    let site = hosts();
    let s3 = S3::up(&site);
    let mut inventory = inventory(&site, &s3);
    site.write(&inventory);
    resolve(&site, 1, 2);
    let wrong = format!("resolves `{NAME}` to {}, which is `node02`", site.lab.address(2));
    site.run("deploy").exits(1).says(&[&format!("host `node01` {wrong}")]).never_says(&["host `node02` resolves"]);
    site.run("check --no-disk").says(&["correct /etc/hosts"]);
    resolve(&site, 1, 3);
    site.run("deploy").exits(0).is_healthy(3).never_says(&["client port"]);
    let members = Members::of(&site, 3);
    members.assert_healthy();
    assert_eq!(site.lab.read("node03", "id -gn etcd"), "nogroup");

    inventory.settings = "heartbeat_interval: 130".to_owned();
    site.write(&inventory);
    run_without_proc(&site, "deploy").exits(0).is_healthy(3).never_says(&["stopping after"]);
    members.assert_variable("ETCD_HEARTBEAT_INTERVAL", Some("130"));
    site.run("history").exits(0).never_says(&["?@", "@?"]);
    site.run("rollback").exits(0).is_healthy(3);
    members.assert_variable("ETCD_HEARTBEAT_INTERVAL", Some("120"));
    inventory.settings = "heartbeat-interval: 120".to_owned();
    site.write(&inventory);

    backups_are_taken_and_restored(&site, &members);

    site.lab.read("node01", "systemctl stop etcd; rm -r /var/lib/etcd/member");
    site.run("replace node01").exits(0).is_healthy(3);
    a_member_gets_another_disk(&site, inventory);
    members.assert_healthy();
    assert_eq!(members.etcdctl(1, "get state --print-value-only"), "copied");

    // An option that no message explains, on the host without a journal.
    site.lab.read("node03", "echo ETCD_LOG_LEVEL=loud >>/etc/etcd/active/etcd.conf; systemctl restart --no-block etcd");
    eventually("the member crashes", Duration::from_secs(60), || {
        site.lab.read("node03", "systemctl show etcd -p NRestarts --value") != "0"
    });
    site.run("explain").exits(3).says(&["no journal"]);
}

fn backups_are_taken_and_restored(site: &Site, members: &Members<'_>) {
    // Only one member takes a backup, so each also sends a file of two parts with the job's functions.
    for host in 1..=3 {
        let send = format!(
            "head -c 6000000 /dev/urandom >/root/file; eval \"$(sed '/^case ${{1:-}} in/,$d' /etc/etcd/backup-job/run.sh)\"; \
             at_target 1 put of-{host} /root/file; digest /root/file"
        );
        let digest = site.lab.read(&node(host), &send);
        assert!(shell(&site.path("s3/backups/lab"), &format!("sha256sum of-{host}")).starts_with(&digest), "{digest}");
    }
    members.etcdctl(1, "put state scheduled");
    std::thread::scope(|scope| {
        for host in 1..=3 {
            scope.spawn(move || site.lab.read(&node(host), "systemctl start etcd-ha-backup"));
        }
    });
    members.etcdctl(1, "put state copied");
    site.run("backup verify latest").exits(0).says(&["s3://backups/lab/lab-", "verified against"]);
    site.lab.read(
        "node02",
        "systemctl stop etcd; tar -czf /root/data.tgz -C /var/lib etcd --exclude '*.tmp'; systemctl start etcd",
    );
    site.wait_until_healthy();
    site.run("restore latest --yes-restore lab").exits(0).is_healthy(3);
    assert_eq!(members.etcdctl(3, "get state --print-value-only"), "scheduled");
    let archive = site.lab.folder().join("node02/m/root/data.tgz");
    site.run(&format!("restore {} --yes-restore lab", archive.display()))
        .exits(0)
        .is_healthy(3)
        .says(&["without a checksum"]);
}

/// Follows the steps that the refusal prints. The disk is mounted by hand, and a firewall closes the client port meanwhile.
fn a_member_gets_another_disk(site: &Site, mut inventory: Inventory) {
    let before = inventory.clone();
    site.lab.read("node02", "mkdir /srv/disk /srv/etcd; mount --bind /srv/disk /srv/etcd");
    inventory.hosts[1].2 = "paths: { data: /srv/etcd/ }".to_owned();
    site.write(&inventory);
    site.run("deploy").exits(4).says(&["`etcd-ha remove HOST`", "`etcd-ha replace HOST`"]);
    site.write(&before);
    site.run("remove node02").exits(0);
    site.write(&inventory);
    site.run("replace node02").exits(0).is_healthy(3);
    site.lab.read("node02", "test -s /srv/disk/member/snap/db");

    let unlisted = "/srv/etcd has its member's data, but is not in /etc/fstab";
    assert!(site.run("check --no-disk").contains(unlisted));
    site.run("reboot --all --dry-run").exits(0).says(&[unlisted]);
    site.lab.read("node02", "printf '/srv/disk /srv/etcd/ none bind' >>/etc/fstab");
    site.run("reboot --all --dry-run").exits(0).never_says(&[unlisted]);

    let nft = |rules: &str| shell(&site.path(""), &format!("ip netns exec lab{}-node02 nft '{rules}'", site.lab.id()));
    nft(
        "add table ip wall; add chain ip wall in { type filter hook input priority 0; }; add rule ip wall in iifname eth0 tcp dport 2379 reject",
    );
    site.run("deploy").exits(0).says(&["does not reach the client port of `node02`", "`ufw allow 2379/tcp`"]);
    nft("delete table ip wall");
}
