//! Decides which keys of a backup are written, and in which transactions.
//!
//! Controllers of Kubernetes act on each key as soon as it is there. So an object comes after those that it needs, and what a
//! controller has made comes back only together with its owner: otherwise the controller has made it anew by then.

mod harm;

use crate::kubernetes::{DEFINITIONS, Key, Object, Registry};
use common::words::quoted;
use std::collections::{BTreeSet, HashMap};

/// What controllers make again by themselves.
const MADE: [&str; 3] = ["pods", "replicasets", "endpointslices"];
/// What pods need, and what would be made anew and empty in its absence.
const NEEDED: [&str; 10] = [
    "configmaps",
    "limitranges",
    "networkpolicies",
    "persistentvolumeclaims",
    "resourcequotas",
    "rolebindings",
    "roles",
    "secrets",
    "serviceaccounts",
    "services/specs",
];
/// The kinds whose live objects matter in every namespace.
pub(super) const REFERRED: [&str; 3] = ["namespaces", CLAIMS, "services/specs"];
const VOLUMES: &str = "persistentvolumes";
const CLAIMS: &str = "persistentvolumeclaims";
/// The longest chain of owners that is followed. The limit ends cycles.
const MAX_OWNERS: usize = 8;
/// The bytes that a key adds to a request, besides its name and its value.
const OVERHEAD: usize = 64;

/// A key in a snapshot.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Entry {
    pub digest: [u8; 32],
    /// The length of its value.
    pub size: usize,
    pub has_lease: bool,
    /// The revision of its last change.
    pub revision: i64,
    pub object: Option<Box<Object>>,
    /// The provider and the key with which Kubernetes has encrypted it.
    pub encryption: Option<String>,
}

impl Entry {
    /// The key of a volume's claim. A volume is written only if that has not changed since the plan.
    pub fn claim_key(&self, registry: &Registry) -> Option<Vec<u8>> {
        let claim = self.object.as_ref()?.claim.as_ref()?;
        Some(registry.key_of(CLAIMS, &format!("{}/{}", claim.namespace, claim.name)))
    }
}

/// What one transaction can have.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Limits {
    pub keys: usize,
    pub bytes: usize,
}

/// What happens to a key of the backup.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Fate {
    /// It is absent, and is written.
    PutBack,
    Overwrite,
    /// It has another value now, which stays.
    Changed,
    Same,
    /// It would never expire, since its lease cannot be brought back.
    Leased,
    /// A controller makes it again.
    Made,
    /// Kubernetes would delete it at once, since another object has taken the place of its owner.
    Orphaned,
    /// Writing it would make Kubernetes lose data, or fail. A warning says how.
    Protected,
}

impl Fate {
    #[must_use]
    pub fn writes(self) -> bool {
        matches!(self, Self::PutBack | Self::Overwrite)
    }
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Plan {
    /// The fate of each selected key, in the order of the keys.
    pub keys: Vec<(Vec<u8>, Fate)>,
    /// The places in `keys` of what each transaction writes.
    pub transactions: Vec<Vec<usize>>,
    pub warnings: Vec<String>,
}

/// Kubernetes would delete the keys again.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Terminating {
    Now(String),
    InBackup(String),
}

/// The input of a plan.
pub struct Scene<'a> {
    /// The selected keys of the backup, sorted.
    pub backup: &'a [(Vec<u8>, Entry)],
    /// The same keys in the cluster, with the objects that they can refer to or own.
    pub now: &'a HashMap<Vec<u8>, Entry>,
    pub registry: &'a Registry,
    pub overwrite: bool,
    pub limits: Limits,
}

/// The name of the definition of a kind of custom resources.
fn definition_of(kind: &str) -> Option<String> {
    kind.split_once('/').filter(|(group, _)| group.contains('.')).map(|(group, plural)| format!("{plural}.{group}"))
}

