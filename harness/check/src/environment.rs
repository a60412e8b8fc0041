//! The test environment through which a check runs experiments, writes files and reports progress.

use std::time::Duration;

use jiff::Timestamp;
use recoup_judge::{LiveJudge, Symptom, analysis::exercise::Exercises};
use recoup_model::{
    actions::{ApiAction, ApiReport},
    cluster::topology::Fingerprint,
    faults::Step,
    plan::{Plan, ResolvedPlan},
    record::event::{Event, Record},
    result::{ExperimentResult, ReasonKind, Verdict},
    suite::SetupStep,
};

/// An experiment that has run, or was skipped.
#[derive(Clone, Debug)]
pub struct ExperimentRun {
    pub(crate) result: ExperimentResult,
    pub(crate) records: Vec<Record>,
    pub(crate) symptoms: Vec<Symptom>,
    /// False if the experiment was skipped before it started.
    pub(crate) has_started: bool,
}

fn started_plan(record: &Record) -> Option<&ResolvedPlan> {
    match &record.event {
        Event::ExperimentStarted { plan } => Some(plan),
        _ => None,
    }
}

impl ExperimentRun {
    /// Extracts the symptoms of an experiment from its result and records. `records` may omit the probe
    /// samples.
    pub fn new(result: ExperimentResult, records: Vec<Record>, cluster: &Fingerprint) -> ExperimentRun {
        let plan = records.iter().find_map(started_plan);
        let mut symptoms = Vec::new();
        if let Some(plan) = plan {
            let mut judge = LiveJudge::new(plan, cluster);
            records.iter().for_each(|record| judge.push(record));
            symptoms = judge.symptoms(&result);
        }
        ExperimentRun { result, records, symptoms, has_started: true }
    }

    /// An experiment that was skipped because the cluster does not meet its requirements.
    pub fn skipped(why: String) -> ExperimentRun {
        let result = ExperimentResult::because(ReasonKind::Unmet.skip(why));
        ExperimentRun { result, records: Vec::new(), symptoms: Vec::new(), has_started: false }
    }

    /// An experiment that began, and was then skipped. For example, the relay of its connections did not start.
    pub fn abandoned(why: String) -> ExperimentRun {
        ExperimentRun { has_started: true, ..ExperimentRun::skipped(why) }
    }

    /// The object listings that the experiment's exercises recorded.
    pub(crate) fn exercises(&self) -> Exercises {
        let mut all = Exercises::default();
        self.records.iter().for_each(|record| all.push(record));
        all
    }

    /// The kind of the object that action `index` of the last exercise targets.
    pub(crate) fn kind_of_action(&self, index: usize) -> Option<String> {
        let plan = self.records.iter().find_map(started_plan)?;
        let Step::Exercise(exercise) = plan.steps.iter().rfind(|step| matches!(step, Step::Exercise(_)))?
        else {
            return None;
        };
        Some(exercise.actions.get(index)?.object()?.kind)
    }

    /// Returns why the experiment did not pass, or `None` if it passed.
    pub fn failure_reason(&self) -> Option<String> {
        (self.result.verdict != Verdict::Pass).then(|| self.reason())
    }

    /// The first reason for the verdict, or an empty string.
    pub(crate) fn reason(&self) -> String {
        self.result.reasons.first().map(ToString::to_string).unwrap_or_default()
    }
}

/// A line of the application's logs, or one of its events.
#[derive(Clone, Debug)]
pub struct LogLine {
    /// When the line was logged.
    pub at: Timestamp,
    /// The line, with secrets redacted.
    pub text: String,
}

/// The progress of a check.
#[derive(Clone, Copy, Debug)]
pub struct Progress<'a> {
    /// The number of the trial that is starting, counted from 1.
    pub trial: usize,
    /// The number of finished trials.
    pub done: usize,
    /// The total number of trials.
    pub trials: usize,
    /// The fault of the trial that is starting.
    pub fault: &'a str,
    /// The number of findings so far.
    pub findings: usize,
    /// The estimated remaining time.
    pub left: Duration,
}

/// A test environment: runs experiments on one cluster with the application installed, and saves files.
pub trait TestEnvironment {
    /// An error that aborts the check, such as Ctrl-C.
    type Error;

    /// Runs an experiment, whose streams and assertions are all the application's.
    fn run(&mut self, plan: Plan) -> impl Future<Output = Result<ExperimentRun, Self::Error>>;

    /// Sends a read request to the cluster of the last experiment. Returns `None` if the request fails.
    fn read(&mut self, request: ApiAction) -> impl Future<Output = Option<ApiReport>>;

    /// Reads the logs and events of the current installation, oldest first.
    fn logs(&mut self) -> impl Future<Output = Vec<LogLine>>;

    /// Makes the next experiment reinstall the application, for the reason `why`.
    fn reinstall(&mut self, why: &str);

    /// True if the next experiment will install the application.
    fn will_install(&self) -> bool;

    /// Sleeps briefly, so that the other jobs can make progress.
    fn pause(&self) -> impl Future<Output = ()>;

    /// The application's setup steps, with paths that are valid in the files that [`TestEnvironment::keep`] writes.
    fn setup(&self) -> Vec<SetupStep>;

    /// Writes a file whose name begins with `stem`, and returns its path.
    fn keep(&mut self, stem: &str, text: &str) -> Result<String, Self::Error>;

    /// The command that runs a suite file.
    fn command(&self, path: &str) -> String;

    /// The time since the check began.
    fn elapsed(&self) -> Duration;

    /// Prints a progress message.
    fn say(&self, text: &str);

    /// Tells the user that a trial begins.
    fn show(&self, progress: Progress<'_>);
}
