//! Runs the job's functions in the shells that hosts have.

use crate::desired::sha256;
use crate::scripts::BackupJobScript;
use common::testing::{Ran, SHELLS, run_in, shells};
use proptest::prelude::*;
use serde_json::json;
use std::fs;
use std::path::PathBuf;

#[derive(Debug, Clone, Copy, PartialEq)]
enum Kind {
    Plain,
    /// Its manifest has no numbers.
    Old,
    /// The controller has verified such a one.
    Verified,
    /// The controller has found a break after it.
    BeforeBreak,
    Marked,
    /// A byte changed, and nobody noticed.
    Rotten,
    Uncompared,
}
use Kind::{BeforeBreak, Marked, Old, Plain, Rotten, Uncompared, Verified};

/// The kind, the cluster ID, the revision, and the number of keys.
type Backup = (Kind, u64, u64, u64);

struct Folder(tempfile::TempDir);

impl Folder {
    fn new() -> Self {
        Self(tempfile::tempdir().unwrap())
    }

    fn path(&self, prefix: &str, number: usize, suffix: &str) -> PathBuf {
        self.0.path().join(format!("{prefix}c-20260101T{number:06}Z-m.{suffix}"))
    }

    fn add(&self, number: usize, (kind, id, revision, keys): Backup) {
        let data = "x".repeat(1024);
        let mut manifest = json!({ "cluster_id": format!("{id:x}"), "sha256": sha256(&data) });
        match kind {
            Old => {}
            Verified => manifest["proof"] = json!({ "state": "verified", "revision": revision, "keys": keys }),
            _ => (manifest["revision"], manifest["keys"]) = (revision.into(), keys.into()),
        }
        if kind == Marked {
            manifest["proof"] = json!({ "state": "damaged", "reason": "\"revision\": 0" });
        }
        if kind == BeforeBreak {
            manifest["before_break"] = "keys".into();
        }
        if kind == Uncompared {
            fs::write(self.path(".", number, "db.uncompared"), "").unwrap();
        }
        fs::write(self.path("", number, "db"), if kind == Rotten { "y" } else { &data }).unwrap();
        fs::write(self.path("", number, "json"), format!("{manifest:#}\n")).unwrap();
    }

    fn run(&self, shell: &str, text: &str) -> Ran {
        let folder = self.0.path().display();
        let (_main_part, function_parts) = BackupJobScript::DEFINITION.parts.split_last().unwrap();
        let functions = function_parts.concat();
        let fail = "fail() { echo \"$1\" >&2; exit 1; }; sync() { :; }";
        run_in(
            shell,
            &format!(
                "CLUSTER=c MEMBER=m IS_DEFAULT=false KEEP_PERIODS='0 0 0 0' FOLDER='{folder}' JOB='{folder}'\n{fail}\n{functions}open_folder test\n{text}"
            ),
            b"",
            None,
        )
    }

    /// The numbers of the backups that are left after the script.
    fn after(&self, shell: &str, text: &str) -> Vec<usize> {
        let ran = self.run(shell, text);
        assert_eq!((ran.status, ran.stderr.as_str()), (0, ""), "{shell}");
        (0..30).filter(|number| self.path("", *number, "db").exists()).collect()
    }
}

#[test]
fn rotation_leaves_the_backups_of_a_newer_program() {
    for shell in shells(&SHELLS) {
        let folder = Folder::new();
        (0..3).for_each(|number| folder.add(number, (Plain, 1, 9, 10)));
        let manifest = folder.path("", 0, "json");
        fs::write(&manifest, fs::read_to_string(&manifest).unwrap().replacen('{', "{\"format\": 2,", 1)).unwrap();
        assert_eq!(folder.after(shell, "KEEP=1; rotate 2>said"), [0, 2], "{shell}");
        let said = fs::read_to_string(folder.0.path().join("said")).unwrap();
        assert_eq!(said, "c-20260101T000000Z-m.db stays: its manifest has format 2; use a newer etcd-ha\n");
    }
}

