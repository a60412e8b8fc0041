//! Steps that change objects, tested against a mock API: the order of undos, healing, and the verdict of a
//! drain.

use std::sync::{Arc, Mutex};

use async_trait::async_trait;
use recoup_clusters::Objects;
use recoup_engine::{heal::heal, undo_log};
use recoup_model::{
    actions::{ApiAction, ApiReport, Pod},
    cluster::observation::{Failure, FailureCause, PodState},
    plan::{Plan, from_suite::load},
    record::event::Event,
    result::{ExperimentResult, Verdict},
};
use recoup_tests::{
    faulty::{FaultyProvider, Interceptor},
    offline::TestEnvironment,
};
use serde_json::json;

#[derive(Default)]
struct Api {
    is_patched: Mutex<bool>,
    /// If set, evictions fail with this error.
    rejection: Option<Failure>,
    /// The changes, in order.
    done: Mutex<Vec<String>>,
}

#[async_trait]
impl Interceptor for Api {
    async fn request(&self, api: &dyn Objects, action: &ApiAction) -> Result<ApiReport, Failure> {
        let object = |patched: bool| Some(json!({ "spec": { "unschedulable": patched, "key": "hunter2" } }));
        let mut report = ApiReport::of_change(true);
        match action {
            ApiAction::Find { .. } => report.found.namespaced = Some(true),
            ApiAction::Get { .. } => report.found.now = object(*self.is_patched.lock().unwrap()),
            ApiAction::Patch { dry_run: true, .. } => {
                (report.found.now, report.found.after) = (object(false), object(true))
            }
            ApiAction::Patch { .. } => *self.is_patched.lock().unwrap() = true,
            ApiAction::Restore { .. } => {
                report.changed = std::mem::take(&mut *self.is_patched.lock().unwrap())
            }
            ApiAction::PodsOn { node } => {
                let pod = |(name, controller): (&str, Option<&str>)| {
                    let name = name.to_owned();
                    let node = Some(node.clone());
                    let state = PodState { name, node, ip: None, ready: true, deleting: false, restarts: 0 };
                    Pod { controller: controller.map(str::to_owned), ..state.into() }
                };
                report.pods = [("web", Some("ReplicaSet")), ("daemon", Some("DaemonSet")), ("bare", None)]
                    .map(pod)
                    .into();
                let done = self.done.lock().unwrap();
                report.pods.retain(|pod| !done.contains(&format!("evicting {}", pod.state.name)));
            }
            ApiAction::Evict { .. } if self.rejection.is_some() => {
                return Err(self.rejection.clone().unwrap());
            }
            ApiAction::Evict { .. }
            | ApiAction::Create { .. }
            | ApiAction::AwaitReady { .. }
            | ApiAction::Delete { .. } => {}
            ApiAction::Remove { .. } | ApiAction::Recreate { .. } => {
                report.changed = !self.done.lock().unwrap().contains(&action.name());
            }
            _ => return api.request(action).await,
        }
        if !action.only_reads() && report.changed {
            self.done.lock().unwrap().push(action.name());
        }
        Ok(report)
    }
}

fn plan(step: &str) -> Plan {
    let suite = format!(
        "apiVersion: recoup/v1
kind: Experiment
metadata: {{name: a/b}}
spec:
  hypothesis: h
  profile: ha
  setup:
    - apply:
        objects:
          - {{apiVersion: example.com/v1, kind: Widget, metadata: {{name: w}}}}
          - {{apiVersion: v1, kind: ConfigMap, metadata: {{name: c}}}}
  assertions: [gap: {{of: api/write/lb/reused, max: 5s}}]
  variants: [{{name: default, steps: [{step}]}}]
"
    );
    load("f", &suite).unwrap().remove(0)
}

fn environment(api: Api) -> (TestEnvironment, Arc<Api>) {
    let mut environment = TestEnvironment::new().unwrap();
    let api = Arc::new(api);
    environment.provider = Some(FaultyProvider::with(environment.sim.clone(), api.clone()));
    (environment, api)
}

