//! The remedies of `repair`, as the steps of a finding. Each finding has its own steps for what takes a person.

use super::finding::Step;
use super::view::ClusterView;
use crate::diagnosis::advice::{Finding, Fix, Remedy, Topic, command};
use crate::inventory::Host;

impl ClusterView {
    pub(super) fn repair(&self) -> Step {
        self.run("repair", "")
    }

    /// What `repair` finds on a host.
    pub(super) fn advice_on(&self, host: &Host) -> Option<&Finding> {
        self.advice.iter().find(|finding| finding.topic == Topic::Host && finding.subject == host.name)
    }

    /// The command that repairs the host's member, or the choices. `None` if `repair` has neither.
    pub(super) fn remedy(&self, host: &Host) -> Option<Vec<Step>> {
        Some(self.steps(self.advice_on(host)?)).filter(|steps| !steps.is_empty())
    }

    /// The same, or else the deploy that gives the host the inventory's files.
    pub(super) fn remedy_or_deploy(&self, host: &Host, advice: &str) -> Vec<Step> {
        self.remedy(host).unwrap_or_else(|| vec![Step::text(advice), self.deploy()])
    }

    /// The same, or else only the command.
    pub(super) fn remedy_or_repair(&self, host: &Host) -> Vec<Step> {
        self.remedy(host).unwrap_or_else(|| vec![self.repair()])
    }

    /// The steps of all findings on a topic. `None` if there are none.
    pub(super) fn remedies(&self, topic: Topic) -> Option<Vec<Step>> {
        let findings = self.advice.iter().filter(|finding| finding.topic == topic);
        Some(findings.flat_map(|finding| self.steps(finding)).collect::<Vec<_>>()).filter(|steps| !steps.is_empty())
    }

    fn steps(&self, finding: &Finding) -> Vec<Step> {
        if let Some(fix) = finding.fix().filter(|fix| *fix != Fix::Wait) {
            return vec![Step::text(format!("repair will {}:", fix.describe())), self.repair()];
        }
        let choice = |remedy: &Remedy| match remedy {
            Remedy::Choose(arguments, loss) => {
                Some([Step::text(format!("a choice that {loss}:")), Step::Command(command(&self.inventory, arguments))])
            }
            Remedy::Run(_) | Remedy::Outside(_) => None,
        };
        finding.remedies.iter().filter_map(choice).flatten().collect()
    }
}