impl Scene<'_> {
    /// # Errors
    /// A namespace of the keys is being deleted.
    pub fn plan(&self) -> Result<Plan, Terminating> {
        let by_uid = (0..self.backup.len()).filter_map(|place| Some((self.object(place)?.uid.as_str(), place)));
        let by_uid: HashMap<&str, usize> = by_uid.collect();
        let mut alone: Vec<Fate> = self.backup.iter().map(|(key, entry)| self.fate(key, entry)).collect();
        let harms = self.protect(&mut alone, &by_uid);
        let with = |is_whole: bool| -> (Vec<Fate>, Vec<Vec<usize>>) {
            let fate = |place: usize| match alone[place] {
                fate if !fate.writes() || !self.is_made(place) => fate,
                _ if is_whole && self.returns_with_owner(place, &alone, &by_uid) => Fate::PutBack,
                _ => Fate::Made,
            };
            let mut fates: Vec<Fate> = (0..alone.len()).map(fate).collect();
            self.skip_orphans(&mut fates, &by_uid);
            let written = (0..fates.len()).filter(|place| fates[*place].writes());
            let mut order: Vec<(usize, usize)> =
                written.map(|place| (self.anchor(place, &fates, &by_uid), place)).collect();
            order.sort_by_cached_key(|(anchor, place)| (self.rank(*anchor, &by_uid), *anchor, anchor != place));
            let transactions = self.split(&order);
            (fates, transactions)
        };
        let (fates, transactions) = Some(with(true)).filter(|(_, all)| all.len() <= 1).unwrap_or_else(|| with(false));
        let keys: Vec<_> = self.backup.iter().map(|(key, _)| key.clone()).zip(fates).collect();
        let warnings = [harms, self.warnings(&keys)?].concat();
        Ok(Plan { keys, transactions, warnings })
    }

    fn key(&self, place: usize) -> Option<Key<'_>> {
        self.registry.read(&self.backup[place].0)
    }

    fn object(&self, place: usize) -> Option<&Object> {
        self.backup[place].1.object.as_deref()
    }

    fn fate(&self, key: &[u8], then: &Entry) -> Fate {
        match self.now.get(key) {
            Some(now) if now.digest == then.digest => Fate::Same,
            now if then.has_lease || now.is_some_and(|now| now.has_lease) => Fate::Leased,
            None => Fate::PutBack,
            Some(_) if self.overwrite => Fate::Overwrite,
            Some(_) => Fate::Changed,
        }
    }

    /// Whether a controller has made the object. An encrypted one is taken for such.
    fn is_made(&self, place: usize) -> bool {
        self.key(place).is_some_and(|key| MADE.contains(&key.kind))
            && self.object(place).is_none_or(|object| object.controller.is_some())
    }

    /// Whether the object is absent, and so are all its controllers, up to one that a user has made.
    fn returns_with_owner(&self, mut place: usize, fates: &[Fate], by_uid: &HashMap<&str, usize>) -> bool {
        for _ in 0..MAX_OWNERS {
            if fates[place] != Fate::PutBack || !self.is_made(place) {
                return fates[place] == Fate::PutBack;
            }
            match self.object(place).and_then(|object| by_uid.get(object.controller.as_deref()?)) {
                Some(owner) => place = *owner,
                None => return false,
            }
        }
        false
    }

    /// Leaves out the objects of which no owner will exist. An owner that is not selected is taken to exist.
    fn skip_orphans(&self, fates: &mut [Fate], by_uid: &HashMap<&str, usize>) {
        for _ in 0..MAX_OWNERS {
            let stays = |uid: &String| {
                by_uid.get(uid.as_str()).is_none_or(|owner| fates[*owner].writes() || self.uid_now(*owner) == Some(uid))
            };
            let is_orphan = |place: &usize| {
                let owners = self.object(*place).map(|object| object.owners.as_slice()).unwrap_or_default();
                fates[*place].writes() && !owners.is_empty() && !owners.iter().any(stays)
            };
            let orphans: Vec<usize> = (0..fates.len()).filter(is_orphan).collect();
            if orphans.is_empty() {
                return;
            }
            for place in orphans {
                fates[place] = Fate::Orphaned;
            }
        }
    }

    /// The ID of the object that has this key in the cluster.
    fn uid_now(&self, place: usize) -> Option<&String> {
        Some(&self.now.get(&self.backup[place].0)?.object.as_ref()?.uid)
    }

    /// The object in whose transaction this one is written. A claim or a secret cannot come before its owner, and after it the
    /// owner's controller would have made an empty one.
    fn anchor(&self, place: usize, fates: &[Fate], by_uid: &HashMap<&str, usize>) -> usize {
        // Kubernetes releases a volume that comes before its claim.
        let claim = self.object(place).and_then(|volume| by_uid.get(volume.claim.as_ref()?.uid.as_str()));
        let place = claim.copied().filter(|claim| fates[*claim].writes()).unwrap_or(place);
        let owners = self.object(place).into_iter().flat_map(|object| &object.owners);
        let owner = owners.filter_map(|uid| by_uid.get(uid.as_str())).find(|owner| fates[**owner].writes());
        owner.copied().filter(|_| self.key(place).is_some_and(|key| NEEDED.contains(&key.kind))).unwrap_or(place)
    }

    /// Lower ranks are written first. The garbage collector deletes an object whose owners are absent.
    fn rank(&self, place: usize, by_uid: &HashMap<&str, usize>) -> usize {
        let owner =
            |place: &usize| self.object(*place)?.owners.iter().find_map(|uid| by_uid.get(uid.as_str())).copied();
        let owners = std::iter::successors(owner(&place), owner).take(MAX_OWNERS).count();
        match self.key(place) {
            Some(Key { kind: "namespaces", .. } | Key { namespace: None, .. }) if owners == 0 => 0,
            Some(key) if owners == 0 && NEEDED.contains(&key.kind) => 1,
            _ => 2 + owners,
        }
    }

    /// Fills transactions with keys and their anchors. Keys with the same anchor stay together, if they fit into one.
    fn split(&self, order: &[(usize, usize)]) -> Vec<Vec<usize>> {
        let size = |place: usize| {
            let (key, entry) = &self.backup[place];
            2 * key.len() + entry.size + entry.claim_key(self.registry).map_or(0, |claim| claim.len()) + OVERHEAD
        };
        let (mut transactions, mut bytes): (Vec<Vec<usize>>, usize) = (Vec::new(), 0);
        for group in order.chunk_by(|one, other| one.0 == other.0) {
            let mut needs = (group.len(), group.iter().map(|(_, place)| size(*place)).sum());
            for (number, (_, place)) in group.iter().enumerate() {
                if number > 0 {
                    needs = (1, size(*place));
                }
                match transactions.last_mut() {
                    Some(last) if last.len() + needs.0 <= self.limits.keys && bytes + needs.1 <= self.limits.bytes => {
                        last.push(*place)
                    }
                    _ => {
                        transactions.push(vec![*place]);
                        bytes = 0;
                    }
                }
                bytes += size(*place);
            }
        }
        transactions
    }

    /// What does not come back with the keys.
    fn warnings(&self, keys: &[(Vec<u8>, Fate)]) -> Result<Vec<String>, Terminating> {
        // The object of the whole cluster afterwards, and whether it is that of the backup.
        let afterwards = |kind: &str, name: &str| {
            let key = self.registry.key_of(kind, name);
            let written =
                keys.binary_search_by(|(other, _)| other.cmp(&key)).ok().filter(|place| keys[*place].1.writes());
            written.map(|place| (&self.backup[place].1, true)).or(self.now.get(&key).map(|entry| (entry, false)))
        };
        let is_deleted = |entry: &Entry| entry.object.as_ref().is_some_and(|object| object.is_deleted);
        let mut warnings = BTreeSet::new();
        for (place, (_, fate)) in keys.iter().enumerate() {
            let Some(Key { kind, namespace: Some(namespace), name }) = self.key(place) else { continue };
            if self.now.get(&self.registry.key_of("namespaces", namespace)).is_some_and(is_deleted) {
                return Err(Terminating::Now(namespace.to_owned()));
            }
            let uids = self.object(place).map(|object| &object.uid).zip(self.uid_now(place));
            if *fate == Fate::Changed && kind == "persistentvolumeclaims" && uids.is_some_and(|(then, now)| then != now)
            {
                warnings.insert(format!(
                    "the claim {} was made anew, and lacks the old volume",
                    quoted(&format!("{namespace}/{name}"))
                ));
            }
            if !fate.writes() {
                continue;
            }
            let definition = definition_of(kind);
            if let Some(definition) = definition.filter(|definition| afterwards(DEFINITIONS, definition).is_none()) {
                warnings.insert(format!("there is no definition of {}; `--prefix` puts it back", quoted(&definition)));
            }
            match afterwards("namespaces", namespace) {
                Some((entry, true)) if is_deleted(entry) => return Err(Terminating::InBackup(namespace.to_owned())),
                Some(_) => {}
                None => {
                    _ = warnings
                        .insert(format!("there is no namespace {}; `--namespace` puts it back", quoted(namespace)))
                }
            }
            let (Some(object), name) = (self.object(place), quoted(&format!("{namespace}/{name}"))) else { continue };
            warnings.extend(object.node_ports.iter().map(|port| {
                format!(
                    "the service {name} has the node port {port}, which another one may have or get in the next minutes"
                )
            }));
            warnings.extend(object.is_running_job.then(|| format!("the job {name} had not ended, and runs again")));
            let is_taken = |address: &&String| {
                *fate == Fate::PutBack && self.now.contains_key(&self.registry.key_of("ipaddresses", address))
            };
            let address = object.address.as_ref().filter(is_taken);
            warnings.extend(
                address.map(|address| format!("the address {} of the service {name} is taken", quoted(address))),
            );
            let volume = object.volume.as_ref().filter(|volume| afterwards("persistentvolumes", volume).is_none());
            warnings
                .extend(volume.map(|volume| format!("the volume {} of the claim {name} was deleted", quoted(volume))));
            warnings.extend(object.is_deleted.then(|| format!("{kind} {name} was being deleted, and goes away again")));
        }
        Ok(warnings.into_iter().collect())
    }
}

#[cfg(test)]
mod tests;
