//! Keeps files in S3 buckets, and encrypts them with age. The functions that are not `async` may block.

mod credentials;
pub mod encryption;
mod error;
mod own_ca;
mod profiles;
mod s3;
mod secret;
mod settings;
mod transport;

pub use common::storage::{BucketSettings, DEFAULT_REGION, Keys, Login, PART_SIZES, SecretSource};
pub use credentials::{Credentials, load_credentials, load_credentials_for_members};
pub use error::StorageError;
pub use s3::Bucket;
pub use secret::{read_secret, read_secret_of_key};
