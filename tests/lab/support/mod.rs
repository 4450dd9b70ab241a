//! What the tests share: labs, sites, clients and servers.

pub mod fixture;
pub mod members;
pub mod prepared;
pub mod program;
pub mod s3;
pub mod site;
pub mod terminal;
pub mod versions;
pub mod waiting;
pub mod writer;
