//! The ways in which a host gets the data of another member.

/// How a host has come by another member's data. `owner` is the host on which that data belongs.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Misplacement {
    #[error("the host is a clone of {owner}: it has the options and the data of that member")]
    Cloned { owner: String },
    #[error("its data dir is a copy of that of {owner}")]
    Copied { owner: String },
    #[error("its data is swapped with that of {owner}")]
    Swapped { owner: String },
    /// The owner has that data no more, or cannot be observed.
    #[error("it has the data of {owner}")]
    Moved { owner: String },
}
