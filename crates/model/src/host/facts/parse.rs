//! The parser of a host's facts.

use super::sections::expand;
use crate::host::facts::{FileHealth, IN_MEMORY};
use crate::host::{
    BackupTimer, CertificateSource, DataDir, FileKind, FileState, HostFacts, HostRestore, OtherEtcd, OtherHost,
    Package, Process, Release, Space, SpecRecord, StartBlock, UnitState, decode, units_in,
};
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

impl HostFacts {
    /// Parses the answer of a host. The host is not trusted: invalid parts are left out, and the checks refuse what is
    /// missing.
    #[must_use]
    pub fn of(answer: &[u8]) -> Self {
        Self::since(None, answer)
    }

    /// Parses an answer that leaves out what the `earlier` facts have.
    pub fn since(earlier: Option<&Self>, answer: &[u8]) -> Self {
        let text = expand(answer);
        let mut facts = Self::default();
        if let Some(earlier) = earlier {
            facts.system.kernel.clone_from(&earlier.system.kernel);
            facts.system.machine.clone_from(&earlier.system.machine);
        }
        let (mut backup_files, mut checked) = (Vec::new(), None);
        let mut properties = BTreeMap::new();
        let mut process = Process::default();
        let mut digests = BTreeMap::new();
        let (mut layout, mut spaces) = (Vec::new(), Vec::new());
        let mut unpacked: BTreeMap<String, Vec<String>> = BTreeMap::new();
        let mut stamps = BTreeMap::new();
        for line in text.lines() {
            let (key, value) = line.split_once(' ').unwrap_or((line, ""));
            match key {
                "uname" => {
                    if let Some((kernel, machine)) = value.split_once(' ') {
                        (facts.system.kernel, facts.system.machine) = (kernel.to_owned(), machine.to_owned());
                    }
                }
                "machine-id" => facts.system.machine_id = value.to_owned(),
                "boot-id" => facts.system.boot_id = value.to_owned(),
                "clock" => facts.system.clock = value.parse().ok(),
                "uid" => facts.login.uid = value.parse().ok(),
                "missing" => facts.programs.missing_required.push(value.to_owned()),
                "lacks" => {
                    facts.programs.missing_optional.extend(["ss", "ip"].into_iter().find(|program| *program == value))
                }
                "has-kubeadm" => facts.programs.has_kubeadm = true,
                "installer" => facts.programs.installer = Some(value.to_owned()),
                "selinux" => facts.selinux.lacks_semanage = value != "semanage",
                "firewall" => facts.firewall.read(value),
                "label" => facts.selinux.labels.extend(selinux_type(value)),
                "default-label" => facts.selinux.default_labels.extend(selinux_type(value)),
                "boot-mount" => _ = facts.mounts.at_boot.insert(value.trim_end_matches('/').to_owned()),
                "account" => facts.system.has_etcd_user = true,
                "booted" => facts.system.booted_by_systemd = true,
                "systemd" => facts.system.systemd = value.split_ascii_whitespace().nth(1).and_then(|v| v.parse().ok()),
                "unit" => properties.extend(value.split_once('=')),
                "neighbour" => {
                    let neighbour = value.split_once(' ').map(|(unit, state)| (unit.to_owned(), state == "runs"));
                    facts.neighbours.units.extend(neighbour);
                }
                "running-service" => facts.neighbours.running_services.extend(units_in(value)),
                "other-etcd" => {
                    let parts: Vec<&str> = value.splitn(3, '|').collect();
                    if let [process, uses, group] = parts[..]
                        && let Ok(process) = process.parse()
                        && facts.neighbours.process.as_ref().is_none_or(|other| !other.uses_data)
                    {
                        facts.neighbours.process =
                            Some(OtherEtcd { process, uses_data: !uses.is_empty(), group: group.into() });
                    }
                }
                "incoming-snapshot" => facts.service.incoming_snapshot = value.parse().ok(),
                "work" => facts.service.work = value.parse().ok(),
                "generation" => process.generation = Some(value.to_owned()),
                "variable" => _ = process.variables.insert(value.to_owned()),
                "journal" => facts.service.journal = decode(value),
                "restore" | "restore.previous" => match HostRestore::read(key, value) {
                    Ok(restore) if key == "restore" => facts.restores.last = Some(restore),
                    Ok(restore) => facts.restores.previous = Some(restore),
                    Err(unread) => _ = facts.restores.unread.get_or_insert(unread),
                },
                "left-out" => facts.restores.left_out.extend(OtherHost::read(value)),
                "successors" => facts.retirement.successors.extend(OtherHost::read(value)),
                "dependents" => facts.service.stopped_dependents.extend(units_in(value)),
                "connection-mark" => facts.service.connection_marks.own = Some(value.to_owned()),
                "unmarked-host" => facts.service.connection_marks.has_unmarked_host = true,
                "stays-frozen" => facts.service.stays_frozen = true,
                "start-block" => facts.service.start_blocks.extend(StartBlock::from_word(value)),
                "destroyed" => facts.retirement.destroyed = true,
                "retired" => facts.retirement.mark = Some(value.to_owned()),
                "old-data" => facts.retirement.old_data = true,
                "restore-data" => facts.restores.has_data = true,
                "fenced" => facts.restores.fenced = true,
                "backup" => facts.backups.timer.get_or_insert_default().read(value),
                "marks-unit" => facts.backups.marks_unit = Some(decode(value)),
                "notes-marks" => facts.backups.notes_marks = true,
                "wal-files" => facts.data_files.wal_count = value.parse().unwrap_or_default(),
                "database-pages" => {
                    let size = database_size(value).unwrap_or_default();
                    facts.data_files.database_size = size.max(facts.data_files.database_size);
                }
                "without-wal" => facts.data_files.wal = FileHealth::Missing,
                "without-database" => facts.data_files.database = FileHealth::Missing,
                "exposed" => facts.path_problems.exposed = Some(value.to_owned()),
                "exposed-config" => {
                    (facts.path_problems.exposed, facts.path_problems.config_is_exposed) =
                        (Some(value.to_owned()), true)
                }
                "closed-own" => _ = facts.path_problems.closed_own_folders.insert(value.to_owned()),
                "closed" => _ = facts.path_problems.closed_parents.insert(value.to_owned()),
                "beside-log" => facts.path_problems.beside_log = Some(value.to_owned()),
                "ca-key" => {
                    facts.tls.ca_keys.extend(value.split_once(' ').map(|(ca, key)| (ca.to_owned(), key.to_owned())))
                }
                "not-owned" => facts.path_problems.not_owned = Some(value.to_owned()),
                "space-of" => layout.push(value.to_owned()),
                "space" => {
                    spaces.extend(space(value));
                    facts.mounts.at_boot.extend(value.split_once(" zfs ").map(|(_, mount)| mount.trim().to_owned()));
                }
                "input-logged" => facts.login.input_logged = true,
                "never-started" => facts.neighbours.never_started = Some(value.to_owned()),
                "replaces" => facts.service.replaces = Some(value.to_owned()),
                "hides-nothing" => facts.system.hides_nothing = true,
                "noexec" => _ = facts.mounts.noexec.insert(value.to_owned()),
                "package" => {
                    facts.programs.packages.extend(value.split_once(' ').and_then(|(by, name)| Package::new(by, name)))
                }
                "read-only" => facts.mounts.read_only.push(value.to_owned()),
                "stat" => {
                    if let Some((path, state, stamp)) = stat(value) {
                        stamps.insert(path.clone(), stamp);
                        facts.files.insert(path, state);
                    }
                }
                "sha256" => digests.extend(value.split_once("  ").map(|(digest, path)| (path, digest))),
                "backup-file" => backup_files.push(value),
                "checked" => checked = earlier,
                "layout" => facts.config.layout = value.parse().ok(),
                "rolled-back" => facts.config.rolled_back = Some(value.to_owned()),
                "missing-file" => _ = facts.path_problems.missing_files.insert(value.to_owned()),
                "closed-file" => _ = facts.path_problems.closed_files.insert(value.to_owned()),
                "odd" => facts.path_problems.non_regular_files.push(value.to_owned()),
                "unit-text" => facts.service.unit_text = Some(decode(value)),
                "environment" => facts.config.environment = Some(decode(value)),
                "certificate" => {
                    let certificate = value.split_once(' ').map(|(name, text)| (name.to_owned(), decode(text)));
                    facts.tls.certificates.extend(certificate);
                }
                "revoked" => {
                    facts.tls.revocation_list = data_encoding::BASE64.decode(value.as_bytes()).unwrap_or_default();
                    // The observation drops a NUL byte at the end of a file.
                    let whole = [&facts.tls.revocation_list[..], &[0]].concat();
                    if pki::revoked_serials(&facts.tls.revocation_list).is_none()
                        && pki::revoked_serials(&whole).is_some()
                    {
                        facts.tls.revocation_list = whole;
                    }
                    match pki::revoked_serials(&facts.tls.revocation_list) {
                        Some(serials) => facts.tls.revoked = serials,
                        // A damaged list must not pass for one without revocations.
                        None => facts.tls.revocation_list.clear(),
                    }
                }
                "pki-record" => facts.tls.pki_record.add(value),
                "source" => {
                    if let [name, sha256, text] = value.splitn(3, ' ').collect::<Vec<_>>()[..] {
                        let source = CertificateSource { sha256: sha256.to_owned(), certificates: decode(text) };
                        facts.tls.sources.insert(name.to_owned(), source);
                    }
                }
                "previous-environment" => facts.config.previous_environment = Some(decode(value)),
                "previous-certificate" => facts.tls.previous_certificate = Some(decode(value)),
                "specs" => facts.config.specs = Some(SpecRecord::read(&decode(value)).into()),
                "other-specs" => facts.neighbours.specs.push(SpecRecord::read(&decode(value))),
                "join" => facts.config.join = Some(decode(value)),
                // etcd chooses the names in there, so they are not printed.
                "data" => _ = facts.data.get_or_insert_with(DataDir::default),
                "wal" => {
                    let bytes = data_encoding::BASE64.decode(value.as_bytes()).unwrap_or_default();
                    facts.data.get_or_insert_with(DataDir::default).wal = bytes;
                }
                "raft-snapshot" => {
                    let index = value.strip_suffix(".snap").and_then(|name| name.split_once('-'));
                    let index = index.and_then(|(_term, index)| u64::from_str_radix(index, 16).ok());
                    facts.data.get_or_insert_with(DataDir::default).raft_snapshot = index.unwrap_or_default();
                }
                "release" => {
                    if let Some((version, line)) = value.split_once(' ') {
                        unpacked.entry(version.to_owned()).or_default().push(line.to_owned());
                    }
                }
                "listen" => {
                    let port = value.rsplit_once(':').and_then(|(_, port)| u16::from_str_radix(port, 16).ok());
                    facts.network.listening.extend(port);
                }
                "socket" => {
                    let own = value.split_ascii_whitespace().find_map(|word| word.rsplit_once(':'));
                    facts.network.listening.extend(own.and_then(|(_, port)| port.parse::<u16>().ok()));
                    facts.network.sockets.extend(own.and_then(socket));
                }
                "route" => {
                    facts.network.sources.extend(route(value));
                    facts.network.routed.extend(routed(value));
                    facts.network.addresses.extend(interface_address(value));
                }
                "former-route" => facts.network.former_routes.extend(former_route(value)),
                _ if key.starts_with("runtime-") => facts.runtime.read_fact(key, value),
                _ if key.starts_with("usage-") => facts.limits.read_fact(key, value),
                _ if key.starts_with("drop-in") => facts.service.drop_ins.read(key, value),
                _ => {
                    if let Some(key) = key.strip_prefix("started-") {
                        facts.service.started.get_or_insert_default().read(key, value);
                    } else if let Some(key) = key.strip_prefix("pod-") {
                        facts.service.pod.get_or_insert_default().read_fact(key, value);
                    } else if let Some(key) = key.strip_prefix("next-start-") {
                        facts.service.next_start.get_or_insert_default().read(key, value);
                    }
                }
            }
        }
        if let Some(earlier) = checked {
            (facts.system.systemd, facts.system.hides_nothing) = (earlier.system.systemd, earlier.system.hides_nothing);
            (facts.mounts.noexec, facts.programs.packages) =
                (earlier.mounts.noexec.clone(), earlier.programs.packages.clone());
        }
        if let Some(timer) = facts.backups.timer.as_mut().filter(|_| !backup_files.is_empty()) {
            let own = backup_files.iter().filter_map(|path| digests.get(path)?.get(..64));
            timer.digest = BackupTimer::digest_of(own);
        }
        for (path, digest) in digests {
            if let Some(FileState { kind: FileKind::File { sha256 }, .. }) = facts.files.get_mut(path) {
                *sha256 = digest.to_owned();
            }
        }
        generations(&mut facts);
        facts.mounts.space = layout.into_iter().zip(spaces).collect();
        facts.releases =
            unpacked.into_iter().filter_map(|(version, lines)| release(version, &lines, &stamps)).collect();
        if !facts.service.start_blocks.is_empty() {
            // A start that another unit has queued is about to fail.
            properties.remove("Job");
        }
        if facts.service.stays_frozen {
            // systemd shows the restart that it has given up as pending.
            properties.insert("ActiveState", "failed");
        }
        facts.unit = UnitState::parse(&properties);
        facts.limits.read_unit_properties(&properties);
        if facts.unit.runs() {
            facts.process = Some(process);
        }
        facts
    }
}

