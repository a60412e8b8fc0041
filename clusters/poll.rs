//! Repeats requests and checks that are not measured.

use std::time::Duration;

use tokio::time::{Instant, sleep};

/// The pace and the time limit of a loop. A try that is under way at the limit is not cut off.
#[derive(Clone, Copy, Debug)]
pub struct Poll {
    period: Duration,
    limit: Duration,
    began: Instant,
}

impl Poll {
    /// Pauses for `period` between tries, until `limit` from now.
    pub fn new(period: Duration, limit: Duration) -> Poll {
        Poll { period, limit, began: Instant::now() }
    }

    /// The same with a shorter limit, counted from the same beginning.
    pub fn at_most(self, limit: Duration) -> Poll {
        Poll { limit: limit.min(self.limit), ..self }
    }

    /// The time since its beginning.
    pub fn elapsed(self) -> Duration {
        self.began.elapsed()
    }

    /// Pauses before another try. False, at once, if the time is over.
    pub async fn again(self) -> bool {
        let has_time = self.elapsed() < self.limit;
        if has_time {
            sleep(self.period).await;
        }
        has_time
    }

    /// As [`Poll::retry`], with a number of tries instead of a time limit.
    pub async fn retry_times<T, E, F: Future<Output = Result<T, E>>>(
        tries: u32,
        period: Duration,
        once: impl FnMut() -> F,
    ) -> Result<T, E> {
        let mut retries = 1..tries;
        Poll::new(period, Duration::MAX).retry(once, |_| retries.next().is_none()).await
    }

    /// Repeats a try until it succeeds.
    ///
    /// # Errors
    /// The first error that `is_final`, or else the last one.
    pub async fn retry<T, E, F: Future<Output = Result<T, E>>>(
        self,
        mut once: impl FnMut() -> F,
        mut is_final: impl FnMut(&E) -> bool,
    ) -> Result<T, E> {
        loop {
            let error = match once().await {
                Ok(done) => return Ok(done),
                Err(error) => error,
            };
            if is_final(&error) || !self.again().await {
                return Err(error);
            }
        }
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
