//! Tests that have the machine to themselves. They require that no write fails, and that the leader goes last.

use crate::change::assert_restarted_one_by_one;
use crate::clients::{copy_files, write};
use crate::fixture::Lab;
use crate::members::{Members, node};
use crate::site::{Inventory, Ran, Site};
use crate::versions::{late_3_5, newest_of, version_of};
use crate::waiting::eventually;
use common::testing::in_time;
use std::process::Command;
use std::time::Duration;

pub use crate::auto_maintain::{history_never_stops_writes, history_never_stops_writes_with_authentication};
pub use crate::control_plane::a_follower_sends_an_api_server_away_before_it_stops;
pub use crate::edits::five_edits_surprise_no_client;
pub use crate::slowness::{
    a_frozen_leader_is_a_cause_and_a_rolling_change_is_none,
    a_leader_that_is_still_frozen_gets_the_election_after_a_run, nine_of_ten_causes_are_named,
    plain_explain_names_a_disk_that_is_slow_now,
};
// Three control planes need both cores.
pub use crate::kubeadm::{
    kubeadm_and_the_backup_job_keep_working, kubeadm_follows_printed_steps_and_shrinks_to_one_node,
    kubeadm_gets_keys_and_members_back, kubeadm_has_no_stale_list_or_watch_after_a_killed_restore_or_undo,
    kubeadm_nodes_with_the_cis_owner_are_rescued,
};
// A busy machine may miss that a host is far.
pub use crate::far::{
    a_release_and_a_snapshot_cross_a_slow_link_only_once_and_compressed, hosts_that_are_far_from_each_other_get_uploads,
};
// It reads all processes of the machine in turn, and would miss short ones beside other labs.
pub use crate::power::hosts_reboot_one_after_the_other;
pub use crate::probe::the_probe_reports_failed_and_delayed_writes;
pub use crate::round_trips::scripts_and_queries_are_counted;
pub use crate::secrets::keys_and_passwords_are_only_in_their_own_files;
pub use crate::upgrades::a_member_that_is_marked_as_removed_joins_again_before_3_6;
pub use crate::upgrades::a_used_cluster_reaches_the_newest_series;

#[track_caller]
fn without_failed_writes(ran: Ran) -> Ran {
    let ran = ran.exits(0).is_healthy(3);
    assert_eq!(ran.failed_writes(), 0, "{}", ran.report());
    ran
}

/// Checks that a plan changes the leader last.
#[track_caller]
fn assert_order(plan: &Ran, leader: usize) {
    let others = (1..=3).filter(|&host| host != leader);
    let order: Vec<String> = others.chain([leader]).map(node).collect();
    let line = format!("one member at a time: {}", order.join(", "));
    assert!(plan.stdout.lines().any(|said| said == line), "expected {line:?}\n{}", plan.report());
}

/// Deploys an inventory while clients write.
#[track_caller]
fn deploy_under_load(members: &Members<'_>, inventory: &Inventory, prefix: &str) {
    let site = members.site;
    site.write(inventory);
    let pids: Vec<_> = members.hosts.iter().map(|&host| site.pid(host)).collect();
    let leader = members.leader();
    let writers = members.hosts.iter().map(|&host| members.writer(&format!("{prefix}{host}"))).collect::<Vec<_>>();
    let ran = site.run("deploy --probe --one-pass");
    let written: usize = writers.into_iter().map(crate::writer::Writer::stop).sum();
    without_failed_writes(ran).says(&["move leadership to", "restart etcd: the "]);
    assert!(written > members.hosts.len() * 5, "only {written} writes got through");
    assert_eq!(assert_restarted_one_by_one(members, &pids), leader, "the former leader was not last");
    members.assert_healthy();
    site.run("deploy").exits(0).is_unchanged(3);
}

