//! Formats data as YAML.

use common::error::paints;
use serde_json::Value;

/// `value` as a YAML document. Replaces control characters in strings.
#[must_use]
pub fn yaml(value: &Value) -> String {
    // All JSON values can be written as YAML.
    let text = serde_saphyr::to_string(&plain(value)).unwrap_or_default();
    if text.ends_with('\n') { text } else { text + "\n" }
}

fn plain(value: &Value) -> Value {
    match value {
        Value::String(text) => {
            let tame = |c| if paints(c) && c != '\n' { '\u{fffd}' } else { c };
            Value::String(text.chars().map(tame).collect())
        }
        Value::Array(values) => values.iter().map(plain).collect(),
        // The program chooses the names, so they are safe.
        Value::Object(values) => values.iter().map(|(name, value)| (name.clone(), plain(value))).collect(),
        Value::Null | Value::Bool(_) | Value::Number(_) => value.clone(),
    }
}
