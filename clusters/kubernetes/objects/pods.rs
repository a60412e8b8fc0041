//! Lists, deletes and evicts pods.

use std::{env, fs, sync::LazyLock, time::Duration};

use futures::future::join_all;
use k8s_openapi::api::core::v1::Pod as ApiPod;
use kube::{
    Api,
    api::{DeleteParams, ListParams, PostParams, Preconditions},
};
use recoup_model::{
    actions::Pod,
    cluster::{
        objects::PodSelector,
        observation::{
            Failure,
            FailureCause::{DisruptionBudget, Replaced},
        },
    },
    time::Span,
};
use serde_json::{Value, json};

use super::{
    api::ObjectApi,
    states::{containers, has_ended, pod_state},
};
use crate::kubernetes::{
    client::api::REQUEST_TIMEOUT,
    workload::names::{NAMESPACE, WORKLOAD},
};

/// The timeout of a deletion, after which the engine retries.
const DELETE_TIMEOUT: Duration = Duration::from_secs(2);

/// The namespace and name of the pod in which this process runs, or `None` outside a pod.
pub(crate) static OWN_POD: LazyLock<Option<(String, String)>> = LazyLock::new(|| {
    let namespace = fs::read_to_string("/var/run/secrets/kubernetes.io/serviceaccount/namespace").ok()?;
    Some((namespace.trim().to_owned(), env::var("HOSTNAME").ok()?))
});

/// The pods that a step may target. recoup's `own` pod is excluded, because it must survive to undo the step.
fn targets(pods: &[ApiPod], own: Option<&(String, String)>) -> Vec<Pod> {
    let is_own = |pod: &Pod| {
        own.is_some_and(|(namespace, name)| {
            pod.namespace.as_ref() == Some(namespace) && pod.state.name == *name
        })
    };
    pods.iter().map(read).filter(|pod| !is_own(pod)).collect()
}

fn read(pod: &ApiPod) -> Pod {
    let mut owners = pod.metadata.owner_references.iter().flatten();
    let running =
        containers(pod).iter().filter(|one| one.state.as_ref().is_some_and(|state| state.running.is_some()));
    let ids = running.filter_map(|one| Some(one.container_id.as_ref()?.rsplit('/').next()?.to_owned()));
    let grace = pod.spec.as_ref().and_then(|spec| spec.termination_grace_period_seconds).unwrap_or_default();
    let mut volumes = pod.spec.iter().flat_map(|spec| spec.volumes.iter().flatten());
    Pod {
        grace: Span::seconds(grace.unsigned_abs()),
        has_empty_dir: !has_ended(pod)
            && volumes.any(|one| one.empty_dir.is_some() || one.ephemeral.is_some()),
        namespace: pod.metadata.namespace.clone(),
        uid: pod.metadata.uid.clone(),
        controller: owners.find(|owner| owner.controller == Some(true)).map(|owner| owner.kind.clone()),
        containers: ids.collect(),
        state: pod_state(pod),
    }
}

/// Treats a request as successful if the pod does not exist, or was replaced by a pod with the same name.
fn unless_gone<T>(response: Result<T, Failure>) -> Result<(), Failure> {
    match response {
        Err(failure) if failure.status == Some(404) => Ok(()),
        Err(failure) if failure.is(Replaced) => Ok(()),
        response => response.map(drop),
    }
}

impl ObjectApi {
    fn collection_of(&self, pod: &Pod) -> Api<ApiPod> {
        Api::namespaced(self.client(), pod.namespace.as_deref().unwrap_or(NAMESPACE))
    }

    pub(super) async fn list_pods(&self, of: Option<&PodSelector>) -> Result<Vec<Pod>, Failure> {
        let selector = Some(format!("app={WORKLOAD}"));
        let workload = PodSelector { namespace: NAMESPACE.to_owned(), selector, ..PodSelector::default() };
        Ok(targets(&self.pods(of.unwrap_or(&workload), REQUEST_TIMEOUT).await?, OWN_POD.as_ref()))
    }

