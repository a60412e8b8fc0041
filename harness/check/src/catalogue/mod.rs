//! Generates the trials for an application. Each fault occurs in production; docs/reference/check.md lists
//! the causes.

mod batches;
mod control_plane;
mod leader;
mod order;
mod requests;
mod required;
mod staleness;
mod watches;

use std::time::Duration;

pub(crate) use control_plane::restart_of;
use recoup_model::{
    cluster::request::{AnyOf, RequestMatch},
    faults::{RequestsStep, Step, Wait},
    quantity::Frequency,
    suite::{Assertion, NoRetryStorm},
    time::Span,
    yaml::slug,
};
pub(crate) use required::RequiredSet;
pub(crate) use watches::NOTICED;

use crate::{
    AppModel,
    app_model::with_short_names,
    learn::{Behaviour, Variation},
    manifests::Workload,
    trial::{FaultType, Trial},
};

/// The API server aborts a write after this time and responds with 504. See `requestTimeoutUpperBound` in
/// <https://github.com/kubernetes/apiserver/blob/v0.35.0/pkg/endpoints/handlers/rest.go>.
const WRITE_TIMEOUT: Span = Span::seconds(34);
/// The API server's default timeout for a read. See `RequestTimeout` in
/// <https://github.com/kubernetes/apiserver/blob/v0.35.0/pkg/server/config.go>.
const READ_TIMEOUT: Span = Span::seconds(60);
/// Allows at most 20 retries per second. The backoff of a work queue doubles from 5 ms and stays far below
/// that. See `DefaultTypedControllerRateLimiter` in
/// <https://github.com/kubernetes/client-go/blob/v0.35.0/util/workqueue/default_rate_limiters.go>.
const NO_RETRY_STORM: Assertion = Assertion::NoRetryStorm(NoRetryStorm { max: Frequency(20_000) });

/// The workload for which trials are generated, with its learned behaviour.
#[derive(Clone, Copy)]
struct Subject<'k> {
    known: &'k AppModel,
    workload: &'k Workload,
    seen: &'k Behaviour,
}

impl<'k> Subject<'k> {
    /// The workload's name, or an empty string if the application has only one workload.
    fn which(self) -> &'k str {
        if self.known.workloads.len() > 1 { &self.workload.name } else { "" }
    }

    fn name(self, words: &str) -> String {
        slug(&format!("{} {words}", self.which()))
    }

    /// The equivalence class with this description.
    fn class(self, words: &str) -> Option<String> {
        Some(self.name(words))
    }

    fn trial(self, kind: FaultType, name: &str, cause: &str, fault: &str, steps: Vec<Step>) -> Trial {
        let which = self.which();
        let fault = with_short_names(fault, self.known);
        let fault = if which.is_empty() { fault } else { format!("{fault} (in {which})") };
        Trial::new(kind, self.name(name), slug(&format!("{cause} {which}")), fault, steps)
    }

    /// Returns a proxy rule for the workload's requests. The caller sets the fault.
    fn rule(self, matching: RequestMatch) -> RequestsStep {
        RequestsStep {
            of: self.workload.client(),
            on: None,
            matching,
            nth: None,
            times: None,
            share: None,
            duration: None,
            within: None,
            answer: None,
            from: None,
            delay: None,
            watches: None,
            connections: None,
            view: None,
            kill: None,
        }
    }
}

/// Appends a wait to `steps` if an exercise will follow them.
fn before_exercise(known: &AppModel, mut steps: Vec<Step>, wait: Duration) -> Vec<Step> {
    if !known.exercise.is_empty() {
        steps.push(Step::Wait(Wait(Span(wait))));
    }
    steps
}

/// Builds a field of a rule's `match`. Returns `None`, which matches everything, if `words` is empty.
fn any_of<'w>(words: impl IntoIterator<Item = &'w str>) -> Option<AnyOf> {
    let mut words: Vec<String> = words.into_iter().map(str::to_owned).collect();
    words.sort();
    words.dedup();
    if words.len() > 1 { Some(AnyOf::List(words)) } else { words.pop().map(AnyOf::One) }
}

/// The `fromAction` of the action with this index.
fn action_number(index: usize) -> Option<u32> {
    u32::try_from(index + 1).ok()
}

/// Returns all trials in execution order, followed by the pruned trials. `seed` selects the pairs of faults.
pub(crate) fn trials(known: &AppModel, seed: u64) -> Vec<Trial> {
    let mut all = control_plane::outages(known);
    for (workload, seen) in &known.workloads {
        let subject = Subject { known, workload, seen };
        let mut singles =
            [control_plane::trials, leader::trials, watches::trials, staleness::trials, requests::trials]
                .map(|of| of(subject))
                .concat();
        all.extend(order::pairs(&singles, seed));
        let batches = batches::batches(subject, &mut singles);
        all.extend(singles);
        all.extend(batches);
    }
    let pruned: Vec<Trial> = all.extract_if(.., |trial| trial.pruned.is_some()).collect();
    [order::in_order(all), pruned].concat()
}

/// Returns the trials for the actions that are specific to `variation`, which must be the exercise of
/// `known`. Trials with faults on writes can be required only if `has_new_writes` is true.
pub(crate) fn trials_of_variation(
    known: &AppModel,
    variation: &Variation,
    has_new_writes: bool,
) -> Vec<Trial> {
    let mut all = Vec::new();
    for (workload, seen) in &known.workloads {
        let subject = Subject { known, workload, seen };
        if !variation.repeats_writes() {
            all.extend(requests::of_own_writes(subject));
        }
        all.extend(staleness::trials(subject));
    }
    all.retain(|trial| trial.pruned.is_none());
    for trial in &mut all {
        let is_of_write = trial.kind.fails_request() || trial.kind == FaultType::CrashAfterWrite;
        if has_new_writes && (is_of_write || !trial.assertions.is_empty()) {
            trial.class = trial.class.take().map(|class| format!("{}-{class}", variation.name));
        } else if is_of_write {
            trial.class = None;
        }
        trial.name = format!("{}-{}", variation.name, trial.name);
        trial.bare_fault = Some(trial.fault.clone());
        trial.fault = format!("{}, when {}", trial.fault, variation.title);
        trial.variation = Some(variation.name.clone());
        for part in &mut trial.parts {
            *part = format!("{}-{part}", variation.name);
        }
    }
    order::in_order(all)
}
