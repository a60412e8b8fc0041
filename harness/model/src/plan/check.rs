//! Validation of suite files beyond what the schema can express.

use std::collections::BTreeSet;

use crate::{
    cluster::{
        lock::Lock,
        metrics,
        observation::LEASES,
        topology::{Node, NodeRole},
    },
    faults::{Effect, LoadStep, Step, Target, WaitFor, counts},
    probes::{Stream, functions},
    similar::choices,
    streams,
    suite::{
        Assertion, ExperimentSpec, Flags, HoldsUpTo, Mesh, MeshChange, Milestone, Pattern, SetupStep, Since,
        Variant, When, Window, Within, variant_key,
    },
    time::Span,
    yaml::ProblemCollector,
};

const ZERO: &str = "must be longer than 0 s";

pub(crate) use crate::suite::names::name;

/// Checks that probe durations are positive, and that the baseline is long enough.
pub(crate) fn probes(spec: &ExperimentSpec, found: &mut ProblemCollector<'_>) {
    let probes = spec.probes.all();
    for (probe, given) in &probes {
        for (field, span) in [("period", given.period), ("timeout", given.timeout), ("slow", given.slow)] {
            let zero = span.is_some_and(|span| span.0.is_zero());
            found.reject_if(zero, format!("spec.probes.{}.{field}", probe.key), ZERO);
        }
    }
    let periods = probes.iter().filter_map(|(probe, given)| Some(probe.rate_with(*given)?.period));
    for (name, stream) in &spec.streams {
        let message = format!(
            "is too long for a baseline of {}: the baseline must last at least three periods",
            spec.baseline
        );
        let is_long = stream.period.is_some_and(|period| period.0 * 3 > spec.baseline.0);
        found.reject_if(is_long, format!("spec.streams.{name}.period"), message);
    }
    let Some(fastest) = periods.chain(spec.streams.values().map(|stream| stream.rate().period)).min() else {
        return found.add(
            "spec.probes",
            "all probes are disabled, so nothing can be measured: enable a probe or add a stream",
        );
    };
    let baseline = spec.baseline;
    let needed = Span(fastest.0 * 30);
    let message = format!("{baseline} is too short: 30 samples of the fastest probe take {needed}");
    found.reject_if(baseline < needed, "spec.baseline", message);
}

/// Checks that flag names and values can be written into a manifest without quoting.
pub(crate) fn flags(flags: &Flags, at: &str, found: &mut ProblemCollector<'_>) {
    for (pod, args) in flags {
        let at = format!("{at}.{}", pod.process());
        found.reject_if(
            args.is_empty(),
            &at,
            "has no flags: add one, for example leader-elect-lease-duration: 30s",
        );
        for (flag, value) in args {
            let at = format!("{at}.{flag}");
            let message = format!("{flag:?}: use letters, digits and -, without leading dashes");
            let allowed = flag.chars().all(|c| c.is_ascii_alphanumeric() || c == '-');
            found.reject_if(!allowed || flag.is_empty() || flag.starts_with('-'), &at, message);
            let message = format!("{value:?}: use letters, digits and -_./:=,@%+, without a : at the end");
            let allowed = value.chars().all(|c| c.is_ascii_alphanumeric() || "-_./:=,@%+".contains(c));
            found.reject_if(!allowed || value.ends_with(':'), &at, message);
        }
    }
}

/// Checks the setup of an experiment or a variant.
pub(crate) fn setup(steps: &[SetupStep], at: &str, found: &mut ProblemCollector<'_>) {
    for (n, step) in steps.iter().enumerate() {
        step.check(&mut |condition, field, message| {
            found.reject_if(condition, format!("{at}.setup[{n}]{field}"), message)
        });
        let is_second =
            step.process().is_some() && steps[..n].iter().any(|earlier| earlier.process().is_some());
        found.reject_if(
            is_second,
            format!("{at}.setup[{n}].process"),
            "only one `process` is allowed, because there is only one `local` client",
        );
    }
}

