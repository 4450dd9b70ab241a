//! What a takeover keeps, and what happens after it.

use crate::adoption::{adopt, edit, existing, inventory, try_adopt_from};
use crate::combinations::rescue::LAYOUTS;
use crate::members::node;
use crate::site::{Site, assert_same_files, shell};
use crate::versions::{default_version, version_of};
use common::testing::in_time;

fn on_all(site: &Site, script: &str) -> Vec<String> {
    (1..=3).map(|host| site.lab.read(&node(host), script)).collect()
}

pub fn expired_certificates_are_renewed_before_any_member_restarts() {
    let site = existing(Site::up(3), "kubespray", Some(&default_version()));
    let served = || pki::Profile::of(&site.lab.read("node02", "cat /etc/ssl/etcd/ssl/member-node02.pem")).unwrap();
    let before = served();
    LAYOUTS[2].expire(&site);
    let pids = site.pids();
    adopt(&site, "").says(&["1. restart no member", "repair -i lab.yaml --take-over"]).never_says(&["no quorum"]);
    in_time(site.run("status").exits(3).says(&["restart no member"]).never_says(&["no quorum"]).took, 2);
    site.run("backup").exits(0).says(&["unconfirmed copy"]);
    site.run("certs renew").exits(4).says(&["--take-over"]);
    site.run("deploy --take-over").exits(4).says(&["restart no member"]);
    site.start("certs renew --take-over -v").kill_at("change_pki: changed");
    assert_eq!((site.pids(), served()), (pids, before));
    site.lab.read("node03", "/root/ctl put renewed yes");
    site.run("certs renew --take-over").exits(0).is_healthy(3).says(&["turn off the tool"]);
    assert!(!site.path("lab.pki/ca-key.pem").exists());
    assert_eq!(
        on_all(&site, "ps -o user= -C etcd; stat -c '%U %a' /etc/ssl/etcd/ssl/member-$(hostname).pem"),
        ["etcd\netcd 600"; 3]
    );
    site.run("certs renew").exits(0).is_healthy(3);
    let pids = site.pids();
    site.run("deploy").exits(0).says(&["install the backup timer"]).never_says(&["stage_config: changed"]);
    assert_eq!(site.pids(), pids);
    site.run("deploy").exits(0).is_unchanged(3);
    try_adopt_from(&site, 1, "--take-ca-key").exits(0).says(&["copied the CA key"]);
    site.run("certs issue --name app").exits(0);
}

fn power(site: &Site, verb: &str) {
    assert!(site.lab.command().args([verb, "node03"]).status().unwrap().success());
}

pub fn no_guessed_file_of_an_unread_host_is_renewed() {
    let site = existing(Site::up(3), "kubespray", Some(&default_version()));
    power(&site, "kill");
    adopt(&site, "").says(&["`replace` would help, but is refused", "--take-ca-key"]).never_says(&["NAME=ADDRESS"]);
    power(&site, "start");
    LAYOUTS[2].expire(&site);
    let certificates = || on_all(&site, "cat /etc/ssl/etcd/ssl/member-*[0-9].pem");
    let before = certificates();
    site.run("repair --take-over").exits(3).says(&["etcd3 did not answer at the adoption", "etcd-ha adopt "]);
    site.run("certs renew --take-over").exits(4).says(&["etcd-ha adopt "]);
    assert_eq!(certificates(), before);
    try_adopt_from(&site, 1, "--take-ca-key").exits(0).says(&["read etcd3", "1. restart no member"]);
    site.run("repair --take-over --dry-run").exits(0).says(&["The takeover follows"]);

    site.lab.start(4, "bookworm", &[]);
    site.inventory(1..=4);
    power(&site, "kill");
    site.run("explain").exits(3).says(&["etcd3 cannot be reached"]);
    site.run("repair --take-over").exits(3).says(&["only the members' certificates are renewed"]);
    site.run(&format!("replace etcd3 --with etcd3={} --take-over", site.lab.address(4))).exits(0).is_healthy(3);
    site.run("deploy").exits(0).is_healthy(3);
    // Only the new member has certificates of etcd-ha. So it gets a revocation list, and the peers have no common name to require.
    let variables_on = |host: &str| site.lab.read(host, "xargs -0 -n 1 </proc/$(pidof etcd)/environ");
    assert!(variables_on("node04").contains("ETCD_PEER_CRL_FILE="));
    for host in ["node01", "node02", "node04"] {
        assert!(!variables_on(host).contains("ETCD_PEER_CERT_ALLOWED_CN="), "{host}");
    }
    site.run("deploy").exits(0).is_unchanged(3);
}

