//! Saves the data of a cluster in which no member can give a backup.

use crate::session::{Backups, Opened};
use crate::take::side_warning;
use common::boxed;
use common::error::{ExitStatus, Explain as _, line};
use hosts::fleet::{TaskError, survivors};
use model::cluster::Cluster;
use model::cluster::Needs;
use model::cluster::bootstrap::Found;
use model::cluster::bootstrap::split::Split;
use model::cluster::bootstrap::strays::strays;

impl Backups<'_> {
    /// The observed cluster, if a copy of a data folder may replace the backup that has failed with this error.
    async fn cluster_to_copy(&self, error: &TaskError, unconfirmed: bool) -> Result<Option<Cluster<'_>>, TaskError> {
        let lacks_source = error.exit() == ExitStatus::Unhealthy || (unconfirmed && error.exit() == ExitStatus::Failed);
        if !lacks_source || (!unconfirmed && self.fleet.inventory.adopted().is_none()) {
            return Ok(None);
        }
        let cluster = self.fleet.observe(None, Needs::default(), None).await?;
        let serves = cluster.members.as_ref().is_some_and(|members| members.has_quorum());
        let is_foreign = cluster.observed().any(|(_, facts)| facts.installation().is_foreign());
        Ok((unconfirmed || (is_foreign && !serves)).then_some(cluster))
    }

    /// The host whose member [`Backups::take_or_copy`] would ask first. `None` if it would copy a data folder.
    ///
    /// # Errors
    /// Neither is possible.
    pub async fn planned_source(&self, from: Option<&str>, unconfirmed: bool) -> Result<Option<String>, TaskError> {
        let error = match self.first_source(from).await {
            Ok(host) => return Ok(Some(host)),
            Err(error) => error,
        };
        match self.cluster_to_copy(&error, unconfirmed).await? {
            Some(cluster) if cluster.observed().any(|(_, facts)| facts.has_data()) => Ok(None),
            _ => Err(error),
        }
    }

    /// A backup or, if no member can give one, a copy of the best data folder, and whether it is such a copy. Members that others have
    /// set up get the copy without `unconfirmed`, since no job can rely on a failure there.
    ///
    /// # Errors
    /// As [`Backups::take`], or no data folder can be read.
    #[boxed(?Send)]
    pub async fn take_or_copy(&self, from: Option<&str>, unconfirmed: bool) -> Result<(Opened, bool), TaskError> {
        let mut error = match self.take(from).await {
            Ok(opened) => return Ok((opened, false)),
            Err(error) => error,
        };
        let Some(cluster) = self.cluster_to_copy(&error, unconfirmed).await? else { return Err(error) };
        let strays = strays(&cluster.observed().map(|(host, facts)| Found::on(host, facts)).collect::<Vec<_>>());
        let is_wanted = |name: &String| from.map_or(!strays.contains_key(name), |from| from == name);
        let (wals, refusal) = self.fleet.wals_and_refusal().await;
        if let Some(refusal) = refusal {
            self.warn(format!("the member with the newest data is unknown: {}", line(&refusal)));
        }
        let hosts = survivors(&cluster, &wals).into_iter().map(|survivor| survivor.host);
        for host in hosts.filter(|host| is_wanted(&host.name)) {
            match self.copy_of(host).await {
                Ok(opened) => {
                    self.warn(format!(
                        "no member can give a backup, so this is an unconfirmed copy of the data of {}",
                        host.name
                    ));
                    let split = Split::of(&cluster);
                    if let Some(warning) = side_warning(split.as_ref(), &host.name, cluster.members.as_deref()) {
                        self.warn(warning);
                    }
                    return Ok((opened, true));
                }
                Err(failure) => {
                    self.warn(format!("the data of {} cannot be used: {}", host.name, line(&failure)));
                    error = failure;
                }
            }
        }
        Err(error)
    }
}
