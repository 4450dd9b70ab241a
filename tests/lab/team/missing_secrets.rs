//! A machine that lacks one secret after the other, on a cluster with authentication. It has no admin certificate either.

use crate::s3::S3;
use crate::site::{Inventory, Ran, Site, shell};
use std::fs;

/// Each secret's file, and its key in the inventory.
const SECRETS: [(&str, &str); 6] = [
    ("ca", "pki.ca_key"),
    ("own", "auth.password"),
    ("client", "clients.shop.password"),
    ("key", "backup.encrypt.identity"),
    ("target", "backup.targets.credentials"),
    ("member", "backup.targets.member_credentials"),
];

/// Each kind of work, and the secrets that it needs.
const WORK: [(&str, &[&str]); 15] = [
    ("status", &[]),
    ("health", &[]),
    ("explain", &[]),
    ("plan", &["own", "client", "member"]),
    ("deploy --yes", &["own", "client", "member"]),
    ("rollback --dry-run", &["own"]),
    ("restart --dry-run", &["own"]),
    ("repair --yes", &["own"]),
    ("replace node03 --dry-run", &["own"]),
    ("certs renew --yes", &["own", "ca"]),
    ("backup", &["own", "target"]),
    ("backup list", &["target"]),
    ("backup verify latest", &["target", "key"]),
    ("backup prune --yes", &["target"]),
    ("restore latest --dry-run", &["own", "target", "key"]),
];

/// Deploys a cluster whose secrets all come from commands. Each call leaves a line in the file `calls`.
fn deploy_with_all_secrets(site: &Site, storage: &S3) -> Inventory {
    site.run("deploy").exits(0);
    let recipient = shell(
        &site.path(""),
        "mkdir secrets; mv lab.pki/ca-key.pem secrets/ca; mv lab.pki/ca.pem lab-ca.pem; rm -r lab.pki
         echo Own-s3cret >secrets/own; echo Shop-s3cret >secrets/client; cp s3.env secrets/target; cp s3.env secrets/member
         echo 'echo $1 >>calls; cat secrets/$1 2>/dev/null' >secret
         age-keygen -o secrets/key 2>/dev/null; age-keygen -y secrets/key",
    );
    let sections = format!(
        "pki: {{ ca_cert: lab-ca.pem, ca_key: {{ command: sh secret ca }} }}
auth: {{ enabled: true, password: {{ command: sh secret own }} }}
clients: {{ shop: {{ write: [/shop/], password: {{ command: sh secret client }} }} }}
backup:
  schedule: '2099-01-01'
  keep: {{ last: 2 }}
  encrypt: {{ recipients: {recipient}, identity: {{ command: sh secret key }} }}
  targets:
    - {{ to: 's3://backups/lab', endpoint: '{}', ca: s3.pem, credentials: {{ command: sh secret target }},
        member_credentials: {{ command: sh secret member }} }}
",
        storage.endpoint()
    );
    let mut inventory = Inventory { sections, ..site.inventory(1..=3) };
    site.write(&inventory);
    site.run("deploy --yes").exits(0);
    // This gives a rollback something to undo.
    inventory.settings = "log-level: warn".to_owned();
    site.write(&inventory);
    site.run("deploy --yes").exits(0);
    site.run("backup").exits(0);
    inventory
}

/// Runs a command without these secrets and without a PKI folder.
fn run_without(site: &Site, missing: &[&str], words: &str) -> Ran {
    shell(&site.path(""), "rm -rf lab.pki");
    run_with_folder_without(site, missing, words)
}

/// Runs a command without these secrets. No secret's command may run twice.
fn run_with_folder_without(site: &Site, missing: &[&str], words: &str) -> Ran {
    let folder = site.path("");
    shell(
        &folder,
        &format!(": >calls; for name in {}; do mv secrets/$name secrets/$name.away; done", missing.join(" ")),
    );
    let ran = site.run(words).never_says(&["s3cret"]);
    shell(&folder, &format!("for name in {}; do mv secrets/$name.away secrets/$name; done", missing.join(" ")));
    assert_eq!(shell(&folder, "sort calls | uniq -d"), "", "{}", ran.report());
    ran
}

/// Plays one row of the table, and describes each cell with a wrong result.
fn list_wrong_cells(site: &Site, secret: &str, key: &str) -> Vec<String> {
    let mut wrong = Vec::new();
    for (words, needed) in WORK {
        let processes = site.pids();
        // One real renewal is enough for the rows in which it works.
        let is_repeated_renewal = words.starts_with("certs") && !needed.contains(&secret) && secret != "member";
        let words = if is_repeated_renewal { words.replace("--yes", "--dry-run") } else { words.to_owned() };
        let ran = run_without(site, &[secret], &words);
        let is_right = if needed.contains(&secret) {
            ran.code != Some(0) && ran.contains(&format!("`{key}`")) && site.pids() == processes
        } else {
            ran.code == Some(0)
        };
        if !is_right || ["unhealthy", "not healthy", "degraded"].iter().any(|word| ran.contains(word)) {
            wrong.push(format!("without {key}: {}", ran.report()));
        }
    }
    wrong
}

