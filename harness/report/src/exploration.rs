//! The result of `recoup explore` as text, Markdown, JUnit and HTML.

use maud::{Markup, html};
use quick_junit::{NonSuccessKind, TestCase, TestCaseStatus, TestSuite};
use recoup_model::{
    humanize::count,
    result::{ExperimentResult, ExplorationFinding, ExplorationResult, RunResult, TrialOutcome, Verdict},
    trials::repetition::group,
};

use crate::{
    html::tables::chip,
    text::{clean, escape, sentence, wrap_at},
    wording::{self, INCOMPLETE},
};

const WIDTH: usize = 120;
/// The number of inconclusive runs that are listed, in addition to those that found something.
const LISTED: usize = 3;

/// For example `2 findings in 80 scenarios (3 inconclusive); 310 of 1500 combinations covered`.
pub(crate) fn counts(search: &ExplorationResult) -> String {
    let findings = count(search.findings.len(), "finding");
    let trials = match (search.trials.len(), search.scenarios) {
        (0, _) => String::new(),
        (_, 0) => return format!("{findings} in {}", search.required_trials()),
        _ => format!("{} and ", search.required_trials()),
    };
    let inconclusive = if search.inconclusive > 0 {
        format!(" ({} inconclusive)", search.inconclusive)
    } else {
        String::new()
    };
    format!(
        "{findings} in {trials}{}{inconclusive}; {}",
        count(search.scenarios as usize, "scenario"),
        search.coverage()
    )
}

fn heading(finding: &ExplorationFinding) -> String {
    format!("{} on Kubernetes {}", finding.name, finding.kubernetes)
}

fn description(finding: &ExplorationFinding) -> String {
    let known = finding.known_issue.as_ref().map(|issue| format!(" This is a known issue: {}", issue.link));
    format!("{}. {}{}", finding.message, finding.evidence(), known.unwrap_or_default())
}

/// The scenario and the files of a finding. The lines must not be wrapped.
fn details(finding: &ExplorationFinding) -> Vec<String> {
    let mut lines = vec![format!("Canaries: {}", finding.canaries.join(", "))];
    lines.extend((1..).zip(&finding.steps).map(|(number, step): (u32, _)| format!("{number}. {step}")));
    lines.extend([format!("Replay: {}", finding.replay), format!("Bug report: {}", finding.report)]);
    lines.iter().map(|line| clean(line)).collect()
}

/// Everything that is not a finding: tolerated violations, inconclusive runs and errors.
fn notes(run: &RunResult, search: &ExplorationResult) -> Vec<String> {
    let tolerated = run.experiments.iter().flat_map(ExperimentResult::violations).filter(|one| !one.fails);
    let tolerated = group(tolerated.map(|one| (crate::state::heading(one), ())));
    let mut notes: Vec<String> = tolerated
        .iter()
        .map(|(heading, runs)| format!("{heading} (in {})", count(runs.len(), "run")))
        .collect();
    let inconclusive = run.experiments.iter().filter(|one| one.verdict == Verdict::Inconclusive);
    let mut omitted: usize = 0;
    for (index, experiment) in inconclusive.enumerate() {
        match experiment.findings().next().or(experiment.reasons.first().filter(|_| index < LISTED)) {
            Some(reason) => notes.push(format!("INCONCLUSIVE {}: {}", experiment.id, reason.text)),
            None => omitted += 1,
        }
    }
    notes.extend(
        (omitted > 0).then(|| format!("See results.json for {}.", count(omitted, "more inconclusive run"))),
    );
    notes.extend(trial_notes(search));
    notes.extend(search.error.iter().map(|error| format!("The search is incomplete: {error}")));
    if search.scenarios == 0 && search.trials.is_empty() && search.error.is_none() && !run.incomplete {
        notes.push("The time limit was reached before the first scenario. Use a longer --for.".to_owned());
    }
    notes.extend(run.incomplete.then(|| INCOMPLETE.to_owned()));
    notes
}

