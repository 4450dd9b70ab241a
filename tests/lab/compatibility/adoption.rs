//! Clusters that `tests/lab/existing` sets up as other tools do. They are adopted, taken over, changed and rolled back.

use crate::clients::{
    assert_undisturbed, copy_files, patroni, start_inserts, start_patroni, wait_for_two_cycles, write,
};
use crate::fixture::{release_url, releases, require_micromamba};
use crate::members::node;
use crate::rewind;
use crate::rotation::Client;
use crate::site::{Ran, Site, assert_same_files, shell};
use crate::upgrades::newest_at_hand;
use crate::versions::{late_3_5, newest_of};
use crate::waiting::eventually;
use std::collections::BTreeSet;
use std::fs;
use std::process::Command;
use std::time::Duration;

const HOSTS: [usize; 3] = [1, 2, 3];

/// Writes through the host's own member, and notes each key that the cluster has acknowledged.
const WRITER: &str = "n=0; while [ ! -e /run/enough ]; do n=$((n + 1)); \
                      if /root/ctl --command-timeout 2s put w/$n $n; then echo w/$n >>/run/acknowledged; fi; sleep 0.4; done";

/// A site without an inventory, whose hosts run a cluster with this layout.
pub fn existing(site: Site, layout: &str, version: Option<&str>) -> Site {
    fs::remove_file(site.path("lab.yaml")).unwrap();
    let mut command = Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/existing"));
    let output = command
        .arg(layout)
        .arg(site.path("given"))
        .args(version)
        .env("LAB_ID", site.lab.id().to_string())
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}");
    site
}

pub fn try_adopt(site: &Site, flags: &str) -> Ran {
    try_adopt_from(site, 1, flags)
}

pub fn try_adopt_from(site: &Site, host: usize, flags: &str) -> Ran {
    let (address, identity) = (site.lab.address(host), site.lab.identity());
    site.run_with(&format!(
        "adopt {address} --cluster lab --identity {} --known-hosts known_hosts {flags}",
        identity.display()
    ))
}

/// Adopts the cluster, and has the inventory use the lab's releases.
#[track_caller]
pub fn adopt(site: &Site, flags: &str) -> Ran {
    adopt_from(site, 1, flags)
}

#[track_caller]
pub fn adopt_from(site: &Site, host: usize, flags: &str) -> Ran {
    let ran = try_adopt_from(site, host, flags).exits(0);
    eprintln!("{}\n{}", ran.report(), inventory(site));
    edit(site, "hosts:\n", &format!("release: {{ url: \"{}\" }}\nhosts:\n", release_url(&releases())));
    ran
}

pub fn inventory(site: &Site) -> String {
    fs::read_to_string(site.path("lab.yaml")).unwrap()
}

#[track_caller]
pub fn edit(site: &Site, old: &str, new: &str) {
    let text = inventory(site);
    assert!(text.contains(old), "no {old:?} in\n{text}");
    site.write_file("lab.yaml", &text.replacen(old, new, 1));
}

#[track_caller]
fn on_all(site: &Site, script: &str) -> Vec<String> {
    HOSTS.map(|host| site.lab.read(&node(host), script)).into()
}

/// The unit with its drop-ins, and the user and the command line of its process, on each host.
#[track_caller]
fn units(site: &Site, unit: &str) -> Vec<String> {
    on_all(
        site,
        &format!(
            "systemctl cat {unit}; systemctl is-enabled {unit}; ps -o user=,args= -p $(systemctl show {unit} -p MainPID --value)"
        ),
    )
}

#[track_caller]
fn assert_runs_ours(site: &Site, unit: &str) {
    for text in units(site, unit) {
        let text = text.replace(".service.d/etcd-ha-boot-check.conf", "");
        assert!(
            text.contains("\nenabled\netcd ") && text.ends_with("-ha/active/bin/etcd") && !text.contains(".service.d/"),
            "{text}"
        );
    }
}

/// Runs the old etcdctl of node01 with the v2 API.
#[track_caller]
fn v2(site: &Site, words: &str) -> String {
    site.lab.read("node01", &format!("/usr/bin/etcdctl --no-sync --endpoints http://127.0.0.1:2379 {words}"))
}

