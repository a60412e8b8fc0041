//! Finds partial outages, in which a stream loses many of its requests while others succeed. A stale route to
//! one of two pods is an example: no single outage is long, but the Service has not recovered.

use std::time::Duration;

use recoup_model::{
    cluster::observation::Observation,
    faults::Effect,
    result::{Measure, Verdict},
    suite::Gap,
    time::{Offset, Span},
};

use crate::{
    analysis::{
        attempt::{Attempt, AttemptStatus},
        observer_stall::prober_node,
        states::{leases, node_lists, renewals},
        timeline::{Series, Timeline, responses},
    },
    outcome::AssertionOutcome,
};

/// The shortest default limit. Routes follow a change only after kube-proxy's `minSyncPeriod`, which may be 10 s.
const ROUTE_UPDATE: Span = Span::seconds(15);
/// Failures that are closer together belong to one partial outage.
const SAME_OUTAGE: Duration = Duration::from_secs(3);
/// A stream has a partial outage if at least one of this many attempts fails.
const ONE_IN: usize = 10;
/// How often successes must interrupt the failures. With fewer interruptions, `max` judges each outage.
const MIN_INTERRUPTIONS: usize = 4;
/// How long a node takes after it is powered on, until its pods run and their new addresses are known.
const BOOT: Duration = Duration::from_secs(60);
/// The controller-manager has no working leader if its Lease is not renewed for this long.
const NO_LEADER: Duration = Duration::from_secs(8);

/// The periods in which a healthy cluster loses some of the stream's requests.
fn expected_losses(timeline: &Timeline, series: &Series) -> Vec<(Offset, Offset)> {
    let observation = &series.stream.observation;
    let uses_endpoints =
        prober_node(observation).is_some() || matches!(observation, Observation::Declared { .. });
    let mut periods = Vec::new();
    for (_, step, trace) in timeline.faults() {
        let Some(trace) = trace else { continue };
        let undone = trace.undone.iter().map(|(.., ended)| *ended).max().unwrap_or(timeline.ended());
        for effect in step.fault().effects() {
            match effect {
                // These faults delay or drop some requests on purpose. `succeeds` and `slowdown` judge that.
                Effect::Short { .. } | Effect::Impaired { .. } => periods.push((trace.started, undone)),
                // Kubernetes keeps the endpoints of a lost node until the node is NotReady.
                Effect::NodeHangs | Effect::NodeStops | Effect::Unreachable { .. } | Effect::Partitioned
                    if uses_endpoints =>
                {
                    let not_ready = node_lists(timeline).into_iter().find(|(_, done, nodes)| {
                        *done > trace.started
                            && nodes
                                .iter()
                                .all(|node| node.ready != "True" || !trace.targets.contains(&node.name))
                    });
                    match not_ready.map(|(_, done, _)| done).filter(|done| *done < undone) {
                        Some(noticed) => periods.push((trace.started, noticed)),
                        None if effect == Effect::NodeStops => {
                            periods.push((trace.started, undone.plus(BOOT)))
                        }
                        None => periods.push((trace.started, undone)),
                    }
                }
                _ => {}
            }
        }
    }
    // Only the leading controller-manager updates endpoints.
    for (_, lease) in
        leases(timeline).filter(|(name, _)| uses_endpoints && *name == "kube-controller-manager")
    {
        let renewed: Vec<Offset> = renewals(responses(lease)).iter().map(|renewal| renewal.first).collect();
        periods.extend(
            renewed
                .windows(2)
                .map(|pair| (pair[0], pair[1]))
                .filter(|(from, to)| to.since(*from) > NO_LEADER),
        );
    }
    periods
}

/// Returns a failure if the stream has a partial outage after `since` that exceeds the limit of the `gap`.
pub(crate) fn check(
    timeline: &Timeline,
    series: &Series,
    settings: &Gap,
    since: Offset,
) -> Option<AssertionOutcome> {
    if settings.together || series.stream.observation.is_sequential() {
        return None;
    }
    let measured: Vec<&Attempt> = series
        .attempts
        .iter()
        .filter(|attempt| attempt.sent >= since && attempt.outcome != AttemptStatus::Lost)
        .collect();
    let mut failed: Vec<usize> =
        (0..measured.len()).filter(|index| measured[*index].response().is_none()).collect();
    if failed.len() <= MIN_INTERRUPTIONS {
        return None;
    }
    let expected = expected_losses(timeline, series);
    failed.retain(|index| expected.iter().all(|(from, to)| !(*from..=*to).contains(&measured[*index].sent)));
    let limit = settings.partial.unwrap_or(settings.restart.unwrap_or(settings.max).max(ROUTE_UPDATE));
    let nearby = SAME_OUTAGE.max(series.stream.rate.period.0 * ONE_IN as u32);
    let outages =
        failed.chunk_by(|earlier, later| measured[*later].sent.since(measured[*earlier].sent) < nearby);
    let outages = outages.filter_map(|outage| {
        let (first, last) = (*outage.first()?, *outage.last()?);
        let attempts = last - first + 1;
        let interruptions = outage.windows(2).filter(|pair| pair[1] > pair[0] + 1).count();
        let length = Span(measured[last].sent.since(measured[first].sent));
        (interruptions >= MIN_INTERRUPTIONS && outage.len() * ONE_IN >= attempts && length > limit)
            .then_some((length, measured[first].sent, outage.len(), attempts))
    });
    let (length, from, failures, attempts) = outages.max()?;
    let detail = format!(
        "stream {}: {} % of the requests failed for {length} ({failures} of {attempts}); at most {limit} allowed \
         for a partial outage",
        series.stream.name,
        failures * 100 / attempts,
    );
    let measure = Measure::Measured { value: length, low: length, high: Span(length.0 + nearby) };
    let outcome = AssertionOutcome::new(Verdict::Fail, detail).about(from, from.plus(length.0));
    Some(AssertionOutcome { measure: Some(measure), limit: Some(limit), ..outcome })
}
