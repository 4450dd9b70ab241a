//! Times as users read and type them.

use time::format_description::well_known::Rfc3339;
use time::macros::format_description;
use time::{Date, Duration, OffsetDateTime, Time, UtcOffset};

/// The time in this machine's zone: `2026-11-22 11:14:30 +01:00`.
pub(crate) fn local(time: OffsetDateTime) -> String {
    with_offset(time, UtcOffset::local_offset_at(time).unwrap_or(UtcOffset::UTC))
}

fn with_offset(time: OffsetDateTime, offset: UtcOffset) -> String {
    let format = format_description!(
        "[year]-[month]-[day] [hour]:[minute]:[second] [offset_hour sign:mandatory]:[offset_minute]"
    );
    time.checked_to_offset(offset).unwrap_or(time).format(format).unwrap_or_default()
}

/// The time in UTC, for programs. Empty if its year has more than four digits.
pub(crate) fn rfc3339(time: OffsetDateTime) -> String {
    time.checked_to_offset(UtcOffset::UTC).and_then(|time| time.format(&Rfc3339).ok()).unwrap_or_default()
}

/// The time that was `age` before `now`. Hosts report ages, which can be any number: too large ones return 1970.
pub(crate) fn before(now: OffsetDateTime, age: std::time::Duration) -> OffsetDateTime {
    let time = Duration::try_from(age).ok().and_then(|age| now.checked_sub(age));
    time.unwrap_or(OffsetDateTime::UNIX_EPOCH)
}

/// An age in its largest unit: `5 min ago`.
pub(crate) fn age(age: Duration) -> String {
    let (number, unit) = match age.whole_seconds() {
        ..0 => return "in the future".to_owned(),
        seconds @ 0..60 => (seconds, "s"),
        seconds @ 60..3600 => (seconds / 60, "min"),
        seconds @ 3600..86_400 => (seconds / 3600, "h"),
        seconds @ 86_400..172_800 => (seconds / 86_400, "day"),
        seconds => (seconds / 86_400, "days"),
    };
    format!("{number} {unit} ago")
}

/// Parses a time, or an age such as `30m`, `1h` or `2d`.
pub(crate) fn parse(text: &str) -> Result<OffsetDateTime, String> {
    let age = || {
        let (number, unit) = text.split_at_checked(text.len().checked_sub(1)?)?;
        let seconds = match unit {
            "s" => 1,
            "m" => 60,
            "h" => 3600,
            "d" => 86_400,
            "w" => 604_800,
            _ => return None,
        };
        OffsetDateTime::now_utc().checked_sub(Duration::seconds(i64::from(number.parse::<u32>().ok()?) * seconds))
    };
    let time = OffsetDateTime::parse(&text.replacen(' ', "T", 1), &Rfc3339).ok().or_else(age).or_else(|| in_utc(text));
    time.filter(|time| *time >= OffsetDateTime::UNIX_EPOCH).ok_or_else(|| {
        "expected an age such as `30m`, `1h` or `2d`, or a time such as `2026-11-26T10:14:30Z`".to_owned()
    })
}

/// Parses `today`, a time of today, a day, or a day and a time.
fn in_utc(text: &str) -> Option<OffsetDateTime> {
    let clock = |text: &str| {
        let formats = [
            format_description!("[hour]:[minute]"),
            format_description!("[hour]:[minute]:[second]"),
            format_description!("[hour]:[minute]:[second].[subsecond]"),
        ];
        formats.into_iter().find_map(|format| Time::parse(text, format).ok())
    };
    if let Some(time) = if text == "today" { Some(Time::MIDNIGHT) } else { clock(text) } {
        return Some(OffsetDateTime::now_utc().replace_time(time));
    }
    let (day, time) = match text.split_once(['T', ' ']) {
        Some((day, time)) => (day, clock(time)?),
        None => (text, Time::MIDNIGHT),
    };
    Some(Date::parse(day, format_description!("[year]-[month]-[day]")).ok()?.with_time(time).assume_utc())
}

#[cfg(test)]
mod tests {
    use super::*;
    use time::macros::{datetime, offset};

    #[test]
    fn formats_times() {
        let time = datetime!(2026-11-22 10:14:30 UTC);
        assert_eq!(with_offset(time, offset!(+1)), "2026-11-22 11:14:30 +01:00");
        assert_eq!(with_offset(time, offset!(-3:30)), "2026-11-22 06:44:30 -03:30");
        assert_eq!(with_offset(time, UtcOffset::UTC), "2026-11-22 10:14:30 +00:00");
        assert_eq!(rfc3339(time), "2026-11-22T10:14:30Z");
        assert_eq!(rfc3339(datetime!(9999-12-31 23:59:59 -23:59)), "");
        assert_eq!(before(time, std::time::Duration::from_secs(30)), datetime!(2026-11-22 10:14:00 UTC));
        for age in [1 << 40, i64::MAX as u64, u64::MAX] {
            assert_eq!(before(time, std::time::Duration::from_secs(age)), OffsetDateTime::UNIX_EPOCH, "{age}");
        }
    }

    #[test]
    fn formats_ages() {
        for (seconds, expected) in [
            (-5, "in the future"),
            (0, "0 s ago"),
            (59, "59 s ago"),
            (60, "1 min ago"),
            (3599, "59 min ago"),
            (7200, "2 h ago"),
            (86_400, "1 day ago"),
            (400 * 86_400, "400 days ago"),
        ] {
            assert_eq!(age(Duration::seconds(seconds)), expected);
        }
    }

    #[test]
    fn parses_ages_and_times() {
        for (text, seconds) in [("0s", 0), ("90s", 90), ("30m", 1800), ("1h", 3600), ("2d", 172_800), ("1w", 604_800)] {
            let age = OffsetDateTime::now_utc() - parse(text).unwrap();
            // The clock may be set meanwhile.
            assert!((seconds - 5..seconds + 10).contains(&age.whole_seconds()), "{text}: {age}");
        }
        for text in
            ["2026-11-25T10:14:30Z", "2026-11-25T11:14:30+01:00", "2026-11-25 11:14:30+01:00", "2026-11-25 10:14:30"]
        {
            assert_eq!(parse(text), Ok(datetime!(2026-11-25 10:14:30 UTC)));
        }
        assert_eq!(parse("2026-11-25"), Ok(datetime!(2026-11-25 0:00 UTC)));
        for (text, hms) in [("today", (0, 0, 0)), ("10:14", (10, 14, 0)), ("10:14:30.5", (10, 14, 30))] {
            let time = parse(text).unwrap();
            assert_eq!(time.to_hms(), hms);
            assert!((OffsetDateTime::now_utc() - time).abs() < Duration::hours(25), "{text}");
        }
        for text in
            ["", "h", "1", "-1h", "1.5h", "1y", "99999999999d", "4294967295d", "24:00", "1969-12-31T00:00:00Z", "é"]
        {
            assert!(parse(text).is_err(), "{text}");
        }
    }
}
