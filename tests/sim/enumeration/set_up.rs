//! Brings a healthy cluster into a state of the table.

use crate::addresses::{Interface, change_address, new_address, original_address};
use crate::fault::{Fault, LoginFault};
use crate::machine::{self, Phase, Time};
use crate::member_list::{Cluster, Member};
use crate::network::Url;
use crate::quota::fill_database;
use crate::sequence::{Sequence, take_backup};
use crate::site::Site;
use crate::states::{Address, Data, HostState, Process, Reach, Space, State, Units};
use etcd::identity::{ClusterId, MemberId};

/// The index of the cluster with which every state begins.
pub const ORIGINAL_CLUSTER: usize = 0;
/// The milliseconds in which members start and elect a leader.
pub const SETTLING_TIME: Time = 5000;

/// Breaks the cluster in the order that the table prescribes.
pub async fn set_up_state(sequence: &Sequence<'_>, state: &State) {
    let site = &sequence.site;
    if state.units != Units::Ours {
        sequence.adopt();
    }
    if state.units == Units::Pods {
        let hosts = sequence.hosts();
        crate::pods::turn_into_pods(&mut site.borrow_mut(), &hosts);
    }
    prepare_hosts(&mut site.borrow_mut(), state);
    sequence.pause(SETTLING_TIME).await;
    let older_data = copy_all_data(&site.borrow());
    let hosts = sequence.hosts();
    take_backup(&mut site.borrow_mut(), &hosts);
    sequence.pause(SETTLING_TIME).await;
    if state.space == Space::Full {
        fill_database(&mut site.borrow_mut(), ORIGINAL_CLUSTER);
    }
    change_data(&mut site.borrow_mut(), state, &older_data);
    sequence.pause(SETTLING_TIME).await;
    for (place, host) in state.affected.iter().enumerate() {
        break_host(&mut site.borrow_mut(), place, *host);
    }
    site.borrow_mut().settle();
    sequence.pause(SETTLING_TIME).await;
}

/// Gives each host an interface whose address can change, and lets a random member lead.
fn prepare_hosts(site: &mut Site, state: &State) {
    site.plays_state = true;
    for place in 0..site.machines.len() {
        site.machines[place].interface = Some(Interface::new(original_address(place)));
        site.clear_facts(place);
    }
    site.clusters[ORIGINAL_CLUSTER].leader = Some(site.random.below(state.members));
}

/// The data of all hosts, by place.
fn copy_all_data(site: &Site) -> Vec<Option<machine::Data>> {
    site.machines.iter().map(|machine| machine.disk.data.clone()).collect()
}

/// Gives the affected hosts their data, and starts the members that are to run on it.
fn change_data(site: &mut Site, state: &State, older_data: &[Option<machine::Data>]) {
    let current_data = copy_all_data(site);
    for (place, host) in state.affected.iter().enumerate() {
        site.clear_facts(place);
        site.machines[place].disk.is_data_unlinked = host.data == Data::DeletedOpen;
        let new_data = match host.data {
            Data::Own | Data::DeletedOpen => continue,
            Data::Older => older_data[place].clone(),
            Data::None => None,
            Data::Damaged => current_data[place].clone().map(|data| machine::Data { damaged: true, ..data }),
            Data::Moved | Data::Copied => current_data[State::partner_of(place)].clone(),
            Data::OtherCluster => Some(found_unrelated_cluster(site, place)),
        };
        site.stop(place);
        site.machines[place].disk.data = new_data;
        site.machines[place].started_by_us = false;
        if host.data == Data::Moved && state.host(State::partner_of(place)) == HostState::DEAD {
            site.power_off(State::partner_of(place));
        }
        if host.process.runs() {
            site.launch(place);
        }
    }
    if state.members == 1 && state.host(0).data == Data::Older {
        forget_writes_after(site, site.log(0));
    }
    site.settle();
}

/// Takes the writes after this log entry out of the invariants' account, since the fault itself has destroyed them.
fn forget_writes_after(site: &mut Site, last_entry: u64) {
    site.clusters[ORIGINAL_CLUSTER].committed = last_entry;
    site.clusters[ORIGINAL_CLUSTER].filled_at = None;
    site.clusters[ORIGINAL_CLUSTER].no_space_alarm = None;
    site.clients.written.as_mut().expect("clients have written").log = last_entry;
}

/// Creates a cluster with one member that the user's clients never used, and returns that member's data.
fn found_unrelated_cluster(site: &mut Site, place: usize) -> machine::Data {
    const ENTRIES: u64 = 50;
    let id = 0xf0e1_0000 + place as u64;
    let url = Url::parse("https://10.19.9.61:2380");
    let mut member = Member::new(MemberId(id), url, false, "unrelated".to_owned());
    member.place = place;
    site.clusters.push(Cluster { is_unrelated: true, committed: ENTRIES, ..Cluster::new(ClusterId(id), vec![member]) });
    machine::Data { had_leader: true, log: ENTRIES, ..machine::Data::empty(MemberId(id), ClusterId(id)) }
}

/// Changes a host's address, then its process, and then its reach.
fn break_host(site: &mut Site, place: usize, host: HostState) {
    match host.address {
        Address::Own => {}
        Address::New => change_address(site, place, new_address(place)),
        Address::OfPartner => change_address(site, place, original_address(State::partner_of(place))),
    }
    break_process(site, place, host);
    match host.reach {
        Reach::Answers => {}
        Reach::NoSsh => site.start_fault(Fault::Login(place, LoginFault::SshIsDown)),
        Reach::Dead => site.power_off(place),
    }
}

/// Freezes, stops or kills the process. One that etcd has ended with a panic cannot be frozen, and keeps crashing.
fn break_process(site: &mut Site, place: usize, host: HostState) {
    site.clear_facts(place);
    match host.process {
        Process::Serves => {}
        Process::Frozen | Process::Hung => {
            if let Some(process) = &mut site.machines[place].process {
                process.frozen = true;
                process.is_stopped_by_signal = host.process == Process::Frozen;
            }
        }
        Process::Stopped => {
            site.stop(place);
            let machine = &mut site.machines[place];
            if let Some(pod) = &mut machine.pod {
                pod.is_api_server_parked = true;
                machine.unit.enabled = false;
            }
        }
        Process::FailedOnce => {
            const SIGKILL: i32 = 9;
            site.fail(place, SIGKILL, "etcd.service: Main process exited, code=killed, status=9/KILL");
            site.machines[place].unit.phase = Phase::Failed;
        }
        Process::KeepsCrashing => {
            site.stop(place);
            site.machines[place].has_port_taken = host.has_port_taken();
            site.launch(place);
        }
    }
}
