//! The API clients whose requests a plan routes through the proxy.

use std::collections::BTreeSet;

use super::Plan;
use crate::{
    cluster::{client::Client, lock::Lock, observation::LEASES},
    faults::{RequestsStep, Step},
    suite::{Assertion, ExperimentSpec, Variant},
    yaml::ProblemCollector,
};

impl Plan {
    /// The clients listed in `clients` or targeted by a `requests` step.
    pub fn proxied(&self) -> BTreeSet<&Client> {
        let of_steps = self.steps.iter().filter_map(|step| match step {
            Step::Requests(rule) => Some(&rule.of),
            _ => None,
        });
        self.clients.iter().chain(of_steps).collect()
    }
}

/// Checks the `clients` of an experiment.
pub(super) fn check(spec: &ExperimentSpec, found: &mut ProblemCollector<'_>) {
    for (n, client) in spec.clients.iter().enumerate() {
        let at = format!("spec.clients[{n}]");
        client.check(&at, &mut |condition, field, message| found.reject_if(condition, field, message));
        let names_holder = matches!(client, Client::Pods(pods) if pods.holder_of.is_some());
        found.reject_if(
            names_holder,
            format!("{at}.holderOf"),
            "is only allowed in a step: select all replicas here",
        );
    }
}

/// Checks that the first exercise in `later` has the action that the rule's `fromAction` refers to.
pub(super) fn check_action(rule: &RequestsStep, later: &[Step], at: &str, found: &mut ProblemCollector<'_>) {
    let Some(action) = rule.matching.from_action else { return };
    let exists = has_action(later, action);
    let message = "must be the number of an action in the next `exercise` step, counted from 1";
    found.reject_if(!exists, format!("{at}.match.fromAction"), message);
    found.reject_if(
        rule.within.is_some(),
        format!("{at}.within"),
        "cannot be used with `match.fromAction`, because the rule stops when the exercise finishes",
    );
}

/// Checks that a rule kills the local client only if recoup starts that client.
pub(super) fn check_kill(
    rule: &RequestsStep,
    spec: &ExperimentSpec,
    variant: &Variant,
    at: &str,
    found: &mut ProblemCollector<'_>,
) {
    let has_process = spec.setup.iter().chain(&variant.setup).any(|step| step.process().is_some());
    let message = "cannot kill the `local` client unless `setup` starts it as a `process`: use `answer: lost`, and stop \
         the client yourself";
    found.reject_if(
        rule.of == Client::LOCAL && rule.kill.is_some() && !has_process,
        format!("{at}.kill"),
        message,
    );
}

/// True if the first exercise among the steps has an action with this number.
fn has_action(steps: &[Step], number: u32) -> bool {
    let actions = steps.iter().find_map(|step| match step {
        Step::Exercise(exercise) => Some(exercise.actions.len()),
        _ => None,
    });
    (1..=actions.unwrap_or_default()).contains(&(number as usize))
}

const ONLY_FOR_RULES: &str = "is only allowed in a `requests` step";

/// Checks an assertion on requests.
pub(super) fn check_assertion(
    assertion: &Assertion,
    spec: &ExperimentSpec,
    variant: &Variant,
    at: &str,
    found: &mut ProblemCollector<'_>,
) {
    let has_client =
        !spec.clients.is_empty() || variant.steps.iter().any(|one| matches!(one, Step::Requests(_)));
    let message =
        "needs a client behind the proxy: add a `requests` step, or list a client in `spec.clients`";
    found.reject_if(!has_client, at, message);
    let mut reject_if =
        |condition, field: &str, message: &str| found.reject_if(condition, format!("{at}{field}"), message);
    match assertion {
        Assertion::Resumes(settings) => {
            settings.matching.check(".match", &mut reject_if);
            reject_if(settings.matching.from_action.is_some(), ".match.fromAction", ONLY_FOR_RULES);
            let is_mixed = settings.is_of_watches()
                && settings.matching.verb.as_ref().is_none_or(|verbs| verbs.words().len() > 1);
            reject_if(
                is_mixed,
                ".match",
                "needs a `verb`: either only `watch`, or only verbs other than `watch`",
            );
            reject_if(
                settings.on_demand && !settings.is_of_watches(),
                ".onDemand",
                "is only allowed for watches",
            );
            reject_if(settings.count == 0, ".count", "must be at least 1");
            reject_if(settings.within.0.is_zero(), ".within", "must be longer than 0 s");
        }
        Assertion::AtMost(settings) => {
            settings.matching.check(".match", &mut reject_if);
            reject_if(settings.matching.from_action.is_some(), ".match.fromAction", ONLY_FOR_RULES);
            let is_unknown = settings.in_action.is_some_and(|action| !has_action(&variant.steps, action));
            reject_if(
                is_unknown,
                ".inAction",
                "must be the number of an action in the first `exercise` step, counted from 1",
            );
        }
        Assertion::WatchesReturn(settings) => {
            reject_if(settings.matching.from_action.is_some(), ".match.fromAction", ONLY_FOR_RULES);
            settings.matching.check(".match", &mut reject_if);
            reject_if(!settings.matching.allows("watch"), ".match.verb", "can never match a watch");
            reject_if(settings.within.0.is_zero(), ".within", "must be longer than 0 s");
        }
        Assertion::NoRetryStorm(settings) => {
            reject_if(settings.max.0 < 200, ".max", "must be at least 0.2/s")
        }
        Assertion::NoWritesWithoutLease(lease) => {
            let is_known = LEASES.contains(&lease.as_str())
                || spec.streams.get(lease).is_some_and(|stream| stream.lease.is_some())
                || Lock::parse(lease).is_some();
            let message = "must be a Lease (NAMESPACE/NAME), a `lease` stream, kube-controller-manager or kube-scheduler";
            reject_if(!is_known, "", message);
        }
        _ => {}
    }
}
