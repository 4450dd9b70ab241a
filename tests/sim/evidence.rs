//! The simulated hosts as the site of `operations::run`, and the answers to what its decisions ask.

use crate::clients::Content;
use crate::controller::Sim;
use crate::edits::connections_to;
use crate::machine::Data;
use crate::member_list::Member;
use crate::outvoted::compare_data;
use crate::site::Site;
use backup::{Plan, PutBack};
use etcd::snapshot::Auth;
use etcd::wal::Wal;
use hosts::fleet::TaskError;
use model::host::{HostFacts, OtherHost};
use model::inventory::Inventory;
use operations::{Evidence, Need, Origin, Scope, SideStep, Snapshot};
use rpc::Writes;
use std::fs::File;
use std::sync::Arc;

/// Only one run exists at a time, so the hosts need no lock.
impl operations::Site for Sim<'_> {
    type World = Self;

    fn world(&self) -> &Self {
        self
    }

    async fn enter(&mut self, scope: &Scope) -> Result<(), TaskError> {
        self.turn_to(scope);
        Ok(())
    }

    async fn lock(&mut self) -> Result<(), TaskError> {
        self.forget_all();
        self.is_locked = true;
        Ok(())
    }

    async fn inventory(&mut self) -> Result<Arc<Inventory>, TaskError> {
        Ok(self.scope.inventory.clone())
    }

    async fn last_facts(&self) -> Vec<Arc<HostFacts>> {
        self.places().filter_map(|(place, _)| self.hosts[place].last.borrow().clone()).collect()
    }

    async fn take_side_step(&mut self, step: &SideStep) -> Result<(), TaskError> {
        self.carry_out_side_step(step).await
    }

    async fn find_out(&mut self, need: Need, evidence: &mut Evidence) -> Result<(), TaskError> {
        // No simulated client is recorded, and no member refuses a login or has v2 keys, so these take no time.
        let is_check_of_new_name = need == Need::Users && !self.scope.inventory.users.is_declared();
        if !is_check_of_new_name
            && !matches!(
                need,
                Need::Clients
                    | Need::Connections(_)
                    | Need::Quorum
                    | Need::Auth
                    | Need::IssuedCertificates
                    | Need::PastService
                    | Need::RemovedUsers
                    | Need::RefusedPasswords
                    | Need::UnsavedOldData
                    | Need::OwnWrites(_)
                    | Need::V2KeysOn(..)
            )
        {
            self.call(20).await;
        }
        match need {
            Need::Clients => evidence.clients = Some(Vec::new()),
            Need::Connections(_) => {
                let site = self.site.borrow();
                let all = self.places().map(|(place, host)| (host.name.clone(), connections_to(&site, place)));
                evidence.cluster.connections = Some(all.filter(|(_, connections)| !connections.is_empty()).collect());
            }
            Need::Observation(needs) => evidence.needs = needs,
            Need::Hosts(hosts) => {
                for host in &hosts {
                    evidence.hosts.insert(OtherHost::of(host), self.facts(host).await.ok());
                }
            }
            Need::Answers(hosts) => {
                let answer = |host: OtherHost| (host.clone(), self.report_through_others(self.place(&host.address)));
                evidence.cluster.members.answers.extend(hosts.into_iter().map(answer));
            }
            Need::Logs => {
                // A file without records, which begins after the last entry.
                let wal = |content: Content| Wal::named(&format!("0-{:x}.wal", content.log + 1));
                let logs =
                    self.places().filter_map(|(place, host)| Some((host.name.clone(), wal(self.content(place)?)?)));
                evidence.cluster.logs = Some(logs.collect());
            }
            Need::Revision => {
                let answering = self.places().filter(|(place, _)| self.report(*place).is_ok());
                let revisions = answering.filter_map(|(place, _)| {
                    let site = self.site.borrow();
                    Some(site.revision(site.content_of(site.machines[place].disk.data.as_ref()?)?))
                });
                evidence.cluster.revision = Some(revisions.max().unwrap_or_default());
            }
            Need::Snapshot(origin) => {
                let snapshot = self.open(&origin).await?;
                evidence.set_snapshot(origin, snapshot);
            }
            // Simulated data is never damaged.
            Need::Proof => evidence.of_snapshot.proven = true,
            Need::Hash(bumped) => _ = evidence.of_snapshot.hashes.insert(bumped, 0),
            Need::Quorum => evidence.cluster.members.in_quorum = Some(Vec::new()),
            Need::Users => evidence.cluster.users = Some(Some(crate::users::survey_users(&self.site.borrow()))),
            Need::RemovedUsers => evidence.cluster.removed_users = Some(Default::default()),
            Need::RefusedPasswords => evidence.cluster.refused_passwords = Some(Default::default()),
            Need::IssuedCertificates => evidence.issued_certificates = Some(Default::default()),
            Need::CaKey => evidence.ca_key = Some(Ok(())),
            Need::Auth => evidence.cluster.auth = Some(Some(auth_of(&self.site.borrow()))),
            Need::PutBack { .. } => evidence.put_back = Some(Some(Arc::new(self.plan_put_back()))),
            Need::OwnWrites(suspect) => {
                let found = compare_data(&mut self.site.borrow_mut(), &suspect, evidence.effort);
                evidence.cluster.own_writes.push((*suspect, found));
            }
            Need::V2KeysOn(hosts, folder) => evidence.assume_no_v2_keys(hosts, folder.as_ref()),
            Need::TakeOver => evidence.takes_over = Some(false),
            Need::UnresolvedNames => evidence.cluster.unresolved_names = Some(Vec::new()),
            Need::Firewalls => evidence.cluster.firewalls = Some(Default::default()),
            Need::UnsavedOldData => evidence.cluster.unsaved_old_data = Some(Vec::new()),
            Need::PastService => evidence.cluster.past_service = Some(Default::default()),
            Need::FailedDeploys => {
                let site = self.site.borrow();
                let mut failed_deploys = site.side_records.failed_deploys.clone();
                failed_deploys.extend(site.failed_deploy);
                evidence.cluster.failed_deploys = Some(failed_deploys);
            }
            Need::Databases => evidence.cluster.databases = Some(self.read_databases()),
            Need::UnusedData => unreachable!("each observation has that"),
            Need::BasesForLogs(_) => evidence.cluster.hosts_with_base_for_log = Some([].into()),
            Need::Backup => evidence.has_backup = Some(!self.site.borrow().backups.is_empty()),
            Need::NewerBackup(host, revision) => {
                let (site, own) = (self.site.borrow(), self.content(self.place(&host.address)));
                let is_newer = |backup: &&Snapshot| {
                    own.is_some_and(|own| {
                        own.cluster == Content::named(&backup.name).cluster && site.revision(own) < backup.newest
                    })
                };
                let newer =
                    site.backups.iter().rfind(is_newer).map(|backup| format!("the backup `{}` is newer", backup.name));
                evidence.newer_backups.entry(revision).or_default().newer_backup = newer;
            }
        }
        Ok(())
    }
}

