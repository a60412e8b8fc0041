//! The result of `recoup check`, for the terminal, for Markdown and for JUnit.

use quick_junit::{NonSuccessKind, TestCase, TestCaseStatus, TestSuite};
use recoup_model::{
    humanize::count,
    result::{
        CheckResult, CheckTrial, Finding, NextStep, RunResult, Severity, TrialOutcome, TrialSet, Verdict,
    },
    trials::repetition::group,
};

use crate::{
    text::{clean, escape, sentence, wrap_at},
    verdict::with_verdict,
    wording::{self, INCOMPLETE},
};

const WIDTH: usize = 120;
const INDENT: &str = "          ";
/// The maximum number of similar faults, or of inconclusive trials per outcome, that are listed individually.
const NAMED: usize = 2;
pub(crate) const WITHOUT_FAULT: &str = "without the fault";
pub(crate) const WITH_FAULT: &str = "with the fault";

/// How much a report says about a check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Detail {
    /// The findings, the advice, and everything that limits the verdict.
    Summary,
    /// Also the passed and skipped trials, and the learned behaviour.
    Full,
}

/// Summarizes the check, for example `shop has 2 findings, after 14 of 20 required trials in 9 min; 6 not
/// run`.
pub(crate) fn counts(check: &CheckResult) -> String {
    let accepted = check.findings.iter().filter(|finding| finding.accepted).count();
    let findings = match check.findings.len() - accepted {
        0 if check
            .with(TrialOutcome::Undecided)
            .chain(check.with(TrialOutcome::NotRepeated))
            .next()
            .is_some() =>
        {
            "no confirmed findings".to_owned()
        }
        0 => "no findings".to_owned(),
        number => count(number, "finding"),
    };
    let accepted = if accepted > 0 { format!(" and {accepted} accepted") } else { String::new() };
    let minutes = check.took.0.as_secs().div_ceil(60);
    if check.trials.is_empty() && check.findings.is_empty() {
        return format!(
            "the check of {} stopped before its first trial, after {minutes} min",
            check.application
        );
    }
    let (measured, required) = check.coverage();
    let extended = match check.measured() - measured {
        0 => String::new(),
        number => format!(" and {}", count(number, "extended trial")),
    };
    let mut text = format!(
        "{} has {findings}{accepted}, after {measured} of {}{extended} in {minutes} min",
        check.application,
        count(required, "required trial")
    );
    let untried = check.missing().count();
    let flaky = check.with(TrialOutcome::NotRepeated).count();
    for (number, words) in [(flaky, "flaky"), (check.open(), "without a result"), (untried, "not run")] {
        if number > 0 {
            text += &format!("; {number} {words}");
        }
    }
    text
}

/// Whether the check has no failure, but has run only some of its required trials.
pub(crate) fn is_partial(run: &RunResult, check: &CheckResult) -> bool {
    let is_shard = run.shard.is_some_and(|shard| shard.of > 1);
    run.verdict == Verdict::Pass && (is_shard || check.missing().next().is_some())
}

/// The verdict in one word. PARTIAL has the exit code of PASS.
pub(crate) fn verdict_word(run: &RunResult) -> String {
    if run.check.as_ref().is_some_and(|check| is_partial(run, check)) {
        "PARTIAL".to_owned()
    } else {
        run.verdict.to_string()
    }
}

/// The similar faults of a finding, as a sentence.
pub(crate) fn also(finding: &Finding) -> Option<String> {
    let mut named: Vec<String> = finding.also.iter().take(NAMED).cloned().collect();
    named.extend((finding.also.len() > NAMED).then(|| count(finding.also.len() - NAMED, "more fault")));
    (!named.is_empty())
        .then(|| format!("The same symptom was seen once after {}.", named.join(", and after ")))
}

/// The other names of a finding, as a sentence.
pub(crate) fn other_names(finding: &Finding) -> Option<String> {
    (!finding.other_names.is_empty())
        .then(|| format!("This finding includes {}.", finding.other_names.join(", ")))
}

/// The numbered steps of a finding, or its evidence if it has none.
fn story(finding: &Finding) -> Vec<String> {
    if finding.steps.is_empty() {
        return vec![format!("Evidence: {}.", finding.evidence)];
    }
    (1..).zip(&finding.steps).map(|(number, step): (u32, _)| format!("{number}. {step}")).collect()
}

/// The name of a finding with its severity.
pub(crate) fn heading(finding: &Finding) -> String {
    let severity = match finding.severity {
        Some(Severity::High) => " (high severity)",
        Some(Severity::Medium) => " (medium severity)",
        Some(Severity::Low) => " (low severity)",
        None => "",
    };
    format!("{}{severity}", finding.name)
}

/// The suggested fix, as a sentence.
pub(crate) fn fix(finding: &Finding) -> Option<String> {
    (!finding.fix.is_empty()).then(|| format!("Suggested fix: {}", finding.fix))
}

