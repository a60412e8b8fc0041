//! An experiment changes flags without losing a quorum, and always restores them afterwards.

use std::{
    path::PathBuf,
    sync::{Arc, Mutex},
    time::Duration,
};

use async_trait::async_trait;
use recoup_clusters::{Attempt, Cluster, ClusterError, Nodes, Objects, Observer};
use recoup_engine::{
    EngineError, FLAGS_LIFE,
    undo_log::{find, peek},
};
use recoup_model::{
    action::{ActionReport, KubeProxyMode, NodeAction, ProxyWork, Signal, StaticPod},
    actions::{ApiAction, ApiReport},
    cluster::observation::{Failure, Observation, Observed, holder_node},
    faults::{Step, Wait},
    impairment::EtcdSpace,
    plan::Plan,
    record::event::Event,
    result::Verdict,
    time::Span,
};
use recoup_tests::{
    faulty::{FaultyProvider, Interceptor},
    offline::{FinishedRun, TestEnvironment, plan},
};
use serde_json::json;

const CLUSTER: &str = "recoup-ha";

/// The changes, each with whether the node's controller-manager held the lease.
type Seen = Arc<Mutex<Vec<(bool, &'static str)>>>;

/// Observes the cluster's state around each change of flags.
struct Changes {
    runs: PathBuf,
    cluster: Mutex<Option<Arc<dyn Cluster>>>,
    seen: Seen,
    /// The change fails on the node whose name has this suffix.
    failing_node: Option<&'static str>,
}

#[async_trait]
impl Interceptor for Changes {
    fn obtained(&self, cluster: &Arc<dyn Cluster>) {
        *self.cluster.lock().unwrap() = Some(Arc::clone(cluster));
    }

    async fn act(
        &self,
        nodes: &Arc<dyn Nodes>,
        node: &str,
        action: &NodeAction,
    ) -> Result<ActionReport, ClusterError> {
        let what = match action {
            NodeAction::ManifestArgs { .. } => "set",
            NodeAction::ManifestRestore { .. } => "restored",
            // The simulation's etcd has no size.
            NodeAction::ReadEtcdSpace => {
                let space = EtcdSpace { size: 8 << 20, in_use: 8 << 20, quota: 2 << 30, alarms: Vec::new() };
                return Ok(ActionReport { space: Some(space), ..ActionReport::default() });
            }
            _ => return nodes.act(node, action).await,
        };
        let cluster = self.cluster.lock().unwrap().clone().unwrap();
        let lease = Observation::Lease { name: "kube-controller-manager".to_owned() };
        let lease = cluster.observe(&lease, Attempt { number: 0, timeout: Duration::from_secs(2) }).await;
        let holds = matches!(lease, Ok(Observed::Lease { holder, .. }) if holder_node(&holder) == node);
        self.seen.lock().unwrap().push((holds, what));
        let problems = cluster.health().await;
        assert_eq!(problems, [""; 0], "{what} on {node} before the previous node recovered");
        if let NodeAction::ManifestArgs { pod, .. } = action {
            let dirs = std::fs::read_dir(&self.runs).unwrap();
            let pending: Vec<_> = dirs.flat_map(|dir| peek(&dir.unwrap().path()).unwrap()).collect();
            let undo = NodeAction::ManifestRestore { pod: *pod };
            assert!(
                pending.iter().any(|one| one.node == node && one.undo == undo.clone().into()),
                "not in the undo log"
            );
            if self.failing_node.is_some_and(|name| node.ends_with(name)) {
                return Err(ClusterError::NoSuchNode(node.to_owned()));
            }
        }
        nodes.act(node, action).await
    }
}

struct TestBed {
    environment: TestEnvironment,
    seen: Seen,
}

impl TestBed {
    fn new(failing_node: Option<&'static str>) -> TestBed {
        let mut environment = TestEnvironment::new().unwrap();
        let seen = Arc::default();
        let between = Changes {
            runs: environment.runs().to_owned(),
            cluster: Mutex::default(),
            seen: Arc::clone(&seen),
            failing_node,
        };
        environment.provider = Some(FaultyProvider::with(environment.sim.clone(), Arc::new(between)));
        TestBed { environment, seen }
    }

    fn count(&self, what: &str) -> usize {
        self.seen.lock().unwrap().iter().filter(|(_, seen)| *seen == what).count()
    }

    /// Cancels the run when `cancels` returns true for an event and the number of changes so far.
    async fn run(&self, plan: &Plan, cancels: fn(&Event, usize) -> bool) -> FinishedRun {
        let cancel = self.environment.cancel.clone();
        let seen = Arc::clone(&self.seen);
        let listener = move |record: &recoup_model::record::event::Record| {
            if cancels(&record.event, seen.lock().unwrap().len()) {
                cancel.cancel();
            }
        };
        self.environment.run_with_listener(std::slice::from_ref(plan), 1, listener).await.unwrap()
    }

    /// Asserts that all flags are restored and no undo is pending.
    async fn assert_flags_restored(&self) {
        assert!(find(self.environment.runs()).unwrap().unhealed.is_empty());
        let cluster = self.environment.sim.cluster(CLUSTER).unwrap();
        for node in &cluster.fingerprint().nodes {
            let snapshot = cluster.act(&node.name, &NodeAction::Snapshot).await.unwrap().snapshot;
            let odd = |line: &&String| {
                line.contains("recoup's") || (line.starts_with("manifest") && !line.ends_with("as made"))
            };
            assert_eq!(snapshot.iter().find(odd), None, "{}", node.name);
        }
    }
}

fn short() -> Plan {
    plan("controller-manager/lease-tuning/short").unwrap()
}

#[tokio::test(start_paused = true)]
async fn flags_are_changed_used_for_predictions_and_restored() {
    let bed = TestBed::new(None);
    let ran = bed.run(&short(), |_, _| false).await;
    let result = &ran.run.experiments[0];
    assert_eq!(result.verdict, Verdict::Pass, "{:#?}", result.reason_texts());
    assert_eq!((bed.count("set"), bed.count("restored")), (3, 3));
    let held: Vec<bool> = bed.seen.lock().unwrap().iter().map(|(held, _)| *held).collect();
    assert_eq!(held, [false, false, true, false, false, true], "the lease moves more often than it must");
    let holder = result.milestones.iter().find(|one| one.milestone.name == "new holder").unwrap();
    let prediction = holder.prediction.as_ref().unwrap();
    assert!(prediction.high.0.as_secs() < 13, "the prediction assumes 15 s leases: {prediction:?}");
    bed.assert_flags_restored().await;
    // The record shows which settings were in effect at each point.
    let leases: Vec<u64> = bed
        .environment
        .records()
        .iter()
        .filter_map(|record| match &record.event {
            Event::ClusterReady { configuration: Some(all), .. } => {
                Some(all.elections["kube-controller-manager"].lease_duration.value.0.as_secs())
            }
            _ => None,
        })
        .collect();
    assert_eq!(leases, [15, 5, 15]);
}

/// Regression: a killed soak test left flags changed for over half an hour. A node must restore its flags within
/// minutes unless the harness extends the deadline.
#[tokio::test(start_paused = true)]
async fn flags_stay_in_place_as_long_as_the_harness_extends_their_deadline() {
    let bed = TestBed::new(None);
    let mut plan = short();
    plan.steps.insert(0, Step::Wait(Wait(Span(FLAGS_LIFE))));
    let ran = bed.run(&plan, |_, _| false).await;
    let result = &ran.run.experiments[0];
    assert_eq!(result.verdict, Verdict::Pass, "{:#?}", result.reason_texts());
    bed.assert_flags_restored().await;
    // Without deadline extensions, the node restores its flags, and the harness detects that.
    let cluster = bed.environment.sim.cluster(CLUSTER).unwrap();
    let node = cluster.fingerprint().nodes[0].name.clone();
    let pod = StaticPod::KubeControllerManager;
    let snapshot = || async { cluster.act(&node, &NodeAction::Snapshot).await.unwrap().snapshot };
    let before = snapshot().await;
    let undo = Box::new(NodeAction::ManifestRestore { pod });
    let set = NodeAction::DeadlineSet { id: "left".into(), after: Span(FLAGS_LIFE), undo, step: 0 };
    cluster.act(&node, &set).await.unwrap();
    let args = plan.flags[&pod].clone();
    cluster.act(&node, &NodeAction::ManifestArgs { pod, args }).await.unwrap();
    assert_ne!(snapshot().await, before);
    tokio::time::sleep(FLAGS_LIFE).await;
    assert_eq!(snapshot().await, before);
}

#[tokio::test(start_paused = true)]
async fn cancelling_restores_flags_before_and_during_the_fault() {
    let second = |event: &Event, changes: usize| match event {
        Event::ClusterProgress { message, .. } => message.contains("setting") && changes == 1,
        _ => false,
    };
    let fault = |event: &Event, _: usize| matches!(event, Event::Evidence { .. });
    for (cancels, set) in
        [(second as fn(&Event, usize) -> bool, 1..=2), (fault as fn(&Event, usize) -> bool, 3..=3)]
    {
        let bed = TestBed::new(None);
        let ran = bed.run(&short(), cancels).await;
        assert!(matches!(ran.experiments[0], Err(EngineError::Interrupted)), "{:?}", ran.experiments[0]);
        assert!(set.contains(&bed.count("set")), "{}", bed.count("set"));
        assert!(bed.count("restored") >= bed.count("set"));
        bed.assert_flags_restored().await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_failed_flag_change_aborts_the_experiment_and_restores_the_other_nodes() {
    let bed = TestBed::new(Some("control-plane3"));
    let ran = bed.run(&short(), |_, _| false).await;
    let result = &ran.run.experiments[0];
    assert_eq!(result.verdict, Verdict::Inconclusive, "{:?}", result.reason_texts());
    // The failing node comes last, or just before the lease holder.
    let set = bed.count("set");
    assert!(set > 1 && set == bed.count("restored"), "{set}");
    bed.assert_flags_restored().await;
}

/// Collects the patches of Leases, which the simulation rejects.
#[derive(Default)]
struct LeasePatches(Mutex<Vec<serde_json::Value>>);

#[async_trait]
impl Interceptor for LeasePatches {
    async fn request(&self, api: &dyn Objects, action: &ApiAction) -> Result<ApiReport, Failure> {
        if let ApiAction::Patch { object, patch, .. } = action {
            assert_eq!(object.name, "kube-controller-manager");
            self.0.lock().unwrap().push(patch.clone());
        }
        api.request(action).await
    }
}

#[tokio::test(start_paused = true)]
async fn only_the_restarted_holder_has_its_lease_released() {
    let mut bed = TestBed::new(None);
    let patches = Arc::new(LeasePatches::default());
    bed.environment.provider = Some(FaultyProvider::with(bed.environment.sim.clone(), patches.clone()));
    let ran = bed.run(&short(), |_, _| false).await;
    assert_eq!(ran.run.experiments[0].verdict, Verdict::Pass, "a rejected release must not matter");
    let patches = patches.0.lock().unwrap();
    assert_eq!(patches.len(), 2, "one to set the flags, and one to restore them: {patches:?}");
    for patch in patches.iter() {
        assert_eq!(patch[0]["op"], "test", "a new holder must keep the Lease");
        assert!(patch[0]["value"].as_str().unwrap().starts_with("recoup-ha-control-plane"), "{patch}");
        assert_eq!(patch[1]["value"], "");
    }
}

/// Adds kube-proxy mode changes, which the simulation lacks.
#[derive(Default)]
struct Proxies(Mutex<Option<KubeProxyMode>>);

impl Proxies {
    fn respond(&self, action: &NodeAction) -> Option<ActionReport> {
        let changed = self.0.lock().unwrap();
        let mut report = ActionReport { changed: true, ..ActionReport::default() };
        match action {
            NodeAction::ReadProxyStatus => {
                let mode = Some(changed.map_or("iptables".to_owned(), |mode| mode.to_string()));
                let synced = Some(Span::default());
                report.proxy = Some(ProxyWork { mode, synced, ..ProxyWork::default() });
            }
            NodeAction::Signal { signal: Signal::Kill, .. } => {
                assert!(changed.is_some(), "the fault came in another mode");
                return None;
            }
            _ => return None,
        }
        Some(report)
    }
}

#[async_trait]
impl Interceptor for Proxies {
    async fn request(&self, api: &dyn Objects, action: &ApiAction) -> Result<ApiReport, Failure> {
        let reading = |name: &str| {
            let volumes = json!([{ "name": "kube-proxy", "configMap": { "name": name } }]);
            Some(json!({ "spec": { "template": { "spec": { "volumes": volumes } } } }))
        };
        let mut report = ApiReport::of_change(true);
        match action {
            ApiAction::Get { .. } => {
                report.found.now = Some(json!({ "data": { "config.conf": "mode: iptables\n" } }))
            }
            ApiAction::Patch { dry_run: true, .. } => {
                report.found.now = reading("kube-proxy");
                report.found.after = reading("recoup-kube-proxy");
            }
            ApiAction::Create { manifest, .. } => {
                assert_eq!(manifest["data"]["config.conf"], "\nmode: nftables\n")
            }
            ApiAction::Patch { .. } => *self.0.lock().unwrap() = Some(KubeProxyMode::Nftables),
            ApiAction::Restore { .. } => report.changed = self.0.lock().unwrap().take().is_some(),
            ApiAction::Remove { .. } => {
                assert!(self.0.lock().unwrap().is_none(), "kube-proxy still reads the copy")
            }
            ApiAction::AwaitReady { .. } => {}
            _ => return api.request(action).await,
        }
        Ok(report)
    }

    async fn act(
        &self,
        nodes: &Arc<dyn Nodes>,
        node: &str,
        action: &NodeAction,
    ) -> Result<ActionReport, ClusterError> {
        match self.respond(action) {
            Some(report) => Ok(report),
            None => nodes.act(node, action).await,
        }
    }
}

#[tokio::test(start_paused = true)]
async fn the_kube_proxy_mode_is_restored_after_the_experiment_and_after_cancelling() {
    let plan = Plan {
        kube_proxy_mode: Some(KubeProxyMode::Nftables),
        ..plan("controller-manager/lease-tuning/usual").unwrap()
    };
    let never: fn(&Event, usize) -> bool = |_, _| false;
    let fault: fn(&Event, usize) -> bool = |event, _| matches!(event, Event::Evidence { .. });
    for cancels in [never, fault] {
        let mut bed = TestBed::new(None);
        let proxies = Arc::new(Proxies::default());
        bed.environment.provider = Some(FaultyProvider::with(bed.environment.sim.clone(), proxies.clone()));
        let ran = bed.run(&plan, cancels).await;
        match &ran.experiments[0] {
            Ok(result) => assert_eq!(result.verdict, Verdict::Pass, "{:#?}", result.reason_texts()),
            Err(error) => assert!(matches!(error, EngineError::Interrupted), "{error}"),
        }
        assert_eq!(*proxies.0.lock().unwrap(), None);
        bed.assert_flags_restored().await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_quota_that_is_used_up_already_is_not_set() {
    let bed = TestBed::new(None);
    let mut plan = plan("etcd/full-disk").unwrap();
    let quota = plan.flags.get_mut(&StaticPod::Etcd).unwrap().get_mut("quota-backend-bytes").unwrap();
    *quota = "1048576".to_owned();
    let ran = bed.run(&plan, |_, _| false).await;
    let result = &ran.run.experiments[0];
    assert_eq!(result.verdict, Verdict::Inconclusive);
    assert!(result.reason_texts()[0].contains("raise quota-backend-bytes"), "{:?}", result.reason_texts());
    assert_eq!(bed.count("set"), 0);
    bed.assert_flags_restored().await;
}
