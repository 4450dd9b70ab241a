//! Copies a release from one host to another, so that it crosses a slow link from the controller only once.
//!
//! The binaries go to the peer port, which is free until the member starts, and open to the other hosts. They are no secret, and
//! the receiver compares them with digests from the controller.

use crate::tasks::TaskContext;
use crate::tasks::install::stage_release::{binaries, with_source};
use crate::tasks::scripts::{ReceiveReleaseScript, SendReleaseScript};
use common::error::line;
use hosts::fleet::TaskError;
use hosts::host::Script;
use hosts::probe::{listen_address, socket};
use model::cluster::HostNode;
use model::inventory::Host;
use release::Archive;

/// The time limit for the first byte, in seconds.
const FIRST_BYTE: u32 = 3;
/// A copy ends as soon as it is clear that it would take more seconds. Such hosts are not close, and the archive is smaller.
const LONGEST: u32 = 8;

/// An observed host that has the release whole, and the name of the release there.
pub(super) fn holder(node: &HostNode<'_>, archive: &Archive) -> Option<(Host, String)> {
    node.cluster.observed().find_map(|(host, facts)| {
        let mut releases = facts.releases.iter();
        let (name, _) = releases.find(|(_, there)| there.whole && there.archive_sha256 == archive.sha256)?;
        Some((host.clone(), name.clone()))
    })
}

/// Has a holder send the release to the task's host, which stages it. Returns whether that worked. After a failure, the
/// run tries no more copies.
pub(super) async fn copy(holder: &(Host, String), node: &HostNode<'_>, context: &TaskContext<'_>) -> bool {
    // A receiver would not wait for a sender that waits for its turn.
    let Ok(_permit) = context.fleet.copies.acquire().await else { return false };
    let Err(error) = transfer(holder, node, context).await else { return true };
    context.fleet.copies.close();
    let message = format!("the release is uploaded, since the copy from {} failed: {}", holder.0.name, line(&error));
    context.fleet.warn(context.host, message);
    false
}

async fn transfer(
    (from, name_there): &(Host, String),
    node: &HostNode<'_>,
    context: &TaskContext<'_>,
) -> Result<(), TaskError> {
    let desired = node.desired()?;
    let (archive, name) = (&desired.archive, desired.release_name(node.facts));
    context.progress(format!("copying etcd {} from {}", archive.version, from.name));
    let sending = send_script(&format!("{}/releases/{name_there}", from.paths.install), node.host, archive);
    let (what, receiving) = (format!("receive etcd {}", archive.version), receive_script(node, archive, &name));
    let sender = context.fleet.connection(from).await?;
    let received = context.run(Script::new(&what, &receiving));
    tokio::pin!(received);
    // Only the receiver can tell the outcome, and it has to free the port in any case.
    tokio::select! {
        received = &mut received => received,
        _ = sender.run(Script::read_only("send the release", &sending)) => received.await,
    }
}

fn send_script(folder: &str, to: &Host, archive: &Archive) -> String {
    let script = SendReleaseScript {
        folder: &folder,
        binaries: &binaries(archive),
        sha256: &archive.sha256,
        to: &to.peer_address(),
        port: &to.peer_port,
        first_byte: &FIRST_BYTE,
        longest: &LONGEST,
    };
    script.text()
}

fn receive_script(node: &HostNode<'_>, archive: &Archive, name: &str) -> String {
    let sizes: Vec<String> = archive.binaries.iter().map(|one| format!("{}:{}", one.name, one.size)).collect();
    let digests: Vec<String> = archive.binaries.iter().map(|one| format!("{}  {}", one.sha256, one.name)).collect();
    let script = ReceiveReleaseScript {
        address: &socket(listen_address(node.host, node.facts), node.host.peer_port),
        sizes: &sizes.join(" "),
        total: &archive.binaries.iter().map(|one| one.size).sum::<u64>(),
        digests: &digests.join("\n"),
        first_byte: &FIRST_BYTE,
        longest: &LONGEST,
    };
    with_source(node.host, archive, name, script.section())
}
