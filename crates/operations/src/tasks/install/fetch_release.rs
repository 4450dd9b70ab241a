//! `fetch_release`: fetches and checks the release archives for the hosts' architectures, before any host is changed.

use crate::tasks::{ControllerTask, Decision, Summary};
use hosts::fleet::{Fleet, TaskError};
use model::cluster::{Change, Cluster, Needs};
use serde::Deserialize;

/// Fetch and check the release.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FetchRelease {}

impl ControllerTask for FetchRelease {
    fn needs(&self) -> Needs {
        Needs { releases: true, ..Needs::default() }
    }

    fn check(&self, cluster: &Cluster<'_>) -> Result<Decision, TaskError> {
        let version = &cluster.inventory.version;
        let missing = cluster.local.missing_releases.as_ref().required()?.iter();
        let fetch = missing.map(|arch| Summary::new(format!("fetch etcd {version} for {arch}")));
        Ok(Decision::all(Change::Fetch, fetch.collect()))
    }

    async fn apply(&self, cluster: &Cluster<'_>, fleet: &Fleet) -> Result<(), TaskError> {
        for arch in cluster.local.missing_releases.as_ref().required()? {
            fleet.controller.archive(*arch).await?;
        }
        Ok(())
    }
}
