//! Why the proxy cannot serve a client.

use std::io;

/// Why the proxy cannot serve a client.
#[derive(Debug, thiserror::Error)]
pub enum ProxyError {
    /// A connection or a file failed.
    #[error(transparent)]
    Io(#[from] io::Error),
    /// A certificate cannot be made, signed or used.
    #[error("the proxy has no certificate: {0}")]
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
