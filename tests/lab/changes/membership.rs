//! Growing clusters, and replacing members that lost their data, while clients write.

use crate::members::{Members, node};
use crate::restore::kill_after;
use crate::site::Site;
use crate::waiting::eventually;
use std::fmt::Write as _;
use std::net::Ipv4Addr;
use std::time::Duration;

pub fn a_cluster_grows_from_one_host_to_five() {
    let site = Site::up(5).with_release();
    site.write(&site.inventory(1..=1));
    site.run("deploy").exits(0).is_healthy(1);
    let one = Members::of(&site, 1);
    let writer = one.writer("grown");
    for hosts in [3, 5] {
        site.write(&site.inventory(1..=hosts));
        let votes = if hosts == 3 { "voters: 1 → 2 → 3\n" } else { "voters: 3 → 4 → 5\n" };
        site.run("plan --detailed-exitcode").exits(10).says(&[votes, "add a member to the cluster"]);
        killed_until_done(&site, "deploy", &["stage_config", "add_member", "promote_member"], hosts);
    }
    writer.stop();
    let all = Members::of(&site, 5);
    all.assert_healthy();
    site.run("deploy").exits(0).is_unchanged(5);
    assert_eq!(
        site.lab.read("node05", "ls /etc/etcd"),
        "active\nbackup-job\netcd.conf\ngenerations\nlayout\npki-record\nssl",
        "the first start is allowed only once"
    );

    every_host_gets_a_new_disk(&site, &all);

    // Two hosts leave the inventory. Only `--prune` removes their members.
    site.write(&site.inventory(1..=3));
    let lacks = format!("node04={}, node05={}", site.lab.address(4), site.lab.address(5));
    site.run("deploy").exits(0).is_unchanged(5).says(&[&lacks, "`etcd-ha deploy --prune` removes them"]);
    all.assert_healthy();
    let left = Members::of(&site, 3);
    let writer = left.writer("pruned");
    killed_until_done(&site, "deploy --prune", &["leave_cluster"], 3);
    writer.stop();
    left.assert_healthy();
    site.run("deploy --prune").exits(0).is_unchanged(3).never_says(&["--prune"]);
    assert_eq!(site.lab.read("node05", "systemctl is-enabled etcd || true"), "disabled");
}

/// The host boots with a new disk for its data.
pub fn lose_disk(site: &Site, host: usize) {
    site.lab.run(&["kill", &node(host)]);
    std::fs::remove_dir_all(site.lab.folder().join(format!("{}/m/var/lib/etcd/member", node(host)))).unwrap();
    site.lab.run(&["start", &node(host)]);
    eventually("the host is back", Duration::from_secs(30), || {
        site.run(&format!("exec {} -- true", node(host))).code == Some(0)
    });
}

/// Each host loses its disk in turn, the leader's included.
fn every_host_gets_a_new_disk(site: &Site, members: &Members<'_>) {
    let kills: [&[&str]; 5] =
        [&["remove_member"], &["add_member"], &["activate"], &["restart"], &["remove_member", "add_member"]];
    for (host, tasks) in (1..).zip(kills) {
        let writer = members.writer(&format!("disk{host}"));
        lose_disk(site, host);
        if host == 1 {
            let hint = "if the data is gone, `etcd-ha replace node01`";
            site.run("deploy").exits(4).says(&["has no write-ahead log, but cluster", hint]);
        }
        killed_until_done(site, &format!("replace {}", node(host)), tasks, 5);
        writer.stop();
    }
    members.assert_healthy();
    site.run("replace node01").exits(0).is_unchanged(5);
    site.run("deploy").exits(0).is_unchanged(5);
}

