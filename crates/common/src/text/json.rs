//! JSON that is safe to show on a terminal.

use crate::error::paints;
use serde::Serialize;
use std::fmt::Write as _;

/// `value` as one line of JSON with its line end. Escapes characters that a terminal would obey, although JSON allows them
/// unescaped.
#[must_use]
pub fn json(value: &impl Serialize) -> String {
    // Only maps with unsuitable keys can fail, and there are none.
    let text = serde_json::to_string(value).unwrap_or_default();
    let mut line = String::with_capacity(text.len() + 1);
    for c in text.chars() {
        if paints(c) {
            // They occur only within strings, and fit into the 16 bits of an escape.
            let _ = write!(line, "\\u{:04x}", u32::from(c));
        } else {
            line.push(c);
        }
    }
    line.push('\n');
    line
}
