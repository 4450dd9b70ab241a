//! Decides the next pass of a repair. Each remedy is tried once per host and run, so a repair ends.

use super::deployed::{deployed, is_pending};
use super::findings::findings;
use crate::diagnosis::finding::{Finding, Fix};
use crate::fleet::TaskError;
use crate::inventory::Host;
use crate::operations::advice::drop_refused;
use crate::operations::evidence::Halt;
use crate::operations::membership::leave;
use crate::operations::next_pass::{Decision, Remark};
use crate::operations::pass::{Pass, Step};
use crate::operations::request::NamedHost;
use crate::playbook::Playbook;
use common::error::ExitStatus;
use std::sync::Arc;

impl Decision<'_> {
    pub(in crate::operations) fn repair(&mut self) -> Result<Pass, Halt> {
        let mut findings = findings(self.cluster, self.evidence)?;
        for finding in findings.iter_mut().filter(|finding| finding.fix().is_none()) {
            drop_refused(finding, self.cluster, self.evidence)?;
        }
        let text = |finding: &Finding| finding.text(&self.cluster.inventory.shell_path());
        let Some(fix) = findings.iter().filter_map(Finding::fix).min() else {
            if findings.is_empty() {
                let pending = self.cluster.inventory.hosts.iter().filter(|host| is_pending(self.cluster, host));
                let warning = |host: &Host| format!("`{}` is not a member; `etcd-ha deploy` adds it", host.name);
                self.remarks.extend(pending.map(warning).map(Remark::Warning));
                return Ok(Pass::new(
                    Step::Play,
                    Playbook::built_in("health")?,
                    &Arc::new(deployed(self.cluster, None)),
                ));
            }
            let advice: String = findings.iter().map(text).collect();
            let hint = format!(
                "`repair` does nothing that could lose data. Choose a step, then run it again:\n{}",
                advice.trim_end()
            );
            return Err(Halt::Refused(TaskError::problem(ExitStatus::Unhealthy, "the cluster needs a person", hint)));
        };
        self.remarks.extend(findings.iter().map(text).map(Remark::Note));
        let subjects = findings.into_iter().filter(|finding| finding.fix() == Some(fix)).map(|finding| finding.subject);
        self.pass_for(fix, subjects.collect())
    }

    fn has_wrong_data(&self, host: &str) -> bool {
        self.cluster.members.iter().any(|members| members.has_wrong_data(host))
    }

    /// Whether only other hosts take scheduled backups. Otherwise the inventory's job is left to `deploy`.
    fn lacks_backup_job(&self, name: &str) -> bool {
        let with_job = self.cluster.observed().filter(|(_, facts)| facts.backup_timer.is_some());
        let names: Vec<&str> = with_job.map(|(host, _)| host.name.as_str()).collect();
        !names.is_empty() && !names.contains(&name)
    }

    fn pass_for(&self, fix: Fix, mut subjects: Vec<String>) -> Result<Pass, Halt> {
        let version = |host: &String| deployed(self.cluster, Some(host)).version;
        match (fix, subjects.first().map(version)) {
            (Fix::RestoreFiles | Fix::Revoke, first) => subjects.retain(|host| Some(version(host)) == first),
            (Fix::Start | Fix::Wait, _) => {}
            _ => subjects.truncate(1),
        }
        let first = subjects.first().map_or("", String::as_str);
        let inventory = deployed(self.cluster, Some(first));
        // The others may have finished an upgrade without the old member.
        let joinable = self.joinable_version(&inventory, Some(first)).filter(|_| fix == Fix::Rebuild);
        let inventory = Arc::new(joinable.map_or_else(|| inventory.clone(), |version| inventory.at(version)));
        let playbook = Playbook::built_in(match fix {
            Fix::RenewCertificates => "repair-certificates",
            Fix::Start => "start",
            Fix::RollBack => "rollback",
            Fix::RestoreFiles | Fix::Revoke => "repair-files",
            Fix::Restart => "restart",
            Fix::Wait => "health",
            Fix::CancelJoin => "repair-cancel-join",
            Fix::Remove if self.has_wrong_data(first) => "repair-remove-wrong",
            Fix::Remove => "repair-remove",
            Fix::Disarm => "repair-alarm",
            Fix::Rebuild => "replace",
            Fix::FreeSpace => "maintain",
        })?;
        let playbook = if self.lacks_backup_job(first) { playbook } else { playbook.without_backup_job() };
        let pass = match (fix, first.parse::<NamedHost>()) {
            (Fix::CancelJoin, Ok(member)) => leave(&inventory, &member, playbook)?,
            (Fix::RenewCertificates | Fix::Wait | Fix::Disarm | Fix::FreeSpace, _) => {
                Pass::new(Step::Play, playbook, &inventory)
            }
            _ => Pass { limit: subjects.clone(), ..Pass::new(Step::Play, playbook.without_health(), &inventory) },
        };
        Ok(Pass { step: Step::Repair(fix, subjects), decides_again: true, ..pass })
    }
}