pub fn members_move_and_leave() {
    let site = Site::up(5);
    site.write(&site.inventory(1..=4));
    site.run("deploy").exits(0).is_healthy(4);
    let members = |hosts: &[usize]| Members { hosts: hosts.to_vec(), ..Members::of(&site, 3) };
    let has = |hosts: &[usize]| {
        let text = std::fs::read_to_string(site.path("lab.yaml")).unwrap();
        let listed: Vec<_> = (1..=5).filter(|host| text.contains(&format!("name: {}", node(*host)))).collect();
        assert_eq!(listed, hosts, "{text}");
        members(hosts).assert_healthy();
    };

    // The leader leaves.
    let staying = members(&[1, 2, 3, 4]);
    let leader = staying.leader();
    let stay: Vec<usize> = (1..=4).filter(|host| *host != leader).collect();
    let others = members(&stay);
    let writer = others.writer("left");
    site.run(&format!("remove {}", node(leader))).exits(0).is_healthy(3);
    writer.stop();
    has(&stay);
    let state = site
        .lab
        .read(&node(leader), "systemctl is-enabled etcd || true; systemctl is-active etcd || true; ls /var/lib/etcd");
    assert!(state.starts_with("disabled\ninactive\nmember.old-"), "{state}");

    // A member that works moves to another host. The new one joins first.
    let (moves, last) = (stay[2], [stay[0], stay[1], 5]);
    let others = members(&stay[..2]);
    let writer = others.writer("moved");
    let with = format!("node05={}", site.lab.address(5));
    let words = format!("replace {} --with {with}", node(moves));
    let ran = site.run(&words).exits(0).is_healthy(3);
    assert!(ran.position("promoted") < ran.position("Stop its etcd permanently"), "{}", ran.report());
    writer.stop();
    has(&last);
    site.run(&words).exits(0).is_healthy(3);

    // A host is gone for good.
    site.lab.run(&["kill", "node05"]);
    let words = format!("replace node05 --with {}={}", node(moves), site.lab.address(moves));
    site.run(&words).exits(0).is_healthy(3).says(&["`node05` cannot be reached", &format!("`etcd-ha remove {with}`")]);
    let mut now = stay.clone();
    now.sort_unstable();
    has(&now);
    // The leader may still wait for the host's answer to an earlier question, and would not stop until it had it.
    site.run("restart").exits(0).is_healthy(3);

    // It comes back with its old data.
    site.lab.run(&["start", "node05"]);
    eventually("the host is back", Duration::from_secs(30), || site.run(&format!("remove {with}")).code == Some(0));
    eventually("its etcd is stopped permanently", Duration::from_secs(30), || {
        drop(site.run(&format!("remove {with}")));
        site.lab.read("node05", "systemctl is-enabled etcd || true") == "disabled"
    });
    has(&now);
    site.run("deploy").exits(0).is_unchanged(3);

    // A member moves to it, although it has the old data again.
    site.lab.read("node05", "mv /var/lib/etcd/member.old-* /var/lib/etcd/member");
    site.run(&format!("replace {} --with {with}", node(now[0]))).exits(0).is_healthy(3);
    has(&[now[1], now[2], 5]);
    site.run("deploy").exits(0).is_unchanged(3);

    // The host loses its data, and gets another name. The run holds its lock under the old one.
    site.lab.read("node05", "systemctl stop etcd; rm -r /var/lib/etcd/member");
    site.run(&format!("replace node05 --with spare={}", site.lab.address(5))).exits(0).is_healthy(3);
}

pub fn a_prune_records_its_inventory_and_a_member_that_is_cut_off_moves() {
    let site = Site::up(4).with_release();
    site.write(&site.inventory(1..=4));
    site.run("deploy").exits(0).is_healthy(4);
    site.write_settings("heartbeat-interval: 130");
    site.run("deploy --prune").exits(0).is_healthy(3);
    site.lab.read("node01", "systemctl stop etcd");
    site.run("deploy").exits(0).is_healthy(3).never_says(&["different inventory"]);

    // Its own host still reaches it.
    for host in [1, 2, 4] {
        site.lab.read("node03", &format!("ip route add blackhole {}", site.lab.address(host)));
    }
    eventually("node03 does not serve", Duration::from_secs(60), || site.run("health").code == Some(3));
    site.run(&format!("replace node03 --with node04={}", site.lab.address(4))).exits(0).is_healthy(3);
}

/// Kills the command after each of these tasks, and then lets it end.
fn killed_until_done(site: &Site, words: &str, tasks: &[&str], members: usize) {
    for task in tasks {
        let flag = if words.starts_with("replace") { " -v" } else { "" };
        kill_after(site, &format!("{words}{flag}"), &format!(" {task}: changed"));
    }
    site.run(words).exits(0).is_healthy(members);
}

/// An address that the lab's hosts do not have: 100 more than the host's own.
fn new_address(site: &Site, host: usize) -> String {
    let address: Ipv4Addr = site.lab.address(host).parse().unwrap();
    Ipv4Addr::from(u32::from(address) + 100).to_string()
}

const DEVICE: &str = "dev=$(ip -o -4 addr show scope global | cut -d' ' -f 2 | head -n 1)";

/// Replaces the host's address by one in a subnet with a prefix of this length. 25 bits do not contain the old addresses.
fn change_address(site: &Site, host: usize, bits: u8) {
    let new = new_address(site, host);
    let controller = format!("{}.1", new.rsplit_once('.').unwrap().0);
    let script = format!(
        "{DEVICE}; ip -4 addr flush dev \"$dev\"; ip addr add {new}/{bits} dev \"$dev\"; \
         ip route replace {controller} dev \"$dev\""
    );
    site.lab.read(&node(host), &script);
}

