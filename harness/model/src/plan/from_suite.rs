//! Reads a suite file into plans, one per variant, and reports all problems at once.

use super::{Plan, Turns, bounds, check, predict};
use crate::{
    cluster::{configuration::Configuration, topology::PROFILES},
    faults::{Apply, Step, Target},
    limits,
    probes::ProbeSpecs,
    similar::choices,
    streams::{self, StreamSpec},
    suite::{
        self, Assertion, Expected, ExperimentFile, Flags, Metadata, Milestone, Since, Variant, When, Within,
        WorkloadSpec,
    },
    time::Span,
    yaml::{self, Document, Problem, ProblemCollector, SuiteError},
};

/// Parses a suite file, or returns all its problems. Each YAML document in the file is one experiment.
pub fn load(file: &str, text: &str) -> Result<Vec<Plan>, SuiteError> {
    let mut plans = Vec::<Plan>::new();
    let mut problems = Vec::new();
    let mut room = limits::EXPERIMENTS;
    for mut document in yaml::documents(file, text)? {
        let Some(left) = room.checked_sub(document.items("spec.variants")) else {
            let message = format!("the file has more than the limit of {} variants", limits::EXPERIMENTS);
            return Err(document.problem("spec.variants", message).into());
        };
        room = left;
        match read(&mut document).and_then(|read| plans_of(&read, &document)) {
            Ok(more) => {
                let twice = more.iter().find(|new| plans.iter().any(|old| old.id == new.id));
                let message =
                    |twice: &Plan| format!("an earlier document already defines the experiment {}", twice.id);
                problems.extend(twice.map(|twice| document.problem("metadata.name", message(twice))));
                plans.extend(more.into_iter().map(|plan| resolved(plan, file)));
            }
            Err(SuiteError(more)) => problems.extend(more),
        }
        if problems.len() > limits::PROBLEMS {
            break;
        }
    }
    SuiteError::check(problems)?;
    Ok(plans)
}

/// Resolves the plan's relative paths against the directory of `file`, and replaces the names of `lease`
/// streams with the Leases that they read.
pub(super) fn resolved(mut plan: Plan, file: &str) -> Plan {
    streams::resolve_paths(&mut plan.declared, file);
    if suite::is_kind_config(&plan.profile) {
        plan.profile = suite::beside(file, &plan.profile);
    }
    let mut resolve = |lease: &mut String| *lease = plan.lease_named(lease).unwrap_or_else(|| lease.clone());
    plan.steps = plan.steps.iter().map(|step| step.with_leases(&mut resolve)).collect();
    for path in plan.applies_mut().flat_map(Apply::paths_mut) {
        *path = suite::beside(file, path);
    }
    for process in plan.setup.iter_mut().filter_map(suite::SetupStep::process_mut) {
        process.dir = suite::beside(file, &process.dir);
    }
    plan
}

/// Deserializes an experiment, or returns a problem for every invalid field.
fn read(document: &mut Document<'_>) -> Result<ExperimentFile, SuiteError> {
    document.expect_kind("Experiment")?;
    document.allow_bare_words(&["steps", "assertions", "expects"])?;
    document.read().map_err(|first| {
        if document.cause().is_some() {
            return first.into();
        }
        let mut problems = document.words_without_value::<When>("when");
        problems.extend(document.words_without_value::<Target>("on"));
        problems.extend(document.words_without_value::<Since>("since"));
        problems.extend(document.words_without_value::<crate::faults::WatchFault>("watches"));
        if problems.is_empty() {
            problems.push(first);
            check_parts(document, &mut problems);
        }
        SuiteError(problems)
    })
}

