//! An inventory is read, or refused with all of its problems, each of which is shown with its place.

#![no_main]

use operations::files::parse_inventory;
use common::error::Error;
use libfuzzer_sys::fuzz_target;
use std::path::Path;

fuzz_target!(|text: &str| {
    if let Err(error) = parse_inventory(Path::new("prod.yaml"), text) {
        assert!(Error::from(error).render().contains("prod.yaml"));
    }
});
