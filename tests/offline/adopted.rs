//! Adopted clusters: cleaning up recoup's objects, and handling changes made by others.

use std::{
    future::pending,
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, AtomicU32, Ordering},
    },
    time::Duration,
};

use async_trait::async_trait;
use recoup_clusters::{
    Attempt, Cluster, ClusterCreation, ClusterError, ClusterLock,
    existing::{ExistingProvider, KubeconfigOptions},
};
use recoup_engine::{Session, Settings};
use recoup_model::{
    cluster::observation::{Failure, NodeState, Observation, Observed},
    record::event::{Event, Phase},
    result::Verdict,
};
use recoup_tests::{
    faulty::{FaultyProvider, Interceptor},
    offline::{CLUSTER, TestEnvironment, plan},
};
use serde_json::json;
use tokio::time::{self, Instant};
use wiremock::{Mock, MockServer, Request, ResponseTemplate, matchers::any};

#[derive(Default)]
struct Withdrawn(AtomicU32);

#[async_trait]
impl Interceptor for Withdrawn {
    async fn remove_own_objects(&self, _: &Arc<dyn Cluster>) -> Vec<String> {
        self.0.fetch_add(1, Ordering::Relaxed);
        vec!["the namespace recoup is still there".into()]
    }
}

#[tokio::test(start_paused = true)]
async fn own_objects_are_removed_and_leftovers_are_reported() {
    let mut environment = TestEnvironment::new().unwrap();
    let withdrawn = Arc::new(Withdrawn::default());
    environment.provider = Some(FaultyProvider::with(environment.sim.clone(), withdrawn.clone()));
    let plan = plan("kubelet/crash-patterns/one").unwrap();
    let mut session = environment.session(std::slice::from_ref(&plan), 1, |_| {}).unwrap();
    session.experiment(&plan).await.unwrap();
    assert_eq!(withdrawn.0.load(Ordering::Relaxed), 0, "other experiments may follow");
    let (finished, teardown) = session.finish().await;
    finished.unwrap();
    let messages = Mutex::new(Vec::new());
    let progress = |message| messages.lock().unwrap().push(message);
    teardown.tear_down(&progress, pending()).await.unwrap();
    assert_eq!(withdrawn.0.load(Ordering::Relaxed), 1);
    let messages = messages.into_inner().unwrap();
    assert_eq!(messages[0], "cluster recoup-ha: the namespace recoup is still there", "{messages:?}");
}

struct Stuck;

#[async_trait]
impl Interceptor for Stuck {
    async fn remove_own_objects(&self, _: &Arc<dyn Cluster>) -> Vec<String> {
        time::sleep(Duration::from_secs(40)).await;
        Vec::new()
    }
}

#[tokio::test(start_paused = true)]
async fn a_slow_cleanup_shows_progress() {
    let mut environment = TestEnvironment::new().unwrap();
    environment.provider = Some(FaultyProvider::with(environment.sim.clone(), Arc::new(Stuck)));
    let mut session = environment.session(&[], 1, |_| {}).unwrap();
    session.cluster("ha").await.unwrap();
    let messages = Mutex::new(Vec::new());
    let progress = |message| messages.lock().unwrap().push(message);
    session.finish().await.1.tear_down(&progress, pending()).await.unwrap();
    let expected = [15, 30].map(|seconds| format!("... removing recoup's objects ({seconds} s)"));
    assert_eq!(messages.into_inner().unwrap()[..2], expected);
}

#[tokio::test(start_paused = true)]
async fn two_profiles_share_an_existing_cluster_which_is_cleaned_up_once() {
    let environment = TestEnvironment::new().unwrap();
    environment.make(ClusterCreation::default()).await.unwrap();
    let withdrawn = Arc::new(Withdrawn::default());
    let provider = FaultyProvider::with(environment.sim.clone(), withdrawn.clone());
    let runs = environment.runs().to_owned();
    let settings = Settings { runs, name: Some(CLUSTER.into()), adopt: true, ..Settings::default() };
    let mut session = Session::start(settings, provider, &[], Arc::new(|_| ())).unwrap();
    let first = session.cluster("ha").await.unwrap();
    assert!(Arc::ptr_eq(&first, &session.cluster("small").await.unwrap()));
    session.finish().await.1.tear_down(&|_| (), pending()).await.unwrap();
    assert_eq!(withdrawn.0.load(Ordering::Relaxed), 1);
}

