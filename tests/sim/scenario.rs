//! The randomly chosen contents of a history.

use crate::fault::{Fault, Trigger};
use crate::host_files::{MAX_HOSTS, Variant};
use crate::machine::{Bad, Data, Time};
use crate::random::Random;
use crate::site::Site;
use etcd::identity::{ClusterId, MemberId};
use operations::playbook::{Playbook, embedded};
use std::sync::OnceLock;
use std::time::Duration;

/// The start time of histories with an existing cluster.
pub const BEGIN: Time = 60_000;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PlaybookKind {
    /// The embedded playbook `deploy`.
    Deploy,
    /// The same, without the host at this position.
    DeployWithout(usize),
    /// The same with `--prune`, after the last host was deleted from the inventory.
    Prune,
    /// A rolling restart.
    Restart,
    /// A restart in a parallel play.
    AllAtOnce,
    /// `replace`, for the member at this position.
    Replace(usize),
    /// `remove`, for the member at this position.
    Remove(usize),
}

/// What a run is asked to do.
#[derive(Debug, Clone, Copy)]
pub struct Order {
    pub playbook: PlaybookKind,
    /// The number of hosts in the inventory.
    pub hosts: usize,
    pub variant: Variant,
}

impl Order {
    pub fn deploy(hosts: usize, variant: Variant) -> Self {
        Self { playbook: PlaybookKind::Deploy, hosts, variant }
    }
}

const RESTART: &str = "
name: restart
plays:
  - name: Restart
    mode: rolling
    tasks:
      - restart: { always: true }
";
const ALL_AT_ONCE: &str = "
name: at once
plays:
  - name: Restart
    mode: parallel
    tasks:
      - restart: { always: true }
";

/// The playbook that the user names. Other operations choose their own.
pub fn playbook(playbook: PlaybookKind) -> &'static Playbook {
    static PLAYBOOKS: OnceLock<[Playbook; 3]> = OnceLock::new();
    let parse = |text: &str| Playbook::parse("playbook.yaml", text).expect("a playbook");
    let all = || [embedded("deploy").expect("it is there"), RESTART, ALL_AT_ONCE].map(parse);
    let [deploy, restart, at_once] = PLAYBOOKS.get_or_init(all);
    match playbook {
        PlaybookKind::Restart => restart,
        PlaybookKind::AllAtOnce => at_once,
        _ => deploy,
    }
}

#[derive(Debug)]
pub struct Scenario {
    /// The number of members at the beginning.
    pub hosts: usize,
    /// Whether nothing is deployed yet.
    pub first: bool,
    pub order: Order,
    pub bad: Option<Bad>,
    /// The desired state after all faults have ended.
    pub then: Order,
    pub patience: Duration,
    /// The pause after each run. Their number is the maximum number of runs.
    pub runs: Vec<Time>,
    /// The pause after the last fault.
    pub rest: Time,
    pub faults: Vec<(Trigger, Fault)>,
    pub foreign: Option<usize>,
    pub writes: u64,
}

impl Scenario {
    pub fn new(random: &mut Random) -> Self {
        let hosts = random.pick(&[1, 2, 3, 3, 3, 3, 3, 3, 3, 4, 5, 5, 5, 5, 5, 6, 7]);
        let first = random.percent(15);
        let playbook = if first {
            PlaybookKind::Deploy
        } else {
            let any = random.below(hosts);
            random.pick(&[
                PlaybookKind::Deploy,
                PlaybookKind::Deploy,
                PlaybookKind::Deploy,
                PlaybookKind::Deploy,
                PlaybookKind::Deploy,
                PlaybookKind::Restart,
                PlaybookKind::AllAtOnce,
                if hosts > 2 { PlaybookKind::Replace(any) } else { PlaybookKind::Deploy },
                if hosts > 1 { PlaybookKind::Remove(hosts - 1) } else { PlaybookKind::Deploy },
            ])
        };
        let own = random.below(hosts);
        let change = match random.below(8) {
            _ if first || playbook != PlaybookKind::Deploy => Variant::Base,
            0 => Variant::Base,
            1 | 2 => Variant::Setting,
            3 => Variant::Unit,
            4 => Variant::Patch,
            5 => Variant::Minor,
            6 => Variant::Leaves,
            _ => Variant::Own(own),
        };
        let later = random.between(50, 3000);
        let bad = [Bad::Crashes, Bad::Hangs, Bad::Refuses, Bad::Later(later), Bad::Flaps];
        let bad = random.pick(&bad);
        let bad = (random.percent(30) && (first || change != Variant::Base)).then_some(bad);
        // A bad change is either corrected in the inventory, or its cause is removed. A minor version cannot be
        // reverted.
        let corrected = bad.is_some() && change != Variant::Minor && random.percent(50);
        let then = if !corrected {
            change
        } else if first {
            Variant::Setting
        } else {
            Variant::Base
        };
        // The inventory gets new hosts, or loses the one whose member is removed.
        let grows = !first && playbook == PlaybookKind::Deploy && change != Variant::Minor && random.percent(25);
        let wanted = if grows { (hosts + random.between(1, 2) as usize).min(MAX_HOSTS) } else { hosts };
        let left = if let PlaybookKind::Remove(place) = playbook { place } else { wanted };
        let begin = if first { 0 } else { BEGIN };
        let faults = (0..random.pick(&[0, 1, 1, 2, 2, 3, 4])).map(|_| fault(random, hosts, begin)).collect();
        let runs = (0..random.between(1, 3)).map(|_| random.pick(&[0, 500, 5000, 50_000])).collect();
        let foreign = if first && random.percent(5) { Some(random.below(hosts)) } else { None };
        let mut faults = if hosts == 3 && !first && random.percent(3) { lost_writes(random, begin) } else { faults };
        if let PlaybookKind::Replace(place) = playbook {
            faults.insert(0, (Trigger::At(begin), Fault::LosesDisk(place)));
        }
        let mut scenario = Self {
            hosts,
            first,
            order: Order { playbook, hosts: wanted, variant: change },
            bad,
            then: Order::deploy(left, then),
            patience: Duration::from_secs(6),
            runs,
            rest: random.pick(&[0, 4000, 60_000]),
            faults,
            foreign,
            writes: random.pick(&[0, 1, 1, 5]),
        };
        if matches!(playbook, PlaybookKind::Remove(_)) && random.percent(50) {
            scenario.order = Order { playbook: PlaybookKind::Prune, hosts: left, variant: change };
        }
        scenario
    }

