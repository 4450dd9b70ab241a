//! Text for messages.

use common::error::paints;
use time::OffsetDateTime;

/// `text` as one line of at most 200 characters. Spaces replace control and invisible characters, which a terminal
/// would interpret.
pub(crate) fn printable(text: &str) -> String {
    text.trim().chars().map(|c| if paints(c) { ' ' } else { c }).take(200).collect()
}

/// A time in seconds since 1970 as `2026-11-25 23:32 UTC`.
pub(crate) fn utc(seconds: u64) -> String {
    let format = time::macros::format_description!("[year]-[month]-[day] [hour]:[minute] UTC");
    let time = i64::try_from(seconds).ok().and_then(|seconds| OffsetDateTime::from_unix_timestamp(seconds).ok());
    time.and_then(|time| time.format(format).ok()).unwrap_or_else(|| format!("second {seconds}"))
}
