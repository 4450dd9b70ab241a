//! `prepare_host`: creates the system user and the folders.

use super::labels;
use crate::tasks::scripts::PrepareHostScript;
use crate::tasks::{Decision, HostTask, Summary, TaskContext};
use common::error::ExitStatus;
use hosts::fleet::TaskError;
use hosts::host::Script;
use model::cluster::{Change, HostNode};
use model::host::{FileKind, USER};
use model::inventory::{Host, ROOT, WHY_NOT_ROOT};
use serde::Deserialize;

/// The mode of the folders with the releases and the generations.
const SHARED_MODE: u32 = 0o755;

/// Create the system user and the folders.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PrepareHost {}

struct Folder {
    path: String,
    owner: &'static str,
    mode: u32,
    /// Whether owner and mode must be exactly these. Otherwise, it suffices that only root can write to the folder.
    exact: bool,
}

/// Whether the unit gives the data to our user. An adopted member's process may need it until then.
fn leaves_data(node: &HostNode<'_>) -> bool {
    node.host.adopted.is_some() && node.facts.has_wal()
}

fn folders(host: &Host, with_data: bool) -> Vec<Folder> {
    let shared = |path: String| Folder { path, owner: "root:root", mode: SHARED_MODE, exact: false };
    // etcd refuses a data directory that other users can read.
    let own = |path: &String| Folder { path: path.clone(), owner: "etcd:etcd", mode: 0o700, exact: true };
    let mut folders = vec![
        shared(host.paths.install.clone()),
        shared(format!("{}/releases", host.paths.install)),
        shared(host.paths.config.clone()),
        shared(format!("{}/generations", host.paths.config)),
        own(&host.paths.data),
    ];
    folders.extend(host.paths.wal.as_ref().map(own));
    folders.retain(|folder| with_data || !folder.exact);
    folders
}

impl HostTask for PrepareHost {
    fn check(&self, node: &HostNode<'_>) -> Result<Decision, TaskError> {
        if node.host.name == ROOT && node.facts.data.is_none() {
            let problem = format!("a new member cannot be named `{ROOT}`");
            return Err(TaskError::problem(ExitStatus::Usage, problem, WHY_NOT_ROOT));
        }
        let mut changes = Vec::new();
        if !node.facts.system.has_etcd_user {
            changes.push(Summary::new(format!("create the system user `{USER}`")));
        }
        let mut new_folders: Vec<String> = Vec::new();
        for folder in folders(node.host, !leaves_data(node)) {
            match node.facts.files.get(&folder.path) {
                // The line of its parent stands for it.
                None if new_folders.iter().any(|parent| folder.path.starts_with(parent)) => {}
                None => {
                    new_folders.push(format!("{}/", folder.path));
                    changes.push(Summary::new(format!("create {}", folder.path)));
                }
                Some(state) if folder.exact && state.kind == FileKind::Folder => {
                    if state.owner != folder.owner || state.mode & 0o7777 != folder.mode {
                        changes.push(Summary::new(format!("set owner and mode of {}", folder.path)));
                    }
                }
                // Users who can write there could replace the binaries.
                Some(state)
                    if state.kind == FileKind::Folder
                        && (!state.owner.starts_with("root:") || state.mode & 0o022 != 0) =>
                {
                    changes.push(Summary::new(format!("keep others from writing in {}", folder.path)));
                }
                Some(_) => {}
            }
        }
        if let Some(path) = node.facts.path_problems.not_owned.as_ref().filter(|_| !leaves_data(node)) {
            changes.push(Summary::new(format!("give `{USER}` its data, of which {path} belongs to another user")));
        }
        for folder in &node.facts.path_problems.closed_own_folders {
            changes
                .push(Summary::new(format!("give {folder} the mode {SHARED_MODE:04o}, so that `{USER}` can enter it")));
        }
        for folder in &node.facts.path_problems.closed_parents {
            changes.push(Summary::new(format!(
                "let others pass `{folder}`, but not list it, so that `{USER}` reaches its data"
            )));
        }
        changes.extend(labels::changes(node.host, node.facts, !leaves_data(node)));
        Ok(Decision::all(Change::Stage, changes))
    }

    async fn apply(&self, node: &HostNode<'_>, context: &TaskContext<'_>) -> Result<(), TaskError> {
        let open = |folder: &String| format!("enter {}\nchmod o+x .\n", common::shell::quote(folder));
        let mut text = script(node.host, !leaves_data(node))
            + &node.facts.path_problems.closed_parents.iter().map(open).collect::<String>();
        for folder in &node.facts.path_problems.closed_own_folders {
            text += &format!("enter {}\nchmod {SHARED_MODE:o} .\n", common::shell::quote(folder));
        }
        context.run(Script::new("create the user and the folders", &text)).await
    }
}

pub(crate) fn script(host: &Host, with_data: bool) -> String {
    let mut list = String::new();
    for Folder { path, owner, mode, exact } in folders(host, with_data) {
        list += &if exact { format!("{owner} {mode:o} {path}\n") } else { format!("root go-w {path}\n") };
    }
    let script = PrepareHostScript { account: &USER, data: &host.paths.data, bin: &host.paths.bin, folders: &list };
    script.followed_by(labels::script(host, with_data))
}
