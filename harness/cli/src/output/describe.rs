//! Describes steps, milestones and assertions.

use std::time::Duration;

use recoup_model::{
    cluster::topology::NodeRole,
    faults::Step,
    humanize,
    plan::{Plan, ResolvedPlan},
    suite::{Assertion, MeshChange, Milestone, Side, When, Window, Within},
    time::Span,
};

pub fn step(step: &Step) -> String {
    let fault = step.fault();
    let nodes = match (fault.on(), fault.count()) {
        (Some(target), count) if count > 1 => format!("{count} nodes (each {target})"),
        (Some(target), _) => target.to_string(),
        (None, _) => String::new(),
    };
    fault.describe(&nodes)
}

fn when(when: &When) -> String {
    match when {
        When::Fails(p) => format!("first failed attempt of any {}", p.0),
        When::Succeeds(p) => format!("first successful response after the outage, in the slowest of {}", p.0),
        When::Stable(p) => format!("stable again, in the slowest of {}", p.0),
        When::LastWrongAnswer(p) => format!("last response of another Service's pod in any {}", p.0),
        When::NewHolder(lease) => format!("a new holder acquires the Lease {lease}"),
        When::NewLeader => "a majority of the etcd members follows a new leader".into(),
        When::NoLeader => "no reachable etcd member reports a leader".into(),
        When::NotReady => "the API shows the node as not ready".into(),
        When::Ready => "the API shows the node as ready again".into(),
        When::Tainted => "the node is tainted NoExecute".into(),
        When::Evicted => "the node's pods are marked for deletion".into(),
        When::Replaced => "as many pods are ready as before, on other nodes".into(),
        When::StaleGone => "the replaced pods no longer respond on their node".into(),
        When::CaughtUp => "the etcd member rejoined and caught up".into(),
        When::Gone => "the evicted or deleted pods terminated".into(),
        When::Deleted => "the API server accepted the deletion".into(),
    }
}

/// A milestone of the plan, with its budget.
pub fn milestone(plan: &Plan, milestone: &Milestone) -> String {
    let since = format!("after {}", plan.counts_from(milestone));
    let budget = match (milestone.at_least, milestone.within) {
        (None, None | Some(Within::Unlimited)) => format!("measured {since}, no budget"),
        (None, Some(Within::Predicted)) => format!("within the predicted interval {since}"),
        (Some(least), Some(Within::Predicted)) => {
            format!("within the predicted interval, no sooner than {least} {since}")
        }
        (None, Some(Within::Span(within))) => format!("within {within} {since}"),
        (Some(least), None | Some(Within::Unlimited)) => format!("no sooner than {least} {since}"),
        (Some(least), Some(Within::Span(within))) => format!("{least} to {within} {since}"),
    };
    let when =
        if crate::output::is_verbose() { format!("{}: ", when(&milestone.when)) } else { String::new() };
    let deadline = if milestone.before_undo { ", and before the undo" } else { "" };
    format!("{}: {when}{budget}{deadline}", milestone.name)
}

fn after_fault(after: Span) -> String {
    if after.0.is_zero() { "from the fault".to_owned() } else { format!("from {after} after the fault") }
}

/// Describes each assertion. Consecutive cluster functions with the same budget share one description.
pub fn assertions(all: &[Assertion]) -> impl Iterator<Item = String> {
    let groups = all.chunk_by(|first, second| match (first, second) {
        (Assertion::Available(first), Assertion::Available(second))
        | (Assertion::Recovers(first), Assertion::Recovers(second)) => first.within == second.within,
        _ => false,
    });
    groups.map(|group| {
        let titles: Vec<String> = group.iter().filter_map(|one| Some(one.availability()?.title())).collect();
        let text = assertion(&group[0]);
        match titles.first() {
            Some(first) => text.replacen(first, &humanize::list(&titles), 1),
            None => text,
        }
    })
}

