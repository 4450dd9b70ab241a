//! What a controller can do with an old PKI folder, with only the CA, or with nothing.

use super::colleague::{Colleague, move_ca_to_repository};
use super::team_rotation::begin_rotation;
use crate::members::Members;
use crate::site::{Inventory, Site, shell};

const EXTRA_NAME: &str = "extra_names: [etcd.lab.test]";

pub fn the_ca_is_enough_and_a_plan_needs_no_key() {
    let site = Site::deployed_alone();
    check_copies_of_folder(&site);
    let inventory = move_ca_to_repository(&site, 1);
    let owner = Colleague::with_key(&site, "owner");
    check_key_is_not_fetched(&site, &owner);
    check_failing_key_command(&site, inventory.clone());
    site.write(&inventory);
    check_plan_with_authentication(&site, &owner);
}

/// The members trust both CAs and present certificates of the old one, and a colleague has only the new one.
pub fn the_new_ca_is_enough_in_the_middle_of_a_rotation() {
    let site = Site::deployed();
    move_ca_to_repository(&site, 3);
    let (owner, colleague) = (Colleague::with_key(&site, "owner"), Colleague::with_key(&site, "colleague"));
    for words in ["user add root --no-password", "user grant-role root root", "auth enable"] {
        owner.run(&format!("etcdctl {words}")).exits(0);
    }
    begin_rotation(&site, &owner);
    colleague.run("status").exits(0).says(&["healthy"]).never_says(&["unhealthy"]);
    colleague.run("backup").exits(0);
    assert_eq!(colleague.run("etcdctl user list").exits(0).stdout.lines().last(), Some("root"));
}

/// Returns the member's process ID, and the digests of its configuration and certificates.
fn describe_member(site: &Site) -> String {
    site.lab.read("node01", "systemctl show etcd -p MainPID; cd /etc/etcd/active && sha256sum etcd.conf ssl/*")
}

/// Deploys an edit, checks that no other copy of the folder has anything to add, and rolls the edit back.
fn check_copies_of_folder(site: &Site) {
    let with_old_copy = Colleague::without_key(site, "old");
    let with_only_ca = Colleague::without_key(site, "bare");
    let without_folder = Colleague::without_key(site, "empty");
    shell(
        &site.path(""),
        "cp -a lab.pki old && mkdir -m 700 bare/lab.pki && cp -p lab.pki/ca.pem lab.pki/ca-key.pem bare/lab.pki",
    );

    let mut inventory = Inventory { settings: "snapshot-count: 2000".to_owned(), ..site.inventory(1..=1) };
    inventory.hosts[0].2 = EXTRA_NAME.to_owned();
    site.write(&inventory);
    without_folder.run("plan --detailed-exitcode").exits(10).says(&["etcd.lab.test"]);
    without_folder.run("deploy").exits(4);
    site.run("deploy").exits(0);

    let member_before = describe_member(site);
    without_folder.run("plan --detailed-exitcode").exits(0);
    assert_eq!(without_folder.list_pki_folder(), "");
    with_only_ca.run("deploy").exits(0).is_unchanged(1);
    with_old_copy.run("deploy").exits(0).is_unchanged(1);
    assert_eq!(describe_member(site), member_before);

    with_old_copy.run("rollback").exits(0);
    Members::of(site, 1).assert_variable("ETCD_SNAPSHOT_COUNT", Some("1000"));
}

/// Checks that commands with nothing to sign do not run the command for the CA key.
fn check_key_is_not_fetched(site: &Site, owner: &Colleague<'_>) {
    let member_before = describe_member(site);
    for command in ["status", "plan --detailed-exitcode", "deploy"] {
        owner.run(command).exits(0);
        assert!(!owner.has_fetched_key(), "`{command}` has fetched the CA key");
    }
    assert_eq!(describe_member(site), member_before);
}

/// Checks that an edit which needs a signature can be planned without the CA key, and that its deploy changes nothing.
fn check_failing_key_command(site: &Site, mut inventory: Inventory) {
    let stranger = Colleague::without_key(site, "stranger");
    let member_before = describe_member(site);
    inventory.hosts[0].2 = EXTRA_NAME.to_owned();
    site.write(&inventory);
    stranger.run("plan --detailed-exitcode").exits(10);
    assert!(!stranger.has_fetched_key());
    stranger.run("deploy").exits(1).says(&["`pki.ca_key` has failed"]);
    assert!(stranger.has_fetched_key());
    assert_eq!(stranger.list_pki_folder(), "");
    assert_eq!(describe_member(site), member_before);
}

/// Turns authentication on. Checks that a plan then works with the CA key, and otherwise names the possible credentials.
fn check_plan_with_authentication(site: &Site, owner: &Colleague<'_>) {
    for words in ["user add root --no-password", "user grant-role root root", "auth enable"] {
        Members::of(site, 1).etcdctl(1, words);
    }
    Colleague::without_key(site, "reviewer").run("plan").exits(4).says(&["unknown", "`auth`", "`admin.pem`", "CA key"]);
    owner.run("plan --detailed-exitcode").exits(0);
    assert_eq!(owner.run("etcdctl user list").exits(0).stdout.trim(), "root");
}
