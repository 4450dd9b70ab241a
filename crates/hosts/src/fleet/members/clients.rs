//! Calls to the members, through their hosts' SSH connections or directly.

use crate::fleet::health::verdict::PAUSE;
use crate::fleet::{Depth, Fleet, TaskError};
use crate::host::Connection;
use common::boxed;
use etcd::api::{CallError, Listed, MemberAddress, MemberUrl, Report};
use futures::future::{join_all, select_ok};
use model::cluster::bootstrap::strays::set_apart;
use model::cluster::bootstrap::wal_head;
use model::cluster::health::{ClusterHealth, HealthIssue, MemberProbe};
use model::cluster::restore::Restore;
use model::desired::config::{client_url, fence_address, ways_to};
use model::host::HostFailure;
use model::inventory::Host;
use rpc::{Access, MemberClient};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::time::Instant;

/// How long a comparison waits for members that are starting.
const START_LIMIT: Duration = Duration::from_secs(10);

impl Fleet {
    /// The health of all members. Uses the cached answers if they are not older than `since`.
    ///
    /// # Errors
    /// The certificates cannot be read.
    #[boxed]
    pub async fn cluster(&self, since: Option<Instant>) -> Result<Arc<ClusterHealth>, TaskError> {
        let mut slot = self.cluster.lock().await;
        // Only the hosts may show that it is revoked.
        let refused_admin = self.refused_admin().await;
        if let Some((asked, health)) = &*slot
            && health.refused_admin == refused_admin
            && since.is_none_or(|since| *asked >= since)
        {
            return Ok(health.clone());
        }
        let asked = Instant::now();
        let ask = async |access: &Access| {
            join_all(self.inventory.hosts.iter().map(|host| self.probe_member(host, access))).await
        };
        let mut access = self.access().await?;
        let mut probes = ask(&access).await;
        let is_distrusted = probes.iter().all(|probe| probe.report.is_err())
            && probes.iter().any(|probe| matches!(probe.report, Err(CallError::Tls(_))));
        if is_distrusted && self.borrow_instead_of(&access).await {
            access = self.access().await?;
            probes = ask(&access).await;
        }
        let mut health = ClusterHealth::assess(set_apart(probes, &self.strays().await));
        if let Some(host) = &self.options.leaving {
            health = health.after_leaving(host);
        }
        for problem in std::mem::take(&mut health.problems) {
            if !self.is_pending_port(&problem).await {
                health.problems.push(problem);
            }
        }
        let unknown = health.unknown_members().map(async |member| (member.id, self.failure_of(member, &access).await));
        let failures = join_all(unknown).await.into_iter().collect();
        health = health.with_unknown(&failures).with_findings(&*self.findings.lock().await);
        let health = Arc::new(ClusterHealth { refused_admin, ..health });
        *slot = Some((asked, health.clone()));
        Ok(health)
    }

    /// The same, if the PKI folder has the certificates.
    ///
    /// # Errors
    /// A certificate is missing or has expired.
    #[boxed]
    pub async fn standing_cluster(&self, since: Option<Instant>) -> Result<Arc<ClusterHealth>, TaskError> {
        self.standing_access().await?;
        self.cluster(since).await
    }

    /// Locks the hosts, and connects to their members meanwhile. The members are asked only under the lock.
    ///
    /// # Errors
    /// Another run holds a lock, or a host cannot be locked.
    #[boxed(?Send)]
    pub async fn lock(&self) -> Result<(), TaskError> {
        let connect = async {
            // The source of a password may be a command that asks the user, which must not be cancelled.
            if self.inventory.auth.is_none()
                && let Ok(access) = self.own_access().await
            {
                join_all(self.inventory.hosts.iter().map(|host| self.client(host, &access))).await;
            }
            std::future::pending().await
        };
        let locked = tokio::select! {
            biased;
            locked = self.connections.lock() => locked,
            never = connect => never,
        };
        // Another run may have changed the PKI folder until now.
        self.controller.forget_pki().await;
        locked.map_err(TaskError::Host)
    }

    /// Whether this run has changed a host.
    pub fn has_changed(&self) -> bool {
        self.changed.load(Ordering::Relaxed)
    }

    /// The health of all members. Waits for members that are starting, at most [`START_LIMIT`].
    pub async fn starting_members(&self) -> Result<Arc<ClusterHealth>, TaskError> {
        let started = Instant::now();
        let mut cluster = self.cluster(None).await?;
        while started.elapsed() < START_LIMIT {
            let mut starting = None;
            let issue = |host: &Host| cluster.member(&host.name).and_then(|member| member.probe.issue());
            let silent = |host: &&Host| {
                matches!(issue(host), Some(HealthIssue::Unreachable(_) | HealthIssue::NoLeader | HealthIssue::Call(_)))
            };
            for host in self.inventory.hosts.iter().filter(silent) {
                self.observe_again(host).await;
                // It may have become ready since it was asked.
                if self.facts(host).await.is_ok_and(|facts| facts.unit.comes_up() || facts.unit.ready()) {
                    starting = Some(host);
                }
            }
            let Some(host) = starting else { break };
            self.progress("controller", "compare_members", format!("waiting: member `{}` is starting", host.name));
            tokio::time::sleep(PAUSE).await;
            cluster = self.cluster(Some(Instant::now())).await?;
        }
        Ok(cluster)
    }

