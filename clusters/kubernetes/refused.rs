//! Pods of recoup's that will not start: refused by admission, or without an image that they can run.

use std::{collections::BTreeMap, time::Duration};

use k8s_openapi::api::core::v1::{Event, Pod};
use recoup_model::{
    cluster::observation::{Failure, FailureClass},
    remedy::Remedy,
};
use tokio::time::Instant;

use super::{
    api::{REQUEST_TIMEOUT, Server},
    failure::is_final,
    manifests::core,
    objects::{containers, deleting, label, name, node_of, runs},
};
use crate::ClusterError;

/// Controllers retry pods that admission rejects briefly, as happens in a new namespace.
const ADMISSION_GRACE: Duration = Duration::from_secs(3);
/// Kubelets retry by themselves to pull an image.
const IMAGE_GRACE: Duration = Duration::from_secs(8);
/// Between two checks.
const PERIOD: Duration = Duration::from_secs(1);
/// The `waiting` reasons of a container whose image cannot be pulled.
const WITHOUT_IMAGE: [&str; 4] =
    ["ErrImagePull", "ImagePullBackOff", "ErrImageNeverPull", "InvalidImageName"];
/// The `waiting` reason of a container that has its image but cannot be created.
const MISCONFIGURED: &str = "CreateContainerConfigError";

/// Detects pods that will not start, while recoup waits for the workload.
pub struct Refusals<'a> {
    lb: &'a Server,
    began: Instant,
    /// Earlier refusals, which are kept for an hour: the version of each event by its UID. None if unreadable.
    before: Option<BTreeMap<String, String>>,
    checked: Instant,
}

impl<'a> Refusals<'a> {
    /// Records earlier refusals. Call this right before the pods are created.
    pub async fn begin(lb: &'a Server) -> Refusals<'a> {
        let before = failed_creations(lb).await.ok().map(versions);
        Refusals { lb, began: Instant::now(), before, checked: Instant::now() }
    }

    /// Fails if pods are refused, or wait for something that does not come. Asks once a second at most, and not in the
    /// first seconds.
    ///
    /// # Errors
    /// With the admission message, or the container's reason and image.
    pub async fn check(&mut self) -> Result<(), ClusterError> {
        let waited = self.began.elapsed();
        if waited < ADMISSION_GRACE || self.checked.elapsed() < PERIOD {
            return Ok(());
        }
        self.checked = Instant::now();
        // Read errors are reported elsewhere.
        let events = failed_creations(self.lb).await.unwrap_or_default();
        let Some(before) = &self.before else {
            self.before = Some(versions(events));
            return Ok(());
        };
        let mut found = events.iter().find_map(|event| find_refusal(event, before));
        if found.is_none() && waited >= IMAGE_GRACE {
            let pods = self.lb.list::<Pod>(core("pods"), REQUEST_TIMEOUT).await;
            found = pods.ok().and_then(|pods| pods.iter().find_map(find_stuck));
        }
        match found {
            Some((doing, why)) => Err(ClusterError::Kubernetes { doing, source: why.into() }),
            None => Ok(()),
        }
    }
}

fn versions(events: Vec<Event>) -> BTreeMap<String, String> {
    events.into_iter().filter_map(|event| event.metadata.uid.zip(event.metadata.resource_version)).collect()
}

async fn failed_creations(lb: &Server) -> Result<Vec<Event>, Failure> {
    let path = format!("{}?fieldSelector=reason%3DFailedCreate", core("events"));
    lb.list(path, REQUEST_TIMEOUT).await
}

/// The refusal in an event that is new since `before`, unless the refusal may be transient.
fn find_refusal(event: &Event, before: &BTreeMap<String, String>) -> Option<(String, String)> {
    let version = event.metadata.resource_version.as_ref();
    // The controller prefixes the server's message with "Error creating: ".
    let message = event.message.as_ref()?;
    let denied =
        ["is forbidden", "denied the request", "is invalid"].iter().any(|words| message.contains(words));
    let is_final = is_final(&Failure::new(FailureClass::Rejected, format!("403 {message}")));
    if !denied || !is_final || before.get(event.metadata.uid.as_deref()?) == version {
        return None;
    }
    let object = &event.involved_object;
    let [kind, name] = [&object.kind, &object.name].map(|text| text.as_deref().unwrap_or_default());
    Some((format!("start the pods of {kind} {name}"), message.clone()))
}

/// Why a pod is stuck waiting, if it is.
fn find_stuck(pod: &Pod) -> Option<(String, String)> {
    if deleting(&pod.metadata) {
        return None;
    }
    containers(pod).iter().find_map(|container| {
        let waiting = container.state.as_ref()?.waiting.as_ref()?;
        let reason = waiting.reason.as_deref()?;
        let mut more = waiting.message.as_ref().map(|message| format!(": {message}")).unwrap_or_default();
        if WITHOUT_IMAGE.contains(&reason) {
            more += &format!(
                "; push the image that `{}` writes to a registry that the nodes can pull from, and name it with \
                 --workload-image (for a kind cluster, with --disrupt CONTEXT instead of --adopt)",
                Remedy::ImageSave
            );
        } else if reason != MISCONFIGURED {
            return None;
        }
        Some((
            format!("start pod {} on {}", name(&pod.metadata), node_of(pod).unwrap_or("no node")),
            format!("its container waits with {reason} (image {}){more}", container.image),
        ))
    })
}

/// Why a pod with this `app` label is not ready, as a clause that ends a sentence. Empty if no pod shows a cause.
pub fn describe_unready(pods: &[Pod], app: &str) -> String {
    let mut pods = pods.iter().filter(|pod| label(&pod.metadata, "app") == Some(app));
    let found = pods.find_map(|pod| {
        let conditions = pod.status.as_ref()?.conditions.as_ref()?;
        let is_false = |kind: &str| conditions.iter().find(|one| one.type_ == kind && one.status == "False");
        let why = match is_false("PodScheduled") {
            Some(condition) => {
                format!("cannot be scheduled: {}", condition.message.as_deref().unwrap_or_default())
            }
            None if is_false("Ready").is_some() && runs(pod) => {
                "runs, and its readiness probe fails: a NetworkPolicy or the pod network may stop the kubelet's \
                 requests"
                    .to_owned()
            }
            None => return None,
        };
        Some(format!("; pod {} {why}", name(&pod.metadata)))
    });
    found.unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};
    use wiremock::{Mock, MockServer, ResponseTemplate, matchers::any};

