//! Opens new connections as the members and their clients do: from a member's host, and with its certificate.

use crate::fleet::certificates::member_certificate::load_peer_access;
use crate::fleet::{Controller, FactsCache, Fleet, MemberClients};
use common::boxed;
use etcd::api::{Admission, CallError, MemberUrl};
use futures::future::join_all;
use model::cluster::handshakes::{Call, Handshakes};
use model::cluster::health::{ClusterHealth, MemberHealth};
use model::desired::served::present_options;
use model::inventory::Host;
use rpc::Access;
use rpc::handshake::{Handshake, probe};
use std::time::Duration;

/// Success, or the reason why a test connection was refused.
pub(super) type CallOutcome = Result<(), String>;

/// The padding of a test request, in bytes.
pub(super) const NO_PADDING: usize = 0;

/// Tests the TLS handshakes between the member on `host` and each other serving member, in both directions, and that of a
/// client. Calls that cannot be tested are left out.
///
/// With `staged_generation`, the member calls with the certificate of that configuration, which is uploaded but not yet active.
#[boxed(?Send)]
pub async fn test_handshakes(fleet: &Fleet, host: &Host, staged_generation: Option<&str>) -> Handshakes {
    let Ok(health) = fleet.health_cache.get().await else { return Handshakes::new() };
    let peer_test = PeerHandshakeTest {
        controller: &fleet.controller,
        facts_cache: &fleet.facts_cache,
        health: &health,
        tested_host: host,
        staged_generation,
        limit: fleet.options.call_limit,
    };
    let peer_calls = join_all(peer_test.serving_hosts().map(|caller| peer_test.test_calls_from(caller)));
    let client_call = repeat_if_refused(async || call_as_client(&fleet.clients, host).await);
    let (peer_outcomes, client_outcome) = tokio::join!(peer_calls, client_call);

    let mut outcomes: Handshakes = peer_outcomes.into_iter().flatten().collect();
    if let Some(outcome) = client_outcome {
        outcomes.insert(Call { from: None, to: host.name.clone() }, outcome);
    }
    outcomes
}

/// Tests a handshake, and once more if it is refused. A member that stops in the middle of a handshake seems to refuse it,
/// but cannot do so twice.
async fn repeat_if_refused(test: impl AsyncFn() -> Option<CallOutcome>) -> Option<CallOutcome> {
    match test().await? {
        Ok(()) => Some(Ok(())),
        Err(_) => test().await,
    }
}

/// Tests whether the host's member accepts a new TLS connection with this machine's client certificate. A TLS error or a broken
/// connection counts as a refusal. `None` after any other failure, which says nothing about the certificate.
async fn call_as_client(clients: &MemberClients, host: &Host) -> Option<CallOutcome> {
    let ssh = clients.connections.get(host).await.ok()?;
    let access = Access { login: None, ..clients.credentials.get_valid().await.ok()? };
    let answer = match clients.connect_anew(Some(&ssh), host, &access, clients.options.call_limit).await {
        Ok(client) => client.revision().await,
        Err(error) => Err(error),
    };
    match answer {
        // If etcd refuses the request, the handshake has succeeded.
        Ok(_) | Err(CallError::Refused { .. }) => Some(Ok(())),
        Err(CallError::Tls(reason) | CallError::Broken { reason, .. }) => Some(Err(reason)),
        Err(_) => None,
    }
}

/// A test of the connections between one member and its peers.
struct PeerHandshakeTest<'a> {
    controller: &'a Controller,
    facts_cache: &'a FactsCache,
    health: &'a ClusterHealth,
    tested_host: &'a Host,
    /// The configuration whose certificate the tested member uses, if not the active one.
    staged_generation: Option<&'a str>,
    limit: Duration,
}

impl PeerHandshakeTest<'_> {
    fn serving_hosts(&self) -> impl Iterator<Item = &Host> {
        self.facts_cache.hosts().iter().filter(|host| self.health.member(&host.name).is_some_and(MemberHealth::serves))
    }

    /// Tests the TLS handshakes that `caller` begins, with its own peer certificate.
    async fn test_calls_from(&self, caller: &Host) -> Handshakes {
        let is_under_test = caller.name == self.tested_host.name;
        let staged_generation = if is_under_test { self.staged_generation } else { None };
        let access = load_peer_access(self.controller, self.facts_cache.at(caller), staged_generation).await;
        // Without the caller's certificate and key, none of its calls can be tested.
        let Some(access) = &access else { return Handshakes::new() };
        let calls = self.list_callees_of(caller).into_iter().map(async |callee| {
            let outcome = repeat_if_refused(async || self.call_peer(caller, access, callee).await).await?;
            Some((Call { from: Some(caller.name.clone()), to: callee.name.clone() }, outcome))
        });
        join_all(calls).await.into_iter().flatten().collect()
    }

    /// Returns the serving hosts that `caller` has to call. The member under test calls all others. Any other member calls only
    /// the one under test.
    fn list_callees_of(&self, caller: &Host) -> Vec<&Host> {
        let tested_name = &self.tested_host.name;
        if caller.name == *tested_name {
            self.serving_hosts().filter(|host| host.name != *tested_name).collect()
        } else {
            self.serving_hosts().filter(|host| host.name == *tested_name).collect()
        }
    }

    /// Makes a TLS handshake with the peer port of `callee`, through an SSH tunnel from `caller`.
    /// `None` if the port has no TLS, or the call fails for another reason than TLS.
    async fn call_peer(&self, caller: &Host, access: &Access, callee: &Host) -> Option<CallOutcome> {
        let url = self.find_peer_url_with_tls(callee).await?;
        let ssh = self.facts_cache.at(caller).connection().await.ok()?;
        let open_tunnel = ssh.session().reach(url.host(), url.port());
        let Ok(Ok(stream)) = tokio::time::timeout(self.limit, open_tunnel).await else { return None };
        match probe(stream, url.host(), Some(access), NO_PADDING, self.limit).await {
            Ok(handshake) => judge_peer_handshake(handshake, url.host()),
            Err(CallError::Tls(reason)) => Some(Err(reason)),
            Err(_) => None,
        }
    }

    /// Returns the peer URL of the host's member from etcd's member list. `None` unless it has TLS with a certificate file.
    async fn find_peer_url_with_tls(&self, host: &Host) -> Option<MemberUrl> {
        let member_id = self.health.member(&host.name)?.id?;
        let listed_member = self.health.listed().find(|member| member.id == member_id)?;
        let url: MemberUrl = listed_member.peer_urls.first()?.parse().ok()?;
        if !url.has_tls() {
            return None;
        }
        let facts = self.facts_cache.get_or_observe(host).await.ok()?;
        let has_certificate_file = present_options(&facts)?.contains_key("peer-cert-file");
        if has_certificate_file { Some(url) } else { None }
    }
}

/// Succeeds if the called member has admitted its peer, and has a server certificate for `address`. `None` if the handshake
/// does not tell. The issuer is not checked: the call in the other direction shows whether it is trusted.
fn judge_peer_handshake(handshake: Handshake, address: &str) -> Option<CallOutcome> {
    let certificate = pki::Profile::of_der(handshake.chain.first()?)?;
    match handshake.admission {
        Admission::Granted if certificate.server_auth && certificate.covers(address) => Some(Ok(())),
        Admission::Granted => Some(Err(format!("its certificate is not valid for a server at {address}"))),
        Admission::Refused(reason) => Some(Err(reason)),
        Admission::Unknown(_) => None,
    }
}
