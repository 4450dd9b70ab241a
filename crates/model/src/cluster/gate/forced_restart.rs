//! The gate's rule for a member that hangs, or whose deleted files have to be saved.

use crate::cluster::health::{ClusterHealth, HealthIssue};
use etcd::api::CallError;

/// Whether no quorum depends on the member on `host`, so that it may be killed whatever state the others are in.
///
/// That holds for the only voter, whose restart is an outage at any time. It also holds for a member that does not serve, if the
/// others have a quorum without it, or if there is no quorum to protect.
pub(super) fn may_kill_member(health: &ClusterHealth, host: &str) -> bool {
    // A short outage is better than the loss of all data with the last process.
    if health.voters() <= 1 || health.is_data_only_in_processes() {
        return true;
    }
    let issue = health.member(host).and_then(|member| member.issue.as_ref());
    // After other failures, such as those of TLS or SSH, the member may well serve other machines.
    let is_out_of_service = matches!(
        issue,
        Some(
            HealthIssue::NoLeader
                | HealthIssue::Call(CallError::Timeout { .. })
                | HealthIssue::Unreachable(CallError::Timeout { .. } | CallError::Tcp(_))
        )
    );
    // If fewer members than a quorum serve reads, a silent member is voting, and it may be this one.
    let may_need_its_vote = health.proves_quorum() && !health.has_quorum();
    is_out_of_service && !may_need_its_vote
}

#[cfg(test)]
mod tests {
    use super::may_kill_member;
    use crate::cluster::testing::State::{Down, Follows, Leads, NoLeader};
    use crate::cluster::testing::cluster;

    #[test]
    fn a_member_is_killed_only_if_no_quorum_depends_on_it() {
        for (states, may_kill) in [
            (&[Leads][..], true),
            (&[Down, Leads, Follows], true),
            (&[Down, Down, NoLeader], true),
            (&[Down, Down, Leads], false),
            (&[Follows, Down, Leads], false),
        ] {
            assert_eq!(may_kill_member(&cluster(states), "node01"), may_kill, "{states:?}");
        }
    }
}
