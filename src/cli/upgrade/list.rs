//! `etcd-ha upgrade` without a version.

use crate::cli::context::Context;
use crate::cli::flags::provisioning::ReleaseSource;
use crate::cli::query::{Patience, Query};
use common::error::{Error, ExitStatus};
use common::words::ValueProblem;
use etcd::version;
use hosts::fleet::TaskError;
use model::cluster::member_version;
use model::desired::upgrade::{Choice, OnePass, Runs, Target, targets};
use release::{Network, OFFICIAL_LIST, published};
use report::{json, table_within};
use serde_json::json;
use std::time::Duration;

/// A closed network should not delay the answer for long.
const LIMIT: Duration = Duration::from_secs(5);

/// Lists the versions to which the cluster can go.
pub(super) fn run(
    query: Query,
    source: &ReleaseSource,
    list: Option<String>,
    context: &Context,
) -> Result<ExitStatus, Error> {
    let inventory = source.applied_to(query.target.load()?);
    let (cluster, path) = (inventory.cluster.clone(), inventory.shell_path());
    let list = list.or_else(|| inventory.release.is_official().then(|| OFFICIAL_LIST.to_owned()));
    let one_pass = release::key_fixing_version(&inventory.release).map(OnePass::FixedRelease);
    let health = query.ask(context, inventory, Patience::default(), async |hosts, _| hosts.members().await)??;
    let hosts = health.members.iter().map(|member| &member.probe.host);
    let members: Vec<Runs> = hosts.filter_map(|host| member_version(host, Some(&health), None)).collect();
    let Some(lowest) = members.iter().map(|member| &member.version).min() else {
        let hint = format!("to see why, run `etcd-ha explain -i {path}`");
        return Err(
            TaskError::problem(ExitStatus::Unhealthy, "no member answers, so its version is unknown", hint).into()
        );
    };
    let network = Network { connect_timeout: LIMIT, io_timeout: LIMIT, ..Network::from_env() };
    let new = match list.map(|list| published(&network, &list)) {
        Some(Err(error)) => {
            let error = common::error::line(&error);
            context.output.warn(&format!("releases after {} are not listed: {error}", version::known_until()));
            Vec::new()
        }
        Some(Ok(new)) => new,
        None => {
            context.output.warn(&format!(
                "releases after {} are not listed, since no list of releases was read; `--release-list URL` reads one",
                version::known_until()
            ));
            Vec::new()
        }
    };
    let targets = targets(&members, &new, &Choice { one_pass, ..Choice::default() });
    if context.is_json() {
        context.output.out(&targets.iter().map(as_json).collect::<String>())?;
        return Ok(ExitStatus::Done);
    }
    let Some(last) = targets.iter().rfind(|target| target.stopovers.is_ok()) else {
        context.output.out(&format!("{cluster} runs etcd {lowest}; no newer release is known\n"))?;
        return Ok(ExitStatus::Done);
    };
    let defects: String = version::defects(lowest).map(|defect| format!("\n  {defect}")).collect();
    let heading = if defects.is_empty() { "" } else { ", which has known defects:" };
    let text = format!(
        "{cluster} runs etcd {lowest}{heading}{defects}\n\n{}\nshow the steps:\n  etcd-ha upgrade -i {path} {} --dry-run\n",
        as_text(&targets, context.stdout_columns()),
        last.version
    );
    context.output.show(&text)?;
    Ok(ExitStatus::Done)
}

fn as_text(targets: &[Target], columns: Option<usize>) -> String {
    let head = ["VERSION", "VIA", "WHY"].map(str::to_owned).to_vec();
    let rows = targets.iter().map(|Target { version, stopovers, reasons }| {
        let why = reasons.join("; ");
        let (stopovers, why) = match stopovers {
            Ok(stopovers) if stopovers.is_empty() => ("-".to_owned(), why),
            Ok(stopovers) => (stopovers.iter().map(ToString::to_string).collect::<Vec<_>>().join(", "), why),
            Err(ValueProblem { message, .. }) => ("-".to_owned(), format!("not now: {message}")),
        };
        vec![version.to_string(), stopovers, why]
    });
    table_within(&std::iter::once(head).chain(rows).collect::<Vec<_>>(), columns)
}

fn as_json(Target { version, stopovers, reasons }: &Target) -> String {
    let path = stopovers.as_ref().ok().map(|stops| stops.iter().map(ToString::to_string).collect::<Vec<_>>());
    json(&json!({
        "v": 1,
        "version": version.to_string(),
        "stopovers": path,
        "obstacle": stopovers.as_ref().err().map(|finding| &finding.message),
        "reasons": reasons,
    }))
}
