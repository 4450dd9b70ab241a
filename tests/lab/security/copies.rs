//! Controllers that are not the current one: with refused credentials, without the PKI folder, or with a colleague's old files.

use crate::adoption::edit;
use crate::members::{Members, node};
use crate::rotation::Client;
use crate::site::{Inventory, Site, shell};
use crate::terminal::Terminal;
use crate::waiting::eventually;
use serde_json::Value;
use std::time::Duration;

const WIPE: &str = "systemctl stop etcd; rm -rf /etc/etcd /opt/etcd /var/lib/etcd /etc/systemd/system/etcd.service; systemctl daemon-reload";
const LOSE_DATA: &str = "systemctl stop etcd; rm -r /var/lib/etcd/member";
const CHANGED: &str = "the PKI folder lab.pki has changed";

/// Signs the admin certificate again, with an end in the past.
pub fn expire_admin(site: &Site) {
    let script = "set -e; openssl x509 -x509toreq -in admin.pem -signkey admin-key.pem -copy_extensions copyall -out req.tmp
        openssl x509 -req -in req.tmp -CA ca.pem -CAkey ca-key.pem -days -1 -copy_extensions copyall -out admin.pem; rm -f req.tmp ca.srl";
    shell(&site.path("lab.pki"), script);
}

/// Keeps the user's files under a name.
fn save(site: &Site, name: &str) {
    shell(&site.path(""), &format!("rm -rf {name}; mkdir {name}; cp -a lab.yaml lab.pki {name}"));
}

/// Replaces the user's files by those.
fn load(site: &Site, name: &str) {
    shell(&site.path(""), &format!("rm -rf lab.pki; cp -a {name}/* ."));
}

/// Checks that `status` begins with a refused credential, and shows the cluster as it is.
#[track_caller]
fn assert_status_names(site: &Site, credential: &str) {
    let ran = site.run("status").exits(3).says(&["healthy, 3 of 3 voters", "; leader node0"]);
    assert!(ran.stdout.lines().next().unwrap().contains(credential), "{}", ran.report());
    let status: Value = serde_json::from_str(&site.run("status -o json").exits(3).stdout).unwrap();
    assert!(
        status["health"] == "healthy" && status["refused_credentials"][0].as_str().unwrap().contains(credential),
        "{status}"
    );
    site.run("health").exits(3).says(&[credential, "cluster is healthy"]);
    site.run("explain").exits(3).says(&["the members have a quorum"]).never_says(&["recover", "another CA"]);
}

pub fn a_password_is_enough_for_every_command() {
    let site = Site::up(3).with_release();
    site.write(&Inventory {
        settings: "auth-token-ttl: 2".into(),
        sections: "tls: { clients: http, peers: http }\n".into(),
        ..site.inventory(1..=3)
    });
    site.run("deploy").exits(0);
    let connect = || site.run("connect client --name shop --prefix /shop/ --all-keys").exits(0);
    connect().says(&["lab.pki/clients/shop.yaml", "a password of its own", CHANGED]).never_says(&["auth enable"]);
    save(&site, "before");
    site.write_file("password", "first\n");
    edit(&site, "hosts:\n", "auth: { user: root, password: { file: password } }\nhosts:\n");
    connect().says(&["auth enable"]);
    site.run_with("etcdctl -i lab.yaml auth enable").exits(0);
    save(&site, "current");
    load(&site, "before");
    assert_status_names(&site, "no user");
    load(&site, "current");
    site.write_file("password", "former\n");
    assert_status_names(&site, "refuses the password");
    let pids = site.pids();
    for command in ["deploy", "restart", "replace node02", "remove node02", "maintain"] {
        site.run(command).exits(4).says(&["refuses the password"]);
    }
    site.run("backup").exits(3).says(&["refuses the password"]);
    assert_eq!(site.pids(), pids);
    site.lab.read("node02", "systemctl stop etcd");
    site.run("repair").exits(3).says(&["correct the password"]);
    site.write_file("password", "first\n");
    site.run("status").exits(0);

    // Neither a learner nor a member without a quorum lets anybody log in.
    site.lab.read("node03", LOSE_DATA);
    site.run("replace node03").exits(0).is_healthy(3);
    for host in ["node01", "node02"] {
        site.lab.read(host, "systemctl stop etcd");
    }
    let shows = || site.run("status").exits(3).never_says(&["no answer", "password", "no user"]).contains("no leader");
    eventually("the survivor has no leader", Duration::from_secs(30), shows);
    site.run("repair").exits(0).is_healthy(3);

    let password = shell(&site.path("lab.pki/clients"), "sed -n 's/^  password: //p' shop.yaml");
    let put = |key: &str| site.run_with(&format!("etcdctl -i lab.yaml --user shop:{} put {key} 1", password.trim()));
    put("/shop/a").exits(0);
    put("/shops").exits(1).says(&["permission denied"]);

    // The login expires while the question is open.
    site.run("backup").exits(0);
    site.run_with("etcdctl -i lab.yaml del /shop/a").exits(0);
    let mut terminal = Terminal::open(&site, "etcd-ha backup put-back latest --prefix /shop/ -i lab.yaml");
    terminal.wait_for("[y/N] ", 1);
    std::thread::sleep(Duration::from_secs(4));
    terminal.press("y\n");
    let (code, screen) = terminal.end();
    assert!(code == Some(0) && screen.contains("put back 1 key"), "{screen}");
}

