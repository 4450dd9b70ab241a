//! Users and rights from the inventory, judged by clients outside of etcd-ha.

pub mod random;

use crate::adoption::edit;
use crate::members::node;
use crate::site::{Inventory, Site};
use crate::terminal::Terminal;
use crate::versions::newest_of;
use etcd_client::{Certificate, Client, ConnectOptions, Identity, TlsOptions};
use std::fs;

/// A schedule whose timers never fire.
pub const SCHEDULE: &str = "backup: { schedule: '2099-01-01' }\n";

fn write_sections(site: &Site, hosts: usize, sections: &str) {
    site.write(&Inventory {
        sections: sections.to_owned(),
        settings: "bcrypt-cost: 4".to_owned(),
        ..site.inventory(1..=hosts)
    });
}

/// Connects to node01 with the files that `connect` has issued.
async fn connect_as(site: &Site, name: &str, password: Option<&str>) -> Result<Client, etcd_client::Error> {
    let read = |file: &str| fs::read(site.path(&format!("lab.pki/{file}.pem"))).unwrap();
    let identity = Identity::from_pem(read(&format!("clients/{name}")), read(&format!("clients/{name}-key")));
    let tls = TlsOptions::new().ca_certificate(Certificate::from_pem(read("ca"))).identity(identity);
    let mut options = ConnectOptions::new().with_tls(tls);
    if let Some(password) = password {
        options = options.with_user(name, password);
    }
    Client::connect([format!("https://{}:2379", site.lab.address(1))], Some(options)).await
}

fn new_runtime() -> tokio::runtime::Runtime {
    tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap()
}

fn may_write(site: &Site, name: &str, password: Option<&str>, key: &str) -> bool {
    new_runtime().block_on(async { connect_as(site, name, password).await?.put(key, "1", None).await }).is_ok()
}

/// Checks that the job of each host can take a snapshot, and that a round of all jobs stores a backup.
#[track_caller]
pub fn assert_backups_work(site: &Site, hosts: &[usize]) {
    let list_backups =
        || -> Vec<String> { hosts.iter().map(|host| site.lab.read(&node(*host), "ls /var/backups/etcd")).collect() };
    for host in hosts {
        site.lab.read(&node(*host), "sh /etc/etcd/backup-job/run.sh trial");
    }
    let before = list_backups();
    let lab = &site.lab;
    std::thread::scope(|scope| {
        for host in hosts {
            scope.spawn(move || lab.read(&node(*host), "systemctl start etcd-ha-backup"));
        }
    });
    assert_ne!(list_backups(), before);
}

