//! Whether a new password would reach all members.
//!
//! From 3.5 on, the member that takes the request replaces the password by its hash. A member with 3.4 ignores that hash, and stores
//! an empty password, which it keeps after its upgrade.

use crate::cluster::Cluster;
use crate::inventory::Host;
use semver::Version;

/// What a run does before it sets passwords.
#[derive(Debug, Clone, Default)]
pub struct PlannedVersions<'a> {
    /// The hosts that get a version. The last entry of a host counts.
    pub by_host: Vec<(&'a Host, &'a Version)>,
    /// The names of the members that leave the cluster.
    pub leaving: Vec<&'a str>,
}

fn ignores_hashes(version: &Version) -> bool {
    (version.major, version.minor) < (3, 5)
}

/// Returns the members that would store an empty password: those that run 3.4, or may do so, beside a member with a later version.
///
/// A member that is down counts, since it applies the request when it is back. If its version is unknown, the cluster version
/// decides, which rises only after all members have a later one.
#[must_use]
pub fn list_members_missing_passwords(cluster: &Cluster<'_>, planned: &PlannedVersions<'_>) -> Vec<String> {
    let mut members: Vec<(String, Option<Version>)> = Vec::new();
    let health = cluster.members.as_deref();
    for host in &cluster.inventory.hosts {
        let facts = cluster.node(host).facts().required().ok();
        let present = crate::cluster::member_version(&host.name, health, facts).map(|runs| runs.version);
        let next = planned.by_host.iter().rfind(|(planned_host, _)| planned_host.name == host.name);
        let version = next.map(|(_, version)| (*version).clone()).or(present);
        let has_no_member = version.is_none() && facts.is_some_and(|facts| !facts.has_wal());
        if !has_no_member {
            members.push((host.name.clone(), version));
        }
    }
    for outsider in health.iter().flat_map(|health| health.unknown_hosts()) {
        members.push((outsider.name, None));
    }
    members.retain(|(name, _)| !planned.leaving.contains(&name.as_str()));

    let sends_hashes = |version: &Option<Version>| version.as_ref().is_some_and(|version| !ignores_hashes(version));
    if !members.iter().any(|(_, version)| sends_hashes(version)) {
        return Vec::new();
    }
    // The cluster version is not observed while all members that answer have the inventory's minor version.
    let lowest_version = cluster.agreed_version.clone().or_else(|| cluster.answering().min());
    members.retain(|(_, version)| version.as_ref().or(lowest_version.as_ref()).is_some_and(ignores_hashes));
    members.into_iter().map(|(name, _)| name).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::scene::Scene;
    use crate::cluster::testing::State::{Down, Follows, Leads};
    use std::sync::Arc;

    const OLD: &str = "3.4.23";
    const NEW: &str = "3.5.16";

    /// The first two members have this version. The third is down, and its host has the files of 3.5.
    fn with_third_down(version: &str) -> Scene {
        let mut scene = Scene::deployed().members(&[Leads, Follows, Down]);
        for member in &mut Arc::make_mut(scene.members.as_mut().unwrap()).members[..2] {
            member.probe.report.as_mut().unwrap().status.version = version.to_owned();
        }
        scene
    }

    #[test]
    fn only_members_that_stay_on_3_4_beside_a_later_one_miss_a_password() {
        let running = |versions| Scene::deployed().running(versions);
        let dead_host = |version, agreed| with_third_down(version).unobserved("node03").agreed(agreed);
        for (what, scene, upgraded, leaving, want) in [
            ("all have 3.4", running([OLD; 3]), "", "", ""),
            ("all have 3.5, the cluster version lags", running([NEW; 3]).agreed("3.4.0"), "", "", ""),
            ("3.5 and 3.6", running([NEW, "3.6.14", NEW]), "", "", ""),
            ("half upgraded", running([NEW, OLD, OLD]), "", "", "node02 node03"),
            ("a whole upgrade", running([OLD; 3]), "node01 node02 node03", "", ""),
            ("an upgrade of one", running([OLD; 3]), "node01", "", "node02 node03"),
            ("an upgrade of the last", running([NEW, NEW, OLD]), "node03", "", ""),
            ("the last with 3.4 leaves", running([NEW, NEW, OLD]), "", "node03", ""),
            ("a stopped member has 3.5", with_third_down(OLD), "", "", "node01 node02"),
            ("a dead host may have 3.4", dead_host(NEW, "3.4.0"), "", "", "node03"),
            ("a dead host was upgraded", dead_host(NEW, "3.5.0"), "", "", ""),
            ("a dead host beside 3.4", dead_host(OLD, "3.4.0"), "", "", ""),
            ("an upgrade around a dead host", dead_host(OLD, "3.4.0"), "node01 node02", "", "node03"),
        ] {
            let version = NEW.parse().unwrap();
            let hosts = scene.inventory.hosts.iter().filter(|host| upgraded.contains(&host.name));
            let planned =
                PlannedVersions { by_host: hosts.map(|host| (host, &version)).collect(), leaving: vec![leaving] };
            assert_eq!(list_members_missing_passwords(&scene.cluster(), &planned).join(" "), want, "{what}");
        }
    }
}
