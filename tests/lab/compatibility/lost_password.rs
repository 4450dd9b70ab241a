//! A cluster that another tool has set up, and whose root password is lost. The steps are those of `docs/lost-password.md`.

use crate::adoption::{adopt, existing, inventory, try_adopt};
use crate::site::{Site, shell};
use crate::versions::default_version;

/// Runs node01's own etcdctl as this `USER:PASSWORD`. Returns the output, or `None` if the command fails.
fn run_etcdctl_as(site: &Site, login: &str, words: &str) -> Option<String> {
    let script = format!("sed 's/ ETCDCTL_USER=.*//' /root/ctl | ETCDCTL_USER={login} sh -s -- {words}");
    let output = site.lab.exec("node01", &script);
    if !output.status.success() {
        return None;
    }
    Some(String::from_utf8_lossy(&output.stdout).trim().to_owned())
}

/// Adds the user `app`, who may use the keys below `app/`, and the user `reader`, who may read all keys.
fn add_users(site: &Site) {
    for words in [
        "put app/first 1",
        "user add app:secret",
        "role add app",
        "role grant-permission app readwrite app/ --prefix",
        "user grant-role app app",
        "user add reader:secret",
        "role add reader",
        "role grant-permission reader read '' --prefix",
        "user grant-role reader reader",
    ] {
        site.lab.read("node01", &format!("/root/ctl {words}"));
    }
    site.write_file("secret", "secret\n");
}

fn adopt_without_root_password(site: &Site) {
    shell(&site.path(""), "rm -rf lab.yaml lab.pki");
    for flags in ["--etcd-user app --etcd-password-file secret", "--etcd-password-file secret"] {
        try_adopt(site, flags).exits(2).says(&["leave these flags out"]);
    }
    adopt(site, "");
    site.run("explain").exits(3).says(&["--without-auth"]).never_says(&["no quorum"]);
    site.run("backup").exits(0).says(&["unconfirmed copy"]);
    assert_eq!(site.run("backup get latest app/first").exits(0).stdout, "1");
}

fn set_new_root_password(site: &Site) {
    run_etcdctl_as(site, "app:secret", "put app/last 2").unwrap();
    site.run("stop --yes").exits(0);
    site.run("backup --without-auth").exits(0).says(&["`auth.password`"]);
    let restore = "restore latest --take-over --yes-restore lab";
    site.run(restore).exits(4).says(&["could not log in after turning it on", "`auth.password`"]);
    site.write_file("password", "new\n");
    site.write_file("lab.yaml", &(inventory(site) + "auth: { password: { file: password } }\n"));
    site.run(restore).exits(0).never_says(&["has authentication off"]);
    site.run("status").exits(0);

    assert_eq!(run_etcdctl_as(site, "root:new", "user list | grep -v ^etcd-ha-backup/").unwrap(), "app\nreader\nroot");
    assert_eq!(run_etcdctl_as(site, "app:secret", "get app/ --prefix --print-value-only").unwrap(), "1\n2");
    assert_eq!(run_etcdctl_as(site, "app:secret", "put other 1"), None);
}

pub fn three_members_with_tls_keep_their_keys_and_users() {
    let site = existing(Site::up(3).with_release(), "yaml", Some(&default_version()));
    add_users(&site);
    adopt_without_root_password(&site);
    assert_eq!(inventory(&site).matches("  - name: ").count(), 3);
    set_new_root_password(&site);
}

pub fn one_member_without_tls_keeps_its_keys_and_users() {
    let site = existing(Site::up(1), "debian", None);
    add_users(&site);
    site.lab.read("node01", "/root/ctl user add root:forgotten && /root/ctl auth enable");
    site.lab.read("node01", "systemctl stop etcd");
    try_adopt(&site, "--file stopped.yaml").exits(0).says(&["passwords and data"]).never_says(&["write all keys"]);
    site.lab.read("node01", "systemctl start etcd");
    adopt_without_root_password(&site);
    set_new_root_password(&site);
}
