//! The cryptography of all TLS connections.

use rustls::crypto::CryptoProvider;
use std::sync::Arc;

/// The algorithms of ring, which SSH and the certificates use, too.
#[must_use]
#[expect(
    deprecated,
    reason = "rustls prefers aws-lc-rs for its post-quantum key exchange, which would be a second C library"
)]
pub fn crypto_provider() -> Arc<CryptoProvider> {
    Arc::new(rustls::crypto::ring::default_provider())
}
