//! Notices a host that loses power while a restore has stopped the members. The keepalive would keep clients waiting for 20 s.

use super::head_start::HeadStart;
use super::machine::{Limit, Route};
use super::{SILENCE_LIMIT, Silence};
use futures::future::join_all;
use model::cluster::health::quorum;
use model::host::OtherHost;
use model::inventory::Host;
use report::Reporter;
use ssh::Session;
use std::pin::pin;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::time::{sleep, timeout};

const PING_INTERVAL: Duration = Duration::from_millis(250);
/// How long a ping may take before all routes to its host are tried.
const PING_LIMIT: Duration = Duration::from_millis(750);

/// One host of an outage.
pub(crate) struct OutageWatch {
    pub silence: Silence,
    pub reporter: Reporter,
    pub host: Host,
    pub session: Session,
    /// Those of the other hosts that can be reached.
    pub other_sessions: Vec<Session>,
    /// The number of all hosts.
    pub host_count: usize,
}

impl OutageWatch {
    /// Watches in the background until [`Silence::end_outage`]. A host with time limits of its own keeps those.
    pub fn start(self) {
        if self.host.ssh.connect_timeout.is_some()
            || self.host.ssh.keepalive.is_some()
            || self.session.may_be_slow_to_answer()
        {
            return;
        }
        self.silence.is_outage.store(true, Ordering::Relaxed);
        tokio::spawn(self.end_session_if_host_dies());
    }

    async fn end_session_if_host_dies(self) {
        while self.silence.is_outage.load(Ordering::Relaxed) && !self.session.is_closed() {
            let mut ping = pin!(self.session.ping());
            let is_late = timeout(PING_LIMIT, &mut ping).await.is_err();
            if is_late {
                let has_answered = tokio::select! {
                    biased;
                    has_answered = ping => has_answered,
                    () = self.wait_until_host_counts_as_dead() => return self.session.end_as_timed_out(),
                };
                if has_answered {
                    self.silence.note_session(&self.host, &self.session);
                }
            }
            sleep(PING_INTERVAL).await;
        }
    }

    async fn wait_until_host_counts_as_dead(&self) {
        while self.silence.is_outage.load(Ordering::Relaxed) {
            if self.confirm_that_only_this_host_is_silent().await && self.silence.is_outage.load(Ordering::Relaxed) {
                return;
            }
            sleep(PING_INTERVAL).await;
        }
        std::future::pending().await
    }

    /// Notes the loss, and waits briefly. True if no route to the host answers, while a quorum of the hosts does. Without that quorum,
    /// this machine's own link may be down, and no undo could bring the cluster back.
    async fn confirm_that_only_this_host_is_silent(&self) -> bool {
        if !self.does_quorum_answer().await {
            return false;
        }
        self.silence.note_lost(&self.host);
        let machine = self.silence.find_or_add_machine(&OtherHost::of(&self.host), || Some(self.host.ssh.clone()));
        machine.expect_silence();
        let route = Route::Ssh(Box::new(self.host.ssh.clone()));
        machine.wait_for_silence(route, Limit::OfRoute(SILENCE_LIMIT), &HeadStart::default(), &self.reporter).await;
        self.does_quorum_answer().await && !machine.has_answered()
    }

    async fn does_quorum_answer(&self) -> bool {
        let answers = join_all(self.other_sessions.iter().map(does_answer)).await;
        let answering_hosts = answers.into_iter().filter(|has_answered| *has_answered).count();
        answering_hosts >= quorum(self.host_count)
    }
}

async fn does_answer(session: &Session) -> bool {
    timeout(PING_LIMIT, session.ping()).await == Ok(true)
}
