//! The log messages about slowness, elections and restarts: those of etcd 3.4 to 3.7, of systemd, and of the kernel.

use crate::journal::without_port;
use crate::log::Line;
use serde::{Deserialize, Serialize};

/// Each message that [`Event`] reads contains one of these, so a host can leave out all others.
pub const WORDS: [&str; 28] = [
    "took too long",
    "request stats",
    "slow fdatasync",
    "sync duration of",
    "heartbeat on time",
    "waiting for read index",
    "defragment",
    "database snapshot to client",
    "sent merged snapshot",
    "finished scheduled compaction",
    "prober ",
    "health check for peer",
    "failed to reach the peer",
    "clock difference against",
    "is starting a new election",
    "received MsgTimeoutNow",
    "became leader",
    "shutting down",
    "starting an etcd server",
    "etcd Version",
    "ready to serve client requests",
    "used by this member must be removed",
    " systemd[",
    "Suppressed ",
    "Killed process",
    "soft lockup",
    "task etcd:",
    "was stepped",
];

/// A request is expensive from so many bytes, or so many keys.
const LARGE: u64 = 512 << 10;
const MANY: u64 = 5000;

/// Work on the whole database.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Work {
    Defragmentation,
    Snapshot,
    Hash,
    Compaction,
}

/// What a message means. Peers are given by their IDs. No variant has a value, or the full name of a key below a prefix.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Symptom {
    SlowSync,
    LateHeartbeat,
    /// Applying a small write took long, which needs no other member.
    SlowApply,
    /// A small request took long, perhaps because it waited for other members.
    SlowRequest,
    /// A slow request with many keys or bytes. etcd logs the client only above 300 ms.
    Expensive {
        prefix: String,
        client: Option<String>,
        is_write: bool,
    },
    Began(Work),
    Finished(Work),
    PeerTimeout(String),
    PeerRefused(String),
    /// The peer's clock is behind.
    Drift(String),
    ClockStep,
    Campaign,
    /// The leader asked the member to take over.
    Handover,
    Elected,
    Stopping,
    Starting,
    Ready,
    /// The member has learned that it was removed from the cluster.
    Removed,
    Crashed,
    /// SIGKILL, from whomever.
    Killed,
    OomKilled,
    /// The host ran out of memory, and the kernel killed another process.
    OutOfMemory,
    /// The kernel reports a CPU that did not run.
    Lockup,
    /// The kernel reports that etcd hangs in a system call.
    Blocked,
    /// journald dropped messages.
    Suppressed,
}

/// A message. What it does not tell is 0.
#[derive(Debug, Clone, PartialEq)]
pub struct Event {
    pub symptom: Symptom,
    /// How long something took, up to the message. For clocks, their difference.
    pub seconds: f64,
    pub bytes: u64,
    pub keys: u64,
}

impl Event {
    fn new(symptom: Symptom, duration: Option<&str>) -> Self {
        Self { symptom, seconds: duration.and_then(seconds).unwrap_or_default(), bytes: 0, keys: 0 }
    }

    /// Reads a message of a program. Any name that is not known stands for etcd, which may run through a script.
    #[must_use]
    pub fn read(program: &str, text: &str) -> Option<Self> {
        let has = |words: &str| text.contains(words);
        let symptom = match program {
            "systemd" if text.starts_with("Starting ") => Symptom::Starting,
            "systemd" if text.starts_with("Started ") => Symptom::Ready,
            "systemd" if text.starts_with("Stopping ") => Symptom::Stopping,
            "systemd" if has("result 'oom-kill'") || has("killed by the OOM killer") || has("systemd-oomd killed") => {
                Symptom::OomKilled
            }
            "systemd" if has("Main process exited") && (has("status=9/") || has("status=137/")) => Symptom::Killed,
            "systemd" if has("Main process exited") && !has("status=0/") && !has("status=15/") => Symptom::Crashed,
            "kernel" if has("Killed process") && has(" (etcd)") => Symptom::OomKilled,
            "kernel" if text.starts_with("Out of memory: Killed process") => Symptom::OutOfMemory,
            "kernel" if has("soft lockup") => return Some(Self::new(Symptom::Lockup, word_after(text, "stuck for "))),
            "kernel" if has("task etcd:") && has(" blocked ") => {
                return Some(Self::new(Symptom::Blocked, Some(&format!("{}s", word_after(text, "more than ")?))));
            }
            "systemd-journald" if text.starts_with("Suppressed ") => Symptom::Suppressed,
            "chronyd" if has("was stepped by") => {
                return Some(Self::new(
                    Symptom::ClockStep,
                    Some(&format!("{}s", word_after(&text.replace('-', ""), "by ")?)),
                ));
            }
            "systemd" | "kernel" | "systemd-journald" | "chronyd" => return None,
            _ => return of_etcd(&Line::read(text)),
        };
        Some(Self::new(symptom, None))
    }
}

