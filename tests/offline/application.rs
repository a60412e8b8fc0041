//! How the engine handles the user's application: the verdict, data protection and logs. The application is a
//! scripted mock.

use std::{
    sync::{Arc, Mutex, OnceLock},
    time::Duration,
};

use async_trait::async_trait;
use recoup_clusters::{
    Cluster, Objects,
    application::{Application, Collected, Component, Log},
};
use recoup_model::{
    actions::{ApiAction, ApiReport, Pod},
    cluster::{
        application::{ApplicationState, Scope},
        observation::{Failure, FailureClass, PodState},
    },
    faults::Hazard,
    plan::from_suite::load,
    result::{ExperimentResult, Verdict},
    time::Span,
};
use recoup_tests::{
    faulty::{FaultyProvider, Interceptor},
    offline::TestEnvironment,
};
use serde_json::{Value, json};
use tokio::time::Instant;

/// Maps the seconds since the first fault to the status and restart count of the only pod.
type Script = fn(u64) -> Result<(&'static str, u64), FailureClass>;

const HEALTHY: Script = |_| Ok(("ready", 0));
const SCALE: &str = "scale: {object: shop/deploy/web, replicas: 2, for: 5s}";
const GRACE: u64 = 200;

struct Shop {
    script: Script,
    has_data: bool,
    /// Every version of the only object.
    versions: Mutex<Vec<Value>>,
    first_fault_at: OnceLock<Instant>,
}

impl Shop {
    fn seconds(&self) -> u64 {
        self.first_fault_at.get().map_or(0, |at| at.elapsed().as_secs())
    }

    fn replicas(&self) -> Vec<u64> {
        self.versions.lock().unwrap().iter().map(|one| one["spec"]["replicas"].as_u64().unwrap()).collect()
    }
}

#[async_trait]
impl Application for Shop {
    async fn state(&self) -> Result<ApplicationState, Failure> {
        let (status, restarts) =
            (self.script)(self.seconds()).map_err(|class| Failure::new(class, "no pods"))?;
        let of = "shop/Deployment.apps/web";
        let pod = json!({ "of": of, "name": "web-1", "uid": "1", "node": "w", "status": status, "restarts": restarts });
        let state =
            json!({ "parts": [{ "object": of, "ready": u32::from(status == "ready") }], "pods": [pod] });
        Ok(serde_json::from_value(state).unwrap())
    }

    async fn endangered(&self, _: &Hazard) -> Result<Option<String>, Failure> {
        Ok(self.has_data.then(|| "a PVC would be deleted".to_owned()))
    }

    async fn collect(&self, _: &[Component]) -> Collected {
        let lines = vec![("2100-01-01T00:00:00Z".parse().unwrap(), "<b>stale lock file".to_owned())];
        Collected {
            logs: vec![Log { of: "../web-1".into(), is_application: true, lines }],
            ..Collected::default()
        }
    }
}

struct Api(Arc<Shop>);

#[async_trait]
impl Interceptor for Api {
    fn application(&self, _: &Arc<dyn Cluster>, _: Scope) -> Option<Arc<dyn Application>> {
        Some(self.0.clone())
    }

    async fn request(&self, api: &dyn Objects, action: &ApiAction) -> Result<ApiReport, Failure> {
        let Shop { versions, first_fault_at, .. } = &*self.0;
        let mut report = ApiReport::of_change(true);
        let now = versions.lock().unwrap().last().cloned().unwrap();
        match action {
            ApiAction::Get { .. } | ApiAction::Evict { .. } => {}
            ApiAction::Patch { patch, dry_run: true, .. } => report.found.after = Some(patch.clone()),
            ApiAction::Patch { patch, .. } => {
                first_fault_at.get_or_init(Instant::now);
                versions.lock().unwrap().push(patch.clone());
            }
            ApiAction::Restore { change, .. } => {
                report.changed = change.is_in(&now);
                versions.lock().unwrap().extend(report.changed.then(|| change.revert(&now)));
            }
            ApiAction::PodsOn { node } => {
                let name = "web-1".to_owned();
                let node = Some(node.clone());
                let state = PodState { name, node, ip: None, ready: true, deleting: false, restarts: 0 };
                let pod = Pod {
                    controller: Some("ReplicaSet".into()),
                    grace: Span::seconds(GRACE),
                    ..state.into()
                };
                report.pods.extend((self.0.seconds() < GRACE).then_some(pod));
            }
            _ => return api.request(action).await,
        }
        report.found.now = Some(now);
        Ok(report)
    }
}

async fn run(script: Script, has_data: bool, steps: &str) -> (ExperimentResult, Arc<Shop>) {
    let suite = format!(
        "{{apiVersion: recoup/v1, kind: Experiment, metadata: {{name: a/b}}, spec: {{hypothesis: h, profile: single, \
         observe: 20s, assertions: [noLostWrites], variants: [{{name: default, steps: [{steps}]}}]}}}}"
    );
    let versions = Mutex::new(vec![json!({ "spec": { "replicas": 3 } })]);
    let mut environment = TestEnvironment::new().unwrap();
    let shop = Arc::new(Shop { script, has_data, versions, first_fault_at: OnceLock::new() });
    environment.provider = Some(FaultyProvider::with(environment.sim.clone(), Arc::new(Api(shop.clone()))));
    let mut finished = environment.run(&load("f", &suite).unwrap(), 1).await.unwrap();
    let page = recoup_report::html(&finished.run);
    let result = finished.run.experiments.remove(0);
    let has_log = result
        .diagnostics
        .as_ref()
        .is_some_and(|kept| finished.dir.join(&kept.folder).join("___web-1.log").exists());
    assert_eq!([has_log, page.contains("&lt;b&gt;stale lock file")], [result.verdict != Verdict::Pass; 2]);
    (result, shop)
}

#[tokio::test(start_paused = true)]
async fn an_application_that_is_unhealthy_at_the_end_fails() {
    let scripts: [Script; 3] = [
        |t| Ok(if t < 2 { ("ready", 0) } else { ("backOff", t / 40) }),
        // The pod is ready for a few seconds after each start.
        |t| Ok((if t % 20 < 5 { "ready" } else { "backOff" }, t / 20)),
        // After the outage, the API still has the status from before.
        |t| {
            if (1..5).contains(&t) {
                Err(FailureClass::Refused)
            } else {
                Ok((if t < 15 { "ready" } else { "backOff" }, 0))
            }
        },
    ];
    for script in scripts {
        let (result, _) = run(script, false, SCALE).await;
        let reason = "application: shop/Deployment.apps/web is not healthy at the end of the experiment: \
                      0 of 1 pods are ready, and web-1 is in CrashLoopBackOff; \
                      for details, run `kubectl describe -n shop pod/web-1`";
        assert_eq!((result.verdict, result.reason_texts().concat()), (Verdict::Fail, reason.to_owned()));
    }
}

#[tokio::test(start_paused = true)]
async fn an_exit_that_recovers_after_a_long_back_off_passes_and_is_shown() {
    let (result, _) =
        run(|t| Ok((if (2..280).contains(&t) { "backOff" } else { "ready" }, 4 + t / 280)), false, SCALE)
            .await;
    assert_eq!(result.verdict, Verdict::Pass, "{:?}", result.reason_texts());
    let pod = &result.application.unwrap().pods[0];
    assert!(pod.restarts == 1 && pod.not_ready.0.as_secs().abs_diff(278) <= 1, "{pod:?}");
}

#[tokio::test(start_paused = true)]
async fn what_was_broken_before_or_cannot_be_read_is_no_failure() {
    let cases: [(Script, _, _); 3] = [
        (|_| Ok(("backOff", 9)), Verdict::Pass, Verdict::Pass),
        (|_| Err(FailureClass::Rejected), Verdict::Pass, Verdict::Skipped),
        (
            |t| if t < 2 { HEALTHY(t) } else { Err(FailureClass::Timeout) },
            Verdict::Inconclusive,
            Verdict::Inconclusive,
        ),
    ];
    for (script, verdict, own) in cases {
        let (result, _) = run(script, false, SCALE).await;
        assert_eq!((result.verdict, result.application.unwrap().whole.verdict), (verdict, own));
    }
}

#[tokio::test(start_paused = true)]
async fn observation_outlasts_the_grace_period_of_an_evicted_or_terminating_pod() {
    let terminating: Script = |t| Ok((if (1..GRACE).contains(&t) { "terminating" } else { "ready" }, 0));
    for (script, step) in [(HEALTHY, "drain: {on: worker, for: 5s}"), (terminating, SCALE)] {
        let (result, _) = run(script, false, step).await;
        let observed = result.ended.since(result.faults[0].from);
        assert!(
            result.verdict == Verdict::Pass && observed > Duration::from_secs(GRACE + 1),
            "{step}: {observed:?}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_step_that_would_destroy_data_changes_nothing_unless_the_suite_allows_it() {
    for (step, consent) in
        [(SCALE, "mayDestroyData: true, for:"), ("drain: {on: worker, for: 5s}", "emptyDir: evict, for:")]
    {
        let (result, shop) = run(HEALTHY, true, step).await;
        assert_eq!((result.verdict, shop.replicas()), (Verdict::Inconclusive, vec![3]));
        assert!(
            result.reason_texts()[0].ends_with("recoup did not run step 1: a PVC would be deleted"),
            "{:?}",
            result.reason_texts()
        );
        assert_eq!(run(HEALTHY, true, &step.replace("for:", consent)).await.0.verdict, Verdict::Pass);
    }
}

#[tokio::test(start_paused = true)]
async fn faults_that_overlap_on_one_object_are_undone_whichever_ends_first() {
    for lasts in [", for: 2s", ", for: 5s", ", for: 12s", ""] {
        let steps = format!("{SCALE}, scale: {{object: shop/deployment/web, replicas: 1{lasts}}}");
        let (result, shop) = run(HEALTHY, false, &steps).await;
        assert_eq!(
            (result.verdict, shop.replicas()),
            (Verdict::Pass, vec![3, 2, 1, 2, 3]),
            "{lasts} {:?}",
            result.reason_texts()
        );
    }
}
