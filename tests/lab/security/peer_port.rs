//! Only members get in at the peer port, and a revocation reaches all members without a restart.

use crate::members::{Members, node};
use crate::rotation::Client;
use crate::site::{Inventory, Site, shell};
use crate::waiting::eventually;
use std::path::PathBuf;
use std::time::Duration;

type KeyPair = (PathBuf, PathBuf);

pub fn files_of_client(site: &Site, name: &str) -> KeyPair {
    (site.path(&format!("lab.pki/clients/{name}.pem")), site.path(&format!("lab.pki/clients/{name}-key.pem")))
}

/// Whether the port answers a request with this certificate.
pub fn answers(site: &Site, host: usize, port: u16, pair: &KeyPair) -> bool {
    Members::of(site, 3).tls(host, port, Some(pair.clone()), "GET /version HTTP/1.0\r\n\r\n").contains("etcdserver")
}

/// Checks that each member serves the client, and keeps it out of its peer port.
#[track_caller]
pub fn assert_peer_ports_are_closed(site: &Site, hosts: &[usize], pair: &KeyPair) {
    for &host in hosts {
        assert!(answers(site, host, 2379, pair), "{} does not serve the client", node(host));
        assert!(!answers(site, host, 2380, pair), "the peer port of {} admits the client", node(host));
    }
}

/// Copies a member's server and peer key from its host, as a thief would.
fn steal_keys(site: &Site, host: usize, label: &str) -> [KeyPair; 2] {
    ["server", "peer"].map(|port| {
        let copy = |suffix: &str| {
            let name = format!("{label}-{port}{suffix}.pem");
            site.write_file(&name, &site.lab.read(&node(host), &format!("cat /etc/etcd/ssl/{port}{suffix}.pem")));
            site.path(&name)
        };
        (copy(""), copy("-key"))
    })
}

#[track_caller]
fn assert_keys_work(site: &Site, hosts: &[usize], keys: &[KeyPair; 2], expected: bool) {
    for (host, pair) in hosts.iter().flat_map(|host| keys.iter().map(move |pair| (*host, pair))) {
        assert_eq!(answers(site, host, 2379, pair), expected, "{pair:?} at {}", node(host));
    }
}

/// The command after "`etcd-ha " that begins with `words`, in the output of `status --strict`, which has to fail.
#[track_caller]
pub fn command_of_strict_status(site: &Site, words: &str) -> String {
    let line = site.run("status --strict").exits(3).line_with(&format!("`etcd-ha {words}"));
    let command = line.split('`').find(|part| part.starts_with(&format!("etcd-ha {words}"))).unwrap();
    command["etcd-ha ".len()..].to_owned()
}

pub fn clients_stay_out_and_a_revocation_restarts_nothing() {
    let site = Site::deployed();
    let members = Members::of(&site, 3);
    for name in ["app", "other"] {
        site.run(&format!("certs issue --name {name}")).exits(0);
    }
    assert_peer_ports_are_closed(&site, &[1, 2, 3], &files_of_client(&site, "app"));
    assert_peer_ports_are_closed(&site, &[1], &members.admin().unwrap());
    site.run("certs issue --name impostor --cn etcd-ha:peer").exits(2).says(&["only members"]);
    assert!(!site.path("lab.pki/clients/impostor.pem").exists());

    // A deploy tests the ports without a call that the members would log as a peer's fault.
    let count_rejections = || site.lab.read("node02", "journalctl -u etcd -o cat | grep -c 'rejected connection' || :");
    let rejections = count_rejections();
    site.run("deploy").exits(0).is_unchanged(3);
    assert_eq!(count_rejections(), rejections);
    site.run("certs verify").exits(0);
    site.run("status --strict").exits(0);

    let app = Client::with_files_of(&site, "app", "app");
    let watch = format!("{} watch served", app.etcdctl(2, 2379));
    site.lab.read("node01", &format!("systemd-run --quiet --unit watch sh -c '{watch} >/root/watched'"));
    let watched = || site.lab.read("node01", "cat /root/watched 2>/dev/null || :");
    eventually("it watches", Duration::from_secs(60), || {
        app.assert_is_served();
        !watched().is_empty()
    });
    let pids = site.pids();
    shell(&site.path(""), "cp -a lab.pki/clients copies");
    let copy_of = |name: &str| (site.path(&format!("copies/{name}.pem")), site.path(&format!("copies/{name}-key.pem")));
    site.start("certs revoke app -v").kill_at("activate_certificates: changed");
    site.run("certs revoke app").exits(0);
    assert_eq!(site.pids(), pids);
    members.etcdctl(1, "put served a-secret");
    assert!((1..=3).all(|host| !answers(&site, host, 2379, &copy_of("app"))));
    assert!(!watched().contains("a-secret"), "the open watch went on");
    site.lab.read("node01", "systemctl stop watch 2>/dev/null || :");

    site.lab.run(&["kill", "node03"]);
    site.run("certs revoke other").exits(3).says(&["has not reached node03"]);
    assert!((1..=2).all(|host| !answers(&site, host, 2379, &copy_of("other"))));
    site.lab.run(&["start", "node03"]);
    site.wait_until_healthy();
    assert!(answers(&site, 3, 2379, &copy_of("other")));
    site.run("status").exits(3).says(&["node03", "revoked"]);
    let pids = site.pids();
    site.run("repair").exits(0);
    assert!(!answers(&site, 3, 2379, &copy_of("other")));
    assert_eq!(site.pids(), pids);
    site.run("status --strict").exits(0);
    site.run("deploy").exits(0).is_unchanged(3);
}

