//! Quantities as people read them.

use crate::text::{one_line, visible};
use indicatif::HumanBytes;

/// Bytes in binary units: `512 B`, `19.80 MiB`.
#[must_use]
pub fn human_bytes(bytes: u64) -> String {
    HumanBytes(bytes).to_string()
}

/// A duration in seconds: `4 ms`, `4.2 s`, `42 s`, `1 min 05 s`, `2 h 03 min`.
#[must_use]
pub fn human_seconds(seconds: f64) -> String {
    if !seconds.is_finite() || seconds <= 0.0 {
        return "0 ms".to_string();
    }
    // At these limits, rounding leads to the next format.
    if seconds < 0.0995 {
        return format!("{:.0} ms", seconds * 1000.0);
    }
    if seconds < 9.95 {
        return format!("{seconds:.1} s");
    }
    whole_seconds(seconds)
}

/// The same with milliseconds below one second.
#[must_use]
pub fn human_span(seconds: f64) -> String {
    if seconds < 0.9995 { format!("{:.0} ms", seconds.max(0.0) * 1000.0) } else { human_seconds(seconds) }
}

/// A duration in whole seconds.
#[must_use]
pub fn whole_seconds(seconds: f64) -> String {
    // A float that is too large or not a number becomes the nearest end of the range.
    #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)]
    let seconds = seconds.round() as u64;
    let (minutes, hours) = (seconds / 60, seconds / 3600);
    match seconds {
        0..60 => format!("{seconds} s"),
        60..3600 => format!("{minutes} min {:02} s", seconds % 60),
        _ => format!("{hours} h {:02} min", minutes % 60),
    }
}

/// A number and its noun: `1 host`, `3 hosts`.
#[must_use]
pub fn count(number: usize, noun: &str) -> String {
    match number {
        1 => format!("1 {noun}"),
        _ => format!("{number} {noun}s"),
    }
}

/// The names of hosts, or `all hosts` if there are only `all` of them.
#[must_use]
pub fn host_names(hosts: &[&str], all: usize) -> String {
    match hosts {
        ["controller"] => "this machine".to_owned(),
        _ if hosts.len() > 1 && hosts.len() == all => "all hosts".to_owned(),
        _ => hosts.join(", "),
    }
}

/// Removes the host's name from the beginning of an error, which is printed after the names of its hosts.
#[must_use]
pub fn without_host(host: &str, error: &str) -> String {
    let error = visible(error);
    let names = [format!("host `{host}`: "), format!("`{host}`: "), format!("{host}: ")];
    let rest = names.iter().find_map(|name| error.strip_prefix(name.as_str()));
    rest.unwrap_or(&error).to_owned()
}

/// The names, or the number of hosts if there are many.
#[must_use]
pub fn some_of(hosts: &[String]) -> String {
    if hosts.len() > 7 {
        return count(hosts.len(), "host");
    }
    hosts.iter().map(|host| one_line(host)).collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seconds() {
        let cases = [
            (0.0, "0 ms"),
            (-3.0, "0 ms"),
            (f64::NAN, "0 ms"),
            (f64::INFINITY, "0 ms"),
            (0.004, "4 ms"),
            (0.0994, "99 ms"),
            (0.0996, "0.1 s"),
            (4.23, "4.2 s"),
            (9.96, "10 s"),
            (59.4, "59 s"),
            (59.6, "1 min 00 s"),
            (65.0, "1 min 05 s"),
            (3599.7, "1 h 00 min"),
            (7384.0, "2 h 03 min"),
        ];
        for (seconds, expected) in cases {
            assert_eq!(human_seconds(seconds), expected, "{seconds}");
        }
    }

    #[test]
    fn milliseconds() {
        for (seconds, expected) in
            [(-1.0, "0 ms"), (f64::NAN, "0 ms"), (0.0004, "0 ms"), (0.2, "200 ms"), (0.9994, "999 ms"), (1.25, "1.2 s")]
        {
            assert_eq!(human_span(seconds), expected, "{seconds}");
        }
    }

    #[test]
    fn nouns() {
        assert_eq!(count(0, "host"), "0 hosts");
        assert_eq!(count(1, "host"), "1 host");
        assert_eq!(count(3, "host"), "3 hosts");
    }
}