    /// The start time of the history.
    pub fn now(&self) -> Time {
        if self.first { 0 } else { BEGIN }
    }

    /// Sets the first state of the site.
    pub fn prepare(&self, site: &mut Site, random: &mut Random) {
        site.add_hosts(self.order.hosts.max(self.hosts));
        site.writes = self.writes;
        site.faults.clone_from(&self.faults);
        site.bad = self.bad.map(|bad| (self.order.variant, bad));
        if let Some(cluster) = site.clusters.first_mut() {
            cluster.leader = Some(random.below(self.hosts));
            cluster.old = cluster.committed;
        }
        if let Some(place) = self.foreign {
            let (member, cluster) = (MemberId(7), ClusterId(7));
            site.machines[place].disk.data = Some(Data {
                member,
                cluster,
                had_leader: true,
                log: 7,
                raft_snapshot: 0,
                foreign: true,
                damaged: false,
                has_own_writes: false,
                has_large_file: false,
            });
        }
    }

    /// The user moves the foreign data directory away.
    pub fn settle_foreign(&self, site: &mut Site) {
        let Some(place) = self.foreign else { return };
        let data = site.machines[place].disk.data.take();
        if data.is_none_or(|data| !data.foreign || data.log != 7 || data.member != MemberId(7)) {
            site.invariants.report(3, format!("the foreign data dir of node{:02} was changed", place + 1));
        }
        site.clear_facts(place);
    }
}

/// One member lags behind, another loses its disk, and then the only one with the last writes loses power.
fn lost_writes(random: &mut Random, begin: Time) -> Vec<(Trigger, Fault)> {
    let first = random.below(3);
    let step = 1 + random.below(2);
    let [behind, empty, last] = [first, (first + step) % 3, (first + 2 * step) % 3];
    let cut = begin + random.between(0, 5000);
    let lost = cut + random.between(100, 2000);
    let off = lost + random.between(2000, 5000);
    vec![
        (Trigger::At(cut), Fault::Alone(behind)),
        (Trigger::At(lost), Fault::LosesDisk(empty)),
        (Trigger::At(off), Fault::PowerOff(last)),
    ]
}

fn fault(random: &mut Random, hosts: usize, begin: Time) -> (Trigger, Fault) {
    let trigger = match random.below(3) {
        0 => Trigger::At(begin + random.between(0, 15_000)),
        1 => Trigger::Call(random.below(250)),
        _ => Trigger::Step(random.below(20 * hosts)),
    };
    (trigger, any_fault(random, &Vec::from_iter(0..hosts)))
}

pub fn any_fault(random: &mut Random, hosts: &[usize]) -> Fault {
    let (place, other) = (random.pick(hosts), random.pick(hosts));
    match random.below(27) {
        0..=2 => Fault::Crash(place),
        3 => Fault::Breaks(place),
        4 => Fault::Lags(place),
        5 => Fault::Alarm(place),
        6 | 7 => Fault::NoLeader,
        8 => Fault::LosesDisk(place),
        9..=11 => Fault::PowerOff(place),
        12 => Fault::Reboot(place),
        13 | 14 => Fault::CutOff(place),
        15 if place != other => Fault::Link(place, other),
        15 | 16 => Fault::Alone(place),
        17..=21 => Fault::Killed,
        22..=24 => Fault::AllCrash,
        _ => Fault::Interrupt,
    }
}
