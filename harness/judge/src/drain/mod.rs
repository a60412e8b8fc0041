//! Judges `maintainNode`: the drain completes, and the workloads that are meant to survive drop no request. Whether the
//! workloads come back is up to the assertion `recovers`.

mod causes;
mod hangs;
mod requests;

use std::collections::BTreeSet;

use recoup_model::{
    cluster::{
        accepted_risks::UNMANAGED_POD,
        discovery::GapState,
        drain::{DrainLog, DrainedWorkload, LeftInPlace, Reboot},
        function::ClusterFunction,
        workloads::WorkloadClass,
    },
    humanize,
    result::{
        AssertionResult, Cause, ReasonKind, Verdict,
        coverage::WorkloadOutage,
        drain::{DrainCause, DrainFinding, DrainResult},
    },
    time::{Offset, Span},
};

use self::{
    causes::{Explanation, Period},
    requests::Traffic,
};
use crate::{
    analysis::timeline::Timeline,
    availability::workload_outages,
    host::{Attribution, Failure},
    outcome::AssertionOutcome,
};

const BUSY_HOST: &str = "unknown, because CPU contention on the host can have the same effect";
const FASTER_HOST: &str = "Run the drain again on a host with more idle CPU time";

/// What the drains of an experiment add to its result.
#[derive(Default)]
pub(crate) struct Drains {
    pub results: Vec<DrainResult>,
    pub conditions: Vec<AssertionResult>,
    pub untested: Vec<String>,
}

/// A finding, before the host is considered as its cause.
struct Found {
    workload: String,
    verdict: Verdict,
    effect: String,
    outage: Option<Span>,
    explanation: Explanation,
}

pub(crate) fn judge(timeline: &Timeline, attribution: &mut Attribution<'_>) -> Drains {
    let mut all = Drains::default();
    for trace in timeline.steps.values() {
        let Some((log, node)) = trace.drain.as_ref().zip(trace.targets.first()) else { continue };
        let traffic: Vec<Traffic<'_>> = Traffic::all(timeline, log.began);
        let mut result = DrainResult::default();
        result.node.clone_from(node);
        result.completed = log.blocks().next().is_none() && log.pods().all(|pod| pod.gone.is_some());
        result.duration = Span(log.ended.since(log.began));
        result.evicted = log.pods().filter(|pod| pod.evicted.is_some()).count();
        for own in traffic.iter().filter(|own| own.backend.class == WorkloadClass::MeantToSurvive) {
            (result.requests, result.dropped) =
                (result.requests + own.sent, result.dropped + own.dropped(log).len());
        }
        let (mut off, mut unready): (Option<Period>, Option<Found>) = (None, None);
        match &trace.reboot {
            Some(Reboot::Skipped { why }) => {
                all.untested.push(format!("the reboot of {node}, because {why}"))
            }
            Some(Reboot::Done { began, ended, is_ready }) => {
                off = Some((*began, *ended));
                result.reboot = is_ready.then_some(Span(ended.since(*began)));
                unready = (!is_ready).then(|| hangs::of_boot((*began, *ended)));
            }
            None => {}
        }
        let found = unready.into_iter().chain(findings(timeline, log, &traffic, off));
        for Found { workload, mut verdict, effect, outage, explanation } in found {
            let Explanation { mut cause, mut why, mut fix, failure } = explanation;
            if verdict != Verdict::Pass {
                let outcome = AssertionOutcome::new(verdict, format!("{effect}: {why}. {fix}")).late(failure);
                let condition: AssertionResult =
                    attribution.apply(outcome.with_failure(ReasonKind::Drain.of(node)));
                if condition.cause == Some(Cause::Spoiled) {
                    (cause, why, fix) = (DrainCause::Unknown, BUSY_HOST.to_owned(), FASTER_HOST.to_owned());
                }
                verdict = condition.verdict;
                all.conditions.push(condition);
            }
            result.findings.push(DrainFinding { workload, verdict, effect, outage, cause, why, fix });
        }
        let blind = unmeasured(timeline, log, &traffic, &result);
        all.conditions.extend(
            blind.map(|outcome| attribution.apply(outcome.with_failure(ReasonKind::Unmeasured.of(node)))),
        );
        all.untested.extend(untested(timeline, log, &traffic));
        all.results.push(result);
    }
    all
}

