//! Sets states from the table in `tests/states` on real hosts, and then does only what the program prints.
//!
//! | variable | meaning |
//! |---|---|
//! | `ETCD_HA_STATES_PLAY` | the states to play, such as `3,ours,free/frozen/dead 1,adopted,full+password` |
//! | `ETCD_HA_STATES`, `ETCD_HA_STATES_SEED` | how many states to draw, and the seed |
//! | `ETCD_HA_STATES_LABS` | how many states run at once |
//! | `ETCD_HA_LAB_LOGS` | the folder for the transcripts; `target/tmp` by default |

mod advice;
mod breaking;
mod client;
mod cluster;
mod manual_steps;
mod operator;

use crate::combinations::play_all;
use crate::members::node;
use crate::states::{self, Data, Reach, State, Units};
use client::Client;
use cluster::Cluster;
use operator::Operator;
use rand::SeedableRng as _;
use rand::rngs::StdRng;
use rand::seq::index::sample;

/// Follows the text form of a state if etcd requires a password.
const WITH_PASSWORD: &str = "+password";

const FIXED_STATES: [&str; 8] = [
    "3,ours,free/frozen/frozen",
    "3,ours,free/copied",
    "3,ours,free/moved/moved",
    "3,ours,free/new-address",
    "3,ours,full/dead+password",
    "3,adopted,free/no-ssh,failed-once/stopped,no-data",
    "3,adopted,full/dead/dead",
    "1,adopted,free/deleted-open+password",
];

pub fn the_printed_steps_lead_out_of_each_state() {
    play_all("STATES", &FIXED_STATES, draw_states, play_state);
}

/// Draws states in their text form. A random quarter of them is adopted, and another random quarter has a password.
fn draw_states(count: usize, seed: u64) -> Vec<String> {
    let mut random = StdRng::seed_from_u64(seed);
    let quarter = count.div_ceil(4);
    let adopted = sample(&mut random, count, quarter).into_vec();
    let with_password = sample(&mut random, count, quarter).into_vec();

    let mut texts = Vec::new();
    for (index, mut state) in states::draw(seed, count).into_iter().enumerate() {
        state.units = if adopted.contains(&index) { Units::Adopted } else { Units::Ours };
        let suffix = if with_password.contains(&index) { WITH_PASSWORD } else { "" };
        texts.push(format!("{state}{suffix}"));
    }
    texts
}

/// Breaks a new cluster as the text says, follows the advice, and checks the outcome. Returns the number of commands.
fn play_state(text: &str) -> usize {
    let state: State = text.trim_end_matches(WITH_PASSWORD).parse().unwrap();
    let mut cluster = Cluster::start(&state);
    let mut client = Client::set_up(&cluster);
    if text.ends_with(WITH_PASSWORD) {
        client.enable_authentication();
    }
    cluster.complete_inventory(client.password());

    let backed_up_keys = client.write_keys("early");
    breaking::save_older_data(&cluster);
    cluster.site.run("backup").exits(0);
    let later_keys = client.write_keys("late");
    breaking::break_cluster(&mut cluster, &client);

    let mut operator = Operator::new(&mut cluster, text);
    operator.follow_advice_until_healthy();
    let command_count = operator.count_commands();

    // Only members with older data can outvote the one that has the later keys.
    let has_older_data = state.affected.iter().any(|host| host.data == Data::Older);
    let has_chosen_loss = has_older_data && operator.has_discarded_writes();
    let mut required_keys = backed_up_keys;
    if has_current_data(&state) && !has_chosen_loss {
        required_keys.extend(later_keys);
    }
    assert_members_are_durable(&cluster);
    client.assert_is_served(&cluster.list_member_addresses(), &required_keys);
    command_count
}

/// Whether a living host has an intact copy of all acknowledged writes. Otherwise, the fault itself may have lost some.
fn has_current_data(state: &State) -> bool {
    (0..state.members).map(|position| state.host(position)).any(|host| {
        host.reach != Reach::Dead && matches!(host.data, Data::Own | Data::DeletedOpen | Data::Moved | Data::Copied)
    })
}

/// Checks that each living host still has a member that would survive a reboot, which a client cannot see.
fn assert_members_are_durable(cluster: &Cluster) {
    let member_addresses = cluster.list_member_addresses();
    for (&host, address) in &cluster.addresses {
        assert!(member_addresses.contains(address), "{} has left the inventory", node(host));
        let check = "systemctl is-enabled etcd && ls /var/lib/etcd/member/snap/db /var/lib/etcd/member/wal/*.wal";
        cluster.site.lab.read(&node(host), check);
    }
}
