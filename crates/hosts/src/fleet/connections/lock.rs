//! The lock that a run holds on each host, so that two runs never work on one cluster at the same time.

use super::{Connections, Link};
use crate::fleet::TaskError;
use crate::host::{Connection, HostError};
use common::boxed;
use futures::future::{OptionFuture, join_all};
use model::host::{LockHolder, RunName};
use model::inventory::{Host, Inventory};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use tokio::sync::watch;

/// How far a run is with its first lock.
#[derive(Clone, Copy)]
enum Locking {
    /// The host at this place in the order tries to take it.
    TurnOf(usize),
    Taken,
    Refused,
}

/// Starts the shell for the lock, and that for the scripts.
async fn start_shells(connection: &Connection) -> Result<(), HostError> {
    let wanted = 1 + usize::from(connection.becomes_root());
    let missing = (connection.session().parked()..wanted).map(|_| connection.start_shell());
    join_all(missing).await.into_iter().collect()
}

/// The hosts in the order in which all runs lock them, whatever the order of their inventories.
fn in_order(inventory: &Inventory) -> Vec<&Host> {
    let mut hosts: Vec<&Host> = inventory.hosts.iter().collect();
    hosts.sort_by(|a, b| (&a.address, a.peer_port, &a.name).cmp(&(&b.address, b.peer_port, &b.name)));
    hosts
}

impl Connections {
    /// Locks every host that can be reached: first the one with the lowest address, so that only one of several runs
    /// gets all locks. Hosts that are reached later are locked then.
    ///
    /// # Errors
    /// Another run holds a lock, or a host cannot be locked. No lock is held then.
    #[boxed]
    pub async fn lock(&self) -> Result<(), Arc<HostError>> {
        self.lock_all(true).await
    }

    /// The same for a change that needs no host, such as the deletion of a backup. A host that cannot be locked is left out, and
    /// its member can still be asked. Does nothing if the run has taken its locks.
    ///
    /// # Errors
    /// Another run holds a lock. No lock is held then.
    pub async fn lock_where_possible(&self) -> Result<(), TaskError> {
        if self.rules.locking.load(Ordering::SeqCst) {
            Ok(())
        } else {
            self.lock_all(false).await.map_err(TaskError::Host)
        }
    }

    /// Whether this run has taken the lock of the host.
    pub async fn holds_lock(&self, host: &Host) -> bool {
        let Some(link) = self.find_link(host) else { return false };
        link.lock.lock().await.is_some()
    }

    /// Whether a member on the host was defragmenting itself when this run took the lock.
    pub async fn has_met_maintenance(&self, host: &Host) -> bool {
        let Some(link) = self.find_link(host) else { return false };
        link.lock.lock().await.as_ref().is_some_and(|lock| lock.has_met_maintenance)
    }

    async fn lock_all(&self, required: bool) -> Result<(), Arc<HostError>> {
        let Some(run) = &self.options.run else { return Ok(()) };
        let hosts = in_order(&self.inventory);
        // A host that cannot be reached fails when it is needed.
        let connections = join_all(hosts.iter().map(|host| self.get(host))).await;
        // A host that is new in a later pass is locked with its connection.
        if let Some(TaskError::Host(error)) =
            connections.iter().find_map(|opened| opened.as_ref().err().filter(|error| error.is_of_lock()))
        {
            return Err(error.clone());
        }
        self.rules.locking.store(true, Ordering::SeqCst);
        let reached = hosts.into_iter().zip(connections);
        let reached: Vec<_> = reached.filter_map(|(host, connection)| Some((host, connection.ok()?))).collect();
        // One host after the other tries, until the first lock is taken or refused. The others start their shells meanwhile.
        let (progress, _) = watch::channel(Locking::TurnOf(0));
        let (reached, progress) = (&reached, &progress);
        let lock = |place: usize| async move {
            let (host, connection) = &reached[place];
            let has_lock = self.holds_lock(host).await;
            let prepared = if has_lock || place == 0 { Ok(()) } else { start_shells(connection).await };
            let is_due = |state: &Locking| !matches!(state, Locking::TurnOf(other) if *other != place);
            let state = progress.subscribe().wait_for(is_due).await.map_or(Locking::Refused, |state| *state);
            let locked = match state {
                Locking::Refused => return Ok(false),
                _ if has_lock => Ok(true),
                _ => self.lock_host(host, prepared.map(|()| connection), run, required).await,
            };
            if let Locking::TurnOf(_) = state {
                progress.send_replace(match locked {
                    Ok(true) => Locking::Taken,
                    Ok(false) => Locking::TurnOf(place + 1),
                    Err(_) => Locking::Refused,
                });
            }
            locked
        };
        let failures = join_all((0..reached.len()).map(lock)).await.into_iter().filter_map(Result::err);
        // Another run matters more than a missing program.
        let rank = |error: &Arc<HostError>| !matches!(**error, HostError::Locked { .. });
        let taken = failures.min_by_key(rank).map_or(Ok(()), Err);
        if taken.is_err() {
            self.rules.locking.store(false, Ordering::SeqCst);
            self.unlock().await;
        }
        taken
    }

