//! Access that was taken away does not come back, and no way around the declared rights opens.

use crate::adoption::edit;
use crate::defaults::run_round;
use crate::members::{Members, node};
use crate::peer_port::{answers, files_of_client, hand_out_certificates};
use crate::restore::RESTORE;
use crate::site::{Inventory, Ran, Site, local_etcdctl, shell};
use crate::waiting::eventually;
use std::time::Duration;

const AUTH: &str = "tls: { client_certificates: ignore }\nauth: { enabled: true, password: { file: root } }\n";
const SHOP: &str = "clients:\n  shop: { write: [/shop/], password: { file: shop } }\n";

/// Whether the member on the host lets this `USER:PASSWORD` read the key.
fn may_read(site: &Site, host: usize, login: &str, key: &str) -> bool {
    let line = format!("{} --user '{login}' get {key}", Members::of(site, 1).etcdctl_line(host));
    site.lab.exec(&node(host), &line).status.success()
}

fn read_job_login(site: &Site, host: usize) -> String {
    site.lab.read(&node(host), "cat /etc/etcd/backup-job/.own-login")
}

pub fn a_restore_keeps_removed_users_and_old_passwords_out() {
    let site = Site::up(2).with_release();
    let write = |host: usize, clients: &str| {
        site.write(&Inventory { sections: format!("{AUTH}{SHOP}{clients}"), ..site.inventory(host..=host) });
    };
    let as_root = |words: &str| Members::of(&site, 1).etcdctl(1, &format!("--user root:first {words}"));
    for user in ["root", "shop", "gone"] {
        site.write_file(user, "first");
    }
    write(1, "  gone: { write: [/gone/], password: { file: gone } }\n");
    site.run("deploy").exits(0);
    as_root("user add by-hand:first");
    as_root("user grant-role by-hand shop");
    site.write_file("shop", "second");
    site.run("deploy").exits(0);
    let old_job = read_job_login(&site, 1);
    site.run("backup").exits(0);
    let backup = shell(&site.path(""), "ls lab.backups/lab-*.db");
    let restore = format!("restore {} --again --yes-restore lab", backup.trim());

    // One user is removed as the manual says, one by mistake, and the backup job gets another.
    as_root("user delete by-hand");
    as_root(&format!("user delete {}", old_job.split_once(':').unwrap().0));
    run_round(&site, 1);
    write(1, "  gone: { absent: true }\n");
    site.run("deploy").exits(0);
    write(1, "");
    site.run("deploy").exits(0);
    assert_ne!(read_job_login(&site, 1), old_job);

    // The colleague who restores has the password file from before the change.
    site.write_file("shop", "first");
    let planned = site.run(&format!("{restore} --dry-run")).exits(0);
    let restored = site.run(&restore).exits(0);
    let mut logins_that_work = Vec::new();
    for (what, login, key) in [
        ("the removed user", "gone:first", "/gone/a"),
        ("the old job", &old_job, "/shop/a"),
        ("the user by hand", "by-hand:first", "/shop/a"),
        ("the old password", "shop:first", "/shop/a"),
        ("the backup's password", "shop:second", "/shop/a"),
    ] {
        if may_read(&site, 1, login, key) {
            logins_that_work.push(what);
        }
    }
    assert_eq!(logins_that_work, ["the user by hand", "the backup's password"]);
    planned.says(&["stay deleted", "`gone`"]);
    restored.says(&["this machine's password for `shop` is not set"]);
    run_round(&site, 1);

    // The record outlives the host in a later backup. Empty hosts cannot be asked, so this machine's password counts.
    site.run("backup").exits(0);
    site.lab.run(&["kill", "node01"]);
    write(2, "");
    site.write_file("shop", "third");
    site.run(&restore).exits(0);
    assert!(!may_read(&site, 2, "gone:first", "/gone/a") && may_read(&site, 2, "shop:third", "/shop/a"));

    site.run(&format!("{restore} --keep-backup-users")).exits(0);
    assert!(may_read(&site, 2, "gone:first", "/gone/a"));
    site.run(&format!("{RESTORE} --again --dry-run")).exits(0);
}

/// Runs a command as a colleague, whose copy of the PKI folder is `colleague.pki`.
fn run_as_colleague(site: &Site, words: &str) -> Ran {
    shell(&site.path(""), "mv lab.pki own.pki; mv colleague.pki lab.pki");
    let ran = site.run(words);
    shell(&site.path(""), "mv lab.pki colleague.pki; mv own.pki lab.pki");
    ran
}

