//! Finds hosts by their names.

use super::model::{Host, Inventory};
use common::error::{ExitStatus, Explain};
use common::words::{nearest, quoted};
use std::net::IpAddr;

/// The user names a host that is not in the inventory.
#[derive(Debug, thiserror::Error)]
#[error("there is no host {} in the inventory", quoted(name))]
pub struct NoSuchHost {
    name: String,
    similar: Option<String>,
}

impl Explain for NoSuchHost {
    fn hint(&self) -> Option<String> {
        match &self.similar {
            Some(name) => Some(format!("did you mean `{name}`?")),
            None => advise_inventory_flag(&self.name),
        }
    }

    fn exit(&self) -> ExitStatus {
        ExitStatus::Usage
    }
}

impl NoSuchHost {
    #[must_use]
    pub fn among(inventory: &Inventory, name: &str) -> Self {
        let similar =
            nearest(&inventory.resolve_host_name(name), inventory.hosts.iter().map(|host| host.name.as_str()));
        Self { name: name.to_owned(), similar: similar.map(str::to_owned) }
    }
}

impl Inventory {
    #[must_use]
    pub fn host(&self, name: &str) -> Option<&Host> {
        self.hosts.iter().find(|host| host.name == name)
    }

    /// Returns the name of the host that the user means by `typed`: a name, or the address of exactly one host.
    /// Any other text is returned unchanged, so that the caller's error can quote it.
    #[must_use]
    pub fn resolve_host_name(&self, typed: &str) -> String {
        if self.host(typed).is_some() {
            return typed.to_owned();
        }
        let has_address = |host: &&Host| {
            let ssh_address = host.ssh.ssh_address.as_deref().unwrap_or(&host.address);
            is_same_address(&host.address, typed) || is_same_address(ssh_address, typed)
        };
        let hosts_at_address: Vec<&Host> = self.hosts.iter().filter(has_address).collect();
        match hosts_at_address[..] {
            [only_host] => only_host.name.clone(),
            _ => typed.to_owned(),
        }
    }
}

/// Whether two texts are the same IP address or DNS name, however each is spelled. Names are not looked up.
fn is_same_address(left: &str, right: &str) -> bool {
    if let Ok(left_ip) = left.parse::<IpAddr>() {
        return right.parse::<IpAddr>() == Ok(left_ip);
    }
    left.eq_ignore_ascii_case(right)
}

/// Returns a hint if a refused argument looks like the name of an inventory file, which needs `-i` before it.
#[must_use]
pub fn advise_inventory_flag(argument: &str) -> Option<String> {
    if [".yaml", ".yml", ".json"].iter().any(|extension| argument.ends_with(extension)) {
        return Some("name the inventory with `-i FILE`".to_owned());
    }
    None
}

#[cfg(test)]
mod tests {
    use crate::cluster::testing::inventory;

    #[test]
    fn an_address_stands_for_a_host_only_if_no_other_host_can_be_meant() {
        let inventory = inventory(
            "cluster: prod
hosts:
  - { name: a, address: 192.0.2.1, ssh: { address: gate.example, port: 1 } }
  - { name: b, address: 192.0.2.2, ssh: { address: gate.example, port: 2 } }
  - { name: c, address: 'fd00::3', ssh: { address: a } }
  - { name: d, address: d.example, ssh: { address: 198.51.100.4 } }
",
        );
        for (typed, expected) in [
            ("a", "a"),
            ("192.0.2.2", "b"),
            ("FD00:0::3", "c"),
            ("D.example", "d"),
            ("198.51.100.4", "d"),
            ("gate.example", "gate.example"),
            ("192.0.2.9", "192.0.2.9"),
        ] {
            assert_eq!(inventory.resolve_host_name(typed), expected);
        }
    }
}
