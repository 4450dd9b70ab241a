//! `stage_data`: restores the snapshot beside the member's data, from the host's own copy or from an upload. The member keeps serving.

use super::pod_programs::provide_restore_program;
use super::raise_index::raise_index_of_staged_data;
use super::restoring::{LIMIT, request, restoring_script};
use super::upload::prepare_upload;
use crate::tasks::{Decision, HostTask, TaskContext};
use common::error::line;
use common::shell::quote;
use common::units::disk_time;
use data_encoding::BASE64;
use diagnosis::fitness::pods::find_release_needed_to_restore;
use hosts::fleet::TaskError;
use hosts::fleet::scripts::AppendPkiRecordScript;
use hosts::host::{HostError, Script};
use model::cluster::restore::Restore;
use model::cluster::transfer::OwnCopy;
use model::cluster::{Change, HostNode, Needs};
use model::desired::Founding;
use model::desired::addresses::peer_url;
use model::host::{ComparedBy, Stage};
use report::{count, human_bytes};
use serde::Deserialize;
use std::path::Path;

/// Creates a pod's data folder if that was lost. For a unit, `prepare_host` does so.
const CREATE_DATA_FOLDER: &str = "if [ ! -d \"$DATA\" ]; then (enter \"$DATA\" 700; chown \"$ACCOUNT\" .); fi\n";

/// The exit status of `restoring.sh` if the host has got other data than the verified snapshot.
const WRONG_SNAPSHOT: i64 = 65;

#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct StageData {}

/// Returns the host's folder with the etcdutl that fits the restored member.
async fn prepare_program_folder(node: &HostNode<'_>, context: &TaskContext<'_>) -> Result<String, TaskError> {
    if node.host.supervisor().has_programs_in_image() {
        return provide_restore_program(node, context).await;
    }
    Ok(node.desired()?.release_folder(node.host, node.facts))
}

/// Gives the host the certificates that the backups know. A run that continues the restore does not read the backups again.
async fn add_to_pki_record(restore: &Restore, node: &HostNode<'_>, context: &TaskContext<'_>) -> Result<(), TaskError> {
    let missing_lines = restore.pki_record.lines_beyond(&node.facts.tls.pki_record);
    if missing_lines.is_empty() || node.host.supervisor().gets_files_from_kubeadm() {
        return Ok(());
    }
    let text = AppendPkiRecordScript { config: &node.host.paths.config, added: &missing_lines }.text();
    context.run(Script::new("record the certificates", &text)).await
}

/// Whether the host has raised the raft index of its staged data, and another host has not. Such members could not form a cluster.
fn has_higher_index_than_others(node: &HostNode<'_>) -> bool {
    let has_low_index = node.facts.restores.last.as_ref().is_some_and(|own| own.has_low_index);
    node.restore_stage() == Some(Stage::Staged) && !has_low_index && node.cluster.restores_with_low_index()
}

impl HostTask for StageData {
    fn needs(&self) -> Needs {
        Needs { desired: true, ..Needs::default() }
    }

    fn check(&self, node: &HostNode<'_>) -> Result<Decision, TaskError> {
        if !node.host.supervisor().gets_files_from_kubeadm() {
            node.desired()?;
        }
        let record = &request(node.cluster)?.record;
        if has_higher_index_than_others(node) {
            return Ok(Decision::one(
                Change::Stage,
                "restore again, since another host could not raise the raft index",
            ));
        }
        if node.has_restored_data() {
            return Ok(Decision::Nothing);
        }
        let mut amount = human_bytes(record.size);
        if record.compared_by != ComparedBy::Revision {
            amount = format!("{}, {amount}", count(record.keys as usize, "key"));
        }
        let source = &record.source;
        let what = if record.undoes { format!("the data from before {source}") } else { format!("`{source}`") };
        let mut summary = format!("restore {what} ({amount}) beside the current data");
        if let Some(version) = find_release_needed_to_restore(node.facts) {
            summary += &format!(", with `etcdutl` from the release {version}");
        }
        Ok(Decision::one(Change::Stage, summary))
    }

    /// Another host may have given up the raft index meanwhile. A later play sees to that.
    fn verify(&self, node: &HostNode<'_>) -> Result<Decision, TaskError> {
        if node.has_restored_data() { Ok(Decision::Nothing) } else { self.check(node) }
    }

