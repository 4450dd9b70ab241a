//! Reads the running cluster with ordinary requests.

use super::limits::limits;
use super::source::{choose_source, require_access};
use common::error::ExitStatus;
use etcd::api::CallError;
use etcd::snapshot::KeyValue;
use futures::{StreamExt as _, TryStreamExt as _};
use hosts::fleet::{HealthCache, MemberClients, TaskError};
use model::inventory::{Host, Inventory};
use rpc::MemberClient;
use std::collections::BTreeSet;
use storage::StorageError;

/// An answer should have about so many bytes.
const ANSWER: usize = 4 << 20;
/// The number of keys in the first request, and the most in a page.
const FIRST_KEYS: usize = 16;
const MAX_PAGE: usize = 2000;

/// A follower that is up to date, and the revision at which it is read.
pub(crate) struct LiveKeys<'a> {
    pub host: &'a Host,
    pub client: MemberClient,
    pub revision: i64,
    max_operations: usize,
}

/// How many keys the next request asks for, after so many took so many bytes.
fn next_count(keys: usize, bytes: usize, most: usize) -> usize {
    (keys * ANSWER / bytes.max(1)).min(8 * keys).min(most).max(1)
}

/// The first key after all that begin with this folder, which ends with a slash.
pub(crate) fn after_folder(folder: &[u8]) -> Vec<u8> {
    [&folder[..folder.len() - 1], b"0"].concat()
}

impl<'a> LiveKeys<'a> {
    /// Connects to a member that is up to date, and notes its revision, at which ranges of keys are read.
    pub async fn connect(
        inventory: &'a Inventory,
        clients: &MemberClients,
        health_cache: &HealthCache,
    ) -> Result<Self, TaskError> {
        let members = health_cache.get_health_unless_split().await?;
        require_access(&members)?;
        let named_host = None;
        let excluded_hosts: &[String] = &[];
        // The error of `choose_source` is about taking a backup, so it is replaced below.
        let member = choose_source(&members, named_host, excluded_hosts).ok();
        let Some(host) = member.and_then(|member| inventory.host(&member.probe.host)) else {
            let hint = "`etcd-ha explain` says what to repair";
            return Err(TaskError::problem(ExitStatus::Unhealthy, "no member is known to be up to date", hint));
        };
        let client = clients.get(host).await?;
        let revision = client.acknowledged_revision().await;
        let revision = revision.map_err(|source| TaskError::Member { member: host.name.clone(), source })?;
        // The number of keys that the members accept in one transaction.
        let max_operations = limits(inventory).keys.max(1);
        Ok(Self { host, client, revision, max_operations })
    }

    pub fn failed(&self, source: CallError) -> TaskError {
        TaskError::Member { member: self.host.name.clone(), source }
    }

    /// Visits each key that exists at its revision, with that revision.
    pub async fn each_at(
        &self,
        mut keys: impl Iterator<Item = (Vec<u8>, i64)>,
        mut visit: impl FnMut(&KeyValue, i64) -> std::io::Result<()>,
    ) -> Result<(), TaskError> {
        let mut count = FIRST_KEYS.min(self.max_operations);
        loop {
            let batch: Vec<_> = keys.by_ref().take(count).collect();
            if batch.is_empty() {
                return Ok(());
            }
            let mut bytes = 0;
            for (found, (_, revision)) in
                self.client.values_at(&batch).await.map_err(|error| self.failed(error))?.iter().zip(&batch)
            {
                if let Some(one) = found {
                    bytes += one.value.len();
                    visit(one, *revision).map_err(StorageError::Io)?;
                }
            }
            count = next_count(count, bytes, self.max_operations);
        }
    }

    pub async fn first_within(&self, start: &[u8], end: &[u8]) -> Result<Option<KeyValue>, TaskError> {
        Ok(self.client.page(start, end, self.revision, 1).await.map_err(|error| self.failed(error))?.pop())
    }

    /// Visits the keys that begin with this folder, which ends with a slash.
    pub async fn each_below(
        &self,
        folder: &[u8],
        mut visit: impl FnMut(&KeyValue) -> std::io::Result<()>,
    ) -> Result<(), TaskError> {
        let (mut start, end, mut count) = (folder.to_vec(), after_folder(folder), FIRST_KEYS);
        loop {
            let page =
                self.client.page(&start, &end, self.revision, count).await.map_err(|error| self.failed(error))?;
            page.iter().try_for_each(&mut visit).map_err(StorageError::Io)?;
            let Some(last) = page.get(count - 1) else { return Ok(()) };
            start = [&last.key[..], &[0]].concat();
            count = next_count(count, page.iter().map(|one| one.value.len()).sum(), MAX_PAGE);
        }
    }

    /// Those of these leases that have not ended.
    pub async fn find_living_leases(&self, leases: BTreeSet<i64>) -> Result<BTreeSet<i64>, TaskError> {
        let ask = |id| async move { Ok::<_, CallError>(self.client.lease_lives(id).await?.then_some(id)) };
        let answers: Vec<Option<i64>> = futures::stream::iter(leases)
            .map(ask)
            .buffer_unordered(32)
            .try_collect()
            .await
            .map_err(|error| self.failed(error))?;
        Ok(answers.into_iter().flatten().collect())
    }
}
