//! The results of a soak test, as a table.

use super::schedule::{Fault, Operation, Round};
use std::fmt::Write as _;
use std::time::Duration;

/// The result of one round.
#[derive(Clone, Debug)]
pub struct Outcome {
    pub round: Round,
    /// Whether the controller was killed before it finished.
    pub killed: bool,
    /// The number of further runs until one succeeded.
    pub tries: usize,
    /// The number of further runs that were stopped by the lock of the killed one.
    pub locked: usize,
    pub acknowledged: usize,
    pub lost: usize,
    /// The number of avoidable losses of the quorum.
    pub quorum_lost: usize,
    /// How often a host fault coincided with the restart of another member.
    pub coincidences: usize,
    pub gap: Duration,
    pub took: Duration,
    /// The error, if the round failed.
    pub failure: Option<String>,
}

impl Outcome {
    pub fn of(round: Round) -> Self {
        Self {
            round,
            killed: false,
            tries: 0,
            locked: 0,
            acknowledged: 0,
            lost: 0,
            quorum_lost: 0,
            coincidences: 0,
            gap: Duration::ZERO,
            took: Duration::ZERO,
            failure: None,
        }
    }
}

pub struct Report {
    /// The command that repeats these rounds.
    pub command: String,
    pub versions: Vec<String>,
    pub labs: usize,
    pub took: Duration,
    pub outcomes: Vec<Outcome>,
}

const HOST_FAULTS: [(Option<Fault>, &str); 3] = [
    (None, "no host fault"),
    (Some(Fault::Power), "a host without power"),
    (Some(Fault::Link), "a host without network"),
];

/// Explains the table.
const EXPLANATION: &str = "
**Converged**: the same command succeeded in the end. All members run the expected version and setting, hold the same data
and all keys, and a further `deploy` has nothing to do.

**Keys**: one client per member writes all the time, each key once. A key is lost if its write was acknowledged and any member lacks
it. A round also fails if a key has another value or revision than written.

**Avoidable quorum loss**: fewer than two of the first three members ran on reachable hosts, checked 50 times per second, or no write was
acknowledged for 5 s. A host fault within 5 s of another member's restart is not avoidable, and is counted separately. Within 10 s of
a host fault, the limit for writes is 10 s, and applies only if another member was stopped.

**Runs**: the number of runs after the killed one until all members were healthy. Without a host fault, the first one must
succeed. While a host is off or without network, a run may fail, but must name the host. Runs that were stopped by the lock of the
killed run do not count.

**Restore, undo and recover** must lose exactly the writes that came after the backup, came after the restore, or never reached the
survivor. These do not count as lost. All clients must move to one new cluster, and their revision may fall only with a warning. Gaps
and quorum losses do not count from the run that stops the members to the end of the run that opens them to clients. A run that
refuses because the killed one was complete counts as a success.
";

fn longest_gap(outcomes: &[&Outcome]) -> Duration {
    outcomes.iter().map(|outcome| outcome.gap).max().unwrap_or_default()
}

impl Report {
    fn fault(outcome: &Outcome) -> Option<Fault> {
        outcome.round.host_fault.as_ref().map(|host_fault| host_fault.fault)
    }

    pub fn failures(&self) -> impl Iterator<Item = &Outcome> {
        self.outcomes.iter().filter(|outcome| outcome.failure.is_some())
    }

