//! The manifests of the objects that recoup creates in a cluster. They use only fields that Kubernetes 1.20
//! to 1.37 supports.

use recoup_model::suite::{IngressMode, Routing, WorkloadSpec};
pub use recoup_node::WORKLOAD_PORT as PORT;
use recoup_node::{INGRESS_FOLDER, TOKEN_HASH};
use serde_json::{Value, json};

use super::{
    image::{Image, binary_path},
    names::{
        AGENT, CLIENT, CONVERGE, INGRESS, Manifest, NAMESPACE, OTHER, PROBE, SCHEDULE, SENDER_POD, WORKLOAD,
        apps, core, metadata,
    },
};
use crate::kubernetes::{objects::states::parse_minor, observe::sender_client::SenderClient};

/// The grace period of recoup's pods in seconds. They serve until it ends.
const GRACE: u32 = 1;
/// The grace period in seconds if nodes may be drained. kube-proxy stops routing to an evicted pod within a
/// second or two.
const DRAIN_GRACE: u32 = 5;

/// The API version of EndpointSlices in this version of Kubernetes.
pub fn discovery(kubernetes: &str) -> &'static str {
    if is_before_21(kubernetes) { "discovery.k8s.io/v1beta1" } else { "discovery.k8s.io/v1" }
}

/// Whether the version is older than Kubernetes 1.21. False if the cluster hides its version.
fn is_before_21(kubernetes: &str) -> bool {
    matches!(parse_minor(kubernetes), 1..21)
}

/// Disables sidecar injection by service meshes, because the probes would also measure the sidecar.
fn without_sidecar(mut metadata: Value) -> Value {
    metadata["labels"]["sidecar.istio.io/inject"] = json!("false");
    metadata["annotations"]["linkerd.io/inject"] = json!("disabled");
    metadata
}

/// The ConfigMap that read probes request.
pub fn probe() -> Manifest {
    let object = json!({
        "apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata(PROBE), "data": { "read": "me" },
    });
    Manifest { path: format!("{}/{PROBE}", core("configmaps")), object }
}

/// Returns all manifests of the fixture. The echo pods tolerate `taints`, and avoid the control plane nodes
/// if the cluster has `workers`.
pub fn all(
    image: &Image,
    sender_pod: &SenderClient,
    workload: &WorkloadSpec,
    workers: bool,
    taints: &[String],
) -> Vec<Manifest> {
    let none = WorkloadSpec { replicas: 0, ..WorkloadSpec::default() };
    let mut serving = deployment(WORKLOAD, image, workload, workers, taints);
    let server = &mut serving.object["spec"]["template"]["spec"]["containers"][0];
    *server = with_token(server.take(), sender_pod.token_hash());
    vec![
        probe(),
        service(WORKLOAD, workload.routing),
        daemon_set(
            SENDER_POD,
            image,
            with_token(container("prober", SENDER_POD, image), sender_pod.token_hash()),
        ),
        serving,
        deployment(CONVERGE, image, &none, workers, taints),
    ]
}

/// Keeps the echo pods available while somebody else drains the nodes one by one. A PodDisruptionBudget
/// allows one eviction at a time, and a longer grace period lets an evicted pod serve until no node routes to
/// it.
pub fn prepare_for_drains(manifests: &mut Vec<Manifest>, kubernetes: &str) {
    let workload = apps("deployments", WORKLOAD);
    for deployment in manifests.iter_mut().filter(|one| one.path == workload) {
        deployment.object["spec"]["template"]["spec"]["terminationGracePeriodSeconds"] = json!(DRAIN_GRACE);
    }
    let version = if is_before_21(kubernetes) { "policy/v1beta1" } else { "policy/v1" };
    let object = json!({
        "apiVersion": version, "kind": "PodDisruptionBudget", "metadata": metadata(WORKLOAD),
        "spec": { "maxUnavailable": 1, "selector": { "matchLabels": { "app": WORKLOAD } } },
    });
    let path = format!("/apis/{version}/namespaces/{NAMESPACE}/poddisruptionbudgets/{WORKLOAD}");
    manifests.push(Manifest { path, object });
}

