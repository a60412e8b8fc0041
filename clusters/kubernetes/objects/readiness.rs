//! Waits until objects of any kind are ready, and explains why an object is not ready.

use std::time::Duration;

use k8s_openapi::{
    api::core::v1::{Event, Pod},
    apimachinery::pkg::apis::meta::v1::LabelSelector,
};
use kube::{Api, api::ListParams, core::Selector};
use recoup_model::{
    actions::{Awaited, Part},
    cluster::{
        objects::{ObjectRef, PodSelector},
        observation::Failure,
    },
    humanize,
};
use serde_json::Value;
use tokio::time::{Instant, sleep};

use super::{
    api::{ObjectApi, rejection},
    states::{deleting, name, pod_state, typed, unschedulable},
    status::{Unready, judge, judge_condition, missing_status},
    waiting::PERIOD,
};
use crate::{
    Poll,
    kubernetes::client::{api::REQUEST_TIMEOUT, failure::is_final},
};

/// How long an object may be stuck before the wait fails. The kubelet retries after 10 s, and controllers
/// retry sooner.
const STUCK_TIMEOUT: Duration = Duration::from_secs(15);
/// The restart count at which a container counts as stuck. A container may exit a few times until its
/// dependencies have started. The fourth restart happens after 70 s.
const RESTARTS: i32 = 4;
/// The `waiting` reasons of a container that will not start without intervention.
const STUCK: [&str; 6] = [
    "ErrImagePull",
    "ImagePullBackOff",
    "ErrImageNeverPull",
    "InvalidImageName",
    "CreateContainerConfigError",
    "CreateContainerError",
];

/// The event reasons with which the Job controller reports a failed Job. See the `JobReason` constants in
/// <https://github.com/kubernetes/api/blob/v0.35.0/batch/v1/types.go>.
const JOB_FAILURES: [&str; 5] = [
    "BackoffLimitExceeded",
    "DeadlineExceeded",
    "PodFailurePolicy",
    "FailedIndexes",
    "MaxFailedIndexesExceeded",
];
/// How long recoup waits for an object's first status after all other objects, including its controller, are
/// ready.
const FIRST_STATUS: Duration = Duration::from_secs(10);
/// The polling interval for the hooks that Helm waits for.
const HOOK_PERIOD: Duration = Duration::from_secs(1);

/// Determines from its events whether a deleted Job completed. Only the events of the latest UID count,
/// because an earlier Job may have had the same name.
pub(super) fn judge_gone_job(events: &[Event]) -> Option<Unready> {
    let latest = events.iter().max_by_key(|event| &event.metadata.creation_timestamp);
    let uid = latest.map(|event| &event.involved_object.uid);
    for event in events.iter().filter(|event| Some(&event.involved_object.uid) == uid) {
        match event.reason.as_deref().unwrap_or_default() {
            "Completed" => return None,
            reason if JOB_FAILURES.contains(&reason) => {
                return Some(Unready::stuck(event.message.as_deref().unwrap_or(reason)));
            }
            _ => {}
        }
    }
    Some(Unready::stuck("the Job was deleted, and no event shows that it completed"))
}

/// Explains why a pod is not ready. Returns `None` if the pod's status shows no specific reason.
pub(super) fn judge_pod(pod: &Pod) -> Option<Unready> {
    let about =
        |why: String, is_stuck| Unready { why: format!("pod {} {why}", name(&pod.metadata)), is_stuck };
    if let Some(why) = unschedulable(pod) {
        // An autoscaler may add a node.
        return Some(about(format!("cannot be scheduled: {why}"), false));
    }
    let status = pod.status.as_ref()?;
    let mut all = status.init_container_statuses.iter().chain(&status.container_statuses).flatten();
    all.find_map(|container| {
        let state = container.state.as_ref().filter(|_| !container.ready)?;
        let waiting = state.waiting.as_ref();
        if let Some(reason) = waiting.and_then(|one| one.reason.as_deref()).filter(|one| STUCK.contains(one))
        {
            let message = waiting.and_then(|one| one.message.as_deref()).unwrap_or_default();
            let suggested_fix = if reason.contains("Pull") {
                "; a local image needs `loadImage` or --load-image, and `imagePullPolicy: IfNotPresent`"
            } else {
                ""
            };
            return Some(about(format!("does not start: {reason}: {message}{suggested_fix}"), true));
        }
        if let Some(ended) = container.last_state.as_ref().and_then(|last| last.terminated.as_ref()) {
            let said = ended
                .message
                .as_deref()
                .and_then(|text| text.trim().lines().last())
                .or(ended.reason.as_deref());
            let why = format!("keeps exiting: {} (exit code {})", said.unwrap_or_default(), ended.exit_code);
            return Some(about(why, container.restart_count >= RESTARTS));
        }
        state
            .running
            .as_ref()
            .map(|_| about(format!("fails the readiness probe of {}", container.name), false))
    })
}

