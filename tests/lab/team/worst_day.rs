//! The cluster and the first controller are gone. A colleague has only the repository, and the secrets that the manual lists.

use super::application::Application;
use super::colleague::{Colleague, move_ca_to_repository};
use crate::site::{Inventory, Site, shell};
use crate::writer::connect;
use etcd_client::WatchOptions;
use std::time::Duration;

const BACKUP_HOST: usize = 7;

/// The keys of `docs/production.md` that have a secret or a client, with an SSH server as the target.
fn describe_production(site: &Site, audit_rights: &str) -> String {
    let recipient = shell(&site.path(""), "age-keygen -y backup.key");
    let public_key = site.lab.read("node07", "cat /etc/ssh/ssh_host_ed25519_key.pub");
    format!(
        "confirm: always
auth: {{ enabled: true }}
clients:
  shop: {{ write: [shop/], read: [/shared/] }}
  billing: {{ write: [billing/] }}
  audit: {{ {audit_rights} }}
backup:
  schedule: '2099-01-01'
  rewind: true
  compress: true
  keep: {{ last: 3 }}
  encrypt: {{ recipients: {recipient}, identity: {{ file: backup.key }} }}
  targets:
    - {{ to: 'ssh://ops@{}/home/ops/etcd', public_key: '{public_key}', member_credentials: {{ file: member }} }}
",
        site.lab.address(BACKUP_HOST)
    )
}

/// Opens a watch as `audit`, and takes its right away.
fn end_watch_of_audit(
    site: &Site,
    colleague: &Colleague<'_>,
    audit: &Application<'_>,
    writer: &Application<'_>,
    narrower: &Inventory,
) {
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let mut client = runtime.block_on(connect(&audit.folder, &site.lab.address(1))).unwrap();
    let mut watch = runtime.block_on(client.watch("", Some(WatchOptions::new().with_all_keys()))).unwrap();
    let mut receives_next_write = || {
        writer.assert_is_served_by(&[1]);
        let next_event = async {
            while let Ok(Some(response)) = watch.message().await {
                if !response.events().is_empty() {
                    return true;
                }
            }
            false
        };
        runtime.block_on(async { tokio::time::timeout(Duration::from_secs(30), next_event).await }).unwrap()
    };
    assert!(receives_next_write());
    site.write(narrower);
    colleague.run("plan").exits(0).says(&["loses the right to read all keys", "close the clients' connections"]);
    colleague.run("deploy --yes").exits(0);
    assert!(!receives_next_write());
}

