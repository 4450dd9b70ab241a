//! The events of a run.

use crate::TaskName;
use common::error::{ExitStatus, Explain, line};
use serde::{Deserialize, Deserializer, Serialize};

/// One thing that happened in a run. Its JSON form (`-o json`, run log) is a line with `event` as its tag.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(tag = "event", rename_all = "snake_case")]
pub enum Event {
    RunStarted {
        /// The subcommand, for example `deploy`.
        command: String,
        cluster: String,
        /// In the inventory's order.
        hosts: Vec<String>,
        /// The user and the controller: `user@host`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        by: Option<String>,
    },
    /// One of several passes over all members begins.
    #[serde(alias = "hop_started")]
    PassStarted {
        /// Its number, from 1.
        #[serde(alias = "hop")]
        pass: usize,
        #[serde(alias = "hops")]
        passes: usize,
        /// The version that it deploys.
        version: String,
    },
    PlayStarted {
        /// Its name, an imperative sentence.
        play: String,
        /// `controller`, `parallel`, `sequence` or `rolling`.
        mode: String,
        hosts: Vec<String>,
    },
    TaskStarted {
        /// The host, or `controller`.
        host: String,
        /// The task's name in playbooks, for example `stage_release`.
        task: String,
    },
    /// A task transfers data, or waits for something.
    TaskProgress {
        host: String,
        task: String,
        /// For example `uploading etcd 3.5.33`.
        message: String,
        /// The number of bytes transferred so far.
        #[serde(skip_serializing_if = "Option::is_none")]
        done: Option<u64>,
        /// The number of bytes to transfer, if known.
        #[serde(skip_serializing_if = "Option::is_none")]
        total: Option<u64>,
    },
    TaskFinished {
        host: String,
        task: TaskName,
        /// The playbook's title, which replaces the task's name on the terminal.
        #[serde(skip)]
        title: Option<String>,
        #[serde(flatten)]
        outcome: Outcome,
        #[serde(serialize_with = "to_the_millisecond")]
        seconds: f64,
    },
    /// The run waits for a host that has not answered yet.
    HostAwaited { host: String, address: String },
    /// A rolling play changed a member, which is healthy again.
    TurnFinished {
        host: String,
        /// For example `restarted`.
        changes: Vec<String>,
        #[serde(serialize_with = "to_the_millisecond")]
        seconds: f64,
    },
    /// A dry run found this pass. Only the first pass is planned in detail.
    PassPending { pass: usize, passes: usize, version: String },
    /// A dry run found this change.
    ChangePending {
        host: String,
        task: String,
        /// The change, an imperative phrase.
        change: String,
        /// The difference in a text file, as a unified diff.
        #[serde(skip_serializing_if = "Option::is_none")]
        diff: Option<String>,
    },
    /// A dry run found that a key of the inventory gets another value. `null` is a key that is not set.
    KeyPending {
        host: String,
        /// For example `client_port`, or `settings.snapshot-count`.
        key: String,
        old: Option<String>,
        new: Option<String>,
        /// When it takes effect, if not at once, or what it leaves behind.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        remark: Option<String>,
    },
    /// The run takes something away from clients, or lets clients in without credentials.
    ClientEffect {
        /// `loss` or `opening`.
        kind: String,
        hosts: Vec<String>,
        message: String,
        /// The addresses of the clients that are connected there.
        connected: Vec<String>,
        /// The names of the clients that `connect` has sent there.
        recorded: Vec<String>,
        /// Whether the run needs `--cut-off-clients` because of it.
        cuts_off: bool,
    },
    /// A dry run found that a rolling play would change this member. The events come in the order of the turns.
    TurnPending {
        host: String,
        /// The gate's current answer.
        gate: String,
    },
    /// Something that the user should know and that does not stop the run.
    Warning {
        #[serde(skip_serializing_if = "Option::is_none")]
        host: Option<String>,
        /// A sentence without a full stop.
        message: String,
    },
    /// A connection, a script on a host or a call to a member (`-vv`, or `-v` with `-o json`).
    RoundTrip {
        /// The host, or the name of a jump host.
        host: String,
        /// The purpose, for example `connect` or `status`.
        what: String,
        #[serde(serialize_with = "to_the_millisecond")]
        seconds: f64,
        /// Parts of that time, for example `key exchange`, in seconds.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        parts: Vec<TripPart>,
        /// Bytes of files and other input.
        sent: u64,
        /// Bytes of the answer.
        got: u64,
        failed: bool,
    },
    /// What a client noticed that wrote to the cluster during the run (`--probe`).
    Probed {
        /// Zero if the cluster never accepted a write.
        writes: usize,
        /// Writes that failed again when they were retried through another member.
        failed: usize,
        retried: usize,
        /// The longest time between two acknowledged writes, in seconds.
        #[serde(serialize_with = "to_the_millisecond")]
        longest_gap: f64,
        /// What ran at that time: `node02 restart`.
        #[serde(skip_serializing_if = "Option::is_none")]
        during: Option<String>,
        leader_changes: usize,
        #[serde(flatten)]
        waits: Waits,
    },
    /// A command has failed outside of a run.
    Error {
        kind: String,
        #[serde(serialize_with = "exit_code", deserialize_with = "exit_from_code")]
        exit: ExitStatus,
        message: String,
        #[serde(skip_serializing_if = "Option::is_none")]
        hint: Option<String>,
    },
    /// Always the last event.
    RunFinished {
        command: String,
        cluster: String,
        #[serde(serialize_with = "exit_code", deserialize_with = "exit_from_code")]
        exit: ExitStatus,
        /// The name of the failure or refusal that has decided `exit`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        kind: Option<String>,
        /// The result on one line.
        message: String,
        /// What to know and to do next, one line each.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        notes: Vec<String>,
        /// Whether the run has changed the PKI folder.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        pki_changed: bool,
        /// After a restore, the hosts whose members could not be compared.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        not_compared: Vec<String>,
        #[serde(serialize_with = "to_the_millisecond")]
        seconds: f64,
    },
}

