//! The script that stages a release, wherever its binaries come from.

use hosts::host::AS_USER;
use model::host::{ENTER, with_parameters};
use model::inventory::Host;
use release::Archive;

/// The number of unpacked releases to keep on a host.
const KEPT: usize = 3;

/// The time limit for `etcd --version`, in seconds. It usually takes 0.1 s.
const LIMIT: u32 = 10;

/// The names of the programs, separated by spaces.
pub(super) fn binaries(archive: &Archive) -> String {
    archive.binaries.iter().map(|binary| binary.name.as_str()).collect::<Vec<_>>().join(" ")
}

/// The script that stages the release `name`. `source` defines its function `obtain`.
pub(super) fn with_source(host: &Host, archive: &Archive, name: &str, source: &str) -> String {
    with_parameters(
        &[
            ("RELEASES", &format!("{}/releases", host.paths.install)),
            ("CONFIG", &host.paths.config),
            ("BIN", &host.paths.bin),
            ("VERSION", &archive.version),
            ("NAME", &name),
            ("SHA256", &archive.sha256),
            ("TOP", &archive.top_folder()),
            ("BINARIES", &binaries(archive)),
            ("SECONDS_AT_MOST", &LIMIT),
            ("KEPT", &KEPT),
        ],
        &[AS_USER, ENTER, source, include_str!("stage_release.sh")].concat(),
    )
}
