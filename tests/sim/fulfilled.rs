//! What each command promises if it exits with 0.

use crate::clients::Content;
use crate::command::{Command, is_restoring, places};
use crate::copies::denies_controller;
use crate::host_files::{Variant, name, place};
use crate::ledger::has_undone_last_deploy;
use crate::runner::Runner;
use crate::site::Site;
use etcd::identity::ClusterId;
use model::host::Stage;
use operations::{CertificateAction, Data};

/// A site before and after a command, and the hosts of its inventory afterwards.
struct Change<'a> {
    before: &'a Site,
    after: &'a Site,
    hosts: Vec<usize>,
}

type Fulfilled = Result<(), String>;

fn require(holds: bool, otherwise: &str) -> Fulfilled {
    if holds { Ok(()) } else { Err(otherwise.to_owned()) }
}

impl Runner {
    /// Whether the site is as the command asks for. The error says what is missing.
    pub fn fulfils(&self, command: &Command, before: &Site, after: &Site) -> Fulfilled {
        let inventory = self.cache.parsed(&after.inventory);
        let change = Change { before, after, hosts: places(after, &inventory) };
        let (was, is) = (|host: usize| &before.machines[host], |host: usize| &after.machines[host]);
        // Two members need `--allow-outage`.
        if after.may_take_over && change.members().len() > 2 && !matches!(command, Command::DeployOn(_)) {
            change.all("is not taken over", |host| !is(host).is_of_others() || !change.members().contains(&host))?;
        }
        match command {
            Command::Deploy { .. } | Command::DeployOn(_) | Command::Upgrade(_) => {
                let is_left_out = |host| matches!(command, Command::DeployOn(hosts) if !hosts.contains(&host));
                let prune = matches!(command, Command::Deploy { prune: true });
                for host in inventory.hosts.iter().filter(|host| !is_left_out(after.addresses.place_of(&host.address)))
                {
                    let why = self.why_not_deployed(after, &inventory, host, Variant::Base);
                    why.map_or(Ok(()), |why| Err(format!("{} {why}", host.name)))?;
                }
                require(!prune || change.members().len() == change.hosts.len(), "other members are left")
            }
            Command::Playbook(playbook) => {
                change.all("is not healthy", |host| after.is_healthy(host))?;
                let restarted = |host: usize| is(host).last_pid > was(host).last_pid;
                match *playbook {
                    "start" => Ok(()),
                    "restart" => change.all("was not restarted", restarted),
                    "drill" => require(change.hosts.iter().copied().any(restarted), "no member was killed"),
                    "rollback" => change.all("has not returned to its previous files", |host| {
                        let disk = &was(host).disk;
                        let target = disk.fallback.as_ref().filter(|_| disk.unconfirmed()).or(disk.previous.as_ref());
                        was(host).timer.is_some() || target.is_none() || is(host).disk.active.as_ref() == target
                    }),
                    _ => change.all("was not rebooted", |host| is(host).boot > was(host).boot),
                }
            }
            Command::PlaybookOn(_, hosts) => {
                change.all("does not run", |host| !hosts.contains(&host) || is(host).process.is_some())
            }
            Command::Maintain => change.all("refuses writes", |host| {
                after.cluster_of(host).is_none_or(|cluster| after.clusters[cluster].no_space_alarm.is_none())
            }),
            Command::Rollback | Command::RollbackLastApplied => {
                // A host that only the inventory has does not join. Without SSH, nobody sees whether such a host has data.
                let shows_data = |host: usize| is(host).disk.data.is_some() && after.is_reached(host);
                let mut hosts = change.hosts.clone();
                hosts.retain(|host| change.members().contains(host) || shows_data(*host));
                change.all("is not healthy", |host| !hosts.contains(&host) || after.is_healthy(host))?;
                let only_cleans_up = before.ledger.failed_early && matches!(command, Command::Rollback);
                has_undone_last_deploy(after, before, &hosts, only_cleans_up)
            }
            Command::Repair => {
                let members = change.members();
                let is_pending =
                    |host: usize| !members.contains(&host) && (is(host).disk.data.is_none() || !after.is_reached(host));
                change.all("does not serve", |host| {
                    is_pending(host)
                        || (after.is_healthy(host)
                            && after.votes(host)
                            && (is(host).unit.enabled || is(host).is_of_others()))
                })?;
                require(
                    !members.is_empty() && members.iter().all(|member| after.is_healthy(*member)),
                    "a member does not serve",
                )
            }
            Command::TakingOver(command) => self.fulfils(command, before, after),
            Command::Discarding(command) => self.fulfils(command, before, after),
            Command::PutBack => {
                let cluster = after.controller.keys_written.ok_or("no cluster has the keys")?;
                require(!is_restoring(before, &change.hosts), "a restore is about to replace the keys")?;
                require(after.endpoints(cluster).any(|host| change.hosts.contains(&host)), "no client sees the keys")
            }
            Command::Certificates(CertificateAction::Revoke(_)) => change.all("accepts the certificate", |host| {
                let runs_files = is(host).runs() == is(host).disk.active_digest().as_deref();
                runs_files && is(host).disk.files().is_some_and(|files| !files.revoked.is_empty())
            }),
            Command::Certificates(action) => {
                // There was no rotation to end.
                let is_idle = *action != CertificateAction::Rotate && before.folder.stage().is_none();
                change.all("has other certificates", |host| {
                    is_idle || !change.members().contains(&host) || after.has_trust_for(action, host)
                })
            }
            Command::NewCa => change.all("refuses the new admin", |host| {
                !change.members().contains(&host) || is(host).disk.data.is_none() || !denies_controller(after, host)
            }),
            Command::Stop(one) => {
                change.all("runs", |host| one.is_some_and(|one| one != host) || is(host).process.is_none())
            }
            Command::Destroy { data } => {
                change.all("can start", |host| is(host).process.is_none() && is(host).disk.unit.is_none())?;
                let has_data = |host: usize| !data && was(host).disk.has_any_data();
                change.all("has the wrong data", |host| is(host).disk.has_any_data() == has_data(host))
            }
            Command::Remove { host, forget: true } => change.all("still looks for that host", |own| {
                !after.is_reached(own) || is(own).disk.left_out.iter().all(|other| place(&other.address) != *host)
            }),
            Command::Remove { host, .. } => change.has_left(*host),
            Command::Replace { host, with: None } => change.has_joined(*host),
            Command::Replace { host, with: Some(new) } => change.has_left(*host).and(change.has_joined(*new)),
            Command::Restore { data, without } => change.restored(data, without),
        }
    }
}

