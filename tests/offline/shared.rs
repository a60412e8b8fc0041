//! Several experiments share one installation of an application.

use std::sync::{Arc, Mutex};

use async_trait::async_trait;
use recoup_clusters::{Cluster, Objects, application::Application};
use recoup_engine::{SharedSetup, heal::heal};
use recoup_model::{
    actions::{ApiAction, ApiReport},
    cluster::{
        application::{ApplicationState, Scope},
        observation::Failure,
    },
    faults::Hazard,
    plan::{Plan, from_suite::load},
    record::event::Event,
    result::Verdict,
    suite::ApplicationFile,
};
use recoup_tests::{
    faulty::{FaultyProvider, Interceptor},
    offline::TestEnvironment,
};
use serde_json::json;

const NODE: &str = "recoup-ha-worker2";
const STEP: &str = "signal: {process: kube-proxy, on: workloadNode, signal: STOP, for: 2s}";

/// What happened to the application: `+` installed, `!` broken, `-` removed.
#[derive(Clone, Default)]
struct Shop(Arc<Mutex<String>>);

impl Shop {
    fn history(&self) -> String {
        self.0.lock().unwrap().clone()
    }

    fn add(&self, event: char) {
        self.0.lock().unwrap().push(event);
    }
}

#[async_trait]
impl Application for Shop {
    async fn state(&self) -> Result<ApplicationState, Failure> {
        let of = "shop/Deployment.apps/web";
        let is_ready = self.history().ends_with('+');
        let pod =
            json!({ "of": of, "name": "web", "uid": "1", "node": NODE, "status": "ready", "restarts": 0 });
        let pods = Vec::from_iter(is_ready.then_some(pod));
        Ok(serde_json::from_value(json!({ "parts": [{ "object": of, "ready": pods.len() }], "pods": pods }))
            .unwrap())
    }

    async fn endangered(&self, _: &Hazard) -> Result<Option<String>, Failure> {
        Ok(None)
    }
}

#[async_trait]
impl Interceptor for Shop {
    fn application(&self, _: &Arc<dyn Cluster>, scope: Scope) -> Option<Arc<dyn Application>> {
        (!scope.objects.is_empty()).then(|| Arc::new(self.clone()) as _)
    }

    async fn request(&self, api: &dyn Objects, action: &ApiAction) -> Result<ApiReport, Failure> {
        let mut report = ApiReport::of_change(true);
        match action {
            ApiAction::Find { .. } | ApiAction::AwaitReady { .. } => report.found.namespaced = Some(true),
            ApiAction::Create { .. } if self.history().starts_with('!') => {
                return Err(Failure::answered(403, "denied"));
            }
            ApiAction::Create { .. } => self.add('+'),
            ApiAction::Remove { .. } if self.history().ends_with('-') => report.changed = false,
            ApiAction::Remove { .. } => self.add('-'),
            _ => return api.request(action).await,
        }
        Ok(report)
    }
}

fn experiment(steps: &str) -> Plan {
    let suite = format!(
        "{{apiVersion: recoup/v1, kind: Experiment, metadata: {{name: a/b}}, spec: {{hypothesis: h, profile: ha, \
         observe: 5s, assertions: [noLostWrites], variants: [{{name: default, steps: [{steps}]}}]}}}}"
    );
    load("f", &suite).unwrap().remove(0)
}

fn shop() -> (TestEnvironment, Shop, Plan) {
    let app = "{apiVersion: recoup/v1, kind: Application, metadata: {name: shop}, spec: {setup: [apply: {objects: \
               [{apiVersion: apps/v1, kind: Deployment, metadata: {name: web, namespace: shop}}]}]}}";
    let mut environment = TestEnvironment::new().unwrap();
    let shop = Shop::default();
    let mut plan = experiment(STEP);
    ApplicationFile::load("shop.yaml", app).unwrap().add_to_plan(&mut plan).unwrap();
    environment.provider = Some(FaultyProvider::with(environment.sim.clone(), Arc::new(shop.clone())));
    (environment, shop, plan)
}

fn targets(environment: &TestEnvironment) -> Vec<String> {
    let of = |event| if let Event::StepStarted { targets, .. } = event { targets } else { Vec::new() };
    environment.records().into_iter().flat_map(|record| of(record.event)).collect()
}

fn is_injection(event: &Event) -> bool {
    matches!(event, Event::Injected { .. })
}

