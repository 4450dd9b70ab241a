//! Examines the data files of a member that crashes, if its journal does not say why.

use super::database::stored_cluster;
use crate::fleet::state::hosts::member_in;
use crate::fleet::{Fleet, TaskError};
use crate::host::{AS_USER, Script};
use diagnosis::why::crash_cause;
use etcd::signature::Specificity;
use etcd::snapshot::reports_damage;
use etcd::wal::Wal;
use futures::future::join_all;
use model::host::{DataFile, HostFacts, HostLayout, with_parameters};
use model::inventory::Host;
use std::time::Duration;

/// The time limit for reading a database.
const LIMIT: Duration = Duration::from_secs(60);

impl Fleet {
    /// Reads the files of each observed member that crashes for an unknown reason, once per run. Its facts then name the damaged one.
    pub async fn examine_crashing(&self) {
        let hosts = self.observed_hosts().await;
        join_all(hosts.iter().map(|(host, facts)| self.examine(host, facts))).await;
    }

    async fn examine(&self, host: &Host, facts: &HostFacts) {
        if !facts.unit.fails_to_start() || !facts.has_data() {
            return;
        }
        let is_due = match crash_cause(facts) {
            Some(cause) if cause.needs_new_member => false,
            // One cause can hide another. Without a quorum, the choices depend on whose data is intact.
            Some(cause) if cause.specificity == Specificity::Cause => {
                !self.standing_cluster(None).await.is_ok_and(|health| health.has_quorum())
            }
            _ => true,
        };
        let Some((state, id)) = self.state(host).zip(member_in(facts)).filter(|_| is_due) else { return };
        if state.examined.lock().await.is_some_and(|(examined, _)| examined == id) {
            return;
        }
        let Ok(damaged) = self.damaged_file(host, facts).await else { return };
        *state.examined.lock().await = Some((id, damaged));
        if damaged.is_some() {
            self.observe_again(host).await;
            // A host that stops answering fails where its facts are needed.
            let _ = self.facts(host).await;
        }
    }

    async fn damaged_file(&self, host: &Host, facts: &HostFacts) -> Result<Option<DataFile>, TaskError> {
        let layout = HostLayout::of(host);
        // Such a host may have no tool for that.
        if facts.installation().is_foreign()
            && stored_cluster(&self.connection(host).await?, &host.paths.data).await?.is_none()
        {
            return Ok(Some(DataFile::Database));
        }
        let text = with_parameters(
            &[
                ("ACCOUNT", &facts.data_user(host)),
                ("BIN", &format!("{}/bin", layout.active())),
                ("DATABASE", &format!("{}/member/snap/db", host.paths.data)),
                ("LIMIT", &LIMIT.as_secs()),
            ],
            &[AS_USER, include_str!("examine.sh")].concat(),
        );
        let script = Script::read_only("examine the database", &text).extend_limit(LIMIT);
        let answer = self.connection(host).await?.run(script).await?;
        Ok(match String::from_utf8_lossy(&answer).trim() {
            "in use" => None,
            errors if reports_damage(errors) => Some(DataFile::Database),
            _ => self.wal_in(host, &layout.wal).await?.filter(Wal::is_damaged).map(|_| DataFile::Log),
        })
    }
}
