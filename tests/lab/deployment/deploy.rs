//! The first deploy on new hosts, and a second run without changes.

use crate::members::{HEALTH, Members, node, plaintext};
use crate::site::{Inventory, Site, assert_same_files, files_below, shell};
use crate::terminal::Terminal;
use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

/// A client certificate from an unknown CA.
pub fn foreign_certificate(folder: &Path) -> (PathBuf, PathBuf) {
    fs::create_dir_all(folder).unwrap();
    let script = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout ca.key -out ca.pem \
         -subj /CN=stranger -days 2 && \
         openssl req -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout root.key -out root.csr -subj /CN=root && \
         openssl x509 -req -in root.csr -CA ca.pem -CAkey ca.key -CAcreateserial -out root.pem -days 2";
    shell(folder, script);
    (folder.join("root.pem"), folder.join("root.key"))
}

/// A client certificate of the cluster's CA that expired yesterday.
fn expired_certificate(site: &Site, members: &Members<'_>) -> (PathBuf, PathBuf) {
    let folder = site.path("expired");
    fs::create_dir_all(&folder).unwrap();
    let script = format!(
        "openssl req -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout root.key -out root.csr -subj /CN=root && \
         openssl x509 -req -in root.csr -CA '{pki}/ca.pem' -CAkey '{pki}/ca-key.pem' -set_serial 77 -days -1 -out root.pem",
        pki = members.pki.display()
    );
    shell(&folder, &script);
    (folder.join("root.pem"), folder.join("root.key"))
}

pub fn the_first_deploy_creates_a_cluster() {
    let site = Site::up(3);
    site.run("deploy")
        .exits(0)
        .says(&[
            &format!("upload and unpack etcd {}", site.version),
            "issue CA certificate",
            "node03 start: changed: start etcd",
        ])
        .is_healthy(3);
    let members = Members::of(&site, 3);
    members.assert_healthy();
    only_tls_with_valid_certificates_is_accepted(&site, &members);
    the_unit_is_hardened(&site);
    files_on_the_hosts(&site);
    files_on_the_controller(&site);
}

fn only_tls_with_valid_certificates_is_accepted(site: &Site, members: &Members<'_>) {
    let foreign = foreign_certificate(&site.path("foreign"));
    let expired = expired_certificate(site, members);
    let peer = Some((members.pki.join("node01-peer.pem"), members.pki.join("node01-peer-key.pem")));
    for host in 1..=3 {
        let address = site.lab.address(host);
        // With the right certificate, the member answers, and OpenSSL accepts its chain.
        let said = members.tls(host, 2379, members.admin(), HEALTH);
        assert!(said.contains("\"health\":\"true\"") && !said.contains("verify error"), "{said}");
        // etcd closes the connection, because the controller's address is not in the peer certificate. But both sides
        // accept the chain.
        let said = members.tls(host, 2380, peer.clone(), HEALTH);
        let verified = said.contains("depth=0 CN = etcd-ha:peer\nverify return:1");
        assert!(verified && !said.contains("alert") && !said.contains("verify error"), "{said}");
        for port in [2379, 2380] {
            for certificate in [None, Some(foreign.clone()), Some(expired.clone())] {
                let said = members.tls(host, port, certificate, HEALTH);
                assert!(!said.contains("200 OK") && said.contains("alert"), "port {port} let us in: {said}");
            }
            // TLS versions. OpenSSL offers the older ones only at security level 0.
            for (version, taken) in [("-tls1_1", false), ("-tls1_2", true), ("-tls1_3", true)] {
                let flags = [version, "-cipher", "DEFAULT@SECLEVEL=0"];
                let certificate = if port == 2379 { members.admin() } else { peer.clone() };
                let said = members.tls_of(&flags, host, port, certificate, HEALTH);
                let refused = said.contains("alert protocol version");
                assert_eq!(
                    (said.contains("verify return:1"), refused),
                    (taken, !taken),
                    "port {port} {version}: {said}"
                );
            }
            let said = plaintext(&address, port);
            assert!(!said.contains("200 OK") && !said.contains("health\""), "port {port} without TLS: {said}");
        }
        // etcd listens on no other port or address.
        let listening = site.lab.read(&node(host), "ss -Hltnp | grep '\"etcd\"' | awk '{print $4}' | sort");
        let wanted = [format!("{address}:2379"), format!("{address}:2380"), "127.0.0.1:2379".to_owned()];
        assert_eq!(listening.lines().collect::<Vec<_>>(), wanted, "{}", node(host));
        // The port has to be open; etcd may then answer with an error or reset the connection.
        let ask = "{ printf 'GET /health HTTP/1.0\\r\\n\\r\\n' >&3; cat <&3; true; }";
        let script = format!("exec 3<>/dev/tcp/127.0.0.1/2379 && {ask}");
        let said = site.lab.read(&node(host), &format!("bash -c \"{}\"", script.replace('\\', "\\\\")));
        assert!(!said.contains("health\""), "on the host's own loopback, without TLS: {said}");
    }
}

