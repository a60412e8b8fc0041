//! `drained`: pods that are not ready or are terminating receive no new connections.

use std::collections::BTreeSet;

use recoup_model::{
    cluster::observation::{Observed, PodState},
    faults::Step,
    suite::Drained,
    time::{Offset, Span},
};

use super::{
    mesh::FAILURES,
    outcome::{Judged, fail, inconclusive, pass, undecided},
};
use crate::{
    analysis::{attempt::MIN_ATTEMPTS, states::pod_lists, timeline::Timeline},
    host::Failure,
};

pub(crate) fn drained(timeline: &Timeline, settings: &Drained) -> Judged {
    let matching = timeline.require(&settings.of)?;
    let lists = pod_lists(timeline);
    let names: BTreeSet<&str> = lists.iter().flat_map(|(.., pods)| *pods).map(|pod| &*pod.name).collect();
    let mut left = BTreeSet::new();
    let mut unclear = None;
    for name in names {
        let serves = |pod: &PodState| pod.name == name && pod.serves();
        let leaves = |pod: &PodState| pod.name == name && !pod.serves();
        // Skip the pod's startup, during which it is not ready but has no connections to drain.
        let known = lists.iter().skip_while(|(.., pods)| !pods.iter().any(serves));
        let states: Vec<(Offset, Offset, bool)> =
            known.map(|(sent, done, pods)| (*sent, *done, pods.iter().any(leaves))).collect();
        for span in states.chunk_by(|(.., one), (.., other)| one == other).filter(|span| span[0].2) {
            let since = span[0].1;
            let until = span[span.len() - 1].0;
            let from = since.plus(settings.within.0);
            let mut answered = 0;
            for series in &matching {
                let stream = &series.stream.name;
                let mut failed = 0;
                for attempt in series.attempts.iter().filter(|one| one.sent >= from && one.sent <= until) {
                    match attempt.response() {
                        Some(Observed::Served { pod }) if pod == name => {
                            let after = Span(attempt.sent.since(since));
                            let failure = Failure::timeout((since, attempt.sent));
                            return fail(format!(
                                "{stream}: pod {name} received a new connection {after} after the API \
                                 reported it as not ready or terminating; at most {} allowed",
                                settings.within
                            ))
                            .map(|outcome| outcome.late(failure));
                        }
                        Some(_) => answered += 1,
                        None => failed += u64::from(attempt.bad()),
                    }
                }
                // An unready pod does not respond to its own node.
                if failed >= FAILURES {
                    let text = format!(
                        "{stream}: {failed} new connections failed, possibly because they were routed to \
                         pod {name}"
                    );
                    unclear = Some((text, Failure::timeout((since, until))));
                }
            }
            if answered >= MIN_ATTEMPTS {
                left.insert(name);
            }
        }
    }
    if let Some((text, failure)) = unclear {
        return inconclusive(text).map(|outcome| outcome.late(failure));
    }
    let steps = timeline.plan.steps.iter();
    let steps = steps.filter(|step| matches!(step, Step::Unready(_) | Step::DeletePods(_))).count();
    let pods = left.len();
    let within = settings.within;
    if pods < steps {
        return undecided(format!(
            "only {pods} pods were not ready or terminating for longer than {within}, but each of the \
             {steps} steps needs one such pod"
        ));
    }
    pass(format!("no new connection reached the {pods} pods that were not ready or terminating"))
}
