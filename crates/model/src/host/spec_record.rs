//! The record of the specs that a member was deployed with: `/etc/etcd-ha.d/UNIT.spec`, one line of JSON.
//!
//! Each state names its generation, and counts while that one is active. So the host's own rollback needs to write nothing, and
//! files from an earlier release of etcd-ha are never taken for a recorded spec.

use super::layout::HostLayout;
use crate::inventory::MemberSpec;
use crate::scripts::StoreSpecsScript;
use common::error::StoredFormat;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::net::IpAddr;

pub const SPEC_RECORD: StoredFormat = StoredFormat { name: "a record of deployed settings", version: 2 };

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SpecRecord {
    pub format: u64,
    /// The newest first.
    pub states: Vec<SpecState>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SpecState {
    pub deployed: Deployed,
    /// The last deploy that changed this host.
    pub deploy: Deploy,
    pub undo: Undo,
    /// Whether the generation comes from a later command, such as `certs renew`.
    pub is_changed_since: bool,
    /// When the run of that deploy began that has changed this host, in milliseconds since the epoch. Earlier releases stored none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub run_begun: Option<i64>,
    /// The digest of the backup job that the deploy installs after the member's files. Earlier releases stored none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub planned_job: Option<String>,
}

/// A spec on a host.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Deployed {
    pub generation: String,
    pub spec: MemberSpec,
    pub former: FormerNames,
    /// Whether a managed firewall admitted all clients.
    pub is_open_to_all: bool,
}

/// What a member keeps of its earlier specs, since the user has not asked to remove it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FormerNames {
    /// Names and addresses for its certificates.
    pub names: BTreeSet<String>,
    /// Addresses at which it goes on serving clients.
    pub addresses: BTreeSet<IpAddr>,
    /// The addresses among `names` that lead to the host through NAT. They stay although no interface has them.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub nat_addresses: BTreeSet<IpAddr>,
}

/// One deploy, with all its passes and all runs that continue it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Deploy {
    /// It counts the deploys of the cluster. 0 is for files that no recorded deploy has written.
    pub number: u64,
    /// The digest of the specs of all members.
    pub target: String,
    /// In seconds since the epoch.
    pub time: i64,
}

/// What a rollback of that deploy does on the host.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Undo {
    /// The deploy has created the member, or a restore has followed.
    Nothing,
    /// It returns to files that have no spec: those from before a takeover, or of layout 1.
    Files,
    To {
        previous: Box<Deployed>,
        /// The server certificate of that time, which proves the spec's names.
        certificate: String,
        /// The digest of the backup job of that time, which shows whether the deploy has replaced the job yet.
        job: Option<String>,
    },
    /// A rollback has activated the earlier spec. `beyond_files` says whether it also changes the backup job and the firewall.
    Done { beyond_files: bool },
}

impl SpecRecord {
    #[must_use]
    pub fn new(states: Vec<SpecState>) -> Self {
        Self { format: SPEC_RECORD.version, states }
    }

    /// A record that is damaged, invalid or of a newer format has no states.
    #[must_use]
    pub fn read(text: &str) -> Self {
        let value: serde_json::Value = serde_json::from_str(text).unwrap_or_default();
        let format = value["format"].as_u64().unwrap_or_default();
        let is_known_format = (1..=SPEC_RECORD.version).contains(&format);
        let is_valid = |state: &SpecState| {
            state.deployed.spec.is_valid() && state.previous().is_none_or(|previous| previous.spec.is_valid())
        };
        match serde_json::from_value::<Self>(value) {
            Ok(record) if is_known_format && record.states.iter().all(is_valid) => Self::new(record.states),
            _ => Self { format, states: Vec::new() },
        }
    }

    #[must_use]
    pub fn state_of(&self, generation: &str) -> Option<&SpecState> {
        self.states.iter().find(|state| state.deployed.generation == generation)
    }

    /// The script that replaces the host's record with this one.
    #[must_use]
    pub fn script(&self, layout: &HostLayout) -> String {
        let text = serde_json::to_string(self).unwrap_or_default();
        StoreSpecsScript { spec_file: &layout.spec_record(), specs: &text }.text()
    }
}

impl SpecState {
    /// What the member had before the last deploy.
    #[must_use]
    pub fn previous(&self) -> Option<&Deployed> {
        if let Undo::To { previous, .. } = &self.undo { Some(previous) } else { None }
    }
}
