//! Reads and changes etcd's users.

mod apply;
mod survey;

pub use apply::{apply_user_plan, create_job_user, generate_password};
pub use survey::{read_common_names, read_job_common_name, read_user_table, survey_users};

use crate::fleet::{Fleet, TaskError};
use common::error::ExitStatus;
use model::cluster::health::MemberHealth;
use model::inventory::Host;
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
