//! Reads etcd's users with the login of a member's backup job, for a machine that has root on the hosts and none of the secrets.

use crate::fleet::scripts::ReadJobLoginScript;
use crate::fleet::{Fleet, TaskError};
use crate::host::Script;
use etcd::api::Login;
use etcd::users::UserTable;
use model::host::HostLayout;
use model::inventory::Host;
use zeroize::Zeroizing;

/// Tries each observed host whose job has a login. `None` if there is no such host, and the last error if all fail.
pub async fn read_user_table_as_backup_job(fleet: &Fleet) -> Option<Result<UserTable, TaskError>> {
    let mut result = None;
    for (host, facts) in fleet.facts_cache.observed_hosts().await {
        if facts.backups.timer.as_ref().is_none_or(|timer| timer.user.is_none()) {
            continue;
        }
        match read_on(fleet, host).await {
            Ok(table) => return Some(Ok(table)),
            Err(error) => result = Some(Err(error)),
        }
    }
    result
}

/// The password goes only to the member on the host that has it.
async fn read_on(fleet: &Fleet, host: &Host) -> Result<UserTable, TaskError> {
    let text = ReadJobLoginScript { job: &HostLayout::of(host).backup_folder() }.text();
    let script = Script::new("read the backup job's login", &text).printing_secrets();
    let output = Zeroizing::new(fleet.connection(host).await?.run(script).await?);
    let line = str::from_utf8(&output).unwrap_or_default().trim_end_matches('\n');
    let (user, password) = line.split_once(':').ok_or_else(|| TaskError::unobserved(host))?;
    let login = Login { user: user.to_owned(), password: password.to_owned().into() };
    let table = fleet.clients.connect_as(host, login).await?.read_user_table().await;
    table.map_err(|source| TaskError::Member { member: host.name.clone(), source })
}
