//! Tests of the application against a mock API server, whose objects are all in the namespace `shop`.

use std::sync::{Arc, Mutex};

use recoup_model::{
    actions::{ApiAction, MARK},
    cluster::application::{PodStatus, Scope},
    faults::Hazard,
};
use serde_json::{Value, json};
use wiremock::{Mock, MockServer, Request, ResponseTemplate, matchers::method};

use super::LiveApplication;
use crate::{
    Objects,
    application::Application,
    kubernetes::{example::server, objects::api::ObjectApi},
};

const KINDS: [(&str, &[&str]); 3] = [
    ("", &["Pod", "Service", "Secret", "Event", "PersistentVolumeClaim", "Namespace"]),
    ("apps", &["StatefulSet", "Deployment", "ReplicaSet"]),
    ("example.com", &["Database"]),
];
const LOG: &str = "2030-01-01T00:00:00Z connecting with hunter2-from-secret\n\
    2030-01-01T00:00:01Z postgres://app:in-url@db, Password=\"assigned\", Authorization: Bearer opaque, eyJhbGc.x.y\n\
    2030-01-01T00:00:02Z demoting self\n";

fn object(kind: &str, name: &str, mut rest: Value) -> Value {
    let (group, _) = KINDS.iter().find(|(_, kinds)| kinds.contains(&kind)).unwrap();
    rest["apiVersion"] = json!(format!("{group}/v1").trim_start_matches('/'));
    rest["kind"] = json!(kind);
    for (key, value) in [
        ("name", name),
        ("namespace", "shop"),
        ("uid", &format!("{kind}-{name}")),
        ("creationTimestamp", "2025-01-01T00:00:00Z"),
    ] {
        rest["metadata"][key] = json!(value);
    }
    rest
}

fn owned(mut object: Value, by: &Value) -> Value {
    let name = &by["metadata"]["name"];
    let uid = &by["metadata"]["uid"];
    object["metadata"]["ownerReferences"] = json!([{ "apiVersion": by["apiVersion"], "kind": by["kind"], "name": name, "uid": uid, "controller": true }]);
    object
}

fn marked(mut object: Value, year: u32) -> Value {
    object["metadata"]["labels"][MARK] = json!("1");
    object["metadata"]["creationTimestamp"] = json!(format!("{year}-01-01T00:00:00Z"));
    object
}

fn pvc(name: &str) -> Value {
    object("PersistentVolumeClaim", name, json!({}))
}

fn set(when_scaled: &str) -> Value {
    let spec = json!({
        "replicas": 2,
        "persistentVolumeClaimRetentionPolicy": { "whenScaled": when_scaled },
        "volumeClaimTemplates": [{ "metadata": { "name": "data" } }],
    });
    object(
        "StatefulSet",
        "db",
        json!({ "spec": spec, "status": { "updateRevision": "good", "currentRevision": "good" } }),
    )
}

fn pod(name: &str, volume: Value) -> Value {
    let status = json!({
        "phase": "Running",
        "conditions": [{ "type": "Ready", "status": "True" }],
        "containerStatuses": [{ "name": "main", "ready": true }],
    });
    object("Pod", name, json!({ "spec": { "nodeName": "w1", "volumes": [volume] }, "status": status }))
}

fn respond(objects: &[Value], path: &str) -> ResponseTemplate {
    let plural = |kind: &str| kind.to_lowercase() + "s";
    let groups = KINDS.map(|(group, kinds)| {
        let resources = kinds.iter().map(|kind| {
            let scope = if *kind == "Namespace" { "Cluster" } else { "Namespaced" };
            json!({ "resource": plural(kind), "responseKind": { "kind": kind }, "scope": scope })
        });
        json!({ "metadata": { "name": group }, "versions": [{ "version": "v1", "resources": Vec::from_iter(resources) }] })
    });
    let of = |resource: &str| {
        Vec::from_iter(objects.iter().filter(|one| plural(one["kind"].as_str().unwrap()) == resource))
    };
    let ok = ResponseTemplate::new(200);
    let rest = path.rsplit("/v1/").next().unwrap().trim_start_matches("namespaces/shop/");
    let found = match rest.split('/').collect::<Vec<_>>()[..] {
        ["", "api"] => Some(json!({ "items": groups[..1] })),
        ["", "apis"] => Some(json!({ "items": groups[1..] })),
        [resource] => Some(json!({ "metadata": {}, "items": of(resource) })),
        [resource, name] => of(resource).into_iter().find(|one| one["metadata"]["name"] == name).cloned(),
        ["pods", _, "log"] => return ok.set_body_string(LOG),
        _ => None,
    };
    let missing = json!({ "kind": "Status", "status": "Failure", "code": 404 });
    found.map_or(ResponseTemplate::new(404).set_body_json(missing), |body| ok.set_body_json(body))
}

struct Shop {
    mock: MockServer,
    objects: Arc<Mutex<Vec<Value>>>,
    application: LiveApplication,
}

async fn shop(objects: &[Value], named: &[&str]) -> Shop {
    let mock = MockServer::start().await;
    let objects = Arc::new(Mutex::new(objects.to_vec()));
    let served = Arc::clone(&objects);
    let respond = move |request: &Request| respond(&served.lock().unwrap(), request.url.path());
    Mock::given(method("GET")).respond_with(respond).mount(&mock).await;
    let scope = Scope { objects: named.iter().map(|one| one.parse().unwrap()).collect(), ..Scope::default() };
    let application = LiveApplication::new(ObjectApi::new(&server(&mock.uri())), scope, None, Vec::new());
    Shop { mock, objects, application }
}

