//! Finds partial outages, in which a stream loses many of its requests while others succeed. A stale route to
//! one of two pods is an example: no single outage is long, but the Service has not recovered.

use std::time::Duration;

use recoup_model::{
    cluster::observation::Observation,
    result::{Measure, Verdict},
    suite::Gap,
    time::{Offset, Span},
};

use crate::{
    analysis::{
        attempt::{Attempt, AttemptStatus},
        observer_stall::sender_pod_node,
        timeline::{Series, Timeline},
    },
    host::Failure,
    impacts::{Component, ImpactType, Impacts, Subject},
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

/// The periods in which a healthy cluster loses some of the stream's requests.
fn expected_losses(timeline: &Timeline, series: &Series) -> Vec<(Offset, Offset)> {
    let observation = &series.stream.observation;
    let mut subject = Subject::new(Component::Streams, "");
    if sender_pod_node(observation).is_some() || matches!(observation, Observation::Declared { .. }) {
        subject = subject.and(Component::Traffic, "");
    }
    Impacts::of(timeline)
        .on(&subject, &[ImpactType::PartialLoss])
        .iter()
        .map(|impact| (impact.from, impact.to))
        .collect()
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
    let late = match series.stream.observation {
        Observation::Declared { .. } => Failure::late_or_stuck,
        _ => Failure::over_limit,
    };
    let outcome =
        AssertionOutcome::new(Verdict::Fail, detail).late(late(measure, limit, (from, from.plus(length.0))));
    Some(AssertionOutcome { measure: Some(measure), ..outcome })
}
