//! What a member reports about itself and its cluster.

use super::connection::MemberClient;
use super::error::printable;
use common::boxed;
use etcd::api::{Alarm, CORRUPT, CallError, Listed, NOSPACE, Report, Status};
use etcd::identity::{ClusterId, MemberId};
use etcd_client::{AlarmAction, AlarmMember, AlarmType, GetOptions, Member, ResponseHeader, StatusResponse};
use std::sync::atomic::Ordering;
use std::time::Instant;
use tokio::sync::watch;

/// The answers to the RPCs of a report.
struct Answers {
    status: Result<Status, CallError>,
    members: Result<Vec<Listed>, CallError>,
    alarms: Result<Vec<Alarm>, CallError>,
    read: Result<(), CallError>,
}

impl Answers {
    fn denial(&self) -> Option<&CallError> {
        [self.status.as_ref().err(), self.read.as_ref().err()].into_iter().flatten().find(|error| error.is_denied())
    }
}

impl MemberClient {
    /// Requests status, member list, alarms and a linearizable read at the same time. The last two need a leader, and are given up if
    /// the member has none. What etcd's authentication denies comes from the pages that need no login, except for the member list.
    ///
    /// # Errors
    /// The member does not report its status.
    pub async fn report(&self) -> Result<Report, CallError> {
        let report = self.report_once().await?;
        // A quorum has just elected a leader, so the failure and the leader in the status are both out of date.
        let is_outdated = [report.read.as_ref().err(), report.alarms.as_ref().err()]
            .into_iter()
            .flatten()
            .any(CallError::is_leader_change);
        if is_outdated { self.report_once().await } else { Ok(report) }
    }

    #[boxed]
    async fn report_once(&self) -> Result<Report, CallError> {
        let start = Instant::now();
        let mut answers = self.ask().await;
        if answers.denial().is_some() {
            let status = match answers.status.clone() {
                Ok(status) => status,
                Err(error) => self.public_status().await.ok_or(error)?,
            };
            let can_log_in = status.leader.is_some() && !status.learner;
            if can_log_in && self.log_in().await {
                answers = self.ask().await;
            }
            if let Some(denial) = answers.denial().cloned() {
                let (alarms, read) =
                    if can_log_in { self.public_health().await } else { (Vec::new(), Err(denial.clone())) };
                // A leader may have lost its quorum a moment ago.
                let wrong_password = self.wrong_password.get().is_some();
                let denied = self.login.is_none() || wrong_password || read.is_ok();
                let (members, alarms) = (answers.members, answers.alarms.or(Ok(alarms)));
                return Ok(Report {
                    status,
                    members,
                    alarms,
                    read,
                    round_trip: start.elapsed(),
                    wrong_password,
                    denied,
                });
            }
        }
        let (Answers { status, members, alarms, read }, round_trip) = (answers, start.elapsed());
        // The certificate may be a user's, so only a login shows whether the password is right.
        if read.is_ok() && self.login_is_due.load(Ordering::Relaxed) {
            self.log_in().await;
        }
        let wrong_password = self.wrong_password.get().is_some();
        Ok(Report { status: status?, members, alarms, read, round_trip, wrong_password, denied: false })
    }

    async fn ask(&self) -> Answers {
        let (mut maintenance, mut cluster) = (self.client.maintenance_client(), self.client.cluster_client());
        let (mut alarms, mut kv) = (self.client.maintenance_client(), self.client.kv_client());
        // `etcdctl endpoint health` reads this key, too. It need not exist.
        let read = kv.get("health", Some(GetOptions::new().with_keys_only()));
        let (leaderless, told) = watch::channel(false);
        let status = async {
            let status = self.call("status", maintenance.status()).await;
            // A denied status may hide that there is no leader.
            leaderless.send_replace(status.as_ref().map_or_else(CallError::is_denied, |status| status.leader() == 0));
            status
        };
        let alarms = alarms.alarm(AlarmAction::Get, AlarmType::None, None);
        let (status, members, alarms, read) = tokio::join!(
            status,
            self.call("member list", cluster.member_list()),
            self.call_if_led("alarm list", alarms, told.clone()),
            self.call_if_led("linearizable read", read, told),
        );
        // A read that waits behind those of other clients outlasts an election. The request for the alarms is lost with the old leader.
        let term = read.as_ref().ok().and_then(|read| read.header()).map_or(0, ResponseHeader::raft_term);
        let has_new_term = status.as_ref().is_ok_and(|status| term > status.raft_term());
        let alarms = alarms.map_err(|error| if has_new_term { CallError::leader_change("alarm list") } else { error });
        Answers {
            status: status.map(|status| to_status(&status)),
            members: members.map(|list| {
                let mut members: Vec<Listed> = list.members().iter().map(to_listed).collect();
                members.sort_by_key(|member| member.id);
                members
            }),
            alarms: alarms.map(|list| list.alarms().iter().map(to_alarm).collect()),
            read: read.map(drop),
        }
    }

    /// Makes a call that a member without a leader would not answer. Gives it up once the member turns out to have none.
    async fn call_if_led<T>(
        &self,
        call: &'static str,
        future: impl Future<Output = Result<T, etcd_client::Error>>,
        mut leaderless: watch::Receiver<bool>,
    ) -> Result<T, CallError> {
        tokio::select! {
            answer = self.call(call, future) => answer,
            Ok(_) = leaderless.wait_for(|leaderless| *leaderless) => {
                Err(CallError::Refused { call, message: "no leader".to_owned() })
            }
        }
    }
}

fn to_status(status: &StatusResponse) -> Status {
    let size = |bytes: i64| u64::try_from(bytes).unwrap_or_default();
    let downgrade = status.downgrade_info().filter(|info| info.enabled());
    // etcd reports the applied index and the used size since 3.4.
    let is_old = status.version().parse().is_ok_and(|version| etcd::version::is_old(&version));
    Status {
        member: MemberId(status.header().map_or(0, ResponseHeader::member_id)),
        cluster: ClusterId(status.header().map_or(0, ResponseHeader::cluster_id)),
        version: printable(status.version()),
        storage: status.storage_version().parse().ok(),
        downgrade: downgrade.and_then(|info| info.target_version().parse().ok()),
        leader: Some(status.leader()).filter(|leader| *leader != 0).map(MemberId),
        term: status.raft_term(),
        raft_index: status.raft_index(),
        applied_index: if is_old { status.raft_index() } else { status.raft_applied_index() },
        learner: status.is_learner(),
        db_size: size(status.db_size()),
        // etcd-client's name for `dbSizeInUse`.
        db_in_use: size(if is_old { status.db_size() } else { status.raft_used_db_size() }),
        db_quota: Some(size(status.db_size_quota())).filter(|quota| *quota > 0),
        errors: status.errors().iter().map(|error| printable(error)).collect(),
    }
}

fn to_listed(member: &Member) -> Listed {
    Listed {
        id: MemberId(member.id()),
        name: printable(member.name()),
        peer_urls: member.peer_urls().iter().map(|url| printable(url)).collect(),
        client_urls: member.client_urls().iter().map(|url| printable(url)).collect(),
        learner: member.is_learner(),
    }
}

fn to_alarm(alarm: &AlarmMember) -> Alarm {
    let kind = match alarm.alarm() {
        AlarmType::Nospace => NOSPACE,
        AlarmType::Corrupt => CORRUPT,
        AlarmType::None => "NONE",
    };
    Alarm { member: MemberId(alarm.member_id()), kind: kind.to_owned() }
}