fn start_writer(site: &Site) {
    write(site, 2, "/srv/writer/run", WRITER, "root");
    site.lab
        .read("node02", "rm -f /run/enough /run/acknowledged; systemd-run --quiet --unit writer sh /srv/writer/run");
    eventually("it writes", Duration::from_secs(30), || {
        site.lab.exec("node02", "test -s /run/acknowledged").status.success()
    });
}

fn stop_writer(site: &Site) -> BTreeSet<String> {
    let script =
        "touch /run/enough; while systemctl is-active --quiet writer; do sleep 0.1; done; cat /run/acknowledged";
    site.lab.read("node02", script).lines().map(str::to_owned).collect()
}

#[track_caller]
fn assert_has(site: &Site, keys: &BTreeSet<String>) {
    for there in on_all(site, "/root/ctl get w/ --prefix --keys-only") {
        let there: BTreeSet<String> = there.lines().map(str::to_owned).collect();
        assert!(keys.is_subset(&there), "acknowledged, but missing: {:?}", keys.difference(&there));
    }
}

/// The manifest of a host with the cfssl layout, without the data that etcd itself changes.
fn files_beside_data(site: &Site, host: usize) -> String {
    site.manifest(host).lines().filter(|line| !line.contains("/etcddata/member/")).collect::<Vec<_>>().join("\n")
}

/// What works without a takeover.
#[track_caller]
fn assert_readable(site: &Site) {
    site.run("explain").exits(0);
    assert_usable(site);
}

/// The same without `explain`.
#[track_caller]
fn assert_usable(site: &Site) {
    site.run("status").exits(0).says(&["healthy"]);
    let text = inventory(site);
    let first = text.lines().find_map(|line| line.strip_prefix("  - name: ")).unwrap();
    site.run("logs -n 3").exits(0).says(&[&format!(" {first} ")]);
    site.run_with("etcdctl -i lab.yaml put adopted yes").exits(0);
    assert_eq!(site.lab.read("node01", "/root/ctl get adopted --print-value-only"), "yes");
    site.run("backup").exits(0);
    if !text.contains("read_only") {
        site.lab.read("node01", "/root/ctl del adopted");
        site.run("undelete adopted --yes").exits(0);
        assert_eq!(site.lab.read("node01", "/root/ctl get adopted --print-value-only"), "yes");
    }
    site.run("usage").exits(0);
    site.run("maintain").exits(0);
}

/// Takes the members over, returns to the old units, and takes them over again. Then changes them, and rolls that back.
#[track_caller]
fn take_over_and_back(site: &Site, unit: &str) {
    let (old, list) = (units(site, unit), site.lab.read("node01", "/root/ctl member list"));
    site.run("deploy --take-over").exits(0).is_healthy(3);
    assert_runs_ours(site, unit);
    site.run("rollback").exits(0).is_healthy(3);
    for (old, now) in old.iter().zip(units(site, unit)) {
        // A drop-in gives the data back to a user of its own.
        let lines: BTreeSet<&str> = now.lines().collect();
        assert!(old.lines().all(|line| lines.contains(line)), "was:\n{old}\nis:\n{now}");
    }
    site.run("deploy").exits(4).says(&["--take-over"]);
    site.start("deploy --take-over").kill_at(" activate: changed");
    site.start("deploy --take-over").kill_at(" restart: changed");
    site.run("deploy --take-over").exits(0).is_healthy(3);
    assert_runs_ours(site, unit);
    assert_eq!(site.lab.read("node01", "/root/ctl member list"), list);
    site.run("deploy").exits(0).is_unchanged(3);
    edit(site, "  settings:\n", "  settings:\n    max-txn-ops: 200\n");
    site.run("deploy").exits(0).is_healthy(3);
    let has_setting =
        format!("grep -ac ETCD_MAX_TXN_OPS=200 /proc/$(systemctl show {unit} -p MainPID --value)/environ || :");
    assert_eq!(on_all(site, &has_setting), ["1"; 3]);
    site.run("rollback").exits(0).is_healthy(3);
    assert_eq!(on_all(site, &has_setting), ["0"; 3]);
    edit(site, "    max-txn-ops: 200\n", "");
}