    /// Locks a host that was reached before. Returns false if the host is unusable, which is reported when it is
    /// needed.
    async fn lock_host(
        &self,
        host: &Host,
        connection: Result<&Connection, HostError>,
        run: &RunName,
        required: bool,
    ) -> Result<bool, Arc<HostError>> {
        let Some(link) = self.find_link(host) else { return Ok(false) };
        match async { self.hold_lock(link, host, connection?, run).await }.await.map_err(Arc::new) {
            Ok(()) => Ok(true),
            Err(error) if !required && !error.is_of_lock() => Ok(false),
            Err(error) if error.is_of_access() => {
                *link.connection.lock().await = Some(Err(error));
                Ok(false)
            }
            Err(error) => Err(error),
        }
    }

    /// Locks a host and keeps the lock.
    async fn hold_lock(
        &self,
        link: &Link,
        host: &Host,
        connection: &Connection,
        run: &RunName,
    ) -> Result<(), HostError> {
        let locked = |holder| HostError::Locked { host: host.name.clone(), holder: Box::new(holder) };
        let again = link.locked.load(Ordering::SeqCst);
        // The lock keeps its shell, so the scripts need another. A failure to start that shows again below.
        let starts_both = connection.becomes_root() && connection.session().parked() < 2;
        let other = OptionFuture::from(starts_both.then(|| connection.start_shell()));
        let (held, _) = tokio::join!(biased; connection.lock(run, again), other);
        let held = held?.map_err(locked)?;
        link.locked.store(true, Ordering::SeqCst);
        if connection.session().parked() == 0 {
            connection.start_shell().await?;
        }
        *link.lock.lock().await = Some(held);
        Ok(())
    }

    /// Locks a host that this run reaches only now, or again.
    pub(super) async fn lock_late(&self, host: &Host, connection: &Connection) -> Result<(), HostError> {
        match (&self.options.run, self.find_link(host)) {
            (Some(run), Some(link)) if self.rules.locking.load(Ordering::SeqCst) => {
                self.hold_lock(link, host, connection, run).await
            }
            _ => Ok(()),
        }
    }

    /// Releases all locks.
    pub(super) async fn unlock(&self) {
        let releasing = self.links.values().map(|link| async {
            let lock = link.lock.lock().await.take();
            if let Some(lock) = lock {
                lock.release().await;
            }
        });
        join_all(releasing).await;
    }

    /// The holder of the lock on a host, if there is one.
    ///
    /// # Errors
    /// The host cannot be reached.
    pub async fn lock_holder(&self, host: &Host) -> Result<Option<LockHolder>, TaskError> {
        Ok(self.get(host).await?.lock_holder().await?)
    }

    /// Takes the lock on a host away from a run. Returns false if that run does not hold it any more.
    ///
    /// # Errors
    /// The run still holds it, or the host cannot be reached.
    pub async fn break_lock(&self, host: &Host, run: &RunName) -> Result<bool, TaskError> {
        Ok(self.get(host).await?.break_lock(run).await?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::cluster::testing::inventory;

    #[test]
    fn all_inventories_of_a_cluster_have_one_order() {
        let text = |hosts: &[(&str, &str)]| {
            let host = |(name, address): &(&str, &str)| format!("  - {{ name: {name}, address: {address} }}\n");
            let hosts: String = hosts.iter().map(host).collect();
            inventory(&format!("cluster: prod\netcd: {{ version: 3.5.16 }}\nhosts:\n{hosts}"))
        };
        let one = text(&[("a", "10.0.0.3"), ("b", "10.0.0.1"), ("c", "10.0.0.2")]);
        let other = text(&[("x", "10.0.0.1"), ("y", "10.0.0.2"), ("z", "10.0.0.3")]);
        let addresses =
            |inventory| in_order(inventory).into_iter().map(|host| host.address.clone()).collect::<Vec<_>>();
        assert_eq!(addresses(&one), addresses(&other));
        assert_eq!(addresses(&one), ["10.0.0.1", "10.0.0.2", "10.0.0.3"]);
    }
}
