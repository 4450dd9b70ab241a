//! Runs asynchronous work that Ctrl-C can stop.
//!
//! The first Ctrl-C asks the work to stop after the current task, the second one ends it immediately. If a question is
//! open on the terminal, the first one ends the work immediately. SIGTERM and SIGHUP count as Ctrl-C, unless `nohup`
//! made the process ignore SIGHUP.

use crate::cli::failure::Aborted;
use crate::cli::terminal::ask::Asker;
pub(crate) use operations::engine::unless_stopped;
use report::{Event, Reporter};
use std::process::{Command, Stdio};
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::watch;

/// Runs `work` on a new runtime. The flag that `work` gets is set by the first Ctrl-C.
pub(crate) fn run<T>(
    reporter: Option<&Reporter>,
    asker: Option<&Asker>,
    work: impl AsyncFnOnce(watch::Receiver<bool>) -> T,
) -> Result<T, Aborted> {
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
    let interruptible = async {
        let (stop, stopped) = watch::channel(false);
        let work = work(stopped);
        tokio::pin!(work);
        // Install the handlers before any question, so that an interrupt always restores the terminal.
        let (mut interrupt, mut terminate) = (signal(SignalKind::interrupt())?, signal(SignalKind::terminate())?);
        let mut hangup = if ignores_hangup() { None } else { Some(signal(SignalKind::hangup())?) };
        loop {
            let is_hangup = tokio::select! {
                done = &mut work => return Ok(done),
                _ = interrupt.recv() => false,
                _ = terminate.recv() => false,
                () = hung_up(&mut hangup) => true,
            };
            let cancelled_question = asker.is_some_and(Asker::cancel);
            let repeated = stop.send_replace(true);
            // The shell and the kernel can both report a closed terminal, and systemd sends SIGTERM first.
            if repeated && is_hangup && !cancelled_question {
                continue;
            }
            if repeated || cancelled_question {
                return Err(Aborted::Interrupted);
            }
            if let Some(reporter) = reporter {
                let message = "stopping after the task in hand; press Ctrl-C again to leave at once".to_owned();
                reporter.emit(Event::Warning { host: None, message });
            }
        }
    };
    let result = runtime.block_on(interruptible);
    // Do not wait for threads that a download or a name resolution may still block.
    runtime.shutdown_background();
    result
}

async fn hung_up(signal: &mut Option<Signal>) {
    match signal {
        Some(signal) => _ = signal.recv().await,
        None => std::future::pending().await,
    }
}

/// Whether the process was started with SIGHUP ignored. A handler would override that.
fn ignores_hangup() -> bool {
    // A child inherits that, and safe Rust has no other portable way to ask.
    let mut shell = Command::new("/bin/sh");
    shell.args(["-c", "kill -s HUP $$"]).env_clear().stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    shell.status().is_ok_and(|status| status.success())
}
