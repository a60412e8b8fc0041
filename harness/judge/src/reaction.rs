//! Whether the application may still be reacting to a fault, so that its objects must not be judged yet.

use std::time::Duration;

use recoup_model::{
    faults::{RequestFault, RequestsStep, WatchFault},
    time::{Offset, Span},
};

use super::{
    LiveJudge,
    host::{Failure, Host},
    requests,
};
use crate::analysis::{application::History, exercise::Exercises};

/// The kubelet reports a terminated container within this time.
const AFTER_MATCH: Duration = Duration::from_secs(4);
/// The time allowed for a client's first reaction to a response, in the first pass of a trial.
const AFTER_RESPONSE: Duration = Duration::from_millis(400);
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
        !self.timeline.application.has_settled_pods(now) || requests::last_release(&self.timeline).is_none()
    }

    /// Whether a client is sending requests in quick succession, even if they change nothing.
    pub fn is_sending_requests(&self, now: Offset) -> bool {
        let latest_first = self.timeline.requests.exchanges.iter().rev();
        let mut recent = latest_first.take_while(|(answered, _)| now.since(*answered) < BETWEEN_REQUESTS);
        recent.any(|(_, exchange)| exchange.request.verb != "watch" && !exchange.request.is_bookkeeping())
    }

    /// Whether a rule has matched a request since `moment`.
    pub fn has_matched_since(&self, moment: Offset) -> bool {
        self.timeline.requests.hits.last().is_some_and(|(at, _)| *at >= moment)
    }

    /// Whether a client may still be reacting to the latest match of a rule.
    pub fn awaits_reaction(&self, now: Offset) -> bool {
        let timeline = &self.timeline;
        let Some((at, hit)) = timeline.requests.hits.last() else { return false };
        let request_fault = timeline.plan.rule(hit.step).and_then(RequestsStep::harm);
        let waited = now.since(requests::last_release(timeline).unwrap_or(now).max(*at));
        if request_fault == Some(RequestFault::Kill) {
            // recoup itself restarts a local process, so no kubelet has to notice.
            let is_local = hit.by.node.is_empty() && hit.by.namespace.is_empty();
            return waited < if is_local { AFTER_EVENT } else { AFTER_MATCH }
                || timeline
                    .plan
                    .resumptions()
                    .any(|settings| requests::awaits_resumption_since(timeline, settings, *at, now));
        }
        let first_pass = timeline.plan.first_pass;
        let is_thorough = first_pass.is_none_or(|first_pass| first_pass.awaits_requeue);
        if let Some(RequestFault::Watches(WatchFault::Late(delay))) = request_fault {
            // The events for the client's first writes are delayed too. They trigger a reconciliation with a
            // cache that lacks the later writes.
            let rounds = if is_thorough { 2 } else { 1 };
            return waited < (delay.0 + AFTER_EVENT) * rounds;
        }
        let may_be_repeated = request_fault.is_some_and(RequestFault::follows_write)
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
        let awaits_retry = matches!(request_fault, Some(RequestFault::Status(..)))
            && write.is_some_and(|write| !later.any(|(_, exchange)| exchange.request.kind() == write.kind()));
        if awaits_retry || (is_thorough && write.is_some()) {
            return waited < RETRY;
        }
        waited < if first_pass.is_some() { AFTER_RESPONSE } else { AFTER_MATCH }
    }

    /// Whether CPU contention would explain that a wait from `from` to `now` exceeded `limit`.
    pub fn contention_explains_wait(&self, from: Offset, now: Offset, limit: Span) -> bool {
        Host::of(&self.timeline).explains(&Failure::awaited(limit, (from, now)))
    }
}
