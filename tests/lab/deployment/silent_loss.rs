//! Runs that would lose data or cut clients off without a word.

use crate::members::{Members, node};
use crate::peer_port::{answers, files_of_client};
use crate::site::{Ran, Site, shell};
use crate::terminal::Terminal;
use crate::waiting::eventually;
use std::time::Duration;

/// Stops all members after a write that the disks of node01 and node02 lack. node03 takes 12 s to start.
fn set_two_disks_back(site: &Site, key: &str) {
    site.run("stop --yes").exits(0);
    for host in ["node01", "node02"] {
        site.lab.read(host, "rm -rf /root/old; cp -a /var/lib/etcd/member /root/old");
    }
    site.lab.read("node03", "rm -f /etc/systemd/system/etcd.service.d/slow.conf; systemctl daemon-reload");
    site.run("start").exits(0);
    Members::of(site, 3).etcdctl(3, &format!("put {key} acknowledged"));
    site.run("stop --yes").exits(0);
    for host in ["node01", "node02"] {
        site.lab.read(host, "rm -r /var/lib/etcd/member; cp -a /root/old /var/lib/etcd/member");
    }
    delay_start(site, "/bin/sleep 12");
}

fn delay_start(site: &Site, command: &str) {
    let script = format!(
        "cd /etc/systemd/system; mkdir -p etcd.service.d
        printf '[Service]\\nExecStartPre={command}\\n' >etcd.service.d/slow.conf; systemctl daemon-reload"
    );
    site.lab.read("node03", &script);
}

/// Gives node03 the data of the others, whose log has left its own behind.
fn rebuild_third_member(site: &Site) {
    delay_start(site, "/bin/true");
    site.lab.read(
        "node03",
        "systemctl stop --no-block etcd; pkill -KILL -x etcd; systemctl stop etcd; rm -r /var/lib/etcd/member",
    );
    site.run("replace node03 --yes").exits(0);
}

/// The first printed use of this subcommand for some of the hosts, without the program's name.
fn printed_command(ran: &Ran, subcommand: &str) -> String {
    let report = ran.report();
    let mut commands = report.split(['`', '\n']).filter_map(|part| Some(part.split_once("etcd-ha ")?.1));
    let found = commands.find(|command| command.starts_with(subcommand) && command.contains("--limit"));
    found.unwrap_or_else(|| panic!("no `{subcommand} --limit` in {report}")).to_owned()
}

pub fn older_logs_do_not_outvote_the_newest() {
    let site = Site::deployed();
    let members = Members::of(&site, 3);
    for command in ["start", "repair", "deploy"] {
        set_two_disks_back(&site, command);
        site.run(command).exits(0);
        for host in 1..=3 {
            assert_eq!(members.etcdctl(host, &format!("get {command} --print-value-only")), "acknowledged");
        }
    }

    // One of the older members runs already, and the other one comes first in the inventory.
    set_two_disks_back(&site, "beside");
    site.lab.read("node01", "systemctl start --no-block etcd");
    site.run("repair").exits(0);
    assert_eq!(members.etcdctl(2, "get beside --print-value-only"), "acknowledged");

    // A process that hangs does not make a second attempt start the others.
    set_two_disks_back(&site, "hanging");
    delay_start(&site, "/bin/true");
    site.lab.read("node03", "systemctl start --no-block etcd; until pkill -STOP -x etcd; do sleep 0.1; done");
    assert_ne!(site.run("start --health-timeout 5").code, Some(0));
    site.run("start").exits(4).says(&["has the newest log", "start --limit"]);
    site.lab.read("node03", "pkill -CONT -x etcd");
    eventually("there is a quorum", Duration::from_secs(60), || site.run("start").code == Some(0));
    assert_eq!(members.etcdctl(2, "get hanging --print-value-only"), "acknowledged");

    // The commands that are offered instead end the outage.
    set_two_disks_back(&site, "given-up");
    delay_start(&site, "/bin/true");
    site.lab.read("node03", "systemctl start --no-block etcd; until pkill -STOP -x etcd; do sleep 0.1; done");
    assert_ne!(site.run("start --health-timeout 5").code, Some(0));
    site.run_printed_line(&printed_command(&site.run("start").exits(4), "start")).exits(0);
    members.etcdctl(1, "put key served");
    rebuild_third_member(&site);

    set_two_disks_back(&site, "without-files");
    delay_start(&site, "/bin/false");
    site.lab.read("node01", "rm /etc/systemd/system/etcd.service; systemctl daemon-reload");
    let repair = site.run("repair --health-timeout 10").exits(3);
    site.run_printed_line(&printed_command(&repair, "deploy")).exits(0);
    members.etcdctl(1, "put key served");
    rebuild_third_member(&site);

    set_two_disks_back(&site, "lost");
    delay_start(&site, "/bin/false");
    let ran = site.run("start --health-timeout 10");
    assert_ne!(ran.code, Some(0));
    assert_eq!([site.pid(1), site.pid(2)].iter().filter(|pid| **pid != 0).count(), 1);
    let command = &printed_command(&ran, "start");
    site.run("repair --health-timeout 10").exits(3).says(&[command]);
    site.run_printed_line(command).exits(0).says(&["node03 has the newest log"]);
    members.etcdctl(1, "put key served");
}

