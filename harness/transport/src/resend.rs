//! Resends a measured request, but only if the server is known not to have processed it.
//!
//! API servers with `--goaway-chance` close healthy HTTP/2 connections at random, to rebalance their clients.
//! A request that crosses the GOAWAY frame is discarded, and client-go transparently retries it on a new
//! connection (RFC 9113, section 8.7). That is not an outage.
//!
//! See `WithProbabilisticGoaway` in
//! <https://github.com/kubernetes/apiserver/blob/v0.35.0/pkg/server/filters/goaway.go>, and `canRetryError`
//! in <https://github.com/golang/net/blob/v0.8.0/http2/transport.go>.

use std::{cell::Cell, error::Error};

use h2::Reason;
use recoup_model::cluster::observation::{
    Failure,
    FailureCause::{self, Unprocessed, Unsent},
};

tokio::task_local! {
    static RESENT: Cell<bool>;
}

/// Runs an attempt, and also returns whether one of its requests was sent again.
pub async fn noting_resends<T>(attempt: impl Future<Output = T>) -> (T, bool) {
    RESENT.scope(Cell::new(false), async { (attempt.await, RESENT.with(Cell::get)) }).await
}

/// Returns the cause and its description, if this error proves that the request had no effect.
pub fn proof_of_no_effect(error: &(dyn Error + 'static)) -> Option<(FailureCause, &'static str)> {
    if let Some(error) = error.downcast_ref::<h2::Error>().filter(|error| error.is_remote()) {
        // A GOAWAY fails only the streams after the last one that the server has accepted.
        let is_discarded = error.is_go_away() && error.reason() == Some(Reason::NO_ERROR);
        return (is_discarded || error.reason() == Some(Reason::REFUSED_STREAM))
            .then_some((Unprocessed, "not processed by the server"));
    }
    error.downcast_ref::<hyper::Error>().filter(|error| error.is_canceled()).map(|_| (Unsent, "not sent"))
}

/// Whether the failed request is known to have had no effect.
pub fn had_no_effect(failure: &Failure) -> bool {
    matches!(failure.cause, Some(Unprocessed | Unsent))
}

/// Sends a request, and resends it once if the server did not process it.
///
/// A pool notices that a connection is closing only when it receives the next request. Each of the two sends
/// is therefore also repeated once if the request was never written.
pub async fn resend_if_unprocessed<T, F: Future<Output = Result<T, Failure>>>(
    send: impl Fn() -> F,
) -> Result<T, Failure> {
    let mut sent = send().await;
    for proof in [Unsent, Unprocessed, Unsent] {
        if sent.as_ref().is_err_and(|failure| failure.is(proof)) {
            // The flag exists only inside `noting_resends`.
            RESENT.try_with(|resent| resent.set(true)).ok();
            sent = send().await;
        }
    }
    sent
}
