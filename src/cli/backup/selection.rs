//! The flags that select keys, and the table of keys by namespace and kind.

use super::escapes::{escape, unescape};
use backup::Selection;
use clap::Args;
use common::error::ExitStatus;
use common::shell::quote;
use common::words::quoted;
use hosts::fleet::TaskError;
use model::kubernetes::{Group, Registry};
use report::{one_line, table};
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt as _;

#[derive(Debug, Args)]
pub(in crate::cli) struct Spelling {
    /// The key or prefix is written as `backup diff` prints it: `\xNN` is a byte, and `\\` a backslash.
    #[arg(long, hide_short_help = true)]
    pub escaped: bool,
}

impl Spelling {
    pub fn bytes(&self, key: Option<OsString>) -> Result<Vec<u8>, TaskError> {
        let key = key.unwrap_or_default().into_vec();
        if !self.escaped {
            return Ok(key);
        }
        unescape(&key).ok_or_else(|| {
            let problem = format!("{} has an invalid escape", quoted(&String::from_utf8_lossy(&key)));
            TaskError::problem(ExitStatus::Usage, problem, r"write `\xNN` for a byte, and `\\` for a backslash")
        })
    }
}

#[derive(Debug, Args)]
pub(in crate::cli) struct Keys {
    /// Only the keys that begin with this.
    #[arg(long)]
    pub prefix: Option<OsString>,
    /// Only this namespace of Kubernetes, with all its objects.
    #[arg(long, value_name = "NAME")]
    namespace: Option<String>,
    /// The `--etcd-prefix` of the API servers.
    #[arg(long, value_name = "KEY", default_value = "/registry", hide_short_help = true)]
    etcd_prefix: String,
    #[command(flatten)]
    spelling: Spelling,
}

impl Keys {
    pub fn selection(self) -> Result<Selection, TaskError> {
        let registry = Registry::new(&self.etcd_prefix);
        Ok(Selection { prefix: self.spelling.bytes(self.prefix)?, namespace: self.namespace, registry })
    }
}

/// Which keys are selected, to follow "no key".
pub(in crate::cli) fn described(selection: &Selection) -> String {
    let prefix = escape(&selection.prefix);
    let begins = (!prefix.is_empty()).then(|| format!(" that begins with {}", quoted(&prefix)));
    let within = selection.namespace.as_ref().map(|name| format!(" in the namespace {}", quoted(name)));
    let hint =
        prefix.contains('*').then(|| "; a prefix has no wildcards, but `--namespace` selects a namespace".to_owned());
    let escapes =
        selection.prefix.contains(&b'\\').then(|| "; for a key as `backup diff` prints it, add `--escaped`".to_owned());
    [begins, within, hint, escapes].into_iter().flatten().collect()
}

/// The number of Kubernetes' keys in each column, by namespace and kind. Empty if there are none. `counts` has a group, a column,
/// and a number to add there.
pub(in crate::cli) fn by_group(titles: &[&str], counts: impl Iterator<Item = (Group, usize, usize)>) -> String {
    let mut groups: BTreeMap<Group, Vec<usize>> = BTreeMap::new();
    for (group, column, count) in counts {
        groups.entry(group).or_insert_with(|| vec![0; titles.len()])[column] += count;
    }
    let used: Vec<usize> =
        (0..titles.len()).filter(|column| groups.values().any(|counts| counts[*column] > 0)).collect();
    let head =
        ["NAMESPACE", "KIND"].into_iter().chain(used.iter().map(|column| titles[*column])).map(str::to_uppercase);
    let row = |(Group { namespace, kind }, counts): (&Group, &Vec<usize>)| {
        let names = [namespace.as_deref().unwrap_or("-"), kind].map(one_line);
        names.into_iter().chain(used.iter().map(|column| counts[*column].to_string())).collect()
    };
    let rows: Vec<Vec<String>> = [head.collect()].into_iter().chain(groups.iter().map(row)).collect();
    if groups.is_empty() { String::new() } else { table(&rows) }
}

/// A prefix as a flag for a printed command, after a space.
pub(in crate::cli) fn prefix_flag(prefix: &[u8]) -> String {
    let text = escape(prefix);
    format!(" --prefix={}{}", quote(&text), if text.as_bytes() == prefix { "" } else { " --escaped" })
}

/// The flags that select the same keys, each after a space.
pub(in crate::cli) fn flags_for(selection: &Selection) -> String {
    let mut flags = if selection.prefix.is_empty() { String::new() } else { prefix_flag(&selection.prefix) };
    flags.extend(selection.namespace.iter().map(|name| format!(" --namespace {}", quote(name))));
    if selection.registry != Registry::default() {
        flags += &format!(" --etcd-prefix {}", quote(selection.registry.prefix()));
    }
    flags
}
