//! The scripts of the queries and of `adopt`, with their inputs.

use hosts::host::{AS_USER, STARTED, UNTRUSTED, WAL_HEAD};

common::scripts! {
    /// Functions that find the members of etcd on a host. The caller appends the calls.
    SurveyScript {} = [AS_USER, STARTED, UNTRUSTED, WAL_HEAD, include_str!("adopt/survey.sh")];

    /// Prints at most 1 MiB of a file, or nothing if it is missing.
    ReadFileScript { file } = ["if [ -f \"$FILE\" ]; then head -c 1048576 \"$FILE\"; fi\n"];

    /// Prepares to run an etcdctl that etcd-ha did not install, without root's rights.
    ForeignEtcdctlScript { etcdctl } = [UNTRUSTED, include_str!("foreign_etcdctl.sh")];

    /// Prints how the member is started, and when that last succeeded.
    StartStateScript { unit, pid, is_pod, properties } = [AS_USER, STARTED, UNTRUSTED, include_str!("start_inputs/state.sh")];

    /// Prints the owners, modes and times of the files that a start depends on.
    StartPathsScript { paths, data_folders, account } = [AS_USER, UNTRUSTED, include_str!("start_inputs/paths.sh")];

    /// Prints the kernel's counters for the host, and for the member's process, disk and connections.
    KernelCountersScript { pid, wal, filter } = [include_str!("counters.sh")];
}