/// The trials that showed a known issue, and those that have neither passed nor led to a finding.
fn trial_notes(search: &ExplorationResult) -> Vec<String> {
    let known = search.with(TrialOutcome::Passed).filter(|trial| !trial.detail.is_empty());
    let known = group(known.map(|trial| (&trial.detail, ())));
    let mut notes = Vec::from_iter(
        known.iter().map(|(issue, trials)| format!("{issue} (in {})", count(trials.len(), "trial"))),
    );
    for (outcome, heading) in [
        (TrialOutcome::Undecided, "UNCONFIRMED"),
        (TrialOutcome::NotRepeated, "NOT REPRODUCED ALONE"),
        (TrialOutcome::Unmeasured, "NO RESULT"),
    ] {
        let trials = Vec::from_iter(search.with(outcome));
        notes.extend(
            trials.iter().take(LISTED).map(|trial| format!("{heading} {}: {}", trial.fault, trial.detail)),
        );
        notes.extend(
            (trials.len() > LISTED).then(|| {
                format!("See results.json for {}.", count(trials.len() - LISTED, "more such trial"))
            }),
        );
    }
    if search.with(TrialOutcome::NotTried).any(|trial| trial.detail.is_empty()) {
        notes.push("The complete pass did not finish, and may have more trials than it has learned so far. Use a longer --for, or --shard.".to_owned());
    }
    notes
}

/// The text for stdout.
pub(crate) fn terminal(run: &RunResult, search: &ExplorationResult) -> String {
    let mut out = String::new();
    for finding in &search.findings {
        out +=
            &format!("FINDING {}\n{}", clean(&heading(finding)), wrap_at(&description(finding), "  ", WIDTH));
        out.extend(details(finding).iter().map(|line| format!("  {line}\n")));
        out.push('\n');
    }
    out.extend(notes(run, search).iter().map(|note| wrap_at(note, "  ", WIDTH).trim_start().to_owned()));
    format!("{out}{}: {}\n", run.verdict, counts(search))
}

/// The body of `summary.md`.
pub(crate) fn markdown(run: &RunResult, search: &ExplorationResult) -> String {
    let verdict = run.verdict;
    let mut out = format!("## recoup: {} {verdict}\n\n{}.\n\n", wording::sign(verdict), counts(search));
    for finding in &search.findings {
        out += &format!("### {}\n\n{}\n\n", escape(&heading(finding)), escape(&description(finding)));
        out.extend(details(finding).iter().map(|line| format!("    {line}\n")));
        out.push('\n');
    }
    out + &notes(run, search).iter().map(|note| format!("{}\n\n", escape(note))).collect::<String>()
}

/// A failed test case for each finding, or one case for a search without findings.
pub(crate) fn junit(run: &RunResult, search: &ExplorationResult) -> TestSuite {
    let mut suite = TestSuite::new("explore");
    let mut add = |name: String, mut status: TestCaseStatus, message: String, lines: Vec<String>| {
        status.set_message(message).set_description(lines.join("\n"));
        let mut case = TestCase::new(name, status);
        case.set_classname("explore");
        suite.add_test_case(case);
    };
    for finding in &search.findings {
        add(
            heading(finding),
            TestCaseStatus::non_success(NonSuccessKind::Failure),
            description(finding),
            details(finding),
        );
    }
    if search.findings.is_empty() {
        let status = match run.verdict {
            Verdict::Pass => TestCaseStatus::success(),
            _ => TestCaseStatus::non_success(NonSuccessKind::Error),
        };
        add("search".to_owned(), status, counts(search), notes(run, search));
    }
    suite.set_time(search.search_time.0.saturating_add(search.investigation_time.0));
    suite
}

/// The indices of the experiments that get a timeline in the HTML report: one for each finding.
pub(crate) fn detailed(run: &RunResult, search: &ExplorationResult) -> std::collections::BTreeSet<usize> {
    let shows = |one: &ExperimentResult, finding: &ExplorationFinding| {
        one.id == finding.experiment
            && one.reasons.iter().any(|reason| reason.text.ends_with(&finding.message))
    };
    search
        .findings
        .iter()
        .filter_map(|finding| run.experiments.iter().rposition(|one| shows(one, finding)))
        .collect()
}

/// The first screen of the HTML report.
pub(crate) fn html(run: &RunResult, search: &ExplorationResult) -> Markup {
    html! {
        header { h1 { (chip(run.verdict)) " " (sentence(&counts(search))) } }
        @for finding in &search.findings {
            h2 { (heading(finding)) }
            p { (description(finding)) " Its timeline is below, under " code { (finding.experiment) } "." }
            div.log { @for line in details(finding) { div { (line) } } }
        }
        @for note in notes(run, search) { p.note { (note) } }
    }
}
