//! What each request does with a member that may have writes which the others lack.

use super::*;
use model::cluster::health::HealthIssue;
use model::cluster::own_writes::{Sides, Suspect, Suspicion};

/// Evidence in which every comparison of two members has this result.
pub fn everywhere(scene: &Scene, found: &OwnWrites) -> Vec<(Suspect, OwnWrites)> {
    let mut all = Vec::new();
    for host in &scene.inventory.hosts {
        for other in &scene.inventory.hosts {
            for suspicion in [Suspicion::NotHashed, Suspicion::MayBeOutvoted, Suspicion::Differs] {
                all.push((Suspect { host: host.clone(), other: other.clone(), suspicion }, found.clone()));
            }
        }
    }
    all
}

fn outvoted() -> Scene {
    let mut health = cluster(&[Follows, Leads, Follows]);
    health.members[0].issue = Some(HealthIssue::Diverged);
    Scene { members: Some(Arc::new(health)), ..Scene::deployed() }
}

fn stopped() -> Scene {
    Scene::deployed().members(&[Down, Leads, Follows]).facts(stop)
}

fn steps(scene: &Scene, intent: &Intent, discards_writes: bool, found: &OwnWrites) -> String {
    let request = Request { discards_writes, ..request(scene, intent.clone()) };
    match decide_with(&request, scene, None, found).0 {
        Ok(passes) => format!("{:?}", passes.iter().map(|pass| &pass.step).collect::<Vec<_>>()),
        Err(refusal) => refusal,
    }
}

#[test]
fn no_request_drops_such_writes_unless_the_user_chose_that() {
    let saved = |backup| OwnWrites::Found(Sides { backup: Some(backup), ..Sides::default() });
    let found = saved(Ok("saved.db".to_owned()));
    let unknown = OwnWrites::Unknown("the connection broke".to_owned());
    let remove = Intent::Remove { host: "node01".parse().unwrap(), forget: false };
    let replace =
        |with: Option<&str>| Intent::Replace { host: "node01".to_owned(), with: with.map(|new| new.parse().unwrap()) };
    let playbook = Intent::Playbook(Playbook::built_in("replace").unwrap());
    for scene in [outvoted(), stopped()] {
        for result in [&found, &unknown] {
            assert!(steps(&scene, &Intent::Repair, false, result).contains("take one of the steps"));
            for intent in [&remove, &replace(None), &replace(Some("node04=10.19.0.58")), &playbook] {
                let refusal = steps(&scene, intent, false, result);
                assert_eq!(refusal, "node01: its data may have writes that the other members lack", "{intent:?}");
                assert!(steps(&scene, intent, true, result).starts_with('['), "{intent:?}");
            }
        }
        assert!(steps(&scene, &remove, true, &saved(Err("no space".to_owned()))).contains("could not be saved"));
        let recover = Intent::Restore { data: Data::Survivor { from: Some("node01".to_owned()) }, without: Vec::new() };
        assert!(steps(&scene, &recover, false, &found).starts_with("[Restore"));
        assert!(steps(&scene, &recover, false, &OwnWrites::None).contains("the cluster has a quorum"));
    }
    assert_eq!(steps(&outvoted(), &Intent::Repair, false, &OwnWrites::None), r#"[Repair(Remove, ["node01"])]"#);
    assert_eq!(
        steps(&stopped(), &replace(None), true, &found),
        r#"[Prepare("node01"), Leave("node01"), Join("node01")]"#
    );
    assert_eq!(steps(&stopped(), &replace(None), true, &OwnWrites::None), r#"[Join("node01")]"#);
}

/// node01 has the deployed cluster, and is stopped. The others serve a second one.
fn split() -> Scene {
    let mut scene = stopped();
    let id = model::cluster::scene::CLUSTER.0;
    let start_of_varint = [0, 7, 14, 21].map(|shift| (id >> shift) as u8 | 0x80);
    for host in ["node02", "node03"] {
        let wal = &mut Arc::make_mut(scene.facts.get_mut(host).unwrap()).data.as_mut().unwrap().wal;
        let position = wal.windows(start_of_varint.len()).position(|bytes| bytes == start_of_varint).unwrap();
        wal[position] ^= 1;
    }
    scene
}

#[test]
fn no_request_takes_the_majority_for_the_cluster() {
    let remove = Intent::Remove { host: "node01".parse().unwrap(), forget: false };
    for intent in [deploy(false), deploy(true), remove, replace("node01", ""), Intent::Maintain] {
        let refusal = steps(&split(), &intent, false, &OwnWrites::None);
        assert!(refusal.contains("nothing proves which is right"), "{intent:?}: {refusal}");
    }
    let advice = repairs::explained(&split());
    assert_eq!(advice.matches("etcd-ha recover -i prod.yaml --from").count(), 2, "{advice}");
    assert!(advice.contains("recover -i prod.yaml --from node01") && !advice.contains("latest"), "{advice}");
}
