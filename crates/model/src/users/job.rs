//! The users of the members' backup jobs.
//!
//! A snapshot needs the role `root`. Each host's job gets a user whose name has a random part, so no earlier user or certificate has
//! that name. A name that a host reports is never granted anything.

use super::plan::{UserAction, UserPlan};
use crate::cluster::Cluster;
use crate::inventory::Inventory;
use common::words::quoted;
use etcd::users::{AuthRequest, ROOT};
use std::collections::{BTreeMap, BTreeSet};

/// How the name of a job's user begins.
pub const JOB_USER_START: &str = "etcd-ha-backup/";

#[must_use]
pub fn name_job_user(host: &str, random: u64) -> String {
    format!("{JOB_USER_START}{host}/{random:016x}")
}

/// Returns the host in a name that [`name_job_user`] has made. `None` for any other name.
#[must_use]
pub fn find_host_of_job_user(user: &str) -> Option<&str> {
    let (host, digits) = user.strip_prefix(JOB_USER_START)?.split_once('/')?;
    let random = u64::from_str_radix(digits, 16).ok()?;
    if name_job_user(host, random) == user { Some(host) } else { None }
}

/// Whether a deploy hands etcd-ha's own password to the backup job, which then needs no other user.
#[must_use]
pub fn gives_job_its_password(inventory: &Inventory) -> bool {
    inventory.auth.is_some() && inventory.backup.client.is_none() && inventory.backup.has_own_schedule()
}

/// Which backup jobs depend on a user of their own.
#[derive(Debug, Clone, Default)]
pub struct JobLogins {
    /// The hosts of those jobs, each with the user that its job has now.
    pub users_by_host: BTreeMap<String, Option<String>>,
    /// Whether the jobs of all members are known. If not, a user that seems unused may be in use.
    pub is_complete: bool,
}

impl JobLogins {
    /// The jobs as the hosts have them now.
    #[must_use]
    pub fn as_installed(cluster: &Cluster<'_>) -> Self {
        let mut users_by_host = BTreeMap::new();
        for (host, facts) in cluster.observed() {
            let Some(timer) = &facts.backups.timer else { continue };
            let has_login_from_inventory =
                timer.user.as_ref().is_some_and(|user| find_host_of_job_user(user).is_none());
            if !has_login_from_inventory {
                users_by_host.insert(host.name.clone(), timer.user.clone());
            }
        }
        Self { users_by_host, is_complete: cluster.nodes().all(|node| node.is_observed()) }
    }

    /// The jobs once a deploy has installed them on the hosts of `limit`. An empty limit means all hosts.
    #[must_use]
    pub fn after_deploy(cluster: &Cluster<'_>, limit: &[String]) -> Self {
        let installed = Self::as_installed(cluster);
        let mut logins =
            Self { users_by_host: BTreeMap::new(), is_complete: installed.is_complete && limit.is_empty() };
        if !cluster.inventory.has_job_on_members() || gives_job_its_password(cluster.inventory) {
            return logins;
        }
        for (host, _) in cluster.observed() {
            if limit.is_empty() || limit.contains(&host.name) {
                let present_user = installed.users_by_host.get(&host.name).cloned().flatten();
                logins.users_by_host.insert(host.name.clone(), present_user);
            }
        }
        logins
    }
}

/// Gives a user to each backup job that lacks the role `root`, and deletes the job users that no job has.
/// A job without a user logs in as `job_common_name`, the name in the certificate of `backup.client`.
pub fn plan_job_users(plan: &mut UserPlan, logins: &JobLogins, job_common_name: Option<&str>) {
    let mut users_in_use = BTreeSet::new();
    for (host, own_user) in &logins.users_by_host {
        if let Some(user) = own_user.as_deref().or(job_common_name)
            && plan.table.has_role(user, ROOT)
        {
            users_in_use.insert(user);
            continue;
        }
        plan.lines.push(format!("add a user with all rights for the backup job on {host}"));
        plan.actions.push(UserAction::CreateJobUser { host: host.clone() });
    }
    if logins.is_complete {
        delete_unused_job_users(plan, &users_in_use);
    }
}

/// Deletes the users of backup jobs that were removed, or that an interrupted run has left.
fn delete_unused_job_users(plan: &mut UserPlan, users_in_use: &BTreeSet<&str>) {
    let users: Vec<String> = plan.table.users.keys().cloned().collect();
    for user in users {
        let is_job_user = find_host_of_job_user(&user).is_some();
        if is_job_user && !users_in_use.contains(user.as_str()) {
            plan.lines.push(format!("delete the user {}, which no backup job has", quoted(&user)));
            plan.add_request(AuthRequest::DeleteUser(user));
        }
    }
}
