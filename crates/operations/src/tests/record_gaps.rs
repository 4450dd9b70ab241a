//! Whether a revocation is complete.

use super::adopted::TLS;
use crate::tasks::tests::adopted::found;
use model::cluster::scene::{Scene, pki};
use model::host::{HostFacts, RecordGap, find_record_gap};

fn note_rotation(facts: &mut HostFacts) {
    facts.tls.pki_record.add(&format!("finished {}", "0".repeat(64)));
}

/// An adopted cluster with this name, whose members trust the CA that etcd-ha has made for `prod`.
fn adopted(cluster: &str) -> Scene {
    let trust = |facts: &mut HostFacts| _ = facts.tls.certificates.insert("ca".to_owned(), pki().ca_pem().to_owned());
    let mut scene = found(TLS).facts_of_all(trust);
    scene.inventory.cluster = cluster.to_owned();
    scene
}

#[test]
fn only_a_finished_rotation_ends_a_gap_in_the_record() {
    let restored = || Scene::deployed().facts(|facts| facts.tls.pki_record.note_loss());
    for (what, scene, is_dropping_old_ca, expected) in [
        ("the first hosts", Scene::deployed(), false, None),
        ("new hosts", restored(), false, Some(RecordGap::LostHosts)),
        ("a new CA since", restored().facts_of_all(note_rotation), false, None),
        ("members still trust the old CA", restored().facts_of_all(note_rotation), true, Some(RecordGap::LostHosts)),
        ("one host claims a rotation", restored().facts(note_rotation), false, Some(RecordGap::LostHosts)),
        ("the CA of another tool", adopted("shop"), false, Some(RecordGap::OtherTool)),
        ("adopted without TLS", adopted("prod"), false, None),
        ("adopted, and a new CA since", adopted("shop").facts_of_all(note_rotation), false, None),
    ] {
        let members: Vec<&HostFacts> = scene.facts.values().map(|facts| &**facts).collect();
        assert_eq!(find_record_gap(&scene.inventory, &members, is_dropping_old_ca), expected, "{what}");
    }
}
