//! Finds out to which cluster the hosts belong. All hosts decide this together.

use super::error::TaskError;
use super::hosts::{Bootstrap, Fleet};
use etcd::identity::ClusterId;
use futures::future::join_all;
use model::cluster::bootstrap::{Found, membership, membership_of_some};
use model::desired::Membership;
use model::host::HostFacts;
use model::inventory::Host;
use std::sync::Arc;
use std::sync::atomic::Ordering;

impl Fleet {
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