pub fn a_member_that_has_left_has_no_working_key() {
    let site = Site::up(5).with_release();
    site.write(&site.inventory(1..=4));
    site.run("deploy").exits(0).is_healthy(4);
    let first_keys = steal_keys(&site, 4, "first");
    site.run("certs renew").exits(0);
    let second_keys = steal_keys(&site, 4, "second");
    assert_keys_work(&site, &[1], &first_keys, true);
    let pids = site.pids();
    site.run("remove node04 --dry-run").exits(0).says(&["delete its keys", "revoke the certificates of node04"]);
    site.run("remove node04").exits(0);
    for keys in [&first_keys, &second_keys] {
        assert_keys_work(&site, &[1, 2, 3], keys, false);
    }
    assert_eq!(site.pids()[..3], pids[..3]);
    assert_eq!(site.lab.read("node04", "grep -rl 'PRIVATE KEY' /etc/etcd || :"), "");
    assert_eq!(shell(&site.path("lab.pki"), "ls | grep node04 || :").trim(), "");
    site.run("status --strict").exits(0);

    // The host returns with new certificates.
    site.write(&site.inventory(1..=4));
    site.run("deploy").exits(0).is_healthy(4);
    let third_keys = steal_keys(&site, 4, "third");
    assert_keys_work(&site, &[1], &third_keys, true);

    // Without the CA key, the removal succeeds, and leaves the keys to a machine that has it.
    shell(
        &site.path("lab.pki"),
        "mv ca-key.pem plain; openssl pkcs8 -topk8 -in plain -out ca-key.pem -passout pass:secret",
    );
    site.run("remove node04").exits(0).says(&["the keys of node04 work until"]);
    assert_keys_work(&site, &[1], &third_keys, true);
    assert_ne!(site.lab.read("node04", "grep -rl 'PRIVATE KEY' /etc/etcd || :"), "");
    shell(&site.path("lab.pki"), "cp ca-key.pem encrypted; cp plain ca-key.pem");
    site.run_printed_line(&command_of_strict_status(&site, "certs revoke")).exits(0);
    assert_keys_work(&site, &[1, 2, 3], &third_keys, false);
    site.run("status --strict").exits(0);

    // A host that returns before its keys are revoked does not keep them either.
    site.write(&site.inventory(1..=4));
    site.run("deploy").exits(0).is_healthy(4);
    let fourth_keys = steal_keys(&site, 4, "fourth");
    shell(&site.path("lab.pki"), "mv encrypted ca-key.pem");
    site.run("remove node04").exits(0);
    shell(&site.path("lab.pki"), "mv plain ca-key.pem");
    site.write(&site.inventory(1..=4));
    site.run("deploy").exits(0).is_healthy(4);
    assert_keys_work(&site, &[1, 2, 3, 4], &fourth_keys, false);
    site.run("certs revoke node04").exits(2);
    site.run("remove node04").exits(0);

    // A dead host's successor has its name, and a machine without the members' certificates replaces it.
    let dead_keys = steal_keys(&site, 3, "dead");
    site.lab.run(&["kill", "node03"]);
    shell(&site.path("lab.pki"), "rm node*");
    site.run(&format!("replace node03 --with node03={}", site.lab.address(5))).exits(0);
    assert_keys_work(&site, &[1, 2, 5], &dead_keys, false);
    assert_keys_work(&site, &[1, 2], &steal_keys(&site, 5, "successor"), true);
    assert_peer_ports_are_closed(&site, &[5], &Members::of(&site, 3).admin().unwrap());
    site.run("status --strict").exits(0);
}

