//! Faults are injected only in steady state, and inconclusive experiments are retried.

use std::{
    fs::{self, File},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use async_trait::async_trait;
use recoup_clusters::{Attempt, Cluster, ClusterError, Fixture, ReadBack};
use recoup_engine::{EVENTS, reader::read_run};
use recoup_model::{
    action::Process,
    cluster::observation::{Endpoint, Failure, FailureClass, Observation, Observed},
    record::event::{Event, Phase},
    result::{ExperimentResult, Verdict},
    suite::WorkloadSpec,
};
use recoup_tests::{
    faulty::{FaultyProvider, Interceptor},
    offline::{FinishedRun, TestEnvironment, plan},
};
use tokio::{sync::OnceCell, time::Instant};

/// Every fifth write fails, for `lasts` after the first write.
#[derive(Default)]
struct Unstable {
    lasts: Duration,
    first: OnceCell<Instant>,
    /// The API servers lose all writes.
    forgets: bool,
    /// The cluster is unhealthy once writes have begun.
    becomes_unhealthy: bool,
    /// Writes through the load balancer, one every 250 ms, fail for 2.99 to 3.49 s, long after the fault.
    straddles: bool,
    /// Pods take 6 s to start.
    starts_slowly: bool,
    /// Every kubelet's health check fails, for this long after the first check.
    kubelets_fail: Duration,
}

#[async_trait]
impl Interceptor for Unstable {
    async fn observe(
        &self,
        cluster: &Arc<dyn Cluster>,
        observation: &Observation,
        attempt: Attempt,
    ) -> Result<Observed, Failure> {
        if self.starts_slowly && *observation == Observation::Converge {
            tokio::time::sleep(Duration::from_secs(6)).await;
        }
        if matches!(observation, Observation::Health { component, .. } if component.process() == Process::Kubelet)
            && !self.kubelets_fail.is_zero()
            && self.first.get_or_init(|| async { Instant::now() }).await.elapsed() < self.kubelets_fail
        {
            return Err(Failure::new(FailureClass::Refused, "restarting on purpose"));
        }
        let write = matches!(observation, Observation::ApiWrite { .. });
        let through = matches!(observation, Observation::ApiWrite { via: Endpoint::Lb, .. });
        if self.straddles && through && (80..93).contains(&attempt.number) {
            tokio::time::sleep(Duration::from_millis(10)).await;
            return Err(Failure::new(FailureClass::Refused, "down on purpose"));
        }
        if write && attempt.number.is_multiple_of(5) {
            let first = *self.first.get_or_init(|| async { Instant::now() }).await;
            if first.elapsed() < self.lasts {
                return Err(Failure::new(FailureClass::Refused, "unstable on purpose"));
            }
        }
        cluster.observe(observation, attempt).await
    }

    async fn read_back_api(
        &self,
        cluster: &Arc<dyn Cluster>,
        through: &Endpoint,
    ) -> Result<ReadBack, Failure> {
        if self.forgets { Ok(ReadBack::new()) } else { cluster.read_back_api(through).await }
    }

    async fn health(&self, cluster: &Arc<dyn Cluster>) -> Vec<String> {
        let sick = self.becomes_unhealthy && self.first.initialized();
        if sick { vec!["unhealthy on purpose".into()] } else { cluster.health().await }
    }
}

/// Runs the experiment up to `tries` times on a cluster that is unstable for `seconds`.
async fn run_unstable(seconds: u64, tries: u32) -> (TestEnvironment, FinishedRun) {
    on(Unstable { lasts: Duration::from_secs(seconds), ..Unstable::default() }, tries).await
}

async fn on(interceptor: Unstable, tries: u32) -> (TestEnvironment, FinishedRun) {
    run("controller-manager/lease-expiry/kill", interceptor, tries).await
}

async fn run(id: &str, interceptor: Unstable, tries: u32) -> (TestEnvironment, FinishedRun) {
    let mut environment = TestEnvironment::new().unwrap();
    environment.provider = Some(FaultyProvider::with(environment.sim.clone(), Arc::new(interceptor)));
    environment.tries = tries;
    let ran = environment.run(&[plan(id).unwrap()], 1).await.unwrap();
    (environment, ran)
}

fn only(ran: &FinishedRun) -> &ExperimentResult {
    let [one] = &ran.run.experiments[..] else { panic!("{:?}", ran.run.experiments) };
    one
}

fn repeated_baselines(environment: &TestEnvironment) -> usize {
    let begun = |event: &Event| matches!(event, Event::ClusterProgress { message, .. } if message.contains("restarting the baseline"));
    environment.records().iter().filter(|record| begun(&record.event)).count()
}

#[tokio::test(start_paused = true)]
async fn the_baseline_restarts_until_the_cluster_is_in_steady_state() {
    let (environment, ran) = run_unstable(70, 1).await;
    assert_eq!(only(&ran).verdict, Verdict::Pass, "{:?}", only(&ran).reason_texts());
    let rounds = repeated_baselines(&environment);
    assert!((3..=5).contains(&rounds), "{rounds}");
    let notes = only(&ran).notes.join("; ");
    assert!(
        notes.contains("reached a steady state") && notes.contains("the previous baseline was disturbed"),
        "{notes}"
    );
}

/// Regression: `@target` matched no stream before the first step, so the fault was injected into an unsteady node.
#[tokio::test(start_paused = true)]
async fn the_baseline_restarts_twice_at_most_for_a_node_that_may_become_the_target() {
    for (seconds, verdict, repeats) in [(5, Verdict::Pass, 1), (60, Verdict::Inconclusive, 2)] {
        let unstable = Unstable { kubelets_fail: Duration::from_secs(seconds), ..Unstable::default() };
        let (environment, ran) = run("kubelet/crash-patterns/one", unstable, 1).await;
        let one = only(&ran);
        assert_eq!((one.verdict, one.faults.len()), (verdict, 1), "{:?}", one.reason_texts());
        assert_eq!(repeated_baselines(&environment), repeats);
    }
}

/// Regression: the result was inconclusive if the cluster never met the service level.
#[tokio::test(start_paused = true)]
async fn an_experiment_without_a_fault_needs_no_steady_state() {
    let slow = Unstable { starts_slowly: true, ..Unstable::default() };
    let (_lab, ran) = run("slo/pod-start", slow, 1).await;
    let one = only(&ran);
    assert_eq!(one.verdict, Verdict::Fail, "{:?}", one.reason_texts());
    assert!(one.reason_texts()[0].starts_with("gap converge: "), "{:?}", one.reason_texts());
}

#[tokio::test(start_paused = true)]
async fn an_inconclusive_experiment_is_retried_and_both_attempts_are_reported() {
    let (environment, ran) = run_unstable(240, 2).await;
    let one = only(&ran);
    assert_eq!((one.verdict, one.earlier.len()), (Verdict::Pass, 1), "{:?}", one.reason_texts());
    assert!(one.earlier[0].reasons[0].starts_with("no fault was injected"), "{:?}", one.earlier);
    let finished =
        environment.records().iter().filter(|r| matches!(r.event, Event::ExperimentFinished { .. })).count();
    assert_eq!(finished, 2, "both are recorded");
    let reading = read_run(&ran.dir, true).unwrap();
    assert_eq!(reading.recorded, ran.run);
    assert_eq!(reading.judged, ran.run);
    let expected = "execution 1 was inconclusive: no fault was injected";
    let summary = recoup_report::summary(&ran.run);
    assert!(summary.contains(expected), "{summary}");
    let terminal = recoup_report::terminal(&ran.run).split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(terminal.contains(expected), "{terminal}");
    let junit = recoup_report::junit(&ran.run).unwrap();
    assert!(junit.contains("<flakyError") && junit.contains(expected), "{junit}");
    a_rejudged_attempt_with_a_verdict_is_reported_separately(&ran);
}

/// A retry would hide the observed problem.
#[tokio::test(start_paused = true)]
async fn without_steady_state_no_fault_is_injected_and_findings_are_kept() {
    let lasts = Duration::from_secs(3600);
    let cases = [
        (Unstable { lasts, forgets: true, ..Unstable::default() }, "acknowledged writes", Verdict::Fail),
        (
            Unstable { lasts, becomes_unhealthy: true, ..Unstable::default() },
            "the cluster was not healthy afterwards",
            Verdict::Inconclusive,
        ),
    ];
    for (interceptor, expected_reason, verdict) in cases {
        let (environment, ran) = on(interceptor, 2).await;
        let one = only(&ran);
        assert_eq!((one.verdict, one.earlier.len()), (verdict, 0));
        // A broken invariant comes first.
        let missing = &one.reason_texts()[usize::from(verdict == Verdict::Fail)..];
        assert!(missing[0].contains("no fault was injected"), "{:?}", one.reason_texts());
        assert!(missing[1].contains("attempts failed before the fault"), "{:?}", one.reason_texts());
        assert!(
            !environment.records().iter().any(|record| matches!(record.event, Event::StepStarted { .. }))
        );
        assert!(
            one.reason_texts().iter().any(|reason| reason.starts_with(expected_reason)),
            "{expected_reason}: {:?}",
            one.reason_texts()
        );
    }
}

/// Regression: on Kubernetes 1.36, a one-minute outage that straddled its budget was retried, and the retry passed.
#[tokio::test(start_paused = true)]
async fn a_time_that_straddles_its_budget_is_not_retried() {
    let (_lab, ran) = on(Unstable { straddles: true, ..Unstable::default() }, 2).await;
    let one = only(&ran);
    assert_eq!((one.verdict, one.earlier.len()), (Verdict::Inconclusive, 0), "{:?}", one.reason_texts());
    assert!(one.reason_texts()[0].starts_with("gap api/write/lb/reused: "), "{:?}", one.reason_texts());
    assert!(one.findings().eq(&one.reasons));
}

/// An attempt recorded as inconclusive may be a failure under the current rules. Its retry must not hide that.
fn a_rejudged_attempt_with_a_verdict_is_reported_separately(ran: &FinishedRun) {
    let path = ran.dir.join(EVENTS);
    let mut doctored = false;
    let text = String::from_utf8(zstd::decode_all(File::open(&path).unwrap()).unwrap()).unwrap();
    let lines = text.lines().map(|line| {
        let mut line: serde_json::Value = serde_json::from_str(line).unwrap();
        // Remove the faults and checks from the first attempt's plan.
        if line["event"] == "experimentStarted" && !std::mem::replace(&mut doctored, true) {
            for part in ["steps", "milestones", "assertions"] {
                line["plan"][part] = serde_json::json!([]);
            }
        }
        line.to_string() + "\n"
    });
    let lines: String = lines.collect();
    fs::write(&path, zstd::encode_all(lines.as_bytes(), 0).unwrap()).unwrap();
    let reading = read_run(&ran.dir, true).unwrap();
    assert_eq!(reading.recorded, ran.run);
    let judged: Vec<_> =
        reading.judged.experiments.iter().map(|one| (one.verdict, one.earlier.len())).collect();
    assert_eq!(judged, [(Verdict::Pass, 0), (Verdict::Pass, 1)]);
}

/// The echo pods take ten seconds to prepare, and the cluster is unhealthy afterwards.
#[derive(Default)]
struct SlowPreparation {
    is_done: AtomicBool,
}

#[async_trait]
impl Interceptor for SlowPreparation {
    async fn fixture(
        &self,
        cluster: &Arc<dyn Cluster>,
        workload: &WorkloadSpec,
    ) -> Result<Fixture, ClusterError> {
        tokio::time::sleep(Duration::from_secs(10)).await;
        self.is_done.store(true, Ordering::Relaxed);
        cluster.fixture(workload).await
    }

    async fn health(&self, cluster: &Arc<dyn Cluster>) -> Vec<String> {
        if self.is_done.load(Ordering::Relaxed) {
            vec!["unhealthy on purpose".into()]
        } else {
            cluster.health().await
        }
    }
}

#[tokio::test(start_paused = true)]
async fn the_health_check_is_repeated_after_a_slow_preparation() {
    let mut environment = TestEnvironment::new().unwrap();
    environment.provider =
        Some(FaultyProvider::with(environment.sim.clone(), Arc::new(SlowPreparation::default())));
    let ran = environment.run(&[plan("controller-manager/lease-expiry/kill").unwrap()], 1).await.unwrap();
    let result = only(&ran);
    assert_eq!(
        (result.verdict, result.faults.len()),
        (Verdict::Inconclusive, 0),
        "{:?}",
        result.reason_texts()
    );
    assert!(result.reason_texts()[0].contains("unhealthy on purpose"), "{:?}", result.reason_texts());
}

#[tokio::test(start_paused = true)]
async fn the_baseline_is_shorter_after_a_pass_unless_an_assertion_compares_with_it() {
    let environment = TestEnvironment::new().unwrap();
    let ids = ["kubelet/crash-patterns/one", "etcd/leader-loss/kill", "etcd/slow-member/follower"];
    environment.run(&ids.map(|id| plan(id).unwrap()), 1).await.unwrap();
    let records = environment.records();
    let starts = |wanted: Phase| {
        let is_start =
            move |event: &Event| matches!(event, Event::PhaseStarted { phase } if *phase == wanted);
        records.iter().filter(move |record| is_start(&record.event)).map(|record| record.at)
    };
    let lengths =
        starts(Phase::Fault).zip(starts(Phase::Baseline)).map(|(end, start)| end.since(start).as_secs());
    assert_eq!(Vec::from_iter(lengths), [10, 6, 10]);
}