/// A Service called `name` that selects the echo pods.
pub fn service(name: &str, routing: Routing) -> Manifest {
    let mut object = json!({
        "apiVersion": "v1", "kind": "Service", "metadata": metadata(name),
        "spec": {
            "selector": { "app": WORKLOAD },
            "ports": [{ "name": "http", "port": PORT, "targetPort": PORT, "protocol": "TCP" }],
            "sessionAffinity": if routing == Routing::SessionAffinity { "ClientIP" } else { "None" },
        },
    });
    // Set the field only if it is needed, because older Kubernetes versions reject it as unknown.
    if routing == Routing::Local {
        object["spec"]["internalTrafficPolicy"] = json!("Local");
    }
    if routing == Routing::External {
        object["spec"]["type"] = json!("NodePort");
        object["spec"]["externalTrafficPolicy"] = json!("Local");
    }
    Manifest { path: format!("{}/{name}", core("services")), object }
}

/// A DaemonSet whose pods use `hostNetwork` and tolerate all taints.
fn daemon_set(name: &str, image: &Image, container: Value) -> Manifest {
    let mut object = json!({
        "apiVersion": "apps/v1", "kind": "DaemonSet", "metadata": metadata(name),
        "spec": {
            "selector": { "matchLabels": { "app": name } },
            "updateStrategy": { "type": "RollingUpdate", "rollingUpdate": { "maxUnavailable": "100%" } },
            "template": {
                "metadata": without_sidecar(json!({ "labels": { "app": name } })),
                "spec": {
                    "hostNetwork": true,
                    "dnsPolicy": "Default",
                    "automountServiceAccountToken": false,
                    "enableServiceLinks": false,
                    "terminationGracePeriodSeconds": GRACE,
                    "tolerations": [{ "operator": "Exists" }],
                    "containers": [container],
                },
            },
        },
    });
    image.complete(&mut object["spec"]["template"]["spec"]);
    Manifest { path: apps("daemonsets", name), object }
}

/// The DaemonSet of the client pods. They have the default DNS policy and a ServiceAccount token.
pub fn client_pods(image: &Image, sender_pod: &SenderClient) -> Manifest {
    let container: Value = with_token(container("client", CLIENT, image), sender_pod.client_token_hash());
    let mut clients = daemon_set(CLIENT, image, container);
    let spec = &mut clients.object["spec"]["template"]["spec"];
    spec["hostNetwork"] = json!(false);
    spec["dnsPolicy"] = json!("ClusterFirst");
    spec["automountServiceAccountToken"] = json!(true);
    clients
}

/// The Secret with the key that authenticates requests to the agents.
pub fn agent_key(key: &str) -> Manifest {
    let object = json!({
        "apiVersion": "v1", "kind": "Secret", "metadata": metadata(AGENT), "stringData": { "key": key },
    });
    Manifest { path: agent_key_path(), object }
}

pub fn agent_key_path() -> String {
    format!("{}/{AGENT}", core("secrets"))
}

/// The DaemonSet of the privileged agents. `version` must differ for every key, so that pods with an old key
/// are replaced.
pub fn agents(image: &Image, version: &str) -> Manifest {
    let mut container = container("agent", AGENT, image);
    // An image that is not recoup's may have another user.
    container["securityContext"] = json!({ "privileged": true, "runAsUser": 0 });
    if let Some(variables) = container["env"].as_array_mut() {
        let key = json!({ "secretKeyRef": { "name": AGENT, "key": "key" } });
        variables.push(json!({ "name": "AGENT_KEY", "valueFrom": key }));
    }
    let mut agents = daemon_set(AGENT, image, container);
    let template = &mut agents.object["spec"]["template"];
    template["metadata"]["annotations"]["recoup.dev/key"] = json!(version);
    template["spec"]["hostPID"] = json!(true);
    agents
}

/// The DaemonSet of recoup's stand-in ingress controller, which runs in the image `proxy` on one control
/// plane node.
pub fn ingress_controller(image: &Image, proxy: &str, node: &str, mode: IngressMode) -> Manifest {
    let binary = format!("{INGRESS_FOLDER}/recoup-ingress");
    let mount = json!([{ "name": "files", "mountPath": INGRESS_FOLDER }]);
    let mut install = container("install", "install", image);
    install["command"] = json!([binary_path(), "install", binary]);
    install["volumeMounts"] = mount.clone();
    let proxy = Image::loaded(proxy);
    let mut controller = container(INGRESS, INGRESS, &proxy);
    controller["command"] = json!([binary, "ingress", mode]);
    controller["volumeMounts"] = mount;
    // The controller needs privileges, because it reads the API with the node's kubectl.
    controller["securityContext"] = json!({ "privileged": true, "runAsUser": 0 });
    let mut daemon_set = daemon_set(INGRESS, &proxy, controller);
    let spec = &mut daemon_set.object["spec"]["template"]["spec"];
    spec["hostPID"] = json!(true);
    spec["nodeSelector"] = json!({ "kubernetes.io/hostname": node });
    spec["volumes"] = json!([{ "name": "files", "emptyDir": {} }]);
    spec["initContainers"] = json!([install]);
    daemon_set
}

