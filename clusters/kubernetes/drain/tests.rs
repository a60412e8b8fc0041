use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use recoup_model::cluster::{
    accepted_risks::AcceptedRisk,
    drain::{DrainedWorkload, LeftInPlace},
};
use serde_json::{Value, json};
use wiremock::{
    Mock, MockServer, Request, ResponseTemplate,
    matchers::{method, path, path_regex, query_param},
};

use super::*;
use crate::kubernetes::example::server;

/// A ready pod `shop/NAME-NODE`, whose controller has the kind `owner`.
fn pod(name: &str, owner: &str, node: &str) -> Value {
    let owners = json!([{"kind": owner, "name": name, "controller": !owner.is_empty()}]);
    let own = format!("{name}-{node}");
    json!({
        "metadata": {"namespace": "shop", "name": own, "uid": own, "labels": {"app": name}, "ownerReferences": owners},
        "spec": {"nodeName": node},
        "status": {"conditions": [{"type": "Ready", "status": "True"}]},
    })
}

fn budget(name: &str, expected: u32, desired: u32) -> Value {
    json!({
        "metadata": {"namespace": "shop", "name": name},
        "spec": {"selector": {"matchLabels": {"app": "web"}}},
        "status": {"expectedPods": expected, "desiredHealthy": desired, "currentHealthy": desired, "disruptionsAllowed": 0},
    })
}

/// Drains `w1` on a cluster whose pods never change, and which rejects the eviction of `web` and `broker`. The clock
/// advances by a second whenever it is read.
/// Also returns the pods whose eviction was not a dry run.
async fn drain(pods: &[Value], budgets: &[Value], accepted: &[AcceptedRisk]) -> (DrainLog, Vec<String>) {
    let api = MockServer::start().await;
    let list = |items: &[Value]| ResponseTemplate::new(200).set_body_json(json!({"items": items}));
    let causes = json!([{"reason": "DisruptionBudget", "message": "no"}]);
    let status = json!({"kind": "Status", "status": "Failure", "code": 429, "details": {"causes": causes}});
    let webhook = json!({"kind": "Status", "status": "Failure", "code": 500, "message": "Internal error occurred: failed calling webhook"});
    for (mock, response) in [
        (Mock::given(path_regex("/broker-w1/eviction$")), ResponseTemplate::new(500).set_body_json(webhook)),
        (Mock::given(query_param("watch", "true")), ResponseTemplate::new(200)),
        (Mock::given(path("/api/v1/pods")), list(pods)),
        (Mock::given(path_regex("poddisruptionbudgets$")), list(budgets)),
        (Mock::given(path_regex("/web-w1/eviction$")), ResponseTemplate::new(429).set_body_json(status)),
        (Mock::given(method("POST")), ResponseTemplate::new(201).set_body_json(json!({}))),
        (Mock::given(method("GET")), list(&[])),
    ] {
        mock.respond_with(response).mount(&api).await;
    }
    let seconds = AtomicU64::new(0);
    let now = || Offset::default().plus(Duration::from_secs(seconds.fetch_add(1, Relaxed)));
    let request =
        DrainRequest { node: "w1", limit: Duration::from_secs(20), accepted, now: &now, progress: &drop };
    let log = run(&server(&api.uri()), &request, false).await.unwrap();
    let is_real =
        |request: &Request| request.method == "POST" && !request.url.as_str().contains("dryRun=All");
    let requests = api.received_requests().await.unwrap().into_iter().filter(is_real);
    let mut evicted =
        Vec::from_iter(requests.map(|request| request.url.path().rsplit('/').nth(1).unwrap().to_owned()));
    evicted.sort();
    evicted.dedup();
    (log, evicted)
}