/// Simulates another run taking the cluster's lock once the flag is set.
struct Taken(Arc<AtomicBool>);

#[async_trait]
impl ClusterLock for Taken {
    fn is_held(&self) -> bool {
        true
    }

    async fn renew(&self) -> Result<(), ClusterError> {
        if !self.0.load(Ordering::Relaxed) {
            return Ok(());
        }
        Err(ClusterError::InUse { cluster: "recoup-ha".into(), by: "another run".into(), briefly: false })
    }

    fn free_since(&self) -> Option<Instant> {
        None
    }
}

#[async_trait]
impl Interceptor for Taken {
    fn locked(&self, _: Arc<dyn ClusterLock>) -> Arc<dyn ClusterLock> {
        Arc::new(Taken(Arc::clone(&self.0)))
    }

    async fn remove_own_objects(&self, _: &Arc<dyn Cluster>) -> Vec<String> {
        panic!("the other run needs them")
    }
}

/// Regression: a laptop slept until its Lease expired and another run began. The first run then continued its fault
/// and removed the workload of both.
#[tokio::test(start_paused = true)]
async fn a_cluster_that_another_run_has_taken_is_left_to_it() {
    let mut environment = TestEnvironment::new().unwrap();
    let is_taken = Arc::new(AtomicBool::new(false));
    environment.provider =
        Some(FaultyProvider::with(environment.sim.clone(), Arc::new(Taken(Arc::clone(&is_taken)))));
    let plan = plan("kubelet/crash-patterns/one").unwrap();
    let mut session = environment
        .session(std::slice::from_ref(&plan), 1, move |record| {
            if matches!(record.event, Event::PhaseStarted { phase: Phase::Baseline }) {
                is_taken.store(true, Ordering::Relaxed);
            }
        })
        .unwrap();
    let result = session.experiment(&plan).await.unwrap();
    assert_eq!(result.verdict, Verdict::Inconclusive, "{:?}", result.reason_texts());
    assert!(!environment.records().iter().any(|record| matches!(record.event, Event::StepStarted { .. })));
    let (_, teardown) = session.finish().await;
    let messages = Mutex::new(Vec::new());
    let progress = |message| messages.lock().unwrap().push(message);
    teardown.tear_down(&progress, pending()).await.unwrap();
    let messages = messages.into_inner().unwrap();
    assert!(
        messages[0].contains("recoup did not remove its objects") && messages[0].contains("another run"),
        "{messages:?}"
    );
}

/// A mock API server with one node. Its admission control denies the DaemonSet of recoup's node agents.
async fn denying_server(namespace_exists: Arc<AtomicBool>) -> MockServer {
    let response = move |request: &Request| {
        let ok = ResponseTemplate::new(200);
        match (request.method.as_str(), request.url.path()) {
            ("GET", "/version") => ok.set_body_json(json!({ "gitVersion": "v1.36.2" })),
            ("GET", "/api/v1/nodes") => {
                let addresses = json!([{ "type": "InternalIP", "address": "127.0.0.1" }]);
                let node = json!({ "metadata": { "name": "n1" }, "status": { "addresses": addresses } });
                ok.set_body_json(json!({ "items": [node] }))
            }
            ("GET", _) => ResponseTemplate::new(404),
            ("PATCH", path) if path.ends_with("/daemonsets/agent") => {
                ResponseTemplate::new(403).set_body_json(json!({ "message": "no privileged pods here" }))
            }
            (method @ ("PATCH" | "DELETE"), "/api/v1/namespaces/recoup") => {
                namespace_exists.store(method == "PATCH", Ordering::Relaxed);
                ok
            }
            _ => ok,
        }
    };
    let server = MockServer::start().await;
    Mock::given(any()).respond_with(response).mount(&server).await;
    server
}

