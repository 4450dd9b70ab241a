//! Decides which keys of a backup are written, and in which transactions.
//!
//! Controllers of Kubernetes act on each key as soon as it is there. So an object comes after those that it needs, and what a
//! controller has made comes back only together with its owner: otherwise the controller has made it anew by then.

mod harm;
mod scaling;

use super::entries::{EntryRef, ObjectRef};
use super::keys::Keys;
use super::sides::{CLAIMS, Present, Selected};
use crate::keys::MADE;
use crate::live::limits::Limits;
use common::words::quoted;
use model::kubernetes::{DEFINITIONS, Key, Registry, Uid};
use std::collections::BTreeSet;
use std::sync::Arc;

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
const VOLUMES: &str = "persistentvolumes";
/// The longest chain of owners that is followed. The limit ends cycles.
const MAX_OWNERS: usize = 8;
/// The bytes that a key adds to a request, besides its name and its value.
const OVERHEAD: usize = 64;

/// What happens to a key of the backup.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Fate {
    /// It is absent, and is written.
    PutBack,
    Overwrite,
    /// It has another value now, which stays.
    Changed,
    Same,
    /// Its lease has ended, so it would never expire; or a lease has a part in its present value.
    Leased,
    /// It is absent, and belongs to a lock or an election that its owner has left.
    Lock,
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
    keys: Arc<Keys>,
    fates: Vec<Fate>,
    /// Whether the cluster has each key.
    exists: Vec<bool>,
    /// The places in [`Plan::keys`] of what each transaction writes.
    pub transactions: Vec<Vec<usize>>,
    harms: Harms,
    pub(super) warnings: Vec<String>,
}

impl Plan {
    pub fn warnings(&self) -> impl Iterator<Item = String> {
        self.harms.sentences(&self.keys).chain(self.warnings.iter().cloned())
    }

    /// Whether this key is selected, and the cluster had it at the comparison.
    #[must_use]
    pub fn is_live(&self, key: &[u8]) -> bool {
        self.keys.place(key).is_some_and(|place| self.exists[place])
    }

    /// Each selected key with its fate, sorted.
    pub fn keys(&self) -> impl Iterator<Item = (&[u8], Fate)> {
        self.fates.iter().enumerate().map(|(place, fate)| (&self.keys[place], *fate))
    }
}

/// Kubernetes would delete the keys again.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Terminating {
    Now(String),
    InBackup(String),
    DefinitionNow(String),
    DefinitionInBackup(String),
}

/// The input of a plan.
pub(super) struct Scene<'a> {
    pub backup: &'a Selected,
    pub now: &'a Present,
    pub registry: &'a Registry,
    pub overwrite: bool,
    /// If set, only existing keys that were last written up to this revision are overwritten. Later writes and deletions stay.
    pub until_revision: Option<i64>,
    pub limits: Limits,
}

/// A key to write. The keys are written in the order of these fields.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Position {
    /// The rank of the anchor.
    rank: u8,
    anchor: u32,
    follows_anchor: bool,
    place: u32,
}

