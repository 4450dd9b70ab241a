//! Turns a schedule of cron into a calendar expression of systemd.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

const WEEKDAYS: [&str; 7] = ["Sun", "Mon", "Tue", "Wed", "Thu", "Fri", "Sat"];
const MONTHS: [&str; 12] = ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"];

/// The calendar expression for a schedule of cron. Any other text stays as it is.
pub(super) fn calendar(schedule: &str) -> String {
    match schedule {
        "@midnight" => "daily".to_owned(),
        // systemd's `weekly` is on Monday.
        "@weekly" => "Sun 00:00".to_owned(),
        _ => five_fields(schedule).unwrap_or_else(|| schedule.strip_prefix('@').unwrap_or(schedule).to_owned()),
    }
}

fn five_fields(schedule: &str) -> Option<String> {
    let [minute, hour, day, month, weekday] = schedule.split_whitespace().collect::<Vec<_>>()[..] else { return None };
    let list = |field: &str, range: RangeInclusive<usize>, names: &[&str]| match field {
        "*" => Some("*".to_owned()),
        _ => Some(values(field, &range, names)?.iter().map(|n| format!("{n:02}")).collect::<Vec<_>>().join(",")),
    };
    let date = format!("*-{}-{}", list(month, 1..=12, &MONTHS)?, list(day, 1..=31, &[])?);
    let time = format!("{}:{}", list(hour, 0..=23, &[])?, list(minute, 0..=59, &[])?);
    match (day, weekday) {
        (_, "*") => Some(format!("{date} {time}")),
        ("*", _) => {
            let days: BTreeSet<usize> = values(weekday, &(0..=7), &WEEKDAYS)?.iter().map(|day| day % 7).collect();
            let days: Vec<&str> = days.into_iter().map(|day| WEEKDAYS[day]).collect();
            Some(format!("{} {date} {time}", days.join(",")))
        }
        // cron runs when either matches, and systemd only when both do.
        _ => None,
    }
}

/// The numbers that a field such as `1,10-20/5` stands for. `names` are those of the first numbers in `range`.
fn values(field: &str, range: &RangeInclusive<usize>, names: &[&str]) -> Option<BTreeSet<usize>> {
    let number = |text: &str| {
        let named = names.iter().position(|name| name.eq_ignore_ascii_case(text)).map(|at| at + range.start());
        named.or_else(|| text.parse().ok()).filter(|number| range.contains(number))
    };
    let mut all = BTreeSet::new();
    for part in field.split(',') {
        let (span, step) = part.split_once('/').unwrap_or((part, "1"));
        let (first, last) = match span.split_once('-') {
            Some((first, last)) => (number(first)?, number(last)?),
            None if span == "*" => (*range.start(), *range.end()),
            None if span == part => (number(span)?, number(span)?),
            None => (number(span)?, *range.end()),
        };
        all.extend((first..=last).step_by(step.parse().ok().filter(|step| *step > 0 && first <= last)?));
    }
    Some(all)
}

#[cfg(test)]
mod tests {
    use super::calendar;

    #[test]
    fn a_schedule_of_cron_keeps_its_times() {
        for (cron, systemd) in [
            ("0 3 * * *", "*-*-* 03:00"),
            ("*/20 * * * *", "*-*-* *:00,20,40"),
            ("30 1-9/4,23 1,15 jan-feb *", "*-01,02-01,15 01,05,09,23:30"),
            ("5  4 * * 5-7", "Sun,Fri,Sat *-*-* 04:05"),
            ("0 0 * * mon,WED", "Mon,Wed *-*-* 00:00"),
            ("@hourly", "hourly"),
            ("@weekly", "Sun 00:00"),
        ] {
            assert_eq!(calendar(cron), systemd);
        }
    }

    #[test]
    fn other_text_is_left_to_systemd() {
        for text in ["Mon *-*-* 02:30 UTC", "0 3 1 * 1", "60 * * * *", "*/0 * * * *", "0 5-1 * * *", "0 0 3 * * *"] {
            assert_eq!(calendar(text), text);
        }
    }
}
