//! A member's systemd unit.

use crate::host::{HostFacts, HostLayout, MARK, USER, enter_own};
use crate::inventory::{Hardening, Host};

/// The limit of open files. Every client connection is one.
pub const OPEN_FILES: u64 = 65_536;

/// The line of a unit before those of the inventory.
const EXTRA: &str = "# From the inventory's `unit`.\n";

/// The line of a unit in the place of the settings that hide files.
const MINIMAL: &str = "# `hardening: minimal`: etcd sees all files that its user may read.\n";

/// The first line of the settings that keep root from reading another user's files.
const EXPOSED: &str =
    "# Another user can replace the config folder, and with it the environment of the commands that root runs.\n";

/// The unit file for a host with these facts. Once a unit distrusts the path of its config folder, it keeps doing so.
#[must_use]
pub fn unit_on(host: &Host, facts: &HostFacts) -> String {
    if let Some(kept) = &host.kept_unit {
        return kept.clone();
    }
    let text = unit(host);
    if !facts.path_problems.config_is_exposed
        && !facts.service.unit_text.as_deref().is_some_and(|deployed| deployed.contains(EXPOSED))
    {
        return text;
    }
    let (layout, config) = (HostLayout::of(host), &host.paths.config);
    let (enter, copy) = (enter_own(config, "active/etcd.conf"), format!("/run/etcd-ha-{}.conf", host.service));
    let (last_file, join) = (format!("EnvironmentFile=-{}\n", layout.fence_file()), layout.join_file());
    let settings = format!(include_str!("exposed.conf"), enter = enter, copy = copy, config = config);
    text.replace(&last_file, &[&last_file, EXPOSED, &settings].concat()).replace(
        &format!("[ ! -e {join} ] || {{ rm {join} && sync {config}; }}"),
        &format!("[ ! -e {join} ] || {{ {enter} && rm join && sync .; }}"),
    )
}

/// The unit file of a member whose config folder only root can replace.
#[must_use]
pub fn unit(host: &Host) -> String {
    let (layout, paths) = (HostLayout::of(host), &host.paths);
    let data: Vec<&str> = [&paths.data].into_iter().chain(&paths.wal).map(String::as_str).collect();
    let mut mount_points: Vec<&str> = data.iter().flat_map(|path| parents(path)).collect();
    mount_points.dedup();
    let mounts: Vec<String> = mount_points.iter().map(|path| mount_unit(path)).collect();
    let mut text = format!(
        include_str!("etcd.service"),
        mark = MARK,
        user = USER,
        open_files = OPEN_FILES,
        locked_memory = locked_memory(host),
        config = paths.config,
        active = layout.active(),
        join = layout.join_file(),
        fence = layout.fence_file(),
        wal = layout.wal,
        database = format_args!("{}/member/snap/db", paths.data),
        client_port = host.client_port,
        no_wal = if paths.wal.is_none() { " ETCD_WAL_DIR" } else { "" },
        logs = logs_directory(host),
        owner = host.adopted.map(|_| give_data(host, &format!("{USER}:{USER}"))).unwrap_or_default(),
        extra = host
            .unit
            .iter()
            .fold(if host.unit.is_empty() { "" } else { EXTRA }.to_owned(), |all, line| all + line + "\n"),
        data = data.join(" or "),
        hidden = hidden(host.hardening, &data.join(" ")),
        mounts = mounts.join(" "),
        mount_points = mount_points.join(" "),
    );
    // `ProtectHome=` would hide these paths from the process.
    if [&paths.data, &paths.config, &paths.bin, &paths.install].iter().any(|path| below_home(path)) {
        text = text.replace("ProtectHome=yes\n", "# ProtectHome=: paths of this member are below a home folder.\n");
    }
    text
}

pub(super) fn hardening_of(unit: &str) -> Hardening {
    if unit.contains(MINIMAL) { Hardening::Minimal } else { Hardening::Full }
}

/// The inventory's lines in a unit file.
pub(super) fn extra_lines(unit: &str) -> Vec<String> {
    let lines = unit.split_once(EXTRA).unwrap_or_default().1.lines();
    lines.take_while(|line| !line.is_empty()).map(str::to_owned).collect()
}

/// The lines of a unit that give the data to `user:group` before each start. Until it ends, a process of another user makes new files.
#[must_use]
pub fn give_data(host: &Host, owner: &str) -> String {
    let command = give_data_command(host, owner).replace('$', "$$");
    format!("# The data may belong to the user of another unit.\nExecStartPre=+/bin/sh -c '{command}'\n")
}