/// Checks systemd's rating of the unit, and that a comment in the unit explains each setting that stays open.
fn the_unit_is_hardened(site: &Site) {
    let said = site.lab.read("node01", "systemd-analyze security --no-pager etcd.service 2>&1 || true");
    let (_, exposure) = said.split_once("exposure level for etcd.service: ").unwrap_or_else(|| panic!("{said}"));
    let exposure: f64 = exposure.split_whitespace().next().unwrap().parse().unwrap();
    assert!(exposure < 3.0, "{said}");
    // etcd reads large data before it is ready, and it is not ready without a quorum.
    assert_eq!(site.lab.read("node01", "systemctl show etcd -p TimeoutStartUSec --value"), "infinity");
    let unit = site.lab.read("node01", "cat /etc/systemd/system/etcd.service");
    let open: Vec<_> = said.lines().filter_map(|line| line.strip_prefix("✗ ")?.split(['=', ' ']).next()).collect();
    assert!(open.contains(&"PrivateNetwork"), "{said}");
    let reasons: String = unit.lines().filter(|line| line.starts_with('#')).collect();
    for setting in open {
        assert!(
            reasons.contains(&format!("{setting}=")),
            "nothing in the unit says why {setting} is left open: {unit}"
        );
    }
}

fn files_on_the_hosts(site: &Site) {
    let version = &site.version;
    for host in 1..=3 {
        let node = node(host);
        let stat = |what: &str| site.lab.read(&node, &format!("stat -c '%A %U:%G' {what}"));
        for (path, wanted) in [
            ("/etc/etcd", "drwxr-xr-x root:root"),
            ("/etc/etcd/active/etcd.conf", "-rw-r--r-- root:root"),
            ("/etc/etcd/active/ssl/ca.pem", "-rw-r--r-- etcd:etcd"),
            ("/etc/etcd/active/ssl/server.pem", "-rw-r--r-- etcd:etcd"),
            ("/etc/etcd/active/ssl/server-key.pem", "-rw------- etcd:etcd"),
            ("/etc/etcd/active/ssl/peer.pem", "-rw-r--r-- etcd:etcd"),
            ("/etc/etcd/active/ssl/peer-key.pem", "-rw------- etcd:etcd"),
            ("/etc/systemd/system/etcd.service", "-rw-r--r-- root:root"),
            (&format!("/opt/etcd/releases/{version}"), "drwxr-xr-x root:root"),
            (&format!("/opt/etcd/releases/{version}/etcd"), "-rwxr-xr-x root:root"),
            (&format!("/opt/etcd/releases/{version}/etcdctl"), "-rwxr-xr-x root:root"),
            (&format!("/opt/etcd/releases/{version}/etcdutl"), "-rwxr-xr-x root:root"),
            ("/var/lib/etcd", "drwx------ etcd:etcd"),
        ] {
            assert_eq!(stat(path), wanted, "{node}: {path}");
        }
        for program in ["etcd", "etcdctl", "etcdutl"] {
            let target = site.lab.read(&node, &format!("readlink /usr/local/bin/{program}"));
            assert_eq!(target, format!("/etc/etcd/active/bin/{program}"), "{node}");
        }
        let generation = site.lab.read(&node, "readlink /etc/etcd/active");
        assert!(generation.starts_with("generations/"), "{node}: {generation}");
        assert_eq!(site.lab.read(&node, "readlink /etc/etcd/active/bin"), format!("/opt/etcd/releases/{version}"));
        let left = site.lab.read(
            &node,
            "cd /etc/etcd; ls -A . generations | tr '\\n' ' '; ls -A /opt/etcd /opt/etcd/releases | tr '\\n' ' '",
        );
        let wanted = format!(
            ".: active backup-job etcd.conf generations layout pki-record ssl  {}: {} /opt/etcd: releases  /opt/etcd/releases: {version} ",
            "generations",
            generation.trim_start_matches("generations/")
        );
        assert_eq!(left, wanted, "{node}: something is left over, or missing");
        let keys =
            site.lab.read(&node, "grep -rIl 'PRIVATE KEY' /etc /opt /home /tmp /var/tmp /usr/local 2>/dev/null | sort");
        let keys: Vec<_> = keys.lines().filter(|path| !path.starts_with("/etc/ssh/")).collect();
        assert_eq!(
            keys,
            ["peer-key.pem", "server-key.pem"].map(|key| format!("/etc/etcd/{generation}/ssl/{key}")),
            "{node}"
        );
        let environment = site.lab.read(&node, "cat /etc/etcd/active/etcd.conf");
        assert!(!environment.contains("ETCD_INITIAL_CLUSTER"), "{node}: it would start without data: {environment}");
        let unit =
            site.lab.read(&node, "systemctl show etcd -p Type -p User -p LimitNOFILE -p Restart -p NeedDaemonReload");
        for property in ["Type=notify", "User=etcd", "LimitNOFILE=65536", "Restart=always", "NeedDaemonReload=no"] {
            assert!(unit.lines().any(|line| line == property), "{node}: {property} is not in {unit}");
        }
    }
}

