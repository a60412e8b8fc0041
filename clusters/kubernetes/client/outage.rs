//! Retries reads during a short API outage while recoup connects to a cluster. Without retries, one failed read
//! makes an experiment inconclusive, or replaces the cluster's settings with defaults.

use std::{cell::OnceCell, time::Duration};

use hyper::Method;
use recoup_model::cluster::observation::{Failure, FailureClass};

use super::retry_after::is_measured;
use crate::poll::Poll;

const PERIOD: Duration = Duration::from_millis(500);
/// The time limit for all retries together, from the first failure.
const LIMIT: Duration = Duration::from_secs(60);

tokio::task_local! {
    static RETRIES: OnceCell<Poll>;
}

/// Retries the reads within `requests` that get no response. Use this only after the API has responded, so that a
/// wrong address is reported immediately.
pub fn retrying_reads<F: Future>(requests: F) -> impl Future<Output = F::Output> {
    RETRIES.scope(OnceCell::new(), requests)
}

/// Sleeps until the next attempt. Returns false immediately if the request must not be retried.
pub(super) async fn wait(method: &Method, failure: &Failure) -> bool {
    let lacks_response =
        matches!(failure.class, FailureClass::Refused | FailureClass::Reset | FailureClass::Timeout);
    if *method != Method::GET || !lacks_response || is_measured() {
        return false;
    }
    let Ok(poll) = RETRIES.try_with(|poll| *poll.get_or_init(|| Poll::new(PERIOD, LIMIT))) else {
        return false;
    };
    tracing::debug!(%failure, "a read failed while connecting to the cluster");
    poll.again().await
}

#[cfg(test)]
mod tests {
    use recoup_model::cluster::observation::Conn;
    use tokio::time::Instant;
    use wiremock::{Mock, MockServer, ResponseTemplate, matchers::any};

    use super::*;
    use crate::kubernetes::{
        client::{http::Call, retry_after::measured},
        example::server,
    };

    #[tokio::test]
    async fn only_a_read_while_connecting_is_retried() {
        for (call, is_connecting, succeeds) in [
            (Call::get("/x"), true, true),
            (Call::get("/x"), false, false),
            (Call::delete("/x"), true, false),
        ] {
            let api = MockServer::start().await;
            let stalled = ResponseTemplate::new(200).set_delay(LIMIT);
            Mock::given(any()).respond_with(stalled).up_to_n_times(1).mount(&api).await;
            Mock::given(any()).respond_with(ResponseTemplate::new(200)).mount(&api).await;
            let client = server(&api.uri());
            let request = client.call(Conn::Reused, call, PERIOD);
            let response = if is_connecting { retrying_reads(request).await } else { request.await };
            assert_eq!(response.is_ok(), succeeds, "{response:?}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn all_reads_share_one_time_limit_and_a_response_is_final() {
        let began = Instant::now();
        retrying_reads(async {
            assert!(!wait(&Method::GET, &Failure::answered(404, "not found")).await);
            assert!(!measured(wait(&Method::GET, &Failure::new(FailureClass::Reset, "reset"))).await);
            for class in [FailureClass::Reset, FailureClass::Refused] {
                while wait(&Method::GET, &Failure::new(class, "no response")).await {}
                assert_eq!(began.elapsed(), LIMIT);
            }
        })
        .await;
    }
}
