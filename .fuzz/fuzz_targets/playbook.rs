//! A playbook is read, or refused with its file and line.

#![no_main]

use common::error::Error;
use operations::playbook::Playbook;
use libfuzzer_sys::fuzz_target;

fuzz_target!(|text: &str| {
    if let Err(error) = Playbook::parse("site.yaml", text) {
        assert!(Error::from(error).render().contains("site.yaml:"));
    }
});
