//! Varies the cluster, the work that is half done, the fault and the user, who then does only what the program says.
//!
//! `ETCD_HA_COMBINATIONS=N` plays that many random combinations of `ETCD_HA_COMBINATIONS_SEED`. `ETCD_HA_COMBINATIONS_PLAY` plays
//! those that it lists, in the form of [`PLAYS`].

mod cluster;
mod controller;
pub mod rescue;
mod user;

pub use cluster::set_up_by_hand_and_take_over;

use crate::members::{Members, node};
use crate::peer_port::assert_peer_ports_are_closed;
use crate::repair::FAULTS;
use crate::rewind;
use crate::versions::default_version;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use std::any::Any;
use std::panic::catch_unwind;
use std::sync::Mutex;

const MAX_COMMANDS: usize = 3;
/// The number of random combinations that run at once.
const LABS: usize = 4;

/// A version of `default` is the lab's.
const PLAYS: [&str; 7] = [
    "default,http,open,ours,move-to-tls,terminal,repair,current,data-gone@2",
    "default,tls,password,taken-over,rotation,dry-run,explain,old-copy,stopped@1",
    "default,tls,certificate,layout-1,upgrade,yes,explain,expired-admin,host-wiped@3",
    "default,both,open,ours,revocation,confirm-always,explain,no-folder,power-off@3",
    "default,both,certificate,taken-over,restore,terminal,repair,current,frozen@1",
    "default,http,password,ours,nothing,dry-run,repair,wrong-password,option-appended@2",
    "default,tls,password,taken-over,peer-names,terminal,repair,current,host-wiped@2",
];

/// The values of each word of a combination, after the version.
const DIMENSIONS: [&[&str]; 7] = [
    &["http", "both", "tls"],
    &["open", "certificate", "password"],
    &["ours", "taken-over", "layout-1"],
    &["nothing", "upgrade", "rotation", "revocation", "restore", "move-to-tls", "blocked-stop", "peer-names"],
    &["yes", "terminal", "confirm-always", "dry-run"],
    &["repair", "explain"],
    &["current", "old-copy", "no-folder", "wrong-password", "expired-admin"],
];

/// The faults that need the certificates or the files of a plain cluster with TLS, or are half-done work themselves.
const LEFT_OUT: [&str; 9] = [
    "peer-revoked",
    "certificates-deleted",
    "certificates-expired",
    "alarm-nospace",
    "alarm-corrupt",
    "learner-added",
    "voter-added",
    "restart-killed",
    "restore-killed",
];

#[derive(Debug, Clone, Copy)]
pub struct Combination<'a> {
    version: &'a str,
    protocols: &'a str,
    authentication: &'a str,
    origin: &'a str,
    half_done: &'a str,
    style: &'a str,
    adviser: &'a str,
    controller: &'a str,
    fault: &'a str,
    host: usize,
}

impl<'a> Combination<'a> {
    fn read(text: &'a str) -> Self {
        let words: Vec<&str> = text.split([',', '@']).collect();
        let [version, protocols, authentication, origin, half_done, style, adviser, controller, fault, host] =
            words[..]
        else {
            panic!("`{text}` is not of the form `{}`", PLAYS[0]);
        };
        for (word, values) in words[1..].iter().zip(DIMENSIONS) {
            assert!(values.contains(word), "`{word}` is none of {values:?}");
        }
        let host = host.parse().unwrap();
        Self { version, protocols, authentication, origin, half_done, style, adviser, controller, fault, host }
    }

    fn can_exist(&self) -> bool {
        let needs = |protocols: &[&str]| protocols.contains(&self.protocols);
        // The first release had only TLS, and its certificates change only after the move to the present layout.
        let is_of_first = needs(&["tls"]) && !["rotation", "revocation"].contains(&self.half_done);
        let has_controller = match self.controller {
            "wrong-password" => self.authentication == "password",
            "expired-admin" => needs(&["both", "tls"]) && self.half_done != "rotation",
            // The documented limit: with certificates as the only login, half-done work needs the folder.
            "no-folder" if self.authentication == "certificate" => {
                self.half_done == "nothing" && self.origin != "layout-1"
            }
            // Nor can two members complete it, and a third one needs the folder.
            "no-folder" => needs(&["both", "tls"]) && (self.fault != "host-wiped" || self.half_done == "nothing"),
            _ => true,
        };
        let is_open_after_takeover =
            needs(&["both", "tls"]) && self.origin == "taken-over" && self.controller != "old-copy";
        has_controller
            && (self.origin != "layout-1" || is_of_first)
            && (self.authentication != "certificate" || needs(&["both", "tls"]))
            && (!["rotation", "revocation"].contains(&self.half_done) || needs(&["both", "tls"]))
            // A takeover leaves the peer port open until the next deploy.
            && (self.half_done != "peer-names" || is_open_after_takeover)
            && (self.half_done != "move-to-tls" || needs(&["http"]))
    }
}

