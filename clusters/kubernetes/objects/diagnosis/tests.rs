use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, from_value, json};
use tokio::time::Instant;
use wiremock::{Mock, MockServer, ResponseTemplate, matchers::path};

use super::{
    symptoms::NamespaceSnapshot,
    watch::{PermanentProblem, ProblemHistory},
};
use crate::{ClusterError, agent, kubernetes::example::server};

/// Checks the objects once per second for a minute. Returns the first permanent cause, and the second at
/// which it was found.
fn diagnose(objects: impl Fn(u64) -> NamespaceSnapshot) -> Option<(u64, PermanentProblem)> {
    let began = Instant::now();
    let mut history = ProblemHistory::default();
    (0..60).find_map(|second| {
        Some((second, history.update(&objects(second), began + Duration::from_secs(second))?))
    })
}

fn pod(name: &str, node: Option<&str>, status: Value) -> Value {
    let metadata = json!({ "name": name, "uid": name, "labels": { "app": "workload" } });
    json!({ "metadata": metadata, "spec": { "nodeName": node, "containers": [] }, "status": status })
}

fn event(uid: &str, kind: &str, reason: &str, message: &str, count: u64) -> Value {
    json!({
        "metadata": {}, "involvedObject": { "uid": uid },
        "type": kind, "reason": reason, "message": message, "count": count,
    })
}

fn objects(pods: Value, events: Value) -> NamespaceSnapshot {
    NamespaceSnapshot {
        pods: from_value(pods).unwrap(),
        events: from_value(events).unwrap(),
        ..NamespaceSnapshot::default()
    }
}

fn sentence(cause: PermanentProblem) -> String {
    ClusterError::from(cause).to_string()
}

fn sandbox_failures(count: u64) -> NamespaceSnapshot {
    let warning = event("w", "Warning", "FailedCreatePodSandBox", "failed to find\nplugin \"ptp\"", count);
    objects(json!([pod("w", Some("n1"), json!({}))]), json!([warning]))
}

#[test]
fn a_warning_is_final_when_the_kubelet_has_tried_again_in_vain() {
    let (second, cause) = diagnose(|second| sandbox_failures(1 + second / 12)).unwrap();
    assert_eq!((second, cause.is_partial), (12, false));
    assert_eq!(
        sentence(cause),
        "pod recoup/w on n1 does not become ready: FailedCreatePodSandBox: failed to find plugin \"ptp\""
    );
}

#[test]
fn a_warning_is_final_when_the_kubelet_repeats_itself_without_it() {
    let followed_by = |reason: &'static str, count: fn(u64) -> u64| {
        diagnose(|second| {
            let mut objects = sandbox_failures(1);
            let later = from_value(event("w", "Normal", reason, "", count(second))).ok();
            objects.events.extend(later.filter(|_| count(second) > 0));
            objects
        })
    };
    let (second, cause) = followed_by("SandboxChanged", |second| 1 + second / 12).unwrap();
    assert!(second == 12 && cause.why.starts_with("FailedCreatePodSandBox"), "{second}: {cause:?}");
    assert_eq!(followed_by("Pulling", |second| u64::from(second >= 12)), None);
}

#[test]
fn warnings_that_stop_are_not_final_however_long_the_pod_takes() {
    assert_eq!(diagnose(|second| sandbox_failures(second.min(3) + 1)), None);
}

#[test]
fn a_node_that_is_not_ready_is_waited_for_unless_its_kubelet_has_said_so_for_minutes() {
    let on_node = |status: &str, minutes: i64| {
        let since = (Timestamp::now() - SignedDuration::from_mins(minutes)).strftime("%FT%TZ").to_string();
        let ready =
            json!({ "type": "Ready", "status": status, "lastTransitionTime": since, "message": "no CNI" });
        let node = json!([{ "metadata": { "name": "n1" }, "status": { "conditions": [ready] } }]);
        let objects = |second| NamespaceSnapshot {
            unready: from_value(node.clone()).unwrap(),
            ..sandbox_failures(second)
        };
        diagnose(objects).map(|(second, cause)| (second, sentence(cause)))
    };
    assert_eq!((on_node("False", 1), on_node("Unknown", 10)), (None, None));
    assert_eq!(on_node("False", 10), Some((12, "node n1 is not ready: no CNI".to_owned())));
}

