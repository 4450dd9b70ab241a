//! Reads and changes etcd's users.

mod apply;
mod as_job;
mod connections;
mod survey;

pub use apply::{apply_user_plan, apply_user_plan_with, create_job_user, generate_password};
pub use as_job::read_user_table_as_backup_job;
pub use connections::{build_closing_script, build_marking_script};
pub use survey::{
    check_passwords, list_clients_with_refused_password, read_common_names, read_job_common_name, read_user_table,
    survey_users,
};

use crate::fleet::{Fleet, TaskError};
use common::error::ExitStatus;
use diagnosis::refusal::ConnectionObstacle;
use model::cluster::health::MemberHealth;
use model::cluster::{Cluster, Needs};
use model::inventory::Host;
use model::users::{PlannedVersions, list_members_missing_passwords};
use std::collections::BTreeMap;
use zeroize::Zeroizing;

/// Passwords by user.
pub type Passwords = BTreeMap<String, Zeroizing<String>>;

/// Returns a host whose member serves the cluster.
///
/// # Errors
/// There is none, the hosts run two clusters, or etcd's authentication keeps this machine out.
pub async fn find_serving_host(fleet: &Fleet) -> Result<&Host, TaskError> {
    let health = fleet.health_cache.get_health_unless_split().await?;
    if let Some(denial) = health.denial() {
        return Err(TaskError::refused(denial));
    }
    for host in &fleet.inventory.hosts {
        if health.member(&host.name).is_some_and(MemberHealth::serves) {
            return Ok(host);
        }
    }
    Err(TaskError::problem(ExitStatus::Unhealthy, "no member answers", "`etcd-ha explain` says why"))
}

/// Returns why a password that is set after the `planned` changes would not reach all members, or `None` if it would.
#[must_use]
pub fn find_obstacle_to_passwords(cluster: &Cluster<'_>, planned: &PlannedVersions<'_>) -> Option<TaskError> {
    let members = list_members_missing_passwords(cluster, planned);
    if members.is_empty() {
        return None;
    }
    Some(TaskError::refused(ConnectionObstacle::PasswordOnMixedVersions { members }))
}

/// Observes the cluster, and returns why a password that is set now would not reach all members, or `None` if it would.
///
/// # Errors
/// The cluster cannot be observed.
pub async fn observe_obstacle_to_passwords(fleet: &Fleet) -> Result<Option<TaskError>, TaskError> {
    let mut cluster = fleet.observe(None, Needs { members: true, ..Needs::default() }, None).await?;
    let has_silent_member =
        cluster.members.as_ref().is_some_and(|health| health.reports().count() < health.list().len());
    if has_silent_member && cluster.agreed_version.is_none() {
        cluster.agreed_version = fleet.clients.ask_cluster_version().await;
    }
    Ok(find_obstacle_to_passwords(&cluster, &PlannedVersions::default()))
}

/// Checks that all members would store a password that is set now.
///
/// # Errors
/// etcd 3.4 and 3.5 are mixed, or the cluster cannot be observed.
pub async fn require_passwords_to_reach_all(fleet: &Fleet) -> Result<(), TaskError> {
    observe_obstacle_to_passwords(fleet).await?.map_or(Ok(()), Err)
}
