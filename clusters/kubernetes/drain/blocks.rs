//! Says why the API server rejects an eviction, and for how long it is worth trying again.

use std::{
    collections::{BTreeMap, BTreeSet},
    mem::discriminant,
    time::Duration,
};

use k8s_openapi::api::{core::v1::Event, policy::v1::PodDisruptionBudget};
use kube::core::SelectorExt as _;
use recoup_model::{
    cluster::{
        drain::{Block, Unready},
        observation::{Failure, FailureCause},
        workloads::Workloads,
    },
    humanize,
    time::Offset,
};

use super::subject::is_sibling;
use crate::kubernetes::{
    client::api::{REQUEST_TIMEOUT, Server},
    discovery::{
        listing::{Listing, list},
        pod::Pod,
        pod_index::parse,
        pod_watch::PodWatch,
        unready_pods::diagnose,
    },
    objects::states::name,
};

/// How long an autoscaler may take to react to an unschedulable pod. cluster-autoscaler scans every 10 s.
const SCALE_UP: Duration = Duration::from_secs(25);
/// How long a pod that was unready before the drain gets to become ready, for example in a rollout.
const ROLLOUT: Duration = Duration::from_secs(30);
/// The reasons of the events with which cluster-autoscaler and Karpenter announce a new node for a pod.
const NEW_NODE: [&str; 2] = ["TriggeredScaleUp", "Nominated"];
/// The kinds of workloads that do not react to a cordon.
const BUILT_IN_OWNERS: [&str; 6] =
    ["Deployment", "ReplicaSet", "StatefulSet", "ReplicationController", "Job", "Pod"];
/// The maximum length of a quoted error, in characters.
const LENGTH: usize = 300;

/// What keeps a pod on the node.
pub(super) struct Blocked {
    pub block: Block,
    since: Offset,
    /// After this time, the block counts as permanent. With `None`, only the limit of the drain applies.
    timeout: Option<Duration>,
}

impl Blocked {
    /// How long a controller gets to remove its finalizer.
    pub const FINALIZING: Duration = Duration::from_secs(60);

    pub fn new(block: Block, since: Offset, timeout: Option<Duration>) -> Blocked {
        Blocked { block, since, timeout }
    }

    /// Counts the time from the start of the `earlier` block, if that is of the same kind.
    pub fn continuing(self, earlier: Option<Blocked>) -> Blocked {
        let is_same = |earlier: &Blocked| {
            discriminant(&earlier.block) == discriminant(&self.block) && earlier.timeout == self.timeout
        };
        Blocked { since: earlier.filter(is_same).map_or(self.since, |earlier| earlier.since), ..self }
    }

    pub fn is_final(&self, now: Offset) -> bool {
        self.timeout.is_some_and(|timeout| now.since(self.since) >= timeout)
    }

    /// Whether something may lift the block in response to the drain. For example, a storage operator releases its pod
    /// once the pods that use its volumes have left.
    pub fn may_need_evictions(&self) -> bool {
        self.timeout.is_none()
    }
}

/// The cluster during one round of evictions.
pub(super) struct View<'a> {
    server: &'a Server,
    first: &'a Listing,
    watch: &'a PodWatch,
    workloads: &'a Workloads,
    is_evicting: bool,
    budgets: BTreeMap<String, Vec<PodDisruptionBudget>>,
}

