//! Clusters that the released programs have deployed. `make compat` builds those programs, and runs these tests.

use crate::defaults::{logged_retentions, run_round};
use crate::ended_access::{heal_lockout, use_ca_with_counted_serials};
use crate::layout1;
use crate::members::{Members, node};
use crate::peer_port::{answers, assert_peer_ports_are_closed, command_of_strict_status, files_of_client};
use crate::site::{Inventory, Ran, Site, shell};
use crate::upgrades::newest_releases;
use crate::versions::default_version;
use semver::Version;
use std::path::PathBuf;
use std::time::Duration;

/// The folder with the released programs.
pub fn programs() -> Option<PathBuf> {
    std::env::var_os("ETCD_HA_RELEASED").map(PathBuf::from)
}

#[track_caller]
fn run_released(site: &Site, commit: &str, words: &str) -> Ran {
    let program = programs().unwrap().join(format!("etcd-ha-{commit}"));
    let output = site.command_of(&program, &format!("{words} -i lab.yaml")).output().unwrap();
    Ran::new(words, &output, Duration::ZERO).exits(0)
}

/// A cluster that the release has deployed, and then upgraded and changed.
fn deployed_by(commit: &str) -> Site {
    let site = Site::up_with(3, "3.5.16");
    let mut inventory = site.inventory(1..=3);
    inventory.version = "3.4.23".to_owned();
    site.write(&inventory);
    run_released(&site, commit, "deploy");
    for interval in [110, 120] {
        site.write_settings(&format!("heartbeat-interval: {interval}"));
        run_released(&site, commit, "deploy");
    }
    site
}

/// Changes, rolls back, backs up, restores and upgrades the cluster with the present program.
fn manage(site: &Site) {
    let members = Members::of(site, 3);
    site.run("backup list").exits(0).says(&["3.4.23-to-3.5.16.db"]);
    assert!(site.run("history").exits(0).stdout.matches("deploy").count() >= 3);
    site.run("deploy").exits(0).is_healthy(3);
    let writer = members.writer("changed");
    site.write_settings("heartbeat-interval: 130");
    site.run("deploy").exits(0).is_healthy(3);
    members.assert_variable("ETCD_HEARTBEAT_INTERVAL", Some("130"));
    site.run("rollback").exits(0).is_healthy(3);
    members.assert_variable("ETCD_HEARTBEAT_INTERVAL", Some("120"));
    members.etcdctl(1, "put key saved");
    site.run("backup").exits(0);
    writer.stop();
    members.etcdctl(1, "put key later");
    site.run("restore latest --yes-restore lab").exits(0).is_healthy(3);
    assert_eq!(members.etcdctl(2, "get key --print-value-only"), "saved");
    members.assert_healthy();

    let last: Version = default_version().parse().unwrap();
    let steps = newest_releases(&site.version.parse().unwrap()).into_iter().filter(|step| step.minor < last.minor);
    let via: String = steps.map(|step| format!(" --via {step}")).collect();
    site.run(&format!("upgrade {last}{via}")).exits(0).is_healthy(3);
    assert_eq!(members.etcdctl(2, "get key --print-value-only"), "saved");
    members.assert_healthy();
}

pub fn a_cluster_of_5154f56_is_managed() {
    let site = deployed_by("5154f56");
    let read = |path: &str| site.lab.read("node01", &format!("cat {path}")) + "\n";
    let written = read("/etc/etcd/etcd.conf");
    let value = |name: &str| written.lines().find_map(|line| line.strip_prefix(name)).unwrap();
    let own = ["ETCD_INITIAL_CLUSTER_TOKEN=", "HA_CLUSTER_ID=", "HA_GENERATION="].map(value);
    assert_eq!(written, layout1::environment(&site, 1, 120, own));
    assert_eq!(read("/etc/systemd/system/etcd.service"), layout1::UNIT);
    layout1::read_and_move(&site);
    manage(&site);
}

fn manage_after_a_restore_by(commit: &str) {
    let site = deployed_by(commit);
    let members = Members::of(&site, 3);
    run_released(&site, commit, "backup");
    members.etcdctl(1, "put undone kept");
    run_released(&site, commit, "restore latest --yes-restore lab");
    site.run("backup verify latest").exits(0);
    site.run("restore --undo --yes-restore lab").exits(0).is_healthy(3);
    assert_eq!(members.etcdctl(2, "get undone --print-value-only"), "kept");
    manage(&site);
}

pub fn a_cluster_of_b637715_is_managed() {
    manage_after_a_restore_by("b637715");
}

pub fn a_cluster_of_0e1f788_is_managed() {
    manage_after_a_restore_by("0e1f788");
}

pub fn a_cluster_of_0d8ec60_is_managed() {
    manage_after_a_restore_by("0d8ec60");
}

