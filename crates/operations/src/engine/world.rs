//! The interface between the engine and the cluster.
//!
//! The engine uses nothing else. The same engine, with the same checks, therefore runs against real hosts ([`Fleet`]),
//! against the model of a preview, and against a simulated cluster with injected faults.

use super::slow_observation::warn_if_slow;
use crate::tasks::{Applied, Compact, ControllerTaskKind, Decision, HostTaskKind, TaskContext, roll_back};
use diagnosis::why::Why;
use futures::future::OptionFuture;
use hosts::fleet::{Fleet, TaskError, find_cause_in_journals, make_observer, test_endpoint, test_handshakes};
use hosts::host::{Observer, Script};
use model::cluster::handshakes::Handshakes;
use model::cluster::offer::Endpoint;
use model::cluster::{Cluster, HostNode, Needs, Outdated};
use model::host::HostFacts;
use model::inventory::Host;
use pki::Fingerprint;
use report::Event;
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// Observes and changes hosts and members.
///
/// An implementation may cache what it observed until [`World::forget`], so that a run with nothing to do observes each
/// host once.
pub trait World {
    /// The state of the cluster. Observes `host` or, without one, all hosts. The members' answers are not older than `since`.
    fn observe(
        &self,
        host: Option<&Host>,
        needs: Needs,
        since: Option<Instant>,
    ) -> impl Future<Output = Result<Cluster<'_>, TaskError>>;

    /// The facts about a host. Does not ask the members, who may answer late without a quorum.
    fn facts(&self, host: &Host) -> impl Future<Output = Result<Arc<HostFacts>, TaskError>> {
        async move {
            let cluster = self.observe(Some(host), Needs::default(), None).await?;
            Ok(cluster.facts.of(&host.name).required()?.clone())
        }
    }

    /// Drops the cached facts about a host and, if it was changed, the members' answers.
    fn forget(&self, host: &Host, changed: bool) -> impl Future<Output = ()>;

    /// Drops what a change of the host has made outdated, and keeps the facts that the change returned.
    fn update(&self, host: &Host, _outdated: Outdated, _facts: Option<Arc<HostFacts>>) -> impl Future<Output = ()> {
        self.forget(host, true)
    }

    /// Whether [`World::probe`] works. If not, each task decides without its probe.
    fn runs_probes(&self) -> bool {
        true
    }

    /// The exit status of a script that changes nothing.
    fn probe(&self, host: &Host, script: &str) -> impl Future<Output = Result<i64, TaskError>>;

    /// The task with the answers to the questions that only it has for the members. Changes nothing.
    fn informed(&self, task: &ControllerTaskKind) -> impl Future<Output = Result<ControllerTaskKind, TaskError>> {
        std::future::ready(Ok(task.clone()))
    }

