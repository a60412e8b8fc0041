//! `junit.xml`: a suite per area of experiments, and a case per condition.

use std::time::Duration;

use quick_junit::{NonSuccessKind, Report, Rfc3339Timestamp, TestCase, TestCaseStatus, TestRerun, TestSuite};
use recoup_model::{
    result::{ExperimentResult, Measure, ReasonKind, RunResult, Verdict},
    time::Offset,
    trials::repetition::group,
    upgrade::LAST_WITHOUT_VERDICT,
};

use crate::{ReportError, distributions, metrics, repetition, wording};

/// `junit.xml`, for tools that show test results.
///
/// An inconclusive verdict is an error, because it says nothing about the cluster. Measurements are in each
/// case's output, in seconds, because Jenkins' `junit-10.xsd` allows no properties on a case.
pub fn junit(run: &RunResult) -> Result<String, ReportError> {
    let simulated = wording::simulated(run);
    let named = |name: &str| if simulated { format!("SIMULATED {name}") } else { name.to_owned() };
    let experiments = run.experiments.iter().filter(|_| run.check.is_none() && run.exploration.is_none());
    let areas = group(experiments.map(|one| (one.id.split('/').next().unwrap_or_default(), one)));
    let mut report = Report::new(named("recoup"));
    report.add_test_suites(run.check.iter().map(|check| crate::check::junit(run, check)));
    report.add_test_suites(run.exploration.iter().map(|search| crate::exploration::junit(run, search)));
    for (area, experiments) in areas {
        let delay = experiments.first().map(|first| first.started.since(Offset::default()));
        let mut suite: TestSuite = suite(run, named(area), delay.unwrap_or_default());
        suite.set_time(experiments.iter().map(|e| e.ended.since(e.started)).sum());
        for experiment in experiments {
            // CI tools track a test case across runs by its name, so the name must not change.
            let trial = repetition::trial_number(run, experiment).replace("repetition", "trial");
            suite.add_test_cases(cases(experiment, &trial, simulated));
        }
        report.add_test_suite(suite);
    }
    report.add_test_suites(crate::inspection::junit(run).filter(|_| run.exploration.is_none()));
    let is_search: bool = run.check.is_some() || run.exploration.is_some();
    report.add_test_suites(
        (!is_search && run.format > LAST_WITHOUT_VERDICT).then(|| verdict_suite(run, named("verdict"))),
    );
    let text = report.to_string()?;
    // The schema does not allow this attribute on the root.
    let text = text.replacen(&format!(" skipped=\"{}\"", report.skipped), "", 1);
    // XML forbids these two characters, in addition to the control characters that quick_junit removes.
    Ok(text.replace(['\u{fffe}', '\u{ffff}'], ""))
}

/// An empty suite with the run's properties, which began `delay` after the run.
fn suite(run: &RunResult, name: String, delay: Duration) -> TestSuite {
    let mut suite = TestSuite::new(name);
    for (name, value) in [
        ("run", run.run.clone()),
        ("recoup", run.recoup.clone()),
        ("started", run.started.clone()),
        ("seed", run.seed.to_string()),
        ("simulated", wording::simulated(run).to_string()),
        ("incomplete", run.incomplete.to_string()),
    ] {
        suite.add_property((name, value.as_str()));
    }
    for (number, cluster) in run.clusters.iter().enumerate() {
        suite.add_property((format!("cluster.{}", number + 1), wording::describe_cluster(cluster)));
    }
    suite.timestamp = run.started.parse().ok().and_then(|start: Rfc3339Timestamp| {
        Rfc3339Timestamp::new(start.timestamp().checked_add(delay).ok()?, start.offset()).ok()
    });
    suite
}

fn status_of(verdict: Verdict) -> TestCaseStatus {
    match verdict {
        Verdict::Pass => TestCaseStatus::success(),
        Verdict::Skipped => TestCaseStatus::skipped(),
        Verdict::Inconclusive => TestCaseStatus::non_success(NonSuccessKind::Error),
        Verdict::Fail => TestCaseStatus::non_success(NonSuccessKind::Failure),
    }
}

