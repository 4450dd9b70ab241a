//! A host's entry in the inventory, as it was when the host got its files.

use super::served::{present_options, served};
use super::without_spec::read_files;
use crate::cluster::space::OPTION as QUOTA_OPTION;
use crate::host::{HostFacts, is_ours};
use crate::inventory::{Host, Tls};

/// The entry from which the host's active files were made. `None` if they are not ours, or are of layout 1.
#[must_use]
pub fn deployed_entry(host: &Host, facts: &HostFacts) -> Option<Host> {
    match facts.spec_state() {
        Some(state) => Some(state.deployed.spec.applied_to(host)),
        None => read_files(host, facts),
    }
}

/// The entry for a command that applies no pending change. The name, the addresses and the sources of certificates are those of
/// the inventory, which describe the host as it is now. New names reach only the certificates.
#[must_use]
pub fn as_deployed(host: &Host, facts: &HostFacts) -> Option<Host> {
    if !facts.supervisor().uses_our_files() && facts.config.environment.as_deref().is_some_and(is_ours) {
        // The inventory is the only description of its options in our terms.
        let Tls { clients, peers, .. } = served(&present_options(facts)?, &host.tls)?;
        let mut deployed = Host { tls: Tls { clients, peers, ..host.tls.clone() }, ..host.clone() };
        if let Some(pod) = facts.pod_of_kubelet() {
            // A pod keeps the quota of its manifest, whatever the inventory says.
            deployed.settings.remove(QUOTA_OPTION);
            deployed.settings.extend(pod.flag(QUOTA_OPTION).map(|bytes| (QUOTA_OPTION.to_owned(), bytes.to_owned())));
        }
        return Some(deployed);
    }
    let mut deployed = deployed_entry(host, facts)?;
    if deployed.address != host.address {
        deployed.listen.clone_from(&host.listen);
    }
    deployed.name.clone_from(&host.name);
    deployed.address.clone_from(&host.address);
    deployed.peer_address.clone_from(&host.peer_address);
    deployed.tls.files.clone_from(&host.tls.files);
    deployed.coming_names =
        host.extra_names.iter().filter(|name| !deployed.extra_names.contains(name)).cloned().collect();
    Some(deployed.trusting_names_of(host))
}

/// Gives the entry the ports, listeners and further names of the `deployed` one. Only a deploy compares what clients would lose.
pub fn keep_endpoints(host: &mut Host, deployed: &Host) {
    let Host { client_port, peer_port, metrics, listen, extra_names, coming_names, unproven_names, .. } =
        deployed.clone();
    *host = Host { client_port, peer_port, metrics, listen, extra_names, coming_names, unproven_names, ..host.clone() };
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::desired::config::environment;
    use crate::desired::unit::unit;
    use crate::host::facts::{ConfigFolder, Service};
    use crate::inventory::{Hardening, Inventory, Metrics};
    use etcd::identity::ClusterId;

    fn hosts(shared: &str, first: &str) -> Vec<Host> {
        let entry =
            |n: usize| format!("  - {{ name: n{n}, address: 10.0.0.{n}, {} }}\n", if n == 1 { first } else { "" });
        let text = format!("cluster: prod\n{shared}\nhosts:\n{}", (1..=3).map(entry).collect::<String>());
        Inventory::parse(std::path::Path::new("prod.yaml"), &text, None).unwrap().hosts
    }

    fn files(host: &Host) -> HostFacts {
        let text = environment(host, &HostFacts::default(), &"3.5.16".parse().unwrap(), "prod", ClusterId(1));
        HostFacts {
            config: ConfigFolder { environment: Some(text), ..ConfigFolder::default() },
            service: Service { unit_text: Some(unit(host)), ..Service::default() },
            ..HostFacts::default()
        }
    }

    #[test]
    fn a_host_gets_the_same_files_whatever_the_inventory_says_now() {
        let plain = hosts("", "").remove(0);
        let changes: [fn(&mut Host); 9] = [
            |host| host.client_port = 2479,
            |host| host.peer_port = 2480,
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
        facts.config.environment.iter_mut().for_each(|text| text.push_str("ETCD_HEARTBEAT_INTERVAL=abc\n"));
        assert_eq!(as_deployed(&host, &facts), Some(host));
    }
}
