//! Request load: the API servers' rate limit is found, and the load leaves no objects behind.

use std::{
    collections::BTreeMap,
    ops::Range,
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, AtomicU32, Ordering},
    },
    time::Duration,
};

use async_trait::async_trait;
use recoup_clusters::{
    Cluster, ClusterError, LoadGenerator, LoadRequest, LoadSettings, LoadTarget, Objects, Provider,
    ServiceTarget,
};
use recoup_engine::undo_log::find;
use recoup_model::{
    actions::{ApiAction, ApiReport},
    cluster::observation::{Failure, FailureClass},
    faults::{Ramp, Step},
    plan::Plan,
    record::event::{Event, Record, RouteTime},
    result::{ExperimentResult, StageState, Verdict},
    suite::Assertion,
};
use recoup_tests::{
    faulty::{FaultyProvider, Interceptor},
    offline::{TestEnvironment, plan},
};
use tokio::time::Instant;

/// The requests per second that [`Limited`] accepts. The simulation's own API servers have no limit.
const LIMIT: u32 = 120;

#[derive(Default)]
struct Limited {
    /// If set, the first request to remove the load's objects fails with HTTP 403.
    rejects_cleanup: AtomicBool,
}

struct LimitedTarget {
    inner: Arc<dyn LoadTarget>,
    /// The start of the current second, and the number of requests in it.
    second: Mutex<(Instant, u32)>,
}

#[async_trait]
impl LoadTarget for LimitedTarget {
    async fn send(&self, request: LoadRequest) -> Result<(), Failure> {
        let count = {
            let mut second = self.second.lock().unwrap();
            if second.0.elapsed() >= Duration::from_secs(1) {
                *second = (Instant::now(), 0);
            }
            second.1 += 1;
            second.1
        };
        match count > LIMIT {
            true => Err(Failure::new(FailureClass::Throttled, "429 too many requests")),
            false => self.inner.send(request).await,
        }
    }

    async fn left(&self) -> Result<u64, Failure> {
        self.inner.left().await
    }
}

#[async_trait]
impl Interceptor for Limited {
    async fn request(&self, api: &dyn Objects, action: &ApiAction) -> Result<ApiReport, Failure> {
        if *action == ApiAction::RemoveLoad && self.rejects_cleanup.swap(false, Ordering::Relaxed) {
            return Err(Failure::answered(403, "not now"));
        }
        api.request(action).await
    }

    async fn load(
        &self,
        cluster: &Arc<dyn Cluster>,
        requested: &LoadSettings,
    ) -> Result<Arc<dyn LoadTarget>, ClusterError> {
        let inner = cluster.load(requested).await?;
        Ok(Arc::new(LimitedTarget { inner, second: Mutex::new((Instant::now(), 0)) }))
    }
}

/// The built-in ramp with other rates and steps of 15 s. `requested` is the rate that the cluster must sustain.
fn ramp(from: &str, to: &str, steps: u32, find_limit: bool, requested: &str) -> Plan {
    let mut plan = plan("apiserver/load").unwrap();
    for step in &mut plan.steps {
        if let Step::Load(load) = step {
            let from = from.parse().unwrap();
            let to = to.parse().unwrap();
            load.ramp = Some(Ramp { from, to, steps, find_limit });
            load.duration = format!("{}s", 15 * steps).parse().unwrap();
        }
    }
    plan.assertions.retain(|one| matches!(one, Assertion::HoldsUpTo(_)));
    for assertion in &mut plan.assertions {
        if let Assertion::HoldsUpTo(settings) = assertion {
            settings.rate = requested.parse().unwrap();
        }
    }
    plan
}

/// The last node loses its route to the Service with the number 3, and old connections are closed late.
struct Forgetful;

/// How long old connections stay open. This exceeds the experiment's normal duration.
const DRAINING: Duration = Duration::from_secs(90);

struct ForgetfulTarget(Arc<dyn LoadTarget>, Mutex<Range<u32>>);

#[async_trait]
impl LoadTarget for ForgetfulTarget {
    async fn send(&self, request: LoadRequest) -> Result<(), Failure> {
        self.0.send(request).await
    }

    async fn left(&self) -> Result<u64, Failure> {
        self.0.left().await
    }

    fn services(&self) -> Option<&dyn ServiceTarget> {
        Some(self)
    }
}

#[async_trait]
impl ServiceTarget for ForgetfulTarget {
    async fn create(&self, numbers: Range<u32>, endpoints: u32) -> Result<(), ClusterError> {
        self.0.services().unwrap().create(numbers, endpoints).await
    }

