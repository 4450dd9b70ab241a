//! The pages `/metrics`, `/health` and `/version`, which etcd serves over plain HTTP requests on the port of its RPCs.
//!
//! They need no login, so they also inform a client that authentication keeps out. No RPC returns the cluster version.

use super::connection::{MemberClient, Opener, within};
use super::error::{printable, transport_error};
use etcd::api::{Alarm, CallError, Status, UNNAMED};
use etcd::identity::MemberId;
use http_body_util::{BodyExt as _, Limited};
use semver::Version;
use ssh::timing::round_trip;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc2822;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tonic::body::Body;
use tonic::codegen::http::header::DATE;
use tonic::codegen::http::{Request, Uri};
use tower::ServiceExt as _;

/// The maximum size of an answer in bytes. The metrics take a few hundred kilobytes.
const MAX_SIZE: usize = 4 << 20;

const METRICS: &str = "GET /metrics";
const HEALTH: &str = "GET /health";
const HEALTH_WITHOUT_ALARMS: &str = "GET /health?exclude=NOSPACE&exclude=CORRUPT";

const VERSION: &str = "GET /version";

impl MemberClient {
    /// The body of the answer, whatever its status. `call` is `GET PATH`.
    pub(super) async fn get_page(&self, call: &'static str) -> Result<Vec<u8>, CallError> {
        Ok(self.get(call).await?.body)
    }

    /// The time on the member's host, in whole seconds. No RPC tells it.
    ///
    /// # Errors
    /// The call failed, or the answer has no date.
    pub async fn ask_for_time(&self) -> Result<OffsetDateTime, CallError> {
        let date = self.get(VERSION).await?.date;
        OffsetDateTime::parse(&date, &Rfc2822)
            .map_err(|_| CallError::Refused { call: VERSION, message: "the answer has no date".to_owned() })
    }

    async fn get(&self, call: &'static str) -> Result<Page, CallError> {
        let path = call.trim_start_matches("GET ");
        let answer = async {
            if let Some(open) = &self.plain {
                return get_plain(open, path).await.map_err(|error| CallError::Tcp(error.to_string()));
            }
            let mut request = Request::new(Body::empty());
            *request.uri_mut() = Uri::from_static(path);
            let response = self.channel.clone().oneshot(request).await.map_err(|error| transport_error(&error))?;
            let date = response.headers().get(DATE).and_then(|date| date.to_str().ok()).unwrap_or_default().to_owned();
            let body = Limited::new(response.into_body(), MAX_SIZE).collect().await;
            let body = body.map_err(|error| CallError::Refused { call, message: printable(&error.to_string()) })?;
            Ok(Page { date, body: body.to_bytes().to_vec() })
        };
        round_trip(&self.name, call).of(within(self.limit, call, answer)).await
    }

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

    /// The version whose features all members have: the lowest minor version among them, such as `3.4.0`.
    /// etcd raises it within seconds after the last member was upgraded, and then refuses to start older versions.
    ///
    /// # Errors
    /// The call failed, or the answer is not etcd's.
    pub async fn cluster_version(&self) -> Result<String, CallError> {
        cluster_version(&self.get_page(VERSION).await?)
    }
}

struct Page {
    /// The header `Date`, or else empty.
    date: String,
    body: Vec<u8>,
}

/// With HTTP/1.0, the body lasts until the connection ends.
async fn get_plain(open: &Opener, path: &str) -> Result<Page, tower::BoxError> {
    let (mut stream, mut answer) = (open().await?, Vec::new());
    stream.write_all(format!("GET {path} HTTP/1.0\r\n\r\n").as_bytes()).await?;
    stream.flush().await?;
    stream.take(MAX_SIZE as u64).read_to_end(&mut answer).await?;
    let answer = String::from_utf8_lossy(&answer);
    let (headers, body) = answer.split_once("\r\n\r\n").unwrap_or_default();
    let date = headers.lines().find_map(|line| line.strip_prefix("Date: ")).unwrap_or_default();
    Ok(Page { date: date.to_owned(), body: body.into() })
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

/// The version in etcd's answer: `{"etcdserver":"3.5.16","etcdcluster":"3.5.0"}`.
fn cluster_version(answer: &[u8]) -> Result<String, CallError> {
    let answer: serde_json::Value = serde_json::from_slice(answer).unwrap_or_default();
    let version = answer["etcdcluster"].as_str().filter(|version| Version::parse(version).is_ok());
    version
        .map(str::to_owned)
        .ok_or_else(|| CallError::Refused { call: VERSION, message: "the answer names no cluster version".to_owned() })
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

    #[test]
    fn cluster_version_is_parsed() {
        let none = "`GET /version`: the answer names no cluster version";
        for (answer, expected) in [
            (r#"{"etcdserver":"3.5.16","etcdcluster":"3.4.0"}"#, "3.4.0"),
            // Without a leader.
            (r#"{"etcdserver":"3.5.16","etcdcluster":"not_decided"}"#, none),
            (r#"{"etcdserver":"3.5.16"}"#, none),
            ("404 page not found", none),
            ("", none),
        ] {
            let version = cluster_version(answer.as_bytes()).unwrap_or_else(|error| error.to_string());
            assert_eq!(version, expected, "{answer}");
        }
    }
}
