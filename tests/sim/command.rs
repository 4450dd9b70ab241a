//! The commands of a sequence, and how the user chooses the next one.

use crate::folder::Folder;
use crate::host_files::{MAX_HOSTS, address, name, place, place_of_name};
use crate::random::Random;
use crate::site::Site;
use crate::trust::onwards;
use backup::{Selection, Wanted};
use diagnosis::command::Command as Printed;
use model::desired::upgrade::Choice;
use model::host::Stage;
use model::inventory::{Inventory, with_host, without_host};
use model::kubernetes::Registry;
use operations::playbook::Playbook;
use operations::{CertificateAction, Data, Intent, NamedHost, Request, TakeOver};
use std::sync::Arc;

/// The commands that take no arguments. Users' copies of the playbook `rollback` run without the planning of that command.
const PLAIN: [Command; 8] = [
    Command::Playbook("restart"),
    Command::Rollback,
    Command::Playbook("rollback"),
    Command::Playbook("start"),
    Command::Playbook("drill"),
    Command::Playbook("reboot"),
    Command::Playbook("reboot-all"),
    Command::Playbook("reboot-if-required"),
];

/// Hosts are given by their places.
#[derive(Debug, Clone)]
pub enum Command {
    Deploy {
        prune: bool,
    },
    /// A deploy on these hosts only.
    DeployOn(Vec<usize>),
    Upgrade(String),
    Playbook(&'static str),
    /// A playbook on these hosts only.
    PlaybookOn(&'static str, Vec<usize>),
    Maintain,
    Rollback,
    RollbackLastApplied,
    Repair,
    /// The same with `--take-over`.
    TakingOver(Box<Command>),
    /// A command with `--discard-writes`.
    Discarding(Box<Command>),
    /// One key of the newest backup.
    PutBack,
    Certificates(CertificateAction),
    /// The beginning of a rotation, with an outage.
    NewCa,
    /// All members, or this one.
    Stop(Option<usize>),
    Destroy {
        data: bool,
    },
    Remove {
        host: usize,
        forget: bool,
    },
    Replace {
        host: usize,
        with: Option<usize>,
    },
    Restore {
        data: Data,
        without: Vec<usize>,
    },
}

pub fn places(site: &Site, inventory: &Inventory) -> Vec<usize> {
    inventory.hosts.iter().map(|host| site.addresses.place_of(&host.address)).collect()
}

impl Command {
    /// The request that the command line makes of it.
    pub fn request(&self, mut inventory: Arc<Inventory>, nonce: u64) -> Request {
        let playbook = |name| Playbook::built_in(name).unwrap();
        let named = |place: usize| {
            let address = inventory.host(&name(place)).map_or_else(|| address(place), |host| host.address.clone());
            NamedHost { name: name(place), address: Some(address) }
        };
        let limit = match self {
            Self::Stop(Some(host)) | Self::Replace { host, with: None } => vec![name(*host)],
            Self::DeployOn(hosts) | Self::PlaybookOn(_, hosts) => hosts.iter().copied().map(name).collect(),
            _ => Vec::new(),
        };
        let intent = match self.clone() {
            Self::Deploy { .. } | Self::DeployOn(_) | Self::Upgrade(_) => Intent::Deploy {
                playbook: playbook("deploy"),
                upgrade: Choice::default(),
                prune: matches!(self, Self::Deploy { prune: true }),
            },
            Self::TakingOver(command) => {
                return Request { take_over: TakeOver::Rolling, ..command.request(inventory, nonce) };
            }
            Self::Discarding(command) => return Request { discards_writes: true, ..command.request(inventory, nonce) },
            Self::Maintain => Intent::Maintain,
            Self::Playbook(name) | Self::PlaybookOn(name, _) => Intent::Playbook(playbook(name)),
            Self::Rollback => Intent::Rollback { last_applied: false },
            Self::RollbackLastApplied => Intent::Rollback { last_applied: true },
            Self::Repair => Intent::Repair,
            Self::PutBack => Intent::PutBack(Wanted {
                values: backup::Values::Backup("latest".to_owned()),
                selection: Selection { prefix: b"key".to_vec(), namespace: None, registry: Registry::default() },
                overwrite: false,
                until_revision: None,
                other_cluster: false,
                other_encryption: false,
            }),
            Self::Certificates(action) => Intent::Certificates { action, allow_outage: false },
            Self::NewCa => Intent::Certificates { action: CertificateAction::Rotate, allow_outage: true },
            Self::Stop(_) => Intent::Stop,
            Self::Destroy { data } => Intent::Destroy { data },
            Self::Remove { host, forget } => Intent::Remove { host: named(host), forget },
            Self::Replace { host, with } => Intent::Replace { host: name(host), with: with.map(named) },
            Self::Restore { data, without } => {
                let hosts = &mut Arc::make_mut(&mut inventory).hosts;
                let without =
                    hosts.extract_if(.., |host| without.iter().any(|place| name(*place) == host.name)).collect();
                Intent::Restore { data, without }
            }
        };
        Request {
            inventory,
            limit,
            intent,
            take_over: TakeOver::No,
            cuts_off_clients: false,
            may_disable_auth: false,
            new_cluster: false,
            discards_writes: false,
            as_inventory: false,
            keeps_backup_users: false,
            discards_v2_keys: false,
            dry_run: false,
            nonce,
        }
    }

    /// The command as the user reads it from the screen.
    pub fn printed(command: &Printed) -> Self {
        match command {
            Printed::Rotate(stage) => Self::Certificates(onwards(Folder::Rotating(*stage)).expect("it is under way")),
            _ => Self::read(command.line("prod.yaml").trim_start_matches("etcd-ha ")),
        }
    }

    /// Reads the arguments of a command that the program has printed.
    pub fn read(arguments: &str) -> Self {
        if let Some(rest) = arguments.strip_suffix(" --take-over") {
            return Self::TakingOver(Self::read(rest).into());
        }
        if let Some(rest) = arguments.strip_suffix(" --discard-writes") {
            return Self::Discarding(Self::read(rest).into());
        }
        if arguments == "certs rotate-ca -i prod.yaml --allow-outage" {
            return Self::NewCa;
        }
        let mut words: Vec<&str> = arguments.split(' ').collect();
        assert_eq!(words.drain(1..3).next(), Some("-i"));
        let value = |flag: &str| words.iter().skip_while(|word| **word != flag).nth(1).copied();
        let host = |word: &str| match word.split_once('=') {
            Some((_, address)) => place(address),
            None => place_of_name(word),
        };
        let without = value("--without").iter().flat_map(|hosts| hosts.split(',')).map(host).collect();
        let data = match words[..] {
            ["deploy"] => return Self::Deploy { prune: false },
            ["deploy", "--prune"] => return Self::Deploy { prune: true },
            ["deploy", "--limit", hosts] => return Self::DeployOn(hosts.split(',').map(host).collect()),
            ["upgrade", version] => return Self::Upgrade(version.to_owned()),
            ["stop"] => return Self::Stop(None),
            ["stop", "--limit", word] => return Self::Stop(Some(host(word))),
            ["start"] => return Self::Playbook("start"),
            ["start", "--limit", hosts] => return Self::PlaybookOn("start", hosts.split(',').map(host).collect()),
            ["restart"] => return Self::Playbook("restart"),
            ["restart", "--limit", hosts] => return Self::PlaybookOn("restart", hosts.split(',').map(host).collect()),
            ["maintain"] => return Self::Maintain,
            ["replace", old, "--with", new] => return Self::Replace { host: host(old), with: Some(host(new)) },
            ["destroy"] => return Self::Destroy { data: false },
            ["repair"] => return Self::Repair,
            ["rollback"] => return Self::Rollback,
            ["rollback", "--last-applied"] => return Self::RollbackLastApplied,
            ["remove", word] => return Self::Remove { host: host(word), forget: false },
            ["replace", word] => return Self::Replace { host: host(word), with: None },
            ["recover", ..] => Data::Survivor { from: value("--from").map(str::to_owned) },
            ["restore", "--undo", ..] => Data::Before { allow_outage: false },
            ["restore", "--continue", ..] => Data::Backup { name: None, again: false, other_cluster: false },
            ["restore", "FILE", ..] => Data::Backup {
                name: Some("latest".to_owned()),
                again: words.contains(&"--again"),
                other_cluster: false,
            },
            ["restore", name, ..] if !name.starts_with("--") => {
                Data::Backup { name: Some(name.to_owned()), again: words.contains(&"--again"), other_cluster: false }
            }
            _ => panic!("the simulation does not know `{arguments}`"),
        };
        Self::Restore { data, without }
    }

    /// Mostly a command that suits the state of the site, and sometimes any. The user may edit the inventory for it.
    pub fn choose(site: &mut Site, inventory: &Inventory, random: &mut Random) -> Self {
        let hosts = places(site, inventory);
        let others: Vec<usize> = (0..MAX_HOSTS).filter(|place| !hosts.contains(place)).collect();
        let (host, other) = (random.pick(&hosts), others.get(random.below(others.len())).copied());
        let is_gone = |place: &usize| !site.is_reached(*place);
        let is_left_out = |place: &usize| is_gone(place) || site.clients.abandoned.contains(place);
        let mut without: Vec<usize> = hosts.iter().copied().filter(is_left_out).collect();
        without.truncate(if random.percent(90) { hosts.len() - 1 } else { 0 });
        let restore = |data| Self::Restore { data, without: without.clone() };
        let backup = Some(site.backups[random.below(site.backups.len())].name.clone());
        let of_backup = |name, again| restore(Data::Backup { name, again, other_cluster: false });
        let undo = restore(Data::Before { allow_outage: random.percent(30) });
        let recover =
            restore(Data::Survivor { from: (random.percent(15) && !without.contains(&host)).then(|| name(host)) });
        let left_out = hosts.iter().flat_map(|host| &site.machines[*host].disk.left_out).next();
        let left_out = left_out.map(|host| place(&host.address));
        let has_restore = hosts.iter().any(|host| site.machines[*host].disk.restores.last.is_some());
        let mut choices = match random.percent(80) {
            true if is_restoring(site, &hosts) => vec![of_backup(None, false), undo, of_backup(backup, true), recover],
            true if !serves_on(site, &hosts) => {
                vec![
                    recover.clone(),
                    recover,
                    of_backup(backup, false),
                    Self::Playbook("start"),
                    Self::Deploy { prune: false },
                ]
            }
            true if has_restore && random.percent(50) => {
                let retire = left_out.map(|host| Self::Remove { host, forget: is_gone(&host) });
                [undo.clone(), undo, restore(Data::Current)].into_iter().chain(retire).collect()
            }
            _ => vec![
                Self::Deploy { prune: false },
                Self::Deploy { prune: false },
                Self::Deploy { prune: true },
                PLAIN[random.below(PLAIN.len())].clone(),
                PLAIN[random.below(PLAIN.len())].clone(),
                Self::Stop(random.percent(50).then_some(host)),
                if random.percent(50) { Self::Destroy { data: random.percent(50) } } else { undo },
                Self::Remove { host, forget: false },
                Self::Replace {
                    host: hosts.iter().copied().find(|host| site.has_lost_data(*host)).unwrap_or(host),
                    with: None,
                },
                Self::Replace { host, with: other },
                of_backup(backup.clone(), false),
                of_backup(backup, true),
                recover,
                Self::PutBack,
            ],
        };
        let command = choices.swap_remove(random.below(choices.len()));
        let text = &site.inventory;
        let edited = match (&command, random.below(6)) {
            // An inventory with only empty hosts would be that of a new cluster.
            (Self::Deploy { prune: true }, 0..=3)
                if hosts.iter().any(|own| *own != host && site.machines[*own].served) =>
            {
                without_host(text, &name(host))
            }
            (Self::Deploy { .. }, 0 | 1) => other.and_then(|other| with_host(text, &name(other), &address(other))),
            (Self::Deploy { .. }, 2) => {
                Some(text.replace("3.5.37", "3.6.14").replace("3.5.30", random.pick(&["3.5.37", "3.6.14"])))
            }
            (Self::Deploy { .. } | Self::Restore { .. }, 3) if !text.contains("settings") => {
                Some(text.replace("hosts:", "  settings: { heartbeat-interval: 150 }\nhosts:"))
            }
            _ => None,
        };
        site.inventory = edited.unwrap_or_else(|| text.clone());
        command
    }
}

/// Whether a restore or an undo has stopped a member on one of these hosts, and is not complete there.
pub fn is_restoring(site: &Site, hosts: &[usize]) -> bool {
    let stage = |host: &usize| site.machines[*host].disk.restores.notes().next().map(|note| note.stage);
    hosts.iter().filter_map(stage).any(|stage| stage >= Stage::Stopped && !matches!(stage, Stage::Done | Stage::Undone))
}

/// Whether clients are served on one of these hosts.
pub fn serves_on(site: &Site, hosts: &[usize]) -> bool {
    (0..site.clusters.len()).any(|cluster| site.endpoints(cluster).any(|place| hosts.contains(&place)))
}
