//! How a task's parameters are read.

use serde::Deserialize;

/// The source of a task's parameters.
pub(super) trait Parameters<'de> {
    type Error: serde::de::Error;

    fn read<T: Deserialize<'de>>(&mut self) -> Result<T, Self::Error>;
}
