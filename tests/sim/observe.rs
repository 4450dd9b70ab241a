//! What the controller observes of the simulated hosts and members.

use crate::addresses::listens_at_own_address;
use crate::controller::Sim;
use crate::copies::{as_logged_in, kept_folder, local_pki, merged_folder, refused_admin};
use crate::facts::{installed, observed_facts};
use crate::fault::LoginFault;
use crate::machine::{Phase, Stage};
use crate::outvoted::with_hashes;
use crate::shared::Decided;
use diagnosis::why::crash_cause;
use etcd::api::{CallError, Listed, MemberUrl, Report};
use hosts::fleet::TaskError;
use hosts::probe::Reach;
use model::cluster::bootstrap::misplaced::set_apart_misplaced;
use model::cluster::bootstrap::strays::{set_apart, strays};
use model::cluster::bootstrap::{Found, membership_of_some};
use model::cluster::health::{ClusterHealth, Findings, HealthIssue, MemberProbe};
use model::cluster::{Cluster, Fact, Local, LocalPki, Needs, SnapshotPlace};
use model::desired::{Desired, Membership};
use model::host::{DataFile, HostFacts};
use model::inventory::{Host, SafeguardGoal, Safeguards};
use release::Arch;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use tokio::time::Instant;

impl Sim<'_> {
    pub async fn facts(&self, host: &Host) -> Result<Arc<HostFacts>, TaskError> {
        let place = self.place(&host.address);
        let state = &self.hosts[place];
        if let Some(facts) = &*state.facts.borrow() {
            return Ok(facts.clone());
        }
        self.call(5).await;
        self.connect(place).await?;
        let facts = observed_facts(&mut self.site.borrow_mut(), host, place);
        *state.facts.borrow_mut() = Some(facts.clone());
        *state.last.borrow_mut() = Some(facts.clone());
        Ok(facts)
    }

    /// What the hosts showed when they were last observed.
    pub fn found(&self) -> Vec<Found> {
        self.places()
            .filter_map(|(place, host)| Some(Found::on(host, self.hosts[place].last.borrow().as_ref()?)))
            .collect()
    }

    /// Decides again only if the facts have changed.
    async fn membership(&self) -> Result<Rc<Decided>, TaskError> {
        if let Some(cluster) = self.scope.given_cluster() {
            return Ok(Rc::new(Ok(Membership::Standing(cluster))));
        }
        let (mut observations, mut failure) = (Vec::new(), None);
        for (place, host) in self.places() {
            match self.facts(host).await.or_else(|error| self.hosts[place].last.borrow().clone().ok_or(error)) {
                Ok(facts) => observations.push(facts),
                Err(error) => failure = failure.or(Some(error)),
            }
        }
        if let Some(error) = failure {
            return membership_of_some(&self.found(), self.fresh()).map(Rc::new).ok_or(error);
        }
        if let Some((by, decided)) = &*self.decided.borrow()
            && by.iter().zip(&observations).all(|(one, other)| Arc::ptr_eq(one, other))
        {
            return Ok(decided.clone());
        }
        let decided = Rc::new((self.shared.decide)(&self.found(), self.fresh()));
        *self.decided.borrow_mut() = Some((observations, decided.clone()));
        Ok(decided)
    }

    /// The files that this host is to have, in the cluster that the hosts show.
    pub async fn desired_files(&self, host: &Host) -> Result<Arc<Desired>, TaskError> {
        self.desired(host, &*self.membership().await?).await
    }

    async fn desired(&self, host: &Host, membership: &Decided) -> Result<Arc<Desired>, TaskError> {
        let membership = membership.as_ref().map_err(|problems| TaskError::from(problems.clone()))?;
        if let Some(workplace) = self.workplace() {
            return Ok(self.desired_in(&workplace, host, self.facts(host).await?, membership));
        }
        let joins = matches!(membership, Membership::Standing(_)) && !self.facts(host).await?.has_wal();
        let members = if joins { Some(self.members(None).await) } else { None };
        let members = members.as_deref().map(ClusterHealth::list).unwrap_or_default();
        let folder = match &host.kept_certificates {
            Some(list) => kept_folder(&*self.facts(host).await?, &host.name, list),
            None => merged_folder(&self.site.borrow(), self.sees_revocations()),
        };
        let checks = Safeguards::of_entry(host, &*self.facts(host).await?);
        let safeguard_goal = checks.map_or(SafeguardGoal::Keep, SafeguardGoal::Exactly);
        let host = &Host { kept_certificates: None, safeguard_goal, ..host.clone() };
        Ok(self.cache.desired(&self.scope.inventory, host, (self.variant, folder), membership, members))
    }

    /// The answer of the member at this place, if the controller asks through its host.
    pub fn report(&self, place: usize) -> Result<Report, CallError> {
        // A tunnel needs no root.
        if !self.reached(place) && self.login_fault(place) != Some(LoginFault::NoRoot) {
            return Err(CallError::Ssh("the connection timed out".to_owned()));
        }
        let site = self.site.borrow();
        Ok(as_logged_in(&site, place, site.report(place, self.scope.restore.is_some())?))
    }

    /// Whether a host of this run has shown a revocation list.
    pub fn sees_revocations(&self) -> bool {
        let has_list = |facts: Arc<HostFacts>| !(self.shared.show)(facts).tls.revoked.is_empty();
        self.hosts.iter().any(|host| host.last.borrow().clone().is_some_and(has_list))
    }

    /// The same through another host.
    pub fn report_through_others(&self, place: usize) -> Option<Report> {
        let site = self.site.borrow();
        if !listens_at_own_address(&site.machines[place]) {
            return None;
        }
        let reaches = |(from, _): (usize, _)| from != place && self.reached(from) && site.reaches(from, place);
        self.places().any(reaches).then(|| site.report(place, false).ok())?
    }

    /// Why a member that the inventory lacks does not count for the quorum.
    fn failure_of(&self, member: &Listed) -> Option<String> {
        let url = member.client_urls.first().and_then(|url| url.parse::<MemberUrl>().ok());
        match url.and_then(|url| self.report_through_others(self.place(url.host()))) {
            Some(report) if report.status.member == member.id => {
                HealthIssue::of(&report).map(|issue| issue.to_string())
            }
            _ => Some("it does not answer".to_owned()),
        }
    }

    /// The members' answers, not older than `since`.
    pub async fn members(&self, since: Option<Instant>) -> Arc<ClusterHealth> {
        if let Some((asked, health)) = &*self.cluster.borrow()
            && since.is_none_or(|since| *asked >= since)
        {
            return health.clone();
        }
        let asked = Instant::now();
        self.call(5).await;
        let several = {
            let mut site = self.site.borrow_mut();
            site.controller.asked_at = site.now;
            site.clusters.len() > 1
        };
        let probes = self.places().map(|(place, host)| MemberProbe::new(host, self.report(place))).collect();
        let strays = if several && self.scope.restore.is_none() { strays(&self.found()) } else { BTreeMap::new() };
        let data_dirs = if self.scope.restore.is_none() { self.found() } else { Vec::new() };
        let mut health = ClusterHealth::assess(set_apart_misplaced(set_apart(probes, &strays), &data_dirs));
        if let Some(host) = &self.scope.leaving {
            health = health.after_leaving(host);
        }
        health = with_hashes(&self.site.borrow(), health, self.find_deleted_files());
        let failures = health.unknown_members().map(|member| (member.id, self.failure_of(member))).collect();
        let health = Arc::new(ClusterHealth {
            refused_admin: refused_admin(&self.site.borrow()),
            ..health.with_unknown(&failures)
        });
        *self.cluster.borrow_mut() = Some((asked, health.clone()));
        health
    }

    /// The hosts whose members ran without their files when the hosts were last observed.
    fn find_deleted_files(&self) -> Findings {
        let mut findings = Findings::default();
        for (place, host) in self.places() {
            if self.hosts[place].last.borrow().as_ref().is_some_and(|facts| Found::runs_without_files(host, facts)) {
                findings.files_gone.push(host.name.clone());
            }
        }
        findings
    }

    /// Finds the damaged databases of members that crash for another reason. Like the real controller, it looks behind a
    /// known reason only if there is no quorum.
    async fn examine_crashing_members(&self) {
        for (place, _) in self.places() {
            let is_damaged = self.site.borrow().machines[place].disk.data.as_ref().is_some_and(|data| data.damaged);
            let Some(mut facts) = self.hosts[place].facts.borrow().clone() else { continue };
            if !is_damaged || !facts.unit.fails_to_start() {
                continue;
            }
            if let Some(cause) = crash_cause(&facts)
                && (cause.needs_new_member || self.members(None).await.has_quorum())
            {
                continue;
            }
            Arc::make_mut(&mut facts).data_files.mark_damaged(DataFile::Database);
            self.hosts[place].last.replace(Some(facts.clone()));
            self.hosts[place].facts.replace(Some(facts));
        }
    }

    fn version(&self) -> Option<semver::Version> {
        let site = self.site.borrow();
        let (place, _) = self.places().find(|(place, _)| site.is_healthy(*place))?;
        Some(semver::Version::new(3, site.clusters[site.cluster_of(place)?].minor, 0))
    }

    fn local(&self, needs: Needs) -> Local<'_> {
        let fetched = self.site.borrow().fetched.contains(&self.scope.inventory.version.to_string());
        let folder = self.site.borrow().folder;
        // The real controller also reads its folder unasked if that differs from the hosts, and during a rotation.
        let is_other = self.site.borrow().copy.current.is_some() || folder.stage().is_some();
        let pki = match self.workplace() {
            _ if !needs.pki && !is_other => LocalPki::default(),
            Some(workplace) => self.pki_in(&workplace),
            None => local_pki(&self.site.borrow(), self.variant, self.sees_revocations()),
        };
        let job = self.workplace().filter(|_| needs.backup_job).and_then(|own| own.backup_job(&self.scope.inventory));
        Local {
            backup_job: Fact::requested(needs.backup_job, "backup_job", job),
            pki: Fact::requested(needs.pki || is_other, "pki", pki),
            missing_releases: Fact::requested(
                needs.releases,
                "releases",
                if fetched { Vec::new() } else { vec![Arch::Amd64] },
            ),
            snapshots: &SnapshotPlace::Unwanted,
            snapshot: None,
            kept: Fact::requested(needs.snapshots, "snapshots", Vec::new()),
            wals: Fact::requested(needs.snapshots, "snapshots", BTreeMap::new()),
            frozen_pki: false,
            client_names: Vec::new(),
            client_common_names: Default::default(),
            password_problem: None,
            member_certificates: Vec::new(),
            // No simulated command keeps a snapshot, so `latest` leaves out no copy.
            backup_search: Some(Default::default()),
            unused_data: Some(self.list_unused_data()),
            lacks_ca_key: self.scope.inventory.pki.is_without_ca_key(),
            rotation: folder.stage(),
            begun: self.begun,
        }
    }

    /// The state of the cluster, like `Fleet::observe`.
    pub async fn state(
        &self,
        one: Option<&Host>,
        needs: Needs,
        since: Option<Instant>,
    ) -> Result<Cluster<'_>, TaskError> {
        let mut unobserved = BTreeMap::new();
        match one {
            Some(host) => _ = self.facts(host).await?,
            None => {
                for (_, host) in self.places() {
                    unobserved
                        .extend(self.facts(host).await.err().map(|error| (host.name.as_str(), error.host_failure())));
                }
            }
        }
        if needs.hashes && self.site.borrow().plays_state {
            self.examine_crashing_members().await;
        }
        let membership = self.membership().await;
        let seen = |place: usize| self.hosts[place].facts.borrow().clone().map(self.shared.show);
        let deployed = |facts: Arc<HostFacts>| facts.service.unit_text.is_some() || facts.unit.runs();
        let deployed = self.places().filter_map(|(place, _)| seen(place)).any(deployed);
        let members = if needs.members || deployed { Some(self.members(since).await) } else { None };
        let (mut desired, mut files) = (BTreeMap::new(), BTreeMap::new());
        if let Some((place, host)) = self.places().find(|(_, host)| one.is_some_and(|one| one.name == host.name)) {
            if needs.installed {
                files.insert(host.name.as_str(), Arc::new(installed(&self.site.borrow().machines[place].disk)));
            }
            if needs.desired && !host.supervisor().gets_files_from_kubeadm() {
                let membership = membership.as_ref().map_err(|_| self.lost(place, "it cannot be reached"))?;
                desired.insert(host.name.as_str(), self.desired(host, membership).await?);
            }
        }
        let mut cluster = Cluster {
            inventory: &self.scope.inventory,
            pass: self.scope.goal(),
            facts: self.places().filter_map(|(place, host)| Some((host.name.as_str(), seen(place)?))).collect(),
            desired,
            installed: files,
            membership: membership.ok().map(|decided| (*decided).clone()),
            members,
            agreed_version: None,
            local: self.local(needs),
        };
        cluster.facts.errors = unobserved;
        if cluster.has_other_minors() {
            cluster.agreed_version = self.version();
        }
        Ok(cluster)
    }

    /// Which hosts do not reach which others.
    pub async fn reach(&self) -> Arc<Reach> {
        if let Some(reach) = &*self.reach.borrow() {
            return reach.clone();
        }
        self.call(50).await;
        let mut reach = Reach::default();
        let site = self.site.borrow();
        for (place, host) in self.places() {
            let machine = &site.machines[place];
            if !self.reached(place) {
                reach.warnings.push(format!("host `{}` could not be observed", host.name));
            } else if machine.unit.phase == Phase::Dead || machine.stage() == Some(Stage::Ready) {
                let cut = |(from, _): &(usize, _)| {
                    *from != place && self.reached(*from) && !site.reaches_peer_port(*from, place)
                };
                for (_, from) in self.places().filter(cut) {
                    reach.failures.push(format!("host `{}` does not reach `{}`", from.name, host.name));
                }
            }
        }
        let reach = Arc::new(reach);
        *self.reach.borrow_mut() = Some(reach.clone());
        reach
    }
}