#[tokio::test]
async fn a_hopeless_drain_evicts_nothing() {
    let sound =
        [pod("web", "ReplicaSet", "w1"), pod("web", "ReplicaSet", "w2"), pod("other", "ReplicaSet", "w1")];
    let mut sick = sound.clone();
    sick[1]["status"] = json!({});
    let mut invalid = budget("a", 0, 0);
    let time = "2027-01-01T00:00:00Z";
    invalid["status"]["conditions"] = json!([{"type": "DisruptionAllowed", "status": "False", "reason": "SyncFailed", "message": "no", "lastTransitionTime": time}]);
    let name = |name: &str| format!("PodDisruptionBudget shop/{name}");
    for (pods, budgets, expected) in [
        (&sound, vec![invalid], Block::InvalidBudget { budget: name("a"), message: "no".into() }),
        (
            &sound,
            vec![budget("a", 2, 2)],
            Block::NoDisruption { budget: name("a"), pods: 2, is_operated: false },
        ),
        (
            &sound,
            vec![budget("a", 2, 1), budget("b", 2, 1)],
            Block::SeveralBudgets { budgets: vec![name("a"), name("b")] },
        ),
        (
            &sick,
            vec![budget("a", 2, 1)],
            Block::BudgetInUse { budget: name("a"), is_replacement: false, unready: None },
        ),
    ] {
        let (log, evicted) = drain(pods, &budgets, &[]).await;
        assert_eq!(Vec::from_iter(log.pods().filter_map(|pod| pod.block.as_ref())), [&expected]);
        assert_eq!(evicted, [""; 0]);
    }
}

#[tokio::test]
async fn a_dead_webhook_blocks_the_drain_before_any_eviction() {
    let (log, evicted) =
        drain(&[pod("broker", "ReplicaSet", "w1"), pod("other", "ReplicaSet", "w1")], &[], &[]).await;
    assert!(log.pods().any(|pod| matches!(pod.block, Some(Block::WebhookFails { .. }))), "{log:?}");
    assert_eq!(evicted, [""; 0]);
}

#[tokio::test]
async fn a_budget_also_blocks_the_drain_if_its_pod_is_left_in_place() {
    // A Job may finish, and an operator may release its pod, so recoup evicts the other pod meanwhile.
    for (owner, expected) in [("ReplicaSet", ""), ("", ""), ("Job", "other-w1"), ("Cluster", "other-w1")] {
        let mut pods = [pod("web", owner, "w1"), pod("other", "ReplicaSet", "w1")];
        pods[0]["spec"]["volumes"] = json!([{"emptyDir": {}}]);
        pods[0]["spec"]["restartPolicy"] = json!(if owner == "Job" { "Never" } else { "Always" });
        let (log, evicted) = drain(&pods, &[budget("a", 1, 1)], &[]).await;
        let web = log.workloads.iter().find(|workload| workload.left.is_some()).unwrap();
        assert!(matches!(web.pods[0].block, Some(Block::NoDisruption { .. })), "{owner}");
        assert_eq!(evicted.join(" "), expected, "{owner}");
    }
}

#[tokio::test]
async fn an_operator_gets_the_chance_to_release_its_pod() {
    let pods = [pod("web", "Cluster", "w1"), pod("other", "ReplicaSet", "w1")];
    let (log, evicted) = drain(&pods, &[budget("a", 1, 1)], &[]).await;
    assert_eq!(evicted, ["other-w1", "web-w1"]);
    assert!(log.pods().any(|pod| matches!(pod.block, Some(Block::NoDisruption { is_operated: true, .. }))));
}

#[tokio::test]
async fn no_pod_loses_its_data_or_its_existence_without_consent() {
    let mut pods = [
        pod("cache", "ReplicaSet", "w1"),
        pod("job", "Job", "w1"),
        pod("bare", "", "w1"),
        pod("agent", "DaemonSet", "w1"),
    ];
    pods[0]["spec"]["volumes"] = json!([{"emptyDir": {}}]);
    pods[1]["spec"]["restartPolicy"] = json!("Never");
    let (log, evicted) = drain(&pods, &[], &[]).await;
    let left = log.workloads.iter().map(|DrainedWorkload { left, .. }| left.unwrap());
    assert_eq!(Vec::from_iter(left), [LeftInPlace::Unmanaged, LeftInPlace::Unmanaged, LeftInPlace::EmptyDir]);
    assert_eq!(evicted, [""; 0]);
    assert_eq!(drain(&pods, &[], &[AcceptedRisk::any_empty_dir()]).await.1, ["cache-w1"]);
}