pub fn declared_rights_outlast_a_rollback_and_return_after_a_restore() {
    let site = Site::up(1).with_release();
    site.write_file("web.password", "first: #1\n");
    let clients = "clients:\n  shop: { write: /shop/ }\n  web: { write: /web/, gateway: true, password: { file: web.password } }\n";
    write_sections(&site, 1, &format!("{SCHEDULE}auth: {{ enabled: true }}\n{clients}"));
    site.run("plan").exits(0).says(&["add the user `shop`", "the backup job on node01", "turn authentication on"]);
    site.run("deploy -vv").exits(0).never_says(&["first: #1"]);
    site.run("plan --detailed-exitcode").exits(0);
    site.run("connect client --name shop").exits(0);
    site.run("connect client --name web").exits(0).says(&["username: web"]).never_says(&["first: #1"]);
    site.run("connect client --name shop --prefix /other/").exits(2).says(&["`clients.shop`"]);
    assert!(may_write(&site, "shop", None, "/shop/x") && !may_write(&site, "shop", None, "/web/x"));
    assert!(may_write(&site, "web", Some("first: #1"), "/web/x"));
    assert_backups_work(&site, &[1]);

    // A new password is a deploy of its own, so the rollback does not reach the setting.
    edit(&site, "bcrypt-cost: 4", "bcrypt-cost: 5");
    site.run("deploy").exits(0);
    site.write_file("web.password", "second\n");
    site.run("deploy").exits(0).says(&["set the password of `web`"]);
    let pid = site.pid(1);
    site.run("rollback").exits(0).says(&["a rollback changes no user"]);
    assert!(may_write(&site, "web", Some("second"), "/web/x") && !may_write(&site, "web", Some("first: #1"), "/web/x"));

    // So is the revocation of a grant by hand.
    edit(&site, "2099-01-01", "2098-01-01");
    site.run("deploy").exits(0);
    site.run_with("etcdctl -i lab.yaml role grant-permission shop write /web/x").exits(0);
    site.run("deploy").exits(0);
    site.run("rollback").exits(0);
    assert!(!may_write(&site, "shop", None, "/web/x"));
    site.lab.read("node01", "grep 2098 /etc/systemd/system/etcd-ha-backup.timer");

    edit(&site, "write: /shop/", "write: /new/");
    edit(&site, "gateway: true", "absent: true");
    let (code, screen) = Terminal::open(&site, "etcd-ha deploy -i lab.yaml").answer(&[("[Y/n] ", "y\n")]);
    assert!(code == Some(0) && screen.contains("loses"), "{screen}");
    site.run("rollback").exits(0).says(&["not undone: clients.shop: write /shop/ → write /new/", "etcd-ha deploy"]);
    assert!(may_write(&site, "shop", None, "/new/x") && !may_write(&site, "shop", None, "/shop/x"));
    assert_eq!(site.pid(1), pid);

    site.run("restore latest --yes-restore lab").exits(0).says(&["etcd-ha plan"]);
    assert!(!may_write(&site, "web", Some("first: #1"), "/web/x") && !may_write(&site, "shop", None, "/shop/x"));
    assert!(!may_write(&site, "shop", None, "/new/x"));
    site.run("plan").exits(0).says(&["may read and write the keys below /new/"]);
    site.run("deploy").exits(0);
    assert!(may_write(&site, "shop", None, "/new/x") && !may_write(&site, "web", Some("first: #1"), "/web/x"));

    let shop = "clients: { shop: { write: /new/ } }\n";
    write_sections(&site, 1, &format!("{SCHEDULE}{shop}"));
    site.run("deploy --disable-auth").exits(0);
    write_sections(&site, 1, &format!("auth: {{ enabled: false }}\n{shop}"));
    site.run("deploy --cut-off-clients").fails(4, "connection.auth-would-end").says(&["nothing was changed"]);
    assert!(may_write(&site, "shop", None, "/new/x") && !may_write(&site, "shop", None, "/web/x"));
    site.run("deploy --disable-auth").exits(0);
    assert!(may_write(&site, "shop", None, "/web/x"));
}

pub fn backups_go_on_after_connect_and_auth_enable() {
    let site = Site::up(4).with_release();
    write_sections(&site, 3, SCHEDULE);
    site.run("deploy").exits(0);
    site.run("connect client --name backup --prefix /mine/ --all-keys").exits(0);
    // This host gets a new job while authentication is still off.
    site.lab.read("node02", "systemctl stop etcd; rm -r /var/lib/etcd/member /etc/etcd/backup-job");
    site.run("replace node02").exits(0);
    site.run_with("etcdctl -i lab.yaml auth enable").exits(0);
    assert_backups_work(&site, &[1, 2, 3]);
    assert!(may_write(&site, "backup", None, "/mine/x") && !may_write(&site, "backup", None, "/other"));
    site.run("plan --detailed-exitcode").exits(0);

    // The new host's job gets a user, and the restored data lacks that user.
    site.run("backup").exits(0);
    site.run(&format!("replace node03 --with node04={}", site.lab.address(4))).exits(0);
    site.lab.read("node04", "sh /etc/etcd/backup-job/run.sh trial");
    site.run("restore latest --yes-restore lab").exits(0);
    assert_backups_work(&site, &[1, 2, 4]);

    site.lab.run(&["stop", "node04"]);
    edit(&site, "hosts:\n", "clients: { backup: { write: /other } }\nhosts:\n");
    site.run("deploy --limit node01,node02").says(&["loses the right"]);
    assert!(may_write(&site, "backup", None, "/other") && !may_write(&site, "backup", None, "/mine/x"));
}

