//! Asks members without SSH to their own hosts: through the inventory's hosts, or from this machine.

use crate::fleet::MemberClients;
use crate::fleet::certificates::access::copy_without_login;
use crate::fleet::health::quorum::is_member_in_quorum;
use etcd::api::{CallError, Listed, MemberAddress, MemberUrl, Report};
use futures::future::{FutureExt as _, join_all, select_ok};
use futures::stream::{FuturesUnordered, Stream, StreamExt as _};
use model::cluster::health::HealthIssue;
use model::host::OtherHost;
use model::inventory::Host;
use rpc::{Access, MemberClient};
use std::net::IpAddr;

/// What came of asking a member over all routes.
enum RelayedAnswer {
    Reported(Box<Report>),
    /// The member runs, but refuses this machine's credentials.
    RunsButDeniesAccess,
    /// This machine has no certificate, or the handshake has failed.
    NoHandshake,
    Silent,
}

impl MemberClients {
    /// Returns those of `hosts` on which a member with this cluster's CA answers, each with its status report. The report is
    /// `None` if the member refuses this machine's credentials. Needs no SSH access to `hosts`.
    pub async fn find_answering_members(&self, hosts: &[OtherHost]) -> Vec<(OtherHost, Option<Report>)> {
        // Without credentials on this machine, the hosts ask with their own certificates.
        let access = self.credentials.get_valid().await.ok();
        let answers = join_all(hosts.iter().map(|host| self.ask_without_ssh_to(host, access.as_ref()))).await;
        let mut answering_members = Vec::new();
        for (host, answer) in hosts.iter().zip(answers) {
            match answer {
                RelayedAnswer::Reported(report) => answering_members.push((host.clone(), Some(*report))),
                RelayedAnswer::RunsButDeniesAccess => answering_members.push((host.clone(), None)),
                RelayedAnswer::NoHandshake | RelayedAnswer::Silent => {}
            }
        }
        answering_members
    }

    /// Asks the member on `target` for its status without SSH to `target`: through the other hosts, and from this machine.
    /// `access` is this machine's credentials, if it has any.
    async fn ask_without_ssh_to(&self, target: &OtherHost, access: Option<&Access>) -> RelayedAnswer {
        let address = self.infer_client_address(target);
        let Some(access) = access else { return self.ask_with_certificates_of_hosts(&address).await };
        let answer = self.ask_over_all_routes(target, &address, access).await;
        if matches!(answer, RelayedAnswer::NoHandshake) {
            // The member may reject this machine's certificate, and still accept those of the hosts.
            return self.ask_with_certificates_of_hosts(&address).await;
        }
        answer
    }

    /// Finds out whether the member at `address` runs, when this machine cannot make a TLS handshake with it. The inventory's
    /// hosts call it with their own certificates. If it serves them, it runs, and only this machine lacks access.
    async fn ask_with_certificates_of_hosts(&self, address: &MemberAddress) -> RelayedAnswer {
        let serves_hosts = is_member_in_quorum(&self.facts_cache, &host_at(address), &address.url()).await;
        if serves_hosts { RelayedAnswer::RunsButDeniesAccess } else { RelayedAnswer::NoHandshake }
    }

    /// Returns the client address of the member on `target`. The inventory may lack that host and its TLS mode, so plain HTTP
    /// is assumed if any host of the inventory serves it.
    fn infer_client_address(&self, target: &OtherHost) -> MemberAddress {
        let tls_address = MemberAddress::new(&target.name, &target.address, target.port);
        let cluster_serves_http = self.inventory.hosts.iter().any(|host| host.tls.serves_http());
        if cluster_serves_http { tls_address.plain() } else { tls_address }
    }

    /// Asks the member on `target` at once through each other host and from this machine. A member that the other hosts
    /// cannot reach may still serve clients.
    async fn ask_over_all_routes(&self, target: &OtherHost, address: &MemberAddress, access: &Access) -> RelayedAnswer {
        let attempts = FuturesUnordered::new();
        for relay in &self.inventory.hosts {
            if self.can_relay_to(relay, target) {
                attempts.push(self.ask_through_host(relay, address, access).left_future());
            }
        }
        // From here, a loopback address would lead to this machine instead of the target.
        if !is_loopback(&target.address) {
            attempts.push(self.ask_from_controller(address, access).right_future());
        }
        choose_best_answer(attempts).await
    }