#[tokio::test(start_paused = true)]
async fn the_application_is_installed_once_and_faults_target_its_node() {
    let (environment, shop, plan) = shop();
    let plans = Vec::from_iter((1..=6).map(|trial| Plan { trial, ..plan.clone() }));
    assert_eq!(environment.run(&plans, 1).await.unwrap().run.verdict, Verdict::Pass);
    assert_eq!(shop.history(), "+-");
    assert_eq!(targets(&environment), [NODE; 6]);
}

#[tokio::test(start_paused = true)]
async fn the_application_stays_when_an_inconclusive_experiment_makes_the_session_heal_the_cluster() {
    let (environment, shop, plan) = shop();
    let aimless = Plan { steps: experiment("pause: {on: {node: nowhere}, for: 1s}").steps, ..plan.clone() };
    let ran = environment.run(&[aimless, plan], 1).await.unwrap().experiments;
    let verdicts = Vec::from_iter(ran.into_iter().map(|one| one.unwrap().verdict));
    assert_eq!((verdicts, &*shop.history()), (vec![Verdict::Inconclusive, Verdict::Pass], "+-"));
}

#[tokio::test(start_paused = true)]
async fn the_application_is_reinstalled_if_it_breaks_in_an_experiment_or_after_it() {
    let is_over = |event: &Event| matches!(event, Event::ExperimentFinished { .. });
    for (breaks, first) in [(is_injection as fn(&Event) -> bool, Verdict::Fail), (is_over, Verdict::Pass)] {
        let (environment, shop, plan) = shop();
        let victim = shop.clone();
        let plans = [plan.clone(), Plan { trial: 2, ..plan }];
        let running = environment.run_with_listener(&plans, 1, move |record| {
            if breaks(&record.event) && victim.history() == "+" {
                victim.add('!');
            }
        });
        let verdicts = Vec::from_iter(running.await.unwrap().run.experiments.iter().map(|one| one.verdict));
        assert_eq!((verdicts, &*shop.history()), (vec![first, Verdict::Pass], "+!-+-"));
    }
}

#[tokio::test(start_paused = true)]
async fn the_run_stops_after_two_failed_installations() {
    let (environment, shop, plan) = shop();
    shop.add('!');
    let ran = environment.run(&[plan.clone(), plan.clone(), plan], 1).await.unwrap().experiments;
    assert!(
        matches!(&ran[..], [Ok(_), Ok(_), Err(error)] if error.to_string().contains("denied")),
        "{ran:?}"
    );
}

#[tokio::test(start_paused = true)]
async fn sessions_share_the_application_and_heal_removes_it_between_them_or_after_a_kill() {
    let (mut environment, shop, plan) = shop();
    environment.shared = Some(SharedSetup::default());
    let provider = environment.provider.clone().unwrap();
    for (heals, history) in [(false, "+"), (true, "+-"), (false, "+-+")] {
        assert_eq!(environment.run(std::slice::from_ref(&plan), 1).await.unwrap().run.verdict, Verdict::Pass);
        if heals {
            heal(environment.runs(), &*provider).await.unwrap();
        }
        assert_eq!(shop.history(), history);
    }
    environment.killed(&plan, is_injection).await.unwrap();
    heal(environment.runs(), &*provider).await.unwrap();
    assert_eq!(shop.history(), "+-+-");
}

#[tokio::test(start_paused = true)]
async fn a_step_targets_the_same_node_if_it_is_shorter_and_an_earlier_one_is_omitted() {
    let last =
        |lasts| format!("signal: {{process: kube-proxy, on: controlPlane, signal: STOP, for: {lasts}}}");
    let mut targeted = Vec::new();
    for steps in [format!("{STEP}, {}", last("2s")), last("1s")] {
        let environment = TestEnvironment::new().unwrap();
        environment
            .run(&Vec::from_iter((1..=5).map(|trial| Plan { trial, ..experiment(&steps) })), 1)
            .await
            .unwrap();
        targeted.push(Vec::from_iter(
            targets(&environment).into_iter().filter(|node| node.contains("control-plane")),
        ));
    }
    assert_eq!(targeted[0], targeted[1]);
    assert!(
        targeted[0].iter().any(|node| *node != targeted[0][0]),
        "each repetition chooses anew: {targeted:?}"
    );
}
