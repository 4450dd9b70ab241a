//! Ansible's YAML format, and its files of variables.

use super::groups::{Groups, Variables};
use common::words::quoted;
use model::yaml;
use model::yaml::{At, Entry, Node, Problem};
use std::path::{Path, PathBuf};

/// The maximum size of a file of variables, in bytes.
const MAX_SIZE: u64 = 1 << 20;

/// `None` if the document has no groups.
pub fn parse(text: &str) -> Result<Option<Groups>, Problem> {
    let root = yaml::parse(text)?;
    let is_group =
        |(_, group): &Entry| entries(group).iter().any(|(key, _)| ["hosts", "children"].contains(&key.value.text()));
    if !entries(&root).iter().any(is_group) {
        return Ok(None);
    }
    let mut groups = Groups::default();
    entries(&root).iter().try_for_each(|group| add(&mut groups, group))?;
    Ok(Some(groups))
}

fn entries(node: &At<Node>) -> &[Entry] {
    if let Node::Map(entries) = &node.value { entries } else { &[] }
}

fn add(groups: &mut Groups, (name, group): &Entry) -> Result<(), Problem> {
    let name = name.value.text();
    for (key, value) in entries(group) {
        match (key.value.text(), &value.value) {
            ("vars", _) => groups.group(name).variables.extend(variables(value)),
            ("hosts", Node::Scalar(host)) => groups.add(name, host, Variables::new(), value.span.clone())?,
            ("hosts" | "children", Node::List(_)) => {
                return Err(Problem::new("Ansible expects a mapping here", value.span.clone())
                    .help("write each name as `NAME:`"));
            }
            ("hosts", _) => {
                for (host, own) in entries(value) {
                    groups.add(name, host.value.text(), variables(own), host.span.clone())?;
                }
            }
            ("children", _) => {
                for child in entries(value) {
                    groups.group(name).children.push(child.0.value.text().to_owned());
                    add(groups, child)?;
                }
            }
            _ => {}
        }
    }
    Ok(())
}

fn variables(node: &At<Node>) -> Variables {
    let single = entries(node).iter().filter(|(_, value)| matches!(value.value, Node::Scalar(_)));
    single.map(|(name, value)| (name.value.text().to_owned(), value.value.text().to_owned())).collect()
}

/// The variables of a group or a host in a folder: in the file with its name, or in the files of a folder with its name.
pub fn variables_in(folder: &Path, name: &str, notes: &mut Vec<String>) -> Variables {
    let is_plain = |path: &PathBuf| {
        let is_hidden = path.file_name().is_some_and(|name| name.to_string_lossy().starts_with('.'));
        !is_hidden && path.extension().is_none_or(|end| ["yml", "yaml", "json"].iter().any(|name| end == *name))
    };
    let inside = std::fs::read_dir(folder.join(name)).into_iter().flatten().flatten();
    let mut files: Vec<PathBuf> = inside.map(|entry| entry.path()).filter(is_plain).collect();
    files.sort();
    files.extend(["", ".yml", ".yaml", ".json"].map(|end| folder.join(format!("{name}{end}"))));
    let mut all = Variables::new();
    for file in files.iter().filter(|file| !name.contains('/') && file.is_file()) {
        let text = common::files::text(file, MAX_SIZE).ok().filter(|text| !text.starts_with("$ANSIBLE_VAULT"));
        match text.and_then(|text| yaml::parse(text.trim_start_matches('\u{feff}')).ok()) {
            Some(root) => all.extend(variables(&root)),
            None => {
                notes.push(format!("{} was left out: it is encrypted, or no YAML", quoted(&file.display().to_string())))
            }
        }
    }
    all
}
