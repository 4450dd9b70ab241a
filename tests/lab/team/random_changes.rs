//! Three controllers take turns at random changes. `ETCD_HA_TEAM_CHANGES` sets their number, and `ETCD_HA_TEAM_SEED` chooses others.

use super::application::Application;
use super::colleague::{Colleague, move_ca_to_repository};
use crate::members::{Members, node};
use crate::site::{Inventory, Site};
use rand::rngs::StdRng;
use rand::seq::SliceRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::Value;

const WIPE: &str = "systemctl stop etcd
    rm -rf /etc/etcd /etc/etcd-ha.d /opt/etcd /var/lib/etcd /etc/systemd/system/etcd.service; systemctl daemon-reload";
/// The hosts that never leave, so that every client keeps an endpoint. Hosts 3 and 4 come and go.
const LASTING_HOSTS: [usize; 2] = [1, 2];

#[derive(Debug, Clone, Copy)]
enum Change {
    Setting,
    ExtraName,
    AddHost,
    RemoveHost,
    ReplaceHost,
    Renew,
    Issue,
    Connect,
    Revoke,
    Rollback,
    Repair,
    Restart,
    Backup,
}

impl Change {
    const ALL: [Self; 13] = [
        Self::Setting,
        Self::ExtraName,
        Self::AddHost,
        Self::RemoveHost,
        Self::ReplaceHost,
        Self::Renew,
        Self::Issue,
        Self::Connect,
        Self::Revoke,
        Self::Rollback,
        Self::Repair,
        Self::Restart,
        Self::Backup,
    ];
}

/// The controllers, and what their cluster should be like.
struct Team<'a> {
    site: &'a Site,
    /// The first makes the present change, and the others check it.
    colleagues: [Colleague<'a>; 3],
    random: StdRng,
    /// The changes that have not had their turn in this round, so that each kind occurs.
    waiting_changes: Vec<Change>,
    pki_section: String,
    hosts: Vec<usize>,
    snapshot_count: u64,
    /// The further names of the first host.
    extra_names: Vec<String>,
    revocable_clients: Vec<String>,
}

pub fn three_controllers_share_only_the_inventory_and_the_ca() {
    let change_count = read_number("ETCD_HA_TEAM_CHANGES", 30);
    let seed = read_number("ETCD_HA_TEAM_SEED", 1);
    let site = Site::up(4).with_release();
    let mut team = Team::deploy_cluster(&site, seed);
    let application = Application::set_up(&site, &team.colleagues[0], "outside");
    let endpoints = Members { hosts: LASTING_HOSTS.to_vec(), pki: application.folder.clone(), ..Members::of(&site, 3) };
    let writer = endpoints.writer("outside/ledger");

    for step in 0..change_count {
        team.colleagues.shuffle(&mut team.random);
        if step == change_count / 2 {
            team.run("etcdctl auth enable");
        }
        let change = team.draw_change();
        eprintln!("seed {seed}, step {step}: {change:?} by {}", team.colleagues[0].name);
        team.make_change(change, step);
        team.colleagues[2].run("plan --prune --detailed-exitcode").exits(0);
        team.members().assert_variable("ETCD_SNAPSHOT_COUNT", Some(&team.snapshot_count.to_string()));
        application.assert_is_served_by(&team.hosts);
    }

    // The last checks call with the members' certificates, which belong to no user.
    team.run("etcdctl auth disable");
    eprintln!("all {} acknowledged writes are there", writer.stop());
    team.members().assert_healthy();
}

fn read_number(variable: &str, default: u64) -> u64 {
    std::env::var(variable).map_or(default, |text| text.parse().unwrap())
}

/// Returns the sorted changes of a colleague's plan. Leaves out the snapshot, whose path depends on the home and the time.
fn list_planned_changes(colleague: &Colleague<'_>) -> Vec<String> {
    let plan = colleague.run("plan --prune --no-snapshot --detailed-exitcode -o json").exits(10);
    let mut changes = Vec::new();
    for line in plan.stdout.lines() {
        let mut event: Value = serde_json::from_str(line).unwrap();
        if event["event"] == "change_pending" || event["event"] == "key_pending" {
            event["time"] = Value::Null;
            changes.push(event.to_string());
        }
    }
    assert!(!changes.is_empty(), "{}", plan.report());
    changes.sort();
    changes
}

impl<'a> Team<'a> {
    /// Deploys three members, and creates three controllers without a PKI folder.
    fn deploy_cluster(site: &'a Site, seed: u64) -> Self {
        site.write(&site.inventory(1..=3));
        site.run("deploy").exits(0);
        let pki_section = move_ca_to_repository(site, 3).sections;
        Self {
            site,
            colleagues: ["alice", "bob", "carol"].map(|name| Colleague::with_key(site, name)),
            random: StdRng::seed_from_u64(seed),
            waiting_changes: Vec::new(),
            pki_section,
            hosts: vec![1, 2, 3],
            snapshot_count: 1000,
            extra_names: Vec::new(),
            revocable_clients: Vec::new(),
        }
    }

