//! Client certificates that expire soon or have expired. Open connections survive the expiry, so the client fails only
//! after a member restarts.

use super::view::ClusterView;
use crate::diagnosis::finding::{Finding, Remedy, Severity};
use crate::report;
use etcd::journal::expired_client;
use std::collections::BTreeMap;

/// The maximum age of a refusal, in seconds. Refused clients try again and again.
const RECENT: f64 = 300.0;

/// One finding for each certificate in the PKI folder, and one for refused clients whose certificate is not there.
pub(super) fn findings(view: &ClusterView) -> Vec<Finding> {
    let refused = refused_clients(view);
    let known = view.clients.iter().map(|client| {
        let (effect, evidence) = if client.expired {
            ("the members refuse its new connections, and a restart ends the open ones", refused.clone())
        } else {
            ("no deploy renews it", Vec::new())
        };
        // An expired certificate is harmless if no program uses it.
        let severity = if evidence.is_empty() { Severity::Notice } else { Severity::Fault };
        let finding = Finding::notice("client-certificate", format!("{client}: {effect}")).because(evidence).next([
            Remedy::text("issue a new one, and install it in the program that uses it:"),
            view.line("certs issue", &client.flags()),
        ]);
        Finding { severity, ..finding }
    });
    let mut findings: Vec<Finding> = known.collect();
    if !refused.is_empty() && view.clients.iter().all(|client| !client.expired) {
        // This is only a notice, since the certificate may have been replaced in the meantime.
        let cause = "the members refuse a client whose certificate has expired; a restart ends its open connections";
        findings.push(Finding::notice("client-refused", cause).because(refused).next([
            Remedy::text(
                "install a new certificate in the program at that address; this lists those in the PKI folder:",
            ),
            view.line("certs show", ""),
        ]));
    }
    findings
}

/// The clients that members recently refused because of an expired certificate, one sentence each.
fn refused_clients(view: &ClusterView) -> Vec<String> {
    let mut clients: BTreeMap<String, (usize, f64)> = BTreeMap::new();
    for journal in view.journals() {
        for line in journal.near.journal.iter().filter(|line| line.age < RECENT) {
            if let Some(address) = expired_client(&line.message) {
                let (count, last) = clients.entry(address).or_insert((0, RECENT));
                (*count, *last) = (*count + 1, last.min(line.age));
            }
        }
    }
    let sentence = |(address, (count, last)): (String, (usize, f64))| {
        let times = report::count(count, "time");
        format!("a client at {address} was refused {times}, the last time {} ago", report::whole_seconds(last))
    };
    clients.into_iter().map(sentence).collect()
}
