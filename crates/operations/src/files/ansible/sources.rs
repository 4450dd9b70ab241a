//! Finds and reads the files that have the hosts of an Ansible inventory.

use super::groups::Groups;
use super::{FORMAT, ini, parse};
use crate::files::read_document;
use common::files::without_byte_order_mark;
use common::words::{ValueProblem, quoted};
use model::inventory::SCHEMA_FILE;
use model::yaml::{DocumentError, Problem};
use std::path::{Path, PathBuf};

/// Names in an inventory's folder that have no hosts. Kubespray keeps secrets in `credentials` and `artifacts`.
const IGNORED_NAMES: [&str; 7] =
    ["group_vars", "host_vars", "vars_plugins", "credentials", "artifacts", "patches", SCHEMA_FILE];
const IGNORED_EXTENSIONS: [&str; 10] = ["bak", "cfg", "md", "orig", "pki", "pyc", "retry", "rst", "swp", "txt"];
/// How many levels of folders are read. The limit ends a circle of links.
pub const MAX_DEPTH: usize = 6;

/// A file with hosts or groups.
pub struct Source {
    pub path: PathBuf,
    pub text: String,
    pub groups: Groups,
}

/// Reads a file, or the files of a folder in the order in which they override each other.
pub fn read_sources(path: &Path, notes: &mut Vec<String>) -> Result<Vec<Source>, DocumentError> {
    if !path.is_dir() {
        return Ok(vec![read_source(path)?]);
    }
    let mut sources = Vec::new();
    let unread_inventory = path.join("inventory.cfg");
    if unread_inventory.is_file() {
        let name = quoted(&unread_inventory.display().to_string());
        notes.push(format!("{name} was left out, as Ansible does with `.cfg` in a folder; name the file itself"));
    }
    for file in list_files(path, MAX_DEPTH, may_have_hosts) {
        if is_plain_inventory(&file) {
            sources.push(read_source(&file)?);
        } else {
            let name = quoted(&file.display().to_string());
            notes.push(format!("{name} was left out: it is encrypted, unreadable, or no plain inventory"));
        }
    }
    Ok(sources)
}

fn read_source(path: &Path) -> Result<Source, DocumentError> {
    let text = without_byte_order_mark(&read_document(FORMAT, path)?).to_owned();
    let groups = parse(path, &text).map_err(|problem| describe_problem(path, &text, problem))?;
    Ok(Source { path: path.to_owned(), text, groups })
}

/// Turns a problem into an error with the number of its line. The line itself may have a password.
pub fn describe_problem(path: &Path, text: &str, problem: Problem) -> DocumentError {
    let mut message = problem.message.clone();
    if problem.labels[0].0.end > 0 {
        message = format!("line {}: {message}", problem.position(text).0);
    }
    FORMAT.unusable(path, ValueProblem { message, help: problem.help })
}

fn may_have_hosts(path: &Path) -> bool {
    !IGNORED_NAMES.iter().any(|name| path.ends_with(name)) && !has_extension(path, &IGNORED_EXTENSIONS)
}

/// Whether a file in a folder is meant as an inventory. A file with only a password would parse as a host.
fn is_plain_inventory(path: &Path) -> bool {
    let Ok(text) = read_document(FORMAT, path) else { return false };
    let text = without_byte_order_mark(&text);
    if text.starts_with("#!") || text.starts_with("$ANSIBLE_VAULT") {
        return false;
    }
    let as_yaml = super::yaml::parse(text);
    if has_extension(path, &["yml", "yaml", "json"]) {
        return !matches!(as_yaml, Ok(None));
    }
    let has_usual_name = has_extension(path, &["ini"]) || path.ends_with("hosts") || path.ends_with("inventory");
    let has_section = text.lines().any(|line| ini::header(line.trim()).is_some());
    has_usual_name || has_section || matches!(as_yaml, Ok(Some(_)))
}

pub fn has_extension(path: &Path, extensions: &[&str]) -> bool {
    path.extension().is_some_and(|actual| extensions.iter().any(|extension| actual == *extension))
}

/// Lists the files below a folder by name, without hidden files and editors' backups. `is_wanted` also gets the subfolders.
pub fn list_files(folder: &Path, depth: usize, is_wanted: fn(&Path) -> bool) -> Vec<PathBuf> {
    let mut files = Vec::new();
    for entry in std::fs::read_dir(folder).into_iter().flatten().flatten() {
        let name = entry.file_name().to_string_lossy().into_owned();
        let path = entry.path();
        if name.starts_with('.') || name.ends_with('~') || !is_wanted(&path) {
            continue;
        }
        if path.is_file() {
            files.push(path);
        } else if depth > 0 {
            files.extend(list_files(&path, depth - 1, is_wanted));
        }
    }
    files.sort();
    files
}