/// Checks that the milestone of the `waitFor` step at `index` exists, and is measured from an earlier step.
fn awaited(
    wait: &WaitFor,
    index: usize,
    spec: &ExperimentSpec,
    variant: &Variant,
    at: &str,
    found: &mut ProblemCollector<'_>,
) {
    let all = variant.milestones.iter().chain(&spec.milestones);
    let name = &wait.milestone;
    let field = format!("{at}.milestone");
    let Some(milestone) = all.clone().find(|one| one.name == *name) else {
        let names: Vec<&str> = all.map(|one| one.name.as_str()).collect();
        return found.add(field, format!("unknown milestone {name:?}; {}", choices(name, &names)));
    };
    let is_earlier = match milestone.since {
        Since::Fault => variant.steps[..index].iter().any(Step::is_fault),
        Since::Step(number) => number as usize <= index,
        Since::Undo => false,
    };
    found.reject_if(
        !is_earlier,
        &field,
        format!("{name:?} must be measured from an earlier step: write `since: {{step: N}}`"),
    );
    if let Some(Within::Span(budget)) = milestone.within {
        let message = format!("{} is shorter than the milestone's budget, {budget}", wait.within);
        found.reject_if(wait.within < budget, format!("{at}.within"), message);
    }
    found.reject_if(
        spec.until_reached,
        at,
        "cannot be used with `untilReached`, which undoes all faults at once",
    );
}

/// Checks the steps, milestones and assertions of a variant.
pub(crate) fn variant(spec: &ExperimentSpec, variant: &Variant, at: &str, found: &mut ProblemCollector<'_>) {
    // A variant with only `wait`, `exercise` and `change` steps observes the undisturbed cluster.
    let observes = spec.milestones.is_empty()
        && variant.milestones.is_empty()
        && !variant.steps.is_empty()
        && variant
            .steps
            .iter()
            .all(|step| matches!(step, Step::Wait(_) | Step::Exercise(_) | Step::Change(_)));
    if !observes && !variant.steps.iter().any(Step::is_fault) {
        let keys = Step::KEYS
            .iter()
            .filter(|key| !["change", "deletePods", "exercise", "wait", "waitFor"].contains(key));
        let keys = keys.copied().collect::<Vec<_>>().join(", ");
        found.add(format!("{at}.steps"), format!("a variant needs at least one of these steps: {keys}"));
    }
    for (n, one) in variant.steps.iter().enumerate() {
        step(one, &variant.steps[..n], &format!("{at}.steps[{n}]"), found);
        one.with_leases(&mut |lease| {
            let is_stream = spec.streams.get(lease).is_some_and(|stream| stream.lease.is_some());
            let is_lease = Lock::parse(lease).is_some_and(|lock| {
                lease.matches('/').count() == 1 || (!lock.is_lease() && matches!(one, Step::Requests(_)))
            });
            let message = format!(
                "holderOf: {lease:?} is neither a `lease` stream nor a Lease in the form NAMESPACE/NAME"
            );
            found.reject_if(!is_stream && !is_lease, format!("{at}.steps[{n}].{}", one.key()), message);
        });
        if let Step::Requests(rule) = one {
            super::clients::check_kill(rule, spec, variant, &format!("{at}.steps[{n}].requests"), found);
            super::clients::check_action(
                rule,
                &variant.steps[n..],
                &format!("{at}.steps[{n}].requests"),
                found,
            );
        }
        if let Step::WaitFor(wait) = one {
            awaited(wait, n, spec, variant, &format!("{at}.steps[{n}].waitFor"), found);
        }
    }
    setup(&variant.setup, at, found);
    super::turns::check(variant, at, found);
    let none = variant.workload.is_some_and(|own| own.replicas == 0);
    found.reject_if(none, format!("{at}.workload.replicas"), "must be at least 1");
    let without = variant.workload.unwrap_or(spec.workload).ingress.is_none();
    let uses = spec.probes.ingress().is_some()
        || variant.steps.iter().any(|step| matches!(step, Step::SlowRequests(_)));
    let message = "is required for requests through the ingress controller, for example `ingress: reload`";
    found.reject_if(uses && without, format!("{at}.workload.ingress"), message);
    let milestones = [(&spec.milestones, "spec"), (&variant.milestones, at)];
    let assertions = [(&spec.assertions, "spec"), (&variant.assertions, at)];
    let nothing = milestones.iter().all(|(list, _)| list.is_empty());
    let nothing = nothing && assertions.iter().all(|(list, _)| list.is_empty());
    let nothing =
        nothing && !variant.steps.iter().any(|step| matches!(step, Step::Exercise(_) | Step::Change(_)));
    let nothing = nothing && !super::state::merged(spec, variant).is_enforced();
    found.reject_if(nothing, at, "has no milestone and no assertion: add at least one");
    for (list, at) in milestones {
        for (n, one) in list.iter().enumerate() {
            let at = format!("{at}.milestones[{n}]");
            let twice = list[..n].iter().any(|earlier| earlier.name == one.name);
            found.reject_if(twice, format!("{at}.name"), format!("duplicate milestone {:?}", one.name));
            milestone(one, spec, variant, &at, found);
        }
    }
    for (list, at) in assertions {
        for (n, one) in list.iter().enumerate() {
            assertion(one, spec, variant, &format!("{at}.assertions[{n}]"), found);
        }
    }
}

