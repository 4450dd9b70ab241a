use super::*;
use crate::choose::doubt::{Doubt, find_doubt_about_newest};
use crate::live::identity::Live;
use crate::testing::{backup, history, minute};
use etcd::snapshot::history::{Point, breaks};
use proptest::prelude::*;

/// One run, in which `read` stands for the files. Returns the deleted positions, and what the run knew.
fn prune(
    backups: &[Stored],
    [last, hourly, daily, weekly]: [u32; 4],
    live: Option<u64>,
    read: impl Fn(usize, &mut Entry),
) -> (Vec<usize>, Vec<Entry>) {
    let mut entries: Vec<Entry> = backups.iter().map(Stored::entry).collect();
    loop {
        match next(backups, &entries, Some(Retention { last, hourly, daily, weekly, monthly: 0 }), live) {
            Step::Read(index) => {
                assert_eq!(std::mem::replace(&mut entries[index].condition, Condition::Intact), Condition::Unread);
                read(index, &mut entries[index]);
            }
            Step::Delete(expired) => return (expired, entries),
        }
    }
}

/// `states` has a letter for each backup: verified, unreadable, damaged, or `x` for damage that nobody has noticed. The newest is the
/// first, and from a Monday at 01:30.
fn deleted(states: &str, minutes: i64, keep: [u32; 4]) -> Vec<usize> {
    let one =
        |(place, state): (i64, char)| backup(if state == 'd' { "a:1:1:damaged" } else { "a:1:1" }, -place * minutes);
    let read = |index: usize, entry: &mut Entry| match states.as_bytes()[index] {
        b'u' => entry.condition = Condition::Unreadable,
        b'x' => entry.condition = Condition::Damaged,
        _ => {}
    };
    prune(&(0..).zip(states.chars()).map(one).collect::<Vec<_>>(), keep, None, read).0
}

#[test]
fn the_last_backup_of_each_calendar_month_stays() {
    // From 21 December back to 1 December, 30 and 1 November, 31 October, and to the December and the November before.
    let backups = [0, 20, 21, 50, 51, 365, 395].map(|days| backup("a:1:1", -days * 24 * 60));
    let keep = |monthly| Retention { last: 1, monthly, ..Retention::default() };
    assert_eq!(predict_expired(&backups, keep(2)), [1, 3, 4, 5, 6]);
    assert_eq!(predict_expired(&backups, keep(4)), [1, 3, 6]);
}

#[test]
fn rules() {
    for (what, states, minutes, keep, want) in [
        ("the last two", "vvvv", 1, [2, 0, 0, 0], &[2, 3][..]),
        ("none is verified", "uuuu", 1, [1, 0, 0, 0], &[]),
        ("an old one is verified", "uuvu", 1, [1, 0, 0, 0], &[3]),
        ("damaged ones do not count", "dvdvv", 1, [2, 0, 0, 0], &[2, 4]),
        ("damage after the verification", "xv", 1, [1, 0, 0, 0], &[]),
        ("the same in an hour's backup", "vvxv", 30, [1, 2, 0, 0], &[1, 2]),
        ("hours", "vvvvvv", 30, [1, 2, 0, 0], &[1, 3, 4, 5]),
        ("days", "vvvvv", 60, [1, 0, 5, 0], &[1, 3, 4]),
        ("weeks begin on Monday", "vvvvvvvvvv", 1440, [1, 0, 0, 3], &[2, 3, 4, 5, 6, 7, 9]),
    ] {
        assert_eq!(deleted(states, minutes, keep), want, "{what}");
    }
}

#[test]
fn what_stays_beside_the_last_two() {
    for (what, backups, live, want) in [
        ("a wipe", "a:4:9 a:5:9 a:6:0 a:6:0 a:6:0", None, &[2, 4][..]),
        ("half is not most", "a:5:8 a:6:4 a:6:4", None, &[2]),
        ("a slow wipe", "a:4:100 a:5:60 a:6:35 a:6:35", None, &[2]),
        ("a lower revision", "a:8:9 a:9:9 a:5:9 a:6:9", None, &[3]),
        ("a restore", "a:4:9 a:5:9 b:6:9 b:7:9", Some(0xb), &[3]),
        ("an abandoned cluster", "a:3:9 a:4:9 a:5:9 b:6:9 b:7:9", Some(0xa), &[4]),
        ("either may be abandoned", "a:3:9 a:4:9 a:5:9 b:6:9 b:7:9", None, &[4]),
        ("damage before a wipe", "a:3:9 a:4:9 a:5:9:damaged a:6:0 a:6:0", None, &[4]),
        ("unknown content", "a:3:9 a:4:9 a:?:? a:6:9 a:6:9", None, &[4]),
        ("the last that members confirmed", "a:3:9:verified a:4:9:verified a:5:9 a:6:9 a:7:9", None, &[2, 4]),
    ] {
        assert_eq!(prune(&history(backups), [2, 0, 0, 0], live, |_, _| {}).0, want, "{what}");
    }
}

