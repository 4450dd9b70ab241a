//! What a host answers to looks at it, and what it has noted of runs.

#![no_main]

use etcd::identity::read_wal_head;
use hosts::fleet::Note;
use model::host::{CloseUp, Resources, LockHolder, HostFacts};
use libfuzzer_sys::fuzz_target;

fuzz_target!(|answer: &[u8]| {
    let seen = HostFacts::of(answer);
    let _ = seen.unit.describe();
    if let Some(data) = &seen.data {
        let _ = read_wal_head(&data.wal);
    }
    let _ = (CloseUp::of(answer), LockHolder::of(answer).map(|holder| holder.to_string()), Resources::of(answer), Note::all(answer), read_wal_head(answer));
});
