//! The key `client_networks`.

use super::checker::Checker;
use crate::inventory::{ClientNetworks, Firewall};
use crate::yaml::{At, Problem, Texts};
use common::words::{ValueProblem, quoted};
use ipnet::IpNet;
use std::collections::BTreeSet;
use std::net::IpAddr;

const HELP: &str = "write a list of networks and addresses, such as `[10.0.0.0/24, 10.0.1.5]`, or only `all`";

/// An address or a network as `ADDRESS/LENGTH`, in the spelling that the firewalls print.
fn network(text: &str) -> Result<String, ValueProblem> {
    let Ok(network) = text.parse::<IpAddr>().map(IpNet::from).or_else(|_| text.parse::<IpNet>()) else {
        return Err(ValueProblem::new(format!("{} is not a network", quoted(text))).help(HELP));
    };
    let address = network.addr();
    if network.prefix_len() == 0 || (address.is_unspecified() && network == IpNet::from(address)) {
        let finding = ValueProblem::new(format!("{} names no particular network", quoted(text)));
        return Err(finding.help("`client_networks: all` admits everyone"));
    }
    if network.network() != address {
        let finding = ValueProblem::new(format!("{} is an address within a network", quoted(text)));
        return Err(finding.help(format!("write `{}` for the network, or `{address}` for one client", network.trunc())));
    }
    Ok(network.to_string())
}

impl Checker<'_> {
    pub(super) fn client_networks(&mut self, written: &At<Texts>, firewall: Firewall) -> ClientNetworks {
        if firewall != Firewall::Manage {
            let message = "`client_networks` has no effect without `firewall: manage`";
            self.refuse(&written.span, message, "add that line, or remove this one");
        }
        match &written.value.0[..] {
            [] => self.refuse(&written.span, "`client_networks` is empty", HELP),
            [only] if only.value == "all" => return ClientNetworks::All,
            _ => {}
        }
        let mut networks = BTreeSet::new();
        for text in &written.value.0 {
            match network(&text.value) {
                Ok(network) => _ = networks.insert(network),
                Err(finding) => self.add(Problem::from_finding(finding, text.span.clone())),
            }
        }
        ClientNetworks::Only(networks)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_network_has_one_spelling() {
        for (text, want) in [("10.0.0.0/8", "10.0.0.0/8"), ("10.0.0.1", "10.0.0.1/32"), ("FD00:0::/8", "fd00::/8")] {
            assert_eq!(network(text).ok().as_deref(), Some(want));
        }
        for text in ["", "all", "a.test", "10.0.0.1/8", "10.0.0.0/33", "10.0.0.0/", "::/0", "0.0.0.0", "10.0.0.0/8 x"] {
            assert!(network(text).is_err(), "{text}");
        }
    }
}
