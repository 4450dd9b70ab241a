//! Failures during a member's turn: who rolls the change back, and how the next run continues.

use crate::broken::assert_no_leftovers;
use crate::certs::an_expired_client_certificate_is_reported;
use crate::fixture::{release_url, releases};
use crate::members::{Members, node};
use crate::site::{Inventory, Running, Site, shell};
use crate::waiting::eventually;
use common::testing::in_time;
use std::time::Duration;

/// No host has this address, so etcd exits at once.
const REFUSED: &str = "listen-metrics-urls: \"http://192.0.2.1:2381\"";
const GOOD: &str = "heartbeat-interval: 150";

fn active(site: &Site, host: usize) -> String {
    site.lab.read(&node(host), "cat /etc/etcd/active/etcd.conf")
}

/// Starts to deploy these settings, and waits until they are active on the first host.
#[track_caller]
fn deploy_up_to_activation(site: &Site, settings: &str, flags: &str) -> (Running, usize) {
    site.write_settings(settings);
    let mut running = site.start(&format!("deploy {flags}"));
    let first = running.first_host(" activate: changed");
    (running, first)
}

/// Checks that no unit, link or script of a pending rollback is left on a host.
#[track_caller]
fn assert_no_pending_rollback(site: &Site, host: usize) {
    let left = "systemctl list-units --all --no-legend 'etcd-rollback*'; cd /etc/etcd; \
                ls -d .*.new rolled-back fallback newer rollback.sh 2>/dev/null || true";
    assert_eq!(site.lab.read(&node(host), left), "", "{}", node(host));
}

