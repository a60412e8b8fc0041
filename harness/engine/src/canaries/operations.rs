//! Runs the operations that install and change canaries.

use std::time::Duration;

use futures::future::try_join_all;
use recoup_clusters::{ClusterError, Poll};
use recoup_judge::state::Object;
use recoup_model::{
    action::{NodeAction, Signal},
    actions::{ApiAction, ApiReport, Part, PatchKind},
    cluster::{
        json::text,
        objects::{ObjectRef, PodSelector},
        observation::FailureCause,
    },
    faults::{ChangeCanaries, Fault as _},
    history::{ContainerRole, HistoryEntry, Pod, PodPhase, Resource},
    plan::ResolvedPlan,
    state::{
        canaries::{self, Operation, Propagation, TRIAL_PREFIX},
        placement::Placement,
    },
    time::Span,
};
use serde_json::Value;
use tokio::time::sleep;

use crate::{
    context::Context,
    error::ExperimentError,
    perform::{request_with_retries, retry_after_outage},
    probing::following::RecordFollower,
};

/// The timeout of an operation, which may have to outlast an API outage.
pub(super) const TIMEOUT: Duration = Duration::from_secs(120);
const PERIOD: Duration = Duration::from_millis(200);

/// Runs a `change` step.
pub(crate) async fn change(
    context: &Context,
    plan: &ResolvedPlan,
    step: u32,
    changes: &ChangeCanaries,
) -> Result<(), ExperimentError> {
    context.begin_step(step, "change", &[], changes.describe(""));
    let changes: Vec<&[Operation]> = changes.0.iter().filter_map(|name| canaries::change(name)).collect();
    try_join_all(changes.iter().map(|operations| run(context, plan, operations))).await?;
    context.recorder.record_history(HistoryEntry::CanariesChanged);
    Ok(())
}

/// Runs the operations in order.
pub(crate) async fn run(
    context: &Context,
    plan: &ResolvedPlan,
    operations: &[Operation],
) -> Result<(), ExperimentError> {
    let canaries = context
        .setup
        .canaries()
        .ok_or_else(|| ExperimentError::Canaries("no canaries are installed".to_owned()))?;
    // Only kind nodes are known to read static pods from kubeadm's manifest directory.
    let has_static_pod = operations.iter().any(|operation| matches!(operation, Operation::StaticPod(_)));
    if has_static_pod && !context.cluster.fingerprint().provider.shares_host() {
        context.recorder.note("skipping the canary static-pod, because it needs a kind cluster");
        return Ok(());
    }
    let mut operator =
        Operator { context, placement: &canaries.placement, following: RecordFollower::new(context, plan) };
    for operation in operations {
        operator.carry_out(operation).await?;
    }
    Ok(())
}

struct Operator<'a> {
    context: &'a Context,
    placement: &'a Placement,
    following: RecordFollower,
}

