//! If a cluster is unusable for an experiment, recoup injects no fault and reports no failure.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU32, Ordering::Relaxed},
    },
    time::Duration,
};

use async_trait::async_trait;
use recoup_clusters::{Cluster, ClusterError, Fixture};
use recoup_engine::{Execution, reader::read_run};
use recoup_model::{
    cluster::topology::NodeRole,
    record::event::{Event, Phase},
    result::Verdict,
    suite::WorkloadSpec,
};
use recoup_tests::{
    faulty::{FaultyProvider, Interceptor},
    offline::{TestEnvironment, plan},
};

#[derive(Default)]
struct Unusable {
    /// The error of every fixture.
    fixture_error: Option<fn() -> ClusterError>,
    fixtures: AtomicU32,
    is_cordoned: bool,
    /// The number of remaining baselines during which a container is being stopped.
    stopping: AtomicU32,
}

#[async_trait]
impl Interceptor for Unusable {
    async fn fixture(
        &self,
        cluster: &Arc<dyn Cluster>,
        workload: &WorkloadSpec,
    ) -> Result<Fixture, ClusterError> {
        self.fixtures.fetch_add(1, Relaxed);
        match self.fixture_error {
            Some(error) => Err(error()),
            None => cluster.fixture(workload).await,
        }
    }

    async fn closed_workers(&self, cluster: &Arc<dyn Cluster>) -> Vec<(String, String)> {
        let first = cluster.fingerprint().with_role(NodeRole::Worker).take(usize::from(self.is_cordoned));
        first.map(|node| (node.name.clone(), "it is cordoned".to_owned())).collect()
    }

    async fn stopping_containers(&self, _: &Arc<dyn Cluster>) -> Vec<String> {
        let left = self.stopping.try_update(Relaxed, Relaxed, |left| left.checked_sub(1));
        left.map(|_| "etcd is being stopped".to_owned()).into_iter().collect()
    }
}

fn environment(unusable: Unusable) -> (TestEnvironment, Arc<Unusable>) {
    let mut environment = TestEnvironment::new().unwrap();
    let unusable = Arc::new(unusable);
    environment.provider = Some(FaultyProvider::with(environment.sim.clone(), unusable.clone()));
    (environment, unusable)
}

fn count(environment: &TestEnvironment, is: impl Fn(&Event) -> bool) -> usize {
    environment.records().iter().filter(|record| is(&record.event)).count()
}

#[tokio::test(start_paused = true)]
async fn an_experiment_without_a_schedulable_spare_worker_is_skipped_with_the_node() {
    let (environment, _) = environment(Unusable { is_cordoned: true, ..Unusable::default() });
    let plans = ["kubelet/down", "etcd/leader-loss/kill"].map(|id| plan(id).unwrap());
    let mut session = environment.session(&plans, 1, |_| ()).unwrap();
    let Execution::Skipped { why: reason } = session.run_or_skip(&plans[0]).await.unwrap() else {
        panic!("the experiment was not skipped")
    };
    assert!(reason.ends_with("recoup-ha-worker cannot accept pods (it is cordoned)"), "{reason}");
    assert_eq!(count(&environment, |event| matches!(event, Event::StepStarted { .. })), 0);
    assert_eq!(session.run_or_skip(&plans[1]).await.unwrap().verdict(), Verdict::Pass);
    let dir = session.dir().to_owned();
    session.finish().await.0.unwrap();
    let skipped = &read_run(&dir, true).unwrap().judged.experiments[0];
    assert_eq!((skipped.verdict, &skipped.reason_texts()), (Verdict::Skipped, &vec![reason]));
}

#[tokio::test(start_paused = true)]
async fn no_fault_is_injected_while_a_container_is_being_stopped() {
    let (environment, _) = environment(Unusable { stopping: AtomicU32::new(2), ..Unusable::default() });
    let ran = environment.run(&[plan("etcd/leader-loss/kill").unwrap()], 1).await.unwrap();
    assert_eq!(ran.run.experiments[0].verdict, Verdict::Pass);
    assert_eq!(
        count(&environment, |event| matches!(event, Event::PhaseStarted { phase: Phase::Baseline })),
        3
    );
}

/// Runs four experiments whose fixtures fail with `error`. Returns the errors and the number of fixture
/// calls.
async fn errors(error: fn() -> ClusterError) -> (Vec<String>, u32) {
    let (environment, unusable) = environment(Unusable { fixture_error: Some(error), ..Unusable::default() });
    let ran = environment.run(&vec![plan("etcd/leader-loss/kill").unwrap(); 4], 1).await.unwrap();
    let errors = ran.experiments.iter().filter_map(|one| one.as_ref().err()).map(ToString::to_string);
    (errors.collect(), unusable.fixtures.load(Relaxed))
}

#[tokio::test(start_paused = true)]
async fn a_permanent_setup_error_is_not_retried() {
    let found = errors(|| ClusterError::Blocked { what: "no pod starts".into(), why: "no CNI".into() }).await;
    assert_eq!(found, (vec!["no pod starts: no CNI".to_owned(); 4], 1));
}

#[tokio::test(start_paused = true)]
async fn a_setup_that_times_out_is_attempted_twice() {
    let late = || ClusterError::TimedOut {
        waited: Duration::from_secs(9),
        what: "pods".into(),
        last: "none".into(),
    };
    let (errors, fixtures) = errors(late).await;
    assert_eq!((errors.len(), fixtures), (2, 2));
    assert!(errors[0].starts_with("2 experiments in a row could not be set up: waited 9"), "{errors:?}");
}

#[tokio::test(start_paused = true)]
async fn a_rejected_node_port_does_not_end_the_run() {
    let rejected = || ClusterError::Blocked { what: "no node port".into(), why: "quota".into() };
    let (environment, unusable) =
        environment(Unusable { fixture_error: Some(rejected), ..Unusable::default() });
    let ran = environment.run(&vec![plan("kube-proxy/balance/external").unwrap(); 3], 1).await.unwrap();
    assert!(
        ran.experiments.iter().all(|one| one.as_ref().is_ok_and(|one| one.verdict == Verdict::Inconclusive))
    );
    assert_eq!(unusable.fixtures.load(Relaxed), 3);
}