fn step(step: &Step, earlier: &[Step], at: &str, found: &mut ProblemCollector<'_>) {
    let at = format!("{at}.{}", step.key());
    let fault = step.fault();
    fault.check(&mut |condition, field, message| found.reject_if(condition, format!("{at}{field}"), message));
    found.reject_if(fault.duration().is_some_and(|duration| duration.0.is_zero()), format!("{at}.for"), ZERO);
    let none = fault.on().is_some() && fault.count() == 0;
    found.reject_if(none, format!("{at}.count"), "must be at least 1");
    let is_load = |step: &Step| step.has(|effect| *effect == Effect::RequestLoad);
    let second = is_load(step) && earlier.iter().any(is_load);
    found.reject_if(
        second,
        &at,
        "only one `load`, `services` or `slowRequests` step is allowed; a `load` can mix all kinds of requests",
    );
    match fault.on() {
        Some(Target::SameAs(number)) => {
            let same = (*number as usize).checked_sub(1).and_then(|index| earlier.get(index));
            let message = format!("step {number} is not an earlier fault (steps are counted from 1)");
            found.reject_if(!same.is_some_and(Step::is_fault), format!("{at}.on.sameAs"), message);
        }
        Some(Target::NodeOf(pods)) => pods.check(".on.nodeOf", &mut |condition, field, message| {
            found.reject_if(condition, format!("{at}{field}"), message);
        }),
        Some(Target::LeaseHolder(lease)) => known_lease(lease, &format!("{at}.on.leaseHolder"), found),
        _ => {}
    }
}

