//! Computes the result of a run from its record.

use std::collections::BTreeMap;

use recoup_model::{
    cluster::topology::Fingerprint,
    record::event::{Event, FORMAT, Phase, Record},
    result::{
        ExperimentResult, Overhead, Reason, ReasonKind, RunResult,
        coverage::{Coverage, RiskResult},
    },
    time::Offset,
    trials::repetition::repetitions,
    upgrade,
};

use super::{LiveJudge, conclude};

/// The maximum number of repetitions of one experiment that are listed as not run. A run that repeats until
/// Ctrl-C plans thousands.
const LISTED_TRIALS: u32 = 100;

/// Earlier records have no [`Event::CoverageJudged`].
const FIRST_FORMAT_WITH_COVERAGE: u32 = 15;

/// Why a record cannot be judged.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RecordError {
    /// The record has no lines.
    #[error("the record is empty")]
    Empty,
    /// The first event is not the start of a run.
    #[error(
        "the record does not begin with the start of a run: either recoup did not write this file, or its \
         first lines are missing"
    )]
    NoStart,
    /// The record has a format that this version cannot read.
    #[error(
        "the record has format {found}, but this version of recoup reads formats 1 to {FORMAT}: use the \
         version that wrote it ({recoup})"
    )]
    Format {
        /// The format of the record.
        found: u32,
        /// The version of recoup that wrote the record.
        recoup: String,
    },
    /// An experiment started without a cluster.
    #[error("the record is invalid: experiment {0:?} began before a cluster was recorded")]
    NoCluster(String),
}

/// Judges every experiment of a record again.
///
/// # Errors
/// If the input is not a record of a known format. A truncated record is not an error: its result is
/// `incomplete`, and the missing experiments are inconclusive.
pub fn run_result(records: &[Record]) -> Result<RunResult, RecordError> {
    let mut results = ResultCollector::new(true);
    records.iter().try_for_each(|record| results.push(record))?;
    results.finish()
}

/// Computes the results of a run from its records, one by one. Only the current experiment is held in memory.
#[derive(Debug)]
pub struct ResultCollector {
    /// Whether to judge every experiment again, ignoring the recorded results.
    again: bool,
    format: u32,
    run: Option<RunResult>,
    /// The cluster of the next experiment.
    cluster: Option<Fingerprint>,
    live: Option<LiveJudge>,
    /// Records of recoup's own resource usage, and of when it probed.
    used: Vec<Record>,
    /// The IDs of the planned experiments, once per repetition.
    planned: Vec<String>,
    /// The error that aborted the run.
    given_up: Option<String>,
    /// Whether the record contains the end of the run.
    finished: bool,
    /// The time of the last record.
    last: Offset,
}

impl ResultCollector {
    /// Creates a collector. With `again`, it judges every experiment. Otherwise it judges only experiments
    /// without a recorded result.
    pub fn new(again: bool) -> ResultCollector {
        ResultCollector {
            again,
            format: FORMAT,
            run: None,
            cluster: None,
            live: None,
            used: Vec::new(),
            planned: Vec::new(),
            given_up: None,
            finished: false,
            last: Offset::default(),
        }
    }

