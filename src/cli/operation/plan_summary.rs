//! Repeats what is at stake below a plan whose beginning has scrolled away when its question appears.

use model::cluster::Change;
use model::cluster::health::quorum;
use operations::Planned;
use operations::engine::Pending;
use report::{count, fold, one_line};

/// The part of a small terminal that the user sees above a question.
const SCREEN_COLUMNS: usize = 80;
const SCREEN_LINES: usize = 19;

/// Returns a summary to print between `plan_text` and the question. It is empty if the plan and the warnings before it fit on
/// a small screen.
pub(super) fn summarize_long_plan(cluster: &str, passes: &[Planned], plan_text: &str) -> String {
    let mut stakes = Stakes::default();
    for planned in passes {
        stakes.add_pass(planned);
    }
    if fits_on_screen(&format!("{}\n{plan_text}", stakes.warnings.join("\n"))) {
        return String::new();
    }
    format!("\n{}", stakes.render(cluster))
}

/// Whether all of `text` stays visible on a small terminal once its long lines are wrapped.
fn fits_on_screen(text: &str) -> bool {
    fold(text, SCREEN_COLUMNS).lines().count() <= SCREEN_LINES
}

/// What a run puts at risk.
#[derive(Default)]
struct Stakes {
    disruptions: Vec<Disruption>,
    /// The number of voting members now, and after each member that joins or leaves.
    voter_counts: Vec<usize>,
    warnings: Vec<String>,
}

/// A step that interrupts a member or touches data, with the hosts on which it happens.
struct Disruption {
    action: String,
    hosts: Vec<String>,
}

impl Stakes {
    /// Adds the risks of one playbook run. Several runs may have the same warning, which is kept once.
    fn add_pass(&mut self, planned: &Planned) {
        for step in &planned.plan.pending {
            self.add_step(step);
        }
        self.voter_counts.extend(&planned.plan.votes);
        self.voter_counts.dedup();
        let mut warnings = planned.pass.warnings.clone();
        for effect in &planned.pass.client_effects {
            warnings.push(format!("{}: {effect}", effect.hosts.join(", ")));
        }
        for warning in warnings {
            if !self.warnings.contains(&warning) {
                self.warnings.push(warning);
            }
        }
    }

    /// Adds a step of the plan if it is disruptive. Hosts with the same action share an entry, to keep the summary short.
    fn add_step(&mut self, step: &Pending) {
        let Some(action) = name_disruption(step) else { return };
        let Some(known) = self.disruptions.iter_mut().find(|known| known.action == action) else {
            self.disruptions.push(Disruption { action: action.to_owned(), hosts: vec![step.host.clone()] });
            return;
        };
        if !known.hosts.contains(&step.host) {
            known.hosts.push(step.host.clone());
        }
    }

    /// Returns the summary as text. Warnings that would push its beginning off the screen are only counted.
    fn render(&self, cluster: &str) -> String {
        let mut text = format!("{cluster}: in short\n");
        for Disruption { action, hosts } in &self.disruptions {
            let is_cluster_wide = *hosts == ["controller"];
            let prefix = if is_cluster_wide { String::new() } else { format!("{}: ", hosts.join(", ")) };
            text += &format!("  {prefix}{}\n", one_line(action));
        }
        if self.disruptions.is_empty() {
            text += "  none of these steps stops a member\n";
        }
        text += &describe_voters(&self.voter_counts);
        for (index, warning) in self.warnings.iter().enumerate() {
            let warning_line = format!("warning: {}\n", one_line(warning));
            let count_line = format!("see above for {}\n", count(self.warnings.len() - index, "more warning"));
            if !fits_on_screen(&format!("{text}{warning_line}{count_line}")) {
                return text + &count_line;
            }
            text += &warning_line;
        }
        text
    }
}

/// Returns two lines on how the number of voting members changes step by step, and with it the number of members that may
/// fail. The text is empty if there are no steps.
pub(super) fn describe_voters(voter_counts: &[usize]) -> String {
    if voter_counts.is_empty() {
        return String::new();
    }
    let voters: Vec<String> = voter_counts.iter().map(ToString::to_string).collect();
    let tolerated: Vec<String> =
        voter_counts.iter().map(|count| count.saturating_sub(quorum(*count)).to_string()).collect();
    format!("voters: {}\nfailures that the cluster tolerates: {}\n", voters.join(" → "), tolerated.join(" → "))
}

/// Says in a few words how a step of a plan disturbs members, data or clients. Returns `None` for a step that does not.
fn name_disruption(step: &Pending) -> Option<&str> {
    match step.change {
        // The step's own words name the member or the version.
        Change::RemoveMember | Change::Downgrade => Some(&step.summary.text),
        Change::Retire => Some("retire the old member, and put its data aside"),
        Change::DeleteData | Change::DiscardOld => Some("delete data"),
        Change::AddMember => Some("add a new member"),
        Change::MoveMember => Some("change the member's peer address"),
        Change::Stop => Some("stop etcd"),
        Change::Restart => Some("restart etcd"),
        Change::ForceRestart | Change::Crash => Some("kill etcd, and start it again"),
        Change::Reboot => Some("reboot"),
        Change::Defragment => Some("defragment the database"),
        Change::Compact => Some("drop old revisions"),
        Change::WriteKeys => Some("write keys"),
        Change::Users => Some("change etcd's users, their rights or authentication"),
        Change::CloseConnections => Some("close the clients' connections"),
        Change::Fetch
        | Change::MarkConnections
        | Change::Harmless
        | Change::Stage
        | Change::Activate
        | Change::RollBack
        | Change::Confirm
        | Change::AllowWrites
        | Change::DisarmCorrupt
        | Change::MoveLeadership
        | Change::Promote
        | Change::Start
        | Change::StartDependents
        | Change::Resume => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use operations::tasks::Summary;

    #[test]
    fn the_summary_has_each_disruption_once_and_stays_on_the_screen() {
        let mut stakes = Stakes { voter_counts: vec![3, 2], ..Stakes::default() };
        for (host, change, text) in [
            ("node01", Change::Stage, "upload etcd"),
            ("controller", Change::RemoveMember, "remove member `node03`"),
            ("node01", Change::Restart, "restart for 3.6"),
            ("node02", Change::Restart, "restart for 3.6"),
            ("node01", Change::Restart, "restart for 3.7"),
        ] {
            let summary = Summary::new(text);
            stakes.add_step(&Pending { host: host.into(), task: String::new(), change, summary });
        }
        let expected = "prod: in short
  remove member `node03`
  node01, node02: restart etcd
voters: 3 → 2
failures that the cluster tolerates: 1 → 0
";
        assert_eq!(stakes.render("prod"), expected);

        stakes.warnings = vec!["two lines ".repeat(10); 30];
        let text = stakes.render("prod");
        assert!(fits_on_screen(&text) && text.starts_with(expected), "{text}");
        assert!(text.ends_with("see above for 24 more warnings\n"), "{text}");
    }

    #[test]
    fn only_a_plan_that_scrolls_gets_a_summary() {
        assert_eq!(summarize_long_plan("prod", &[], &"step\n".repeat(10)), "");
        let wrapped_step = "step ".repeat(20) + "\n";
        assert_ne!(summarize_long_plan("prod", &[], &wrapped_step.repeat(10)), "");
    }
}
