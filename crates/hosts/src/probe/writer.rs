//! Writes to the cluster while a run changes it, to measure how much the run disturbs clients (`--probe`).
//!
//! The writer behaves like a usual client: it has a connection to each member, sends one write at a time to the members in
//! turn, and retries a failed write once on another member. The longest time between two acknowledgements is therefore what
//! such a client has to wait.

mod tally;

use crate::fleet::Fleet;
use etcd::api::CallError;
use rand::RngExt as _;
use rpc::{LeaseId, MemberClient};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tally::Ended;
pub use tally::Tally;
use tokio::sync::{oneshot, watch};
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::{MissedTickBehavior, interval, sleep, timeout};

/// The prefix of the key. The rest is random.
const PREFIX: &str = "_etcd-ha/probe/";
/// The interval between two writes.
const PERIOD: Duration = Duration::from_millis(20);
/// The time limit of an attempt, and of waiting for a connected member.
const LIMIT: Duration = Duration::from_millis(500);
/// The pause before the retry if a member refused a write: twice that of etcd's own client. During a change of leadership,
/// the old leader refuses proposals (`raft proposal dropped`) for some milliseconds.
const RETRY_PAUSE: Duration = Duration::from_millis(50);
/// The first and the longest pause between two attempts to connect to a member.
const PAUSES: (Duration, Duration) = (Duration::from_millis(25), Duration::from_millis(200));
/// The key's lease, in seconds. It deletes the key if the controller is killed.
const LEASE: i64 = 60;
/// The interval at which the lease is renewed, and the interval after a failure.
const KEEP_ALIVE: (Duration, Duration) = (Duration::from_secs(20), Duration::from_secs(5));

/// The connected members, in the inventory's order.
type Open = Vec<Option<MemberClient>>;

/// Writes in the background until it is stopped.
pub struct Writer {
    stop: oneshot::Sender<()>,
    task: JoinHandle<Option<Tally>>,
}

impl Writer {
    /// Starts to write as soon as the cluster accepts writes.
    #[must_use]
    pub fn start(fleet: Arc<Fleet>) -> Self {
        let (stop, stopped) = oneshot::channel();
        Self { stop, task: tokio::spawn(work(fleet, stopped)) }
    }

    /// Stops writing and deletes the key. `None` if the cluster never accepted a write.
    pub async fn stop(self) -> Option<Tally> {
        let _ = self.stop.send(());
        // A panic of the writer does not affect the run.
        self.task.await.ok().flatten()
    }
}

async fn work(fleet: Arc<Fleet>, mut stopped: oneshot::Receiver<()>) -> Option<Tally> {
    let members = fleet.inventory.hosts.len();
    let (open, _) = watch::channel(vec![None; members]);
    let mut connections = JoinSet::new();
    for place in 0..members {
        connections.spawn(keep_open(fleet.clone(), place, open.clone()));
    }
    let mut client = Client { open, turn: 0, key: format!("{PREFIX}{:016x}", rand::rng().random::<u64>()) };
    let (mut lease, term) = tokio::select! {
        granted = client.first_lease() => granted,
        _ = &mut stopped => return None,
    };
    let mut tally = Tally::new(Instant::now(), term);
    let mut keep_alive = Instant::now() + KEEP_ALIVE.0;
    let mut ticks = interval(PERIOD);
    // After a slow write, the next one starts at once. Missed writes are not repeated.
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        let step = async {
            ticks.tick().await;
            if Instant::now() >= keep_alive {
                let kept = client.once(None, move |member| async move { member.keep_alive(lease).await }).await;
                keep_alive = Instant::now() + if kept.is_ok() { KEEP_ALIVE.0 } else { KEEP_ALIVE.1 };
            }
            client.write(tally.writes, lease).await
        };
        let (ended, lease_expired) = tokio::select! {
            done = step => done,
            _ = &mut stopped => break,
        };
        tally.note(Instant::now(), ended);
        // The lease expires if the controller was suspended.
        if lease_expired && let Ok((_, granted)) = client.grant().await {
            lease = granted.0;
        }
    }
    tally.end(Instant::now());
    // If both attempts fail, the lease expires by itself.
    for _ in 0..2 {
        if client.once(None, move |member| async move { member.revoke(lease).await }).await.is_ok() {
            break;
        }
    }
    Some(tally)
}

/// Keeps a connection to one member open.
async fn keep_open(fleet: Arc<Fleet>, place: usize, open: watch::Sender<Open>) {
    let Some(host) = fleet.inventory.hosts.get(place) else { return };
    let mut changes = open.subscribe();
    let mut pause = PAUSES.0;
    loop {
        match fleet.clients.connect_separately(host, LIMIT).await {
            Some(client) => {
                open.send_modify(|open| open[place] = Some(client.clone()));
                pause = PAUSES.0;
                tokio::select! {
                    () = client.closed() => open.send_modify(|open| open[place] = None),
                    _ = changes.wait_for(|open| open[place].is_none()) => {}
                }
            }
            None => {
                sleep(pause).await;
                pause = (pause * 2).min(PAUSES.1);
            }
        }
    }
}