/// Checks an experiment and returns the plans of its variants.
fn plans_of(read: &ExperimentFile, document: &Document<'_>) -> Result<Vec<Plan>, SuiteError> {
    let mut found = ProblemCollector::new(document);
    bounds::check(read, &mut found);
    SuiteError::check(found.into_problems())?;
    let mut found = ProblemCollector::new(document);
    check_spec(read, &mut found);
    let spec = &read.spec;
    for (v, variant) in spec.variants.iter().enumerate() {
        if found.is_full() {
            break;
        }
        let at = format!("spec.variants[{v}]");
        check::name(&variant.name, &format!("{at}.name"), &mut found);
        let twice = spec.variants[..v].iter().any(|earlier| earlier.name == variant.name);
        found.reject_if(twice, format!("{at}.name"), format!("duplicate variant {:?}", variant.name));
        check::flags(&variant.flags, &format!("{at}.flags"), &mut found);
        check::variant(spec, variant, &at, &mut found);
        suite::check(&spec.expects, &variant.expects, &format!("{at}.expects"), &mut found);
        super::state::check(spec, variant, &at, &mut found);
        check_predicted(read, variant, &at, &mut found);
        variant.gameday.iter().for_each(|game| game.check(spec, variant, &at, &mut found));
    }
    SuiteError::check(found.into_problems())?;
    Ok(spec.variants.iter().map(|variant| plan(read, variant)).collect())
}

/// Deserializes each section separately to find all problems, because serde stops at the first error.
pub(super) fn check_parts(document: &Document<'_>, problems: &mut Vec<Problem>) {
    fn list<T: serde::de::DeserializeOwned>(
        document: &Document<'_>,
        path: &str,
        problems: &mut Vec<Problem>,
    ) {
        let found = (0..document.items(path)).filter_map(|n| document.check::<T>(&format!("{path}[{n}]")));
        // The first problem is found twice.
        problems.extend(found.take((limits::PROBLEMS + 2).saturating_sub(problems.len())));
    }
    problems.extend(document.check::<Metadata>("metadata"));
    problems.extend(document.check::<ProbeSpecs>("spec.probes"));
    let streams = document.entries("spec.streams").take(limits::ENTRIES);
    problems.extend(streams.filter_map(|stream| document.check::<StreamSpec>(stream)));
    for span in ["spec.baseline", "spec.stable", "spec.observe"] {
        problems.extend(document.check::<Span>(span));
    }
    let variants = (0..document.items("spec.variants")).map(|v| format!("spec.variants[{v}]"));
    for at in variants.chain(["spec".to_owned()]) {
        if problems.len() > limits::PROBLEMS + 1 {
            return;
        }
        problems.extend(document.check::<WorkloadSpec>(&format!("{at}.workload")));
        list::<suite::SetupStep>(document, &format!("{at}.setup"), problems);
        list::<Step>(document, &format!("{at}.steps"), problems);
        list::<Milestone>(document, &format!("{at}.milestones"), problems);
        list::<Assertion>(document, &format!("{at}.assertions"), problems);
        list::<Expected>(document, &format!("{at}.expects"), problems);
    }
}

/// Checks the fields that all variants share.
fn check_spec(read: &ExperimentFile, found: &mut ProblemCollector<'_>) {
    found.check_header(&read.api_version, &read.kind, "Experiment");
    match read.metadata.name.split_once('/') {
        Some((area, experiment)) => {
            check::name(area, "metadata.name", found);
            check::name(experiment, "metadata.name", found);
        }
        None => {
            found.add("metadata.name", "must have the form AREA/EXPERIMENT, for example etcd/leader-loss")
        }
    }
    let spec = &read.spec;
    let empty = spec.hypothesis.trim().is_empty();
    found.reject_if(empty, "spec.hypothesis", "is empty: describe the expected behaviour");
    let message = format!("unknown profile {:?}; {}", spec.profile, choices(&spec.profile, PROFILES));
    let is_known = PROFILES.contains(&spec.profile.as_str()) || suite::is_kind_config(&spec.profile);
    found.reject_if(!is_known, "spec.profile", message);
    found.reject_if(spec.workload.replicas == 0, "spec.workload.replicas", "must be at least 1");
    for (field, span) in [("stable", spec.stable), ("observe", spec.observe)] {
        found.reject_if(span.0.is_zero(), format!("spec.{field}"), "must be longer than 0 s");
    }
    check::setup(&spec.setup, "spec", found);
    check::flags(&spec.flags, "spec.flags", found);
    suite::check(&[], &spec.expects, "spec.expects", found);
    super::clients::check(spec, found);
    super::state::check_names(&spec.canaries, "spec.canaries", found);
    check::probes(spec, found);
    streams::check(&spec.streams, "spec.streams.", found);
    found.reject_if(spec.variants.is_empty(), "spec.variants", "at least one variant is required");
}

