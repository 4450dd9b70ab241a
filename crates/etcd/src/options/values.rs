//! The values that options take.

use super::table::{Availability, EtcdOption, Kind};
use common::units::{boolean, bytes, duration, show_duration, whole};
use common::words::{ValueProblem, nearest, quoted};
use semver::Version;

/// The value in its canonical form, so that another spelling does not count as a change.
pub(super) fn canonical(version: &Version, option: &EtcdOption, value: &str) -> Result<String, ValueProblem> {
    let name = option.name;
    let refuse = |what: &str, help: String| {
        Err(ValueProblem::new(format!("`{name}` expects {what}, found {}", quoted(value))).help(help))
    };
    // Go's spelling stays as it is written, so that the members' files do not change.
    let time = || go_duration(value).map(|_| value.to_owned()).or_else(|| duration(value).map(show_duration));
    match &option.kind {
        Kind::Text => Ok(value.to_owned()),
        Kind::Bool => match (value, boolean(value)) {
            (_, Some(state)) => Ok(state.to_string()),
            // The other values that Go accepts.
            ("1" | "t" | "T", _) => Ok("true".to_owned()),
            ("0" | "f" | "F", _) => Ok("false".to_owned()),
            _ => refuse("`true` or `false`", "write `true` or `false`".to_owned()),
        },
        Kind::Number(range) => match whole(value) {
            Some(number) if range.contains(&number) => Ok(number.to_string()),
            _ if *range.end() == u64::MAX => refuse("a whole number", format!("{} or more", range.start())),
            _ => refuse("a whole number", format!("from {} to {}", range.start(), range.end())),
        },
        Kind::Milliseconds(range) => match whole(value).or_else(|| duration(value)?.as_millis().try_into().ok()) {
            Some(number) if range.contains(&number) => Ok(number.to_string()),
            _ => refuse("a whole number", format!("from {} to {}", range.start(), range.end())),
        },
        Kind::Bytes(max) => match (bytes(value), value.trim_end_matches(['B', 'b'])) {
            (Some(size), _) if size <= *max => Ok(size.to_string()),
            (None, short) if bytes(&format!("{short}i")).is_some() => refuse(
                "a size",
                format!("that unit means 1000 to some and 1024 to others: write `{short}iB`, or bytes"),
            ),
            _ => refuse("a size", "a whole number of bytes, or with a unit of KiB, MiB, GiB: `8GiB`".to_owned()),
        },
        Kind::Duration | Kind::PositiveDuration => match time() {
            Some(time) if go_duration(&time) == Some(true) || matches!(option.kind, Kind::Duration) => Ok(time),
            Some(_) => refuse("a length of time above zero", "for example `1m`".to_owned()),
            None => refuse("a length of time", "numbers with units of ms, s, m, h: `500ms`, `1h30m`".to_owned()),
        },
        Kind::Retention => match (value.parse::<u64>(), whole(value).map(|number| number.to_string()).or_else(time)) {
            (Ok(_), _) => Ok(value.to_owned()),
            (_, Some(retention)) => Ok(retention),
            _ => refuse("a length of time or a number", "`5m`, `8` (hours) or, by revision, `1000`".to_owned()),
        },
        Kind::Words(words) => {
            let known = available(words, version);
            if let Some(word) = known.iter().find(|word| word.eq_ignore_ascii_case(value)) {
                return Ok((*word).to_owned());
            }
            refuse(&format!("one of {} in etcd {version}", known.join(", ")), suggestion(value, &known))
        }
        Kind::Gates(gates) => {
            let known = available(gates, version);
            for part in value.split(',') {
                let Some((gate, state)) = part.split_once('=') else {
                    return refuse("gates", "`Name=true`, several separated by commas".to_owned());
                };
                if !matches!(state, "true" | "false") {
                    let what = format!("`true` or `false` for gate {}", quoted(gate));
                    return refuse(&what, format!("write `{gate}=true`"));
                }
                if !known.contains(&gate) {
                    let message = format!("etcd {version} has no feature gate {}", quoted(gate));
                    return Err(ValueProblem::new(message).help(suggestion(gate, &known)));
                }
            }
            Ok(value.to_owned())
        }
    }
}

/// The names that a version knows.
fn available(names: &[(&'static str, Availability)], version: &Version) -> Vec<&'static str> {
    names.iter().filter(|(_, known)| known.includes(version)).map(|(name, _)| *name).collect()
}

fn suggestion(word: &str, known: &[&str]) -> String {
    let lower = word.to_ascii_lowercase();
    let same = known.iter().copied().find(|candidate| candidate.to_ascii_lowercase() == lower);
    match same.or_else(|| nearest(word, known.iter().copied())) {
        Some(name) => format!("did you mean `{name}`?"),
        None => format!("known are {}", known.join(", ")),
    }
}

/// Checks a duration without a sign as Go's `time.ParseDuration` does. Returns whether it is above zero.
pub(super) fn go_duration(value: &str) -> Option<bool> {
    if value == "0" {
        return Some(false);
    }
    let mut rest = value;
    let mut positive = false;
    while !rest.is_empty() {
        let length = rest.len() - rest.trim_start_matches(|c: char| c.is_ascii_digit() || c == '.').len();
        let (number, after) = rest.split_at_checked(length)?;
        if number.matches('.').count() > 1 || !number.bytes().any(|byte| byte.is_ascii_digit()) || number.len() > 15 {
            return None;
        }
        // `ms` has to come before `m`.
        let unit = ["ns", "us", "µs", "μs", "ms", "s", "m", "h"].into_iter().find(|unit| after.starts_with(unit))?;
        positive |= number.bytes().any(|byte| byte.is_ascii_digit() && byte != b'0');
        rest = after.strip_prefix(unit)?;
    }
    (!value.is_empty()).then_some(positive)
}
