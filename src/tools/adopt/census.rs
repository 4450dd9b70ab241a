//! Finds the member list, and the member on each of its hosts. The list comes from a quorum or else from whatever has the newest one.

use super::Search;
use super::access::{Answer, call};
use super::guess::{Absent, like};
use super::member::{Member, Source, public_url};
use super::search::Visit;
use crate::desired::config::has_place_of;
use crate::fleet::stored_cluster;
use crate::fleet::{Fleet, TaskError};
use crate::host::Connection;
use common::error::{Error, ExitStatus, Explain as _, line};
use etcd::client::{Listed, Login};
use etcd::identity::{ClusterId, MemberId};
use futures::future::join_all;
use semver::Version;
use std::collections::BTreeMap;
use std::sync::Arc;

/// A member list.
#[derive(Clone)]
pub struct List {
    pub members: Vec<Listed>,
    /// The member and the data folder that it was read from, unless a member has told it.
    pub read_from: Option<(String, String)>,
    pub cluster: Option<ClusterId>,
    /// The version of the member that told it, or the minor version in its data.
    pub version: Option<Version>,
    has_leader: bool,
    /// The last raft entry that it includes.
    index: u64,
}

/// A search on several hosts.
pub struct Census<'a> {
    pub search: &'a Search,
    /// The fleet of the first host.
    pub first: &'a Fleet,
    /// The fleets of the others, which have to be closed.
    pub fleets: Vec<Arc<Fleet>>,
    /// The hosts by their destinations, or why they do not answer.
    pub visits: BTreeMap<String, Result<Visit, String>>,
    /// The best answer of a member so far.
    pub answer: Option<Answer>,
}

/// Whether a member that was found is this entry of the list. One that has lost its data has only its options to show.
pub fn is_listed_as(member: &Member, listed: &Listed) -> bool {
    let has_url = |option: &str| {
        member.options.get(option).is_some_and(|urls| urls.split(',').any(|url| has_place_of(&listed.peer_urls, url)))
    };
    member.process.identity.is_some_and(|identity| identity.member == listed.id)
        || ((has_url("initial-advertise-peer-urls") || has_url("listen-peer-urls")) && member.name() == listed.name)
}

/// The members that the options name for the first start.
fn initial(member: &Member) -> Vec<Listed> {
    let entries = member.options.get("initial-cluster").into_iter().flat_map(|list| list.split(','));
    let listed = |(name, url): (&str, &str)| Listed {
        id: MemberId(0),
        name: name.trim().to_owned(),
        peer_urls: vec![url.to_owned()],
        client_urls: Vec::new(),
        learner: false,
    };
    entries.filter_map(|entry| entry.split_once('=')).map(listed).collect()
}

async fn stored(connection: &Connection, name: &str, data: &str) -> Result<Option<List>, TaskError> {
    let stored = stored_cluster(connection, data).await?.filter(|stored| !stored.members.is_empty());
    Ok(stored.map(|stored| List {
        members: stored.members,
        read_from: Some((name.to_owned(), data.to_owned())),
        cluster: None,
        version: stored.version,
        has_leader: false,
        index: stored.index,
    }))
}

