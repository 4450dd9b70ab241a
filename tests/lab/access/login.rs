//! Logins as a user with sudo, and with shells that print text.

use crate::members::{Members, node};
use crate::site::{RELAYED, Site};

/// Makes the key of the user `ops` print what cloud images print for the wrong user. Keeps the old file as `authorized_keys.before`.
const REFUSE_AS_CLOUD_IMAGE: &str = r#"echo 'Please login as the user "ubuntu" rather than the user "ops".' >/etc/refusal
    sed -i.before 's|^|command="cat /etc/refusal; exit 142" |' /home/ops/.ssh/authorized_keys"#;

pub fn a_user_with_sudo_and_noisy_shells_can_deploy() {
    let site = Site::up(3);
    let mut inventory = site.inventory(1..=3);
    // Other users than root use sudo by default.
    inventory.ssh += "user: ops\n";
    site.write(&inventory);
    for (host, shell) in [(1, "/usr/bin/fish"), (2, "/usr/bin/tcsh"), (3, "/bin/bash")] {
        let script = format!(
            "usermod -s {shell} ops; cd /home/ops; mkdir -p .config/fish; \
             echo 'echo noise of fish' >.config/fish/config.fish; printf 'echo noise of tcsh\\numask 077\\n' >.tcshrc; \
             echo 'echo noise of bash; echo more >&2; umask 077' >.bashrc; echo 'echo noise of profile' >.profile; \
             chown -R ops: .; sed -i '1i echo noise for all' /etc/bash.bashrc; \
             printf 'Welcome.\\nNo entry.\\n' >/etc/banner; echo 'Banner /etc/banner' >>/etc/ssh/sshd_config; \
             echo 'message of the day' >/etc/motd; systemctl restart ssh"
        );
        site.lab.read(&node(host), &script);
        // Check that the shell prints something.
        let said = site.lab.command().args(["sh", &format!("ops@{}", node(host)), "echo", "said"]).output().unwrap();
        let said = String::from_utf8(said.stdout).unwrap();
        assert!(said.contains("noise") && said.ends_with("said\n"), "{shell}: {said:?}");
    }
    site.run("plan --detailed-exitcode").exits(10).never_says(&["noise"]);
    site.run("deploy").exits(0).never_says(&["noise", "No entry"]).is_healthy(3);
    let members = Members::of(&site, 3);
    members.assert_healthy();
    site.run("health").exits(0).says(&["cluster is healthy"]).never_says(&[RELAYED]);
    inventory.settings = "heartbeat-interval: 120".to_owned();
    site.write(&inventory);
    site.run("deploy").exits(0).is_healthy(3);
    site.run("deploy").exits(0).is_unchanged(3);
    members.assert_healthy();

    // The error tells why commands cannot be run, or not as root.
    for (made, unmade, words) in [
        (
            "sed -i 's/NOPASSWD://' /etc/sudoers.d/ops",
            "sed -i 's/ALL$/NOPASSWD:ALL/' /etc/sudoers.d/ops",
            ["`sudo -n sh` wants a password for `ops`", "--ask-become-pass"],
        ),
        (
            "mv /etc/sudoers.d/ops /root/",
            "mv /root/ops /etc/sudoers.d/",
            ["`sudo -n sh` wants a password for `ops`", "NOPASSWD rule"],
        ),
        (
            "mv /usr/bin/sudo /root/",
            "mv /root/sudo /usr/bin/",
            ["`sudo -n sh` cannot be run for `ops`", "install sudo"],
        ),
        (
            "usermod -s /bin/false ops",
            "usermod -s /usr/bin/tcsh ops",
            ["commands cannot be run as `ops`", "needs a login shell"],
        ),
        (
            "usermod -s /usr/sbin/nologin ops",
            "usermod -s /usr/bin/tcsh ops",
            ["commands cannot be run as `ops`", "This account is currently not available"],
        ),
        (
            REFUSE_AS_CLOUD_IMAGE,
            "mv /home/ops/.ssh/authorized_keys.before /home/ops/.ssh/authorized_keys",
            ["commands cannot be run as `ops`", "set `ssh.user` to `ubuntu`"],
        ),
        (
            "mv /home/ops/.ssh/authorized_keys /root/",
            "mv /root/authorized_keys /home/ops/.ssh/",
            ["cannot log in as `ops`", "id_ed25519"],
        ),
    ] {
        site.lab.read("node02", made);
        let ran = site.run("deploy").exits(1).says(&words).says(&["node01 preflight: ok", "node03 preflight: ok"]);
        assert!(ran.stderr.contains("node02"), "{ran:?}");
        site.lab.read("node02", unmade);
    }
    site.run("deploy").exits(0).is_unchanged(3);

    for host in 1..=3 {
        site.lab.read(&node(host), REFUSE_AS_CLOUD_IMAGE);
        site.lab.read(&node(host), "systemctl stop etcd");
    }
    site.run("status").exits(3).says(&["set `ssh.user` to `ubuntu`"]);
}
