//! `remove_member_files`: stops the member permanently, and deletes its files.
//!
//! It disables the unit before it stops the member, so that a reboot never starts an incomplete member. It deletes the unit file
//! first, and the file that names the cluster last, after the data.

use crate::tasks::check::check_owner::{objections, refused};
use crate::tasks::scripts::RemoveMemberFilesScript;
use crate::tasks::service::start_dependents::left_stopped;
use crate::tasks::{Decision, HostTask, ShortForm, Summary, TaskContext};
use hosts::fleet::TaskError;
use hosts::host::Script;
use model::cluster::bootstrap::Found;
use model::cluster::{Change, HostNode, Needs};
use model::host::{InstalledFile, InstalledFiles, InstalledKind, TRASH_DIR};
use model::inventory::Paths;
use report::human_bytes;
use serde::Deserialize;
use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

/// The time limit. systemd kills a member after 20 seconds, and deleting its files may take minutes.
const LIMIT: Duration = Duration::from_secs(600);

/// Stop the member for good, and delete its files.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RemoveMemberFiles {
    /// Delete its data, too.
    #[serde(default)]
    pub data: bool,
}

impl RemoveMemberFiles {
    /// The files to delete. If the data is kept, the file that names its cluster is kept, too.
    pub(crate) fn to_delete<'a>(&self, node: &HostNode<'_>, installed: &'a InstalledFiles) -> Vec<&'a InstalledFile> {
        let Paths { config, data, wal, .. } = &node.host.paths;
        let kept: Vec<&String> = [data, config].into_iter().chain(wal).collect();
        let has_kept_folder = |folder: &str| kept.iter().any(|kept| Path::new(kept).starts_with(folder));
        let keep = !self.data && installed.ours.iter().any(|file| file.kind == InstalledKind::Data);
        let delete = |file: &&InstalledFile| match file.kind {
            InstalledKind::Data => self.data,
            InstalledKind::Record => !keep,
            InstalledKind::Folder => {
                !keep || !(has_kept_folder(&file.path) || Path::new(&file.path).starts_with(config))
            }
            InstalledKind::Unit | InstalledKind::Link | InstalledKind::Release | InstalledKind::Config => true,
        };
        installed.ours.iter().filter(delete).collect()
    }
}

impl HostTask for RemoveMemberFiles {
    fn needs(&self) -> Needs {
        Needs { installed: true, ..Needs::default() }
    }

    fn check(&self, node: &HostNode<'_>) -> Result<Decision, TaskError> {
        let installed = node.installed()?;
        // `check_owner` has not checked this host if it was not reachable then.
        let wal = Found::on(node.host, node.facts).wal.is_some();
        let problems = objections(node.cluster.inventory, std::iter::once((node.host, node.facts)), self.data && wal);
        if !problems.is_empty() {
            return Err(refused(problems));
        }
        let mut changes = Vec::new();
        let unit = installed.ours.iter().any(|file| file.kind == InstalledKind::Unit);
        let stops = (unit || self.data) && !node.facts.unit.is_down();
        if stops {
            changes.push(Summary::new("stop etcd permanently"));
        }
        let files = self.to_delete(node, installed);
        changes.extend(describe_deletions(&node.host.paths, &files));
        let deletes_data = files.iter().any(|file| file.kind == InstalledKind::Data);
        let change = if deletes_data { Change::DeleteData } else { Change::Harmless };
        Ok(Decision::all(if stops { Change::Stop } else { change }, changes))
    }