    /// Whether the member on `target` may be asked through an SSH connection to `relay`.
    fn can_relay_to(&self, relay: &Host, target: &OtherHost) -> bool {
        // A member that is cut off from the network still answers its own host, so that route proves nothing.
        if OtherHost::of(relay) == *target {
            return false;
        }
        // `--direct` opens no SSH connection for this, but uses those that are open.
        if self.options.direct {
            return self.connections.find_open_connection(relay).is_some();
        }
        true
    }

    /// Asks a member for its status without SSH. Sends the etcd password only over TLS, unless the user has chosen `--direct`.
    async fn ask_from_controller(&self, address: &MemberAddress, access: &Access) -> Result<Report, CallError> {
        let has_tls = address.server_name.is_some();
        let access_without_password = copy_without_login(access);
        let safe_access = if has_tls || self.options.direct { access } else { &access_without_password };
        let connecting = MemberClient::direct(address, safe_access, self.options.call_limit);
        let member = self.connections.call_unless_silent(&host_at(address), None, connecting).await?;
        member.report().await
    }

    /// Asks the member at `address` for its status, through an SSH tunnel from `relay`.
    async fn ask_through_host(
        &self,
        relay: &Host,
        address: &MemberAddress,
        access: &Access,
    ) -> Result<Report, CallError> {
        let ssh = self.open_ssh(relay).await?;
        let connecting = MemberClient::through(ssh.session(), address, access, self.options.call_limit);
        let member = self.connections.call_unless_silent(&host_at(address), Some(relay), connecting).await?;
        member.report().await
    }

    /// Asks the member at `address` for its status, through the first host that reaches it or, with `--direct`, without SSH.
    async fn ask_through_any_host(&self, address: &MemberAddress, access: &Access) -> Result<Report, CallError> {
        if self.options.direct {
            return self.ask_from_controller(address, access).await;
        }
        let attempts = self.inventory.hosts.iter().map(|relay| Box::pin(self.ask_through_host(relay, address, access)));
        let (report, _slower_attempts) = select_ok(attempts).await?;
        Ok(report)
    }

    /// Calls a member that etcd lists but the inventory lacks. Returns why that member does not count for the quorum, or `None`
    /// if it counts.
    pub(crate) async fn find_failure_of_unknown_member(&self, member: &Listed, access: &Access) -> Option<String> {
        let Some(url) = member.client_urls.first().and_then(|url| url.parse::<MemberUrl>().ok()) else {
            return Some("it has not started yet".to_owned());
        };
        let report = match self.ask_through_any_host(&url.address_of(&member.name), access).await {
            Ok(report) => report,
            Err(error) => return Some(error.to_string()),
        };
        // An address such as `localhost` leads to another member on each host.
        if report.status.member != member.id {
            return Some("another member answers at its address".to_owned());
        }
        match HealthIssue::of(&report) {
            // A member with a full database still votes.
            Some(problem) if problem.is_full() => None,
            Some(problem) => Some(problem.to_string()),
            None => None,
        }
    }
}

/// Takes one member's answers over several routes. Returns the first full report at once, or else the most telling failure.
async fn choose_best_answer(mut answers: impl Stream<Item = Result<Report, CallError>> + Unpin) -> RelayedAnswer {
    let mut was_denied = false;
    let mut has_handshake_failed = false;
    while let Some(answer) = answers.next().await {
        match answer {
            Ok(report) if !report.denied => return RelayedAnswer::Reported(Box::new(report)),
            // Another route, which sends the password, may still bring a full report.
            Ok(_) => was_denied = true,
            Err(error) if error.is_denied() => was_denied = true,
            Err(CallError::Tls(_) | CallError::Broken { .. }) => has_handshake_failed = true,
            Err(_) => {}
        }
    }
    if was_denied {
        RelayedAnswer::RunsButDeniesAccess
    } else if has_handshake_failed {
        RelayedAnswer::NoHandshake
    } else {
        RelayedAnswer::Silent
    }
}

fn host_at(address: &MemberAddress) -> OtherHost {
    OtherHost { name: address.name.clone(), address: address.address.clone(), port: address.port }
}

/// Whether the address means "this machine", and thus leads elsewhere from the controller than from a host.
pub(crate) fn is_loopback(address: &str) -> bool {
    address == "localhost" || address.parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback() || ip.is_unspecified())
}
