//! Retries a request after the delay in the `Retry-After` response header. Measured requests are never
//! retried.
//!
//! An API server sends this header when API Priority and Fairness rejects a request, while it fills its
//! caches, and while it shuts down. For the shutdown, see
//! <https://github.com/kubernetes/apiserver/blob/v0.35.0/pkg/server/filters/with_retry_after.go>.

use std::time::Duration;

use hyper::{Method, Response, StatusCode, header::RETRY_AFTER};
use tokio::time::sleep;

/// The maximum number of retries, the same as client-go's default; see `NewRequest` in
/// <https://github.com/kubernetes/client-go/blob/v0.35.0/rest/request.go>.
const MAX_RETRIES: u32 = 10;

tokio::task_local! {
    static MEASURED: ();
}

/// Disables retries within `requests`. Use this for requests whose responses or latencies
/// affect the verdict.
pub fn measured<F: Future>(requests: F) -> impl Future<Output = F::Output> {
    MEASURED.scope((), requests)
}

/// Whether the caller is within [`measured`].
pub(super) fn is_measured() -> bool {
    MEASURED.try_with(|()| ()).is_ok()
}

/// The remaining retry budget of one request: the time that it may still wait, and the number of retries.
pub struct RetryBudget {
    left: Duration,
    retries: u32,
}

impl RetryBudget {
    /// Allows delays that add up to `total`. Within [`measured`], allows no retries.
    pub fn new(total: Duration) -> RetryBudget {
        RetryBudget { left: total, retries: if is_measured() { 0 } else { MAX_RETRIES } }
    }

    /// Sleeps for the delay that [`retry_delay`] returned. Returns false immediately if the request must not
    /// be retried.
    pub async fn wait(&mut self, delay: Option<Duration>) -> bool {
        let Some(delay) = delay.filter(|delay| self.retries > 0 && *delay <= self.left) else { return false };
        (self.left, self.retries) = (self.left - delay, self.retries - 1);
        tracing::debug!(?delay, "waiting because the server sent Retry-After");
        sleep(delay).await;
        true
    }
}

/// Returns the `Retry-After` delay of a response if a retry is safe. After HTTP 429, any request may be
/// retried. After a 5xx status, only reads are retried, because a write may have been applied.
pub fn retry_delay<B>(method: &Method, response: &Response<B>) -> Option<Duration> {
    let status = response.status();
    let may_repeat =
        status == StatusCode::TOO_MANY_REQUESTS || (status.is_server_error() && *method == Method::GET);
    // Kubernetes sends seconds, never a date.
    let seconds = response.headers().get(RETRY_AFTER)?.to_str().ok()?.parse().ok()?;
    may_repeat.then_some(Duration::from_secs(seconds))
}

#[cfg(test)]
mod tests {
    use recoup_model::{
        actions::ApiAction,
        cluster::observation::{Conn, Endpoint, FailureClass, Freshness, Observation},
    };
    use serde_json::json;
    use tokio::time::Instant;
    use wiremock::{Mock, MockServer, ResponseTemplate, matchers::any};

    use super::*;
    use crate::{
        Attempt, ClusterHealth, Objects, Observer,
        kubernetes::{
            client::{api::REQUEST_TIMEOUT, http::Call, target::HttpTarget},
            example::{cluster, server},
        },
    };

    /// Starts a mock API server that rejects `times` requests with `status` and `Retry-After`, and then
    /// returns empty lists.
    async fn rejecting(status: u16, seconds: &str, times: u64) -> MockServer {
        let api = MockServer::start().await;
        let rejection = ResponseTemplate::new(status).insert_header("Retry-After", seconds);
        Mock::given(any()).respond_with(rejection).up_to_n_times(times).mount(&api).await;
        let list = ResponseTemplate::new(200).set_body_json(json!({ "metadata": {}, "items": [] }));
        Mock::given(any()).respond_with(list).mount(&api).await;
        api
    }

    async fn count_requests(api: &MockServer) -> usize {
        api.received_requests().await.unwrap().len()
    }

    #[tokio::test]
    async fn a_throttled_request_waits_as_told_even_beyond_its_time_limit() {
        let api = rejecting(429, "3", 1).await;
        let began = Instant::now();
        server(&api.uri()).delete("/x", Duration::from_secs(2)).await.unwrap();
        assert!(began.elapsed() >= Duration::from_secs(3), "{:?}", began.elapsed());
        assert_eq!(count_requests(&api).await, 2);
    }

    #[tokio::test]
    async fn only_what_is_safe_is_repeated_and_not_for_ever() {
        let post = || Call::post("/x", &json!({}));
        for (call, status, seconds, requests) in [
            (Call::get("/x"), 503, "0", 11),
            (post(), 429, "0", 11),
            (post(), 503, "0", 1),
            (Call::get("/x"), 403, "0", 1),
            (Call::get("/x"), 429, "3600", 1),
            (Call::get("/x"), 429, "soon", 1),
        ] {
            let api = rejecting(status, seconds, 20).await;
            let failure = server(&api.uri()).call(Conn::Reused, call, REQUEST_TIMEOUT).await.unwrap_err();
            assert!(failure.message.starts_with(&status.to_string()), "{failure}");
            assert_eq!(count_requests(&api).await, requests, "{status} {seconds}");
        }
    }

    #[tokio::test]
    async fn a_step_reads_its_targets_from_a_server_that_throttles() {
        let api = rejecting(429, "0", 1).await;
        cluster(&api.uri(), false).request(&ApiAction::Pods { of: None }).await.unwrap();
        assert_eq!(count_requests(&api).await, 2);
    }

    #[tokio::test]
    async fn a_measured_request_is_never_repeated() {
        let via = Endpoint::Lb;
        let conn = Conn::Reused;
        for observation in [
            Observation::ApiRead { via: via.clone(), conn, from: Freshness::Linearizable },
            Observation::ApiWrite { via, conn },
            Observation::Lease { name: "kube-scheduler".to_owned() },
            Observation::Nodes,
            Observation::Pods,
        ] {
            let api = rejecting(429, "0", 1).await;
            let attempt = Attempt { number: 0, timeout: REQUEST_TIMEOUT };
            let failure = cluster(&api.uri(), false).observe(&observation, attempt).await.unwrap_err();
            let seen = (failure.class, count_requests(&api).await);
            assert_eq!(seen, (FailureClass::Throttled, 1), "{observation:?}");
        }
        let api = rejecting(429, "0", 1).await;
        let target = HttpTarget::new("x", &api.uri(), None).unwrap();
        assert!(target.observe(conn, "/", REQUEST_TIMEOUT).await.is_err());
    }

    #[tokio::test]
    async fn a_check_of_health_does_not_wait() {
        let api = rejecting(429, "0", 3).await;
        let mut cluster = cluster(&api.uri(), false);
        cluster.configuration.elections.clear();
        let problems = cluster.health().await.join("; ");
        assert!(problems.starts_with("nodes cannot be listed") && problems.contains("429"), "{problems}");
    }
}