pub fn a_colleague_can_revoke_every_issued_certificate() {
    const UNRECORDED: &str = "no host has recorded";
    let site = Site::deployed_alone();
    shell(&site.path(""), "cp -a lab.pki colleague.pki");
    edit(&site, "connect_timeout: 3s", "connect_timeout: 20s");

    // The host takes seconds for a login.
    site.lab.read(
        "node01",
        "systemctl kill --kill-who=main -s STOP ssh; systemd-run -q sh -c 'sleep 7; systemctl kill --kill-who=main -s CONT ssh'",
    );
    site.run("certs issue --name slow").exits(0);
    assert!(answers(&site, 1, 2379, &files_of_client(&site, "slow")));
    run_as_colleague(&site, "certs revoke slow --yes").exits(0);
    assert!(!answers(&site, 1, 2379, &files_of_client(&site, "slow")));

    site.lab.read("node01", "systemctl stop ssh");
    let failed = site.run("certs issue --name app").exits(3).says(&[UNRECORDED, "lab.pki/clients/app.pem"]);
    site.run("connect prometheus --name web --all-keys").exits(3).says(&[UNRECORDED]);
    site.run("connect prometheus --name web --all-keys").exits(3).says(&[UNRECORDED]);
    site.lab.read("node01", "systemctl start ssh");
    site.run("status --strict").exits(3).says(&["a certificate of `app`", "a certificate of `web`"]);
    site.run_printed_line(&printed_command(&failed, "records it")).exits(0);
    site.run("status").exits(0).never_says(&[UNRECORDED]);
    for name in ["app", "web"] {
        run_as_colleague(&site, &format!("certs revoke {name} --yes")).exits(0);
        assert!(!answers(&site, 1, 2379, &files_of_client(&site, name)));
    }
}

/// The arguments of the command in the line with these words.
pub fn printed_command(ran: &Ran, words: &str) -> String {
    let line = ran.line_with(words);
    line.split('`')
        .find_map(|part| part.strip_prefix("etcd-ha "))
        .unwrap_or_else(|| panic!("{}", ran.report()))
        .to_owned()
}

/// Writes an inventory with an intermediate CA. That CA and the certificate of the client `old` have the serial number 1000, as the
/// usual guides for `openssl ca` make them.
pub fn use_ca_with_counted_serials(site: &Site) {
    shell(
        &site.path(""),
        "set -e; new() { to=$1; shift; openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 900 \
           -subj /CN=$to -keyout $to.key -out $to.crt \"$@\" 2>&1; }
        new root
        new ca -CA root.crt -CAkey root.key -set_serial 0x1000 -addext keyUsage=keyCertSign,cRLSign
        new old -CA ca.crt -CAkey ca.key -set_serial 0x1000 -addext basicConstraints=CA:FALSE
        cat root.crt >>ca.crt",
    );
    let sections = "pki: { ca_cert: ./ca.crt, ca_key: ./ca.key }\n".to_owned();
    site.write(&Inventory { sections, ..site.inventory(1..=3) });
}

/// Restarts all members, so that each needs new connections.
fn restart_all(site: &Site) {
    for host in 1..=3 {
        site.lab.read(&node(host), "systemctl kill -s KILL etcd; systemctl restart --no-block etcd");
    }
}

/// Repairs a cluster whose revocation list has the number 1000, and checks that its members connect again.
pub fn heal_lockout(site: &Site) {
    restart_all(site);
    eventually("a member refuses a peer", Duration::from_secs(30), || {
        site.lab.read("node01", "journalctl -u etcd -n 200").contains("certificate serial 1000 revoked")
    });
    let explained = site.run("explain").exits(3).says(&["serial number 1000", "etcd-ha repair -i lab.yaml"]);
    explained.never_says(&["cause is unknown", "etcd-ha recover"]);
    site.run("repair --yes").exits(0).says(&["serial number 1000 is not revoked"]);
    restart_all(site);
    site.wait_until_healthy();
    Members::of(site, 3).assert_healthy();
}

