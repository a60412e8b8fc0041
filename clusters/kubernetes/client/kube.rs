//! A `kube::Client` on top of [`Requests`], so that it has the same credentials and route to the API as the probes.

use std::{sync::Arc, time::Duration};

use hyper::{
    Method, Request, Response,
    body::Incoming,
    header::{ACCEPT, CONTENT_TYPE, HeaderName},
};
use kube::{client::Body, core::discovery::v2::ACCEPT_AGGREGATED_DISCOVERY_V2};
use recoup_model::cluster::observation::{Conn, Failure, FailureCause, FailureClass};

use super::{
    api::Requests,
    failure::{from_response, observer},
    http::{APPLY, Call, JSON, MERGE, METADATA_LIST, METADATA_ONLY},
    retry_after::{RetryBudget, retry_delay},
};

/// The total time that a read may wait because of `Retry-After` headers. The wait counts towards the caller's
/// timeout.
const MAX_RETRY_WAIT: Duration = Duration::from_secs(3);

/// The media types that the kube crate uses in `Accept` and `Content-Type` headers.
const MEDIA_TYPES: [&str; 8] = [
    JSON,
    MERGE,
    APPLY,
    "application/json-patch+json",
    "application/strategic-merge-patch+json",
    METADATA_ONLY,
    METADATA_LIST,
    ACCEPT_AGGREGATED_DISCOVERY_V2,
];

/// Creates a client that uses the keep-alive connections of `requests` and sets no timeouts. Must be called
/// within a Tokio runtime.
pub fn client(requests: Arc<dyn Requests>) -> kube::Client {
    let send = move |request: Request<Body>| {
        let requests = Arc::clone(&requests);
        async move { exchange(&*requests, to_call(request).await?).await }
    };
    kube::Client::new(tower::service_fn(send), "default")
}

/// Sends a request, and honours `Retry-After` only for reads. A write may be a fault injection, whose time is
/// recorded.
async fn exchange(requests: &dyn Requests, call: Call) -> Result<Response<Incoming>, Failure> {
    let mut retry_budget = RetryBudget::new(MAX_RETRY_WAIT);
    loop {
        let response = requests.send(Conn::Reused, call.clone()).await?;
        let delay = retry_delay(&call.method, &response).filter(|_| call.method == Method::GET);
        if !retry_budget.wait(delay).await {
            return Ok(response);
        }
    }
}

async fn to_call(request: Request<Body>) -> Result<Call, Failure> {
    let (head, body) = request.into_parts();
    let media_type = |header: HeaderName| {
        let named = head.headers.get(header).and_then(|value| value.to_str().ok()).unwrap_or(JSON);
        MEDIA_TYPES.into_iter().find(|known| known.starts_with(named)).unwrap_or(JSON)
    };
    let accept = media_type(ACCEPT);
    let content = media_type(CONTENT_TYPE);
    let body = body.collect_bytes().await.map_err(observer)?;
    let path = head.uri.path_and_query().map(ToString::to_string).unwrap_or_default();
    Ok(Call {
        method: head.method,
        accept,
        body: (!body.is_empty()).then_some((content, body)),
        ..Call::get(path)
    })
}

/// Converts an error of [`client`] into a failure. The API server's message is not truncated, because the
/// invalid field or the missing RBAC permission comes at its end.
pub fn from_kube(error: kube::Error) -> Failure {
    match error {
        kube::Error::Api(status) => {
            let mut causes = status.details.iter().flat_map(|details| &details.causes);
            match causes.find(|cause| cause.reason == "DisruptionBudget") {
                Some(budget) => Failure {
                    cause: Some(FailureCause::DisruptionBudget),
                    ..Failure::answered(status.code, &budget.message)
                },
                None => from_response(status.code, &status.message),
            }
        }
        kube::Error::Service(error) => error
            .downcast::<Failure>()
            .map_or_else(|other| super::failure::from_chain(&*other), |failure| *failure),
        kube::Error::SerdeError(error) => Failure::new(FailureClass::Malformed, error),
        other => super::failure::from_chain(&other),
    }
}
