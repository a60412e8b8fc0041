//! A test environment that replays recorded experiments, which it looks up by the plan's id.

use std::{collections::BTreeMap, future::poll_fn, path::Path, task::Poll, time::Duration};

use futures::executor::block_on;
use recoup_check::{AppModel, Check, ExperimentRun, Limits, LogLine, Ownership, Progress, TestEnvironment};
use recoup_engine::reader::Records;
use recoup_judge::judge;
use recoup_model::{
    actions::{ApiAction, ApiReport},
    cluster::{digest::Collection, topology::Fingerprint},
    faults::Step,
    plan::Plan,
    record::event::{Event, Record},
    result::{CheckResult, ExperimentResult},
    suite::{ApplicationFile, SetupStep},
};
use serde_json::json;

use crate::apps::RecordedApp;

#[derive(Clone)]
pub struct RecordedEnvironment {
    pub file: ApplicationFile,
    pub ownership: Ownership,
    pub limits: Limits,
    pub lease_seconds: u32,
    pub seconds_per_run: u64,
    /// If set, the application's samples can be read and patched, so the check derives variations.
    pub has_samples: bool,
    /// The recorded experiments by id. An experiment without a recording is skipped.
    pub experiments: BTreeMap<String, Vec<Record>>,
    /// The plans that the check ran, in order.
    pub plans: Vec<Plan>,
    /// The files that the check wrote, by name.
    pub files: BTreeMap<String, String>,
    /// The id of an experiment for which `run` returns an error.
    pub fails_at: Option<&'static str>,
    /// Results that replace the recording of an experiment, by id.
    pub overrides: BTreeMap<String, fn(&Fingerprint) -> ExperimentRun>,
    cluster: Fingerprint,
    is_fresh: bool,
}

impl RecordedEnvironment {
    /// Loads a recording. `only` selects trials by name or fault type; an empty list selects all trials.
    pub fn new(app: RecordedApp, only: &[&str]) -> RecordedEnvironment {
        let run = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/recorded").join(app.recording);
        let mut cluster = None;
        let mut id = String::new();
        let mut experiments: BTreeMap<String, Vec<Record>> = BTreeMap::new();
        for record in Records::open(&run).unwrap().map(Result::unwrap) {
            match &record.event {
                Event::ClusterReady { fingerprint, .. } => cluster = Some((**fingerprint).clone()),
                Event::ExperimentStarted { plan } => id.clone_from(&plan.id),
                _ => {}
            }
            experiments.entry(id.clone()).or_default().push(record);
        }
        let only = only.iter().map(ToString::to_string).collect();
        RecordedEnvironment {
            file: app.application(),
            ownership: Ownership::Own,
            limits: Limits { time: Some(Duration::from_secs(3600)), seed: 1, shard: None, only },
            lease_seconds: 15,
            seconds_per_run: 1,
            has_samples: false,
            fails_at: None,
            overrides: BTreeMap::new(),
            experiments,
            plans: Vec::new(),
            files: BTreeMap::new(),
            cluster: cluster.unwrap(),
            is_fresh: true,
        }
    }

    pub fn check(&mut self) -> CheckResult {
        self.check_with(&mut [])
    }

    /// Runs the check with one additional job for each environment in `others`.
    pub fn check_with(&mut self, others: &mut [RecordedEnvironment]) -> CheckResult {
        let known = AppModel::of(self.file.clone(), self.ownership).unwrap();
        let mut check = Check::new(known, self.limits.clone());
        block_on(check.plan(self)).unwrap();
        let ended = block_on(
            check.search(self, others.iter_mut().map(|environment| async { Some(environment) }).collect()),
        );
        check.finish(Duration::ZERO, ended.err().map(|()| "a test environment failed".to_owned()))
    }

    /// Reuses the recording of experiment `from` for experiment `to`.
    pub fn copy(&mut self, from: &str, to: &str) {
        self.experiments.insert(to.to_owned(), self.experiments[from].clone());
    }