fn milestone(
    one: &Milestone,
    spec: &ExperimentSpec,
    variant: &Variant,
    at: &str,
    found: &mut ProblemCollector<'_>,
) {
    found.reject_if(one.name.trim().is_empty(), format!("{at}.name"), "must not be empty");
    if let (Some(least), Some(Within::Span(within))) = (one.at_least, one.within) {
        let message = format!("{least} is longer than `within`, {within}");
        found.reject_if(least > within, format!("{at}.atLeast"), message);
    }
    if let Since::Step(number) = one.since {
        let step = (number as usize).checked_sub(1).and_then(|index| variant.steps.get(index));
        let name = &variant.name;
        let message =
            format!("step {number} of the variant {name:?} is not a fault (steps are counted from 1)");
        let acts = |step: &Step| step.is_fault() || matches!(step, Step::DeletePods(_));
        found.reject_if(!step.is_some_and(acts), format!("{at}.since.step"), message);
        let message = "cannot be used with `untilReached`, which may undo the faults before this step";
        found.reject_if(spec.until_reached, format!("{at}.since.step"), message);
    }
    if one.before_undo {
        let at = format!("{at}.beforeUndo");
        found.reject_if(one.since == Since::Undo, &at, "cannot be used with `since: undo`");
        let message = format!("the variant {:?} has no fault with a duration (`for`)", variant.name);
        found.reject_if(variant.steps.iter().all(|step| step.duration().is_none()), &at, message);
    }
    let at = format!("{at}.when");
    let deletes = variant.steps.iter().any(|step| matches!(step, Step::DeletePods(_) | Step::Drain(_)));
    let message = format!("the variant {:?} has no `deletePods` or `drain` step", variant.name);
    found.reject_if(one.when == When::Deleted && !deletes, &at, message);
    let message = format!(
        "the variant {:?} has no `drain` step, and no `killPods` step with a grace period",
        variant.name
    );
    found.reject_if(
        one.when == When::Gone && !variant.steps.iter().any(Step::ends_pods_gracefully),
        &at,
        message,
    );
    if let When::NewHolder(lease) = &one.when
        && !LEASES.contains(&lease.as_str())
    {
        return declared_lease(lease, spec, &at, found);
    }
    if let Some(pattern) = one.pattern() {
        matches_something(&pattern, spec, &at, found);
    }
}

