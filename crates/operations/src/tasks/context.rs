//! The means by which a task changes a host, and what it learns meanwhile.

use common::boxed;
use hosts::fleet::{Fleet, TaskError};
use hosts::host::{Connection, Observer, Script};
use model::host::HostFacts;
use report::Event;
use std::cell::Cell;
use std::sync::Arc;
use std::time::Duration;

/// What a change on a host has shown.
#[derive(Debug, Default)]
pub struct Applied {
    /// The facts about the host after the last script, if that has returned them.
    pub facts: Option<Arc<HostFacts>>,
    /// Whether the task has to be verified before the next one.
    pub look_now: bool,
    /// The restarted process and its number of restarts by systemd, [`STEADY`](super::STEADY) before the task ended.
    pub sample: Option<(u32, u32)>,
}

/// The means by which a task changes a host.
pub struct TaskContext<'a> {
    /// The connection to the host.
    pub connection: &'a Connection,
    /// The name of the host.
    pub host: &'a str,
    /// The task's name, for progress messages.
    pub task: &'static str,
    /// Everything else.
    pub fleet: &'a Fleet,
    /// Observes the host after each script.
    pub observer: Observer<'a>,
    /// These three become [`Applied`].
    pub facts: Cell<Option<HostFacts>>,
    pub look_now: Cell<bool>,
    pub sample: Cell<Option<(u32, u32)>>,
}

impl TaskContext<'_> {
    /// Runs a script on the host, and ignores its output.
    pub(super) async fn run(&self, script: Script<'_>) -> Result<(), TaskError> {
        self.output(script).await.map(drop)
    }

    /// Runs a script on the host, keeps the new facts, and returns the script's output.
    pub(super) async fn output(&self, script: Script<'_>) -> Result<String, TaskError> {
        self.output_and_watch_process(script, Duration::ZERO).await
    }

    /// Like [`Self::output`], but watches the member's process for the time `watch_for` after the script has ended.
    /// If the process ends in that time, no facts are kept.
    #[boxed(?Send)]
    pub(super) async fn output_and_watch_process<'s>(
        &'s self,
        script: Script<'s>,
        watch_for: Duration,
    ) -> Result<String, TaskError> {
        // A task may go on after a script that failed half-way.
        self.facts.set(None);
        let (output, facts) = self.observer.after(self.connection, script, watch_for).await?;
        self.facts.set(facts);
        Ok(String::from_utf8_lossy(&output).into_owned())
    }

    /// A function that reports how many of `total` bytes are uploaded.
    pub(super) fn upload_progress(&self, message: String, total: u64) -> Arc<dyn Fn(u64) + Send + Sync> {
        let (reporter, host, task) = (self.fleet.reporter.clone(), self.host.to_owned(), self.task);
        Arc::new(move |done| reporter.emit(Event::progress(&host, task, &message, Some(done), Some(total))))
    }

    /// Reports progress.
    pub fn progress(&self, message: impl Into<String>) {
        self.fleet.progress(self.host, self.task, message);
    }
}