/// Checks that there is a formula for every `within: predicted`.
fn check_predicted(read: &ExperimentFile, variant: &Variant, at: &str, found: &mut ProblemCollector<'_>) {
    let plan = plan(read, variant);
    let replaced = |name: &str| variant.milestones.iter().any(|milestone| milestone.name == name);
    let common = read.spec.milestones.iter().enumerate().filter(|(_, milestone)| !replaced(&milestone.name));
    let common = common.map(|(n, milestone)| (format!("spec.milestones[{n}]"), milestone));
    let own = variant.milestones.iter().enumerate();
    let own = own.map(|(n, milestone)| (format!("{at}.milestones[{n}]"), milestone));
    for (at, milestone) in common.chain(own) {
        let missing = milestone.within == Some(Within::Predicted) && !predict::has_formula(&plan, milestone);
        let name = &variant.name;
        let later = if plan.counts_from_later_step(milestone) {
            ", because it is measured from a later fault"
        } else {
            ""
        };
        let message = format!(
            "recoup has no formula to predict this milestone in the variant {name:?}{later}: set `within` to a \
             duration or to `none`"
        );
        found.reject_if(missing, format!("{at}.within"), message);
    }
}

/// Sets missing budgets to `predicted` if there is a prediction with default settings.
fn with_budgets(mut plan: Plan) -> Plan {
    let usual = predict::predict(&plan, &Configuration::documented(predict::DEFAULT_MINOR, 3));
    let is_foreign = |step: &Step| matches!(step, Step::KillPods(kill) if !kill.is_predictable());
    let kills_others = plan.steps.iter().any(is_foreign);
    let is_game = plan.gameday.is_some();
    for milestone in &mut plan.milestones {
        milestone.within = match milestone.within {
            None if kills_others && milestone.when == When::Replaced => None,
            None if usual.contains_key(&milestone.name) && !is_game => Some(Within::Predicted),
            None | Some(Within::Unlimited) => None,
            given => given,
        };
    }
    plan
}

/// Builds the plan of a variant, merged with the fields that all variants share.
fn plan(read: &ExperimentFile, variant: &Variant) -> Plan {
    let spec = &read.spec;
    let id = match (spec.variants.len(), variant.name.as_str()) {
        (1, "default") => read.metadata.name.clone(),
        _ => format!("{}/{}", read.metadata.name, variant.name),
    };
    with_budgets(Plan {
        trial: 1,
        id,
        hypothesis: spec.hypothesis.trim().to_owned(),
        smoke: variant.smoke,
        turns: variant.for_each.map(Turns::all),
        profile: spec.profile.clone(),
        setup: spec.setup.iter().chain(&variant.setup).cloned().collect(),
        workload: variant.workload.unwrap_or(spec.workload),
        state: super::state::merged(spec, variant),
        probes: spec.probes,
        declared: spec.streams.clone(),
        clients: spec.clients.clone(),
        flags: merged_flags(&spec.flags, &variant.flags),
        kube_proxy_mode: variant.kube_proxy_mode,
        baseline: spec.baseline,
        stable: spec.stable,
        observe: spec.observe,
        until_reached: spec.until_reached,
        steps: variant.steps.clone(),
        milestones: merged_milestones(&spec.milestones, &variant.milestones),
        assertions: spec
            .assertions
            .iter()
            .chain(&variant.assertions)
            .flat_map(Assertion::per_function)
            .collect(),
        expects: Some(spec.expects.iter().chain(&variant.expects).cloned().collect()),
        gameday: variant.gameday.clone(),
        ..Plan::default()
    })
}

/// Merges milestones. A variant's milestone replaces the common milestone with the same name, or is appended.
fn merged_milestones(common: &[Milestone], own: &[Milestone]) -> Vec<Milestone> {
    let named =
        |list: &[Milestone], name: &str| list.iter().find(|milestone| milestone.name == name).cloned();
    let replaced =
        common.iter().map(|milestone| named(own, &milestone.name).unwrap_or_else(|| milestone.clone()));
    let added = own.iter().filter(|milestone| named(common, &milestone.name).is_none()).cloned();
    replaced.chain(added).collect()
}

/// The common flags, overridden by the variant's own.
fn merged_flags(common: &Flags, own: &Flags) -> Flags {
    let mut all = common.clone();
    for (pod, flags) in own {
        all.entry(*pod).or_default().extend(flags.clone());
    }
    all
}
