//! Finds a member's files on a host: the files that we installed, and foreign files among them.

use super::connection::Connection;
use super::error::HostError;
use super::run::Script;
use super::scripts::InstalledFilesScript;
use model::host::{HostLayout, InstalledFiles, LAYOUT1_MARK, MARK, OLD_DATA, RESTORE_DATA, TRASH_DIR};
use model::inventory::Paths;

/// The script that prints one line per file.
pub fn installed_files_script(layout: &HostLayout) -> String {
    let Paths { install, config, data, bin, wal, .. } = &layout.paths;
    let script = InstalledFilesScript {
        install: &install,
        config: &config,
        data: &data,
        wal: &wal.as_ref().map_or("", |_| &layout.wal),
        bin: &bin,
        unit_file: &layout.unit_file(),
        connection_mark: &layout.connection_mark(),
        spec_file: &layout.spec_record(),
        mark: &MARK,
        layout1_mark: &LAYOUT1_MARK,
        trash: &TRASH_DIR,
        old_data: &OLD_DATA,
        restore_data: &RESTORE_DATA,
    };
    script.text()
}

/// Finds the member's files on a host.
///
/// # Errors
/// The host cannot be reached.
pub async fn find_installed_files(connection: &Connection, layout: &HostLayout) -> Result<InstalledFiles, HostError> {
    let answer = connection.run(Script::read_only("list the member's files", &installed_files_script(layout))).await?;
    Ok(InstalledFiles::read(layout, &answer))
}
