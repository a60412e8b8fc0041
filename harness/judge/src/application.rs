//! Judges the user's application. Every workload that was ready before the fault must be ready at the end.

use std::collections::BTreeMap;

use recoup_model::{
    cluster::{
        application::{ApplicationPod, PodStatus},
        objects::ObjectRef,
    },
    humanize::count,
    result::{ApplicationResult, PodResult, ReasonKind, Verdict},
    time::{Offset, Span},
};

use super::{
    host::{Attribution, Failure},
    outcome::AssertionOutcome,
};
use crate::analysis::{
    application::{History, Shortfall},
    timeline::Timeline,
};

/// Returns `None` if the experiment has no application, or stopped before recoup could check the application.
pub(crate) fn application(
    timeline: &Timeline,
    attribution: &mut Attribution<'_>,
) -> Option<ApplicationResult> {
    let history = &timeline.application;
    let checked = history.checked.filter(|_| history.now().is_none_or(|state| !state.parts.is_empty()))?;
    let pods = pods(history, checked);
    let whole = match (history.now().filter(|_| history.is_known()), &history.failure) {
        (Some(state), _) => match &history.shortfalls(state)[..] {
            [] => {
                let ready = state.pods.iter().filter(|pod| pod.status == PodStatus::Ready).count();
                AssertionOutcome::new(
                    Verdict::Pass,
                    format!("the application is healthy at the end, with {}", count(ready, "ready pod")),
                )
            }
            missing => broken(timeline, missing),
        },
        (None, Some((why, true))) if !history.is_known() => AssertionOutcome::new(
            Verdict::Skipped,
            format!("recoup could not check the application's pods: {why}"),
        ),
        (None, Some((why, _))) => {
            AssertionOutcome::unknown(format!("recoup could not read the application's pods: {why}"))
        }
        (None, None) => return None,
    };
    let mut seen = history.states.iter().filter_map(|(at, state)| Some((*at, state.as_ref()?)));
    let harmed = seen.find(|(at, state)| *at >= timeline.started() && !history.shortfalls(state).is_empty());
    Some(ApplicationResult {
        whole: attribution.apply(whole.with_failure(ReasonKind::Application.of(""))),
        harmed: harmed.map(|(at, _)| at),
        pods,
    })
}

fn broken(timeline: &Timeline, missing: &[Shortfall<'_>]) -> AssertionOutcome {
    let detail = missing.iter().map(describe).collect::<Vec<_>>().join("; ");
    let outcome = AssertionOutcome::new(Verdict::Fail, detail);
    // A pod may start late, but a crash loop or an outdated pod is a wrong result.
    let is_stuck = |pod: &ApplicationPod| pod.outdated || pod.status == PodStatus::BackOff;
    match missing.iter().filter_map(|shortfall| shortfall.pod).any(is_stuck) {
        true => outcome,
        false => outcome.late(Failure::unrecovered((timeline.baseline_end(), timeline.ended()))),
    }
}

/// Describes the unhealthy object and suggests a kubectl command.
///
/// A StatefulSet does not replace an unready pod of an outdated revision until somebody deletes the pod. See
/// "Forced rollback" in <https://kubernetes.io/docs/concepts/workloads/controllers/statefulset/>.
fn describe(Shortfall { part, needed, pod }: &Shortfall<'_>) -> String {
    let object = &part.object;
    let state = part.problem.clone().unwrap_or_else(|| format!("{} of {needed} pods are ready", part.ready));
    let advice = match pod {
        Some(pod @ ApplicationPod { name, status, detail, outdated, .. }) => {
            let detail = detail.as_ref().map(|text| format!(" ({text})")).unwrap_or_default();
            let pod = ObjectRef::namespaced(pod.namespace(), "pod", name);
            let (advice, verb) = match outdated {
                true => ("the StatefulSet will not replace this pod until you run", "delete"),
                false => ("for details, run", "describe"),
            };
            format!(", and {name} is in {}{detail}; {advice} `{}`", status.word(), pod.kubectl(verb))
        }
        None => format!("; for details, run `{}`", object.kubectl("describe")),
    };
    format!("{object} is not healthy at the end of the experiment: {state}{advice}")
}

fn pods(history: &History, end: Offset) -> Vec<PodResult> {
    // By uid: the result, when the pod was first seen, and its restarts before the experiment.
    let mut all: BTreeMap<&str, (PodResult, Offset, u32)> = BTreeMap::new();
    let ends = history.states.iter().skip(1).map(|(at, _)| *at).chain([end]);
    let seen =
        history.states.iter().zip(ends).filter_map(|((from, state), to)| Some((*from, to, state.as_ref()?)));
    for (number, (from, to, state)) in seen.enumerate() {
        all.values_mut().for_each(|(result, ..)| result.status = "Deleted".to_owned());
        for pod in &state.pods {
            let (result, _, earlier) = all.entry(&pod.uid).or_insert_with(|| {
                (
                    PodResult { name: pod.title(), ..PodResult::default() },
                    from,
                    if number == 0 { pod.restarts } else { 0 },
                )
            });
            result.node.clone_from(&pod.node);
            result.status = pod.status.word().to_owned();
            result.restarts = pod.restarts.saturating_sub(*earlier);
            if pod.status.is_unready() {
                result.not_ready = Span(result.not_ready.0 + to.since(from));
            }
        }
    }
    let mut all: Vec<_> = all.into_values().collect();
    all.sort_by_key(|(result, from, _)| (result.name.clone(), *from));
    all.into_iter().map(|(result, ..)| result).collect()
}
