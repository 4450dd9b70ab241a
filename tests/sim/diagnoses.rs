//! Breaks a cluster in two ways, and compares what `status`, `explain` and `repair` say with each other and with the truth.

use crate::breakage::all_faults;
use crate::command::is_restoring;
use crate::fault::LoginFault;
use crate::host_files::name;
use crate::invariants::Violation;
use crate::machine::Stage;
use crate::random::Random;
use crate::runner::Runner;
use crate::sequence::{Sequence, take_backup};
use crate::site::Site;
use diagnosis::cause::Cause;
use diagnosis::finding::Finding;
use std::collections::BTreeSet;

/// Consecutive seeds go through all ordered pairs of faults.
pub fn run_diagnosis(runner: &Runner, seed: u64, with_trace: bool) -> (Option<Violation>, String) {
    let mut random = Random::new(seed);
    let size = random.pick(&[1, 3, 3, 3, 5]);
    let all = all_faults().len();
    let number = usize::try_from(seed).unwrap();
    let faults = [number / all % all, number % all].map(|fault| (fault, random.below(size)));
    runner.on_cluster(size, random.next(), with_trace, async |sequence| {
        sequence.pause(1000).await;
        let hosts = sequence.hosts();
        take_backup(&mut sequence.site.borrow_mut(), &hosts);
        sequence.break_cluster(&faults).await;
        sequence.check_diagnosis().await;
    })
}

/// The headlines of the faults. `status` downloads no database, so it finds no writes that only one member has.
fn faults(findings: &[Finding]) -> BTreeSet<String> {
    findings
        .iter()
        .filter(|finding| finding.is_fault() && finding.cause != Cause::OwnWrites)
        .map(Finding::headline)
        .collect()
}

impl Sequence<'_> {
    async fn check_diagnosis(&self) {
        let (status, explanation) = self.status_and_explanation().await;
        let (repair, _) = self.twin().preview_repair().await;
        // The cluster goes on while it is observed.
        let later = self.twin();
        later.pause(500).await;
        let hosts = self.hosts();
        let mut site = self.site.borrow_mut();
        for finding in status.findings.iter().chain(&explanation.findings) {
            if !bears_out(&site, finding, &hosts) && !bears_out(&later.site.borrow(), finding, &hosts) {
                site.invariants.report(27, format!("it is not true that {}", finding.headline()));
            }
        }
        let of_status = faults(&status.findings);
        let of_explain = faults(&explanation.findings);
        if of_status != of_explain || !of_status.iter().all(|headline| repair.contains(headline)) {
            site.invariants
                .report(26, format!("`status` has {of_status:?}, `explain` {of_explain:?}, and `repair`:\n{repair}"));
        }
    }
}

/// Whether the finding is true. A cause that the simulation has no truth for counts as false.
fn bears_out(site: &Site, finding: &Finding, hosts: &[usize]) -> bool {
    if let Some(place) = hosts.iter().find(|place| finding.host() == Some(&name(**place))) {
        return is_true_of_host(site, &finding.cause, *place);
    }
    let serves = hosts.iter().any(|place| site.is_healthy(*place));
    let has_data = hosts.iter().any(|place| site.machines[*place].disk.data.is_some());
    match finding.cause {
        Cause::NoQuorum { .. } | Cause::NoLeader => !serves,
        Cause::TooFewServe { .. } => serves,
        Cause::NotDeployed | Cause::NotFounded | Cause::HostsRemoved => !has_data,
        Cause::Restoring(_) => is_restoring(site, hosts),
        Cause::Corrupt => site.machines.iter().any(|machine| machine.alarm),
        Cause::NoHostReached { .. } => !hosts.iter().any(|place| site.is_reached(*place)),
        Cause::Outsider { .. } | Cause::OutsiderNeverStarted | Cause::OldInventory { .. } => {
            let mut others = (0..site.machines.len()).filter(|place| !hosts.contains(place));
            others.any(|place| site.clusters.iter().any(|cluster| cluster.at(place).is_some()))
        }
        // These claim nothing.
        Cause::QuorumUnknown | Cause::LeftOut { .. } => true,
        _ => false,
    }
}

fn is_true_of_host(site: &Site, cause: &Cause, place: usize) -> bool {
    let machine = &site.machines[place];
    let login = site.login_faults.get(&place);
    match cause {
        Cause::HostSilent => !machine.up || (!site.reachable[place] && login.is_none()),
        Cause::NoSsh => machine.up && !site.reachable[place],
        Cause::SlowSsh => machine.up && login == Some(&LoginFault::SshIsSlow),
        Cause::NoRoot => machine.up && login == Some(&LoginFault::NoRoot),
        Cause::Stopped => machine.process.is_none(),
        Cause::Frozen => machine.is_frozen(),
        Cause::NotEnabled => !machine.unit.enabled,
        Cause::UnitMissing | Cause::OnlyDataLeft => machine.disk.unit.is_none(),
        Cause::FilesMissing | Cause::ServesWithoutFiles => {
            machine.disk.releases.is_empty() || machine.disk.unit.is_none()
        }
        Cause::LogLost { .. } | Cause::NotSetUp | Cause::NotJoinedYet => machine.disk.data.is_none(),
        Cause::BlamedByAlarm => machine.alarm,
        Cause::Removed { .. } | Cause::NotListed | Cause::Learner | Cause::Awaited | Cause::Retired { .. } => {
            !site.votes(place)
        }
        Cause::NotServing(_) => !site.is_healthy(place),
        Cause::Crashing | Cause::Logged(_) | Cause::DataTooOld { .. } | Cause::NotReady => {
            machine.stage() != Some(Stage::Ready)
        }
        // The table of edits tests the comparison with the inventory.
        Cause::Drift(_) => true,
        _ => false,
    }
}
