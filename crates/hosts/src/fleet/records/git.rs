//! Asks git about the inventory's file. Without git, or if git refuses the repository, the file counts as outside of git.

use model::history::Commit;
use model::history::taken_back::OwnCopy;
use std::collections::BTreeSet;
use std::path::Path;
use std::process::{Command, Stdio};

/// The commit of the repository that tracks `file`.
#[must_use]
pub fn read_commit_of_inventory(file: &Path) -> Option<Commit> {
    let file = file.canonicalize().ok()?;
    let name = file.file_name()?.to_str()?;
    let status = ask_git(&file, &["status", "--porcelain", "--ignored", "--untracked-files=all", "--", name])?;
    let is_untracked = status.starts_with(['?', '!']);
    if is_untracked {
        return None;
    }
    let head = ask_git(&file, &["log", "-1", "--no-show-signature", "--format=%H %ct"])?;
    let (id, time) = head.split_once(' ')?;
    Some(Commit { id: id.to_owned(), time: time.parse().ok()?, is_modified: !status.is_empty() })
}

/// Finds out where the `deployed` commits lie in the history of the repository of `file`.
pub(super) fn relate_commits(file: &Path, deployed: BTreeSet<&str>, own: &mut OwnCopy) {
    let Ok(file) = file.canonicalize() else { return };
    let is_ancestor =
        |older: &str, newer: &str| ask_git(&file, &["merge-base", "--is-ancestor", older, newer]).is_some();
    for id in deployed {
        // The ID comes from a host, and must not be taken for an option.
        if !id.chars().all(|digit| digit.is_ascii_hexdigit()) {
            continue;
        }
        if is_ancestor(id, "HEAD") {
            own.earlier_commits.insert(id.to_owned());
            let later_edits =
                ask_git(&file, &["rev-list", "-1", &format!("{id}..HEAD"), "--", &file.to_string_lossy()]);
            if later_edits.is_some_and(|commits| commits.is_empty()) {
                own.commits_with_same_file.insert(id.to_owned());
            }
        } else if is_ancestor("HEAD", id) {
            own.later_commits.insert(id.to_owned());
        }
    }
    own.is_shallow = ask_git(&file, &["rev-parse", "--is-shallow-repository"]).as_deref() == Some("true");
}

/// Runs git in the folder of `file`, and returns its output if it succeeds.
fn ask_git(file: &Path, arguments: &[&str]) -> Option<String> {
    let mut git = Command::new("git");
    git.args(["--no-optional-locks", "--literal-pathspecs"]).args(arguments);
    // A hook sets these for its own repository and working folder.
    git.env_remove("GIT_DIR").env_remove("GIT_WORK_TREE").env_remove("GIT_INDEX_FILE");
    let output = git.current_dir(file.parent()?).stdin(Stdio::null()).output().ok()?;
    if !output.status.success() {
        return None;
    }
    Some(String::from_utf8_lossy(&output.stdout).trim_end().to_owned())
}