pub fn a_cluster_without_tls_gets_passwords_for_its_old_users() {
    let site = Site::up(1).with_release();
    write_sections(&site, 1, &format!("{SCHEDULE}tls: false\n"));
    site.run("deploy").exits(0);
    let etcdctl = |words: &str| site.lab.exec("node01", &format!("/usr/local/bin/etcdctl {words}")).status.success();
    for user in ["root", "shop", "other"] {
        assert!(etcdctl(&format!("user add {user} --no-password")));
    }
    // The second permission with a key cannot be changed in place.
    assert!(etcdctl("role add shop"));
    for grant in ["read /a/", "readwrite /a/ --prefix", "write /a/ --prefix", "read '' --prefix", "write /b /d"] {
        assert!(etcdctl(&format!("role grant-permission shop {grant}")), "{grant}");
    }
    let auth = "auth: { enabled: true, password: { command: echo one } }";
    edit(
        &site,
        "hosts:\n",
        &format!("{auth}\nclients:\n  shop: {{ read: /a/, password: {{ file: secret }} }}\nhosts:\n"),
    );
    site.run("deploy").says(&["secret", "nothing was changed"]);
    site.write_file("secret", "two");
    site.run("deploy").exits(0);
    assert!(etcdctl("--user root:one put /a/x 1") && etcdctl("--user shop:two get /a/ --prefix"));
    for words in ["get /a/x", "--user shop:two put /a/x 1", "--user shop:two put /c 1", "--user shop:two get /z"] {
        assert!(!etcdctl(words), "{words}");
    }
    assert_backups_work(&site, &[1]);
    edit(&site, "clients:\n", "clients:\n  other: { password: { file: secret } }\n");
    site.run("deploy").exits(4).says(&["--no-password", "nothing was changed"]);
}

/// Whether the member on this host gives the user a token for this password. Each member checks it against its own data.
fn accepts_password(site: &Site, host: usize, user: &str, password: &str) -> bool {
    let endpoint = format!("http://{}:2379", site.lab.address(host));
    let options = ConnectOptions::new().with_user(user, password);
    new_runtime().block_on(Client::connect([endpoint], Some(options))).is_ok()
}

pub fn no_password_is_set_while_3_4_and_3_5_are_mixed() {
    let site = Site::up_with(3, &newest_of(4));
    let upgrade = format!("upgrade {}", newest_of(5));
    site.write_file("password", "secret\n");
    let own_login = "auth: { enabled: true, user: root, password: { file: password } }";
    write_sections(&site, 3, &format!("tls: {{ clients: http }}\n{own_login}\n"));
    site.run("deploy").exits(0);
    let client = "clients: { shop: { write: /shop/, password: { file: password } } }\n";
    let declare_client = || edit(&site, "hosts:\n", &format!("{client}hosts:\n"));

    declare_client();
    let pids = site.pids();
    site.run(&format!("{upgrade} --limit node01")).exits(4).says(&["node02, node03 would store an empty password"]);
    assert_eq!(site.pids(), pids);

    edit(&site, client, "");
    site.run(&format!("{upgrade} --limit node01")).exits(0);
    for flags in ["--dry-run", ""] {
        site.run(&format!("connect client --name web --prefix /web/ {flags}"))
            .exits(4)
            .says(&["3.4 and 3.5 are mixed"]);
    }
    assert!(!accepts_password(&site, 2, "web", ""));

    // The last member with 3.4 counts although its host is down.
    site.run(&format!("{upgrade} --limit node02")).exits(0);
    site.lab.run(&["kill", "node03"]);
    site.run("connect client --name web --prefix /web/").exits(4).says(&["node03 would store an empty password"]);
    site.lab.run(&["start", "node03"]);
    site.wait_until_healthy();

    declare_client();
    site.run(&upgrade).exits(0);
    for host in 1..=3 {
        assert!(
            accepts_password(&site, host, "shop", "secret") && !accepts_password(&site, host, "shop", ""),
            "{host}"
        );
    }
}
