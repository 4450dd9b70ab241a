//! The building blocks of a broken cluster.

use crate::command::Command;
use crate::fault::{Fault, LoginFault, Trigger};
use crate::host_files::MAX_HOSTS;
use crate::machine::Machine;
use crate::member_list::ListChange;
use crate::site::Site;
use model::inventory::PeerScheme;
use operations::Data;

/// A host that no inventory has. Members that are added by hand get its address.
pub const SPARE: usize = MAX_HOSTS - 1;

#[derive(Clone, Copy)]
pub enum Breakage {
    /// Something happens to a host, which etcd-ha can repair.
    Damage(fn(&mut Site, usize)),
    /// Only a person can end it.
    Outside(fn(usize) -> Fault),
    /// A run is killed.
    Killed(fn(usize) -> Command, Trigger),
}

use Breakage::{Damage, Killed, Outside};

pub const BREAKAGES: [(&str, Breakage); 24] = [
    ("stopped", Damage(|site, host| site.stop(host))),
    ("all-stopped", Damage(|site, _| (0..MAX_HOSTS).for_each(|host| site.stop(host)))),
    ("crashed", Damage(|site, host| site.crash(host, "signal: killed"))),
    ("frozen", Damage(|site, host| site.machines[host].process.iter_mut().for_each(|process| process.frozen = true))),
    ("disabled", Damage(|site, host| site.machines[host].unit.enabled = false)),
    ("unit-deleted", Damage(|site, host| while_stopped(site, host, |machine| machine.disk.unit = None))),
    ("release-deleted", Damage(|site, host| while_stopped(site, host, |machine| machine.disk.releases.clear()))),
    ("data-gone", Damage(Site::lose_disk)),
    ("host-wiped", Damage(wipe)),
    ("database-damaged", Damage(damage_database)),
    ("old-copy", Damage(put_old_copy)),
    ("corrupt-alarm", Damage(|site, host| site.machines[host].alarm = true)),
    ("learner-added", Damage(|site, _| by_hand(site, ListChange::Add(SPARE, PeerScheme::Https), false))),
    ("voter-added", Damage(|site, _| by_hand(site, ListChange::Add(SPARE, PeerScheme::Https), true))),
    ("member-removed", Damage(remove_member)),
    ("power-off", Outside(Fault::PowerOff)),
    ("ssh-cut", Outside(Fault::CutOff)),
    ("peers-cut", Outside(Fault::Alone)),
    ("host-broken", Outside(Fault::Breaks)),
    ("restart-killed", Killed(|_| Command::Playbook("restart"), Trigger::Step(2))),
    ("reboot-killed", Killed(|_| Command::Playbook("reboot-all"), Trigger::Step(2))),
    ("move-killed", Killed(|host| Command::Replace { host, with: Some(SPARE - 1) }, Trigger::Step(8))),
    ("restore-killed-early", Killed(restore, Trigger::Step(7))),
    ("restore-killed-late", Killed(restore, Trigger::Stopped)),
];

/// The faults after which all members serve as before.
const LOGIN_FAULTS: [(&str, Breakage); 3] = [
    ("ssh-slow", Outside(|host| Fault::Login(host, LoginFault::SshIsSlow))),
    ("ssh-down", Outside(|host| Fault::Login(host, LoginFault::SshIsDown))),
    ("no-root", Outside(|host| Fault::Login(host, LoginFault::NoRoot))),
];

/// The faults of the cluster, and then those of the login.
pub fn all_faults() -> Vec<(&'static str, Breakage)> {
    [&BREAKAGES[..], &LOGIN_FAULTS].concat()
}

/// Returns the index in `all_faults` of the fault with this name.
pub fn index_of_fault(name: &str) -> usize {
    all_faults().iter().position(|(fault, _)| *fault == name).expect("the name of a fault")
}

fn restore(_: usize) -> Command {
    Command::Restore {
        data: Data::Backup { name: Some("latest".to_owned()), again: true, other_cluster: false },
        without: Vec::new(),
    }
}

/// Changes a host by hand, and starts its member again if it can.
fn while_stopped(site: &mut Site, host: usize, change: impl FnOnce(&mut Machine)) {
    site.stop(host);
    let machine = &mut site.machines[host];
    change(machine);
    machine.reload();
    machine.unit.enabled &= machine.disk.unit.is_some();
    if machine.up && machine.disk.unit.is_some() {
        site.launch(host);
    }
}

fn wipe(site: &mut Site, host: usize) {
    site.disks_lost += 1;
    site.machines[host].dependent.lose_member();
    while_stopped(site, host, |machine| machine.disk = Default::default());
}

fn damage_database(site: &mut Site, host: usize) {
    while_stopped(site, host, |machine| machine.disk.data.iter_mut().for_each(|data| data.damaged = true));
}

/// Unless two other members have all writes, that alone could lose some.
fn put_old_copy(site: &mut Site, host: usize) {
    if site
        .clusters
        .iter()
        .all(|cluster| cluster.voters().len() >= 3 && cluster.voters().iter().all(|voter| site.is_healthy(*voter)))
    {
        while_stopped(site, host, |machine| machine.disk.data.iter_mut().for_each(|data| data.log /= 2));
    }
}

fn remove_member(site: &mut Site, host: usize) {
    let members =
        site.cluster_of(host).map(|cluster| &site.clusters[cluster]).filter(|cluster| cluster.members.len() > 1);
    if let Some(id) = members.and_then(|cluster| cluster.at(host)).map(|member| member.id) {
        site.hand_over_leadership(host);
        site.advance(site.now + 50);
        by_hand(site, ListChange::Remove(id), false);
    }
}

/// `etcdctl member`, if etcd accepts it. The invariants are those of etcd-ha, not of its user.
fn by_hand(site: &mut Site, change: ListChange, votes: bool) {
    let (invariants, cluster) = (site.invariants.violation.take(), site.clients.written.map(|written| written.cluster));
    site.votes_at_once = votes;
    let _ = site.change_list(cluster, change);
    (site.invariants.violation, site.votes_at_once) = (invariants, false);
}
