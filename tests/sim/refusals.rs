//! Breaks a cluster, previews commands that do not fit, and then previews what their refusals advise.

use crate::breakage::{BREAKAGES, SPARE};
use crate::command::Command;
use crate::host_files::{Variant, place_of_name};
use crate::invariants::Violation;
use crate::previews::find_fresh_host;
use crate::random::Random;
use crate::runner::Runner;
use crate::screens::Reader;
use crate::sequence::{Sequence, take_backup};
use common::error::{ExitStatus, Explain as _};
use diagnosis::command::Command as Printed;
use hosts::fleet::TaskError;
use operations::{Data, NotStarted, Request};

/// Consecutive seeds go through all faults. Some histories have a second one.
pub fn run_refusal(runner: &Runner, seed: u64, with_trace: bool) -> (Option<Violation>, String) {
    let mut random = Random::new(seed);
    let size = random.pick(&[1, 3, 3, 3, 5]);
    let host = random.below(size);
    let mut faults = vec![(usize::try_from(seed).unwrap() % BREAKAGES.len(), host)];
    if random.percent(50) {
        faults.push((random.below(BREAKAGES.len()), random.below(size)));
    }
    runner.on_cluster(size, random.next(), with_trace, async |sequence| {
        sequence.pause(1000).await;
        let hosts = sequence.hosts();
        take_backup(&mut sequence.site.borrow_mut(), &hosts);
        sequence.break_cluster(&faults).await;
        let other = (host + 1) % size;
        for command in [
            Command::Deploy { prune: false },
            Command::Stop(Some(other)),
            Command::Remove { host: other, forget: false },
            Command::Replace { host, with: None },
            Command::Restore { data: Data::Survivor { from: None }, without: Vec::new() },
        ] {
            sequence.check_refusals_of(&command).await;
        }
    })
}

fn is_refusal(exit: ExitStatus) -> bool {
    matches!(exit, ExitStatus::Refused | ExitStatus::Usage)
}

impl Sequence<'_> {
    async fn check_refusals_of(&self, command: &Command) {
        let inventory = self.runner.cache.parsed(&self.site.borrow().inventory);
        for error in self.errors_of(command.request(inventory.clone(), 0)).await {
            for advised in error.refusal().iter().flat_map(|refusal| refusal.commands()) {
                let request = match advised {
                    // It starts the members that can start, whatever it says about the others.
                    Printed::Start(limit) if limit.is_empty() => continue,
                    Printed::Start(limit) => {
                        Request { limit: limit.clone(), ..Command::Playbook("start").request(inventory.clone(), 0) }
                    }
                    // The user puts a new host in place of `NAME=ADDRESS`.
                    Printed::ReplaceWithNew(old) => {
                        let host = place_of_name(old);
                        // Two faults can use up all simulated hosts. The spare one at least has no data.
                        let new_host = find_fresh_host(self).unwrap_or(SPARE);
                        Command::Replace { host, with: Some(new_host) }.request(inventory.clone(), 0)
                    }
                    other => Command::printed(other).request(inventory.clone(), 0),
                };
                let errors = self.errors_of(request).await;
                if let Some(next) = errors.last()
                    && is_refusal(next.exit())
                    && (*advised != Printed::Repair || self.is_repair_refused().await)
                {
                    let what =
                        format!("{command:?} ends with `{error}`, and advises `{advised}`, which is refused: {next}");
                    self.site.borrow_mut().invariants.report(13, what);
                }
            }
        }
    }

    /// Runs a repair on a copy. Its preview ends at a refused fix, but the run goes on with the next one.
    async fn is_repair_refused(&self) -> bool {
        self.twin().run(&Command::Repair, true).await.is_none_or(is_refusal)
    }

    async fn errors_of(&self, request: Request) -> Vec<TaskError> {
        let (twin, request) = (self.twin(), Request { dry_run: true, ..request });
        match self.runner.execute(&twin.site, &request, Variant::Base, &Reader::default(), &twin.shared).await {
            Some(Ok(outcome)) => outcome.run.failures.into_iter().map(|failure| failure.source).collect(),
            Some(Err(NotStarted::Failed(error))) => vec![error],
            _ => Vec::new(),
        }
    }
}
