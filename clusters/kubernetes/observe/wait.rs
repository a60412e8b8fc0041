//! Attempts that change an object and wait for the result.

use std::{error::Error, time::Duration};

use recoup_model::cluster::observation::{Conn, Failure};
use serde::de::DeserializeOwned;
use tokio::time::{Instant, sleep};

use crate::{
    Attempt,
    kubernetes::client::{
        api::Api,
        failure::timed_out,
        http::{Call, parse},
    },
};

/// The polling interval of waits.
const PERIOD: Duration = Duration::from_millis(75);
/// The timeout of one read, after which the next API server is used. A write may take twice as long.
pub const READ_TIMEOUT: Duration = Duration::from_secs(1);

/// Makes changes and waits within one attempt's time limit. API outages are part of the measured time.
pub struct Wait<'a> {
    api: &'a Api,
    attempt: Attempt,
    deadline: Instant,
}

impl<'a> Wait<'a> {
    pub fn new(api: &'a Api, attempt: Attempt) -> Wait<'a> {
        Wait { api, attempt, deadline: Instant::now() + attempt.timeout }
    }

    fn left(&self) -> Duration {
        self.deadline.saturating_duration_since(Instant::now())
    }

    /// Pauses before a retry. Fails with the message `last` if no time is left.
    async fn pause(&self, last: &str) -> Result<(), Failure> {
        if self.left() <= PERIOD {
            let Failure { class, message, .. } = timed_out(self.attempt.timeout);
            return Err(Failure::new(class, format!("{message}: {last}")));
        }
        sleep(PERIOD).await;
        Ok(())
    }

    /// Sends a write through the load balancer, with retries. The HTTP status `done` means that an earlier
    /// request already made the change.
    pub async fn change<T: DeserializeOwned>(
        &self,
        call: Call,
        done: Option<u16>,
    ) -> Result<Option<T>, Failure> {
        loop {
            let limit = self.left().min(2 * READ_TIMEOUT);
            let response = self.api.lb.call(Conn::Reused, call.clone(), limit).await;
            match response.and_then(|response| parse(&response)) {
                Ok(response) => return Ok(Some(response)),
                Err(failure) if done.is_some() && failure.status == done => return Ok(None),
                Err(failure) => self.pause(&failure.to_string()).await?,
            }
        }
    }

    /// Retries `once` until it succeeds. `once` receives the timeout for its request, and its last error
    /// becomes part of the timeout failure.
    pub async fn repeat<R, F: Future<Output = Result<R, Failure>>>(
        &self,
        once: impl Fn(Duration) -> F,
    ) -> Result<R, Failure> {
        loop {
            match once(self.left().min(2 * READ_TIMEOUT)).await {
                Ok(result) => return Ok(result),
                Err(failure) => self.pause(&failure.message).await?,
            }
            sleep(PERIOD * 2).await;
        }
    }

    /// Polls an object through the API servers in turn until `find` returns `Ok`. The last error becomes part
    /// of the timeout failure.
    pub async fn until<T: DeserializeOwned, R, E: Error>(
        &self,
        path: &str,
        find: impl Fn(&T) -> Result<R, E> + Send,
    ) -> Result<R, Failure> {
        let mut turn = self.attempt.number;
        loop {
            let limit = self.left().min(READ_TIMEOUT);
            let last = match self.api.in_turn(turn).read::<T>(path, limit).await {
                Ok(object) => match find(&object) {
                    Ok(result) => return Ok(result),
                    Err(error) => error.to_string(),
                },
                Err(failure) => failure.to_string(),
            };
            self.pause(&last).await?;
            turn += 1;
        }
    }
}
