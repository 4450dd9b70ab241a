//! Reads the journals of several hosts to their ends.

use crate::handle::Hosts;
use common::error::Error;
use diagnosis::logs::LogEntry;
use futures::future::{join, join_all};
use hosts::fleet::{Fleet, TaskError};
use hosts::host::{PATIENCE, Part};
use model::host::Entry;
use model::inventory::Host;
use tokio::sync::mpsc;

/// How many entries of one host are read before those of the others are available.
const READ_AHEAD: usize = 4096;

/// Prints journal entries. Both methods return false once stdout is closed.
pub trait LogPrinter {
    fn print(&mut self, entry: &LogEntry) -> impl Future<Output = Result<bool, Error>>;

    /// Writes what was collected.
    fn flush(&mut self) -> impl Future<Output = Result<bool, Error>>;
}

/// How far a host's journal was read.
#[derive(Debug, Default)]
pub struct Position {
    /// The last entry.
    pub cursor: Option<String>,
    pub error: Option<TaskError>,
}

impl Position {
    /// Whether the host may have further entries. After most errors, another attempt is useless.
    pub fn can_follow(&self) -> bool {
        self.error.as_ref().is_none_or(TaskError::is_connection_lost)
    }
}

impl Hosts {
    /// Reads a part of all journals, and prints the entries in the order of their times.
    pub async fn read_logs(
        &self,
        hosts: &[Host],
        part: &Part,
        printer: Option<&mut impl LogPrinter>,
    ) -> Result<Vec<Position>, Error> {
        let (senders, sources): (Vec<_>, Vec<_>) = hosts.iter().map(|_| mpsc::channel(READ_AHEAD)).unzip();
        let readers = hosts.iter().zip(senders).map(|(host, sender)| read(&self.fleet, host, part, sender));
        let (positions, printed) = join(join_all(readers), merge(sources, printer)).await;
        printed.map(|()| positions)
    }
}

/// Reads a host's journal until it ends or the receiver is dropped.
async fn read(fleet: &Fleet, host: &Host, part: &Part, sender: mpsc::Sender<Entry>) -> Position {
    let mut position = Position::default();
    let reading = async {
        let mut journal = fleet.connection(host).await?.journal(host, part, PATIENCE).await?;
        while let Some(entry) = journal.next().await? {
            position.cursor = Some(entry.cursor.clone());
            if sender.send(entry).await.is_err() {
                break;
            }
        }
        Ok::<_, TaskError>(())
    };
    let error = reading.await.err();
    Position { error, ..position }
}

/// Prints the oldest of the hosts' next entries, until there are no more.
async fn merge(
    mut sources: Vec<mpsc::Receiver<Entry>>,
    mut printer: Option<&mut impl LogPrinter>,
) -> Result<(), Error> {
    let mut next: Vec<Option<Entry>> = sources.iter().map(|_| None).collect();
    loop {
        for (next, source) in next.iter_mut().zip(&mut sources) {
            if next.is_none() {
                *next = source.recv().await;
            }
        }
        let oldest = (0..next.len()).filter_map(|host| Some((next[host].as_ref()?.micros, host))).min();
        let Some((host, entry)) = oldest.and_then(|(_, host)| Some((host, next[host].take()?))) else { break };
        if let Some(printer) = &mut printer
            && !printer.print(&LogEntry::new(host, entry)).await?
        {
            break;
        }
    }
    if let Some(printer) = printer {
        printer.flush().await?;
    }
    Ok(())
}
