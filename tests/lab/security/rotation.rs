//! `certs renew`, `revoke` and `rotate-ca`.

use crate::members::{Members, node};
use crate::mishaps::expire_certificates;
use crate::site::{Inventory, Ran, Site, shell};
use crate::waiting::eventually;
use serde_json::Value;
use std::fs;
use std::time::Duration;

const HOSTS: [usize; 3] = [1, 2, 3];

/// A client's copy of its files.
pub struct Client<'a> {
    site: &'a Site,
    folder: String,
}

impl<'a> Client<'a> {
    /// Copies the files that the PKI folder has for `name` now to node01.
    pub fn with_files_of(site: &'a Site, name: &str, label: &str) -> Self {
        let (folder, stem) =
            (format!("/root/{label}"), if name == "admin" { name.into() } else { format!("clients/{name}") });
        for (from, to) in
            [("ca.pem".to_owned(), "ca"), (format!("{stem}.pem"), "cert"), (format!("{stem}-key.pem"), "key")]
        {
            let text = fs::read_to_string(site.path("lab.pki").join(from)).unwrap();
            site.lab.read("node01", &format!("mkdir -p {folder}; cat >{folder}/{to} <<'END'\n{text}END\n"));
        }
        Self { site, folder }
    }

    pub fn etcdctl(&self, host: usize, port: u16) -> String {
        let (folder, address) = (&self.folder, self.site.lab.address(host));
        format!(
            "etcdctl --endpoints https://{address}:{port} --cacert {folder}/ca --cert {folder}/cert --key {folder}/key"
        )
    }

    #[track_caller]
    pub fn assert_is_served(&self) {
        for host in HOSTS {
            self.site
                .lab
                .read("node01", &format!("{} --command-timeout 30s put served {host}", self.etcdctl(host, 2379)));
        }
    }

    /// Checks that no port of any member answers it, even if it does not verify them.
    #[track_caller]
    pub fn assert_is_refused(&self) {
        let members = Members::of(self.site, 3);
        let copy = |name: &str| {
            self.site.write_file(name, &self.site.lab.read("node01", &format!("cat {}/{name}", self.folder)));
            self.site.path(name)
        };
        let own = (copy("cert"), copy("key"));
        for (host, port) in HOSTS.into_iter().flat_map(|host| [(host, 2379), (host, 2380)]) {
            let ask = |pair| members.tls(host, port, pair, "GET /version HTTP/1.0\r\n\r\n");
            // A member's certificate opens the peer port only from that member's address.
            let name = node(host);
            let as_member = format!(
                "cd '{}'/{name}/m/etc/*etcd*/active/ssl
                ip netns exec lab{}-{name} curl -sk --http1.1 --no-alpn --noproxy '*' --cert peer.pem --key peer-key.pem https://{}:2380/version",
                self.site.lab.folder().display(),
                self.site.lab.id(),
                self.site.lab.address(host)
            );
            let control = if port == 2380 { shell(&self.site.path(""), &as_member) } else { ask(members.admin()) };
            assert!(control.contains("etcdserver"), "{host}:{port} answers no one");
            assert!(!ask(Some(own.clone())).contains("etcdserver"), "{host}:{port} answers {}", self.folder);
        }
    }
}

/// How often each member has started since its host booted.
fn starts(site: &Site) -> Vec<usize> {
    let script = "journalctl -b -u etcd -o cat | grep -c '\"starting an etcd server\"'";
    HOSTS.iter().map(|host| site.lab.read(&node(*host), script).parse().unwrap()).collect()
}

#[track_caller]
fn assert_restarts(site: &Site, before: &[usize], restarts: usize) {
    assert_eq!(starts(site), before.iter().map(|starts| starts + restarts).collect::<Vec<_>>());
}

fn stage(site: &Site) -> Value {
    serde_json::from_str::<Value>(&site.run("status -o json").stdout).unwrap()["ca_rotation"].clone()
}

fn backups(site: &Site) -> Vec<String> {
    let ran = site.run("backup list").exits(0);
    let names = ran.stdout.split_whitespace().filter(|word| word.ends_with(".db"));
    names.map(str::to_owned).collect()
}

/// The trial fails if the job cannot take a snapshot.
#[track_caller]
fn assert_backup_jobs_work(site: &Site) {
    for host in HOSTS {
        site.lab.read(&node(host), "sh /etc/etcd/backup-job/run.sh trial");
    }
}

