//! What is known about one address: whether it has answered, and since when each route to it is silent.

use super::lock;
use crate::fleet::members::relayed::is_loopback;
use model::host::OtherHost;
use report::{Event, Reporter};
use ssh::Target;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};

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

#[derive(Debug)]
pub(super) struct Machine {
    name: String,
    pub address: String,
    /// The SSH settings of the first host with this address.
    pub ssh: Option<Target>,
    has_answered: watch::Sender<bool>,
    /// Each route, with the time of its first attempt.
    routes: Mutex<Vec<(Route, Option<Instant>)>>,
    is_wait_reported: AtomicBool,
}

impl Machine {
    pub fn new(host: &OtherHost, ssh: Option<Target>) -> Self {
        Self {
            name: host.name.clone(),
            address: host.address.clone(),
            ssh,
            // Such an address leads to another machine on each route, so it never counts as silent.
            has_answered: watch::Sender::new(is_loopback(&host.address)),
            routes: Mutex::default(),
            is_wait_reported: AtomicBool::new(false),
        }
    }

    pub fn note_answer(&self) {
        self.has_answered.send_replace(true);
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

    /// The time since the first attempt on any route.
    pub fn time_of_silence(&self) -> Duration {
        let first_attempt = lock(&self.routes).iter().filter_map(|(_, first_attempt)| *first_attempt).min();
        first_attempt.map_or(Duration::ZERO, |first_attempt| first_attempt.elapsed())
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

    /// Returns once the route has been silent for `limit`, counted from its first attempt. Never returns if any route has had an
    /// answer by then.
    pub async fn wait_for_silence(&self, route: Route, limit: Duration, reporter: &Reporter) {
        let first_attempt = self.note_attempt(route);
        let deadline = first_attempt + limit;
        if Instant::now() < deadline {
            sleep_until(deadline.min(first_attempt + NOTICE_DELAY)).await;
            self.report_wait_once(reporter);
            sleep_until(deadline).await;
        }
        if self.has_answered() {
            std::future::pending::<()>().await;
        }
    }

    fn report_wait_once(&self, reporter: &Reporter) {
        if self.has_answered() || self.is_wait_reported.swap(true, Ordering::Relaxed) {
            return;
        }
        reporter.emit(Event::HostAwaited { host: self.name.clone(), address: self.address.clone() });
    }
}
