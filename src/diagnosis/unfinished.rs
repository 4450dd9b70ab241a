//! What earlier runs have left for a later command, while the cluster serves.

use super::command::Command;
use super::finding::{Finding, Remedy};
use crate::cluster::left_out::left_out;
use crate::host::{HostFacts, OtherHost};
use crate::inventory::Inventory;
use pki::Stage;

pub(super) fn rotation(stage: Stage) -> Finding {
    let state = match stage {
        Stage::Trust => "not all members may trust the new CA yet",
        Stage::Clients => "members trust the old and the new CA, and clients need their new files",
        Stage::Switch | Stage::Drop => "members may still trust the old CA",
        Stage::Abort => "members may still trust the new CA",
    };
    let lead = if stage == Stage::Clients { "once all clients use their new files:" } else { "go on with it:" };
    Finding::notice("rotation", format!("a rotation of the CA is under way: {state}"))
        .next([Remedy::run(lead, Command::Rotate(stage))])
}

/// A notice for each host that a restore has left out, by the lists on these hosts.
pub(super) fn left_out_hosts<'a>(inventory: &Inventory, hosts: impl Iterator<Item = &'a HostFacts>) -> Vec<Finding> {
    let notice = |host: &OtherHost| {
        Finding::notice("left-out", format!("{} may still have the data from before a restore", host.name))
            .next([Remedy::run("this retires it:", Command::remove(host))])
    };
    left_out(inventory, hosts).iter().map(notice).collect()
}
