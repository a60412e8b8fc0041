//! Tests that actions never modify objects that recoup does not own. The mock API server has one ConfigMap,
//! `shop/a`.

use recoup_model::{
    actions::{ApiAction, Change, MARK, Part, Release},
    cluster::{
        objects::{ObjectRef, PodSelector},
        observation::Failure,
    },
    time::Span,
};
use serde_json::{Value, json};
use wiremock::{
    Mock, MockServer, ResponseTemplate,
    matchers::{method, path},
};

use super::{
    api::ObjectApi,
    readiness::{judge_gone_job, judge_pod},
    status::{judge, judge_condition, missing_status},
};
use crate::{Objects, kubernetes::example::server};

const MAPS: &str = "/api/v1/namespaces/shop/configmaps";

async fn respond(mock: &MockServer, verb: &str, at: &str, status: u16, body: Value) {
    let response = ResponseTemplate::new(status).set_body_json(body);
    Mock::given(method(verb)).and(path(at)).respond_with(response).mount(mock).await;
}

fn map(mark: &str) -> Value {
    let metadata = json!({ "name": "a", "uid": "1", "resourceVersion": "7", "labels": { MARK: mark } });
    json!({ "apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": { "key": "new" } })
}

/// Executes an action. Returns whether the action changed anything, and the write requests that it sent.
async fn request(
    action: impl FnOnce(ObjectRef) -> ApiAction,
) -> (Result<bool, Failure>, Vec<(String, Value)>) {
    let mock = MockServer::start().await;
    let maps = json!({
        "resource": "configmaps", "responseKind": { "kind": "ConfigMap" }, "scope": "Namespaced", "shortNames": ["cm"],
    });
    let core = json!({ "items": [{ "versions": [{ "version": "v1", "resources": [maps] }] }] });
    respond(&mock, "GET", "/api", 200, core).await;
    respond(&mock, "GET", "/apis", 200, json!({ "items": [] })).await;
    for verb in ["GET", "PATCH"] {
        respond(&mock, verb, &format!("{MAPS}/a"), 200, map("theirs")).await;
    }
    let exists = json!({ "kind": "Status", "status": "Failure", "code": 409, "message": "it exists" });
    respond(&mock, "POST", MAPS, 409, exists).await;
    let done =
        ObjectApi::new(&server(&mock.uri())).request(&action(ObjectRef::namespaced("shop", "cm", "a"))).await;
    let sent = mock.received_requests().await.unwrap().into_iter().filter(|one| one.method != "GET");
    let sent = sent.map(|one| (one.method.to_string(), one.body_json().unwrap_or_default())).collect();
    (done.map(|report| report.changed), sent)
}

#[tokio::test]
async fn an_object_with_another_mark_is_neither_overwritten_nor_removed() {
    let create = |object| ApiAction::Create { object, manifest: map("ours"), within: Span::seconds(1) };
    let (created, sent) = request(create).await;
    assert_eq!((&*created.unwrap_err().message, sent.len(), &*sent[0].0), ("409 it exists", 1, "POST"));
    let remove = |object| ApiAction::Remove { object, mark: Some("ours".into()), with_dependents: false };
    assert_eq!(request(remove).await, (Ok(false), Vec::new()));
    assert_eq!(
        request(|object| ApiAction::Recreate { object, manifest: map("old") }).await,
        (Ok(false), Vec::new())
    );
}

#[tokio::test]
async fn only_the_patched_object_is_restored_and_only_in_the_version_that_was_read() {
    let restore = |uid: &'static str| {
        let change =
            Change::between(&json!({ "data": { "key": "old" } }), &json!({ "data": { "key": "new" } }));
        move |object| ApiAction::Restore { object, part: Part::Whole, uid: Some(uid.into()), change }
    };
    assert_eq!(request(restore("2")).await, (Ok(false), Vec::new()));
    let patch = json!({ "data": { "key": "old" }, "metadata": { "resourceVersion": "7" } });
    assert_eq!(request(restore("1")).await, (Ok(true), vec![("PATCH".to_owned(), patch)]));
}

#[tokio::test]
async fn an_object_is_not_gone_because_a_starting_api_server_lacks_its_kind() {
    let removed_if = async |readiness: u16| {
        let mock = MockServer::start().await;
        respond(&mock, "GET", "/api", 200, json!({ "items": [] })).await;
        respond(&mock, "GET", "/apis", 200, json!({ "items": [] })).await;
        respond(
            &mock,
            "GET",
            "/readyz/poststarthook/apiservice-discovery-controller",
            readiness,
            json!("text"),
        )
        .await;
        let remove = ApiAction::Remove {
            object: ObjectRef::namespaced("shop", "cm", "a"),
            mark: None,
            with_dependents: false,
        };
        let done = ObjectApi::new(&server(&mock.uri())).request(&remove).await;
        done.map(|report| report.changed).map_err(|failure| failure.status)
    };
    assert_eq!(removed_if(500).await, Err(Some(503)));
    assert_eq!(removed_if(200).await, Ok(false));
    assert_eq!(removed_if(403).await, Ok(false));
}

