//! Retry and polling loops for requests that are not measured.

use std::{iter, time::Duration};

use backon::{ConstantBuilder, Retryable as _};
use tokio::time::{Instant, sleep};

/// The interval and time limit of a polling loop. An attempt that is in progress at the limit is not
/// cancelled.
#[derive(Clone, Copy, Debug)]
pub struct Poll {
    period: Duration,
    limit: Duration,
    began: Instant,
}

impl Poll {
    /// Starts a loop that sleeps for `period` between attempts, until `limit` from now.
    pub fn new(period: Duration, limit: Duration) -> Poll {
        Poll { period, limit, began: Instant::now() }
    }

    /// Caps the time limit, which still counts from the original start.
    pub fn at_most(self, limit: Duration) -> Poll {
        Poll { limit: limit.min(self.limit), ..self }
    }

    /// Returns the time since the loop started.
    pub fn elapsed(self) -> Duration {
        self.began.elapsed()
    }

    /// Sleeps until the next attempt. Returns false immediately if the time limit has passed.
    pub async fn again(self) -> bool {
        let has_time = self.elapsed() < self.limit;
        if has_time {
            sleep(self.period).await;
        }
        has_time
    }

    /// Like [`Poll::retry`], with a maximum number of attempts instead of a time limit.
    pub async fn retry_times<T, E, F: Future<Output = Result<T, E>>>(
        tries: u32,
        period: Duration,
        once: impl FnMut() -> F,
    ) -> Result<T, E> {
        once.retry(ConstantBuilder::new().with_delay(period).with_max_times(tries.saturating_sub(1) as usize))
            .await
    }

    /// Calls `once` until it succeeds.
    ///
    /// # Errors
    /// Returns the first error for which `is_final` is true, or the last error when the time limit has
    /// passed.
    pub async fn retry<T, E, F: Future<Output = Result<T, E>>>(
        self,
        once: impl FnMut() -> F,
        mut is_final: impl FnMut(&E) -> bool,
    ) -> Result<T, E> {
        let delays = iter::from_fn(move || (self.elapsed() < self.limit).then_some(self.period));
        once.retry(delays).when(move |error| !is_final(error)).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn tries_end_with_a_success_a_final_error_or_the_limit() {
        for (good, fatal, expected) in [(2, 9, (Ok(()), 2)), (9, 1, (Err(1), 1)), (9, 9, (Err(3), 3))] {
            let poll = Poll::new(Duration::from_secs(1), Duration::from_secs(3));
            let now = || poll.elapsed().as_secs();
            let once = || async { if now() == good { Ok(()) } else { Err(now()) } };
            assert_eq!((poll.retry(once, |at| *at == fatal).await, now()), expected);
        }
    }
}
