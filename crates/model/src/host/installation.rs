//! Which files of etcd a host has.

use super::layout::{FOUND, LAYOUT1_MARK, USER};
use crate::host::facts::KeptDisk;
use crate::host::{HostFacts, OtherUnit, StaticPod, Supervisor, digest_of};
use crate::inventory::Host;
use semver::Version;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Installation {
    /// The host has no member of the inventory's cluster, or only its data.
    None,
    Ours,
    /// The next start uses files that the first release wrote.
    Layout1,
    /// Another tool has written the files of the adopted member.
    OfOtherTool,
    /// The next start is by our unit, but the process is still the one that something else has started.
    TakingOver,
    /// The member was taken over, but something has written another unit since then.
    Rewritten,
    /// The member must not start again, and no other unit has taken the place of ours.
    Retired(RetiredBy),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RetiredBy {
    /// The cluster went on without the member, after a removal or a restore.
    Cluster,
    /// `deploy` can set the cluster up again with its data.
    Destroy,
}

impl HostFacts {
    #[must_use]
    pub fn supervisor(&self) -> Supervisor {
        self.service.supervisor
    }

    /// Whether something else has started the member's process, and would start the next one.
    #[must_use]
    pub fn runs_as_found(&self) -> bool {
        self.installation() == Installation::OfOtherTool && self.running_generation() == Some(digest_of(FOUND))
    }

    /// Whether the member lacks its takeover, or the restart that completes it.
    #[must_use]
    pub fn awaits_takeover(&self) -> bool {
        matches!(self.installation(), Installation::OfOtherTool | Installation::TakingOver)
    }

    /// The member's static pod, if the inventory lets etcd-ha stop and start it.
    #[must_use]
    pub fn pod_of_kubelet(&self) -> Option<&StaticPod> {
        match self.supervisor() {
            Supervisor::Kubelet => self.service.pod.as_deref(),
            Supervisor::OwnUnit | Supervisor::OtherUnit(_) => None,
        }
    }

    /// The version of etcd in that pod: what its process says, or else the tag of its image.
    #[must_use]
    pub fn version_of_pod(&self) -> Option<&Version> {
        let pod = self.pod_of_kubelet()?;
        let running = self.service.started.as_ref().and_then(|started| started.version.as_ref());
        running.or(pod.version.as_ref())
    }

    /// The user who can work with the member's data now, by name or number. Before a takeover, that is the old unit's.
    /// For a pod, the owner of the data folder says nothing: hardening guides give only that folder to `etcd`.
    #[must_use]
    pub fn data_user(&self, host: &Host) -> String {
        if let Some(pod) = self.pod_of_kubelet() {
            return pod.user();
        }
        if let Some(disk) = self.kept_disk() {
            return disk.owner.clone();
        }
        let owns_folder =
            self.files.get(&host.paths.data).is_some_and(|data| data.owner.starts_with(&format!("{USER}:")));
        if self.supervisor().starts_by_our_unit()
            || !(self.has_wal() || self.data_files.lacks_wal())
            || (owns_folder && self.path_problems.not_owned.is_none())
        {
            return USER.to_owned();
        }
        self.service.started.as_ref().map_or(0, |started| started.owner.0).to_string()
    }

    /// The member's data, if the host has neither a configuration, a unit nor a process for it.
    #[must_use]
    pub fn kept_disk(&self) -> Option<&KeptDisk> {
        let is_in_use = self.neighbours.process.as_ref().is_some_and(|other| other.uses_data);
        if self.installation() != Installation::None || self.unit.is_loaded() || self.unit.runs() || is_in_use {
            return None;
        }
        self.data_files.kept_disk.as_ref()
    }

    #[must_use]
    pub fn installation(&self) -> Installation {
        match self.supervisor() {
            Supervisor::OtherUnit(OtherUnit::Adopted | OtherUnit::ReadOnly) | Supervisor::Kubelet => {
                return Installation::OfOtherTool;
            }
            Supervisor::OtherUnit(OtherUnit::InPlaceOfOurs) => return Installation::Rewritten,
            Supervisor::OwnUnit => {}
        }
        if self.running_generation() == Some(digest_of(FOUND)) {
            Installation::TakingOver
        } else if self.config.environment.as_deref().is_some_and(|text| text.starts_with(LAYOUT1_MARK)) {
            Installation::Layout1
        } else if self.retirement.destroyed {
            Installation::Retired(RetiredBy::Destroy)
        } else if self.is_retired() || self.retirement.mark.is_some() {
            Installation::Retired(RetiredBy::Cluster)
        } else if self.config.environment.is_some() {
            Installation::Ours
        } else {
            Installation::None
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_data_of_a_pod_is_used_as_the_pods_user_whoever_owns_the_folder() {
        let scene = crate::cluster::scene::Scene::deployed();
        let host = &scene.inventory.hosts[0];
        for owner in ["root", "etcd", "UNKNOWN"] {
            for (user_id, user) in [(0, "root"), (1234, "1234:0")] {
                let folder = format!("stat {0}|directory|700|{owner}|{owner}|60|0|'{0}'", host.paths.data);
                let mut facts = HostFacts::of(folder.as_bytes());
                assert!(facts.files.contains_key(&host.paths.data));
                facts.service.supervisor = Supervisor::Kubelet;
                facts.service.pod = Some(Box::new(StaticPod { user_id, ..StaticPod::default() }));
                assert_eq!(facts.data_user(host), user, "a folder of {owner}");
            }
        }
    }

    #[test]
    fn a_foreign_unit_counts_more_than_a_retirement() {
        let table = [
            ("", Supervisor::OwnUnit, Installation::None),
            ("environment eA==", Supervisor::OwnUnit, Installation::Ours),
            ("environment eA==\nretired /mark", Supervisor::OwnUnit, Installation::Retired(RetiredBy::Cluster)),
            ("old-data\nunit UnitFileState=disabled", Supervisor::OwnUnit, Installation::Retired(RetiredBy::Cluster)),
            ("retired /mark\ndestroyed yes", Supervisor::OwnUnit, Installation::Retired(RetiredBy::Destroy)),
            ("retired /mark", Supervisor::OtherUnit(OtherUnit::Adopted), Installation::OfOtherTool),
            ("", Supervisor::OtherUnit(OtherUnit::ReadOnly), Installation::OfOtherTool),
            ("environment eA==", Supervisor::OtherUnit(OtherUnit::InPlaceOfOurs), Installation::Rewritten),
        ];
        for (answer, owner, expected) in table {
            let mut facts = HostFacts::of(answer.as_bytes());
            facts.service.supervisor = owner;
            assert_eq!(facts.installation(), expected, "{answer}");
        }
    }
}
