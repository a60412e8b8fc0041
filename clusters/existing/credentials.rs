//! The `Authorization` header of a kubeconfig's user, renewed in the background.
//!
//! kube renews a token while a request waits for it. A credential plugin may take longer than a probe's time limit:
//! each probe would restart the plugin and abandon it, and the cluster would appear to be down.

use std::{error::Error, io, sync::Arc, time::Duration};

use http_body_util::Full;
use hyper::{
    Request, Response,
    body::Bytes,
    header::{AUTHORIZATION, HeaderValue, InvalidHeaderValue},
};
use kube::{Config, client::ConfigExt};
use recoup_model::{cluster::observation::Failure, time::Span};
use tokio::{sync::watch, time::timeout};
use tower::{Layer, ServiceExt, service_fn, util::BoxCloneSyncService};

use crate::kubernetes::client::failure::observer;

/// Time limit of a credential plugin.
pub(super) const PLUGIN_LIMIT: Duration = Duration::from_secs(30);
/// Time between renewals. kube reruns a credential plugin once its token expires in less than a minute.
const PERIOD: Duration = Duration::from_secs(5);

pub(super) type AnyError = Box<dyn Error + Send + Sync>;
/// The result of a renewal.
type Header = Result<HeaderValue, RenewalError>;

/// The reason why there is no `Authorization` header. Every request gets a clone, so sources are in an `Arc`.
#[derive(Clone, Debug, thiserror::Error)]
enum RenewalError {
    #[error("{0}")]
    Authentication(#[source] Arc<dyn Error + Send + Sync>),
    #[error("the credential plugin did not finish within {}", Span(PLUGIN_LIMIT))]
    PluginTimeout,
    #[error("the kubeconfig's user has no token")]
    NoToken,
    #[error("{file}: {source}")]
    UnreadableTokenFile { file: String, source: Arc<io::Error> },
    #[error("{file} does not contain a token")]
    InvalidTokenFile { file: String, source: Arc<InvalidHeaderValue> },
    #[error("the task that renews the token stopped")]
    Stopped,
}

/// The latest `Authorization` header. Holds `None` if the user has only a client certificate, or no
/// credentials.
#[derive(Clone)]
pub(super) struct Credentials(Option<watch::Receiver<Option<Header>>>);

impl Credentials {
    /// Runs the user's credential plugin, and waits for it. The header is renewed until the last clone is dropped.
    pub fn new(config: &Config) -> Result<Credentials, AnyError> {
        let Some(layer) = config.auth_layer()? else { return Ok(Credentials(None)) };
        // kube adds the header only to requests, so it gets a dummy request that is never sent.
        let echo_header = service_fn(|request: Request<Full<Bytes>>| async move {
            Ok::<_, AnyError>(Response::new(request.headers().get(AUTHORIZATION).cloned()))
        });
        let authorized = BoxCloneSyncService::new(layer.layer(echo_header));
        let file = config.auth_info.token_file.clone().filter(|_| config.auth_info.token.is_none());
        Ok(Credentials(Some(keep_renewed(move || {
            let authorized = authorized.clone();
            let file = file.clone();
            async move {
                match file {
                    // kube does not accept the line break that `kubectl create token > FILE` writes.
                    Some(file) => read_token(&file).await,
                    None => match authorized.oneshot(Request::default()).await {
                        Ok(response) => response.into_body().ok_or(RenewalError::NoToken),
                        Err(error) => Err(RenewalError::Authentication(Arc::from(error))),
                    },
                }
            }
        }))))
    }

    pub fn has_header(&self) -> bool {
        self.0.is_some()
    }

    /// Returns the header for a request, or `None` if the user does not authenticate with a header.
    pub async fn header(&self) -> Result<Option<HeaderValue>, Failure> {
        let Some(headers) = &self.0 else { return Ok(None) };
        let mut headers = headers.clone();
        let newest = headers.wait_for(Option::is_some).await.ok().and_then(|newest| newest.clone());
        let newest = newest.unwrap_or(Err(RenewalError::Stopped));
        newest.map(Some).map_err(|why| observer(format!("credentials: {why}")))
    }
}

/// Spawns a task that renews and publishes the header until the last receiver is dropped.
fn keep_renewed<F>(mut renew: impl FnMut() -> F + Send + 'static) -> watch::Receiver<Option<Header>>
where
    F: Future<Output = Header> + Send + 'static,
{
    let (sender, headers) = watch::channel(None);
    tokio::spawn(async move {
        while !sender.is_closed() {
            let renewed = timeout(PLUGIN_LIMIT, renew()).await.unwrap_or(Err(RenewalError::PluginTimeout));
            match renewed {
                // The old header may be valid for another minute. If not, the server rejects it.
                Err(why) if matches!(*sender.borrow(), Some(Ok(_))) => {
                    tracing::warn!(%why, "the credentials could not be renewed");
                }
                renewed => drop(sender.send_replace(Some(renewed))),
            }
            timeout(PERIOD, sender.closed()).await.ok();
        }
    });
    headers
}

async fn read_token(file: &str) -> Header {
    let token = tokio::fs::read_to_string(file).await.map_err(|error| RenewalError::UnreadableTokenFile {
        file: file.to_owned(),
        source: Arc::new(error),
    })?;
    let mut header = HeaderValue::try_from(format!("Bearer {}", token.trim()))
        .map_err(|error| RenewalError::InvalidTokenFile { file: file.to_owned(), source: Arc::new(error) })?;
    header.set_sensitive(true);
    Ok(header)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_credential_plugin_that_hangs_once_is_run_again() {
        let mut runs: u32 = 0;
        let mut headers = keep_renewed(move || {
            runs += 1;
            let run = runs;
            async move {
                if run == 2 {
                    std::future::pending::<()>().await;
                }
                Ok(HeaderValue::from(run))
            }
        });
        let third =
            headers.wait_for(|newest| matches!(newest, Some(Ok(header)) if header.as_bytes() == b"3"));
        timeout(PLUGIN_LIMIT * 2, third).await.expect("the third run's header").unwrap();
    }

    #[tokio::test]
    async fn an_expired_oidc_token_must_be_refreshed() {
        // The claims are {"exp":1}. Without an issuer, the refresh fails before it sends a request.
        let provider = serde_json::json!({ "name": "oidc", "config": { "id-token": "e30.eyJleHAiOjF9.x" } });
        let mut config = Config::new("https://cluster.invalid".parse().unwrap());
        config.auth_info.auth_provider = serde_json::from_value(provider).unwrap();
        let credentials = Credentials::new(&config).unwrap();
        let error = credentials.header().await.unwrap_err().to_string();
        assert!(error.contains("refreshing is not possible"), "{error}");
    }
}
