//! Observes and measures the hosts, and collects the findings.

use crate::observe::describe_unchecked_gateway;
use common::error::{Explain, line};
use common::release::Arch;
use common::text::count;
use diagnosis::check::finding::{CheckResult, Report, Verdict};
use diagnosis::check::host::HostCheck;
use diagnosis::check::peer_certificates;
use diagnosis::check::{network, timing};
use diagnosis::fitness::{inabilities, objections};
use diagnosis::probes::Port;
use futures::future::join_all;
use hosts::fleet::users::read_user_table;
use hosts::fleet::{Fleet, TaskError};
use hosts::host::{read_resources, sync_times};
use hosts::probe::rejected_peers;
use hosts::probe::{find_unresolved_names, misresolved, probe_and_measure};
use model::cluster::{Cluster, HostNode, Needs};
use model::desired::unit::OPEN_FILES;
use model::host::{HostFacts, Resources};
use model::inventory::{Firewall, Host, Inventory};
use model::users::gateway::{GatewayCollision, find_gateway_collisions, is_collision_new, list_next_gateway_names};
use operations::tasks::CheckBackupJob;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use time::OffsetDateTime;

struct Answer {
    facts: Arc<HostFacts>,
    resources: Result<Resources, String>,
    disk: Option<Result<Vec<f64>, String>>,
}

/// Checks `hosts`. Measures their disks for up to `disk`, if given. `progress` gets a message before each slow step.
pub async fn check(fleet: &Fleet, hosts: &[&Host], disk: Option<Duration>, progress: impl Fn(&str)) -> Report {
    let measures = disk.map(|limit| format!(", measuring disks for up to {} s", limit.as_secs()));
    progress(&format!("checking {}{}", count(hosts.len(), "host"), measures.unwrap_or_default()));
    let answers = join_all(hosts.iter().map(|host| ask(fleet, host, disk))).await;
    let reached: Vec<&Host> =
        hosts.iter().zip(&answers).filter(|(_, answer)| answer.is_ok()).map(|(host, _)| *host).collect();
    let all = reached.len() == fleet.inventory.hosts.len();
    // With `--limit`, the other hosts are not observed.
    let cluster = if all {
        fleet.observe(None, Needs::default(), None).await
    } else {
        fleet.read_cached_and_local_state(Needs::default()).await
    };
    let compared = all && cluster.as_ref().is_ok_and(|cluster| cluster.membership.is_some());
    let valid_from = valid_from(&fleet.inventory).await;
    progress(&format!("probing the ports of {}", count(reached.len(), "host")));
    let (probes, latencies) = probe_and_measure(fleet, &reached, &[Port::Peer, Port::Client], true).await;
    let names = misresolved(fleet, &reached).await;
    let unresolved_names = Box::pin(find_unresolved_names(fleet)).await;
    let rejected = Box::pin(rejected_peers(fleet, &reached, |_| true)).await;
    let releases = releases(fleet, answers.iter().flatten().map(|answer| &*answer.facts), &progress).await;
    let is_closed = |answer: &Answer| answer.facts.firewall.program.is_some() && !answer.facts.firewall.is_current;
    let mut firewall = operations::tasks::Firewall::default();
    // If the cluster cannot be observed, the findings say why.
    let mut firewall_problem = None;
    if all && cluster.is_ok() {
        let informed = Box::pin(firewall.informed(fleet)).await;
        match informed {
            Ok(informed) => firewall = informed,
            Err(error) => firewall_problem = Some(format!("the rules were not checked: {}", line(&error))),
        }
    }
    let lacks_rules = cluster.iter().any(|cluster| !firewall.changes(cluster).is_empty());
    let opens_ports =
        fleet.inventory.firewall == Firewall::Manage && (lacks_rules || answers.iter().flatten().any(is_closed));
    let mut gateway_findings = Vec::new();
    if let Ok(cluster) = &cluster {
        gateway_findings = Box::pin(check_gateway_names(fleet, cluster)).await;
    }
    let mut report = Report::default();
    for (host, answer) in hosts.iter().zip(answers) {
        let findings = match (answer, &cluster) {
            (Err(error), _) => vec![unreachable(&error)],
            (Ok(_), Err(error)) => vec![not_judged(error)],
            (Ok(Answer { facts, resources, disk }), Ok(cluster)) => {
                let node = HostNode { cluster, host, facts: &facts, turn: None, probe: None };
                let mut objections = objections(&node);
                objections.extend(resources.iter().flat_map(|resources| inabilities(resources.inabilities)));
                let check = HostCheck { host, facts: &facts, objections, resources, disk, compared, valid_from };
                let mut findings = check.judge();
                let is_managed = fleet.inventory.firewall == Firewall::Manage;
                let plan = network::FirewallPlan { is_managed, opens_ports };
                let mut of_ports = network::judge(host, &reached, &probes, plan);
                network::add_unresolved_names(host, &unresolved_names, &mut of_ports);
                findings.extend(of_ports);
                findings.extend(timing::judge(host, &reached, &latencies));
                let own = names.iter().filter(|(asked, _)| reached[*asked].name == host.name);
                findings.extend(own.map(|(_, problem)| network::wrong_name(problem)));
                findings.extend(rejected.iter().filter(|(own, _)| own.name == host.name).map(|(_, why)| why.finding()));
                findings.extend(peer_certificates::unusable_files(host, &facts));
                findings.extend(peer_certificates::check_gateway(cluster.inventory, host, &facts));
                findings.extend(gateway_findings.iter().filter(|finding| finding.host == host.name).cloned());
                if let Err(error) = Box::pin(CheckBackupJob::try_on_host(fleet, &node)).await {
                    findings.push(CheckResult {
                        hint: error.hint(),
                        ..CheckResult::new("backups", Verdict::Failed, line(&error))
                    });
                }
                if let Some(problem) = firewall_problem.take() {
                    findings.push(CheckResult::new("firewall", Verdict::Warning, problem));
                }
                if let Some(obstacle) = firewall.inspections.find_obstacle(cluster, host, &facts) {
                    let failure = CheckResult::new("firewall", Verdict::Failed, obstacle.to_string());
                    findings.push(CheckResult { hint: Some(obstacle.describe_fix()), ..failure });
                } else if is_managed && facts.firewall.program.is_none() {
                    let text = "neither ufw nor firewalld is active, so `firewall: manage` limits no client";
                    findings.push(CheckResult::new("firewall", Verdict::Warning, text.to_owned()));
                }
                findings.extend(Arch::from_uname(&facts.system.machine).and_then(|arch| releases.get(&arch).cloned()));
                findings
            }
        };
        report.findings.extend(findings.into_iter().map(|finding| CheckResult { host: host.name.clone(), ..finding }));
    }
    report
}