pub fn no_write_fails_in_a_rolling_change() {
    let site = Site::deployed();
    let members = Members::of(&site, 3);
    members.etcdctl(1, "put before kept");

    let mut inventory = site.inventory(1..=3);
    inventory.settings = "heartbeat-interval: 150\nelection-timeout: 1500".to_owned();
    site.write(&inventory);
    let before = site.host_states(1..=3);
    let leader = members.leader();
    let plan = site.run("plan --detailed-exitcode").exits(10).says(&[
        "+ETCD_HEARTBEAT_INTERVAL=150",
        "+ETCD_ELECTION_TIMEOUT=1500",
        "restart etcd: the configuration was changed",
        "nothing was changed",
    ]);
    assert_order(&plan, leader);
    for command in ["restart --dry-run", "reboot --all --dry-run"] {
        assert_order(&site.run(command).exits(0), leader);
    }
    site.assert_unchanged(&before);
    deploy_under_load(&members, &inventory, "settings");
    members.assert_variable("ETCD_HEARTBEAT_INTERVAL", Some("150"));
    assert_eq!(members.etcdctl(2, "get before --print-value-only"), "kept");
}

/// From 3.4 to an early 3.5, to its latest patch release, and through each later minor version at hand.
pub fn no_write_fails_in_a_minor_or_a_patch_upgrade() {
    let site = Site::deployed_with(&version_of("bookworm"));
    let members = Members::of(&site, 3);
    members.etcdctl(1, "put before kept");
    let upgrade = |version: String| {
        let inventory = Inventory { version: version.clone(), ..site.inventory(1..=3) };
        deploy_under_load(&members, &inventory, &format!("{version}-"));
        for host in 1..=3 {
            assert_eq!(members.binary(host), format!("/opt/etcd/releases/{version}/etcd"));
        }
        assert_eq!(members.etcdctl(2, "get before --print-value-only"), "kept");
    };
    upgrade(version_of("trixie"));
    upgrade(late_3_5());
    upgrade(newest_of(6));
    upgrade(newest_of(7));
}

pub fn no_write_fails_in_a_rotation_of_the_ca() {
    crate::rotation::rotate_under_load(&Site::deployed(), without_failed_writes);
}

/// The test has to connect the hosts again within the run's wait.
pub fn a_host_that_answers_within_the_wait_is_not_taken_for_dead() {
    crate::silent_hosts::replace_and_recover_beside_hosts_that_answer_late();
}

pub fn no_write_fails_in_a_replacement_and_silent_hosts_cost_only_a_timeout() {
    let site = Site::deployed();
    let members = Members::of(&site, 3);
    let leader = members.leader();
    let follower = node(leader % 3 + 1);
    site.run("backup").exits(0).says(&["snapshot of node"]).never_says(&[&format!("snapshot of {}", node(leader))]);
    let writer = members.writer("replaced");
    site.lab.read(&follower, "systemctl stop etcd; rm -r /var/lib/etcd/member");
    without_failed_writes(site.run(&format!("replace {follower} --probe")));
    writer.stop();
    members.assert_healthy();
    // Without other labs, the default timeout is enough.
    site.run_with("status -i lab.yaml").exits(0);

    site.lab.read(&follower, "systemctl kill -s STOP etcd");
    in_time(site.run("health --timeout 2").exits(3).says(&["no answer to `connect` within 2 s"]).took, 15);
    site.lab.run(&["kill", &follower]);
    in_time(site.run_with("status -i lab.yaml").exits(3).says(&["unreachable"]).took, 8);
    in_time(site.run("health").exits(3).says(&["2 of 3 members healthy"]).took, 15);
    in_time(site.run("deploy").exits(1).says(&[&format!("{follower} preflight: failed")]).took, 15);
}