/// A suite with one case, which passes only if the exit code is 0. Its text says what was not tested.
fn verdict_suite(run: &RunResult, name: String) -> TestSuite {
    let mark: &str = if wording::simulated(run) { "SIMULATED: " } else { "" };
    let mut lines: Vec<String> = vec![format!("{mark}{}: {}", run.verdict, wording::counts(run))];
    lines.extend((!run.answers.is_empty()).then(|| crate::acceptance::conclusion(run)));
    lines.extend(run.availability.iter().map(crate::availability::conclusion));
    lines.extend(crate::untested::entries(run).iter().map(|entry| format!("Not tested: {entry}")));
    let mut status: TestCaseStatus =
        status_of(if run.verdict == Verdict::Skipped { Verdict::Inconclusive } else { run.verdict });
    status
        .set_message(lines[0].as_str())
        .set_type(run.verdict.to_string().to_lowercase())
        .set_description(lines.join("\n"));
    let mut case = TestCase::new("run", status);
    case.set_classname("verdict").set_time(Duration::ZERO).set_system_out(lines.join("\n"));
    let mut suite: TestSuite = suite(run, name, Duration::ZERO);
    suite.add_test_case(case);
    suite
}

struct Case<'a> {
    experiment: &'a ExperimentResult,
    name: &'a str,
    verdict: Verdict,
    detail: &'a str,
    measure: Option<&'a Measure>,
    limits: Vec<(&'static str, Duration)>,
    /// Additional lines for the case's output.
    observed: Vec<String>,
}

impl Case<'_> {
    fn write(self, trial: &str, simulated: bool) -> TestCase {
        // A failure in an inconclusive experiment cannot be attributed to the cluster.
        let is_inconclusive =
            self.experiment.verdict == Verdict::Inconclusive && self.verdict == Verdict::Fail;
        let verdict = if is_inconclusive { Verdict::Inconclusive } else { self.verdict };
        let mut status: TestCaseStatus = status_of(verdict);
        if verdict != Verdict::Pass {
            status.set_message(format!("{}{}", if simulated { "SIMULATED: " } else { "" }, self.detail));
        }
        if matches!(verdict, Verdict::Inconclusive | Verdict::Fail) {
            status.set_type(verdict.to_string().to_lowercase());
            let reasons = self.experiment.reason_texts().join("\n");
            status.set_description(if reasons.is_empty() { self.detail.to_owned() } else { reasons });
        }
        let mut case = TestCase::new(format!("{}{trial}", self.name), status);
        case.set_classname(self.experiment.id.as_str());
        let (time, measurements) = match self.measure {
            Some(Measure::Measured { value, low, high }) => {
                (value.0, vec![("seconds", value.0), ("seconds.low", low.0), ("seconds.high", high.0)])
            }
            Some(Measure::NotSeen { resolution }) => {
                (Duration::ZERO, vec![("seconds.shorter-than", resolution.0)])
            }
            Some(Measure::Censored { more_than }) => (more_than.0, vec![("seconds.more-than", more_than.0)]),
            Some(Measure::Unknown) | None => (Duration::ZERO, Vec::new()),
        };
        case.set_time(time);
        let detail = (!self.detail.is_empty()).then(|| format!("detail: {}\n", self.detail));
        let measurements = measurements.into_iter().chain(self.limits);
        let measurements =
            measurements.map(|(name, length)| format!("{name}: {:.3}\n", length.as_secs_f64()));
        let output: String = detail.into_iter().chain(measurements).chain(self.observed).collect();
        if !output.is_empty() {
            case.set_system_out(output);
        }
        case
    }
}