pub(super) fn assertion(
    one: &Assertion,
    spec: &ExperimentSpec,
    variant: &Variant,
    at: &str,
    found: &mut ProblemCollector<'_>,
) {
    let at = format!("{at}.{}", variant_key(one));
    let lasts = variant.steps.iter().any(|step| counts(&variant.steps, step) && step.duration().is_some());
    let instant = format!("the variant {:?} has no fault with a duration (`for`)", variant.name);
    match one {
        Assertion::Available(_) | Assertion::Recovers(_) => {
            return super::availability::check(one, spec, variant, &at, found);
        }
        Assertion::Fails(share) | Assertion::Succeeds(share) => {
            let message = format!("{} is not between 0 and 1", share.share);
            found.reject_if(!(0.0..=1.0).contains(&share.share), format!("{at}.share"), message);
            found.reject_if(!lasts && matches!(one, Assertion::Fails(_)), &at, instant);
        }
        Assertion::Slowdown(settings) => {
            let given = [("p50", settings.p50), ("p90", settings.p90), ("p99", settings.p99)];
            let none = given.iter().all(|(_, factor)| factor.is_none());
            found.reject_if(none, &at, "needs at least one of p50, p90 and p99, for example `p90: 3x`");
            let before = settings.during == Window::Before;
            found.reject_if(before, format!("{at}.during"), "must be `during` or `after`");
            for (key, factor) in given {
                let quicker = factor.is_some_and(|factor| factor.0 < 100);
                found.reject_if(quicker, format!("{at}.{key}"), "must be at least 1x");
            }
        }
        Assertion::MetricMoves(settings) => {
            let names: Vec<&str> = metrics::of(settings.component).map(|metric| metric.name).collect();
            let process = settings.component.process();
            let metric = settings.metric.as_str();
            let message = format!("{process} has no metric {metric:?}; {}", choices(metric, &names));
            found.reject_if(!names.contains(&metric), format!("{at}.metric"), message);
            found.reject_if(settings.at_least.0 <= 100, format!("{at}.atLeast"), "must be more than 1x");
        }
        Assertion::SameHolder(lease) | Assertion::OldHolderStaysOut(lease)
            if !LEASES.contains(&lease.as_str()) =>
        {
            return declared_lease(lease, spec, &at, found);
        }
        Assertion::Gap(gap) => {
            let message = "needs a `max` above 0s, because one stream may fail between two attempts of the other streams";
            found.reject_if(gap.together && gap.max.0.is_zero(), format!("{at}.together"), message);
            found.reject_if(
                gap.partial.is_some_and(|partial| partial < gap.max),
                format!("{at}.partial"),
                "must not be shorter than `max`",
            );
            let is_shorter = gap.restart.is_some_and(|restart| restart < gap.max);
            found.reject_if(is_shorter, format!("{at}.restart"), "must not be shorter than `max`");
        }
        Assertion::NoReplacementDuringFault(_) => found.reject_if(!lasts, &at, instant),
        Assertion::Mesh(Mesh { expect: MeshChange::OnlyZones }) => {
            let cuts = variant.steps.iter().any(|step| matches!(step.on(), Some(Target::Zones(_))));
            found.reject_if(!cuts, &at, "needs a `drop` step with `between`");
        }
        Assertion::ComesBack(settings) => {
            let ends = |step: &Step| step.has(|effect| matches!(effect, Effect::Ends { .. }));
            let message = format!("the variant {:?} does not send KILL or TERM to any process", variant.name);
            found.reject_if(!variant.steps.iter().any(ends), &at, message);
            found.reject_if(settings.within.0.is_zero(), format!("{at}.within"), ZERO);
        }
        Assertion::HoldsUpTo(settings) => holds_up_to(settings, variant, &at, found),
        Assertion::Growth(_) => {
            let creates = variant.steps.iter().any(|step| matches!(step, Step::Services(_)));
            found.reject_if(!creates, &at, format!("the variant {:?} has no `services` step", variant.name));
        }
        Assertion::NoRetries(_) => {
            let sends = variant.steps.iter().any(|step| matches!(step, Step::SlowRequests(_)));
            found.reject_if(
                !sends,
                &at,
                format!("the variant {:?} has no `slowRequests` step", variant.name),
            );
        }
        Assertion::Unchanged(settings) => {
            found.reject_if(
                settings.of.is_empty(),
                format!("{at}.of"),
                "needs at least one kind, for example [shop/secrets]",
            );
        }
        Assertion::WatchesReturn(_)
        | Assertion::Resumes(_)
        | Assertion::NoRetryStorm(_)
        | Assertion::AtMost(_)
        | Assertion::NoPanic(_)
        | Assertion::NoWritesWithoutLease(_) => {
            super::clients::check_assertion(one, spec, variant, &at, found);
        }
        Assertion::Drained(settings) => {
            let other = !settings.of.0.starts_with("workload/service/");
            found.reject_if(other, format!("{at}.of"), "must select workload/service streams");
            let leaves = |step: &Step| matches!(step, Step::Unready(_) | Step::DeletePods(_));
            let message = format!("the variant {:?} has neither `unready` nor `deletePods`", variant.name);
            found.reject_if(!variant.steps.iter().any(leaves), &at, message);
        }
        Assertion::Balance(streams) => {
            let other = !streams.0.starts_with("workload/service/");
            found.reject_if(other, &at, "must select workload/service streams");
            let workload = variant.workload.unwrap_or(spec.workload);
            found.reject_if(workload.replicas < 2, &at, "needs at least 2 replicas in `workload.replicas`");
        }
        _ => {}
    }
    for pattern in one.patterns() {
        let name = pattern.0.split('/').next().unwrap_or_default();
        let message = format!(
            "{name} has `failsAtFirst`, so assertions cannot use it: use a milestone, for example \
             `when: {{succeeds: {name}}}`"
        );
        found.reject_if(spec.streams.get(name).is_some_and(|stream| stream.fails_at_first), &at, message);
        matches_something(&pattern, spec, &at, found);
    }
}

