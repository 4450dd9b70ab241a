//! What is known about one address: whether it has answered, and since when each route to it is silent.

use super::head_start::HeadStart;
use super::lock;
use crate::fleet::members::relayed::is_loopback;
use model::host::OtherHost;
use report::{Event, Reporter};
use ssh::Target;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, OnceLock};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};

/// How long only the run's own call is under way. A host that answers by then sees no other connection.
const USUAL_ANSWER_TIME: Duration = Duration::from_millis(300);
/// The other routes are first tried up to this much later. Their waits end together with that of the first route.
const LEAD_OF_FIRST_ROUTE: Duration = Duration::from_millis(400);
/// The least time for a handshake between two hosts. etcd needs shorter round trips than this.
const LATE_RELAY_LIMIT: Duration = Duration::from_millis(500);
/// How long a run waits before it says for which host.
const NOTICE_DELAY: Duration = Duration::from_secs(1);

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Route {
    Ssh(Box<Target>),
    /// `relay` is the name of the host from which the port is tried. `None` is this machine.
    ClientPort {
        relay: Option<String>,
        port: u16,
    },
}

/// How long a route has to be silent.
#[derive(Clone, Copy)]
pub(super) enum Limit {
    /// Counted from the first attempt on this route, less the lead of the first route.
    OfRoute(Duration),
    /// Counted from the first attempt on any route, so that a relay which joins later does not begin the whole wait again.
    OfMachine(Duration),
}

#[derive(Debug)]
pub(super) struct Machine {
    pub name: String,
    pub address: String,
    /// The SSH settings of the first host with this address.
    pub ssh: Option<Target>,
    has_answered: watch::Sender<bool>,
    first_answer: OnceLock<Instant>,
    /// When the last of the waits would end that a [`HeadStart`] has cut short.
    skipped_deadline: Mutex<Option<Instant>>,
    /// Each route, with the time of its first attempt.
    routes: Mutex<Vec<(Route, Option<Instant>)>>,
    is_wait_reported: AtomicBool,
    is_silence_expected: AtomicBool,
    /// Whether a caller has taken the machine for gone, and none has logged in since.
    is_given_up: AtomicBool,
}

impl Machine {
    pub fn new(host: &OtherHost, ssh: Option<Target>) -> Self {
        Self {
            name: host.name.clone(),
            address: host.address.clone(),
            ssh,
            // Such an address leads to another machine on each route, so it never counts as silent.
            has_answered: watch::Sender::new(is_loopback(&host.address)),
            first_answer: OnceLock::new(),
            skipped_deadline: Mutex::default(),
            routes: Mutex::default(),
            is_wait_reported: AtomicBool::new(false),
            is_silence_expected: AtomicBool::new(false),
            is_given_up: AtomicBool::new(false),
        }
    }

    pub fn note_answer(&self) {
        self.first_answer.get_or_init(Instant::now);
        self.has_answered.send_replace(true);
    }

    /// Whether the machine has answered within a wait that was cut short.
    pub fn has_answered_in_skipped_wait(&self) -> bool {
        match (self.first_answer.get(), *lock(&self.skipped_deadline)) {
            (Some(first_answer), Some(deadline)) => *first_answer < deadline,
            _ => false,
        }
    }

    /// Waits for the rest of the waits that were cut short, or for an answer.
    pub async fn finish_skipped_waits(&self) {
        let Some(deadline) = *lock(&self.skipped_deadline) else { return };
        tokio::select! {
            () = sleep_until(deadline) => {}
            () = self.wait_for_answer() => {}
        }
    }

    /// Makes the machine one that was never taken for gone.
    pub fn forget_skipped_waits(&self) {
        *lock(&self.skipped_deadline) = None;
        self.is_given_up.store(false, Ordering::Relaxed);
    }

    pub fn note_login(&self) {
        self.is_given_up.store(false, Ordering::Relaxed);
        self.note_answer();
    }

    /// Whether the machine is still silent, and a caller has given up on it or the user has declared it gone.
    pub fn is_taken_for_gone(&self) -> bool {
        let is_silent_as_expected = self.is_silence_expected.load(Ordering::Relaxed) && self.is_late();
        (self.is_given_up.load(Ordering::Relaxed) || is_silent_as_expected) && !self.has_answered()
    }

