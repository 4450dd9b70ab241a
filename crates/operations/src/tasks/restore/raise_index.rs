//! Moves the staged data of one host to the raft index of the restore. Only the small raft files and a few pages travel.

use super::restoring::{request, run};
use crate::tasks::TaskContext;
use common::error::ExitStatus;
use data_encoding::BASE64;
use etcd::wal::{RaisedFiles, raise_index};
use hosts::fleet::{TaskError, read_cluster_from_file};
use model::cluster::HostNode;
use std::io;

/// Rewrites the data that `unpack_and_print_raft_files` has left, and completes the staging. `printed_files` is that script's output.
pub(super) async fn raise_index_of_staged_data(
    node: &HostNode<'_>,
    context: &TaskContext<'_>,
    printed_files: &str,
    index: u64,
) -> Result<(), TaskError> {
    let files = rewrite_printed_files(printed_files, index).map_err(|error| unknown_data(&error.to_string()))?;
    let database = format!("{}/{}/new/snap/db", node.host.paths.data, request(node.cluster)?.record.folder());
    let stored = read_cluster_from_file(context.connection, &database).await?.unwrap_or_default();
    let (Some(offset), true) = (stored.index_offset, stored.index == files.former_index) else {
        return Err(unknown_data("the database lacks the index of its raft snapshot"));
    };
    let call = format!(
        "raise_index {} {} {} {offset} {}",
        BASE64.encode(&files.log),
        files.snapshot_name,
        BASE64.encode(&files.snapshot),
        BASE64.encode(&index.to_be_bytes())
    );
    run(node, context, "raise the raft index", &call).await
}

/// `printed_files` has the beginning of the log and the raft snapshot, each as a line of Base64.
fn rewrite_printed_files(printed_files: &str, index: u64) -> io::Result<RaisedFiles> {
    let (log, snapshot) = printed_files.split_once('\n').unwrap_or_default();
    let decode = |line: &str| BASE64.decode(line.trim().as_bytes()).map_err(io::Error::other);
    raise_index(&decode(log)?, &decode(snapshot)?, index)
}

fn unknown_data(problem: &str) -> TaskError {
    TaskError::Problems { problems: vec![problem.to_owned()], hint: None, exit: ExitStatus::Failed }
}
