//! The facts about a simulated host, as the same [`HostFacts`] that a real host provides.

use crate::found::as_found;
use crate::machine::{Data, Disk, Machine, Phase, Stage};
use crate::site::Site;
use etcd::identity::WalHead;
use model::desired::addresses::fence_address;
use model::host::facts::{ConfigFolder, Login, Mounts, Restores, Retirement, Service, Suspension, System, TlsFiles};
use model::host::{
    BINARIES, DataDir, FileKind, FileState, HostFacts, HostLayout, InstalledFile, InstalledFiles, InstalledKind,
    Process, Release, Space, UnitState,
};
use model::inventory::Host;
use std::sync::Arc;

pub fn observe(machine: &Machine, host: &Host, place: usize) -> HostFacts {
    let paths = &host.paths;
    let space = Space { free: 60 << 30, mount: "/".into(), in_memory: false, free_inodes: Some(16_000_000) };
    let disk = &machine.disk;
    let mut facts = HostFacts {
        unit: unit(machine, host),
        data: disk.visible_data().map(|data| DataDir { wal: wal(data), raft_snapshot: data.raft_snapshot }),
        releases: disk
            .releases
            .iter()
            .map(|(version, release)| {
                (version.clone(), Release { archive_sha256: release.archive_sha256.clone(), whole: true })
            })
            .collect(),
        system: System {
            kernel: "Linux".into(),
            machine: "x86_64".into(),
            machine_id: format!("machine{place}"),
            boot_id: boot_id(machine, place),
            clock: Some(1.8e9),
            clock_skew: Some(0.01),
            has_etcd_user: disk.prepared,
            booted_by_systemd: true,
            systemd: Some(252),
            ..System::default()
        },
        login: Login { uid: Some(0), ..Login::default() },
        mounts: Mounts {
            space: [&paths.install, &paths.config, &paths.data, &paths.bin]
                .map(|path| (path.clone(), space.clone()))
                .into(),
            ..Mounts::default()
        },
        config: ConfigFolder {
            generations: disk
                .generations
                .iter()
                .map(|(name, files)| (name.clone(), files.generation.clone()))
                .collect(),
            active: disk.active.clone(),
            fallback: disk.fallback.clone(),
            newer: disk.newer.clone(),
            previous: disk.previous.clone(),
            rolled_back: disk.rolled_back.as_ref().map(|digest| format!("0 {digest} failed")),
            environment: disk.files().map(|files| files.environment.text.clone()),
            previous_environment: disk.previous_files().map(|files| files.environment.text.clone()),
            specs: disk.specs.clone(),
            join: disk.join.clone(),
            ..ConfigFolder::default()
        },
        service: Service { unit_text: disk.unit.as_ref().map(|text| text.text.clone()), ..Service::default() },
        tls: TlsFiles {
            revoked: disk.files().map(|files| files.revoked.clone()).unwrap_or_default(),
            revocation_list: disk.files().map(|files| files.revocation_list.clone()).unwrap_or_default(),
            pki_record: disk.pki_record.clone(),
            ..TlsFiles::default()
        },
        retirement: Retirement {
            old_data: disk.retired,
            mark: (disk.data.is_none() && !disk.successors.is_empty()).then(|| "/mark".to_owned()),
            successors: disk.successors.clone(),
            ..Retirement::default()
        },
        restores: Restores { left_out: disk.left_out.clone(), ..Restores::default() },
        ..HostFacts::default()
    };
    if disk.data.is_some() && disk.active.is_none() && disk.is_under_new_system {
        facts.data_files.kept_disk = Some(model::host::facts::KeptDisk { owner: "4321:4321".into(), last_write: 0 });
    }
    if machine.has_firewall {
        let (open, addresses) = (disk.open_ports.clone(), [host.address.clone()].into());
        facts.firewall = model::host::HostFirewall { program: Some("ufw"), open, addresses, is_current: true };
    }
    if matches!(machine.unit.phase, Phase::Waiting | Phase::Failed) || machine.unit.restarts > 0 {
        facts.service.journal = machine.unit.journal.to_owned();
    }
    if let Some(process) = &machine.process {
        let generation = process.environment.digest.clone();
        let mut variables = process.environment.options.clone();
        variables.extend(process.fenced.then(|| format!("ETCD_LISTEN_CLIENT_URLS={}", fence_address(host).url())));
        facts.process = Some(Process { generation, variables });
        facts.runtime.pid = process.pid;
        facts.runtime.suspension = process.is_stopped_by_signal.then_some(Suspension::Signal);
        facts.runtime.holds_deleted_files = disk.is_data_unlinked;
        if process.stage >= Stage::Peers {
            facts.network.listening.insert(host.peer_port);
        }
        if process.stage >= Stage::Serves {
            facts.network.listening.insert(host.client_port);
        }
    }
    if let Some(interface) = &machine.interface {
        interface.add_to(&mut facts);
    }
    if machine.has_port_taken {
        facts.network.listening.insert(host.peer_port);
    }
    facts.service.connection_marks = disk.connection_marks.clone();
    files(&mut facts, disk, host);
    machine.dependent.add_to(&mut facts);
    disk.restores.add_to(&mut facts);
    if host.adopted.is_some() { as_found(machine, host, facts) } else { facts }
}

