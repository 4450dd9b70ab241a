//! Numbers with units, and booleans, as people write them.

use std::time::Duration;

const DAY: u64 = 86_400_000;

/// Units of time in milliseconds, with their spellings. A month has no fixed length.
const TIMES: [(u64, &[&str]); 7] = [
    (365 * DAY, &["y", "yr", "year", "years"]),
    (7 * DAY, &["w", "week", "weeks"]),
    (DAY, &["d", "day", "days"]),
    (3_600_000, &["h", "hr", "hrs", "hour", "hours"]),
    (60_000, &["m", "min", "mins", "minute", "minutes"]),
    (1_000, &["s", "sec", "secs", "second", "seconds"]),
    (1, &["ms", "msec", "millisecond", "milliseconds"]),
];

/// The sum of numbers with units, such as `1h30m` or `1.5 days`. `None` if the text is anything else, or the sum is zero.
#[must_use]
pub fn duration(text: &str) -> Option<Duration> {
    duration_or_zero(text).filter(|sum| !sum.is_zero())
}

/// Like [`duration`], but also accepts `0s`.
#[must_use]
pub fn duration_or_zero(text: &str) -> Option<Duration> {
    let mut rest = Some(text.trim_matches(' ')).filter(|text| !text.is_empty())?;
    let mut total: u64 = 0;
    while !rest.is_empty() {
        let unit_start = rest.find(|c: char| c.is_ascii_alphabetic())?;
        let (number, unit_and_more) = rest.split_at(unit_start);
        let more = unit_and_more.trim_start_matches(|c: char| c.is_ascii_alphabetic());
        let unit = unit_and_more.strip_suffix(more)?;
        total = total.checked_add(multiple(number.trim_end_matches(' '), millis_per_unit(unit)?)?)?;
        rest = more.trim_start_matches(' ');
    }
    Some(Duration::from_millis(total))
}

fn millis_per_unit(unit: &str) -> Option<u64> {
    // For systemd, `M` is a month.
    if unit == "M" {
        return None;
    }
    let unit = unit.to_ascii_lowercase();
    let (millis, _names) = TIMES.iter().find(|(_, names)| names.contains(&unit.as_str()))?;
    Some(*millis)
}

/// A length of time in its largest whole unit up to hours, as Go reads it.
#[must_use]
pub fn show_duration(time: Duration) -> String {
    let total = time.as_millis();
    let unit = TIMES.iter().find(|(length, _)| *length < DAY && total.is_multiple_of(u128::from(*length)));
    let (length, name) = unit.map_or((1, "ms"), |(length, names)| (*length, names[0]));
    format!("{}{name}", total / u128::from(length))
}

/// A size in bytes, such as `8GiB` or `1.5Gi`. Units like `8GB` are refused, because they mean 1000 to some and 1024 to others.
#[must_use]
pub fn bytes(text: &str) -> Option<u64> {
    let (number, unit) = text.split_at(text.find(|c: char| c.is_ascii_alphabetic()).unwrap_or(text.len()));
    let shift = match &*unit.to_ascii_lowercase() {
        "" | "b" | "bytes" => 0,
        "ki" | "kib" => 10,
        "mi" | "mib" => 20,
        "gi" | "gib" => 30,
        "ti" | "tib" => 40,
        _ => return None,
    };
    multiple(number.trim_end_matches(' '), 1 << shift)
}

/// A whole number without a sign. Underscores may group its digits.
#[must_use]
pub fn whole(text: &str) -> Option<u64> {
    let is_plain = text.split('_').all(|group| !group.is_empty() && group.bytes().all(|byte| byte.is_ascii_digit()));
    is_plain.then(|| text.replace('_', "").parse().ok())?
}

/// A decimal number times a unit, if that is a whole number. Three decimals are refused: some write a thousand as `1.000`.
fn multiple(number: &str, unit: u64) -> Option<u64> {
    let (integer, decimals) = number.split_once('.').unwrap_or((number, "0"));
    let hundredths = match decimals.len() {
        1 => whole(decimals)? * 10,
        2 => whole(decimals)?,
        _ => return None,
    };
    let fraction = hundredths.checked_mul(unit).filter(|fraction| fraction.is_multiple_of(100))? / 100;
    whole(integer)?.checked_mul(unit)?.checked_add(fraction)
}

/// The booleans of YAML 1.1 and 1.2.
#[must_use]
pub fn boolean(text: &str) -> Option<bool> {
    match &*text.to_ascii_lowercase() {
        "true" | "yes" | "y" | "on" => Some(true),
        "false" | "no" | "n" | "off" => Some(false),
        _ => None,
    }
}

/// The time that a slow disk takes for so many bytes in random order, at 5 MiB/s. Time limits for work on a database grow by it.
#[must_use]
pub fn disk_time(bytes: u64) -> Duration {
    Duration::from_secs(bytes / (5 << 20))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations() {
        for (text, want) in [
            ("10s", Some(10_000)),
            ("500ms", Some(500)),
            ("1h30m", Some(5_400_000)),
            ("1 hour 30 min", Some(5_400_000)),
            ("1.5h", Some(5_400_000)),
            ("10 S", Some(10_000)),
            ("30d", Some(2_592_000_000)),
            ("1w", Some(604_800_000)),
            ("87600h", Some(315_360_000_000)),
            ("10y", Some(315_360_000_000)),
            ("", None),
            ("0s", None),
            ("10", None),
            ("1h30", None),
            ("s", None),
            ("-1s", None),
            ("6M", None),
            ("1 month", None),
            ("1.000s", None),
            ("1,5h", None),
            ("0.5ms", None),
            ("99999999999999999999h", None),
            ("9999999999999999h", None),
            ("١s", None),
        ] {
            assert_eq!(duration(text), want.map(Duration::from_millis), "{text}");
        }
    }

    #[test]
    fn durations_are_shown_in_whole_units() {
        for (time, want) in [(90_000, "90s"), (120_000, "2m"), (7_200_000, "2h"), (DAY, "24h"), (1_500, "1500ms")] {
            assert_eq!(show_duration(Duration::from_millis(time)), want);
        }
    }

    #[test]
    fn sizes() {
        for text in ["1536MiB", "1536 Mi", "1.5gib", "1_610_612_736", "1610612736B"] {
            assert_eq!(bytes(text), Some(3 << 29), "{text}");
        }
        for text in ["", "GiB", "8G", "8GB", "8e9", "1.5", "1.024KiB", "-1", "_1", "99999999TiB"] {
            assert_eq!(bytes(text), None, "{text}");
        }
    }
}