    pub fn has_come_back(&self) -> bool {
        self.is_given_up.load(Ordering::Relaxed) && self.has_answered()
    }

    pub fn has_answered(&self) -> bool {
        *self.has_answered.borrow()
    }

    pub async fn wait_for_answer(&self) {
        // This fails only without a sender, and `self` has one.
        let _ = self.has_answered.subscribe().wait_for(|has_answered| *has_answered).await;
    }

    pub fn add_route(&self, route: Route) {
        let mut routes = lock(&self.routes);
        if routes.iter().all(|(known, _)| *known != route) {
            routes.push((route, None));
        }
    }

    pub fn add_first_ssh_route(&self) {
        if let Some(target) = &self.ssh {
            self.add_route(Route::Ssh(Box::new(target.clone())));
        }
    }

    pub fn routes(&self) -> Vec<Route> {
        lock(&self.routes).iter().map(|(route, _)| route.clone()).collect()
    }

    pub fn expect_silence(&self) {
        self.is_silence_expected.store(true, Ordering::Relaxed);
    }

    /// Whether it is time to try all routes.
    pub fn seems_silent(&self) -> bool {
        self.is_late() || self.is_silence_expected.load(Ordering::Relaxed)
    }

    fn is_late(&self) -> bool {
        self.first_attempt_on_any_route().is_some_and(|attempt| attempt.elapsed() >= USUAL_ANSWER_TIME)
    }

    fn first_attempt_on_any_route(&self) -> Option<Instant> {
        lock(&self.routes).iter().filter_map(|(_, first_attempt)| *first_attempt).min()
    }

    /// Notes that an attempt begins on this route, and returns when the first one began.
    pub fn note_attempt(&self, route: Route) -> Instant {
        let now = Instant::now();
        let mut routes = lock(&self.routes);
        if let Some((_, first_attempt)) = routes.iter_mut().find(|(known, _)| *known == route) {
            return *first_attempt.get_or_insert(now);
        }
        routes.push((route, Some(now)));
        now
    }

    /// Returns once the route has been silent for `limit`, or sooner if `head_start` allows it. Never returns if any route has had an
    /// answer by then.
    pub async fn wait_for_silence(&self, route: Route, limit: Limit, head_start: &HeadStart, reporter: &Reporter) {
        let first_attempt = self.note_attempt(route);
        let silent_since = self.first_attempt_on_any_route().unwrap_or(first_attempt);
        let deadline = match limit {
            Limit::OfRoute(limit) => {
                (silent_since + limit).max(first_attempt + limit.saturating_sub(LEAD_OF_FIRST_ROUTE))
            }
            Limit::OfMachine(limit) => (silent_since + limit).max(first_attempt + LATE_RELAY_LIMIT),
        };
        if Instant::now() < deadline {
            let full_wait = async {
                sleep_until(deadline.min(silent_since + NOTICE_DELAY)).await;
                self.report_wait_once(reporter);
                sleep_until(deadline).await;
            };
            tokio::select! {
                () = full_wait => {}
                () = head_start.wait_until_run_may_go_ahead(silent_since) => self.report_wait_once(reporter),
            }
        }
        if self.has_answered() {
            std::future::pending::<()>().await;
        }
        if Instant::now() < deadline {
            let mut skipped_deadline = lock(&self.skipped_deadline);
            *skipped_deadline = skipped_deadline.max(Some(deadline));
        }
        self.is_given_up.store(true, Ordering::Relaxed);
    }