/// Formats the writes of a finding in two columns, followed by its log lines, for a monospace font.
fn details(finding: &Finding) -> Vec<String> {
    let lengths = finding.writes.iter().map(|pair| pair.without_fault.chars().count());
    let width = lengths.fold(WITHOUT_FAULT.len(), usize::max).min(WIDTH);
    let row = |left: &str, right: &str| format!("  {left:<width$} | {right}").trim_end().to_owned();
    let mut lines = Vec::new();
    for of_action in finding.writes.chunk_by(|pair, next| pair.action == next.action) {
        lines.push(format!("API writes after {}:", of_action[0].action));
        lines.push(row(WITHOUT_FAULT, WITH_FAULT));
        lines.extend(of_action.iter().map(|pair| row(&pair.without_fault, &pair.with_fault)));
    }
    if !finding.log.is_empty() {
        lines.push("Application log:".to_owned());
        lines.extend(finding.log.iter().map(|line| format!("  {line}")));
    }
    lines.iter().map(|line| clean(line).replace('\n', " ")).collect()
}

/// Counts trials by fault type, for example `drains, watch errors (3)`.
fn by_group<'c>(trials: impl Iterator<Item = &'c CheckTrial>) -> Option<String> {
    let word = |(name, all): (&str, Vec<()>)| {
        if all.len() == 1 { name.to_owned() } else { format!("{name} ({})", all.len()) }
    };
    let groups: Vec<String> =
        group(trials.map(|trial| (trial.fault_type(), ()))).into_iter().map(word).collect();
    (!groups.is_empty()).then(|| groups.join(", "))
}

/// Returns everything except the findings, as labels with sentences.
pub(crate) fn notes(check: &CheckResult, detail: Detail) -> Vec<(&'static str, String)> {
    let mut all = Vec::from_iter(check.problem.iter().map(|problem| ("Stopped", sentence(problem))));
    all.extend(check.inconclusive_reasons.iter().map(|reason| ("Problem", sentence(reason))));
    all.extend(check.last_errors.iter().map(|line| ("Log", line.clone())));
    all.extend(check.caveats.iter().map(|caveat| ("Caveat", sentence(caveat))));
    for (label, outcome) in [
        ("Undecided", TrialOutcome::Undecided),
        ("Flaky", TrialOutcome::NotRepeated),
        ("No result", TrialOutcome::Unmeasured),
    ] {
        let lines = check
            .with(outcome)
            .map(|trial| (label, sentence(&format!("after {}: {}", trial.fault, trial.detail))));
        let lines: Vec<_> = lines.collect();
        let more =
            (lines.len() > NAMED).then(|| (label, format!("{} more; see report.html.", lines.len() - NAMED)));
        all.extend(lines.into_iter().take(NAMED).chain(more));
    }
    for (why, trials) in by_skip_reason(check.missing()) {
        let number = count(trials.len(), "required trial");
        let types = by_group(trials.into_iter()).filter(|_| detail == Detail::Full);
        let types = types.map(|types| format!(": {types}")).unwrap_or_default();
        all.push(("Not run", sentence(&format!("{number}, because {why}{types}"))));
    }
    all.extend(check.advice.iter().map(|advice| ("Advice", format!("{advice}."))));
    if detail == Detail::Full {
        all.extend(coverage_notes(check));
    }
    all
}

/// Groups trials that did not run by their reason, which is a clause that follows "because".
fn by_skip_reason<'c>(trials: impl Iterator<Item = &'c CheckTrial>) -> Vec<(&'c str, Vec<&'c CheckTrial>)> {
    group(trials.map(|trial| {
        let why = if trial.detail.is_empty() {
            "the time limit (--for) was reached"
        } else {
            trial.detail.as_str()
        };
        (why, trial)
    }))
}

/// Returns the notes that do not affect the verdict: what passed, what was not needed, and what was learned.
fn coverage_notes(check: &CheckResult) -> Vec<(&'static str, String)> {
    let passed = by_group(check.with(TrialOutcome::Passed));
    let mut all = Vec::from_iter(passed.map(|types| ("Passed", sentence(&types))));
    let not_run = |set: TrialSet| check.with(TrialOutcome::NotTried).filter(move |trial| trial.set == set);
    for (why, trials) in by_skip_reason(not_run(TrialSet::Inapplicable)) {
        let types = by_group(trials.into_iter()).unwrap_or_default();
        all.push(("Skipped", sentence(&format!("{types}, because {why}"))));
    }
    let extended = not_run(TrialSet::Extended).count();
    if extended > 0 {
        let trials = count(extended, "more trial");
        all.push(("Extended", format!("{trials} can run with a longer --for. A PASS does not need them.")));
    }
    for (rule, number) in &check.pruned {
        all.push(("Redundant", format!("{}, because {rule}.", count(*number, "more fault"))));
    }
    let learned = check.learned.iter().filter(|fact| !check.caveats.contains(fact));
    all.extend(learned.map(|fact| ("Learned", format!("{fact}."))));
    all
}

