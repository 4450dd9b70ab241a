//! Observes all hosts and members.

use super::view::{ClusterView, HostView, Unreachable};
use crate::cluster::Needs;
use crate::diagnosis::certificates::served;
use crate::diagnosis::status::backups;
use crate::fleet::{Depth, Fleet, TaskError};
use crate::inventory::Host;
use crate::probe::narrow_paths;
use common::error::{Explain as _, line};
use futures::future::join_all;
use std::time::Duration;
use time::OffsetDateTime;

/// The time limit for one host.
const LIMIT: Duration = Duration::from_secs(10);

/// Observes all hosts and members.
///
/// # Errors
/// There are no certificates to ask the members with.
pub async fn observe(fleet: &Fleet) -> Result<ClusterView, TaskError> {
    let hosts = &fleet.inventory.hosts;
    // Look for another run first, since the other answers may already show its changes.
    let holder = async |host| tokio::time::timeout(LIMIT, fleet.connections.lock_holder(host)).await.ok()?.ok()?;
    let running = join_all(hosts.iter().map(holder)).await.into_iter().flatten().next();
    let (_, mut views) =
        tokio::join!(fleet.standing_cluster(None), join_all(hosts.iter().map(|host| observe_host(fleet, host))));
    // With a PKI folder that does not fit, the ports would seem wrong, and the members would log this machine's certificate as that
    // of a peer.
    let fits = !fleet.known(Needs::default()).await.is_ok_and(|cluster| cluster.unfit_folder().is_some());
    let ports =
        async { if fits { served(fleet, OffsetDateTime::now_utc()).await.unwrap_or_default() } else { Vec::new() } };
    let (ports, narrow) = tokio::join!(ports, narrow_paths(fleet));
    fleet.examine_crashing().await;
    for (host, view) in hosts.iter().zip(&mut views) {
        if let Ok(view) = view {
            view.facts = fleet.last_facts(host).await.unwrap_or_else(|| view.facts.clone());
        }
    }
    let health = fleet.verdict(Depth::Hashes).await?;
    let observed = hosts.iter().zip(&views).filter_map(|(host, view)| Some((host, &*view.as_ref().ok()?.facts)));
    let backups = backups(&fleet.inventory, observed, OffsetDateTime::now_utc());
    let answers = health.reports().find_map(|(probe, _)| hosts.iter().find(|host| host.name == probe.host));
    let revision = match answers {
        Some(host) => match fleet.member(host).await {
            Ok(member) => member.revision().await.ok(),
            Err(_) => None,
        },
        None => None,
    };
    Ok(ClusterView {
        ports,
        clients: fleet.controller.expiring_clients().await,
        revision,
        narrow,
        running,
        backups,
        rotation: pki::Stage::read(&fleet.inventory.pki).ok().flatten(),
        ..ClusterView::new(fleet.inventory.clone(), health, views)
    })
}

async fn observe_host(fleet: &Fleet, host: &Host) -> Result<HostView, Unreachable> {
    let both = async { tokio::try_join!(fleet.facts(host), fleet.close_up(host)) };
    match tokio::time::timeout(LIMIT, both).await {
        Ok(Ok((facts, close_up))) => Ok(HostView { facts, close_up }),
        Ok(Err(error)) => Err(Unreachable { why: line(&error), hint: error.hint() }),
        Err(_) => Err(Unreachable {
            why: format!("host `{}` gave no answer within {} s", host.name, LIMIT.as_secs()),
            hint: Some("the host is overloaded or its disk hangs: check its console".to_owned()),
        }),
    }
}
