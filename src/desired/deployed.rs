//! A host's entry in the inventory, as it was when the host got its files.

use super::config::{listening, settings_in, value_of, values};
use super::served::{present_options, served};
use super::unit::{extra_lines, unit_on};
use crate::host::{HostFacts, Installation, is_ours};
use crate::inventory::{Hardening, Host, Metrics, Tls};
use std::collections::BTreeSet;
use std::net::SocketAddr;

/// The host with the settings, listeners and hardening that its files have. `None` if it has no environment file of this layout.
#[must_use]
pub fn as_deployed(host: &Host, facts: &HostFacts) -> Option<Host> {
    let environment =
        facts.environment.as_deref().filter(|text| is_ours(text) && facts.installation() != Installation::Layout1)?;
    if facts.installation().is_foreign() {
        // The inventory is the only description of its options in our terms.
        let Tls { clients, peers, .. } = served(&present_options(facts)?, &host.tls)?;
        return Some(Host { tls: Tls { clients, peers, ..host.tls.clone() }, ..host.clone() });
    }
    let urls = |variable: &str| -> Vec<(&str, SocketAddr)> {
        let urls = value_of(environment, variable).unwrap_or_default().split(',');
        urls.filter_map(|url| url.split_once("://").and_then(|(scheme, rest)| Some((scheme, rest.parse().ok()?))))
            .collect()
    };
    let mut deployed = Host { settings: settings_in(environment), ..host.clone() };
    deployed.tls = served(&values(environment), &host.tls).unwrap_or(deployed.tls);
    deployed.unit = facts.unit_text.as_deref().filter(|text| is_ours(text)).map_or(deployed.unit, extra_lines);
    let clients = urls("ETCD_LISTEN_CLIENT_URLS");
    deployed.local_plaintext = if deployed.tls.serves_http() {
        host.local_plaintext
    } else {
        clients.iter().any(|(scheme, _)| *scheme == "http")
    };
    deployed.metrics = urls("ETCD_LISTEN_METRICS_URLS")
        .first()
        .filter(|_| !deployed.settings.contains_key("listen-metrics-urls"))
        .map(|(scheme, address)| Metrics { port: address.port(), tls: *scheme == "https" });
    let listen: Vec<_> = urls("ETCD_LISTEN_PEER_URLS").iter().map(|(_, address)| address.ip()).collect();
    if host.peer_address.is_none() && listen != listening(host, facts) {
        deployed.listen = listen;
    }
    let as_written = HostFacts { unit_text: facts.unit_text.clone(), ..HostFacts::default() };
    let has_unit = |hardening: &Hardening| {
        facts.unit_text == Some(unit_on(&Host { hardening: *hardening, ..deployed.clone() }, &as_written))
    };
    deployed.hardening = [Hardening::Full, Hardening::Minimal].into_iter().find(has_unit).unwrap_or(host.hardening);
    Some(deployed)
}

/// A host that has lost its files, without the pending changes that it shares with all others. `others` has each of them as in the
/// inventory, and as deployed.
#[must_use]
pub fn like_others(host: &Host, others: &[(&Host, Host)]) -> Host {
    fn shared<T: PartialEq>(host: &Host, others: &[(&Host, Host)], value: impl Fn(&Host) -> T) -> T {
        let is_shared = |was: &T| others.iter().all(|(now, then)| value(now) == value(host) && value(then) == *was);
        others.first().map(|(_, then)| value(then)).filter(is_shared).unwrap_or_else(|| value(host))
    }
    let names: BTreeSet<&String> =
        others.iter().flat_map(|(_, then)| then.settings.keys()).chain(host.settings.keys()).collect();
    let setting = |name: &String| Some((name.clone(), shared(host, others, |host| host.settings.get(name).cloned())?));
    Host {
        settings: names.into_iter().filter_map(setting).collect(),
        local_plaintext: shared(host, others, |host| host.local_plaintext),
        metrics: shared(host, others, |host| host.metrics),
        unit: shared(host, others, |host| host.unit.clone()),
        tls: Tls {
            files: host.tls.files.clone(),
            ..shared(host, others, |host| Tls { files: None, ..host.tls.clone() })
        },
        hardening: shared(host, others, |host| host.hardening),
        ..host.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::desired::config::environment;
    use crate::desired::unit::unit;
    use crate::inventory::Inventory;
    use etcd::identity::ClusterId;

    fn hosts(shared: &str, first: &str) -> Vec<Host> {
        let entry =
            |n: usize| format!("  - {{ name: n{n}, address: 10.0.0.{n}, {} }}\n", if n == 1 { first } else { "" });
        let text = format!("cluster: prod\n{shared}\nhosts:\n{}", (1..=3).map(entry).collect::<String>());
        Inventory::parse(std::path::Path::new("prod.yaml"), &text).unwrap().hosts
    }

    fn files(host: &Host) -> HostFacts {
        let text = environment(host, &HostFacts::default(), &"3.5.16".parse().unwrap(), "prod", ClusterId(1));
        HostFacts { environment: Some(text), unit_text: Some(unit(host)), ..HostFacts::default() }
    }

    #[test]
    fn a_host_gets_the_same_files_whatever_the_inventory_says_now() {
        let plain = hosts("", "").remove(0);
        let changes: [fn(&mut Host); 7] = [
            |_| {},
            |host| host.hardening = Hardening::Minimal,
            |host| host.local_plaintext = true,
            |host| host.metrics = Some(Metrics { port: 2381, tls: true }),
            |host| host.listen = vec!["::".parse().unwrap()],
            |host| host.extra_names = vec!["10.0.9.9".to_owned()],
            |host| _ = host.settings.insert("listen-metrics-urls".into(), "http://10.0.0.1:9".into()),
        ];
        let variants = changes.map(|change| {
            let mut host = plain.clone();
            change(&mut host);
            host
        });
        for (then, now) in variants.iter().flat_map(|then| variants.iter().map(move |now| (then, now))) {
            assert_eq!(files(&as_deployed(now, &files(then)).unwrap()), files(then));
        }
    }

    #[test]
    fn a_line_that_was_appended_by_hand_is_no_setting() {
        let host = hosts("etcd: { settings: { log-level: warn } }", "").remove(0);
        let mut facts = files(&host);
        facts.environment.iter_mut().for_each(|text| text.push_str("ETCD_HEARTBEAT_INTERVAL=abc\n"));
        assert_eq!(as_deployed(&host, &facts), Some(host));
    }

    #[test]
    fn a_host_without_files_keeps_its_own_settings_and_gets_no_pending_ones() {
        let own = "etcd: { settings: { snapshot-count: 70000 } }";
        let then = hosts("etcd: { settings: { log-level: warn } }", own);
        let now = hosts("etcd: { settings: { heartbeat-interval: 150 } }", own);
        for lost in 0..3 {
            let others: Vec<_> = (0..3).filter(|n| *n != lost).map(|n| (&now[n], then[n].clone())).collect();
            assert_eq!(like_others(&now[lost], &others), then[lost]);
        }
    }
}
