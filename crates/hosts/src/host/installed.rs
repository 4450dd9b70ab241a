//! Finds a member's files on a host: the files that we installed, and foreign files among them.

use super::connection::Connection;
use super::error::HostError;
use super::run::Script;
use super::script::{LAYOUT1, OF_DISK, RETIRE, START_BLOCK};
use model::host::{HostLayout, InstalledFiles, LAYOUT1_MARK, MARK, OLD_DATA, RESTORE_DATA, TRASH_DIR, with_parameters};
use model::inventory::Paths;

/// The script that prints one line per file.
pub fn installed_files_script(layout: &HostLayout) -> String {
    let Paths { install, config, data, bin, wal, .. } = &layout.paths;
    with_parameters(
        &[
            ("INSTALL", &install),
            ("CONFIG", &config),
            ("DATA", &data),
            ("WAL", &wal.as_ref().map_or("", |_| &layout.wal)),
            ("BIN", &bin),
            ("UNIT_FILE", &layout.unit_file()),
            ("SPEC_FILE", &layout.spec_record()),
            ("MARK", &MARK),
            ("LAYOUT1_MARK", &LAYOUT1_MARK),
            ("TRASH", &TRASH_DIR),
            ("OLD_DATA", &OLD_DATA),
            ("RESTORE_DATA", &RESTORE_DATA),
        ],
        &[OF_DISK, LAYOUT1, RETIRE, START_BLOCK, include_str!("installed.sh")].concat(),
    )
}

/// Finds the member's files on a host.
///
/// # Errors
/// The host cannot be reached.
pub async fn find_installed_files(connection: &Connection, layout: &HostLayout) -> Result<InstalledFiles, HostError> {
    let answer = connection.run(Script::read_only("list the member's files", &installed_files_script(layout))).await?;
    Ok(InstalledFiles::read(layout, &answer))
}