pub fn a_hand_made_cluster_is_taken_over() {
    let site = existing(Site::up(3), "cfssl", None);
    site.write(&site.inventory(1..=3));
    for (command, exit) in [("plan", 4), ("status", 3), ("explain", 1), ("backup", 1), ("destroy --yes-destroy lab", 4)]
    {
        site.run(command).exits(exit).says(&["`etcd-ha adopt`"]);
    }
    try_adopt(&site, "").exits(2).says(&["cannot write `lab.yaml`", "nothing was overwritten"]);
    fs::remove_file(site.path("lab.yaml")).unwrap();
    site.lab.read("node03", "systemctl stop etcd");
    try_adopt(&site, "").exits(0).says(&["node03: no process runs", "node03: etcd was stopped"]);
    let from_files = inventory(&site);
    shell(&site.path(""), "rm -r lab.yaml lab.pki");
    site.lab.read("node03", "systemctl start etcd");

    let files = || HOSTS.map(|host| files_beside_data(&site, host));
    let (before, pids) = (files(), site.pids());
    let found = adopt(&site, "").says(&[
        "with 3 members",
        "`auto-tls`",
        "`initial-cluster-token`",
        "http://127.0.0.1",
        "not copied: the CA key",
    ]);
    assert!(found.stdout.lines().count() <= 24, "{}", found.report());
    assert_eq!(
        inventory(&site).lines().filter(|line| !line.starts_with("release")).collect::<Vec<_>>(),
        from_files.lines().collect::<Vec<_>>()
    );
    assert!(!site.path("lab.pki/ca-key.pem").exists());
    site.run("plan").exits(0).says(&["take the member over"]);
    for command in ["deploy", "certs renew"] {
        site.run(command).exits(4).says(&["has not taken over the members on node01, node02, node03"]);
    }
    site.run("repair").exits(0).says(&["nothing to do"]);
    before.iter().zip(files()).for_each(|(before, now)| assert_same_files(before, &now));
    assert_eq!(site.pids(), pids);
    assert_readable(&site);

    start_writer(&site);
    // Our unit cannot start with this.
    let old = units(&site, "etcd");
    edit(&site, "  settings:\n", "  settings:\n    auth-token: jwt\n");
    site.run("deploy --take-over --health-timeout 20").exits(6);
    assert_eq!(units(&site, "etcd"), old);
    edit(&site, "    auth-token: jwt\n", "");
    take_over_and_back(&site, "etcd");
    site.run("certs verify").exits(0);
    site.run("certs issue --name app").exits(4).says(&["has no CA key"]);
    assert_has(&site, &stop_writer(&site));

    // The certificates lack 127.0.0.1.
    site.run("backup").exits(0);
    site.lab.read("node01", "/root/ctl put later 1");
    site.run("restore latest --yes-restore lab").exits(0).is_healthy(3);
    assert_eq!(site.lab.read("node01", "/root/ctl get later"), "");
    site.run("status --strict").exits(0);
}

pub fn etcd_3_1_moves_to_the_newest_version_and_back() {
    require_micromamba();
    let site = existing(Site::up(3), "cfssl", Some("3.1.16"));
    for words in ["set /old/a 1", "set /old/bcd 2", "set /gone 3", "rm /gone"] {
        v2(&site, words);
    }
    let keys = "2 v2 keys (/old/a, /old/bcd)";
    adopt(&site, "").says(&[keys, "another value takes precedence", "peers need no certificate", "--allow-outage"]);
    site.run("explain").exits(3).says(&["accepts clients without a certificate", "--allow-outage"]);
    site.run("backup").exits(1).says(&[&format!("no backup has the cluster's {keys}")]);
    site.write_file("lab.yaml", &(inventory(&site) + "backup: { without_v2_keys: true }\n"));
    assert_usable(&site);
    site.run("deploy --take-over").exits(4).says(&["etcd 3.1.16 is too old", "--allow-outage"]);
    let upgrade = format!("upgrade {} --allow-outage", newest_at_hand());
    site.run("upgrade 3.5.16 --allow-outage").exits(4).says(&[&format!("a snapshot cannot move {keys}")]);
    edit(&site, "    enable-v2: true\n", "");

    let (old, text) = (units(&site, "etcd"), inventory(&site));
    start_writer(&site);
    site.start(&upgrade).kill_at(" stop_found: changed");
    site.start(&upgrade).kill_at(" swap_data: changed");
    site.run(&upgrade).exits(0).is_healthy(3);
    assert_has(&site, &stop_writer(&site));
    assert_runs_ours(&site, "etcd");
    site.run("deploy").exits(0).is_unchanged(3);

    site.run("restore --undo --yes-restore lab").exits(0);
    assert_eq!(units(&site, "etcd"), old);
    assert_eq!(v2(&site, "get /old/a"), "1");
    site.write_file("lab.yaml", &text);
    site.run("status").exits(0).says(&["3.1.16"]);
    start_writer(&site);
    site.run(&upgrade).exits(0).is_healthy(3).says(&[&format!("the new members will lack {keys}")]);
    assert_has(&site, &stop_writer(&site));
}

