//! No private key and none of etcd's data reaches the log that sudo can write of the output of commands.

use crate::adoption::existing;
use crate::members::Members;
use crate::restore::{RECOVER, RESTORE};
use crate::site::{Site, shell};
use data_encoding::BASE64;

const VALUE: &str = "a-value-that-no-log-may-have";
const ADVISED: &str = "ops ALL=(ALL) NOPASSWD: NOLOG_OUTPUT: ALL";
const LOG_SERVER: &str = "printf '[server]\\nlisten_address = 127.0.0.1:30343\\n' >/etc/sudo_logsrvd.conf
    systemd-run --quiet -p Type=forking sudo_logsrvd";

fn set_rules(site: &Site, rules: &str) {
    site.lab.read("node01", &format!("umask 337; printf '%s\\n' '{rules}' >/etc/sudoers.d/zz-log; visudo -cq"));
}

/// Searches the logs for the secrets, also in Base64 at each alignment, and then deletes the logs.
#[track_caller]
fn assert_no_secret_is_logged(site: &Site, what: &str) {
    let print = "find /var/log/sudo-io -type f -exec zcat -f {} ';'; rm -r /var/log/sudo-io/*";
    let logged = site.lab.exec("node01", print).stdout;
    let logged = String::from_utf8_lossy(&logged);
    assert!(logged.contains("-end\n"), "{what}: sudo has logged no script");
    for secret in [VALUE, "PRIVATE KEY-----"] {
        assert!(!logged.contains(secret), "{what}: the log has {secret}");
        for start in 0..3 {
            let encoded = BASE64.encode(&secret.as_bytes()[start..start + 12]);
            assert!(!logged.contains(&encoded), "{what}: the log has {secret} in Base64");
        }
    }
}

pub fn no_key_or_value_reaches_the_log_of_the_output() {
    let site = Site::up(1).with_release();
    let mut inventory = site.inventory(1..=1);
    inventory.ssh += "user: ops\n";
    site.write(&inventory);
    site.lab.read("node01", LOG_SERVER);
    site.lab.read("node01", "echo ops:open-sesame | chpasswd");
    site.write_file("password", "open-sesame\n");
    set_rules(&site, "Defaults log_output");
    site.run("deploy").exits(0).is_healthy(1);
    let members = Members::of(&site, 1);
    members.etcdctl(1, &format!("put key {VALUE}"));
    // Each observation reads this part of the log.
    site.lab.read("node01", &format!("head -c 1024 /var/lib/etcd/member/wal/*.wal | grep -qa {VALUE}"));
    site.run_with("etcdctl -i lab.yaml member list").exits(0);
    assert_no_secret_is_logged(&site, "an observation");

    let password = " --become-pass-command cat<password";
    for (rules, flags) in [
        ("Defaults log_output", ""),
        ("Defaults log_stdout, !use_pty", ""),
        ("ops ALL=(ALL) LOG_OUTPUT: ALL", password),
        ("Defaults log_ttyout, requiretty", ""),
        ("Defaults log_output, requiretty\nops ALL=(ALL) ALL", password),
        ("Defaults log_output, requiretty, log_servers=127.0.0.1", ""),
    ] {
        set_rules(&site, rules);
        let run = |words: &str| site.run(&format!("{words}{flags}"));
        run("deploy").exits(0).is_unchanged(1);
        run("backup").exits(0);
        // Without the log, it shows the history in a snapshot.
        run("backup timeline").exits(0).says(&[ADVISED]);
        site.run_with(&format!("etcdctl -i lab.yaml{flags} get key")).exits(4).says(&[ADVISED]);
        shell(&site.path(""), "mv lab.pki away");
        run("status").exits(3).says(&["sudo logs the output"]);
        run("backup").says(&[ADVISED]);
        shell(&site.path(""), "mv away lab.pki");
        assert_no_secret_is_logged(&site, rules);

        set_rules(&site, &format!("{rules}\n{ADVISED}"));
        shell(&site.path(""), "mv lab.pki away");
        run("status").exits(0).never_says(&[ADVISED]);
        shell(&site.path(""), "mv away lab.pki");
    }
    for rules in ["Defaults use_pty", "Defaults use_pty, requiretty"] {
        set_rules(&site, rules);
        site.run("backup timeline").exits(0).never_says(&[ADVISED]);
    }

    set_rules(&site, "Defaults log_output");
    shell(&site.path(""), "rm lab.pki/admin*");
    site.run("deploy").exits(0);
    site.run("stop --yes").exits(0);
    site.run(&format!("{RECOVER} --from node01")).exits(4).says(&[ADVISED]);
    site.run("backup --unconfirmed").exits(4).says(&[ADVISED]);
    site.run(RESTORE).exits(0).is_healthy(1);
    assert_eq!(members.etcdctl(1, "get key --print-value-only"), VALUE);
    assert_no_secret_is_logged(&site, "a rescue");
}

pub fn an_adoption_leaves_no_key_or_value_in_the_log() {
    let site = existing(Site::up(1), "kubespray", None);
    site.lab.read("node01", &format!("/root/ctl put key {VALUE}"));
    let words = format!(
        "adopt ops@{} --cluster lab --take-ca-key --known-hosts known_hosts --identity {}",
        site.lab.address(1),
        site.lab.identity().display()
    );
    let adopt = || site.run_with(&words);
    set_rules(&site, "Defaults log_output");
    adopt().exits(4).says(&[ADVISED]);
    set_rules(&site, &format!("Defaults log_output\n{ADVISED}"));
    adopt().exits(0);
    set_rules(&site, "Defaults log_output");
    site.run("status").exits(0);
    site.run("backup").exits(0);
    assert_no_secret_is_logged(&site, "an adoption");
}
