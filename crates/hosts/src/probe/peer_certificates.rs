//! Asks the hosts what etcd's peers would look up for a certificate that comes from elsewhere.

use crate::fleet::Fleet;
use crate::host::Script;
use crate::host::scripts::LookupsScript;
use common::shell::quote;
use diagnosis::check::peer_certificates::{Call, Lookups, Rejection, peer_chain};
use futures::future::join_all;
use model::host::HostFacts;
use model::inventory::Host;
use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;
use time::OffsetDateTime;

/// Functions of `lookups.sh`, each with its argument.
type Questions = BTreeSet<(&'static str, String)>;

struct Peer<'a> {
    host: &'a Host,
    facts: Arc<HostFacts>,
    lookups: Lookups,
}

impl Peer<'_> {
    async fn ask(&mut self, fleet: &Fleet, questions: &Questions) {
        let calls: String =
            questions.iter().map(|(function, argument)| format!("{function} {} &\n", quote(argument))).collect();
        let text = LookupsScript.text() + &calls + "wait\n";
        // A lookup without an answer counts in favour of the certificate, so a failure here rejects none.
        let Ok(connection) = fleet.connection(self.host).await else { return };
        let Ok(answer) = connection.run(Script::read_only("look up the names of certificates", &text)).await else {
            return;
        };
        for line in String::from_utf8_lossy(&answer).lines() {
            let mut words = line.split(' ').map(str::to_owned);
            self.lookups.insert(words.next().unwrap_or_default(), words.collect());
        }
    }

    fn addresses(&self, question: &str) -> Vec<IpAddr> {
        self.lookups.get(question).into_iter().flatten().filter_map(|word| word.parse().ok()).collect()
    }

    /// The addresses from which its calls arrive. They are unknown behind NAT, where the other host knows it by one that it lacks.
    fn addresses_at(&self, other: &Self) -> Vec<IpAddr> {
        let name = self.host.peer_address();
        let known = name.parse().map_or_else(|_| other.addresses(name), |address| vec![address]);
        if !known.iter().any(|address| self.facts.has_address(*address)) {
            return Vec::new();
        }
        self.addresses(&format!("to:{}", other.host.peer_address()))
    }
}

/// The hosts whose peer certificate another member would reject, with the first reason. Only the calls from and to the hosts that
/// `matters` selects are judged, and the other hosts count with their active certificates.
pub async fn rejected_peers<'a>(
    fleet: &Fleet,
    hosts: &[&'a Host],
    matters: fn(&HostFacts) -> bool,
) -> Vec<(&'a Host, Rejection)> {
    if hosts.iter().all(|host| host.tls.files.is_none()) {
        return Vec::new();
    }
    let mut peers = Vec::new();
    for host in hosts {
        // The probes of the ports report a host that cannot be observed.
        if let Ok(facts) = fleet.facts(host).await {
            peers.push(Peer { host, facts, lookups: Lookups::new() });
        }
    }
    if !peers.iter().any(|peer| matters(&peer.facts)) {
        return Vec::new();
    }

    let mut questions = Questions::new();
    for peer in &peers {
        let own = peer.host.peer_address().to_owned();
        questions.insert(("source_for", own.clone()));
        let names = peer_chain(peer.host, &peer.facts).and_then(pki::Profile::of).unwrap_or_default().names;
        let is_plain_name = |name: &String| !name.starts_with('*') && name.parse::<IpAddr>().is_err();
        questions.extend(names.into_iter().chain([own]).filter(is_plain_name).map(|name| ("forward", name)));
    }
    join_all(peers.iter_mut().map(|peer| peer.ask(fleet, &questions))).await;
    let callers = peers.iter().flat_map(|from| peers.iter().flat_map(|to| from.addresses_at(to)));
    let questions = callers.map(|address| ("reverse", address.to_string())).collect();
    join_all(peers.iter_mut().map(|peer| peer.ask(fleet, &questions))).await;

    let now = OffsetDateTime::now_utc();
    let rejection = |from: &Peer<'a>| {
        let mut chain = peer_chain(from.host, &from.facts)?;
        if !matters(&from.facts) {
            chain = from.facts.tls.certificates.get("peer")?;
        }
        let mut others =
            peers.iter().filter(|to| to.host.name != from.host.name && (matters(&from.facts) || matters(&to.facts)));
        let reason = others.find_map(|to| {
            Call {
                from: from.host,
                chain,
                to: to.host,
                to_facts: &to.facts,
                addresses: &from.addresses_at(to),
                lookups: &to.lookups,
            }
            .rejection(now)
        })?;
        Some((from.host, reason))
    };
    peers.iter().filter_map(rejection).collect()
}
