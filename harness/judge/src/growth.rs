//! `growth`: how the time until a new Service is reachable grows with the number of Services.
//!
//! The verdict is Fail if the 95 % confidence interval of the median is entirely above the limit, and Pass if
//! it is entirely within the limit. The verdict is also Fail in these cases:
//!
//! - The last [`STUCK`] Services never respond. kube-proxy's metrics show whether it is too slow, receives no
//!   updates from the API server, or is stuck. An ingress controller is always reported as stuck.
//! - A Service that a node could reach earlier stops responding.

use std::{collections::BTreeSet, ops::RangeInclusive};

use recoup_model::{
    faults::{ANSWER_LIMIT, Step},
    record::event::RouteTime,
    result::{Length, Percentile, ProxyUse, ServiceGrowth, ServiceStage, Verdict, WindowSpan},
    stats::{
        Value,
        trend::{slope_interval, trend},
    },
    suite::{Growth, Window},
    time::{Offset, Span},
};

use super::{
    outcome::{AssertionOutcome, Judged},
    slowdown::{describe, seconds},
};
use crate::{
    analysis::{timeline::Timeline, windows::response_times},
    error::MissingData,
    host::Failure,
};

/// The number of consecutive unreachable Services that fails the assertion. A single one may be due to one
/// slow rule sync.
const STUCK: u32 = 2;

/// Creating and measuring the last [`STUCK`] Services takes longer than this.
const RECENT: Span = Span::seconds(120);

pub(crate) fn service_growth(timeline: &Timeline) -> Vec<ServiceGrowth> {
    let nodes: BTreeSet<&String> = timeline.services.iter().flat_map(|(.., routes)| routes.keys()).collect();
    nodes.into_iter().map(|node| growth_on(timeline, node)).collect()
}

fn growth_on(timeline: &Timeline, node: &str) -> ServiceGrowth {
    let times = timeline.services.iter();
    let times = times.filter_map(|(at, services, routes)| Some((*at, *services, *routes.get(node)?)));
    let times: Vec<(Offset, u32, RouteTime)> = times.collect();
    let values: Vec<(u32, Value)> =
        times.iter().map(|(_, services, time)| (*services, upper(time))).collect();
    let stages = times.chunk_by(|(_, one, _), (_, other, _)| one == other);
    let last = timeline.proxies.last().and_then(|(.., proxies)| proxies.get(node));
    let middle = values.last().map_or(0, |(services, _)| services / 2);
    let interval = |counts: RangeInclusive<u32>| {
        let part = values.iter().filter(|(services, _)| counts.contains(services));
        let (low, high) = slope_interval(&part.copied().collect::<Vec<_>>())?;
        Some((low * 1000.0, high * 1000.0))
    };
    let overall = interval(0..=u32::MAX);
    let halves = interval(0..=middle).zip(interval(middle..=u32::MAX));
    ServiceGrowth {
        node: node.to_owned(),
        stages: stages.filter_map(|times| stage(timeline, node, times)).collect(),
        per_thousand: trend(&values).and_then(|trend| trend.slope).map(|slope| slope * 1000.0),
        per_thousand_low: overall.map(|(low, _)| low),
        per_thousand_high: overall.map(|(_, high)| high),
        accelerates: halves.map(|((_, first), (second, _))| second > first),
        unanswered: times.iter().rev().take_while(|(.., time)| time.high.is_none()).count() as u32,
        synced: last.and_then(|work| work.synced),
        queued: last.and_then(|work| work.queued),
        mode: timeline.proxies.iter().find_map(|(.., proxies)| proxies.get(node)?.mode.clone()),
    }
}

/// kube-proxy's work between the reading for `services` Services and the previous reading.
fn proxy_use(timeline: &Timeline, node: &str, services: u32) -> Option<ProxyUse> {
    let readings = &timeline.proxies;
    let last = readings.iter().rposition(|(_, of, _)| *of == services)?;
    let ((from, _, before), (to, _, now)) = (readings.get(last.checked_sub(1)?)?, &readings[last]);
    let before = before.get(node)?;
    let now = now.get(node)?;
    // A restart of kube-proxy resets its counters.
    let mean = |total: Span, earlier: Span, count: u64, less: u64| {
        let count = u32::try_from(count.checked_sub(less)?).ok()?;
        Some(Span(total.0.checked_sub(earlier.0)?.checked_div(count)?))
    };
    Some(ProxyUse {
        during: Span(to.since(*from)),
        cpu: Span(now.cpu.0.checked_sub(before.cpu.0)?),
        sync: mean(now.syncing, before.syncing, now.syncs, before.syncs),
        programming: mean(now.programming, before.programming, now.changes, before.changes),
        rules: now.rules,
    })
}

fn upper(time: &RouteTime) -> Value {
    time.high.map_or_else(|| lower(time), |high| Value::Exactly(high.0.as_secs_f64()))
}

fn lower(time: &RouteTime) -> Value {
    let low = time.low.0.as_secs_f64();
    if time.high.is_some() { Value::Exactly(low) } else { Value::MoreThan(low) }
}