pub fn an_expired_ca_and_a_dead_host_have_a_way_out() {
    let site = existing(Site::up(3), "kubespray", Some(&default_version()));
    site.lab.read("node01", "/root/ctl put kept yes");
    LAYOUTS[2].expire(&site);
    let ca = shell(&site.path("given/issued"), "openssl x509 -in ca.pem -signkey ca-key.pem -days -1");
    on_all(&site, &format!("cat >/etc/ssl/etcd/ssl/ca.pem <<'END'\n{ca}END\nsystemctl restart --no-block etcd"));
    power(&site, "kill");
    try_adopt_from(&site, 1, "--take-ca-key").exits(4).says(&["the CA expired on"]);
    adopt(&site, "").says(&["the CA of the member on `etcd1` expired", "--allow-outage --take-over"]);
    let rotate = "certs rotate-ca --allow-outage --take-over";
    site.run(&format!("{rotate} --dry-run")).exits(0).says(&["All members restart at once", "only the new CA"]);
    site.run(rotate).exits(0).says(&["`etcd3` does not get the new CA"]);
    site.run("remove etcd3").exits(0).is_healthy(2);
    site.run_with("etcdctl -i lab.yaml get kept").exits(0).says(&["yes"]);
}

pub fn the_old_unit_is_corrected_after_an_upgrade_and_a_restore() {
    let site = existing(Site::up(3), "kubespray", Some(&version_of("trixie")));
    on_all(
        &site,
        "sed -i /ENABLE_V2/d /etc/etcd.env; systemctl restart etcd; cp -r /etc/systemd/system/etcd.service* /root",
    );
    adopt(&site, "");
    site.run("backup").exits(0);
    site.lab.read("node01", "/root/ctl put later 1");
    site.run("restore latest --yes-restore lab").exits(4).says(&["--take-over"]);
    site.run("restore latest --yes-restore lab --take-over").exits(0).is_healthy(3);
    assert_eq!(site.lab.read("node02", "/root/ctl get later"), "");
    site.run("restore --undo --yes-restore lab").exits(0);
    assert_eq!(site.lab.read("node02", "/root/ctl get later --print-value-only"), "1");
    site.run(&format!("upgrade {}", crate::versions::late_3_5())).exits(0).is_healthy(3);

    on_all(&site, "cp -r /root/etcd.service* /etc/systemd/system; systemctl daemon-reload");
    site.run("status").says(&["do not restart it"]);
    site.run("explain").exits(3).says(&["do not restart it", "etcd-ha repair -i lab.yaml\n"]);
    site.run("restart").exits(4).says(&["replaced the unit"]);
    site.lab.read("node03", "systemctl restart etcd");
    let pids = site.pids();
    site.run("repair").exits(0).is_healthy(3);
    assert_eq!(site.pids()[..2], pids[..2]);
    assert_eq!(on_all(&site, "ps -o user= -C etcd; ls /etc/etcd-ha/rewritten"), ["etcd\netcd.service\ntuning.conf"; 3]);
    site.run("deploy").exits(0).is_unchanged(3);
}