/// Returns the cases of one repetition of an experiment. Their names are unique, because CI tools identify
/// cases by name.
fn cases(experiment: &ExperimentResult, trial: &str, simulated: bool) -> Vec<TestCase> {
    let case = |name, verdict, detail| {
        let limits = Vec::new();
        let observed = Vec::new();
        Case { experiment, name, verdict, detail, measure: None, limits, observed }
    };
    let reasons = experiment.explanation();
    if experiment.verdict == Verdict::Skipped {
        return vec![case("experiment", Verdict::Skipped, &reasons).write(trial, simulated)];
    }
    let mut cases = Vec::new();
    let (effect, seen) = effect(experiment);
    // An observation has no faults.
    if !experiment.faults.is_empty() {
        cases.push(case("fault took effect", effect, &seen));
    }
    for one in experiment.milestones.iter().filter(|one| one.milestone.decides()) {
        let prediction = one.prediction.as_ref();
        let limits = [
            ("seconds.at-least", one.milestone.at_least),
            ("seconds.budget", one.budget()),
            ("seconds.predicted-low", prediction.map(|prediction| prediction.low)),
            ("seconds.predicted-high", prediction.map(|prediction| prediction.high)),
        ];
        let limits = limits.into_iter().filter_map(|(name, limit)| Some((name, limit?.0))).collect();
        let measure = Some(&one.measure);
        cases.push(Case { measure, limits, ..case(&one.milestone.name, one.verdict, &one.detail) });
    }
    for one in experiment.assertions.iter().chain(&experiment.invariants) {
        cases.push(Case { measure: one.measure.as_ref(), ..case(&one.name, one.verdict, &one.detail) });
    }
    let bystanders: Vec<&str> = experiment.bystanders.iter().map(|one| one.detail.as_str()).collect();
    let bystanders = bystanders.join("; ");
    if let Some(worst) = experiment.bystanders.iter().map(|one| one.verdict).max() {
        cases.push(case("bystanders", worst, &bystanders));
    }
    let coverage = crate::state::coverage(experiment).unwrap_or_default();
    if experiment.state.as_ref().is_some_and(|state| state.enforced || !state.violations.is_empty()) {
        let reasons = experiment.reasons.iter().filter(|reason| reason.kind() == ReasonKind::State);
        let verdict = reasons.map(|reason| reason.ground.verdict).max().unwrap_or(Verdict::Pass);
        let observed = vec![crate::state::text(experiment, "", 120, &mut Default::default())];
        cases.push(Case { observed, ..case("state", verdict, &coverage) });
    }
    // Some verdicts follow from none of these cases, for example if the cluster was unhealthy.
    let worst = cases.iter().map(|c| c.verdict).max().unwrap_or(Verdict::Pass);
    if cases.is_empty() || (experiment.verdict != Verdict::Pass && worst < experiment.verdict) {
        cases.push(case("experiment", experiment.verdict, &reasons));
    }
    let streams = Some(wording::declared_outages(experiment).join("; ")).filter(|all| !all.is_empty());
    let observed = [
        ("slower", distributions::slowdown(experiment)),
        ("metrics", metrics::summary(experiment)),
        ("streams", streams),
    ];
    let lines = observed.into_iter().filter_map(|(name, line)| Some(format!("{name}: {}\n", line?)));
    cases[0].observed.extend(lines);
    let mut cases: Vec<TestCase> = cases.into_iter().map(|c| c.write(trial, simulated)).collect();
    // Earlier attempts are reported as reruns with an error.
    for line in wording::earlier_attempts(experiment) {
        let mark = if simulated { "SIMULATED: " } else { "" };
        let mut rerun = TestRerun::new(NonSuccessKind::Error);
        rerun.set_type("inconclusive").set_message(format!("{mark}{line}"));
        cases[0].status.add_rerun(rerun);
    }
    cases
}

/// Whether every fault took effect, with the evidence.
fn effect(experiment: &ExperimentResult) -> (Verdict, String) {
    let evidence = experiment.faults.iter().flat_map(|fault| &fault.evidence);
    let (seen, missing): (Vec<_>, Vec<_>) = evidence.partition(|(_, effective, _)| *effective);
    let join = |list: Vec<&(String, bool, String)>| {
        list.iter().map(|(check, _, seen)| format!("{check}: {seen}")).collect::<Vec<_>>().join("; ")
    };
    match (seen.is_empty(), missing.is_empty()) {
        (_, false) => (Verdict::Inconclusive, join(missing)),
        (true, true) => (Verdict::Inconclusive, "there is no evidence that a fault took effect".into()),
        (false, true) => (Verdict::Pass, join(seen)),
    }
}
