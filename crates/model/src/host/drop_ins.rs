//! What the drop-ins of a member's unit do to etcd's options (systemd.exec(5)), and to its memory.

use super::configured::{in_file, words};
use super::started::decode;
use etcd::options::{Options, environment_name};
use std::collections::BTreeMap;
use std::path::Path;

/// The drop-ins of a unit. Of two with the same file name, the one that systemd uses comes first.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct DropIns(Vec<DropIn>);

#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct DropIn {
    path: String,
    directives: Vec<Directive>,
    /// The names and values of its limits of memory, such as `MemoryMax` and `20M`.
    memory_limits: Vec<(String, String)>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum Directive {
    /// `EnvironmentFile=`, whose variables override those of earlier files.
    ReadsFile { path: String, variables: BTreeMap<String, String> },
    /// `EnvironmentFile=` with the file that etcd-ha writes.
    ReadsOurFile,
    /// An empty `EnvironmentFile=`.
    ForgetsFiles,
    /// `UnsetEnvironment=`, with names or whole assignments. systemd applies it last.
    Unsets(Vec<String>),
    /// `Environment=` with this variable. It counts only if no file has the variable.
    SetsDefault(String),
}

/// An option that etcd would not get as our environment file has it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OverriddenOption {
    pub option: String,
    pub drop_in: String,
    /// The environment file with the other value. `None` if the drop-in removes the option.
    pub file: Option<String>,
}

impl OverriddenOption {
    fn removed_by(drop_in: &str, option: &str) -> Self {
        Self { option: option.to_owned(), drop_in: drop_in.to_owned(), file: None }
    }

    fn changed_by(drop_in: &str, file: &str, option: &str) -> Self {
        Self { option: option.to_owned(), drop_in: drop_in.to_owned(), file: Some(file.to_owned()) }
    }
}

impl DropIns {
    /// Adds a line of `drop_ins.sh`.
    pub(super) fn read(&mut self, key: &str, value: &str) {
        let directive = match key {
            "drop-in" => return self.0.push(DropIn { path: value.to_owned(), ..DropIn::default() }),
            "drop-in-memory" => {
                if let Some(drop_in) = self.0.last_mut()
                    && let Some((name, limit)) = value.split_once('=')
                {
                    drop_in.memory_limits.push((name.to_owned(), limit.to_owned()));
                }
                return;
            }
            "drop-in-reads" => {
                let (text, path) = value.split_once(' ').unwrap_or_default();
                Directive::ReadsFile { path: path.to_owned(), variables: in_file(&decode(text)) }
            }
            "drop-in-reads-ours" => Directive::ReadsOurFile,
            "drop-in-resets" => Directive::ForgetsFiles,
            "drop-in-unsets" => Directive::Unsets(words(value)),
            "drop-in-default" => Directive::SetsDefault(value.trim_start_matches(['"', '\'']).to_owned()),
            _ => return,
        };
        if let Some(drop_in) = self.0.last_mut() {
            drop_in.directives.push(directive);
        }
    }

    /// Whether any drop-in sets or removes variables.
    #[must_use]
    pub fn affect_variables(&self) -> bool {
        self.0.iter().any(|drop_in| !drop_in.directives.is_empty())
    }

    /// The drop-ins that systemd applies, in its order: by the names of the files.
    fn in_order(&self) -> impl Iterator<Item = &DropIn> {
        let mut by_file_name = BTreeMap::new();
        for drop_in in &self.0 {
            let file_name = Path::new(&drop_in.path).file_name();
            // Of several files with one name, systemd uses only the one that the host has reported first.
            by_file_name.entry(file_name).or_insert(drop_in);
        }
        by_file_name.into_values()
    }

    /// For each setting with which the drop-ins limit the memory, such as `MemoryMax`, the path of the one that has the last word.
    #[must_use]
    pub fn find_memory_limits(&self) -> BTreeMap<&str, &str> {
        let mut paths_by_setting = BTreeMap::new();
        for drop_in in self.in_order() {
            for (setting, limit) in &drop_in.memory_limits {
                if limit.is_empty() || limit == "infinity" {
                    paths_by_setting.remove(setting.as_str());
                } else {
                    paths_by_setting.insert(setting.as_str(), drop_in.path.as_str());
                }
            }
        }
        paths_by_setting
    }

    /// Each directive with the path of its drop-in, in the order in which systemd applies them.
    fn directives_in_order(&self) -> Vec<(&str, &Directive)> {
        let mut directives = Vec::new();
        for drop_in in self.in_order() {
            directives.extend(drop_in.directives.iter().map(|directive| (drop_in.path.as_str(), directive)));
        }
        directives
    }

    /// The options of our environment file that the drop-ins change or remove.
    #[must_use]
    pub fn find_overridden(&self, options: &Options) -> Vec<OverriddenOption> {
        options.iter().filter_map(|(option, value)| self.find_override(option, value)).collect()
    }

    /// The drop-in that has the last word on an option, unless etcd gets `our_value`.
    fn find_override(&self, option: &str, our_value: &str) -> Option<OverriddenOption> {
        let variable = environment_name(option);
        let our_assignment = format!("{variable}={our_value}");
        let mut last_override = None;
        for (drop_in, directive) in self.directives_in_order() {
            match directive {
                // systemd removes variables after it has read all files, so no later directive matters.
                Directive::Unsets(words) if words.contains(&variable) || words.contains(&our_assignment) => {
                    return Some(OverriddenOption::removed_by(drop_in, option));
                }
                Directive::ForgetsFiles => last_override = Some(OverriddenOption::removed_by(drop_in, option)),
                Directive::ReadsOurFile => last_override = None,
                Directive::ReadsFile { path, variables } => match variables.get(&variable) {
                    Some(value) if value == our_value => last_override = None,
                    Some(_) => last_override = Some(OverriddenOption::changed_by(drop_in, path, option)),
                    None => {}
                },
                Directive::Unsets(_) | Directive::SetsDefault(_) => {}
            }
        }
        last_override
    }

    /// A file that gives the option a value if our environment file has none.
    #[must_use]
    pub fn find_file_setting(&self, option: &str) -> Option<&str> {
        let variable = environment_name(option);
        self.directives_in_order().into_iter().rev().find_map(|(drop_in, directive)| match directive {
            Directive::ReadsFile { path, variables } if variables.contains_key(&variable) => Some(path.as_str()),
            Directive::SetsDefault(name) if *name == variable => Some(drop_in),
            _ => None,
        })
    }
}
