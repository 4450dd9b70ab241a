//! Sets up any kind of cluster, interrupts a command, adds a fault, and then does only what `repair` or `explain` says.

use crate::act::REBOOT_TIME;
use crate::breakage::{BREAKAGES, Breakage};
use crate::combination::{Adviser, Authentication, Combination, HalfDone, Origin, Protocols};
use crate::command::Command;
use crate::copies::{Files, SETTING, get_files_by_hand, use_current_files, use_files};
use crate::fault::{Fault, Trigger};
use crate::found::{give_old_installation, rewrite_unit};
use crate::host_files::{MAX_HOSTS, Variant, address, inventory_text, name};
use crate::invariants::Violation;
use crate::random::Random;
use crate::repairs::{MAX_COMMANDS, do_by_hand};
use crate::runner::Runner;
use crate::sequence::{Sequence, take_backup};
use crate::site::Site;
use crate::trust::onwards;
use common::error::ExitStatus;
use diagnosis::command::Command as Printed;
use diagnosis::finding::{Finding, Severity};
use diagnosis::remedy::Remedy;
use model::inventory::with_host;
use operations::{CertificateAction, Data};

const HOSTS: usize = 3;
const DEPLOY: Command = Command::Deploy { prune: false };

fn take_over() -> Command {
    Command::TakingOver(DEPLOY.into())
}

pub fn run_combination(runner: &Runner, seed: u64, with_trace: bool) -> (Option<Violation>, String) {
    let mut random = Random::new(seed);
    let combination = Combination::choose(&mut random);
    let mut site = Site::new(MAX_HOSTS, Random::new(random.next()));
    let text = inventory_text(HOSTS, Variant::Base).replace("3.5.30", combination.versions.0);
    site.inventory = text.replace("hosts:", &(combination.sections() + "hosts:"));
    site.has_users = combination.authentication != Authentication::Off;
    site.machines.iter_mut().for_each(|machine| machine.has_firewall = combination.has_firewall);
    site.trace = with_trace.then(|| format!("{combination:?}\n"));
    runner.on_site(site, combination.style, async |sequence| sequence.combine(combination, &mut random).await)
}

/// The command that a user types first. A repair loses nothing, so it comes before any choice.
fn first_command(findings: &[Finding], severity: Severity) -> Option<Printed> {
    let remedies = findings.iter().filter(|finding| finding.severity == severity).flat_map(|finding| &finding.remedies);
    remedies.filter_map(Remedy::command).min_by_key(|command| command.words().0 != "repair").cloned()
}