    pub fn plan(&self, id: &str) -> &Plan {
        self.plans.iter().find(|plan| plan.id == id).unwrap()
    }

    /// Judges the recording `id` with the steps and assertions of another plan. Also returns the records.
    pub fn judged(&self, id: &str, expected: &Plan) -> Option<(ExperimentResult, Vec<Record>)> {
        let mut records = self.experiments.get(id)?.clone();
        let Event::ExperimentStarted { plan } = &mut records[0].event else { return None };
        plan.input.id.clone_from(&expected.id);
        plan.input.steps.clone_from(&expected.steps);
        plan.input.assertions.clone_from(&expected.assertions);
        let has_fault = expected.steps.iter().any(Step::is_fault);
        plan.input.app.as_mut()?.assertions = 0..if has_fault { expected.assertions.len() } else { 0 };
        let plan = plan.clone();
        Some((judge(&plan, &self.cluster, &records), records))
    }

    fn has_listed(&self, collection: &Collection) -> bool {
        self.experiments.values().flatten().any(|record| match &record.event {
            Event::ObjectsListed { objects, .. } => {
                objects.keys().any(|object| Collection::of(object) == *collection)
            }
            _ => false,
        })
    }
}

impl TestEnvironment for RecordedEnvironment {
    type Error = ();

    async fn run(&mut self, plan: Plan) -> Result<ExperimentRun, ()> {
        self.pause().await;
        if self.fails_at == Some(&plan.id) {
            return Err(());
        }
        let is_first_confirmation = plan.id.starts_with("repeat/") && plan.id.ends_with("-1");
        assert!(
            std::mem::take(&mut self.is_fresh) || !is_first_confirmation,
            "{} needs a fresh installation",
            plan.id
        );
        let ran = match self.judged(&plan.id, &plan) {
            _ if self.overrides.contains_key(&plan.id) => self.overrides[&plan.id](&self.cluster),
            Some((result, records)) => ExperimentRun::new(result, records, &self.cluster),
            None => ExperimentRun::skipped(format!("{} is not recorded", plan.id)),
        };
        self.plans.push(plan);
        Ok(ran)
    }

    async fn read(&mut self, request: ApiAction) -> Option<ApiReport> {
        let mut report = ApiReport::default();
        match request {
            ApiAction::List { of } if self.has_listed(&of) => {
                report.objects.push(json!({"metadata": {"name": "data-a-copy-1"}}))
            }
            ApiAction::Get { object, .. } if object.kind.starts_with("leases") => {
                report.found.now = Some(json!({"spec": {"leaseDurationSeconds": self.lease_seconds}}));
            }
            ApiAction::Get { .. } if self.has_samples => {
                report.found.now = Some(json!({"spec": {"size": 1}}))
            }
            ApiAction::Patch { patch, .. } => report.found.after = Some(patch),
            _ => {}
        }
        Some(report)
    }

    async fn logs(&mut self) -> Vec<LogLine> {
        Vec::new()
    }

    fn reinstall(&mut self, _: &str) {
        self.is_fresh = true;
    }

    fn will_install(&self) -> bool {
        self.is_fresh
    }

    /// Yields once, so that every other job is polled.
    async fn pause(&self) {
        let mut has_paused = false;
        poll_fn(|context| {
            context.waker().wake_by_ref();
            if std::mem::replace(&mut has_paused, true) { Poll::Ready(()) } else { Poll::Pending }
        })
        .await;
    }

    fn setup(&self) -> Vec<SetupStep> {
        self.file.spec.setup.clone()
    }

    fn keep(&mut self, stem: &str, text: &str) -> Result<String, ()> {
        self.files.insert(stem.to_owned(), text.to_owned());
        Ok(stem.to_owned())
    }

    fn command(&self, path: &str) -> String {
        path.to_owned()
    }

    fn elapsed(&self) -> Duration {
        Duration::from_secs(self.plans.len() as u64 * self.seconds_per_run)
    }

    fn say(&self, _: &str) {}

    fn show(&self, _: Progress<'_>) {}
}
