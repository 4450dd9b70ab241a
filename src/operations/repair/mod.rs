//! `repair`: finds what is wrong, runs the remedies that lose nothing one after the other, and names the rest.

mod deployed;
mod finding;
mod members;
mod passes;
mod quorum;

pub use finding::Fix;
