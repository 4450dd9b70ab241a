//! The nodes that tasks get.

use model::cluster::scene::Scene;
use model::cluster::testing::State::*;
use model::cluster::testing::{id, listing, probes};
use model::cluster::{Fact, Node, Reason};
use std::sync::Arc;

#[test]
fn every_host_and_every_member_is_one_node() {
    let mut silent = Scene::deployed().members(&[Leads, Follows, Down]).unobserved("node03");
    let mut outside = Scene::deployed();
    outside.inventory.hosts.pop();
    let two = probes(&[Leads, Follows, Follows]).into_iter().take(2).collect();
    outside.members = Some(Arc::new(listing(two, |_| {})));
    let listed = Fact::Known(Some(id(3)));
    let mut rows = vec![
        (Scene::deployed(), ("node03", true, true, listed.clone())),
        (silent.clone(), ("node03", false, false, listed.clone())),
        (outside, ("node03=10.19.0.57", false, false, listed)),
        (Scene::fresh(), ("node03", true, false, Fact::Unknown(Reason::NoMemberList))),
    ];
    silent.members = Some(Arc::new(listing(probes(&[Leads, Follows, Down]), |list| _ = list.pop())));
    rows.push((silent, ("node03", false, false, Fact::Known(None))));
    for (scene, want) in rows {
        let cluster = scene.cluster();
        let nodes: Vec<Node<'_>> = cluster.nodes().collect();
        let [_, _, third] = &nodes[..] else { panic!("{want:?}: {} nodes", nodes.len()) };
        assert_eq!((third.to_string().as_str(), third.is_observed(), third.serves(), third.listed()), want);
    }
}