#[tokio::test]
async fn agents_that_cannot_start_leave_nothing_and_the_error_names_the_cause() {
    let namespace_exists = Arc::new(AtomicBool::new(false));
    let server = denying_server(Arc::clone(&namespace_exists)).await;
    let runs = tempfile::tempdir().unwrap();
    let kubeconfig = runs.path().join("kubeconfig");
    let text = format!(
        "contexts: [{{name: prod, context: {{cluster: c}}}}]\nclusters: [{{name: c, cluster: {{server: '{}'}}}}]\n",
        server.uri()
    );
    std::fs::write(&kubeconfig, text).unwrap();
    let options = KubeconfigOptions { file: Some(kubeconfig), context: Some("prod".into()) };
    let provider = Arc::new(ExistingProvider::new(
        options,
        recoup_clusters::existing::PodSource::of(Some("registry.example/recoup".into()), None, false),
        true,
    ));
    let settings = Settings {
        runs: runs.path().to_owned(),
        seed: 1,
        name: Some("prod".into()),
        adopt: true,
        tries: 1,
        ..Settings::default()
    };
    let plan = plan("kubelet/crash-patterns/one").unwrap();
    let mut session = Session::start(settings, provider, &[], Arc::new(|_| ())).unwrap();
    let is_rejected = |request: &&Request| request.url.path().ends_with("/daemonsets/agent");
    let skip_repetitions = async {
        while server.received_requests().await.unwrap().iter().filter(is_rejected).count() < 2 {
            time::sleep(Duration::from_millis(10)).await;
        }
        // A rejection only counts as an error after 4 s.
        time::pause();
        time::advance(Duration::from_secs(4)).await;
        time::resume();
        pending::<()>().await
    };
    let ended = tokio::select! {
        ended = session.experiment(&plan) => ended,
        () = skip_repetitions => unreachable!(),
    };
    let error = ended.unwrap_err().to_string();
    assert!(error.contains("no privileged pods here") && !error.contains("undo"), "{error}");
    assert!(namespace_exists.load(Ordering::Relaxed), "for the lock");
    let (_, teardown) = session.finish().await;
    teardown.tear_down(&|_| (), pending()).await.unwrap();
    assert!(!namespace_exists.load(Ordering::Relaxed));
}

/// Adds a node to the node list once `has_grown` is set.
#[derive(Default)]
struct Growing {
    has_grown: AtomicBool,
    connections: AtomicU32,
}

#[async_trait]
impl Interceptor for Growing {
    fn obtained(&self, _: &Arc<dyn Cluster>) {
        self.connections.fetch_add(1, Ordering::Relaxed);
    }

    async fn observe(
        &self,
        cluster: &Arc<dyn Cluster>,
        observation: &Observation,
        attempt: Attempt,
    ) -> Result<Observed, Failure> {
        let mut observed = cluster.observe(observation, attempt).await?;
        if let Observed::Nodes(nodes) = &mut observed
            && self.has_grown.load(Ordering::Relaxed)
        {
            nodes.push(NodeState { name: "new-worker".into(), ..nodes[0].clone() });
        }
        Ok(observed)
    }
}

/// Regression: a new node was never probed, and the next workload waited for a sender pod on it.
#[tokio::test(start_paused = true)]
async fn the_session_reconnects_after_a_node_has_joined() {
    let mut environment = TestEnvironment::new().unwrap();
    let growing = Arc::new(Growing::default());
    environment.provider = Some(FaultyProvider::with(environment.sim.clone(), growing.clone()));
    environment.adopt = true;
    let mut session = environment.session(&[], 1, |_| {}).unwrap();
    let mut connections = Vec::new();
    for has_grown in [false, false, true, true] {
        growing.has_grown.store(has_grown, Ordering::Relaxed);
        session.cluster("ha").await.unwrap();
        connections.push(growing.connections.load(Ordering::Relaxed));
    }
    assert_eq!(connections, [1, 1, 2, 2]);
    let is_noted =
        |event: &Event| matches!(event, Event::Note { message } if message.contains("new-worker joined"));
    assert!(environment.records().iter().any(|record| is_noted(&record.event)));
}