pub fn assertion(assertion: &Assertion) -> String {
    let percent = |share: f64| format!("{:.0} %", share * 100.0);
    match assertion {
        Assertion::Gap(g) if g.together => {
            format!("all of {} never fail at once for longer than {}", g.of.0, g.max)
        }
        Assertion::Gap(g) if g.max.0.is_zero() => format!("no attempt of {} fails", g.of.0),
        Assertion::Gap(g) => {
            let partial = g
                .partial
                .map(|limit| format!(", and no partial outage is longer than {limit}"))
                .unwrap_or_default();
            format!("no outage of {} is longer than {}{partial}", g.of.0, g.max)
        }
        Assertion::Fails(s) => {
            format!(
                "{} until it is undone, {} of the attempts of {} must fail",
                after_fault(s.after),
                percent(s.share),
                s.of.0
            )
        }
        Assertion::Succeeds(s) => {
            format!(
                "{} until it is undone or the experiment finishes, {} of the attempts of {} must succeed",
                after_fault(s.after),
                percent(s.share),
                s.of.0
            )
        }
        Assertion::SameLeader(_) => "the etcd leader does not change".into(),
        Assertion::NoLostWrites(_) => {
            "every acknowledged write can be read at the end, through every API server and member".into()
        }
        Assertion::OldHolderStaysOut(lease) => format!("the old holder of {lease} never holds it again"),
        Assertion::OldProcessGone(_) => "the targeted processes have exited by the end".into(),
        Assertion::NoReplacementDuringFault(_) => "no pod is replaced while the fault lasts".into(),
        Assertion::Slowdown(s) => {
            let part = match s.during {
                Window::Before => "before the fault",
                Window::During => "while the fault lasts",
                Window::After => "after recovery",
            };
            let of = [("p50", s.p50), ("p90", s.p90), ("p99", s.p99)];
            let limits = of.into_iter().filter_map(|(name, most)| most.map(|most| format!("{name} {most}")));
            let limits: Vec<String> = limits.collect();
            format!("{part}, {} may be slower than before by at most: {}", s.of.0, limits.join(", "))
        }
        Assertion::MetricMoves(m) => {
            let on = match m.on {
                Side::Target => "on a targeted node",
                Side::Others => "on a node that is not targeted",
                Side::Any => "on any node",
            };
            format!("{} {on}: {} grows at least {}", m.component.process(), m.metric, m.at_least)
        }
        Assertion::SameHolder(lease) => format!("the holder of the Lease {lease} does not change"),
        Assertion::HoldsUpTo(h) => {
            format!(
                "at request rates up to {}, a change converges within {} and no Lease is lost",
                h.rate, h.convergence
            )
        }
        Assertion::ComesBack(c) => format!("each killed process runs again within {}", c.within),
        Assertion::Mesh(mesh) => match mesh.expect {
            MeshChange::OnlyZones => "only the nodes of the two zones cannot reach each other".to_owned(),
            MeshChange::OnlyTarget => {
                "only the connections of targeted nodes may fail or become slower".to_owned()
            }
            MeshChange::Unchanged => "no connection between nodes fails or becomes slower".to_owned(),
        },
        Assertion::Balance(of) => {
            format!("{} reaches the pods that the Service's routing settings select", of.0)
        }
        Assertion::NoRetries(_) => "the ingress controller does not retry slow requests".to_owned(),
        Assertion::WatchesReturn(w) if w.matching.is_empty() => {
            format!("disconnected watches are re-established within {}", w.within)
        }
        Assertion::WatchesReturn(w) => {
            format!("disconnected watches ({}) are re-established within {}", w.matching, w.within)
        }
        Assertion::Resumes(resumes) => format!("`{}` resumes within {}", resumes.title(), resumes.within),
        Assertion::AtMost(most) => {
            format!("the API server executes at most {} of `{}`", most.count, most.matching.title())
        }
        Assertion::Available(settings) => {
            format!(
                "{} must work within {} of the fault, and before the undo",
                settings.title(),
                settings.within
            )
        }
        Assertion::Recovers(settings) => {
            format!("{} must work within {} after the fault is over", settings.title(), settings.within)
        }
        Assertion::NoPanic(_) => "no client panics".to_owned(),
        Assertion::Unchanged(unchanged) => {
            let kinds: Vec<String> = unchanged.of.iter().map(ToString::to_string).collect();
            format!("the objects of {} do not change", kinds.join(", "))
        }
        Assertion::NoRetryStorm(storm) => format!("no failed request is retried faster than {}", storm.max),
        Assertion::NoWritesWithoutLease(lease) => {
            format!("a replica stops writing after it loses the Lease {lease}")
        }
        Assertion::Drained(d) => {
            format!(
                "{} reaches no pod that has been unready or terminating for more than {}",
                d.of.0, d.within
            )
        }
        Assertion::Growth(g) => {
            format!("a new Service responds, or a changed Ingress takes effect, within {}", g.within)
        }
    }
}