impl ObjectApi {
    async fn unready(&self, object: &ObjectRef) -> Result<Option<Unready>, Failure> {
        let api = self.of(object, None, REQUEST_TIMEOUT).await?;
        match (self.get(&api, object, Part::Whole).await?, &object.namespace) {
            (Some(now), _) => Ok(self.explain(object, now).await),
            // With `ttlSecondsAfterFinished`, a Job is deleted whether it succeeded or failed:
            // <https://kubernetes.io/docs/concepts/workloads/controllers/ttlafterfinished/>
            (None, Some(namespace)) if object.kind == "Job.batch" => {
                let about = format!("involvedObject.kind=Job,involvedObject.name={}", object.name);
                let events = Api::<Event>::namespaced(self.client(), namespace);
                let listed =
                    self.list_all(&events, ListParams::default().fields(&about), REQUEST_TIMEOUT).await?;
                Ok(judge_gone_job(&listed))
            }
            (None, _) => Ok(Some(Unready::stuck("the object was deleted by another client"))),
        }
    }

    /// Explains why an object is not ready, including the state of its pods.
    async fn explain(&self, object: &ObjectRef, now: Value) -> Option<Unready> {
        let own = judge(&now)?;
        let selector = serde_json::from_value::<LabelSelector>(now["spec"]["selector"].clone()).ok();
        let selector = selector.and_then(|one| Selector::try_from(one).ok()).filter(|one| !one.selects_all());
        let pods = match (selector, &object.namespace) {
            (Some(selector), Some(namespace)) => {
                let namespace = namespace.clone();
                let selector = Some(selector.to_string());
                let of = PodSelector { namespace, selector, ..PodSelector::default() };
                self.pods(&of, REQUEST_TIMEOUT).await.unwrap_or_default()
            }
            _ => typed(&now).into_iter().collect(),
        };
        let unready = pods.iter().filter(|pod| !deleting(&pod.metadata) && !pod_state(pod).ready);
        Some(match unready.filter_map(judge_pod).max_by_key(|one| one.is_stuck) {
            Some(pod) => {
                Unready { why: format!("{}; {}", own.why, pod.why), is_stuck: own.is_stuck || pod.is_stuck }
            }
            None => own,
        })
    }

    /// Polls `check` with the index of each object, until every object has passed once.
    async fn await_all<F>(
        &self,
        objects: &[ObjectRef],
        within: Duration,
        check: impl Fn(usize) -> F,
    ) -> Result<(), Failure>
    where
        F: Future<Output = Result<Option<Unready>, Failure>>,
    {
        let poll = Poll::new(PERIOD, within);
        let mut left: Vec<(usize, Option<Instant>, String)> =
            (0..objects.len()).map(|n| (n, None, String::new())).collect();
        loop {
            for (n, stuck_since, _) in std::mem::take(&mut left) {
                let Unready { why, is_stuck } = match check(n).await {
                    Ok(None) => continue,
                    Ok(Some(unready)) => unready,
                    Err(failure) => Unready { is_stuck: is_final(&failure), why: failure.message },
                };
                left.push((n, is_stuck.then(|| stuck_since.unwrap_or_else(Instant::now)), why));
            }
            // The object that has been stuck longest most likely blocks the other objects.
            let Some((n, stuck_since, why)) =
                left.iter().min_by_key(|(_, since, _)| (since.is_none(), *since))
            else {
                return Ok(());
            };
            let object = &objects[*n];
            let more = if left.len() > 1 { format!(" (and {} more)", left.len() - 1) } else { String::new() };
            self.report(format!("waiting for {object}{more}: {why}"));
            if stuck_since.is_some_and(|since| since.elapsed() >= STUCK_TIMEOUT) || !poll.again().await {
                let waited = humanize::duration(poll.elapsed());
                return Err(rejection(408, format!("{object} is not ready after {waited}: {why}")));
            }
        }
    }

