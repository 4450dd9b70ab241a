//! Whom the members trust, and histories in which the CA is replaced.

use crate::command::Command;
use crate::copies::lacks_admin;
use crate::folder::Folder;
use crate::host_files::{Variant, name};
use crate::invariants::Violation;
use crate::random::Random;
use crate::runner::Runner;
use crate::scenario::any_fault;
use crate::sequence::Sequence;
use crate::site::Site;
use common::error::ExitStatus;
use model::desired::Desired;
use operations::CertificateAction;
use pki::{Pki, Stage};
use std::cell::RefCell;
use std::collections::HashMap;

/// A set of CAs, by bits.
pub type Cas = u8;
const OLD: Cas = 1;
const NEW: Cas = 2;

/// What a generation's certificates mean.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Trust {
    /// The CAs in `ca.pem`, which a process reads when it starts.
    pub cas: Cas,
    /// The CA of its own certificates, which a process reads at each handshake.
    pub issuer: Cas,
}

impl Trust {
    /// What the signatures say.
    fn of(ca: &str, own: &str) -> Self {
        thread_local!(static KNOWN: RefCell<HashMap<(String, String), Trust>> = RefCell::default());
        let read = || {
            let each =
                [(OLD, Folder::Aborted), (NEW, Folder::Rotated)].map(|(bit, folder)| (bit, folder.pki(Variant::Base)));
            let sum =
                |holds: &dyn Fn(&Pki) -> bool| each.iter().filter(|(_, pki)| holds(pki)).map(|(bit, _)| bit).sum();
            Self {
                cas: sum(&|pki| pki::is_issued_by(&pki.admin().certificate, ca)),
                issuer: sum(&|pki| pki::is_issued_by(own, pki.ca_pem())),
            }
        };
        KNOWN.with_borrow_mut(|known| *known.entry((ca.to_owned(), own.to_owned())).or_insert_with(read))
    }

    pub fn of_files(desired: &Desired) -> Self {
        let text = |name: &str| {
            let file = desired.certificates.iter().find(|file| file.name == name)?;
            Some(String::from_utf8(file.content.to_vec()).unwrap())
        };
        // A member without TLS takes part in no rotation.
        text("ca.pem").zip(text("peer.pem")).map_or(Self { cas: OLD, issuer: OLD }, |(ca, own)| Self::of(&ca, &own))
    }

    pub fn has_dropped_old(self) -> bool {
        self.cas & OLD == 0
    }

    fn accepts(self, other: Self) -> bool {
        self.cas & other.issuer != 0 && other.cas & self.issuer != 0
    }
}

impl Site {
    /// What the member trusts now or, if it is down, at its next start.
    fn trust_of(&self, place: usize) -> Option<Trust> {
        let (machine, files) = (&self.machines[place], self.machines[place].disk.files()?);
        Some(Trust { cas: machine.process.as_ref().map_or(files.trust.cas, |process| process.cas), ..files.trust })
    }

    /// Whether a handshake of the two members succeeds. No connection outlives that, which is worse than it really is.
    pub fn trust_each_other(&self, one: usize, other: usize) -> bool {
        self.has_only_first_ca()
            || self.trust_of(one).zip(self.trust_of(other)).is_none_or(|(one, other)| one.accepts(other))
    }

    fn has_only_first_ca(&self) -> bool {
        self.folder == Folder::First && self.copy.current.is_none_or(|current| current == Folder::First)
    }

    pub fn trusts_new_ca(&self, place: usize) -> bool {
        self.trust_of(place).is_some_and(|trust| trust.cas & NEW != 0)
    }

    pub fn accepts_controller(&self, place: usize) -> bool {
        let own = |pki: &Pki| Trust::of(pki.ca_pem(), &pki.admin().certificate);
        self.folder == Folder::First
            || lacks_admin(self)
            || self.trust_of(place).is_none_or(|member| member.accepts(own(self.folder.pki(Variant::Base))))
    }

    /// Checks that all members trust each other, which includes every quorum.
    pub fn check_trust(&mut self) {
        if self.has_only_first_ca() {
            return;
        }
        let members: Vec<usize> =
            (0..self.machines.len()).filter(|place| self.cluster_of_data(*place).is_some()).collect();
        let mut pairs = members.iter().flat_map(|one| members.iter().map(move |other| (*one, *other)));
        if let Some((one, other)) = pairs.find(|(one, other)| !self.trust_each_other(*one, *other)) {
            self.invariants.report(14, format!("{} and {} do not trust each other", name(one), name(other)));
        }
    }