    /// Adds the next record.
    ///
    /// # Errors
    /// If the first record is not the start of a run of a known format, or an experiment starts without a
    /// cluster.
    pub fn push(&mut self, record: &Record) -> Result<(), RecordError> {
        let Some(run) = &mut self.run else {
            return self.begin(record);
        };
        self.last = self.last.max(record.at);
        if let Some(open) = &mut self.live {
            open.push(record);
        }
        match &record.event {
            Event::ClusterReady { fingerprint, configuration, .. } => {
                if !run.clusters.contains(fingerprint) {
                    run.clusters.push((**fingerprint).clone());
                }
                if let Some(settings) = configuration {
                    run.add_certificates(&settings.certificates);
                }
                self.cluster = Some((**fingerprint).clone());
            }
            Event::ExperimentStarted { plan } => {
                run.experiments.extend(self.live.take().map(cut));
                // A retry replaces the invalid result before it, unless this version of the judge sees a
                // finding in that result.
                if !plan.earlier.is_empty() {
                    let same = |last: &ExperimentResult| last.id == plan.id && last.trial == plan.trial;
                    run.experiments.pop_if(|last| last.spoiled() && same(last));
                }
                let cluster = self.cluster.as_ref().ok_or_else(|| RecordError::NoCluster(plan.id.clone()))?;
                let mut open = LiveJudge::new(&upgrade::plan(plan, self.format), cluster);
                open.push(record);
                self.live = Some(open);
            }
            Event::ExperimentFinished { result } => {
                let open: Option<LiveJudge> = self.live.take();
                let mut result: ExperimentResult = open
                    .as_ref()
                    .filter(|_| self.again)
                    .map_or_else(|| (**result).clone(), LiveJudge::result);
                if self.format < FORMAT {
                    upgrade::result(&mut result);
                }
                if let Some((open, cluster)) = open.zip(self.cluster.as_ref())
                    && (self.again || self.format < FIRST_FORMAT_WITH_COVERAGE)
                    && let Some((coverage, risks)) = open.coverage(&result, cluster)
                {
                    add_coverage(run, coverage, risks);
                }
                run.experiments.push(result);
            }
            Event::CoverageJudged { coverage, risks } if !self.again => {
                add_coverage(run, (**coverage).clone(), risks.clone())
            }
            Event::ExperimentSkipped { id, hypothesis, reasons, failover_steps } => {
                run.experiments.extend(self.live.take().map(cut));
                let mut result: ExperimentResult =
                    without_start(id, next(&run.experiments, id), record.at, reasons.clone());
                result.hypothesis.clone_from(hypothesis);
                result.failover_steps.clone_from(failover_steps);
                if self.format < FORMAT {
                    upgrade::result(&mut result);
                }
                run.experiments.push(result);
            }
            Event::Selected { selection } => run.selection = Some(selection.clone()),
            Event::Diagnosed { diagnostics } => {
                if let Some(last) = run.experiments.last_mut() {
                    last.diagnostics = Some((**diagnostics).clone());
                }
            }
            Event::Checked { check } => run.check = Some((**check).clone()),
            Event::Explored { exploration } => run.exploration = Some((**exploration).clone()),
            Event::Inspected { inspection } => {
                for (risk, cluster) in inspection.risks.iter().zip(self.cluster.iter().cycle()) {
                    RiskResult::untested(risk, cluster).add_to(&mut run.risks);
                }
                run.inspections.push((**inspection).clone());
            }
            Event::TurnsPlanned { id, turns } => {
                if let Some(index) = self.planned.iter().position(|planned| planned == id) {
                    self.planned.splice(index..=index, turns.clone());
                }
            }
            Event::Sharded { shard } => run.shard = Some(*shard),
            Event::PhaseStarted { .. } | Event::Overhead { .. } => self.used.push(record.clone()),
            Event::ExperimentAborted { reason, .. } if self.live.is_none() => {
                self.given_up = Some(reason.clone());
            }
            Event::RunFinished { interrupted } => (run.incomplete, self.finished) = (*interrupted, true),
            _ => {}
        }
        Ok(())
    }

    fn begin(&mut self, record: &Record) -> Result<(), RecordError> {
        let Event::RunStarted { format, run, recoup, started, seed, experiments } = &record.event else {
            return Err(RecordError::NoStart);
        };
        if !(1..=FORMAT).contains(format) {
            return Err(RecordError::Format { found: *format, recoup: recoup.clone() });
        }
        self.format = *format;
        self.planned.clone_from(experiments);
        self.run = Some(RunResult {
            format: FORMAT,
            run: run.clone(),
            recoup: recoup.clone(),
            started: started.clone(),
            seed: *seed,
            incomplete: true,
            ..RunResult::default()
        });
        Ok(())
    }

    /// Returns the result of the run. An unfinished experiment is judged from its records so far. Experiments
    /// that never started are inconclusive.
    ///
    /// # Errors
    /// If there were no records.
    pub fn finish(self) -> Result<RunResult, RecordError> {
        let mut run = self.run.ok_or(RecordError::Empty)?;
        run.experiments.extend(self.live.map(cut));
        let why = match (self.given_up, self.finished, run.incomplete) {
            (Some(error), ..) => Some(error),
            (None, false, _) => Some("the record stops before this experiment began".to_owned()),
            (None, true, true) => Some("the run was interrupted before this experiment began".to_owned()),
            // Without a selection, a record may list experiments that a test filter skipped.
            (None, true, false) => {
                run.selection.as_ref().map(|_| "the record has no result for it".to_owned())
            }
        };
        if let Some(why) = why {
            let missing = not_run(&self.planned, &run.experiments, &why, self.last);
            run.experiments.extend(missing);
        }
        run.simulated = run.clusters.iter().any(|cluster| cluster.provider.simulated());
        let only = run.simulated && run.clusters.iter().all(|cluster| cluster.provider.simulated());
        run.experiments.iter_mut().for_each(|experiment| experiment.simulated |= only);
        if let Some(check) = run.check.as_mut().filter(|_| self.again) {
            check.reconcile(&run.experiments);
        }
        run.repetitions = repetitions(&run.experiments);
        run.overhead = overhead(&self.used);
        conclude(&mut run);
        Ok(run)
    }
}

