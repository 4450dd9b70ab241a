//! Ansible's YAML format, and its files of variables.

use super::groups::{ALL, Groups, Variables};
use super::sources::{MAX_DEPTH, has_extension, list_files};
use common::files::without_byte_order_mark;
use common::words::quoted;
use model::yaml;
use model::yaml::{At, Entry, Node, Problem};
use std::path::Path;

/// The maximum size of a file of variables, in bytes.
const MAX_SIZE: u64 = 1 << 20;

/// `None` if the document has no groups.
pub fn parse(text: &str) -> Result<Option<Groups>, Problem> {
    let root = yaml::parse(text)?;
    if let Some(meta) = find_value(&root, "_meta") {
        return parse_listing(&root, meta).map(Some);
    }
    let is_group = |(_, group): &Entry| {
        entries(group).iter().any(|(key, _)| ["hosts", "children", "vars"].contains(&key.value.text()))
    };
    if !entries(&root).iter().any(is_group) {
        return Ok(None);
    }
    let mut groups = Groups::default();
    entries(&root).iter().try_for_each(|group| add(&mut groups, group))?;
    Ok(Some(groups))
}

/// Reads the JSON of `ansible-inventory --list`, in which groups have lists of names and `_meta` has the hosts' variables.
fn parse_listing(root: &At<Node>, meta: &At<Node>) -> Result<Groups, Problem> {
    let mut groups = Groups::default();
    for (name, group) in entries(root) {
        let name = name.value.text();
        for (key, value) in entries(group) {
            match (key.value.text(), &value.value) {
                ("vars", _) => groups.group(name).variables.extend(variables(value)),
                ("children", Node::List(children)) => {
                    groups.group(name).children.extend(children.iter().filter_map(read_text))
                }
                ("hosts", Node::List(hosts)) => {
                    for host in hosts {
                        let Some(host_name) = read_text(host) else { continue };
                        groups.add(name, &host_name, Variables::new(), host.span.clone())?;
                    }
                }
                _ => {}
            }
        }
    }
    for (host, own) in find_value(meta, "hostvars").map(entries).unwrap_or_default() {
        groups.add(ALL, host.value.text(), variables(own), host.span.clone())?;
    }
    Ok(groups)
}

fn find_value<'a>(mapping: &'a At<Node>, name: &str) -> Option<&'a At<Node>> {
    entries(mapping).iter().find(|(key, _)| key.value.text() == name).map(|(_, value)| value)
}

/// Returns a single value, also from the mappings in which Ansible's JSON wraps encrypted and untrusted texts.
fn read_text(node: &At<Node>) -> Option<String> {
    let wrapped = find_value(node, "__ansible_vault").or_else(|| find_value(node, "__ansible_unsafe"));
    let Node::Scalar(text) = &wrapped.unwrap_or(node).value else { return None };
    Some(text.clone())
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

/// Returns the variables with a single value, and all with `etcd` in their names. A value that has no form as a text becomes `{}`.
fn variables(node: &At<Node>) -> Variables {
    let mut found = Variables::new();
    for (name, value) in entries(node) {
        let name = name.value.text().to_owned();
        if let Some(text) = read_text(value) {
            found.insert(name, text);
        } else if name.to_ascii_lowercase().contains("etcd") {
            found.insert(name, join_items(&value.value).unwrap_or_else(|| "{}".to_owned()));
        }
    }
    found
}

/// Joins a list of unencrypted texts with commas, as etcd's options take it. No value counts as an empty list.
fn join_items(node: &Node) -> Option<String> {
    let texts = match node {
        Node::Null => Vec::new(),
        Node::List(items) => items.iter().map(read_text).collect::<Option<Vec<String>>>()?,
        Node::Scalar(_) | Node::Map(_) => return None,
    };
    let joined = texts.join(",");
    if joined.contains("$ANSIBLE_VAULT") { None } else { Some(joined) }
}

/// The variables of a group or a host in a folder: in the file with its name, or in the files of a folder with its name.
pub fn variables_in(folder: &Path, name: &str, notes: &mut Vec<String>) -> Variables {
    let mut all = Variables::new();
    if name.contains('/') {
        return all;
    }
    // Ansible takes the first of `NAME`, `NAME.yml`, `NAME.yaml` and `NAME.json`, so that one overrides the others.
    for extension in [".json", ".yaml", ".yml", ""] {
        let path = folder.join(format!("{name}{extension}"));
        if path.is_file() {
            all.extend(read_variables(&path, notes));
        }
    }
    for file in list_files(&folder.join(name), MAX_DEPTH, may_have_variables) {
        all.extend(read_variables(&file, notes));
    }
    all
}

/// Returns the names of the variables in all files below `group_vars` or `host_vars`, whichever hosts they apply to.
pub fn list_variable_names(folder: &Path, notes: &mut Vec<String>) -> Vec<String> {
    // The name of a host can have dots, so any extension counts.
    let files = list_files(folder, MAX_DEPTH, |path| !has_extension(path, &["md", "bak", "orig"]));
    files.iter().flat_map(|file| read_variables(file, notes).into_keys()).collect()
}

fn may_have_variables(path: &Path) -> bool {
    path.extension().is_none() || has_extension(path, &["yml", "yaml", "json"])
}

/// Reads a file of variables, or adds a note that the file was left out.
fn read_variables(file: &Path, notes: &mut Vec<String>) -> Variables {
    let reason = match common::files::text(file, MAX_SIZE) {
        Ok(text) => {
            let text = without_byte_order_mark(&text);
            if !text.starts_with("$ANSIBLE_VAULT")
                && let Ok(root) = yaml::parse(text)
            {
                return variables(&root);
            }
            "it is encrypted, or no YAML".to_owned()
        }
        Err(error) => error.to_string(),
    };
    notes.push(format!("{} was left out: {reason}", quoted(&file.display().to_string())));
    Variables::new()
}
