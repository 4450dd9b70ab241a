//! Sets one fault after the other on a cluster. `explain` names the cause of each, and the commands that it prints fix it.

use crate::site::{Site, shell};
use crate::waiting::eventually;
use serde_json::Value;
use std::time::Duration;

/// The remedy for a fault.
enum Heal {
    /// The `etcd-ha` command that `explain` prints.
    Run(&'static str),
    /// `repair`, which `explain` prints. The other command must heal the fault, too.
    RepairOr(&'static str),
    /// A script on the host.
    Script(&'static str),
    /// A command of the lab.
    Lab(&'static str),
}

/// A fault on node03.
struct Fault {
    set: String,
    cause: &'static str,
    next: &'static str,
    heal: Heal,
}

fn fault(set: impl Into<String>, cause: &'static str, next: &'static str, heal: Heal) -> Fault {
    Fault { set: set.into(), cause, next, heal }
}

const DEPLOY: &str = "etcd-ha deploy -i lab.yaml";
const REPAIR: &str = "etcd-ha repair -i lab.yaml";
const AGAIN: &str = "systemctl restart --no-block etcd";

/// A script that installs a peer certificate from the cluster's own CA, with these names and this validity.
fn certificate(site: &Site, names: &str, from: &str, to: &str) -> String {
    let folder = site.path("leaf");
    let pki = site.path("lab.pki");
    let script = format!(
        "rm -rf {folder}; mkdir {folder}; cd {folder}; : >index; echo 77 >serial
         printf '[ca]\\ndefault_ca=it\\n[it]\\ndatabase=index\\nserial=serial\\nnew_certs_dir=.\\ndefault_md=sha256\\npolicy=any\\n\
         x509_extensions=leaf\\n[any]\\ncommonName=supplied\\n[leaf]\\nsubjectAltName={names}\\n\
         extendedKeyUsage=clientAuth,serverAuth\\n' >ca.conf
         openssl req -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout key.pem -out csr.pem -subj /CN=node03 &&
         openssl ca -batch -notext -config ca.conf -cert {pki}/ca.pem -keyfile {pki}/ca-key.pem -in csr.pem -out leaf.pem \
         -startdate $(date -u -d '{from}' +%Y%m%d%H%M%SZ) -enddate $(date -u -d '{to}' +%Y%m%d%H%M%SZ)",
        folder = folder.display(),
        pki = pki.display(),
    );
    shell(&pki, &script);
    let read = |name: &str| std::fs::read_to_string(folder.join(name)).unwrap().replace('\n', "\\n");
    format!(
        "cd /etc/etcd/active/ssl; printf '%b' '{}' >peer.pem; printf '%b' '{}' >peer-key.pem; {AGAIN}",
        read("leaf.pem"),
        read("key.pem")
    )
}

pub fn explain_names_the_cause_of_each_fault_and_its_remedy() {
    let site = Site::up(3).with_release();
    site.run("explain").exits(3).says(&["cluster lab is not deployed yet", DEPLOY]);
    site.run("deploy").exits(0);
    let ran = site.run("explain").exits(0);
    assert_eq!(
        ran.stdout,
        "cluster lab is healthy: 3 of 3 voters; nothing to explain\nnot examined: users and rights; clients' networks and logins\n"
    );

    let address = site.lab.address(3);
    let thief = format!(
        "systemctl stop etcd; systemd-run -q --unit=thief systemd-socket-activate -a -l {address}:2380 /bin/cat; sleep 0.3; \
         systemctl start --no-block etcd"
    );
    let stray = "systemctl stop etcd; systemd-run -q --unit=stray --uid=etcd /opt/etcd/releases/*/etcd --data-dir /var/lib/etcd \
                 --listen-peer-urls http://127.0.0.1:9380 --listen-client-urls http://127.0.0.1:9379 \
                 --advertise-client-urls http://127.0.0.1:9379; sleep 1; systemctl start --no-block etcd";
    let faults = [
        fault(
            "systemctl stop etcd",
            "node03: etcd was stopped, and does not start again by itself",
            REPAIR,
            Heal::RepairOr("start --limit node03"),
        ),
        fault(
            thief,
            "node03: another program listens on its port 2380",
            "`/usr/bin/systemd-socket-activate -a -l",
            Heal::Script("systemctl stop thief"),
        ),
        fault(
            stray,
            "node03: another etcd uses its data: `stray.service`",
            "etcd-ha exec -i lab.yaml node03 -- systemctl stop stray.service",
            Heal::Script("systemctl stop stray"),
        ),
        fault(
            certificate(&site, &format!("IP:{address}"), "-2 days", "-1 hour"),
            "node03: its certificate has expired or is not valid yet",
            REPAIR,
            Heal::RepairOr("deploy"),
        ),
        fault(
            certificate(&site, "IP:10.99.9.9", "-1 hour", "1 day"),
            "node03: its certificate does not name",
            DEPLOY,
            Heal::Run("deploy"),
        ),
        fault(
            format!("echo ETCD_ELECTION_TIMEOUT=150 >>/etc/etcd/active/etcd.conf; {AGAIN}"),
            "node03: the options do not fit together",
            REPAIR,
            Heal::RepairOr("deploy"),
        ),
        fault(
            format!(
                "chown root:root /etc/etcd/active/ssl/peer-key.pem; chmod 600 /etc/etcd/active/ssl/peer-key.pem; {AGAIN}"
            ),
            "node03: etcd's user, `etcd`, may not open /etc/etcd/active/ssl/peer-key.pem",
            REPAIR,
            Heal::RepairOr("deploy"),
        ),
        // As after a restore by root.
        fault(
            format!("chown -R root: /var/lib/etcd; {AGAIN}"),
            "node03: etcd's user, `etcd`, may not open /var/lib/etcd",
            REPAIR,
            Heal::RepairOr("deploy"),
        ),
        fault(
            format!("rm /etc/etcd/active/bin; {AGAIN}"),
            "node03: the binary is missing",
            REPAIR,
            Heal::RepairOr("deploy"),
        ),
        fault(
            "systemctl stop etcd; rm -r /var/lib/etcd/member; systemctl start --no-block etcd",
            "node03: the member has lost its data",
            REPAIR,
            Heal::RepairOr("replace node03"),
        ),
        // The peers only see a closed port.
        fault(
            "systemctl stop etcd; db=/var/lib/etcd/member/snap/db; size=$(stat -c %s $db); \
             truncate -s 8192 $db; truncate -s $size $db; systemctl start --no-block etcd",
            "node03: the database file is damaged",
            REPAIR,
            Heal::RepairOr("replace node03"),
        ),
        fault(
            "rm -rf /opt/broken; cp -rL /etc/etcd/active/bin /opt/broken; printf '#!/bin/sh\\necho panic: never heard of >&2; exit 2\\n' \
             >/opt/broken/etcd; ln -sfn /opt/broken /etc/etcd/active/bin; systemctl restart --no-block etcd",
            "node03: etcd does not stay up, for an unknown reason",
            "its last message: panic: never heard of",
            Heal::RepairOr("deploy"),
        ),
        fault(
            "systemctl mask --now etcd 2>/dev/null || { rm -f /root/unit; mv /etc/systemd/system/etcd.service /root/unit; \
             ln -s /dev/null /etc/systemd/system/etcd.service; systemctl daemon-reload; systemctl stop etcd; }",
            "node03: etcd.service is masked",
            "systemctl unmask etcd.service",
            Heal::Script(
                "rm /etc/systemd/system/etcd.service; mv /root/unit /etc/systemd/system/etcd.service; \
                 systemctl daemon-reload; systemctl enable --now --no-block etcd",
            ),
        ),
    ];
    for fault in &faults {
        let _ = site.lab.exec("node03", &fault.set);
        wait_for_cause(&site, fault.cause, fault.next);
        heal_and_wait(&site, &fault.heal);
        if let Heal::RepairOr(other) = fault.heal {
            let _ = site.lab.exec("node03", &fault.set);
            wait_for_cause(&site, fault.cause, fault.next);
            heal_and_wait(&site, &Heal::Run(other));
        }
    }

    site.lab.run(&["kill", "node03"]);
    wait_for_cause(&site, "node03: the host cannot be reached over SSH", "check that the host is up");
    heal_and_wait(&site, &Heal::Lab("start"));

    site.lab.read("node02", "systemctl stop etcd");
    site.lab.read("node03", "systemctl stop etcd");
    wait_for_cause(&site, "there is no quorum: 1 of 3 members can vote, 2 are needed", "do not restart node01");
    heal_and_wait(&site, &Heal::Run("repair"));

    remove_and_add_member(&site);

    // This comes last, since it loses what the member writes to that disk. With holes in its database, the member would not start.
    // The database gets spare room, since the member ends as soon as that file has to grow.
    let full = "systemctl stop etcd; mv /var/lib/etcd/member /root/member; size=$(du -sk /root/member | cut -f 1); \
         mount -t tmpfs -o size=$((size + 150000))k tmpfs /var/lib/etcd; \
         cp -a --sparse=never /root/member /var/lib/etcd/; fallocate -l 8M /var/lib/etcd/member/snap/db; \
         chown -R etcd:etcd /var/lib/etcd; cat /dev/zero >/var/lib/etcd/fill 2>/dev/null; systemctl start --no-block etcd";
    let _ = site.lab.exec("node03", full);
    wait_for_cause(&site, "node03: the disk with its data is full", "du -xh --max-depth=1 /var/lib/etcd");
    site.run("status").exits(0).says(&["node03: the disk with its data is full", " free at /var/lib/etcd"]);
    heal_and_wait(&site, &Heal::Script("rm /var/lib/etcd/fill"));
}

/// Removes a member with etcdctl, and brings it back with the commands that `explain` prints.
fn remove_and_add_member(site: &Site) {
    let status: Value = serde_json::from_str(&site.run("status -o json").exits(0).stdout).unwrap();
    let id = status["members"][2]["id"].as_str().unwrap().to_owned();
    // etcd changes the member list only if all members have been connected for five seconds, and an answer may be lost. So
    // repeat the command until the member list is right.
    let until = |what: &str, words: &str, holds: &dyn Fn(&str) -> bool| {
        eventually(what, Duration::from_secs(40), || {
            drop(site.run_with(words));
            let listed = site.run_with("etcdctl -i lab.yaml --on node01 member list");
            listed.code == Some(0) && holds(&listed.stdout)
        });
    };
    let remove = format!("etcdctl -i lab.yaml --on node01 member remove {id}");
    until("the member is removed", &remove, &|listed| !listed.contains(&id));
    wait_for_cause(site, "node03: the member was removed from the cluster", REPAIR);
    // The message is also in the journals of the other members.
    site.run("explain").exits(3).never_says(&[
        "node01: the member was",
        "node02: the member was",
        "node01: the host was",
        "node02: the host was",
    ]);
    site.run("deploy").exits(4).says(&[
        "which was removed from cluster",
        "`etcd-ha replace node03`",
        "node03: the member was removed from the cluster",
        REPAIR,
    ]);
    site.run("replace node03").exits(0).is_healthy(3);
    site.wait_until_healthy();

    // A member was added by hand, and never started.
    site.lab.read("node03", "systemctl stop etcd; rm -r /var/lib/etcd/member*");
    let id = site.run_with("etcdctl -i lab.yaml --on node01 member list").stdout;
    let id = id.lines().find(|line| line.contains("node03")).unwrap().split(',').next().unwrap().to_owned();
    until("the member is removed", &format!("etcdctl -i lab.yaml --on node01 member remove {id}"), &|listed| {
        !listed.contains(&id)
    });
    let url = format!("https://{}:2380", site.lab.address(3));
    let add = format!("etcdctl -i lab.yaml --on node01 member add node03 --learner --peer-urls={url}");
    until("the member is added", &add, &|listed| listed.contains(&url));
    wait_for_cause(site, "node03: the host was added to the cluster as a new member", REPAIR);
    site.run("repair").exits(0).is_healthy(3);
    site.wait_until_healthy();
}

/// Waits until `explain` names this cause and remedy. Some faults show only after the member has tried to start.
#[track_caller]
fn wait_for_cause(site: &Site, cause: &str, next: &str) {
    // Lines may be wrapped anywhere.
    let flat = |text: &str| text.split_whitespace().collect::<Vec<_>>().join(" ");
    let mut said = String::new();
    let begun = std::time::Instant::now();
    loop {
        let ran = site.run("explain");
        if ran.code == Some(3) && flat(&ran.stdout).contains(cause) && flat(&ran.stdout).contains(next) {
            return;
        }
        if begun.elapsed() > Duration::from_secs(25) {
            said.push_str(&format!("{ran:?}"));
            break;
        }
        std::thread::sleep(Duration::from_millis(300));
    }
    panic!("expected {cause:?} and {next:?}: {said}");
}

#[track_caller]
fn heal_and_wait(site: &Site, heal: &Heal) {
    match heal {
        Heal::Run(words) => drop(site.run(words).exits(0)),
        Heal::RepairOr(_) => drop(site.run("repair").exits(0)),
        Heal::Script(script) => drop(site.lab.read("node03", script)),
        Heal::Lab(verb) => site.lab.run(&[verb, "node03"]),
    }
    site.wait_until_healthy();
}

pub fn damaged_files_are_found_without_a_journal() {
    let site = Site::deployed();
    let mute = "mkdir -p /run/systemd/system/etcd.service.d; printf '[Service]\\nStandardOutput=null\\nStandardError=null\\n' \
                >/run/systemd/system/etcd.service.d/mute.conf; systemctl daemon-reload";
    site.lab.read("node03", mute);
    for (damage, cause, evidence) in [
        (
            "size=$(stat -c %s snap/db); truncate -s 8192 snap/db; truncate -s $size snap/db",
            "the database file is damaged",
            "the check of its pages fails",
        ),
        (
            "at=$(grep -abo https wal/*.wal | head -n 1); printf x | dd of=$(ls wal/*.wal) bs=1 seek=${at%:*} conv=notrunc",
            "the write-ahead log in",
            "has an invalid record",
        ),
    ] {
        site.lab.read(
            "node03",
            &format!("set -e; systemctl stop etcd; cd /var/lib/etcd/member; {damage}; systemctl start --no-block etcd"),
        );
        wait_for_cause(&site, &format!("node03: {cause}"), evidence);
        heal_and_wait(&site, &Heal::Run("repair"));
    }
    assert_eq!(site.lab.read("node03", "ls -d /var/lib/etcd/member.old-* | wc -l"), "2");
}
