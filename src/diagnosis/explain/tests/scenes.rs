//! Hosts and clusters for the tests.

use crate::cluster::testing::State;
use crate::cluster::testing::{cluster, inventory};
use crate::diagnosis::explain::{ClusterView, Explanation, HostView, Unreachable};
use crate::diagnosis::finding::{Finding, Fix};
use crate::host::{CloseUp, DataDir, HostFacts, JournalLine, Space, UnitState};
use crate::report::Style;
use std::sync::Arc;

pub const INVENTORY: &str = "cluster: prod
hosts:
  - { name: node01, address: 10.19.0.55 }
  - { name: node02, address: 10.19.0.56 }
  - { name: node03, address: 10.19.0.57 }
";

/// A host with a running member.
pub fn runs() -> HostView {
    unit("active", "running", 77)
}

pub fn unit(active: &str, sub: &str, pid: u32) -> HostView {
    let state = UnitState {
        load: "loaded".into(),
        active: active.into(),
        sub: sub.into(),
        result: "success".into(),
        main_pid: pid,
        enabled: "enabled".into(),
        ..UnitState::default()
    };
    let facts = HostFacts {
        booted_by_systemd: true,
        unit: state,
        unit_text: Some("[Service]".into()),
        data: Some(DataDir {
            wal: include_bytes!("../../../../crates/etcd/src/identity/3.5.16.wal").to_vec(),
            ..DataDir::default()
        }),
        space: [(
            "/var/lib/etcd".into(),
            Space { free: 9 << 30, mount: "/".into(), in_memory: false, free_inodes: None },
        )]
        .into(),
        ..HostFacts::default()
    };
    let close_up =
        CloseUp { process_age: Some(30.0), data_empty: Some(false), data_disk: Some(20 << 30), ..CloseUp::default() };
    HostView { facts: Arc::new(facts), close_up }
}

/// A host whose member fails again and again with this message.
pub fn crashing(message: &str) -> HostView {
    let mut host = unit("activating", "auto-restart", 0);
    let facts = Arc::make_mut(&mut host.facts);
    (facts.unit.result, facts.unit.exit_status, facts.unit.restarts) = ("exit-code".into(), 1, 3);
    says(host, &[(2.5, "Starting etcd.service - etcd..."), (2.0, message)])
}

pub fn says(mut host: HostView, lines: &[(f64, &str)]) -> HostView {
    host.close_up.journal =
        lines.iter().map(|&(age, message)| JournalLine { age, message: message.to_owned() }).collect();
    host
}

pub fn view(states: &[State], hosts: Vec<Result<HostView, Unreachable>>) -> ClusterView {
    let inventory = Arc::new(inventory(INVENTORY));
    let health = Arc::new(cluster(states));
    ClusterView { revision: Some(812), ..ClusterView::new(inventory, health, hosts) }
}

pub fn unreachable(host: u32) -> Result<HostView, Unreachable> {
    Err(Unreachable {
        why: format!("host `node0{host}`: no answer from `10.19.0.{}:22` within 3 s", 54 + host),
        hint: Some("check that the host is up and that no firewall drops port 22".to_owned()),
    })
}

pub fn text(explanation: &Explanation) -> String {
    explanation.text(80, Style::new(false))
}

pub fn kinds(explanation: &Explanation) -> Vec<(&str, &str)> {
    let findings = explanation.findings.iter();
    findings.map(|finding| (finding.host().unwrap_or_default(), finding.kind)).collect()
}

/// The same view after `repair` has found this for a host.
pub fn advised(mut view: ClusterView, host: &str, fix: Option<Fix>) -> ClusterView {
    view.advice.push(Finding::of(view.inventory.host(host).unwrap(), "a cause").run(fix));
    view
}