    pub(super) async fn await_ready(&self, objects: &[ObjectRef], within: Duration) -> Result<(), Failure> {
        let deadline = Instant::now() + within;
        self.await_all(objects, within, |n| self.unready(&objects[n])).await?;
        // The controllers are running now, and can write the first status of the remaining objects.
        let silent = Vec::from_iter(objects.iter().filter(|object| may_lack_status(object)).cloned());
        let until = deadline.min(Instant::now() + FIRST_STATUS);
        let within = deadline.saturating_duration_since(Instant::now()) + REQUEST_TIMEOUT;
        self.await_all(&silent, within, |n| self.unready_or_without_status(&silent[n], until)).await
    }

    /// Explains why an object is not ready. Before `until`, an object without a status also counts as not
    /// ready.
    async fn unready_or_without_status(
        &self,
        object: &ObjectRef,
        until: Instant,
    ) -> Result<Option<Unready>, Failure> {
        let Some(now) = self.read(object).await? else { return Ok(None) };
        let has_status = self.resource(&object.kind, None, REQUEST_TIMEOUT).await?.has_status;
        let missing_status = missing_status(&now, has_status).filter(|_| Instant::now() < until);
        Ok(judge(&now).or(missing_status.map(Unready::waits)))
    }

    pub(super) async fn await_conditions(
        &self,
        awaited: &[Awaited],
        within: Duration,
    ) -> Result<(), Failure> {
        let objects = Vec::from_iter(awaited.iter().map(|one| one.object.clone()));
        self.await_all(&objects, within, |n| self.unmet(&awaited[n])).await
    }

    async fn unmet(&self, awaited: &Awaited) -> Result<Option<Unready>, Failure> {
        let object = &awaited.object;
        let api = self.of(object, None, REQUEST_TIMEOUT).await?;
        Ok(match (self.get(&api, object, Part::Whole).await?, awaited.condition()) {
            (None, _) => Some(Unready::waits("the object does not exist")),
            (Some(now), Some((kind, status))) => judge_condition(&now, kind, status),
            (Some(now), None) => match missing_status(&now, true) {
                Some(why) => Some(Unready::waits(why)),
                None => self.explain(object, now).await,
            },
        })
    }

    /// Reports the hook that Helm is waiting for as progress. Returns only if a hook is stuck, with the
    /// reason.
    pub(super) async fn stuck_hook(&self, hooks: &[ObjectRef]) -> String {
        let with_pods = hooks.iter().filter(|hook| matches!(&*hook.kind, "Job.batch" | "Pod"));
        let mut hooks = Vec::from_iter(with_pods.map(|hook| (hook, Instant::now())));
        loop {
            sleep(HOOK_PERIOD).await;
            for (hook, last_fine) in &mut hooks {
                let unready = match self.read(hook).await {
                    Ok(Some(now)) => self.explain(hook, now).await,
                    _ => None,
                };
                if unready.as_ref().is_none_or(|unready| !unready.is_stuck) {
                    *last_fine = Instant::now();
                }
                let Some(Unready { why, .. }) = unready else { continue };
                if last_fine.elapsed() >= STUCK_TIMEOUT {
                    return format!("the Helm hook {hook} is stuck: {why}");
                }
                self.report(format!("waiting for the Helm hook {hook}: {why}"));
            }
        }
    }
}

/// Whether the object is a PVC or a custom resource, to which [`missing_status`] applies. The API group of a custom
/// resource contains a dot.
fn may_lack_status(object: &ObjectRef) -> bool {
    object.kind == "PersistentVolumeClaim" || object.kind.matches('.').count() > 1
}