    /// Makes the change that a task's check decided on.
    fn apply(&self, task: &HostTaskKind, node: &HostNode<'_>) -> impl Future<Output = Result<Applied, TaskError>>;

    /// Makes the change that the check of a task on the controller decided on.
    fn apply_on_controller(
        &self,
        task: &ControllerTaskKind,
        cluster: &Cluster<'_>,
    ) -> impl Future<Output = Result<(), TaskError>>;

    /// A number that grows with each lasting part of a task on the controller, even if the task then fails.
    fn writes(&self) -> u64 {
        0
    }

    /// What is left of a task after its change.
    fn verify(&self, task: &HostTaskKind, node: &HostNode<'_>) -> Result<Decision, TaskError> {
        task.verify(node)
    }

    /// What is left of a task on the controller after its change.
    fn verify_on_controller(&self, task: &ControllerTaskKind, cluster: &Cluster<'_>) -> Result<Decision, TaskError> {
        task.verify(cluster)
    }

    /// Brings about at once all that comes by itself, if this world can. The engine then does not wait.
    fn skip_wait(&self) -> impl Future<Output = bool> {
        std::future::ready(false)
    }

    /// Finishes the wait for silent hosts, if the run has gone ahead during it.
    fn end_head_start(&self) -> impl Future<Output = ()> {
        std::future::ready(())
    }

    /// Whether the run has gone ahead without a host that has then answered in time. The plan may not fit that host.
    fn has_passed_over_live_host(&self) -> bool {
        false
    }

    /// Has a host return to the files from before its last change, and start its member with them.
    fn roll_back(&self, host: &Host) -> impl Future<Output = Result<Applied, TaskError>>;

    /// Tests new connections to and from the host's member.
    fn handshakes(&self, _host: &Host) -> impl Future<Output = Handshakes> {
        std::future::ready(Handshakes::new())
    }

    /// Opens a new connection to an endpoint from a host. `None` if that cannot be tried.
    fn call_endpoint(
        &self,
        _from: &Host,
        _endpoint: &Endpoint,
        _limit: Duration,
    ) -> impl Future<Output = Option<Result<(), String>>> {
        std::future::ready(None)
    }

    /// Why the member on a host is not healthy, as far as the journals tell.
    fn why(&self, _host: &Host) -> impl Future<Output = Option<Why>> {
        std::future::ready(None)
    }

    /// Client certificates that expire soon or have expired, one sentence each. Open connections outlive their
    /// certificate, and end when a member restarts.
    fn ending_clients(&self) -> impl Future<Output = Vec<String>> {
        std::future::ready(Vec::new())
    }
}

/// Records on a host that the run changes it, and makes the change.
async fn change(
    fleet: &Fleet,
    host: &Host,
    task: &'static str,
    earlier: Option<&HostFacts>,
    work: impl AsyncFnOnce(&TaskContext<'_>) -> Result<(), TaskError>,
) -> Result<Applied, TaskError> {
    let connection = &fleet.connection(host).await?;
    fleet.recorder.record_start(host, connection).await?;
    let observer = Observer { earlier, ..make_observer(&fleet.inventory, host) };
    let (facts, look_now, sample) = Default::default();
    let context = TaskContext { connection, host: &host.name, task, fleet, observer, facts, look_now, sample };
    work(&context).await?;
    let facts =
        OptionFuture::from(context.facts.take().map(|facts| fleet.facts_cache.complete_facts(host, facts))).await;
    Ok(Applied { facts, look_now: context.look_now.get(), sample: context.sample.get() })
}

impl World for Fleet {
    async fn observe(
        &self,
        host: Option<&Host>,
        needs: Needs,
        since: Option<Instant>,
    ) -> Result<Cluster<'_>, TaskError> {
        let warn = |message| self.reporter.emit(Event::Warning { host: None, message });
        warn_if_slow(Self::observe(self, host, needs, since), warn).await
    }

    async fn facts(&self, host: &Host) -> Result<Arc<HostFacts>, TaskError> {
        Self::facts(self, host).await
    }

    async fn forget(&self, host: &Host, changed: bool) {
        if changed { Self::forget(self, host).await } else { self.observe_again(host).await }
    }

    async fn update(&self, host: &Host, outdated: Outdated, facts: Option<Arc<HostFacts>>) {
        Self::update(self, host, outdated, facts).await;
    }

    async fn probe(&self, host: &Host, script: &str) -> Result<i64, TaskError> {
        let text = format!("code=0; (\n{script}\n) >/dev/null 2>&1 || code=$?; echo \"$code\"\n");
        let answer = self.connection(host).await?.run(Script::read_only("check a condition", &text)).await?;
        Ok(String::from_utf8_lossy(&answer).trim().parse().unwrap_or(-1))
    }

    async fn informed(&self, task: &ControllerTaskKind) -> Result<ControllerTaskKind, TaskError> {
        match task {
            ControllerTaskKind::Compact(_) => Box::pin(Compact::informed(self)).await.map(ControllerTaskKind::Compact),
            ControllerTaskKind::Firewall(task) => Box::pin(task.informed(self)).await.map(ControllerTaskKind::Firewall),
            ControllerTaskKind::ApplyUsers(task) => {
                Box::pin(task.informed(self)).await.map(ControllerTaskKind::ApplyUsers)
            }
            task => Ok(task.clone()),
        }
    }

    async fn apply(&self, task: &HostTaskKind, node: &HostNode<'_>) -> Result<Applied, TaskError> {
        // These tasks can change anything.
        let is_general = matches!(task, HostTaskKind::Command(_) | HostTaskKind::Copy(_) | HostTaskKind::Systemd(_));
        let earlier = (!is_general).then_some(node.facts);
        change(self, node.host, task.name(), earlier, async |context| task.apply(node, context).await).await
    }

    async fn apply_on_controller(&self, task: &ControllerTaskKind, cluster: &Cluster<'_>) -> Result<(), TaskError> {
        let writes_pki = matches!(task, ControllerTaskKind::Certificates(_) | ControllerTaskKind::ChangePki(_));
        let folder = writes_pki.then(|| Fingerprint::of(&self.inventory.pki));
        let applied = task.apply(cluster, self).await;
        if folder.is_some_and(|before| before != Fingerprint::of(&self.inventory.pki)) {
            self.count_write();
        }
        applied
    }

    fn writes(&self) -> u64 {
        Self::writes(self)
    }

    async fn end_head_start(&self) {
        self.options.silence.end_head_start().await;
    }

    fn has_passed_over_live_host(&self) -> bool {
        self.options.silence.has_passed_over_live_host()
    }

    async fn roll_back(&self, host: &Host) -> Result<Applied, TaskError> {
        change(self, host, "rollback", None, async |context| roll_back(context, host).await).await
    }

    async fn handshakes(&self, host: &Host) -> Handshakes {
        test_handshakes(self, host, None).await
    }

    async fn call_endpoint(&self, from: &Host, endpoint: &Endpoint, limit: Duration) -> Option<Result<(), String>> {
        test_endpoint(&self.credentials, &self.at(from), endpoint, limit).await
    }

    async fn why(&self, host: &Host) -> Option<Why> {
        find_cause_in_journals(&self.facts_cache, &self.health_cache, host).await
    }

    async fn ending_clients(&self) -> Vec<String> {
        self.controller.client_certificate_warnings().await
    }
}
