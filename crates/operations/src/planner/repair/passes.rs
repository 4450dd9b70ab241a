//! Decides the next pass of a repair. Each remedy is tried once per host and run, so a repair ends.

use super::deployed::deployed;
use super::findings::{blocks_success, findings};
use super::takeover::{needs_takeover, without_takeover};
use crate::advice::commands::drop_refused;
use crate::planner::certificates::change_folder;
use crate::planner::evidence::Halt;
use crate::planner::membership::leave;
use crate::planner::next_pass::{Decision, Remark};
use crate::planner::pass::{Pass, Step};
use crate::planner::take_over::found;
use crate::playbook::Playbook;
use crate::request::NamedHost;
use crate::tasks::ChangePki;
use common::error::ExitStatus;
use diagnosis::Details;
use diagnosis::cause::Cause;
use diagnosis::finding::{Finding, Severity};
use diagnosis::remedy::{Fix, Remedy};
use hosts::fleet::TaskError;
use model::inventory::Host;
use std::sync::Arc;

impl Decision<'_> {
    pub(crate) fn repair(&mut self) -> Result<Pass, Halt> {
        let mut findings = findings(self.cluster, self.evidence, Details::default())?;
        findings
            .retain(|finding| finding.is_fault() || finding.fix().is_some() || blocks_success(self.cluster, finding));
        let is_blocked = self.leave_takeover_to_user(&mut findings)?;
        for finding in findings.iter_mut().filter(|finding| finding.fix().is_none()) {
            // The check of `repair` as a command would lead here again.
            if !finding.remedies.iter().any(|remedy| matches!(remedy, Remedy::Run(command, _) if command.is_repair())) {
                drop_refused(finding, self.cluster, self.evidence)?;
            }
        }
        let shown = findings.iter().filter(|finding| finding.severity != Severity::Effect);
        let texts: Vec<String> = shown.map(|finding| finding.text(&self.cluster.inventory.shell_path())).collect();
        let Some(fix) = findings.iter().filter_map(Finding::fix).min() else {
            if findings.iter().any(|finding| blocks_success(self.cluster, finding)) {
                return Err(self.leave_rest_to_user(&findings, &texts.concat(), is_blocked));
            }
            self.remarks.extend(texts.into_iter().map(Remark::Note));
            return self.last_pass(&findings);
        };
        self.remarks.extend(texts.into_iter().map(Remark::Note));
        let subjects = findings
            .iter()
            .filter(|finding| finding.fix() == Some(fix))
            .map(|finding| finding.subject.name().to_owned());
        let pass = self.pass_for(fix, subjects.collect())?;
        if matches!(fix, Fix::RestoreFiles | Fix::Revoke | Fix::Remove | Fix::Rebuild) {
            self.require_rolling()?;
            let mut hosts = found(self.cluster);
            hosts.retain(|(host, _)| pass.limit.contains(&host.name));
            self.require_takeover(&hosts)?;
        }
        Ok(pass)
    }

    /// The pass that follows the last fix.
    fn last_pass(&mut self, findings: &[Finding]) -> Result<Pass, Halt> {
        if let Some(pass) = self.take_over_rest()? {
            return Ok(pass);
        }
        if !findings.iter().any(|finding| matches!(finding.cause, Cause::OldInventory { .. })) {
            let pending = self.cluster.inventory.hosts.iter().filter(|host| self.cluster.is_pending(host));
            let warning = |host: &Host| format!("`{}` is not a member; `etcd-ha deploy` adds it", host.name);
            self.remarks.extend(pending.map(warning).map(Remark::Warning));
        }
        Ok(Pass::new(Step::Play, Playbook::built_in("health")?, &Arc::new(deployed(self.cluster, None))))
    }

    /// The end of a repair that has no fix for these findings.
    fn leave_rest_to_user(&self, findings: &[Finding], advice: &str, lacks_takeover: bool) -> Halt {
        let hint = format!("`repair` risks no data. Choose a step, then run it again:\n{}", advice.trim_end());
        if lacks_takeover && self.evidence.done.is_empty() {
            return self.not_taken_over(hint);
        }
        let is_of_cluster = |finding: &Finding| {
            let is_of_controller =
                matches!(finding.cause, Cause::Credentials { .. } | Cause::NoCredentials | Cause::NoHostReached { .. });
            finding.is_fault() && !is_of_controller
        };
        let problem = if findings.iter().any(is_of_cluster) {
            "the cluster is not healthy yet: take one of the steps below"
        } else {
            "the repair cannot go on from this machine: take one of the steps below"
        };
        Halt::Refused(TaskError::problem(ExitStatus::Unhealthy, problem, hint))
    }

    /// Turns the remedies that need a takeover into choices, unless the user agrees to one. Returns whether nothing else would help.
    fn leave_takeover_to_user(&self, findings: &mut [Finding]) -> Result<bool, Halt> {
        let needs = |finding: &Finding| needs_takeover(self.cluster, finding);
        let helps = |finding: &Finding| finding.fix().is_some_and(|fix| fix != Fix::Wait) && !needs(finding);
        let is_blocked = findings.iter().any(needs) && !findings.iter().any(helps);
        if self.takes_over() || (is_blocked && self.may_take_over()?) {
            return Ok(false);
        }
        without_takeover(self.cluster, findings);
        for finding in findings.iter_mut().filter(|_| is_blocked) {
            finding.remedies.retain(|remedy| *remedy != Remedy::Repair(Fix::Wait));
        }
        Ok(is_blocked)
    }

    fn has_wrong_data(&self, host: &str) -> bool {
        self.cluster.members.iter().any(|members| members.has_wrong_data(host))
    }

    /// Whether only other hosts take scheduled backups or note time marks. Otherwise the inventory's job is left to `deploy`.
    fn lacks_backup_job(&self, name: &str) -> bool {
        let with_job = self
            .cluster
            .observed()
            .filter(|(_, facts)| facts.backups.timer.is_some() || facts.backups.marks_unit.is_some());
        let names: Vec<&str> = with_job.map(|(host, _)| host.name.as_str()).collect();
        !names.is_empty() && !names.contains(&name)
    }

    fn pass_for(&self, fix: Fix, mut subjects: Vec<String>) -> Result<Pass, Halt> {
        let version = |host: &String| deployed(self.cluster, Some(host)).version;
        match (fix, subjects.first().map(version)) {
            (Fix::RestoreFiles | Fix::Revoke, first) => subjects.retain(|host| Some(version(host)) == first),
            (Fix::OpenPorts | Fix::Start | Fix::Wait, _) => {}
            _ => subjects.truncate(1),
        }
        let first = subjects.first().map_or("", String::as_str);
        let inventory = deployed(self.cluster, Some(first));
        // The others may have finished an upgrade without the old member.
        let joinable = self.joinable_version(&inventory, Some(first)).filter(|_| fix == Fix::Rebuild);
        let inventory = Arc::new(joinable.map_or_else(|| inventory.clone(), |version| inventory.at(version)));
        let playbook = Playbook::built_in(match fix {
            Fix::RenewFound => {
                let pass = change_folder(&inventory, ChangePki::RenewFound);
                return Ok(Pass { step: Step::Repair(fix, subjects), ..pass });
            }
            Fix::RenewCertificates => "repair-certificates",
            Fix::OpenPorts => "repair-firewall",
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
            (Fix::RenewCertificates | Fix::OpenPorts | Fix::Wait | Fix::Disarm | Fix::FreeSpace, _) => {
                Pass::new(Step::Play, playbook, &inventory)
            }
            _ => Pass { limit: subjects.clone(), ..Pass::new(Step::Play, playbook.without_health(), &inventory) },
        };
        Ok(Pass { step: Step::Repair(fix, subjects), decides_again: true, ..pass })
    }
}