pub fn a_revocation_never_locks_members_out() {
    let site = Site::up(3).with_release();
    use_ca_with_counted_serials(&site);
    site.run("deploy").exits(0);
    for name in ["app", "thief"] {
        site.run(&format!("certs issue --name {name}")).exits(0);
    }
    shell(
        &site.path(""),
        "cp old.crt old.pem; cp old.key old-key.pem; cp lab.pki/clients/*.pem .; cp old.pem lab.pki/clients; cp ca.crt trusted.pem",
    );
    let etcdctl = local_etcdctl(&site);
    let can_write = |name: &str| {
        let tls = format!("--cacert trusted.pem --cert {name}.pem --key {name}-key.pem");
        let line = format!("{} --endpoints {} {tls} put a 1", etcdctl.display(), Members::of(&site, 3).endpoint(1));
        shell(&site.path(""), &format!("{line} --command-timeout 3s 2>&1 || :")).trim() == "OK"
    };
    let before = site.host_states(1..=3);
    for flags in ["--dry-run", "--yes", "--yes --allow-outage"] {
        site.run(&format!("certs revoke old {flags}"))
            .exits(4)
            .says(&["serial number 1000", "`etcd-ha certs rotate-ca`"]);
    }
    site.assert_unchanged(&before);
    site.run("certs revoke thief --yes").exits(0);

    // A list with that number reaches the folder. A deploy leaves the number out, and keeps the other revocation.
    shell(
        &site.path(""),
        "set -e; printf '[ca]\\ndefault_ca=own\\n[own]\\ndatabase=index\\ndefault_md=sha256\\ndefault_crl_days=9\\ncrlnumber=number\\n' >ca.conf; echo 01 >number
        for name in old.crt thief.pem; do
          printf 'R\\t400101000000Z\\t200101000000Z\\t%s\\tunknown\\t/CN=%s\\n' $(openssl x509 -in $name -noout -serial | cut -d= -f2) $name
        done >index
        openssl ca -gencrl -config ca.conf -cert ca.crt -keyfile ca.key | openssl crl -outform DER -out locking.der
        cp locking.der lab.pki/crl.der",
    );
    site.run("deploy").exits(0).says(&["serial number 1000 is not revoked"]);
    assert_eq!(["app", "thief"].map(can_write), [true, false]);
    site.run("deploy").exits(0).is_unchanged(3).never_says(&["1000"]);

    // The list reaches the hosts, too.
    let lab = site.lab.folder();
    shell(
        &site.path(""),
        &format!(
            "cp locking.der lab.pki/crl.der; for m in '{}'/node0*/m; do cp locking.der $m/srv; done",
            lab.display()
        ),
    );
    for host in 1..=3 {
        site.lab.read(&node(host), "cat /srv/locking.der >/etc/etcd/active/ssl/crl.der");
    }
    heal_lockout(&site);
    assert_eq!(["app", "thief"].map(can_write), [true, false]);

    // The way out that the refusal names.
    assert!(can_write("old"));
    site.write(&site.inventory(1..=3));
    for words in ["certs rotate-ca", "certs rotate-ca --finish", "certs revoke old"] {
        site.run(&format!("{words} --yes")).exits(0);
    }
    shell(&site.path(""), "cp lab.pki/ca.pem trusted.pem; cp lab.pki/clients/app*.pem .");
    assert_eq!(["app", "old"].map(can_write), [true, false]);
    Members::of(&site, 3).assert_healthy();
}

pub fn the_gateway_gives_no_more_than_the_declared_permissions() {
    const COLLISION: &str = "has the common name `etcd`, which is also a user of etcd";
    const WEB: &str = "clients: { web: { write: [/web/], gateway: true, password: { file: pw } } }\n";
    let site = Site::up(3).with_release();
    site.write_file("pw", "secret");
    let write = |own_user: &str, clients: &str| {
        let sections = format!("auth: {{ enabled: true, user: {own_user}, password: {{ file: pw }} }}\n{clients}");
        let mut inventory = Inventory { sections, ..site.inventory(1..=3) };
        for (_, _, more) in &mut inventory.hosts {
            *more = "certificates: { ca: /srv/ca.pem, cert: /srv/member.pem, key: /srv/member-key.pem }".to_owned();
        }
        site.write(&inventory);
    };
    let as_admin = |words: &str| Members::of(&site, 3).etcdctl(1, &format!("--user ops:secret {words}"));
    // Without a login, and without the header that makes etcd look at the client's own certificate.
    let does_gateway_leak = || {
        let tls = "--cacert corp/ca.pem --cert nameless.pem --key nameless.key";
        let url = format!("https://{}:2379/v3/kv/range", site.lab.name(1));
        shell(&site.path(""), &format!("curl -s --noproxy '*' -m 5 -H Accept: {tls} {url} -d '{{\"key\":\"a2V5\"}}'"))
            .contains("kvs")
    };
    hand_out_certificates(&site, |_| "etcd".to_owned());
    shell(
        &site.path(""),
        "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 9 -subj /O=web -keyout nameless.key \
         -out nameless.pem -CA corp/ca.pem -CAkey corp/ca-key.pem -addext basicConstraints=CA:FALSE 2>&1",
    );
    write("etcd", WEB);
    site.run("deploy").exits(4).says(&[COLLISION, "enable-grpc-gateway: false"]);
    site.run("check").says(&[COLLISION]);
    assert_eq!(site.pids(), [0; 3]);

    // A user of that name is added by hand.
    write("ops", "");
    site.run("deploy").exits(0).is_healthy(3);
    as_admin("put key value");
    assert!(!does_gateway_leak());
    as_admin("user add etcd:other");
    as_admin("user grant-role etcd root");
    assert!(does_gateway_leak());
    site.run("status --strict").exits(3).says(&[COLLISION]);
    site.run("check").says(&[COLLISION]);
    site.run("deploy").exits(0).says(&[COLLISION]);
    write("ops", WEB);
    site.run("deploy").exits(4).says(&[COLLISION]);
    assert!(!as_admin("user list").contains("web"));

    // The way out that the refusal names.
    hand_out_certificates(&site, |_| "member".to_owned());
    site.run("deploy").exits(4).says(&["accept_open_peer_port: true"]).never_says(&[COLLISION]);
    write("ops", &format!("{WEB}tls: {{ accept_open_peer_port: true }}\n"));
    site.run("deploy").exits(0).is_healthy(3).never_says(&[COLLISION]);
    assert!(as_admin("user list").contains("web") && !does_gateway_leak());

    hand_out_certificates(&site, |_| "etcd".to_owned());
    site.run("deploy").exits(4).says(&[COLLISION]);
}