    /// Whether the member has what the command promises.
    pub fn has_trust_for(&self, action: &CertificateAction, place: usize) -> bool {
        let (cas, issuer) = match (action, self.folder) {
            (CertificateAction::Rotate, Folder::Rotating(Stage::Clients)) => (OLD | NEW, OLD),
            (CertificateAction::Rotate | CertificateAction::Finish, Folder::Rotated) => (NEW, NEW),
            (CertificateAction::Abort, Folder::Aborted) => (OLD, OLD),
            _ => return false,
        };
        self.trust_of(place) == Some(Trust { cas, issuer })
    }
}

/// Replaces the CA, with kills, host faults and other commands in between.
pub fn run_rotation(runner: &Runner, seed: u64, with_trace: bool) -> (Option<Violation>, String) {
    let mut random = Random::new(seed);
    let hosts = random.pick(&[1, 3, 3, 3, 3, 5]);
    runner.on_cluster(hosts, random.next(), with_trace, async |sequence| rotate(sequence, &mut random).await)
}

/// The command that goes on with the rotation.
pub fn onwards(folder: Folder) -> Option<CertificateAction> {
    match folder {
        Folder::First | Folder::Revoked | Folder::Aborted | Folder::Rotating(Stage::Trust) => {
            Some(CertificateAction::Rotate)
        }
        Folder::Rotating(Stage::Abort) => Some(CertificateAction::Abort),
        Folder::Rotating(_) => Some(CertificateAction::Finish),
        Folder::Rotated => None,
    }
}

async fn rotate(sequence: &Sequence<'_>, random: &mut Random) {
    let folder = || sequence.site.borrow().folder;
    for _ in 0..random.between(2, 7) {
        let hosts = sequence.hosts();
        match random.below(8) {
            0 | 1 => sequence.site.borrow_mut().start_fault(any_fault(random, &hosts)),
            2 | 3 => sequence.site.borrow_mut().restore_hosts(),
            _ => {}
        }
        sequence.pause(random.pick(&[100, 3000, 30_000])).await;
        let others = [
            Command::Deploy { prune: false },
            Command::Rollback,
            Command::Playbook("rollback"),
            Command::Playbook("restart"),
            Command::Repair,
            Command::Replace { host: random.pick(&hosts), with: None },
        ];
        let command = match (random.below(10), onwards(folder())) {
            (0, _) if folder().stage().is_some() => Command::Certificates(CertificateAction::Abort),
            (0..=6, Some(action)) => Command::Certificates(action),
            _ => others[random.below(others.len())].clone(),
        };
        sequence.command(&command, &hosts, random).await;
    }
    sequence.site.borrow_mut().end_all_faults();
    sequence.pause(30_000).await;
    // Only a cluster that has lost too many disks is beyond that.
    if sequence.run(&Command::Repair, true).await != Some(ExitStatus::Done) && sequence.site.borrow().disks_lost > 0 {
        return;
    }
    while let Some(action) = onwards(folder()) {
        let command = Command::Certificates(action);
        if sequence.run(&command, true).await != Some(ExitStatus::Done) {
            return sequence.site.borrow_mut().invariants.report(5, format!("without any fault, {command:?} fails"));
        }
    }
}

/// The switch to the new CA needs no restart, so it reaches all hosts at once.
#[test]
fn an_interrupted_switch_changes_no_member_while_one_has_lost_its_data() {
    let finish = Command::Certificates(CertificateAction::Finish);
    let (violation, trace) = Runner::new().on_cluster(3, 1, true, async |sequence| {
        sequence.succeed(&Command::Certificates(CertificateAction::Rotate)).await;
        sequence.site.borrow_mut().faults = vec![(crate::fault::Trigger::Step(2), crate::fault::Fault::Killed)];
        sequence.run(&finish, true).await;
        assert_eq!(sequence.site.borrow().folder, Folder::Rotating(Stage::Switch));
        sequence.site.borrow_mut().lose_disk(2);
        sequence.pause(10_000).await;

        assert_eq!(sequence.run(&finish, true).await, Some(ExitStatus::Refused));
        assert_eq!(sequence.site.borrow().controller.steps, 0);
        assert!(sequence.site.borrow().controller.advice.contains("replace node03"));
        sequence.succeed(&Command::Replace { host: 2, with: None }).await;
        sequence.succeed(&finish).await;
    });
    assert_eq!(violation, None, "{trace}");
}