impl Operator<'_> {
    async fn carry_out(&mut self, operation: &Operation) -> Result<(), ExperimentError> {
        let Context { cluster, changes, .. } = self.context;
        match operation {
            Operation::Create(manifest) => drop(self.request(self.creation(manifest).await?).await?),
            Operation::TryCreate(manifest) => {
                match request_with_retries(&**cluster, &self.creation(manifest).await?, TIMEOUT).await {
                    Err(ClusterError::Api { failure, .. }) if failure.status == Some(403) => {}
                    result => drop(result?),
                }
            }
            Operation::Patch(name, patch) => self.patch(name, Part::Whole, patch).await?,
            Operation::PatchStatus(name, patch) => self.patch(name, Part::Status, patch).await?,
            Operation::PatchPod(app, patch) => {
                let name = self
                    .pods(app)
                    .find(|pod| pod.meta.deletion.is_none())
                    .map(|pod| format!("Pod/{}", pod.meta.name));
                let missing = || ExperimentError::Canaries(format!("{app} has no pod to patch"));
                self.patch(&name.ok_or_else(missing)?, Part::Whole, patch).await?;
            }
            Operation::Delete(name) => self.delete(name, Propagation::Background).await?,
            Operation::DeleteWith(name, propagation) => self.delete(name, *propagation).await?,
            Operation::Recreate(manifest) => {
                let name = format!("{}/{}", text(&manifest["kind"]), text(&manifest["metadata"]["name"]));
                self.delete(&name, Propagation::Background).await?;
                let is_gone = |this: &mut Self| !this.exists(&name);
                self.wait_until(&format!("{name} was not removed"), is_gone).await?;
                self.request(self.creation(manifest).await?).await?;
            }
            Operation::Evict(app) => self.evict(app).await?,
            Operation::Crash(app) => self.crash(app, ContainerRole::App).await?,
            Operation::CrashSidecars(app) => self.crash(app, ContainerRole::Sidecar).await?,
            Operation::StaticPod(manifest) => {
                let manifest = match manifest {
                    Some(manifest) => Some(self.complete(manifest).await?.to_string()),
                    None => None,
                };
                let copy = self
                    .placement
                    .namespace
                    .strip_prefix(TRIAL_PREFIX)
                    .and_then(|number| number.parse().ok());
                changes
                    .apply_setup(&self.placement.node, NodeAction::CanaryStaticPod { manifest, copy })
                    .await?;
            }
            Operation::AwaitPod(app) => {
                let is_up =
                    |this: &mut Self| this.pods(app).any(|pod| pod.ready || pod.phase == PodPhase::Succeeded);
                self.wait_until(&format!("the pod {app} did not start"), is_up).await?;
            }
            Operation::Wait(span) => sleep(span.0).await,
        }
        Ok(())
    }

    async fn request(&self, action: ApiAction) -> Result<ApiReport, ClusterError> {
        let attempt = || retry_after_outage(&*self.context.cluster, &action, TIMEOUT);
        match attempt().await {
            // `ApiAction::Create` has its own retry loop. After an outage, it may reach an API server that
            // has not loaded the RBAC rules yet.
            Err(ClusterError::Api { failure, .. }) if failure.status == Some(403) => attempt().await,
            result => result,
        }
    }

    async fn patch(&self, name: &str, part: Part, patch: &Value) -> Result<(), ExperimentError> {
        let (object, patch) = (self.object(name), self.render(patch).await?);
        self.request(ApiAction::Patch { object, part, patch, kind: PatchKind::Merge, dry_run: false })
            .await?;
        Ok(())
    }

    async fn delete(&self, name: &str, propagation: Propagation) -> Result<(), ClusterError> {
        if let Some(existing) = self.get(name).await? {
            let uid = text(&existing["metadata"]["uid"]).to_owned();
            self.request(ApiAction::DeleteWith { object: self.object(name), uid, propagation }).await?;
        }
        Ok(())
    }

    /// Resolves `KIND/NAME`.
    fn object(&self, name: &str) -> ObjectRef {
        let resource = Resource::of_name(name).unwrap_or_default();
        ObjectRef {
            namespace: resource.is_namespaced().then(|| self.placement.namespace.clone()),
            kind: resource.qualified_kind(),
            name: self.placement.substitute(name.rsplit('/').next().unwrap_or_default()),
        }
    }

    async fn get(&self, name: &str) -> Result<Option<Value>, ClusterError> {
        Ok(self.request(ApiAction::Get { object: self.object(name), part: Part::Whole }).await?.found.now)
    }

    /// Substitutes the variables in `template`. `${KIND/NAME#POINTER}` is a field of another object, and
    /// `${NOW}` is the current time of the run.
    async fn render(&self, template: &Value) -> Result<Value, ExperimentError> {
        let now = self.context.recorder.clock().now().0.to_string();
        let mut json = self.placement.substitute(&template.to_string()).replace("${NOW}", &now);
        while let Some((variable, _)) = json.split_once("${").and_then(|(_, rest)| rest.split_once('}')) {
            let (name, pointer) = variable.split_once('#').unwrap_or((variable, ""));
            let object = self.get(name).await?.unwrap_or_default();
            let value = object.pointer(pointer).and_then(Value::as_str);
            let value = value.ok_or_else(|| {
                ExperimentError::Canaries(format!("{name} does not exist or has no field {pointer}"))
            })?;
            json = json.replace(&format!("${{{variable}}}"), value);
        }
        serde_json::from_str(&json).map_err(|error| ExperimentError::Canaries(error.to_string()))
    }

    async fn complete(&self, template: &Value) -> Result<Value, ExperimentError> {
        let mut manifest = self.render(template).await?;
        self.placement.complete(&mut manifest);
        Ok(manifest)
    }

    async fn creation(&self, template: &Value) -> Result<ApiAction, ExperimentError> {
        let manifest = self.complete(template).await?;
        Ok(ApiAction::Create {
            object: ObjectRef::of_manifest(&manifest, Some(&self.placement.namespace)),
            manifest,
            within: Span(TIMEOUT),
        })
    }

    /// Returns the last recorded state of the canary pods whose `app` label has this value.
    fn pods<'s>(&'s mut self, app: &'s str) -> impl Iterator<Item = Object<'s, Pod>> {
        let pods = self.following.judge().history().pods(self.context.recorder.clock().now());
        pods.filter(move |pod| pod.is_canary() && pod.meta.labels.has("app", app))
    }

    fn exists(&mut self, name: &str) -> bool {
        let object = self.object(name);
        let mut all = self
            .following
            .judge()
            .history()
            .all::<()>(Resource::of_name(name).unwrap_or_default(), self.context.recorder.clock().now());
        all.any(|one| one.is_canary() && one.meta.name == object.name)
    }

    async fn wait_until(
        &mut self,
        failure: &str,
        is_done: impl Fn(&mut Self) -> bool,
    ) -> Result<(), ExperimentError> {
        let poll = Poll::new(PERIOD, TIMEOUT);
        while !is_done(self) {
            if !poll.again().await {
                let problem = self.following.judge().canary_problem(self.context.recorder.clock().now());
                let problem = problem.map(|problem| format!(": {problem}")).unwrap_or_default();
                return Err(ExperimentError::Canaries(format!(
                    "{failure} within {}{problem}",
                    Span(TIMEOUT)
                )));
            }
        }
        Ok(())
    }

    async fn evict(&self, app: &str) -> Result<(), ClusterError> {
        let selector = PodSelector {
            namespace: self.placement.namespace.clone(),
            selector: Some(format!("app={app}")),
            ..PodSelector::default()
        };
        for pod in self.request(ApiAction::Pods { of: Some(selector) }).await?.pods {
            match request_with_retries(
                &*self.context.cluster,
                &ApiAction::Evict { pods: vec![pod] },
                Duration::ZERO,
            )
            .await
            {
                // A PodDisruptionBudget may deny the eviction with HTTP 429. If the budget's status is stale,
                // the request is retried until it times out. See
                // <https://kubernetes.io/docs/concepts/scheduling-eviction/api-eviction/>.
                Err(ClusterError::Api { failure, .. })
                    if failure.is(FailureCause::DisruptionBudget)
                        || matches!(failure.status, None | Some(429)) => {}
                result => drop(result?),
            }
        }
        Ok(())
    }

    async fn crash(&mut self, app: &str, role: ContainerRole) -> Result<(), ExperimentError> {
        let Context { cluster, recorder, .. } = self.context;
        let poll = Poll::new(PERIOD * 5, TIMEOUT);
        // The containers may be restarting because of an earlier fault.
        loop {
            let signals = self.pods(app).filter(|pod| !pod.node.is_empty()).map(|pod| {
                let containers = pod.with_role(role).map(|container| container.id.clone()).collect();
                let signal = NodeAction::SignalContainers {
                    pod: pod.meta.name.clone(),
                    containers,
                    signal: Signal::Kill,
                };
                (pod.meta.uid.clone(), pod.node.clone(), signal)
            });
            let signals: Vec<(String, String, NodeAction)> = signals.collect();
            let mut has_killed = false;
            for (uid, node, signal) in signals {
                recorder.record_history(HistoryEntry::Crashed { uid });
                has_killed |= !cluster.act(&node, &signal).await?.processes.is_empty();
            }
            if has_killed {
                return Ok(());
            }
            if !poll.again().await {
                return Err(ExperimentError::Canaries(format!(
                    "the pod {app} has no running container to kill"
                )));
            }
        }
    }
}
