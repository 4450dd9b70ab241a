//! Passes events from the engine to the sinks.

use super::throttle::Throttle;
use super::{Event, ReportError};
use std::convert::Infallible;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::{Builder, JoinHandle};
use std::time::{Duration, Instant};
use time::OffsetDateTime;

/// The interval at which sinks can redraw what depends on the time.
const TICK: Duration = Duration::from_millis(100);

/// The time limit of a flush.
const FLUSH: Duration = Duration::from_secs(2);

/// If more events than this are waiting, for example because the terminal is stopped, progress events are dropped.
const CROWDED: usize = 1024;

/// Displays or stores events, on the reporter's thread.
pub trait Sink: Send {
    /// Handles an event that happened `at`.
    ///
    /// # Errors
    ///
    /// The event cannot be displayed or stored. The sink gets no further events, and the other sinks get a warning.
    fn event(&mut self, at: OffsetDateTime, event: &Event) -> Result<(), ReportError>;

    /// Called ten times per second.
    ///
    /// # Errors
    ///
    /// As with [`Sink::event`].
    fn tick(&mut self, _now: OffsetDateTime) -> Result<(), ReportError> {
        Ok(())
    }

    /// Clears the progress line, because a question follows on the terminal.
    fn hold(&mut self) {}

    /// The last call. Writes what is buffered and clears the progress line.
    fn finish(&mut self) {}
}

enum Message {
    Event(OffsetDateTime, Box<Event>),
    Flush(Sender<()>),
    /// Pauses the sinks until the other end of the second channel is dropped.
    Hold(Sender<()>, Receiver<Infallible>),
    Finish,
}

/// Pauses the sinks until it is dropped. Events that are emitted meanwhile are handled afterwards.
#[derive(Debug)]
pub struct Hold {
    _held: Sender<Infallible>,
}

/// Passes events to the sinks, in order and on a thread of its own, so that a slow or stopped terminal does not delay the run.
/// Cheap to clone. Finishes when the last clone is dropped.
///
/// A failing sink never ends the run. A closed pipe is no error; any other failure is a warning on the remaining sinks.
#[derive(Debug, Clone)]
pub struct Reporter {
    shared: Arc<Shared>,
}

#[derive(Debug)]
struct Shared {
    /// `None` without sinks.
    messages: Option<Sender<Message>>,
    throttle: Mutex<Throttle>,
    waiting: Arc<AtomicUsize>,
    thread: Mutex<Option<JoinHandle<()>>>,
}

impl Reporter {
    /// `sinks` get every event in this order.
    #[must_use]
    pub fn new(sinks: Vec<Box<dyn Sink>>) -> Self {
        let (messages, inbox) = channel();
        let waiting = Arc::new(AtomicUsize::new(0));
        let left = Arc::clone(&waiting);
        // Without a thread, the run continues without output. Its exit code still has the result.
        let thread = if sinks.is_empty() {
            None
        } else {
            Builder::new().name("report".to_string()).spawn(move || serve(&inbox, &left, Sinks::new(sinks))).ok()
        };
        let messages = thread.is_some().then_some(messages);
        Self { shared: Arc::new(Shared { messages, throttle: Mutex::default(), waiting, thread: Mutex::new(thread) }) }
    }

    /// Passes an event to the sinks. Limits progress events to a few per second. Never waits and never fails. Events after
    /// [`Event::RunFinished`] are dropped.
    pub fn emit(&self, event: Event) {
        let shared = &self.shared;
        let Some(messages) = &shared.messages else { return };
        let progress = matches!(event, Event::TaskProgress { .. });
        if progress && shared.waiting.load(Ordering::Relaxed) > CROWDED {
            return;
        }
        // Held until all are sent, so that they keep their order.
        let mut throttle = shared.throttle.lock().unwrap_or_else(PoisonError::into_inner);
        for (at, event) in throttle.pass(Instant::now(), (OffsetDateTime::now_utc(), event)) {
            shared.waiting.fetch_add(1, Ordering::Relaxed);
            // This fails only after the end of the run.
            let _ = messages.send(Message::Event(at, Box::new(event)));
        }
    }