/// The size in bytes for `PAGE_SIZE PAGE_COUNT`.
fn database_size(line: &str) -> Option<u64> {
    let (page_size, page_count) = line.split_once(' ')?;
    page_size.parse::<u64>().ok()?.checked_mul(page_count.trim().parse().ok()?)
}

/// Finds the generations and the links to them among the files.
fn generations(facts: &mut HostFacts) {
    for (path, state) in &facts.files {
        if let Some((_, rest)) = path.split_once("/generations/") {
            if let Some((name, file)) = rest.split_once('/') {
                facts
                    .config
                    .generations
                    .entry(name.to_owned())
                    .or_default()
                    .files
                    .insert(file.to_owned(), state.clone());
            }
        } else if let FileKind::Link { target } = &state.kind
            && let Some(name) = target.strip_prefix("generations/")
        {
            let link = match path.rsplit('/').next() {
                Some("active") => &mut facts.config.active,
                Some("fallback") => &mut facts.config.fallback,
                Some("newer") => &mut facts.config.newer,
                Some("previous") => &mut facts.config.previous,
                _ => continue,
            };
            *link = Some(name.to_owned());
        }
    }
}

/// A release is intact if each binary still has the size, time and mode from its installation.
fn release(version: String, lines: &[String], stamps: &BTreeMap<String, String>) -> Option<(String, Release)> {
    let (archive_sha256, binaries) = lines.split_first()?;
    let stamp_of = |name: &str| {
        let end = format!("/releases/{version}/{name}");
        stamps.iter().find(|(path, _)| path.ends_with(&end)).map(|(_, stamp)| stamp.as_str())
    };
    let whole = !binaries.is_empty()
        && binaries.iter().all(|line| line.split_once(' ').is_some_and(|(name, stamp)| stamp_of(name) == Some(stamp)));
    Some((version, Release { archive_sha256: archive_sha256.clone(), whole }))
}

