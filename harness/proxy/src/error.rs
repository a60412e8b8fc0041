//! The proxy's error type.

use std::io;

/// Why the proxy cannot serve a client.
#[derive(Debug, thiserror::Error)]
pub enum ProxyError {
    /// A network or file operation failed.
    #[error(transparent)]
    Io(#[from] io::Error),
    /// A certificate cannot be created, signed or used.
    #[error("the proxy could not obtain a usable certificate: {0}")]
    Certificate(String),
    /// The node cannot redirect connections.
    #[error("{0}")]
    Refused(String),
}

impl ProxyError {
    pub(crate) fn certificate(error: impl ToString) -> ProxyError {
        ProxyError::Certificate(error.to_string())
    }
}
