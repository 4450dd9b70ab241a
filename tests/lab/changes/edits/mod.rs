//! Plays the table of edits under a client. `ETCD_HA_EDITS` names the edits to play, and `ETCD_HA_EDITS_SEED` chooses other pairs.

mod client;
mod play;
mod stage;
#[path = "../../../edits/table.rs"]
mod table;

use crate::fixture::Skipped;
use rand::SeedableRng as _;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use stage::{Stage, hosts};
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::time::Instant;
use table::{Edit, Outcome};

/// Plays each group of edits, and reports all that fail. After a failure, the next group gets a new cluster.
fn play_all(groups: &[Vec<&Edit>], has_auth: bool) {
    let (mut groups, mut failed) = (groups.iter().peekable(), Vec::new());
    while groups.peek().is_some() {
        let site = hosts();
        let stage = Stage::new(&site, has_auth);
        for edits in groups.by_ref() {
            let (name, begun) = (edits.iter().map(|edit| &*edit.name).collect::<Vec<_>>().join("+"), Instant::now());
            let play = || {
                let outcome = stage.play(edits);
                if let [edit] = edits[..] {
                    let cuts_off_login = has_auth && edit.ends_login_by_certificate;
                    assert_eq!(outcome, if cuts_off_login { Outcome::CutOff } else { edit.expected(has_auth) });
                }
                eprintln!("edit {name}: {outcome:?} ({} s)", begun.elapsed().as_secs());
            };
            match catch_unwind(AssertUnwindSafe(play)) {
                Ok(()) => {}
                Err(cause) if cause.is::<Skipped>() && failed.is_empty() => resume_unwind(cause),
                Err(_) => {
                    eprintln!("edit {name}: FAILED");
                    failed.push(name);
                    break;
                }
            }
        }
    }
    assert!(failed.is_empty(), "{failed:?}");
}

/// `names` has the groups between commas, and the edits of a group between `+`.
fn play_named(names: &str, has_auth: bool) {
    let all = table::edits();
    let find = |name: &str| all.iter().find(|edit| edit.name == name).unwrap_or_else(|| panic!("no edit `{name}`"));
    play_all(&names.split(',').map(|group| group.split('+').map(find).collect()).collect::<Vec<_>>(), has_auth);
}

/// One of five parts of the table, so that each test stays within its time limit.
fn play_part(part: usize, has_auth: bool) {
    let names: Vec<String> = table::edits().into_iter().map(|edit| edit.name).collect();
    let own = names.chunks(names.len().div_ceil(5)).nth(part).unwrap().join(",");
    play_named(&std::env::var("ETCD_HA_EDITS").unwrap_or(own), has_auth);
}

fn play_pairs(has_auth: bool) {
    let seed = std::env::var("ETCD_HA_EDITS_SEED").map_or(1, |seed| seed.parse().unwrap());
    let (all, mut chance) = (table::edits(), StdRng::seed_from_u64(2 * seed + u64::from(has_auth)));
    let pairs = std::iter::repeat_with(|| vec![all.choose(&mut chance).unwrap(), all.choose(&mut chance).unwrap()]);
    play_all(&pairs.filter(|pair| pair[0].pairs_with(pair[1], has_auth)).take(10).collect::<Vec<_>>(), has_auth);
}

pub fn five_edits_surprise_no_client() {
    play_named("address-to-name,client-port,peer-port,service,schedule", false);
}

pub fn first_rows_without_authentication() {
    play_part(0, false);
}

pub fn first_rows_with_authentication() {
    play_part(0, true);
}

pub fn second_rows_without_authentication() {
    play_part(1, false);
}

pub fn second_rows_with_authentication() {
    play_part(1, true);
}

pub fn third_rows_without_authentication() {
    play_part(2, false);
}

pub fn third_rows_with_authentication() {
    play_part(2, true);
}

pub fn fourth_rows_without_authentication() {
    play_part(3, false);
}

pub fn fourth_rows_with_authentication() {
    play_part(3, true);
}

pub fn last_rows_without_authentication() {
    play_part(4, false);
}

pub fn last_rows_with_authentication() {
    play_part(4, true);
}

pub fn random_pairs_without_authentication() {
    play_pairs(false);
}

pub fn random_pairs_with_authentication() {
    play_pairs(true);
}