    pub(super) async fn pods_on(&self, node: &str) -> Result<Vec<Pod>, Failure> {
        let all = Api::<ApiPod>::all(self.client());
        let there = ListParams::default().fields(&format!("spec.nodeName={node}"));
        Ok(targets(&self.list_all(&all, there, REQUEST_TIMEOUT).await?, OWN_POD.as_ref()))
    }

    pub(super) async fn delete_pods(
        &self,
        pods: &[Pod],
        grace: Option<Span>,
        own_grace: bool,
    ) -> Result<bool, Failure> {
        // With a grace period of 0, the Pod objects disappear immediately while their containers still serve.
        let grace = grace.map_or(0, |grace| u32::try_from(grace.0.as_secs()).unwrap_or(u32::MAX).max(1));
        let deletions = pods.iter().map(|pod| async move {
            let preconditions = Preconditions { uid: pod.uid.clone(), resource_version: None };
            let api = self.collection_of(pod);
            let grace_period_seconds = (!own_grace).then_some(grace);
            let settings = DeleteParams { grace_period_seconds, ..DeleteParams::default() };
            let settings = settings.preconditions(preconditions);
            unless_gone(self.within(DELETE_TIMEOUT, api.delete(&pod.state.name, &settings)).await)
        });
        join_all(deletions).await.into_iter().collect::<Result<(), _>>().map(|()| true)
    }

    /// Sends one request to the eviction API. It also succeeds if the pod is gone.
    pub(crate) async fn evict_pod(
        &self,
        namespace: &str,
        name: &str,
        uid: Option<&str>,
        dry_run: bool,
    ) -> Result<(), Failure> {
        let api: Api<ApiPod> = Api::namespaced(self.client(), namespace);
        let settings = PostParams { dry_run, ..PostParams::default() };
        let eviction: Value = json!({
            "apiVersion": "policy/v1",
            "kind": "Eviction",
            "metadata": { "name": name },
            "deleteOptions": { "preconditions": { "uid": uid } },
        });
        let evicting = api.create_subresource::<Value, Value>("eviction", name, &settings, &eviction);
        unless_gone(self.within(REQUEST_TIMEOUT, evicting).await)
    }

    pub(super) async fn evict(&self, pods: &[Pod]) -> Result<bool, Failure> {
        let evictions = pods.iter().map(|pod| async move {
            let (namespace, name) = (pod.namespace.as_deref().unwrap_or(NAMESPACE), &pod.state.name);
            self.evict_pod(namespace, name, pod.uid.as_deref(), false).await.map_err(|failure| {
                let Some(status) = failure.status.filter(|_| failure.is(DisruptionBudget)) else {
                    return failure;
                };
                let why = failure.text();
                let text = format!("a PodDisruptionBudget blocks the eviction of {namespace}/{name}: {why}");
                Failure { cause: failure.cause, ..Failure::answered(status, text) }
            })
        });
        let failures = join_all(evictions).await.into_iter().filter_map(Result::err);
        failures.max_by_key(|failure| failure.is(DisruptionBudget)).map_or(Ok(true), Err)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kubernetes::client::kube::from_kube;

    #[test]
    fn a_watch_is_no_target_of_its_own_steps() {
        let pod = |namespace| {
            serde_json::from_value(json!({ "metadata": { "namespace": namespace, "name": "a" } })).unwrap()
        };
        let left = targets(&["recoup-watch", "shop"].map(pod), Some(&("recoup-watch".into(), "a".into())));
        assert_eq!(Vec::from_iter(left.into_iter().filter_map(|pod| pod.namespace)), ["shop"]);
    }

    #[test]
    fn two_budgets_of_one_pod_block_its_eviction() {
        for (message, is_blocked) in
            [("This pod has more than one PodDisruptionBudget", true), ("etcd is down", false)]
        {
            let status = serde_json::from_value(json!({ "code": 500, "message": message })).unwrap();
            assert_eq!(from_kube(kube::Error::Api(status)).is(DisruptionBudget), is_blocked);
        }
    }
}