pub fn each_command_works_or_names_what_it_lacks() {
    let site = Site::up_from(4, "clients").with_release();
    site.write(&site.inventory(1..=3));
    let storage = S3::up(&site);
    let inventory = deploy_with_all_secrets(&site, &storage);
    let wrong: Vec<String> = SECRETS.iter().flat_map(|(secret, key)| list_wrong_cells(&site, secret, key)).collect();
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));

    run_without(&site, &["key"], "backup prune --yes").exits(0).says(&["only the checksums"]);
    run_without(&site, &["own", "target", "key"], "restore latest --yes-restore lab").exits(4).says(&[
        "`auth.password`",
        "`backup.encrypt.identity`",
        "`backup.targets.credentials`",
    ]);
    let target = "`backup.targets.credentials`";
    run_without(&site, &["own", "target"], "backup").exits(1).says(&["`auth.password`", target]);
    run_without(&site, &["key", "target"], "backup verify latest")
        .exits(1)
        .says(&["`backup.encrypt.identity`", target]);
    site.lab.read("node03", "systemctl stop etcd; rm -r /var/lib/etcd/member /etc/etcd/backup-job");
    run_without(&site, &["member", "client", "key", "target"], "repair --yes").exits(0).is_healthy(3);

    site.write(&Inventory {
        sections: inventory.sections.clone(),
        settings: inventory.settings.clone(),
        ..site.inventory(1..=4)
    });
    run_without(&site, &["ca", "client", "member"], "deploy --yes").exits(1).says(&[
        "`pki.ca_key`",
        "`clients.shop.password`",
        "`backup.targets.member_credentials`",
    ]);
    site.lab.read("node04", "test ! -e /etc/etcd");

    // Without a password, only an admin certificate lets this machine in.
    let sections = inventory.sections.replace(", password: { command: sh secret own }", "");
    site.write(&Inventory { sections, settings: inventory.settings.clone(), ..site.inventory(1..=3) });
    for words in ["status", "health", "explain"] {
        run_without(&site, &["ca"], words).exits(3).says(&["healthy", "`pki.ca_key`"]).never_says(&["unhealthy"]);
    }

    // An old copy of a password locks the client out, so the result has to name the user.
    site.write(&inventory);
    fs::write(site.path("secrets/client"), "Old-s3cret\n").unwrap();
    run_without(&site, &[], "deploy --yes").exits(0).says(&["sets the password of `shop`"]);
}

pub fn a_restore_and_a_rotation_go_on_with_only_the_secrets_that_they_need() {
    let site = Site::up_from(3, "clients").with_release();
    let storage = S3::up(&site);
    deploy_with_all_secrets(&site, &storage);
    let of_backups_and_clients = ["client", "key", "target", "member"];

    site.start("restore latest --yes-restore lab").kill_at("swap_data: changed");
    let resume = "restore --continue --yes-restore lab";
    let ran = run_without(&site, &["own", "ca"], resume).says(&["`auth.password`"]);
    assert_ne!(ran.code, Some(0));
    run_without(&site, &of_backups_and_clients, resume).exits(0).is_healthy(3);

    site.run("connect client --name shop").exits(0);
    shell(&site.path(""), "cp -a lab.pki old.pki");
    site.run("certs rotate-ca --yes").exits(4).says(&["next-ca"]);
    shell(&site.path(""), "cp lab.pki/next-ca/ca.pem lab-ca.pem; cp lab.pki/next-ca/ca-key.pem secrets/ca");
    site.run("certs rotate-ca --yes").exits(0);
    let finish = "certs rotate-ca --finish --cut-off-clients --yes";
    let processes = site.pids();
    run_with_folder_without(&site, &["ca"], "status").exits(0);
    run_with_folder_without(&site, &["ca", "own"], finish).exits(1).says(&["`pki.ca_key`", "`auth.password`"]);
    assert_eq!(site.pids(), processes);
    run_with_folder_without(&site, &of_backups_and_clients, finish).exits(0).is_healthy(3);

    shell(&site.path(""), "rm -rf lab.pki; mv old.pki lab.pki");
    site.run("status").exits(0).never_says(&["unhealthy"]);
    site.run("connect client --name shop").exits(4).says(&["do not accept the certificate of `shop`"]);

    // A key in a file counts like one from a command.
    let text = fs::read_to_string(site.path("lab.yaml")).unwrap();
    site.write_file("lab.yaml", &text.replace("{ command: sh secret ca }", "secrets/ca"));
    run_without(&site, &["ca"], "status").exits(0).never_says(&["rotate-ca"]);
    run_without(&site, &["ca"], "deploy --yes").exits(0);
    run_without(&site, &["ca", "own"], "certs renew --yes").says(&["secrets/ca", "`pki.ca_key`", "`auth.password`"]);
    site.write_file("secrets/own", "");
    run_without(&site, &["ca"], "maintain --yes").exits(1).says(&["`auth.password`", "is empty"]);
}
