//! Finds the member list, and the member on each of its hosts. The list comes from a quorum or else from whatever has the newest one.

use super::Search;
use super::access::{Answer, call};
use super::guess::{Absent, like};
use super::initial::initial_members;
use super::member::{Member, Source, public_url};
use super::search::Visit;
use common::error::{Error, ExitStatus, Explain as _, line};
use common::words::quoted;
use diagnosis::refusal::AdoptionObstacle;
use etcd::api::{Listed, Login};
use etcd::identity::{ClusterId, MemberId};
use futures::future::join_all;
use hosts::fleet::{Fleet, TaskError, read_cluster_from_database};
use hosts::host::Connection;
use model::desired::addresses::has_place_of;
use semver::Version;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Where a member list comes from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ListSource {
    /// A member has told it.
    Answer,
    Data {
        member: String,
        folder: String,
    },
    /// The options for the first start, which lack all later changes.
    Options,
}

/// A member list.
#[derive(Clone)]
pub struct List {
    pub members: Vec<Listed>,
    pub source: ListSource,
    pub cluster: Option<ClusterId>,
    /// The version of the member that told it, or the minor version in its data.
    pub version: Option<Version>,
    has_leader: bool,
    /// The last raft entry that it includes.
    index: u64,
}

impl List {
    fn is_better_than(&self, other: &Self) -> bool {
        other.cluster.is_none()
            || (self.cluster == other.cluster && (self.has_leader, self.index) > (false, other.index))
    }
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
/// An entry has no name until its member has started.
pub fn is_listed_as(member: &Member, listed: &Listed) -> bool {
    let has_url = |option: &str| {
        member.options.get(option).is_some_and(|urls| urls.split(',').any(|url| has_place_of(&listed.peer_urls, url)))
    };
    member.process.identity.is_some_and(|identity| identity.member == listed.id)
        || ((has_url("initial-advertise-peer-urls") || has_url("listen-peer-urls"))
            && (listed.name.is_empty() || member.name() == listed.name))
}

async fn stored(connection: &Connection, name: &str, data: &str) -> Result<Option<List>, TaskError> {
    let stored = read_cluster_from_database(connection, data).await?.filter(|stored| !stored.members.is_empty());
    Ok(stored.map(|stored| List {
        members: stored.members,
        source: ListSource::Data { member: name.to_owned(), folder: data.to_owned() },
        cluster: None,
        version: stored.version,
        has_leader: false,
        index: stored.index,
    }))
}

impl Census<'_> {
    /// Where SSH reaches a member's host.
    fn destination(&self, listed: &Listed) -> Option<String> {
        let is_incomplete = listed.name.is_empty() || listed.id == MemberId(0);
        let is_it = |member: &Member| {
            member.process.identity.is_some_and(|own| own.member == listed.id)
                || (is_incomplete && is_listed_as(member, listed))
        };
        let visited =
            self.visits.values().flatten().find(|visit| visit.members.iter().any(is_it)).map(|visit| visit.ssh.clone());
        let url = public_url(&listed.client_urls).or_else(|| public_url(&listed.peer_urls));
        visited.or_else(|| self.search.destinations.get(&listed.name).cloned()).or(url.map(|url| url.host().to_owned()))
    }

