//! The steps with which a member joins the cluster again.

use super::finding::{Finding, Step};
use super::view::{ClusterView, HostView};
use crate::cluster::bootstrap::{Damage, Found};
use crate::cluster::{MemberState, member_state};
use crate::host::{DataFile, HostLayout};
use crate::inventory::Host;
use etcd::identity::MemberId;

/// The finding for a member without data. Its unit does not start etcd.
pub(super) fn data_lost(view: &ClusterView, host: &Host, found: &HostView) -> Finding {
    if found.facts.is_retired() && !view.is_listed(host) {
        let advice = "take the host out of the inventory, or give the cluster a new member there:";
        return Finding::fault("removed", "it was removed from the cluster").on(host).next(replace(view, host, advice));
    }
    let (data, wal) = (&host.paths.data, HostLayout::of(host).wal);
    let broken = |kind, cause: String, evidence: &str| {
        let finding = Finding::fault(kind, cause).on(host).because([evidence.to_owned(), found.unit_state()]);
        finding.next(replace(view, host, "the others have all the data; replace the member:"))
    };
    let broken_log = |evidence| broken("broken-wal", format!("its write-ahead log in {wal} is damaged"), evidence);
    let cause = match Found::on(host, &found.facts).damage {
        None => format!("it has lost its data: there is no write-ahead log in {wal}"),
        Some(Damage::NoDatabase) => {
            format!("it has lost its data: there is a write-ahead log, but no database in {data}")
        }
        Some(Damage::UnreadableLog) => return broken_log("the newest file does not begin with the member's ID"),
        Some(Damage::Within(DataFile::Log)) => return broken_log("the newest file has an invalid record"),
        Some(Damage::Within(DataFile::Database)) => {
            return broken("broken-db", "its database file is damaged".to_owned(), "the check of its pages fails");
        }
    };
    Finding::fault("data-lost", cause).on(host).because([found.unit_state()]).next(replace_lost(view, host))
}

/// The finding for a member that was added to the cluster, but never started.
pub(super) fn added(view: &ClusterView, host: &Host, found: &HostView, id: MemberId) -> Finding {
    Finding::fault("awaited", "it was added to the cluster as a new member, but has not started yet")
        .on(host)
        .because([format!("the cluster lists {id} with its peer URL, but without a name"), found.unit_state()])
        .next([Step::text("deploy starts it, and gives it a vote once it has all data:"), view.deploy()])
}

/// The step that comes before any change to a member's data.
fn quorum_first() -> Step {
    Step::text(
        "leave every data dir as it is: the member can get its data from the others only once they have a quorum. Repair \
         them first; if most members have lost their data, `etcd-ha recover` rebuilds the cluster from the rest",
    )
}

/// Replaces a member whose data is gone or too old.
pub(super) fn replace_lost(view: &ClusterView, host: &Host) -> Vec<Step> {
    let data = &host.paths.data;
    let advice = format!(
        "if the data is on a disk that is not mounted, mount it at {data}, and etcd starts by itself. If the data is lost, \
         have the others send it again:"
    );
    replace(view, host, &advice)
}

/// Sets up a host on which nothing is deployed.
pub(super) fn set_up(view: &ClusterView, host: &Host, found: &HostView) -> Vec<Step> {
    match member_state(host, &found.facts, &view.health) {
        MemberState::Lost { learner: false, .. } => {
            replace(view, host, "the cluster expects its member, which has lost everything; replace it:")
        }
        _ => vec![view.deploy()],
    }
}

/// Replaces a member by a new one, which needs a quorum of the others.
pub(super) fn replace(view: &ClusterView, host: &Host, advice: &str) -> Vec<Step> {
    if !view.has_quorum_without(host) {
        return vec![quorum_first()];
    }
    vec![Step::text(advice), view.run("replace", &host.name)]
}
