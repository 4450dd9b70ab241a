//! Decides in which order a member moves to another host, or why it must not.

use crate::cluster::health::ClusterHealth;
use crate::inventory::Inventory;

/// `etcd-ha replace OLD --with NAME[=ADDRESS]`, and what is known of the old host.
#[derive(Debug, Clone, Copy)]
pub struct Replacement<'a> {
    pub old: &'a str,
    pub name: &'a str,
    pub address: Option<&'a str>,
    /// Whether the old member serves, if not for this machine, then for the other hosts.
    pub serves: bool,
    /// Whether it has its data, and is only stopped.
    pub stopped: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Order {
    /// The old member has left already.
    JoinOnly,
    /// The cluster can spare a member all the time.
    JoinFirst,
    /// etcd adds no member while a voter is down, and a new member cannot start beside one with its name.
    LeaveFirst,
}

/// The member cannot move to the other host.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error, strum::IntoStaticStr)]
#[strum(serialize_all = "kebab-case", prefix = "replace.")]
pub enum Refused {
    #[error("`--with` needs a name and an address, since the inventory has no host `{0}`")]
    NoAddress(String),
    #[error("the inventory's `hosts` cannot be edited")]
    NoPlace,
    #[error("the member on `{0}` is stopped, and its host is up")]
    Stopped(String),
    #[error("there is no host `{0}` in the inventory or the cluster")]
    NoHost(String),
    #[error("the inventory has a host `{name}` already, with the address {address}")]
    NameInUse { name: String, address: String },
    #[error("`{name}` is a member already, so the cluster would only shrink")]
    Shrinks { old: String, name: String },
    #[error("a member has to leave before another one takes its name, and the cluster cannot spare `{0}` now")]
    NoSpare(String),
    #[error("the new host has the data of the member on `{0}`")]
    SameData(String),
}

impl Replacement<'_> {
    /// The order of the steps. The same command continues after an interruption, so either step may be done already.
    ///
    /// # Errors
    /// The result would not be what the command says.
    pub fn order(&self, inventory: &Inventory, members: &ClusterHealth) -> Result<Order, Refused> {
        let (old, name) = (self.old.to_owned(), self.name.to_owned());
        let host = |name: &str| inventory.hosts.iter().find(|host| host.name == name);
        let other_address = host(&name).filter(|host| self.address.is_some_and(|address| address != host.address));
        let has_old = host(&old).is_some() || members.unknown_hosts().iter().any(|host| host.name == old);
        let has_joined = members.member(&name).is_some_and(|member| member.serves());
        // An earlier run of this command has added it there.
        let is_appended = self.address.is_some() && inventory.hosts.last().is_some_and(|last| last.name == name);
        match other_address {
            None if old == name && host(&name).is_some() => return Ok(Order::JoinOnly),
            Some(host) if old != name => return Err(Refused::NameInUse { name, address: host.address.clone() }),
            _ if !has_old && host(&name).is_some() && (!has_joined || self.address.is_some()) => {
                return Ok(Order::JoinOnly);
            }
            _ if !has_old => return Err(Refused::NoHost(old)),
            None if host(&name).is_none() && self.address.is_none() => return Err(Refused::NoAddress(name)),
            _ => {}
        }
        let is_listed = members.list().iter().any(|member| member.name == old);
        if old != name && has_joined && is_listed && !is_appended && members.voters() % 2 == 1 {
            return Err(Refused::Shrinks { old, name });
        }
        let others_serve =
            members.members.iter().all(|member| member.probe.host == old || member.serves() || !members.votes(member));
        match (self.serves, old == name) {
            (false, _) if self.stopped && is_listed => Err(Refused::Stopped(old)),
            (true, true) if members.voters() == 1 || !others_serve => Err(Refused::NoSpare(old)),
            (true, false) => Ok(Order::JoinFirst),
            _ => Ok(Order::LeaveFirst),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::testing::State::*;
    use crate::cluster::testing::{cluster, inventory};

    #[test]
    fn a_replacement_never_ignores_a_name_or_an_address() {
        let (three, four) = ([Leads, Follows, Follows], [Leads, Follows, Follows, Follows]);
        for (states, old, name, address, want) in [
            (&three[..], "node03", "node04", Some("10.19.0.58"), "JoinFirst"),
            (&[Leads, Follows, Down], "node03", "node04", Some("10.19.0.58"), "LeaveFirst"),
            (&three, "node03", "node03", Some("10.19.0.58"), "LeaveFirst"),
            (&[Leads, Follows, Down], "node03", "node03", Some("10.19.0.58"), "LeaveFirst"),
            (&[Leads, Down, Follows], "node03", "node03", Some("10.19.0.58"), "NoSpare"),
            (&[Leads], "node01", "node01", Some("10.19.0.58"), "NoSpare"),
            (&three, "node03", "node03", Some("10.19.0.57"), "JoinOnly"),
            (&three, "node03", "node03", None, "JoinOnly"),
            (&three, "node03", "node02", Some("10.19.0.58"), "NameInUse"),
            (&three, "node03", "node02", Some("10.19.0.56"), "Shrinks"),
            (&three, "node01", "node03", None, "Shrinks"),
            (&three, "nod03", "node02", None, "NoHost"),
            (&three, "nod03", "node04", Some("10.19.0.58"), "NoHost"),
            (&three, "node03", "node04", None, "NoAddress"),
            // The same command after an interruption.
            (&four, "node03", "node04", Some("10.19.0.58"), "JoinFirst"),
            (&[Leads, Follows, Learner], "gone", "node03", None, "JoinOnly"),
            (&three, "gone", "node03", Some("10.19.0.57"), "JoinOnly"),
        ] {
            let hosts: String =
                (1..=states.len()).map(|n| format!("- {{ name: node0{n}, address: 10.19.0.{} }}\n", 54 + n)).collect();
            let members = cluster(states);
            let serves = members.member(old).is_some_and(|member| member.serves());
            let order = Replacement { old, name, address, serves, stopped: false }
                .order(&inventory(&format!("cluster: a\nhosts:\n{hosts}")), &members);
            assert!(format!("{order:?}").contains(want), "{old} --with {name} {address:?}: {order:?}");
        }
    }
}