/// Adds what an experiment has covered. It replaces what an earlier execution of the experiment has covered.
fn add_coverage(run: &mut RunResult, coverage: Coverage, risks: Vec<RiskResult>) {
    risks.into_iter().for_each(|risk| risk.add_to(&mut run.risks));
    run.coverage.retain(|earlier| earlier.experiment != coverage.experiment);
    if !coverage.is_empty() {
        run.coverage.push(coverage);
    }
}

/// Judges an experiment whose record is truncated.
fn cut(mut open: LiveJudge) -> ExperimentResult {
    if open.timeline.aborted.is_none() {
        open.timeline.abort("the record stops before the experiment finished", None);
    }
    open.result()
}

/// An inconclusive result for each planned repetition that has no result, in the planned order.
fn not_run(planned: &[String], ran: &[ExperimentResult], why: &str, at: Offset) -> Vec<ExperimentResult> {
    #[derive(Default)]
    struct Trials {
        planned: u32,
        ran: u32,
        /// The number of the repetition that is being processed.
        current: u32,
    }
    let mut by_id: BTreeMap<&str, Trials> = BTreeMap::new();
    planned.iter().for_each(|id| by_id.entry(id).or_default().planned += 1);
    for result in ran {
        let trials = by_id.entry(&result.id).or_default();
        trials.ran = trials.ran.max(result.trial);
    }
    let missing = planned.iter().filter_map(|id| {
        let trials = by_id.get_mut(id.as_str())?;
        trials.current += 1;
        let later = trials.planned - trials.current;
        let others = match trials.current.saturating_sub(trials.ran) {
            LISTED_TRIALS if later > 0 => format!(" (nor were the {later} later repetitions)"),
            1..=LISTED_TRIALS => String::new(),
            _ => return None,
        };
        let reason: Reason = ReasonKind::NotRun.of("").spoiled(format!("not run{others}: {why}"));
        Some(without_start(id, trials.current, at, vec![reason]))
    });
    missing.collect()
}

/// The result of an experiment that did not start.
fn without_start(id: &str, trial: u32, at: Offset, reasons: Vec<Reason>) -> ExperimentResult {
    let mut result = ExperimentResult::default();
    (result.id, result.trial, result.started, result.ended) = (id.to_owned(), trial, at, at);
    result.conclude(reasons);
    result
}

/// The number of an experiment's next repetition. The event for a skipped experiment does not include it.
fn next(experiments: &[ExperimentResult], id: &str) -> u32 {
    experiments.iter().filter(|known| known.id == id).map(|known| known.trial).max().unwrap_or(0) + 1
}

/// The resources that recoup used from the first baseline to the end of the last recovery.
fn overhead(records: &[Record]) -> Option<Overhead> {
    let phase = |expected: Phase| {
        let started = records
            .iter()
            .filter(move |r| matches!(r.event, Event::PhaseStarted { phase } if phase == expected));
        started.map(|r| r.at)
    };
    let from = phase(Phase::Baseline).next()?;
    let to = phase(Phase::Cleanup).next_back().unwrap_or(Offset(u64::MAX));
    let inside = records.iter().filter(|record| record.at >= from && record.at <= to);
    let used = inside.filter_map(|record| match record.event {
        Event::Overhead { cpu_ms, rss_kib } => Some((record.at, cpu_ms, rss_kib)),
        _ => None,
    });
    let used: Vec<(Offset, u64, u64)> = used.collect();
    let ((began, at_first, _), (ended, at_last, _)) = (used.first()?, used.last()?);
    let elapsed = u64::try_from(ended.since(*began).as_millis()).ok().filter(|elapsed| *elapsed > 0)?;
    let permille = at_last.saturating_sub(*at_first).saturating_mul(1000) / elapsed;
    Some(Overhead {
        cpu_permille: u32::try_from(permille).unwrap_or(u32::MAX),
        rss_kib: used.iter().map(|(_, _, rss)| *rss).max()?,
    })
}
