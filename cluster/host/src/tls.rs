//! Cryptography of all TLS connections.

use std::sync::Arc;

use rustls::crypto::CryptoProvider;

/// The algorithms of ring. `docs/advisories.md` says why.
#[must_use]
#[expect(deprecated, reason = "ring has no post-quantum key exchange")]
pub fn crypto_provider() -> Arc<CryptoProvider> {
    Arc::new(rustls::crypto::ring::default_provider())
}
