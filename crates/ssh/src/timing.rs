//! Measures round trips to other machines.
//!
//! A [`Trip`] contains the host, a description and byte counts, but no scripts, input or output.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock};
use std::time::{Duration, Instant};

/// A finished round trip.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Trip {
    /// The host's name in the inventory, or the name of a jump host.
    pub host: String,
    /// The purpose, for example `connect`.
    pub what: String,
    /// The time from the request to the answer.
    pub took: Duration,
    /// The parts of that time that were measured separately, in the order in which they ended.
    pub parts: Vec<(&'static str, Duration)>,
    /// Sent bytes, if counted.
    pub sent: u64,
    /// Received bytes, if counted.
    pub got: u64,
    /// Whether it failed or was cancelled.
    pub failed: bool,
}

type Listener = Arc<dyn Fn(Trip) + Send + Sync>;
static LISTENER: RwLock<Option<Listener>> = RwLock::new(None);

tokio::task_local! {
    static CURRENT: SharedTrip;
}

/// Calls `listener` with every round trip of this process that ends from now on. Replaces the previous listener.
pub fn listen(listener: impl Fn(Trip) + Send + Sync + 'static) {
    *LISTENER.write().unwrap_or_else(PoisonError::into_inner) = Some(Arc::new(listener));
}

#[derive(Clone)]
struct SharedTrip(Arc<Mutex<Trip>>);

impl SharedTrip {
    fn lock(&self) -> MutexGuard<'_, Trip> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A round trip. It ends, and is reported, when this value is dropped.
pub struct RoundTrip {
    start: Instant,
    trip: SharedTrip,
}

/// Starts a round trip to `host`.
#[must_use]
pub fn round_trip(host: &str, what: &str) -> RoundTrip {
    // A cancelled future cannot set `failed`, so only success changes it.
    let trip = Trip { host: host.to_owned(), what: what.to_owned(), failed: true, ..Trip::default() };
    RoundTrip { start: Instant::now(), trip: SharedTrip(Arc::new(Mutex::new(trip))) }
}

impl RoundTrip {
    /// Runs `work` and records whether it fails. Each [`part`] in it is assigned to this round trip.
    ///
    /// # Errors
    /// The errors of `work`.
    pub async fn of<T, E>(&self, work: impl Future<Output = Result<T, E>>) -> Result<T, E> {
        let result = CURRENT.scope(self.trip.clone(), work).await;
        self.trip.lock().failed = result.is_err();
        result
    }

    /// Records the number of sent bytes.
    pub fn sent(&self, bytes: u64) {
        self.trip.lock().sent = bytes;
    }

    /// Records the number of received bytes.
    pub fn got(&self, bytes: usize) {
        self.trip.lock().got = bytes as u64;
    }
}

impl Drop for RoundTrip {
    fn drop(&mut self) {
        let listener = LISTENER.read().unwrap_or_else(PoisonError::into_inner).clone();
        if let Some(listener) = listener {
            let trip = std::mem::take(&mut *self.trip.lock());
            listener(Trip { took: self.start.elapsed(), ..trip });
        }
    }
}

/// Measures a part of the current round trip, for example `key exchange`. Without one, it only runs `work`.
pub async fn part<F: Future>(what: &'static str, work: F) -> F::Output {
    let _timer = CURRENT.try_with(SharedTrip::clone).ok().map(|trip| PartTimer { what, start: Instant::now(), trip });
    work.await
}

/// Adds the part when it is dropped, so that a cancelled part counts, too.
struct PartTimer {
    what: &'static str,
    start: Instant,
    trip: SharedTrip,
}

impl Drop for PartTimer {
    fn drop(&mut self) {
        let took = self.start.elapsed();
        let parts = &mut self.trip.lock().parts;
        match parts.iter_mut().find(|(what, _)| *what == self.what) {
            Some((_, sum)) => *sum += took,
            None => parts.push((self.what, took)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn reports_finished_and_cancelled_round_trips() {
        let trips = Arc::new(Mutex::new(Vec::new()));
        let reported = Arc::clone(&trips);
        listen(move |trip| reported.lock().unwrap().push(trip));

        part("without a round trip", async {}).await;
        let trip = round_trip("node01", "observe");
        trip.sent(12);
        let work = trip.of(async {
            for _ in 0..2 {
                part("queue", async { std::thread::sleep(Duration::from_millis(3)) }).await;
            }
            // A round trip of its own, although it is nested.
            let other = round_trip("bastion", "connect");
            let pending = other.of(part("TCP", std::future::pending::<Result<(), ()>>()));
            tokio::time::timeout(Duration::from_millis(1), pending).await.unwrap_err();
            part("read", async {}).await;
            Ok::<_, ()>(7)
        });
        assert_eq!(work.await, Ok(7));
        trip.got(34);
        drop(trip);

        let trips = trips.lock().unwrap();
        let [bastion, node01] = &trips[..] else { panic!("{trips:?}") };
        let parts = |trip: &Trip| trip.parts.iter().map(|(what, _)| *what).collect::<Vec<_>>();
        assert_eq!((bastion.host.as_str(), bastion.what.as_str(), bastion.failed), ("bastion", "connect", true));
        assert_eq!(parts(bastion), ["TCP"]);
        assert_eq!((node01.host.as_str(), node01.what.as_str(), node01.failed), ("node01", "observe", false));
        assert_eq!((node01.sent, node01.got), (12, 34));
        assert_eq!(parts(node01), ["queue", "read"]);
        assert!(node01.parts[0].1 >= Duration::from_millis(6) && node01.took >= node01.parts[0].1, "{node01:?}");
    }
}
