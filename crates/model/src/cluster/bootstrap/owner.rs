//! Checks that everything on the hosts belongs to one cluster, before any of it is deleted.
//!
//! Only the environment file that etcd-ha wrote and the IDs in the data count as proof. Anything else is foreign.

use super::error::{BootstrapError, DataProblem};
use super::found::{Found, moved};
use super::strays::live_cluster;

/// Why not everything on the hosts belongs to the cluster with this name. With `data`, this includes the data
/// directories.
#[must_use]
pub fn of_others(found: &[Found], cluster: &str, data: bool) -> Vec<BootstrapError> {
    let mut problems = Vec::new();
    let live = live_cluster(found);
    let mut first = found
        .iter()
        .find(|host| host.cluster() == live && host.is_as_recorded() && !host.first_start)
        .map(|host| host.host.clone())
        .zip(live);
    for host in found {
        if let Some(was) = host.cluster_name().filter(|was| *was != cluster) {
            problems.push(host.error(DataProblem::OtherName { was: was.to_owned(), now: cluster.to_owned() }));
            continue;
        }
        let elsewhere = moved(host);
        if !elsewhere.is_empty() {
            problems.extend(elsewhere);
            continue;
        }
        let recorded = host.recorded();
        let wal = host.wal.filter(|_| data).map(|wal| wal.cluster);
        if data && host.data {
            let problem = match (wal, recorded) {
                (None, _) => Some(DataProblem::NotEtcd),
                (Some(cluster), None) => Some(DataProblem::Foreign(cluster)),
                (Some(cluster), Some(recorded)) => (cluster != recorded).then_some(DataProblem::Mismatch(cluster)),
            };
            problems.extend(problem.map(|problem| host.error(problem)));
        }
        // After an interrupted first deploy, some hosts may have another cluster token, and so another cluster ID.
        let stood = host.environment.is_some() && !host.first_start;
        let Some(cluster) = wal.or(recorded.filter(|_| stood)) else { continue };
        match &first {
            None => first = Some((host.host.clone(), cluster)),
            Some((other_host, other)) if *other != cluster => {
                let (other_host, other) = (other_host.clone(), *other);
                problems.push(host.error(DataProblem::Different { cluster, other_host, other }));
            }
            Some(_) => {}
        }
    }
    problems
}