    fn members(&self) -> Members<'a> {
        Members { hosts: self.hosts.clone(), ..Members::of(self.site, 3) }
    }

    fn find_spare_host(&self) -> Option<usize> {
        (1..=4).find(|host| !self.hosts.contains(host))
    }

    fn is_possible(&self, change: Change) -> bool {
        match change {
            Change::AddHost | Change::ReplaceHost => self.find_spare_host().is_some(),
            Change::RemoveHost => self.find_spare_host().is_none(),
            Change::Revoke => !self.revocable_clients.is_empty(),
            _ => true,
        }
    }

    /// Takes the first waiting change that is possible. If there is none, adds a round of all changes in random order.
    fn draw_change(&mut self) -> Change {
        loop {
            if let Some(index) = self.waiting_changes.iter().position(|change| self.is_possible(*change)) {
                return self.waiting_changes.remove(index);
            }
            let mut round = Change::ALL;
            round.shuffle(&mut self.random);
            self.waiting_changes.extend(round);
        }
    }

    /// Makes one change. `step` gives new names their number.
    fn make_change(&mut self, change: Change, step: u64) {
        match change {
            Change::Setting => self.raise_setting(),
            Change::ExtraName => {
                self.extra_names.push(format!("name{step}.lab.test"));
                self.deploy_edit();
            }
            Change::AddHost => {
                let new_host = self.find_spare_host().unwrap();
                self.hosts.push(new_host);
                self.deploy_edit();
            }
            Change::RemoveHost => {
                let old_host = self.hosts.remove(LASTING_HOSTS.len());
                self.deploy_edit();
                self.site.lab.read(&node(old_host), WIPE);
            }
            Change::ReplaceHost => self.replace_last_host(),
            Change::Renew => self.run("certs renew"),
            Change::Issue => self.add_client("certs issue", step),
            Change::Connect => self.add_client("connect client --prefix apps/ --all-keys", step),
            Change::Revoke => {
                let client = self.revocable_clients.remove(0);
                self.run(&format!("certs revoke {client}"));
            }
            Change::Rollback => self.roll_back_edit_of_colleague(),
            Change::Repair => {
                let index = self.random.random_range(0..self.hosts.len());
                self.site.lab.read(&node(self.hosts[index]), WIPE);
                self.run_sometimes_frozen("repair");
            }
            Change::Restart => self.run_sometimes_frozen("restart"),
            Change::Backup => self.run_sometimes_frozen("backup"),
        }
    }

    fn raise_setting(&mut self) {
        self.snapshot_count += 1;
        self.deploy_edit();
    }

    fn add_client(&mut self, command: &str, step: u64) {
        let name = format!("app{step}");
        self.run(&format!("{command} --name {name}"));
        self.revocable_clients.push(name);
    }

    fn replace_last_host(&mut self) {
        let new_host = self.find_spare_host().unwrap();
        let old_host = self.hosts.pop().unwrap();
        let address = self.site.lab.name(new_host);
        self.run_sometimes_frozen(&format!("replace {} --with {}={address}", node(old_host), node(new_host)));
        self.hosts.push(new_host);
        self.write_inventory();
        self.site.lab.read(&node(old_host), WIPE);
    }

    /// One colleague deploys an edit. Another one deploys the same inventory, and then rolls the edit back.
    fn roll_back_edit_of_colleague(&mut self) {
        self.raise_setting();
        self.colleagues.swap(0, 1);
        self.run_sometimes_frozen("deploy");
        self.run_sometimes_frozen("rollback");
        self.snapshot_count -= 1;
        self.write_inventory();
    }

    fn write_inventory(&self) {
        let mut inventory = Inventory {
            settings: format!("snapshot-count: {}", self.snapshot_count),
            sections: self.pki_section.clone(),
            ..self.site.inventory(self.hosts.iter().copied())
        };
        if !self.extra_names.is_empty() {
            inventory.hosts[0].2 = format!("extra_names: [{}]", self.extra_names.join(", "));
        }
        self.site.write(&inventory);
    }

    /// Writes the inventory, checks that two colleagues get the same plan, and deploys.
    fn deploy_edit(&mut self) {
        self.write_inventory();
        assert_eq!(list_planned_changes(&self.colleagues[0]), list_planned_changes(&self.colleagues[1]));
        self.run_sometimes_frozen("deploy --prune");
    }

    /// Has the first colleague run a command, which must succeed.
    fn run(&self, words: &str) {
        self.colleagues[0].run(words).exits(0);
    }

    /// Runs a command, in half of the cases with `--frozen-pki`. The PKI folder must then stay as it is.
    fn run_sometimes_frozen(&mut self, words: &str) {
        if self.random.random_bool(0.5) {
            self.run(&format!("{words} --yes"));
            return;
        }
        let folder_before = self.colleagues[0].list_pki_folder();
        self.run(&format!("{words} --yes --frozen-pki"));
        assert_eq!(self.colleagues[0].list_pki_folder(), folder_before, "`{words}` has written a frozen folder");
    }
}
