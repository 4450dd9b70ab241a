//! Units that systemd stops with etcd.

use crate::adoption::adopt;
use crate::clients::{copy_files, start_patroni};
use crate::members::node;
use crate::site::Site;
use crate::waiting::eventually;
use std::time::Duration;

/// A unit with these dependencies, which takes a while to start and to stop. It does not start while `/run/broken` exists.
fn add_unit(site: &Site, host: usize, name: &str, dependencies: &str) {
    let service = "ExecStartPre=sh -c \"sleep 1; ! test -e /run/broken\"\nExecStart=sleep infinity\nExecStop=sleep 1.5";
    let text = format!("[Unit]\n{dependencies}\n[Service]\n{service}\n[Install]\nWantedBy=multi-user.target\n");
    let install = format!("printf '{text}' >/etc/systemd/system/{name}.service; systemctl enable -q --now {name}");
    site.lab.read(&node(host), &install);
}

fn states(site: &Site, units: &str) -> [String; 3] {
    [1, 2, 3].map(|host| site.lab.read(&node(host), &format!("systemctl is-active {units} | xargs")))
}

pub fn each_command_starts_the_units_that_it_has_stopped() {
    let site = Site::set_up_like_kubespray();
    for (host, key) in [(1, "Requires"), (2, "BindsTo"), (3, "PartOf")] {
        add_unit(&site, host, "app", &format!("{key}=etcd.service\nAfter=etcd.service"));
        add_unit(&site, host, "web", "Requires=app.service");
        add_unit(&site, host, "idle", "Requires=etcd.service");
        site.lab.read(&node(host), "systemctl stop idle");
    }
    let run = |words: &str, code: i32| {
        let ran = site.run(words).exits(code);
        assert_eq!(states(&site, "app web idle"), ["active active inactive"; 3], "{}", ran.report());
    };
    adopt(&site, "").says(&["`app.service`"]);
    site.run("plan").says(&["`app.service`", "`Wants=`"]);
    run("deploy --take-over", 0);
    site.run("check --no-disk").says(&["`app.service`"]);
    site.run("stop --limit etcd2").exits(0).says(&["`app.service`"]);
    assert_eq!(states(&site, "app"), ["active", "inactive", "active"]);
    site.lab.read("node02", "systemctl start etcd web; systemctl stop web");
    site.run("restart --limit etcd2").exits(0);
    assert_eq!(states(&site, "app web")[1], "active inactive");
    let crashing = "systemd-run -q -u crashing -p Requires=etcd.service -p Restart=always -p RestartSec=1h false";
    site.lab.read("node02", &format!("systemctl start web; {crashing}"));
    site.run("stop --limit etcd2").exits(0);
    run("start", 0);
    run("backup", 0);
    run("restore latest --yes-restore lab", 0);
    run("restore --undo --yes-restore lab", 0);

    // Nothing stops if the host cannot note what it has to start again.
    site.lab.read("node02", "ln -s /dev/full /etc/etcd-ha/.dependents.new");
    run("restart --limit etcd2", 1);
    run("stop --limit etcd2", 1);
    site.lab.read("node02", "rm /etc/etcd-ha/.dependents.new");

    let mut restart = site.command("restart --limit etcd2").spawn().unwrap();
    site.lab.read("node02", "while systemctl is-active -q app; do sleep 0.05; done");
    restart.kill().unwrap();
    restart.wait().unwrap();
    eventually("the host starts the units", Duration::from_secs(240), || {
        states(&site, "app web")[1] == "active active"
    });

    let good = std::fs::read_to_string(site.path("lab.yaml")).unwrap();
    site.write_file("lab.yaml", &good.replace("  settings:\n", "  settings:\n    auth-token: jwt\n"));
    run("deploy", 6);
    site.write_file("lab.yaml", &good);

    for host in 1..=3 {
        site.lab.read(&node(host), "touch /run/broken");
    }
    site.run("restart").exits(1).says(&["are not active: app.service"]);
    assert_eq!(states(&site, "app").iter().filter(|state| *state == "active").count(), 2);
    site.run("destroy --yes-destroy lab").exits(0).says(&["`app.service` depends on this member, and stays stopped"]);
}

pub fn patroni_is_back_before_the_next_member_restarts() {
    let site = Site::up_from(3, "clients").with_release();
    site.run("deploy").exits(0);
    let section = site.run("connect patroni").exits(0).stdout;
    let drop_in = "mkdir /etc/systemd/system/patroni.service.d; cd /etc/systemd/system/patroni.service.d; \
                   printf '[Unit]\\nRequires=etcd.service\\nAfter=etcd.service\\n' >etcd.conf; systemctl enable -q patroni";
    for host in 1..=3 {
        site.lab.read(&node(host), drop_in);
        copy_files(&site, host, &section, "postgres");
        start_patroni(&site, host, &section);
    }
    let sql = |statement: &str| {
        let takes =
            |host| site.lab.exec(&node(host), &format!("psql -U postgres -h /tmp -c '{statement}'")).status.success();
        eventually("a primary takes the statement", Duration::from_secs(120), || (1..=3).any(takes));
    };
    sql("create table kept (n int)");
    // PostgreSQL replicates asynchronously, so a replica that is promoted too early would lack the table.
    eventually("each host has the table", Duration::from_secs(120), || {
        (1..=3).all(|host| site.lab.exec(&node(host), "psql -U postgres -h /tmp -c 'table kept'").status.success())
    });
    site.write_settings("heartbeat-interval: 120");
    site.run("deploy").exits(0).says(&["`patroni.service`"]);
    assert_eq!(states(&site, "patroni"), ["active"; 3]);
    // The hosts share one clock.
    let mut pauses = [1, 2, 3].map(|host| {
        ["Exit", "Enter"].map(|edge| {
            let show = format!("systemctl show patroni --value -p Active{edge}TimestampMonotonic");
            site.lab.read(&node(host), &show).parse::<u64>().unwrap()
        })
    });
    pauses.sort_unstable();
    assert!(pauses[0][0] > 0 && pauses.as_flattened().is_sorted(), "{pauses:?}");
    sql("insert into kept values (1)");
    site.run("backup").exits(0);
    site.run("restore latest --yes-restore lab").exits(0);
    assert_eq!(states(&site, "patroni"), ["active"; 3]);
    sql("insert into kept values (2)");
}