    /// Visits the hosts of these members that are new, all at once.
    async fn visit(&mut self, members: &[Listed]) -> Result<(), Error> {
        let mut new = BTreeMap::new();
        let (nameless, named): (Vec<_>, Vec<_>) = members.iter().partition(|listed| listed.name.is_empty());
        let required: Vec<String> = named.iter().filter_map(|listed| self.destination(listed)).collect();
        // The address of a member that never started may be a mistake, so nothing there ends the search.
        let mut optional: Vec<String> = nameless.iter().filter_map(|listed| self.destination(listed)).collect();
        if !nameless.is_empty() {
            optional.extend(self.search.destinations.values().cloned());
        }
        optional.retain(|ssh| self.search.inventory_of(ssh).is_ok());
        for ssh in required.iter().cloned().chain(optional) {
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
                Ok(connection) => match Visit::of(connection, ssh).await {
                    Err(error) if required.contains(ssh) => return Err(error),
                    visit => (ssh.clone(), visit.map_err(|error| line(&error))),
                },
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
            return Err(TaskError::refused(AdoptionObstacle::OtherMemberAnswers { name: member.name().to_string() }));
        }
        let told = report.and_then(|report| {
            let status = &report.status;
            Some(List {
                members: report.members.clone().ok()?,
                source: ListSource::Answer,
                // Without a login, the status may lack the cluster's ID.
                cluster: if status.cluster == ClusterId(0) {
                    identity.map(|own| own.cluster)
                } else {
                    Some(status.cluster)
                },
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
        let unreadable = match &visit.data_folders[..] {
            [data] if visit.members.is_empty() => Some(data.clone()),
            _ => None,
        };
        self.visits.insert(ssh.clone(), Ok(visit));
        let mut named =
            best.as_ref().map(|list| list.members.clone()).or(first.as_ref().map(initial_members)).unwrap_or_default();
        named.retain(|listed| !listed.name.is_empty());
        let mut asked = 0;
        while let Some(listed) = named.get(asked).cloned()
            && !best.as_ref().is_some_and(|list| list.has_leader)
        {
            asked += 1;
            if first.as_ref().is_some_and(|first| is_listed_as(first, &listed)) {
                continue;
            }
            self.visit(&named).await?;
            let Some((member, connection)) = self.found(&listed)? else { continue };
            match self.list_of(&member, &connection, login).await? {
                Some(list) if best.as_ref().is_none_or(|best| list.is_better_than(best)) => best = Some(list),
                // A member that joined later names more hosts.
                None if best.is_none() => {
                    let mut further = initial_members(&member);
                    further
                        .retain(|new| named.iter().all(|old| old.name != new.name && old.peer_urls != new.peer_urls));
                    named.extend(further);
                }
                _ => {}
            }
        }
        let of_options = first.map(|first| List {
            members: named,
            source: ListSource::Options,
            cluster: first.process.identity.map(|identity| identity.cluster),
            version: None,
            has_leader: false,
            index: 0,
        });
        let Some(list) = best.or(of_options) else {
            let (problem, hint) = match unreadable {
                Some(data) => (
                    format!(
                        "`{ssh}` has no process or unit of etcd, and the database in {} cannot be read",
                        quoted(&data)
                    ),
                    "name another member's host, or put the unit back without starting it",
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

    /// The members of the list by their names, without those that never started and have no host that is set up for them.
    /// Those that were read have the connections to their hosts.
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
                return Err(TaskError::refused(AdoptionObstacle::OnlyLocalAddresses { name: listed.name.clone() }));
            };
            let source = visit.as_ref().map_or_else(|why| Source::Unreachable(why.clone()), |_| Source::Missing);
            let hostname = visit.as_ref().ok().map(|visit| visit.hostname.clone());
            absent.push(Absent { ssh: ssh.clone(), listed, hostname, source });
        }
        for listed in list.members.iter().filter(|listed| listed.name.is_empty()) {
            let Ok(Some((member, connection))) = self.found(listed) else { continue };
            let is_taken = list.members.iter().any(|other| other.name == member.name())
                || members.iter().any(|(other, _)| other.name() == member.name() || other.ssh == member.ssh);
            let is_of_other_cluster =
                member.process.identity.zip(list.cluster).is_some_and(|(own, cluster)| own.cluster != cluster);
            if !is_taken && !is_of_other_cluster {
                let listed = Listed { name: member.name().to_owned(), ..listed.clone() };
                members.push((Member { listed: Some(listed), ..member }, Some(connection)));
            }
        }
        let Some((example, _)) = members.first().cloned() else {
            let hint = "put the unit of one member back without starting it, or bring another host back; the data stays as it is";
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
