//! Client certificates that expire soon or have expired. Open connections survive the expiry, so the client fails only
//! after a member restarts.

use crate::cause::Cause;
use crate::finding::Finding;
use crate::observation::Observation;
use etcd::journal::expired_client;
use std::collections::BTreeMap;

/// The maximum age of a refusal, in seconds. Refused clients try again and again.
const RECENT: f64 = 300.0;

/// One finding for each certificate in the PKI folder, and one for refused clients whose certificate is not there.
pub(super) fn findings(observation: &Observation<'_>) -> Vec<Finding> {
    let refused = refused_clients(observation);
    let mut clients = observation.details.upkeep.iter().flat_map(|upkeep| &upkeep.expiring_clients);
    let mut findings = Vec::new();
    for client in clients.clone() {
        let cause = Cause::ClientCertificate(client.clone());
        // An expired certificate is harmless if no program uses it.
        let finding = if client.expired && !refused.is_empty() {
            let doubt = "etcd does not log which certificate a refused client has used".to_owned();
            Finding::fault(cause).because(refused.clone()).because([doubt])
        } else {
            Finding::notice(cause)
        };
        let finding = finding.outside("issue a new one, and install it in the program that uses it:");
        findings.push(finding.next([observation.line("certs issue", &client.flags())]));
    }
    if !refused.is_empty() && clients.all(|client| !client.expired) {
        // This is only a notice, since the certificate may have been replaced in the meantime.
        let step = "install a new certificate in the program at that address; this lists those in the PKI folder:";
        findings.push(
            Finding::notice(Cause::ClientRefused)
                .because(refused)
                .outside(step)
                .next([observation.line("certs show", "")]),
        );
    }
    findings
}

/// The clients that members recently refused because of an expired certificate, one sentence each.
fn refused_clients(observation: &Observation<'_>) -> Vec<String> {
    let mut clients: BTreeMap<String, (usize, f64)> = BTreeMap::new();
    for journal in observation.journals() {
        for line in journal.near.journal.iter().filter(|line| line.age < RECENT) {
            if let Some(address) = expired_client(&line.message) {
                let (count, last) = clients.entry(address).or_insert((0, RECENT));
                (*count, *last) = (*count + 1, last.min(line.age));
            }
        }
    }
    let sentence = |(address, (count, last)): (String, (usize, f64))| {
        let times = common::text::count(count, "time");
        format!("a client at {address} was refused {times}, the last time {} ago", common::text::whole_seconds(last))
    };
    clients.into_iter().map(sentence).collect()
}