async fn loss(objects: &[Value], hazard: Hazard) -> String {
    shop(objects, &[]).await.application.endangered(&hazard).await.unwrap().unwrap_or_default()
}

fn scaling(object: &str, replicas: u32) -> Hazard {
    let [before, after] =
        [2, replicas].map(|replicas| json!({ "kind": "Scale", "spec": { "replicas": replicas } }));
    Hazard::Change { object: object.parse().unwrap(), before, after }
}

#[tokio::test]
async fn scaling_endangers_the_claims_of_the_pods_that_it_or_its_undo_removes() {
    for (set, replicas, lost) in [
        (set("Delete"), 0, &[0, 1][..]),
        (set("Delete"), 1, &[1]),
        (set("Delete"), 3, &[]),
        (set("Delete"), 5, &[4]),
        (set("Retain"), 0, &[]),
        (marked(set("Delete"), 2024), 0, &[]),
        // The StatefulSet that recoup created adopted older PVCs.
        (marked(set("Delete"), 2026), 1, &[1]),
    ] {
        let objects = [set, pvc("data-db-0"), pvc("data-db-1"), pvc("data-db-4"), pvc("data-other-db-1")];
        let said = loss(&objects, scaling("shop/statefulsets/db", replicas)).await;
        let named: Vec<u32> = (0..5).filter(|n| said.contains(&format!("data-db-{n}"))).collect();
        assert!(
            named == lost && said.is_empty() == lost.is_empty() && !said.contains("other"),
            "{replicas}: {said}"
        );
    }
}

#[tokio::test]
async fn a_custom_resource_endangers_the_claims_that_it_owns_or_mounts() {
    let database = object("Database", "main", json!({}));
    let set = owned(set("Retain"), &database);
    let pod = owned(pod("db-0", json!({ "persistentVolumeClaim": { "claimName": "mounted" } })), &set);
    let objects =
        [database.clone(), set.clone(), pod, owned(pvc("owned"), &set), pvc("mounted"), pvc("other")];
    for hazard in [Hazard::Deletion(database.clone()), scaling("shop/database/main", 1)] {
        let said = loss(&objects, hazard).await;
        assert_eq!(
            ["/owned", "/mounted", "/other"].map(|name| said.contains(name)),
            [true, true, false],
            "{said}"
        );
    }
    let said = loss(&objects, Hazard::Deletion(set)).await;
    assert!(said.contains("/owned") && !said.contains("/mounted"), "{said}");
    assert_eq!(loss(&[pvc("other")], Hazard::Deletion(database)).await, "");
    let finalized = object("Database", "main", json!({ "metadata": { "finalizers": ["example.com/drop"] } }));
    assert!(loss(&[], Hazard::Deletion(finalized)).await.contains("example.com/drop"));
}

#[tokio::test]
async fn an_empty_dir_is_endangered_unless_recoup_created_its_pod() {
    for (set, is_rejected) in [(set("Retain"), true), (marked(set("Retain"), 2025), false)] {
        let shop = shop(&[owned(pod("db-0", json!({ "emptyDir": {} })), &set), set], &[]).await;
        let listing = ApiAction::PodsOn { node: "w1".into() };
        let pods = ObjectApi::new(&server(&shop.mock.uri())).request(&listing).await.unwrap().pods;
        assert!(pods[0].has_empty_dir);
        let said = shop.application.endangered(&Hazard::Eviction(pods)).await.unwrap();
        assert_eq!(said.is_some_and(|said| said.contains("shop/db-0")), is_rejected);
    }
}

#[tokio::test]
async fn the_pods_of_a_custom_resource_are_followed_and_those_of_others_are_not() {
    let database = object("Database", "main", json!({}));
    let set = owned(set("Retain"), &database);
    let objects = [owned(pod("db-0", json!({})), &set), pod("stranger", json!({})), database, set];
    let shop = shop(&objects, &["shop/database/main"]).await;
    let before = shop.application.state().await.unwrap();
    assert_eq!(json!(before.parts), json!([{ "object": "shop/StatefulSet.apps/db", "ready": 1 }]));
    let waiting = json!({ "name": "main", "state": { "waiting": { "reason": "ErrImageNeverPull" } } });
    shop.objects.lock().unwrap()[0]["status"] = json!({ "containerStatuses": [waiting] });
    for (revision, outdated) in [("good", false), ("bad", true)] {
        shop.objects.lock().unwrap()[0]["metadata"]["labels"] =
            json!({ "controller-revision-hash": revision });
        let after = shop.application.state().await.unwrap();
        assert_eq!((after.parts[0].ready, after.parts[0].desired, after.pods.len()), (0, Some(2), 1));
        assert_eq!(
            (&after.pods[0].status, after.pods[0].outdated),
            (&PodStatus::NotReady("ErrImageNeverPull".into()), outdated)
        );
    }
}

#[tokio::test]
async fn logs_are_kept_without_secrets() {
    let secret = object("Secret", "login", json!({ "data": { "key": "aHVudGVyMi1mcm9tLXNlY3JldA==" } }));
    let shop =
        shop(&[pod("db-0", json!({ "secret": { "secretName": "login" } })), secret], &["shop/secret/login"])
            .await;
    let collected = shop.application.collect(&[]).await;
    let lines: Vec<&str> = collected.logs[0].lines.iter().map(|(_, text)| &**text).collect();
    let hidden = "postgres://***@db, Password=\"***\", Authorization: Bearer *** ***";
    assert_eq!(lines, ["connecting with ***", hidden, "demoting self"]);
    assert!(
        collected.statuses.contains("Running") && !collected.statuses.contains("login"),
        "{}",
        collected.statuses
    );
}
