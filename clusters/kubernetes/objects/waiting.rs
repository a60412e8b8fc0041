//! Polls for a condition in the cluster. If the deadline passes, the error describes the condition.

use std::{fmt::Display, time::Duration};

use recoup_model::cluster::observation::Failure;
use tokio::time::Instant;

use crate::{ClusterError, Poll, kubernetes::client::failure::is_final};

/// The default polling interval.
pub const PERIOD: Duration = Duration::from_millis(200);
/// The number of polling intervals for which a rejected request is retried. A new API server may briefly
/// reject requests until it has loaded all RBAC roles.
const REJECTION_LIMIT: u32 = 20;
/// The number of polling intervals for which HTTP 500 is retried. A webhook without endpoints causes this
/// error permanently, but an etcd leader election causes it only for a few seconds.
const ERROR_LIMIT: u32 = 50;

pub struct Waiting {
    what: String,
    pub poll: Poll,
    period: Duration,
    rejected_since: Option<Instant>,
}

impl Waiting {
    pub fn new(what: impl Into<String>, deadline: Instant) -> Waiting {
        Waiting::every(PERIOD, what, deadline)
    }

    /// Like [`Waiting::new`], with a custom polling interval.
    pub fn every(period: Duration, what: impl Into<String>, deadline: Instant) -> Waiting {
        let poll = Poll::new(period, deadline.saturating_duration_since(Instant::now()));
        Waiting { what: what.into(), poll, period, rejected_since: None }
    }

    /// Pauses before the next check.
    ///
    /// # Errors
    /// The last failure, once the deadline has passed.
    pub async fn pause(&self, last: impl Display) -> Result<(), ClusterError> {
        if self.poll.again().await {
            return Ok(());
        }
        Err(ClusterError::TimedOut {
            waited: self.poll.elapsed(),
            what: self.what.clone(),
            last: last.to_string(),
        })
    }

    /// Pauses after a failed request.
    ///
    /// # Errors
    /// Fails early with the API server's message if the server keeps rejecting the request. Otherwise fails
    /// at the deadline with the last failure.
    pub async fn pause_after(&mut self, failure: Failure, doing: &str) -> Result<(), ClusterError> {
        let is_error = failure.status == Some(500);
        let limit = self.period * if is_error { ERROR_LIMIT } else { REJECTION_LIMIT };
        if !is_error && !is_final(&failure) {
            self.rejected_since = None;
        } else if self.rejected_since.get_or_insert_with(Instant::now).elapsed() >= limit {
            return Err(ClusterError::Blocked {
                what: format!("recoup cannot {doing}"),
                why: failure.message,
            });
        }
        self.pause(failure).await
    }
}

/// Repeats a check until it succeeds.
pub async fn wait_for<T, E: Display, F: Future<Output = Result<T, E>>>(
    what: impl Into<String>,
    deadline: Instant,
    check: impl Fn() -> F,
) -> Result<T, ClusterError> {
    let waiting = Waiting::new(what, deadline);
    loop {
        match check().await {
            Ok(found) => return Ok(found),
            Err(last) => waiting.pause(last).await?,
        }
    }
}

/// Repeats a request to an API server until it succeeds.
///
/// # Errors
/// See [`Waiting::pause_after`].
pub async fn wait_for_response<T, F: Future<Output = Result<T, Failure>>>(
    what: &str,
    deadline: Instant,
    request: impl Fn() -> F,
) -> Result<T, ClusterError> {
    let mut waiting = Waiting::new(what, deadline);
    loop {
        match request().await {
            Ok(response) => return Ok(response),
            Err(failure) => waiting.pause_after(failure, &format!("wait for {what}")).await?,
        }
    }
}