#[test]
fn rotation_keeps_what_may_be_the_last_good_backup() {
    let of = |kind| (kind, 1, 9, 10);
    let (full, empty) = (of(Plain), (Plain, 1, 9, 0));
    let (with, of_second) = (|keys| (Plain, 1, 9, keys), |keys| (Plain, 2, 9, keys));
    for (what, history, want) in [
        ("no break", &[full, of(Verified), full][..], &[2][..]),
        ("half of the keys are left", &[full, (Plain, 1, 9, 5)], &[1]),
        ("fewer", &[full, of(Verified), (Plain, 1, 9, 4)], &[1, 2]),
        ("fewer, over two rounds", &[full, full, (Plain, 1, 9, 6), (Plain, 1, 9, 4)], &[1, 3]),
        (
            "many falls",
            &[with(50), empty, with(90), empty, with(40), empty, with(30), empty, with(20), empty],
            &[2, 6, 8, 9],
        ),
        (
            "a new, empty cluster is no mere fall",
            &[full, (Plain, 2, 9, 0), of_second(50), of_second(0), of_second(40), of_second(0)],
            &[0, 2, 4, 5],
        ),
        ("another cluster", &[full, full, (Plain, u64::MAX, 9, 10)], &[1, 2]),
        ("a lower revision", &[full, full, (Plain, 1, 8, 10)], &[1, 2]),
        ("the newest are damaged", &[full, full, of(Marked), of(Rotten)], &[1, 2, 3]),
        ("the last before a break is damaged", &[full, full, of(Rotten), empty], &[1, 2, 3]),
        ("only a damaged one shows the break", &[full, (Marked, 1, 9, 0), full], &[0, 2]),
        ("the controller knows a break", &[full, of(BeforeBreak), full], &[1, 2]),
        ("no numbers", &[of(Old), of(Old), empty, empty, empty], &[0, 1, 2, 4]),
        ("nobody to compare with", &[full, full, of(Uncompared), of(Uncompared)], &[1, 3]),
    ] {
        for shell in shells(&SHELLS) {
            let folder = Folder::new();
            history.iter().enumerate().for_each(|(number, backup)| folder.add(number, *backup));
            assert_eq!(folder.after(shell, "KEEP=1; rotate"), want, "{what}, {shell}");
        }
    }
}

#[test]
fn the_default_job_leaves_the_backups_of_an_earlier_schedule() {
    for shell in shells(&SHELLS) {
        let folder = Folder::new();
        (0..5).for_each(|number| folder.add(number, (Plain, 1, 9, 10)));
        (2..5).for_each(|number| fs::write(folder.path(".", number, "db.by-default-job"), "").unwrap());
        assert_eq!(folder.after(shell, "IS_DEFAULT=true KEEP=1; rotate"), [0, 1, 4], "{shell}");
    }
}

#[test]
fn only_delivered_backups_make_room_and_only_if_that_is_enough() {
    for shell in shells(&SHELLS) {
        let folder = Folder::new();
        (0..4).for_each(|number| folder.add(number, (Plain, 1, 9, 10)));
        fs::write(folder.path(".", 0, "db.to-1"), "").unwrap();
        let free = |kib| {
            folder.after(shell, &format!("TARGETS=1; if choose_oldest {kib}; then delete_to_make_room $chosen; fi"))
        };
        assert_eq!(free(3), [0, 1, 2, 3]);
        assert_eq!(free(1), [0, 2, 3]);
    }
}

#[test]
fn a_member_needs_the_majority_of_those_that_can_be_compared() {
    // Each member is `REVISION/COMPACTED/HASH`. The first one is asked to take the backup.
    let etcdctl = r#"ctl_at() {
        [ "$1" != down ] || return 1
        rest=${1#*/}
        case $* in *hashkv*) echo "{\"hash\":${1##*/},\"compact_revision\":${rest%/*}}";; *) echo "\"Revision\" : ${1%%/*}";; esac
    }"#;
    for (members, status, noted) in [
        ("5/0/1", 0, ""),
        ("5/0/1 5/0/1 5/0/1", 0, "7"),
        ("5/0/1 5/0/1 5/0/2", 0, "7 0 1 2"),
        ("5/0/2 5/0/1 5/0/1", 1, "7 0 1 2"),
        ("5/0/2 5/0/1 down", 1, "7 0 1"),
        ("5/0/1 down down", 0, ""),
        ("2/0/1 179818083200004/0/1 179818083200004/0/1", 1, "7 0 1 2"),
        ("6/0/1 5/0/1 5/0/1", 1, "7 0 1 2"),
        ("5/0/1 5/3/2 5/3/2", 0, ""),
        ("5/0/2 5/0/2 5/0/1 5/0/1 5/0/1", 1, "7 0 1 2 3 4"),
    ] {
        let voters: String = members.split(' ').enumerate().map(|(id, one)| format!("follower {id} {one}\n")).collect();
        let note = "note() { echo \"$2\" >&2; }; date() { echo 7; }";
        let text = format!("{etcdctl}\n{note}\nset -- {members}; ENDPOINT=$1 own_id=0 voters='{voters}'; compare");
        for shell in shells(&SHELLS) {
            let ran = Folder::new().run(shell, &text);
            assert_eq!((ran.status, ran.stderr.contains("differs")), (status, status == 1), "{members}, {shell}");
            assert_eq!(ran.stderr.lines().next().unwrap_or_default().trim(), noted, "{members}, {shell}");
        }
    }
}

