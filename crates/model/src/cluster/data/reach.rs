//! How far back a rewind reaches.

use time::OffsetDateTime;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reach {
    /// The log has all writes since the cluster was created.
    Creation,
    /// The oldest backup that the log continues was taken at this time.
    Backup(OffsetDateTime),
    /// The log continues no backup.
    Nothing,
    /// The hosts or a target did not answer.
    Unknown,
}