fn write_sections(site: &Site, sections: &str) {
    site.write(&Inventory { sections: sections.to_owned(), ..site.inventory(1..=3) });
}

/// A whole rotation under a writer. `check` gets each of the two runs.
pub fn rotate_under_load(site: &Site, check: impl Fn(Ran) -> Ran) {
    let members = Members::of(site, 3);
    site.run("certs issue --name app --cn someone").exits(0);
    let (old, before) = (Client::with_files_of(site, "app", "old"), starts(site));
    let writer = members.writer("trust");
    check(site.run("certs rotate-ca --probe")).says(&["app    lab.pki/ca.pem  lab.pki/clients/app.pem", "--finish"]);
    writer.stop();
    let new = Client::with_files_of(site, "app", "new");
    old.assert_is_served();
    new.assert_is_served();
    site.run("status").exits(0).says(&["a rotation of the CA is under way", "rotate-ca -i lab.yaml --finish"]);
    site.run("certs verify").exits(0);
    site.run("certs show").exits(0).says(&["CN=someone"]);
    site.run("deploy").exits(0).is_unchanged(3);
    site.run("certs rotate-ca --finish").exits(2).says(&["`--yes`"]);

    let writer = members.writer("finish");
    check(site.run("certs rotate-ca --finish --yes --probe"));
    writer.stop();
    assert_restarts(site, &before, 2);
    new.assert_is_served();
    old.assert_is_refused();
    site.run("status --strict").exits(0);
    site.run("certs verify").exits(0);
    site.run("deploy").exits(0).is_unchanged(3);
}

pub fn a_rotation_converges_after_a_kill_at_each_step() {
    let site = Site::deployed();
    let members = Members::of(&site, 3);
    site.run("certs issue --name app").exits(0);
    let old = Client::with_files_of(&site, "app", "old");
    let kill = |command: &str, steps: &[(&str, &str)]| {
        for (words, then) in steps {
            site.start(&format!("certs rotate-ca {command} -v")).kill_at(words);
            assert_eq!(stage(&site), *then, "after {words}");
        }
    };
    let writer = members.writer("aborted");
    kill("", &[("prepare the new CA", "trust"), (" restart: changed", "trust")]);
    site.run("certs rotate-ca --finish --yes").exits(4).says(&["not written yet"]);
    kill("--abort", &[("return to the old CA", "abort")]);
    site.run("certs rotate-ca").exits(4).says(&["being aborted"]);
    site.run("certs rotate-ca --abort").exits(0).is_healthy(3);
    site.run("deploy").exits(0).is_unchanged(3);

    let steps = [(" stage_config: changed", "trust"), (" activate: changed", "trust"), ("write new files", "clients")];
    kill("", &steps);
    site.run("certs rotate-ca").exits(0).is_healthy(3).says(&["lab.pki/clients/app.pem"]);
    old.assert_is_served();
    writer.stop();

    // A member that joins meanwhile serves the clients that have their old files.
    site.lab.read("node03", "systemctl stop etcd; rm -r /var/lib/etcd/member");
    site.run("repair").exits(0).is_healthy(3);
    old.assert_is_served();
    site.run("rollback").exits(4).says(&["which a rollback does not undo"]);

    let (new, writer) = (Client::with_files_of(&site, "app", "new"), members.writer("finished"));
    kill("--finish --yes", &[("change the members to", "switch"), (" activate_certificates: changed", "switch")]);
    site.run("certs rotate-ca --abort").exits(4).says(&["--finish"]);
    kill("--finish", &[("drop the old CA", "drop"), (" activate: changed", "drop"), (" restart: changed", "drop")]);
    site.run("certs rotate-ca --finish").exits(0).is_healthy(3);
    writer.stop();
    assert_eq!(stage(&site), Value::Null);
    site.run("certs rotate-ca --finish").exits(0).says(&["No rotation"]);
    new.assert_is_served();
    old.assert_is_refused();
    site.run("rollback").exits(4);
    site.run("deploy").exits(0).is_unchanged(3);
}

