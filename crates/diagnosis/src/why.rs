//! Finds the journal message that explains why a member is not healthy.

use etcd::identity::MemberId;
use etcd::journal::{KnownLine, Subject, exit_reason, is_panic, last_run, most_specific, subject, summary};
use etcd::signature::{Message, Signature, known};
use model::host::{CloseUp, HostFacts};
use model::inventory::Host;
use std::collections::BTreeMap;
use std::net::IpAddr;

/// A journal message that explains why a member is not healthy.
#[derive(Debug, Clone, PartialEq)]
pub struct Why {
    /// The host whose journal has the message.
    pub said_by: String,
    /// The age of the message, in seconds.
    pub age: f64,
    /// The message and its meaning.
    pub told: KnownLine,
    /// The address from which the member connected, if the message has it.
    pub from: Option<String>,
}

/// The maximum age, in seconds, of a peer's message about a running member. Peers try to reach each other several times
/// a second.
const RECENT: f64 = 15.0;

/// A host and the close-up of it.
#[derive(Debug, Clone, Copy)]
pub struct Journal<'a> {
    /// The host.
    pub host: &'a Host,
    /// The close-up.
    pub near: &'a CloseUp,
}

/// Finds out why the member on `host` is not healthy. Its own journal comes first if it names a cause, then its peers'
/// messages about it, then messages that can have many causes.
#[must_use]
pub fn why(host: &Host, facts: &HostFacts, ids: &BTreeMap<MemberId, String>, journals: &[Journal<'_>]) -> Option<Why> {
    let unit = &facts.unit;
    let own = journals.iter().find(|journal| journal.host.name == host.name);
    // Ignore messages from before the member became ready or, if it is not ready, from before its start.
    let near = own.map(|own| own.near);
    let age = if unit.ready() {
        near.and_then(|near| near.active_for)
    } else {
        near.and_then(|near| near.process_age).filter(|_| unit.runs()).map(|age| age + 1.0)
    };
    let age = age.unwrap_or(f64::INFINITY);
    // What was said before an unknown crash, and what peers say about it, are no causes.
    let last = near.filter(|_| unit.keeps_crashing()).and_then(last_said);
    if last.is_some_and(|last| is_panic(&last) && known(&last).is_none()) {
        return None;
    }
    let mut found: Vec<Why> = Vec::new();
    if let Some(own) = own {
        let lines: Vec<&str> = own.near.journal.iter().map(|entry| entry.message.as_str()).collect();
        let run = last_run(&lines);
        let entries = &own.near.journal[lines.len() - run.len()..];
        let limit = if unit.ready() { RECENT } else { f64::INFINITY };
        let entries = entries.iter().filter(|entry| entry.age <= limit && subject(&entry.message) == Subject::Itself);
        found.extend(pick(&own.host.name, entries.map(|entry| (entry.age, entry.message.as_str()))));
    }
    for peer in journals.iter().filter(|journal| journal.host.name != host.name) {
        let of_it = |message: &str| match subject(message) {
            Subject::Itself | Subject::Client => false,
            Subject::Address(address) => {
                address == host.address || host.extra_names.contains(&address) || connects_from(facts, &address)
            }
            Subject::Peer(id) => ids.get(&id) == Some(&host.name),
        };
        let limit = RECENT.min(age);
        let entries = peer.near.journal.iter().filter(|entry| entry.age <= limit && of_it(&entry.message));
        found.extend(pick(&peer.host.name, entries.map(|entry| (entry.age, entry.message.as_str()))));
    }
    // Take the first of the most specific messages.
    let most = found.iter().map(|why| why.told.signature.specificity).max()?;
    found.into_iter().find(|why| why.told.signature.specificity == most)
}

/// Whether a connection that a peer got from `address` is one of this host. Routes are only known to members with an IP address
/// in the inventory, so the addresses of the interfaces count, too.
pub fn connects_from(facts: &HostFacts, address: &str) -> bool {
    let Ok(address) = address.parse::<IpAddr>() else { return false };
    facts.network.sources.values().any(|source| *source == address)
        || (!address.is_loopback() && facts.network.addresses.contains(&address))
}

fn pick<'a>(said_by: &str, entries: impl Iterator<Item = (f64, &'a str)>) -> Option<Why> {
    let entries: Vec<_> = entries.collect();
    let best = most_specific(entries.iter().map(|(_, message)| *message))?;
    let (age, message) = entries.iter().rev().find(|(_, message)| summary(message) == best.summary)?;
    let from = match subject(message) {
        Subject::Address(address) => Some(address),
        Subject::Itself | Subject::Peer(_) | Subject::Client => None,
    };
    Some(Why { said_by: said_by.to_owned(), age: *age, told: best, from })
}

/// The last message of the member's last run.
#[must_use]
pub fn last_said(near: &CloseUp) -> Option<String> {
    exit_reason(near.journal.iter().map(|entry| entry.message.as_str()))
}

/// Why the member keeps crashing, if it does and the cause is known.
pub fn crash_cause(facts: &HostFacts) -> Option<&'static Signature> {
    if !facts.unit.keeps_crashing() {
        return None;
    }
    let cause = known(&exit_reason(facts.service.journal.lines())?)?;
    // People stop a unit in order to put its data back, so only the next start shows whether data is still missing.
    let complains_of_missing_data = matches!(cause.message, Message::DataLost | Message::Bootstrapped);
    if complains_of_missing_data && facts.unit.stopped() && facts.has_data() {
        return None;
    }
    Some(cause)
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::host::facts::Network;

    #[test]
    fn a_host_without_known_routes_connects_from_its_interfaces() {
        let addresses = ["127.0.0.1", "10.0.0.7", "fd00::7"].iter().map(|text| text.parse().unwrap()).collect();
        let facts = HostFacts { network: Network { addresses, ..Network::default() }, ..HostFacts::default() };
        for (address, want) in [("10.0.0.7", true), ("fd00::7", true), ("10.0.0.8", false), ("127.0.0.1", false)] {
            assert_eq!(connects_from(&facts, address), want, "{address}");
        }
    }
}