/// The members run as `dcs`, and only the first has a folder of its own for its log.
pub fn a_takeover_keeps_only_what_was_in_effect() {
    let site = existing(Site::up(3), "yaml", Some(&default_version()));
    let change = "install -d -o dcs /var/log/db; [ $(hostname) = node01 ] || touch /var/log/db/postgres.log
        sed -i -e 's,/var/log/etcd.log,/var/log/db/etcd.log,' -e '1i client-cert-auth: true' /etc/etcd/etcd.conf; systemctl restart k8s-etcd";
    on_all(&site, change);
    // etcd removes a member only if the others have been connected for 5 s.
    site.lab
        .read("node01", "sleep 6; /root/ctl member remove $(/root/ctl member list | grep ' node03,' | cut -d, -f1)");
    site.lab.read("node02", "touch -d '+1 minute' /etc/etcd/etcd.conf");
    let files = site.manifest(3);
    adopt(&site, "--etcd-password-file given/password").says(&[
        "drop `client-cert-auth`: etcd does not read that",
        "node02: its configuration file was changed",
        "other programs use the folder of that log",
        "--take-over --allow-outage",
    ]);
    assert!(inventory(&site).contains("client_certificates: require"));
    site.run("deploy --take-over").fails(4, "adoption.two-members");
    site.run("deploy --take-over --allow-outage").exits(0).is_healthy(2);
    assert_eq!(site.lab.read("node02", "stat -c %U /var/log/db /var/log/db/postgres.log"), "dcs\nroot");
    assert_eq!(site.lab.read("node01", "stat -c %U /var/log/db/etcd.log"), "etcd");
    site.run("stop --yes").exits(0);
    site.run("rollback").exits(0).is_healthy(2);
    assert_eq!(site.lab.read("node01", "ps -o user= -C etcd; stat -c %U /var/log/db/etcd.log"), "dcs\ndcs");
    let beside_data = |text: &str| {
        text.lines()
            .filter(|line| !line.contains("/data/etcd") && !line.contains("/var/log"))
            .collect::<Vec<_>>()
            .join("\n")
    };
    assert_same_files(&beside_data(&files), &beside_data(&site.manifest(3)));
}

pub fn a_rebuilt_member_returns_to_the_old_user() {
    let site = existing(Site::up(3), "yaml", Some(&default_version()));
    on_all(&site, "systemctl stop k8s-etcd");
    let other = "cp -a /data/etcd /data/other; sed s,/data/etcd,/data/other, /etc/etcd/etcd.conf >/etc/etcd/other.conf
        systemctl cat k8s-etcd | sed s/etcd.conf/other.conf/ >/etc/systemd/system/other.service; systemctl daemon-reload";
    site.lab.read("node03", other);
    try_adopt_from(&site, 3, "").exits(2).says(&["k8s-etcd", "other", "`--unit NAME`"]);
    site.lab.read("node03", "rm -r /data/other /etc/systemd/system/other.service; systemctl daemon-reload");
    site.lab.read("node01", "rm -r /data/etcd/member");
    adopt(&site, "--etcd-password-file given/password");
    try_adopt_from(&site, 1, "").exits(2).says(&["Change `auth`"]);
    site.run("repair --take-over").exits(0).is_healthy(3);
    site.run("rollback").exits(0).is_healthy(3);
    assert_eq!(on_all(&site, "ps -o user= -C etcd"), ["dcs"; 3]);
}

/// The package's member knows its peers only at localhost.
pub fn a_single_packaged_member_grows_to_three() {
    let site = existing(Site::up(1), "debian", None);
    let only_local = "systemctl stop etcd; rm -r /var/lib/etcd/default/member; sed -i '/^ETCD_/d' /etc/default/etcd; echo ETCD_NAME=controller >>/etc/default/etcd; \
                      systemctl start etcd; etcdctl put kept yes";
    site.lab.read("node01", only_local);
    adopt(&site, "");
    site.run("plan").exits(0).never_says(&["this machine  restart"]);
    site.run("deploy --take-over").exits(0).is_healthy(1);
    for host in [2, 3] {
        site.lab.start(host, "bookworm", &[]);
    }
    site.inventory(1..=3);
    let others: String =
        [2, 3].map(|host| format!("  - {{ name: {}, address: {} }}\n", node(host), site.lab.address(host))).concat();
    site.write_file("lab.yaml", &(inventory(&site) + &others));
    edit(&site, "    address: localhost\n", &format!("    address: {}\n", site.lab.address(1)));
    site.run("plan").exits(0).says(&["anyone who reaches http://"]);
    site.run("deploy").exits(0).is_healthy(3);
    site.run_with("etcdctl -i lab.yaml --on node03 get kept").exits(0).says(&["yes"]);
}
