//! The program that restores a snapshot for a member in a static pod.

use super::restoring::restoring_script;
use crate::tasks::TaskContext;
use crate::tasks::install::stage_release::{Unpacking, script as unpack_script};
use common::error::{ExitStatus, line};
use common::release::Arch;
use common::shell::quote;
use hosts::fleet::TaskError;
use hosts::host::Script;
use model::cluster::HostNode;
use model::host::StaticPod;
use release::Archive;
use semver::Version;

/// Copies the pod's programs, and returns the host's folder with one that can restore: that copy, or else a release.
pub(super) async fn provide_restore_program(
    node: &HostNode<'_>,
    context: &TaskContext<'_>,
) -> Result<String, TaskError> {
    let copy = format!("{}/bin", node.layout().pod_folder());
    let calls = format!("copy_pod_programs\nif [ -e {}/etcdutl ]; then echo found; fi", quote(&copy));
    let answer = context.output(Script::new("copy the pod's programs", &restoring_script(node, &calls))).await?;
    let has_etcdutl = !answer.trim().is_empty();
    let version = node.facts.version_of_pod().unwrap_or(&node.cluster.inventory.version);
    if has_etcdutl || StaticPod::can_restore_without_etcdutl(version) {
        return Ok(copy);
    }

    let releases = format!("{}/releases", node.host.paths.install);
    if node.facts.releases.get(&version.to_string()).is_some_and(|release| release.whole) {
        return Ok(format!("{releases}/{version}"));
    }
    let archive = fetch_release(node, context, version).await.map_err(|reason| {
        TaskError::problem(
            ExitStatus::Failed,
            format!("the pod's image has no `etcdutl`, and the release {version} is not available: {reason}"),
            format!("set `release` in the inventory, or put `etcdutl` {version} into {copy} on that host"),
        )
    })?;
    let name = archive.version.to_string();
    let unpacking = Unpacking { gently: true, is_far: context.connection.session().is_far() };
    let create_folder = format!("(enter {} 755)\n", quote(&releases));
    context.run(Script::new("create the folder of releases", &restoring_script(node, &create_folder))).await?;
    let text = unpack_script(node.host, &archive, &name, unpacking);
    let progress = context.upload_progress(format!("uploading etcd {name}"), archive.size);
    context.run(Script::new(&format!("unpack etcd {name}"), &text).with_file(&archive.path, progress)).await?;
    Ok(format!("{releases}/{name}"))
}

/// Gets the release for the host onto this machine, or returns why that is impossible.
async fn fetch_release(node: &HostNode<'_>, context: &TaskContext<'_>, version: &Version) -> Result<Archive, String> {
    let machine = &node.facts.system.machine;
    let Some(arch) = Arch::from_uname(machine) else {
        return Err(format!("there is none for the architecture `{machine}`"));
    };
    context.fleet.controller.archive_for_data_of(version, arch).await.map_err(|error| line(&error))
}