/// Parses a line of `df --output=avail,iavail,itotal,fstype,target -k`. The header has no numbers, and is left out.
fn space(line: &str) -> Option<Space> {
    let mut fields = line.split_ascii_whitespace().peekable();
    let free: u64 = fields.next()?.parse().ok()?;
    let free_inodes = fields.next()?.parse().ok();
    let all_inodes = fields.next_if(|field| *field == "-" || field.parse::<u64>().is_ok());
    // A file system without a limit of inodes has no free ones either.
    let has_inode_limit = all_inodes.is_some_and(|count| count != "0");
    let free_inodes = free_inodes.filter(|inodes| *inodes > 0 || has_inode_limit);
    let in_memory = IN_MEMORY.contains(&fields.next()?);
    Some(Space { free: free.saturating_mul(1024), mount: fields.next()?.to_owned(), in_memory, free_inodes })
}

/// Parses an address and a port as `ss` prints them: `*`, `[::1]` or `10.0.0.1%eth0`.
fn socket((address, port): (&str, &str)) -> Option<SocketAddr> {
    let address: IpAddr = match address.split('%').next()?.trim_matches(['[', ']']) {
        "*" => Ipv4Addr::UNSPECIFIED.into(),
        address => address.parse().ok()?,
    };
    Some(SocketAddr::new(address.to_canonical(), port.parse().ok()?))
}