pub fn a_client_of_certs_issue_keeps_an_endpoint() {
    let site = Site::up(3).with_release();
    site.write(&site.inventory(1..=1));
    site.run("deploy").exits(0);
    site.run("certs issue --name app").exits(0);
    let replace = format!("replace node01 --with node02={}", site.lab.address(2));
    site.run(&replace).exits(4).says(&["`app` would have no endpoint left"]);
    assert!(answers(&site, 1, 2379, &files_of_client(&site, "app")));

    // A client that no record knows is seen by its connection.
    let files = "--cacert lab.pki/ca.pem --cert lab.pki/admin.pem --key lab.pki/admin-key.pem";
    let mut watch = std::process::Command::new(crate::site::local_etcdctl(&site))
        .args(format!("{files} --endpoints https://{}:2379 watch key", site.lab.address(1)).split(' '))
        .current_dir(site.path(""))
        .env("NO_PROXY", "*")
        .spawn()
        .unwrap();
    let is_connected = || {
        !site
            .lab
            .read("node01", "ss -Htn state established '( sport = :2379 )' | grep '[.]1:' | grep -v 127 || :")
            .is_empty()
    };
    eventually("the watch is connected", Duration::from_secs(30), is_connected);
    let (_, question) = Terminal::open(&site, "etcd-ha destroy -i lab.yaml").answer(&[(", to continue: ", "no\n")]);
    shell(&site.path("lab.pki"), "rm connected/app.certificate");
    let unrecorded = site.run(&replace);
    watch.kill().unwrap();
    watch.wait().unwrap();
    assert!(question.contains("Clients are connected from ") && question.contains("its endpoints: app."), "{question}");
    unrecorded.exits(4).says(&["are connected only to `node01`"]);

    // A dead member serves no client, so its replacement takes nothing away.
    site.run("certs issue --name other").exits(0);
    site.write(&site.inventory(1..=3));
    site.run("deploy").exits(0).is_healthy(3);
    site.run("remove node01").exits(4).says(&["`other` would have no endpoint left"]);
    site.lab.run(&["kill", "node01"]);
    let removal = site.run("remove node01").exits(0);
    site.run_printed_line(
        removal.line_with("for `other`").split("`etcd-ha ").nth(1).unwrap().split('`').next().unwrap(),
    )
    .exits(0);
    site.run("status").exits(0).never_says(&["`other`"]);
}

pub fn a_wrong_clock_leaves_the_pki_folder_alone() {
    let site = Site::deployed();
    let folder = || shell(&site.path("lab.pki"), "find . -type f | sort | xargs sha256sum");
    let before = folder();
    // The hosts share this machine's clock, so their `date` stands in for a controller that is ahead.
    let late = "printf '#!/bin/sh\\nexec /usr/bin/date -d \"-3 hours\" \"$@\"\\n' >/usr/local/bin/date; chmod 755 /usr/local/bin/date";
    (1..=3).for_each(|host| _ = site.lab.read(&node(host), late));
    for command in
        ["certs rotate-ca", "certs renew --ca", "certs renew", "certs issue --name app", "connect client --name app"]
    {
        site.run(command).exits(4).says(&["this machine's clock is", "ahead of"]);
        assert_eq!(folder(), before, "{command}");
    }
    (1..=3).for_each(|host| _ = site.lab.read(&node(host), "rm /usr/local/bin/date"));

    let from_the_future = r#"set -e; mkdir ../future; cd ../future; : >index; echo 01 >serial
        printf '[ca]\ndefault_ca=c\n[c]\ndatabase=index\nserial=serial\nnew_certs_dir=.\ndefault_md=sha256\npolicy=p\ncopy_extensions=copyall\n[p]\ncommonName=supplied\n' >config
        openssl x509 -x509toreq -in ../lab.pki/admin.pem -signkey ../lab.pki/admin-key.pem -copy_extensions copyall -out request
        openssl ca -batch -notext -config config -cert ../lab.pki/ca.pem -keyfile ../lab.pki/ca-key.pem -in request \
          -startdate "$(date -u -d '+2 days' +%y%m%d%H%M%SZ)" -days 900 -out ../lab.pki/admin.pem 2>/dev/null"#;
    shell(&site.path("lab.pki"), from_the_future);
    site.run("status").says(&["is not valid before", "etcd-ha repair"]).never_says(&["no quorum"]);
    site.run("repair").exits(0);
    let members = Members::of(&site, 3);
    assert!(answers(&site, 1, 2379, &members.admin().unwrap()));
}