fn rejected(message: &str, pods: Value) -> NamespaceSnapshot {
    let condition = json!({ "type": "ReplicaFailure", "status": "True", "message": message });
    let deployment = json!({ "metadata": { "name": "workload" }, "status": { "conditions": [condition] } });
    let status = json!({ "desiredNumberScheduled": 2, "currentNumberScheduled": 0 });
    let sender_pods = json!({ "metadata": { "name": "prober", "uid": "d" }, "status": status });
    NamespaceSnapshot {
        deployments: from_value(json!([deployment])).unwrap(),
        daemon_sets: from_value(json!([sender_pods])).unwrap(),
        ..objects(pods, json!([event("d", "Warning", "FailedCreate", message, 1)]))
    }
}

#[test]
fn a_sustained_rejection_is_quoted_whatever_its_words() {
    let words = "Internal error occurred: failed calling webhook \"policy.example\"";
    let (second, cause) = diagnose(|_| rejected(words, json!([]))).unwrap();
    assert_eq!(second, 5);
    assert_eq!(sentence(cause), format!("the pods of Deployment recoup/workload cannot be created: {words}"));
    let (_, cause) =
        diagnose(|_| NamespaceSnapshot { deployments: Vec::new(), ..rejected(words, json!([])) }).unwrap();
    assert_eq!((cause.rejected.as_deref(), &*cause.why), (Some("prober"), words));
    let passes = |second| if second < 4 { rejected(words, json!([])) } else { NamespaceSnapshot::default() };
    assert_eq!(diagnose(passes), None);
}

#[test]
fn an_old_refusal_of_a_daemon_set_that_has_its_pods_is_no_symptom() {
    let mut objects = NamespaceSnapshot { deployments: Vec::new(), ..rejected("no", json!([])) };
    objects.daemon_sets[0].status.as_mut().unwrap().current_number_scheduled = 2;
    assert_eq!(objects.symptoms(), []);
}

#[test]
fn a_cluster_with_room_for_some_pods_is_not_blocked() {
    let ready = pod("a", Some("n1"), json!({ "conditions": [{ "type": "Ready", "status": "True" }] }));
    let (_, cause) = diagnose(|_| rejected("exceeded quota", json!([ready]))).unwrap();
    assert!(matches!(ClusterError::from(cause), ClusterError::Kubernetes { .. }));
}

#[test]
fn a_pod_without_a_node_is_final_unless_an_autoscaler_brings_one() {
    let condition =
        json!({ "type": "PodScheduled", "status": "False", "message": "0/2 nodes are available" });
    let pending = |events: Value| {
        let pods = json!([pod("w", None, json!({ "conditions": [condition] }))]);
        diagnose(|_| objects(pods.clone(), events.clone())).map(|(second, cause)| (second, sentence(cause)))
    };
    let expected = Some((12, "pod recoup/w cannot be scheduled: 0/2 nodes are available".to_owned()));
    assert_eq!(pending(json!([])), expected);
    assert_eq!(pending(json!([event("w", "Normal", "NotTriggerScaleUp", "", 1)])), expected);
    assert_eq!(pending(json!([event("w", "Normal", "TriggeredScaleUp", "", 1)])), None);
}

fn with_container(container: Value) -> NamespaceSnapshot {
    objects(json!([pod("w", Some("n1"), json!({ "containerStatuses": [container] }))]), json!([]))
}