/// Parses a line of `ip -o address show`: `2: eth0 inet 10.0.0.1/24 ...`.
fn interface_address(line: &str) -> Option<IpAddr> {
    let words: Vec<&str> = line.split_ascii_whitespace().take(4).collect();
    let [number, _, "inet" | "inet6", network] = words[..] else { return None };
    number.strip_suffix(':')?;
    network.split('/').next()?.parse().ok()
}

/// Parses a line of `ip -o route get` (ip-route(8)): the destination, and the address from which the host would
/// connect. An address of the host itself is its own source.
pub(super) fn route(line: &str) -> Option<(IpAddr, IpAddr)> {
    let own = line.strip_prefix("local ");
    let mut words = own.unwrap_or(line).split_ascii_whitespace();
    let to = words.next()?.parse().ok()?;
    let from = words.skip_while(|word| *word != "src").nth(1)?.parse().ok()?;
    Some((to, if own.is_some() { to } else { from }))
}

/// The destination of such a line, if another host passes the packets on.
pub(super) fn routed(line: &str) -> Option<IpAddr> {
    let mut words = line.split_ascii_whitespace();
    let to = words.next()?.parse().ok()?;
    let router: IpAddr = words.skip_while(|word| *word != "via").nth(1)?.parse().ok()?;
    (router != to).then_some(to)
}

