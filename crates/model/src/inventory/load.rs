//! Parses inventories.

use super::check::check;
use super::model::{Inventory, Source};
use super::spellings::respell;
use crate::yaml::{DocumentError, Format};
use etcd::version;
use semver::Version;
use std::path::Path;

pub const FORMAT: Format = Format {
    name: "inventory",
    starter: "`etcd-ha init --cluster NAME --host ADDRESS …` writes a starter inventory",
    respell,
};

impl Inventory {
    /// Reads an inventory from its text. `path` is its file, which need not exist. Relative local paths start at the
    /// folder of that file, and `~` stands for `home`.
    ///
    /// # Errors
    /// The text has problems. The error has all of them.
    pub fn parse(path: &Path, text: &str, home: Option<&Path>) -> Result<Self, DocumentError> {
        // Without a version, the settings may be those of a cluster that runs another minor version than the default.
        Self::parse_for(path, text, &version::recommended(), home).or_else(|error| {
            // The error shows the lines around each problem.
            let error = hide_passwords(text)
                .and_then(|text| Self::parse_for(path, &text, &version::recommended(), home).err())
                .unwrap_or(error);
            let mut others = version::all_series().iter().rev().map(|series| &series.newest);
            others.find_map(|version| Self::parse_for(path, text, version, home).ok()).ok_or(error)
        })
    }

    /// An inventory without hosts, for work with files that belong to no known cluster.
    ///
    /// # Errors
    /// None, as long as the defaults are valid.
    pub fn without_cluster() -> Result<Self, DocumentError> {
        let one = Self::parse(Path::new("INVENTORY"), "{ cluster: files, hosts: [{ name: a, address: a }] }", None)?;
        Ok(Self { hosts: Vec::new(), warnings: Vec::new(), ..one.at(version::recommended()) })
    }

    /// The same with the version for an inventory that names none.
    pub(super) fn parse_for(
        path: &Path,
        text: &str,
        default: &Version,
        home: Option<&Path>,
    ) -> Result<Self, DocumentError> {
        FORMAT.parse(path, text, |written: super::schema::Inventory, span, problems| {
            let has_version = written.etcd.at.as_ref().is_some_and(|etcd| etcd.value.version.at.is_some());
            let source = Source {
                text: text.into(),
                lacks_version: !has_version,
                is_version_implied: !has_version,
                home: home.map(Path::to_path_buf),
            };
            Self { source, ..check(path, home, written, default, &span, problems) }
        })
    }
}

/// The text without the values of `password`, which has to name a source instead. `None` if it has no such value.
fn hide_passwords(text: &str) -> Option<String> {
    let hide = |line: &str| {
        let (before, value) = line.split_once("password: ").filter(|(before, _)| !before.contains('#'))?;
        let closing = "}".repeat(before.matches('{').count().saturating_sub(before.matches('}').count()));
        let is_plain = !value.trim().is_empty() && !value.trim_start().starts_with(['{', '#']);
        is_plain.then(|| format!("{before}password: HIDDEN{closing}"))
    };
    let lines = text.lines().map(|line| hide(line).unwrap_or_else(|| line.to_owned()) + "\n");
    text.lines().any(|line| hide(line).is_some()).then(|| lines.collect())
}