fn deployment(
    name: &str,
    image: &Image,
    workload: &WorkloadSpec,
    workers: bool,
    taints: &[String],
) -> Manifest {
    let mut pod = pod_spec(name, image, workers, taints, workload.toleration_seconds);
    if name == WORKLOAD {
        pod["containers"][0]["readinessProbe"] =
            json!({ "httpGet": { "path": "/", "port": PORT }, "periodSeconds": 1 });
        // Preferred, not required: a replacement must fit on the remaining worker.
        pod["affinity"]["podAntiAffinity"] = json!({
            "preferredDuringSchedulingIgnoredDuringExecution": [{
                "weight": 100,
                "podAffinityTerm": {
                    "topologyKey": "kubernetes.io/hostname",
                    "labelSelector": { "matchLabels": { "app": name } },
                },
            }],
        });
        // Otherwise, all pods could be in the zone that is lost.
        pod["topologySpreadConstraints"] = json!([{
            "topologyKey": "topology.kubernetes.io/zone",
            "maxSkew": 1,
            "whenUnsatisfiable": "ScheduleAnyway",
            "labelSelector": { "matchLabels": { "app": name } },
        }]);
    }
    let object = json!({
        "apiVersion": "apps/v1", "kind": "Deployment", "metadata": metadata(name),
        "spec": {
            "replicas": workload.replicas,
            "revisionHistoryLimit": 1,
            "selector": { "matchLabels": { "app": name } },
            // Delete all old pods first. This is fast, and old pods do not affect how the new pods are
            // spread.
            "strategy": { "type": "RollingUpdate", "rollingUpdate": { "maxSurge": 0, "maxUnavailable": "100%" } },
            "template": { "metadata": without_sidecar(json!({ "labels": { "app": name } })), "spec": pod },
        },
    });
    Manifest { path: apps("deployments", name), object }
}