#[test]
fn a_failed_pull_is_permanent_when_the_retry_fails() {
    let waits = |reason: &str, pulls: u64, back_offs: u64| {
        let waiting = json!({ "reason": reason, "message": "gone" });
        let events = json!([
            event("w", "Warning", "Failed", "Error: ErrImagePull", pulls),
            event("w", "Warning", "Failed", "Error: ImagePullBackOff", back_offs),
        ]);
        let objects = with_container(json!({ "image": "w:1", "state": { "waiting": waiting } }));
        NamespaceSnapshot { events: from_value(events).unwrap(), ..objects }
    };
    let (second, cause) = diagnose(|second| waits("ImagePullBackOff", 1 + second / 14, second)).unwrap();
    assert_eq!(second, 14);
    assert!(cause.why.starts_with("ImagePullBackOff (image w:1): gone; push the image"), "{cause:?}");
    assert_eq!(diagnose(|second| waits("ImagePullBackOff", 1, second)), None, "the retry is still to come");
    assert_eq!(diagnose(|_| waits("InvalidImageName", 0, 0)).unwrap().0, 7);
}

#[test]
fn a_container_that_keeps_exiting_is_reported_with_its_last_output() {
    let exits = |restarts: u64| {
        let ended = json!({ "exitCode": 255, "message": "starting\nexec format error\n" });
        let state = json!({ "waiting": { "reason": "CrashLoopBackOff" } });
        with_container(
            json!({ "restartCount": restarts, "state": state, "lastState": { "terminated": ended } }),
        )
    };
    let (_, cause) = diagnose(|second| exits(1 + second / 11)).unwrap();
    assert_eq!(sentence(cause), "pod recoup/w on n1 keeps exiting: exec format error (exit code 255)");
    assert_eq!(diagnose(|_| exits(4)), None, "the container is only waiting out an earlier back-off");
}

#[tokio::test]
async fn a_pod_that_fails_on_another_architecture_is_reported_with_the_fix() {
    let exits = json!({ "state": { "terminated": { "exitCode": 255, "message": "exec format error" } } });
    let lacks_image = json!({ "state": { "waiting": { "reason": "ErrImagePull" } } });
    let own = agent::architecture();
    let (other, target_arch) = if own == "arm64" { ("amd64", "x86_64") } else { ("arm64", "aarch64") };
    let node = |name: &str, architecture: &str| {
        let metadata = json!({ "name": name, "labels": { "kubernetes.io/arch": architecture } });
        json!({ "metadata": metadata, "status": { "conditions": [{ "type": "Ready", "status": "True" }] } })
    };
    let on =
        |node: &str, container: &Value| pod("w", Some(node), json!({ "containerStatuses": [container] }));
    let pods = [on("own", &exits), on("other", &exits), on("other", &lacks_image), on("other", &json!({}))];
    let api = MockServer::start().await;
    for (collection, items) in [
        ("nodes", json!([node("own", own), node("other", other)])),
        ("namespaces/recoup/pods", json!(pods)),
        ("namespaces/recoup/events", json!([event("w", "Warning", "Unhealthy", "connection refused", 1)])),
    ] {
        let response = ResponseTemplate::new(200).set_body_json(json!({ "items": items }));
        Mock::given(path(format!("/api/v1/{collection}"))).respond_with(response).mount(&api).await;
    }
    let symptoms = NamespaceSnapshot::read(&server(&api.uri()), |_| true).await.symptoms();
    assert_eq!((symptoms.len(), &*symptoms[0].why), (4, "exec format error (exit code 255)"));
    for symptom in &symptoms[1..] {
        let parts = [
            format!("other has the architecture {other}"),
            format!("writes an image for {own}"),
            format!(
                "set RECOUP_NODE_BIN to the recoup-node binary from the release archive \
                 recoup-{target_arch}-linux"
            ),
        ];
        assert!(parts.iter().all(|part| symptom.why.contains(part)), "{}", symptom.why);
    }
}
