//! Real hosts as the site of a run.

use super::advice::advise;
use super::evidence::{Evidence, Need, Origin, Snapshot};
use super::existing;
use super::outcome::Outcome;
use super::pass::{Pass, Scope, Step};
use super::probe::Probe;
use super::request::{Intent, Request};
use super::site::Site;
use crate::backup::{Backups, Notice, Opened};
use crate::cluster::health::{ClusterHealth, Verdict};
use crate::cluster::own_writes::{Effort, OwnWrites, Suspect};
use crate::diagnosis::finding::Finding;
use crate::engine::{Failure, Plan, unless_stopped};
use crate::fleet::{Depth, Fleet, FleetOptions, TaskError};
use crate::host::OtherHost;
use crate::inventory::{Host, Inventory};
use crate::report::{Activity, Event, ReportError, Waits, cluster_folder, state_folder};
use common::error::{ExitStatus, Explain as _, line};
use futures::future::join_all;
use release::Arch;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use tokio::sync::watch;

pub(crate) struct Remote<'a> {
    fleet: Arc<Fleet>,
    /// The fleets of earlier scopes. They share their hosts' connections and locks with the current one.
    earlier: Vec<Arc<Fleet>>,
    is_locked: bool,
    tell: &'a dyn Fn(Notice),
    stop: watch::Receiver<bool>,
    /// The snapshot of the evidence. A downloaded file lives as long as this.
    opened: Option<Opened>,
    /// The record of tasks, if a client is to write while members change, and has not begun yet.
    activity: Option<Activity>,
    probe: Option<Probe>,
    waits: Waits,
}

/// What the hosts show after a run.
#[derive(Default)]
pub struct Finished {
    /// The health, if the run should have left all members in service.
    pub health: Option<Arc<ClusterHealth>>,
    /// The last snapshot that the run took.
    pub snapshot: Option<PathBuf>,
    /// What the client of `--probe` noticed.
    pub waits: Waits,
    /// The digests of the release archives of the inventory's version.
    pub digests: BTreeMap<Arch, String>,
    /// What is wrong with the cluster, if the run was refused.
    pub findings: Vec<Finding>,
}

impl<'a> Remote<'a> {
    /// Connects to no host yet. With `activity`, a client writes while members change.
    #[must_use]
    pub fn new(
        fleet: Arc<Fleet>,
        activity: Option<Activity>,
        tell: &'a dyn Fn(Notice),
        stop: watch::Receiver<bool>,
    ) -> Self {
        Self {
            fleet,
            earlier: Vec::new(),
            is_locked: false,
            tell,
            stop,
            opened: None,
            activity,
            probe: None,
            waits: Waits::default(),
        }
    }

    /// Checks the cluster's health, notes the end of the run on the hosts, and releases them.
    pub async fn finish(mut self, request: &Request, outcome: Option<&Outcome>) -> Finished {
        let fleet = self.fleet.clone();
        let fleets = self.fleets();
        let mut finished = Finished::default();
        if let Some(Outcome { run, dry, .. }) = outcome {
            if request.intent.ends_in_service() && !dry && run.exit() == ExitStatus::Done {
                finished.health = fleet.verdict(Depth::Quick).await.ok();
            }
            if self.is_locked && request.intent.ends_in_service() && run.exit() == ExitStatus::Done {
                self.record_pki(false).await;
                if matches!(&request.intent, Intent::Deploy { playbook, .. } if playbook.stages_config())
                    && let Err(error) = Box::pin(fleet.store_first_specs(&request.limit, run.changes > 0)).await
                {
                    fleet.warn("controller", format!("not all hosts have stored their spec: {}", line(&error)));
                }
            }
            if run.exit() == ExitStatus::Refused {
                finished.findings = self.findings(request).await;
            }
            if matches!(request.intent, Intent::Deploy { .. }) {
                let backups = if run.founded { existing::warning(&fleet).await } else { None };
                let has_job =
                    fleet.inventory.backup.schedule.is_some() && run.changes > 0 && run.exit() == ExitStatus::Done;
                let unreadable = match self.backups(&fleet) {
                    Ok(backups) if has_job && !dry => Backups { tell: &drop, ..backups }.unreadable_targets().await,
                    _ => Vec::new(),
                };
                for message in backups.into_iter().chain(unreadable) {
                    fleet.reporter.emit(Event::Warning { host: None, message });
                }
            }
        }
        self.end_probe().await;
        for fleet in fleets.iter().filter(|_| outcome.is_some()) {
            let failures = || outcome.iter().flat_map(|outcome| &outcome.run.failures);
            let describe =
                |failure: &Failure| (failure.exit(), format!("`{}`: {}", failure.task, line(&failure.source)));
            let exit = outcome.map_or(ExitStatus::Failed, |outcome| outcome.run.exit());
            fleet.note_end(exit, |host| failures().find(|failure| failure.host == host).map(describe)).await;
        }
        for fleet in &fleets {
            fleet.close().await;
        }
        let snapshot = fleets.iter().find_map(|fleet| fleet.controller.snapshot.get().cloned());
        Finished { snapshot, waits: self.waits.clone(), digests: fleet.controller.archive_digests().await, ..finished }
    }