/// Checks that the variant's load reaches the asserted rate, and that the variant has no other fault.
fn holds_up_to(settings: &HoldsUpTo, variant: &Variant, at: &str, found: &mut ProblemCollector<'_>) {
    let name = &variant.name;
    let loads = variant.steps.iter().filter_map(|step| match step {
        Step::Load(load) => Some(load),
        _ => None,
    });
    match loads.filter_map(LoadStep::top).max() {
        None => found.add(at, format!("the variant {name:?} has no `load` step")),
        Some(top) => {
            let message = format!("{} is more than the load of the variant {name:?}, {top}", settings.rate);
            found.reject_if(top < settings.rate, format!("{at}.rate"), message);
        }
    }
    let message =
        format!("the variant {name:?} has another fault, so failures cannot be attributed to the load");
    found.reject_if(variant.steps.iter().any(Step::breaks), at, message);
    found.reject_if(settings.convergence.0.is_zero(), format!("{at}.convergence"), ZERO);
}

fn known_lease(lease: &str, at: &str, found: &mut ProblemCollector<'_>) {
    let message = format!("unknown lease {lease:?}; {}", choices(lease, &LEASES));
    found.reject_if(!LEASES.contains(&lease), at, message);
}

/// Checks that a `lease` stream has this name.
fn declared_lease(lease: &str, spec: &ExperimentSpec, at: &str, found: &mut ProblemCollector<'_>) {
    let declared = spec.streams.iter().filter(|(_, stream)| stream.lease.is_some());
    let known: Vec<&str> = LEASES.into_iter().chain(declared.map(|(name, _)| name.as_str())).collect();
    found.reject_if(
        !known.contains(&lease),
        at,
        format!("unknown lease {lease:?}; {}", choices(lease, &known)),
    );
}

/// Placeholders for the nodes of any cluster. No real node has such a name.
const NODES: [(&str, NodeRole); 3] = [
    ("any control plane", NodeRole::ControlPlane),
    ("any worker", NodeRole::Worker),
    ("any other worker", NodeRole::Worker),
];

/// Checks that the pattern can match a stream of the experiment's probes on some cluster.
fn matches_something(pattern: &Pattern, spec: &ExperimentSpec, at: &str, found: &mut ProblemCollector<'_>) {
    if let Some(lease) =
        pattern.0.strip_prefix("lease/").filter(|lease| *lease != "*" && !LEASES.contains(lease))
    {
        return known_lease(lease, at, found);
    }
    let nodes =
        NODES.map(|(name, role)| Node { name: name.into(), role, zone: None, address: [0, 0, 0, 0].into() });
    let matched = |stream: &Stream| could_match(pattern, &stream.name);
    let mut declared = streams::streams(&spec.streams, &nodes, &[]);
    declared.extend(functions::streams(pattern.function().as_slice(), &nodes, &[], None));
    if spec.probes.streams(&nodes, &[]).iter().chain(&declared).any(matched) {
        return;
    }
    let every = spec.probes.all_on().streams(&nodes, &[]);
    if every.iter().any(matched) {
        let message = format!("the probe for {:?} is disabled: enable it under spec.probes", pattern.0);
        return found.add(at, message);
    }
    // Suggest the names with `*` in place of the node.
    let general =
        |stream: &Stream| NODES.iter().fold(stream.name.clone(), |name, (node, _)| name.replace(node, "*"));
    let names: BTreeSet<String> = every.iter().chain(&declared).map(general).collect();
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    found.add(at, format!("no stream matches {:?}; {}", pattern.0, choices(&pattern.0, &names)));
}

fn could_match(pattern: &Pattern, stream: &str) -> bool {
    if pattern.names_all_of(stream) {
        return true;
    }
    let (expected, given): (Vec<&str>, Vec<&str>) =
        (pattern.0.split('/').collect(), stream.split('/').collect());
    expected.len() == given.len()
        && expected.iter().zip(given).all(|(want, have)| {
            let any_node = NODES.iter().any(|(name, _)| *name == have);
            *want == "*" || *want == have || (any_node && !want.is_empty() && *want != "lb")
        })
}