/// The lines of a unit that give the log files to `user:group` before each start, after ours has had them.
#[must_use]
pub fn give_logs(host: &Host, owner: &str) -> String {
    let line = |file: &String| {
        let folder = file.rsplit_once('/').unwrap_or_default().0;
        let find = r#"find . -maxdepth 1 ! -type l "(" -name . -o -links 1 ")""#;
        format!(
            r#"ExecStartPre=-+/bin/sh -c 'cd -P {folder} && [ "$$PWD" = {folder} ] && {find} -exec chown -h {owner} {{}} +'"#
        ) + "\n"
    };
    let is_plain = |file: &&String| file.chars().all(|c| c.is_ascii_alphanumeric() || "/._-".contains(c));
    HostLayout::of(host).logs.iter().filter(is_plain).map(line).collect()
}

/// The shell command that gives the data to `user:group`. It follows no link, since another user may control the folders.
#[must_use]
pub fn give_data_command(host: &Host, owner: &str) -> String {
    give_command(host, owner, "member wal fixtures")
}

/// The same for these entries of the data folders.
#[must_use]
pub fn give_command(host: &Host, owner: &str, entries: &str) -> String {
    let folders: Vec<&str> = [&host.paths.data].into_iter().chain(&host.paths.wal).map(String::as_str).collect();
    let user = owner.split(':').next().unwrap_or_default();
    format!(
        r#"for folder in {}; do cd -P "$folder" && [ "$PWD" = "$folder" ] || continue; chown {owner} .; chmod 700 .; "#,
        folders.join(" ")
    ) + &format!(
        r#"for own in {entries}; do [ ! -d $own ] || find $own ! -type l ! -user {user} "(" -type d -o -links 1 ")" "#
    ) + &format!("-execdir chown -h {owner} {{}} +; done; done")
}

/// The settings that hide the rest of the system from etcd. systemd needs a mount namespace for them.
fn hidden(hardening: Hardening, data: &str) -> String {
    match hardening {
        Hardening::Full => format!(include_str!("hidden.conf"), data = data),
        Hardening::Minimal => MINIMAL.to_owned(),
    }
}

/// With `memory-mlock`, etcd locks its whole database into memory, and exits at systemd's usual limit.
fn locked_memory(host: &Host) -> &'static str {
    let locks = host.settings.iter().any(|(name, value)| name.ends_with("memory-mlock") && value == "true");
    if locks { "LimitMEMLOCK=infinity\n" } else { "" }
}

/// The path and all its parent folders except the root: `/var`, `/var/lib`, `/var/lib/etcd`.
fn parents(path: &str) -> Vec<&str> {
    let ends = path.char_indices().skip(1).filter(|(_, c)| *c == '/').map(|(end, _)| end);
    ends.chain([path.len()]).map(|end| &path[..end]).collect()
}

/// The name of the mount unit for a path (systemd.unit(5), "String Escaping for Inclusion in Unit Names").
pub fn mount_unit(path: &str) -> String {
    let mut name = String::new();
    for (at, c) in path.trim_start_matches('/').char_indices() {
        match c {
            '/' => name.push('-'),
            '.' if at == 0 => name.push_str(r"\x2e"),
            'a'..='z' | 'A'..='Z' | '0'..='9' | ':' | '_' | '.' => name.push(c),
            other => other.to_string().bytes().for_each(|byte| name += &format!(r"\x{byte:02x}")),
        }
    }
    name + ".mount"
}

/// The setting for the folders below /var/log in `log-outputs`. systemd creates them and makes them writable
/// (systemd.exec(5), `LogsDirectory=`).
fn logs_directory(host: &Host) -> String {
    let folder = |file: &String| Some(file.strip_prefix("/var/log/")?.rsplit_once('/')?.0.to_owned());
    let mut folders: Vec<String> = HostLayout::of(host).logs.iter().filter_map(folder).collect();
    folders.dedup();
    if folders.is_empty() { String::new() } else { format!("LogsDirectory={}\n", folders.join(" ")) }
}

fn below_home(path: &str) -> bool {
    ["/home/", "/root/", "/run/user/"].iter().any(|home| path.starts_with(home))
}

#[cfg(test)]
mod tests;