    use super::*;
    use crate::kubernetes::example::server;

    #[tokio::test]
    async fn a_refusal_is_reported_after_four_seconds() {
        let (mock, message) = (MockServer::start().await, "pods \"x\" is forbidden: exceeded quota");
        let metadata = json!({ "uid": "a", "resourceVersion": "1" });
        let event = json!({ "metadata": metadata, "message": message, "involvedObject": {} });
        for (events, times) in [(json!([]), 1), (json!([event]), u64::MAX)] {
            let answer = ResponseTemplate::new(200).set_body_json(json!({ "items": events }));
            Mock::given(any()).respond_with(answer).up_to_n_times(times).mount(&mock).await;
        }
        let lb = server(&mock.uri());
        let mut refusals = Refusals::begin(&lb).await;
        let before = Instant::now() - Duration::from_secs(4);
        (refusals.began, refusals.checked) = (before, before);
        let error = refusals.check().await.unwrap_err().to_string();
        assert!(error.contains(message), "{error}");
    }

    #[test]
    fn a_pod_that_is_not_ready_is_reported_with_its_cause() {
        let unready = |conditions: serde_json::Value| {
            let pod = json!({
                "metadata": { "name": "workload-x", "labels": { "app": "workload" } },
                "status": { "conditions": conditions, "containerStatuses": [{ "state": { "running": {} } }] },
            });
            describe_unready(&[from_value(pod).unwrap()], "workload")
        };
        let message = "0/3 nodes are available: 3 node(s) had untolerated taint {dedicated: x}";
        let pending = json!([{ "type": "PodScheduled", "status": "False", "message": message }]);
        assert_eq!(unready(pending), format!("; pod workload-x cannot be scheduled: {message}"));
        let running =
            json!([{ "type": "Ready", "status": "False" }, { "type": "PodScheduled", "status": "True" }]);
        assert!(unready(running).contains("readiness probe fails"));
        assert_eq!(unready(json!([{ "type": "Ready", "status": "True" }])), "");
    }

    #[test]
    fn a_new_refusal_is_quoted_unless_it_may_be_transient() {
        let before = BTreeMap::from([("a".to_owned(), "1".to_owned())]);
        let refusal = |version: &str, message: &str| {
            let event = json!({
                "metadata": { "uid": "a", "resourceVersion": version }, "message": message,
                "involvedObject": { "kind": "DaemonSet", "name": "prober" },
            });
            find_refusal(&from_value(event).unwrap(), &before)
        };
        let denied = "Error creating: pods \"prober-x\" is forbidden: violates PodSecurity \"baseline:latest\": \
                      host namespaces (hostNetwork=true)";
        let found = ("start the pods of DaemonSet prober".to_owned(), denied.to_owned());
        assert_eq!(refusal("2", denied), Some(found));
        assert_eq!(refusal("1", denied), None, "it was there before");
        for passes in [
            "Error creating: pods \"x\" is forbidden: error looking up service account recoup/default: not found",
            "Error creating: etcdserver: request timed out",
        ] {
            assert_eq!(refusal("2", passes), None, "{passes}");
        }
    }

    #[test]
    fn a_container_that_cannot_start_is_reported_with_its_reason_its_image_and_a_remedy() {
        let waits = |reason: &str, deleted: Option<&str>| {
            let state = json!({ "waiting": { "reason": reason, "message": "not there" } });
            let pod = json!({
                "metadata": { "name": "prober-x", "deletionTimestamp": deleted }, "spec": { "nodeName": "cp1" },
                "status": { "containerStatuses": [{ "image": "recoup.local/workload:1", "state": state }] },
            });
            find_stuck(&from_value(pod).unwrap())
        };
        let (doing, why) = waits("ErrImagePull", None).unwrap();
        assert_eq!(doing, "start pod prober-x on cp1");
        let begin = "its container waits with ErrImagePull (image recoup.local/workload:1): not there; push the image";
        assert!(why.starts_with(begin) && why.contains("recoup image save"), "{why}");
        let (_, why) = waits(MISCONFIGURED, None).unwrap();
        assert!(why.ends_with("): not there"), "another image does not help: {why}");
        assert_eq!(waits("ContainerCreating", None), None);
        assert_eq!(waits("ErrImagePull", Some("2025-01-01T00:00:00Z")), None);
    }
}