impl Scene<'_> {
    /// # Errors
    /// A namespace or a definition of the keys is being deleted.
    pub fn plan(&self) -> Result<Plan, Terminating> {
        let mut alone: Vec<Fate> = self.backup.places().map(|place| self.fate(place)).collect();
        self.require_lasting_definitions(&alone)?;
        let harms = self.protect(&mut alone);
        let with = |is_whole: bool| -> (Vec<Fate>, Vec<Vec<usize>>) {
            let fate = |place: usize| match alone[place] {
                fate if !fate.writes() || !self.is_made(place) => fate,
                _ if is_whole && self.returns_with_owner(place, &alone) => Fate::PutBack,
                _ => Fate::Made,
            };
            let mut fates: Vec<Fate> = (0..alone.len()).map(fate).collect();
            self.skip_orphans(&mut fates);
            let transactions = self.split(&self.order(&fates));
            (fates, transactions)
        };
        let (fates, transactions) = Some(with(true)).filter(|(_, all)| all.len() <= 1).unwrap_or_else(|| with(false));
        let warnings = self.warnings(&fates)?;
        let exists = self.backup.places().map(|place| self.now.at(place).is_some()).collect();
        Ok(Plan { keys: Arc::clone(&self.backup.keys), fates, exists, transactions, harms, warnings })
    }

    /// Kubernetes deletes all custom resources together with their definition.
    fn require_lasting_definitions(&self, fates: &[Fate]) -> Result<(), Terminating> {
        let is_deleted = |entry: EntryRef<'_>| entry.object.is_some_and(|object| object.is_deleted);
        for (place, fate) in fates.iter().enumerate() {
            let Some(key) = self.key(place).filter(|key| fate.writes() || key.kind == DEFINITIONS) else { continue };
            let Some(name) = key.definition() else { continue };
            if self.now.get(&self.registry.key_of(DEFINITIONS, &name)).is_some_and(is_deleted) {
                return Err(Terminating::DefinitionNow(name));
            }
            if key.kind == DEFINITIONS && *fate == Fate::PutBack && is_deleted(self.backup.at(place)) {
                return Err(Terminating::DefinitionInBackup(name));
            }
        }
        Ok(())
    }

    fn key(&self, place: usize) -> Option<Key<'_>> {
        self.registry.read(&self.backup.keys[place])
    }

    fn object(&self, place: usize) -> Option<ObjectRef<'_>> {
        self.backup.at(place).object
    }

    fn fate(&self, place: usize) -> Fate {
        match self.now.at(place) {
            Some(_) if self.now.is_same(place) => Fate::Same,
            None if self.backup.is_lock(place) => Fate::Lock,
            _ if self.is_changed_after_limit(place) => Fate::Changed,
            None if self.backup.has_living_lease(place) => Fate::PutBack,
            now if self.backup.at(place).has_lease || now.is_some_and(|now| now.has_lease) => Fate::Leased,
            None => Fate::PutBack,
            Some(_) if self.overwrite => Fate::Overwrite,
            Some(_) => Fate::Changed,
        }
    }

    /// Whether the backup's key at this position was written or deleted in the cluster after `until_revision`.
    fn is_changed_after_limit(&self, position: usize) -> bool {
        let Some(limit) = self.until_revision else { return false };
        // etcd does not tell when an absent key was deleted, so every deletion counts as later.
        let is_deleted = self.now.at(position).is_none();
        is_deleted || self.now.revision(&self.backup.keys[position]) > limit
    }

    /// Whether a controller has made the object. An encrypted one is taken for such.
    fn is_made(&self, place: usize) -> bool {
        self.key(place).is_some_and(|key| MADE.contains(&key.kind))
            && self.object(place).is_none_or(|object| object.controller.is_some())
    }

    /// Whether the object is absent, and so are all its controllers, up to one that a user has made.
    fn returns_with_owner(&self, mut place: usize, fates: &[Fate]) -> bool {
        for _ in 0..MAX_OWNERS {
            if fates[place] != Fate::PutBack || !self.is_made(place) {
                return fates[place] == Fate::PutBack;
            }
            match self.object(place).and_then(|object| self.backup.place_of(object.controller?)) {
                Some(owner) => place = owner,
                None => return false,
            }
        }
        false
    }

    /// Leaves out the objects of which no owner will exist. [`Scene::protect`] looks for the owners that are not selected.
    fn skip_orphans(&self, fates: &mut [Fate]) {
        for _ in 0..MAX_OWNERS {
            let stays = |uid: &Uid| {
                self.backup
                    .place_of(*uid)
                    .is_none_or(|owner| fates[owner].writes() || self.uid_now(owner) == Some(*uid))
            };
            let is_orphan = |place: &usize| {
                let owners = self.object(*place).map(|object| object.owners).unwrap_or_default();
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
    fn uid_now(&self, place: usize) -> Option<Uid> {
        Some(self.now.at(place)?.object?.uid)
    }

    /// The object in whose transaction this one is written. A claim or a secret cannot come before its owner, and after it the
    /// owner's controller would have made an empty one.
    fn anchor(&self, place: usize, fates: &[Fate]) -> usize {
        // Kubernetes releases a volume that comes before its claim.
        let claim = self.object(place).and_then(|volume| self.backup.place_of(Uid::of(&volume.claim.as_ref()?.uid)));
        let place = claim.filter(|claim| fates[*claim].writes()).unwrap_or(place);
        let owners = self.object(place).into_iter().flat_map(|object| object.owners);
        let owner = owners.filter_map(|uid| self.backup.place_of(*uid)).find(|owner| fates[*owner].writes());
        owner.filter(|_| self.key(place).is_some_and(|key| NEEDED.contains(&key.kind))).unwrap_or(place)
    }

    /// Lower ranks are written first. The garbage collector deletes an object whose owners are absent.
    fn rank(&self, place: usize) -> usize {
        let owner = |place: &usize| self.object(*place)?.owners.iter().find_map(|uid| self.backup.place_of(*uid));
        let owners = std::iter::successors(owner(&place), owner).take(MAX_OWNERS).count();
        match self.key(place) {
            Some(Key { kind: "namespaces", .. } | Key { namespace: None, .. }) if owners == 0 => 0,
            Some(key) if owners == 0 && NEEDED.contains(&key.kind) => 1,
            _ => 2 + owners,
        }
    }

    fn order(&self, fates: &[Fate]) -> Vec<Position> {
        let mut order = Vec::with_capacity(fates.len());
        for place in self.backup.places().filter(|place| fates[*place].writes()) {
            let anchor = self.anchor(place, fates);
            let rank = self.rank(anchor) as u8;
            order.push(Position { rank, anchor: anchor as u32, follows_anchor: anchor != place, place: place as u32 });
        }
        order.sort_unstable();
        order
    }

    /// Fills transactions. Keys with the same anchor stay together, if they fit into one.
    fn split(&self, order: &[Position]) -> Vec<Vec<usize>> {
        let size = |place: usize| {
            let claim = self.backup.claim_key(place, self.registry).map_or(0, |claim| claim.len());
            2 * self.backup.keys[place].len() + self.backup.size(place) + claim + OVERHEAD
        };
        let (mut transactions, mut bytes): (Vec<Vec<usize>>, usize) = (Vec::new(), 0);
        for group in order.chunk_by(|one, other| one.anchor == other.anchor) {
            let places = group.iter().map(|position| position.place as usize);
            let mut needs = (group.len(), places.clone().map(size).sum());
            for (number, place) in places.enumerate() {
                if number > 0 {
                    needs = (1, size(place));
                }
                match transactions.last_mut() {
                    Some(last) if last.len() + needs.0 <= self.limits.keys && bytes + needs.1 <= self.limits.bytes => {
                        last.push(place)
                    }
                    _ => {
                        transactions.push(vec![place]);
                        bytes = 0;
                    }
                }
                bytes += size(place);
            }
        }
        transactions
    }

    /// What does not come back with the keys.
    fn warnings(&self, fates: &[Fate]) -> Result<Vec<String>, Terminating> {
        // The object of the whole cluster afterwards, and whether it is that of the backup.
        let afterwards = |kind: &str, name: &str| {
            let key = self.registry.key_of(kind, name);
            let written = self.backup.keys.place(&key).filter(|place| fates[*place].writes());
            written.map(|place| (self.backup.at(place), true)).or(self.now.get(&key).map(|entry| (entry, false)))
        };
        let is_deleted = |entry: EntryRef<'_>| entry.object.is_some_and(|object| object.is_deleted);
        let mut warnings = BTreeSet::new();
        for (place, fate) in fates.iter().enumerate() {
            let Some(key @ Key { kind, namespace: Some(namespace), name }) = self.key(place) else { continue };
            if self.now.get(&self.registry.key_of("namespaces", namespace)).is_some_and(is_deleted) {
                return Err(Terminating::Now(namespace.to_owned()));
            }
            let uids = self.object(place).map(|object| object.uid).zip(self.uid_now(place));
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
            let definition = key.definition();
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
                *fate == Fate::PutBack && self.now.get(&self.registry.key_of("ipaddresses", address)).is_some()
            };
            let address = object.address.as_ref().filter(is_taken);
            warnings.extend(
                address.map(|address| format!("the address {} of the service {name} is taken", quoted(address))),
            );
            let volume = object.volume.as_ref().filter(|volume| afterwards("persistentvolumes", volume).is_none());
            warnings
                .extend(volume.map(|volume| format!("the volume {} of the claim {name} was deleted", quoted(volume))));
        }
        Ok(warnings.into_iter().collect())
    }
}

#[cfg(test)]
mod tests;

/// Why keys are protected. That can be all keys, so the sentences are made only when they are shown.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Harms {
    pub registry: Registry,
    /// The place of each key, and the position of its reason.
    pub found: Vec<(u32, u32)>,
    pub reasons: Vec<String>,
}

impl Harms {
    pub fn sentences(&self, keys: &Keys) -> impl Iterator<Item = String> {
        self.found.iter().filter_map(|(place, reason)| {
            let key = self.registry.read(&keys[*place as usize])?;
            let name = key.namespace.map_or(key.name.to_owned(), |namespace| format!("{namespace}/{}", key.name));
            Some(format!("{} {} is not written: {}", key.kind, quoted(&name), self.reasons[*reason as usize]))
        })
    }
}