/// With its own list of names, a cluster has no certificates with the shared name, like one of an earlier release.
pub fn one_deploy_closes_the_peer_ports_after_the_users_own_names() {
    let site = Site::up(3).with_release();
    let members = Members::of(&site, 3);
    let write = |hosts: usize, settings: &str| {
        site.write(&Inventory { settings: settings.to_owned(), ..site.inventory(1..=hosts) });
    };
    write(1, "peer-cert-allowed-cn: node01");
    site.run("deploy").exits(0);
    site.run("certs issue --name app").exits(0);
    let app = files_of_client(&site, "app");
    assert_peer_ports_are_closed(&site, &[1], &app);

    // With `--limit`, the port stays open, and `status` says so.
    write(1, "");
    site.run("deploy --limit node01").exits(0).says(&["the port for peers admits clients", "--limit"]);
    assert!(answers(&site, 1, 2380, &app));
    assert_eq!(command_of_strict_status(&site, "deploy"), "deploy -i lab.yaml --allow-outage");
    let pid = site.pid(1);
    write(3, "");
    site.run("deploy").exits(0).is_healthy(3).says(&["--allow-outage"]);
    assert_eq!(site.pid(1), pid);

    let writer = members.writer("closing");
    site.run_printed_line(&command_of_strict_status(&site, "deploy")).exits(0);
    writer.stop();
    assert_peer_ports_are_closed(&site, &[1, 2, 3], &app);
    site.run("status --strict").exits(0);
    site.run("deploy").exits(0).is_unchanged(3);
    write(3, "peer-cert-allowed-cn: node01");
    site.run("deploy").exits(4).says(&["`peer-cert-allowed-cn` refuses the certificate"]);
}

/// Has a company's CA issue a certificate for each host, and puts it there as `/srv/member.pem`.
pub fn hand_out_certificates(site: &Site, common_name: impl Fn(usize) -> String) {
    let mut script = "set -e; mkdir -p corp; cd corp
        new() { to=$1 name=$2; shift 2; openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 90 \
          -subj /CN=$name -keyout $to-key.pem -out $to.pem \"$@\"; }
        leaf() { new \"$@\" -CA ca.pem -CAkey ca-key.pem -addext basicConstraints=CA:FALSE; }
        [ -e ca.pem ] || { new ca corp; leaf admin root; leaf app app; mkdir -m 700 ../lab.pki; cp ca.pem admin*.pem ../lab.pki; }\n"
        .to_owned();
    for host in 1..=3 {
        let folder = site.lab.folder().join(node(host)).join("m/srv");
        let names = format!("subjectAltName=IP:{},IP:127.0.0.1", site.lab.address(host));
        script += &format!(
            "leaf member {} -addext {names}; cp ca.pem member*.pem '{}'\n",
            common_name(host),
            folder.display()
        );
    }
    shell(&site.path(""), &script);
}

pub fn certificates_of_a_company_close_the_peer_port_or_the_deploy_refuses() {
    let site = Site::up(3).with_release();
    let write = |sections: &str| {
        let mut inventory = Inventory { sections: sections.to_owned(), ..site.inventory(1..=3) };
        for (_, _, more) in &mut inventory.hosts {
            *more = "certificates: { ca: /srv/ca.pem, cert: /srv/member.pem, key: /srv/member-key.pem }".to_owned();
        }
        site.write(&inventory);
    };
    let app = (site.path("corp/app.pem"), site.path("corp/app-key.pem"));
    hand_out_certificates(&site, node);
    write("auth: { enabled: true }\n");
    site.run("deploy").exits(4).says(&["open the port for peers", "accept_open_peer_port: true"]);
    assert_eq!(site.pids(), [0; 3]);
    write("");
    site.run("deploy").exits(4).says(&["opens all keys", "`enabled: false`"]);
    assert_eq!(site.pids(), [0; 3]);
    write("auth: { enabled: false }\n");
    site.run("deploy").exits(0).is_healthy(3);
    assert!(answers(&site, 1, 2380, &app));
    write("");
    site.run("deploy").exits(4).says(&["opens all keys"]);

    hand_out_certificates(&site, |_| "etcd-member".to_owned());
    write("auth: { enabled: true }\n");
    site.run("deploy --cut-off-clients").exits(0).is_healthy(3);
    assert_peer_ports_are_closed(&site, &[1, 2, 3], &app);
    site.run("deploy").exits(0).is_unchanged(3);
    // Authentication that was turned on by hand counts, too.
    write("");
    site.run("plan").exits(0);
    write("auth: { enabled: true }\n");

    hand_out_certificates(&site, node);
    let before = site.host_states(1..=3);
    site.run("deploy").exits(4).says(&["only peers with the common name `etcd-member`"]);
    site.assert_unchanged(&before);
    write("auth: { enabled: true }\ntls: { accept_open_peer_port: true }\n");
    site.run("deploy").exits(0).is_healthy(3);
    assert!((1..=3).all(|host| answers(&site, host, 2380, &app)));
    site.run("deploy").exits(0).is_unchanged(3);
}
