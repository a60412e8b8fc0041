//! The cryptography behind recoup's TLS connections.

use rustls::crypto::{CryptoProvider, ring};

/// The provider to pass to rustls. It must be explicit, because a user's build may enable a second one.
#[expect(
    deprecated,
    reason = "recoup needs no post-quantum key exchange, and aws-lc-rs takes longer to build"
)]
pub fn provider() -> CryptoProvider {
    ring::default_provider()
}

/// Makes [`provider`] the default for libraries that take none, unless the process already has a default.
pub fn install_default() {
    let _ = provider().install_default();
}