/// What to do after a check that did not fully pass. The command may be empty.
fn next_step(run: &RunResult, check: &CheckResult) -> Option<NextStep> {
    if check.next.is_some() && run.verdict == Verdict::Inconclusive {
        return check.next.clone();
    }
    let purpose = if run.verdict == Verdict::Fail {
        "Reproduce each finding with its command, and fix it. To accept a finding instead, list its \
         names under `spec.accepted` in the Application file, and check that file."
    } else if !is_partial(run, check) {
        return None;
    } else if check.missing().any(|trial| trial.detail.is_empty()) {
        "To run all required trials, repeat the check without --for, or with a longer time."
    } else if check.narrowed && check.missing().next().is_some() {
        "To run all required trials, repeat the check without --only."
    } else if check.missing().next().is_some() {
        "For a complete verdict, resolve the reasons under `Not run`, and repeat the check."
    } else {
        "For a complete verdict, run the other shards and merge their results."
    };
    Some(NextStep { purpose: purpose.to_owned(), command: String::new() })
}

fn label(finding: &Finding) -> &'static str {
    if finding.accepted { "Accepted" } else { "FINDING" }
}

/// The text for stdout.
pub(crate) fn terminal(run: &RunResult, check: &CheckResult, detail: Detail) -> String {
    let labelled =
        |label: &str, text: &str| format!("{label:<10}{}", &wrap_at(text, INDENT, WIDTH)[INDENT.len()..]);
    let mut out = String::new();
    for finding in &check.findings {
        out += &labelled(label(finding), &heading(finding));
        let texts = [finding.sentence.clone()]
            .into_iter()
            .chain(story(finding))
            .chain(also(finding))
            .chain(other_names(finding));
        out.extend(texts.map(|text| wrap_at(&text, INDENT, WIDTH)));
        out.extend(details(finding).iter().map(|line| format!("{INDENT}{line}\n")));
        out.extend(fix(finding).map(|text| wrap_at(&text, INDENT, WIDTH)));
        out.extend(
            (!finding.replay.is_empty())
                .then(|| format!("{INDENT}To reproduce:\n{INDENT}{}\n", clean(&finding.replay))),
        );
        out.push('\n');
    }
    out.extend(notes(check, detail).iter().map(|(label, text)| labelled(label, text)));
    if !check.file.is_empty() {
        out += &labelled("Settings", "To change what is tested, edit and check the Application file:");
        out += &format!("{INDENT}{}\n", clean(&check.file));
    }
    if detail == Detail::Summary && !check.trials.is_empty() {
        out += &labelled("Details", "report.html and --verbose list the passed and skipped trials.");
    }
    let mut next = String::new();
    if let Some(step) = next_step(run, check) {
        next += &labelled("Next", &step.purpose);
        next.extend((!step.command.is_empty()).then(|| format!("{INDENT}{}\n", clean(&step.command))));
    }
    out.extend(run.incomplete.then(|| format!("{INCOMPLETE}\n")));
    let shard = run.shard.map(|shard| format!(" (shard {shard})")).unwrap_or_default();
    out.push('\n');
    with_verdict(&out, &next, &format!("{}: {}{shard}\n", verdict_word(run), clean(&counts(check))))
}

/// The body of `summary.md`.
pub(crate) fn markdown(run: &RunResult, check: &CheckResult) -> String {
    let verdict = run.verdict;
    let incomplete = if run.incomplete { format!(" **{INCOMPLETE}**") } else { String::new() };
    let mut out = format!(
        "## recoup: {} {}\n\n{}.{incomplete}\n\n",
        wording::sign(if is_partial(run, check) { Verdict::Skipped } else { verdict }),
        verdict_word(run),
        escape(&counts(check))
    );
    if let Some(NextStep { purpose, command }) = next_step(run, check) {
        out += &format!("**Next:** {}\n\n", escape(&format!("{purpose} {command}")).trim_end());
    }
    for finding in &check.findings {
        let accepted = if finding.accepted { " (accepted)" } else { "" };
        out += &format!("### {}{accepted}\n\n{}\n\n", escape(&heading(finding)), escape(&finding.sentence));
        let details: String = details(finding).iter().map(|line| format!("    {line}\n")).collect();
        if !details.is_empty() {
            out += &format!("{details}\n");
        }
        out.extend(finding.steps.iter().map(|step| format!("1. {}\n", escape(step))));
        let replay = (!finding.replay.is_empty()).then(|| format!("To reproduce: {}", finding.replay));
        let lines = [format!("Evidence: {}.", finding.evidence)]
            .into_iter()
            .chain(also(finding))
            .chain(other_names(finding))
            .chain(fix(finding))
            .chain(replay);
        out.extend(lines.map(|line| format!("- {}\n", escape(&line))));
        out.push('\n');
    }
    out.extend(
        notes(check, Detail::Summary)
            .iter()
            .map(|(label, text)| format!("**{label}:** {}\n\n", escape(text))),
    );
    if !check.trials.is_empty() {
        out += "report.html lists the passed and skipped trials.\n";
    }
    out
}