    /// The fleets of all scopes, the newest first. Those in which a member leaves come last, since their inventories are not the user's.
    fn fleets(&self) -> Vec<Arc<Fleet>> {
        let mut fleets: Vec<Arc<Fleet>> = [&self.fleet].into_iter().chain(self.earlier.iter().rev()).cloned().collect();
        fleets.sort_by_key(|fleet| fleet.options.leaving.is_some());
        fleets
    }

    /// What `repair` would find, if the cluster is not healthy. The errors of a restore have their own way out.
    async fn findings(&mut self, request: &Request) -> Vec<Finding> {
        let fleet = self.fleet.clone();
        let is_users = fleet.options.leaving.is_none() && fleet.inventory.hosts == request.inventory.hosts;
        if !is_users
            || matches!(
                request.intent,
                Intent::Certificates { .. }
                    | Intent::PutBack(_)
                    | Intent::Repair
                    | Intent::Restore { .. }
                    | Intent::Destroy { .. }
            )
        {
            return Vec::new();
        }
        match fleet.standing_cluster(None).await {
            Ok(health) if health.verdict != Verdict::Healthy && health.reports().next().is_some() => {
                unless_stopped(self.stop.clone(), advise(self, |findings| findings)).await.flatten().unwrap_or_default()
            }
            _ => Vec::new(),
        }
    }

    /// A later run adds what this one could not record.
    async fn record_pki(&self, rotation: bool) {
        if let Err(error) = self.fleet.record_pki(rotation).await {
            self.fleet.warn("controller", format!("not all hosts have recorded the certificates: {}", line(&error)));
        }
    }

    async fn end_probe(&mut self) {
        if let Some(probe) = self.probe.take() {
            self.waits = probe.end(&self.fleet.reporter).await;
        }
    }

    fn turn_to(&mut self, fleet: Fleet) {
        self.earlier.push(std::mem::replace(&mut self.fleet, Arc::new(fleet)));
    }

    /// A fleet with connections of its own.
    fn apart(&self, hosts: Vec<Host>) -> Fleet {
        let inventory = Inventory { hosts, ..Inventory::clone(&self.fleet.inventory) };
        Fleet::new(Arc::new(inventory), self.fleet.reporter.clone(), self.fleet.options.clone())
    }

    fn backups<'f>(&'f self, fleet: &'f Fleet) -> Result<Backups<'f>, TaskError> {
        let state = state_folder(|name| std::env::var_os(name));
        let state = state.ok_or_else(|| TaskError::explained(&ReportError::NoStateFolder))?;
        Ok(Backups { fleet, state: cluster_folder(&state, &fleet.inventory.cluster), tell: self.tell })
    }

    /// Does work that Ctrl-C ends at once.
    async fn unless_stopped<T>(&self, work: impl Future<Output = Result<T, TaskError>>) -> Result<T, TaskError> {
        unless_stopped(self.stop.clone(), Box::pin(work)).await.unwrap_or(Err(TaskError::Interrupted))
    }

    /// Opens a backup, or makes a snapshot of a copy on a host. The copy is deleted, however that ends.
    async fn open(&self, origin: &Origin) -> Result<Opened, TaskError> {
        let backups = self.backups(&self.fleet)?;
        let opened = match origin {
            Origin::Backup(name) => return self.unless_stopped(backups.open(name)).await,
            Origin::Survivor(host) => self.unless_stopped(backups.salvage(host)).await,
            Origin::Before(record, holders) => {
                let hint = "`etcd-ha restore FILE` restores the snapshot from before instead, which `etcd-ha backup list` shows";
                let with_other_way = |error: TaskError| TaskError::problem(error.exit(), line(&error), hint);
                self.unless_stopped(async { backups.salvage_old(record, holders).await.map_err(with_other_way) }).await
            }
        };
        if !matches!(opened, Err(TaskError::Interrupted)) {
            let discarded = backups.discard_copies().await;
            return opened.and_then(|opened| discarded.map(|()| opened));
        }
        // Taking the lock again ends the steps that still run. If that fails, the next run deletes the copy.
        self.fleet.close().await;
        let again = self.apart(self.fleet.inventory.hosts.clone());
        if again.connections.lock().await.is_ok() {
            let _ = self.backups(&again)?.discard_copies().await;
        }
        again.close().await;
        opened
    }