/// The host's disk loses what was not synced. A host that shuts down in another lab would sync it, too.
pub fn a_power_cut_loses_nothing_that_a_run_has_reported() {
    if !Command::new("losetup").arg("--find").output().is_ok_and(|output| output.status.success()) {
        eprintln!("skipped: there is no loop device");
        return;
    }
    let lab = Lab::empty();
    lab.start(1, "bookworm", &[("LAB_DISK", "loop")]);
    let site = Site::on(lab, 1);
    let members = Members::of(&site, 1);
    let cut_power = || ["kill", "start"].map(|verb| site.lab.run(&[verb, "node01"]));
    let survives = |words: &str| {
        site.run(words).exits(0).is_healthy(1);
        cut_power();
        eventually("etcd starts by itself", Duration::from_secs(60), || {
            site.lab.exec("node01", "systemctl is-active etcd").status.success()
        });
        site.run("plan --detailed-exitcode").exits(0);
    };
    let set = |settings: &str| site.write(&Inventory { settings: settings.to_owned(), ..site.inventory(1..=1) });
    survives("deploy");
    members.etcdctl(1, "put key saved");
    site.run("backup").exits(0);
    members.etcdctl(1, "put key later");
    set("heartbeat-interval: 120");
    survives("deploy");
    survives("restore latest --yes-restore lab");
    assert_eq!(members.etcdctl(1, "get key --print-value-only"), "saved");

    // The control: without `sync`, the same cut loses the change.
    site.lab.read("node01", "mount --bind /usr/bin/true /usr/bin/sync");
    set("heartbeat-interval: 130");
    site.run("deploy").exits(0);
    cut_power();
    assert!(!site.lab.exec("node01", "grep INTERVAL=130 /etc/etcd/active/etcd.conf").status.success());
}

/// Writes through the HTTP gateways of all members all the time, as many clients do, and prints errors in their answers.
const WRITER: &str = r#"
import http.client, ssl, sys, threading, time
folder = "/etc/patroni/etcd/"
tls = ssl.create_default_context(cafile=folder + "ca.pem")
tls.load_cert_chain(folder + "cert.pem", folder + "key.pem")
def write(host):
    while True:
        try:
            connection = http.client.HTTPSConnection(host, 2379, timeout=5, context=tls)
            while True:
                connection.request("POST", "/v3/kv/put", '{"key": "YQ==", "value": "YQ=="}')
                answer = connection.getresponse()
                text = answer.read()
                if answer.status != 200:
                    print(text, flush=True)
        except (OSError, http.client.HTTPException):
            time.sleep(0.01)
for host in sys.argv[1:] * 4:
    threading.Thread(target=write, args=[host]).start()
"#;

/// Patroni demotes its primary after this error. If etcd waits for a CPU when it should stop, clients come back and can still get it.
pub fn restarts_cause_no_malformed_answer_at_the_http_gateway() {
    let site = Site::up_from(3, "clients").with_release();
    site.run("deploy").exits(0);
    site.run("certs issue --name patroni").exits(0);
    copy_files(&site, 1, &site.run("connect patroni").exits(0).stdout, "postgres");
    write(&site, 1, "/srv/write.py", WRITER, "root");
    let hosts = [1, 2, 3].map(|host| site.lab.address(host)).join(" ");
    site.lab.read(
        "node01",
        &format!("systemd-run --quiet --unit=write sh -c 'exec python3 /srv/write.py {hosts} >/tmp/errors'"),
    );
    for _ in 0..3 {
        site.run("restart").exits(0);
    }
    let errors = site.lab.read("node01", "systemctl stop write; cat /tmp/errors");
    assert!(!errors.contains("malformed header"), "{errors}");
    let written = Members::of(&site, 3).etcdctl(1, "get a -w fields");
    let version = written.lines().find_map(|line| line.strip_prefix("\"Version\" : ")).unwrap();
    assert!(version.parse::<u32>().unwrap() > 100, "{written}");
}

/// Patroni demotes its primary if a member that stops waits long for a CPU.
pub fn patroni_keeps_its_primary_through_a_takeover_and_the_move_to_tls() {
    crate::adoption::debian_s_package_is_taken_over_and_moves_to_tls_under_patroni();
}
