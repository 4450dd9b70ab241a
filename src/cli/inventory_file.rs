//! Writes the inventory after a run that changed what it says.

use crate::cli::failure::IoFailure;
use common::error::{Error, ExitStatus};
use hosts::fleet::TaskError;
use std::io::Write as _;
use std::os::unix::fs::{MetadataExt as _, chown};
use std::path::Path;

/// Replaces the file atomically, and keeps its owner and mode. Follows links. `by_hand` says what the user has to do instead if
/// that fails.
///
/// # Errors
/// The file cannot be written, or its text is no longer `old`.
pub(crate) fn rewrite(path: &Path, old: &str, new: &str, by_hand: &str) -> Result<(), Error> {
    let failed = |source| IoFailure { hint: Some(by_hand.to_owned()), ..IoFailure::writing(path, source) };
    let file = path.canonicalize().map_err(failed)?;
    if std::fs::read(&file).map_err(failed)? != old.as_bytes() {
        let problem = format!("`{}` was edited during the run, so it was not changed", path.display());
        return Err(TaskError::problem(ExitStatus::Failed, problem, by_hand).into());
    }
    let meta = std::fs::metadata(&file).map_err(failed)?;
    let folder = file.parent().unwrap_or(Path::new("/"));
    let mut written = tempfile::NamedTempFile::new_in(folder).map_err(failed)?;
    written.write_all(new.as_bytes()).map_err(failed)?;
    // Only root can change the owner. Other users usually own the file already.
    let _ = chown(written.path(), Some(meta.uid()), Some(meta.gid()));
    written.as_file().set_permissions(meta.permissions()).map_err(failed)?;
    written.as_file().sync_all().map_err(failed)?;
    written.persist(&file).map_err(|error| failed(error.error))?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::{PermissionsExt as _, symlink};

    #[test]
    fn replaces_only_an_unchanged_file() {
        let dir = tempfile::tempdir().unwrap();
        let (file, link) = (dir.path().join("prod.yaml"), dir.path().join("link.yaml"));
        std::fs::write(&file, "old").unwrap();
        std::fs::set_permissions(&file, std::fs::Permissions::from_mode(0o640)).unwrap();
        symlink("prod.yaml", &link).unwrap();
        rewrite(&link, "old", "new", "").unwrap();
        assert_eq!(std::fs::read_to_string(&file).unwrap(), "new");
        assert_eq!(std::fs::metadata(&file).unwrap().permissions().mode() & 0o777, 0o640);
        assert!(link.is_symlink());

        let error = rewrite(&file, "old", "newer", "write it by hand").unwrap_err();
        assert_eq!(error.exit(), ExitStatus::Failed);
        assert_eq!(
            (error.line(), error.hint().unwrap()),
            (
                format!("`{}` was edited during the run, so it was not changed", file.display()),
                "write it by hand".to_owned()
            )
        );
        assert_eq!(std::fs::read_to_string(&file).unwrap(), "new");
        let names: Vec<_> = std::fs::read_dir(dir.path()).unwrap().map(|entry| entry.unwrap().file_name()).collect();
        assert_eq!(names.len(), 2, "{names:?}");
    }
}