    async fn describe(&self, opened: &Opened) -> Result<Snapshot, TaskError> {
        let (contents, keys) = (&opened.contents, &opened.keys);
        let (manifest, foreign) = (opened.manifest.as_ref(), self.backups(&self.fleet)?.why_foreign(opened).await?);
        // The hosts that knew of its revocations may be gone.
        let mut has_later_ca = false;
        if let Some(manifest) = manifest.filter(|_| foreign.is_none()) {
            for later in self.backups(&self.fleet)?.manifests_since(manifest).await {
                self.fleet.controller.see_list(None, &later.revocation_list()).await;
                has_later_ca |= self.fleet.is_older_than(&later).await;
            }
        }
        Ok(Snapshot {
            name: opened.name.clone(),
            path: opened.path.clone(),
            sha256: contents.sha256.clone(),
            size: contents.size,
            revision: contents.revision,
            newest: contents.newest,
            compacted: keys.compacted,
            keys: keys.count(),
            version: keys.version.clone(),
            peer_urls: opened.peer_urls().to_vec(),
            auth: keys.auth.clone(),
            before_upgrade_from: manifest
                .filter(|manifest| manifest.from != manifest.to)
                .and_then(|manifest| manifest.from.clone()),
            has_later_ca,
            foreign,
            warning: opened.warning.clone(),
        })
    }

    async fn own_writes(&self, suspect: &Suspect, effort: Effort) -> Result<OwnWrites, TaskError> {
        let is_outside = self.fleet.inventory.host(&suspect.host.name).is_none();
        let outside = is_outside.then(|| self.apart(vec![suspect.host.clone()]));
        let here = match self.backups(&self.fleet) {
            Ok(backups) => backups,
            Err(error) => return Ok(OwnWrites::Unknown(line(&error))),
        };
        let there = self.backups(outside.as_ref().unwrap_or(&self.fleet))?;
        let found = self.unless_stopped(async { Ok(here.own_writes(&there, suspect, effort).await) }).await;
        if let Some(fleet) = &outside {
            fleet.close().await;
        }
        found
    }
}

