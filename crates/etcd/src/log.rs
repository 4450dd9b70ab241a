//! The formats of etcd's log: zap's JSON and console format, capnslog of 3.4, and the output of the Go runtime.

use serde_json::{Map, Value};

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Level {
    Debug,
    Info,
    Warn,
    Error,
    /// The process exits with a stack trace.
    Panic,
    /// The process exits.
    Fatal,
}

impl Level {
    /// etcd's name for the level.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Debug => "debug",
            Self::Info => "info",
            Self::Warn => "warn",
            Self::Error => "error",
            Self::Panic => "panic",
            Self::Fatal => "fatal",
        }
    }

    fn parse(name: &str) -> Option<Self> {
        let name = if name == "dpanic" { "panic" } else { name };
        let all = [Self::Debug, Self::Info, Self::Warn, Self::Error, Self::Panic, Self::Fatal];
        all.into_iter().find(|level| level.name() == name)
    }

    /// The level for a syslog priority (RFC 5424, 6.2.1).
    #[must_use]
    pub fn of_priority(priority: u8) -> Self {
        match priority {
            0..=2 => Self::Fatal,
            3 => Self::Error,
            4 => Self::Warn,
            5 | 6 => Self::Info,
            _ => Self::Debug,
        }
    }
}

#[derive(Debug, Clone, PartialEq)]
pub struct Line {
    /// The level, if the line has one. Stack traces have none.
    pub level: Option<Level>,
    pub message: String,
    /// The fields: `error` first, the position in etcd's source as `caller`, no time.
    pub fields: Map<String, Value>,
}

impl Line {
    /// Parses a line. If its format is unknown, the message is the whole line.
    #[must_use]
    pub fn read(text: &str) -> Self {
        let parsed = json(text).or_else(|| console(text)).or_else(|| capnslog(text)).or_else(|| raft(text));
        parsed.unwrap_or_else(|| Self { level: None, message: text.to_owned(), fields: Map::new() })
    }

    pub fn text(&self, field: &str) -> Option<&str> {
        self.fields.get(field)?.as_str()
    }

    fn new(level: Option<Level>, message: impl Into<String>, mut fields: Map<String, Value>) -> Self {
        if let Some(error) = fields.shift_remove("error") {
            fields.shift_insert(0, "error".to_owned(), error);
        }
        Self { level, message: message.into(), fields }
    }
}

fn json(text: &str) -> Option<Line> {
    let mut fields: Map<String, Value> = text.starts_with('{').then(|| serde_json::from_str(text).ok())??;
    let level = match fields.shift_remove("level") {
        Some(level) => Some(Level::parse(level.as_str()?)?),
        None => None,
    };
    let Some(Value::String(message)) = fields.shift_remove("msg") else { return None };
    fields.shift_remove("ts");
    Some(Line::new(level, message, fields))
}

/// `TIME<tab>LEVEL<tab>CALLER<tab>MESSAGE<tab>{…}`. The fields at the end are optional.
fn console(text: &str) -> Option<Line> {
    let mut parts = text.splitn(5, '\t');
    let (_, level, caller, message) = (parts.next()?, parts.next()?, parts.next()?, parts.next()?);
    let level = Level::parse(&level.to_ascii_lowercase())?;
    let mut fields: Map<String, Value> = match parts.next() {
        Some(fields) => serde_json::from_str(fields).ok()?,
        None => Map::new(),
    };
    fields.insert("caller".to_owned(), Value::from(caller));
    Some(Line::new(Some(level), message, fields))
}

/// `2026-11-26 02:53:25.997157 W | etcdserver: …`
fn capnslog(text: &str) -> Option<Line> {
    let (head, message) = text.split_once(" | ")?;
    let (time, level) = head.rsplit_once(' ')?;
    let is_time = time.len() == 26 && time.bytes().all(|byte| byte.is_ascii_digit() || b"- :.".contains(&byte));
    let level = match level {
        "C" => Level::Fatal,
        "E" => Level::Error,
        "W" => Level::Warn,
        "N" | "I" => Level::Info,
        "D" | "T" => Level::Debug,
        _ => return None,
    };
    is_time.then(|| Line::new(Some(level), message, Map::new()))
}

