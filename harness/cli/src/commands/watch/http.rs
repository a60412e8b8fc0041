//! Requests to the user's own servers: the webhook and Prometheus.

use std::{error::Error, time::Duration};

use anyhow::Result;
use reqwest::{Client, StatusCode, Url, redirect::Policy};

use crate::exit::{CliError, Exit};

const TIMEOUT: Duration = Duration::from_secs(5);

/// Parses the URL of an option. The error omits the URL, which may be a secret.
pub fn url(option: &str, text: &str) -> Result<Url, CliError> {
    let url = Url::parse(text.trim()).ok().filter(|url| ["http", "https"].contains(&url.scheme()));
    url.ok_or_else(|| {
        CliError::new(
            Exit::Usage,
            format!("{option} is not a valid URL"),
            "start the URL with http:// or https://",
        )
    })
}

/// Creates an HTTP client for `url`.
pub fn client(url: &Url) -> Result<Client> {
    recoup_transport::crypto::install_default();
    // After a redirect, a POST would arrive as a GET, and count as delivered.
    let builder = Client::builder().timeout(TIMEOUT).redirect(Policy::none());
    // A container image may have no CA certificates, and plain HTTP needs none.
    Ok(if url.scheme() == "http" { builder.tls_certs_only([]) } else { builder }.build()?)
}

/// Why a request to the webhook or to Prometheus failed. Never contains the URL, which may be a secret.
#[derive(Debug, thiserror::Error)]
pub enum HttpError {
    #[error("{}", root_cause(.source))]
    Transport { source: reqwest::Error },
    #[error("the server responded with {0}")]
    Status(StatusCode),
    #[error("the response ({status}) is not JSON")]
    NotJson { status: StatusCode, source: reqwest::Error },
}

impl HttpError {
    /// The error for a request that received no response.
    pub fn transport(error: reqwest::Error) -> HttpError {
        HttpError::Transport { source: error.without_url() }
    }

    /// Whether a retry may succeed.
    pub fn is_transient(&self) -> bool {
        match self {
            HttpError::Transport { .. } => true,
            HttpError::Status(status) => {
                status.is_server_error()
                    || [StatusCode::TOO_MANY_REQUESTS, StatusCode::REQUEST_TIMEOUT].contains(status)
            }
            HttpError::NotJson { .. } => false,
        }
    }
}

/// The message of the innermost source of an error.
fn root_cause(error: &reqwest::Error) -> String {
    let causes = std::iter::successors(Some(error as &dyn Error), |error| (*error).source());
    causes.last().map(ToString::to_string).unwrap_or_default()
}