impl<'a> View<'a> {
    pub fn new(
        server: &'a Server,
        first: &'a Listing,
        watch: &'a PodWatch,
        workloads: &'a Workloads,
        is_evicting: bool,
    ) -> View<'a> {
        View { server, first, watch, workloads, is_evicting, budgets: BTreeMap::new() }
    }

    /// # Errors
    /// If recoup itself may not evict pods.
    pub async fn explain(&mut self, pod: &Pod, failure: Failure, now: Offset) -> Result<Blocked, Failure> {
        let message: String = humanize::cut(failure.text().to_owned(), LENGTH);
        let is_denied: bool = message.contains("denied the request") || message.contains("denied request");
        let found: Option<(Block, Option<Duration>)> = match failure.status {
            // Such a webhook may move the pod itself, and deny the eviction until then.
            _ if is_denied => return Ok(Blocked::new(Block::Denied { message }, now, None)),
            _ if message.contains("failed calling webhook") => {
                // Once evictions have begun, the webhook may only be waiting for its own replacement.
                let timeout: Option<Duration> = (!self.is_evicting).then_some(ROLLOUT);
                return Ok(Blocked::new(Block::WebhookFails { message }, now, timeout));
            }
            _ if failure.is(FailureCause::DisruptionBudget) => self.of_budgets(pod).await,
            Some(401 | 403) if message.contains("cannot create resource") => return Err(failure),
            _ => None,
        };
        let (block, timeout) = found.unwrap_or((Block::Error { message }, None));
        Ok(Blocked::new(block, now, timeout))
    }

    async fn of_budgets(&mut self, pod: &Pod) -> Option<(Block, Option<Duration>)> {
        let namespace: &str = pod.namespace();
        if !self.budgets.contains_key(namespace) {
            let path: String = format!("/apis/policy/v1/namespaces/{namespace}/poddisruptionbudgets");
            self.budgets.insert(namespace.to_owned(), list(self.server, &path).await.ok()?);
        }
        let title = |budget: &PodDisruptionBudget| {
            format!("PodDisruptionBudget {namespace}/{}", name(&budget.metadata))
        };
        let matching: Vec<&PodDisruptionBudget> =
            self.budgets[namespace].iter().filter(|budget| selects(budget, pod)).collect();
        let budget: &PodDisruptionBudget = match matching[..] {
            [] => return None,
            [only] => only,
            _ => {
                let block = Block::SeveralBudgets { budgets: matching.into_iter().map(title).collect() };
                return Some((block, Some(Duration::ZERO)));
            }
        };
        let neighbours =
            || self.watch.pods().filter(|other| other.namespace() == namespace && other.is_active());
        let status = budget.status.as_ref()?;
        if let Some(failed) =
            status.conditions.iter().flatten().find(|condition| condition.reason == "SyncFailed")
        {
            let message: String = humanize::cut(failed.message.clone(), LENGTH);
            return Some((Block::InvalidBudget { budget: title(budget), message }, Some(ROLLOUT)));
        }
        let [expected, desired] = [status.expected_pods, status.desired_healthy]
            .map(|count| usize::try_from(Option::from(count).unwrap_or(0)).unwrap_or(0));
        let selected: Vec<&Pod> = neighbours().filter(|other| selects(budget, other)).collect();
        // With an integer in `minAvailable`, the expected pods are those that exist, so an eviction can lower their number.
        let before: usize =
            self.first.pods.iter().filter(|other| other.is_active() && selects(budget, other)).count();
        if expected.max(before) <= desired {
            // An operator may switch over to another replica when it sees the cordon.
            let is_operated: bool = budget.metadata.owner_references.is_some()
                || !BUILT_IN_OWNERS.contains(&pod.workload().1)
                || neighbours().any(|other| is_sibling(other, pod) && !selects(budget, other));
            let block = Block::NoDisruption { budget: title(budget), pods: desired, is_operated };
            // Such a budget lets a Job finish first.
            return Some((block, (!is_operated && !pod.completes()).then_some(Duration::ZERO)));
        }
        let culprit: Option<&Pod> = selected.into_iter().find(|other| !other.is_ready());
        let is_replacement: bool = self.is_evicting
            && culprit.is_none_or(|culprit| {
                self.first.pods.iter().all(|old| old.metadata.uid != culprit.metadata.uid)
            });
        let object: String = culprit.unwrap_or(pod).workload_name();
        let unready: Option<Unready> = match self.workloads.get(&object) {
            Some(workload) => diagnose(self.server, &object, workload, &BTreeSet::new()).await.ok().flatten(),
            None => None,
        };
        let timeout: Option<Duration> = match (&unready, culprit) {
            (Some(Unready { is_unschedulable: true, .. }), Some(culprit)) => {
                (!self.gets_new_node(culprit).await).then_some(SCALE_UP)
            }
            (Some(Unready { is_stuck: true, .. }), _) => Some(ROLLOUT),
            (_, Some(_)) if !self.is_evicting => Some(ROLLOUT),
            _ => None,
        };
        Some((Block::BudgetInUse { budget: title(budget), is_replacement, unready }, timeout))
    }

    async fn gets_new_node(&self, pod: &Pod) -> bool {
        let path: String = format!(
            "/api/v1/namespaces/{}/events?fieldSelector=involvedObject.uid%3D{}",
            pod.namespace(),
            pod.metadata.uid
        );
        let events: Vec<Event> = self.server.list(path, REQUEST_TIMEOUT).await.unwrap_or_default();
        events.iter().any(|event| event.reason.as_deref().is_some_and(|reason| NEW_NODE.contains(&reason)))
    }
}

fn selects(budget: &PodDisruptionBudget, pod: &Pod) -> bool {
    budget.metadata.namespace.as_deref() == Some(pod.namespace())
        && parse(budget.spec.as_ref().and_then(|spec| spec.selector.as_ref()))
            .is_some_and(|selector| selector.matches(&pod.metadata.labels))
}
