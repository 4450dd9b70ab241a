//! Records each deploy that fails, however early, so that `deploy || rollback` never undoes the deploy before.

use crate::cli::flags::target::Target;
use common::error::{Error, ExitStatus};
use operations::attempts::{Attempt, Subject};
use std::ffi::OsString;
use std::path::PathBuf;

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

/// Records a deploy whose command line is wrong.
pub(super) fn record_usage_error(subcommand: &str, args: &[OsString]) {
    let is_dry_run = args.iter().any(|arg| arg == "--dry-run");
    if matches!(subcommand, "deploy" | "upgrade") && !is_dry_run {
        record_unread_inventory(&Target::new(find_named_inventory(args)));
    }
}

/// The inventory that a command line names, which the parser has rejected.
fn find_named_inventory(args: &[OsString]) -> Option<PathBuf> {
    let mut words = args.iter().filter_map(|arg| arg.to_str());
    while let Some(word) = words.next() {
        if word == "-i" || word == "--inventory" {
            return words.next().map(PathBuf::from);
        }
        if let Some(path) = word.strip_prefix("--inventory=").or(word.strip_prefix("-i")) {
            return Some(PathBuf::from(path));
        }
    }
    std::env::var_os("ETCD_HA_INVENTORY").map(PathBuf::from)
}
