//! WAL files. Every entry that the scanner accepts can be read again.

#![no_main]

use etcd::wal::Scanner;
use libfuzzer_sys::fuzz_target;

fuzz_target!(|files: &[u8]| {
    let mut scanner = Scanner::new(tempfile::tempfile().unwrap());
    for part in files.chunks(512).chain([&[][..]]) {
        scanner.read(part).unwrap();
    }
    let logs = scanner.finish();
    for log in &logs {
        let log = log.clone().extended(&logs.iter().collect::<Vec<_>>());
        for index in log.first()..=log.last().index {
            assert_eq!(log.entries_from(index).unwrap()[0].index, index);
        }
    }
});
