//! The health of the cluster as users see it. The gate counts only the members that a run reaches through their own hosts.

use super::{ClusterHealth, MemberProbe};
use crate::cluster::problem::Problem;
use crate::host::OtherHost;
use etcd::api::Report;

impl ClusterHealth {
    /// The health with the answers that members have given through other hosts. One of another cluster does not count.
    #[must_use]
    pub fn with_relayed(&self, answers: &[(OtherHost, Option<Report>)]) -> Self {
        let mut probes: Vec<MemberProbe> = self.members.iter().map(|member| member.probe.clone()).collect();
        for probe in probes.iter_mut().filter(|probe| probe.report.is_err()) {
            let answer = answers.iter().find(|(host, _)| host.name == probe.host);
            if let Some((_, Some(report))) = answer
                && self.reports().all(|(_, other)| other.status.cluster == report.status.cluster)
            {
                probe.report = Ok(report.clone());
            }
        }
        self.with_probes(probes)
    }

    /// The health without a host that has no member.
    #[must_use]
    pub fn without(&self, host: &str) -> Self {
        self.with_probes(
            self.members.iter().map(|member| member.probe.clone()).filter(|probe| probe.host != host).collect(),
        )
    }

    /// Keeps all that the probes do not show.
    fn with_probes(&self, probes: Vec<MemberProbe>) -> Self {
        let mut health = Self { refused_admin: self.refused_admin.clone(), ..Self::of(probes) };
        // A port that is not deployed yet is no problem.
        health.problems.retain(|problem| !matches!(problem, Problem::Moved { .. }) || self.problems.contains(problem));
        let failures = self.problems.iter().filter_map(|problem| match problem {
            Problem::UnknownMember { id, failure, .. } => Some((*id, failure.clone())),
            _ => None,
        });
        health.with_unknown(&failures.collect()).with_findings(&self.findings())
    }
}