pub fn boot_id(machine: &Machine, place: usize) -> String {
    format!("boot{place}-{}", machine.boot)
}

/// The facts about a host, cached until it changes.
pub fn observed_facts(site: &mut Site, host: &Host, place: usize) -> Arc<HostFacts> {
    let machine = &mut site.machines[place];
    if let Some(workplace) = &site.workplace {
        // These also depend on the host's entry.
        return Arc::new(workplace.observe(machine, host, place));
    }
    let facts = machine.facts.clone().unwrap_or_else(|| Arc::new(observe(machine, host, place)));
    machine.facts.insert(facts).clone()
}

/// The member's files, one for each kind that the host has.
pub fn installed(disk: &Disk) -> InstalledFiles {
    let has_config = disk.generations.values().any(|files| files.generation.release().is_some());
    let kinds = [
        (InstalledKind::Unit, disk.unit.is_some()),
        (InstalledKind::Release, !disk.releases.is_empty()),
        (InstalledKind::Config, has_config || disk.specs.is_some() || disk.restores.notes().next().is_some()),
        (InstalledKind::Record, disk.active.is_some()),
        (InstalledKind::Data, disk.has_any_data()),
    ];
    let file =
        |(kind, is_there): (_, bool)| is_there.then(|| InstalledFile { kind, path: format!("/{kind:?}"), bytes: 1 });
    InstalledFiles { ours: kinds.into_iter().filter_map(file).collect(), others: Vec::new() }
}

fn unit(machine: &Machine, host: &Host) -> UnitState {
    let unit = &machine.unit;
    let ready = machine.stage() == Some(Stage::Ready);
    let (active, sub) = match unit.phase {
        Phase::Failed => ("failed", "failed"),
        Phase::Dead => ("inactive", "dead"),
        Phase::Waiting => ("activating", "auto-restart"),
        Phase::Running if ready => ("active", "running"),
        Phase::Running => ("activating", "start"),
    };
    let there = machine.disk.unit.is_some();
    UnitState {
        load: if there { "loaded" } else { "not-found" }.into(),
        active: active.into(),
        sub: sub.into(),
        result: if unit.failed.is_some() { "exit-code" } else { "success" }.into(),
        exit_status: unit.failed.unwrap_or_default(),
        main_pid: machine.process.as_ref().map_or(0, |process| process.pid),
        restarts: unit.restarts,
        enabled: if unit.enabled {
            "enabled"
        } else if there {
            "disabled"
        } else {
            ""
        }
        .into(),
        fragment: if there { HostLayout::of(host).unit_file() } else { String::new() },
        needs_reload: machine.needs_reload(),
        drop_ins: String::new(),
        dependents: Default::default(),
        started_at: unit.started * 1000,
        ready_at: unit.ready * 1000,
    }
}

fn files(facts: &mut HostFacts, disk: &Disk, host: &Host) {
    let (paths, layout) = (&host.paths, HostLayout::of(host));
    let state = |kind, mode, owner: &str| FileState { kind, mode, owner: owner.into() };
    if disk.prepared {
        let shared = [
            paths.install.clone(),
            format!("{}/releases", paths.install),
            paths.config.clone(),
            format!("{}/generations", paths.config),
        ];
        facts.files.extend(shared.map(|path| (path, state(FileKind::Folder, 0o755, "root:root"))));
        facts.files.insert(paths.data.clone(), state(FileKind::Folder, 0o700, "etcd:etcd"));
    }
    if let Some(text) = &disk.unit {
        let unit = FileKind::File { sha256: text.sha256.clone() };
        facts.files.insert(layout.unit_file(), state(unit, 0o644, "root:root"));
    }
    for name in BINARIES.iter().filter(|_| disk.active.is_some() && !disk.releases.is_empty()) {
        let link = FileKind::Link { target: format!("{}/bin/{name}", layout.active()) };
        facts.files.insert(format!("{}/{name}", paths.bin), state(link, 0o777, "root:root"));
    }
}

/// The head of a WAL file: its metadata and, if there ever was a leader, an entry of term 2.
fn wal(data: &Data) -> Vec<u8> {
    WalHead { member: data.member, cluster: data.cluster, had_leader: data.had_leader }.to_bytes()
}
