//! Cases in which a sign of a cause is there, and that cause is not.

use crate::members::{Members, node};
use crate::site::{Inventory, Site, shell};
use crate::waiting::eventually;
use std::time::Duration;

pub fn explain_looks_at_the_thing_itself() {
    let site = Site::deployed();
    let members = Members::of(&site, 3);
    members.etcdctl(1, "put kept yes");

    // A preview leaves the times from which `explain` tells what has changed.
    site.run("backup").exits(0);
    let read_times =
        || site.lab.read("node01", "stat -c '%n %z' /etc/etcd /etc/systemd/system /var/lib/etcd /var/lib/etcd/member");
    let times = read_times();
    site.run("restore latest --dry-run").exits(0);
    assert_eq!(read_times(), times);

    // A notice about a serving member comes with the changes on its host.
    site.lab.read("node01", "systemctl disable --quiet etcd; echo '# edited' >>/etc/hosts");
    site.run("explain").exits(0).says(&["notice: node01", "changed:", "/etc/hosts"]);
    site.run("repair").exits(0);

    // An etcd that was started over SSH is in the control group of sshd.
    let by_hand = "systemctl stop etcd; set -a; . /etc/etcd/active/etcd.conf; \
        setsid setpriv --reuid etcd --regid etcd --clear-groups etcd </dev/null >/dev/null 2>&1 &";
    site.lab.run(&["sh", "node02", by_hand]);
    let is_serving =
        || site.lab.exec("node02", &format!("{} endpoint health", members.etcdctl_line(2))).status.success();
    eventually("that etcd serves", Duration::from_secs(30), is_serving);
    let advice = site.run("explain").says(&["-- kill "]).never_says(&["ssh.service"]).line_with("-- kill ");
    site.run_printed_line(advice.trim().trim_start_matches("etcd-ha ")).exits(0);
    eventually("it has ended", Duration::from_secs(30), || !site.lab.exec("node02", "pgrep -x etcd").status.success());
    site.run("repair").exits(0);

    // Another tool has replaced two units, and those members form an empty cluster.
    let peers = format!("node02=http://{}:2380,node03=http://{}:2380", site.lab.address(2), site.lab.address(3));
    for host in [2, 3] {
        let (name, address) = (node(host), site.lab.address(host));
        let options = format!(
            "--name {name} --data-dir /var/lib/other --initial-cluster {peers} --listen-peer-urls http://{address}:2380 \
             --initial-advertise-peer-urls http://{address}:2380 --listen-client-urls http://{address}:2379 \
             --advertise-client-urls http://{address}:2379"
        );
        let unit = format!("[Service]\nExecStart=/usr/local/bin/etcd {options}\n");
        let file = "/etc/systemd/system/etcd.service";
        site.lab
            .read(&name, &format!("rm {file}; echo '{unit}' >{file}; systemctl daemon-reload; systemctl restart etcd"));
    }
    site.run("explain")
        .exits(3)
        .says(&["has replaced the unit", "a second cluster", "etcd-ha repair"])
        .never_says(&["the cause is unknown"]);
    site.run("repair").exits(0);
    assert_eq!(members.etcdctl(3, "get kept --print-value-only"), "yes");

    // Authentication that was turned on by hand locks a client out, while all members serve.
    site.run("certs issue --name app").exits(0);
    site.run("explain").exits(0).never_says(&["authentication"]);
    for words in ["user add root:secret", "user grant-role root root", "auth enable"] {
        site.run_with(&format!("etcdctl -i lab.yaml {words}")).exits(0);
    }
    site.run("explain").says(&["authentication is on", "app"]);

    // Root on the hosts is enough for the health.
    site.write(&Inventory { sections: "auth: { password: { file: missing } }\n".to_owned(), ..site.inventory(1..=3) });
    shell(&site.path(""), "rm -r lab.pki");
    for command in ["status", "health", "explain"] {
        site.run(command).exits(0).says(&["healthy", "without a login"]);
    }
}

pub fn a_name_that_does_not_resolve_is_no_wrong_certificate() {
    let site = Site::up(3).with_release();
    let mut inventory = site.inventory(1..=3);
    let mut records = String::new();
    for host in 1..=3 {
        let (name, address) = (format!("db{host}.lab.test"), site.lab.address(host));
        records += &format!("{address} {name}\n");
        inventory.hosts[host - 1].1 = name;
        inventory.hosts[host - 1].2 = format!("ssh: {{ address: {address} }}");
    }
    (1..=3).for_each(|host| _ = site.lab.read(&node(host), &format!("printf '{records}' >>/etc/hosts")));
    site.write(&inventory);
    site.run("deploy").exits(0);
    for host in ["node01", "node02"] {
        site.lab.read(host, "grep -v db3 /etc/hosts >/tmp/hosts; cat /tmp/hosts >/etc/hosts");
    }
    let cause = "cannot resolve its name `db3.lab.test`";
    site.run("explain").says(&[cause]);
    site.run("check --no-disk").says(&["cannot resolve `db3.lab.test`"]).never_says(&["firewall: manage"]);
    let read_process = || site.lab.read("node03", "systemctl show --value -p MainPID etcd");
    let process = read_process();
    for command in ["restart --dry-run", "restart", "reboot --all"] {
        site.run(command).exits(4).says(&["cannot resolve the name `db3.lab.test`", "/etc/hosts"]);
    }
    assert_eq!(read_process(), process);
    site.lab.read("node03", "systemctl restart --no-block etcd");
    let is_refused = || site.lab.read("node01", "journalctl -u etcd -o cat").contains("rejected connection");
    eventually("the others refuse the member", Duration::from_secs(30), is_refused);
    site.run("explain").exits(3).says(&[cause, "/etc/hosts"]).never_says(&["extra_names", "does not name"]);
}
