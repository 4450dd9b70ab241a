//! Members whose names other hosts cannot resolve. Open connections hide that until the member restarts.

use crate::cause::Cause;
use crate::finding::Finding;
use crate::observation::Observation;
use crate::probes::UNRESOLVED_HINT;

/// Puts a finding for each such member first, and makes effects of what etcd's log and the probes say about that member.
pub(super) fn add_unresolved_names(observation: &Observation<'_>, findings: &mut Vec<Finding>) {
    for member in &observation.cluster.inventory.hosts {
        let lookups = observation.details.unresolved_names.iter().filter(|lookup| lookup.member == member.name);
        let hosts: Vec<String> = lookups.map(|lookup| lookup.on.clone()).collect();
        if hosts.is_empty() {
            continue;
        }
        // etcd blames the certificate if the lookup of a name in it fails.
        let is_about_member = |finding: &Finding| finding.subject.name() == member.name;
        findings
            .retain(|finding| !(is_about_member(finding) && matches!(finding.cause, Cause::NameNotCertified { .. })));
        for finding in findings.iter_mut().filter(|finding| is_about_member(finding)) {
            if matches!(finding.cause, Cause::BrokenLink | Cause::NotServing(_) | Cause::OutsideQuorum) {
                finding.demote();
            }
        }
        let cause = Cause::NameUnresolved { name: member.peer_address().to_owned(), hosts };
        let serves = observation.cluster.node(member).serves();
        let finding = if serves { Finding::notice(cause).on(member) } else { Finding::of(member, cause) };
        findings.insert(0, finding.outside(UNRESOLVED_HINT));
    }
}
