//! What a member gets that is rebuilt or restored: what the cluster runs, since the inventory may be an old copy.

use super::evidence::Snapshot;
use super::next_pass::{Decision, Remark};
use super::repair::with_deployed_hosts;
use crate::request::{Data, Intent};
use backup::{LATEST, check_version};
use model::cluster::member_version;
use model::cluster::restore::Restore;
use model::cluster::space::quota_in_settings;
use model::desired::deployed::keep_endpoints;
use model::host::Installation;
use model::inventory::{Host, Inventory, KeyChange, MemberSpec};
use semver::Version;
use std::collections::BTreeSet;
use std::sync::Arc;

impl Decision<'_> {
    /// The versions on the members' hosts, apart from the host `anew`.
    fn deployed_versions(&self, anew: Option<&str>) -> BTreeSet<Version> {
        let hosts = self.cluster.observed().filter(|(host, facts)| Some(host.name.as_str()) != anew && !facts.is_new());
        let versions =
            hosts.filter(|(_, facts)| !facts.is_retired()).filter_map(|(host, facts)| match facts.installation() {
                Installation::Foreign { .. } | Installation::ReadOnly { .. } => {
                    let runs = member_version(&host.name, self.cluster.members.as_deref(), Some(facts))?.version;
                    etcd::version::supported(&runs).is_ok().then_some(runs)
                }
                other => facts.active_version().filter(|_| facts.has_wal() || other != Installation::Layout1),
            });
        versions.filter(|version| !etcd::version::is_old(version)).collect()
    }

    /// The inventory with the version, settings and protocols of the members, and the warning if it has others. The files of the
    /// host `anew` do not count, since it may have missed changes.
    pub(crate) fn as_running(&self, written: &Inventory, anew: Option<&str>) -> (Inventory, Option<String>) {
        let versions = self.deployed_versions(anew);
        let version = versions.get(&written.version).or(versions.last()).unwrap_or(&written.version).clone();
        let version = self.cluster.found_version().unwrap_or(version);
        let version = self.joinable_version(&written.at(version.clone()), anew).unwrap_or(version);
        let at_version = written.at(version);
        let running = with_deployed_hosts(self.cluster, at_version.clone(), anew);
        let mut differences = BTreeSet::new();
        if running.version != written.version {
            differences.insert(format!("etcd {} instead of {}", running.version, written.version));
        }
        let hosts =
            running.hosts.iter().zip(&at_version.hosts).filter(|(host, _)| anew.is_none_or(|name| host.name == name));
        differences.extend(hosts.flat_map(|(running, written)| differing(&at_version, running, written)));
        let who = anew.map_or_else(|| "the members get".to_owned(), |name| format!("`{name}` gets"));
        let warning = differences.into_iter().reduce(|all, next| format!("{all}, {next}")).map(|list| {
            format!(
                "the inventory differs from the cluster, and {who} what the cluster runs: {list}. If the inventory is an old copy, \
                 get the current one; otherwise `etcd-ha deploy` applies it"
            )
        });
        (running, warning)
    }

    /// The inventory with which the members get restored data. It has the user's version and settings if the cluster as it runs cannot take the data, or if
    /// the data is the way back from an upgrade.
    pub(crate) fn for_data(&mut self, file: Option<&Snapshot>) -> Arc<Inventory> {
        let written = &self.request.inventory;
        let (running, warning) = self.as_running(written, None);
        let is_latest = matches!(&self.request.intent, Intent::Restore { data: Data::Backup { name: Some(name), .. }, .. } if name == LATEST);
        let needs_written = |file: &Snapshot| {
            let is_way_back =
                |from: &Version| from.minor == written.version.minor && from.minor < running.version.minor;
            (file.before_upgrade_from.as_ref().is_some_and(is_way_back) && !is_latest)
                || check_version(&file.name, file.version.as_ref(), &running.version).is_err()
                || running.hosts.iter().any(|host| quota_in_settings(&host.settings) <= file.size)
        };
        let least_quota =
            |inventory: &Inventory| inventory.hosts.iter().map(|host| quota_in_settings(&host.settings)).min();
        let raises_quota = least_quota(written) > least_quota(&running);
        // A recovery asks the user before it has a file.
        let recovers = matches!(&self.request.intent, Intent::Restore { data: Data::Survivor { .. }, .. });
        let reports = self.cluster.members.iter().flat_map(|members| members.reports());
        let is_full = recovers && reports.map(|(_, report)| report.status.db_size).min() >= least_quota(&running);
        if self.request.as_inventory || file.is_some_and(needs_written) || (is_full && raises_quota) {
            return self.as_written();
        }
        let unless =
            if raises_quota { ". The inventory also applies if the data exceeds the cluster's quota" } else { "" };
        self.remarks.extend(
            warning.as_ref().map(|warning| Remark::Warning(format!("{warning}, as does `--as-inventory`{unless}"))),
        );
        if warning.is_some() || running.hosts != written.hosts { Arc::new(running) } else { written.clone() }
    }

    /// The inventory of a restore that is new, or that an earlier run has begun.
    pub(crate) fn for_restore(&mut self, restore: &Restore) -> Arc<Inventory> {
        let file = self.evidence.snapshot.as_ref().map(|(_, file)| file).filter(|_| restore.file.is_some());
        let is_as_running = self.as_running(&self.request.inventory, None).0.version == restore.record.version;
        if is_as_running { self.for_data(file) } else { self.as_written() }
    }

    /// The user's inventory. Its protocols could let clients back in, so they apply only on request.
    fn as_written(&self) -> Arc<Inventory> {
        let mut inventory = self.request.inventory.clone();
        let running = self.as_running(&inventory, None).0;
        for (index, host) in running.hosts.into_iter().enumerate().filter(|_| !self.request.as_inventory) {
            let own = &mut Arc::make_mut(&mut inventory).hosts[index];
            keep_endpoints(own, &host);
            (own.tls, own.local_plaintext) = (host.tls, host.local_plaintext);
        }
        inventory
    }
}

/// The keys of the inventory that have other values.
fn differing(inventory: &Inventory, one: &Host, other: &Host) -> Vec<String> {
    let changes = MemberSpec::of(inventory, one).changes_to(&MemberSpec::of(inventory, other));
    let name = |change: &KeyChange| common::words::quoted(change.setting().unwrap_or(change.section()));
    changes.iter().map(|change| format!("its {}", name(change))).collect()
}
