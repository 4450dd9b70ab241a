//! Follows the journals of several hosts.

use super::read::{LogPrinter, Position};
use crate::handle::Hosts;
use common::error::{self, Error};
use diagnosis::logs::{LogEntry, Window};
use futures::future::join_all;
use hosts::fleet::{Fleet, TaskError};
use hosts::host::{Begin, Connection, HostError, PATIENCE, Part};
use model::host::Entry;
use model::inventory::Host;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, sleep_until};

/// How long an entry waits for older ones of other hosts. journald alone can take 250 ms to announce an entry.
const WINDOW: Duration = Duration::from_millis(750);
/// How many entries wait at most.
const WINDOW_ENTRIES: usize = 4096;
/// The first and the longest pause before another connection attempt.
const MIN_PAUSE: Duration = Duration::from_secs(1);
const MAX_PAUSE: Duration = Duration::from_secs(15);

impl Hosts {
    /// Prints new entries until stdout is closed or no host is left. Starts after `positions`. `tell` gets lines about connections.
    pub async fn follow_logs(
        &self,
        hosts: &[Host],
        part: &Part,
        positions: &[Position],
        tell: &dyn Fn(&str),
        printer: &mut impl LogPrinter,
    ) -> Result<(), Error> {
        let (sender, mut entries) = mpsc::channel(64);
        let followed = hosts.iter().zip(positions).enumerate().filter(|(_, (_, position))| position.can_follow());
        let readers = followed.map(|(index, (host, position))| {
            let begin = position.cursor.clone().map_or_else(|| part.begin.clone(), Begin::After);
            Follower { fleet: &self.fleet, host, tell, index, sender: sender.clone(), begin, lost: false }.run()
        });
        let readers = join_all(readers);
        let print = async {
            let started = Instant::now();
            let mut window = Window::new(WINDOW, WINDOW_ENTRIES);
            loop {
                let due = window.due().map(|due| started + due);
                let received = tokio::select! {
                    received = entries.recv() => received,
                    () = sleep_until(due.unwrap_or_else(Instant::now)), if due.is_some() => None,
                };
                if let Some((host, entry)) = received {
                    let entry: Entry = entry;
                    window.put(started.elapsed(), entry.micros, LogEntry::new(host, entry));
                }
                let complete = window.take(started.elapsed());
                for entry in &complete {
                    printer.print(entry).await?;
                }
                if !complete.is_empty() && !printer.flush().await? {
                    return Ok(());
                }
            }
        };
        tokio::select! {
            _ = readers => Ok(()),
            printed = print => printed,
        }
    }
}

/// Follows the journal of one host.
struct Follower<'a> {
    fleet: &'a Fleet,
    host: &'a Host,
    tell: &'a dyn Fn(&str),
    /// The host's place in the list.
    index: usize,
    sender: mpsc::Sender<(usize, Entry)>,
    /// Where to start after the next connection.
    begin: Begin,
    /// Whether a message said that the connection was lost.
    lost: bool,
}

impl Follower<'_> {
    /// Connects again whenever the connection is lost.
    async fn run(mut self) {
        let mut pause = MIN_PAUSE;
        let mut connection = self.fleet.connection(self.host).await;
        loop {
            let begin = self.begin.clone();
            let result = match connection {
                Ok(connection) => self.read(&connection).await.map_err(TaskError::from),
                Err(error) => Err(error),
            };
            if self.begin != begin {
                pause = MIN_PAUSE;
            }
            let problem = match &result {
                Ok(()) => format!("host `{}`: `journalctl` ended", self.host.name),
                Err(error) => error::line(error),
            };
            if let Err(TaskError::Host(error)) = &result
                && matches!(**error, HostError::Privilege { .. })
            {
                (self.tell)(&format!("error: {problem}\n"));
                return;
            }
            if !self.lost {
                (self.tell)(&format!("warning: {problem}; it is tried again\n"));
                self.lost = true;
            }
            sleep(pause).await;
            pause = (pause * 2).min(MAX_PAUSE);
            let options = &self.fleet.options;
            let opened = Connection::open(&options.connector, self.host, options.become_password.clone()).await;
            connection = opened.map_err(TaskError::from);
        }
    }

    /// Sends entries until the journal or the connection ends.
    async fn read(&mut self, connection: &Connection) -> Result<(), HostError> {
        let part = Part { begin: self.begin.clone(), until: None, last: None, follow: true };
        let mut journal = connection.journal(self.host, &part, PATIENCE).await?;
        if std::mem::take(&mut self.lost) {
            (self.tell)(&format!("host `{}` is there again\n", self.host.name));
        }
        while let Some(entry) = journal.next().await? {
            self.begin = Begin::After(entry.cursor.clone());
            // The receiver lives as long as this future.
            let _ = self.sender.send((self.index, entry)).await;
        }
        Ok(())
    }
}
