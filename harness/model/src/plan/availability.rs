//! Validates the assertions `available` and `recovers`, and extends them to the user's application.

use super::Plan;
use crate::{
    cluster::function::ClusterFunction,
    faults::{Step, counts},
    suite::{Assertion, Availability, ExperimentSpec, Variant},
    time::Span,
    yaml::ProblemCollector,
};

/// Checks that the assertion can be judged with the variant's steps.
pub(super) fn check(
    assertion: &Assertion,
    spec: &ExperimentSpec,
    variant: &Variant,
    at: &str,
    found: &mut ProblemCollector<'_>,
) {
    let Some(settings) = assertion.availability() else { return };
    let of = format!("{at}.of");
    let name = &variant.name;
    found.reject_if(settings.of.is_empty(), &of, "needs at least one function, for example [dns]");
    found.reject_if(
        settings.advisory && !settings.of.iter().all(|function| function.is_discovered()),
        format!("{at}.advisory"),
        "applies only to functions that recoup discovers, such as `workloads` and `add-ons`",
    );
    if let Some(stream) = &settings.stream {
        let at = format!("{at}.stream");
        found.reject_if(settings.of != [ClusterFunction::Applications], &at, "requires `of: [applications]`");
        found.reject_if(
            !spec.streams.contains_key(stream),
            &at,
            format!("spec.streams has no stream {stream:?}"),
        );
    }
    let tests_echo_pods = settings.stream.is_none() && settings.of.contains(&ClusterFunction::Applications);
    let message = "`applications` needs the probe `workload`: enable it under spec.probes";
    found.reject_if(tests_echo_pods && spec.probes.workload().is_none(), &of, message);
    let rejoins = settings.of.contains(&ClusterFunction::Rejoin);
    let faults = variant.steps.iter().filter(|step| counts(&variant.steps, step));
    if matches!(assertion, Assertion::Recovers(_)) {
        found.reject_if(
            settings.after_step.is_some(),
            format!("{at}.afterStep"),
            "is valid only in `available`",
        );
        found.reject_if(faults.clone().next().is_none(), at, format!("the variant {name:?} has no fault"));
        let message = format!("`rejoin` needs a fault with `on`, and the variant {name:?} has none");
        return found.reject_if(rejoins && faults.clone().all(|step| step.on().is_none()), &of, message);
    }
    if let Some(number) = settings.after_step {
        return check_overlap(settings, variant, number, at, found);
    }
    found.reject_if(rejoins, &of, "a node can only `rejoin` after the undo: use `recovers`");
    let needed = Span(settings.within.0 + Availability::PROOF.0);
    match faults.filter_map(Step::duration).min() {
        None => found
            .add(at, format!("the variant {name:?} has no fault with a duration (`for`): use `recovers`")),
        Some(shortest) => {
            let message = format!(
                "a fault of the variant {name:?} lasts only {shortest}, so its undo could repair the function \
                 within the budget: set `for` to at least {needed}, or shorten `within`"
            );
            found.reject_if(shortest < needed, format!("{at}.within"), message);
        }
    }
}

/// Checks that the other faults outlast the step with this number by the budget.
fn check_overlap(
    settings: &Availability,
    variant: &Variant,
    number: u32,
    at: &str,
    found: &mut ProblemCollector<'_>,
) {
    let at = format!("{at}.afterStep");
    let sustained = (1..).zip(&variant.steps).filter(|(_, step)| step.is_fault());
    let (own, others): (Vec<_>, Vec<_>) = sustained
        .filter_map(|(index, step)| Some((index, step.duration()?)))
        .partition(|(index, _)| *index == number);
    let ([(_, own)], Some(shortest)) = (&own[..], others.iter().map(|(_, duration)| *duration).min()) else {
        return found.add(
            at,
            "must be the number of a fault with a duration (`for`), and another such fault must exist",
        );
    };
    let needed = Span(own.0 + settings.within.0 + Availability::PROOF.0);
    let message = format!(
        "another fault lasts only {shortest}: set its `for` to at least {needed}, or shorten `within`"
    );
    found.reject_if(shortest < needed, at, message);
}

impl Plan {
    /// Whether the plan tests that a lost node rejoins the cluster.
    pub fn tests_rejoin(&self) -> bool {
        self.probed_functions().contains(&ClusterFunction::Rejoin)
    }

    /// Repeats the plan's assertions about `applications` for one of the user's streams. The application may
    /// depend on any function of the cluster, so it gets the longest budget.
    pub(super) fn availability_of(&self, stream: &str) -> Vec<Assertion> {
        let mut added = Vec::new();
        for assertion in &self.assertions {
            let mut copy = assertion.clone();
            let (Assertion::Available(settings) | Assertion::Recovers(settings)) = &mut copy else {
                continue;
            };
            if settings.function() == ClusterFunction::Applications && settings.stream.is_none() {
                let alike = self
                    .assertions
                    .iter()
                    .filter(|other| std::mem::discriminant(*other) == std::mem::discriminant(assertion));
                let budgets = alike.filter_map(Assertion::availability).map(|other| other.within);
                settings.within = budgets.fold(settings.within, Span::max);
                settings.stream = Some(stream.to_owned());
                added.push(copy);
            }
        }
        added
    }
}