impl Change<'_> {
    fn all(&self, otherwise: &str, holds: impl Fn(usize) -> bool) -> Fulfilled {
        self.hosts.iter().try_for_each(|host| require(holds(*host), &format!("{} {otherwise}", name(*host))))
    }

    /// The members of the cluster that serves on the inventory's hosts.
    fn members(&self) -> Vec<usize> {
        let healthy = self.hosts.iter().filter(|host| self.after.is_healthy(**host));
        let cluster = healthy.filter_map(|host| self.after.cluster_of(*host)).max();
        cluster.iter().flat_map(|cluster| &self.after.clusters[*cluster].members).map(|member| member.place).collect()
    }

    fn has_left(&self, host: usize) -> Fulfilled {
        require(!self.members().contains(&host), "the old host is still a member")?;
        require(!self.hosts.contains(&host), "the old host is still in the inventory")?;
        require(!self.after.is_reached(host) || !self.after.machines[host].can_start(), "the old member can start")
    }

    fn has_joined(&self, host: usize) -> Fulfilled {
        require(self.hosts.contains(&host), "the new host is not in the inventory")?;
        require(self.after.is_healthy(host) && self.after.votes(host), "the new member does not vote")
    }

    /// The data that the hosts of a site use.
    fn contents<'s>(&'s self, site: &'s Site) -> impl Iterator<Item = Content> + 's {
        self.hosts.iter().filter_map(|host| site.content_of(site.machines[*host].disk.data.as_ref()?))
    }

    fn restored(&self, data: &Data, without: &[usize]) -> Fulfilled {
        let Self { before, after, .. } = *self;
        let restores = |host: usize| &after.machines[host].disk.restores;
        let origin = match data {
            Data::Current => {
                return self.all("has old data", |host| without.contains(&host) || restores(host).folders.is_empty());
            }
            Data::Before { .. } => return self.undone(without),
            Data::Backup { name, .. } => name.as_deref().filter(|name| *name != "latest").map(Content::named),
            Data::Survivor { .. } => None,
        };
        require(
            without.iter().all(|host| !self.hosts.contains(host)),
            "a host that is gone is still in the inventory",
        )?;
        // The rerun of a complete restore only edits the inventory. A host that was added there since is left to `deploy`.
        let only_edits_inventory = !without.is_empty() && after.controller.steps == 0;
        let members = self.members();
        let is_added =
            |host: usize| only_edits_inventory && !members.contains(&host) && !after.machines[host].disk.has_any_data();
        self.all("has not finished", |host| {
            is_added(host) || restores(host).last.as_ref().is_some_and(|note| note.stage == Stage::Done)
        })?;
        let first_host = self.hosts.iter().copied().find(|host| !is_added(*host)).ok_or("no host has data")?;
        let cluster = after.cluster_of(first_host).ok_or("no member runs")?;
        self.all("does not serve the restored data", |host| {
            is_added(host) || after.endpoints(cluster).any(|place| place == host)
        })?;
        let restored = after.clusters[cluster].origin.ok_or("the cluster was not restored")?;
        require(origin.is_none_or(|origin| origin == restored), "the cluster has the data of another backup")?;
        // Without `--from`, a recovery keeps every write that a survivor has.
        let is_new = matches!(data, Data::Survivor { from: None }) && !is_restoring(before, &self.hosts);
        let all_data = self.hosts.iter().filter_map(|host| before.machines[*host].disk.data.as_ref());
        let mut survivors = all_data.filter(|data| !data.damaged).filter_map(|data| before.content_of(data));
        let lost = survivors.find(|own| is_new && own.cluster == restored.cluster && own.log > restored.log);
        lost.map_or(Ok(()), |lost| Err(format!("the cluster has the data {restored}, but a survivor had {lost}")))
    }

    /// The hosts have all writes from before the last restore, unless those were only on hosts or disks that are gone.
    fn undone(&self, without: &[usize]) -> Fulfilled {
        let Self { before, after, .. } = *self;
        let hosts: Vec<usize> = self.hosts.iter().copied().filter(|host| !without.contains(host)).collect();
        require(!is_restoring(after, &hosts), "the undo is not finished")?;
        let notes = hosts.iter().flat_map(|host| before.machines[*host].disk.restores.notes());
        let last = notes.filter(|note| !note.record.undoes).max_by_key(|note| note.record.number);
        let cluster = last.and_then(|note| before.cluster_with(ClusterId(note.record.cluster_id)));
        let written =
            cluster.and_then(|cluster| after.clients.before.get(&cluster).copied()).or(before.clients.written);
        let is_excused =
            after.disks_lost > 0 || !after.clients.abandoned.is_empty() || before.clients.consent.lowers_revision;
        let Some(written) = written.filter(|_| !is_excused) else { return Ok(()) };
        require(
            self.contents(after).any(|own| after.includes(own, written)),
            &format!("no host has the data {written}"),
        )
    }
}