/// A bare pod for the scheduling probes. `probe` is the UID of the ConfigMap [`PROBE`], which is set as the
/// pod's controller, because `kubectl drain` does not evict pods without a controller.
pub fn schedule_pod(image: &Image, workers: bool, taints: &[String], probe: Option<String>) -> Value {
    let mut metadata = without_sidecar(metadata(SCHEDULE));
    metadata["labels"]["app"] = json!(SCHEDULE);
    metadata["ownerReferences"] = json!([
        { "apiVersion": "v1", "kind": "ConfigMap", "name": PROBE, "uid": probe, "controller": true },
    ]);
    let spec = pod_spec(SCHEDULE, image, workers, taints, None);
    json!({ "apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec })
}

/// The Service [`OTHER`] and its only pod, which is based on a [`schedule_pod`] and runs on `node`.
pub fn other_service(mut pod: Value, node: &str) -> [Manifest; 2] {
    let mut service = service(OTHER, Routing::Even);
    // The Service outlives the step, and must not select the pods of later scheduling probes.
    service.object["spec"]["selector"] = json!({ (OTHER): "true" });
    pod["metadata"]["name"] = json!(OTHER);
    pod["metadata"]["labels"][OTHER] = json!("true");
    pod["spec"]["nodeName"] = json!(node);
    [service, Manifest { path: format!("{}/{OTHER}", core("pods")), object: pod }]
}

/// The spec of an echo pod. See [`all`] for `workers` and `taints`.
fn pod_spec(
    app: &str,
    image: &Image,
    workers: bool,
    taints: &[String],
    toleration_seconds: Option<u32>,
) -> Value {
    let roles = ["node-role.kubernetes.io/control-plane", "node-role.kubernetes.io/master"];
    let tolerated = |key: &str| json!({ "key": key, "operator": "Exists" });
    let mut tolerations: Vec<Value> = taints.iter().map(|key| tolerated(key)).collect();
    if !workers {
        tolerations.extend(roles.map(tolerated));
    }
    if let Some(seconds) = toleration_seconds {
        tolerations.extend(["not-ready", "unreachable"].map(|condition| {
            json!({
                "key": format!("node.kubernetes.io/{condition}"), "operator": "Exists", "effect": "NoExecute",
                "tolerationSeconds": seconds,
            })
        }));
    }
    let mut spec = json!({
        "automountServiceAccountToken": false,
        "enableServiceLinks": false,
        "terminationGracePeriodSeconds": GRACE,
        "tolerations": tolerations,
        "containers": [container("serve", app, image)],
    });
    image.complete(&mut spec);
    if workers {
        let expressions = roles.map(|role| json!({ "key": role, "operator": "DoesNotExist" }));
        spec["affinity"]["nodeAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"] =
            json!({ "nodeSelectorTerms": [{ "matchExpressions": expressions }] });
    }
    spec
}

/// Removes the node affinity that keeps a pod, or the pods of a Deployment, off control plane nodes.
pub fn remove_role_affinity(object: &mut Value) {
    let path = if object["kind"] == "Pod" { "/spec/affinity" } else { "/spec/template/spec/affinity" };
    if let Some(Value::Object(affinity)) = object.pointer_mut(path) {
        affinity.remove("nodeAffinity");
    }
}

/// Lets a container relay the requests that have a token. The manifest has only the token's hash, so it needs no Secret.
fn with_token(mut container: Value, token_hash: String) -> Value {
    if let Some(variables) = container["env"].as_array_mut() {
        variables.push(json!({ "name": TOKEN_HASH, "value": token_hash }));
    }
    container
}

fn container(mode: &str, app: &str, image: &Image) -> Value {
    let field =
        |name: &str, path: &str| json!({ "name": name, "valueFrom": { "fieldRef": { "fieldPath": path } } });
    json!({
        "name": app,
        "image": image.name,
        "imagePullPolicy": image.pull_policy(),
        "command": [image.command(), mode],
        // The pod's status then contains the last output of a failed container; see
        // `TerminationMessagePolicy` in <https://github.com/kubernetes/api/blob/v0.35.0/core/v1/types.go>.
        "terminationMessagePolicy": "FallbackToLogsOnError",
        // Some admission policies deny pods without resource requests.
        "resources": { "requests": { "cpu": "10m", "memory": "16Mi" } },
        "env": [
            { "name": "APP", "value": app },
            field("POD_NAME", "metadata.name"),
            field("NODE_NAME", "spec.nodeName"),
            field("HOST_IP", "status.hostIP"),
        ],
    })
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::time::Instant;
    use wiremock::{Mock, MockServer, ResponseTemplate, matchers::method};

    use super::*;
    use crate::{ClusterError, kubernetes::example::server};

    fn workload(seconds: Option<u32>, workers: bool) -> Value {
        let spec = WorkloadSpec { replicas: 3, toleration_seconds: seconds, ..WorkloadSpec::default() };
        let image = Image::loaded("image");
        let taints = ["dedicated".to_owned()];
        deployment(WORKLOAD, &image, &spec, workers, &taints).object["spec"]["template"]["spec"].take()
    }

    #[test]
    fn tolerations_are_the_suites_and_those_for_taints_of_all_nodes() {
        let of_nodes = json!({ "key": "dedicated", "operator": "Exists" });
        assert_eq!(workload(None, true)["tolerations"], json!([of_nodes]));
        let short = workload(Some(5), true)["tolerations"].take();
        assert_eq!(short.as_array().unwrap().len(), 3);
        for (toleration, condition) in short.as_array().unwrap()[1..].iter().zip(["not-ready", "unreachable"])
        {
            assert_eq!(toleration["key"], format!("node.kubernetes.io/{condition}"));
            assert_eq!(toleration["tolerationSeconds"], 5);
        }
    }

    #[test]
    fn the_workload_stays_off_control_planes_if_there_are_workers() {
        assert!(workload(None, true)["affinity"]["nodeAffinity"].is_object());
        assert!(workload(None, false)["affinity"]["nodeAffinity"].is_null());
    }

    #[test]
    fn the_workload_is_spread_over_zones_but_may_run_in_the_last_one() {
        let constraint = workload(None, true)["topologySpreadConstraints"][0].take();
        assert_eq!(constraint["topologyKey"], "topology.kubernetes.io/zone");
        assert_eq!(constraint["whenUnsatisfiable"], "ScheduleAnyway");
        assert_eq!(constraint["labelSelector"]["matchLabels"]["app"], WORKLOAD);
    }

    #[test]
    fn a_drained_node_takes_one_pod_of_the_workload_which_still_serves_for_a_while() {
        let image = Image::loaded("image");
        for (kubernetes, version) in
            [("v1.20.2", "policy/v1beta1"), ("v1.33.1", "policy/v1"), ("unknown", "policy/v1")]
        {
            let mut manifests =
                all(&image, &SenderClient::new().unwrap(), &WorkloadSpec::default(), true, &[]);
            prepare_for_drains(&mut manifests, kubernetes);
            let budget = manifests.pop().unwrap();
            assert!(budget.path.starts_with(&format!("/apis/{version}/")), "{}", budget.path);
            let grace = |name: &str| {
                let deployment = manifests.iter().find(|one| one.path == apps("deployments", name)).unwrap();
                deployment.object["spec"]["template"]["spec"]["terminationGracePeriodSeconds"].clone()
            };
            assert_eq!((grace(WORKLOAD), grace(CONVERGE)), (json!(DRAIN_GRACE), json!(GRACE)));
        }
    }

    #[test]
    fn no_pod_gets_a_sidecar() {
        let image = Image::loaded("image");
        let mut objects = all(&image, &SenderClient::new().unwrap(), &WorkloadSpec::default(), true, &[]);
        objects.push(agents(&image, "1"));
        let templates =
            objects.iter().map(|one| &one.object["spec"]["template"]).filter(|one| one.is_object());
        let pod = schedule_pod(&image, true, &[], None);
        let pods: Vec<&Value> = templates.chain([&pod]).collect();
        assert_eq!(pods.len(), 5);
        for metadata in pods.into_iter().map(|pod| &pod["metadata"]) {
            assert_eq!(metadata["labels"]["sidecar.istio.io/inject"], "false", "{metadata}");
            assert_eq!(metadata["annotations"]["linkerd.io/inject"], "disabled", "{metadata}");
        }
    }

    #[test]
    fn kubectl_drain_finds_a_controller_of_scheduled_pods() {
        let image = Image::loaded("image");
        let pod = schedule_pod(&image, true, &[], Some("uid".to_owned()));
        let owner = &pod["metadata"]["ownerReferences"][0];
        assert_eq!((&owner["uid"], &owner["controller"]), (&json!("uid"), &json!(true)));
    }

    async fn respond(mock: &MockServer, status: u16, message: &str, times: u64) {
        let response = ResponseTemplate::new(status).set_body_json(json!({ "message": message }));
        Mock::given(method("PATCH")).respond_with(response).up_to_n_times(times).mount(mock).await;
    }

    #[tokio::test]
    async fn a_refusal_of_admission_is_reported_word_for_word_within_seconds() {
        let mock = MockServer::start().await;
        let words = "admission webhook \"policy.example\" denied the request: host ports are not allowed";
        respond(&mock, 400, words, u64::MAX).await;
        let began = Instant::now();
        let deadline = began + Duration::from_secs(120);
        let rejected =
            service("x", Routing::Even).apply(&server(&mock.uri()), deadline).await.unwrap_err().to_string();
        assert!(rejected.contains(words), "{rejected}");
        assert!(began.elapsed() < Duration::from_secs(10), "{:?}", began.elapsed());
    }

    #[tokio::test]
    async fn an_internal_error_that_lasts_is_final() {
        let mock = MockServer::start().await;
        let words = "etcdserver: mvcc: database space exceeded";
        respond(&mock, 500, words, u64::MAX).await;
        let deadline = Instant::now() + Duration::from_secs(20);
        let error = probe().apply(&server(&mock.uri()), deadline).await.unwrap_err();
        assert!(matches!(&error, ClusterError::Blocked { why, .. } if why.contains(words)), "{error}");
    }

    #[tokio::test]
    async fn transient_failures_are_retried() {
        let mock = MockServer::start().await;
        for status in [403, 409, 429, 404, 500, 503] {
            respond(&mock, status, "no", 1).await;
        }
        respond(&mock, 200, "", 1).await;
        let deadline = Instant::now() + Duration::from_secs(20);
        service("x", Routing::Even).apply(&server(&mock.uri()), deadline).await.unwrap();
        assert_eq!(mock.received_requests().await.unwrap().len(), 7);
    }

    #[test]
    fn without_the_role_affinity_no_manifest_names_a_node_role() {
        let image = Image::loaded("image");
        let manifests = all(&image, &SenderClient::new().unwrap(), &WorkloadSpec::default(), true, &[]);
        let pod = schedule_pod(&image, true, &[], None);
        for mut object in manifests.into_iter().map(|one| one.object).chain([pod]) {
            remove_role_affinity(&mut object);
            assert!(!object.to_string().contains("node-role"), "{object}");
        }
    }
}
