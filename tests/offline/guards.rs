//! A run takes away the nodes that the preview shows, and only while the cluster is as it was at the start.

use std::{
    collections::BTreeSet,
    sync::{
        Arc, Mutex,
        atomic::{AtomicU64, Ordering},
    },
};

use async_trait::async_trait;
use rand::{RngExt, SeedableRng, rngs::StdRng, seq::IndexedRandom};
use recoup_clusters::{Cluster, ClusterError, Nodes};
use recoup_engine::Preview;
use recoup_model::{
    action::{ActionReport, NodeAction},
    cluster::{
        discovery::{Discovery, FunctionGap, GapState},
        function::ClusterFunction,
        inventory::Inventory,
        workloads::{DisruptionBudget, Replica, Workload},
    },
    plan::{Plan, from_suite},
    record::processors::Processors,
    result::{ExperimentResult, Verdict},
};
use recoup_tests::{
    faulty::{FaultyProvider, Interceptor},
    offline::{TestEnvironment, thoroughness},
};

/// A cluster with the user's workloads. It notes the nodes that are frozen.
#[derive(Default)]
struct Shop {
    inventory: Mutex<Inventory>,
    frozen: Mutex<Vec<String>>,
    /// Whether the pods of a frozen node never become ready again.
    is_fragile: bool,
    /// If set, DNS fails its trial, and the host is busy for this share of its time, in thousandths.
    load_without_dns: Option<u64>,
    /// Whether other processes saturate the host, and recoup cannot discover DNS after the first fault.
    is_damaged_on_busy_host: bool,
    readings: AtomicU64,
}

#[async_trait]
impl Interceptor for Shop {
    async fn inventory(&self, _: &Arc<dyn Cluster>) -> Result<Inventory, ClusterError> {
        Ok(self.inventory.lock().unwrap().clone())
    }

    fn discovered(&self, discovery: &mut Discovery) {
        let gap = |function, state| FunctionGap { function, subject: None, state, why: "timed out".into() };
        if self.load_without_dns.is_some() {
            discovery.gaps = vec![
                gap(ClusterFunction::Volumes, GapState::Unmeasurable),
                gap(ClusterFunction::Dns, GapState::Broken),
            ];
        }
        if self.is_damaged_on_busy_host && !self.frozen.lock().unwrap().is_empty() {
            discovery.gaps = vec![gap(ClusterFunction::Dns, GapState::Unread)];
        }
    }

    async fn processors(&self, _: &Arc<dyn Cluster>) -> Result<Option<Processors>, ClusterError> {
        let count = self.readings.fetch_add(1, Ordering::Relaxed);
        Ok(self.load_without_dns.or(self.is_damaged_on_busy_host.then_some(990)).map(|load| Processors {
            count: 2,
            busy_ms: count * load,
            idle_ms: count * (1000 - load),
            ..Processors::default()
        }))
    }

    async fn act(
        &self,
        nodes: &Arc<dyn Nodes>,
        node: &str,
        action: &NodeAction,
    ) -> Result<ActionReport, ClusterError> {
        if matches!(action, NodeAction::Pause) {
            self.frozen.lock().unwrap().push(node.to_owned());
            let mut inventory = self.inventory.lock().unwrap();
            let pods = inventory.workloads.values_mut().flat_map(|workload| &mut workload.pods);
            pods.filter(|pod| self.is_fragile && pod.node == node).for_each(|pod| pod.is_ready = false);
        }
        nodes.act(node, action).await
    }
}

fn freeze(profile: &str, role: &str, each: bool) -> Plan {
    let turns = if each { format!("forEach: {role},") } else { String::new() };
    let text = format!(
        "apiVersion: recoup/v1\nkind: Experiment\nmetadata: {{name: mine/freeze}}\nspec:\n  hypothesis: The API works.\n  \
         profile: {profile}\n  baseline: 3s\n  observe: 20s\n  assertions: [{{gap: {{of: api/read/lb/reused, max: 15s}}}}]\n  \
         variants: [{{name: default, {turns} steps: [{{pause: {{on: {role}, for: 2s}}}}]}}]\n"
    );
    from_suite::load("freeze.yaml", &text).unwrap().remove(0)
}

fn database(nodes: &[String]) -> Workload {
    let pods = nodes.iter().map(|node| Replica { name: "db".into(), node: node.clone(), is_ready: true });
    Workload { pods: pods.collect(), pvcs: ["data".into()].into(), ..Workload::default() }
}

/// Returns the nodes of the preview, and the results of the run.
async fn preview_and_run(
    shop: &Arc<Shop>,
    plan: &Plan,
    seed: u64,
    fill: impl FnOnce(&[String], &mut Inventory),
) -> (Vec<String>, Vec<ExperimentResult>) {
    let mut environment = TestEnvironment::new().unwrap();
    environment.tries = 2;
    environment.provider = Some(FaultyProvider::with(environment.sim.clone(), shop.clone()));
    let mut session = environment.session(std::slice::from_ref(plan), seed, |_| {}).unwrap();
    let cluster = session.cluster(&plan.profile).await.unwrap();
    let names = Vec::from_iter(cluster.fingerprint().nodes.iter().map(|node| node.name.clone()));
    fill(&names, &mut shop.inventory.lock().unwrap());
    let slots = Preview::default().schedule(plan, &*cluster, cluster.capabilities(), &[]).await.unwrap();
    let planned =
        slots.into_iter().filter(|slot| slot.rejections.is_empty()).map(|slot| slot.chosen[0].node.clone());
    let mut results = Vec::new();
    for turn in session.turns(plan).await.unwrap() {
        results.push(session.experiment(&turn).await.unwrap());
    }
    (planned.collect(), results)
}