/// The node was `off` or booting in that period.
fn findings(timeline: &Timeline, log: &DrainLog, traffic: &[Traffic<'_>], off: Option<Period>) -> Vec<Found> {
    let mut all: Vec<Found> =
        log.workloads.iter().filter_map(|workload| hangs::find(workload, log)).collect();
    all.extend(requests::findings(timeline, log, traffic, off));
    let later: Vec<WorkloadOutage> = workload_outages(timeline, &[]);
    for workload in &log.workloads {
        // Where recoup sends requests, they decide.
        let is_measured: bool = traffic.iter().any(|own| own.backend.workload == workload.object);
        all.extend(outage(timeline, log, workload, &later).filter(|_| !is_measured));
        let is_new = |remark: &Found| {
            let is_of_it = |known: &&Found| known.workload == remark.workload;
            all.iter().filter(is_of_it).all(|known| known.explanation.cause != remark.explanation.cause)
        };
        let remarks: Vec<Found> = remarks(timeline, workload).filter(is_new).collect();
        all.extend(remarks);
    }
    // The workloads of other nodes may need one that was evicted.
    let is_known = |object: &String| {
        log.workloads.iter().any(|workload| workload.object == *object)
            || all.iter().any(|known| known.workload == *object)
    };
    let elsewhere = later.iter().filter(|outage| !outage.duration.0.is_zero() && !is_known(&outage.object));
    let elsewhere: Vec<Found> = Vec::from_iter(elsewhere.map(|outage| Found {
        workload: outage.object.clone(),
        verdict: verdict(timeline, false),
        effect: format!("{} had no ready pod for about {}", outage.object, outage.duration),
        outage: Some(outage.duration),
        explanation: causes::elsewhere(log, (outage.from, outage.from.plus(outage.duration.0))),
    }));
    all.into_iter().chain(elsewhere).collect()
}

/// The verdict on a disruption. One of a single pod is only reported, unless the run is strict.
fn verdict(timeline: &Timeline, must_survive: bool) -> Verdict {
    if must_survive || timeline.plan.state.strict { Verdict::Fail } else { Verdict::Pass }
}

/// The time in which no pod of a workload was Ready. `later` has the outages that lasted beyond the drain.
fn outage(
    timeline: &Timeline,
    log: &DrainLog,
    workload: &DrainedWorkload,
    later: &[WorkloadOutage],
) -> Option<Found> {
    let DrainedWorkload { object, outages, .. } = workload;
    let recovered = later
        .iter()
        .find(|outage| outage.object == *object)
        .map(|outage| outage.from.plus(outage.duration.0));
    let end = |to: &Option<Offset>| to.or(recovered.map(|at| at.max(log.ended)));
    let ((from, _), (_, last)) = (outages.first()?, outages.last()?);
    let length = Span(outages.iter().map(|(from, to)| end(to).unwrap_or(log.ended).since(*from)).sum());
    let bound: &str = if end(last).is_some() { "about" } else { "at least" };
    Some(Found {
        workload: object.clone(),
        // An add-on may only be needed for changes, and a standby may take over without any outage for users.
        verdict: verdict(timeline, workload.class == WorkloadClass::MeantToSurvive && !workload.is_add_on),
        effect: format!("{object} had no ready pod for {bound} {:.0} s", length.0.as_secs_f64().max(1.0)),
        outage: Some(length),
        explanation: causes::of_outage(workload, (*from, end(last).unwrap_or(log.ended))),
    })
}

/// What has not interrupted the workload this time, but would with longer requests or a second drain.
fn remarks(timeline: &Timeline, workload: &DrainedWorkload) -> impl Iterator<Item = Found> {
    let DrainedWorkload { object, pods, unready, .. } = workload;
    let remark = |verdict: Verdict, effect: String, explanation: Explanation| Found {
        workload: object.clone(),
        verdict,
        effect,
        outage: None,
        explanation,
    };
    let killed: Option<Found> = pods.iter().any(|pod| pod.was_killed).then(|| {
        let effect: String = format!("a pod of {object} was killed, which cuts off the requests in progress");
        remark(verdict(timeline, false), effect, causes::killed(workload))
    });
    let waiting: Option<Found> = unready.as_ref().map(|unready| {
        let effect: String = format!("{object} lacked a replica at the end of the drain");
        remark(Verdict::Pass, effect, causes::of_replacement(unready, (Offset::default(), Offset::default())))
    });
    let returned: Option<Found> = workload.has_returned.then(|| {
        let why: &str = "it tolerates the taint of a cordoned node, or has a fixed nodeName";
        let fix: &str =
            "Replace a toleration for all taints with the ones that the pod needs, and omit nodeName";
        let effect: String =
            format!("{object} returned to the cordoned node, where a reboot would interrupt it");
        remark(verdict(timeline, false), effect, Explanation::new(DrainCause::ToleratesCordon, why, fix))
    });
    [killed, waiting, returned].into_iter().flatten()
}

/// Why the drain proves too little for a pass.
fn unmeasured(
    timeline: &Timeline,
    log: &DrainLog,
    traffic: &[Traffic<'_>],
    result: &DrainResult,
) -> Option<AssertionOutcome> {
    if result.findings.iter().any(|finding| finding.verdict != Verdict::Pass) {
        return None;
    }
    if log.pods().next().is_none() {
        let why: String = format!("{} had no pod that recoup may evict", result.node);
        return Some(AssertionOutcome::new(Verdict::Inconclusive, why));
    }
    let is_evicted = |name: &String| {
        log.workloads.iter().any(|workload| workload.object == *name && workload.left.is_none())
    };
    let needed =
        timeline.plan.discovery.backends.iter().filter(|backend| {
            backend.class == WorkloadClass::MeantToSurvive && is_evicted(&backend.workload)
        });
    let needed: BTreeSet<&String> = needed.map(|backend| &backend.offering).collect();
    let measured: Vec<&Traffic<'_>> =
        traffic.iter().filter(|own| needed.contains(&own.backend.offering)).collect();
    if measured.is_empty() && !needed.is_empty() {
        let why: String =
            format!("recoup's requests do not reach {}, even without a drain", humanize::some(needed));
        return Some(AssertionOutcome::new(Verdict::Inconclusive, why));
    }
    let blind: Vec<&String> =
        measured.iter().filter(|own| own.is_blind).map(|own| &own.backend.offering).collect();
    let why: String = format!("recoup could not send enough requests to {}", humanize::some(&blind));
    (!blind.is_empty()).then(|| AssertionOutcome::unknown(why).late(Failure::timeout((log.began, log.ended))))
}

/// The pods that recoup has left in place, and the Services without requests.
fn untested(timeline: &Timeline, log: &DrainLog, traffic: &[Traffic<'_>]) -> Vec<String> {
    let left = [LeftInPlace::EmptyDir, LeftInPlace::Unmanaged].into_iter().filter_map(|reason| {
        let mut own = log.workloads.iter().filter(|workload| workload.left == Some(reason)).peekable();
        own.peek()?;
        let why: String = match reason {
            LeftInPlace::EmptyDir => {
                "an eviction would delete an emptyDir; add --delete-emptydir-data".to_owned()
            }
            LeftInPlace::Unmanaged => {
                format!("nothing may recreate the pod; accept the rule {UNMANAGED_POD} with --accept-risks")
            }
        };
        Some(format!("{}, left in place because {why}", humanize::some(own.map(|workload| &workload.object))))
    });
    let gaps = timeline.plan.discovery.gaps_of(ClusterFunction::NewConnections);
    let gaps = gaps.filter(|gap| gap.state != GapState::Absent).map(|gap| format!("requests, because {gap}"));
    let is_unmeasured = |workload: &&DrainedWorkload| {
        workload.left.is_none()
            && !workload.is_add_on
            && traffic.iter().all(|own| own.backend.workload != workload.object)
    };
    let followed: String =
        humanize::some(log.workloads.iter().filter(is_unmeasured).map(|workload| &workload.object));
    let followed = (!followed.is_empty())
        .then(|| format!("requests to {followed}; recoup only checked that a pod stayed Ready"));
    left.chain(followed).chain(gaps).collect()
}
