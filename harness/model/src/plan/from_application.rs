//! Loads Application files and adds their contents to plans.

use super::{
    App, Plan, bounds, check,
    from_suite::{check_parts, resolved},
};
use crate::{
    faults::{Effect, ExerciseAction},
    streams::{self, is_declared},
    suite::{
        ApplicationFile, ApplicationSpec, Assertion, ExperimentSpec, Gap, SetupStep, Share, Slowdown,
        Variant, variant_key,
    },
    time::Span,
    yaml::{self, ProblemCollector, SuiteError},
};

/// An application and an experiment declare a stream with the same name.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "the application declares the stream {stream}, but the experiment {experiment} has a stream of this name \
     too: rename the stream in the Application file"
)]
pub struct StreamConflictError {
    /// The name of the stream.
    pub stream: String,
    /// The id of the experiment.
    pub experiment: String,
}

impl ApplicationFile {
    /// Parses an Application file, or returns all its problems. Relative paths in the file are resolved
    /// against the directory of `file`.
    pub fn load(file: &str, text: &str) -> Result<ApplicationFile, SuiteError> {
        let mut document = yaml::only_document(file, text)?;
        document.expect_kind("Application")?;
        document.allow_bare_words(&["assertions"])?;
        let mut read: ApplicationFile = document.read().map_err(|first| {
            let mut problems = vec![first];
            if document.cause().is_none() {
                check_parts(&document, &mut problems);
            }
            SuiteError::check(problems.clone()).err().unwrap_or(SuiteError(problems))
        })?;
        let mut found = ProblemCollector::new(&document);
        bounds::value(&serde_json::to_value(&read.spec).unwrap_or_default(), "spec", "spec", &mut found);
        SuiteError::check(found.into_problems())?;
        let mut found = ProblemCollector::new(&document);
        found.check_header(&read.api_version, &read.kind, "Application");
        check::name(&read.metadata.name, "metadata.name", &mut found);
        check_spec(&read.spec, &mut found);
        SuiteError::check(found.into_problems())?;
        let parts =
            resolved(Plan { setup: read.spec.setup, declared: read.spec.streams, ..Plan::default() }, file);
        read.spec.setup = parts.setup;
        read.spec.streams = parts.declared;
        Ok(read)
    }

    /// Adds the application's setup, streams and assertions to `plan`.
    ///
    /// # Errors
    /// Fails if the application and the plan declare a stream with the same name.
    pub fn add_to_plan(&self, plan: &mut Plan) -> Result<(), StreamConflictError> {
        let ApplicationSpec { setup, streams, mut assertions, .. } = self.spec.clone();
        if let Some(name) = streams.keys().find(|name| plan.declared.contains_key(*name)) {
            return Err(StreamConflictError { stream: name.clone(), experiment: plan.id.clone() });
        }
        let availability: Vec<Assertion> =
            streams.keys().flat_map(|name| plan.availability_of(name)).collect();
        // No application serves without any node, so it only has to recover.
        if plan.causes(Effect::takes_cluster) {
            assertions.clear();
        }
        assertions.extend(availability);
        let first = plan.assertions.len();
        plan.app = Some(App {
            name: self.metadata.name.clone(),
            setup: setup.len(),
            streams: streams.keys().cloned().collect(),
            assertions: first..first + assertions.len(),
        });
        plan.setup.splice(..0, setup);
        let loses_node: bool = plan.causes(Effect::halts_node);
        for mut assertion in assertions {
            if let Assertion::Gap(gap) = &assertion {
                plan.observe = plan.observe.max(Span(gap.restart.unwrap_or(gap.max).0 + plan.stable.0));
            }
            // Ignore requests sent from the failed node. They fail regardless of the application's health.
            if let Assertion::Gap(Gap { of, .. })
            | Assertion::Succeeds(Share { of, .. })
            | Assertion::Slowdown(Slowdown { of, .. }) = &mut assertion
                && let Some((name, stream)) = streams.iter().find(|(name, _)| of.names_all_of(name))
                && loses_node
                && stream.is_from_workers()
            {
                of.0 = format!("{name}/@others");
            }
            plan.assertions.push(assertion);
        }
        let three_attempts = streams.values().filter_map(|stream| Some(Span(stream.period?.0 * 3)));
        plan.baseline = three_attempts.fold(plan.baseline, Span::max);
        plan.declared.extend(streams);
        Ok(())
    }
}

fn check_spec(spec: &ApplicationSpec, found: &mut ProblemCollector<'_>) {
    let applies = spec.setup.iter().any(|step| matches!(step, SetupStep::Apply(_)));
    let message = "has nothing to test: add `setup` with an `apply`, or `streams`";
    found.reject_if(!applies && spec.streams.is_empty(), "spec", message);
    check::setup(&spec.setup, "spec", found);
    streams::check(&spec.streams, "spec.streams.", found);
    let mut reject_if = |condition, field: &str, message: &str| found.reject_if(condition, field, message);
    ExerciseAction::check_all(spec.exercise.as_deref().unwrap_or_default(), "spec.exercise", &mut reject_if);
    for (n, pods) in spec.pods.iter().enumerate() {
        pods.check(&format!("spec.pods[{n}]"), &mut reject_if);
        reject_if(
            pods.holder_of.is_some(),
            &format!("spec.pods[{n}].holderOf"),
            "is only allowed in a step: select all replicas here",
        );
    }
    for (n, name) in spec.accepted.iter().enumerate() {
        check::name(name, &format!("spec.accepted[{n}]"), found);
    }
    for (name, stream) in &spec.streams {
        let message = "is only allowed in an Experiment, because an Application has no steps";
        found.reject_if(stream.fails_at_first, format!("spec.streams.{name}.failsAtFirst"), message);
    }
    let experiment = ExperimentSpec { streams: spec.streams.clone(), ..ExperimentSpec::default() };
    for (n, one) in spec.assertions.iter().enumerate() {
        let at = format!("spec.assertions[{n}]");
        let holds_always = matches!(
            one,
            Assertion::Gap(_)
                | Assertion::Succeeds(_)
                | Assertion::Slowdown(_)
                | Assertion::SameHolder(_)
                | Assertion::OldHolderStaysOut(_)
        );
        if holds_always && one.patterns().iter().all(|of| is_declared(&of.0) && !of.0.starts_with('*')) {
            check::assertion(one, &experiment, &Variant::default(), &at, found);
        } else {
            let message = "is only allowed in an Experiment: an Application can only assert `gap`, `succeeds`, \
                           `slowdown`, `sameHolder` or `oldHolderStaysOut` on its own streams";
            found.add(format!("{at}.{}", variant_key(one)), message);
        }
    }
}
