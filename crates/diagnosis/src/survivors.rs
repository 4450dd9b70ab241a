//! Decides whether a cluster has lost its quorum for good, and from which member it is recovered.

use super::refusal::Refusal;
use crate::refusal::RecoveryObstacle;
use model::cluster::bootstrap::split::Split;
use model::cluster::health::{ClusterHealth, quorum};
use model::cluster::{Cluster, Survivor};
use model::inventory::Host;

/// The survivor to recover from. `gone` is the number of hosts that the user left out, and `from` the survivor that the user names.
///
/// # Errors
/// There is a way that loses nothing, or no data to recover.
pub fn best<'a>(
    cluster: &Cluster<'_>,
    survivors: &[Survivor<'a>],
    gone: usize,
    from: Option<&str>,
) -> Result<&'a Host, Refusal> {
    let members = cluster.members.as_deref();
    if members.is_some_and(|members| members.undecided().is_some()) || Split::of(cluster).is_some() {
        if from.is_none() {
            return Err(RecoveryObstacle::DataDiffers.into());
        }
    } else if members.is_some_and(ClusterHealth::has_quorum) {
        return Err(RecoveryObstacle::HasQuorum.into());
    }
    if survivors.is_empty() && cluster.observed().any(|(_, facts)| facts.is_retired()) {
        return Err(RecoveryObstacle::OnlyRemovedHosts.into());
    }
    let Some(best) = survivors.iter().find(|survivor| from.is_none_or(|name| name == survivor.host.name)) else {
        return Err(from
            .map_or(RecoveryObstacle::NoSurvivor, |host| RecoveryObstacle::NoDataOn { host: host.to_owned() })
            .into());
    };
    if from.is_some() {
        return Ok(best.host);
    }
    let intact: Vec<_> = survivors.iter().filter(|survivor| survivor.damage.is_none()).collect();
    if intact.iter().any(|other| other.cluster != best.cluster || other.last.is_none()) {
        return Err(RecoveryObstacle::LogsNotComparable.into());
    }
    let listed = members.filter(|members| !members.list().is_empty()).map(ClusterHealth::voters);
    let voters = listed.unwrap_or(cluster.inventory.hosts.len() + gone);
    if intact.len() < quorum(voters) {
        return Ok(best.host);
    }
    let have_moved = intact.iter().any(|survivor| survivor.moved);
    Err(RecoveryObstacle::QuorumCanReturn { intact: intact.len(), voters, best: best.host.name.clone(), have_moved }
        .into())
}

#[cfg(test)]
mod tests {
    use super::*;
    use common::error::Error;
    use etcd::identity::ClusterId;
    use etcd::wal::LogPosition;
    use model::cluster::scene::Scene;
    use model::cluster::testing::State::*;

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
