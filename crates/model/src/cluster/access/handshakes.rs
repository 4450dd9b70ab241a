//! New connections to and from a member. etcd's peers work as long as one of two can connect, so health does not show these.

use std::collections::BTreeMap;

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Call {
    /// The host of the member that calls, or `None` for a client.
    pub from: Option<String>,
    pub to: String,
}

/// Each call that could be tested, and why it was refused.
pub type Handshakes = BTreeMap<Call, Result<(), String>>;

/// The refused calls, one sentence each.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Refusals {
    /// These worked before the change.
    pub new: Vec<String>,
    /// Undoing the change would not cure these, which may need the next member's turn.
    pub others: Vec<String>,
}

impl Refusals {
    #[must_use]
    pub fn of(before: &Handshakes, after: &Handshakes) -> Self {
        let mut refusals = Self::default();
        for (call, why) in after.iter().filter_map(|(call, result)| Some((call, result.as_ref().err()?))) {
            let from = call.from.as_ref().map_or("a client".to_owned(), |host| format!("`{host}`"));
            let list = if before.get(call) == Some(&Ok(())) { &mut refusals.new } else { &mut refusals.others };
            list.push(format!("{from} cannot open a new connection to `{}`: {why}", call.to));
        }
        refusals
    }

    /// If nothing is known of the time before the change, the calls that the changed member refuses count as new.
    #[must_use]
    pub fn by(host: &str, after: &Handshakes) -> Self {
        let calls = after.keys().filter(|call| call.to == host);
        Self::of(&calls.map(|call| (call.clone(), Ok(()))).collect(), after)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_call_that_worked_before_counts_against_a_change() {
        let (works, fails) = (&Some(Ok(())), &Some(Err(String::new())));
        let of = |result: &Option<_>| {
            result.iter().cloned().map(|result| (Call { from: None, to: "a".into() }, result)).collect()
        };
        for (before, after, want) in [
            (works, fails, (1, 0)),
            (fails, fails, (0, 1)),
            (&None, fails, (0, 1)),
            (fails, works, (0, 0)),
            (works, &None, (0, 0)),
        ] {
            let Refusals { new, others } = Refusals::of(&of(before), &of(after));
            assert_eq!((new.len(), others.len()), want, "{before:?} {after:?}");
        }
    }
}
