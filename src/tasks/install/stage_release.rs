//! `stage_release`: uploads the release archive and unpacks it beside the other releases, without activating it.
//!
//! The host unpacks the archive while it arrives. It renames the folder into place only if the digest is correct and the
//! binaries run, so an interrupted upload never looks complete.

use crate::cluster::{Change, HostNode, Needs};
use crate::fleet::TaskError;
use crate::host::{AS_USER, Script, with_parameters};
use crate::inventory::Host;
use crate::report::human_bytes;
use crate::tasks::{Decision, HostTask, TaskContext};
use release::Archive;
use serde::Deserialize;

/// The number of unpacked releases to keep on a host.
const KEPT: usize = 3;

/// The time limit for `etcd --version`, in seconds. It usually takes 0.1 s.
const LIMIT: u32 = 10;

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
        // Unpacking slows down a member on the same host, so only one host with a running member does it at a time.
        let gently = node.facts.unit.runs();
        let mut _permit = None;
        if gently {
            context.progress("waiting until no other host with a running member unpacks the release");
            _permit = Some(context.fleet.staging.lock().await);
        }
        let desired = node.desired()?;
        let archive = &desired.archive;
        let version = archive.version.to_string();
        let progress = context.upload_progress(format!("uploading etcd {version}"), archive.size);
        let text = script(node.host, archive, &desired.release_name(node.facts), gently);
        let what = format!("unpack etcd {version}");
        context.run(Script::new(&what, &text).with_file(&archive.path, progress)).await
    }
}

/// The script that unpacks the archive on its stdin as the release `name`.
pub(crate) fn script(host: &Host, archive: &Archive, name: &str, gently: bool) -> String {
    let names: Vec<&str> = archive.binaries.iter().map(|binary| binary.name.as_str()).collect();
    with_parameters(
        &[
            ("RELEASES", &format!("{}/releases", host.paths.install)),
            ("CONFIG", &host.paths.config),
            ("BIN", &host.paths.bin),
            ("VERSION", &archive.version),
            ("NAME", &name),
            ("SHA256", &archive.sha256),
            ("TOP", &archive.top_folder()),
            ("BINARIES", &names.join(" ")),
            ("NICE", &if gently { "nice -n 19" } else { "" }),
            ("SECONDS_AT_MOST", &LIMIT),
            ("KEPT", &KEPT),
        ],
        &[AS_USER, include_str!("stage_release.sh")].concat(),
    )
}
