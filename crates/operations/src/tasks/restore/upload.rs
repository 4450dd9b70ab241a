//! Chooses the file in which the snapshot of a restore travels to the hosts.

use crate::tasks::TaskContext;
use backup::Workspace;
use backup::restore::{compress_for_upload, should_compress_upload};
use common::error::line;
use etcd::snapshot::NewSnapshot;
use hosts::fleet::TaskError;
use model::cluster::restore::Restore;
use report::ReportError;
use std::path::{Path, PathBuf};

pub(super) struct Upload {
    pub path: PathBuf,
    pub size: u64,
    pub is_compressed: bool,
}

/// Returns the stored gzip file, or else a new one if that arrives sooner than the `plain` snapshot.
pub(super) async fn prepare_upload(
    context: &TaskContext<'_>,
    restore: &Restore,
    plain: &Path,
) -> Result<Upload, TaskError> {
    if let Some(stored) = &restore.sources.gzip {
        return Ok(Upload { path: stored.path.clone(), size: stored.size, is_compressed: true });
    }
    let compress_or_warn = async || {
        compress_if_faster(context, restore, plain).await.unwrap_or_else(|error| {
            context.fleet.warn("controller", format!("the snapshot is sent uncompressed: {}", line(&error)));
            None
        })
    };
    // The tasks of all hosts come here. Only the first one measures and compresses, and the others wait for its result.
    let Some(compressed) = context.fleet.controller.compressed_upload.get_or_init(compress_or_warn).await else {
        return Ok(Upload { path: plain.to_owned(), size: restore.record.size, is_compressed: false });
    };
    let path = compressed.path().to_owned();
    let metadata = path.metadata().map_err(|source| TaskError::Local { path: path.display().to_string(), source })?;
    Ok(Upload { path, size: metadata.len(), is_compressed: true })
}

async fn compress_if_faster(
    context: &TaskContext<'_>,
    restore: &Restore,
    plain: &Path,
) -> Result<Option<NewSnapshot>, TaskError> {
    let inventory = &context.fleet.inventory;
    let Some(Workspace { folder, .. }) = Workspace::from_environment(&inventory.cluster, &|_notice| {}) else {
        return Err(TaskError::explained(&ReportError::NoStateFolder));
    };
    // This host needs an upload, even if all were expected to have their own copy.
    let uploads = restore.sources.count_uploads(&inventory.hosts).max(1);
    if !should_compress_upload(&folder, context.connection, plain, uploads).await? {
        return Ok(None);
    }
    context.progress("compressing the snapshot");
    Ok(Some(compress_for_upload(&folder, plain).await?))
}