/// Where two messages have one meaning, the second is that of 3.4 with capnslog, which has no fields.
fn of_etcd(line: &Line) -> Option<Event> {
    let message = line.message.as_str();
    let has = |all: &[&str]| all.iter().any(|words| message.contains(words));
    let value = |field: &str, before: &str| line.text(field).or_else(|| word_after(message, before));
    let peer = |field: &str, before: &str| Some(format!("{:x}", u64::from_str_radix(value(field, before)?, 16).ok()?));
    let complaint = |peer: String| {
        let error = line.text("error").unwrap_or(message);
        let is_timeout = ["imeout", "deadline exceeded", "no route to host", "unreachable"]
            .iter()
            .any(|words| error.contains(words));
        if is_timeout {
            Some(Symptom::PeerTimeout(peer))
        } else {
            error.contains("refused").then_some(Symptom::PeerRefused(peer))
        }
    };
    if message == "request stats" {
        return answered(line);
    }
    if message == "apply request took too long" {
        let is_read = line.text("prefix").is_some_and(|prefix| !prefix.is_empty());
        return Some(applied(line.text("request")?, line.text("response")?, line.text("took"), is_read));
    }
    // A key in such a message may contain any other message.
    if let Some((head, rest)) = message.split_once("request \"") {
        let (request, result) = rest.rsplit_once("\" with result \"")?;
        let request = request.replace("\\\"", "\"").replace("\\\\", "\\");
        return Some(applied(&request, result, Some(word_after(result, "too long (")?), head.contains("read-only")));
    }
    let (symptom, duration) = match () {
        () if has(&["slow fdatasync", "sync duration of"]) => (Symptom::SlowSync, value("took", "duration of ")),
        () if has(&["heartbeat on time"]) => (Symptom::LateHeartbeat, value("exceeded-duration", "timeout for ")),
        () if has(&["ReadIndex response took too long"]) => {
            (Symptom::SlowRequest, value("retry-timeout", "retry-timeout: "))
        }
        () if has(&["timed out waiting for read index"]) => (Symptom::SlowRequest, value("timeout", "timeout: ")),
        () if message == "defragmenting" || has(&["starting to defragment"]) => {
            (Symptom::Began(Work::Defragmentation), None)
        }
        () if message == "defragmented" || has(&["finished defragmenting", "failed to defragment"]) => {
            (Symptom::Finished(Work::Defragmentation), line.text("took"))
        }
        () if has(&["sending database snapshot to client"]) => (Symptom::Began(Work::Snapshot), None),
        () if has(&["sent database snapshot to client", "sent merged snapshot"]) => {
            (Symptom::Finished(Work::Snapshot), line.text("took"))
        }
        () if has(&["finished scheduled compaction"]) => (Symptom::Finished(Work::Compaction), value("took", "(took ")),
        () if has(&["prober detected unhealthy", "health check for peer"]) => {
            (complaint(peer("remote-peer-id", "for peer ")?)?, None)
        }
        () if has(&["failed to reach the peer"]) => (complaint(peer("remote-member-id", "of member ")?)?, None),
        () if has(&["high clock drift", "clock difference against"]) => {
            let drift = value("clock-drift", "too high [");
            // A slow answer looks like a clock that is behind.
            if line.text("rtt").and_then(seconds).unwrap_or_default() * 10.0 > seconds(drift?)? {
                return None;
            }
            (Symptom::Drift(peer("remote-peer-id", "against peer ")?), drift)
        }
        () if has(&["is starting a new election"]) => (Symptom::Campaign, None),
        () if has(&["received MsgTimeoutNow"]) => (Symptom::Handover, None),
        () if has(&["became leader at term"]) => (Symptom::Elected, None),
        () if has(&["signal; shutting down", "signal, shutting down"]) => (Symptom::Stopping, None),
        () if has(&["starting an etcd server", "etcd Version: "]) => (Symptom::Starting, None),
        () if has(&["ready to serve client requests"]) => (Symptom::Ready, None),
        () if has(&["data-dir used by this member must be removed"]) => (Symptom::Removed, None),
        () => return None,
    };
    Some(Event::new(symptom, duration))
}