pub fn any_client_gets_a_user_for_its_keys() {
    let site = Site::up(1).with_release();
    site.write(&Inventory { sections: "tls: { clients: both }\n".into(), ..site.inventory(1..=1) });
    site.run("deploy").exits(0);
    site.run("connect kubeadm --name k --role").exits(0);
    site.run("connect client --name k --prefix /k/ --all-keys").exits(4).says(&["may do everything"]);
    site.run("connect client --name app --prefix /app/ --frozen-pki --all-keys")
        .exits(4)
        .says(&["would change the PKI folder"]);
    site.run("connect client --name app --prefix /app/ --all-keys")
        .exits(0)
        .says(&["cert: /etc/app/etcd/cert.pem", "auth enable"]);
    site.run("connect client --name app --prefix /app/ --gateway --all-keys").exits(4).says(&["--cn ''"]);
    site.run("connect client --name apisix --prefix /apisix/ --gateway --all-keys").exits(0);
    site.run("connect client --name apisix --prefix /apisix/ --gateway --frozen-pki --all-keys")
        .exits(0)
        .never_says(&[CHANGED]);
    site.run_with("etcdctl -i lab.yaml auth enable").exits(0);
    site.run_with("etcdctl -i lab.yaml --client app put /app/a 1").exits(0);
    site.run_with("etcdctl -i lab.yaml --client app put /apisix/a 1").exits(1).says(&["permission denied"]);

    let password = shell(&site.path("lab.pki/clients"), "sed -n 's/^  password: //p' apisix.yaml");
    let post = |path: &str, token: &str, body: &str| {
        let files = (site.path("lab.pki/clients/apisix.pem"), site.path("lab.pki/clients/apisix-key.pem"));
        let request = format!("POST /v3/{path} HTTP/1.0\r\n{token}Content-Length: {}\r\n\r\n{body}", body.len());
        Members::of(&site, 1).tls(1, 2379, Some(files), &request)
    };
    let login = post("auth/authenticate", "", &format!(r#"{{"name":"apisix","password":"{}"}}"#, password.trim()));
    let token =
        login.split(r#""token":""#).nth(1).and_then(|rest| rest.split('"').next()).unwrap_or_else(|| panic!("{login}"));
    let put = |key: &str| {
        let body = format!(r#"{{"key":"{}"}}"#, data_encoding::BASE64.encode(key.as_bytes()));
        post("kv/put", &format!("Authorization: {token}\r\n"), &body)
    };
    assert!(put("/apisix/a").contains("revision") && put("/app/a").contains("permission denied"));

    let again = || site.run("connect client --name apisix --prefix /apisix/ --gateway");
    site.run("certs revoke apisix").exits(0).says(&["user delete apisix"]);
    again().exits(4).says(&["the password is not in"]);
    site.run_with("etcdctl -i lab.yaml user delete apisix").exits(0);
    again().exits(0);
    shell(&site.path("lab.pki/clients"), "sed -i 's/^  password: /&x/' apisix.yaml");
    again().exits(4).says(&["the password is not in"]);
}

pub fn an_old_copy_undoes_nothing() {
    let site = Site::deployed();
    let members = Members::of(&site, 3);
    site.run("certs issue --name app").exits(0).says(&[CHANGED]).never_says(&["no host has recorded"]);
    let first = Client::with_files_of(&site, "app", "first");
    save(&site, "old");

    site.run("backup --to early").exits(0);

    // Two copies issue certificates, and revoke those of each other.
    site.run("certs issue --name app --force").exits(0);
    site.run("certs issue --name late").exits(0);
    let (second, late) = (Client::with_files_of(&site, "app", "second"), Client::with_files_of(&site, "late", "late"));
    load(&site, "old");
    site.run("certs revoke app --frozen-pki -o json").fails(4, "pki.frozen").says(&["would change the PKI folder"]);
    site.run("certs revoke app").exits(0).says(&[CHANGED]);
    load(&site, "old");
    site.run("certs revoke late").exits(0).says(&["`late` is revoked"]);
    site.run("certs revoke admin").exits(0);
    site.run("certs renew -o json").exits(0).says(&[r#""pki_changed":true"#]);
    site.write_settings("snapshot-count: 9000");
    site.run("deploy --frozen-pki").exits(0).never_says(&[CHANGED]);
    site.run("backup").exits(0);
    let renewed = site.lab.read("node01", "cat /etc/etcd/ssl/server.pem");

    load(&site, "old");
    assert_status_names(&site, "is revoked");
    site.run("plan --frozen-pki").exits(0).says(&["lacks revocations"]).never_says(&["issue ", CHANGED]);
    site.run("repair --frozen-pki").says(&["would change the PKI folder", "revocations from another copy"]);
    site.lab.read("node02", WIPE);
    site.run("replace node02").exits(0).says(&["the inventory differs", "`snapshot-count`", CHANGED]);
    members.assert_variable("ETCD_SNAPSHOT_COUNT", Some("9000"));
    site.run("certs show").says(&["it is revoked"]);
    site.run("explain").exits(0);
    site.run("restore latest --yes-restore lab").exits(0).says(&["the inventory differs"]);
    members.assert_variable("ETCD_SNAPSHOT_COUNT", Some("9000"));
    site.run("deploy").exits(0).is_healthy(3);
    members.assert_variable("ETCD_SNAPSHOT_COUNT", Some("1000"));
    assert_eq!(site.lab.read("node01", "cat /etc/etcd/ssl/server.pem"), renewed);
    [&first, &second, &late].iter().for_each(|client| client.assert_is_refused());

    // Only a later backup knows of the revocations.
    load(&site, "old");
    (1..=3).for_each(|host| _ = site.lab.read(&node(host), WIPE));
    let early = shell(&site.path(""), "ls early/*.db");
    site.run(&format!("restore {} --yes-restore lab", early.trim())).exits(0).is_healthy(3);
    first.assert_is_refused();
    load(&site, "old");
    site.run("certs rotate-ca").exits(0).never_says(&["clients/app.pem"]);
    assert!(!site.path("lab.pki/clients/app.pem").exists());
}

pub fn rotations_do_not_overlap() {
    let site = Site::deployed();
    save(&site, "before");
    site.run("certs rotate-ca").exits(0);
    let new = Client::with_files_of(&site, "admin", "new");
    save(&site, "during");

    load(&site, "before");
    for command in [
        "deploy",
        "certs rotate-ca",
        "certs rotate-ca --abort",
        "certs rotate-ca --dry-run",
        "certs renew --ca",
        "certs revoke admin",
    ] {
        site.run(command).exits(4).says(&["ran `etcd-ha certs rotate-ca` on ", "a rotation is under way"]);
    }
    site.run("status").exits(0).says(&["lacks the rotation"]);
    site.lab.read("node03", LOSE_DATA);
    site.run("repair").exits(0).is_healthy(3).says(&["the members keep their certificates"]);
    new.assert_is_served();
    site.run("certs issue --name app").exits(0).says(&["an old copy"]);
    let app = Client::with_files_of(&site, "app", "app");

    load(&site, "during");
    site.run("certs revoke app").exits(0);
    save(&site, "during");
    site.run("certs rotate-ca --abort").exits(0);
    load(&site, "during");
    for command in ["deploy", "certs rotate-ca", "certs rotate-ca --finish --yes"] {
        site.run(command).exits(4).says(&["was aborted"]);
    }
    site.run("certs rotate-ca --abort").exits(0);
    new.assert_is_refused();
    app.assert_is_refused();

    // Earlier releases have left no record.
    save(&site, "before");
    site.run("certs rotate-ca").exits(0);
    let on_hosts = |script| (1..=3).for_each(|host| _ = site.lab.read(&node(host), script));
    on_hosts("mv /etc/etcd/pki-record /root");
    load(&site, "before");
    site.run("certs rotate-ca").exits(4).says(&["--supersede"]);
    on_hosts("mv /root/pki-record /etc/etcd");

    shell(&site.path(""), "rm -r lab.pki");
    site.run("certs rotate-ca").exits(4).says(&["--supersede"]);
    site.run("certs rotate-ca --supersede").exits(0);
    site.run("certs rotate-ca --finish --yes").exits(0).is_healthy(3);
    site.run("certs renew --dry-run").exits(0);
}

pub fn root_on_the_hosts_is_enough_without_the_folder() {
    let site = Site::deployed();
    let members = Members::of(&site, 3);
    members.etcdctl(1, "put kept 1");
    // `adopt` may take a member's certificate for the admin's, which peer ports accept only from that member's host.
    save(&site, "first");
    shell(&site.path("lab.pki"), "cp node01-peer.pem admin.pem; cp node01-peer-key.pem admin-key.pem");
    // A member must log nothing of these commands that a later one takes for a fault.
    for command in ["certs verify", "check --no-disk", "explain"] {
        site.run(command).exits(0);
    }
    site.run("explain").exits(0).says(&["nothing to explain"]);
    load(&site, "first");
    expire_admin(&site);
    assert_status_names(&site, "expired on");
    site.run("repair").exits(0).is_healthy(3).says(&[CHANGED]);

    shell(&site.path(""), "rm lab.pki/ca-key.pem");
    site.lab.read("node03", LOSE_DATA);
    site.run("replace node03").exits(0).is_healthy(3);
    shell(&site.path(""), "rm -r lab.pki");
    site.run_with("etcdctl -i lab.yaml get kept").exits(0).says(&["kept"]);
    for host in ["node01", "node02"] {
        site.lab.read(host, LOSE_DATA);
    }
    site.run("recover --yes-restore lab").exits(0).is_healthy(3);
    assert!(!site.path("lab.pki").exists());

    site.lab.read("node02", "systemctl stop etcd ssh");
    site.run("certs rotate-ca").says(&["`etcd-ha remove node02`"]);
    site.run("remove node02").exits(0);
    site.run("certs rotate-ca --allow-outage").exits(0);
    site.run("certs rotate-ca --allow-outage --finish --yes").exits(0).is_healthy(2);
    site.lab.read("node02", &format!("{WIPE}; systemctl start ssh"));
    site.write(&site.inventory(1..=3));
    site.run("deploy").exits(0).is_healthy(3);

    // With authentication, a member's certificate is no user.
    for words in ["user add root --no-password", "user grant-role root root", "auth enable"] {
        site.run_with(&format!("etcdctl -i lab.yaml {words}")).exits(0);
    }
    shell(&site.path(""), "rm -r lab.pki");
    site.lab.read("node02", "systemctl stop etcd ssh");
    site.run("remove node02").exits(4).says(&["no user"]);
    site.run("explain").exits(3).says(&["certs rotate-ca -i lab.yaml --allow-outage"]);
    site.run("certs rotate-ca --allow-outage").exits(0).says(&["`node02` does not get the new CA"]);
    site.run("remove node02").exits(0);
    site.run("certs rotate-ca --allow-outage --finish --yes").exits(0).is_healthy(2);
    site.run_with("etcdctl -i lab.yaml get kept").exits(0).says(&["kept"]);
}
