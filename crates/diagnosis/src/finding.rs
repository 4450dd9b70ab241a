//! What is wrong with a cluster, and what helps. `status` summarizes findings, `explain` prints them, and `repair` applies their fixes.

use super::cause::Cause;
use super::command::Command;
use super::manual_step::ManualStep;
use super::remedy::{Fix, Remedy};
use model::inventory::Host;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Severity {
    /// Something does not work, or will not work after the next restart.
    Fault,
    /// Everything works, but the user should know.
    Notice,
    /// It follows from another finding. Only the member's row in `status` shows it.
    Effect,
}

/// What a finding is about.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Subject {
    Cluster,
    /// A host of the inventory, or its member.
    Host(String),
    /// A member that the inventory lacks, as `NAME=ADDRESS`.
    Outsider(String),
}

impl Subject {
    /// Empty for the cluster.
    #[must_use]
    pub fn name(&self) -> &str {
        match self {
            Self::Cluster => "",
            Self::Host(name) | Self::Outsider(name) => name,
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Finding {
    pub subject: Subject,
    pub severity: Severity,
    pub cause: Cause,
    /// One sentence each, the most telling first.
    pub evidence: Vec<String>,
    /// The one that loses least comes first. Empty if only the remedy of another finding helps.
    pub remedies: Vec<Remedy>,
}

impl Finding {
    /// A fault of the whole cluster.
    pub fn fault(cause: Cause) -> Self {
        Self { subject: Subject::Cluster, severity: Severity::Fault, cause, evidence: Vec::new(), remedies: Vec::new() }
    }

    pub fn notice(cause: Cause) -> Self {
        Self { severity: Severity::Notice, ..Self::fault(cause) }
    }

    /// A fault of a host.
    pub fn of(host: &Host, cause: Cause) -> Self {
        Self::fault(cause).on(host)
    }

    pub fn on(self, host: &Host) -> Self {
        Self { subject: Subject::Host(host.name.clone()), ..self }
    }

    pub fn because(mut self, evidence: impl IntoIterator<Item = String>) -> Self {
        self.evidence.extend(evidence);
        self
    }

    pub fn next(mut self, remedies: impl IntoIterator<Item = Remedy>) -> Self {
        self.remedies.extend(remedies);
        self
    }

    pub fn run(self, fixes: impl IntoIterator<Item = Fix>) -> Self {
        self.next(fixes.into_iter().map(Remedy::Repair))
    }

    pub fn choose(self, command: Command, loss: impl Into<String>) -> Self {
        self.next([Remedy::Choose(command, loss.into())])
    }

    /// Adds a step that only a person can take.
    pub fn by_hand(self, step: ManualStep, words: impl Into<String>) -> Self {
        self.next([Remedy::Manual(step, words.into())])
    }

    pub fn outside(self, step: impl Into<String>) -> Self {
        self.next([Remedy::text(step)])
    }

    pub fn if_fix_fails(self, step: impl Into<String>) -> Self {
        self.next([Remedy::IfFixFails(step.into())])
    }

    /// Replaces the cause by a more precise one, whose evidence and steps come first. The fixes stay.
    pub fn refined_by(mut self, precise: Self) -> Self {
        // Without a fix, the general step would stand beside the precise ones, and call the cause unknown.
        if !self.has_active_fix() && !precise.remedies.is_empty() {
            self.remedies.retain(|remedy| !matches!(remedy, Remedy::IfFixFails(_)));
        }
        Self { subject: self.subject, ..precise }.because(self.evidence).next(self.remedies)
    }

    /// Drops the fixes and the commands, since another finding has to be dealt with first.
    pub fn postpone(&mut self) {
        self.remedies.retain(|remedy| {
            matches!(remedy, Remedy::Manual(..) | Remedy::Hint(_) | Remedy::Outside(_) | Remedy::Shell(_))
        });
    }

    /// Marks the finding as the effect of another one, which has the remedy.
    pub fn demote(&mut self) {
        self.severity = Severity::Effect;
        self.remedies.clear();
    }

    pub fn is_fault(&self) -> bool {
        self.severity == Severity::Fault
    }

    pub fn host(&self) -> Option<&str> {
        if let Subject::Host(name) = &self.subject { Some(name) } else { None }
    }

    /// The first remedy that needs no decision.
    pub fn fix(&self) -> Option<Fix> {
        self.remedies.iter().find_map(|remedy| if let Remedy::Repair(fix) = remedy { Some(*fix) } else { None })
    }

    /// Whether `repair` does more about the finding than wait.
    pub fn has_active_fix(&self) -> bool {
        self.fix().is_some_and(|fix| fix != Fix::Wait)
    }

    /// The remedies that a user can follow now.
    pub fn steps(&self) -> impl Iterator<Item = &Remedy> {
        let next_fix = self.fix().filter(|fix| *fix != Fix::Wait);
        self.remedies.iter().filter(move |remedy| match remedy {
            Remedy::Repair(fix) => Some(*fix) == next_fix,
            Remedy::IfFixFails(_) => next_fix.is_none(),
            _ => true,
        })
    }

    pub fn headline(&self) -> String {
        match &self.subject {
            Subject::Cluster => self.cause.to_string(),
            Subject::Host(name) | Subject::Outsider(name) => format!("{name}: {}", self.cause),
        }
    }

    /// The cause, and then what `repair` does or else what the user can do. `file` is the inventory's path, quoted for a shell.
    pub fn lines(&self, file: &str) -> Vec<String> {
        let mut lines = vec![self.headline()];
        if let Some(fix) = self.fix() {
            lines.push(Remedy::Repair(fix).line(file));
            return lines;
        }
        // The user needs both sides of a dispute to choose.
        let shown = if matches!(self.cause, Cause::OwnWrites | Cause::Split(_)) { usize::MAX } else { 1 };
        lines.extend(self.evidence.iter().take(shown).map(|text| common::text::one_line(text)));
        lines.extend(self.remedies.iter().map(|remedy| remedy.line(file)));
        lines
    }

    /// Whole lines, with indented remedies.
    pub fn text(&self, file: &str) -> String {
        self.lines(file).join("\n    ") + "\n"
    }
}

/// The lines after a refusal. The refusal's own hint weighs the choices for a single host.
#[must_use]
pub fn after_refusal(findings: &[Finding], file: &str) -> Vec<String> {
    let mut text = String::new();
    for mut finding in findings.iter().filter(|finding| finding.is_fault()).cloned() {
        if finding.host().is_some() {
            finding.remedies.retain(|remedy| !matches!(remedy, Remedy::Choose(..)));
        }
        finding.evidence.clear();
        text += &finding.text(file);
    }
    if !text.is_empty() {
        let repair = Command::Repair.line(file);
        text += &format!("`{repair}` applies every fix that cannot lose data, and lists the choices for the rest");
    }
    text.lines().map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn precise_steps_replace_the_general_one_unless_a_fix_comes_first() {
        let general = Remedy::IfFixFails("the cause is unknown".to_owned());
        for (fix, precise_step, keeps_general) in
            [(Fix::Wait, Some("edit"), false), (Fix::Wait, None, true), (Fix::Start, Some("edit"), true)]
        {
            let vague = Finding::fault(Cause::NotReady).run([fix]).next([general.clone()]);
            let precise = Finding::fault(Cause::ProgramReplaced).next(precise_step.map(Remedy::text));
            let refined = vague.refined_by(precise);
            assert_eq!(refined.remedies.contains(&general), keeps_general, "{refined:?}");
        }
    }
}