async fn run(environment: &TestEnvironment, step: &str) -> ExperimentResult {
    environment.run(&[plan(step)], 1).await.unwrap().run.experiments.remove(0)
}

const IN_ORDER: [&str; 6] = [
    "creating default/ConfigMap/c",
    "creating default/Widget.example.com/w",
    "patching shop/deployment/web",
    "restoring shop/deployment/web",
    "removing default/Widget.example.com/w",
    "removing default/ConfigMap/c",
];

#[tokio::test(start_paused = true)]
async fn objects_are_restored_and_removed_in_reverse_order_with_or_without_a_duration() {
    for duration in [", for: 10s", ""] {
        let (environment, api) = environment(Api::default());
        let result =
            run(&environment, &format!("patch: {{object: shop/deployment/web, with: {{a: 1}}{duration}}}"))
                .await;
        assert_eq!(result.verdict, Verdict::Pass, "{:?}", result.reason_texts());
        assert_eq!(*api.done.lock().unwrap(), IN_ORDER);
    }
}

#[tokio::test(start_paused = true)]
async fn heal_finds_the_undos_in_the_api_from_another_folder() {
    let (environment, api) = environment(Api::default());
    let patch = plan("patch: {object: shop/deployment/web, with: {a: 1}, for: 1m}");
    environment.killed(&patch, |event| matches!(event, Event::Evidence { .. })).await.unwrap();
    let elsewhere = tempfile::tempdir().unwrap();
    let provider = environment.provider.clone().unwrap();
    let report = heal(elsewhere.path(), &*provider).await.unwrap();
    assert_eq!(*api.done.lock().unwrap(), IN_ORDER, "{report:?}");
    assert!(heal(elsewhere.path(), &*provider).await.unwrap().healed.is_empty(), "a note was left");
}

#[tokio::test(start_paused = true)]
async fn the_content_of_a_deleted_object_stays_in_no_file() {
    let (environment, api) = environment(Api::default());
    run(&environment, "delete: {object: shop/secret/key, for: 10s}").await;
    assert!(api.done.lock().unwrap().contains(&"recreating shop/secret/key".to_owned()));
    assert!(!format!("{:?}", environment.records()).contains("hunter2"));
    let dir = std::fs::read_dir(environment.runs()).unwrap().next().unwrap().unwrap().path();
    let log = std::fs::read_to_string(dir.join(undo_log::FILE)).unwrap();
    assert!(log.contains("shop/secret/key") && !log.contains("hunter2"), "{log}");
    assert_eq!(undo_log::peek(&dir).unwrap(), []);
}

#[tokio::test(start_paused = true)]
async fn a_budget_that_blocks_a_drain_is_named() {
    let cause = Some(FailureCause::DisruptionBudget);
    let blocked = Failure { cause, ..Failure::answered(429, "the budget web needs 2 pods") };
    let of_format_10 = json!({ "class": "throttled", "message": "429 a PodDisruptionBudget blocks it" });
    let forbidden = Failure::answered(403, "forbidden, whatever a PodDisruptionBudget blocks");
    for (rejection, settings, verdict, detail) in [
        (None, "", Verdict::Pass, "the eviction of 1 pod"),
        (Some(blocked.clone()), "", Verdict::Fail, "the budget web"),
        (Some(blocked), ", mayBlock: true", Verdict::Pass, "the budget web"),
        (
            Some(serde_json::from_value(of_format_10).unwrap()),
            "",
            Verdict::Fail,
            ", a PodDisruptionBudget blocks it",
        ),
        (Some(forbidden), "", Verdict::Inconclusive, "forbidden"),
    ] {
        let (environment, api) = environment(Api { rejection, ..Api::default() });
        let result = run(&environment, &format!("drain: {{on: worker, for: 10s{settings}}}")).await;
        let drain = result.assertions.last().unwrap();
        assert!(
            result.verdict == verdict && drain.detail.contains(detail),
            "{drain:?} {:?}",
            result.reason_texts()
        );
        assert!(!*api.is_patched.lock().unwrap(), "the node is still cordoned");
    }
}
