//! Takes hosts, addresses, SSH settings and etcd's variables from an inventory of Ansible. It runs nothing, and copies no password.

mod etcd_variables;
mod groups;
mod hosts;
mod ini;
mod sources;
mod unread;
mod yaml;

use common::words::{ValueProblem, quoted};
use etcd_variables::EtcdVariables;
use groups::{Groups, Variables};
use model::inventory::starter::NewHost;
use model::yaml::{DocumentError, Format, Problem};
use sources::{Source, describe_problem, read_sources};
use std::path::Path;

const FORMAT: Format =
    Format { name: "Ansible inventory", starter: "name an INI or YAML file, or a folder", respell: |_| {} };
/// The group that the usual playbooks for etcd have.
const USUAL_GROUP: &str = "etcd";
/// The group and the host through which Kubespray reaches the others.
const BASTION: &str = "bastion";

/// What an inventory of Ansible says about a group.
#[derive(Debug)]
pub struct Imported {
    pub group: String,
    pub hosts: Vec<NewHost>,
    pub etcd_variables: EtcdVariables,
    /// What was left out, one sentence each.
    pub notes: Vec<String>,
}

/// Reads a group from a file or a folder, with its `group_vars` and `host_vars`. The default is `etcd`, or the only group.
///
/// # Errors
/// The file cannot be read, has problems, or lacks the group.
pub fn from_ansible(path: &Path, group: Option<&str>) -> Result<Imported, DocumentError> {
    let mut notes = Vec::new();
    let sources = read_sources(path, &mut notes)?;
    let mut groups = Groups::default();
    for source in &sources {
        groups.merge(&source.groups);
    }
    let group = choose(&groups, group).map_err(|mut problem| {
        // The missing hosts may be in a file that was left out.
        for note in &notes {
            problem.message += &format!("; {note}");
        }
        describe_problem(path, "", problem)
    })?;
    let folder = if path.is_dir() { path } else { path.parent().unwrap_or(Path::new("")) };
    let variable_folders = list_variable_folders(path, folder);
    for variable_folder in &variable_folders {
        groups.add_files(&group, |kind, name| yaml::variables_in(&variable_folder.join(kind), name, &mut notes));
    }
    let defaults = defaults(folder, &mut notes);
    let mut convert = |name: &str| {
        let variables = defaults.clone().into_iter().chain(groups.variables_of(name)).collect();
        let converted = hosts::convert(name, &variables, &mut notes);
        converted.map_err(|finding| describe_host_problem(path, &sources, name, finding))
    };
    let members = groups.hosts_of(&group);
    let mut hosts = members.iter().map(|name| convert(name)).collect::<Result<Vec<_>, _>>()?;
    if groups.hosts_of(BASTION).contains(&BASTION) && !members.contains(&BASTION) {
        let jump = hosts::as_jump(&convert(BASTION)?);
        hosts.iter_mut().for_each(|host| _ = host.ssh.entry("jump").or_insert_with(|| jump.clone()));
    }
    let mut names = groups.list_variable_names();
    for kind in ["group_vars", "host_vars"] {
        for variable_folder in &variable_folders {
            names.extend(yaml::list_variable_names(&variable_folder.join(kind), &mut notes));
        }
    }
    let member_variables: Vec<_> = members.iter().map(|name| (*name, groups.variables_of(name))).collect();
    let etcd_variables = EtcdVariables::collect(&names, &member_variables);
    notes.extend(unread::describe_unread_variables(&names));
    if names.iter().any(|name| name.starts_with("etcd_")) {
        notes.push("the defaults of Ansible's roles were not read: other options get etcd's defaults".to_owned());
    }
    let mut seen = std::collections::HashSet::new();
    notes.retain(|note| seen.insert(note.clone()));
    Ok(Imported { group, hosts, etcd_variables, notes })
}

/// Lists the folders with variables: the inventory's `folder`, and then the working directory, where a playbook usually is. The later
/// folder overrides the earlier one.
fn list_variable_folders<'a>(inventory: &Path, folder: &'a Path) -> Vec<&'a Path> {
    let current_folder = Path::new("");
    let is_current_folder = Path::new(".").join(folder).canonicalize().ok() == Path::new(".").canonicalize().ok();
    // The output of `ansible-inventory --list` has the values of all folders already.
    let is_resolved = inventory.extension().is_some_and(|extension| extension == "json");
    if is_current_folder || is_resolved { vec![folder] } else { vec![folder, current_folder] }
}

