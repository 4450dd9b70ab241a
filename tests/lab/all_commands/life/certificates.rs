//! The steps that give certificates to clients and members.

use super::Life;
use crate::site::shell;

/// Whether a client on node02 can read with the files that it gets from the PKI folder now.
fn is_admitted(life: &Life, name: &str) -> bool {
    let root = life.site.lab.folder().join("node02/m/srv");
    shell(
        &life.site.path("lab.pki"),
        &format!("cp ca.pem clients/{name}.pem clients/{name}-key.pem '{}'", root.display()),
    );
    can_read(life, name)
}

/// Whether a client on node02 can read with the files that it already has.
fn can_read(life: &Life, name: &str) -> bool {
    let endpoint = life.members().endpoint(1);
    let script = format!(
        "cd /srv; etcdctl --endpoints {endpoint} --cacert ca.pem --cert {name}.pem --key {name}-key.pem get first"
    );
    life.site.lab.exec("node02", &script).status.success()
}

pub fn connect(life: &Life) {
    for (client, flags) in
        [("kubeadm", "--role"), ("patroni", ""), ("prometheus", "--all-keys"), ("client", "--prefix /app/ --all-keys")]
    {
        life.run(&format!("connect {client} --name {client} {flags}")).says(&[&life.site.lab.name(3)]);
        assert!(is_admitted(life, client), "{client}");
    }
    let users = life.etcdctl("user list");
    let (jobs, clients): (Vec<&str>, Vec<&str>) = users.lines().partition(|user| user.starts_with("etcd-ha-backup/"));
    assert_eq!((clients, jobs.len()), (vec!["client", "kubeadm", "root"], 3));
}

pub fn renew_and_revoke(life: &Life) {
    let active = || life.host(3, "cat /etc/etcd/active/ssl/server.pem");
    let before = active();
    life.run("certs issue --name app").never_says(&["not recorded"]);
    life.run("certs renew");
    assert_ne!(active(), before);
    life.run("certs verify").says(&["node03"]);
    assert!(is_admitted(life, "app"));
    life.run("certs revoke app");
    assert!(!can_read(life, "app"));
    life.run("certs show").says(&["1 revoked"]);
}

pub fn rotate(life: &Life) {
    life.run("certs issue --name other");
    assert!(is_admitted(life, "other"));
    life.run("certs rotate-ca");
    assert!(can_read(life, "other"));
    life.run("certs rotate-ca --finish --yes");
    assert!(!can_read(life, "other"));
    assert!(is_admitted(life, "other"));
}
