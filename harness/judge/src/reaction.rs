//! Whether the application may still be reacting to a fault, so that its objects must not be judged yet.

use std::time::Duration;

use recoup_model::{
    faults::{Harm, RequestsStep, WatchFault},
    result::Measure,
    time::{Offset, Span},
};

use super::{LiveJudge, contention::machine_use, requests};
use crate::analysis::{application::History, exercise::Exercises};

/// The kubelet reports a terminated container within this time.
const AFTER_HIT: Duration = Duration::from_secs(4);
/// The time allowed for a client's first reaction to a response, in the first pass of a trial.
const AFTER_ANSWER: Duration = Duration::from_millis(400);
/// The time allowed for a client's reaction to watch events that a rule delayed.
const AFTER_EVENT: Duration = Duration::from_secs(1);
/// The time allowed for the retry of a write that failed or whose response was lost. The objects may look
/// correct until the retry.
const RETRY: Duration = Duration::from_secs(12);
/// The longest pause between two requests of one reconciliation.
const BETWEEN_REQUESTS: Duration = Duration::from_millis(600);

impl LiveJudge {
    /// The states of the application so far.
    pub fn application(&self) -> &History {
        &self.timeline.application
    }

    /// The objects that the exercises have listed so far.
    pub fn exercises(&self) -> &Exercises {
        &self.timeline.exercises
    }

    /// Whether the application cannot work, because its pods are not ready or a rule is delaying one of its
    /// requests.
    pub fn is_hindered(&self, now: Offset) -> bool {
        !self.timeline.application.has_pods_at_rest(now) || requests::last_release(&self.timeline).is_none()
    }

    /// Whether a client is sending requests in quick succession, even if they change nothing.
    pub fn is_at_work(&self, now: Offset) -> bool {
        let latest_first = self.timeline.requests.exchanges.iter().rev();
        let mut recent = latest_first.take_while(|(answered, _)| now.since(*answered) < BETWEEN_REQUESTS);
        recent.any(|(_, exchange)| exchange.request.verb != "watch" && !exchange.request.is_bookkeeping())
    }

    /// Whether a rule has matched a request since `moment`.
    pub fn has_hit_since(&self, moment: Offset) -> bool {
        self.timeline.requests.hits.last().is_some_and(|(at, _)| *at >= moment)
    }

    /// Whether a client may still be reacting to the latest match of a rule.
    pub fn awaits_reaction(&self, now: Offset) -> bool {
        let timeline = &self.timeline;
        let Some((at, hit)) = timeline.requests.hits.last() else { return false };
        let harm = timeline.plan.rule(hit.step).and_then(RequestsStep::harm);
        let waited = now.since(requests::last_release(timeline).unwrap_or(now).max(*at));
        if harm == Some(Harm::Kill) {
            // recoup itself restarts a local process, so no kubelet has to notice.
            let is_local = hit.by.node.is_empty() && hit.by.namespace.is_empty();
            return waited < if is_local { AFTER_EVENT } else { AFTER_HIT }
                || timeline
                    .plan
                    .resumptions()
                    .any(|settings| requests::awaits_resumption_since(timeline, settings, *at, now));
        }
        let screening = timeline.plan.screening;
        let is_thorough = screening.is_none_or(|screening| screening.awaits_requeue);
        if let Some(Harm::Watches(WatchFault::Late(delay))) = harm {
            // The events for the client's first writes are delayed too. They trigger a reconciliation with a
            // cache that lacks the later writes.
            let rounds = if is_thorough { 2 } else { 1 };
            return waited < (delay.0 + AFTER_EVENT) * rounds;
        }
        let may_be_repeated = harm.is_some_and(Harm::follows_write)
            && hit.request.as_ref().is_some_and(|request| request.verb == "create");
        let mut later = timeline.requests.exchanges.iter().filter(|(_, exchange)| exchange.sent > *at);
        if may_be_repeated
            && !later
                .clone()
                .any(|(_, exchange)| exchange.request.is_write() && !exchange.request.is_bookkeeping())
        {
            return waited < RETRY;
        }
        let write = hit.request.as_ref().filter(|request| request.is_write() && !request.is_bookkeeping());
        let awaits_retry = matches!(harm, Some(Harm::Status(..)))
            && write.is_some_and(|write| !later.any(|(_, exchange)| exchange.request.kind() == write.kind()));
        if awaits_retry || (is_thorough && write.is_some()) {
            return waited < RETRY;
        }
        waited < if screening.is_some() { AFTER_ANSWER } else { AFTER_HIT }
    }

    /// Whether CPU contention would explain that a wait from `from` to `now` exceeded `limit`.
    pub fn excuses_wait(&self, from: Offset, now: Offset, limit: Span) -> bool {
        let waited = Measure::Censored { more_than: Span(now.since(from)) };
        machine_use(&self.timeline)
            .1
            .is_some_and(|contention| contention.explains_application(waited, limit, (from, now)))
    }
}
