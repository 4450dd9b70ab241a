//! The steps with which a member joins the cluster again.

use super::view::{ClusterView, HostView};
use crate::cluster::bootstrap::{Damage, Found};
use crate::cluster::{MemberState, member_state};
use crate::diagnosis::command::Command;
use crate::diagnosis::finding::{Finding, Remedy};
use crate::host::{DataFile, HostLayout};
use crate::inventory::Host;
use etcd::identity::MemberId;

/// The finding for a member without data. Its unit does not start etcd.
pub(super) fn data_lost(view: &ClusterView, host: &Host, found: &HostView) -> Finding {
    if found.facts.is_retired() && !view.is_listed(host) {
        let advice = "take the host out of the inventory, or give the cluster a new member there:";
        return Finding::fault("removed", "the member was removed from the cluster")
            .on(host)
            .next([Remedy::run(advice, Command::Replace(host.name.clone()))]);
    }
    let (data, wal) = (&host.paths.data, HostLayout::of(host).wal);
    let broken = |kind, cause: String, evidence: &str| {
        let finding = Finding::fault(kind, cause).on(host).because([evidence.to_owned(), found.unit_state()]);
        finding.next(replace(view, host))
    };
    let broken_log = |evidence| broken("broken-wal", format!("the write-ahead log in {wal} is damaged"), evidence);
    let cause = match Found::on(host, &found.facts).damage {
        None => format!("the member has lost its data: there is no write-ahead log in {wal}"),
        Some(Damage::NoDatabase) => {
            format!("the member has lost its data: there is a write-ahead log, but no database in {data}")
        }
        Some(Damage::UnreadableLog) => return broken_log("the newest file does not begin with the member's ID"),
        Some(Damage::Within(DataFile::Log)) => return broken_log("the newest file has an invalid record"),
        Some(Damage::Within(DataFile::Database)) => {
            return broken("broken-db", "the database file is damaged".to_owned(), "the check of its pages fails");
        }
    };
    Finding::fault("data-lost", cause).on(host).because([found.unit_state()]).next(replace_lost(view, host))
}

/// The finding for a member that was added to the cluster, but never started.
pub(super) fn added(view: &ClusterView, host: &Host, found: &HostView, id: MemberId) -> Finding {
    let former = Found::on(host, &found.facts).wal.filter(|wal| wal.member != id);
    Finding::fault("awaited", "the host was added to the cluster as a new member, but has not started yet")
        .on(host)
        .because([format!("the cluster lists {id} with its peer URL, but without a name"), found.unit_state()])
        .because(former.map(|wal| format!("{} still has the data of member {}", host.paths.data, wal.member)))
        .next(view.remedy_or_repair(host))
}

/// Replaces a member whose data is gone or too old.
pub(super) fn replace_lost(view: &ClusterView, host: &Host) -> Vec<Remedy> {
    let data = &host.paths.data;
    let mount = format!("if the data is on a disk that is not mounted, mount it at {data}, and etcd starts by itself");
    [Remedy::text(mount)].into_iter().chain(replace(view, host)).collect()
}

/// Sets up a host on which nothing is deployed.
pub(super) fn set_up(view: &ClusterView, host: &Host, found: &HostView) -> Vec<Remedy> {
    match member_state(host, &found.facts, &view.health) {
        MemberState::Lost { learner: false, .. } => {
            let lost = Remedy::text("the cluster expects its member, which has lost everything");
            [lost].into_iter().chain(replace(view, host)).collect()
        }
        _ => view.remedy(host).unwrap_or_else(|| vec![view.deploy("")]),
    }
}

/// Replaces a member by a new one, which needs the others.
pub(super) fn replace(view: &ClusterView, host: &Host) -> Vec<Remedy> {
    if view.advice_on(host).is_none() {
        return vec![Remedy::REPAIR];
    }
    let others_first =
        "leave every data dir as it is: the member can get its data from the others only once they serve";
    view.remedy(host).unwrap_or_else(|| vec![Remedy::text(others_first)])
}
