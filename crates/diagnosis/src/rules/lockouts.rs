//! Revocation lists that lock members out.

use crate::cause::Cause;
use crate::finding::Finding;
use crate::remedy::Fix;
use model::cluster::Cluster;
use model::cluster::presented::find_lockouts;

/// Returns a finding for each member whose list has a serial number that a member presents.
pub(super) fn diagnose_lockouts(cluster: &Cluster<'_>) -> Vec<Finding> {
    let lockouts = find_lockouts(cluster);
    let mut findings = Vec::new();
    for (host, facts) in cluster.observed() {
        let Some(serial) = facts.tls.revoked.intersection(&lockouts).next() else { continue };
        let finding = Finding::of(host, Cause::MemberRevoked { serial: serial.clone() })
            .because([format!(
                "etcd logs `certificate serial {serial} revoked`; it ignores which CA has issued that number"
            )])
            // A member with an unconfirmed change gets other files only with a restart.
            .run([Fix::EndLockout, Fix::RestoreFiles])
            .if_fix_fails("run `etcd-ha repair` on a machine with the CA key, which has to sign the shorter list");
        findings.push(finding);
    }
    findings
}