pub fn a_cluster_of_c458ed77_is_managed() {
    manage_after_a_restore_by("c458ed77");
}

pub fn a_cluster_of_d37e848e_is_managed() {
    manage_after_a_restore_by("d37e848e");
}

pub fn a_cluster_of_fca9e81e_is_managed() {
    manage_after_a_restore_by("fca9e81e");
}

pub fn a_cluster_of_706a41e1_is_managed() {
    manage_after_a_restore_by("706a41e1");
}

pub fn a_deploy_over_706a41e1_adds_the_check_after_a_boot_without_a_restart() {
    let site = deployed_by("706a41e1");
    let pids = site.pids();
    site.run("deploy").exits(0).is_healthy(3);
    assert_eq!(site.pids(), pids);
    site.run("deploy").exits(0).is_unchanged(3);
    for host in ["node02", "node03"] {
        site.lab.run(&["kill", host]);
    }
    site.run("recover --without node02,node03 --yes-restore lab").exits(0);
    for host in ["node02", "node03"] {
        site.lab.run(&["start", host]);
    }
    crate::returning_hosts::assert_stay_down(&Members::of(&site, 3), [2, 3]);
}

pub fn a_deploy_over_706a41e1_keeps_the_backups_and_adds_the_maintenance_without_a_restart() {
    let site = Site::up(3).with_release();
    site.write_settings("quota-backend-bytes: 32MiB");
    run_released(&site, "706a41e1", "deploy");
    let list_backups = || (1..=3).flat_map(|host| crate::defaults::backups_on(&site, host)).collect::<Vec<_>>();
    crate::defaults::run_round(&site, 3);
    let (pids, earlier_backups) = (site.pids(), list_backups());
    site.run("deploy").exits(0).is_healthy(3);
    assert_eq!(site.pids(), pids);
    site.run("deploy").exits(0).is_unchanged(3);
    for _ in 0..3 {
        crate::defaults::run_round(&site, 3);
    }
    assert!(earlier_backups.len() == 1 && list_backups().contains(&earlier_backups[0]));
    assert!((1..=3).all(|host| !crate::defaults::backups_on(&site, host).is_empty()));
    crate::auto_maintain::fill_with_history(&site);
    let is_compacted = || !crate::auto_maintain::has_oldest_history(&site);
    crate::waiting::eventually("the members compact", std::time::Duration::from_secs(120), is_compacted);
    assert_eq!(Members::of(&site, 3).etcdctl(1, "get big --keys-only"), "big");
}

pub fn a_lockout_by_706a41e1_is_repaired() {
    let site = Site::up(3).with_release();
    use_ca_with_counted_serials(&site);
    run_released(&site, "706a41e1", "deploy");
    shell(&site.path(""), "mkdir -p lab.pki/clients; cp old.crt lab.pki/clients/old.pem");
    // It fails once the members refuse its own certificate.
    let program = programs().unwrap().join("etcd-ha-706a41e1");
    site.command_of(&program, "certs revoke old -i lab.yaml --yes").output().unwrap();
    heal_lockout(&site);
}

/// A cluster of `fca9e81e` with authentication and the client `app`. Its peer ports admit that client.
fn with_open_peer_ports(site: Site, hosts: usize) -> Site {
    write_with_users(&site, hosts, "");
    run_released(&site, "fca9e81e", "deploy");
    run_released(&site, "fca9e81e", "certs issue --name app");
    assert!(answers(&site, 1, 2380, &files_of_client(&site, "app")));
    site
}

/// The three members, asked with the admin's certificate. Their own certificates have no rights.
fn members_as_admin(site: &Site) -> Members<'_> {
    for file in ["admin.pem", "admin-key.pem"] {
        let text = std::fs::read_to_string(site.path("lab.pki").join(file)).unwrap();
        for host in 1..=3 {
            site.lab.read(&node(host), &format!("cat >/root/{file} <<'END'\n{text}END\n"));
        }
    }
    Members { flags: "--cert /root/admin.pem --key /root/admin-key.pem", ..Members::of(site, 3) }
}

fn write_with_users(site: &Site, hosts: usize, settings: &str) {
    let sections = "auth: { enabled: true }\nclients: { app: { write: [/app/] } }\n".to_owned();
    site.write(&Inventory { sections, settings: settings.to_owned(), ..site.inventory(1..=hosts) });
}

