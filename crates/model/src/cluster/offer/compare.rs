//! Compares what clients can use before and after a change, and finds the clients whom each difference concerns.

use super::feature::{Feature, Listener};
use super::member::Offer;
use etcd::api::MemberUrl;
use etcd::snapshot::Auth;
use pki::Connected;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::{IpAddr, SocketAddr};

/// The subcommand of `connect` whose client uses the HTTP gateway, and therefore a password.
const PATRONI: &str = "patroni";
const PROMETHEUS: &str = "prometheus";

/// One member before and after. A new member has offered nothing.
#[derive(Debug, Clone)]
pub struct MemberChange {
    pub host: String,
    pub before: Offer,
    pub after: Offer,
}

/// An open connection. It does not show the name, the certificate or the TLS version that the client uses.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct ClientConnection {
    pub client: IpAddr,
    /// The member's end.
    pub socket: SocketAddr,
}

impl ClientConnection {
    /// Whether the client runs on the member's host.
    #[must_use]
    pub fn is_local(&self) -> bool {
        self.client.is_loopback() || self.client == self.socket.ip()
    }
}

/// What is known about the clients.
#[derive(Debug, Clone, Default)]
pub struct Clients {
    /// By the member's host.
    pub connections: BTreeMap<String, BTreeSet<ClientConnection>>,
    /// Those that `connect` has set up.
    pub recorded: Vec<Connected>,
    /// etcd's authentication, if it is known.
    pub auth: Option<Auth>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Effect {
    Loss(Feature),
    /// Clients need no credentials there.
    Opening(Listener),
}

/// One line of a plan.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClientEffect {
    pub effect: Effect,
    pub hosts: Vec<String>,
    /// The clients that may use it: the addresses of connected ones, and the names of recorded ones.
    pub connected: BTreeSet<IpAddr>,
    pub recorded: BTreeSet<String>,
    /// Whether one of them is known to use it, and no member keeps it.
    pub cuts_off: bool,
    /// Whether no member has told if etcd's authentication is on.
    pub is_auth_unknown: bool,
}

impl Effect {
    /// Whether it depends on etcd's authentication.
    #[must_use]
    pub fn depends_on_auth(&self) -> bool {
        match self {
            Self::Loss(feature) => feature.needs_auth(),
            Self::Opening(listener) => !listener.is_for_metrics,
        }
    }
}

impl fmt::Display for Effect {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Loss(feature) => write!(f, "clients lose {feature}"),
            Self::Opening(listener) => {
                let rights = if listener.is_for_metrics { "read the metrics" } else { "read and write all keys" };
                write!(f, "anyone who reaches {listener} can {rights} without credentials")
            }
        }
    }
}

impl fmt::Display for ClientEffect {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.effect.fmt(f)?;
        let opens_keys = matches!(self.effect, Effect::Opening(listener) if !listener.is_for_metrics);
        if opens_keys && self.is_auth_unknown {
            f.write_str(", unless etcd's authentication is on")?;
        }
        let connected: Vec<String> = self.connected.iter().map(ToString::to_string).collect();
        for (label, names) in [("connected", connected), ("recorded", Vec::from_iter(self.recorded.clone()))] {
            if !names.is_empty() {
                write!(f, "; {label}: {}", names.join(", "))?;
            }
        }
        Ok(())
    }
}

/// Every loss and every opening, each once with all its hosts.
#[must_use]
pub fn compare(members: &[MemberChange], clients: &Clients) -> Vec<ClientEffect> {
    let has_auth = clients.auth.as_ref().map(|auth| auth.is_enabled);
    let mut all: Vec<ClientEffect> = Vec::new();
    for member in members.iter().filter(|member| !member.before.listeners.is_empty()) {
        let mut before = member.before.clone();
        // No interface lists 127.0.1.1, at which Debian has the host's name.
        let used = clients.connections.get(&member.host).into_iter().flatten().map(|connection| connection.socket.ip());
        before.loopbacks.extend(used.filter(IpAddr::is_loopback));
        let mut losses = before.losses(&member.after);
        losses.retain(|feature| !feature.needs_auth() || has_auth != Some(false));
        let mut openings = member.before.openings(&member.after);
        openings.retain(|listener| listener.is_for_metrics || has_auth != Some(true));
        for effect in losses.into_iter().map(Effect::Loss).chain(openings.into_iter().map(Effect::Opening)) {
            let index = all.iter().position(|known| known.effect == effect).unwrap_or(all.len());
            if index == all.len() {
                let (hosts, connected, recorded) = Default::default();
                all.push(ClientEffect {
                    effect: effect.clone(),
                    hosts,
                    connected,
                    recorded,
                    cuts_off: false,
                    is_auth_unknown: has_auth.is_none(),
                });
            }
            all[index].hosts.push(member.host.clone());
            if let Effect::Loss(feature) = &effect {
                Loss { feature, member, members }.add_clients(clients, &mut all[index]);
            }
        }
    }
    all
}

/// A feature that one of the members loses.
struct Loss<'a> {
    feature: &'a Feature,
    member: &'a MemberChange,
    members: &'a [MemberChange],
}

