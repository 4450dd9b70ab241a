//! What a member is deployed with, in the inventory's words. Hosts store it, so it has no secrets.

mod changes;
mod client;
mod member;
mod shared;
#[cfg(test)]
mod tests;

pub use changes::{KeyChange, Treatment};
pub use client::ClientSpec;
pub use member::MemberSpec;
pub use shared::SharedSpec;