/// Reads `request stats`. With the log level `debug`, every request has one.
fn answered(line: &Line) -> Option<Event> {
    let event = Some(Event::new(Symptom::SlowRequest, line.text("time spent"))).filter(|event| event.seconds >= 0.1)?;
    let number = |field: &str| line.fields.get(field).and_then(serde_json::Value::as_u64).unwrap_or_default();
    match line.text("response type")?.rsplit('/').next()? {
        "Hash" | "HashKV" => Some(Event { symptom: Symptom::Finished(Work::Hash), ..event }),
        call @ ("Range" | "Put" | "Txn" | "DeleteRange" | "LeaseGrant" | "LeaseRevoke") => {
            let (bytes, keys) = (number("request size").max(number("response size")), number("response count"));
            let client =
                line.text("remote").map(without_port).filter(|address| address.parse::<std::net::IpAddr>().is_ok());
            Some(weighed(
                Event { bytes, keys, ..event },
                line.text("request content")?,
                client,
                call == "DeleteRange" || number("request size") >= LARGE,
            ))
        }
        _ => None,
    }
}

fn applied(request: &str, response: &str, took: Option<&str>, is_read: bool) -> Event {
    let number =
        |text: &str, name: &str| word_after(text, name).and_then(|word| word.parse::<u64>().ok()).unwrap_or_default();
    let (bytes, keys) =
        (number(response, "size:").max(number(request, "\" value_size:")), number(response, "range_response_count:"));
    weighed(
        Event { bytes, keys, ..Event::new(if is_read { Symptom::SlowRequest } else { Symptom::SlowApply }, took) },
        request,
        None,
        !is_read,
    )
}

fn weighed(event: Event, request: &str, client: Option<String>, is_write: bool) -> Event {
    if event.bytes < LARGE && event.keys < MANY {
        return event;
    }
    Event { symptom: Symptom::Expensive { prefix: prefix(request), client, is_write }, ..event }
}

/// The beginning of the first key of a request, escaped as in the log. It is empty for all keys. The end of a name may be a secret.
fn prefix(request: &str) -> String {
    let quoted = |name: &str| {
        let (rest, mut is_escaped) = (request.split_once(name)?.1, false);
        let is_end = |c: char| {
            let was_escaped = is_escaped;
            is_escaped = !was_escaped && c == '\\';
            !was_escaped && c == '"'
        };
        rest.split(is_end).next()
    };
    let key = quoted("key:\"").filter(|key| !["\\000", "\\x00"].contains(key)).unwrap_or_default();
    let is_prefix = quoted("range_end:\"").is_some_and(|end| end.len() == key.len());
    let slashes: Vec<usize> = key.match_indices('/').map(|(at, _)| at).filter(|at| *at > 0).take(3).collect();
    match slashes.last() {
        _ if is_prefix && slashes.len() < 3 => key.chars().take(80).collect(),
        Some(last) => key[..=*last].chars().take(80).collect(),
        None => key.chars().take(8).collect(),
    }
}

fn word_after<'a>(text: &'a str, before: &str) -> Option<&'a str> {
    text.split_once(before)?.1.split(|c: char| !c.is_alphanumeric() && c != '.').next()
}

/// A duration as Go prints it: `1m2.5s`, `805.9ms`.
fn seconds(mut text: &str) -> Option<f64> {
    let mut total = 0.0;
    while !text.is_empty() {
        let (number, rest) = text.split_at(text.find(char::is_alphabetic)?);
        let units = [("ns", 1e-9), ("µs", 1e-6), ("ms", 1e-3), ("s", 1.0), ("m", 60.0), ("h", 3600.0)];
        let (rest, unit) = units.iter().find_map(|(name, unit)| Some((rest.strip_prefix(name)?, unit)))?;
        (total, text) = (total + number.parse::<f64>().ok()? * unit, rest);
    }
    (0.0..1e10).contains(&total).then_some(total)
}

#[cfg(test)]
mod tests;
