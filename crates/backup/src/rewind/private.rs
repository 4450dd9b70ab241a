//! The process of the private etcd. It has no port, and only this user can enter the folder with its sockets.

use super::room::memory_limit;
use crate::programs::folder_for_programs;
use crate::scripts::PrivateEtcdScript;
use bytes::Bytes;
use common::error::ExitStatus;
use etcd::snapshot::Reader;
use hosts::fleet::TaskError;
use rpc::follower::{CLUSTER_OPTIONS, Follower, SERVER_OPTIONS};
use rustix::process::{Pid, Signal, kill_process};
use std::io;
use std::path::{Path, absolute};
use std::process::Stdio;
use storage::StorageError;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, BufReader};
use tokio::process::{Child, ChildStdout, Command};

/// So many lines at the end of etcd's log are searched for the cause of a failure.
const LOG_LINES: usize = 2000;

/// It ends, and its data is deleted, when this is dropped.
pub(super) struct PrivateEtcd {
    script: Script,
    process: Pid,
    follower: Follower,
}

struct Script {
    child: Child,
    output: BufReader<ChildStdout>,
    log: Vec<u8>,
}

/// Finds the line of etcd's log that best explains a failure: the first panic or fatal error, or else the last line.
fn find_likely_cause(log: &str) -> Option<&str> {
    let crash_line = log.lines().find(|line| line.contains("panic") || line.contains("fatal"));
    crash_line.or(log.lines().last())
}

impl Script {
    /// Starts a script that runs etcd in the new folder `work`, at low priority. etcd gets the data of `snapshot`, if any.
    /// The script unpacks the etcd release `archive` below `programs`.
    fn start(
        work: &Path,
        programs: &Path,
        archive: &Path,
        snapshot: Option<&Path>,
        memory_bytes: u64,
    ) -> io::Result<Self> {
        let memory_kib = memory_bytes / 1024;
        let no_input_files = "";
        let text = PrivateEtcdScript {
            work: &absolute(work)?.display(),
            programs: &programs.display(),
            archive: &absolute(archive)?.display(),
            snapshot: &snapshot.map(absolute).transpose()?.unwrap_or_default().display(),
            files: &no_input_files,
            memory: &memory_kib,
            log_lines: &LOG_LINES,
            cluster_options: &CLUSTER_OPTIONS,
            restore_options: &"--skip-hash-check",
            server_options: &SERVER_OPTIONS,
        }
        .text();
        let mut command = Command::new("nice");
        command.args(["sh", "-c", &text]);
        // Only PATH is passed on, since etcd would take options from the environment.
        command.env_clear().envs(std::env::var_os("PATH").map(|path| ("PATH", path)));
        // A separate process group keeps Ctrl-C from ending the script before it has cleaned up.
        command.process_group(0);
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
        let output = BufReader::new(child.stdout.take().ok_or(io::ErrorKind::BrokenPipe)?);
        Ok(Self { child, output, log: Vec::new() })
    }

    async fn connect(&mut self, work: &Path) -> io::Result<(Pid, Follower)> {
        let ended = || io::Error::other("it did not start");
        self.output.read_until(b'\n', &mut self.log).await?;
        let process =
            String::from_utf8_lossy(&self.log).trim().parse().ok().and_then(Pid::from_raw).ok_or_else(ended)?;
        self.log.clear();
        tokio::select! {
            follower = Follower::connect(work) => Ok((process, follower?)),
            _ = self.output.fill_buf() => Err(ended()),
        }
    }

    async fn end(&mut self) {
        drop(self.child.stdin.take());
        // The output ends when the folder is gone.
        let _ = self.output.read_to_end(&mut self.log).await;
    }

    /// If `result` is an error, stops etcd and adds the likely cause from its log: a panic, a fatal error, or the last line.
    async fn add_log_to_error<T>(&mut self, result: io::Result<T>) -> Result<T, TaskError> {
        let error = match result {
            Ok(done) => return Ok(done),
            Err(error) => error,
        };
        self.end().await;
        let log = String::from_utf8_lossy(&self.log);
        let cause = match find_likely_cause(&log) {
            Some(line) => format!("; its last message: {}", etcd::journal::summary(line)),
            None => String::new(),
        };
        let hint = "the replay needs a release that runs on this machine, and may use half of the available memory";
        Err(TaskError::problem(ExitStatus::Failed, format!("the private etcd failed: {error}{cause}"), hint))
    }
}

impl PrivateEtcd {
    /// Starts the release in `archive` with the data of a verified snapshot, or without data, in a new folder below `parent`.
    /// Fails if this machine has too little memory. If etcd does not start, the error has its last log message.
    pub async fn start(parent: &Path, archive: &Path, snapshot: Option<&Path>) -> Result<Self, TaskError> {
        let memory = memory_limit(&std::fs::read_to_string("/proc/meminfo").map_err(StorageError::Io)?)?;
        let work = parent.join(format!("rewind-{:016x}", rand::random::<u64>()));
        let mut script =
            Script::start(&work, &folder_for_programs(parent)?, archive, snapshot, memory).map_err(StorageError::Io)?;
        // The follower is the connection through which etcd later gets the log entries.
        let connected = script.connect(&work).await;
        let (process, follower) = script.add_log_to_error(connected).await?;
        Ok(Self { script, process, follower })
    }

    /// Applies the data of entries, and returns the revision.
    pub async fn apply(&mut self, requests: Vec<Bytes>) -> Result<i64, TaskError> {
        let applied = async {
            kill_process(self.process, Signal::CONT)?;
            self.follower.apply(requests).await
        };
        self.script.add_log_to_error(applied.await).await
    }

    /// The database with all entries. The process is stopped until the next call, since a compaction would go on writing.
    pub async fn database(&mut self) -> Result<Reader, TaskError> {
        let stopped = async {
            kill_process(self.process, Signal::CONT)?;
            self.follower.flush().await?;
            kill_process(self.process, Signal::STOP)?;
            Reader::open_temporary(&self.follower.database())
        };
        self.script.add_log_to_error(stopped.await).await
    }

    /// Also waits until its data is deleted.
    pub async fn end(mut self) {
        self.script.end().await;
    }
}
