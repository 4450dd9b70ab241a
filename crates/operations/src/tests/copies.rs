//! Requests with an inventory or a password that is not the current one.

use super::*;
use model::cluster::health::ClusterHealth;
use model::cluster::testing::probes;

#[test]
fn restored_members_get_the_version_that_runs_unless_the_data_asks_for_another() {
    for (name, written, restored) in [
        ("a.db", "3.5.9", "3.5.16"),
        ("a.db", "3.4.30", "3.5.16"),
        ("a.db", "3.6.14", "3.5.16"),
        ("newer.db", "3.6.14", "3.6.14"),
        ("upgrade.db", "3.4.30", "3.4.30"),
        ("upgrade.db", "3.5.9", "3.5.16"),
        ("latest", "3.4.30", "3.5.16"),
    ] {
        let mut scene = scene(&[Leads, Follows, Follows], 3);
        scene.inventory.version = written.parse().unwrap();
        let scope = decide(&scene, backup(name), None).0.unwrap().remove(0).scope;
        let versions = [scope.inventory.version.to_string(), scope.restore.unwrap().record.version.to_string()];
        assert_eq!(versions, [restored; 2], "{name} with {written}");
    }
}

#[test]
fn no_restore_onto_empty_hosts_brings_an_earlier_ca_back() {
    let deployed = scene(&[Leads, Follows, Follows], 3);
    assert_eq!(said(&deployed, backup("rotated.db")), "Restore 1");
    let empty = scene(&[Down, Down, Down], 3).facts_of_all(|facts| facts.data = None);
    assert!(said(&empty, backup("rotated.db")).contains("a change of the CA"));
}

#[test]
fn only_requests_that_need_the_login_are_refused_for_it() {
    let refused = "etcd refuses the password in the inventory's `auth`";
    for (denied, intent, expected) in [
        (true, deploy(false), refused),
        (true, replace("node02", ""), refused),
        (true, Intent::Maintain, refused),
        (true, backup("a.db"), "Restore 1"),
        // The certificate is that of a user.
        (false, deploy(false), refused),
        (false, replace("node02", ""), "join node02"),
    ] {
        let (mut scene, mut probes) = (scene(&[Leads, Follows, Follows], 3), probes(&[Leads, Follows, Follows]));
        for report in probes.iter_mut().filter_map(|probe| probe.report.as_mut().ok()) {
            (report.wrong_password, report.denied) = (true, denied);
        }
        scene.members = Some(Arc::new(ClusterHealth::assess(probes)));
        assert_eq!(said(&scene, intent), expected);
    }
}