    async fn apply(&self, node: &HostNode<'_>, context: &TaskContext<'_>) -> Result<(), TaskError> {
        let restore = request(node.cluster)?;
        let file = restore.file.as_deref().ok_or_else(|| TaskError::unobserved(node.host))?;
        add_to_pki_record(restore, node, context).await?;
        let abandoned = node.facts.restores.last.as_ref().filter(|earlier| earlier.stage <= Stage::Staged);
        let mut staging = Staging {
            node,
            restore,
            file,
            program_folder: prepare_program_folder(node, context).await?,
            abandoned_folder: abandoned.map(|earlier| earlier.record.folder()).unwrap_or_default(),
        };
        let Some(index) = restore.record.raft_index else {
            return staging.run(context, "stage_data").await.map(drop);
        };
        if !node.cluster.restores_with_low_index() {
            let printed_files = staging.run(context, "unpack_and_print_raft_files").await?;
            let Err(error) = raise_index_of_staged_data(node, context, &printed_files, index).await else {
                return Ok(());
            };
            let warning = format!("the raft index cannot be raised, so the restore goes on without: {}", line(&error));
            context.fleet.warn(context.host, warning);
            staging.abandoned_folder = restore.record.folder();
        }
        staging.run(context, "stage_with_low_index").await.map(drop)
    }
}

/// Returns the shell command that prints the database in a host's own copy.
fn build_command_to_print(own_copy: &OwnCopy) -> String {
    match own_copy {
        OwnCopy::WorkingCopy { folder, owner } => format!("take_working_copy {} {}", quote(folder), quote(owner)),
        OwnCopy::Backup { path, is_compressed: false } => format!("read_file {}", quote(path)),
        OwnCopy::Backup { path, is_compressed: true } => format!("read_file {} | gzip -dc", quote(path)),
    }
}

fn is_wrong_snapshot(error: &TaskError) -> bool {
    let TaskError::Host(error) = error else { return false };
    matches!(**error, HostError::Script { status: WRONG_SNAPSHOT, .. })
}

/// What a host needs to restore the snapshot, wherever that comes from.
struct Staging<'a> {
    node: &'a HostNode<'a>,
    restore: &'a Restore,
    /// The snapshot on the controller or, if that is copied afterwards, the database on the host.
    file: &'a Path,
    program_folder: String,
    /// The folder of an earlier staging, which this one replaces. Empty if there is none.
    abandoned_folder: String,
}

impl Staging<'_> {
    /// Gives the snapshot to a `function` of `restoring.sh`, from the host's own copy or by an upload. Returns the function's output.
    async fn run(&mut self, context: &TaskContext<'_>, function: &str) -> Result<String, TaskError> {
        let restore = self.restore;
        let limit = LIMIT + 3 * disk_time(restore.record.size);
        if restore.record.is_copied_afterwards() {
            let text = self.build_script(function, &self.file.to_string_lossy());
            return context.output(Script::new("restore the snapshot", &text).extend_limit(limit)).await;
        }
        if let Some(own_copy) = restore.sources.own_copies.get(&self.node.host.name) {
            context.progress("restoring the snapshot from its own copy");
            let text = self.build_script(function, &build_command_to_print(own_copy));
            match context.output(Script::new("restore the snapshot", &text).extend_limit(limit)).await {
                Err(error) if is_wrong_snapshot(&error) => {
                    let warning = format!("its own copy cannot be used, so it gets an upload: {}", line(&error));
                    context.fleet.warn(context.host, warning);
                    self.abandoned_folder = restore.record.folder();
                }
                result => return result,
            }
        }

        let upload = prepare_upload(context, restore, self.file).await?;
        let text = self.build_script(function, if upload.is_compressed { "gzip -dc" } else { "" });
        let progress = context.upload_progress("uploading the snapshot".to_owned(), upload.size);
        let script = Script::new("restore the snapshot", &text).with_file(&upload.path, progress);
        context.output(script.extend_limit(limit)).await
    }

    /// Builds the script in which `function` restores what the shell command `source` prints. With an empty command, it restores its
    /// input.
    fn build_script(&self, function: &str, source: &str) -> String {
        let Self { node, restore, .. } = *self;
        let record = &restore.record;
        let checksum = &restore.sources.checksum;
        let database_size = record.size.saturating_sub(checksum.len() as u64);
        let mut words = vec![
            record.text(),
            self.abandoned_folder.clone(),
            self.program_folder.clone(),
            record.sha256.clone(),
            source.to_owned(),
            database_size.to_string(),
            BASE64.encode(checksum),
            format!("--name={}", node.host.name),
            format!("--initial-advertise-peer-urls={}", peer_url(node.host)),
            format!("--initial-cluster={}", Founding::of(node.cluster.inventory, String::new()).initial_cluster()),
            format!("--initial-cluster-token={}", record.token),
        ];
        if record.bump > 0 {
            words.extend([format!("--bump-revision={}", record.bump), "--mark-compacted".to_owned()]);
        }
        let words: Vec<String> = words.iter().map(|word| quote(word)).collect();
        let preparation = if node.host.supervisor().gets_files_from_kubeadm() { CREATE_DATA_FOLDER } else { "" };
        restoring_script(node, &format!("{preparation}{function} {}", words.join(" ")))
    }
}