/// `raft2026/11/26 03:22:22 INFO: …`, which 3.4 writes with capnslog.
fn raft(text: &str) -> Option<Line> {
    let (time, rest) = text.strip_prefix("raft")?.split_at_checked("2026/11/26 03:22:22 ".len())?;
    let (level, message) = rest.split_once(": ")?;
    let is_time = time.bytes().all(|byte| byte.is_ascii_digit() || b"/: ".contains(&byte));
    let level = Level::parse(&level.to_ascii_lowercase())?;
    is_time.then(|| Line::new(Some(level), format!("raft: {message}"), Map::new()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn all_formats_are_parsed() {
        for (text, level, message, fields) in [
            // 3.5.16
            (
                r#"{"level":"warn","ts":"2026-11-26T02:53:25.997157Z","caller":"rafthttp/probing_status.go:68","msg":"prober detected unhealthy status","round-tripper-name":"ROUND_TRIPPER_SNAPSHOT","remote-peer-id":"cd0ab370561694fe","rtt":"0s","error":"dial tcp 10.19.4.56:2380: connect: connection refused"}"#,
                Some(Level::Warn),
                "prober detected unhealthy status",
                json!({"error": "dial tcp 10.19.4.56:2380: connect: connection refused", "caller": "rafthttp/probing_status.go:68", "round-tripper-name": "ROUND_TRIPPER_SNAPSHOT", "remote-peer-id": "cd0ab370561694fe", "rtt": "0s"}),
            ),
            (
                "2026-11-26T02:53:25.997Z\tinfo\tembed/etcd.go:308\tstarting an etcd server\t{\"etcd-version\": \"3.6.14\"}",
                Some(Level::Info),
                "starting an etcd server",
                json!({"etcd-version": "3.6.14", "caller": "embed/etcd.go:308"}),
            ),
            ("2026-11-26T02:53:25Z\tINFO\ta.go:1\tready", Some(Level::Info), "ready", json!({"caller": "a.go:1"})),
            // 3.4.23
            (
                r#"{"level":"warn","ts":"2026-11-26T03:22:14.441Z","caller":"auth/store.go:1380","msg":"simple token is not cryptographically signed"}"#,
                Some(Level::Warn),
                "simple token is not cryptographically signed",
                json!({"caller": "auth/store.go:1380"}),
            ),
            // 3.4.23 with capnslog: the raft library and etcd itself.
            (
                "raft2026/11/26 03:22:23 INFO: 95228affaeb63364 became leader at term 2",
                Some(Level::Info),
                "raft: 95228affaeb63364 became leader at term 2",
                json!({}),
            ),
            ("raft2026/11/26 é: x", None, "raft2026/11/26 é: x", json!({})),
            (
                "2026-11-26 02:53:25.997157 W | etcdserver: read-only range request took too long",
                Some(Level::Warn),
                "etcdserver: read-only range request took too long",
                json!({}),
            ),
            ("panic: runtime error: index out of range", None, "panic: runtime error: index out of range", json!({})),
            ("goroutine 1 [running]:", None, "goroutine 1 [running]:", json!({})),
            ("a W | b", None, "a W | b", json!({})),
            (r#"{"msg":"x"}"#, None, "x", json!({})),
            (r#"{"level":"loud","msg":"x"}"#, None, r#"{"level":"loud","msg":"x"}"#, json!({})),
            (r#"{"level":"info","msg":7}"#, None, r#"{"level":"info","msg":7}"#, json!({})),
            (r#"{"level":"info","msg":"cut o"#, None, r#"{"level":"info","msg":"cut o"#, json!({})),
            ("", None, "", json!({})),
        ] {
            let line = Line::read(text);
            assert_eq!((line.level, line.message.as_str()), (level, message), "{text}");
            assert_eq!(Value::from(line.fields).to_string(), fields.to_string(), "{text}");
        }
    }

    #[test]
    fn levels_are_ordered_and_their_names_can_be_parsed() {
        let all = [Level::Debug, Level::Info, Level::Warn, Level::Error, Level::Panic, Level::Fatal];
        assert!(all.is_sorted());
        for level in all {
            assert_eq!(Level::parse(level.name()), Some(level));
        }
        let levels: Vec<_> = (0..8).map(|priority| Level::of_priority(priority).name()).collect();
        assert_eq!(levels, ["fatal", "fatal", "fatal", "error", "warn", "info", "info", "debug"]);
    }
}