/// Returns the number of commands that it took until the cluster was healthy.
fn play(text: &str) -> usize {
    let combination = Combination::read(text);
    let site = combination.deploy();
    let controller = controller::Controller::prepare(&site, combination);
    let members = combination.members(&site);
    members.etcdctl(1, "put key the-truth");
    if combination.origin == "ours" && combination.host != 2 {
        // Only the default job takes a backup.
        crate::defaults::run_round(&site, 3);
    } else {
        site.run("backup").exits(0);
    }
    members.etcdctl(1, "put late kept");
    // A linearizable read waits until the member has it, so that any survivor does.
    (1..=3).for_each(|host| assert_eq!(members.etcdctl(host, "get late --print-value-only"), "kept"));
    combination.leave_half_done(&site);
    let (_, fault) = FAULTS.iter().find(|(name, _)| *name == combination.fault).expect("a known fault");
    fault.set(&members, combination.host);

    controller.begin();
    let mut user = user::User::new(&site, combination.style, combination.adviser);
    let mut is_outside = true;
    while let Some(advice) = user.advice() {
        // A run that only names a fault which a person then ends does not count.
        if is_outside && advice.names(&node(combination.host)) && fault.end(&site, combination.host) {
            is_outside = false;
            user.wait_for_hosts();
        } else if advice.has_command() || !controller.mend(&advice.text) {
            user.follow(&advice);
        }
        let shown = || site.run("status").report() + &site.run("explain").report();
        assert!(user.commands.len() <= MAX_COMMANDS, "not healthy after {:#?}\n{}", user.commands, shown());
    }
    let (commands, may_lose) = (user.commands.len(), user.has_run("restore") || combination.half_done == "restore");
    controller.end(&user.commands);
    user.finish("deploy");
    let mut members = combination.members(&site);
    members.hosts.retain(|host| crate::adoption::inventory(&site).contains(&node(*host)));
    members.assert_healthy();
    if combination.protocols != "http" && members.hosts.len() == 3 {
        // A deploy that moves the hosts from layout 1 leaves the peer port to the next one.
        site.run("deploy").exits(0);
        assert_peer_ports_are_closed(&site, &members.hosts, &Members::of(&site, 3).admin().unwrap());
    }
    let value = |key: &str| members.etcdctl(members.hosts[0], &format!("get {key} --print-value-only"));
    assert!(may_lose || value("late") == "kept", "an acknowledged write is lost");
    assert_eq!(value("key"), "the-truth");
    members.etcdctl(members.hosts[0], "put key the-last-truth");
    let accident = rewind::revision_of(&members, "del key");
    let rewound = rewind::rewind(&site, &format!("--before-revision {accident}"));
    assert_eq!(rewind::value_in(&site, &rewound, "key"), "the-last-truth");
    if combination.host != 1 {
        rewind::compact(&members);
    }
    site.run("undelete key --yes").exits(0);
    assert_eq!(value("key"), "the-last-truth");
    crate::slowness::assert_complete_report(&site);
    commands
}

/// `LAB_VERSION` pins the version.
fn random_plays(rounds: usize, seed: u64) -> Vec<String> {
    let mut chance = StdRng::seed_from_u64(seed);
    let versions =
        if std::env::var_os("LAB_VERSION").is_some() { vec![default_version()] } else { cluster::versions() };
    let faults: Vec<&str> = FAULTS.iter().map(|(name, _)| *name).filter(|name| !LEFT_OUT.contains(name)).collect();
    let mut next = || {
        let version = &versions[chance.random_range(0..versions.len())];
        let words = DIMENSIONS.map(|values| values[chance.random_range(0..values.len())]).join(",");
        format!("{version},{words},{}@{}", faults[chance.random_range(0..faults.len())], chance.random_range(1..=3))
    };
    std::iter::repeat_with(&mut next).filter(|text| Combination::read(text).can_exist()).take(rounds).collect()
}

pub fn the_advice_leads_any_cluster_and_any_user_to_health() {
    play_all("COMBINATIONS", &PLAYS, random_plays, play);
}

/// The first line of a panic's message, which is a `String` if it was formatted, and a `&str` otherwise.
fn summarize_panic(panic: &dyn Any) -> &str {
    let formatted = panic.downcast_ref::<String>().map(String::as_str);
    let literal = panic.downcast_ref::<&str>().copied();
    let message = formatted.or(literal).unwrap_or_default();
    message.lines().next().unwrap_or_default()
}

/// Plays the combinations that the variables with this name ask for, or else the usual ones.
pub fn play_all(name: &str, usual: &[&str], random_plays: fn(usize, u64) -> Vec<String>, play: fn(&str) -> usize) {
    let variable = |end: &str| std::env::var(format!("ETCD_HA_{name}{end}"));
    let number = |end| variable(end).ok().map(|value| value.parse::<u64>().unwrap());
    let (plays, labs) = match (variable("_PLAY"), number("")) {
        (Ok(plays), _) => (plays.split(' ').map(str::to_owned).collect(), LABS),
        (_, Some(rounds)) => (random_plays(rounds as usize, number("_SEED").unwrap_or(1)), LABS),
        _ => (usual.iter().map(|text| (*text).to_owned()).collect(), 1),
    };
    let labs = number("_LABS").map_or(labs, |count| count as usize);
    let (queue, failed) = (Mutex::new(plays.iter()), Mutex::new(Vec::new()));
    let next = || queue.lock().unwrap().next();
    std::thread::scope(|scope| {
        for _ in 0..labs {
            scope.spawn(|| {
                while let Some(text) = next() {
                    match catch_unwind(|| play(text)) {
                        Ok(commands) => eprintln!("{text}: healthy after {commands} commands"),
                        Err(panic) => {
                            eprintln!("{text}: FAILED: {}", summarize_panic(panic.as_ref()));
                            failed.lock().unwrap().push(text);
                        }
                    }
                }
            });
        }
    });
    let failed = failed.into_inner().unwrap();
    assert!(failed.is_empty(), "{} of {} failed: {failed:#?}", failed.len(), plays.len());
}
