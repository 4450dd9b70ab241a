//! The remedies of `repair`, for the findings that `explain` describes more precisely.

use super::view::ClusterView;
use crate::diagnosis::finding::{Finding, Fix, Remedy, Topic};
use crate::inventory::Host;

fn steps<'a>(findings: impl IntoIterator<Item = &'a Finding>) -> Option<Vec<Remedy>> {
    Some(findings.into_iter().flat_map(Finding::steps).cloned().collect::<Vec<_>>()).filter(|steps| !steps.is_empty())
}

impl ClusterView {
    /// What `repair` finds on a host.
    pub(super) fn advice_on(&self, host: &Host) -> Option<&Finding> {
        self.advice.iter().find(|finding| finding.host() == Some(&host.name))
    }

    /// The command that repairs the host's member, or the choices. `None` if `repair` has neither.
    pub(super) fn remedy(&self, host: &Host) -> Option<Vec<Remedy>> {
        steps(self.advice_on(host))
    }

    /// The remedy for wrong files, which a mere start leaves as they are, or else the deploy of the inventory's files.
    pub(super) fn remedy_or_deploy(&self, host: &Host, lead: &str) -> Vec<Remedy> {
        let advice = self.advice_on(host).filter(|finding| finding.fix() != Some(Fix::Start));
        steps(advice).unwrap_or_else(|| vec![self.deploy(lead)])
    }

    /// The remedy, or else only the command.
    pub(super) fn remedy_or_repair(&self, host: &Host) -> Vec<Remedy> {
        self.remedy(host).unwrap_or_else(|| vec![Remedy::REPAIR])
    }

    /// The remedies of all findings on a topic. `None` if there are none.
    pub(super) fn remedies(&self, topic: Topic) -> Option<Vec<Remedy>> {
        steps(self.advice.iter().filter(|finding| finding.topic == topic))
    }

    /// The finding of `repair` on a host, if the journals add nothing to it.
    pub(super) fn complete_advice(&self, host: &Host) -> Option<Finding> {
        let complete = self.advice_on(host).filter(|finding| !finding.kind.is_empty());
        complete.map(|finding| Finding { remedies: finding.steps().cloned().collect(), ..finding.clone() })
    }
}
