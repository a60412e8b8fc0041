//! What a check needs from its surroundings.

use std::time::Duration;

use jiff::Timestamp;
use recoup_judge::{Harm, LiveJudge, analysis::exercise::Exercises};
use recoup_model::{
    actions::{ApiAction, ApiReport},
    cluster::topology::Fingerprint,
    faults::Step,
    plan::{Plan, ResolvedPlan},
    record::event::{Event, Record},
    result::{ExperimentResult, Verdict},
    suite::SetupStep,
};

/// An experiment that has run, or was skipped.
#[derive(Clone, Debug)]
pub struct Ran {
    pub(crate) result: ExperimentResult,
    pub(crate) records: Vec<Record>,
    pub(crate) harms: Vec<Harm>,
    /// False if it was skipped before it began.
    pub(crate) has_started: bool,
}

fn started_plan(record: &Record) -> Option<&ResolvedPlan> {
    match &record.event {
        Event::ExperimentStarted { plan } => Some(plan),
        _ => None,
    }
}

impl Ran {
    /// An experiment with this result and this part of the record. Its samples are not needed.
    pub fn new(result: ExperimentResult, records: Vec<Record>, cluster: &Fingerprint) -> Ran {
        let plan = records.iter().find_map(started_plan);
        let mut harms = Vec::new();
        if let Some(plan) = plan {
            let mut judge = LiveJudge::new(plan, cluster);
            records.iter().for_each(|record| judge.push(record));
            harms = judge.harms(&result);
        }
        Ran { result, records, harms, has_started: true }
    }

    /// An experiment for which the cluster lacks something.
    pub fn skipped(why: String) -> Ran {
        let result =
            ExperimentResult { verdict: Verdict::Skipped, reasons: vec![why], ..ExperimentResult::default() };
        Ran { result, records: Vec::new(), harms: Vec::new(), has_started: false }
    }

    /// An experiment that began, and was then skipped. For example, the relay of its connections did not start.
    pub fn abandoned(why: String) -> Ran {
        Ran { has_started: true, ..Ran::skipped(why) }
    }

    /// The objects that its exercises have listed.
    pub(crate) fn exercises(&self) -> Exercises {
        let mut all = Exercises::default();
        self.records.iter().for_each(|record| all.push(record));
        all
    }

    /// The kind of the object that an action of its last exercise is about.
    pub(crate) fn kind_of_action(&self, index: usize) -> Option<String> {
        let plan = self.records.iter().find_map(started_plan)?;
        let Step::Exercise(exercise) = plan.steps.iter().rfind(|step| matches!(step, Step::Exercise(_)))?
        else {
            return None;
        };
        Some(exercise.actions.get(index)?.object()?.kind)
    }

    /// Why it has not passed; none if it has.
    pub fn obstacle(&self) -> Option<String> {
        (self.result.verdict != Verdict::Pass).then(|| self.reason())
    }

    /// Why it has not passed.
    pub(crate) fn reason(&self) -> String {
        self.result.reasons.first().cloned().unwrap_or_default()
    }
}

/// A line of the application's logs, or one of its events.
#[derive(Clone, Debug)]
pub struct LogLine {
    /// When it was written.
    pub at: Timestamp,
    /// Its text, without secrets.
    pub text: String,
}

/// How far a check has come.
#[derive(Clone, Copy, Debug)]
pub struct Progress<'a> {
    /// The number of the trial that begins, from 1.
    pub trial: usize,
    /// The number of trials that are over.
    pub done: usize,
    /// The number of all trials.
    pub trials: usize,
    /// Its fault.
    pub fault: &'a str,
    /// The findings so far.
    pub findings: usize,
    /// About how long the check will go on.
    pub left: Duration,
}

/// Runs experiments on one cluster with the application installed, and keeps files.
pub trait Lab {
    /// What ends the whole check, such as Ctrl-C.
    type Error;

    /// Runs an experiment, whose streams and assertions are all the application's.
    fn run(&mut self, plan: Plan) -> impl Future<Output = Result<Ran, Self::Error>>;

    /// Reads from the cluster of the last experiment; none if that fails.
    fn read(&mut self, request: ApiAction) -> impl Future<Output = Option<ApiReport>>;

    /// Reads the logs and events of the current installation, oldest first.
    fn logs(&mut self) -> impl Future<Output = Vec<LogLine>>;

    /// Has the next experiment install the application again, for this reason.
    fn reinstall(&mut self, why: &str);

    /// True if the next experiment will install the application.
    fn will_install(&self) -> bool;

    /// Waits a moment for the other labs.
    fn pause(&self) -> impl Future<Output = ()>;

    /// The application's set-up, with paths as the files of [`Lab::keep`] need them.
    fn setup(&self) -> Vec<SetupStep>;

    /// Writes a file whose name begins with `stem`, and returns its path.
    fn keep(&mut self, stem: &str, text: &str) -> Result<String, Self::Error>;

    /// The command that runs a suite file.
    fn command(&self, path: &str) -> String;

    /// The time since the check began.
    fn elapsed(&self) -> Duration;

    /// Tells the user what is going on.
    fn say(&self, text: &str);

    /// Tells the user that a trial begins.
    fn show(&self, progress: Progress<'_>);
}
