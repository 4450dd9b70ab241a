//! `health`, `status` and `explain`: three views of one diagnosis. `limit` is the time limit for a host's answer after the login.

use super::handle::Hosts;
use crate::access::find_clients_without_user;
use crate::observe::{examine, survey, upkeep};
use crate::other_data::{OtherData, find_other_data};
use crate::start_inputs::add_inputs_of_named_hosts;
use crate::timeline::Period;
use backup::{Catalog, Workspace};
use common::boxed;
use diagnosis::cause::Cause;
use diagnosis::command::Command;
use diagnosis::explain::Explanation;
use diagnosis::finding::Finding;
use diagnosis::observation::{Quorum, Upkeep};
use diagnosis::remedy::Remedy;
use diagnosis::status::shows_commands;
use diagnosis::{ClusterStatus, Observation, diagnose};
use hosts::fleet::{Depth, SearchFor, TaskError};
use model::cluster::health::ClusterHealth;
use model::cluster::{Cluster, Reach, StoredBackups};
use operations::{Remote, advise, evidence_of, existing, verify};
use report::without_host;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// A host gets the time of so many calls to a member for its facts, which take hundreds of processes.
const CALLS_PER_OBSERVATION: u32 = 4;

impl Hosts {
    /// The members' answers with the verdict, and the quorum if the hosts were observed. Fails if a certificate is missing or has expired.
    #[boxed(?Send)]
    pub async fn health(&self, limit: Duration) -> Result<(Arc<ClusterHealth>, Option<Quorum>), TaskError> {
        let fleet = &self.fleet;
        // `--direct` needs no SSH, unless the PKI folder is lost.
        fleet.credentials.get_valid().await?;
        if !fleet.options.direct {
            let (cluster, details) = survey(fleet, Depth::Quick, limit).await;
            let observation = Observation::new(&cluster, &details);
            if let Some(health) = observation.health.clone() {
                for (host, _) in &details.relayed {
                    if let Some(failure) = cluster.facts.errors.get(host.name.as_str()) {
                        let why = without_host(&host.name, &failure.message);
                        fleet.warn(&host.name, format!("its member was asked by another route: {why}"));
                    }
                }
                return Ok((health, Some(observation.quorum())));
            }
        }
        Ok((fleet.verdict(Depth::Quick).await?, None))
    }

    #[boxed(?Send)]
    pub async fn status(&self, limit: Duration, is_strict: bool) -> ClusterStatus {
        let ((cluster, mut details), returned) = tokio::join!(
            survey(&self.fleet, Depth::Quick, limit),
            Box::pin(operations::tasks::unretired::returned(&self.fleet))
        );
        let (reach, manual_backup, stored_backups) =
            tokio::join!(self.reach(limit), self.manual_backup(), self.survey_stored_backups(is_strict));
        details.upkeep = Some(Upkeep {
            reach,
            manual_backup,
            stored_backups,
            returned,
            ..upkeep(&self.fleet, &cluster, is_strict).await
        });
        let observation = Observation::new(&cluster, &details);
        let (with_commands, mut findings): (Vec<Finding>, Vec<Finding>) =
            diagnose(&observation).into_iter().partition(shows_commands);
        findings.extend(self.verified(&observation, with_commands).await);
        ClusterStatus::of(&observation, &findings)
    }

    /// Without a period, only a slowness that is going on is explained.
    #[boxed(?Send)]
    pub async fn explain(&self, past: Option<Period>) -> Result<Explanation, TaskError> {
        let fleet = &self.fleet;
        let period = past.unwrap_or_else(Period::recent);
        let limit = fleet.options.call_limit * CALLS_PER_OBSERVATION;
        let ((cluster, mut details), returned) =
            tokio::join!(examine(fleet, limit), Box::pin(operations::tasks::unretired::returned(fleet)));
        let reach = self.reach(limit).await;
        let is_thorough = true;
        let (upkeep, clients_without_user, other_data) = tokio::join!(
            upkeep(fleet, &cluster, is_thorough),
            Box::pin(find_clients_without_user(fleet, &cluster, &mut details.unexamined)),
            Box::pin(self.find_data_beside_quorum(&cluster))
        );
        details.unexamined.extend(other_data.unread.iter().map(|reason| format!("unused data ({reason})")));
        details.upkeep = Some(Upkeep { reach, returned, clients_without_user, ..upkeep });
        let unchecked = diagnose(&Observation::new(&cluster, &details));
        Box::pin(add_inputs_of_named_hosts(fleet, &cluster, &unchecked, limit, &mut details)).await;
        let observation = Observation::new(&cluster, &details);
        if unchecked.iter().any(|finding| matches!(finding.cause, Cause::NoCredentials | Cause::NotAdopted { .. })) {
            fleet.verdict(Depth::Quick).await?;
        }
        let mut advised = None;
        if cluster.observed().next().is_some() {
            advised = advise(&mut self.site(), evidence_of(&cluster, &details), &details).await;
        }
        let mut findings = advised.unwrap_or_else(|| leave_commands_to_repair(&observation, unchecked));
        // The notice would advise a backup, although another source may lose less.
        if !findings.iter().any(has_ranked_sources) {
            let backups = Vec::from_iter(existing::finding(fleet, &observation, other_data.revision).await);
            findings.extend(self.verified(&observation, backups).await);
        }
        findings.extend(other_data.notices);
        let explanation = Explanation::of(&observation, findings);
        let evidence = super::timeline::gather(fleet, &cluster, period).await;
        Ok(if past.is_some() {
            explanation.with_past(&observation, evidence)
        } else {
            explanation.with_present(&observation, &evidence)
        })
    }

