//! Gives an inventory without `etcd.version` the version that its cluster runs.

use crate::fleet::{Fleet, TaskError};
use common::error::ExitStatus;
use etcd::version;
use model::cluster::restore::Action;
use model::cluster::{Cluster, Needs};
use model::desired::kept_version::{Evidence, kept_version};
use model::desired::upgrade::Candidates;
use model::inventory::DocumentError;
use report::Event;
use semver::Version;
use std::sync::Arc;

impl Fleet {
    /// The same hosts and connections with the version of the cluster, if the inventory names none. Observes the hosts then.
    /// `None` if this fleet has the right version.
    ///
    /// # Errors
    /// That version is not supported, or the inventory's settings do not fit it.
    pub async fn with_kept_version(&self) -> Result<Option<Self>, TaskError> {
        if !self.inventory.is_unversioned() {
            return Ok(None);
        }
        // The command itself reports what cannot be observed.
        let cluster = match self.observe(None, Needs::default(), None).await {
            Ok(cluster) => cluster,
            Err(_) => self.known(Needs::default()).await?,
        };
        let evidence = self.evidence(&cluster).await;
        let is_new_cluster = evidence.is_empty() && cluster.observed().next().is_some();
        let (version, warning) = if is_new_cluster {
            let candidates = Candidates::new(version::recommended(), &[]);
            let chosen = self.controller.choose_release(&candidates, self.architectures().await).await?;
            let warning = candidates.warning(&chosen);
            (chosen, warning)
        } else {
            kept_version(&evidence, &version::recommended())
        };
        if !version::is_unknown(&version) {
            version::supported(&version)?;
        }
        let inventory = self.inventory.keeping(&version).map_err(|error| unfit(&version, &error))?;
        if let Some(message) = warning {
            self.reporter.emit(Event::Warning { host: None, message });
        }
        if inventory == *self.inventory {
            return Ok(None);
        }
        Ok(Some(self.continued(Arc::new(inventory), self.options.clone()).await))
    }

    /// The latest version in the inventory, or in what was observed so far. Asks no host.
    pub async fn latest_version(&self) -> Version {
        let mut versions = Vec::new();
        if let Some((_, members)) = &*self.cluster.lock().await {
            versions.extend(members.reports().filter_map(|(_, report)| report.status.version.parse::<Version>().ok()));
        }
        versions.into_iter().fold(self.inventory.version.clone(), Ord::max)
    }

    async fn evidence(&self, cluster: &Cluster<'_>) -> Evidence {
        let requested = self.options.restore.as_ref().filter(|restore| restore.action == Action::Restore);
        let unfinished = cluster.last_restore().filter(|last| last.unfinished().is_some()).map(|last| last.record);
        let mut evidence = Evidence {
            restoring: requested.map(|restore| &restore.record).or(unfinished).map(|record| record.version.clone()),
            members: cluster.versions().into_iter().map(|member| member.version).collect(),
            installed: cluster.observed().filter_map(|(_, facts)| facts.active_version()).collect(),
            recorded: Vec::new(),
        };
        if evidence.members.is_empty() && evidence.installed.is_empty() {
            for host in &self.inventory.hosts {
                if cluster.node(host).facts().is_known_and(|facts| facts.has_wal()) {
                    let notes = self.notes(host).await.unwrap_or_default();
                    // Other commands of earlier releases recorded the default, whatever the members ran.
                    let deploys = ["deploy", "upgrade", "restore", "recover", "replace"];
                    let last =
                        notes.iter().rfind(|note| note.exit == Some(0) && deploys.contains(&note.command.as_str()));
                    evidence.recorded.extend(last.and_then(|note| note.version.parse::<Version>().ok()));
                }
            }
        }
        evidence
    }
}

fn unfit(version: &Version, error: &DocumentError) -> TaskError {
    let problems = match error {
        DocumentError::Invalid { problems, .. } => problems.iter().map(|problem| problem.message.clone()).collect(),
        DocumentError::Unreadable { .. } | DocumentError::Unusable { .. } => vec![error.to_string()],
    };
    let hint = format!("without `etcd.version`, etcd {version} applies: correct `etcd.settings`, or set the version");
    TaskError::Problems { problems, hint: Some(hint), exit: ExitStatus::Usage }
}
