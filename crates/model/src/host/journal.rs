//! An entry of the journal.

use serde_json::{Map, Value};

/// The maximum length of a message.
pub const LONGEST_MESSAGE: usize = 64 << 10;

/// An entry of a journal.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entry {
    /// When the journal received it, in microseconds since 1970.
    pub micros: i64,
    /// Its position.
    pub cursor: String,
    /// The program that wrote it: `etcd`, `systemd`.
    pub from: String,
    /// Syslog's priority, 0 to 7. Output on stdout or stderr may have none.
    pub priority: Option<u8>,
    /// The message, up to [`LONGEST_MESSAGE`].
    pub message: Vec<u8>,
    /// Whether the message was longer.
    pub cut: bool,
}

impl Entry {
    /// Parses a line of `journalctl -o json`. `None` if it is not an entry.
    #[must_use]
    pub fn read(line: &[u8]) -> Option<Self> {
        let fields: Map<String, Value> = serde_json::from_slice(line).ok()?;
        let text = |name: &str| fields.get(name).and_then(Value::as_str);
        let micros = text("__REALTIME_TIMESTAMP")?.parse().ok()?;
        let from = text("SYSLOG_IDENTIFIER").or(text("_COMM")).unwrap_or_default().to_owned();
        // The priority of output on stdout is a default.
        let meant = text("_TRANSPORT") != Some("stdout");
        let priority = text("PRIORITY").filter(|_| meant).and_then(|priority| priority.parse().ok());
        let mut message = fields.get("MESSAGE").map(bytes).unwrap_or_default();
        let cut = message.len() > LONGEST_MESSAGE;
        message.truncate(LONGEST_MESSAGE);
        let cursor = text("__CURSOR").unwrap_or_default().to_owned();
        Some(Self { micros, cursor, from, priority: priority.filter(|priority| *priority < 8), message, cut })
    }
}

/// The value of a field: text, an array of bytes, or an array of several values.
pub fn bytes(value: &Value) -> Vec<u8> {
    match value {
        Value::String(text) => text.clone().into_bytes(),
        Value::Array(values) if values.iter().all(Value::is_u64) => {
            values.iter().filter_map(|value| u8::try_from(value.as_u64()?).ok()).collect()
        }
        Value::Array(values) => values.first().map(bytes).unwrap_or_default(),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::Object(_) => Vec::new(),
    }
}
