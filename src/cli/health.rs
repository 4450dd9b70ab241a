//! `etcd-ha health`

use crate::cli::context::Context;
use crate::cli::flags::common::OutputFormat;
use crate::cli::flags::duration::up_to;
use crate::cli::query::{Patience, Query};
use clap::Args;
use common::error::{Error, ExitStatus};
use diagnosis::observation::Quorum;
use etcd::signature::known;
use model::cluster::health::{ClusterHealth, MemberHealth, Verdict};
use report::{Detail, Event, Output, ReportError, Reporter, Sink, without_host};
use serde_json::json;
use std::time::Duration;
use time::OffsetDateTime;

/// Ask every member for its health, in lines for scripts.
#[derive(Debug, Args)]
pub(super) struct Health {
    #[command(flatten)]
    query: Query,
    /// Connect to members directly from this machine instead of through SSH.
    #[arg(long)]
    direct: bool,
    /// The time limit for connecting to a host, and for one call to a member.
    #[arg(long, value_name = "DURATION", default_value = "5", value_parser = up_to::<600>)]
    timeout: Duration,
}

impl Health {
    pub(super) fn run(self, context: Context) -> Result<ExitStatus, Error> {
        let limit = self.timeout;
        let inventory = self.query.target.load()?;
        let path = inventory.shell_path();
        let patience = Patience { direct: self.direct, may_lack_password: true, ..Patience::of(limit) };
        let reporter = || match context.global.detail() {
            detail if detail > Detail::Normal => context.query_reporter(),
            _ => Reporter::new(vec![Box::new(Warnings(context.output.clone()))]),
        };
        let ((health, quorum), lacks_password) =
            self.query.ask_through(reporter, &context, inventory, patience, async |hosts, _| {
                hosts.ask_about_new_keys().await;
                let answer = hosts.health(limit).await?;
                Ok::<_, hosts::fleet::TaskError>((answer, hosts.missing_password_warning().await.is_some()))
            })??;
        context.output.out(&match context.global.output {
            OutputFormat::Json => as_json(&health),
            _ => as_text(&health),
        })?;
        if context.global.output == OutputFormat::Text {
            if quorum == Some(Quorum::Unknown) {
                context
                    .output
                    .err("the quorum is unknown: the members that could not be asked may still serve clients\n");
            }
            context.output.err(&causes(&health, &path));
        }
        let is_refused = !health.refusals().is_empty() && !lacks_password;
        Ok(if health.verdict == Verdict::Healthy && !is_refused { ExitStatus::Done } else { ExitStatus::Unhealthy })
    }
}

/// Prints what is wrong with hosts whose members answer, such as a changed host key.
struct Warnings(Output);

impl Sink for Warnings {
    fn event(&mut self, _at: OffsetDateTime, event: &Event) -> Result<(), ReportError> {
        if let Event::Warning { host: Some(host), message } = event {
            self.0.warn(&format!("{host}: {}", without_host(host, message)));
        }
        Ok(())
    }
}

fn as_text(health: &ClusterHealth) -> String {
    let lines = health
        .refusal_lines()
        .into_iter()
        .chain(health.members.iter().map(|member| member.line()))
        .chain([health.summary()]);
    lines.map(|line| line + "\n").collect()
}

/// The known causes of problems, and a hint. Empty if the cluster is healthy.
fn causes(health: &ClusterHealth, inventory: &str) -> String {
    if health.verdict == Verdict::Healthy {
        return String::new();
    }
    let cause = |member: &MemberHealth| {
        let known = known(&member.issue.as_ref()?.to_string())?;
        Some(format!("{}: {}\n", member.probe.host, known.cause))
    };
    let causes: String = health.members.iter().filter_map(cause).collect();
    format!("{causes}hint: `etcd-ha explain -i {inventory}` says why, and what to do\n")
}

/// One line per member, then one for the cluster.
fn as_json(health: &ClusterHealth) -> String {
    let members = health.members.iter().map(|member| {
        let status = member.probe.report.as_ref().ok().map(|report| &report.status);
        json!({
            "v": 1,
            "member": member.id.map(|id| id.to_string()),
            "host": member.probe.host,
            "endpoint": member.probe.endpoint,
            "healthy": member.issue.is_none(),
            "cause": member.issue.as_ref().map(ToString::to_string),
            "leader": status.map(|status| status.leader == Some(status.member)),
            "learner": status.map(|status| status.learner),
            "version": status.map(|status| status.version.clone()),
            "raft_term": status.map(|status| status.term),
            "raft_index": status.map(|status| status.raft_index),
            "raft_applied_index": status.map(|status| status.applied_index),
            "db_size": status.map(|status| status.db_size),
        })
    });
    let verdict = match health.verdict {
        Verdict::Healthy => "healthy",
        Verdict::Degraded => "degraded",
        Verdict::Unhealthy => "unhealthy",
    };
    let cluster = json!({
        "v": 1,
        "cluster": verdict,
        "healthy_members": health.healthy(),
        "members": health.members.len(),
        "refused_credentials": health.refusal_lines(),
        "problems": health.problems.iter().map(ToString::to_string).collect::<Vec<_>>(),
    });
    members.chain([cluster]).map(|line| report::json(&line)).collect()
}
