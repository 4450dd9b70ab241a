//! Times as users read and type them.

use crate::cli::context::Context;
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

/// A time on the command line.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Typed {
    pub time: OffsetDateTime,
    lacks_zone: bool,
}

impl Typed {
    /// The time. Without a zone, the user is told how it was read.
    pub fn echoed(self, flag: &str, context: &Context) -> OffsetDateTime {
        if self.lacks_zone {
            let (utc, here, age) = (rfc3339(self.time), local(self.time), age(OffsetDateTime::now_utc() - self.time));
            context.output.err(&format!("`{flag}` has no zone, and is read as {utc}: {here} here, {age}\n"));
        }
        self.time
    }
}

/// Parses a time in any form that etcd-ha prints, or an age such as `30m` or `1 h 30 min ago`.
pub(crate) fn typed(text: &str) -> Result<Typed, String> {
    let (text, now) = (text.trim(), OffsetDateTime::now_utc());
    if text.parse::<u16>().is_ok() {
        return Err(format!("the number needs a unit, as in `{text}m` or `{text}h`"));
    }
    let age = common::units::duration_or_zero(text.trim_end_matches(" ago"));
    let aged = age.and_then(|age| now.checked_sub(age.try_into().ok()?));
    let typed = aged.map(|time| Typed { time, lacks_zone: false }).or_else(|| absolute(text, now));
    typed.filter(|typed| typed.time >= OffsetDateTime::UNIX_EPOCH).ok_or_else(|| {
        "expected an age such as `30m`, `1h` or `2d`, or a time such as `2026-11-26T10:14:30Z`".to_owned()
    })
}

/// The text without its zone, and that zone.
fn split_zone(text: &str) -> (&str, Option<UtcOffset>) {
    if let Some(rest) = text.strip_suffix("UTC").or(text.strip_suffix('Z')) {
        return (rest.trim_end(), Some(UtcOffset::UTC));
    }
    let (rest, zone) = text.split_at(text.rfind(['+', '-']).unwrap_or(0));
    let format = format_description!(version = 2, "[offset_hour][optional [:]][optional [[offset_minute]]]");
    match UtcOffset::parse(zone, format) {
        Ok(offset) if rest.contains(':') => (rest.trim_end(), Some(offset)),
        _ => (text, None),
    }
}

/// Parses `today`, a time of today, a day, or a day and a time. A day without a year is the last one with that date.
fn absolute(text: &str, now: OffsetDateTime) -> Option<Typed> {
    let upper = text.to_ascii_uppercase();
    let (text, zone) = split_zone(&upper);
    let today = now.checked_to_offset(zone.unwrap_or(UtcOffset::UTC))?;
    let clock = |text: &str| {
        let formats = [
            format_description!(
                version = 2,
                "[hour padding:none]:[minute][optional [:[second]]][optional [.[subsecond]]]"
            ),
            format_description!(version = 2, "[hour][minute][second][optional [.[subsecond]]]"),
        ];
        formats.into_iter().find_map(|format| Time::parse(text, format).ok())
    };
    let day = |text: &str| {
        let read = |text: &str| Date::parse(text, format_description!("[year]-[month]-[day]")).ok();
        let with_year = || {
            [today.year(), today.year() - 1]
                .into_iter()
                .filter_map(|year| read(&format!("{year}-{text}")))
                .find(|day| *day <= today.date())
        };
        read(text)
            .or_else(with_year)
            .or_else(|| read(&format!("{}-{}-{}", text.get(..4)?, text.get(4..6)?, text.get(6..)?)))
    };
    let (date, time) = match text.split_once(['T', ' ']) {
        _ if text == "TODAY" => (today.date(), Time::MIDNIGHT),
        Some((date, time)) => (day(date)?, clock(time)?),
        None if text.contains(':') => (today.date(), clock(text)?),
        None => (day(text)?, Time::MIDNIGHT),
    };
    Some(Typed { time: date.with_time(time).assume_offset(today.offset()), lacks_zone: zone.is_none() })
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

    fn parse(text: &str) -> Result<OffsetDateTime, String> {
        typed(text).map(|typed| typed.time)
    }

    #[test]
    fn accepts_each_printed_form() {
        let (now, time) = (datetime!(2026-12-31 8:00 UTC), datetime!(2026-12-31 6:36 UTC));
        let printed = with_offset(time, offset!(-3:30));
        for text in [
            &printed,
            "07:36+01:00",
            "2026-12-31T07:36+01:00",
            "2026-12-31T07:36:00+0100",
            "06:36Z",
            "06:36 UTC",
            "20261231T063600Z",
            "20261231T063600.000Z",
            "12-31 06:36:00 UTC",
            "2026-12-31 06:36 UTC",
            "2026-12-31t06:36:00.000000z",
        ] {
            assert_eq!(absolute(text, now).map(|typed| (typed.time, typed.lacks_zone)), Some((time, false)), "{text}");
        }
        assert_eq!(absolute("6:36", now).map(|typed| (typed.time, typed.lacks_zone)), Some((time, true)));
        assert_eq!(absolute("12-31 06:36", now + Duration::DAY).unwrap().time, time);
        for (text, seconds) in [("5min", 300), ("1h30m", 5400), ("12 min 05 s", 725), ("2 days", 172_800)] {
            assert_eq!(common::units::duration_or_zero(text), Some(std::time::Duration::from_secs(seconds)), "{text}");
        }
        assert!(typed(&age(Duration::HOUR)).is_ok());
    }

    #[test]
    fn parses_ages_and_times() {
        for (text, seconds) in [("0s", 0), ("90s", 90), ("30m", 1800), ("1.5h", 5400), ("2d", 172_800), ("1w", 604_800)]
        {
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
            ["", "h", "1", "-1h", "1.5", "1 month", "99999999999d", "4294967295d", "24:00", "1969-12-31T00:00:00Z", "é"]
        {
            assert!(parse(text).is_err(), "{text}");
        }
    }
}
