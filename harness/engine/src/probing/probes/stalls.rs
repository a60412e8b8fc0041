//! Records stalls: periods in which this process was not scheduled and could not read responses.
//!
//! Stalls matter only during attempts. Checking between attempts would cost more CPU time than the attempts
//! do.

use std::{
    sync::{Arc, Mutex},
    time::Duration,
};

use recoup_model::record::event::Event;
use tokio::{
    sync::Notify,
    time::{Instant, sleep_until},
};

use crate::{record::recorder::Recorder, sync::lock};

/// Time between two checks that this process itself is running, and the delay that counts as a stall: half of
/// the shortest useful period of a probe.
const BEAT: Duration = Duration::from_millis(5);

/// Checks for stalls while attempts are in flight.
#[derive(Default)]
pub(super) struct StallWatch {
    state: Mutex<State>,
    begun: Notify,
}

#[derive(Default)]
struct State {
    attempts: usize,
    next_check: Option<Instant>,
}

/// A guard that exists while an attempt is in flight.
pub(super) struct Watched<'a>(&'a StallWatch);

impl Drop for Watched<'_> {
    fn drop(&mut self) {
        lock(&self.0.state).attempts -= 1;
    }
}

impl StallWatch {
    pub fn begin_attempt(&self) -> Watched<'_> {
        let mut state = lock(&self.state);
        state.attempts += 1;
        if state.next_check.is_none() {
            state.next_check = Some(Instant::now() + BEAT);
            self.begun.notify_one();
        }
        Watched(self)
    }

    pub async fn run(self: Arc<Self>, recorder: Recorder) {
        let clock = recorder.clock();
        loop {
            let next_check = lock(&self.state).next_check;
            let Some(due) = next_check else {
                self.begun.notified().await;
                continue;
            };
            sleep_until(due).await;
            let now = Instant::now();
            if now - due > BEAT {
                recorder.record(Event::Stalled { from: clock.offset(due), to: clock.offset(now) });
            }
            let mut state = lock(&self.state);
            state.next_check = (state.attempts > 0).then_some(now + BEAT);
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::{advance, sleep};

    use super::*;
    use crate::record::recorder::Clock;

    #[tokio::test(start_paused = true)]
    async fn a_stall_of_this_process_is_recorded_if_an_attempt_is_under_way() {
        let dir = tempfile::tempdir().unwrap();
        let recorder =
            Recorder::create(&dir.path().join("events.jsonl"), Clock::start(), Arc::new(|_| {})).unwrap();
        let watch = Arc::<StallWatch>::default();
        tokio::spawn(Arc::clone(&watch).run(recorder.clone()));
        for (has_attempt, seconds) in [(true, 1), (false, 2), (true, 3)] {
            let attempt = has_attempt.then(|| watch.begin_attempt());
            // The first stall begins before the watch has run at all.
            if seconds > 1 {
                sleep(BEAT * 4).await;
            }
            advance(Duration::from_secs(seconds) + BEAT).await;
            drop(attempt);
            sleep(BEAT * 4).await;
        }
        let stalls = recorder.experiment().into_iter().filter_map(|record| match record.event {
            Event::Stalled { from, to } => Some(to.since(from).as_secs()),
            _ => None,
        });
        assert_eq!(stalls.collect::<Vec<_>>(), [1, 3]);
    }
}
