//! `services:` creates Services in batches, and measures new ones after each batch.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use futures::future::join_all;
use recoup_clusters::{LoadSettings, LoadTarget, ServiceTarget};
use recoup_model::{
    action::NodeAction,
    faults::{ANSWER_LIMIT, Fault as _, ServicesStep},
    record::event::{Event, RouteTime},
    time::Span,
};
use tokio::time::{Instant, sleep_until, timeout, timeout_at};

use super::load;
use crate::{
    context::{Context, StepContext},
    error::ExperimentError,
};

/// Enough measurements for the median's 95 % confidence interval to exclude the shortest and the longest
/// time.
const MEASUREMENTS: u32 = 9;
/// A Service that responded before counts as lost after this long. This allows many retries, even on a busy
/// host.
const LOST_AFTER: Duration = Duration::from_secs(10);

pub(super) async fn run(
    context: &Context,
    number: u32,
    requested: ServicesStep,
) -> Result<(), ExperimentError> {
    let step = context.begin_step(number, "services", &[], requested.describe(""));
    let (pending, target) = load::prepare(&step, LoadSettings::small()).await?;
    let clock = context.recorder.clock();
    let begin = Instant::now();
    let began = clock.offset(begin);
    context.recorder.record(Event::LoadStarted { step: number, began, ended: began });
    context.faults.spawn(async move {
        let limit = begin + requested.duration.0;
        let mut measured_with = None;
        let created = timeout_at(limit, create(&step, requested, &*target, &mut measured_with)).await;
        let (effective, seen) = match created {
            Ok(Ok(seen)) => (true, seen),
            Ok(Err(error)) => (false, error.to_string()),
            Err(_) => (false, describe_timeout(requested, measured_with)),
        };
        step.record_evidence("the API servers", "the Services were created", effective, seen);
        let ended = clock.now();
        if let Some(services) = target.services() {
            // Deleting the namespace would also remove them, but only one at a time, and during the next experiment.
            let all = requested.count + MEASUREMENTS * (requested.parts + 1);
            let recorder = &step.context.recorder;
            let deleting = Instant::now();
            recorder.progress("deleting the Services".to_owned());
            recorder.progress(match timeout(requested.clean_up().0, services.remove(0..all)).await {
                Ok(Ok(())) => format!("deleting the Services took {}", Span(deleting.elapsed())),
                Ok(Err(error)) => {
                    format!("the remaining Services will be deleted with their namespace: {error}")
                }
                Err(_) => {
                    "the deletion timed out; the remaining Services will be deleted with their namespace"
                        .to_owned()
                }
            });
        }
        load::remove(&step, pending, ended, None).await;
        if let Some(services) = target.services() {
            sleep_until(begin + services.draining()).await;
        }
        Ok(())
    });
    Ok(())
}

fn describe_timeout(
    ServicesStep { count, duration, .. }: ServicesStep,
    measured_with: Option<u32>,
) -> String {
    let progress: String = match measured_with {
        Some(services) => format!("with the last measurement at {services} of {count} Services"),
        None => "before the first measurements finished".to_owned(),
    };
    format!("the step timed out after {duration}, {progress}; use a faster host, or raise the step's `for`")
}

/// Creates all Services. `measured_with` tracks how many existed at the last measurement. Stops early if two
/// consecutive measured Services are unreachable from the same node.
async fn create(
    step: &StepContext,
    requested: ServicesStep,
    target: &dyn LoadTarget,
    measured_with: &mut Option<u32>,
) -> Result<String, ExperimentError> {
    let no_pod =
        || ExperimentError::NoTarget("no echo pod is available as a backend for new Services".to_owned());
    let target = target.services().ok_or_else(no_pod)?;
    let mut count = 0;
    let mut took = Span::default();
    let mut silent = BTreeSet::new();
    let recorder = &step.context.recorder;
    let mut measured = Vec::new();
    read_proxies(step, 0).await;
    for part in 0..=requested.parts {
        let services = requested.count / requested.parts * part;
        let creating = Instant::now();
        // The count includes the Services that were measured.
        target.create(count..services, requested.endpoints).await?;
        took.0 += creating.elapsed();
        if services > count {
            let created = services - count;
            let took = Span(creating.elapsed());
            recorder.progress(format!(
                "{services} of {} Services exist: creating {created} took {took}",
                requested.count
            ));
        }
        count = count.max(services);
        recorder.progress(format!("measuring {MEASUREMENTS} new Services while {services} others exist"));
        target.prepare(count..count + MEASUREMENTS).await?;
        let mut stuck = false;
        for _ in 0..MEASUREMENTS {
            let routes = target.time(count, ANSWER_LIMIT.0).await?;
            measured.push((count, routes.clone()));
            count += 1;
            let unanswered = routes.iter().filter(|(_, time)| time.high.is_none());
            let unanswered: BTreeSet<String> = unanswered.map(|(node, _)| node.clone()).collect();
            stuck = !silent.is_disjoint(&unanswered);
            silent = unanswered;
            recorder.record(Event::ServiceTimed { step: step.step, services, routes });
            if stuck {
                break;
            }
        }
        *measured_with = Some(services);
        read_proxies(step, services).await;
        if stuck {
            break;
        }
        find_lost(step, services, &measured, target).await?;
    }
    Ok(format!("{count} Services; creating them took {took}, excluding the measured Services"))
}

/// Probes the measured Services again, to find one that has become unreachable from a node. The Services are
/// unchanged, but kube-proxy has since written rules for other Services.
async fn find_lost(
    step: &StepContext,
    services: u32,
    measured: &[(u32, BTreeMap<String, RouteTime>)],
    target: &dyn ServiceTarget,
) -> Result<(), ExperimentError> {
    // With many batches, check only a sample: otherwise the time would grow quadratically.
    for (service, before) in measured.iter().step_by(measured.len().div_ceil(45).max(1)) {
        let had_responded = |node: &String| before.get(node).is_some_and(|time| time.high.is_some());
        let mut nodes = target.unanswered(*service, LOST_AFTER).await?;
        nodes.retain(had_responded);
        if !nodes.is_empty() {
            let lost = Event::ServiceLost { step: step.step, service: *service, services, nodes };
            step.context.recorder.record(lost);
            break;
        }
    }
    Ok(())
}

/// Records the status of each kube-proxy. A frozen kube-proxy reports nothing.
async fn read_proxies(step: &StepContext, services: u32) {
    let cluster = &step.context.cluster;
    let read = cluster.fingerprint().nodes.iter().map(|node| async move {
        let report = cluster.act(&node.name, &NodeAction::ReadProxyStatus).await;
        let report = report
            .inspect_err(|error| tracing::debug!(%error, "could not read kube-proxy's metrics"))
            .ok()?;
        Some((node.name.clone(), report.proxy?))
    });
    let proxies = join_all(read).await.into_iter().flatten().collect();
    step.context.recorder.record(Event::ProxiesRead { step: step.step, services, proxies });
}