/// Returns a finding for each server certificate whose common name is a user. It is a failure if a deploy would refuse it.
async fn check_gateway_names(fleet: &Fleet, cluster: &Cluster<'_>) -> Vec<CheckResult> {
    let names = list_next_gateway_names(cluster);
    let mut table = None;
    let mut findings = Vec::new();
    // Without a member that tells its users, the inventory's are left.
    if !names.is_empty() && cluster.has_quorum() {
        match read_user_table(fleet).await {
            Ok(users) => table = Some(users),
            Err(error) => {
                let text = describe_unchecked_gateway(&error);
                let host = cluster.inventory.hosts[0].name.clone();
                findings.push(CheckResult { host, ..CheckResult::new("gateway", Verdict::Warning, text) });
            }
        }
    }
    for collision in find_gateway_collisions(cluster.inventory, names, table.as_ref()) {
        let verdict =
            if is_collision_new(cluster, &collision, table.as_ref()) { Verdict::Failed } else { Verdict::Warning };
        let finding = CheckResult::new("gateway", verdict, collision.to_string()).hint(GatewayCollision::REMEDY);
        findings.extend(collision.hosts.into_iter().map(|host| CheckResult { host, ..finding.clone() }));
    }
    findings
}

async fn ask(fleet: &Fleet, host: &Host, disk: Option<Duration>) -> Result<Answer, TaskError> {
    let facts = fleet.facts(host).await?;
    let connection = fleet.connection(host).await?;
    let resources = read_resources(&connection, &host.paths, OPEN_FILES).await.map_err(|error| line(&error));
    let log = host.paths.wal.as_ref().unwrap_or(&host.paths.data);
    let disk = match disk {
        Some(limit) => Some(sync_times(&connection, log, limit).await.map_err(|error| line(&error))),
        None => None,
    };
    Ok(Answer { facts, resources, disk })
}

/// Fetches the release for all hosts that do not have it, so that a deploy will not fail with that.
async fn releases<'a>(
    fleet: &Fleet,
    hosts: impl Iterator<Item = &'a HostFacts>,
    progress: impl Fn(&str),
) -> BTreeMap<Arch, CheckResult> {
    let version = fleet.inventory.version.to_string();
    let without = hosts.filter(|facts| !facts.releases.contains_key(&version));
    let archs: BTreeSet<Arch> = without.filter_map(|facts| Arch::from_uname(&facts.system.machine)).collect();
    let mut findings = BTreeMap::new();
    for arch in archs {
        progress(&format!("fetching etcd {version}"));
        let finding = match fleet.controller.archive(arch).await {
            Ok(_) => CheckResult::new("release", Verdict::Ok, format!("etcd {version} is on this machine")),
            Err(error) => {
                CheckResult { hint: error.hint(), ..CheckResult::new("release", Verdict::Failed, line(&error)) }
            }
        };
        findings.insert(arch, finding);
    }
    findings
}

/// Most results are good only because a deploy has no objection, so there are none without the state of the cluster.
fn not_judged(error: &TaskError) -> CheckResult {
    let finding = CheckResult::new("system", Verdict::Failed, format!("not checked: {}", line(error)));
    CheckResult { hint: error.hint(), ..finding }
}

fn unreachable(error: &TaskError) -> CheckResult {
    let finding = CheckResult::new("connection", Verdict::Failed, line(error));
    CheckResult { hint: error.hint(), ..finding }
}

/// The time from which all existing certificates are valid, in seconds since the epoch.
async fn valid_from(inventory: &Inventory) -> Option<f64> {
    let settings = inventory.pki.clone();
    let certificates =
        tokio::task::spawn_blocking(move || pki::show(&settings, OffsetDateTime::now_utc())).await.ok()?.ok()?;
    let latest = certificates.iter().filter_map(|one| Some(one.details.as_ref()?.not_before)).max()?;
    #[allow(clippy::cast_precision_loss)]
    Some(latest.unix_timestamp() as f64)
}
