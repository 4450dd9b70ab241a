//! How a run was started.

use serde::{Deserialize, Serialize};

/// The user's side of a run. The records of earlier releases have none of it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Invocation {
    /// The arguments, without secrets.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub command_line: Option<String>,
    /// The name of the user's playbook.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub playbook: Option<String>,
    /// `None` if git does not track the inventory.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub commit: Option<Commit>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
}

/// The commit that was checked out in the inventory's repository.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Commit {
    pub id: String,
    /// In seconds since the epoch.
    pub time: i64,
    /// Whether the inventory's file differed from that commit.
    pub is_modified: bool,
}

impl Commit {
    /// `1a2b3c4d, modified`
    #[must_use]
    pub fn describe(&self) -> String {
        let short_id: String = self.id.chars().take(8).collect();
        if self.is_modified { format!("{short_id}, modified") } else { short_id }
    }
}
