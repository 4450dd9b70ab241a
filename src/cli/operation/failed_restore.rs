//! The last lines of a restore that has failed after it stopped a serving cluster.

use crate::cli::operation::run_options::RunOptions;
use common::error::line;
use diagnosis::command::command_line;
use hosts::fleet::TaskError;
use operations::engine::Run;
use operations::{Data, FailedRestore, Intent, Request, RestoreEnd};
use report::one_line;

/// Returns the result in one line. It begins with what clients notice, and ends with the first cause.
pub(super) fn describe_result(cluster: &str, failed_restore: &FailedRestore, run: &Run) -> String {
    // A member on an unreachable host may serve.
    let doubt = if failed_restore.unreachable_hosts.is_empty() { "" } else { ", as far as this machine can tell" };
    let state = match failed_restore.end {
        RestoreEnd::Undone => "the restore was undone, and the old members serve again".to_owned(),
        RestoreEnd::NotUndone => format!("clients are locked out{doubt}: the restore could not be undone"),
        RestoreEnd::PartlyOpened => "clients have the restored data, but not all members have opened".to_owned(),
        RestoreEnd::NotOpened => format!("clients are locked out{doubt}: too few restored members have opened"),
    };
    let (Some(play), Some(first_failure)) = (&run.stopped_in, run.failures.first()) else {
        return format!("{cluster}: {state}");
    };
    let cause = one_line(&line(&first_failure.source));
    let names_its_host = matches!(first_failure.source, TaskError::Host(_));
    let place = if names_its_host { String::new() } else { format!(" on {}", first_failure.host) };
    format!("{cluster}: {state}; the first failure was at `{play}`{place}: {cause}")
}

/// Returns what the user has to do next, in order. While clients are locked out, that is one command.
pub(super) fn list_next_steps(
    failed_restore: &FailedRestore,
    request: &Request,
    options: &RunOptions<'_>,
) -> Vec<String> {
    let file = request.inventory.shell_path();
    let finish = failed_restore.finish.line(&file);
    let unfinished_hosts = failed_restore.unfinished_hosts.join(", ");
    let precondition = match &failed_restore.unreachable_hosts[..] {
        [] => "fix the problem above".to_owned(),
        unreachable_hosts => format!("bring back {}", unreachable_hosts.join(", ")),
    };
    if failed_restore.end != RestoreEnd::Undone {
        return vec![format!("{precondition}, then run `{finish}`")];
    }
    let mut steps = Vec::new();
    if !unfinished_hosts.is_empty() {
        steps.push(format!("the undo is not finished on {unfinished_hosts}: {precondition}, then run `{finish}`"));
    }
    for host in &failed_restore.unhealthy_hosts {
        steps.push(format!("the member on {host} does not serve: `{}` says why", command_line(&file, "explain", "")));
    }
    let retry = failed_restore.retry.line(&file) + &build_flags_for_retry(request, options);
    steps.push(format!("to try the same backup again, fix the cause and run `{retry}`"));
    steps
}

/// Returns the flags of this run that say how to read and restore its backup, each after a space.
fn build_flags_for_retry(request: &Request, options: &RunOptions<'_>) -> String {
    let mut flags = options.identity_flag.clone();
    if matches!(request.intent, Intent::Restore { data: Data::Backup { other_cluster: true, .. }, .. }) {
        flags += " --other-cluster";
    }
    if request.as_inventory {
        flags += " --as-inventory";
    }
    if request.keeps_backup_users {
        flags += " --keep-backup-users";
    }
    if request.discards_v2_keys {
        flags += " --discard-v2-keys";
    }
    if let Some(provisioning) = &options.provisioning {
        flags += &provisioning.source.flag();
        flags += provisioning.snapshot.flag();
    }
    flags
}
