//! Keys of a new inventory that come from another tool's configuration.

use super::scalar;

/// The mapping that a key belongs to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Section {
    Etcd,
    /// `etcd.settings`
    Settings,
    Paths,
}

/// A key that is added to a new inventory, or replaces a default there.
#[derive(Debug, Clone)]
pub struct ExtraKey {
    pub section: Section,
    pub name: String,
    /// The value for each host, in the order of the hosts.
    pub values: Vec<Option<String>>,
}

impl ExtraKey {
    /// Returns the value if all hosts have the same one.
    fn find_shared_value(&self) -> Option<&str> {
        let first = self.values.first()?;
        if self.values.iter().all(|value| value == first) { first.as_deref() } else { None }
    }

    fn format_entry(&self, value: &str) -> String {
        format!("{}: {}", scalar(&self.name), scalar(value))
    }
}

/// Writes the keys that all hosts share into the text of the starter inventory.
pub(super) fn insert_shared_keys(starter: &str, keys: &[ExtraKey]) -> String {
    let mut lines: Vec<String> = starter.lines().map(str::to_owned).collect();
    for key in keys {
        let Some(value) = key.find_shared_value() else { continue };
        let (heading, indent) = match key.section {
            Section::Etcd => ("etcd:", "  "),
            Section::Settings => ("  settings:", "    "),
            Section::Paths => ("paths:", "  "),
        };
        let new_line = format!("{indent}{}", key.format_entry(value));
        let prefix = format!("{indent}{}:", key.name);
        if let Some(index) = lines.iter().position(|line| line.starts_with(&prefix)) {
            lines[index] = new_line;
        } else if let Some(index) = lines.iter().position(|line| line.trim_start_matches("# ") == heading) {
            lines[index] = heading.to_owned();
            lines.insert(index + 1, new_line);
        }
    }
    lines.join("\n") + "\n"
}

/// Formats the keys in which a host differs from the others, to follow the address on the host's line.
pub(super) fn format_host_keys(keys: &[ExtraKey], host_index: usize) -> String {
    let mut etcd = list_host_entries(keys, host_index, Section::Etcd);
    let settings = list_host_entries(keys, host_index, Section::Settings);
    if !settings.is_empty() {
        etcd.push(format!("settings: {{ {} }}", settings.join(", ")));
    }
    let paths = list_host_entries(keys, host_index, Section::Paths);
    let mut text = String::new();
    for (name, entries) in [("etcd", etcd), ("paths", paths)] {
        if !entries.is_empty() {
            text += &format!(", {name}: {{ {} }}", entries.join(", "));
        }
    }
    text
}

fn list_host_entries(keys: &[ExtraKey], host_index: usize, section: Section) -> Vec<String> {
    let mut entries = Vec::new();
    for key in keys {
        let Some(Some(value)) = key.values.get(host_index) else { continue };
        if key.section == section && key.find_shared_value().is_none() {
            entries.push(key.format_entry(value));
        }
    }
    entries
}
