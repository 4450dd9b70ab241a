//! Decides whether a cluster has lost its quorum for good, and from which member it is recovered.

use crate::cluster::Cluster;
use crate::cluster::bootstrap::STALE_INVENTORY;
use crate::cluster::health::{ClusterHealth, quorum};
use crate::fleet::{Survivor, TaskError};
use crate::inventory::Host;

/// The survivor to recover from. `gone` is the number of hosts that the user left out, and `from` the survivor that the user names.
///
/// # Errors
/// There is a way that loses nothing, or no data to recover.
pub fn best<'a>(
    cluster: &Cluster<'_>,
    survivors: &[Survivor<'a>],
    gone: usize,
    from: Option<&str>,
) -> Result<&'a Host, TaskError> {
    let refuse = |problem: &str, hint: &str| Err(TaskError::refused(problem, hint));
    let members = cluster.members.as_deref();
    if members.is_some_and(|members| members.undecided().is_some()) {
        if from.is_none() {
            return refuse(
                "the members have different data",
                "`etcd-ha explain` compares them, and `--from HOST` names the one to keep",
            );
        }
    } else if members.is_some_and(ClusterHealth::has_quorum) {
        return refuse(
            "the cluster has a quorum, so there is nothing to recover",
            "`etcd-ha replace HOST` brings back a lost member",
        );
    }
    if survivors.is_empty() && cluster.observed().any(|(_, facts)| facts.is_retired()) {
        return refuse("no host has data, and some were removed from the cluster", STALE_INVENTORY);
    }
    let Some(best) = survivors.iter().find(|survivor| from.is_none_or(|name| name == survivor.host.name)) else {
        let problem = from.map_or("no host has data of a member".to_owned(), |name| format!("`{name}` has no data"));
        return refuse(
            &problem,
            "mount the data disks if they are missing; otherwise `etcd-ha restore latest` restores the last backup",
        );
    };
    if from.is_some() {
        return Ok(best.host);
    }
    let intact: Vec<_> = survivors.iter().filter(|survivor| survivor.damage.is_none()).collect();
    if intact.iter().any(|other| other.cluster != best.cluster || other.last.is_none()) {
        let problem = "the logs cannot be compared: one is unreadable, or belongs to another cluster";
        return refuse(
            problem,
            "`etcd-ha explain` checks all members, and `--from HOST` names the one to recover from",
        );
    }
    let listed = members.filter(|members| !members.list().is_empty()).map(ClusterHealth::voters);
    let voters = listed.unwrap_or(cluster.inventory.hosts.len() + gone);
    if intact.len() < quorum(voters) {
        return Ok(best.host);
    }
    let way = if intact.iter().any(|survivor| survivor.moved) {
        "their addresses have changed: `etcd-ha deploy` connects them again"
    } else {
        "`etcd-ha start` starts those that are stopped, and `etcd-ha explain` says what else they need"
    };
    refuse(
        &format!("{} of {voters} members have their data, so the quorum can come back without any loss", intact.len()),
        &format!(
            "{way}. If that fails, or the inventory lacks members, `--from {}` recovers nevertheless",
            best.host.name
        ),
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::testing::State::*;
    use crate::tasks::tests::scene::Scene;
    use common::error::Error;
    use etcd::identity::ClusterId;
    use etcd::wal::LogPosition;

    #[test]
    fn ways_that_lose_nothing_come_first() {
        let scene = Scene::deployed().members(&[NoLeader, Down, Down]);
        let cluster = scene.cluster();
        let last = Some(LogPosition { term: 2, index: 9 });
        let one = Survivor {
            host: &scene.inventory.hosts[0],
            last,
            damage: None,
            has_database: true,
            cluster: None,
            moved: false,
        };
        let other = || Survivor { host: &scene.inventory.hosts[1], ..one.clone() };
        for (survivors, from, want) in [
            (vec![], None, "`etcd-ha restore latest`"),
            (vec![one.clone()], None, "takes node01"),
            (vec![one.clone()], Some("node02"), "`node02` has no data"),
            (vec![one.clone(), other()], None, "`etcd-ha start`"),
            (vec![one.clone(), other()], Some("node02"), "takes node02"),
            (vec![one.clone(), Survivor { moved: true, ..other() }], None, "`etcd-ha deploy`"),
            (vec![one.clone(), Survivor { damage: Some("broken"), ..other() }], None, "takes node01"),
            (vec![one.clone(), Survivor { cluster: Some(ClusterId(1)), ..other() }], None, "cannot be compared"),
        ] {
            let said = best(&cluster, &survivors, 0, from)
                .map_or_else(|error| Error::from(error).render(), |host| format!("takes {}", host.name));
            assert!(said.contains(want), "{said}");
        }
    }
}