/// etcd 3.4 cannot raise the revision, so its undo returns to the files from before the restore.
pub fn a_revoked_client_stays_out() {
    let site = Site::up(3).with_releases(&["3.4.23"]);
    site.write(&Inventory { version: "3.4.23".to_owned(), ..site.inventory(1..=3) });
    site.run("deploy").exits(0);
    site.run("certs revoke app").exits(2).says(&["no client certificate `app`"]);
    site.run("certs issue --name other").exits(0);
    site.run("certs issue --name app").exits(0);
    let (other, replaced) =
        (Client::with_files_of(&site, "other", "other"), Client::with_files_of(&site, "app", "replaced"));
    site.run("certs issue --name app --force").exits(0);
    let app = Client::with_files_of(&site, "app", "app");
    site.run("backup").exits(0);
    site.run("restore latest --yes-restore lab").exits(0);
    shell(&site.path(""), "cp -a lab.pki stale.pki");

    let watch = format!("{} watch served", app.etcdctl(2, 2379));
    site.lab.read("node01", &format!("systemd-run --quiet --unit watch sh -c '{watch} >/root/watched'"));
    let watched = || site.lab.read("node01", "cat /root/watched 2>/dev/null || :");
    eventually("it watches", Duration::from_secs(60), || {
        app.assert_is_served();
        !watched().is_empty()
    });
    site.start("certs revoke app -v --forks 1").kill_at(" activate_certificates: changed");
    site.run("status").says(&["revoked"]);
    site.run("certs revoke app").exits(0).is_healthy(3).says(&["`app` is revoked"]);
    let members = Members::of(&site, 3);
    members.etcdctl(1, "put served a-secret");
    other.assert_is_served();
    app.assert_is_refused();
    replaced.assert_is_refused();
    assert!(!watched().contains("a-secret"), "the open watch went on");
    site.lab.read("node01", "systemctl stop watch 2>/dev/null || :");
    shell(&site.path("lab.pki"), "openssl crl -inform DER -in crl.der -CAfile ca.pem -noout 2>&1 | grep 'verify OK'");

    site.run("rollback").exits(0);
    app.assert_is_refused();
    shell(&site.path(""), "mv lab.pki own.pki; mv stale.pki lab.pki");
    site.run("deploy").exits(0).says(&["revocations from another copy"]);
    app.assert_is_refused();
    shell(&site.path(""), "rm -r lab.pki; mv own.pki lab.pki");
    site.run("restore --undo --yes-restore lab").exits(0);
    assert_eq!(members.etcdctl(1, "get served"), "");
    app.assert_is_refused();

    let admin = Client::with_files_of(&site, "admin", "admin");
    site.run("certs revoke admin").exits(0).is_healthy(3);
    admin.assert_is_refused();
    site.run("certs issue --name app").exits(0);
    Client::with_files_of(&site, "app", "again").assert_is_served();
    site.run("deploy").exits(0).is_unchanged(3);

    // A rollback returns to settings from before a revocation, but not to the list of that time.
    let settings = "heartbeat-interval: 120".to_owned();
    site.write(&Inventory { version: "3.4.23".to_owned(), settings, ..site.inventory(1..=3) });
    site.run("deploy").exits(0);
    site.run("certs revoke other").exits(0);
    site.run("rollback").exits(0).is_healthy(3);
    members.assert_variable("ETCD_HEARTBEAT_INTERVAL", None);
    other.assert_is_refused();
}

