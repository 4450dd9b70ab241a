//! The state of the cluster for a query, which has to answer whatever fails or hangs.

use crate::fleet::{Depth, Fleet, TaskError};
use crate::host::HostError;
use common::boxed;
use futures::future::join_all;
use model::cluster::{Cluster, Fact, Local, Needs, Reason};
use model::inventory::Host;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use time::OffsetDateTime;

impl Fleet {
    /// Observes all hosts and asks all members at once. `limit` is the time limit for a host's facts after the login. The error says
    /// why the members were not asked.
    #[boxed(?Send)]
    pub async fn survey<'f>(&'f self, depth: Depth, limit: Duration) -> (Cluster<'f>, Option<TaskError>) {
        let hosts = &self.inventory.hosts;
        let observations = join_all(hosts.iter().map(|host| self.within(host, limit, self.facts(host))));
        let (observations, _) = tokio::join!(observations, self.standing_cluster(None));
        let mut errors = BTreeMap::new();
        for (host, observation) in hosts.iter().zip(observations) {
            let Err(error) = observation else { continue };
            errors.insert(host.name.as_str(), error.host_failure());
            if let TaskError::Host(error) = error {
                self.give_up(host, error).await;
            }
        }
        if depth == Depth::Hashes {
            self.examine_crashing().await;
        }
        let members = self.verdict(depth).await;
        let local = self.local(Needs::default()).await.unwrap_or_else(|_| self.local_without_pki_folder());
        let mut cluster = Cluster {
            inventory: &self.inventory,
            membership: self.membership().await.ok(),
            facts: self.current_facts().into_iter().collect(),
            desired: BTreeMap::new(),
            installed: BTreeMap::new(),
            members: members.as_ref().ok().cloned(),
            agreed_version: None,
            local: Local { begun: OffsetDateTime::now_utc(), ..local },
        };
        cluster.facts.errors = errors;
        (cluster, members.err())
    }

    /// Logs in, and then waits at most `limit` for `work`. A host that misses the limit is not waited for again.
    pub async fn within<T>(
        &self,
        host: &Host,
        limit: Duration,
        work: impl Future<Output = Result<T, TaskError>>,
    ) -> Result<T, TaskError> {
        self.connection(host).await?;
        if let Ok(result) = tokio::time::timeout(limit, work).await {
            return result;
        }
        let error = Arc::new(HostError::NoAnswer { host: host.name.clone(), limit });
        self.give_up(host, error.clone()).await;
        Err(TaskError::Host(error))
    }

    async fn give_up(&self, host: &Host, error: Arc<HostError>) {
        if let Some(state) = self.state(host) {
            *state.given_up.lock().await = Some(error);
        }
    }

    /// The state of the controller if its PKI folder cannot be read. The call to the members reports why.
    fn local_without_pki_folder(&self) -> Local<'_> {
        Local {
            pki: Fact::Unknown(Reason::NotRequested("pki")),
            frozen_pki: self.options.frozen_pki,
            lacks_ca_key: self.inventory.pki.is_without_ca_key(),
            missing_releases: Fact::Unknown(Reason::NotRequested("releases")),
            snapshots: &self.options.snapshots,
            snapshot: None,
            kept: Fact::Unknown(Reason::NotRequested("snapshots")),
            wals: Fact::Unknown(Reason::NotRequested("snapshots")),
            downgrade: false,
            leaving: None,
            restore: None,
            backup_job: Fact::Unknown(Reason::NotRequested("backup_job")),
            rotation: None,
            begun: self.started,
        }
    }
}