impl Sim<'_> {
    /// The data of the member at this place, if its host can be reached.
    fn content(&self, place: usize) -> Option<Content> {
        let site = self.site.borrow();
        site.content_of(site.machines[place].disk.visible_data().filter(|_| self.reached(place))?)
    }

    /// The plan that writes one key. The simulation has no values.
    fn plan_put_back(&self) -> PutBack {
        let writes = Arc::new(Writes::new(File::open("/dev/null").unwrap(), 1, 3, self.stop.subscribe()));
        let mut plan = Plan::default();
        plan.transactions.push(vec![0]);
        PutBack { plan, revision: 1, writes, added: Default::default() }
    }

    async fn open(&self, origin: &Origin) -> Result<Snapshot, TaskError> {
        let (place, content) = match origin {
            Origin::Backup(name) => {
                let site = self.site.borrow();
                return Ok(site
                    .backups
                    .iter()
                    .rfind(|backup| backup.name == *name || name == "latest")
                    .expect("a backup")
                    .clone());
            }
            Origin::Survivor(host, _) => (self.place(&host.address), self.content(self.place(&host.address))),
            Origin::Before(record, holders) => {
                let site = self.site.borrow();
                let old = |place: usize| -> Option<&Data> {
                    site.machines[place].disk.restores.folders.get(&record.cluster_id)?.old.as_ref()
                };
                let holders = self.places().filter(|(_, host)| holders.contains_key(&host.name));
                let contents = holders.map(|(place, _)| (place, old(place).and_then(|data| site.content_of(data))));
                contents.max_by_key(|(_, content)| content.map(|content| content.log)).expect("a holder")
            }
        };
        self.call(500).await;
        self.connect(place).await?;
        let mut snapshot =
            snapshot_of(&self.site.borrow(), content.ok_or_else(|| self.lost(place, "its data is gone"))?);
        if matches!(origin, Origin::Survivor(_, model::cluster::transfer::Download::AfterOpening)) {
            snapshot.compared_by = model::host::ComparedBy::KeyCount;
        }
        Ok(snapshot)
    }
}

fn auth_of(site: &Site) -> Auth {
    let users = site.has_users.then(|| ("root".to_owned(), vec!["root".to_owned()]));
    Auth { is_enabled: site.has_users, users: users.into_iter().collect(), ..Auth::default() }
}

pub fn snapshot_of(site: &Site, content: Content) -> Snapshot {
    let (cluster, revision) = (&site.clusters[content.cluster], site.revision(content));
    Snapshot {
        name: content.to_string(),
        sha256: content.to_string(),
        size: 25_000,
        revision,
        newest: revision,
        version: Some(semver::Version::new(3, cluster.minor.max(5), 0)),
        peer_urls: cluster.members.iter().map(Member::peer_url).collect(),
        auth: auth_of(site),
        accepts_own_password: site.has_users,
        ..Snapshot::default()
    }
}