pub fn etcd_3_3_is_taken_over_into_3_4_with_its_v2_keys() {
    require_micromamba();
    let site = existing(Site::up(3), "cfssl", Some("3.3.15"));
    v2(&site, "set /old 1");
    // The gate would take a missing applied index for a lag of so many entries.
    let request = r"PUT /v2/keys/old?value=1 HTTP/1.0\r\n\r\n";
    let put = format!("exec 3<>/dev/tcp/127.0.0.1/2379; printf \"{request}\" >&3; read -r line <&3");
    site.lab.read(
        "node01",
        &format!("bash -c 'for n in $(seq 1100); do {put}; done'; ls /app/allblue/etcddata/member/snap/*.snap"),
    );
    adopt(&site, "").says(&["1 v2 key (/old)", "instead of 3.3.15"]);
    edit(&site, &format!("version: {}", etcd::version::oldest()), "version: 3.4.23");
    site.run("deploy --take-over").exits(4).says(&["no backup has the cluster's 1 v2 key"]);
    site.write_file("lab.yaml", &(inventory(&site) + "backup: { without_v2_keys: true }\n"));
    start_writer(&site);
    site.run("deploy --take-over").exits(0).is_healthy(3);
    assert_has(&site, &stop_writer(&site));
    assert_runs_ours(&site, "etcd");
    assert_eq!(v2(&site, "get /old"), "1");
    site.run("rollback").exits(4);

    site.run(&format!("upgrade {}", late_3_5())).exits(0).is_healthy(3);
    edit(&site, "    enable-v2: true\n", "");
    site.run(&format!("upgrade {} --one-pass", newest_of(6)))
        .exits(4)
        .says(&["the cluster has 1 v2 key (/old), with which etcd 3.6 does not start"]);
}

pub fn debian_s_package_is_taken_over_and_moves_to_tls_under_patroni() {
    let site = existing(Site::up_from(3, "clients"), "debian", None);
    let hosts = HOSTS.map(|host| format!("{}:2379", site.lab.address(host))).join(",");
    for host in [1, 2] {
        start_patroni(&site, host, &format!("etcd3: {{ hosts: '{hosts}' }}"));
    }
    start_inserts(&site);
    adopt(&site, "").says(&["clients need no TLS", "peers use no TLS", "hold the package `etcd-server`"]);
    assert_readable(&site);
    start_writer(&site);
    take_over_and_back(&site, "etcd");
    assert_eq!(on_all(&site, "apt-mark showhold"), ["etcd-server"; 3]);
    assert_undisturbed(&site);

    let plain = "tls:\n  clients: http\n  peers: http\n";
    edit(&site, plain, "tls: { clients: https }\n");
    site.run("deploy").exits(4).says(&["serves clients only without TLS", "`tls: { clients: both }`"]);
    edit(&site, "clients: https", "clients: both");
    site.run("deploy").exits(4).says(&["etcd 3.4.23 may stop answering clients without TLS", "3.4.25 or later"]);
    edit(&site, "tls: { clients: both }\n", plain);
    site.run(&format!("upgrade {}", late_3_5())).exits(0).is_healthy(3);
    edit(&site, plain, "tls: { clients: both }\n");
    site.start("deploy").kill_at(" move_member: changed");
    site.run("deploy").exits(0).is_healthy(3);
    assert_eq!(site.lab.read("node01", "/root/ctl member list | grep -c 'https://[0-9.]*:2380'"), "3");
    site.run("rollback").exits(4).says(&["served peers without TLS"]);
    let keys = stop_writer(&site);
    assert_has(&site, &keys);
    assert_undisturbed(&site);

    let section = site.run("connect patroni").exits(0).stdout;
    // Patroni loads certificates only at its start. In a pause, it leaves PostgreSQL running.
    let patronictl =
        |words: &str| site.lab.read("node01", &format!("patronictl -c /etc/patroni/config.yml {words} --wait"));
    patronictl("pause");
    for host in [1, 2] {
        copy_files(&site, host, &section, "postgres");
        write(&site, host, "/etc/patroni/config.yml", &patroni(&site, host, &section), "postgres");
        site.lab.read(&node(host), "systemctl restart patroni");
        let has_run =
            "journalctl _SYSTEMD_INVOCATION_ID=$(systemctl show patroni -p InvocationID --value) | grep -q 'PAUSE: '";
        eventually("Patroni runs again", Duration::from_secs(60), || {
            site.lab.exec(&node(host), has_run).status.success()
        });
    }
    patronictl("resume");
    edit(&site, "tls: { clients: both }\n", "");
    site.run("deploy").exits(0).is_healthy(3);
    assert!(!site.lab.exec("node01", "/root/ctl --dial-timeout 1s --command-timeout 1s get a").status.success());
    let there = site.run_with("etcdctl -i lab.yaml get w/ --prefix --keys-only").exits(0).stdout;
    assert!(keys.iter().all(|key| there.lines().any(|line| line == key)), "{there}");
    wait_for_two_cycles(&site);
    assert_undisturbed(&site);
}

