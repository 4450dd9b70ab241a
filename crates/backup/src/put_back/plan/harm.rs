//! Finds the keys that would make Kubernetes delete live data, or stop serving a kind.

use super::scaling::{SCALES_DOWN, Scaling};
use super::{CLAIMS, Fate, Harms, MAX_OWNERS, Scene, VOLUMES};
use common::words::quoted;
use model::kubernetes::{DEFINITIONS, Key, Uid};
use std::collections::{HashMap, HashSet};

/// What the running cluster depends on.
#[derive(Default)]
struct Live<'a> {
    /// The objects whose end deletes a claim or a volume, by ID.
    holders: HashSet<Uid>,
    /// The namespaces with a claim whose owners cannot all be read.
    opaque: HashSet<Option<&'a str>>,
    /// The key of the service at each address.
    addresses: HashMap<&'a str, &'a [u8]>,
    /// The kinds with objects whose IDs cannot be read, in the cluster or among the selected keys.
    encrypted: HashSet<&'a str>,
}

impl Scene<'_> {
    /// Gives those keys the fate [`Fate::Protected`].
    pub(super) fn protect(&self, fates: &mut [Fate]) -> Harms {
        let (live, mut known) = (self.live(), HashMap::<String, u32>::new());
        let mut harms = Harms { registry: self.registry.clone(), ..Harms::default() };
        let scaling = Scaling::of(self);
        // One key that stays out can make another one harmful.
        loop {
            let found = harms.found.len();
            let mut kept = fates.to_vec();
            self.skip_orphans(&mut kept);
            let returns = |uid: Uid| self.backup.place_of(uid).is_some_and(|place| kept[place].writes());
            for place in (0..kept.len()).filter(|place| kept[*place].writes() && !self.is_made(*place)) {
                let harm =
                    self.harm_to_live(place, &live, &returns).or_else(|| scaling.harm(place, &kept).map(str::to_owned));
                let Some(harm) = harm.or_else(|| self.harm_by_itself(place, &live, &kept, &returns)) else { continue };
                let reason = known.entry(harm).or_insert_with_key(|harm| {
                    harms.reasons.push(harm.clone());
                    harms.reasons.len() as u32 - 1
                });
                harms.found.push((place as u32, *reason));
                fates[place] = Fate::Protected;
            }
            if harms.found.len() == found {
                return harms;
            }
        }
    }

    fn live(&self) -> Live<'_> {
        let mut live = Live::default();
        live.encrypted
            .extend(self.now.encryption.iter().filter(|(_, key)| key.is_some()).map(|(kind, _)| kind.as_str()));
        let selected = self.backup.places().filter(|place| self.backup.at(*place).encryption.is_some());
        live.encrypted.extend(selected.filter_map(|place| Some(self.key(place)?.kind)));
        for (key, entry) in self.now.named() {
            let object = entry.object;
            let address =
                object.and_then(|service| service.details.address.as_deref()).filter(|address| *address != "None");
            live.addresses.extend(address.map(|address| (address, key)));
            let Some(Key { kind: CLAIMS | VOLUMES, namespace, .. }) = self.registry.read(key) else { continue };
            let around = namespace.and_then(|name| self.now.get(&self.registry.key_of("namespaces", name)));
            let mut generation: Vec<_> = around.map(|entry| entry.object).into_iter().chain([object]).collect();
            for _ in 0..MAX_OWNERS {
                live.opaque.extend(generation.iter().any(Option::is_none).then_some(namespace));
                let owners: HashSet<Uid> = generation.iter().flatten().flat_map(|one| one.owners).copied().collect();
                generation = owners.iter().map(|uid| self.now.object(*uid)).collect();
                live.holders.extend(owners);
            }
        }
        live
    }

    /// Why the live object with this key has to stay.
    fn harm_to_live(&self, place: usize, live: &Live<'_>, returns: &impl Fn(Uid) -> bool) -> Option<String> {
        let key = self.key(place)?;
        let (then, now) = (self.object(place), self.now.at(place)?.object);
        let both = then.zip(now);
        let is_same = both.is_some_and(|(then, now)| then.uid == now.uid && then.volume == now.volume);
        let exists = |uid: &Uid| self.now.object(*uid).is_some() || returns(*uid);
        let may_hold = live.opaque.contains(&key.namespace) && !["secrets", "configmaps"].contains(&key.kind);
        let harm = match (key.kind, both) {
            (CLAIMS, _) if !is_same => {
                let volume = now.and_then(|claim| claim.details.volume.as_deref());
                let volume =
                    volume.map_or("its present volume".to_owned(), |name| format!("its volume {}", quoted(name)));
                return Some(format!("Kubernetes would release {volume}, and may delete the data"));
            }
            (VOLUMES, _) => "an earlier claim or policy can make Kubernetes delete the data",
            ("ranges" | "ipaddresses", _) => "Kubernetes would hand out addresses or ports that are in use",
            (_, Some((then, now))) if then.is_deleted && !now.is_deleted && key.kind != "namespaces" => {
                "it was being deleted in the backup, so Kubernetes would delete the live one"
            }
            (_, Some((then, now)))
                if then.owners != now.owners && !then.owners.is_empty() && !then.owners.iter().any(exists) =>
            {
                "its owner in the backup is gone, so Kubernetes would delete it"
            }
            (_, Some((then, now))) if now.versions.iter().any(|version| !then.versions.contains(version)) => {
                "it lacks a version in which objects may be stored now"
            }
            (_, Some((then, now)))
                if then.keeps_claims.is_some_and(|kept| kept < now.keeps_claims.unwrap_or(i32::MAX)) =>
            {
                SCALES_DOWN
            }
            (_, Some((then, now))) if then.evicts_pods && !now.evicts_pods => {
                "it has a taint with `NoExecute` in the backup, so Kubernetes would delete the node's pods"
            }
            _ if !is_same && now.is_some_and(|now| live.holders.contains(&now.uid)) => {
                "it was made anew, and Kubernetes would delete its claims with their volumes"
            }
            _ if !is_same && may_hold && key.kind != "namespaces" => "it may own a claim, whose owners cannot be read",
            _ => return None,
        };
        Some(harm.to_owned())
    }

    /// Why the object of the backup does not fit the cluster.
    fn harm_by_itself(
        &self,
        place: usize,
        live: &Live<'_>,
        fates: &[Fate],
        returns: &impl Fn(Uid) -> bool,
    ) -> Option<String> {
        let key = self.key(place)?;
        let Some(object) = self.object(place) else {
            return (key.kind == VOLUMES)
                .then(|| "its claim and policy cannot be read, and may cost the data".to_owned());
        };
        let exists = |uid: Uid| self.now.object(uid).is_some() || returns(uid);
        if let Some(claim) = object.claim.as_ref().filter(|claim| object.is_reclaimed && !exists(Uid::of(&claim.uid))) {
            let claim = quoted(&format!("{}/{}", claim.namespace, claim.name));
            return Some(format!(
                "Kubernetes would delete the data, since the claim {claim} is gone; put that back first"
            ));
        }
        if object.is_deleted && key.kind != "namespaces" {
            return Some("it was being deleted in the backup, and Kubernetes would go on with that".to_owned());
        }
        let may_be_hidden = live
            .encrypted
            .iter()
            .any(|kind| !["secrets", "configmaps"].contains(kind) || object.is_owned_by_configuration);
        let lasts = |uid: &Uid| returns(*uid) || self.now.object(*uid).map_or(may_be_hidden, |owner| !owner.is_deleted);
        if fates[place] == Fate::PutBack && !object.owners.is_empty() && !object.owners.iter().any(lasts) {
            return Some("its owner was deleted, so Kubernetes would delete it again; put that back first".to_owned());
        }
        if let Some(address) = &object.address
            && live.addresses.get(address.as_str()).is_some_and(|other| **other != self.backup.keys[place])
        {
            return Some(format!("another service has its address {}", quoted(address)));
        }
        if key.kind == DEFINITIONS {
            return None;
        }
        let definition = self.registry.key_of(DEFINITIONS, &key.definition()?);
        let written = self.backup.keys.place(&definition).filter(|place| fates[*place].writes());
        let definitions = [written.map(|place| self.backup.at(place)), self.now.get(&definition)];
        let versions = &definitions.into_iter().flatten().next()?.object?.details.versions;
        let version = object.version.as_ref().filter(|version| !versions.is_empty() && !versions.contains(version))?;
        Some(format!("its definition no longer has the version {}, so the kind could not be listed", quoted(version)))
    }
}