pub fn no_new_member_gets_the_folder_that_kubeadm_empties() {
    let site = Site::up(1).with_release();
    site.lab.read("node01", "ln -s /bin/true /usr/local/bin/kubeadm");
    site.run("deploy").exits(4).says(&["has kubeadm", "paths.data"]);
    assert_eq!(site.pid(1), 0);
    crate::adoption::edit(&site, "hosts:\n", "paths: { data: /var/lib/etcd-ha }\nhosts:\n");
    site.run("deploy").exits(0).is_healthy(1);
}

pub fn a_rescue_chooses_a_folder_that_kubeadm_does_not_empty() {
    let site = Site::up(4).with_release();
    for host in 2..=4 {
        site.lab.read(&node(host), "ln -s /bin/true /usr/local/bin/kubeadm");
    }
    let survives_kubeadm_reset = |host: usize| {
        site.lab.read(&node(host), "rm -rf /var/lib/etcd/*; systemctl restart --no-block etcd");
        site.wait_until_healthy();
        Members::of(&site, 1).etcdctl(host, "get key --print-value-only") == "kept"
    };
    site.write(&site.inventory(1..=1));
    site.run("deploy").exits(0);
    Members::of(&site, 1).etcdctl(1, "put key kept");
    site.run("backup").exits(0);

    let replace = format!("replace node01 --with node02={}", site.lab.name(2));
    let inventory = std::fs::read_to_string(site.path("lab.yaml")).unwrap();
    site.run(&format!("{replace} --dry-run")).exits(0);
    assert_eq!(std::fs::read_to_string(site.path("lab.yaml")).unwrap(), inventory);
    let replaced = site.run(&format!("{replace} --yes")).exits(0).is_healthy(1);
    assert!(survives_kubeadm_reset(2));
    replaced.says(&["`paths.data: /var/lib/etcd-ha` for node02"]);
    site.run("deploy").exits(0).is_unchanged(1);

    // A disk at that folder is meant for the data.
    site.lab.run(&["kill", "node02"]);
    site.lab.read("node04", "mkdir -p /srv/disk /var/lib/etcd; mount --bind /srv/disk /var/lib/etcd");
    site.write(&site.inventory(3..=4));
    site.run("restore latest --yes-restore lab")
        .exits(0)
        .is_healthy(2)
        .says(&["`paths.data: /var/lib/etcd-ha` for node03\n"]);
    site.lab.read("node04", "test -d /srv/disk/member");
    assert!(survives_kubeadm_reset(3));
    site.run("deploy").exits(0).is_unchanged(2);
}

pub fn reinstalled_hosts_get_no_empty_cluster() {
    const HAS_SERVED: &str = "this cluster has served before";
    let site = Site::up(1).with_release();
    let reinstall = || {
        site.lab.read(
            "node01",
            "systemctl disable -q --now etcd; cd /etc/systemd/system; rm -rf etcd* /etc/etcd* /var/lib/etcd* /var/log/etcd-ha /var/backups/etcd*; \
             systemctl daemon-reload",
        );
    };

    // A first deploy that was killed continues, also from a copy of the PKI folder.
    crate::restore::kill_after(&site, "deploy", "stage_config: changed");
    reinstall();
    shell(&site.path(""), "rm -rf state");
    site.run("deploy").exits(0).is_healthy(1);

    reinstall();
    site.run("deploy --dry-run").fails(4, "change.has-served").says(&[HAS_SERVED]);
    shell(&site.path(""), "rm -rf state");
    site.run("deploy").fails(4, "change.has-served").says(&[HAS_SERVED]);
    assert_eq!(site.pid(1), 0);
    site.run("deploy --new-cluster").exits(0).is_healthy(1);

    site.run("destroy --yes-destroy lab").exits(0);
    site.lab.read("node01", "rm -rf /var/lib/etcd/* /etc/etcd");
    site.run("deploy").fails(4, "change.has-served");
    site.run("deploy --new-cluster").exits(0);
    site.run("destroy --data --yes-destroy lab").exits(0);
    reinstall();
    shell(&site.path(""), "rm -rf state");
    site.run("deploy").exits(0).is_healthy(1);
}

pub fn a_recovery_does_not_take_an_unreadable_target_for_an_empty_one() {
    let site = Site::deployed();
    let members = Members::of(&site, 3);
    members.etcdctl(1, "put key kept");
    let target =
        format!("backup: {{ targets: [{{ to: 'ssh://root@{}:1/srv/backups' }}] }}\nhosts:\n", site.lab.address(1));
    crate::adoption::edit(&site, "hosts:\n", &target);
    for host in ["node02", "node03"] {
        site.lab.read(host, "systemctl kill -s KILL etcd; systemctl stop etcd; rm -r /var/lib/etcd/member");
    }
    let pid = site.pid(1);
    site.run(crate::restore::RECOVER).exits(4).says(&["/srv/backups", "--from node01"]);
    assert_eq!(site.pid(1), pid);
    site.run(&format!("{} --from node01", crate::restore::RECOVER)).exits(0).says(&["/srv/backups"]);
    assert_eq!(members.etcdctl(2, "get key --print-value-only"), "kept");
}