pub fn a_lost_folder_is_replaced_and_the_backups_stay() {
    let site = Site::deployed();
    let members = Members::of(&site, 3);
    write_sections(&site, "backup: { schedule: '2099-01-01' }\n");
    site.run("deploy").exits(0);
    members.etcdctl(1, "put kept 1");
    site.run("backup").exits(0);
    let (first, old) = (backups(&site), Client::with_files_of(&site, "admin", "old"));
    fs::rename(site.path("lab.pki"), site.path("first.pki")).unwrap();

    site.run("status").exits(0).says(&["healthy", "lacks the cluster's CA", "certs rotate-ca"]);
    members.etcdctl(1, "put later 1");
    site.run("backup").exits(0).says(&["lacks the cluster's CA"]);
    for command in ["deploy", "certs renew", "certs revoke admin"] {
        site.run(command).exits(4).says(&["the PKI folder is missing or has no CA"]);
    }
    assert!(!site.path("lab.pki").exists());
    site.start("certs rotate-ca -v").kill_at("prepare the new CA");
    site.run("certs rotate-ca --abort").exits(0).says(&["has no CA of theirs"]);
    site.run("deploy").exits(4).says(&["the PKI folder is missing or has no CA"]);

    let before = starts(&site);
    site.run("certs rotate-ca").exits(0).is_healthy(3);
    old.assert_is_served();
    site.run("certs issue --name app").exits(0);
    let app = Client::with_files_of(&site, "app", "app");
    app.assert_is_served();
    let trial = || assert_backup_jobs_work(&site);
    trial();
    shell(&site.path(""), "cp -a lab.pki during.pki");
    site.run("certs rotate-ca --finish --yes").exits(0).is_healthy(3);
    // Older copies of the folder.
    shell(&site.path(""), "mv lab.pki own.pki; mv during.pki lab.pki");
    for command in ["deploy", "certs rotate-ca", "certs rotate-ca --finish --yes"] {
        site.run(command).exits(4).says(&["has finished the rotation"]);
    }
    shell(&site.path(""), "rm -r lab.pki; mv first.pki lab.pki");
    site.run("status").exits(0).says(&["lacks the cluster's CA"]);
    site.run("certs rotate-ca").exits(4).says(&["move this one away"]);
    shell(&site.path(""), "rm -r lab.pki; mv own.pki lab.pki");
    assert_restarts(&site, &before, 2);
    trial();
    app.assert_is_served();
    old.assert_is_refused();

    assert!(backups(&site).contains(&first[0]));
    site.run(&format!("restore {} --yes-restore lab", first[0])).exits(0).is_healthy(3);
    assert_eq!(members.etcdctl(1, "get kept --print-value-only") + &members.etcdctl(1, "get later"), "1");
    site.run("restore --undo --yes-restore lab").exits(0).is_healthy(3);
    old.assert_is_refused();
    write_sections(&site, "backup: { schedule: '2099-01-01', keep: { last: 1 } }\n");
    site.run("backup").exits(0);
    site.run("backup prune").exits(0);
    assert!(!backups(&site).contains(&first[0]), "a backup of the old CA is never pruned");
}

/// With authentication, a member's own certificate is no user, and the backup job has a client certificate.
pub fn a_rotation_leads_to_the_user_s_ca_and_keeps_the_backup_job() {
    let site = Site::deployed();
    site.run("certs issue --name backup --cn root").exits(0);
    let job = "backup:\n  schedule: '2099-01-01'\n  client: { cert: lab.pki/clients/backup.pem, key: lab.pki/clients/backup-key.pem }\n";
    write_sections(&site, job);
    for words in ["user add root --no-password", "role add root", "user grant-role root root", "auth enable"] {
        site.run_with(&format!("etcdctl -i lab.yaml {words}")).exits(0);
    }
    site.run("deploy").exits(0);
    let trial = || assert_backup_jobs_work(&site);
    shell(
        &site.path(""),
        "openssl genpkey -algorithm RSA -aes256 -pass pass:word -out corp-key.pem 2>&1
        openssl req -x509 -key corp-key.pem -passin pass:word -out corp.pem -subj /CN=corp -days 900",
    );
    write_sections(&site, &format!("{job}pki: {{ ca_cert: corp.pem, ca_key: corp-key.pem }}\n"));
    site.run("deploy").exits(4).says(&["certs rotate-ca"]);
    site.run("status").exits(0);
    site.run("certs rotate-ca").exits(2).says(&["is encrypted, and there is no passphrase"]);
    site.write_file("passphrase", "word\n");
    let rotate = |flags: &str| site.run(&format!("certs rotate-ca {flags} --ca-pass-command cat<passphrase"));
    rotate("").exits(0).is_healthy(3);
    trial();

    // The inventory must keep naming the new CA.
    write_sections(&site, job);
    rotate("--finish --yes").exits(4).says(&["no longer names the CA"]);
    write_sections(&site, &format!("{job}pki: {{ ca_cert: corp.pem, ca_key: corp-key.pem }}\n"));
    rotate("--finish --yes").exits(0).is_healthy(3).says(&["give them corp.pem"]);
    trial();
    site.run("certs verify").exits(0);
    site.run("deploy").exits(0).is_unchanged(3);
    rotate("").exits(4).says(&["trust `corp.pem` already"]);
    site.run("certs revoke backup --ca-pass-command cat<passphrase").exits(0).is_healthy(3);
    trial();

    // Without the folder and without the job's certificate, no member accepts the controller.
    write_sections(&site, "");
    for host in HOSTS {
        site.lab.read(&node(host), "rm /etc/etcd/backup-job/client.pem");
    }
    fs::remove_dir_all(site.path("lab.pki")).unwrap();
    site.run("certs rotate-ca").exits(4).says(&["--allow-outage"]);
    site.run("certs rotate-ca --allow-outage").exits(0).is_healthy(3);
    site.run("certs rotate-ca --finish --yes").exits(4).says(&["get no new files: backup"]);
    site.run("certs rotate-ca --finish --yes --cut-off-clients").exits(0).is_healthy(3);
}

