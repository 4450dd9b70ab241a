//! Requests that need the leader, while the inventory lacks its host.

use crate::members::{Members, node};
use crate::site::{Inventory, Site};

pub fn the_leaders_host_is_swapped_with_authentication() {
    let site = Site::up(4).with_release();
    let write_without = |left_out: usize| {
        let hosts = (1..=4).filter(|host| *host != left_out);
        site.write(&Inventory { sections: "tls: { clients: both }\n".into(), ..site.inventory(hosts) });
    };
    let etcdctl = |words: &str| site.run_with(&format!("etcdctl -i lab.yaml {words}")).exits(0);
    write_without(4);
    site.run("deploy").exits(0);
    let first_leader = Members::of(&site, 3).leader();
    for words in ["user add root --no-password", "user grant-role root root", "auth enable"] {
        etcdctl(words);
    }

    write_without(first_leader);
    let next_leader = first_leader % 3 + 1;
    let listed = etcdctl("member list").line_with(&node(next_leader));
    let id = listed.split(',').next().unwrap();
    etcdctl(&format!("move-leader {id}")).says(&["Leadership transferred"]);

    write_without(next_leader);
    site.run("deploy --prune").exits(0).is_healthy(3);
    etcdctl("member list").says(&["node04"]).never_says(&[&node(next_leader), "true"]);
}
