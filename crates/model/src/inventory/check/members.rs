//! Rules for all members together.

use super::checker::Checker;
use crate::inventory::model::Host;
use crate::inventory::{rules, schema};
use crate::yaml::{At, Problem};
use common::words::quoted;
use std::collections::HashMap;

impl Checker<'_> {
    /// Checks that each member has its own name, its own address with ports, and its own machine. `written` has the places
    /// of the values in `hosts`.
    pub(super) fn members(&mut self, written: &[At<schema::Host>], hosts: &[Host]) {
        let mut names: HashMap<String, &At<String>> = HashMap::new();
        let mut addresses: HashMap<(String, u16), (usize, &At<String>)> = HashMap::new();
        let mut machines: HashMap<(String, u16), &At<String>> = HashMap::new();
        self.extra_names(written);
        for (index, (At { value: written, .. }, host)) in written.iter().zip(hosts).enumerate() {
            if let Some(name) = &written.name.at
                && let Some(first) = names.insert(name.value.to_ascii_lowercase(), name)
            {
                let message = if first.value == name.value {
                    format!("two hosts are named {}", quoted(&name.value))
                } else {
                    format!("names {} and {} differ only in case", quoted(&first.value), quoted(&name.value))
                };
                self.repeated(message, first, name, "every member needs a unique name");
            }
            let Some(address) = &written.address.at else { continue };
            if hosts.len() > 1 && rules::is_loopback(&address.value) {
                let message = format!("address `{}` is a loopback address", address.value);
                let help = "the other members cannot reach it: use the host's address in their network";
                self.refuse(&address.span, message, help);
            }
            let canonical = rules::canonical_address(&address.value);
            let conflicts = [host.client_port, host.peer_port].map(|port| {
                let (first, at) = addresses.insert((canonical.clone(), port), (index, address))?;
                (first != index).then_some((port, at))
            });
            let ssh_port = host.ssh.port.unwrap_or(22);
            let ssh_address = written.ssh.at.as_ref().and_then(|ssh| ssh.value.address.at.as_ref()).unwrap_or(address);
            let machine = machines.insert((rules::canonical_address(&ssh_address.value), ssh_port), ssh_address);
            if let Some((port, first)) = conflicts.into_iter().flatten().next() {
                let message = format!("two hosts have the address {} and port {port}", quoted(&address.value));
                self.repeated(message, first, address, "every member needs a unique address");
            } else if let Some(first) = machine {
                let message =
                    format!("two hosts have the SSH address {} and port {ssh_port}", quoted(&ssh_address.value));
                let help = "two members on one machine fail together, and would share one unit and one data folder";
                self.repeated(message, first, ssh_address, help);
            }
        }
    }

    /// Checks that no certificate contains another member's address, because its member could impersonate the other one.
    fn extra_names(&mut self, hosts: &[At<schema::Host>]) {
        let address = |host: &At<schema::Host>| {
            host.value.address.at.as_ref().map(|address| rules::canonical_address(&address.value))
        };
        let mut owners: HashMap<String, &At<schema::Host>> = HashMap::new();
        for host in hosts {
            if let Some(address) = address(host) {
                owners.entry(address).or_insert(host);
            }
        }
        for host in hosts {
            for extra in host.value.extra_names.at.iter().flat_map(|names| &names.value.0) {
                let name = rules::canonical_address(&extra.value);
                if let Some(At { span, .. }) = owners.get(&name).and_then(|owner| owner.value.address.at.as_ref())
                    && address(host).as_ref() != Some(&name)
                {
                    let problem =
                        Problem::new(format!("{} is another host's address", quoted(&extra.value)), extra.span.clone())
                            .and(span.clone(), "the address of that host");
                    self.add(problem.help("with it in its certificate, this member could impersonate the other one"));
                }
            }
        }
    }

    fn repeated(&mut self, message: String, first: &At<String>, second: &At<String>, help: &str) {
        let problem = Problem::new(message, second.span.clone()).label("and again here");
        self.add(problem.and(first.span.clone(), "first used here").help(help));
    }
}

/// The warning for a number of members.
///
/// A quorum is more than half of the members, so an even number tolerates as many failures as the odd number below it. See
/// "What is failure tolerance?" in etcd's FAQ.
pub(super) fn member_count(members: usize) -> Option<String> {
    let quorum = members / 2 + 1;
    let tolerated = match members.saturating_sub(1) / 2 {
        1 => "1 failure".to_owned(),
        count => format!("{count} failures"),
    };
    match members {
        // A single member is a common choice. `Inventory::warn_of_single_member` is for the moment of that choice.
        0 | 1 | 3 | 5 | 7 => None,
        2 => Some(
            "2 members tolerate no failure, as 1 does; quorum is 2, so the cluster stops when either host is down"
                .to_owned(),
        ),
        even if even % 2 == 0 => {
            Some(format!("{even} members tolerate {tolerated}, as {} do; quorum is {quorum}", even - 1))
        }
        many => Some(format!(
            "{many} members tolerate {tolerated}, but every write waits for {quorum} of them; etcd's advice is 7 at most"
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::member_count;

    #[test]
    fn member_counts() {
        for (members, expected) in [
            (1, None),
            (
                2,
                Some(
                    "2 members tolerate no failure, as 1 does; quorum is 2, so the cluster stops when either host is down",
                ),
            ),
            (3, None),
            (4, Some("4 members tolerate 1 failure, as 3 do; quorum is 3")),
            (5, None),
            (6, Some("6 members tolerate 2 failures, as 5 do; quorum is 4")),
            (7, None),
            (8, Some("8 members tolerate 3 failures, as 7 do; quorum is 5")),
            (9, Some("9 members tolerate 4 failures, but every write waits for 5 of them; etcd's advice is 7 at most")),
        ] {
            assert_eq!(member_count(members).as_deref(), expected);
        }
    }
}
