//! Declared rights hold, and a right that is taken is gone. etcdctl judges that, with the files of each client.

use crate::adoption::edit;
use crate::members::node;
use crate::program::REPOSITORY;
use crate::site::{Inventory, Ran, Site, local_etcdctl};
use crate::waiting::eventually;
use std::fs;
use std::path::PathBuf;
use std::process::{Child, Command};
use std::time::Duration;

const PATIENCE: Duration = Duration::from_secs(60);

/// A cluster, and an etcdctl on the controller.
struct Stage {
    site: Site,
    etcdctl: PathBuf,
}

/// An `etcdctl watch`, which connects again by itself.
struct Watch {
    process: Child,
    output: PathBuf,
}

impl Drop for Watch {
    fn drop(&mut self) {
        self.process.kill().unwrap();
        self.process.wait().unwrap();
    }
}

impl Watch {
    fn has_printed(&self, text: &str) -> bool {
        fs::read_to_string(&self.output).unwrap().contains(text)
    }
}

impl Stage {
    fn up(hosts: usize, sections: &str) -> Self {
        let site = Site::up(hosts).with_release();
        let settings = "bcrypt-cost: 4".to_owned();
        site.write(&Inventory { sections: sections.to_owned(), settings, ..site.inventory(1..=hosts) });
        Self { etcdctl: local_etcdctl(&site), site }
    }

    fn build_call(&self, client: &str, host: usize, words: &str) -> Command {
        let files = if client == "admin" { "lab.pki/admin".to_owned() } else { format!("lab.pki/clients/{client}") };
        let mut command = Command::new(&self.etcdctl);
        command.current_dir(self.site.path(""));
        command.arg(format!("--endpoints=https://{}:2379", self.site.lab.address(host)));
        command.args(["--cacert=lab.pki/ca.pem", &format!("--cert={files}.pem"), &format!("--key={files}-key.pem")]);
        command.args(words.split(' '));
        command
    }

    fn may(&self, client: &str, words: &str) -> bool {
        self.build_call(client, 1, words).output().unwrap().status.success()
    }

    /// Opens a watch, and waits until it receives values.
    fn watch(&self, client: &str, host: usize, key: &str) -> Watch {
        let (file, output) = tempfile::NamedTempFile::new_in(self.site.path("")).unwrap().keep().unwrap();
        let errors = file.try_clone().unwrap();
        let process =
            self.build_call(client, host, &format!("watch {key}")).stdout(file).stderr(errors).spawn().unwrap();
        let watch = Watch { process, output };
        eventually("the watch runs", PATIENCE, || {
            self.may("admin", &format!("put {key} old")) && watch.has_printed("old")
        });
        watch
    }

    /// Writes a new value, and checks that none of the watches gets it. A watch that is admitted again has it at once.
    #[track_caller]
    fn assert_ended(&self, key: &str, watches: &[Watch]) {
        assert!(self.may("admin", &format!("put {key} a-secret")));
        for watch in watches {
            eventually("the watch ends or goes on", PATIENCE, || {
                watch.has_printed("permission denied") || watch.has_printed("a-secret")
            });
            assert!(!watch.has_printed("a-secret"), "the open watch went on");
        }
    }

    /// Has `ss -K` close nothing on the host, as with a kernel that lacks the option.
    fn break_closing(&self, host: usize) {
        let script = r#"real=$(command -v ss); cp "$real" /root/ss; rm "$real"
            printf '#!/bin/sh\ncase $1 in -K*) exit 0;; esac\nexec /root/ss "$@"\n' >"$real"; chmod 755 "$real""#;
        self.site.lab.read(&node(host), script);
    }
}

/// Returns the first text between backticks that begins with these words.
fn find_quoted(ran: &Ran, beginning: &str) -> String {
    ran.stderr.split('`').find(|part| part.starts_with(beginning)).unwrap().to_owned()
}

