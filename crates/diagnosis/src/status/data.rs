//! The status as JSON.

use super::comparison::LastComparison;
use crate::cause::Cause;
use crate::finding::Finding;
use crate::observation::Quorum;
use crate::{ClusterStatus, MemberStatus};
use model::cluster::Reach;
use model::cluster::health::Verdict;
use model::cluster::{NewestAtTarget, StoredBackups};
use serde_json::{Value, json};
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

/// Unknown values are null.
#[must_use]
pub fn of(status: &ClusterStatus) -> Value {
    let verdict = status.verdict.map(|verdict| match verdict {
        Verdict::Healthy => "healthy",
        Verdict::Degraded => "degraded",
        Verdict::Unhealthy => "unhealthy",
    });
    let mut data = json!({
        "v": 1,
        "time": rfc3339(status.at),
        "cluster": status.cluster,
        "health": verdict,
        "voters": status.voters,
        "healthy_members": status.healthy,
        "quorum": status.needed(),
        "has_quorum": (status.quorum != Quorum::Unknown).then_some(status.quorum == Quorum::Present),
        "findings": status.findings.iter().map(finding).collect::<Vec<_>>(),
        "leader": status.leader,
        "raft_term": status.term,
        "refused_credentials": status.refused,
        "problems": status.problems,
        "drift": list_drift_of_users(status),
        "ca_rotation": status.rotation.map(pki::Stage::name),
        "backup": status.backups.as_ref().map(|backups| json!({ "age_seconds": backups.age, "overdue": backups.overdue })),
        "drill": status.drill.as_ref().map(|drill| json!({ "time": rfc3339(drill.time), "backup": drill.backup })),
        "data_compared_age_seconds": status.comparison.and_then(LastComparison::age),
        "rewind": status.reach.map(reach),
        "members": status.members.iter().map(|one| member(one, status.at)).collect::<Vec<_>>(),
    });
    let StoredBackups { targets, plain, listing_errors } = &status.stored_backups;
    if !targets.is_empty() {
        data["backup_targets"] =
            targets.iter().map(|(name, newest)| describe_target(name, newest, status.at)).collect();
    }
    if !plain.is_empty() {
        data["plain_backups"] = json!(plain);
    }
    if !listing_errors.is_empty() {
        data["plain_backups_errors"] = json!(listing_errors);
    }
    data
}

fn describe_target(name: &str, newest: &NewestAtTarget, now: OffsetDateTime) -> Value {
    let (age, error) = match newest {
        NewestAtTarget::Taken(taken) => (Some((now - *taken).whole_seconds().max(0)), None),
        NewestAtTarget::None => (None, None),
        NewestAtTarget::Unknown(reason) => (None, Some(reason)),
    };
    json!({ "name": name, "age_seconds": age, "error": error })
}

/// The differences from the inventory that belong to no host, in the form of a member's `drift`.
fn list_drift_of_users(status: &ClusterStatus) -> Vec<Value> {
    let mut drift = Vec::new();
    for finding in &status.findings {
        if let Cause::UserDrift(changes) = &finding.cause {
            drift.extend(changes.iter().map(|change| json!({ "what": "users", "text": change })));
        }
    }
    drift
}

fn finding(finding: &Finding) -> Value {
    json!({ "host": finding.host(), "kind": finding.cause.kind(), "fault": finding.is_fault() })
}

fn reach(reach: Reach) -> Value {
    let (to, since) = match reach {
        Reach::Creation => (Some("creation"), None),
        Reach::Backup(taken) => (Some("backup"), rfc3339(taken)),
        Reach::Nothing => (Some("nothing"), None),
        Reach::Unknown => (None, None),
    };
    json!({ "reaches": to, "since": since })
}

fn member(member: &MemberStatus, now: OffsetDateTime) -> Value {
    let status = member.report.as_ref().map(|report| &report.status);
    json!({
        "member": member.name,
        "id": member.id.map(|id| id.to_string()),
        "endpoint": member.endpoint,
        "role": member.role,
        "state": member.state.name(),
        "cause": member.cause,
        "unit": member.unit,
        "version": status.map(|status| &status.version),
        "db_size": status.map(|status| status.db_size),
        "db_in_use": status.map(|status| status.db_in_use),
        "db_quota": status.map(|_| member.quota),
        "raft_term": status.map(|status| status.term),
        "raft_index": status.map(|status| status.raft_index),
        "raft_applied_index": status.map(|status| status.applied_index),
        "raft_lag": member.lag,
        "disk_free": member.free.as_ref().map(|(free, _)| free),
        "alarms": member.alarms,
        "certificate": member.ends.as_ref().map(|(name, end)| json!({
            "name": name,
            "not_after": rfc3339(*end),
            "days_left": (*end - now).whole_seconds().div_euclid(86_400),
        })),
        "round_trip_ms": member.report.as_ref().map(|report| report.round_trip.as_millis()),
        "drift": member.drift.as_ref().map(|drift| {
            drift.iter().map(|one| json!({ "what": one.kind, "text": one.message })).collect::<Vec<_>>()
        }),
    })
}

fn rfc3339(at: OffsetDateTime) -> Option<String> {
    at.replace_nanosecond(0).ok()?.format(&Rfc3339).ok()
}
