//! How many voters a cluster can spare.

use crate::cluster::health::quorum;
use std::fmt;

/// The quorum margin.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Margin {
    pub voters: usize,
    /// The number of healthy voters, including the one to be changed.
    pub healthy: usize,
}

impl Margin {
    #[must_use]
    pub fn has_quorum(&self) -> bool {
        self.healthy >= quorum(self.voters)
    }
}

impl fmt::Display for Margin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { voters, healthy } = *self;
        let needed = quorum(voters);
        let spare = healthy.saturating_sub(needed);
        let word = if voters == 1 { "voter" } else { "voters" };
        write!(f, "{voters} {word}, {healthy} healthy, {needed} needed: {spare} to spare")
    }
}