/// The cases 2 and 6 of RFC 4231, and a key with zeros and backslashes against OpenSSL's result.
#[test]
fn all_shells_sign_alike() {
    let long = "aa".repeat(131);
    for (key, text, want) in [
        (
            "4a656665",
            "what do ya want for nothing?",
            "5bdcc146bf60754e6a042426089575c75a003f089d2739839dec58b964ec3843",
        ),
        (
            &long,
            "Test Using Larger Than Block-Size Key - Hash Key First",
            "60e431591ee0b67f0d8a26aacbf5b77f8e0bc6213728c5140546040f0ee37f54",
        ),
        ("005c36250a", "%s", "30e58033ba9013c2143f03ee746df73308d04440651bf0ddaa064d2e3d594d1d"),
    ] {
        for shell in shells(&SHELLS) {
            let ran = Folder::new().run(shell, &format!("hmac {key} '{text}' >&2; url_encoded 'a+b/=~ %' >&2"));
            assert_eq!(ran.stderr, format!("{want}\na%2Bb%2F%3D~%20%25"), "{shell}");
        }
    }
}

#[test]
fn a_rotten_backup_is_not_the_one_that_stays_before_an_unknown_one() {
    let folder = Folder::new();
    [Plain, Rotten, Old].into_iter().enumerate().for_each(|(number, kind)| folder.add(number, (kind, 1, 9, 100)));
    assert_eq!(folder.after("sh", "KEEP=1; rotate"), [0, 2]);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(16))]

    #[test]
    fn no_history_loses_the_last_intact_backup_before_a_break(
        events in prop::collection::vec((0..9, prop::sample::select(&[Plain, Plain, Plain, Plain, Old, Verified, Marked, Rotten][..])), 4..12),
        keep in 1..4_usize,
        shell in prop::sample::select(shells(&SHELLS)),
    ) {
        let (folder, mut intact, mut wanted, mut before_falls) = (Folder::new(), Vec::new(), Vec::new(), Vec::new());
        let (mut id, mut revision, mut keys, mut doubtful) = (1, 1 << 48, 100, 0);
        for (number, (event, kind)) in events.into_iter().enumerate() {
            let before = (id, revision, keys);
            match event {
                0 => id += 1,
                1 => revision -= 5,
                2 => keys /= 3,
                _ => (revision, keys) = (revision + 9, keys + 80),
            }
            if id != before.0 || revision < before.1 {
                wanted.extend(intact.last().copied());
            } else if keys * 2 < before.2 {
                before_falls.extend(intact.last().copied());
            }
            intact.extend((![Marked, Rotten].contains(&kind)).then_some(number));
            doubtful += match kind { Old => 3, Marked | Rotten => 1, _ => 0 };
            folder.add(number, (kind, id, revision, keys));
            let left = folder.after(shell, &format!("KEEP={keep}; rotate"));
            prop_assert!(wanted.iter().chain(before_falls.iter().rev().take(2)).chain(intact.last()).all(|one| left.contains(one)), "{left:?} lacks one of {wanted:?}");
            prop_assert!((keep.min(number + 1)..=keep + wanted.len() + before_falls.len().min(3) + doubtful).contains(&left.len()), "{left:?}");
        }
    }
}

#[test]
fn a_failure_has_the_kind_of_its_last_message() {
    for (work, expected) in [
        ("complain one space; complain two target", "target\none\ntwo\n"),
        ("complain one space; echo two", "other\none\ntwo\n"),
    ] {
        let script =
            format!("all=$(prints_kinds=yes; exec 2>&1; {work}); exec >&2; last_kind \"$all\"; without_kinds \"$all\"");
        for shell in shells(&SHELLS) {
            assert_eq!(Folder::new().run(shell, &script).stderr, expected, "{shell}");
        }
    }
}