    async fn prepare(&self, numbers: Range<u32>) -> Result<(), ClusterError> {
        *self.1.lock().unwrap() = numbers;
        Ok(())
    }

    async fn time(&self, number: u32, limit: Duration) -> Result<BTreeMap<String, RouteTime>, ClusterError> {
        assert!(self.1.lock().unwrap().contains(&number), "service-{number} has no endpoint");
        self.0.services().unwrap().time(number, limit).await
    }

    async fn unanswered(&self, number: u32, _limit: Duration) -> Result<Vec<String>, ClusterError> {
        Ok(if number == 3 { vec!["recoup-ha-worker2".to_owned()] } else { Vec::new() })
    }

    fn draining(&self) -> Duration {
        DRAINING
    }
}

#[async_trait]
impl Interceptor for Forgetful {
    async fn load(
        &self,
        cluster: &Arc<dyn Cluster>,
        requested: &LoadSettings,
    ) -> Result<Arc<dyn LoadTarget>, ClusterError> {
        Ok(Arc::new(ForgetfulTarget(cluster.load(requested).await?, Mutex::default())))
    }
}

/// A cluster that takes a second to create a Service, and half a second to delete one. The number is that of the
/// Services that exist.
#[derive(Clone, Default)]
struct Slow(Arc<AtomicU32>);

struct SlowTarget(Arc<dyn LoadTarget>, Slow);

#[async_trait]
impl LoadTarget for SlowTarget {
    async fn send(&self, request: LoadRequest) -> Result<(), Failure> {
        self.0.send(request).await
    }

    async fn left(&self) -> Result<u64, Failure> {
        self.0.left().await
    }

    fn services(&self) -> Option<&dyn ServiceTarget> {
        Some(self)
    }
}

#[async_trait]
impl ServiceTarget for SlowTarget {
    async fn create(&self, numbers: Range<u32>, _endpoints: u32) -> Result<(), ClusterError> {
        for _ in numbers {
            tokio::time::sleep(Duration::from_secs(1)).await;
            self.1.0.fetch_add(1, Ordering::Relaxed);
        }
        Ok(())
    }

    async fn remove(&self, _numbers: Range<u32>) -> Result<(), ClusterError> {
        while self.1.0.load(Ordering::Relaxed) > 0 {
            tokio::time::sleep(Duration::from_millis(500)).await;
            self.1.0.fetch_sub(1, Ordering::Relaxed);
        }
        Ok(())
    }

    async fn time(&self, number: u32, limit: Duration) -> Result<BTreeMap<String, RouteTime>, ClusterError> {
        self.0.services().unwrap().time(number, limit).await
    }
}

#[async_trait]
impl Interceptor for Slow {
    async fn load(
        &self,
        cluster: &Arc<dyn Cluster>,
        requested: &LoadSettings,
    ) -> Result<Arc<dyn LoadTarget>, ClusterError> {
        Ok(Arc::new(SlowTarget(cluster.load(requested).await?, self.clone())))
    }
}

fn environment(between: impl Interceptor + 'static) -> TestEnvironment {
    let mut environment = TestEnvironment::new().unwrap();
    environment.provider = Some(FaultyProvider::with(environment.sim.clone(), Arc::new(between)));
    environment
}

async fn run(environment: &TestEnvironment, plan: Plan) -> ExperimentResult {
    environment.run(&[plan], 1).await.unwrap().run.experiments.remove(0)
}

#[tokio::test(start_paused = true)]
async fn the_limit_is_found_and_the_same_seed_finds_the_same() {
    let result = run(&environment(Limited::default()), ramp("20/s", "180/s", 5, false, "60/s")).await;
    assert_eq!(result.verdict, Verdict::Pass, "{:#?}", result.reason_texts());
    let load = &result.loads[0];
    assert_eq!(load.stages[0].state, StageState::Held);
    assert_eq!(load.stages[4].state, StageState::Ceased, "{:?}", load.stages);
    let capacity = load.capacity.as_ref().unwrap();
    assert!(capacity.ceases.is_some() && capacity.holds < capacity.ceases, "{capacity:?}");
    assert!(load.stages[4].throttled > 0 && load.stages[0].throttled == 0);
    let too_much = run(&environment(Limited::default()), ramp("20/s", "180/s", 5, false, "180/s")).await;
    assert_eq!(too_much.verdict, Verdict::Fail, "{:#?}", too_much.reason_texts());
    assert_eq!(too_much.loads[0].stages, load.stages);
}