pub fn one_deploy_closes_the_peer_ports_of_fca9e81e() {
    let site = with_open_peer_ports(Site::up(4).with_release(), 3);
    let members = members_as_admin(&site);
    let app = files_of_client(&site, "app");
    run_released(&site, "fca9e81e", "certs issue --name gone");
    run_released(&site, "fca9e81e", "certs revoke gone");

    // Without the CA key, a deploy does all else.
    let pids = site.pids();
    shell(
        &site.path("lab.pki"),
        "mv ca-key.pem ../plain; openssl pkcs8 -topk8 -in ../plain -out ca-key.pem -passout pass:secret",
    );
    site.run("deploy").exits(0).says(&["the port for peers admits clients"]);
    assert_eq!(site.pids(), pids);
    site.run("status --strict").exits(3);
    shell(&site.path("lab.pki"), "mv ../plain ca-key.pem");

    write_with_users(&site, 3, "heartbeat-interval: 120");
    let writer = members.writer("closing");
    let ran = site.run("deploy --probe").exits(0).is_healthy(3).served_clients();
    writer.stop();
    assert_eq!(ran.stderr.matches(" restart: changed").count(), 3, "{}", ran.report());
    assert_eq!(ran.failed_writes(), 0, "{}", ran.report());
    assert_peer_ports_are_closed(&site, &[1, 2, 3], &app);
    assert_eq!(logged_retentions(&site, 3), ["24h0m0s"; 3]);
    ran.says(&["before compaction begins"]);
    run_round(&site, 3);
    site.run("status --strict").exits(0).never_says(&["none yet"]);

    site.run("rollback").exits(0).is_healthy(3);
    members.assert_variable("ETCD_HEARTBEAT_INTERVAL", None);
    assert_peer_ports_are_closed(&site, &[1, 2, 3], &app);
    write_with_users(&site, 4, "");
    site.run("deploy").exits(0).is_healthy(4);
    assert_peer_ports_are_closed(&site, &[4], &app);

    let program = programs().unwrap().join("etcd-ha-fca9e81e");
    let output = site.command_of(&program, "certs renew -i lab.yaml").output().unwrap();
    Ran::new("certs renew", &output, Duration::ZERO).exits(4).says(&["format 3", "use a newer etcd-ha"]);
}

pub fn a_pki_folder_of_fca9e81e_restores_without_its_passphrase() {
    let site = with_open_peer_ports(Site::up(3).with_release(), 3);
    let app = files_of_client(&site, "app");
    shell(&site.path(""), "cp -a lab.pki old");
    site.run("deploy").exits(0);
    members_as_admin(&site).etcdctl(1, "put key kept");
    site.run("backup").exits(0);
    shell(
        &site.path(""),
        "mv lab.pki current; mv old lab.pki
        openssl pkcs8 -topk8 -in current/ca-key.pem -out lab.pki/ca-key.pem -passout pass:secret",
    );
    site.lab
        .read("node03", "systemctl disable --now etcd; rm -r /etc/etcd /var/lib/etcd /etc/systemd/system/etcd.service");

    site.run("restore latest --yes-restore lab").exits(0).says(&["the port for peers admits clients"]);
    assert_eq!(members_as_admin(&site).etcdctl(3, "get key --print-value-only"), "kept");
    shell(&site.path(""), "rm -r lab.pki; mv current lab.pki");
    site.run_printed_line(&command_of_strict_status(&site, "deploy")).exits(0);
    assert_peer_ports_are_closed(&site, &[1, 2, 3], &app);
}

pub fn a_killed_deploy_over_fca9e81e_keeps_the_cluster_healthy() {
    let site = with_open_peer_ports(Site::up(3).with_release(), 3);
    let members = members_as_admin(&site);
    write_with_users(&site, 3, "heartbeat-interval: 110");
    run_released(&site, "fca9e81e", "deploy");
    let writer = members.writer("killed");
    for step in
        ["certificates", "stage_config", "activate_certificates", "stage_config", "activate", "restart", "restart"]
    {
        site.start("deploy -v").kill_at(&format!(" {step}: changed"));
        site.wait_until_healthy();
    }
    // One member still admits clients, and has files from before the name.
    let rollback = site.run("rollback");
    assert!(matches!(rollback.code, Some(0 | 4)), "{}", rollback.report());
    writer.stop();
    members.assert_healthy();
    let writer = members.writer("finished");
    site.run("deploy").exits(0).is_healthy(3);
    writer.stop();
    assert_peer_ports_are_closed(&site, &[1, 2, 3], &files_of_client(&site, "app"));
    let pids = site.pids();
    site.run("certs revoke app").exits(0);
    assert_eq!(site.pids(), pids);
}

pub fn small_clusters_of_fca9e81e_wait_for_an_outage() {
    let site = with_open_peer_ports(Site::up(2).with_release(), 2);
    let pids = [site.pid(1), site.pid(2)];
    site.run("deploy").exits(0).says(&["--allow-outage", "install the backup timer", "lack the default compaction"]);
    assert_eq!([site.pid(1), site.pid(2)], pids);
    site.run_printed_line(&command_of_strict_status(&site, "deploy")).exits(0);
    assert_peer_ports_are_closed(&site, &[1, 2], &files_of_client(&site, "app"));
    site.run("status --strict").exits(0);
    drop(site);

    let site = with_open_peer_ports(Site::up(1).with_release(), 1);
    let pid = site.pid(1);
    site.run("deploy").exits(0);
    site.run("deploy").exits(0).is_unchanged(1);
    assert_eq!(site.pid(1), pid);
    write_with_users(&site, 1, "heartbeat-interval: 120");
    let ran = site.run("deploy").exits(0);
    assert_eq!(ran.stderr.matches(" restart: changed").count(), 1, "{}", ran.report());
    assert_peer_ports_are_closed(&site, &[1], &files_of_client(&site, "app"));
    site.run("status --strict").exits(0);
}

