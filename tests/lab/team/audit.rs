//! What `history` and `certs show` tell an auditor, and what they must never tell.

use crate::members::{Members, node};
use crate::site::{Inventory, Ran, Site, shell};
use crate::versions::{default_version, upgrade_path};
use serde_json::{Value, json};
use std::time::Instant;

/// Someone with a clone of the inventory's repository, and a state folder of their own.
struct Operator<'a> {
    site: &'a Site,
    name: &'static str,
}

impl Operator<'_> {
    fn run(&self, words: &str) -> Ran {
        let words = format!("-i {}/lab.yaml {words}", self.name);
        let mut command = self.site.command(&words);
        command.env("SUDO_USER", self.name).env("XDG_STATE_HOME", self.site.path(&format!("state-{}", self.name)));
        let begun = Instant::now();
        let output = command.output().unwrap();
        Ran::new(&words, &output, begun.elapsed())
    }

    fn read_json(&self, words: &str) -> Vec<Value> {
        let ran = self.run(&format!("-o json {words}")).exits(0);
        ran.stdout.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
    }

    fn git(&self, words: &str) -> String {
        let user = format!("-c user.name={0} -c user.email={0}@example.com", self.name);
        shell(&self.site.path(self.name), &format!("git {user} {words}")).trim().to_owned()
    }

    fn edit(&self, inventory: &Inventory) {
        self.site.write(inventory);
        shell(&self.site.path(""), &format!("mkdir -p {0}; cp lab.yaml {0}", self.name));
    }

    /// Pulls, and pushes a commit with this inventory. Returns the commit's ID.
    fn commit(&self, inventory: &Inventory) -> String {
        self.git("pull -q origin main");
        self.edit(inventory);
        self.git("commit -q -m edit lab.yaml");
        self.git("push -q origin HEAD:main");
        self.git("rev-parse HEAD")
    }
}

/// The newest run that has changed a key to this value, and that change.
#[track_caller]
fn find_change<'a>(history: &'a [Value], key: &str, new: &Value) -> (&'a Value, &'a Value) {
    for run in history {
        if let Some(change) = run["keys"].as_array().unwrap().iter().find(|one| one["key"] == key && one["new"] == *new)
        {
            return (run, change);
        }
    }
    panic!("no run has set {key} to {new}: {history:#?}");
}

fn is_by(run: &Value, user: &str) -> bool {
    run["by"].as_str().unwrap().starts_with(&format!("{user}@"))
}

/// The clients that may write a key below `/shop/`, and have not been locked out.
fn list_writers_of_shop(lines: &[Value]) -> Vec<&str> {
    let mut writers = Vec::new();
    for client in lines.iter().filter(|line| line["kind"] == "access" && line["set_up_by"] != "etcd-ha") {
        let covers_shop = |permission: &Value| {
            permission["write"] == true && "/shop/".starts_with(permission["key"].as_str().unwrap())
        };
        let may_write = client["rights"] == "all" || client["permissions"].as_array().unwrap().iter().any(covers_shop);
        let certificates = client["certificates"].as_array().unwrap();
        let is_locked_out = !certificates.is_empty() && certificates.iter().all(|one| one["revoked"] == true);
        if may_write && !is_locked_out {
            writers.push(client["client"].as_str().unwrap());
        }
    }
    writers
}

