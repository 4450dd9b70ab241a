//! Records each deploy that fails, however early, so that `deploy || rollback` never undoes the deploy before.

use crate::cli::flags::target::Target;
use common::error::{Error, ExitStatus};
use etcd_ha::operations::attempts::{Attempt, Subject};
use std::ffi::OsString;
use std::path::{Path, PathBuf};

/// Runs a deploy, and leaves a record on this machine unless it succeeds. `deploy` calls its argument as soon as it has read the
/// cluster's name.
pub(super) fn run_as_attempt(
    target: &Target,
    dry_run: bool,
    deploy: impl FnOnce(&mut dyn FnMut(&str)) -> Result<ExitStatus, Error>,
) -> Result<ExitStatus, Error> {
    if dry_run {
        return deploy(&mut |_| {});
    }
    // A state folder that cannot be written stops no deploy. The run warns of it, and the hosts still keep their record.
    let mut attempt = None;
    let result = deploy(&mut |cluster| attempt = Attempt::begin(Subject::Cluster(cluster)).ok());
    let has_succeeded = matches!(result, Ok(ExitStatus::Done));
    match attempt {
        Some(attempt) if has_succeeded => attempt.mark_succeeded(),
        None if !has_succeeded => record_unread_inventory(target),
        _ => {}
    }
    result
}

fn record_unread_inventory(target: &Target) {
    let inventory = target.path().ok().filter(|path| path.exists());
    let path = inventory.unwrap_or_else(|| PathBuf::from("."));
    let _ = Attempt::begin(Subject::Path(&path));
}

/// Records a deploy whose command line is wrong. Its inventory is unknown, so the record is for the working folder.
pub(super) fn record_usage_error(subcommand: &str, args: &[OsString]) {
    let is_dry_run = args.iter().any(|arg| arg == "--dry-run");
    if matches!(subcommand, "deploy" | "upgrade") && !is_dry_run {
        let _ = Attempt::begin(Subject::Path(Path::new(".")));
    }
}
