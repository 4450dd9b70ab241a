//! What a person does for each step on the fixed list of manual steps.

use super::set_up::ORIGINAL_CLUSTER;
use crate::addresses::{Interface, change_address, new_address, original_address};
use crate::fault::Fault;
use crate::host_files::{address, name};
use crate::machine::{Machine, Stage};
use crate::site::Site;
use diagnosis::manual_step::ManualStep;

/// Takes a manual step on a host. Returns false, and changes nothing, if the person finds nothing to do there.
pub fn take_manual_step(site: &mut Site, step: ManualStep, place: usize) -> bool {
    // A dead host never comes back.
    if !site.machines[place].up {
        return false;
    }
    let has_acted = match step {
        ManualStep::RestoreAccess => restore_access(site, place),
        // In every state, the inventory has the present addresses already.
        ManualStep::EnterAddress => false,
        ManualStep::RestoreAddress => restore_address(site, place),
        ManualStep::ReturnData => return_data(site, place),
        ManualStep::PutDataAside => put_data_aside(site, place),
        ManualStep::RemoveObstacle => remove_obstacle(site, place),
        ManualStep::MakeRoom | ManualStep::RaiseQuota => raise_quota(site),
    };
    if has_acted {
        site.record(|| format!("BY HAND: {} on {}", step.name(), name(place)));
        site.clear_facts(place);
        site.settle();
    }
    has_acted
}

/// Writes the address of a fresh host into the inventory, under the name of a dead one.
pub fn enter_fresh_host(site: &mut Site, place: usize) {
    site.record(|| format!("BY HAND: a fresh host takes the name {}", name(place)));
    let interface = Some(Interface::new(original_address(place)));
    site.machines[place] = Machine { up: true, interface, ..Machine::default() };
    change_address(site, place, new_address(place));
}

/// Ends the program that has etcd's port, or an etcd that hangs in its start. One that hangs later is left to `repair`.
fn remove_obstacle(site: &mut Site, place: usize) -> bool {
    let machine = &mut site.machines[place];
    let hangs = machine.process.as_ref().is_some_and(|process| process.frozen && !process.is_stopped_by_signal);
    if hangs && machine.stage() < Some(Stage::Ready) {
        site.crash(place, "signal: killed");
        return true;
    }
    std::mem::take(&mut machine.has_port_taken)
}

fn restore_access(site: &mut Site, place: usize) -> bool {
    let Some(&fault) = site.login_faults.get(&place) else { return false };
    site.end_fault(Fault::Login(place, fault));
    true
}

/// Gives the host its original address back. A host that has that address now gets its own back, too.
fn restore_address(site: &mut Site, place: usize) -> bool {
    let original = original_address(place);
    if site.machines[place].interface.as_ref().is_some_and(|interface| interface.address == original) {
        return false;
    }
    let holder = site.addresses.place_of(&address(place));
    change_address(site, place, original);
    restore_address(site, holder);
    true
}

/// The host on which the data at this place was created, if that data is a founding member's.
fn find_owner_of_data(site: &Site, place: usize) -> Option<usize> {
    let data = site.machines[place].disk.data.as_ref()?;
    Some(site.clusters[ORIGINAL_CLUSTER].with_id(data.member)?.url.place())
}

/// Moves the data to the host of its member. If that host has this one's data, the two are swapped. Starts nothing.
fn return_data(site: &mut Site, place: usize) -> bool {
    let Some(owner) = find_owner_of_data(site, place) else { return false };
    if owner == place || !site.machines[owner].up {
        return false;
    }
    site.stop(place);
    site.stop(owner);
    if find_owner_of_data(site, owner) != Some(place) {
        put_data_aside(site, owner);
    }
    let returned_data = site.machines[place].disk.data.take();
    site.machines[place].disk.data = std::mem::replace(&mut site.machines[owner].disk.data, returned_data);
    true
}

/// Stops etcd, and empties its data directory.
fn put_data_aside(site: &mut Site, place: usize) -> bool {
    if site.machines[place].disk.data.is_none() {
        return false;
    }
    site.stop(place);
    site.machines[place].disk.data = None;
    true
}

/// Writes twice the default quota into the inventory. Deleting keys would not help, since old revisions fill the database.
pub fn raise_quota(site: &mut Site) -> bool {
    const SETTING: &str = "  settings: { quota-backend-bytes: 4GiB }\n";
    if site.inventory.contains(SETTING) {
        return false;
    }
    for machine in &mut site.machines {
        if let Some(pod) = &mut machine.pod {
            pod.has_higher_quota = true;
            machine.facts = None;
        }
    }
    site.inventory = site.inventory.replace("etcd:\n", &format!("etcd:\n{SETTING}"));
    true
}