/// The shortest and the longest duration of an experiment: everything recovers at once, or something never does. Does not
/// include the setup, the health checks, the wait for a steady state, and retries.
pub fn duration(plan: &ResolvedPlan) -> (Duration, Duration) {
    let mut begins = Duration::ZERO;
    let mut soonest = Duration::ZERO;
    let mut over = Duration::ZERO;
    for step in &plan.steps {
        begins += step.fault().delays_next().0;
        soonest = soonest.max(begins + step.fault().shortest_duration().0);
        let longest = if is_procedure(step) { step.fault().set_up() } else { step.longest() };
        over = over.max(begins + longest.0);
    }
    let soonest = if plan.until_reached { soonest / 2 } else { soonest };
    let least = plan.baseline.0 + soonest.max(begins) + plan.stable.0;
    // Assume the number of nodes in the profile `ha`.
    let turns = plan.for_each().map_or(1, |role| if role == NodeRole::Worker { 2 } else { 3 });
    (least * turns, (plan.baseline.0 + over.max(begins) + plan.observed().0) * turns)
}

/// Whether the step is a multi-phase procedure. A procedure has no fixed duration, only a timeout for each
/// phase.
pub fn is_procedure(step: &Step) -> bool {
    step.duration().is_none() && !step.fault().shortest_duration().0.is_zero()
}

/// The sum of these experiments' durations, for example `95 s to 4 min`.
pub fn durations(plans: &[ResolvedPlan]) -> String {
    let (least, most): (Vec<Duration>, Vec<Duration>) = plans.iter().map(duration).unzip();
    format!("{} to {}", about(least.iter().sum()), about(most.iter().sum()))
}

/// A duration in seconds or whole minutes.
pub fn about(length: Duration) -> String {
    let seconds = length.as_secs();
    let rounded = if seconds >= 120 { (seconds + 30) / 60 * 60 } else { seconds };
    humanize::duration(Duration::from_secs(rounded))
}

/// Joins multi-line text from a suite file into one line.
pub fn join_lines(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use recoup_model::plan::builtin::builtin;

    use super::*;

    #[test]
    fn a_majority_is_described_by_the_number_of_its_members() {
        let plans = builtin().unwrap();
        let plan = plans.iter().find(|plan| plan.id == "etcd/quorum-loss").unwrap();
        for (control_planes, hit) in [
            (5, "3 nodes (each a raft follower)"),
            (4, "2 nodes (each a raft follower)"),
            (2, "etcd on a raft follower"),
        ] {
            let described = step(&plan.for_control_planes(control_planes).steps[0]);
            assert!(described.contains(hit), "{control_planes} control plane nodes: {described}");
        }
    }

    #[test]
    fn no_description_contains_rust_code() {
        for plan in builtin().unwrap() {
            let lines = plan
                .steps
                .iter()
                .map(step)
                .chain(plan.milestones.iter().map(|one| milestone(&plan, one)))
                .chain(plan.assertions.iter().map(assertion));
            for line in lines {
                assert!(
                    !["Some(", "::", " { "].iter().any(|code| line.contains(code)),
                    "{}: {line}",
                    plan.id
                );
            }
        }
    }

    #[test]
    fn the_time_limit_for_creating_services_is_not_their_shortest_duration() {
        let plans = builtin().unwrap();
        let plan = plans.iter().find(|plan| plan.id == "kube-proxy/many-services/one-endpoint").unwrap();
        assert_eq!(durations(&[plan.clone().into()]), "94 s to 11 min");
    }

    #[test]
    fn durations_are_added_and_rounded() {
        let seconds = |baseline, stable, observe| Plan {
            baseline: Span::seconds(baseline),
            stable: Span::seconds(stable),
            observe: Span::seconds(observe),
            ..Plan::default()
        };
        assert_eq!(durations(&[seconds(10, 3, 60).into(), seconds(20, 5, 100).into()]), "38 s to 3 min");
        let about = |s| about(Duration::from_secs(s));
        assert_eq!(about(95), "95 s");
        assert_eq!(about(240), "4 min");
        assert_eq!(about(1500), "25 min");
    }
}
