//! Known messages of etcd and systemd: what they mean, and what to do.

mod message;
mod table;
#[cfg(test)]
mod tests;

pub use message::Message;
pub use table::{Signature, Specificity, known};