/// Writes an inventory with the new addresses of these hosts, and further keys of `node03`.
fn write_addresses(site: &Site, moved: &[usize], more: &str) {
    let mut inventory = site.inventory(1..=3);
    let mut keys = std::fs::read_to_string(site.path("known_hosts")).unwrap();
    for &host in moved {
        let own = format!("{} ", site.lab.address(host));
        let key = keys.lines().find_map(|line| line.strip_prefix(&own)).unwrap().to_owned();
        let _ = writeln!(keys, "{} {key}", new_address(site, host));
        inventory.hosts[host - 1].1 = new_address(site, host);
    }
    more.clone_into(&mut inventory.hosts[2].2);
    std::fs::write(site.path("known_hosts"), keys).unwrap();
    site.write(&inventory);
}

pub fn members_get_other_addresses() {
    let site = Site::deployed();
    let members = Members { hosts: vec![1], ..Members::of(&site, 3) };
    members.etcdctl(1, "put before kept");
    let (old, new) = (|host: usize| site.lab.address(host), |host: usize| new_address(&site, host));

    // node02 has only the new one, and its etcd still runs.
    change_address(&site, 2, 24);
    write_addresses(&site, &[2], "");
    eventually("explain names the way out", Duration::from_secs(30), || {
        site.run("explain").says(&["etcd-ha repair -i lab.yaml"]).code == Some(3)
    });
    site.run("deploy").exits(0).is_healthy(3);
    // node03 has both addresses, and connects from the old one.
    site.lab.read("node03", &format!("{DEVICE}; ip addr add {}/24 dev \"$dev\"", new(3)));
    write_addresses(&site, &[2, 3], "");
    let writer = members.writer("moved");
    site.run("deploy").exits(0).is_healthy(3).says(&["node03 move_member: changed", "moved, updated"]);
    writer.stop();
    site.run("deploy").exits(0).is_unchanged(3);
    let list = site.run_with("etcdctl -i lab.yaml member list").stdout;
    assert!(list.contains(&new(2)) && list.contains(&new(3)) && !list.contains(&old(2)), "{list}");
    assert_eq!(members.etcdctl(1, "get before --print-value-only"), "kept");
}

/// No member reaches another, and none can learn the new addresses without a quorum.
pub fn all_members_get_other_addresses_at_once() {
    let site = Site::up(4).with_release();
    site.write(&site.inventory(1..=3));
    site.run("deploy").exits(0).is_healthy(3);
    let members = Members::of(&site, 3);
    members.etcdctl(1, "put before kept");
    // In the same subnet, another machine can have one of the old addresses. It need not have an SSH server.
    for host in 1..=3 {
        change_address(&site, host, 24);
    }
    let old = site.lab.address(1);
    let address = format!("{old}/24 dev \"$dev\"");
    site.lab.read("node04", &format!("{DEVICE}; ip addr add {address}; systemctl stop ssh.socket ssh.service"));
    write_addresses(&site, &[1, 2, 3], "");
    site.run("deploy").exits(4).says(&[&format!("another machine has {old} now")]);
    site.lab.read("node04", &format!("{DEVICE}; ip addr del {address}"));

    for host in 1..=3 {
        change_address(&site, host, 25);
    }
    // One host was rebooted, and its etcd does not find its address. The others still run.
    site.lab.read("node01", "systemctl restart --no-block etcd");
    eventually("explain names the way out", Duration::from_secs(60), || {
        site.run("explain").says(&["etcd-ha deploy -i lab.yaml"]).code == Some(3)
    });
    let first = format!("use {}, too, until the others know {}", site.lab.address(1), new_address(&site, 1));
    site.run("plan").exits(0).says(&[&first]).never_says(&["would be refused"]);

    // One host alone cannot form a quorum, and gets routes that the others do not expect yet.
    site.run("deploy --limit node01 --health-timeout 5").exits(3);
    let mut running = site.start("deploy");
    running.read_until("move_member: changed");
    running.kill();
    site.run("deploy").exits(0).is_healthy(3);
    let list = site.run_with("etcdctl -i lab.yaml member list").stdout;
    assert!((1..=3).all(|host| list.contains(&new_address(&site, host))), "{list}");
    assert!((1..=3).all(|host| !list.contains(&format!("{}:", site.lab.address(host)))), "{list}");
    assert_eq!(site.run_with("etcdctl -i lab.yaml get before --print-value-only").stdout.trim(), "kept");
    for host in 1..=3 {
        assert_eq!(site.lab.read(&node(host), "ip route show table all proto 238; ip rule | grep 238 || true"), "");
    }
    site.run("deploy").exits(0).is_unchanged(3);
}