pub fn no_credential_and_no_entry_promises_a_limit_that_does_not_hold() {
    let stage = Stage::up(1, "");
    let site = &stage.site;
    site.run("deploy").exits(0);
    for words in
        ["client --name app --prefix /app/", "patroni --role --scope main", "prometheus", "prometheus --dry-run"]
    {
        site.run(&format!("connect {words} -o json")).fails(4, "connection.credential-opens-all-keys");
    }
    assert!(fs::read_dir(site.path("lab.pki/clients")).into_iter().flatten().next().is_none());
    site.run("connect prometheus --all-keys").exits(0);
    assert!(stage.may("prometheus", "put /other 1"));

    edit(site, "hosts:\n", "clients: { shop: { write: [/shop/] } }\nhosts:\n");
    let before = site.host_states(1..=1);
    let own_playbook = format!("playbook run {REPOSITORY}/playbooks/deploy.yaml");
    for words in ["plan", "deploy --limit node01", &own_playbook, "connect client --name shop"] {
        site.run(words).exits(4).says(&["`auth: { enabled: true }`"]);
    }
    let line = find_quoted(&site.run("deploy").exits(4), "auth: ");
    site.assert_unchanged(&before);
    site.run("repair").exits(0);

    // Authentication also ends the watch that began without it.
    edit(site, "hosts:\n", &format!("{line}\nhosts:\n"));
    let watch = stage.watch("prometheus", 1, "/other");
    site.run(&format!("{own_playbook} --cut-off-clients")).exits(0);
    stage.assert_ended("/other", &[watch]);
    site.run("connect client --name shop").exits(0);
    assert!(stage.may("shop", "put /shop/a 1") && !stage.may("shop", "get /other"));

    // Authentication that the inventory does not mention is enough.
    edit(site, &format!("{line}\n"), "");
    site.run("deploy").exits(0);
    site.run("connect client --name app --prefix /app/").exits(0);
    assert!(stage.may("app", "put /app/a 1") && !stage.may("app", "get /other"));
}

pub fn a_right_that_is_taken_ends_its_watches() {
    let clients = "clients:\n  shop: { read: [/a/, /b/, /c/, /d/, /e/, /kept/] }\n";
    let stage = Stage::up(3, &format!("auth: {{ enabled: true }}\n{clients}"));
    let site = &stage.site;
    site.run("deploy").exits(0);
    site.run("connect client --name shop").exits(0);
    let watch_on_all_hosts = |key: &str| [1, 2, 3].map(|host| stage.watch("shop", host, key));
    let bystander = stage.watch("shop", 2, "/kept/x");

    // A client on a member's own host counts, too.
    site.lab.read("node02", "cp /etc/etcd/ssl/ca.pem /root");
    for file in ["shop.pem", "shop-key.pem"] {
        let text = fs::read_to_string(site.path(&format!("lab.pki/clients/{file}"))).unwrap();
        site.lab.read("node02", &format!("printf '%s' '{text}' >/root/{file}"));
    }
    let flags = "--endpoints https://127.0.0.1:2379 --cacert ca.pem --cert shop.pem --key shop-key.pem";
    let local_watch = format!("cd /root; /usr/local/bin/etcdctl {flags} watch /a/x >watched 2>&1");
    site.lab.read("node02", &format!("systemd-run --quiet --unit watch sh -c '{local_watch}'"));
    let watched = || site.lab.read("node02", "cat /root/watched 2>/dev/null || :");
    eventually("the local watch runs", PATIENCE, || stage.may("admin", "put /a/x old") && watched().contains("old"));

    let (watches, pids) = (watch_on_all_hosts("/a/x"), site.pids());
    edit(site, "/a/, ", "");
    site.run("deploy").exits(0);
    stage.assert_ended("/a/x", &watches);
    eventually("the local watch ends", PATIENCE, || watched().contains("permission denied"));
    assert!(!watched().contains("a-secret"));

    // `connect` takes a right with each new prefix.
    site.run("connect client --name app --prefix /app/").exits(0);
    let watches = [stage.watch("app", 3, "/app/x")];
    site.run("connect client --name app --prefix /app/narrow/").exits(0);
    stage.assert_ended("/app/x", &watches);
    assert_eq!(site.pids(), pids);

    // The next deploy finishes a killed one, and restarts only the member whose host cannot close connections.
    stage.break_closing(2);
    let watches = watch_on_all_hosts("/b/x");
    edit(site, "/b/, ", "");
    site.run("plan").exits(0).says(&["close the clients' connections"]);
    site.start("deploy -v").kill_at(" apply_users: changed");
    site.run("deploy").exits(0);
    stage.assert_ended("/b/x", &watches);
    let new_pids = site.pids();
    assert!(new_pids[0] == pids[0] && new_pids[1] != pids[1] && new_pids[2] == pids[2], "{pids:?} {new_pids:?}");
    site.run("plan --detailed-exitcode").exits(0);
    site.lab.read("node02", "cp /root/ss \"$(command -v ss)\"");

    // A host without SSH does not delay the others, and catches up once it answers.
    let [first, second, third] = watch_on_all_hosts("/c/x");
    site.lab.read("node03", "systemctl stop ssh");
    edit(site, "/c/, ", "");
    site.run("deploy").exits(3).says(&["node03 cannot be reached"]);
    stage.assert_ended("/c/x", &[first, second]);
    eventually("the watch there goes on", PATIENCE, || third.has_printed("a-secret"));
    site.lab.read("node03", "systemctl start ssh");
    site.run("deploy").exits(0);
    eventually("the watch there ends", PATIENCE, || third.has_printed("permission denied"));
    site.run("plan --detailed-exitcode").exits(0);

    // The same goes for a member that the inventory lacks.
    let [first, third] = [1, 3].map(|host| stage.watch("shop", host, "/e/x"));
    edit(site, "/e/, ", "");
    let whole_inventory = fs::read_to_string(site.path("lab.yaml")).unwrap();
    let other_lines: Vec<&str> = whole_inventory.lines().filter(|line| !line.contains("node03")).collect();
    site.write_file("lab.yaml", &other_lines.join("\n"));
    site.run("deploy").exits(3).says(&["cannot close the connections on node03"]);
    stage.assert_ended("/e/x", &[first]);
    site.write_file("lab.yaml", &whole_inventory);
    site.run("deploy").exits(0);
    eventually("the watch there ends", PATIENCE, || third.has_printed("permission denied"));
    assert!(stage.may("admin", "put /kept/x still-served"));
    eventually("the bystander's watch goes on", PATIENCE, || bystander.has_printed("still-served"));

    let watches = [1, 2].map(|host| stage.watch("shop", host, "/d/x"));
    site.lab.run(&["kill", "node03"]);
    edit(site, "/d/, ", "");
    eventually("the others have a leader", PATIENCE, || stage.may("admin", "put /d/x old"));
    site.run("deploy --limit node01").exits(3);
    stage.assert_ended("/d/x", &watches);
    assert_eq!([site.pid(1), site.pid(2)], new_pids[..2]);
}

