//! `stage_release`: uploads the release archive and unpacks it beside the other releases, without activating it.
//!
//! A far host unpacks the archive while it arrives, and a near one afterwards. The host renames the folder into place only if the
//! digest is correct and the binaries run, so an interrupted upload never looks complete. A host that is far from the controller gets
//! the binaries from another host, if it can.

use super::copy_release::{copy, holder};
use crate::tasks::scripts::{StageReleaseScript, UnpackReleaseScript};
use crate::tasks::{Decision, HostTask, TaskContext};
use common::script::ScriptSection;
use hosts::fleet::TaskError;
use hosts::host::Script;
use model::cluster::{Change, HostNode, Needs};
use model::inventory::Host;
use release::Archive;
use report::human_bytes;
use serde::Deserialize;

/// Upload the release, and unpack it beside the others.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct StageRelease {}

impl HostTask for StageRelease {
    fn needs(&self) -> Needs {
        Needs { desired: true, ..Needs::default() }
    }

    fn check(&self, node: &HostNode<'_>) -> Result<Decision, TaskError> {
        let desired = node.desired()?;
        let (archive, name) = (&desired.archive, desired.release_name(node.facts));
        let version = &archive.version;
        let size = human_bytes(archive.size);
        let change = match node.facts.releases.get(&name) {
            Some(there) if there.whole && there.archive_sha256 == archive.sha256 => return Ok(Decision::Nothing),
            Some(_) => format!("unpack etcd {version} again, since its files were changed"),
            None if name != version.to_string() => {
                format!("upload and unpack another build of etcd {version} ({size}) as {name}")
            }
            None => format!("upload and unpack etcd {version} ({size})"),
        };
        Ok(Decision::one(Change::Stage, change))
    }

    async fn apply(&self, node: &HostNode<'_>, context: &TaskContext<'_>) -> Result<(), TaskError> {
        let desired = node.desired()?;
        let (archive, name) = (&desired.archive, desired.release_name(node.facts));
        // Unpacking slows down a member on the same host, so only one host with a running member does it at a time.
        if node.facts.unit.runs() {
            context.progress("waiting until no other host with a running member unpacks the release");
            let _permit = context.fleet.staging.lock().await;
            return upload(node, true, context).await;
        }
        // The others connect to the peer port of a member with data, and systemd may start it at any time.
        if context.connection.session().is_far() && !node.facts.has_data() {
            context.progress("waiting until another host has the release");
            let mut holders = context.fleet.holders.lock().await;
            let Some(holder) = holders.get(&archive.sha256).cloned().or_else(|| holder(node, archive)) else {
                upload(node, false, context).await?;
                holders.insert(archive.sha256.clone(), (node.host.clone(), name));
                return Ok(());
            };
            drop(holders);
            // If the fault is not in the copying, it shows again in the upload.
            if copy(&holder, node, context).await {
                return Ok(());
            }
        }
        upload(node, false, context).await
    }
}

async fn upload(node: &HostNode<'_>, gently: bool, context: &TaskContext<'_>) -> Result<(), TaskError> {
    let desired = node.desired()?;
    let (archive, name) = (&desired.archive, desired.release_name(node.facts));
    let version = &archive.version;
    let progress = context.upload_progress(format!("uploading etcd {version}"), archive.size);
    let what = format!("unpack etcd {version}");
    let unpacking = Unpacking { gently, is_far: context.connection.session().is_far() };
    let text = script(node.host, archive, &name, unpacking);
    context.run(Script::new(&what, &text).with_file(&archive.path, progress)).await
}

/// How a host unpacks an archive.
#[derive(Clone, Copy)]
pub(crate) struct Unpacking {
    /// With the lowest priority, for the sake of a running member.
    pub gently: bool,
    /// Whether the archive arrives over a slow link.
    pub is_far: bool,
}

/// The script that unpacks the archive on its stdin as the release `name`.
pub(crate) fn script(host: &Host, archive: &Archive, name: &str, unpacking: Unpacking) -> String {
    let nice = if unpacking.gently { "nice -n 19" } else { "" };
    let is_far = if unpacking.is_far { "yes" } else { "" };
    with_source(host, archive, name, UnpackReleaseScript { nice: &nice, is_far: &is_far }.section())
}

/// The number of unpacked releases to keep on a host.
const KEPT: usize = 3;

/// The time limit for `etcd --version`, in seconds. It usually takes 0.1 s.
const LIMIT: u32 = 10;

/// The names of the programs, separated by spaces.
pub(crate) fn binaries(archive: &Archive) -> String {
    archive.binaries.iter().map(|binary| binary.name.as_str()).collect::<Vec<_>>().join(" ")
}

/// The script that stages the release `name`. `source` defines its function `obtain`.
pub(crate) fn with_source(
    host: &Host,
    archive: &Archive,
    name: &str,
    source: ScriptSection<StageReleaseScript<'static>>,
) -> String {
    let script = StageReleaseScript {
        releases: &format!("{}/releases", host.paths.install),
        config: &host.paths.config,
        bin: &host.paths.bin,
        version: &archive.version,
        name: &name,
        sha256: &archive.sha256,
        top: &archive.top_folder(),
        binaries: &binaries(archive),
        seconds_at_most: &LIMIT,
        kept: &KEPT,
    };
    script.preceded_by(source)
}