/// Parses a line of `ip -o route show`: the destination, and the host's own address for connections to it.
pub(super) fn former_route(line: &str) -> Option<(IpAddr, Option<IpAddr>)> {
    let own = line.strip_prefix("local ");
    let to = own.unwrap_or(line).split_ascii_whitespace().next()?.parse().ok()?;
    Some((to, if own.is_some() { Some(to) } else { route(line).map(|(_, from)| from) }))
}

/// Parses a line of our `stat`: name, type, mode, owner, group, size, time and, for links, the quoted name and target.
/// Also returns the stamp that identifies a binary: size, time and mode.
fn stat(line: &str) -> Option<(String, FileState, String)> {
    let [path, kind, mode, owner, group, size, time, link] = line.splitn(8, '|').collect::<Vec<_>>()[..] else {
        return None;
    };
    let kind = match kind {
        "regular file" | "regular empty file" => FileKind::File { sha256: String::new() },
        "directory" => FileKind::Folder,
        "symbolic link" => {
            let target = link.split_once(" -> ").map(|(_, target)| target.trim_matches(['\'', '"']));
            FileKind::Link { target: target.unwrap_or_default().to_owned() }
        }
        _ => FileKind::Other,
    };
    let stamp = format!("{size} {time} {mode}");
    let mode = u32::from_str_radix(mode, 8).ok()?;
    Some((path.to_owned(), FileState { kind, mode, owner: format!("{owner}:{group}") }, stamp))
}

/// The path and the type in `CONTEXT PATH`.
fn selinux_type(value: &str) -> Option<(String, String)> {
    let (context, path) = value.split_once(' ')?;
    Some((path.to_owned(), context.split(':').nth(2)?.to_owned()))
}
