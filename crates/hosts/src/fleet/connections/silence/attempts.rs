//! Tries the routes to a silent host in the background. An attempt is a TCP handshake, and nothing more.

use super::lock;
use super::machine::{Machine, Route};
use futures::future::BoxFuture;
use ssh::{Connector, Hop, Session, Watch};
use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};

/// How often new routes are looked for.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// The time between two attempts on a route. TCP repeats its request after a second, so one is sent in each second. A shorter
/// time would use up the sockets of a relay's sshd, which keeps each attempt for two minutes.
const ATTEMPT_INTERVAL: Duration = Duration::from_secs(2);
/// How long an attempt from this machine waits for its answer.
const ATTEMPT_LIMIT: Duration = Duration::from_secs(10);

/// The sessions through which other hosts are tried, by the name of their host.
#[derive(Debug, Clone, Default)]
pub(super) struct Relays(Arc<Mutex<BTreeMap<String, Session>>>);

impl Relays {
    pub fn add(&self, host_name: &str, session: &Session) {
        lock(&self.0).insert(host_name.to_owned(), session.clone());
    }

    pub fn is_near(&self, host_name: &str) -> bool {
        lock(&self.0).get(host_name).is_some_and(|session| !session.is_far())
    }

    pub fn has(&self, host_name: &str) -> bool {
        lock(&self.0).contains_key(host_name)
    }
}

/// Tries each route to the machine again and again, until one gets an answer.
pub(super) async fn try_routes_until_answer(machine: Arc<Machine>, connector: Connector, relays: Relays) {
    let start_attempts = async {
        while !machine.seems_silent() {
            sleep(POLL_INTERVAL).await;
        }
        let mut started_routes = Vec::new();
        loop {
            for route in list_routes(&machine, &relays) {
                if !started_routes.contains(&route) {
                    started_routes.push(route.clone());
                    let attempt = Attempt {
                        machine: machine.clone(),
                        route,
                        connector: connector.clone(),
                        relays: relays.clone(),
                    };
                    tokio::spawn(attempt.repeat_until_answer());
                }
            }
            sleep(POLL_INTERVAL).await;
        }
    };
    tokio::select! {
        biased;
        () = machine.wait_for_answer() => {}
        never = start_attempts => never,
    }
}

/// Returns the machine's own routes, and one through each relay for each client port among them.
fn list_routes(machine: &Machine, relays: &Relays) -> Vec<Route> {
    let mut routes = machine.routes();
    for route in machine.routes() {
        let Route::ClientPort { relay: None, port } = route else { continue };
        for relay_name in lock(&relays.0).keys() {
            routes.push(Route::ClientPort { relay: Some(relay_name.clone()), port });
        }
    }
    routes
}

#[derive(Clone)]
struct Attempt {
    machine: Arc<Machine>,
    route: Route,
    connector: Connector,
    relays: Relays,
}

impl Attempt {
    async fn repeat_until_answer(self) {
        while !self.machine.has_answered() {
            tokio::spawn(self.clone().make());
            sleep(ATTEMPT_INTERVAL).await;
        }
    }

    async fn make(self) {
        match &self.route {
            // `Watch` reports an answer. An error only means that there was none.
            Route::Ssh(target) => _ = self.connector.test_port(target, &self).await,
            Route::ClientPort { relay: None, port } => self.connect_directly(*port).await,
            Route::ClientPort { relay: Some(relay_name), port } => self.connect_through(relay_name, *port).await,
        }
    }

    async fn connect_directly(&self, port: u16) {
        self.machine.note_attempt(self.route.clone());
        let connecting = TcpStream::connect((self.machine.address.as_str(), port));
        match timeout(ATTEMPT_LIMIT, connecting).await {
            Ok(Ok(_stream)) => self.machine.note_answer(),
            Ok(Err(error)) if error.kind() == ErrorKind::ConnectionRefused => self.machine.note_answer(),
            Ok(Err(_)) | Err(_) => {}
        }
    }

    /// sshd gives one reason for a refusal and for a missing route, so only an open port counts as an answer.
    async fn connect_through(&self, relay_name: &str, port: u16) {
        let Some(session) = lock(&self.relays.0).get(relay_name).cloned() else { return };
        self.machine.note_attempt(self.route.clone());
        match session.tunnel(&self.machine.address, port).await {
            Ok(_tunnel) => self.machine.note_answer(),
            Err(error) if error.is_tunnel_prohibited() => _ = lock(&self.relays.0).remove(relay_name),
            Err(_) => {}
        }
    }
}

impl Watch for Attempt {
    fn wait_for_silence<'a>(&'a self, _hop: &'a Hop) -> BoxFuture<'a, Duration> {
        self.machine.note_attempt(self.route.clone());
        Box::pin(std::future::pending())
    }

    fn note_answer(&self) {
        self.machine.note_answer();
    }
}
