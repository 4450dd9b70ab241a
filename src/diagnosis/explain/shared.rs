//! The remedies of `repair`, as the steps of a finding.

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

    /// The same for wrong files, which a mere start leaves as they are.
    pub(super) fn remedy_for_files(&self, host: &Host) -> Option<Vec<Step>> {
        self.remedy(host).filter(|_| self.advice_on(host).and_then(Finding::fix) != Some(Fix::Start))
    }

    /// The same, or else the deploy that gives the host the inventory's files.
    pub(super) fn remedy_or_deploy(&self, host: &Host, advice: &str) -> Vec<Step> {
        self.remedy_for_files(host).unwrap_or_else(|| vec![Step::text(advice), self.deploy()])
    }

    /// The remedy, or else only the command.
    pub(super) fn remedy_or_repair(&self, host: &Host) -> Vec<Step> {
        self.remedy(host).unwrap_or_else(|| vec![self.repair()])
    }

    /// The steps of all findings on a topic. `None` if there are none.
    pub(super) fn remedies(&self, topic: Topic) -> Option<Vec<Step>> {
        let findings = self.advice.iter().filter(|finding| finding.topic == topic);
        Some(findings.flat_map(|finding| self.steps(finding)).collect::<Vec<_>>()).filter(|steps| !steps.is_empty())
    }

    fn steps(&self, finding: &Finding) -> Vec<Step> {
        let fix = finding.fix();
        let mut steps = match fix {
            Some(Fix::Wait) | None => Vec::new(),
            Some(fix) => vec![Step::text(format!("repair will {}:", fix.describe())), self.repair()],
        };
        for remedy in &finding.remedies {
            match remedy {
                Remedy::Choose(arguments, loss) => steps.extend([
                    Step::text(format!("a choice that {loss}:")),
                    Step::Command(command(&self.inventory, arguments)),
                ]),
                Remedy::Outside(step) if fix.is_none() => steps.push(Step::text(step)),
                // Beside a fix, these steps say where to look if it fails, which the evidence shows already.
                Remedy::Outside(_) | Remedy::Run(_) => {}
            }
        }
        steps
    }
}