/// Lets the CA end in a moment, on the controller and in the running members.
fn expire_ca(site: &Site) {
    let script = "set -e; : >index; echo 01 >serial
        printf '[ca]\\ndefault_ca=c\\n[c]\\ndatabase=index\\nserial=serial\\nnew_certs_dir=.\\npolicy=p\\ncopy_extensions=copyall\\n[p]\\ncommonName=supplied\\n' >ca.cnf
        openssl x509 -x509toreq -in lab.pki/ca.pem -signkey lab.pki/ca-key.pem -copy_extensions copyall -out ca.csr
        openssl ca -batch -config ca.cnf -md sha256 -notext -selfsign -keyfile lab.pki/ca-key.pem -in ca.csr -out lab.pki/ca.pem \
          -startdate 20200101000000Z -enddate $(date -u -d '+25 seconds' +%Y%m%d%H%M%SZ) 2>&1";
    shell(&site.path(""), script);
    let ca = fs::read_to_string(site.path("lab.pki/ca.pem")).unwrap();
    for host in HOSTS {
        site.lab.read(
            &node(host),
            &format!("cat >/etc/etcd/ssl/ca.pem <<'END'\n{ca}END\nsystemctl restart --no-block etcd"),
        );
    }
    let is_valid = "openssl x509 -checkend 0 -in lab.pki/ca.pem >/dev/null && echo yes || :";
    eventually("the CA has expired", Duration::from_secs(60), || shell(&site.path(""), is_valid).is_empty());
}

pub fn certificates_and_the_ca_are_renewed_also_after_they_expired() {
    let site = Site::deployed();
    let members = Members::of(&site, 3);
    members.etcdctl(1, "put before kept");
    site.run("certs issue --name app").exits(0);
    let (app, pids) = (Client::with_files_of(&site, "app", "app"), site.pids());
    // A pending change of the inventory stays pending.
    site.write_settings("heartbeat-interval: 150");
    let own = || site.lab.read("node02", "cat /etc/etcd/ssl/server.pem /etc/etcd/ssl/peer.pem | sha256sum");
    let before = own();
    site.run("certs renew --dry-run").exits(0).says(&["without a restart"]);
    site.run("certs renew").exits(0).is_healthy(3);
    assert_ne!(own(), before);
    expire_certificates(&site, &members);
    site.run("certs renew").exits(0).is_healthy(3);
    assert_eq!(site.pids(), pids);
    site.run("certs verify").exits(0);

    write_sections(&site, "pki: { ca_lifetime: 9000d }\n");
    let before = starts(&site);
    site.run("certs renew --ca")
        .exits(0)
        .is_healthy(3)
        .says(&["give every client lab.pki/ca.pem", "--name app --force"]);
    assert_restarts(&site, &before, 1);
    site.lab.read("node03", "openssl x509 -checkend $((8999 * 86400)) -in /etc/etcd/ssl/ca.pem");
    app.assert_is_served();

    for (remedy, keeps_clients) in [("certs renew --ca", true), ("certs rotate-ca", false)] {
        expire_ca(&site);
        let pids = site.pids();
        site.run("status").exits(3).says(&["expired", "--allow-outage"]);
        for command in ["deploy", "restart", "reboot --all", "repair", "certs renew", remedy] {
            site.run(command).exits(4).says(&["expired", "--allow-outage"]);
        }
        if keeps_clients {
            // The folder's CA is valid again after this, but not the members'.
            site.start(&format!("{remedy} --allow-outage -v")).kill_at("extend the CA");
            site.run("restart").exits(4).says(&["expired"]);
        }
        assert_eq!(site.pids(), pids);
        site.run(&format!("{remedy} --allow-outage")).exits(0).is_healthy(3);
        if keeps_clients {
            app.assert_is_served()
        } else {
            app.assert_is_refused()
        }
        Client::with_files_of(&site, "app", "new").assert_is_served();
        site.run("deploy").exits(0).is_unchanged(3);
    }
    assert_eq!(members.etcdctl(2, "get before --print-value-only"), "kept");
}