/// Turns the problem of a host into an error with the first file and line that name the host.
fn describe_host_problem(inventory: &Path, sources: &[Source], host: &str, finding: ValueProblem) -> DocumentError {
    for source in sources {
        let place = source.groups.place_of(host);
        if !place.is_empty() {
            return describe_problem(&source.path, &source.text, Problem::from_finding(finding, place));
        }
    }
    FORMAT.unusable(inventory, finding)
}

/// The variables that hosts have without the inventory: its folder, and the SSH settings of the `ansible.cfg` here or beside it.
fn defaults(folder: &Path, notes: &mut Vec<String>) -> Variables {
    let text = [Path::new(""), folder].iter().find_map(|at| {
        let file = at.join("ansible.cfg");
        match common::files::text(&file, 1 << 20) {
            Ok(text) => Some(text),
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => None,
            Err(error) => {
                notes.push(format!("{} was left out: {error}", quoted(&file.display().to_string())));
                None
            }
        }
    });
    let variable = |line: &str| {
        // Ansible reads `key = value` and `key: value`, and a semicolon after a space begins a comment.
        let (key, value) = line.split_once(['=', ':'])?;
        let value = value.split(" ;").next()?.split("\t;").next()?;
        let name = match key.trim() {
            "remote_user" => "ansible_user",
            "remote_port" => "ansible_port",
            "private_key_file" => "ansible_private_key_file",
            "become_method" => "ansible_become_method",
            "ssh_args" => "ansible_ssh_args",
            _ => return None,
        };
        Some((name.to_owned(), value.trim().to_owned()))
    };
    let place = ("inventory_dir".to_owned(), Path::new(".").join(folder).display().to_string());
    text.iter().flat_map(|text| text.lines()).filter_map(variable).chain([place]).collect()
}

/// What to say instead of all problems if a text that is no inventory of etcd-ha is one of Ansible.
pub fn mistaken(path: &Path, text: &str) -> Option<ValueProblem> {
    let has_sign = text.lines().map(str::trim).any(|line| ini::header(line).is_some() || line.contains("ansible_"));
    let is_ours = text.lines().any(|line| line.starts_with("cluster:") || line.starts_with("hosts:"));
    let groups = match yaml::parse(text) {
        _ if is_ours => return None,
        // Our own sections have no `hosts` or `children`.
        Ok(Some(groups)) => groups,
        _ if has_sign => ini::parse(text).ok()?,
        _ => return None,
    };
    let file = common::shell::quote(&path.display().to_string());
    let help = format!("`etcd-ha init --from-ansible {file}` writes one for etcd-ha with its hosts");
    (!groups.hosts_of(groups::ALL).is_empty()).then(|| ValueProblem::new("it is an inventory of Ansible").help(help))
}

fn parse(path: &Path, text: &str) -> Result<Groups, Problem> {
    let is_yaml = path.extension().is_some_and(|end| ["yaml", "yml", "json"].iter().any(|name| end == *name));
    let help =
        "`ansible-inventory -i FILE --list --yaml` turns a script, a plugin or an encrypted file into a plain one";
    match yaml::parse(text) {
        _ if text.starts_with("#!") || text.starts_with("$ANSIBLE_VAULT") => {
            Err(Problem::new("it is no plain inventory", 0..0).help(help))
        }
        Ok(Some(groups)) => Ok(groups),
        Ok(None) if is_yaml => Err(Problem::new("it has no groups with `hosts` or `children`", 0..0).help(help)),
        Err(problem) if is_yaml => Err(problem),
        _ => ini::parse(text),
    }
}

fn choose(groups: &Groups, named: Option<&str>) -> Result<String, Problem> {
    let all = groups.hosts_of(groups::ALL);
    let filled: Vec<&str> = groups.names().filter(|name| !groups.hosts_of(name).is_empty()).collect();
    let similar: Vec<&str> = filled.iter().copied().filter(|name| name.contains(USUAL_GROUP)).collect();
    let is_one = filled.iter().all(|name| groups.hosts_of(name).len() == all.len());
    let message = match named.unwrap_or(USUAL_GROUP) {
        name if filled.contains(&name) => return Ok(name.to_owned()),
        _ if all.is_empty() => return Err(Problem::new("it has no hosts", 0..0)),
        _ if named.is_none()
            && let [only] = similar[..] =>
        {
            return Ok(only.to_owned());
        }
        _ if named.is_none() && is_one => return Ok(groups::ALL.to_owned()),
        name => format!("it has no group {} with hosts", quoted(name)),
    };
    let names: Vec<String> = filled.into_iter().take(30).map(quoted).collect();
    Err(Problem::new(message, 0..0).help(format!("choose one with `--group`: {}", names.join(", "))))
}
