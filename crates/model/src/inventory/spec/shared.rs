//! The keys of a spec that are the same for all members.

use super::client::{ClientSpec, read_clients};
use crate::inventory::backup::{BackupSettings, BackupTarget, Place, Retention};
use crate::inventory::model::{ClientNetworks, Firewall, Inventory};
use crate::inventory::rules;
use common::units::show_duration;
use pki::KeyAlgorithm;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

/// The value of `client_networks` that admits everyone.
const ALL: &str = "all";

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SharedSpec {
    firewall: Firewall,
    /// Empty without the key.
    client_networks: BTreeSet<String>,
    pub backup: BackupSpec,
    /// `None` stands for the default, true.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    auto_maintain: Option<bool>,
    /// The keys for certificates that are issued later. They are only shown.
    pub pki: BTreeMap<String, String>,
    /// The declared clients. They can refuse a deploy, but a host's record never decides a right.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty", deserialize_with = "read_clients")]
    pub clients: BTreeMap<String, ClientSpec>,
    /// It is only shown.
    #[serde(default, rename = "auth.enabled", skip_serializing_if = "Option::is_none")]
    pub auth_enabled: Option<bool>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupSpec {
    pub rewind: bool,
    /// Without a schedule, the other keys concern only the controller.
    #[serde(flatten)]
    pub job: Option<JobSpec>,
}

/// The backup job without its credentials. Their sources are files and commands on the controller, which no host may choose.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct JobSpec {
    schedule: String,
    /// Whether the inventory has named no schedule.
    #[serde(default, rename = "default", skip_serializing_if = "std::ops::Not::not")]
    pub is_default: bool,
    member_folder: String,
    metrics_folder: Option<String>,
    #[serde(rename = "keep.last")]
    keep: u32,
    #[serde(default, rename = "keep.hourly", skip_serializing_if = "is_zero")]
    keep_hourly: u32,
    #[serde(default, rename = "keep.daily", skip_serializing_if = "is_zero")]
    keep_daily: u32,
    #[serde(default, rename = "keep.weekly", skip_serializing_if = "is_zero")]
    keep_weekly: u32,
    #[serde(default, rename = "keep.monthly", skip_serializing_if = "is_zero")]
    keep_monthly: u32,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    compress: bool,
    #[serde(rename = "encrypt.recipients")]
    recipients: Vec<String>,
    targets: Vec<String>,
}

fn is_zero(count: &u32) -> bool {
    *count == 0
}

impl JobSpec {
    /// `None` if the members take no backups.
    fn of(backup: &BackupSettings) -> Option<Self> {
        let BackupSettings {
            schedule,
            is_default_job,
            member_folder,
            metrics_folder,
            compress,
            recipients,
            keep: _,
            targets: _,
            rewind: _,
            may_lack_v2_keys: _,
            client: _,
            identity: _,
        } = backup.clone();
        let keep = backup.keep_on_members();
        Some(Self {
            schedule: schedule?,
            is_default: is_default_job,
            member_folder,
            metrics_folder,
            keep: keep.last,
            keep_hourly: keep.hourly,
            keep_daily: keep.daily,
            keep_weekly: keep.weekly,
            keep_monthly: keep.monthly,
            compress,
            recipients,
            targets: backup.targets_of_job().iter().filter_map(describe).collect(),
        })
    }

    fn retention(&self) -> Retention {
        Retention {
            last: self.keep,
            hourly: self.keep_hourly,
            daily: self.keep_daily,
            weekly: self.keep_weekly,
            monthly: self.keep_monthly,
        }
    }
}

/// A target with its public options, if the members send backups there.
fn describe(target: &BackupTarget) -> Option<String> {
    target.member_credentials.as_ref()?;
    let options = match &target.place {
        Place::S3(bucket) => vec![
            // A URL may have a login.
            ("endpoint", bucket.endpoint.as_deref().and_then(|url| url.rsplit('@').next()).map(str::to_owned)),
            ("region", bucket.region.clone()),
            ("path_style", bucket.path_style.map(|is| is.to_string())),
            ("part_size", bucket.part_size.map(|bytes| format!("{}MiB", bytes >> 20))),
        ],
        Place::Ssh { .. } => vec![("public_key", target.public_key.clone())],
        Place::Folder(_) | Place::Member { .. } => return None,
    };
    let options: String = options.into_iter().filter_map(|(key, value)| Some(format!(" {key}={}", value?))).collect();
    Some(format!("{}{options}", target.place))
}

