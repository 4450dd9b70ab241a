//! The shell code that becomes a part of units and jobs on a host.

use crate::host::GENERATION;

/// `enter PATH [MODE]`, `only_ours PATH` and `require_own`: safe work in folders that other users control.
pub const ENTER: &str = include_str!("enter.sh");
/// `append_to_log FOLDER FILE LINES`: adds records to the history of runs.
pub const APPEND_TO_LOG: &str = include_str!("append_to_log.sh");
/// `as_user USER COMMAND...`: runs a command with the rights of that user.
pub const AS_USER: &str = include_str!("as_user.sh");
/// `open_etcdctl FOLDER`: before root runs an etcdctl that etcd-ha has installed.
pub const OPEN_ETCDCTL: &str = include_str!("open_etcdctl.sh");
/// `listens PORT`: whether a process listens on a TCP port.
pub const LISTENS: &str = include_str!("listens.sh");
/// `sync FILE...`, and `SYNC_FLAG` for the program of that name. Every script of a run has both.
pub const SYNC: &str = include_str!("sync.sh");
/// Functions that find the manifests and the processes of kubeadm's static pods.
pub const POD_FILES: &str = include_str!("pod_files.sh");
/// `copy_pod_programs`, and the other files that a pod's backup job needs.
pub const POD_PROGRAMS: &str = include_str!("pod_programs.sh");
/// Stores its input as a file in a folder of backups.
pub const RECEIVE: &str = include_str!("receive.sh");

/// A command for units and timers: changes into `folder`, and fails unless only root can change it and etcd-ha wrote `file` there.
/// It has no character that systemd would replace, and a path of the inventory needs no quotes.
#[must_use]
pub fn enter_own(folder: &str, file: &str) -> String {
    let is_own = format!("[ -O . ] && [ -O {file} ] && find . -maxdepth 0 ! -perm /022 | grep -q .");
    format!("cd -P {folder} && {is_own} && grep -q -e Written.by.etcd-ha -e {GENERATION} {file}")
}

/// A command that runs one of our scripts under that condition.
#[must_use]
pub fn run_own(folder: &str, script: &str, arguments: &str) -> String {
    let refusal = format!("echo {folder}/{script} is missing, or another user than root can change it >&2; exit 1");
    format!("{} || {{ {refusal}; }}; exec /bin/sh ./{script} {arguments}", enter_own(folder, script))
        .trim_end()
        .to_owned()
}
