//! What a member tells a client that its authentication keeps out: `/metrics` and `/health`.

use super::connection::MemberClient;
use super::error::printable;
use etcd::api::{Alarm, CallError, Status, UNNAMED};
use etcd::identity::MemberId;

const METRICS: &str = "GET /metrics";
const HEALTH: &str = "GET /health";
const HEALTH_WITHOUT_ALARMS: &str = "GET /health?exclude=NOSPACE&exclude=CORRUPT";

impl MemberClient {
    /// The text of `/metrics`.
    ///
    /// # Errors
    /// The member does not answer.
    pub async fn metrics(&self) -> Result<String, CallError> {
        Ok(String::from_utf8_lossy(&self.get_page(METRICS).await?).into_owned())
    }

    /// The status without the cluster's ID and the term. A follower's leader is [`UNNAMED`].
    pub(super) async fn public_status(&self) -> Option<Status> {
        status_in(&self.metrics().await.ok()?)
    }

    /// The first alarm, and the result of a linearizable read that the member makes itself.
    pub(super) async fn public_health(&self) -> (Vec<Alarm>, Result<(), CallError>) {
        let ask = async |call| self.get_page(call).await.map(|answer| failure_in(&answer));
        let mut answer = ask(HEALTH).await;
        let kind = answer.iter().flatten().find_map(|reason| reason.strip_prefix("ALARM "));
        let alarms = Vec::from_iter(kind.map(|kind| Alarm { member: UNNAMED, kind: kind.to_owned() }));
        if !alarms.is_empty() {
            answer = ask(HEALTH_WITHOUT_ALARMS).await;
        }
        let refused = |message| Err(CallError::Refused { call: HEALTH, message });
        (alarms, answer.and_then(|failure| failure.map_or(Ok(()), refused)))
    }
}

/// Why the member is not healthy, by its answer: `{"health":"false","reason":"RAFT NO LEADER"}`.
fn failure_in(answer: &[u8]) -> Option<String> {
    let answer: serde_json::Value = serde_json::from_slice(answer).unwrap_or_default();
    (answer["health"] != "true").then(|| printable(answer["reason"].as_str().unwrap_or("it is not healthy")))
}

fn status_in(metrics: &str) -> Option<Status> {
    let after = |start: &str| metrics.lines().find_map(|line| line.strip_prefix(start));
    let label = |start: &str| after(start)?.split('"').next();
    #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "whole numbers, written as floats")]
    let number = |name: &str| Some(after(&format!("etcd_{name} "))?.parse::<f64>().ok()? as u64);
    let member = MemberId(u64::from_str_radix(label("etcd_server_id{server_id=\"")?, 16).ok()?);
    let leader = if number("server_is_leader")? == 1 { member } else { UNNAMED };
    Some(Status {
        member,
        version: printable(label("etcd_server_version{server_version=\"")?),
        leader: (number("server_has_leader")? == 1).then_some(leader),
        raft_index: number("server_proposals_committed_total")?,
        applied_index: number("server_proposals_applied_total")?,
        learner: number("server_is_learner") == Some(1),
        db_size: number("mvcc_db_total_size_in_bytes")?,
        db_in_use: number("mvcc_db_total_size_in_use_in_bytes")?,
        db_quota: number("server_quota_backend_bytes").filter(|quota| *quota > 0),
        ..Status::default()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const FOLLOWER: &str = "# HELP etcd_server_id Server or member ID
etcd_mvcc_db_total_size_in_bytes 2.097152e+06
etcd_mvcc_db_total_size_in_use_in_bytes 16384
etcd_server_has_leader 1
etcd_server_id{server_id=\"8e9e05c52164694d\"} 1
etcd_server_is_leader 0
etcd_server_is_learner 0
etcd_server_proposals_applied_total 41
etcd_server_proposals_committed_total 42
etcd_server_version{server_version=\"3.6.14\"} 1
";

    #[test]
    fn the_metrics_show_the_status() {
        let (status, own) = (status_in(FOLLOWER).unwrap(), MemberId(0x8e9e_05c5_2164_694d));
        assert_eq!((status.member, status.leader, status.version.as_str()), (own, Some(UNNAMED), "3.6.14"));
        assert_eq!((status.raft_index, status.applied_index, status.db_size), (42, 41, 2 << 20));
        let with = |old, new| status_in(&FOLLOWER.replace(old, new));
        assert_eq!(with("is_leader 0", "is_leader 1").unwrap().leader, Some(own));
        assert_eq!(with("has_leader 1", "has_leader 0").unwrap().leader, None);
        assert!(with("is_learner 0", "is_learner 1").unwrap().learner);
        assert_eq!((with("has_leader 1", "has_leader"), status_in("404 page not found")), (None, None));
    }

    #[test]
    fn only_a_plain_yes_is_healthy() {
        for (answer, failure) in [
            (r#"{"health":"true","reason":""}"#, None),
            (r#"{"health":"false","reason":"ALARM NOSPACE"}"#, Some("ALARM NOSPACE")),
            (r#"{"health":"false"}"#, Some("it is not healthy")),
            ("404 page not found", Some("it is not healthy")),
        ] {
            assert_eq!(failure_in(answer.as_bytes()).as_deref(), failure);
        }
    }
}
