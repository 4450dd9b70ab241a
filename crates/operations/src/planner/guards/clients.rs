//! Keeps a removal or an upgrade from cutting clients off.

use crate::planner::evidence::Halt;
use crate::planner::next_pass::{Decision, Remark};
use crate::planner::pass::{Pass, Step};
use crate::planner::restore::refused;
use crate::request::Intent;
use diagnosis::refusal::ConnectionObstacle;
use etcd::version;
use model::cluster::endpoints::{leads_to, remedy, stale};
use model::desired::former::with_former_names;
use model::inventory::Host;
use pki::Connected;
use std::collections::BTreeSet;
use std::net::IpAddr;

impl Decision<'_> {
    /// Checks all passes before the first: a replacement must not be refused once the new member has joined.
    pub(crate) fn spare_clients(&mut self, passes: &[Pass]) -> Result<(), Halt> {
        let (Some(members), Some(last)) = (self.cluster.members.as_deref(), passes.last()) else { return Ok(()) };
        let is_listed = |host: &&Host| {
            let urls = members.list().iter().flat_map(|member| &member.client_urls);
            members.list().iter().any(|member| member.name == host.name)
                || urls.into_iter().any(|url| leads_to(url, host))
        };
        let leaving = passes.iter().filter_map(|pass| match &pass.step {
            Step::Leave(name) => pass.scope.inventory.host(name),
            _ => None,
        });
        let leaving: Vec<Host> = leaving.filter(is_listed).cloned().collect();
        if leaving.is_empty() {
            return Ok(());
        }
        // A host that only waits for a deploy is no endpoint.
        let mut staying = last.scope.staying();
        staying.retain(|host| is_listed(&host) || !matches!(self.request.intent, Intent::Remove { .. }));
        for host in &mut staying {
            if let Ok(facts) = self.cluster.facts.of(&host.name).required() {
                *host = with_former_names(host, facts);
            }
        }
        // The gate refuses to remove the last member.
        if staying.is_empty() {
            return Ok(());
        }
        let is_cut_off = |client: &&Connected| {
            stale(client, &staying).len() == client.endpoints.len()
                && stale(client, &leaving).len() < client.endpoints.len()
        };
        for client in self.evidence.clients()?.iter().filter(is_cut_off) {
            let inventory = &self.request.inventory;
            let obstacle = ConnectionObstacle::NoEndpointLeft {
                name: client.name.to_string(),
                endpoints: client.endpoints.clone(),
                remedy: remedy(client, inventory),
                file: client.file(&inventory.pki).display().to_string(),
            };
            if !self.request.cuts_off_clients {
                return Err(refused(obstacle));
            }
            self.remarks.push(Remark::Warning(obstacle.to_string()));
        }
        // Only a member that serves has clients.
        let unknown = members.unknown_hosts();
        let serves = |host: &Host| {
            members.member(&host.name).is_some_and(|member| member.serves())
                || unknown.iter().any(|other| other.name == host.name && other.serves)
        };
        let serving: Vec<Host> = leaving.into_iter().filter(serves).collect();
        if !serving.is_empty() {
            self.warn_of_lone_clients(&serving)?;
        }
        Ok(())
    }

    /// Warns before an upgrade that an older Patroni does not survive.
    pub(crate) fn warn_of_patroni(&mut self) -> Result<(), Halt> {
        let inventory = &self.request.inventory;
        if let Some(warning) = version::patroni_warning(&inventory.version)
            && self.cluster.answering().any(|runs| !version::wants_login_for_leases(&runs))
            && self.evidence.clients()?.iter().any(|client| client.kind == "patroni")
        {
            self.remarks.push(Remark::Warning(warning));
        }
        Ok(())
    }

    /// Such a client may know other members: Patroni always uses one at a time.
    fn warn_of_lone_clients(&mut self, leaving: &[Host]) -> Result<(), Halt> {
        let connections = self.evidence.connections(leaving)?;
        let stays = |name: &str| leaving.iter().all(|host| host.name != name);
        let others = connections.iter().filter(|(name, _)| stays(name)).flat_map(|(_, connections)| connections);
        let others: BTreeSet<IpAddr> = others.map(|connection| connection.client).collect();
        for host in leaving {
            let remote = connections.get(&host.name).into_iter().flatten().filter(|connection| !connection.is_local());
            let clients: BTreeSet<IpAddr> = remote.map(|connection| connection.client).collect();
            let lone: Vec<String> = clients.difference(&others).map(ToString::to_string).collect();
            if !lone.is_empty() {
                let (name, lone) = (&host.name, lone.join(", "));
                self.remarks.push(Remark::Warning(format!(
                    "clients on {lone} are connected only to `{name}`; check that they know another endpoint"
                )));
            }
        }
        Ok(())
    }
}