/// The units are instances of a template, and serve only the clients on their own hosts.
pub fn private_instances_of_a_template_are_taken_over() {
    let site = existing(Site::up(3), "debian", None);
    on_all(
        &site,
        "systemctl disable --quiet --now etcd; grep -v ^Alias /lib/systemd/system/etcd.service | sed s/%p/etcd/ >/etc/systemd/system/etcd@.service; \
         sed -i '/^ETCD_.*_CLIENT_URLS/d' /etc/default/etcd; systemctl enable --quiet --now --no-block etcd@main",
    );
    let is_up = |host| site.lab.exec(&node(host), "systemctl is-active etcd@main").status.success();
    eventually("the members run", Duration::from_secs(60), || HOSTS.into_iter().all(is_up));
    let listeners = || on_all(&site, "ss -Hltn '( sport = :2379 or sport = :2380 )' | awk '{ print $4 }' | sort");
    let (old, ports) = (units(&site, "etcd@main"), listeners());
    adopt(&site, "").says(&["every user of a host"]).never_says(&["clients need no TLS"]);
    site.run_with("etcdctl -i lab.yaml put kept yes").exits(0);
    site.run("backup").exits(0);
    site.run("deploy --take-over").exits(0).is_healthy(3);
    assert_runs_ours(&site, "etcd@main");
    assert_eq!(listeners(), ports);
    site.run("rollback").exits(0).is_healthy(3);
    assert_eq!(units(&site, "etcd@main"), old);
    site.run("deploy --take-over").exits(0).is_healthy(3);
    site.run("explain").exits(0);

    site.run("destroy --yes-destroy lab").exits(0);
    site.run("deploy").exits(0).is_healthy(3);
    site.run_with("etcdctl -i lab.yaml get kept").exits(0).says(&["yes"]);
}