impl Census<'_> {
    /// Where SSH reaches a member's host.
    fn destination(&self, listed: &Listed) -> Option<String> {
        let is_there = |visit: &&Visit| {
            visit.members.iter().any(|member| member.process.identity.is_some_and(|own| own.member == listed.id))
        };
        let visited = self.visits.values().flatten().find(is_there).map(|visit| visit.ssh.clone());
        let url = public_url(&listed.client_urls).or_else(|| public_url(&listed.peer_urls));
        visited.or_else(|| self.search.destinations.get(&listed.name).cloned()).or(url.map(|url| url.host().to_owned()))
    }

    /// Visits the hosts of these members that are new, all at once.
    async fn visit(&mut self, members: &[Listed]) -> Result<(), Error> {
        let mut new = BTreeMap::new();
        for ssh in members.iter().filter(|listed| !listed.name.is_empty()).filter_map(|listed| self.destination(listed))
        {
            if !self.visits.contains_key(&ssh) {
                let inventory = Arc::new(self.search.inventory_of(&ssh)?);
                new.insert(
                    ssh,
                    Arc::new(Fleet::new(inventory, self.first.reporter.clone(), self.first.options.clone())),
                );
            }
        }
        self.fleets.extend(new.values().cloned());
        let visit = async |(ssh, fleet): (&String, &Arc<Fleet>)| {
            let Some(host) = fleet.inventory.hosts.first() else { return Err(TaskError::Interrupted) };
            Ok(match fleet.connection(host).await {
                Ok(connection) => (ssh.clone(), Ok(Visit::of(connection, ssh).await?)),
                Err(error) => {
                    (ssh.clone(), Err([line(&error)].into_iter().chain(error.hint()).collect::<Vec<_>>().join("; ")))
                }
            })
        };
        for visited in join_all(new.iter().map(visit)).await {
            self.visits.extend([visited?]);
        }
        Ok(())
    }

    /// The member list of a member: its answer, or else that in its data.
    async fn list_of(
        &mut self,
        member: &Member,
        connection: &Connection,
        login: Option<&Login>,
    ) -> Result<Option<List>, TaskError> {
        let answer = if member.process.runs() {
            call(connection, member, login, self.first.options.call_limit).await?
        } else {
            None
        };
        let (identity, report) = (member.process.identity, answer.as_ref().map(|answer| &answer.report));
        if report.zip(identity).is_some_and(|(report, identity)| identity.member != report.status.member) {
            let problem = format!("another member answers at the address that `{}` advertises", member.name());
            return Err(TaskError::refused(problem, "its `advertise-client-urls` has to lead to itself"));
        }
        let told = report.and_then(|report| {
            let status = &report.status;
            Some(List {
                members: report.members.clone().ok()?,
                read_from: None,
                cluster: Some(status.cluster),
                version: status.version.parse().ok(),
                has_leader: status.leader.is_some() && !status.learner,
                index: status.applied_index,
            })
        });
        if self.answer.is_none() || told.as_ref().is_some_and(|list| list.has_leader) {
            self.answer = answer;
        }
        if told.is_some() {
            return Ok(told);
        }
        let list = stored(connection, member.name(), &member.process.data).await?;
        Ok(list.map(|list| List { cluster: identity.map(|identity| identity.cluster), ..list }))
    }

    /// The member that was found for an entry of the list, with the connection to its host.
    fn found(&self, listed: &Listed) -> Result<Option<(Member, Connection)>, TaskError> {
        let Some(Ok(visit)) = self.destination(listed).and_then(|ssh| self.visits.get(&ssh)) else { return Ok(None) };
        Ok(visit.member(|member| is_listed_as(member, listed))?.map(|member| (member, visit.connection.clone())))
    }

    /// The best member list, beginning at this host.
    ///
    /// # Errors
    /// The host has no trace of a member, or a member refuses to be adopted.
    pub async fn list(&mut self, visit: Visit) -> Result<List, Error> {
        let (search, ssh) = (self.search, visit.ssh.clone());
        let login = self.first.controller.login().await?;
        let first = visit.member(|member| {
            search.client_port.is_none_or(|port| member.client().1 == port)
                && search
                    .unit
                    .as_deref()
                    .is_none_or(|unit| member.process.service() == Some(unit.trim_end_matches(".service")))
        })?;
        let mut best = match (&first, &visit.data_folders[..]) {
            (Some(member), _) => self.list_of(member, &visit.connection, login).await?,
            (None, [data]) if visit.members.is_empty() => stored(&visit.connection, &ssh, data).await?,
            (None, _) => None,
        };
        let units: String = visit
            .members
            .iter()
            .filter_map(|member| Some(format!("; it has `{}`", member.process.service()?)))
            .collect();
        self.visits.insert(ssh.clone(), Ok(visit));
        let mut others =
            best.as_ref().map(|list| list.members.clone()).or(first.as_ref().map(initial)).unwrap_or_default();
        others.retain(|listed| {
            !listed.name.is_empty() && first.as_ref().is_none_or(|first| !is_listed_as(first, listed))
        });
        self.visit(&others).await?;
        for listed in &others {
            if !best.as_ref().is_some_and(|list| list.has_leader)
                && let Some((member, connection)) = self.found(listed)?
                && let Some(list) = self.list_of(&member, &connection, login).await?
                && best.as_ref().is_none_or(|best| {
                    best.cluster.is_none()
                        || (list.cluster == best.cluster && (list.has_leader, list.index) > (false, best.index))
                })
            {
                best = Some(list);
            }
        }
        let Some(list) = best else {
            let (problem, hint) = match first {
                Some(member) => (
                    format!("neither the member `{}` nor the others that it names have data", member.name()),
                    "mount their disks; or restore a snapshot into a new cluster: `etcd-ha init`, then `etcd-ha restore FILE`",
                ),
                None if search.client_port.is_some() || search.unit.is_some() => (
                    format!("`{ssh}` has no member of etcd with that port or unit{units}"),
                    "leave `--client-port` and `--unit` out",
                ),
                None => (
                    format!("`{ssh}` has no member of etcd: no process, no unit and no data"),
                    "name another member's host; `etcd-ha init` begins a new cluster",
                ),
            };
            return Err(TaskError::problem(ExitStatus::Failed, problem, hint).into());
        };
        self.visit(&list.members).await?;
        Ok(list)
    }

    /// The members of the list that have ever started, by their names. Those that were read have the connections to their hosts.
    ///
    /// # Errors
    /// None of them could be read.
    pub fn members(&self, list: &List) -> Result<Vec<(Member, Option<Connection>)>, TaskError> {
        let (mut members, mut absent) = (Vec::new(), Vec::new());
        for listed in list.members.iter().filter(|listed| !listed.name.is_empty()).cloned() {
            if let Some((member, connection)) = self.found(&listed)? {
                members.push((Member { listed: Some(listed), ..member }, Some(connection)));
                continue;
            }
            let Some((ssh, visit)) = self.destination(&listed).and_then(|ssh| self.visits.get_key_value(&ssh)) else {
                let problem = format!("the member `{}` has only addresses of its own host", listed.name);
                return Err(TaskError::refused(problem, "etcd-ha manages one member per host"));
            };
            let source = visit.as_ref().map_or_else(|why| Source::Unreachable(why.clone()), |_| Source::Missing);
            let hostname = visit.as_ref().ok().map(|visit| visit.hostname.clone());
            absent.push(Absent { ssh: ssh.clone(), listed, hostname, source });
        }
        let Some((example, _)) = members.first().cloned() else {
            let hint = "put the unit of one member back, or bring another host back; the data stays as it is";
            return Err(TaskError::problem(
                ExitStatus::Failed,
                "no host has a process or a unit that shows the members' options",
                hint,
            ));
        };
        members.extend(absent.into_iter().map(|absent| (like(&example, absent), None)));
        members.sort_by(|(one, _), (other, _)| one.name().cmp(other.name()));
        Ok(members)
    }
}
