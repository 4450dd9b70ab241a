//! Lines of journals, of whatever is in them, as they are shown.

#![no_main]

use etcd::journal::{exit_reason, last_run, most_specific, subject, summary};
use model::host::Entry;
use report::{one_line, visible, wrap};
use libfuzzer_sys::fuzz_target;

fuzz_target!(|bytes: &[u8]| {
    let text = String::from_utf8_lossy(bytes);
    let lines: Vec<&str> = text.lines().collect();
    let _ = (exit_reason(lines.iter().copied()), most_specific(lines.iter().copied()), last_run(&lines));
    for line in lines {
        let _ = (Entry::read(line.as_bytes()), subject(line), summary(line), one_line(line));
        let _ = ["etcd", "kernel", "chronyd"].map(|program| etcd::symptom::Event::read(program, line));
        assert!(!visible(line).contains('\u{1b}'));
        let _ = wrap(&visible(line), 80);
    }
});