fn files_on_the_controller(site: &Site) {
    let mode = |path: &Path| fs::metadata(path).unwrap().permissions().mode() & 0o7777;
    assert_eq!(mode(&site.path("lab.pki")), 0o700);
    for file in files_below(&site.path("lab.pki")) {
        let name = file.file_name().unwrap().to_str().unwrap().to_owned();
        assert_eq!(mode(&file), if name.ends_with("-key.pem") { 0o600 } else { 0o644 }, "{name}");
    }
    let logs = files_below(&site.path("state/etcd-ha/lab/runs"));
    assert_eq!(logs.len(), 1);
    assert_eq!(mode(&logs[0]), 0o600);
    let log = fs::read_to_string(&logs[0]).unwrap();
    assert!(!log.contains("PRIVATE KEY"));
    for line in log.lines() {
        serde_json::from_str::<serde_json::Value>(line).unwrap();
    }
    assert!(log.lines().last().unwrap().contains("\"run_finished\""), "{log}");
}

pub fn a_second_run_changes_nothing() {
    let site = Site::up(3);
    site.run("plan --detailed-exitcode").exits(10).says(&["changes are pending; nothing was changed"]);
    assert!(!site.path("lab.pki").exists(), "a plan made certificates");
    site.run("deploy").exits(0);
    let before = site.host_states(1..=3);
    let pki = || files_below(&site.path("lab.pki")).into_iter().map(|file| fs::read(file).unwrap()).collect::<Vec<_>>();
    let pki_before = pki();
    for _ in 0..2 {
        site.run("deploy").exits(0).is_unchanged(3);
        site.run("plan").exits(0).says(&["lab: no changes"]);
        site.run("plan --detailed-exitcode").exits(0);
        site.run("deploy --dry-run --detailed-exitcode").exits(0);
    }
    site.assert_unchanged(&before);
    assert!(pki() == pki_before, "the PKI folder was written");
    Members::of(&site, 3).assert_healthy();
}

pub fn a_new_cluster_beside_the_old_one_needs_its_flag() {
    const ANNOUNCEMENT: &str = "creates a new, empty cluster";
    let site = Site::up(2).with_release();
    let old_inventory = site.inventory(1..=1);
    site.write(&old_inventory);
    for words in ["plan", "deploy"] {
        site.run(words).exits(0).says(&[ANNOUNCEMENT]).never_says(&["replace --with", "starts empty"]);
    }
    let members = Members::of(&site, 1);
    members.etcdctl(1, "put kept 42");
    site.run("connect patroni").exits(0);
    site.run("backup").exits(0);

    // The member is out of sight of an inventory with other paths, but it is not foreign.
    let sections = "paths: { config: /etc/other, data: /srv/data }\n".to_owned();
    site.write(&Inventory { sections, ..old_inventory.clone() });
    for words in ["deploy", "check"] {
        let deployed = ["set `paths.config` back to `/etc/etcd`", "set `paths.data` back to `/var/lib/etcd`"];
        site.run(words).says(&deployed).never_says(&["stop and disable", ANNOUNCEMENT]);
    }

    site.write(&Inventory { sections: "confirm: always\n".to_owned(), ..site.inventory(2..=2) });
    let old_member = format!("still answer at {}", site.lab.name(1));
    let before = site.manifest(2);
    for command in ["plan --prune", "deploy --prune --yes"] {
        site.run(command).fails(4, "change.empty-twin").says(&[
            &old_member,
            "replace HOST --with",
            "backups exist",
            "etcd-ha restore -i",
        ]);
    }
    let (_, screen) = Terminal::open(&site, "etcd-ha deploy -i lab.yaml --new-cluster").answer(&[("[y/N] ", "\n")]);
    assert!(screen.contains(ANNOUNCEMENT) && screen.contains("nothing was changed"), "{screen}");
    assert_same_files(&before, &site.manifest(2));

    let deploy = site.run("deploy --prune --new-cluster --yes").exits(0);
    assert!(deploy.position(ANNOUNCEMENT) < deploy.position("preflight"), "{}", deploy.report());
    assert_eq!(members.etcdctl(1, "get kept --print-value-only"), "42");
    site.run("status").says(&["another cluster still answers"]).never_says(&["connect patroni"]);

    // Without the old cluster, the client has to move. The old member is no reason to refuse after a destroy either.
    site.lab.read("node01", "systemctl stop etcd");
    site.run("status").says(&["connect patroni"]);
    site.run("destroy --data --yes-destroy lab").exits(0);
    site.run("plan").exits(0).says(&[ANNOUNCEMENT]).never_says(&["--with"]);
}