    /// Waits until all events so far are displayed, up to a time limit.
    pub fn flush(&self) {
        let Some(messages) = &self.shared.messages else { return };
        let (done, flushed) = channel();
        if messages.send(Message::Flush(done)).is_ok() {
            let _ = flushed.recv_timeout(FLUSH);
        }
    }

    /// Pauses the sinks for a question on the terminal. Returns once all events so far are displayed, or after a time limit.
    /// Drop the result before [`Reporter::finish`], which waits for it.
    #[must_use]
    pub fn hold(&self) -> Hold {
        let (held, until) = channel();
        if let Some(messages) = &self.shared.messages {
            let (done, still) = channel();
            if messages.send(Message::Hold(done, until)).is_ok() {
                let _ = still.recv_timeout(FLUSH);
            }
        }
        Hold { _held: held }
    }

    /// Waits until all events are displayed and the sinks have finished. After that, [`super::Output`] can be used again.
    pub fn finish(&self) {
        self.shared.finish();
    }
}

impl Shared {
    fn finish(&self) {
        let Some(messages) = &self.messages else { return };
        let _ = messages.send(Message::Finish);
        let thread = self.thread.lock().unwrap_or_else(PoisonError::into_inner).take();
        if let Some(thread) = thread {
            // A sink that panicked has already written to stderr.
            let _ = thread.join();
        }
    }
}

impl Drop for Shared {
    fn drop(&mut self) {
        self.finish();
    }
}

fn serve(inbox: &Receiver<Message>, waiting: &AtomicUsize, mut sinks: Sinks) {
    let mut next = Instant::now() + TICK;
    loop {
        match inbox.recv_timeout(next.saturating_duration_since(Instant::now())) {
            Ok(Message::Event(at, event)) => {
                waiting.fetch_sub(1, Ordering::Relaxed);
                sinks.each(at, matches!(*event, Event::RunFinished { .. }), |sink| sink.event(at, &event));
            }
            // The caller may have reached its time limit.
            Ok(Message::Flush(done)) => _ = done.send(()),
            Ok(Message::Hold(done, until)) => {
                sinks.sinks.iter_mut().flatten().for_each(|sink| sink.hold());
                let _ = done.send(());
                let _ = until.recv();
            }
            Ok(Message::Finish) | Err(RecvTimeoutError::Disconnected) => break,
            Err(RecvTimeoutError::Timeout) => {}
        }
        if Instant::now() >= next {
            let now = OffsetDateTime::now_utc();
            sinks.each(now, false, |sink| sink.tick(now));
            next = Instant::now() + TICK;
        }
    }
    sinks.sinks.iter_mut().flatten().for_each(|sink| sink.finish());
}

/// The sinks that have not failed.
struct Sinks {
    sinks: Vec<Option<Box<dyn Sink>>>,
    ended: bool,
}

impl Sinks {
    fn new(sinks: Vec<Box<dyn Sink>>) -> Self {
        Self { sinks: sinks.into_iter().map(Some).collect(), ended: false }
    }

    /// Calls every sink, unless the run has ended. `is_last` ends it.
    fn each(&mut self, at: OffsetDateTime, is_last: bool, work: impl Fn(&mut dyn Sink) -> Result<(), ReportError>) {
        if self.ended {
            return;
        }
        self.ended = is_last;
        // The sinks after the failed one get the warning before the event, so that the last event of a run stays the last.
        for index in 0..self.sinks.len() {
            if let Some(warning) = self.call(index, &work) {
                let first = if self.ended { index + 1 } else { 0 };
                self.warn(at, warning, first);
            }
        }
    }

    /// Calls a sink. If it fails, removes it and returns the warning.
    fn call(&mut self, index: usize, work: impl FnOnce(&mut dyn Sink) -> Result<(), ReportError>) -> Option<Event> {
        let slot = self.sinks.get_mut(index)?;
        let error = work(slot.as_mut()?.as_mut()).err()?;
        *slot = None;
        Some(error.into())
    }

    /// Passes a warning to the sinks from `first` on. Removes those that fail.
    fn warn(&mut self, at: OffsetDateTime, warning: Event, first: usize) {
        for index in first..self.sinks.len() {
            let _ = self.call(index, |sink| sink.event(at, &warning));
        }
    }
}
