//! Observes a site, and finds out what the check of advice asks for.

use super::commands::{accepted, advice, checked};
use crate::engine::World as _;
use crate::planner::evidence::{Evidence, Halt};
use crate::run::site::Site;
use diagnosis::Details;
use diagnosis::finding::Finding;
use diagnosis::observation::hosts_to_relay;
use diagnosis::refusal::Refusal;
use model::cluster::Cluster;
use model::cluster::own_writes::Effort;
use std::time::Duration;

/// How long a command may take to find the remedies that it only prints.
const LIMIT: Duration = Duration::from_secs(20);

/// Replaces each refusal by its [`checked`] form, unless it takes too long to find that out.
pub(crate) async fn check_refusals(site: &mut impl Site, refusals: Vec<&mut Refusal>) {
    let all: Option<Vec<Refusal>> = search(site, Evidence::default(), |cluster, evidence| {
        refusals.iter().map(|refusal| checked(refusal, cluster, evidence)).collect()
    })
    .await;
    for (refusal, checked) in refusals.into_iter().zip(all.unwrap_or_default()) {
        *refusal = checked;
    }
}

/// What a query has already found out about the members of this cluster.
#[must_use]
pub fn evidence_of(cluster: &Cluster<'_>, details: &Details) -> Evidence {
    let mut evidence = Evidence::default();
    evidence.cluster.members.in_quorum = details.in_quorum.clone();
    evidence
        .cluster
        .members
        .answers
        .extend(hosts_to_relay(cluster).into_iter().map(|host| (host, None)).chain(details.relayed.clone()));
    evidence
        .cluster
        .members
        .refusing
        .extend(details.relayed.iter().filter(|(_, report)| report.is_none()).map(|(host, _)| host.clone()));
    evidence
}

/// The diagnosis of the site, with advice that runs. `None` if that takes too long.
pub async fn advise(site: &mut impl Site, mut known: Evidence, details: &Details) -> Option<Vec<Finding>> {
    known.needs.hashes = true;
    search(site, known, |cluster, evidence| advice(cluster, evidence, details)).await
}

/// These findings without the commands that would be refused. `None` if it takes too long to find that out.
pub async fn verify(site: &mut impl Site, known: Evidence, findings: &[Finding]) -> Option<Vec<Finding>> {
    search(site, known, |cluster, evidence| accepted(findings.to_vec(), cluster, evidence)).await
}

/// Finds out what `find` asks for, until it has its result.
async fn search<T>(
    site: &mut impl Site,
    known: Evidence,
    find: impl Fn(&Cluster<'_>, &Evidence) -> Result<T, Halt>,
) -> Option<T> {
    // The search only improves advice. After an error, the caller still reports its findings or its refusal.
    let mut evidence = Evidence { effort: Effort::Quick, ..known };
    let search = async {
        loop {
            let found = find(&site.world().observe(None, evidence.needs, None).await.ok()?, &evidence);
            match found {
                Err(Halt::Needs(need)) => site.find_out(need, &mut evidence).await.ok()?,
                found => return found.ok(),
            }
        }
    };
    tokio::time::timeout(LIMIT, Box::pin(search)).await.ok().flatten()
}