pub fn a_deleted_entry_is_refused_until_its_user_is_removed() {
    let shop = "  shop: { write: [/shop/] }\n";
    let web = "  web: { write: [/web/], password: { command: echo of-web } }\n";
    let stage = Stage::up(1, &format!("auth: {{ enabled: true }}\nclients:\n{web}{shop}"));
    let site = &stage.site;
    site.run("deploy").exits(0);
    site.run("connect client --name shop").exits(0);
    let whole_inventory = fs::read_to_string(site.path("lab.yaml")).unwrap();

    edit(site, shop, "");
    let before = site.host_states(1..=1);
    for words in ["plan", "deploy", "deploy --prune", &format!("upgrade {}", site.version)] {
        site.run(words).fails(4, "connection.clients-dropped").says(&["shop: { absent: true }"]);
    }
    edit(site, &format!("auth: {{ enabled: true }}\nclients:\n{web}"), "");
    let refused = site.run("deploy").fails(4, "connection.clients-dropped").says(&["web: { absent: true }"]);
    site.assert_unchanged(&before);
    site.run("repair").exits(0);
    assert!(stage.may("shop", "put /shop/a 1"));

    site.write_file("lab.yaml", &whole_inventory);
    edit(site, shop, &format!("  {}\n", refused.line_with("shop: {").trim()));
    site.run("deploy").exits(0);
    assert!(!stage.may("shop", "put /shop/a 1"));
    edit(site, "  shop: { absent: true }\n", "");
    site.run("deploy").exits(0);

    // A rollback returns to the hosts' earlier record, and leaves the user in etcd.
    edit(site, web, &format!("{web}{shop}"));
    site.run("deploy").exits(0);
    site.run("rollback").exits(0);
    edit(site, shop, "");
    site.run("deploy").fails(4, "connection.clients-dropped").says(&["shop: { absent: true }"]);

    site.write_file("lab.yaml", &whole_inventory);
    let with_password = "--user web:of-web put /web/a 1";
    assert!(stage.may("shop", with_password));
    edit(site, ", password: { command: echo of-web }", "");
    site.run("deploy").exits(0);
    assert!(!stage.may("shop", with_password));
}
