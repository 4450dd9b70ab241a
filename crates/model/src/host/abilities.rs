//! What a host's programs cannot do, found by trying it. Their versions would not tell: distributions replace and patch them.

use crate::scripts::AbilitiesScript;

/// The script's exit status if nothing is lacking. The shell and other probes have other ones.
const FIRST: i64 = 64;
const LINKS: i64 = 1;
const CLOSING: i64 = 2;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Inabilities {
    /// `mv` cannot replace a link to a folder, as that of uutils before 0.2.
    pub replace_links: bool,
    /// `ss -K` closes nothing.
    pub close_connections: bool,
}

impl Inabilities {
    /// The script, which changes nothing.
    #[must_use]
    pub fn script() -> String {
        AbilitiesScript { first: &FIRST, links: &LINKS, closing: &CLOSING }.text()
    }

    /// The meaning of its exit status. Any other status counts as none.
    #[must_use]
    pub fn of(status: Option<i64>) -> Self {
        let bits =
            status.and_then(|status| status.checked_sub(FIRST)).filter(|bits| (0..=LINKS | CLOSING).contains(bits));
        let has = |bit| bits.is_some_and(|bits| bits & bit != 0);
        Self { replace_links: has(LINKS), close_connections: has(CLOSING) }
    }
}
