//! Keeps files in S3 buckets, and encrypts them with age. All functions block.

mod credentials;
pub mod encryption;
mod error;
mod s3;

pub use credentials::{Credentials, SecretSource};
pub use error::StorageError;
pub use s3::{Bucket, BucketSettings};
