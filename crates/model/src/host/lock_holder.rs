//! The holder of a host's lock, as the host reports it.

use serde::Deserialize;
use std::fmt;
use std::time::Duration;

/// The folder of the lock. It is gone after a reboot, like the holder.
pub const LOCK_FOLDER: &str = "/run/etcd-ha";
/// The maximum length of a name that a host reports.
const WIDEST: usize = 64;

/// The name of a run, for other runs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RunName {
    /// Its unique ID.
    pub id: String,
    /// Its user, `user@host`.
    pub by: String,
    /// The subcommand.
    pub command: String,
}

/// The holder of a host's lock.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LockHolder {
    /// The run.
    pub run: RunName,
    /// The address from which it connected, or an empty string.
    pub from: String,
    /// How long it has held the lock, by the host's uptime.
    pub age: Duration,
}

impl LockHolder {
    /// Parses `held TAKEN NOW JSON`. The times are seconds of the host's uptime. The host is not trusted: `None` if the
    /// answer is invalid.
    #[must_use]
    pub fn of(answer: &[u8]) -> Option<Self> {
        #[derive(Deserialize)]
        struct Written {
            run: String,
            by: String,
            command: String,
            #[serde(default)]
            from: String,
        }
        let answer = String::from_utf8_lossy(answer);
        let mut words = answer.trim().strip_prefix("held ")?.splitn(3, ' ');
        let mut seconds = || words.next()?.parse::<u64>().ok();
        let (taken, now) = (seconds()?, seconds()?);
        let written: Written = serde_json::from_str(words.next()?).ok()?;
        let short = |text: &str| text.chars().filter(|c| !c.is_control()).take(WIDEST).collect::<String>();
        Some(Self {
            run: RunName { id: short(&written.run), by: short(&written.by), command: short(&written.command) },
            from: short(&written.from),
            age: Duration::from_secs(now.saturating_sub(taken)),
        })
    }
}

impl fmt::Display for LockHolder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let RunName { by, command, .. } = &self.run;
        write!(f, "`etcd-ha {command}` of {by}")?;
        if !self.from.is_empty() {
            write!(f, ", from {},", self.from)?;
        }
        let seconds = self.age.as_secs();
        match seconds / 60 {
            0 => write!(f, " for {seconds} s"),
            minutes => write!(f, " for {minutes} min"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_answers_are_rejected() {
        for answer in [
            "",
            "held",
            "held 1",
            "held 1 2",
            "held x 2 {}",
            "held 1 2 {}",
            "held 1 2 {\"run\":1}",
            "held -1 2 {\"run\":\"a\",\"by\":\"b\",\"command\":\"c\"}",
        ] {
            assert_eq!(LockHolder::of(answer.as_bytes()), None, "{answer}");
        }
        let long = format!("held 9 2 {{\"run\":\"a\",\"by\":\"{}\\u001b[2J\",\"command\":\"c\"}}", "b".repeat(99));
        let holder = LockHolder::of(long.as_bytes()).unwrap();
        assert_eq!((holder.run.by, holder.age), ("b".repeat(WIDEST), Duration::ZERO));
    }

    #[test]
    fn display() {
        let holder = |from: &str, age| LockHolder {
            run: RunName { id: "a".into(), by: "ada@desk".into(), command: "deploy".into() },
            from: from.into(),
            age: Duration::from_secs(age),
        };
        assert_eq!(holder("10.19.0.1", 59).to_string(), "`etcd-ha deploy` of ada@desk, from 10.19.0.1, for 59 s");
        assert_eq!(holder("", 200).to_string(), "`etcd-ha deploy` of ada@desk for 3 min");
    }
}
