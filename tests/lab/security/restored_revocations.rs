//! Revocations and the record of issued certificates after a restore onto empty hosts, by a user who has only the CA.

use crate::members::node;
use crate::site::{Inventory, Site, local_etcdctl, shell};
use crate::waiting::eventually;
use std::fs;
use std::time::Duration;

/// The host with the backups.
const TARGET: usize = 4;
const REVOKED: usize = 2000;
const INCOMPLETE: [&str; 2] = ["may still work", "`etcd-ha certs rotate-ca"];

/// Writes the inventory of a cluster on one host, whose member sends encrypted backups to the target.
fn write_inventory(site: &Site, host: usize) {
    let recipient = shell(&site.path(""), "age-keygen -y backup.key");
    let host_key = site.lab.read(&node(TARGET), "cat /etc/ssh/ssh_host_ed25519_key.pub");
    let sections = format!(
        "backup:\n  schedule: '2099-01-01'\n  encrypt: {{ recipients: {}, identity: {{ file: backup.key }} }}\n  \
         targets: [{{ to: 'ssh://ops@{}/home/ops/etcd', public_key: '{host_key}', member_credentials: {{ file: member }} }}]\n",
        recipient.trim(),
        site.lab.address(TARGET),
    );
    site.write(&Inventory { sections, ..site.inventory(host..=host) });
}

/// Powers the cluster's host off, and leaves the user with the CA and an inventory of the next host.
fn lose_host_and_laptop(site: &Site, host: usize) {
    site.lab.run(&["kill", &node(host)]);
    shell(&site.path(""), "find lab.pki -type f ! -name ca.pem ! -name ca-key.pem -delete; rm -rf state");
    write_inventory(site, host + 1);
}

/// The serial numbers in a host's revocation list, as OpenSSL reads them.
fn list_revoked_serials(site: &Site, host: usize) -> String {
    fs::write(site.path("list.base64"), site.lab.read(&node(host), "base64 /etc/etcd/active/ssl/crl.der")).unwrap();
    shell(&site.path(""), "base64 -d list.base64 | openssl crl -inform DER -noout -text | grep 'Serial Number' | sort")
}

pub fn all_revocations_and_the_record_reach_empty_hosts() {
    let site = Site::up_from(TARGET, "clients").with_release();
    let etcdctl = local_etcdctl(&site);
    let issue = |name: &str| {
        site.run(&format!("certs issue --name {name}")).exits(0);
        shell(
            &site.path(""),
            &format!("mkdir -p apps; cp lab.pki/clients/{name}.pem lab.pki/clients/{name}-key.pem apps"),
        );
    };
    let can_write = |name: &str, host: usize| {
        let tls = format!("--cacert lab.pki/ca.pem --cert apps/{name}.pem --key apps/{name}-key.pem");
        let line = format!("{} --endpoints https://{}:2379 {tls} put a 1", etcdctl.display(), site.lab.name(host));
        shell(&site.path(""), &format!("{line} --command-timeout 3s 2>&1 || :")).trim() == "OK"
    };
    let on_target = |script: &str| site.lab.read(&node(TARGET), script);
    let count_backups = || on_target("ls /home/ops/etcd 2>/dev/null || :").matches(".json").count();
    let wait_for_backup = |count: usize| {
        eventually("the job has delivered a backup", Duration::from_secs(60), || count_backups() == count);
    };
    shell(&site.path(""), "age-keygen -o backup.key 2>&1; ssh-keygen -q -t ed25519 -N '' -f member");
    let public_key = fs::read_to_string(site.path("member.pub")).unwrap();
    on_target(&format!("echo '{}' >>/home/ops/.ssh/authorized_keys", public_key.trim()));
    write_inventory(&site, 1);
    site.run("deploy").exits(0);
    ["thief", "shop", "billing"].into_iter().for_each(issue);
    assert!(can_write("thief", 1));

    // The folder notes each certificate that was replaced, and a revocation covers all of them.
    let replaced: String = (1..REVOKED).map(|number| format!("thief 7F{number:030X}\n")).collect();
    site.write_file("lab.pki/replaced", &replaced);
    site.run("certs revoke thief --allow-outage --dry-run").exits(0);
    site.run("certs revoke thief --allow-outage").exits(0);
    let revoked = list_revoked_serials(&site, 1);
    assert_eq!(revoked.lines().count(), REVOKED);
    wait_for_backup(1);
    let manifest: serde_json::Value = serde_json::from_str(&on_target("cat /home/ops/etcd/*.json")).unwrap();
    site.write_file("record.base64", manifest["encrypted_pki_record"].as_str().unwrap());
    assert!(shell(&site.path(""), "base64 -d record.base64 | age -d -i backup.key").contains("issued shop "));
    assert!(manifest.get("pki_record").is_none());
    issue("late");

    // The backup of the job. The run that finishes the restore does not read it again.
    lose_host_and_laptop(&site, 1);
    site.start("restore latest --yes-restore lab").kill_at("stop_for_swap: changed");
    eventually("the lock is free", Duration::from_secs(30), || site.run("lock status").code != Some(5));
    site.run("restore --continue --yes-restore lab").exits(0);
    assert_eq!(["thief", "shop", "late"].map(|name| can_write(name, 2)), [false, true, true]);
    assert_eq!(list_revoked_serials(&site, 2), revoked);
    site.run("backup --to early").exits(0);
    site.run("certs revoke shop --allow-outage --dry-run")
        .fails(4, "certificate.unrecorded-certificates")
        .says(&INCOMPLETE);
    assert!(can_write("shop", 2));
    site.run("certs revoke shop --allow-outage").fails(4, "certificate.unrecorded-certificates").says(&INCOMPLETE);
    assert!(!can_write("shop", 2));
    site.run("certs revoke late --allow-outage").exits(4).says(&INCOMPLETE);
    wait_for_backup(2);

    // A backup of the controller, with a manifest that no script's output can hold, onto a host that has had a deploy. The job's
    // later backup has another revocation.
    lose_host_and_laptop(&site, 2);
    on_target("cd /home/ops/etcd; head -c 5000000 /dev/zero | tr '\\0' ' ' >>\"$(ls *.json | tail -n 1)\"");
    site.run("deploy --new-cluster").exits(0);
    site.run_printed_line("restore -i lab.yaml early/*.db.age --yes-restore lab").exits(0);
    assert_eq!(["thief", "shop", "billing"].map(|name| can_write(name, 3)), [false, false, true]);
    let incomplete = site.run("certs revoke billing --allow-outage").exits(4);
    assert!(!can_write("billing", 3));

    // The printed command locks out the certificate that no record has.
    assert!(can_write("late", 3));
    let hint = incomplete.line_with(INCOMPLETE[1]);
    let rotate = hint.split('`').nth(1).unwrap().strip_prefix("etcd-ha ").unwrap();
    site.run_printed_line(rotate).exits(0);
    site.run_printed_line(&format!("{rotate} --finish --yes")).exits(0);
    assert!(!can_write("late", 3));
    issue("web");
    assert!(can_write("web", 3));
    site.run("certs revoke web --allow-outage").exits(0);
}