impl Loss<'_> {
    fn add_clients(&self, clients: &Clients, effect: &mut ClientEffect) {
        for connection in clients.connections.get(&self.member.host).into_iter().flatten() {
            if self.concerns_connection(connection) {
                effect.connected.insert(connection.client);
                effect.cuts_off |=
                    self.cuts_off_connection(connection) && !self.knows_new_port(connection.client, clients);
            }
        }
        for client in &clients.recorded {
            let urls = self.urls_of(client);
            if urls.iter().any(|url| self.concerns_endpoint(url)) {
                effect.recorded.insert(client.name.to_string());
                effect.cuts_off |= self.cuts_off_recorded(client, &urls, clients.auth.as_ref());
            }
        }
    }

    /// The URLs that the client calls. For Prometheus, earlier releases recorded the ports for clients, not those for metrics.
    fn urls_of(&self, client: &Connected) -> Vec<MemberUrl> {
        let urls = client.endpoints.iter().filter_map(|url| url.parse::<MemberUrl>().ok());
        if client.kind != PROMETHEUS {
            return urls.collect();
        }
        urls.map(|url| self.members.iter().find_map(|member| member.before.metrics_url(&url)).unwrap_or(url)).collect()
    }

    /// Whether the client is also connected to a member that has moved to another port already.
    fn knows_new_port(&self, client: IpAddr, clients: &Clients) -> bool {
        let Feature::Listener(lost) = self.feature else { return false };
        let is_successor =
            |new: &&Listener| new.is_for_metrics == lost.is_for_metrics && new.socket.port() != lost.socket.port();
        let keeps_client = |member: &MemberChange| {
            let mut own =
                clients.connections.get(&member.host).into_iter().flatten().filter(|one| one.client == client);
            own.any(|one| member.after.listeners.iter().filter(is_successor).any(|new| new.accepts(one.socket)))
        };
        !client.is_loopback() && self.members.iter().any(keeps_client)
    }

    fn concerns_connection(&self, connection: &ClientConnection) -> bool {
        match self.feature {
            Feature::Listener(listener) => listener.accepts(connection.socket),
            Feature::Network(_) => {
                // The firewall admits the members' hosts in any case.
                let is_of_member = self.members.iter().any(|other| other.after.addresses.contains(&connection.client));
                !connection.is_local() && !is_of_member && !self.member.after.admits(connection.client.into())
            }
            _ => self.member.before.listeners.iter().any(|own| own.accepts(connection.socket) && !own.is_for_metrics),
        }
    }

    fn cuts_off_connection(&self, connection: &ClientConnection) -> bool {
        let socket = connection.socket;
        let lost = match self.feature {
            Feature::Network(_) => return true,
            Feature::Listener(lost) => lost,
            _ => return false,
        };
        // On a port with both protocols, the client may use the other one.
        let other_protocol = Listener { has_tls: !lost.has_tls, ..lost.at(socket.ip()) };
        if self.member.before.has(&other_protocol) && self.member.after.has(&other_protocol) {
            return false;
        }
        if socket.ip().is_loopback() {
            return true;
        }
        // The client is taken to know the other members in the same way: at their advertised addresses, or at further ones.
        let is_main = |offer: &Offer, address: IpAddr| offer.address() == Some(address.to_string());
        let uses_main = is_main(&self.member.before, socket.ip());
        let keeps = |other: &MemberChange| {
            let sockets = other.before.listeners.iter().map(|listener| listener.socket.ip());
            let addresses = sockets.chain(other.before.addresses.iter().copied());
            let alike: Vec<Listener> = addresses
                .filter(|address| !address.is_loopback() && is_main(&other.before, *address) == uses_main)
                .map(|address| lost.at(address))
                .filter(|listener| other.before.has(listener))
                .collect();
            !alike.is_empty() && alike.iter().all(|listener| other.after.has(listener))
        };
        !self.members.iter().filter(|other| other.host != self.member.host).any(keeps)
    }

    fn concerns_endpoint(&self, url: &MemberUrl) -> bool {
        let MemberChange { before, after, .. } = self.member;
        if !before.serves(url) {
            return false;
        }
        match self.feature {
            Feature::Listener(lost) => {
                let is_there = lost.socket.port() == url.port() && lost.has_tls == url.has_tls();
                is_there && !lost.socket.ip().is_loopback() && !after.serves(url)
            }
            Feature::Name(name) => {
                let lost = pki::Profile { names: vec![name.clone()], ..pki::Profile::default() };
                url.has_tls() && lost.covers(url.host()) && !after.serves(url)
            }
            _ => true,
        }
    }

    fn cuts_off_recorded(&self, client: &Connected, urls: &[MemberUrl], auth: Option<&Auth>) -> bool {
        let offers = self.members.iter().map(|member| &member.after);
        let mut left = offers.filter(|offer| urls.iter().any(|url| offer.serves(url)));
        match self.feature {
            Feature::Listener(_) | Feature::Name(_) => left.next().is_none(),
            Feature::HttpGateway => client.kind == PATRONI && !left.any(Offer::has_gateway),
            Feature::UserByCertificate => {
                let logs_in =
                    auth.is_some_and(|auth| auth.is_enabled) && ![PATRONI, PROMETHEUS].contains(&&*client.kind);
                logs_in && !left.any(Offer::identifies_by_certificate)
            }
            _ => false,
        }
    }
}