    pub fn markdown(&self) -> String {
        let Self { command, versions, labs, took, outcomes } = self;
        let sum = |of: fn(&Outcome) -> usize| outcomes.iter().map(of).sum::<usize>();
        let mut text = String::from("| | |\n|---|---|\n");
        let mut line = |name: &str, value: String| {
            let _ = writeln!(text, "| {name} | {value} |");
        };
        line("repeat with", format!("`{command}`"));
        line("etcd", versions.join(", "));
        line("rounds", outcomes.len().to_string());
        line("killed before the end", sum(|outcome| outcome.killed.into()).to_string());
        line("converged", (outcomes.len() - self.failures().count()).to_string());
        line("keys acknowledged", sum(|outcome| outcome.acknowledged).to_string());
        line("keys lost", sum(|outcome| outcome.lost).to_string());
        line("avoidable quorum losses", sum(|outcome| outcome.quorum_lost).to_string());
        line("host faults during another member's restart", sum(|outcome| outcome.coincidences).to_string());
        line("runs stopped by the killed run's lock", sum(|outcome| outcome.locked).to_string());
        for (fault, name) in HOST_FAULTS {
            let these: Vec<_> = outcomes.iter().filter(|outcome| Self::fault(outcome) == fault).collect();
            if !these.is_empty() {
                line(&format!("longest gap, {name}"), format!("{:.2} s", longest_gap(&these).as_secs_f64()));
            }
        }
        line("duration", format!("{} min {} s, {labs} at once", took.as_secs() / 60, took.as_secs() % 60));
        text += "\n| operation | host fault | rounds | converged | after 1 run | after 2 runs | after more runs | longest gap |\n";
        text += "|---|---|---|---|---|---|---|---|\n";
        for operation in Operation::ALL {
            for (fault, name) in HOST_FAULTS {
                let of = |outcome: &&Outcome| outcome.round.operation == operation && Self::fault(outcome) == fault;
                let these: Vec<_> = outcomes.iter().filter(of).collect();
                if these.is_empty() {
                    continue;
                }
                let count = |holds: &dyn Fn(&Outcome) -> bool| these.iter().filter(|outcome| holds(outcome)).count();
                let converged = |outcome: &Outcome| outcome.failure.is_none();
                let _ = writeln!(
                    text,
                    "| {operation} | {name} | {} | {} | {} | {} | {} | {:.2} s |",
                    these.len(),
                    count(&converged),
                    count(&|outcome| converged(outcome) && outcome.tries == 1),
                    count(&|outcome| converged(outcome) && outcome.tries == 2),
                    count(&|outcome| converged(outcome) && outcome.tries > 2),
                    longest_gap(&these).as_secs_f64(),
                );
            }
        }
        text += EXPLANATION;
        for outcome in self.failures() {
            let why = outcome.failure.as_deref().unwrap_or_default();
            let _ = writeln!(text, "\n- {}: {}", outcome.round, why.lines().next().unwrap_or_default());
        }
        text
    }
}

pub fn the_report_counts_the_results_of_each_kind_of_round() {
    use super::schedule::HostFault;
    let outcome = |number, operation, fault: Option<Fault>, tries, gap| {
        let host_fault = fault.map(|fault| HostFault { fault, host: 2, at: 0.25, lasts: Duration::from_secs(3) });
        let round = Round { number, operation, host: 1, kill: 0.5, at_line: false, host_fault };
        Outcome {
            killed: number != 3,
            tries,
            locked: number - 1,
            acknowledged: 100 * number,
            gap: Duration::from_millis(gap),
            ..Outcome::of(round)
        }
    };
    let mut report = Report {
        command: "make soak N=3 SEED=7".to_owned(),
        versions: vec!["3.4.23".to_owned(), "3.5.16".to_owned()],
        labs: 2,
        took: Duration::from_secs(61),
        outcomes: vec![
            outcome(1, Operation::Change, None, 1, 20),
            outcome(2, Operation::Change, None, 2, 1230),
            outcome(3, Operation::FirstDeploy, Some(Fault::Power), 4, 2500),
        ],
    };
    let expected = "\
| | |
|---|---|
| repeat with | `make soak N=3 SEED=7` |
| etcd | 3.4.23, 3.5.16 |
| rounds | 3 |
| killed before the end | 2 |
| converged | 3 |
| keys acknowledged | 600 |
| keys lost | 0 |
| avoidable quorum losses | 0 |
| host faults during another member's restart | 0 |
| runs stopped by the killed run's lock | 3 |
| longest gap, no host fault | 1.23 s |
| longest gap, a host without power | 2.50 s |
| duration | 1 min 1 s, 2 at once |

| operation | host fault | rounds | converged | after 1 run | after 2 runs | after more runs | longest gap |
|---|---|---|---|---|---|---|---|
| first deploy | a host without power | 1 | 1 | 0 | 0 | 1 | 2.50 s |
| setting change | no host fault | 2 | 2 | 1 | 1 | 0 | 1.23 s |
";
    assert_eq!(report.markdown(), format!("{expected}{EXPLANATION}"));
    report.outcomes[1].lost = 3;
    report.outcomes[1].quorum_lost = 1;
    report.outcomes[1].failure = Some("acknowledged, but missing: a, b, c\nmore".to_owned());
    let text = report.markdown();
    for line in [
        "| converged | 2 |",
        "| keys lost | 3 |",
        "| avoidable quorum losses | 1 |",
        "| setting change | no host fault | 2 | 1 | 1 | 0 | 0 | 1.23 s |",
        "- round 2: setting change, killed at 50.0 %: acknowledged, but missing: a, b, c",
    ] {
        assert!(text.lines().any(|one| one == line), "{line:?} is not in\n{text}");
    }
    assert!(!text.contains("c\nmore"));
}
