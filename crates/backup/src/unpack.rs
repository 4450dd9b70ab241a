//! Opens the files that other tools have made.

use crate::session::{Backups, Opened};
use common::error::{Explain as _, line};
use etcd::snapshot::{NewSnapshot, UnpackError, needs_unpacking, unpack};
use hosts::fleet::{TaskError, blocking};
use std::path::PathBuf;

/// The most bytes that are unpacked of one file: twice the largest database that etcd advises.
const LIMIT: u64 = 16 << 30;

impl Backups<'_> {
    /// Opens a file without a manifest: a snapshot, a copy of a database, or an archive with one of them.
    pub(super) async fn open_any(
        &self,
        name: String,
        path: PathBuf,
        temporary: Option<NewSnapshot>,
    ) -> Result<Opened, TaskError> {
        if !needs_unpacking(&path).map_err(|source| TaskError::Local { path: name.clone(), source })? {
            return self.open_snapshot(name, path, temporary).await;
        }
        let snapshot = self.temporary()?;
        let to = snapshot.path().to_owned();
        let unpacked = blocking(move || unpack(&path, &to, LIMIT)).await?.map_err(|error| refusal(&name, &error))?;
        drop(temporary);
        let opened = self.open_snapshot(name, snapshot.path().to_owned(), Some(snapshot)).await?;
        if !unpacked.had_checksum {
            self.warn(format!(
                "`{}` has a copy of a database, without a checksum. Its pages are intact up to revision {}, but a changed byte in \
                 a value would not show. It lacks the writes that the member had only in its write-ahead log, or had not received",
                opened.name, opened.contents.newest
            ));
        }
        Ok(opened)
    }
}

fn refusal(name: &str, error: &UnpackError) -> TaskError {
    match error {
        UnpackError::NoDatabase | UnpackError::Damaged(_) => {
            TaskError::BadBackup { name: name.to_owned(), reason: line(error) }
        }
        _ => TaskError::problem(
            error.exit(),
            format!("cannot use `{name}`: {}", line(error)),
            error.hint().unwrap_or_default(),
        ),
    }
}
