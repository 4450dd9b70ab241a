//! Decides the next pass of a repair. Each remedy is tried once per host and run, so a repair ends.

use super::deployed::{deployed, is_pending};
use super::finding::{Finding, Fix, Remedy};
use super::{members, quorum};
use crate::cluster::bootstrap::BootstrapError;
use crate::desired::Membership;
use crate::fleet::TaskError;
use crate::inventory::Host;
use crate::operations::evidence::Halt;
use crate::operations::membership::leave;
use crate::operations::next_pass::{Decision, Remark};
use crate::operations::pass::{Pass, Step};
use crate::operations::request::NamedHost;
use crate::playbook::Playbook;
use common::error::{ExitStatus, Explain as _};
use std::sync::Arc;

impl Decision<'_> {
    pub(in crate::operations) fn repair(&mut self) -> Result<Pass, Halt> {
        // Without a unit on any host, the members are asked only on request.
        let has_no_unit = self.cluster.observed().all(|(_, facts)| facts.unit_text.is_none() && !facts.unit.runs());
        let is_new = matches!(self.cluster.membership, Some(Ok(Membership::Founding(_))));
        self.evidence.require_hashes(has_no_unit && !is_new)?;
        let findings = self.findings()?;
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
            let advice: String = findings.iter().map(Finding::text).collect();
            let hint = format!(
                "`repair` does nothing that could lose data. Choose a step, then run it again:\n{}",
                advice.trim_end()
            );
            return Err(Halt::Refused(TaskError::problem(ExitStatus::Unhealthy, "the cluster needs a person", hint)));
        };
        self.remarks.extend(findings.iter().map(|finding| Remark::Note(finding.text())));
        let subjects = findings.into_iter().filter(|finding| finding.fix() == Some(fix)).map(|finding| finding.subject);
        self.pass_for(fix, subjects.collect())
    }

    /// A wait counts only until something else is tried.
    fn has_tried(&self, fix: Fix, subject: &str) -> bool {
        let is_it = |step: &Step| matches!(step, Step::Repair(tried, subjects) if *tried == fix && subjects.iter().any(|own| own == subject));
        let is_wait = |step: &&Step| matches!(step, Step::Repair(Fix::Wait, _));
        let mut done = self.evidence.done.iter().rev();
        if fix == Fix::Wait { done.take_while(is_wait).any(is_it) } else { done.any(is_it) }
    }

    /// The findings, without the remedies that this run has tried.
    fn findings(&self) -> Result<Vec<Finding>, Halt> {
        let (cluster, hosts) = (self.cluster, self.cluster.inventory.hosts.iter());
        if let Some(unfinished) = cluster.unfinished_restore() {
            let obstacles = hosts.filter_map(|host| members::obstacle(cluster, host));
            return Ok(obstacles.chain([quorum::restoring(cluster, &unfinished, self.evidence)?]).collect());
        }
        if let Some(Ok(Membership::Founding(_))) = cluster.membership {
            return Ok(vec![quorum::without_data()]);
        }
        let in_use = cluster.observed().filter(|(host, _)| !is_pending(cluster, host));
        let moves: Vec<Finding> = in_use.filter_map(|(host, facts)| members::moves(host, facts)).collect();
        if !moves.is_empty() {
            return Ok(moves);
        }
        let Some(members) = cluster.members.as_deref() else { return Ok(self.untried(self.without_answers())) };
        let hosts = hosts.filter(|host| !is_pending(cluster, host));
        let findings = hosts.filter_map(|host| members::finding(cluster, members, host)).chain(quorum::others(members));
        let mut findings = self.untried(findings.collect());
        let is_lost = quorum::is_lost(cluster, members);
        for finding in findings.iter_mut().filter(|finding| is_lost && finding.fix() == Some(Fix::Wait)) {
            // It only lacks the others.
            finding.remedies.clear();
        }
        let is_stuck = !members.has_quorum() && findings.iter().all(|finding| finding.fix().is_none());
        if is_lost || is_stuck || members.undecided().is_some() {
            findings.push(quorum::beyond_repair(cluster, members, self.evidence)?);
        }
        Ok(findings)
    }

    fn untried(&self, mut findings: Vec<Finding>) -> Vec<Finding> {
        for Finding { subject, remedies, .. } in &mut findings {
            remedies.retain(|remedy| !matches!(remedy, Remedy::Run(fix) if self.has_tried(*fix, subject)));
        }
        findings
    }

    /// The findings if the controller has no certificate to ask the members with.
    fn without_answers(&self) -> Vec<Finding> {
        let problems = self.cluster.membership.iter().filter_map(|membership| membership.as_ref().err()).flatten();
        let outside =
            |error: &BootstrapError| Finding::new(error.to_string()).outside(error.hint().unwrap_or_default());
        let certificates = Finding::new("this machine has no valid certificates to ask the members with");
        let certificates = certificates
            .run([Fix::RenewCertificates])
            .outside("put back the PKI folder with which the cluster was created");
        problems.map(outside).chain([certificates]).collect()
    }

    fn has_wrong_data(&self, host: &str) -> bool {
        self.cluster
            .members
            .iter()
            .flat_map(|members| members.with_wrong_data())
            .any(|member| member.probe.host == host)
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
            (Fix::RestoreFiles, first) => subjects.retain(|host| Some(version(host)) == first),
            (Fix::Start | Fix::Wait, _) => {}
            _ => subjects.truncate(1),
        }
        let first = subjects.first().map_or("", String::as_str);
        let inventory = Arc::new(deployed(self.cluster, Some(first)));
        let playbook = Playbook::built_in(match fix {
            Fix::RenewCertificates => "repair-certificates",
            Fix::Start => "start",
            Fix::RollBack => "rollback",
            Fix::RestoreFiles => "repair-files",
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
