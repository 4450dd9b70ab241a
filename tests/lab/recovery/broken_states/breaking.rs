//! Sets each value of a state on the hosts. The actions are those of `tests/lab/break`.

use super::client::Client;
use super::cluster::{Cluster, find_partner};
use crate::members::node;
use crate::states::{Address, Data, Process, Reach, Space};
use std::collections::BTreeMap;
use std::time::Duration;

/// A host's new address is that of the host with a number that is this much higher, which no lab has.
const NEW_ADDRESS_OFFSET: usize = 100;

/// The time in which the members notice a fault, and elect a leader if they can.
const ELECTION_TIME: Duration = Duration::from_secs(6);

/// Copies the data of the hosts that go back to older data when the cluster breaks.
pub fn save_older_data(cluster: &Cluster) {
    for host in cluster.list_affected_hosts() {
        if cluster.state_of(host).data == Data::Older {
            cluster.site.lab.break_member(host, &format!("save-data=older-{host}"));
        }
    }
}

/// Takes a healthy cluster into its broken state.
pub fn break_cluster(cluster: &mut Cluster, client: &Client) {
    if cluster.state.space == Space::Full {
        client.fill_database();
    }
    // A process freezes before its address changes, since etcd could not start again afterwards.
    for step in
        [save_partners_data, end_process, change_data, start_on_changed_data, suspend_process, delete_open_files]
    {
        for host in cluster.list_affected_hosts() {
            step(cluster, host);
        }
    }
    change_addresses(cluster);
    for host in cluster.list_affected_hosts() {
        start_crash_loop(cluster, host);
        cut_reach(cluster, host);
    }
    std::thread::sleep(ELECTION_TIME);
}

/// Whether the member has to be down while it gets this data.
fn needs_stop(data: Data) -> bool {
    !matches!(data, Data::Own | Data::DeletedOpen)
}

/// Copies the partner's data if this host is going to get it, before anything happens to the partner.
fn save_partners_data(cluster: &Cluster, host: usize) {
    if matches!(cluster.state_of(host).data, Data::Moved | Data::Copied) {
        cluster.site.lab.break_member(find_partner(host), &format!("save-data=for-{host}"));
    }
}

/// Ends etcd if the state has no process on this host, or if its data is about to be replaced or moved away.
fn end_process(cluster: &Cluster, host: usize) {
    let state = cluster.state_of(host);
    let gives_data_away = cluster.state_of(find_partner(host)).data == Data::Moved;
    if state.process == Process::FailedOnce {
        cluster.site.lab.break_member(host, "fail");
    } else if !state.process.runs() || needs_stop(state.data) || gives_data_away {
        cluster.site.lab.break_member(host, "stop");
    }
}

/// Gives the host's data directory the content that the state names.
fn change_data(cluster: &Cluster, host: usize) {
    let action = match cluster.state_of(host).data {
        Data::Own | Data::DeletedOpen => return,
        Data::Older => &format!("load-data=older-{host}"),
        Data::None => "delete-data",
        Data::Damaged => "damage-database",
        Data::Moved | Data::Copied => &format!("load-data=for-{host}"),
        Data::OtherCluster => "load-foreign-data",
    };
    cluster.site.lab.break_member(host, action);
}

/// Starts a member that was only stopped for the change of its data.
fn start_on_changed_data(cluster: &Cluster, host: usize) {
    let state = cluster.state_of(host);
    if state.process.runs() && needs_stop(state.data) {
        cluster.site.lab.break_member(host, "restart");
    }
}

/// Suspends etcd if the state says that it is frozen or hung.
fn suspend_process(cluster: &Cluster, host: usize) {
    match cluster.state_of(host).process {
        Process::Frozen => cluster.site.lab.break_member(host, "freeze"),
        Process::Hung => cluster.site.lab.break_member(host, "hang"),
        Process::Serves | Process::Stopped | Process::FailedOnce | Process::KeepsCrashing => {}
    }
}

/// Deletes the data under a process, after any freeze. An etcd that serves keeps its folders: it looks for them every 30 seconds, and
/// exits if they are gone, which would be another state.
fn delete_open_files(cluster: &Cluster, host: usize) {
    let state = cluster.state_of(host);
    if state.data != Data::DeletedOpen {
        return;
    }
    let action = if state.process == Process::Serves { "delete-files" } else { "delete-data" };
    cluster.site.lab.break_member(host, action);
}

/// Moves the hosts to the addresses that the state names, all at once, since two of them may swap.
fn change_addresses(cluster: &mut Cluster) {
    let mut new_addresses = BTreeMap::new();
    for host in cluster.list_affected_hosts() {
        let address = match cluster.state_of(host).address {
            Address::Own => continue,
            Address::New => cluster.site.lab.address(host + NEW_ADDRESS_OFFSET),
            Address::OfPartner => cluster.site.lab.address(find_partner(host)),
        };
        new_addresses.insert(host, address);
    }
    cluster.change_addresses(&new_addresses);
}

/// Starts a member that keeps crashing. If nothing else would make it crash, another program takes its port first.
fn start_crash_loop(cluster: &Cluster, host: usize) {
    let state = cluster.state_of(host);
    if state.has_port_taken() {
        cluster.site.lab.break_member(host, "take-port");
    }
    if state.process == Process::KeepsCrashing {
        cluster.site.lab.break_member(host, "restart");
    }
}

/// Stops the host's sshd or cuts its power, if the state says so.
fn cut_reach(cluster: &mut Cluster, host: usize) {
    match cluster.state_of(host).reach {
        Reach::Answers => {}
        Reach::NoSsh => {
            cluster.site.lab.read(&node(host), "systemctl stop ssh");
        }
        Reach::Dead => {
            cluster.site.lab.run(&["kill", &node(host)]);
            cluster.addresses.remove(&host);
        }
    }
}