fn lifetime(time: Duration) -> String {
    const DAY: u64 = 24 * 3600;
    if time.as_secs().is_multiple_of(DAY) { format!("{}d", time.as_secs() / DAY) } else { show_duration(time) }
}

fn pki_keys(settings: &pki::Settings) -> BTreeMap<String, String> {
    let pki::Subject { country, state, locality, organization } = settings.subject.clone();
    let key = match settings.key {
        KeyAlgorithm::EcdsaP256 => "ecdsa-p256",
        KeyAlgorithm::Rsa2048 => "rsa-2048",
        KeyAlgorithm::Rsa3072 => "rsa-3072",
        KeyAlgorithm::Rsa4096 => "rsa-4096",
    };
    let keys = [
        ("key", Some(key.to_owned())),
        ("ca_lifetime", Some(lifetime(settings.ca_lifetime))),
        ("leaf_lifetime", Some(lifetime(settings.leaf_lifetime))),
        ("renew_before", Some(lifetime(settings.renew_before))),
        ("subject.country", country),
        ("subject.state", state),
        ("subject.locality", locality),
        ("subject.organization", organization),
    ];
    keys.into_iter().filter_map(|(key, value)| Some((key.to_owned(), value?))).collect()
}

impl SharedSpec {
    pub(super) fn of(inventory: &Inventory) -> Self {
        let client_networks = match &inventory.client_networks {
            None => BTreeSet::new(),
            Some(ClientNetworks::All) => [ALL.to_owned()].into(),
            Some(ClientNetworks::Only(networks)) => networks.clone(),
        };
        let backup = BackupSpec { rewind: inventory.backup.rewind, job: JobSpec::of(&inventory.backup) };
        Self {
            firewall: inventory.firewall,
            client_networks,
            backup,
            auto_maintain: if inventory.auto_maintain { None } else { Some(false) },
            pki: pki_keys(&inventory.pki),
            clients: inventory
                .users
                .clients
                .iter()
                .map(|client| (client.name.clone(), ClientSpec::of(client)))
                .collect(),
            auth_enabled: inventory.users.auth_enabled,
        }
    }

    /// Gives the inventory these values. Returns the backup targets for which it has no credentials; it keeps its own targets then.
    pub fn apply_to(&self, inventory: &mut Inventory) -> Vec<String> {
        inventory.firewall = self.firewall;
        inventory.auto_maintain = self.auto_maintain.unwrap_or(true);
        inventory.client_networks = match &self.client_networks {
            networks if networks.is_empty() => None,
            networks if networks.contains(ALL) => Some(ClientNetworks::All),
            networks => Some(ClientNetworks::Only(networks.clone())),
        };
        let backup = &mut inventory.backup;
        backup.rewind = self.backup.rewind;
        let Some(job) = self.backup.job.clone() else {
            backup.schedule = None;
            backup.is_default_job = false;
            return Vec::new();
        };
        let keep = job.retention();
        let JobSpec { schedule, is_default, member_folder, metrics_folder, compress, recipients, targets, .. } = job;
        backup.schedule = Some(schedule);
        backup.is_default_job = is_default;
        backup.member_folder = member_folder;
        backup.metrics_folder = metrics_folder;
        backup.compress = compress;
        backup.recipients = recipients;
        if backup.keep_on_members() != keep {
            backup.keep = Some(keep);
        }
        if is_default {
            return Vec::new();
        }
        let written: Vec<String> = backup.targets.iter().filter_map(describe).collect();
        let missing: Vec<String> = targets.iter().filter(|target| !written.contains(target)).cloned().collect();
        if missing.is_empty() {
            backup.targets.retain(|target| describe(target).is_none_or(|text| targets.contains(&text)));
        }
        missing
    }

    pub(super) fn is_valid(&self) -> bool {
        let is_network = |text: &String| match text.split_once('/') {
            Some((address, length)) => address.parse::<IpAddr>().is_ok() && length.parse::<u8>().is_ok(),
            None => text == ALL,
        };
        let is_valid_job = |job: &JobSpec| {
            let mut folders = job.metrics_folder.iter().chain([&job.member_folder]);
            rules::is_schedule(&job.schedule)
                && job.keep > 0
                && folders.all(|folder| rules::remote_path(folder).is_ok())
                && job.recipients.iter().all(|key| crate::inventory::backup::is_recipient(key))
        };
        self.client_networks.iter().all(is_network) && self.backup.job.as_ref().is_none_or(is_valid_job)
    }
}