/// What a backup's file really contains.
#[derive(Debug, Clone, Copy)]
struct Truth {
    data: (u64, i64, u64),
    intact: bool,
    before_break: bool,
}

proptest! {
    #[test]
    fn a_newer_verified_backup_always_stays(states in "[vudx]{0,30}", minutes in 1..3000i64, keep in [0..4u32, 0..4, 0..4, 0..4]) {
        let deleted = deleted(&states, minutes, keep);
        prop_assert!(deleted.first().is_none_or(|newest| states[..*newest].contains('v')));
    }

    #[test]
    fn no_history_loses_the_last_backup_before_a_break(
        events in prop::collection::vec((0..14u8, 0..100usize), 1..120),
        keep in [1..4u32, 0..3, 0..3, 0..2],
    ) {
        let (mut backups, mut truths) = (Vec::<Stored>::new(), Vec::<Truth>::new());
        let (mut cluster, mut revision, mut keys, mut restored) = (1u64, 50i64, 20u64, None);
        for (now, (event, number)) in (0..).step_by(47).zip(events) {
            let some = number.checked_rem(truths.len());
            match (event, some) {
                (0 | 1, _) => (revision, keys) = (revision + 100, keys + number as u64),
                (2, _) => (revision, keys) = (revision + 1, keys * number as u64 / 200),
                (3, _) => (cluster, revision, keys, restored) = (cluster + 1, 1, 0, None),
                (4, Some(index)) => {
                    (_, revision, keys) = truths[index].data;
                    // A restore, or the disks of an earlier day.
                    if number < 70 {
                        (cluster, revision, restored) = (cluster + 1, now * 1_000_000, Some(minute(now)));
                    }
                }
                (5, Some(index)) => truths[index].intact = false,
                (6..=8, _) => {
                    let read = |index: usize, entry: &mut Entry| match truths[index] {
                        Truth { intact: true, data, .. } => entry.point = Point { revision: Some(data.1), keys: Some(data.2), ..entry.point },
                        _ => entry.condition = Condition::Damaged,
                    };
                    let (expired, entries) = prune(&backups, keep, (number < 80).then_some(cluster), read);
                    for ((backup, entry), mark) in backups.iter_mut().zip(&entries).zip(breaks(&entries)) {
                        let manifest = backup.manifest.as_mut().unwrap();
                        (manifest.before_break, manifest.revision, manifest.keys) = (mark, entry.point.revision, entry.point.keys);
                    }
                    for &index in expired.iter().filter(|index| truths[**index].intact) {
                        let Truth { data: old, before_break, .. } = truths[index];
                        // Damage can destroy the only evidence of a break before anyone has read it.
                        prop_assert!(!before_break || !entries[index - 1].point.is_known(), "{index} of {truths:?}");
                        let replaces = |newer: usize| {
                            let new = truths[newer].data;
                            entries[newer].condition == Condition::Intact && !expired.contains(&newer)
                                && new.0 == old.0 && new.1 >= old.1 && new.2 * 2 >= old.2
                        };
                        prop_assert!((0..index).any(replaces), "{index} of {truths:?}");
                    }
                    for &index in expired.iter().rev() {
                        if let Some(older) = truths.get_mut(index + 1) {
                            older.before_break &= entries[index].point.is_known();
                        }
                        backups.remove(index);
                        truths.remove(index);
                    }
                }
                _ => {
                    if let Some(Truth { data, before_break, .. }) = truths.first_mut() {
                        *before_break = data.0 != cluster || data.1 > revision || data.2 > keys * 2;
                    }
                    let is_described = number < 80;
                    let content = if is_described { format!("{revision}:{keys}") } else { "?:?".to_owned() };
                    backups.insert(0, backup(&format!("{cluster:x}:{content}"), now));
                    truths.insert(0, Truth { data: (cluster, revision, keys), intact: true, before_break: false });
                    if is_described && keys == 0 && backups.iter().any(|backup| backup.entry().point.keys > Some(0)) {
                        let doubt = find_doubt_about_newest(&backups, Some(Live { cluster, restored }));
                        prop_assert!(matches!(doubt, Some((Doubt::Lost(_), Some(_)))), "{doubt:?} of {truths:?}");
                    }
                }
            }
        }
    }
}
