//! A folder for secrets that may be in a git work tree.

use std::fs::{DirBuilder, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::Path;

/// Creates a folder that only its owner can enter, with a `.gitignore` for all its files. An existing folder keeps its mode, and a
/// `.gitignore` that the user has written.
///
/// # Errors
/// The folder or that file cannot be written.
pub fn create_ignored_folder(folder: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(folder)?;
    let path = folder.join(".gitignore");
    // A killed run may have left an empty file.
    if path.metadata().is_ok_and(|file| file.len() > 0) {
        return Ok(());
    }
    let mut file = OpenOptions::new().append(true).create(true).open(path)?;
    file.write_all(b"*\n")?;
    file.sync_all()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;
    use std::os::unix::fs::PermissionsExt as _;

    #[test]
    fn the_folder_is_private_and_ignores_all_its_files() {
        let home = tempfile::tempdir().unwrap();
        let folder = home.path().join("prod.backups");
        let file = folder.join(".gitignore");
        create_ignored_folder(&folder).unwrap();
        assert_eq!(folder.metadata().unwrap().permissions().mode() & 0o777, 0o700);
        for (before, after) in [("*\n", "*\n"), ("", "*\n"), ("*\n!*.age\n", "*\n!*.age\n")] {
            fs::write(&file, before).unwrap();
            create_ignored_folder(&folder).unwrap();
            assert_eq!(fs::read_to_string(&file).unwrap(), after);
        }
    }
}