#[tokio::test]
async fn a_wrong_kind_or_a_missing_namespace_is_explained() {
    let get = async |text: &str| {
        request(|_| ApiAction::Get { object: text.parse().unwrap(), part: Part::Whole }).await.0
    };
    assert!(get("shop/confmap/a").await.unwrap_err().message.contains("has no kind confmap"));
    assert!(get("configmaps/a").await.unwrap_err().message.contains("NAMESPACE/configmaps/a"));
}

#[tokio::test]
async fn the_holder_of_a_lease_is_the_pod_with_the_longest_matching_name() {
    let mock = MockServer::start().await;
    let lease = json!({ "metadata": {}, "spec": { "holderIdentity": "web-10_8f2c" } });
    respond(&mock, "GET", "/apis/coordination.k8s.io/v1/namespaces/shop/leases/web", 200, lease).await;
    let pods = ["web", "web-10", "web-1"].map(|name| json!({ "metadata": { "name": name } }));
    respond(&mock, "GET", "/api/v1/namespaces/shop/pods", 200, json!({ "metadata": {}, "items": pods }))
        .await;
    let of = Some(PodSelector { holder_of: Some("shop/web".into()), ..PodSelector::default() });
    let listed = ObjectApi::new(&server(&mock.uri())).request(&ApiAction::Pods { of }).await.unwrap();
    assert_eq!(recoup_model::actions::Pod::names(&listed.pods), ["web-10"]);
}

#[test]
fn an_object_is_ready_only_when_its_controller_says_so() {
    let why = |version: &str, kind: &str, status: Value| {
        let metadata = json!({ "generation": 1 });
        let spec = json!({ "replicas": 2 });
        let object = json!({ "apiVersion": version, "kind": kind, "metadata": metadata, "spec": spec, "status": status });
        judge(&object).map(|unready| unready.why).unwrap_or_default()
    };
    assert_eq!(
        why("apps/v1", "DaemonSet", json!({})),
        "the controller has not observed the latest generation"
    );
    let ready = |count: u32| json!({ "observedGeneration": 1, "readyReplicas": count, "availableReplicas": count, "updatedReplicas": 2 });
    assert_eq!(why("apps/v1", "Deployment", ready(1)), "1 of 2 pods are ready");
    assert_eq!(why("apps/v1", "Deployment", ready(2)), "");
    assert_eq!(
        why("apiextensions.k8s.io/v1", "CustomResourceDefinition", json!({})),
        "the condition Established is not met"
    );
    let conditions = json!({ "conditions": [{ "type": "Ready", "status": "False", "reason": "Busy" }] });
    assert_eq!(why("example.com/v1", "Widget", conditions), "the condition Ready is not met: Busy");
    assert_eq!(why("example.com/v1", "Deployment", json!({})), "");
}

#[test]
fn a_missing_image_ends_the_wait_and_a_first_crash_does_not() {
    let is_stuck = |mut container: Value| {
        for (field, value) in
            [("name", json!("c")), ("image", json!("i")), ("imageID", json!("")), ("ready", json!(false))]
        {
            container[field] = value;
        }
        let pod = serde_json::from_value(json!({ "status": { "containerStatuses": [container] } })).unwrap();
        judge_pod(&pod).unwrap().is_stuck
    };
    assert!(is_stuck(json!({ "restartCount": 0, "state": { "waiting": { "reason": "ImagePullBackOff" } } })));
    let crashed = |count: u32| json!({ "restartCount": count, "state": {}, "lastState": { "terminated": { "exitCode": 1 } } });
    assert!(!is_stuck(crashed(1)) && is_stuck(crashed(4)));
}

#[test]
fn a_custom_resource_is_judged_by_its_conditions_and_inconclusive_without_a_status() {
    let widget =
        |status: Value| json!({ "apiVersion": "example.com/v1", "kind": "Widget", "status": status });
    let with = |kind: &str| widget(json!({ "conditions": [{ "type": kind, "status": "True" }] }));
    assert!(
        missing_status(&widget(Value::Null), true).is_some()
            && missing_status(&widget(Value::Null), false).is_none()
    );
    assert!(judge(&with("Stalled")).unwrap().is_stuck && !judge(&with("Reconciling")).unwrap().is_stuck);
    assert_eq!(judge_condition(&with("Synced"), "synced", "true"), None);
    assert_eq!(
        judge_condition(&with("Synced"), "Up", "True").unwrap().why,
        "the condition Up is not met: the object only has the conditions Synced"
    );
}