pub fn a_prefix_that_c458ed77_granted_is_replaced() {
    let site = Site::up(1).with_release();
    run_released(&site, "c458ed77", "deploy");
    run_released(&site, "c458ed77", "connect client --name shop --prefix /old/");
    site.run_with("etcdctl -i lab.yaml role grant-permission shop read /shared/ --prefix").exits(0);
    site.run("connect client --name shop --prefix /new/ --all-keys").exits(0).says(&["loses", "/old/"]);
    site.run_with("etcdctl -i lab.yaml role get shop").says(&["/shared/", "/new/"]).never_says(&["/old/"]);
}

pub fn a_deploy_over_0d8ec60_restarts_each_member_once() {
    deploy_with_one_restart_over("0d8ec60");
}

pub fn a_deploy_over_c458ed77_restarts_each_member_once() {
    deploy_with_one_restart_over("c458ed77");
}

pub fn a_deploy_over_d37e848e_restarts_each_member_once() {
    deploy_with_one_restart_over("d37e848e");
}

fn deploy_with_one_restart_over(commit: &str) {
    let site = Site::up(3).with_release();
    let mut inventory = site.inventory(1..=3);
    inventory.etcd = "metrics: {}".to_owned();
    inventory.sections = "unit: [Nice=1]\n".to_owned();
    inventory.hosts[0].2 = "extra_names: [etcd.lab.test]".to_owned();
    for interval in [110, 120] {
        inventory.settings = format!("heartbeat-interval: {interval}");
        site.write(&inventory);
        run_released(&site, commit, "deploy");
    }
    // The default job would be a change of the spec, which the rollback would undo instead.
    inventory.sections += "auto_maintain: false\nbackup: { schedule: never }\n";
    site.write(&inventory);
    let pids = site.pids();
    site.run("deploy --limit node01,node02,node03").exits(0).is_unchanged(3);
    assert_eq!(site.pids(), pids);
    site.lab.read("node01", "grep -q etcd.lab.test /etc/etcd-ha.d/*.spec");
    let ran = site.run("deploy").exits(0).is_healthy(3);
    assert_eq!(ran.stderr.matches(" restart: changed").count(), 3, "{}", ran.report());
    site.run("plan --detailed-exitcode").exits(0);
    if commit == "0d8ec60" {
        // That release has stored no spec, so only its files could return, and those leave the peer port open to clients.
        let pids = site.pids();
        site.run("rollback").exits(4).says(&["the name that peers need"]);
        assert_eq!(site.pids(), pids);
        site.write(&Inventory { settings: "heartbeat-interval: 110".to_owned(), ..inventory });
        site.run("deploy").exits(0).is_healthy(3);
    } else {
        site.run("rollback").exits(0).is_healthy(3);
    }
    Members::of(&site, 3).assert_variable("ETCD_HEARTBEAT_INTERVAL", Some("110"));
}

pub fn releases_that_check_formats_refuse_a_compressed_backup() {
    let site = Site::up(1).with_release();
    let storage = crate::s3::S3::up(&site);
    site.run("deploy").exits(0);
    let plain = crate::adoption::inventory(&site);
    let bucket = format!(
        "to: 's3://backups/lab', endpoint: '{}', ca: s3.pem, credentials: {{ file: s3.env }}",
        storage.endpoint()
    );
    for target in ["to: kept", &bucket] {
        let write_inventory = |more: &str| {
            site.write_file("lab.yaml", &format!("{plain}backup: {{ {more} targets: [{{ {target} }}] }}\n"))
        };
        for (more, value) in [("", "older"), ("compress: true,", "newer")] {
            write_inventory(more);
            site.run_with(&format!("etcdctl -i lab.yaml put key {value}")).exits(0);
            site.run("backup").exits(0);
        }
        write_inventory("");
        assert_eq!(site.run("backup get latest key").exits(0).stdout, "newer");
        for commit in ["c458ed77", "0d8ec60", "0e1f788"] {
            let program = programs().unwrap().join(format!("etcd-ha-{commit}"));
            let output = site.command_of(&program, "backup get latest key -i lab.yaml").output().unwrap();
            Ran::new(commit, &output, Duration::ZERO).exits(4).says(&["format 2", "use a newer etcd-ha"]);
        }
    }
}
