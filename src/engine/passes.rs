//! Runs a playbook pass by pass, until the members run what was requested.

use super::engine::{Ask, Engine};
use super::failure::{Failure, PlanError};
use super::run::Run;
use crate::cluster::Needs;
use crate::cluster::gate::gate;
use crate::desired::{Pass, Request, next_pass};
use crate::fleet::{Fleet, TaskError};
use crate::playbook::Playbook;
use crate::report::{Event, Outcome};
use common::error::Explain as _;
use common::words::Finding;
use semver::Version;
use std::sync::Arc;
use tokio::sync::watch;

/// A request, and how to run a playbook for it.
pub struct Passes<'a> {
    pub request: &'a Request,
    pub playbook: &'a Playbook,
    /// Whether to plan only. The plan covers the first pass.
    pub dry: bool,
    /// The maximum number of hosts that a parallel play works on at once.
    pub forks: usize,
    /// Whether the playbook stops all members on purpose.
    pub outage: bool,
    /// Called after a pass that was not the last, with its version. Returns a warning.
    pub on_stopover: &'a dyn Fn(&Version) -> Option<String>,
    /// Asks the user before each member of a rolling play except the first.
    pub ask: Option<&'a Ask>,
    /// Becomes true when the user asks to stop.
    pub stop: watch::Receiver<bool>,
}

impl Passes<'_> {
    /// Runs passes until the request is reached or a pass fails. Returns the fleet of the last pass, which has the open
    /// connections, and the sum of all passes.
    pub async fn run(&self, mut fleet: Arc<Fleet>) -> (Arc<Fleet>, Result<Run, PlanError>) {
        let mut total = Run::default();
        let mut request = self.request.clone();
        match fleet.with_kept_version().await {
            Ok(None) => {}
            Ok(Some(kept)) => (request.inventory, fleet) = (kept.inventory.clone(), Arc::new(kept)),
            Err(error) => {
                refuse(&fleet, &mut total, error);
                return (fleet, Ok(total));
            }
        }
        loop {
            // If a host cannot be observed, its first task reports that.
            let members = match self.request.upgrade {
                Some(_) => fleet.observe(None, Needs::default(), None).await.map(|cluster| cluster.versions()),
                None => Ok(Vec::new()),
            };
            let Pass { inventory, versions, warnings } = match next_pass(&request, &members.unwrap_or_default()) {
                Ok(pass) if total.is_closer(pass.versions.len()) => pass,
                Ok(pass) => {
                    let version = &pass.versions[0];
                    refuse(&fleet, &mut total, Finding::new(format!("not all members run etcd {version} yet")));
                    return (fleet, Ok(total));
                }
                Err(finding) => {
                    refuse(&fleet, &mut total, finding);
                    return (fleet, Ok(total));
                }
            };
            for message in warnings {
                fleet.reporter.emit(Event::Warning { host: None, message });
            }
            total.versions.truncate(total.passes);
            total.versions.extend(versions);
            total.passes += 1;
            let (pass, passes) = (total.passes, total.versions.len());
            if passes > 1 {
                let version = inventory.version.to_string();
                fleet.reporter.emit(Event::PassStarted { pass, passes, version });
                fleet = Arc::new(fleet.wanting(inventory));
            }
            match self.engine(&fleet).run().await {
                Ok(run) => total.add(run),
                Err(error) => return (fleet, Err(error)),
            }
            if pass == passes || self.dry || !total.failures.is_empty() || total.stopped_in.is_some() {
                return (fleet, Ok(total));
            }
            if let Some(message) = (self.on_stopover)(&total.versions[pass - 1]) {
                fleet.reporter.emit(Event::Warning { host: None, message });
            }
        }
    }

    fn engine<'f>(&'f self, fleet: &'f Fleet) -> Engine<'f, Fleet> {
        let hosts: Vec<&str> = fleet.inventory.hosts.iter().map(|host| host.name.as_str()).collect();
        Engine {
            world: fleet,
            inventory: &fleet.inventory,
            reporter: &fleet.reporter,
            health_timeout: fleet.options.health_timeout,
            gate,
            outage: self.outage || (self.request.limit.is_empty() && self.playbook.stops_all(&hosts)),
            playbook: self.playbook,
            dry: self.dry,
            forks: self.forks,
            limit: &self.request.limit,
            ask: self.ask,
            stop: self.stop.clone(),
        }
    }
}

/// Ends the run because no pass leads on from here.
fn refuse(fleet: &Fleet, run: &mut Run, reason: impl Into<TaskError>) {
    let (host, task) = ("controller".to_owned(), "next_pass".to_owned());
    let source: TaskError = reason.into();
    let outcome = Outcome::Failed { error: source.to_string(), hint: source.hint() };
    fleet.reporter.emit(Event::TaskFinished { host: host.clone(), task: task.clone(), outcome, seconds: 0.0 });
    run.failures.push(Failure { host, task, source });
}