#[test]
fn a_job_that_has_removed_itself_is_complete_only_if_its_own_events_say_so() {
    let is_complete = |earlier: &str, latest: &str| {
        let events = [(1, earlier), (2, latest)].map(|(n, reason)| {
            let metadata = json!({ "creationTimestamp": format!("2026-01-01T00:00:0{n}Z") });
            let event =
                json!({ "metadata": metadata, "involvedObject": { "uid": n.to_string() }, "reason": reason });
            serde_json::from_value(event).unwrap()
        });
        judge_gone_job(&events).is_none()
    };
    assert!(is_complete("BackoffLimitExceeded", "Completed"));
    assert!(
        !is_complete("Completed", "BackoffLimitExceeded") && !is_complete("Completed", "SuccessfulCreate")
    );
}

#[tokio::test]
async fn an_object_that_cannot_be_created_again_is_not_undone() {
    for object in ["gone/cm/a", "shop/widget/a", "shop/cm/conflicts"] {
        let manifest = json!({ "apiVersion": "v1" });
        let (done, _) = request(|_| ApiAction::Recreate { object: object.parse().unwrap(), manifest }).await;
        assert!(done.is_err(), "{object}");
    }
}

#[tokio::test]
async fn a_release_with_another_mark_is_not_uninstalled_and_an_option_is_no_release() {
    let mock = MockServer::start().await;
    let record =
        json!({ "metadata": { "creationTimestamp": "2026-01-01T00:00:00Z", "labels": { MARK: "theirs" } } });
    respond(
        &mock,
        "GET",
        "/api/v1/namespaces/shop/secrets",
        200,
        json!({ "metadata": {}, "items": [record] }),
    )
    .await;
    let uninstall = async |name: &str| {
        let release = Release { namespace: "shop".into(), name: name.into() };
        ObjectApi::new(&server(&mock.uri())).uninstall(&release, "ours", &[], true).await.ok()
    };
    assert_eq!((uninstall("web").await, uninstall("--debug").await), (Some(false), None));
    assert_eq!(mock.received_requests().await.unwrap().len(), 1);
}

#[tokio::test]
async fn only_the_claims_that_a_stateful_set_has_created_are_deleted() {
    let mock = MockServer::start().await;
    let resources = json!([
        { "resource": "persistentvolumeclaims", "responseKind": { "kind": "PersistentVolumeClaim" }, "scope": "Namespaced" },
        { "resource": "persistentvolumes", "responseKind": { "kind": "PersistentVolume" }, "scope": "Cluster" },
    ]);
    respond(
        &mock,
        "GET",
        "/api",
        200,
        json!({ "items": [{ "versions": [{ "version": "v1", "resources": resources }] }] }),
    )
    .await;
    respond(&mock, "GET", "/apis", 200, json!({ "items": [] })).await;
    let old = "2025-01-01T00:00:00Z";
    let new = "2026-01-01T00:00:00Z";
    let pvcs = [("data-db-0", old, ""), ("data-db-1", new, "pvc-u"), ("data-db-2", new, "theirs"), ("data-db-x-0", new, "")]
        .map(|(name, at, volume)| json!({ "metadata": { "name": name, "uid": "u", "creationTimestamp": at }, "spec": { "volumeName": volume } }));
    respond(
        &mock,
        "GET",
        "/api/v1/namespaces/shop/persistentvolumeclaims",
        200,
        json!({ "metadata": {}, "items": pvcs }),
    )
    .await;
    respond(
        &mock,
        "GET",
        "/api/v1/persistentvolumes/theirs",
        200,
        json!({ "metadata": { "creationTimestamp": old } }),
    )
    .await;
    let spec = json!({
        "volumeClaimTemplates": [{ "metadata": { "name": "data" } }],
        "persistentVolumeClaimRetentionPolicy": { "whenDeleted": "Delete" },
    });
    let set = json!({ "kind": "StatefulSet", "metadata": { "name": "db" }, "spec": spec });
    let api = ObjectApi::new(&server(&mock.uri()));
    let deleted = api.delete_pvcs(&set, "shop", new.parse().unwrap()).await.unwrap();
    assert_eq!(deleted, [ObjectRef::namespaced("shop", "PersistentVolumeClaim", "data-db-1")]);
    assert!(api.check_pvc_adoption(&set, "shop").await.unwrap_err().message.contains("data-db-0 exists"));
}