#[tokio::test(start_paused = true)]
async fn a_ramp_that_searches_for_the_limit_grows_exponentially_and_stops_at_overload() {
    let result = run(&environment(Limited::default()), ramp("20/s", "1280/s", 7, true, "20/s")).await;
    assert_eq!(result.verdict, Verdict::Pass, "{:#?}", result.reason_texts());
    let load = &result.loads[0];
    let rates: Vec<String> = load.stages.iter().map(|stage| stage.rate.to_string()).collect();
    // A step is evaluated only after it ends, so the next one has already begun.
    assert_eq!(rates, ["20/s", "40/s", "80/s", "160/s", "320/s"], "{:?}", load.capacity);
    let lasted = |n: usize| load.stages[n].to.since(load.stages[n].from).as_secs();
    assert_eq!((lasted(3), lasted(4) <= 6), (15, true), "{:?}", load.stages[4]);
    let capacity = load.capacity.as_ref().unwrap();
    assert_eq!(capacity.ceases.map(|rate| rate.to_string()).as_deref(), Some("160/s"), "{capacity:?}");
}

#[tokio::test(start_paused = true)]
async fn a_service_that_stops_responding_is_detected() {
    let result = run(&environment(Forgetful), plan("kube-proxy/many-services/one-endpoint").unwrap()).await;
    assert_eq!(result.verdict, Verdict::Fail, "{:#?}", result.reason_texts());
    let found = "worker2: service-3 stopped responding when the cluster had 0 Services";
    assert!(result.assertions.iter().any(|one| one.detail.contains(found)), "{:#?}", result.assertions);
    assert!(
        result.ended.since(result.started) > DRAINING,
        "the experiment finished before old connections were closed"
    );
}

/// Services that remained would slow down the next experiment, and block the next load's namespace.
#[tokio::test(start_paused = true)]
async fn the_services_of_a_step_that_timed_out_are_deleted() {
    let slow = Slow::default();
    let mut plan = plan("kube-proxy/many-services/one-endpoint").unwrap();
    let Step::Services(services) = &mut plan.steps[0] else { panic!("{:?}", plan.steps) };
    services.duration = "200s".parse().unwrap();
    let result = run(&environment(slow.clone()), plan).await;
    assert_eq!(result.verdict, Verdict::Inconclusive, "{:#?}", result.reason_texts());
    assert!(
        result.reason_texts()[0].contains("at 0 of 1000 Services; use a faster host"),
        "{:#?}",
        result.reason_texts()
    );
    assert_eq!(slow.0.load(Ordering::Relaxed), 0);
}

/// A load cleanup that fails because no API server responds is not a harness error.
#[tokio::test(start_paused = true)]
async fn a_failed_load_cleanup_does_not_change_the_verdict_and_is_retried() {
    let environment = environment(Limited { rejects_cleanup: AtomicBool::new(true) });
    let result = run(&environment, ramp("20/s", "180/s", 5, false, "180/s")).await;
    assert_eq!(result.verdict, Verdict::Fail, "{:#?}", result.reason_texts());
    let is_rejection =
        |record: &Record| matches!(&record.event, Event::Note { message } if message.contains("removed yet"));
    assert!(environment.records().iter().any(is_rejection), "the cleanup did not fail");
    assert!(find(environment.runs()).unwrap().unhealed.is_empty());
    let names: Vec<String> = environment.sim.list().await.unwrap().into_iter().map(|one| one.name).collect();
    for name in names {
        assert_eq!(environment.sim.cluster(&name).unwrap().left().await.unwrap(), 0, "{name}");
    }
}

/// A cancelled load first stops, then removes its objects.
#[tokio::test(start_paused = true)]
async fn a_run_that_is_interrupted_leaves_no_object() {
    let environment = TestEnvironment::new().unwrap();
    let cancel = environment.cancel.clone();
    let clusters = Arc::<Mutex<Vec<String>>>::default();
    let names = Arc::clone(&clusters);
    let listener = move |record: &Record| match &record.event {
        Event::LoadSlice(_) => cancel.cancel(),
        Event::ClusterReady { fingerprint, .. } => names.lock().unwrap().push(fingerprint.cluster.clone()),
        _ => {}
    };
    let plans = [plan("controller-manager/under-load").unwrap()];
    let _ = environment.run_with_listener(&plans, 1, listener).await;
    let name = clusters.lock().unwrap().first().cloned().unwrap();
    let cluster = environment.sim.cluster(&name).unwrap();
    assert_eq!(cluster.left().await.unwrap(), 0);
    let target = cluster.load(&LoadSettings::small()).await.unwrap();
    assert_eq!(target.left().await.unwrap(), 32, "the count must include a new load's objects");
}
