use super::*;
use crate::wal::record::{ENTRY, SNAPSHOT, Snapshot, encode};
use proptest::prelude::*;
use prost::Message as _;

/// Files from words: `TERM.INDEX` is an entry, with `=MINOR` one that sets a version, `sTERM.INDEX` a snapshot, and `|` a new file.
fn files(text: &str) -> Vec<Vec<u8>> {
    let mut checksum = 0;
    let file = |words: &str| {
        let mut bytes = encode(CHECKSUM, checksum, Vec::new());
        for word in words.split_whitespace() {
            let numbers: Vec<u64> = word.split(['s', '.', '=']).flat_map(str::parse).collect();
            let (term, index) = (numbers[0], numbers[1]);
            let version = |minor| [&b"\xa2\x51\x07\x0a\x05"[..], format!("3.{minor}.0").as_bytes()].concat();
            let (kind, data) = if word.starts_with('s') {
                (SNAPSHOT, Snapshot { index, term }.encode_to_vec())
            } else {
                (
                    ENTRY,
                    Entry { kind: 0, term, index, data: numbers.get(2).map_or(word.into(), version) }.encode_to_vec(),
                )
            };
            bytes.extend(encode(kind, checksum, data.clone()));
            checksum = crc32c::crc32c_append(checksum, &data);
        }
        bytes
    };
    text.split('|').map(file).collect()
}

fn scan(files: &[Vec<u8>], part: usize) -> (Vec<FileEnd>, Vec<Log>) {
    let mut scanner = Scanner::new(tempfile::tempfile().unwrap());
    let end = |file: &Vec<u8>| file.chunks(part).chain([&[][..]]).find_map(|part| scanner.read(part).unwrap()).unwrap();
    (files.iter().map(end).collect(), scanner.finish())
}

fn log(text: &str) -> Log {
    scan(&files(text), 4096).1.pop().unwrap()
}

fn shown(logs: &[Log]) -> String {
    let entry = |log: &Log, index| String::from_utf8_lossy(&log.entries_from(index).unwrap()[0].data).into_owned();
    let all = |log: &Log| (log.first()..=log.last().index).map(|index| entry(log, index)).collect::<Vec<_>>().join(" ");
    logs.iter().map(all).collect::<Vec<_>>().join(", ")
}

#[test]
fn later_entries_replace_earlier_ones_and_gaps_divide_the_log() {
    for (written, want) in [
        ("1.1 2.2 | 2.3 s2.2 2.4", "1.1 2.2 2.3 2.4"),
        ("2.5 2.6 2.7 | 3.6", "2.5 3.6"),
        ("2.5 3.6 2.6 2.7", "2.5 2.6 2.7"),
        ("2.5 2.6 3.4", "2.5 2.6, 3.4"),
        ("2.5 s3.9 3.10", "2.5, 3.10"),
        ("2.5 2.6 2.7 s3.6 3.7", "2.5 2.6 2.7, 3.7"),
    ] {
        for part in [1, 9, 4096] {
            assert_eq!(shown(&scan(&files(written), part).1), want, "{written}");
        }
    }
    let mut lacking = files("2.5 2.6 | 3.6 | 3.7");
    lacking.remove(1);
    assert_eq!(shown(&scan(&lacking, 64).1), "2.5 2.6, 3.7");
    assert_eq!(shown(&scan(&[lacking.concat()], 64).1), "2.5 2.6, 3.7");
}

#[test]
fn only_a_log_with_the_same_entry_fills_a_gap() {
    let others = [log("1.1 2.2 2.3 2.4 2.5"), log("2.3 3.4 3.5 3.6")];
    assert_eq!(shown(&[log("3.5 4.6").extended(&[&others[0]])]), "3.5 4.6");
    assert_eq!(shown(&[log("3.5 4.6").extended(&[&others[0], &others[1]])]), "1.1 2.2 2.3 3.4 3.5 4.6");
}

#[test]
fn a_replay_crosses_neither_a_restore_nor_an_upgrade() {
    for (written, want) in [
        ("s0.0 1.1 2.2=0 2.3=5 s2.3", 0),
        ("s0.0 1.1 s1.1 2.2=5", 1),
        ("1.1 2.2=5 2.3=6 2.4", 3),
        ("1.1 2.2=5 2.3=6 2.4=5", 4),
        ("1.1 2.2=5 2.3=6 3.3", 0),
        ("2.7 2.8=6", 8),
        ("2.7 2.8", 6),
    ] {
        assert_eq!(log(written).earliest_base(), want, "{written}");
    }
}

#[test]
fn a_real_file_may_end_anywhere_but_a_changed_byte_is_damage() {
    let mut whole = include_bytes!("../../identity/3.5.16.wal")[..1016].to_vec();
    let (_, logs) = scan(&[whole.clone()], 100);
    assert_eq!((logs[0].earliest_base(), logs[0].minor()), (0, Some(5)));
    for end in 0..whole.len() {
        assert!(!matches!(scan(&[[&whole[..end], &[0; 2048]].concat()], 100).0[0], FileEnd::Damaged(_)), "{end}");
    }
    let at = whole.windows(4).position(|word| word == b"http").unwrap();
    whole[at] ^= 1;
    assert!(matches!(scan(&[whole], 100).0[0], FileEnd::Damaged(offset) if offset < at as u64));
}

proptest! {
    #[test]
    fn damage_never_gives_a_wrong_entry(file in 0..2_usize, at: prop::sample::Index, byte: u8) {
        let written = "2.1 2.2 2.3 | 3.4 3.5 3.6";
        let mut files = files(written);
        *at.get_mut(&mut files[file]) = byte;
        for log in scan(&files, 16).1 {
            prop_assert!(written.replace("| ", "").contains(&shown(&[log])));
        }
    }
}