impl Event {
    /// The progress of a task, with the bytes that it has transferred and has to transfer.
    pub fn progress(host: &str, task: &str, message: &str, done: Option<u64>, total: Option<u64>) -> Self {
        Self::TaskProgress { host: host.to_owned(), task: task.to_owned(), message: message.to_owned(), done, total }
    }
}

/// A part of a round trip, and its seconds. Run logs may have it as a pair, which serde reads too.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct TripPart {
    pub what: String,
    #[serde(serialize_with = "to_the_millisecond")]
    pub seconds: f64,
}

/// How long a client had to wait for its writes.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Waits {
    /// The longest wait in each of equal parts of the time, in seconds.
    #[serde(default, rename = "waits", skip_serializing_if = "Vec::is_empty")]
    pub longest: Vec<f64>,
    /// How long the client wrote.
    #[serde(default, serialize_with = "to_the_millisecond")]
    pub seconds: f64,
}

/// The result of a task on a host.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(tag = "outcome", rename_all = "snake_case")]
pub enum Outcome {
    /// There was nothing to do.
    Ok,
    Changed {
        /// One phrase each.
        changes: Vec<String>,
    },
    Failed {
        /// The name of the error. Earlier releases logged none.
        #[serde(default)]
        kind: String,
        /// The message and its causes.
        error: String,
        #[serde(skip_serializing_if = "Option::is_none")]
        hint: Option<String>,
    },
}

impl Outcome {
    #[must_use]
    pub fn of_error(error: &dyn Explain) -> Self {
        Self::Failed { kind: error.kind().to_owned(), error: line(error), hint: error.hint() }
    }
}

fn exit_from_code<'de, D: Deserializer<'de>>(deserializer: D) -> Result<ExitStatus, D::Error> {
    let code = u8::deserialize(deserializer)?;
    ExitStatus::of(code).ok_or_else(|| serde::de::Error::custom("unknown exit code"))
}

fn exit_code<S: serde::Serializer>(exit: &ExitStatus, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_u8(exit.code())
}

/// Avoids numbers such as 0.30000000000000004.
fn to_the_millisecond<S: serde::Serializer>(seconds: &f64, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_f64((seconds * 1000.0).round() / 1000.0)
}