impl Site for Remote<'_> {
    type World = Fleet;

    fn world(&self) -> &Fleet {
        &self.fleet
    }

    async fn enter(&mut self, scope: &Scope) -> Result<(), TaskError> {
        let Fleet { inventory, options, .. } = &*self.fleet;
        if *inventory == scope.inventory && options.leaving == scope.leaving && options.restore == scope.restore {
            return Ok(());
        }
        let options =
            FleetOptions { leaving: scope.leaving.clone(), restore: scope.restore.clone(), ..options.clone() };
        let next = self.fleet.continued(scope.inventory.clone(), options).await;
        self.turn_to(next);
        if self.is_locked { self.fleet.connections.lock().await.map_err(TaskError::Host) } else { Ok(()) }
    }

    async fn lock(&mut self) -> Result<(), TaskError> {
        for fleet in self.earlier.iter().chain([&self.fleet]) {
            fleet.refresh().await;
        }
        self.fleet.lock().await?;
        self.is_locked = true;
        Ok(())
    }

    async fn inventory(&mut self) -> Result<Arc<Inventory>, TaskError> {
        if let Some(kept) = self.fleet.with_kept_version().await? {
            self.turn_to(kept);
        }
        Ok(self.fleet.inventory.clone())
    }

    async fn find_out(&mut self, need: Need, evidence: &mut Evidence) -> Result<(), TaskError> {
        let fleet = &*self.fleet;
        let opened = || self.opened.as_ref().ok_or_else(|| TaskError::unsound(vec!["there is no snapshot".to_owned()]));
        match need {
            Need::Observation(needs) => evidence.needs = needs,
            Need::Hosts(hosts) => {
                let others = self.apart(hosts);
                let facts = async |host: &Host| (OtherHost::of(host), others.facts(host).await.ok());
                evidence.hosts.extend(join_all(others.inventory.hosts.iter().map(facts)).await);
                // A host on which no script runs may still allow a tunnel to its member.
                for host in &others.inventory.hosts {
                    let other = OtherHost::of(host);
                    if evidence.hosts[&other].is_none()
                        && others.connections.existing(host).is_some()
                        && let Ok(member) = others.member(host).await
                        && let Ok(report) = member.report().await
                    {
                        evidence.answers.insert(other, Some(report));
                    }
                }
                others.close().await;
            }
            Need::Answers(mut hosts) => {
                hosts.retain(|host| !evidence.answers.contains_key(host));
                let answering = fleet.answering(&hosts).await;
                let refusing = answering.iter().filter(|(_, report)| report.is_none());
                evidence.refusing.extend(refusing.map(|(host, _)| host.clone()));
                evidence.answers.extend(hosts.into_iter().map(|host| (host, None)).chain(answering));
            }
            Need::Logs => {
                let (logs, refusal) = fleet.wals_and_refusal().await;
                evidence.logs = Some(logs);
                evidence.withheld_log = refusal.map(Arc::new);
            }
            Need::Revision => evidence.revision = Some(fleet.highest_revision().await),
            Need::Snapshot(origin) => {
                let opened = self.open(&origin).await?;
                evidence.set_snapshot(origin, self.describe(&opened).await?);
                self.opened = Some(opened);
            }
            Need::Proof => {
                self.unless_stopped(self.backups(fleet)?.check_data(opened()?)).await?;
                evidence.proven = true;
            }
            Need::Hash(bumped) => {
                evidence.hashes.insert(bumped, self.backups(fleet)?.restored_hash(opened()?, bumped).await?);
            }
            Need::Quorum => evidence.in_quorum = Some(fleet.hosts_in_quorum().await),
            Need::Auth => {
                let backups = self.backups(fleet)?;
                evidence.auth = Some(self.unless_stopped(async { Ok(backups.live_auth().await) }).await?);
            }
            Need::PutBack { wanted, dry } => {
                let backups = self.backups(fleet)?;
                let planned = self.unless_stopped(backups.plan_put_back(&wanted, dry, self.stop.clone())).await?;
                evidence.put_back = Some(planned.map(Arc::new));
            }
            Need::V2Keys => {
                let keys = join_all(fleet.inventory.hosts.iter().map(|host| fleet.v2_keys(host))).await;
                evidence.v2_keys = Some(keys.into_iter().collect::<Result<Vec<_>, _>>()?.into_iter().flatten().next());
            }
            Need::Clients => evidence.clients = Some(pki::Connected::all(&fleet.inventory.pki)?),
            Need::Connections(mut leaving) => {
                leaving.retain(|host| !fleet.inventory.hosts.contains(host));
                let mut connections = fleet.client_addresses().await;
                if !leaving.is_empty() {
                    let others = self.apart(leaving);
                    connections.extend(others.client_addresses().await);
                    others.close().await;
                }
                evidence.connections = Some(connections);
            }
            Need::OwnWrites(suspect) => {
                // A second time-out would leave no time for any advice.
                let is_too_slow = evidence.own_writes.iter().any(|(_, found)| *found == OwnWrites::NotCompared);
                let found = if is_too_slow {
                    OwnWrites::NotCompared
                } else {
                    self.own_writes(&suspect, evidence.effort).await?
                };
                evidence.own_writes.push((*suspect, found));
            }
            Need::Backup => evidence.has_backup = Some(existing::may_have_backup(fleet).await),
            // Only a run has a user to ask.
            Need::TakeOver => evidence.takes_over = Some(false),
            Need::NewerBackup(host, revision) => {
                let backups = self.backups(fleet)?;
                let newer = self.unless_stopped(async { Ok(backups.newer_than(&host, revision).await) }).await?;
                evidence.newer_backups.insert(revision, newer);
            }
        }
        Ok(())
    }

    async fn warning_about(&self, request: &Request, plan: &Plan) -> Option<String> {
        if !matches!(request.intent, Intent::Deploy { .. }) {
            return None;
        }
        self.fleets().first()?.would_undo(&plan.hosts()).await
    }

    /// The client would also write to a member that leaves, or is not there yet.
    async fn begin(&mut self, pass: &Pass) {
        if pass.step == Step::Certificates {
            self.record_pki(true).await;
        }
        match pass.step {
            Step::Leave(_) | Step::Prepare(_) => self.end_probe().await,
            _ => {
                self.probe = self.probe.take().or_else(|| Some(Probe::start(self.fleet.clone(), self.activity.take()?)))
            }
        }
    }
}