fn stage(timeline: &Timeline, node: &str, times: &[(Offset, u32, RouteTime)]) -> Option<ServiceStage> {
    let ((from, services, _), (to, ..)) = (*times.first()?, *times.last()?);
    let median = |bound: fn(&RouteTime) -> Value| {
        let values: Vec<Value> = times.iter().map(|(.., time)| bound(time)).collect();
        Percentile::all(&values).into_iter().next()
    };
    let name = format!("workload/service/{node}");
    let old = timeline.series.iter().find(|series| series.stream.name == name);
    let old = old.map(|series| response_times(series, &WindowSpan { part: Window::During, from, to }));
    Some(ServiceStage {
        services,
        new: Percentile { low: median(lower)?.low, ..median(upper)? },
        old: old.map(|times| times.percentiles).unwrap_or_default(),
        proxy: proxy_use(timeline, node, services),
    })
}

pub(crate) fn growth(timeline: &Timeline, settings: Growth) -> Judged {
    let count = timeline.plan.steps.iter().find_map(|step| match step {
        Step::Services(settings) => Some(settings.count),
        _ => None,
    });
    let count = count.ok_or(MissingData::NoServicesStep)?;
    let nodes = service_growth(timeline);
    let failure = Failure::timeout((timeline.baseline_end(), timeline.ended()));
    if let Some((service, services, on)) = &timeline.lost_service {
        let why = format!(
            "{}: service-{service} stopped responding when the cluster had {services} Services, although \
             its pod still responded",
            on.join(", ")
        );
        return Ok(AssertionOutcome::new(Verdict::Fail, why).late(failure));
    }
    let measured = |name: &String| nodes.iter().any(|node| node.node == *name);
    if let Some(node) = timeline.topology.iter().find(|node| !measured(&node.name)) {
        return Err(MissingData::NodeNotMeasured { node: node.name.clone() });
    }
    let behind_ingress = timeline.plan.workload.ingress.is_some();
    let judged = nodes.iter().map(|node| {
        let judged = judge_node(node, settings, count, behind_ingress);
        (judged, node.stages.last().map(|stage| stage.new.estimate.span()))
    });
    let worst = judged.max_by_key(|(outcome, longest)| (outcome.verdict, *longest));
    Ok(worst.ok_or(MissingData::NoServiceMeasured)?.0.late(failure))
}

fn judge_node(
    growth: &ServiceGrowth,
    settings: Growth,
    count: u32,
    behind_ingress: bool,
) -> AssertionOutcome {
    let ServiceGrowth { node, stages, unanswered, per_thousand, synced, queued, .. } = growth;
    let last = stages.last().map_or(0, |stage| stage.services);
    if *unanswered >= STUCK {
        let who = if behind_ingress { "the ingress controller" } else { &format!("kube-proxy on {node}") };
        let is_recent = |ago: &&Span| **ago < RECENT;
        let (state, seen) = match (synced.filter(|_| !behind_ingress), queued.as_ref().filter(is_recent)) {
            (None, _) if behind_ingress => ("is stuck", String::new()),
            (None, _) => ("is stuck or too busy to respond", "; its metrics could not be read".to_owned()),
            // Without changes, kube-proxy syncs its rules only once an hour.
            (Some(ago), None) => {
                ("receives no updates from the API server", format!("; its last sync was {ago} ago"))
            }
            (Some(ago), Some(_)) if ago >= RECENT => ("is stuck", format!("; its last sync was {ago} ago")),
            (Some(ago), Some(_)) => ("is too slow", format!("; its last sync was {ago} ago")),
        };
        let why = format!(
            "{who} {state}: with {last} existing Services, the last {unanswered} new Services did not \
             respond within {ANSWER_LIMIT}{seen}"
        );
        return AssertionOutcome::new(Verdict::Fail, why);
    }
    let at = |services| stages.iter().find(|stage| stage.services == services).map(|stage| &stage.new);
    let (Some(none), Some(all)) = (at(0), at(count)) else {
        return AssertionOutcome::unknown(format!(
            "{node}: the measurement reached only {last} of {count} Services"
        ));
    };
    let what = if behind_ingress { "a changed Ingress took effect" } else { "a new Service responded" };
    let mut detail = format!(
        "{node}: {what} after {} with {count} other Services, and after {} with none; at most {} allowed",
        describe(all),
        describe(none),
        settings.within
    );
    let Some((low, high)) = interval(all) else {
        return AssertionOutcome::unknown(format!(
            "{detail}; a confidence interval for the median needs {} measured Services",
            all.needs
        ));
    };
    if let Some(increase) = growth.describe().filter(|_| per_thousand.is_some_and(|seconds| seconds > 0.0)) {
        detail += &format!("; per 1000 Services, the delay grows by {increase}");
    }
    if let Some(sync) = stages.last().and_then(|stage| stage.proxy?.sync).filter(|_| !behind_ingress) {
        detail += &format!("; {} syncs its rules in {sync}", growth.proxy());
    }
    let limit = settings.within.0.as_secs_f64();
    let verdict = if low > limit {
        Verdict::Fail
    } else if high <= limit {
        Verdict::Pass
    } else {
        Verdict::Inconclusive
    };
    AssertionOutcome::new(verdict, detail)
}

/// The confidence interval of the median in seconds, or `None` if there are too few values.
fn interval(median: &Percentile) -> Option<(f64, f64)> {
    let high = match median.high? {
        Length::MoreThan { .. } => f64::INFINITY,
        length => seconds(length),
    };
    Some((seconds(median.low?), high))
}