/// Builds a release whose `etcd --version` prints this version and records its own privileges. Otherwise `etcd` runs
/// `body`, which is C.
fn make_release(site: &Site, version: &str, body: &str) {
    site.write_file(
        &format!("mirror/{version}.c"),
        &format!(
            "#include <stdio.h>\n#include <stdlib.h>\n#include <string.h>\n#include <unistd.h>\nint main(int n, char **words) {{\n\
             if (n > 1 && !strcmp(words[1], \"--version\")) {{\n\
             if (system(\"grep -E '^(Uid|Groups|CapPrm|NoNewPrivs)' /proc/self/status >/tmp/asked\")) return 4;\n\
             puts(\"etcd Version: {version}\\nmade for a test\"); return 0; }}\n{body}\n}}\n"
        ),
    );
    let script = format!(
        "set -e
        arch=$(basename {real}/etcd-*.tar.gz .tar.gz); arch=${{arch##*-}}
        top=etcd-v{version}-linux-$arch; mkdir -p v{version} work/$top
        tar -xzf {real}/etcd-*.tar.gz -C work --strip-components=1
        cp work/etcdctl work/etcdutl work/$top; cc -static -o work/$top/etcd {version}.c
        tar -C work -I 'gzip -1' -cf v{version}/$top.tar.gz $top; cd v{version}; sha256sum *.tar.gz >SHA256SUMS",
        real = releases().join(format!("v{}", site.version)).display(),
    );
    shell(&site.path("mirror"), &script);
}

pub fn a_binary_that_crashes_or_hangs_is_rolled_back() {
    let site = Site::deployed();
    let members = Members::of(&site, 3);
    members.etcdctl(1, "put before kept");
    let pids = site.pids();
    let [crashing, hanging] = [97, 98].map(|patch| format!("{}.{patch}", site.version.rsplit_once('.').unwrap().0));
    make_release(&site, &crashing, "fputs(\"this etcd is broken\\n\", stderr); return 3;");
    make_release(&site, &hanging, "for (;;) pause();");
    let release = format!("{{ url: \"{}\" }}", release_url(&site.path("mirror")));
    let mut seen = pids;
    for (version, words) in [
        (&crashing, ["etcd does not stay up", "last message: this etcd is broken"]),
        (&hanging, ["timed out after 10 s", "tcp: "]),
    ] {
        let before = [1, 2, 3].map(|host| active(&site, host));
        site.write(&Inventory { version: version.to_owned(), release: release.clone(), ..site.inventory(1..=3) });
        let ran = site.run("deploy --health-timeout 10").exits(6);
        let first = ran.first_host(" activate: changed");
        ran.says(&words).says(&["rolled back, healthy with its previous configuration"]);
        for host in 1..=3 {
            let exe = members.binary(host);
            assert_eq!(exe, format!("/opt/etcd/releases/{}/etcd", site.version), "{}", node(host));
            assert_eq!(site.pid(host) != seen[host - 1], host == first, "{version}: {}", node(host));
            assert_no_pending_rollback(&site, host);
        }
        assert_eq!(active(&site, first), before[first - 1]);
        members.assert_healthy();
        seen = site.pids();
    }
    // Before the release was active, its version was queried without privileges.
    let asked = site.lab.read("node01", "cat /tmp/asked; stat -c %U /tmp/asked");
    let asked: Vec<_> = asked.split_whitespace().collect();
    let nobody = [
        "Uid:",
        "65534",
        "65534",
        "65534",
        "65534",
        "Groups:",
        "CapPrm:",
        "0000000000000000",
        "NoNewPrivs:",
        "1",
        "nobody",
    ];
    assert_eq!(asked, nobody);
    site.write(&site.inventory(1..=3));
    site.run("deploy").exits(0).is_healthy(3);
    assert_eq!(site.pids(), seen);
    assert_no_leftovers(&site);
    assert_eq!(members.etcdctl(2, "get before --print-value-only"), "kept");
}

/// The reboot removed the rollback timer. The next run keeps or rolls back the active files, depending on the member's
/// health.
pub fn the_next_run_repairs_a_host_that_lost_power_during_its_turn() {
    let site = Site::deployed();
    let members = Members::of(&site, 3);
    members.etcdctl(1, "put before kept");
    for (settings, good) in [(GOOD, true), (REFUSED, false)] {
        let pids = site.pids();
        let (running, first) = deploy_up_to_activation(&site, settings, "");
        site.lab.run(&["kill", &node(first)]);
        let ran = running.wait().exits(1).says(&[
            "the connection to the host was lost; it rolls the change back within 90 s, unless the member becomes healthy",
            "check the host and the network, then run the same command again",
        ]);
        in_time(ran.took, 45);
        for host in (1..=3).filter(|host| *host != first) {
            assert_eq!(site.pid(host), pids[host - 1], "{} was touched", node(host));
        }
        site.lab.run(&["start", &node(first)]);
        let again = site.run("deploy --health-timeout 20");
        if good {
            again.exits(0).is_healthy(3);
            members.assert_variable("ETCD_HEARTBEAT_INTERVAL", Some("150"));
        } else {
            again.exits(6).says(&["cannot assign requested address", "rolled back, healthy with"]);
            assert_eq!(members.variable(first, "ETCD_LISTEN_METRICS_URLS"), None);
        }
        for host in 1..=3 {
            assert_no_pending_rollback(&site, host);
        }
        members.assert_healthy();
    }
    site.write_settings(GOOD);
    site.run("deploy").exits(0).is_healthy(3);
    site.run("deploy").exits(0).is_unchanged(3);
    assert_eq!(members.etcdctl(2, "get before --print-value-only"), "kept");
    members.assert_healthy();
    assert_no_leftovers(&site);
}

/// A host without a connection rolls back a bad change. It keeps a good one if the connection is restored in time.
pub fn a_disconnected_host_rolls_back_a_bad_change_by_itself() {
    let site = Site::deployed();
    let members = Members::of(&site, 3);
    members.etcdctl(1, "put before kept");
    let out_of_reach = "the connection to the host was lost; it rolls the change back within ";

    let (running, first) = deploy_up_to_activation(&site, REFUSED, "--health-timeout 3");
    site.lab.run(&["cut", &node(first)]);
    running.wait().fails(1, "change.out-of-reach").says(&[out_of_reach]);
    // The connection may break before or after the restart. This is the worse case.
    site.lab.read(&node(first), "systemctl restart --no-block etcd");
    // The timeout of 3 s and the grace period of 30 s pass.
    let rolled_back = || !site.lab.read(&node(first), "ls /etc/etcd/rolled-back 2>/dev/null || true").is_empty();
    eventually("the host rolled the change back", Duration::from_secs(90), rolled_back);
    assert!(!active(&site, first).contains("192.0.2.1"));
    site.lab.run(&["heal", &node(first)]);
    site.wait_until_healthy();
    site.write(&site.inventory(1..=3));
    let reported = "it rolled back its last change at";
    site.run("deploy").exits(0).says(&[reported, "its member did not become healthy with it"]);
    site.run("deploy").exits(0).never_says(&[reported]).is_unchanged(3);

    let (running, first) = deploy_up_to_activation(&site, GOOD, "");
    site.lab.run(&["cut", &node(first)]);
    running.wait().fails(1, "change.out-of-reach").says(&[out_of_reach]);
    site.lab.run(&["heal", &node(first)]);
    site.wait_until_healthy();
    site.run("deploy").exits(0).is_healthy(3);
    members.assert_variable("ETCD_HEARTBEAT_INTERVAL", Some("150"));
    for host in 1..=3 {
        assert_no_pending_rollback(&site, host);
    }
    site.run("deploy").exits(0).is_unchanged(3);
    assert_eq!(members.etcdctl(2, "get before --print-value-only"), "kept");
    members.assert_healthy();
    assert_no_leftovers(&site);
}

/// While a member is down, no other member may be restarted. A deploy repairs it first, and then continues with the
/// others.
pub fn a_stopped_member_is_repaired_before_others_are_restarted() {
    let site = Site::deployed();
    let members = Members::of(&site, 3);
    members.etcdctl(1, "put before kept");
    let pids = site.pids();
    site.lab.read("node02", "systemctl stop etcd");
    site.write_settings("heartbeat-interval: 160");
    let before = [1, 3].map(|host| site.manifest(host));
    let down = "`node02` is already down, and the quorum would be lost";
    for words in ["restart --limit node03", "restart --limit node01,node03", "stop --limit node01"] {
        site.run(words).exits(4).says(&[down, "(3 voters, 2 healthy, 2 needed: 0 to spare)"]);
    }
    assert_eq!([1, 3].map(|host| site.manifest(host)), before);
    // Staged files are not active.
    site.run("deploy --limit node01").exits(4).says(&[down]);
    assert_eq!([site.pid(1), site.pid(3)], [pids[0], pids[2]]);
    assert_eq!(site.pid(2), 0);
    assert!(!active(&site, 1).contains("=160"), "{}", active(&site, 1));

    let ran = site.run("deploy").exits(0).is_healthy(3);
    let at = |words: &str| ran.position(words);
    assert!(at("node02 restart: changed") < at("node01 restart: changed").min(at("node03 restart: changed")));
    members.assert_variable("ETCD_HEARTBEAT_INTERVAL", Some("160"));
    members.assert_healthy();

    // A restart does the same.
    site.lab.read("node03", "systemctl stop etcd");
    let ran = site.run("restart").exits(0).is_healthy(3).says(&["node03 restart: changed: start etcd, which is down"]);
    let at = |words: &str| ran.position(words);
    assert!(at("node03 restart: changed") < at("node01 restart: changed").min(at("node02 restart: changed")));

    // It also works without a quorum.
    for host in ["node01", "node03"] {
        site.lab.read(host, "systemctl stop etcd");
    }
    site.run("health").exits(3);
    site.run("deploy").exits(0).is_healthy(3);
    assert_eq!(members.etcdctl(2, "get before --print-value-only"), "kept");
    members.assert_healthy();
    assert_no_leftovers(&site);
}

pub fn a_setting_can_change_the_systemd_unit() {
    let site = Site::deployed();
    let members = Members::of(&site, 3);
    let pids = site.pids();
    site.write_settings("log-outputs: stderr,/var/log/etcd/etcd.log");
    site.run("plan").exits(0).says(&["+LogsDirectory=etcd", "write /etc/systemd/system/etcd.service"]);
    let writer = members.writer("unit");
    site.run("deploy").exits(0).is_healthy(3);
    writer.stop();
    for host in 1..=3 {
        assert_ne!(site.pid(host), pids[host - 1]);
        let shown = "systemctl show etcd -p NeedDaemonReload -p LogsDirectory; test -s /var/log/etcd/etcd.log";
        assert_eq!(site.lab.read(&node(host), shown), "LogsDirectory=etcd\nNeedDaemonReload=no", "{}", node(host));
        assert_no_pending_rollback(&site, host);
    }
    members.assert_healthy();
    site.run("deploy").exits(0).is_unchanged(3);
}

/// A different build of the same version is installed next to the running one, so that a rollback is possible.
pub fn another_build_of_the_same_version_is_rolled_out_and_rolled_back() {
    let site = Site::deployed();
    let members = Members::of(&site, 3);
    let pids = site.pids();
    make_release(&site, &site.version, "fputs(\"this build is broken\\n\", stderr); return 3;");
    let release = format!("{{ url: \"{}\" }}", release_url(&site.path("mirror")));
    site.write(&Inventory { release, ..site.inventory(1..=3) });
    let first = site
        .run("deploy --health-timeout 10")
        .exits(6)
        .says(&[&format!("another build of etcd {}", site.version), "this build is broken"])
        .first_host(" activate: changed");
    for host in 1..=3 {
        assert_eq!(site.pid(host) != pids[host - 1], host == first, "{}", node(host));
        assert_eq!(
            site.lab.read(&node(host), "readlink -f /usr/local/bin/etcd"),
            format!("/opt/etcd/releases/{}/etcd", site.version)
        );
        // After a crash, systemd starts the old build.
        site.lab.read(&node(host), "systemctl kill -s KILL etcd");
        site.wait_until_healthy();
    }
    site.write(&site.inventory(1..=3));
    site.run("deploy").exits(0).is_healthy(3);
    members.assert_healthy();
}

/// Replaces the server certificates by expired ones, on the hosts and in the PKI folder.
pub fn expire_certificates(site: &Site, members: &Members) {
    for host in 1..=3 {
        let script = format!(
            "set -e; leaf={name}-server.pem key={name}-server-key.pem
            openssl x509 -x509toreq -in $leaf -signkey $key -copy_extensions copyall -out req.tmp
            openssl x509 -req -in req.tmp -CA ca.pem -CAkey ca-key.pem -days -1 -copy_extensions copyall -out $leaf
            rm -f req.tmp ca.srl; cat $leaf",
            name = node(host),
        );
        let leaf = shell(&members.pki, &script);
        site.lab.read(&node(host), &format!("cat >/etc/etcd/ssl/server.pem <<'END'\n{leaf}END\n"));
    }
}

/// etcd reads new certificates without a restart. That matters, because the gate would not allow a restart of
/// unreachable members.
pub fn expired_certificates_are_renewed_without_a_restart() {
    let site = Site::deployed();
    let members = Members::of(&site, 3);
    members.etcdctl(1, "put before kept");
    let pids = site.pids();
    expire_certificates(&site, &members);
    site.run("health").exits(3).says(&["tls: "]);
    site.run("deploy").exits(0).is_healthy(3).says(&["node02 activate: changed: activate certificates"]);
    assert_eq!(site.pids(), pids);
    assert_eq!(members.etcdctl(2, "get before --print-value-only"), "kept");
    members.assert_healthy();
    site.run("deploy").exits(0).is_unchanged(3);
    an_expired_client_certificate_is_reported(&site, &members);
}

/// Without a quorum, there is none to lose: the reachable member is repaired, and two members are a quorum again.
pub fn a_member_is_repaired_while_another_host_is_down() {
    let site = Site::deployed();
    let members = Members::of(&site, 3);
    members.etcdctl(1, "put before kept");
    site.lab.read(
        "node02",
        "systemctl stop etcd; sed -i 's/^ETCD_ELECTION_TIMEOUT=.*//; s/^ETCD_HEARTBEAT_INTERVAL=.*//' /etc/etcd/active/etcd.conf; \
         echo ETCD_ELECTION_TIMEOUT=abc >>/etc/etcd/active/etcd.conf; systemctl start --no-block etcd",
    );
    site.lab.run(&["kill", "node03"]);
    eventually("it is found out", Duration::from_secs(20), || {
        let ran = site.run("explain");
        ran.code == Some(3) && ran.contains("restarted ") && ran.contains("node03: the host cannot be reached")
    });
    site.run("explain").exits(3).says(&["etcd-ha repair -i lab.yaml"]);
    let survivor = site.pid(1);
    let ran = site.run("deploy --limit node01,node02 --health-timeout 5").exits(3);
    ran.says(&["node02 wait_healthy: ok", "cluster is degraded: 2 of 3 members healthy"]);
    assert_eq!(site.pid(1), survivor, "the member that waited for the others was restarted");
    assert_eq!(members.etcdctl(2, "get before --print-value-only"), "kept");

    site.lab.run(&["start", "node03"]);
    site.wait_until_healthy();
    site.run("deploy").exits(0).is_unchanged(3);
    members.assert_healthy();
}
