//! The values that describe a release of etcd. The crate `release` obtains the files.

mod arch;
pub mod archive;
mod source;

pub use arch::Arch;
pub use archive::{Archive, Binary, file_name, top_folder};
pub use source::{OFFICIAL, Source};
