//! The parts of a host that only edits concern: folders, sockets, certificates and the backup job.

use super::Workplace;
use super::workplace::HOSTS;
use crate::act::Step;
use crate::facts::observe;
use crate::host_files::HostFiles;
use crate::machine::{Machine, Stage};
use crate::network::addresses;
use model::cluster::HostNode;
use model::desired::next_record::Occasion;
use model::desired::{BackupJob, marks_unit};
use model::host::facts::{FileHealth, Neighbours};
use model::host::{BackupTimer, CertificateSource, HostFacts, HostLayout, SpecRecord, UNIT};
use model::inventory::Host;
use operations::tasks::HostTaskKind;
use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

/// Another program listens there on each host.
const TAKEN_PORT: u16 = 8008;

#[derive(Debug, Clone, Default)]
pub struct Extras {
    /// The folders that etcd-ha has filled, of those that an inventory can move.
    folders: BTreeSet<String>,
    /// The digest of the backup job.
    pub job: Option<String>,
    pub job_user: Option<String>,
    pub marks_unit: Option<String>,
}

/// A change of those.
#[derive(Debug, Clone)]
pub enum Extra {
    Folder(String),
    Job(Option<String>),
    MarksUnit(Option<String>),
}

impl Extras {
    pub fn change(&mut self, change: &Extra) {
        match change.clone() {
            Extra::Folder(path) => _ = self.folders.insert(path),
            Extra::Job(digest) => self.job = digest,
            Extra::MarksUnit(text) => self.marks_unit = text,
        }
    }
}

/// The steps that follow those of [`crate::act::steps`].
pub fn extra_steps(task: &HostTaskKind, node: &HostNode<'_>) -> Vec<Step> {
    let (host, inventory) = (node.host, node.cluster.inventory);
    let folder = |path: &str| vec![Step::Extra(Extra::Folder(path.to_owned()))];
    match task {
        HostTaskKind::PrepareHost(_) => folder(&host.paths.install),
        HostTaskKind::StageRelease(_) => {
            folder(&node.desired().expect("the task needs it").release_folder(host, node.facts))
        }
        HostTaskKind::Activate(_) => folder(&host.paths.bin),
        HostTaskKind::ScheduleBackups(task) => {
            let mut steps = Vec::new();
            if inventory.backup.rewind || !task.optional || task.occasion == Occasion::Rollback {
                steps.push(Step::Extra(Extra::MarksUnit(inventory.backup.rewind.then(|| marks_unit(&node.layout())))));
            }
            let job = node.cluster.local.backup_job.clone().required().expect("the task needs it");
            let digest = job.map(|job| BackupJob::digest(&job.files(inventory, host)));
            if digest.as_ref() != node.facts.backups.timer.as_ref().map(|timer| &timer.digest) {
                steps.extend(task.record(node).map(|record| Step::StoreSpecs(record.into())));
                steps.push(Step::Extra(Extra::Job(digest)));
            }
            steps
        }
        _ => Vec::new(),
    }
}

/// What an observation finds under the entry's `service` and `paths`. The member has the default unit, config and data.
fn observe_at_paths(machine: &Machine, host: &Host, place: usize) -> HostFacts {
    let (paths, disk) = (&host.paths, &machine.disk);
    if HostLayout::of(host).unit != UNIT {
        return HostFacts {
            neighbours: Neighbours {
                units: [(UNIT.to_owned(), machine.process.is_some())].into(),
                specs: disk.specs.iter().map(|record| SpecRecord::clone(record)).collect(),
                ..Neighbours::default()
            },
            ..observe(&Machine::default(), host, place)
        };
    }
    let mut facts = observe(machine, host, place);
    if paths.config != "/etc/etcd" {
        (
            facts.config.generations,
            facts.config.active,
            facts.config.environment,
            facts.config.previous,
            facts.config.previous_environment,
        ) = Default::default();
    }
    if paths.data != "/var/lib/etcd" {
        facts.data = None;
    } else if HostLayout::of(host).wal != "/var/lib/etcd/member/wal" {
        facts.data = Some(Default::default());
        facts.data_files.wal = FileHealth::Missing;
    }
    let folders = &disk.extras.folders;
    for missing in [&paths.install, &paths.bin].into_iter().filter(|path| !folders.contains(*path)) {
        facts.files.retain(|path, _| !path.starts_with(missing));
    }
    facts.releases.retain(|name, _| folders.contains(&format!("{}/releases/{name}", paths.install)));
    facts
}

fn add_network(facts: &mut HostFacts, machine: &Machine, host: &Host, place: usize) {
    let own = addresses(place).map(IpAddr::from);
    facts.network.addresses = own.into_iter().chain([Ipv4Addr::LOCALHOST.into()]).collect();
    facts.network.sources =
        (0..HOSTS).flat_map(|other| addresses(other).map(IpAddr::from).into_iter().zip(own)).collect();
    facts.network.sockets.insert((Ipv4Addr::UNSPECIFIED, TAKEN_PORT).into());
    if let Some(process) = machine.process.as_ref().filter(|process| process.stage >= Stage::Peers) {
        let text = &process.environment;
        facts.network.sockets.extend(
            [&text.client_urls, &text.peer_urls, &text.metrics_urls].into_iter().flatten().map(|url| url.socket()),
        );
    }
    let ports = [Some(host.client_port), Some(host.peer_port), host.metrics.map(|metrics| metrics.port)];
    facts.network.sockets.retain(|socket| ports.contains(&Some(socket.port())));
    facts.network.listening = facts.network.sockets.iter().map(SocketAddr::port).collect();
}

impl Workplace {
    pub fn observe(&self, machine: &Machine, host: &Host, place: usize) -> HostFacts {
        let (mut facts, disk) = (observe_at_paths(machine, host, place), &machine.disk);
        add_network(&mut facts, machine, host, place);
        if facts.config.active.is_some() {
            let texts = |files: Option<&HostFiles>| Some(files?.certificates.as_ref()?.texts.clone());
            facts.tls.certificates = texts(disk.files()).unwrap_or_default();
            facts.tls.previous_certificate = texts(disk.previous_files()).and_then(|mut texts| texts.remove("server"));
        }
        for file in host.tls.files.iter().flat_map(|_| self.authority.files_on(place)) {
            let certificates = pki::only_certificates(str::from_utf8(&file.content).unwrap());
            facts.tls.sources.insert(file.name.to_owned(), CertificateSource { sha256: file.sha256, certificates });
        }
        let read = HostLayout::of(host).setting_files.into_iter().filter(|file| !file.is_written);
        facts.path_problems.missing_files = read.map(|file| file.path).collect();
        facts.backups.timer = disk.extras.job.clone().map(|digest| BackupTimer {
            digest,
            user: disk.extras.job_user.clone(),
            ..BackupTimer::default()
        });
        facts.backups.marks_unit.clone_from(&disk.extras.marks_unit);
        facts.backups.notes_marks = facts.backups.marks_unit.is_some();
        facts
    }
}