    /// The highest revision of the members that answer, or 0.
    pub async fn highest_revision(&self) -> i64 {
        let revisions = join_all(self.inventory.hosts.iter().map(|host| self.revision(host))).await;
        revisions.into_iter().flatten().max().unwrap_or_default()
    }

    async fn revision(&self, host: &Host) -> Option<i64> {
        self.member(host).await.ok()?.revision().await.ok()
    }

    /// Observes all hosts, and returns why that failed for some. The first time, it calls the members at the same time, to save time.
    pub(crate) async fn observe_all(&self) -> BTreeMap<&str, HostFailure> {
        let hosts = async {
            let failures = self
                .inventory
                .hosts
                .iter()
                .map(async |host| Some((host.name.as_str(), self.facts(host).await.err()?.host_failure())));
            join_all(failures).await.into_iter().flatten().collect()
        };
        if self.observed.swap(true, Ordering::Relaxed) {
            return hosts.await;
        }
        for host in &self.inventory.hosts {
            self.progress(&host.name, "connect", "connecting");
        }
        let (unobserved, _) = tokio::join!(hosts, self.standing_cluster(None));
        // A restore replaces the data, whatever it is. A recovery has to know whether the members agree.
        if self.options.restore.as_ref().is_none_or(Restore::recovers) {
            let _ = self.verdict(Depth::Quick).await;
        }
        unobserved
    }

    async fn probe_member(&self, host: &Host, access: &Access) -> MemberProbe {
        let ask = async || self.client(host, access).await?.report().await;
        let was_observed = self.last_facts(host).await.is_some();
        let mut report = ask().await;
        let may_be_elsewhere = matches!(report, Err(CallError::Tcp(_) | CallError::Tls(_) | CallError::Broken { .. }));
        if may_be_elsewhere && !was_observed && self.serves_elsewhere(host).await {
            self.forget_client(host).await;
            report = ask().await;
        }
        match &mut report {
            Err(_) => self.forget_client(host).await,
            // Without a login, only the member's files name its cluster.
            Ok(Report { status, denied, .. }) if (*denied || status.cluster.0 == 0) && !self.options.direct => {
                let own = self.facts(host).await.ok().and_then(|facts| wal_head(&facts));
                status.cluster =
                    own.filter(|own| own.member == status.member).map_or(status.cluster, |own| own.cluster);
            }
            Ok(_) => {}
        }
        MemberProbe { endpoint: client_url(&self.as_served(host).await), ..MemberProbe::new(host, report) }
    }

    async fn client(&self, host: &Host, access: &Access) -> Result<MemberClient, CallError> {
        let Some(state) = self.state(host) else { return Err(CallError::Ssh(format!("no host `{}`", host.name))) };
        let mut slot = state.client.lock().await;
        if let Some(client) = &*slot {
            return Ok(client.clone());
        }
        let connection = if self.options.direct {
            None
        } else {
            let connection = self.connection(host).await;
            Some(connection.map_err(|error| CallError::Ssh(common::error::line(&error)))?)
        };
        let client = self.connect_also_behind_fence(connection.as_ref(), host, access).await?;
        *slot = Some(client.clone());
        Ok(client)
    }

    /// Connects to the member as it was last observed. It may have been restarted with the desired files since then.
    pub(crate) async fn connect_as_served(
        &self,
        connection: Option<&Connection>,
        host: &Host,
        access: &Access,
        limit: Duration,
    ) -> Result<MemberClient, CallError> {
        let running = self.as_served(host).await;
        let ways = |direct: bool| {
            let mut ways = ways_to(&running, direct);
            for way in ways_to(host, direct) {
                if !ways.contains(&way) {
                    ways.push(way);
                }
            }
            ways
        };
        connect(connection, &ways(true), &ways(false), access, limit).await
    }

    async fn connect_also_behind_fence(
        &self,
        connection: Option<&Connection>,
        host: &Host,
        access: &Access,
    ) -> Result<MemberClient, CallError> {
        let limit = self.options.call_limit;
        match self.connect_as_served(connection, host, access, limit).await {
            Err(error) if self.options.restore.is_some() => {
                let Ok(connection) = self.connection(host).await else { return Err(error) };
                let fenced = MemberClient::through(connection.session(), &fence_address(host), access, limit).await;
                fenced.map_err(|_| error)
            }
            client => client,
        }
    }