pub fn a_kubespray_cluster_is_taken_over_with_its_ca_and_grows() {
    let site = existing(Site::up(3), "kubespray", None);
    adopt(&site, "--take-ca-key").says(&["etcd1", "`proxy`"]);
    assert!(inventory(&site).contains(r#"unit: ["Nice=-5", "Environment=GOMAXPROCS=2"]"#), "{}", inventory(&site));
    assert_readable(&site);
    let programs = on_all(&site, "sha256sum /usr/local/bin/etcd*");
    start_writer(&site);
    take_over_and_back(&site, "etcd");
    assert_eq!(on_all(&site, "sha256sum /usr/local/bin/etcd*"), programs);
    assert_eq!(on_all(&site, "ps -o ni= -C etcd | tr -d ' '"), ["-5"; 3]);

    // Its owner renews a certificate in its place.
    let pids = site.pids();
    site.lab.read(
        "node01",
        "cd /etc/ssl/etcd/ssl; cp member-node02.pem member-node01.pem; cp member-node02-key.pem member-node01-key.pem",
    );
    site.run("status").exits(0).says(&["the certificates"]);
    site.run("deploy").exits(0).is_healthy(3);
    site.lab.read("node01", "cmp /etc/ssl/etcd/ssl/member-node02.pem /etc/etcd-ha/active/ssl/server.pem");
    assert_eq!(site.pids(), pids);

    site.lab.start(4, "bookworm", &[]);
    site.inventory(1..=4);
    site.write_file(
        "lab.yaml",
        &format!("{}  - {{ name: etcd4, address: {} }}\n", inventory(&site), site.lab.address(4)),
    );
    site.run("deploy").exits(0).is_healthy(4);
    site.run("certs issue --name app").exits(0);
    site.run_with("etcdctl -i lab.yaml --client app get adopted").exits(0).says(&["yes"]);
    site.run("remove etcd4").exits(0).is_healthy(3);

    // The right names, but of another CA. Open connections would hide that.
    let forge = format!(
        "openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=a -addext subjectAltName=IP:{} -keyout - 2>/dev/null",
        site.lab.address(1)
    );
    let forged = crate::site::shell(&site.path(""), &forge);
    site.lab.read(
        "node01",
        &format!("cd /etc/ssl/etcd/ssl; echo '{forged}' | tee member-node01.pem >member-node01-key.pem"),
    );
    site.run("deploy --health-timeout 20").exits(6);
    site.lab.read("node01", "cd /etc/ssl/etcd/ssl; cmp member-node02.pem /etc/etcd-ha/active/ssl/server.pem");

    // Certificates of etcd-ha keep the names.
    let without = |text: &str, words: &[&str]| -> String {
        text.split_inclusive('\n').filter(|line| !words.iter().any(|word| line.contains(word))).collect()
    };
    let issued = without(&inventory(&site), &[" certificates:", "/etc/ssl/etcd"]);
    site.write_file("lab.yaml", &without(&issued, &["extra_names"]));
    site.run("deploy").exits(4).says(&["would lose the names node01, node02, node03"]);
    site.write_file("lab.yaml", &issued);
    site.run("deploy").exits(0).is_healthy(3);
    let served = pki::Profile::of(&site.lab.read("node01", "cat /etc/etcd-ha/active/ssl/server.pem")).unwrap();
    assert!(served.common_name == "etcd1" && served.covers("node01"), "{served:?}");

    assert_has(&site, &stop_writer(&site));
}

pub fn a_configuration_file_with_a_password_is_taken_over() {
    let site = existing(Site::up(3), "yaml", None);
    try_adopt(&site, "--file none.yaml").exits(0).says(&["authentication is enabled", "`auth: "]);
    shell(&site.path(""), "rm -r none.yaml ./*.pki");
    site.write_file("wrong", "other\n");
    try_adopt(&site, "--etcd-password-file wrong").exits(2).says(&["authentication failed"]);
    try_adopt(&site, "--etcd-password-file given/password --take-ca-key").exits(4).says(&["no host has"]);
    let password = fs::read_to_string(site.path("given/password")).unwrap();
    adopt(&site, "--etcd-password-file given/password")
        .says(&["k8s-etcd", "`log-outputs`"])
        .never_says(&[password.trim()]);
    assert!(!inventory(&site).contains(password.trim()));
    assert_readable(&site);
    // The old member's user must keep its access: etcd ends if it cannot list its files, which it does every 30 s.
    site.lab.read("node02", "chgrp dcs /data; chmod 710 /data");
    site.run("plan").exits(0).says(&["let others pass `/data`"]);
    start_writer(&site);
    take_over_and_back(&site, "k8s-etcd");
    assert_eq!(site.lab.read("node02", "stat -c '%U:%G %a' /data"), "root:dcs 711");

    edit(&site, "hosts:\n", "backup: { schedule: '2099-01-01' }\nhosts:\n");
    site.run("deploy").exits(0).is_healthy(3);
    on_all(&site, "systemctl start k8s-etcd-ha-backup");
    site.run("backup verify latest").exits(0).says(&["/var/backups/"]);
    site.lab.read("node03", "systemctl stop k8s-etcd; rm -r /data/etcd/member");
    site.run("repair").exits(0).is_healthy(3);
    site.lab.run(&["reboot", "node01"]);
    site.wait_until_healthy();
    assert_has(&site, &stop_writer(&site));
}

/// The peers have a CA of their own, and clients log in with a password.
pub fn a_cluster_without_its_ca_key_gets_a_ca_of_etcd_ha() {
    let site = existing(Site::up(3), "yaml", None);
    adopt(&site, "--etcd-password-file given/password");
    site.run("certs rotate-ca").exits(4).says(&["--take-over"]);
    site.run("deploy --take-over").exits(0);
    site.run("certs renew").exits(4).says(&["managed elsewhere"]);
    let (old, written) = (Client::with_files_of(&site, "admin", "old"), inventory(&site));
    start_writer(&site);
    shell(&site.path(""), "cp -a lab.pki old.pki");
    site.run("certs rotate-ca").exits(0).is_healthy(3);
    shell(&site.path(""), "mv lab.pki own.pki; mv old.pki lab.pki");
    site.run("deploy").exits(4).says(&["a rotation is under way"]);
    shell(&site.path(""), "rm -r lab.pki; mv own.pki lab.pki");
    site.run("certs rotate-ca --abort").exits(0).is_healthy(3);
    site.run("deploy").exits(0).is_unchanged(3);
    site.run("certs rotate-ca").exits(0).is_healthy(3);
    assert_has(&site, &stop_writer(&site));

    site.run("certs rotate-ca --finish --yes").exits(0).is_healthy(3).says(&["removed `certificates` from lab.yaml"]);
    old.assert_is_refused();
    site.run("certs verify").exits(0).says(&["6 of 6"]);
    site.run("certs renew").exits(0).is_healthy(3);
    // With etcd-ha's certificates, the members can require the peers' name and read a revocation list.
    site.run("deploy").exits(0).is_healthy(3);
    for variable in ["ETCD_PEER_CERT_ALLOWED_CN", "ETCD_CLIENT_CRL_FILE"] {
        on_all(&site, &format!("grep -z ^{variable}= /proc/$(pidof etcd)/environ"));
    }
    site.run("deploy").exits(0).is_unchanged(3);
    // The old inventory names the files of the dropped CA.
    site.write_file("lab.yaml", &written);
    site.run("deploy").exits(4).says(&["remove `certificates` from the inventory"]);
}

pub fn a_static_pod_of_kubeadm_is_adopted_for_reading() {
    require_micromamba();
    let site = existing(Site::up(1), "kubeadm", None);
    let (files, process) = (site.manifest(1), site.lab.read("node01", "pgrep -x etcd"));
    // The pod is a stand-in without a kubelet. Its inventory is as earlier releases wrote it.
    let forbid_changes = || edit(&site, "managed_by: kubeadm", "read_only: true");
    adopt(&site, "").says(&["kubeadm keeps settings", "is a pod", "not copied: the CA key"]);
    forbid_changes();
    assert_readable(&site);
    crate::slowness::assert_complete_report(&site);
    site.lab.read("node01", "/root/ctl put lost found && /root/ctl del lost");
    assert_eq!(rewind::value_in(&site, &rewind::rewind_largest(&site, "--prefix lost").1, "lost"), "found");
    for command in [
        "undelete lost --yes",
        "deploy --take-over",
        "restart",
        "stop --yes",
        "rollback",
        "restore latest --yes-restore lab",
        "recover",
        "destroy --yes-destroy lab",
    ] {
        site.run(command).exits(4).says(&["adopted for reading only", "managed_by: kubeadm"]);
    }
    assert_same_files(&files, &site.manifest(1));
    assert_eq!(site.lab.read("node01", "pgrep -x etcd"), process);

    site.lab.read("node01", "pkill -x etcd; while pgrep -x etcd; do sleep 0.1; done");
    let (written, files) = (inventory(&site), site.manifest(1));
    shell(&site.path(""), "rm -r lab.yaml lab.pki");
    adopt(&site, "").says(&["no process runs", "the kubelet does not run"]);
    forbid_changes();
    site.run("explain").says(&["kubeadm init phase etcd local --config"]);
    assert_eq!(inventory(&site), written);
    site.run("backup").exits(0).says(&["unconfirmed copy"]);
    site.run_with("backup get -i lab.yaml latest adopted").exits(0).says(&["yes"]);
    assert_same_files(&files, &site.manifest(1));
    site.lab.read("node01", "mkdir -p /var/lib/rancher/k3s/server");
    site.run("status").exits(3).never_says(&["deploy"]);
    site.run("explain").exits(3).never_says(&["deploy", "etcd-ha repair", "etcd-ha restore"]);
    try_adopt(&site, "--file other.yaml").exits(4).says(&["belongs to k3s", "`k3s etcd-snapshot`"]);
}
