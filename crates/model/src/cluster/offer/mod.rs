//! What clients can use at the members, and what a change takes away from them or opens to others.

mod compare;
mod feature;
mod member;
mod staying;
#[cfg(test)]
mod tests;

pub use compare::{ClientConnection, ClientEffect, Clients, Effect, MemberChange, compare};
pub use feature::{Feature, Listener, listeners};
pub use member::Offer;
pub use staying::{Endpoint, staying};