    /// Why a member that the inventory lacks does not count for the quorum. `None` if it does.
    async fn failure_of(&self, member: &Listed, access: &Access) -> Option<String> {
        let Some(url) = member.client_urls.first().and_then(|url| url.parse::<MemberUrl>().ok()) else {
            return Some("it has not started yet".to_owned());
        };
        let address = url.address_of(&member.name);
        match self.report_to(&address, access).await {
            // `localhost` is another member there.
            Ok(report) if report.status.member != member.id => Some("another member answers at its address".to_owned()),
            Ok(report) => HealthIssue::of(&report).filter(|issue| !issue.is_full()).map(|issue| issue.to_string()),
            Err(error) => Some(error.to_string()),
        }
    }

    /// The report of a member that is not on one of the hosts, through the first of them that reaches it.
    async fn report_to(&self, member: &MemberAddress, access: &Access) -> Result<Report, CallError> {
        let limit = self.options.call_limit;
        if self.options.direct {
            return MemberClient::direct(member, access, limit).await?.report().await;
        }
        let attempts = self.inventory.hosts.iter().map(|host| Box::pin(self.report_through(host, member, access)));
        select_ok(attempts).await.map(|(report, _)| report)
    }

    /// The report of a member elsewhere, through a tunnel from this host.
    pub(crate) async fn report_through(
        &self,
        host: &Host,
        member: &MemberAddress,
        access: &Access,
    ) -> Result<Report, CallError> {
        let connection = self.connection(host).await.map_err(|error| CallError::Ssh(common::error::line(&error)))?;
        MemberClient::through(connection.session(), member, access, self.options.call_limit).await?.report().await
    }

    /// A connection to the host's member.
    ///
    /// # Errors
    /// The member cannot be reached.
    #[boxed]
    pub async fn member(&self, host: &Host) -> Result<MemberClient, TaskError> {
        let access = self.access().await?;
        let client = self.client(host, &access).await;
        client.map_err(|source| TaskError::Member { member: host.name.clone(), source })
    }

    /// Calls the host's member to make a change. Checks the lock first, since members do not know about it.
    ///
    /// # Errors
    /// The run has lost the lock, or the call failed.
    pub async fn change_member(
        &self,
        host: &Host,
        call: impl AsyncFnOnce(MemberClient) -> Result<(), CallError>,
    ) -> Result<(), TaskError> {
        self.connection(host).await?.check_lock().await?;
        let member = self.member(host).await?;
        let changed = call(member).await;
        if changed.is_ok() {
            self.count_write();
        }
        *self.cluster.lock().await = None;
        changed.map_err(|source| TaskError::Member { member: host.name.clone(), source })
    }

    /// A connection to the host's member that the run does not use. It uses an existing SSH connection, but never opens
    /// one, since that could change the run.
    #[boxed]
    pub(crate) async fn separate_client(&self, host: &Host, limit: Duration) -> Option<MemberClient> {
        let access = self.standing_access().await.ok()?;
        if self.options.direct {
            return self.connect_as_served(None, host, &access, limit).await.ok();
        }
        self.connect_as_served(Some(&self.connections.existing(host)?), host, &access, limit).await.ok()
    }
}

/// Connects to a member: by the ways from `there` if there is an SSH connection to its host, and otherwise by those from `here`.
pub(crate) async fn connect(
    connection: Option<&Connection>,
    here: &[MemberAddress],
    there: &[MemberAddress],
    access: &Access,
    limit: Duration,
) -> Result<MemberClient, CallError> {
    let direct = || first_that_answers(here, |way| MemberClient::direct(way, access, limit));
    let Some(connection) = connection else { return direct().await };
    match first_that_answers(there, |way| MemberClient::through(connection.session(), way, access, limit)).await {
        Err(CallError::Forbidden(why)) => match direct().await {
            Err(CallError::Tcp(_) | CallError::Timeout { .. }) => Err(CallError::Forbidden(why)),
            connected => connected,
        },
        connected => connected,
    }
}

/// Tries one way to a member after the other, and fails with the error of the first. Only a call shows whether the member accepts
/// a client, or speaks the same protocol.
pub async fn first_that_answers<'a, F: Future<Output = Result<MemberClient, CallError>>>(
    ways: &'a [MemberAddress],
    open: impl Fn(&'a MemberAddress) -> F,
) -> Result<MemberClient, CallError> {
    if let [only] = ways {
        return open(only).await;
    }
    let mut first = None;
    for way in ways {
        let attempt = async {
            let client = open(way).await?;
            match client.revision().await {
                Ok(_) | Err(CallError::Refused { .. }) => Ok(client),
                Err(error) => Err(error),
            }
        };
        match attempt.await {
            Err(error @ (CallError::Tcp(_) | CallError::Tls(_) | CallError::Broken { .. })) => {
                _ = first.get_or_insert(error)
            }
            answer => return answer,
        }
    }
    Err(first.unwrap_or_else(|| CallError::Tcp("the member has no port for clients".to_owned())))
}
