//! `stage_data`: uploads the snapshot, and restores it beside the member's data. The member keeps serving.

use super::pod_programs::provide_restore_program;
use super::restoring::{LIMIT, request, restoring_script};
use crate::tasks::{Decision, HostTask, TaskContext};
use common::shell::quote;
use common::units::disk_time;
use diagnosis::fitness::pods::find_release_needed_to_restore;
use hosts::fleet::TaskError;
use hosts::host::Script;
use model::cluster::{Change, HostNode, Needs};
use model::desired::Founding;
use model::desired::config::peer_url;
use model::host::Stage;
use report::{count, human_bytes};
use serde::Deserialize;

/// Creates a pod's data folder if that was lost. For a unit, `prepare_host` does so.
const CREATE_DATA_FOLDER: &str = "if [ ! -d \"$DATA\" ]; then (enter \"$DATA\" 700; chown \"$ACCOUNT\" .); fi\n";

#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct StageData {}

/// Returns the host's folder with the etcdutl that fits the restored member.
async fn prepare_program_folder(node: &HostNode<'_>, context: &TaskContext<'_>) -> Result<String, TaskError> {
    if node.host.is_pod() {
        return provide_restore_program(node, context).await;
    }
    Ok(node.desired()?.release_folder(node.host, node.facts))
}

impl HostTask for StageData {
    fn needs(&self) -> Needs {
        Needs { desired: true, ..Needs::default() }
    }

    fn check(&self, node: &HostNode<'_>) -> Result<Decision, TaskError> {
        if !node.host.is_pod() {
            node.desired()?;
        }
        let record = &request(node.cluster)?.record;
        if node.has_restored_data() {
            return Ok(Decision::Nothing);
        }
        let (keys, size) = (count(record.keys as usize, "key"), human_bytes(record.size));
        let source = &record.source;
        let what = if record.undoes { format!("the data from before {source}") } else { format!("`{source}`") };
        let mut summary = format!("restore {what} ({keys}, {size}) beside the current data");
        if let Some(version) = find_release_needed_to_restore(node.facts) {
            summary += &format!(", with `etcdutl` from the release {version}");
        }
        Ok(Decision::one(Change::Stage, summary))
    }

    async fn apply(&self, node: &HostNode<'_>, context: &TaskContext<'_>) -> Result<(), TaskError> {
        let (restore, host) = (request(node.cluster)?, node.host);
        let file = restore.file.as_ref().ok_or_else(|| TaskError::unobserved(host))?;
        let record = &restore.record;
        let abandoned = node.facts.restores.last.as_ref().filter(|earlier| earlier.stage <= Stage::Staged);
        let mut words = vec![
            record.text(),
            abandoned.map(|earlier| earlier.record.folder()).unwrap_or_default(),
            prepare_program_folder(node, context).await?,
            record.sha256.clone(),
            format!("--name={}", host.name),
            format!("--initial-advertise-peer-urls={}", peer_url(host)),
            format!("--initial-cluster={}", Founding::of(node.cluster.inventory, String::new()).initial_cluster()),
            format!("--initial-cluster-token={}", record.token),
        ];
        if record.bump > 0 {
            words.extend([format!("--bump-revision={}", record.bump), "--mark-compacted".to_owned()]);
        }
        let words: Vec<String> = words.iter().map(|word| quote(word)).collect();
        let preparation = if host.is_pod() { CREATE_DATA_FOLDER } else { "" };
        let text = restoring_script(node, &format!("{preparation}stage_data {}", words.join(" ")));
        let progress = context.upload_progress("uploading the snapshot".to_owned(), record.size);
        let limit = LIMIT + 3 * disk_time(record.size);
        context.run(Script::new("restore the snapshot", &text).with_file(file, progress).extend_limit(limit)).await
    }
}