    fn warnings(&self, node: &HostNode<'_>) -> Vec<String> {
        let Ok(installed) = node.installed() else { return Vec::new() };
        let mut warnings = left_stopped(node.facts);
        let has_data = installed.ours.iter().any(|file| file.kind == InstalledKind::Data);
        if !self.data && has_data {
            warnings.push(format!(
                "its data stays in `{}`, and so does `{}`, which names its cluster",
                node.host.paths.data,
                node.layout().environment_file(),
            ));
        }
        let backup = &node.cluster.inventory.backup;
        if self.data && has_data && backup.has_own_schedule() {
            warnings.push(format!("the backups that it took stay in `{}`", backup.member_folder));
        }
        let others: Vec<&str> = installed.others.iter().map(String::as_str).collect();
        let drop_ins = node.facts.unit.drop_ins.replace(node.facts.retirement.mark.as_deref().unwrap_or_default(), "");
        for stays in [&others[..], &[drop_ins.trim()]].into_iter().filter(|all| all.iter().any(|path| !path.is_empty()))
        {
            let shown: Vec<_> = stays.iter().take(5).map(|path| format!("`{path}`")).collect();
            let more = stays.len() - shown.len();
            let more = if more > 0 { format!(" and {more} more") } else { String::new() };
            warnings.push(format!("not created by etcd-ha, and therefore kept: {}{more}", shown.join(", ")));
        }
        warnings
    }

    async fn apply(&self, node: &HostNode<'_>, context: &TaskContext<'_>) -> Result<(), TaskError> {
        context.progress("stopping etcd and deleting its files");
        let text = script(node, &self.to_delete(node, node.installed()?));
        context.run(Script::new("stop etcd permanently and delete its files", &text).extend_limit(LIMIT)).await
    }
}

/// Describes the deletion of each file. In a short plan, only data has lines of its own, and one line names the folders of the rest.
fn describe_deletions(paths: &Paths, files: &[&InstalledFile]) -> Vec<Summary> {
    let other_files = files.iter().filter(|file| file.kind != InstalledKind::Data);
    let folders: BTreeSet<&str> = other_files.map(|file| find_main_folder(paths, &file.path)).collect();
    let shared_line = format!("delete etcd-ha's files in {}", Vec::from_iter(folders).join(", "));
    let mut summaries = Vec::new();
    for file in files {
        let path = &file.path;
        let size = human_bytes(file.bytes);
        let short_form = ShortForm::Shared(shared_line.clone());
        summaries.push(match file.kind {
            InstalledKind::Data => Summary::new(format!("delete the data in {path} ({size})")),
            InstalledKind::Release => Summary::new(format!("delete {path} ({size})")).shortened(short_form),
            _ => Summary::new(format!("delete {path}")).shortened(short_form),
        });
    }
    summaries
}

/// Returns the folder of the inventory's `paths` that contains `path`, or else the folder right above `path`.
fn find_main_folder<'a>(paths: &'a Paths, path: &'a str) -> &'a str {
    let mut own_folders = [&paths.install, &paths.config, &paths.data].into_iter().chain(&paths.wal);
    match own_folders.find(|folder| Path::new(path).starts_with(folder)) {
        Some(folder) => folder,
        None => Path::new(path).parent().and_then(Path::to_str).unwrap_or(path),
    }
}

/// The script that deletes these files, and the folders among them if they are empty then.
pub(crate) fn script(node: &HostNode<'_>, files: &[&InstalledFile]) -> String {
    let list = |kinds: &[InstalledKind]| -> String {
        files.iter().filter(|file| kinds.contains(&file.kind)).map(|file| format!("{}\n", file.path)).collect()
    };
    use InstalledKind::{Config, Data, Folder, Link, Record, Release, Unit};
    let layout = node.layout();
    let script = RemoveMemberFilesScript {
        unit_file: &layout.unit_file(),
        spec_file: &layout.spec_record(),
        timer: &layout.timer(),
        unit: &layout.unit,
        units: &list(&[Unit]),
        data: &list(&[Data]),
        files: &(list(&[Link, Release, Config]) + &list(&[Record])),
        folders: &list(&[Folder]),
        keeps_data: &if node.facts.has_wal() && list(&[Data]).is_empty() { "yes" } else { "" },
        trash: &TRASH_DIR,
        config: &layout.paths.config,
    };
    script.text()
}