    fn report_wait_once(&self, reporter: &Reporter) {
        if self.has_answered() || self.is_wait_reported.swap(true, Ordering::Relaxed) {
            return;
        }
        reporter.emit(Event::HostAwaited { host: self.name.clone(), address: self.address.clone() });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::time::{sleep, timeout};

    const LIMIT: Duration = Duration::from_secs(3);

    fn machine(address: &str) -> Machine {
        Machine::new(&OtherHost { name: "a".to_owned(), address: address.to_owned(), port: 2379 }, None)
    }

    /// The milliseconds until the route counts as silent, or `None` if it never does.
    async fn wait(machine: &Machine, relay: Option<&str>) -> Option<u128> {
        wait_with(machine, relay, &HeadStart::default()).await
    }

    async fn wait_with(machine: &Machine, relay: Option<&str>, head_start: &HeadStart) -> Option<u128> {
        let route = Route::ClientPort { relay: relay.map(str::to_owned), port: 2379 };
        let limit = if relay.is_some() { Limit::OfMachine(LIMIT) } else { Limit::OfRoute(LIMIT) };
        let (begun, reporter) = (Instant::now(), Reporter::new(Vec::new()));
        timeout(LIMIT * 100, machine.wait_for_silence(route, limit, head_start, &reporter)).await.ok()?;
        Some(begun.elapsed().as_millis())
    }

    #[tokio::test(start_paused = true)]
    async fn a_silent_host_costs_one_wait_until_it_is_back() {
        let machine = machine("192.0.2.1");
        assert_eq!(tokio::join!(wait(&machine, None), wait(&machine, Some("b"))), (Some(3000), Some(3000)));
        assert_eq!(tokio::join!(wait(&machine, None), wait(&machine, Some("b"))), (Some(0), Some(0)));
        assert_eq!(wait(&machine, Some("new relay")).await, Some(500));
        assert!(!machine.has_come_back());

        machine.note_answer();
        assert!(machine.has_come_back());
        assert_eq!(wait(&machine, None).await, None);
        machine.note_login();
        assert!(!machine.has_come_back());
    }

    #[tokio::test(start_paused = true)]
    async fn a_route_that_begins_in_the_background_adds_no_wait() {
        for (delay, expected) in [(350, 2650), (2000, 2600)] {
            let machine = machine("192.0.2.1");
            machine.note_attempt(Route::ClientPort { relay: None, port: 1 });
            sleep(Duration::from_millis(delay)).await;
            assert_eq!(wait(&machine, None).await, Some(expected));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_host_that_the_user_has_declared_gone_counts_as_gone_once_it_is_late() {
        let machine = machine("192.0.2.1");
        machine.expect_silence();
        machine.note_attempt(Route::ClientPort { relay: None, port: 1 });
        assert!(!machine.is_taken_for_gone());
        sleep(USUAL_ANSWER_TIME).await;
        assert!(machine.is_taken_for_gone());
        machine.note_answer();
        assert!(!machine.is_taken_for_gone() && !machine.has_come_back());
    }

    #[tokio::test(start_paused = true)]
    async fn a_head_start_moves_the_rest_of_the_wait_and_notices_an_answer_within_it() {
        let head_start = HeadStart::default();
        head_start.begin();
        assert_eq!(wait_with(&machine("192.0.2.1"), None, &head_start).await, Some(3000), "no host has answered");
        head_start.note_login();
        for (answer_after, end_of_wait, is_in_time) in [(1000, 1700, true), (2400, 3000, false)] {
            let machine = machine("192.0.2.1");
            let begun = Instant::now();
            assert_eq!(wait_with(&machine, None, &head_start).await, Some(700));
            let answer = async {
                sleep(Duration::from_millis(answer_after)).await;
                machine.note_answer();
            };
            let finish = async {
                machine.finish_skipped_waits().await;
                begun.elapsed().as_millis()
            };
            assert_eq!(tokio::join!(finish, answer).0, end_of_wait);
            assert_eq!(machine.has_answered_in_skipped_wait(), is_in_time);
            assert!(machine.has_come_back());
        }
        head_start.end();
        assert_eq!(wait_with(&machine("192.0.2.1"), None, &head_start).await, Some(3000));
    }

    #[tokio::test(start_paused = true)]
    async fn an_answer_on_any_route_keeps_the_usual_limits() {
        let slow = machine("192.0.2.1");
        let answer = async {
            sleep(LIMIT - Duration::from_millis(1)).await;
            slow.note_answer();
        };
        assert_eq!(tokio::join!(wait(&slow, Some("b")), answer).0, None);
        assert!(!slow.has_come_back());
        assert_eq!(wait(&machine("127.0.0.1"), None).await, None);
    }
}
