//! Decides which backups of one place are deleted.

use super::manifest::Proof;
use crate::inventory::Retention;
use std::collections::BTreeSet;
use time::OffsetDateTime;

const HOUR: i64 = 3600;
const DAY: i64 = 24 * HOUR;

/// The positions of the backups that the rules keep. `backups` has the newest first. Damaged ones take no other's place.
pub(super) fn kept(backups: &[(OffsetDateTime, &Proof)], keep: Retention) -> BTreeSet<usize> {
    let usable = backups.iter().enumerate().filter(|(_, (_, proof))| !matches!(proof, Proof::Damaged { .. }));
    let mut kept: BTreeSet<usize> = usable.clone().map(|(place, _)| place).take(keep.last as usize).collect();
    for (length, count) in [(HOUR, keep.hourly), (DAY, keep.daily), (7 * DAY, keep.weekly)] {
        // Weeks begin on Monday, and 1970 began on a Thursday.
        let period = |time: &OffsetDateTime| (time.unix_timestamp() + 3 * DAY).div_euclid(length);
        let mut periods = BTreeSet::new();
        let newest = usable.clone().filter(|(_, (time, _))| periods.insert(period(time)));
        kept.extend(newest.take(count as usize).map(|(place, _)| place));
    }
    kept
}

/// The positions of the backups to delete: those that no rule keeps, if a newer one is verified.
pub(super) fn expired(backups: &[(OffsetDateTime, &Proof)], keep: Retention) -> Vec<usize> {
    let kept = kept(backups, keep);
    let verified = backups.iter().position(|(_, proof)| proof.is_good()).unwrap_or(backups.len());
    (verified + 1..backups.len()).filter(|place| !kept.contains(place)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use time::macros::datetime;

    /// `states` has a letter for each backup: verified, unverified or damaged. The newest is from a Monday at 01:30.
    fn deleted(states: &str, minutes: i64, [last, hourly, daily, weekly]: [u32; 4]) -> Vec<usize> {
        let proofs = [Proof::Checksum, Proof::Unverified, Proof::Damaged { reason: String::new() }];
        let time = |place: i64| datetime!(2026-12-21 01:30 UTC) - time::Duration::minutes(place * minutes);
        let backups =
            (0..).zip(states.chars()).map(|(place, state)| (time(place), &proofs["vud".find(state).unwrap()]));
        expired(&backups.collect::<Vec<_>>(), Retention { last, hourly, daily, weekly })
    }

    #[test]
    fn rules() {
        for (what, states, minutes, keep, want) in [
            ("the last two", "vvvv", 1, [2, 0, 0, 0], &[2, 3][..]),
            ("none is verified", "uuuu", 1, [1, 0, 0, 0], &[]),
            ("an old one is verified", "uuvu", 1, [1, 0, 0, 0], &[3]),
            ("damaged ones do not count", "dvdvv", 1, [2, 0, 0, 0], &[2, 4]),
            ("hours", "vvvvvv", 30, [1, 2, 0, 0], &[1, 3, 4, 5]),
            ("days", "vvvvv", 60, [1, 0, 5, 0], &[1, 3, 4]),
            ("weeks begin on Monday", "vvvvvvvvvv", 1440, [1, 0, 0, 3], &[2, 3, 4, 5, 6, 7, 9]),
        ] {
            assert_eq!(deleted(states, minutes, keep), want, "{what}");
        }
    }

    proptest! {
        #[test]
        fn a_newer_verified_backup_always_stays(states in "[vud]{0,30}", minutes in 1..3000i64, keep in [0..4u32, 0..4, 0..4, 0..4]) {
            let deleted = deleted(&states, minutes, keep);
            prop_assert!(deleted.first().is_none_or(|newest| states[..*newest].contains('v')));
        }
    }
}