#[tokio::test(start_paused = true)]
async fn the_preview_equals_the_run() {
    let mut sizes = BTreeSet::new();
    for seed in 0..u64::from(40 * thoroughness()) {
        let mut random = StdRng::seed_from_u64(seed);
        let shapes = [("ha", "worker"), ("ha", "controlPlane"), ("small", "worker")];
        let (profile, role) = *shapes.choose(&mut random).unwrap();
        let plan = freeze(profile, role, random.random());
        let shop = Arc::new(Shop::default());
        let fill = |names: &[String], inventory: &mut Inventory| {
            let mut some =
                |chance: f64| Vec::from_iter(names.iter().filter(|_| random.random_bool(chance)).cloned());
            inventory.own_hosts.extend(some(0.15));
            inventory.nodes.extend(some(0.03).into_iter().map(|node| (node, false)));
            inventory.workloads.insert("StatefulSet shop/db".into(), database(&some(0.3)));
            inventory.budgets.insert(
                "PodDisruptionBudget shop/web".into(),
                DisruptionBudget { allowed: 0, nodes: some(0.2), ..DisruptionBudget::default() },
            );
        };
        let (planned, results) = preview_and_run(&shop, &plan, seed, fill).await;
        let reasons = Vec::from_iter(results.iter().map(ExperimentResult::reason_texts));
        assert_eq!(planned, *shop.frozen.lock().unwrap(), "seed {seed}: {reasons:?}");
        sizes.insert(planned.len());
    }
    assert!(sizes.len() >= 3, "{sizes:?}");
}

#[tokio::test(start_paused = true)]
async fn the_run_stops_at_a_replica_that_does_not_come_back() {
    let shop = Arc::new(Shop { is_fragile: true, ..Shop::default() });
    let fill = |names: &[String], inventory: &mut Inventory| {
        inventory.workloads.insert("StatefulSet shop/db".into(), database(names));
    };
    let (planned, results) = preview_and_run(&shop, &freeze("ha", "controlPlane", true), 1, fill).await;
    assert_eq!(planned.len(), 3);
    assert_eq!(*shop.frozen.lock().unwrap(), planned[..1]);
    for result in &results[1..] {
        let reasons = result.reason_texts().join("; ");
        assert!(
            result.verdict != Verdict::Pass && reasons.contains("StatefulSet shop/db has 4 of 5 ready pods"),
            "{reasons}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn no_node_is_frozen_if_the_experiment_could_not_pass() {
    let mut plan = freeze("ha", "worker", false);
    // The simulation has no sender pods that could test DNS.
    let text = r#"{"available": {"of": ["dns"], "within": "1s"}}"#;
    plan.assertions.push(serde_json::from_str(text).unwrap());
    let shop = Arc::new(Shop::default());
    let (_, results) = preview_and_run(&shop, &plan, 1, |_, _| {}).await;
    let reasons = results[0].reason_texts().join("; ");
    assert!(shop.frozen.lock().unwrap().is_empty() && reasons.contains("could not pass"), "{reasons}");
}

#[tokio::test(start_paused = true)]
async fn a_function_that_fails_on_a_saturated_host_is_not_called_broken() {
    let mut plan = freeze("ha", "worker", false);
    plan.assertions.push(serde_json::from_str(r#"{"available": {"of": ["dns"], "within": "1s"}}"#).unwrap());
    for (load, verdict, expected) in [
        (600, Verdict::Skipped, "DNS was already broken before the fault: timed out"),
        (990, Verdict::Inconclusive, "busy or too small when recoup tried DNS, which failed: timed out"),
    ] {
        let shop = Arc::new(Shop { load_without_dns: Some(load), ..Shop::default() });
        let (_, results) = preview_and_run(&shop, &plan, 1, |_, _| {}).await;
        let reasons = results[0].reason_texts().join("; ");
        assert!(shop.frozen.lock().unwrap().is_empty() && reasons.ends_with(expected), "{reasons}");
        assert_eq!((results[0].verdict, results[0].blames_host()), (verdict, load > 900));
    }
}

#[tokio::test(start_paused = true)]
async fn a_retry_that_cannot_start_does_not_hide_the_previous_execution() {
    let mut plan = freeze("ha", "controlPlane", false);
    plan.assertions.push(
        serde_json::from_str(r#"{"gap": {"of": "api/read/@target/reused", "max": "1500ms"}}"#).unwrap(),
    );
    let shop = Arc::new(Shop { is_damaged_on_busy_host: true, ..Shop::default() });
    let (_, results) = preview_and_run(&shop, &plan, 1, |_, _| {}).await;
    let reasons = results[0].reason_texts().join("; ");
    assert_eq!(results[0].verdict, Verdict::Inconclusive, "{reasons}");
    assert!(
        reasons.contains("in the retry, no fault was injected")
            && reasons.contains("previous execution was inconclusive"),
        "{reasons}"
    );
}
