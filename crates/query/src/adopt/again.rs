//! Completes the inventory and the PKI folder of an earlier adoption: with hosts that did not answer then, and with the CA key.

use super::Search;
use super::access::{ca_key, key_paths};
use super::census::is_listed_as;
use super::differences::{Takeover, describe_differences};
use super::inventory_text::{Given, entry};
use super::member::Member;
use super::search::Visit;
use crate::handle::Hosts;
use common::boxed;
use common::error::{Error, line};
use diagnosis::refusal::AdoptionObstacle;
use etcd::api::Listed;
use etcd::identity::{ClusterId, MemberId};
use futures::future::join_all;
use hosts::fleet::{Fleet, TaskError, blocking};
use hosts::host::Connection;
use model::cluster::bootstrap::wal_head;
use model::cluster::health::ClusterHealth;
use model::desired::addresses::peer_url;
use model::inventory::{Host, Inventory, with_cluster_id, with_entry, with_version};
use semver::Version;
use std::collections::BTreeSet;

/// What a second adoption has added.
pub struct Completion {
    /// The new text of the inventory.
    pub text: String,
    /// One sentence each.
    pub notes: Vec<String>,
}

fn is_unread(host: &Host) -> bool {
    host.adopted.is_some_and(|adopted| adopted.unread)
}

/// Returns the ID of the cluster to which all hosts belong, by their members' answers or else by their data. `None` if they
/// disagree, or if a host cannot be read: that host may have the only good data.
async fn find_cluster_of_all_hosts(fleet: &Fleet, health: &ClusterHealth) -> Option<ClusterId> {
    let mut cluster_ids = BTreeSet::new();
    for host in &fleet.inventory.hosts {
        if let Some(cluster_id) = health.proven_cluster(&host.name) {
            cluster_ids.insert(cluster_id);
            continue;
        }
        let facts = fleet.facts(host).await.ok()?;
        let can_read_data = facts.login.uid == Some(0);
        if !can_read_data {
            return None;
        }
        if facts.has_wal() {
            cluster_ids.insert(wal_head(&facts)?.cluster);
        }
    }
    if cluster_ids.len() == 1 { cluster_ids.pop_first() } else { None }
}

/// Returns the oldest version among the members. `None` unless all of them answer.
fn find_oldest_version(inventory: &Inventory, health: &ClusterHealth) -> Option<Version> {
    if health.reports().count() < inventory.hosts.len() {
        return None;
    }
    health.reports().filter_map(|(_, report)| report.status.version.parse().ok()).min()
}

/// Writes the version and the cluster ID of kubeadm's pods into the inventory's text, if all hosts belong to one cluster.
async fn update_version_and_cluster_id(fleet: &Fleet, health: &ClusterHealth, done: &mut Completion) {
    let inventory = &fleet.inventory;
    let Some(cluster_id) = find_cluster_of_all_hosts(fleet, health).await else {
        let note = "the version and the cluster ID stay as they are, until all hosts are known to have one cluster; \
                    if a host is gone, write `adopted.cluster_id` by hand";
        done.notes.push(note.to_owned());
        return;
    };
    let version = find_oldest_version(inventory, health).unwrap_or_else(|| inventory.version.clone());
    let values = format!("`etcd.version: {version}` and `adopted.cluster_id: \"{cluster_id}\"`");
    let path = inventory.path.display();
    match with_version(&done.text, &version).and_then(|text| with_cluster_id(&text, cluster_id)) {
        Some(text) if inventory.edited(&text).is_ok() => {
            done.text = text;
            done.notes.push(format!("{path} has {values} now"));
        }
        _ => done
            .notes
            .push(format!("write {values} into {path} by hand, and delete the settings that this version lacks")),
    }
}

impl Search {
    /// Whether a second adoption can add anything to this inventory.
    #[must_use]
    pub fn completes(&self, inventory: &Inventory) -> bool {
        let takes_key = self.ca_key.is_some() && inventory.pki.is_without_ca_key();
        inventory.adopted().is_some()
            && (takes_key || inventory.is_of_kubeadm() || inventory.hosts.iter().any(is_unread))
    }
}

