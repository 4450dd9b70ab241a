//! Hosts and clusters for the tests.

use crate::explain::Explanation;
use crate::{Details, Observation, diagnose};
use common::text::Style;
use model::cluster::health::ClusterHealth;
use model::cluster::scene::Scene;
use model::cluster::testing::{State, cluster};
use model::host::{CloseUp, HostAccess, HostFacts, HostFailure, JournalLine};
use std::rc::Rc;
use std::sync::Arc;

type Change = Rc<dyn Fn(&mut HostFacts)>;

/// How a host differs from a deployed one, and its journal.
#[derive(Clone)]
pub struct TestHost {
    changes: Vec<Change>,
    pub close_up: CloseUp,
}

impl TestHost {
    pub fn with(mut self, change: impl Fn(&mut HostFacts) + 'static) -> Self {
        self.changes.push(Rc::new(change));
        self
    }
}

pub struct View {
    pub health: Arc<ClusterHealth>,
    pub details: Details,
    pub hosts: Vec<Result<TestHost, HostFailure>>,
}

/// A host with a running member.
pub fn runs() -> TestHost {
    let close_up =
        CloseUp { process_age: Some(30.0), data_empty: Some(false), data_disk: Some(20 << 30), ..CloseUp::default() };
    TestHost { changes: Vec::new(), close_up }
}

pub fn unit(active: &'static str, sub: &'static str, pid: u32) -> TestHost {
    runs()
        .with(move |facts| (facts.unit.active, facts.unit.sub, facts.unit.main_pid) = (active.into(), sub.into(), pid))
}

/// A host on which nothing was ever deployed.
pub fn bare() -> TestHost {
    runs().with(|facts| *facts = HostFacts::clone(&Scene::fresh().facts["node01"]))
}

/// A host whose member fails again and again with this message.
pub fn crashing(message: &str) -> TestHost {
    let host = unit("activating", "auto-restart", 0)
        .with(|facts| (facts.unit.result, facts.unit.exit_status, facts.unit.restarts) = ("exit-code".into(), 1, 3));
    says(host, &[(2.5, "Starting etcd.service - etcd..."), (2.0, message)])
}

pub fn says(mut host: TestHost, lines: &[(f64, &str)]) -> TestHost {
    host.close_up.journal =
        lines.iter().map(|&(age, message)| JournalLine { age, message: message.to_owned() }).collect();
    host
}

pub fn view(states: &[State], hosts: Vec<Result<TestHost, HostFailure>>) -> View {
    View { health: Arc::new(cluster(states)), details: Details::default(), hosts }
}

pub fn unreachable(host: u32) -> Result<TestHost, HostFailure> {
    Err(HostFailure {
        access: HostAccess::Silent,
        message: format!("host `node0{host}`: no answer from `10.19.0.{}:22` within 3 s", 54 + host),
        hint: Some("check that the host is up and that no firewall drops port 22".to_owned()),
    })
}

pub fn explain(view: &View) -> Explanation {
    const NAMES: [&str; 3] = ["node01", "node02", "node03"];
    let mut scene = Scene { members: Some(view.health.clone()), ..Scene::deployed() };
    let mut details = view.details.clone();
    for (name, host) in NAMES.into_iter().zip(&view.hosts) {
        let Ok(host) = host else {
            scene = scene.unobserved(name);
            continue;
        };
        let facts = Arc::make_mut(scene.facts.get_mut(name).unwrap());
        host.changes.iter().for_each(|change| change(facts));
        facts.service.journal = host.close_up.journal.iter().map(|line| line.message.clone() + "\n").collect();
        details.close_ups.insert(name.to_owned(), host.close_up.clone());
    }
    let mut cluster = scene.cluster();
    cluster.facts.errors =
        NAMES.into_iter().zip(&view.hosts).filter_map(|(name, host)| Some((name, host.clone().err()?))).collect();
    let observation = Observation::new(&cluster, &details);
    Explanation::of(&observation, diagnose(&observation))
}

pub fn text(explanation: &Explanation) -> String {
    explanation.text(80, Style::new(false))
}

pub fn kinds(explanation: &Explanation) -> Vec<(&str, &str)> {
    explanation.findings.iter().map(|finding| (finding.host().unwrap_or_default(), finding.cause.kind())).collect()
}