pub fn a_third_controller_answers_for_a_month_after_a_total_loss() {
    let last_version = default_version();
    let first_version = upgrade_path().into_iter().take_while(|version| *version != last_version).last().unwrap();
    let site = Site::up_from(5, "clients").with_releases(&[&first_version, &last_version]);
    let [ada, bob, auditor] = ["ada", "bob", "auditor"].map(|name| Operator { site: &site, name });
    shell(&site.path(""), "age-keygen -o backup.key 2>&1");
    let recipient = shell(&site.path(""), "age-keygen -y backup.key");
    let shared_sections = format!(
        "pki: {{ dir: ../lab.pki }}\nbackup:\n  schedule: '2099-01-01'\n  metrics_folder: /var/lib/metrics\n  \
         encrypt: {{ recipients: {}, identity: {{ file: ../backup.key }} }}\n",
        recipient.trim()
    );
    let mut inventory =
        Inventory { version: first_version.clone(), sections: shared_sections.clone(), ..site.inventory(1..=3) };
    shell(
        &site.path(""),
        "git init -q --bare -b main origin; git init -q -b main ada; git -C ada remote add origin ../origin",
    );
    ada.edit(&inventory);
    for words in ["add lab.yaml", "commit -q -m first", "push -q origin main", "clone -q ../origin ../bob"] {
        ada.git(words);
    }
    ada.run("deploy").exits(0);
    let members = Members::of(&site, 3);

    // Bob's value survives Ada's old clone, before and after her fetch. Her `git revert` passes.
    inventory.settings = "election-timeout: 2000".to_owned();
    bob.commit(&inventory);
    bob.run("deploy").exits(0);
    ada.run("deploy").exits(4).says(&["election-timeout: 2000ms → default", "set by bob@", "--revert"]);
    ada.git("fetch -q origin");
    ada.run("plan").exits(4);
    site.write_file("deploy.yaml", &site.run_with("playbook show deploy").exits(0).stdout);
    ada.run("playbook run deploy.yaml --dry-run").exits(4).says(&["--revert"]);
    ada.run("plan --revert").exits(0);
    members.assert_variable("ETCD_ELECTION_TIMEOUT", Some("2000"));
    for words in ["pull -q origin main", "revert --no-edit HEAD", "push -q origin main"] {
        ada.git(words);
    }
    ada.run("plan").exits(0).says(&["election-timeout: 2000ms → default"]);

    // A deploy that fails on the leader, which comes last.
    let leader = members.leader();
    inventory.settings = "election-timeout: 2500".to_owned();
    inventory.hosts[leader - 1].2 = "etcd: { settings: { listen-metrics-urls: 'http://192.0.2.1:2381' } }".to_owned();
    let failed_commit = bob.commit(&inventory);
    bob.run("deploy --health-timeout 20 --reason OPS-7").exits(6);
    let mut true_effects = json!({});
    for host in 1..=3 {
        let has_new_value = members.variable(host, "ETCD_ELECTION_TIMEOUT").as_deref() == Some("2500");
        assert_eq!(has_new_value, host != leader);
        true_effects[node(host)] = json!(if has_new_value { "changed" } else { "rolled_back" });
    }

    inventory.hosts = site.inventory(1..=4).hosts;
    shell(&site.path(""), "umask 077; echo first-password >first; echo second-password >second");
    let clients = "clients:\n  shop: { write: [/shop/] }\n  thief: { write: [/] }\n  report: { read: [/shop/], password: { file: ../first } }\n";
    inventory.sections = format!("{shared_sections}auth: {{ enabled: true }}\n{clients}");
    ada.commit(&inventory);
    ada.run("deploy --cut-off-clients").exits(0);
    for client in ["shop", "thief", "report"] {
        ada.run(&format!("certs issue --name {client}")).exits(0);
    }
    for words in ["user add stray --no-password", "user grant-role stray shop"] {
        ada.run(&format!("etcdctl {words}")).exits(0);
    }
    ada.run("etcdctl put /shop/a 1").exits(0);
    ada.run("certs revoke thief").exits(0);
    inventory.sections = inventory.sections.replace("../first", "../second");
    bob.commit(&inventory);
    bob.run("deploy").exits(0);
    ada.run("plan").exits(4).says(&["the password of `report`", "--revert"]);
    inventory.version = last_version.clone();
    bob.commit(&inventory);
    let has_same_minor = first_version.split('.').nth(1) == last_version.split('.').nth(1);
    bob.run(&if has_same_minor { "deploy".to_owned() } else { format!("deploy --via {first_version}") }).exits(0);

    // The only backup that survives is one of a member's job.
    let take_backup =
        "rm -f /var/backups/etcd/*; rm -f /etc/etcd/backup-job/.good; systemctl start etcd-ha-backup.service";
    let has_backup = |host: &usize| {
        site.lab.exec(&node(*host), &format!("{take_backup}; ls /var/backups/etcd/*.json")).status.success()
    };
    let taker = (1..=4).find(has_backup).expect("no member has taken a backup");
    let metrics = site.lab.read(&node(taker), "grep ^etcd_ha_client_certificate /var/lib/metrics/*.prom");
    assert!(metrics.contains("client=\"shop\"") && !metrics.contains("thief"), "{metrics}");
    bob.run("backup verify latest --drill").exits(0);
    ada.run("status").exits(0).says(&["last drill: passed"]);
    ada.run("backup list").exits(0).says(&["drill passed"]);
    site.write_file("backups.base64", &site.lab.read(&node(taker), "tar -c -C /var/backups etcd | base64"));
    shell(&site.path(""), "base64 -d backups.base64 | tar -x");
    let manifest: Value = serde_json::from_str(&shell(&site.path(""), "cat etcd/*.json")).unwrap();
    assert!(manifest["encrypted_history"].is_string() && manifest.get("history").is_none(), "{manifest}");

    (1..=4).for_each(|host| site.lab.run(&["kill", &node(host)]));
    inventory.hosts = site.inventory(5..=5).hosts;
    ada.commit(&inventory);
    let backup = shell(&site.path(""), "ls etcd/*.db.age");
    ada.run(&format!("restore {} --yes-restore lab", backup.trim())).exits(0);

    // The auditor has root on the new host, and no secret.
    inventory.sections = inventory.sections.replace("../lab.pki", "none.pki").replace("../backup.key", "none.key");
    shell(&site.path(""), "rm second");
    auditor.edit(&inventory);
    let history = auditor.read_json("history");
    let failed = history.iter().find(|run| run["reason"] == "OPS-7").expect("the failed deploy is missing");
    let (_, change) = find_change(std::slice::from_ref(failed), "settings.election-timeout", &json!("2500ms"));
    assert!(is_by(failed, "bob") && failed["commit"] == failed_commit && failed["modified"] == false, "{failed}");
    assert_eq!((&change["old"], &change["hosts"]), (&json!("2000ms"), &true_effects));
    let (completion, change) = find_change(&history, "settings.election-timeout", &json!("2500ms"));
    assert!(is_by(completion, "ada") && change["hosts"] == json!({ node(leader): "changed" }), "{completion}");
    assert!(is_by(find_change(&history, "hosts.node04", &json!("member")).0, "ada"));
    assert!(is_by(find_change(&history, "auth.enabled", &json!("true")).0, "ada"));
    let (upgrade, change) = find_change(&history, "version", &json!(last_version));
    assert!(is_by(upgrade, "bob") && change["old"] == first_version, "{upgrade}");
    let list = auditor.run("history --since 1h").exits(0).says(&["revoke", "thief", "restore etcd/lab-"]);
    assert_eq!(list.stdout.lines().count(), history.len() + 1, "{}", list.stdout);
    let id = list.line_with("rolled back (").split(' ').next().unwrap().to_owned();
    auditor.run(&format!("history show {id}")).exits(0).says(&[
        "OPS-7",
        "2000ms → 2500ms",
        "cannot assign requested address",
    ]);

    let access = auditor.read_json("certs show");
    assert_eq!(list_writers_of_shop(&access), ["shop", "stray"], "{access:#?}");
    let shown = auditor.run("certs show").exits(0);
    assert!(
        shown.line_with("stray").contains("undeclared") && shown.line_with("thief").contains("1 revoked"),
        "{}",
        shown.stdout
    );
}

