//! The versions of the passes, if the source has only the releases that an earlier etcd-ha chose.

use super::adopted::TLS;
use super::{deploy, request};
use crate::tasks::tests::adopted::found;
use crate::{Evidence, Halt, Need, Pass, Request, TakeOver, next_pass};
use model::cluster::scene::Scene;

fn passes_with_old_mirror(scene: &Scene) -> Vec<Pass> {
    let request = Request { take_over: TakeOver::Rolling, ..request(scene, deploy(false)) };
    let mut evidence =
        Evidence { clients: Some(Vec::new()), connections: Some([].into()), auth: Some(None), ..Evidence::default() };
    evidence.assume_no_v2_keys(scene.inventory.hosts.clone(), None);
    loop {
        match next_pass(&request, &scene.cluster(), &evidence).passes {
            Err(Halt::Needs(Need::Observation(needs))) => evidence.needs = needs,
            Err(Halt::Needs(Need::Release(candidates))) => {
                evidence.releases.insert(candidates.clone(), candidates.fallbacks[0].clone());
            }
            passes => return passes.unwrap(),
        }
    }
}

#[test]
fn only_versions_that_the_user_has_not_named_fall_back() {
    for (scene, running, desired, expected, warnings) in [
        (Scene::deployed(), "3.4.23", "3.7.1", "3.5.33 3.6.14 3.7.1", 2),
        (Scene::deployed(), "3.5.16", "3.5.36", "3.5.36", 0),
        (found(TLS), "3.5.1", "3.6.14", "3.5.33 3.5.33 3.6.14", 2),
        (found(TLS), "3.5.1", "3.5.36", "3.5.36", 0),
        (found(TLS), "3.5.36", "3.6.14", "3.5.36 3.6.14", 0),
    ] {
        let passes = passes_with_old_mirror(&scene.running([running; 3]).wanting_version(desired));
        let versions: Vec<_> = passes.iter().map(|pass| pass.scope.inventory.version.to_string()).collect();
        assert_eq!(versions.join(" "), expected);
        let said = passes.iter().flat_map(|pass| &pass.warnings);
        assert_eq!(said.filter(|warning| warning.contains("source lacks")).count(), warnings, "{expected}");
    }
}
