//! Finds out to which cluster the hosts belong. All hosts decide this together.

use crate::fleet::error::TaskError;
use crate::fleet::state::hosts::{Bootstrap, Fleet};
use common::boxed;
use diagnosis::split;
use etcd::identity::ClusterId;
use futures::future::join_all;
use model::cluster::bootstrap::split::{Split, add_answering_members};
use model::cluster::bootstrap::{Found, membership, membership_of_some};
use model::cluster::health::ClusterHealth;
use model::desired::Membership;
use model::host::HostFacts;
use model::inventory::Host;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::time::Instant;

/// How long a search for a second cluster waits for the facts of a host, after the login.
const OBSERVATION_LIMIT: Duration = Duration::from_secs(20);

impl Fleet {
    /// The data on the hosts that can be observed, if there may be a second cluster. Empty if the members' answers rule that out,
    /// so that a healthy cluster costs no observation.
    #[boxed(?Send)]
    pub async fn look_for_second_cluster(&self) -> Vec<Found> {
        let members = self.standing_cluster(None).await.ok();
        if members.as_ref().is_some_and(|members| members.all_answer_for_one_cluster()) {
            return Vec::new();
        }
        let observe = async |host| {
            let facts = self.within(host, OBSERVATION_LIMIT, self.facts(host)).await.ok()?;
            Some(Found::on(host, &facts))
        };
        let mut found = join_all(self.inventory.hosts.iter().map(observe)).await.into_iter().flatten().collect();
        if let Some(members) = &members {
            add_answering_members(&mut found, &self.inventory, members);
        }
        found
    }

    /// The clusters on the hosts, if only the user can choose between them.
    pub async fn split(&self) -> Option<Split> {
        Split::among(&self.look_for_second_cluster().await)
    }

    /// The members' answers, in which strays are set apart even if no host was observed before.
    ///
    /// # Errors
    /// A certificate is missing or has expired.
    pub async fn members_without_strays(&self) -> Result<Arc<ClusterHealth>, TaskError> {
        let members = self.standing_cluster(None).await?;
        self.look_for_second_cluster().await;
        if self.has_several_clusters().await {
            return self.standing_cluster(Some(Instant::now())).await;
        }
        Ok(members)
    }

    /// The members' answers, for a command that must not choose a side.
    ///
    /// # Errors
    /// Also if only the user can tell which cluster is right.
    pub async fn members_of_one_cluster(&self) -> Result<Arc<ClusterHealth>, TaskError> {
        let members = self.members_without_strays().await?;
        match self.split().await {
            Some(split) => Err(split::refusal(split).into()),
            None => Ok(members),
        }
    }

    /// Finds out to which cluster the hosts' data directories belong.
    ///
    /// # Errors
    /// A host cannot be observed, and the others do not suffice.
    pub async fn membership(&self) -> Result<Bootstrap, TaskError> {
        // During a restore, the hosts have data of two clusters. They are to form the restored one.
        if let Some(restore) = &self.options.restore {
            return Ok(Ok(Membership::Standing(ClusterId(restore.record.cluster_id))));
        }
        let mut slot = self.membership.lock().await;
        let epoch = self.epoch.load(Ordering::SeqCst);
        if let Some((made, membership)) = &*slot
            && *made == epoch
        {
            return Ok(membership.clone());
        }
        let hosts = &self.inventory.hosts;
        let observations = join_all(hosts.iter().map(|host| self.latest_facts(host))).await;
        let (mut known, mut current, mut failure) = (Vec::new(), true, None);
        for (host, observation) in hosts.iter().zip(observations) {
            match observation {
                Ok((facts, is_current)) => {
                    known.push(Found::on(host, &facts));
                    current &= is_current;
                }
                Err(error) => failure = failure.or(Some(error)),
            }
        }
        if let Some(error) = failure {
            return membership_of_some(&known, self.fresh.clone()).ok_or(error);
        }
        let membership = membership(&known, self.fresh.clone());
        // A host that cannot be observed now may answer the next time.
        if current {
            *slot = Some((epoch, membership.clone()));
        }
        Ok(membership)
    }

    /// The current facts about the host, and true. If it cannot be observed any more, its previous facts, and false: they
    /// let the other hosts complete the play.
    async fn latest_facts(&self, host: &Host) -> Result<(Arc<HostFacts>, bool), TaskError> {
        let state = self.state(host).ok_or_else(|| TaskError::unobserved(host))?;
        let last = self.last_facts(host).await;
        // Otherwise every task would wait for a host that does not respond.
        if last.is_none() && state.unreachable.load(Ordering::Relaxed) {
            return Err(TaskError::unobserved(host));
        }
        match self.facts(host).await {
            Ok(facts) => Ok((facts, true)),
            Err(error) => {
                state.unreachable.store(last.is_none(), Ordering::Relaxed);
                last.map(|last| (last, false)).ok_or(error)
            }
        }
    }
}