impl Hosts {
    /// Reads the hosts that are marked as unread, and copies the CA key into the PKI folder if the user wants that.
    ///
    /// # Errors
    /// There is no such key, or a member cannot be described.
    #[boxed(?Send)]
    pub async fn complete_adoption(&self, search: &Search) -> Result<Completion, Error> {
        let (fleet, inventory) = (&self.fleet, self.inventory());
        let connections = join_all(inventory.hosts.iter().map(|host| fleet.connection(host))).await;
        let mut done = Completion { text: inventory.written().to_owned(), notes: Vec::new() };
        for (host, connection) in inventory.hosts.iter().zip(&connections).filter(|(host, _)| is_unread(host)) {
            let note = match connection {
                Ok(connection) => self.read_again(host, connection, &mut done.text).await?,
                Err(error) => format!("{} is still unread: {}", host.name, line(error)),
            };
            done.notes.push(note);
        }
        if inventory.is_of_kubeadm() {
            let health = fleet.get_health_not_older_than(None).await?;
            update_version_and_cluster_id(fleet, &health, &mut done).await;
        }
        if let Some(given) = search.ca_key.as_ref().filter(|_| inventory.pki.is_without_ca_key()) {
            let usual = inventory.hosts.iter().find_map(|host| Some(key_paths(&host.tls.files.as_ref()?.ca).to_vec()));
            let paths = given.clone().map(|path| vec![path]).or(usual).unwrap_or_default();
            let ca_key = ca_key(connections.iter().flatten(), &paths, fleet.controller.pki().await?.ca_pem()).await?;
            pki::Adopted { ca_key, ..pki::Adopted::default() }.write(&inventory.pki.dir)?;
            fleet.forget_certificates().await;
            let certificates = fleet.controller.pki().await?;
            blocking(move || certificates.persist()).await??;
            done.notes.push(format!("copied the CA key into {}", inventory.pki.dir.display()));
        }
        Ok(done)
    }

    /// Replaces the host's entry in the text. Returns a sentence on that.
    async fn read_again(&self, host: &Host, connection: &Connection, text: &mut String) -> Result<String, Error> {
        let (inventory, name) = (self.inventory(), &host.name);
        let Some(adopted) = host.adopted else { return Ok(String::new()) };
        let listed = Listed {
            id: MemberId(0),
            name: name.clone(),
            peer_urls: vec![peer_url(host)],
            client_urls: Vec::new(),
            learner: false,
        };
        let is_it = |member: &Member| {
            let has_data = member.process.identity.is_some_and(|identity| identity.cluster == adopted.cluster_id);
            !member.process.is_ours && (has_data || is_listed_as(member, &listed))
        };
        let visit = Visit::of(connection.clone(), host.ssh.ssh_address.as_deref().unwrap_or(&host.address)).await?;
        let Some(member) = visit.member(is_it)? else { return Ok(format!("{name} has no unit of others to read")) };
        let member = Member { listed: Some(listed), ..member };
        let manages_unit = !host.supervisor().stays_with_other_tool();
        if manages_unit && let Some(why) = member.why_read_only() {
            return Err(TaskError::refused(AdoptionObstacle::OnlyReadable {
                name: name.to_string(),
                why: why.to_string(),
            })
            .into());
        }
        let addresses = inventory.hosts.iter().flat_map(|host| [host.address.clone(), host.peer_address().to_owned()]);
        let ca = host.tls.files.as_ref().map(|files| files.ca.as_str());
        let given = Given {
            keys: &[].into(),
            cluster_id: adopted.cluster_id,
            version: &inventory.version,
            ca,
            enables_v2: false,
        };
        let lines = entry(&member, &addresses.collect::<Vec<_>>(), &given, !manages_unit);
        let by_hand =
            || TaskError::refused(AdoptionObstacle::EntryNotEditable { name: name.to_string(), lines: lines.clone() });
        *text = with_entry(text, name, &lines).ok_or_else(by_hand)?;
        let edited = inventory.edited(text)?;
        let mut note = format!("read {name}, and replaced its entry in {}", inventory.path.display());
        if manages_unit && let Some(edited_host) = edited.host(name) {
            let facts = self.fleet.facts(host).await?;
            let takeover = Takeover { member: &member, host: edited_host, facts: &facts, version: &inventory.version };
            note += &format!("; a takeover would {}", describe_differences(&[takeover]).join("; "));
        }
        Ok(note)
    }
}