/// Returns a test case for each finding and each other trial. Only cases that affect the verdict are failures
/// or errors.
pub(crate) fn junit(run: &RunResult, check: &CheckResult) -> TestSuite {
    let mut suite = TestSuite::new(format!("check {}", check.application));
    let mut add = |name: &str, mut status: TestCaseStatus, message: &str| {
        status.set_message(message);
        let mut case = TestCase::new(name, status);
        case.set_classname(check.application.as_str());
        suite.add_test_case(case);
    };
    let error = || TestCaseStatus::non_success(NonSuccessKind::Error);
    for finding in &check.findings {
        let mut status = if finding.accepted {
            TestCaseStatus::skipped()
        } else {
            TestCaseStatus::non_success(NonSuccessKind::Failure)
        };
        status.set_description(format!("{}\n{}", story(finding).join("\n"), finding.replay));
        add(&finding.name, status, &finding.sentence);
    }
    for trial in &check.trials {
        match trial.outcome {
            TrialOutcome::Failed => {}
            TrialOutcome::NotTried if trial.set == TrialSet::Extended => {
                add(&trial.id, TestCaseStatus::skipped(), "in the extended set")
            }
            TrialOutcome::Passed => add(&trial.id, TestCaseStatus::success(), ""),
            TrialOutcome::Undecided | TrialOutcome::Unmeasured | TrialOutcome::NotRepeated => {
                add(&trial.id, error(), &trial.detail)
            }
            TrialOutcome::NotTried => {
                add(
                    &trial.id,
                    TestCaseStatus::skipped(),
                    if trial.detail.is_empty() { "the time limit was reached" } else { &trial.detail },
                );
            }
        }
    }
    if run.verdict == Verdict::Inconclusive {
        add(
            "check",
            error(),
            check
                .problem
                .as_ref()
                .or(check.inconclusive_reasons.first())
                .map_or("some trials were flaky or had no result", String::as_str),
        );
    }
    suite.set_time(check.took.0);
    suite
}

#[cfg(test)]
mod tests {
    use super::*;

    fn partial_check() -> (RunResult, CheckResult) {
        let trial = |set: TrialSet, outcome: TrialOutcome| CheckTrial {
            id: "check/a".to_owned(),
            group: "outdated lists".to_owned(),
            fault: "a restart".to_owned(),
            request: String::new(),
            set,
            outcome,
            detail: String::new(),
        };
        let check = CheckResult {
            learned: vec!["shop watches 2 resources".to_owned()],
            caveats: vec!["the pods were simulated".to_owned()],
            pruned: [("it is a duplicate".to_owned(), 1)].into(),
            trials: vec![
                trial(TrialSet::Required, TrialOutcome::Passed),
                trial(TrialSet::Required, TrialOutcome::NotTried),
                trial(TrialSet::Extended, TrialOutcome::NotTried),
                trial(TrialSet::Inapplicable, TrialOutcome::NotTried),
            ],
            ..CheckResult::default()
        };
        (RunResult { verdict: Verdict::Pass, check: Some(check.clone()), ..RunResult::default() }, check)
    }

    #[test]
    fn a_summary_shows_what_limits_the_verdict_and_omits_the_other_lists() {
        let (run, check) = partial_check();
        let full = terminal(&run, &check, Detail::Full);
        for summary in [terminal(&run, &check, Detail::Summary), markdown(&run, &check)] {
            for shown in ["Next", "Caveat", "1 required trial, because the time limit"] {
                assert!(summary.contains(shown), "{shown}: {summary}");
            }
            for omitted in ["Passed", "Skipped", "Extended", "Redundant", "Learned", "stale caches"] {
                assert!(full.contains(omitted) && !summary.contains(omitted), "{omitted}: {summary}");
            }
        }
    }

    #[test]
    fn the_verdict_is_last_in_a_terminal_and_first_in_markdown() {
        let (run, check) = partial_check();
        let text = terminal(&run, &check, Detail::Summary);
        assert!(text.lines().next_back().unwrap().starts_with("PARTIAL: "), "{text}");
        assert_eq!(text.matches("PARTIAL").count(), 1);
        let text = markdown(&run, &check);
        assert!(["PARTIAL", "Next", "Caveat"].map(|word| text.find(word).unwrap()).is_sorted(), "{text}");
    }
}
