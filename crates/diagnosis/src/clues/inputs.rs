//! Lists the files and folders that a member's start depends on.

use super::state::StartState;
use etcd::options::{Options, find_config_file};
use model::cluster::HostNode;
use model::host::{HostFacts, HostLayout};
use model::inventory::Host;

/// The host's own files that decide a start: mounts, names, and the defaults of all units.
const SYSTEM_FILES: [&str; 3] = ["/etc/fstab", "/etc/hosts", "/etc/systemd/system.conf"];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    Unit,
    DropIn,
    DropInFolder,
    EnvironmentFile,
    ConfigurationFile,
    Manifest,
    Program,
    /// A program that the unit runs before or after etcd, perhaps as root.
    Helper,
    Certificate,
    /// Another file that an option names.
    OptionFile,
    Log,
    WorkingFolder,
    DataFolder,
    Database,
    SystemFile,
}

impl Role {
    pub fn noun(self) -> &'static str {
        match self {
            Self::Unit => "the unit",
            Self::DropIn => "the drop-in",
            Self::DropInFolder => "the folder",
            Self::EnvironmentFile => "the environment file",
            Self::ConfigurationFile => "the configuration file",
            Self::Manifest => "the manifest",
            Self::Program | Self::Helper => "the program",
            Self::Certificate => "the TLS file",
            Self::OptionFile | Self::SystemFile => "the file",
            Self::Log => "the log",
            Self::WorkingFolder => "the working folder",
            Self::DataFolder => "the data folder",
            Self::Database => "the database",
        }
    }

    /// The rights that etcd's user needs, in the letters of `test`. Empty for what only root opens.
    pub fn needed_rights(self) -> &'static str {
        match self {
            Self::Program | Self::WorkingFolder => "x",
            Self::ConfigurationFile | Self::Certificate | Self::OptionFile => "r",
            Self::Log => "w",
            Self::Database => "rw",
            Self::DataFolder => "rwx",
            Self::Unit
            | Self::DropIn
            | Self::DropInFolder
            | Self::EnvironmentFile
            | Self::Manifest
            | Self::Helper
            | Self::SystemFile => "",
        }
    }

    /// Whether etcd writes there, so that a new content is no change.
    pub fn is_written_by_etcd(self) -> bool {
        matches!(self, Self::Log | Self::DataFolder | Self::Database)
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Input {
    /// As the unit or the option has it, so it may lead through links.
    pub path: String,
    pub(super) role: Role,
    /// Whether no start works without it.
    pub(super) is_required: bool,
}

fn required(role: Role, path: &str) -> Input {
    Input { path: path.to_owned(), role, is_required: true }
}

fn optional(role: Role, path: &str) -> Input {
    Input { path: path.to_owned(), role, is_required: false }
}

/// Lists what the start of the host's member depends on. Each path is absolute, has no line break, and stands once.
#[must_use]
pub fn list_inputs(host: &Host, facts: &HostFacts, state: &StartState) -> Vec<Input> {
    let layout = HostLayout::of(host);
    let mut candidates = match &facts.service.pod {
        Some(pod) => vec![optional(Role::Manifest, &format!("{}/etcd.yaml", pod.folder))],
        None => list_inputs_of_unit(&layout, state),
    };
    candidates.extend(list_inputs_of_process(facts, state));
    for folder in [&host.paths.data, &format!("{}/member/snap", host.paths.data), &layout.wal] {
        candidates.push(optional(Role::DataFolder, folder));
    }
    candidates.push(optional(Role::Database, &format!("{}/member/snap/db", host.paths.data)));
    candidates.extend(SYSTEM_FILES.map(|path| optional(Role::SystemFile, path)));

    let mut inputs: Vec<Input> = Vec::new();
    for candidate in candidates {
        let is_usable = candidate.path.starts_with('/') && !candidate.path.contains(char::is_control);
        if is_usable && inputs.iter().all(|input| input.path != candidate.path) {
            inputs.push(candidate);
        }
    }
    inputs
}

fn list_inputs_of_unit(layout: &HostLayout, state: &StartState) -> Vec<Input> {
    let unit_file = layout.unit_file();
    let loaded_file = state.property("FragmentPath");
    let mut inputs = vec![
        optional(Role::Unit, if loaded_file.is_empty() { &unit_file } else { loaded_file }),
        optional(Role::DropInFolder, &format!("{unit_file}.d")),
    ];
    let drop_ins = state.property("DropInPaths").split_whitespace();
    for drop_in in drop_ins.filter(|path| !path.ends_with(model::host::BOOT_CHECK_DROP_IN)) {
        inputs.push(optional(Role::DropIn, drop_in));
    }
    // These two exist only for a first start and during a restore.
    let transient_files = [layout.join_file(), layout.fence_file()];
    for value in state.list_values("EnvironmentFiles") {
        let Some((path, flags)) = value.rsplit_once(" (") else { continue };
        let is_pattern = path.contains(['*', '?', '[']);
        if !is_pattern && !transient_files.iter().any(|file| file == path) {
            let is_required = flags.starts_with("ignore_errors=no");
            inputs.push(Input { path: path.to_owned(), role: Role::EnvironmentFile, is_required });
        }
    }
    for (setting, program) in &state.commands {
        inputs.push(if setting == "ExecStart" {
            required(Role::Program, program)
        } else {
            optional(Role::Helper, program)
        });
    }
    inputs.push(required(Role::WorkingFolder, state.property("WorkingDirectory")));
    inputs
}

/// Lists etcd's program, and the files that its options name.
fn list_inputs_of_process(facts: &HostFacts, state: &StartState) -> Vec<Input> {
    let Some(started) = &state.started else { return Vec::new() };
    // kubeadm's pod has the host's paths. The paths in another container say nothing about the host.
    let has_own_paths = started.pid != 0 && started.program.is_none() && facts.service.pod.is_none();
    if has_own_paths {
        return Vec::new();
    }
    let mut inputs = Vec::new();
    if let Some(program) = &started.program {
        inputs.push(optional(Role::Program, program));
    }
    if let Some(path) = find_config_file(&started.arguments, &started.variables) {
        inputs.push(required(Role::ConfigurationFile, &path));
    }
    inputs.extend(list_files_in_options(&state.read_options().unwrap_or_default()));
    inputs
}

fn list_files_in_options(options: &Options) -> Vec<Input> {
    let mut inputs = Vec::new();
    for (option, value) in options {
        if option.ends_with("-file") {
            inputs.push(required(Role::Certificate, value));
        } else if option == "log-outputs" {
            let files = value.split(',').filter(|output| !output.starts_with("/dev/"));
            inputs.extend(files.map(|file| optional(Role::Log, file)));
        } else if option == "auth-token" {
            let key_files = value.split(',').filter_map(|part| part.split_once("-key="));
            inputs.extend(key_files.map(|(_kind, file)| required(Role::OptionFile, file)));
        }
    }
    inputs
}

/// Writes a path in the active generation as users know it, through the link `active`.
pub(super) fn shorten_path(node: &HostNode<'_>, path: &str) -> String {
    let Some(generation) = &node.facts.config.active else { return path.to_owned() };
    let generation_folder = format!("{}/generations/{generation}/", node.host.paths.config);
    match path.strip_prefix(&generation_folder) {
        Some(name) => format!("{}/{name}", node.layout().active()),
        None => path.to_owned(),
    }
}
