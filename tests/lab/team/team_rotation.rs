//! Rotations of a CA whose key comes from a command, beside the clients of a colleague.

use super::application::Application;
use super::colleague::{Colleague, move_ca_to_repository, store_ca};
use crate::members::node;
use crate::site::{Ran, Site, files_below, shell};
use std::fs;

const HOSTS: [usize; 3] = [1, 2, 3];
pub(super) const FINISH: &str = "certs rotate-ca --finish --yes";

pub fn a_rotation_from_an_empty_folder_waits_for_a_colleague_s_client() {
    let site = Site::deployed();
    move_ca_to_repository(&site, 3);
    let alice = Colleague::with_key(&site, "alice");
    let bob = Colleague::with_key(&site, "bob");
    let old_billing = Application::set_up(&site, &bob, "billing");
    bob.run("certs issue --name retired-app").exits(0);
    bob.run("certs revoke retired-app").exits(0);
    bob.run("etcdctl auth enable").exits(0);
    let old_key_line = read_line_of_ca_key(&site);

    begin_rotation(&site, &alice).says(&["billing"]).never_says(&["retired-app"]);
    let refusal = alice.run(FINISH).exits(4).says(&["billing", "--cut-off-clients"]).never_says(&["retired-app"]);
    old_billing.assert_is_served_by(&HOSTS);

    let printed_command = refusal.stderr.split('`').find(|part| part.starts_with("etcd-ha certs issue"));
    let printed_command = printed_command.unwrap_or_else(|| panic!("no command is advised\n{}", refusal.report()));
    alice.run(&printed_command.trim_start_matches("etcd-ha ").replace("NAME", "billing")).exits(0);
    let new_billing = Application::copy_files(&site, &alice, "billing", "lab.pki/ca.pem");
    new_billing.assert_is_served_by(&HOSTS);
    alice.run(FINISH).exits(0).is_healthy(3);
    new_billing.assert_is_served_by(&HOSTS);
    assert_old_certificate_is_refused(&site, &old_billing);

    bob.run("plan --detailed-exitcode").exits(0);
    Colleague::with_key(&site, "carol").run("deploy --frozen-pki").exits(0).is_unchanged(3);
    assert_is_on_no_disk(&site, &old_key_line);
    assert_is_on_no_disk(&site, &read_line_of_ca_key(&site));
}

/// Has a colleague create a new CA, stores that CA in the repository, and returns the run after which the members trust both CAs.
pub(super) fn begin_rotation(site: &Site, colleague: &Colleague<'_>) -> Ran {
    let trusted_before = read_trusted_cas(site);
    colleague.run("certs rotate-ca").exits(4).says(&["next-ca"]);
    assert_eq!(read_trusted_cas(site), trusted_before, "a member trusts a CA that is not stored");
    store_ca(site, &format!("{}/lab.pki/next-ca", colleague.name));
    colleague.run("certs rotate-ca").exits(0)
}

/// Returns the CA file of each member.
pub(super) fn read_trusted_cas(site: &Site) -> [String; 3] {
    HOSTS.map(|host| site.lab.read(&node(host), "cat /etc/etcd/ssl/ca.pem"))
}

/// Checks that all members refuse an application, even after it has got the repository's present CA file.
pub(super) fn assert_old_certificate_is_refused(site: &Site, application: &Application<'_>) {
    fs::copy(site.path("lab-ca.pem"), application.folder.join("ca.pem")).unwrap();
    for host in HOSTS {
        assert!(application.write_through(host).is_err(), "{} still trusts the old CA", node(host));
    }
}

/// Returns a line of the repository's CA key in PEM form that has secret bytes.
fn read_line_of_ca_key(site: &Site) -> String {
    shell(&site.path(""), "age -d -i age.key lab-ca-key.age").lines().nth(2).unwrap().to_owned()
}

/// Searches all homes of the site, and the folders that `etcd-ha` writes on the hosts.
fn assert_is_on_no_disk(site: &Site, key_line: &str) {
    for file in files_below(&site.path("")) {
        let text = fs::read_to_string(&file).unwrap_or_default();
        assert!(!text.contains(key_line), "{} has a CA key", file.display());
    }
    let search = format!("grep -rlsF '{key_line}' /etc /root /tmp /var/tmp /var/log || :");
    for host in HOSTS {
        assert_eq!(site.lab.read(&node(host), &search), "", "{} has a CA key", node(host));
    }
}
