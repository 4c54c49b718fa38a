//! The cryptography of TLS.

use std::sync::Arc;

use rustls::crypto::CryptoProvider;

/// The algorithms of this crate, also for a library that makes its own connections.
pub fn provider() -> Arc<CryptoProvider> {
    #[allow(deprecated, reason = "it has no post-quantum key exchange; decision 0042 says why it stays")]
    let ring = rustls::crypto::ring::default_provider();
    #[cfg(feature = "more-curves")]
    let ring = super::curves::add_to(ring);
    Arc::new(ring)
}
