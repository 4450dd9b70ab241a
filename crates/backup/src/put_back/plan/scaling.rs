//! Finds the keys that would shrink a StatefulSet which then deletes live claims: the set itself, and its autoscalers.

use super::{CLAIMS, Fate, Scene};
use crate::put_back::entries::ObjectRef;
use crate::put_back::sides::SETS;
use model::kubernetes::{AUTOSCALERS, KEDA_AUTOSCALERS, Key};
use std::collections::HashMap;

pub(super) const SCALES_DOWN: &str =
    "with `whenScaled: Delete`, Kubernetes would delete the claims of further replicas";
const AUTOSCALED: &str =
    "an autoscaler could shrink a StatefulSet with `whenScaled: Delete`, which deletes live claims";
const UNREADABLE: &str =
    "an encrypted StatefulSet may shrink, and delete live claims that are not among the selected keys";

/// The number of the replica to which a claim belongs. A StatefulSet names its claims `TEMPLATE-SET-NUMBER`.
fn replica(claim: &str, set: &str) -> Option<i32> {
    let (name, number) = claim.rsplit_once('-')?;
    name.strip_suffix(set)?.strip_suffix('-').and(number.parse().ok())
}

/// The fewest replicas that an autoscaler leaves to the set, if it scales that set. An encrypted one may.
fn fewest_replicas(autoscaler: Option<ObjectRef<'_>>, set: &str) -> Option<i32> {
    let Some(autoscaler) = autoscaler else { return Some(1) };
    autoscaler.scales.as_ref().filter(|(name, _)| name == set).map(|(_, fewest)| *fewest)
}

#[derive(Default)]
struct Namespace<'a> {
    /// The name of each live claim, and whether it is among the selected keys.
    claims: Vec<(&'a str, bool)>,
    live_autoscalers: Vec<Option<ObjectRef<'a>>>,
    /// The key of each live or selected StatefulSet, by its name.
    sets: HashMap<&'a str, &'a [u8]>,
}

impl Namespace<'_> {
    /// Whether the set deletes a live claim at this size. An encrypted set is taken to keep the claims that the backup has.
    fn loses_claims(&self, name: &str, set: Option<ObjectRef<'_>>, replicas: i32) -> bool {
        self.claims.iter().any(|(claim, is_selected)| match (replica(claim, name), set) {
            (None, _) => false,
            (Some(_), None) => !is_selected,
            (Some(number), Some(set)) => {
                set.keeps_claims.is_some() && !(0..replicas).contains(&number.saturating_sub(set.first_replica))
            }
        })
    }
}

pub(super) struct Scaling<'a> {
    scene: &'a Scene<'a>,
    namespaces: HashMap<&'a str, Namespace<'a>>,
}

impl<'a> Scaling<'a> {
    pub fn of(scene: &'a Scene<'a>) -> Self {
        let mut namespaces = HashMap::<_, Namespace<'a>>::new();
        for (key, entry) in scene.now.named() {
            let Some(Key { kind, namespace: Some(namespace), name }) = scene.registry.read(key) else { continue };
            let namespace = namespaces.entry(namespace).or_default();
            match kind {
                CLAIMS => namespace.claims.push((name, scene.backup.keys.place(key).is_some())),
                AUTOSCALERS | KEDA_AUTOSCALERS => namespace.live_autoscalers.push(entry.object),
                SETS => _ = namespace.sets.insert(name, key),
                _ => {}
            }
        }
        for place in scene.backup.places() {
            if let Some(Key { kind: SETS, namespace: Some(namespace), name }) = scene.key(place) {
                namespaces.entry(namespace).or_default().sets.insert(name, &scene.backup.keys[place]);
            }
        }
        Self { scene, namespaces }
    }

    /// Why this key of the backup must not be written.
    pub fn harm(&self, place: usize, fates: &[Fate]) -> Option<&'static str> {
        let key = self.scene.key(place)?;
        let object = self.scene.object(place);
        let namespace = self.namespaces.get(key.namespace?)?;
        if key.kind == SETS {
            if namespace.loses_claims(key.name, object, object.and_then(|set| set.keeps_claims).unwrap_or_default()) {
                return Some(if object.is_some() { SCALES_DOWN } else { UNREADABLE });
            }
            let fewest = namespace.live_autoscalers.iter().filter_map(|one| fewest_replicas(*one, key.name)).min()?;
            return namespace.loses_claims(key.name, object, fewest).then_some(AUTOSCALED);
        }
        if object.map_or(key.kind != AUTOSCALERS, |object| object.scales.is_none()) {
            return None;
        }
        namespace.sets.iter().find_map(|(name, key)| {
            let fewest = fewest_replicas(object, name)?;
            // The autoscaler can be written before the set, so both the live set and that of the backup count.
            let written = self.scene.backup.keys.place(key).filter(|place| fates[*place].writes());
            let mut sets = written.map(|place| self.scene.backup.at(place)).into_iter().chain(self.scene.now.get(key));
            let set = sets.find(|set| namespace.loses_claims(name, set.object, fewest))?;
            Some(if set.object.is_some() { AUTOSCALED } else { UNREADABLE })
        })
    }
}