pub fn no_secret_reaches_the_history() {
    const SECRET: &str = "hunter2";
    let site = Site::up(1);
    let mut inventory = site.inventory(1..=1);
    site.run("deploy").exits(0);
    inventory.settings = format!("cors: 'https://ada:{SECRET}@ui.test:443'");
    inventory.sections = format!("unit: ['Environment=TOKEN={SECRET}', 'MemoryMax=2G']\n");
    site.write(&inventory);
    let release = "--release https://ada:hunter2@127.0.0.1:1/hunter2/etcd.tar.gz";
    let secret_flags =
        format!("--become-pass-command 'echo {SECRET}' --reason 'see https://ada:{SECRET}@tickets.test/7'");
    site.run_printed_line(&format!("deploy -i lab.yaml {secret_flags}")).exits(0);
    site.run_printed_line(&format!("restart -i lab.yaml {secret_flags}")).exits(0);

    // etcd quotes the value that it refuses.
    inventory.settings += &format!("\nauth-token: {SECRET}");
    site.write(&inventory);
    site.run("deploy --health-timeout 20").exits(6);
    let tasks = format!("[command: {{ argv: [echo, {SECRET}] }}, command: {{ argv: [ls, /{SECRET}] }}]");
    site.write_file("own.yaml", &format!("name: own\nplays:\n  - {{ name: try, mode: parallel, tasks: {tasks} }}\n"));
    site.run(&format!("playbook run own.yaml {release}")).exits(1).says(&[SECRET]);
    site.run_with(&format!("exec -i lab.yaml -- echo {SECRET}")).exits(0);
    site.run_printed_line(&format!("exec -i lab.yaml -- 'mysql -p{SECRET}'")).exits(127);
    for words in [format!("put /{SECRET} {SECRET}"), format!("user add app:{SECRET}"), format!("get /{SECRET}")] {
        site.run_with(&format!("etcdctl -i lab.yaml {words}")).exits(0);
    }
    site.run("connect patroni").exits(0);

    let stored = site.lab.read("node01", "cat /var/log/etcd-ha/lab.log");
    assert!(!stored.contains(SECRET), "{stored}");
    site.run("backup --to saved").exits(0);
    let manifest: Value = serde_json::from_str(&shell(&site.path(""), "cat saved/*.json")).unwrap();
    site.write_file("history.base64", manifest["history"].as_str().unwrap());
    let in_backup = shell(&site.path(""), "base64 -d history.base64 | gzip -d");
    assert!(in_backup.contains("MemoryMax=2G") && !in_backup.contains(SECRET), "{in_backup}");
    let entries = [
        "cors: default → https://ui.test:443",
        "playbook `own`",
        "-- echo",
        "lab.yaml put",
        "user add",
        "client `patroni`",
    ];
    site.run("history").exits(0).says(&entries).never_says(&[SECRET, " get"]);
}
