//! Code that the crates of `etcd-ha` share.

pub mod error;
pub mod files;
pub mod no_proxy;
pub mod proxy;
pub mod release;
pub mod script;
pub mod shell;
pub mod ssh_target;
pub mod storage;
pub mod testing;
pub mod text;
pub mod units;
pub mod url_login;
pub mod words;

/// Makes an `async fn` return a boxed future of an erased type; `#[boxed(?Send)]` if that future stays on its thread.
///
/// The compiler otherwise copies a future's code, with all that it awaits, into each crate and code generation unit that awaits it.
/// Use this for functions that have many callers and await much.
pub use async_recursion::async_recursion as boxed;
pub mod tls;
