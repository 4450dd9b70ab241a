//! The fault catalogue: how each fault is created, and what a command must print and change then. `walk` runs the
//! cases, and `table` lists them.

use serde::Deserialize;
use std::collections::BTreeSet;

/// The files of the catalogue, in the order of the table.
const FILES: &[&str] =
    &["inputs", "ssh", "hosts", "uploads", "controller", "bootstrap", "rolling", "membership", "certificates", "data"];

/// A category of faults.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Kind {
    /// The first letter of the IDs.
    pub letter: char,
    pub title: String,
    pub rows: Vec<Row>,
}

/// A fault. It has cases, other tests, or a reason why it is not covered.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Row {
    pub id: String,
    pub fault: String,
    #[serde(default)]
    pub cases: Vec<Case>,
    /// Other lab tests that cover the fault, as `module::test`.
    #[serde(default)]
    pub tested_by: Vec<String>,
    pub not_covered: Option<String>,
}

/// A way to create the fault, and the expected result.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Case {
    /// The ID of the row, with a letter if the row has several cases.
    pub id: String,
    /// Describes the case, if it differs from the row.
    pub fault: Option<String>,
    pub scene: Scene,
    #[serde(default)]
    pub set: Vec<Step>,
    /// The arguments of `etcd-ha`. `-i lab.yaml` is added if there is no other inventory.
    pub command: String,
    pub exit: i32,
    /// Text that the output must contain. The table shows the line with the first one.
    pub says: Vec<String>,
    #[serde(default)]
    pub never_says: Vec<String>,
    /// The time limit in seconds.
    #[serde(default = "default_limit")]
    pub within: u64,
    /// What the command must not change. By default, nothing.
    #[serde(default = "everything")]
    pub untouched: BTreeSet<Thing>,
    #[serde(default)]
    pub heal: Vec<Step>,
    /// A command that must succeed afterwards.
    pub then: Option<Then>,
}

/// The state in which a case starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Scene {
    /// Three hosts before the first deploy.
    Fresh,
    /// A healthy cluster of three members with some keys.
    Cluster,
    /// Such a cluster with etcd 3.5.16, for which there is a later patch release.
    Outdated,
}

/// A change of the hosts or of the operator's folder.
#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Step {
    /// A shell script as root on a host, without SSH or network.
    Node01(String),
    Node02(String),
    Node03(String),
    /// A shell script on all three hosts.
    All(String),
    /// A command of `tests/lab/lab`, for example `cut node03`.
    Lab(String),
    /// A shell script in the operator's folder.
    Here(String),
    /// A replacement in `lab.yaml`.
    Inventory(Edit),
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Edit {
    pub from: String,
    pub to: String,
}

/// Something that is compared before and after the command.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Thing {
    /// All files on all hosts: size, owner, mode and modification time, and for etcd's and systemd's folders the
    /// digest.
    Files,
    /// The process of each host's etcd.
    Pids,
    /// The PKI folder.
    Pki,
    /// `lab.yaml` and `known_hosts`.
    OperatorFiles,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Then {
    pub command: String,
    #[serde(default)]
    pub says: Vec<String>,
    /// The hosts whose etcd it may start or restart.
    #[serde(default)]
    pub restarts: BTreeSet<String>,
}

const EVERYTHING: [Thing; 4] = [Thing::Files, Thing::Pids, Thing::Pki, Thing::OperatorFiles];

fn everything() -> BTreeSet<Thing> {
    EVERYTHING.into()
}

fn default_limit() -> u64 {
    20
}

/// Reads and checks the whole catalogue.
pub fn catalogue() -> Vec<Kind> {
    let parse = |name: &&str| -> Kind {
        let path = format!("{}/{name}.yaml", super::CATALOGUE_FOLDER);
        let text = std::fs::read_to_string(&path).unwrap_or_else(|error| panic!("{path}: {error}"));
        serde_saphyr::from_str(&text).unwrap_or_else(|error| panic!("{path}: {error}"))
    };
    let kinds: Vec<Kind> = FILES.iter().map(parse).collect();
    let mut ids = BTreeSet::new();
    for (kind, row) in kinds.iter().flat_map(|kind| kind.rows.iter().map(move |row| (kind, row))) {
        assert!(row.id.starts_with(kind.letter) && ids.insert(&row.id), "{}: duplicate or in the wrong file", row.id);
        let covered = !row.cases.is_empty() || !row.tested_by.is_empty();
        assert!(covered != row.not_covered.is_some(), "{}: needs either a test or a reason why there is none", row.id);
        for case in &row.cases {
            let own = case.id.starts_with(&row.id) && (case.id == row.id || ids.insert(&case.id));
            assert!(own && !case.says.is_empty(), "{}: wrong or duplicate ID, or no expected output", case.id);
        }
    }
    kinds
}

impl Row {
    /// The description of a case in the table.
    pub fn fault_of<'a>(&'a self, case: &'a Case) -> &'a str {
        case.fault.as_deref().unwrap_or(&self.fault)
    }
}

impl Case {
    /// The unchanged things, as shown in the table.
    pub fn unchanged(&self) -> &'static str {
        let has = |thing| self.untouched.contains(&thing);
        match (has(Thing::Files), has(Thing::Pids)) {
            (true, true) => "files, processes",
            (false, true) => "processes",
            (true, false) => "files",
            (false, false) => "",
        }
    }
}