    /// Without a quorum, such data is among the choices of the advice.
    async fn find_data_beside_quorum(&self, cluster: &Cluster<'_>) -> OtherData {
        let has_quorum = cluster.has_quorum();
        if !has_quorum {
            return OtherData::default();
        }
        find_other_data(self, SearchFor::DataFolders).await
    }

    /// The members' timers know only their own backups.
    async fn manual_backup(&self) -> Option<i64> {
        if !self.inventory().backup.has_own_schedule() {
            return None;
        }
        let taken = self.with_backups(&drop, watch::channel(false).1, async |backups| {
            Ok(backup::choose::find_time_of_last_manual_backup(&backups.catalog).await)
        });
        Some(taken.await.ok()??.unix_timestamp())
    }

    /// A target that does not answer delays the table, so only `--strict` waits long for one.
    async fn survey_stored_backups(&self, is_strict: bool) -> StoredBackups {
        let limit = Duration::from_secs(if is_strict { 10 } else { 2 });
        let workspace = Workspace::for_listings();
        Catalog::new(&self.fleet, &workspace).survey_stored_backups(limit).await
    }

    /// How far back a rewind reaches, if the inventory has `backup.rewind`.
    async fn reach(&self, limit: Duration) -> Option<Reach> {
        if !self.inventory().backup.rewind {
            return None;
        }
        let reach = self.with_backups(&drop, watch::channel(false).1, async |backups| {
            Ok(backup::rewind::estimate_reach(&self.fleet, &backups.catalog, limit).await)
        });
        Some(reach.await.unwrap_or(Reach::Unknown))
    }

    /// The findings with only those commands that are known to be accepted.
    async fn verified(&self, observation: &Observation<'_>, mut findings: Vec<Finding>) -> Vec<Finding> {
        let known = evidence_of(observation.cluster, observation.details);
        if !findings.is_empty()
            && let Some(verified) = verify(&mut self.site(), known, &findings).await
        {
            return verified;
        }
        findings.iter_mut().for_each(Finding::postpone);
        findings
    }

    /// The hosts, for a decision that changes nothing.
    fn site(&self) -> Remote<'static> {
        Remote::new(self.fleet.clone(), None, &drop, watch::channel(false).1)
    }
}

/// Whether the finding lists the sources of data for a cluster that is down.
fn has_ranked_sources(finding: &Finding) -> bool {
    let lists_sources = finding.cause.is_of_quorum() || matches!(finding.cause, Cause::DataMoved { .. });
    lists_sources && finding.remedies.iter().any(|remedy| matches!(remedy.command(), Some(Command::Restore(..))))
}

/// Replaces the commands that could not be checked by `repair`, which has no time limit.
fn leave_commands_to_repair(observation: &Observation<'_>, mut findings: Vec<Finding>) -> Vec<Finding> {
    let is_read_only = observation.cluster.inventory.adopted().is_some_and(|adopted| adopted.read_only);
    for finding in &mut findings {
        let has_commands = finding.remedies.iter().any(|remedy| remedy.command().is_some());
        if has_commands || finding.cause.is_of_quorum() || matches!(finding.cause, Cause::Restoring(_)) {
            finding.postpone();
            if finding.is_fault() && !is_read_only {
                finding
                    .remedies
                    .push(Remedy::run("this applies the safe fixes, and lists the choices:", Command::Repair));
            }
        }
    }
    findings
}