pub fn a_colleague_restores_onto_new_hosts_and_the_clients_work() {
    let site = Site::up_from(BACKUP_HOST, "clients").with_release();
    site.write(&site.inventory(1..=3));
    site.run("deploy").exits(0);
    let pki_section = move_ca_to_repository(&site, 3).sections;
    let member_key = shell(
        &site.path(""),
        "age-keygen -o backup.key 2>/dev/null; ssh-keygen -q -t ed25519 -N '' -f member; cat member.pub",
    );
    site.lab.read("node07", &format!("echo '{member_key}' >>/home/ops/.ssh/authorized_keys"));
    let inventory = |hosts, audit_rights: &str| Inventory {
        sections: pki_section.clone() + &describe_production(&site, audit_rights),
        ..site.inventory(hosts)
    };
    site.write(&inventory(1..=3, "all_keys: read"));
    let first = Colleague::with_key(&site, "first");
    shell(&site.path(""), "cp backup.key member first/");
    shell(&site.path(""), &format!("ssh-keygen -q -R {} -f known_hosts", site.lab.address(BACKUP_HOST)));
    first.run("ssh trust --dry-run").says(&[&site.lab.address(BACKUP_HOST)]);
    first.run("deploy --yes").exits(0);
    let [shop, billing, audit] = ["shop", "billing", "audit"].map(|name| {
        let test = first.run(&format!("connect client --name {name}")).exits(0).line_with("To test them");
        first.run(test.split('`').nth(1).unwrap().strip_prefix("etcd-ha ").unwrap()).exits(0);
        Application::copy_files(&site, &first, name, "lab-ca.pem")
    });
    assert!(audit.write_through(1).unwrap_err().contains("permission denied"));
    end_watch_of_audit(&site, &first, &audit, &shop, &inventory(1..=3, "write: [audit/]"));
    first.run("backup").exits(0);

    for host in ["node01", "node02", "node03"] {
        site.lab.run(&["kill", host]);
    }
    std::fs::remove_dir_all(site.path("first")).unwrap();
    site.write(&inventory(4..=6, "write: [audit/]"));
    let second = Colleague::with_key(&site, "second");
    shell(&site.path(""), "cp backup.key second/");
    let preview = second.run("restore latest --dry-run").exits(0).says(&["Backup: ", "restore the backup, and start"]);
    preview.never_says(&["Cluster now", "clients cannot read or write", "issue peer certificate"]);
    let restored = second.run("restore latest --yes-restore lab").exits(0).says(&["its backup job is not set up"]);
    for warning in ["cannot be disabled", "may have known certificates"] {
        assert_eq!(restored.stderr.matches(warning).count(), 1, "{}", restored.report());
    }
    second.run("status").says(&["former1, former2, former3", "lists what to do"]).never_says(&["--forget"]);
    for client in [&shop, &billing, &audit] {
        client.assert_is_served_by(&[4, 5, 6]);
    }
    // The backup has the record, but would lack a later certificate.
    second.run("certs revoke billing --yes").exits(4).says(&["`billing` is revoked", "certs rotate-ca"]);
    for host in 4..=6 {
        assert!(billing.write_through(host).is_err());
    }
    shop.assert_is_served_by(&[4, 5, 6]);
    let findings = second.run("explain").says(&["former1, former2, former3"]);
    let forgetting: Vec<&str> = findings.stdout.lines().filter(|line| line.ends_with("--forget")).collect();
    assert_eq!(forgetting.len(), 3, "{}", findings.report());
    for line in &forgetting {
        second.run(&format!("{} --dry-run", line.split_once("etcd-ha ").unwrap().1)).exits(0);
    }
    second.run(&format!("{} --yes", forgetting[0].split_once("etcd-ha ").unwrap().1)).exits(0);
    second.run("remove former2 node04 --forget --yes").exits(2).says(&["one at a time"]);
    second.run("remove former2 former2 --forget --yes").exits(2).says(&["named twice"]);
    second.run("remove former2 former3 --forget --dry-run").exits(0);
    // As in the rerun of an interrupted command, the first host is done already.
    second.run("remove former1 former2 former3 --forget --yes").exits(2).says(&["no restore has left out `former1`"]);
    // The lost hosts still have keys of this CA.
    let findings = second.run("explain").never_says(&["--forget", "former1, former2"]);
    findings.says(&["`former1` has left the cluster, but its keys still work", "certs rotate-ca"]);

    // A certificate without a user fails its test, and a client of the gateway is tested with its password.
    let run_printed_test = |words: &str, line: &str| {
        let test = second.run(words).exits(0).line_with(line);
        second.run(test.split('`').nth(1).unwrap().strip_prefix("etcd-ha ").unwrap())
    };
    assert_ne!(run_printed_test("certs issue --name stray", "test it").code, Some(0));
    second.run("connect client --name web --prefix /web/ --gateway --yes").exits(0);
    second.run("etcdctl --client web put /web/color blue").exits(0);
    second.run("connect client --name report --prefix /report/ --yes").exits(0);
    run_printed_test("connect client --name report", "To test them").exits(0);

    // An edit of a key that the last deploy has left alone reverts nothing.
    shell(&site.path(""), "cp member second/");
    second.run("deploy --yes").exits(0);
    let third = Colleague::with_key(&site, "third");
    shell(&site.path(""), "cp member third/");
    site.write(&inventory(4..=6, "absent: true"));
    third.run("deploy --yes").exits(0).never_says(&["revert"]);
    second.run("connect client --name shop").exits(0);
    second.run("certs revoke audit --yes").exits(4).never_says(&["stays valid"]);
}