/// Sends one call at a time.
struct Client {
    open: watch::Sender<Open>,
    /// The member for the next call.
    turn: usize,
    key: String,
}

/// The member that was called, if one was connected, and its error.
type Failed = (Option<usize>, Option<CallError>);

impl Client {
    /// Waits until the cluster grants a lease for the key. Also returns the raft term.
    async fn first_lease(&mut self) -> (LeaseId, u64) {
        loop {
            match self.grant().await {
                Ok((_, granted)) => return granted,
                Err(_) => sleep(PAUSES.1).await,
            }
        }
    }

    async fn grant(&mut self) -> Result<(usize, (LeaseId, u64)), Failed> {
        self.once(None, |member| async move { member.grant(LEASE).await }).await
    }

    /// Writes the key. Returns the result, and whether the lease has expired.
    async fn write(&mut self, number: usize, lease: LeaseId) -> (Ended, bool) {
        let (key, value) = (self.key.clone(), number.to_string());
        let put = |member: MemberClient| {
            let (key, value) = (key.clone(), value.clone());
            async move { member.put(&key, &value, lease).await }
        };
        let (first, error) = match self.once(None, put).await {
            Ok((_, term)) => return (Ended { acknowledged: Some(term), retried: false }, false),
            Err(failed) => failed,
        };
        if error.as_ref().is_some_and(is_an_answer) {
            sleep(RETRY_PAUSE).await;
        }
        let second = self.once(first, put).await;
        let expired = matches!(&second, Err((_, Some(CallError::Refused { message, .. })))
            if message.contains("lease not found"));
        (Ended { acknowledged: second.ok().map(|(_, term)| term), retried: true }, expired)
    }

    /// Calls the next member, except `not` if there are several. Drops the connection if the call fails.
    async fn once<T, F: Future<Output = Result<T, CallError>>>(
        &mut self,
        not: Option<usize>,
        call: impl FnOnce(MemberClient) -> F,
    ) -> Result<(usize, T), Failed> {
        let mut open = self.open.subscribe();
        // If this times out, or the member is lost again, there is no member to call.
        let _ = timeout(LIMIT, open.wait_for(|open| next(open, self.turn, not).is_some())).await;
        let found = next(&self.open.borrow(), self.turn, not);
        let Some((place, member)) = found else { return Err((None, None)) };
        self.turn = place + 1;
        match call(member).await {
            Ok(answer) => Ok((place, answer)),
            Err(error) => {
                if !is_an_answer(&error) {
                    self.open.send_modify(|open| open[place] = None);
                }
                Err((Some(place), Some(error)))
            }
        }
    }
}

/// Whether the member itself refused the call, so that a new connection would not help.
fn is_an_answer(error: &CallError) -> bool {
    let CallError::Refused { message, .. } = error else { return false };
    message.starts_with("etcdserver: ") || message == "raft proposal dropped"
}

/// The first connected member from `turn` on, cyclically. Leaves out `not`, unless it is the only member.
fn next<T: Clone>(open: &[Option<T>], turn: usize, not: Option<usize>) -> Option<(usize, T)> {
    let all = open.len();
    let mut places = (turn..turn + all).map(|place| place % all).filter(|place| all == 1 || Some(*place) != not);
    places.find_map(|place| Some((place, open[place].clone()?)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_connection_that_answers_is_kept() {
        let refused = |message: &str| CallError::Refused { call: "put", message: message.to_owned() };
        for (error, want) in [
            (refused("etcdserver: mvcc: database space exceeded"), true),
            (refused("etcdserver: requested lease not found"), true),
            (refused("raft proposal dropped"), true),
            (CallError::Broken { call: "put", reason: "http2 error".to_owned() }, false),
            (CallError::Timeout { call: "put", limit: LIMIT }, false),
            (CallError::Tcp("refused".to_owned()), false),
        ] {
            assert_eq!(is_an_answer(&error), want, "{error}");
        }
    }

    #[test]
    fn members_take_turns() {
        for (open, turn, not, want) in [
            ("abc", 0, None, Some((0, 'a'))),
            ("abc", 2, None, Some((2, 'c'))),
            ("abc", 3, None, Some((0, 'a'))),
            ("a.c", 1, None, Some((2, 'c'))),
            ("ab.", 2, None, Some((0, 'a'))),
            ("abc", 1, Some(1), Some((2, 'c'))),
            (".b.", 2, Some(1), None),
            ("...", 1, None, None),
            // The only member.
            ("a", 1, Some(0), Some((0, 'a'))),
            ("", 0, None, None),
        ] {
            let members: Vec<Option<char>> = open.chars().map(|c| (c != '.').then_some(c)).collect();
            assert_eq!(next(&members, turn, not), want, "{open} from {turn}, not {not:?}");
        }
    }
}
