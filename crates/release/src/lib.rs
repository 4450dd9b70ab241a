//! Obtains and checks etcd release archives, and caches them.
//!
//! [`obtain`] reads an archive to its end before it returns it. The archive has the expected digest and the layout of
//! an official release. Hosts receive it unchanged. The cache also stores the result of the check, so a later run
//! neither uses the network nor reads the archive again.

mod cache;
mod check;
mod digest;
mod download;
mod error;
mod http;
mod job;
mod local;
mod obtain;
mod pack;
mod published;
mod remote;
mod source;

pub use cache::default_cache_dir;
pub use common::release::{Arch, Archive, Binary, OFFICIAL, Source};
pub use error::{DigestOrigin, Fault, ReleaseError};
pub use http::Network;
pub use job::{OnProgress, Progress};
pub use obtain::{obtain, obtain_offline};
pub use published::{OFFICIAL_LIST, published};
pub use source::{key_fixing_version, parse_source};
pub use ureq::Proxy;