impl Sequence<'_> {
    async fn combine(&self, combination: Combination, random: &mut Random) {
        self.succeed(&DEPLOY).await;
        match combination.origin {
            Origin::Ours => {}
            Origin::Adopted => self.adopt(),
            Origin::TakenOver | Origin::Rewritten => {
                self.adopt();
                self.succeed(&take_over()).await;
            }
            Origin::Layout1 => (0..HOSTS).for_each(|host| give_layout1(&mut self.site.borrow_mut(), host)),
        }
        self.pause(5000).await;
        let hosts = self.hosts();
        take_backup(&mut self.site.borrow_mut(), &hosts);
        if combination.files == Files::OldCopy && combination.origin != Origin::Layout1 {
            self.work_as_colleague(combination, random).await;
        }
        self.interrupt(combination, random).await;
        if combination.origin == Origin::Rewritten {
            if random.percent(50) {
                self.succeed(&Command::Upgrade(combination.versions.1.to_owned())).await;
            }
            (0..=random.below(HOSTS)).for_each(|host| rewrite_unit(&mut self.site.borrow_mut(), host));
        }
        use_files(&mut self.site.borrow_mut(), combination.files);
        // The killed commands of a repair would be a second piece of half-done work.
        let mut faults: Vec<usize> =
            (0..BREAKAGES.len()).filter(|n| !matches!(BREAKAGES[*n].1, Breakage::Killed(..))).collect();
        // The documented limit: two members cannot complete half-done work, and a third one needs the folder.
        if combination.files == Files::NoFolder && combination.half_done != HalfDone::Nothing {
            faults.retain(|n| BREAKAGES[*n].0 != "host-wiped");
        }
        let all_hosts = self.hosts();
        let outside = self.break_cluster(&[(random.pick(&faults), random.below(HOSTS))]).await;
        match combination.adviser {
            Adviser::Repair => self.follow_advice(outside).await,
            Adviser::Explain => self.follow_explain(outside).await,
        }
        self.site.borrow_mut().end_all_faults();
        self.pause(30_000).await;
        // Whatever these do with such files, they must let no client back in.
        if combination.files != Files::Current {
            self.run(&take_over(), true).await;
            use_current_files(&mut self.site.borrow_mut());
            // A host that had to leave for lack of the CA joins again.
            for host in all_hosts.into_iter().filter(|host| !self.hosts().contains(host)) {
                let text = with_host(&self.site.borrow().inventory, &name(host), &address(host));
                self.site.borrow_mut().inventory = text.expect("it is a list");
                self.succeed(&Command::Replace { host, with: None }).await;
            }
        }
        self.finish().await;
    }

    /// Changes a setting, and locks a client out.
    async fn work_as_colleague(&self, combination: Combination, random: &mut Random) {
        let text = self.site.borrow().inventory.replace("etcd:\n", &format!("etcd:\n{}", SETTING.0));
        self.site.borrow_mut().inventory = text;
        self.succeed(&DEPLOY).await;
        if combination.protocols == Protocols::Http
            || matches!(combination.half_done, HalfDone::Rotation | HalfDone::Revocation)
        {
            return;
        }
        let revoke = CertificateAction::Revoke("app".parse().expect("a name"));
        let actions =
            if random.percent(50) { vec![revoke] } else { vec![CertificateAction::Rotate, CertificateAction::Finish] };
        for action in actions {
            self.succeed(&Command::Certificates(action)).await;
        }
    }

    pub async fn succeed(&self, command: &Command) {
        if self.run(command, true).await.is_some_and(|exit| exit != ExitStatus::Done) {
            self.site.borrow_mut().invariants.report(5, format!("without any fault, {command:?} fails"));
        }
    }

    /// Leaves the hosts as another tool does, and the inventory as `adopt` does.
    pub fn adopt(&self) {
        let hosts = self.hosts();
        let mut site = self.site.borrow_mut();
        let adopted = format!("adopted: {{ cluster_id: \"{}\" }}\nhosts:", site.clusters[0].id);
        site.inventory = site.inventory.replace("hosts:", &adopted);
        hosts.into_iter().for_each(|host| give_old_installation(&mut site, host));
    }

    /// Kills a command at any step.
    async fn interrupt(&self, combination: Combination, random: &mut Random) {
        let before = self.site.borrow().inventory.clone();
        let edit = |old: &str, new: &str| self.site.borrow_mut().inventory = before.replace(old, new);
        let command = match combination.half_done {
            HalfDone::Nothing => return,
            HalfDone::Upgrade => Command::Upgrade(combination.versions.1.to_owned()),
            HalfDone::Rotation => Command::Certificates(CertificateAction::Rotate),
            HalfDone::Revocation => Command::Certificates(CertificateAction::Revoke("app".parse().expect("a name"))),
            HalfDone::Restore => {
                let data = Data::Backup { name: Some("latest".to_owned()), again: true, other_cluster: false };
                Command::TakingOver(Command::Restore { data, without: Vec::new() }.into())
            }
            HalfDone::TakeOver => take_over(),
            HalfDone::PeerNames => DEPLOY,
            HalfDone::MoveToTls => {
                edit("{ clients: http, peers: http }", "{ clients: both }");
                DEPLOY
            }
        };
        let steps = if combination.half_done == HalfDone::MoveToTls { 70 } else { 35 };
        self.site.borrow_mut().faults = vec![(Trigger::Step(1 + random.below(steps)), Fault::Killed)];
        self.run(&command, true).await;
        self.site.borrow_mut().faults.clear();
        self.pause(random.pick(&[3000, 3 * REBOOT_TIME])).await;
    }

    async fn follow_explain(&self, mut outside: Vec<(usize, Fault)>) {
        let mut commands = 0;
        loop {
            let findings = self.explain().await;
            let faults = findings.iter().filter(|finding| finding.severity == Severity::Fault);
            let advice: String =
                faults.map(|finding| finding.text("prod.yaml") + &finding.evidence.join("\n") + "\n").collect();
            if advice.is_empty() {
                return;
            }
            let has_command = first_command(&findings, Severity::Fault).is_some();
            let by_hand = do_by_hand(&mut self.site.borrow_mut(), &advice, &mut outside)
                || (!has_command && get_files_by_hand(&mut self.site.borrow_mut(), &advice));
            if !by_hand {
                commands += 1;
                let Some(printed) = first_command(&findings, Severity::Fault).filter(|_| commands <= MAX_COMMANDS)
                else {
                    return self.site.borrow_mut().invariants.report(13, format!("`explain` ends with: {advice}"));
                };
                match self.run(&Command::printed(&printed), true).await {
                    Some(ExitStatus::Refused | ExitStatus::Usage) => {
                        return self
                            .site
                            .borrow_mut()
                            .invariants
                            .report(13, format!("the printed {printed:?} is refused"));
                    }
                    None => return,
                    Some(_) => {}
                }
                // Its error may name a fault that shows only once a restore begins.
                let error = self.site.borrow().controller.advice.clone();
                if do_by_hand(&mut self.site.borrow_mut(), &error, &mut outside) {
                    commands -= 1;
                }
            }
            self.pause(10_000).await;
        }
    }

    /// Completes the half-done work as the notices say. After that, the inventory can be applied.
    async fn finish(&self) {
        self.succeed(&Command::Repair).await;
        for _ in 0..MAX_COMMANDS {
            let Some(printed) = first_command(&self.explain().await, Severity::Notice) else { break };
            if let Some(exit) =
                self.run(&Command::printed(&printed), true).await.filter(|exit| *exit != ExitStatus::Done)
            {
                self.site
                    .borrow_mut()
                    .invariants
                    .report(13, format!("a notice prints {printed:?}, which ends with {exit:?}"));
            }
        }
        self.succeed(&take_over()).await;
        let folder = self.site.borrow().folder;
        if folder.stage().is_some() {
            self.site.borrow_mut().invariants.report(13, format!("`explain` does not lead to {:?}", onwards(folder)));
        }
    }
}

/// Replaces the member's files and its process by those of the first release.
fn give_layout1(site: &mut Site, place: usize) {
    site.has_had_other_units = true;
    let machine = &mut site.machines[place];
    let (name, files) = machine.disk.files().expect("it is deployed").of_layout1();
    machine.process.iter_mut().for_each(|process| process.environment = files.environment.clone());
    (machine.disk.active, machine.disk.generations) = (Some(name.clone()), [(name, files)].into());
    machine.disk.specs = None;
    machine.install_unit();
    site.clear_facts(place);
}
