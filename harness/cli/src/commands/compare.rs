//! `recoup compare`: compares two recorded runs.

use std::path::Path;

use anyhow::Result;
use recoup_model::{
    result::{ExperimentResult, Measure, RunResult, Verdict},
    stats::{ALPHA, fisher::fisher},
    trials::{
        compare::{self, Comparison, Finding, Pair},
        repetition::by_id,
        simulated,
    },
};
use recoup_report::{comparison_json, comparison_markdown, comparison_terminal};

use crate::{
    args::{self, ComparisonFormat},
    exit::Exit,
    input::records::{find_run, read},
    output::{print, tell},
};

pub fn compare(args: &args::Compare) -> Result<Exit> {
    let results =
        |run: &Path| -> Result<RunResult> { Ok(read(&find_run(&args.runs.dir, run)?, false)?.recorded) };
    let before = results(&args.before)?;
    let after = results(&args.after)?;
    let comparison = compare::compare(&before, &after);
    print(&match args.output {
        ComparisonFormat::Json => comparison_json(&comparison)?,
        ComparisonFormat::Text => comparison_terminal(&comparison),
        ComparisonFormat::Markdown => comparison_markdown(&comparison),
    })?;
    if !args.fail_on_slower {
        return Ok(Exit::Passed);
    }
    if comparison.slower() {
        return Ok(Exit::Failed);
    }
    let unseen = blind_spots(&before, &after, &comparison);
    unseen.iter().for_each(|why| tell(&format!("inconclusive: {why}")));
    Ok(if unseen.is_empty() { Exit::Passed } else { Exit::Inconclusive })
}

/// The reasons why the comparison might miss a regression in the later run.
fn blind_spots(before: &RunResult, after: &RunResult, comparison: &Comparison) -> Vec<String> {
    let has_verdict = |one: &ExperimentResult| matches!(one.verdict, Verdict::Pass | Verdict::Fail);
    let of_runs = [
        (before == after, "a run is compared with itself"),
        (simulated(before) != simulated(after), "only one of the runs is simulated"),
        (before.incomplete || after.incomplete, "one of the runs is incomplete"),
        (!before.experiments.iter().any(has_verdict), "no experiment of the earlier run has a verdict"),
    ];
    let mut found: Vec<String> =
        of_runs.iter().filter(|(applies, _)| *applies).map(|(_, why)| (*why).to_owned()).collect();
    for (id, trials) in by_id(&before.experiments) {
        let pair = comparison.experiments.iter().find(|pair| pair.id == id);
        let was_skipped = trials.iter().all(|trial| trial.verdict == Verdict::Skipped);
        let why = match pair {
            _ if was_skipped => None,
            None => Some("the later run does not contain this experiment".to_owned()),
            Some(pair) => blind_spot(pair, &trials, comparison.tests),
        };
        found.extend(why.map(|why| format!("{id}: {why}")));
    }
    found
}

/// Why the comparison might miss a regression in one experiment. `before` has its repetitions in the earlier
/// run.
fn blind_spot(pair: &Pair, before: &[&ExperimentResult], tests: u32) -> Option<String> {
    let [old, new] = [pair.verdicts.before, pair.verdicts.after].map(|all| u64::from(all.pass + all.fail));
    if old == 0 || new == 0 {
        return Some("one of the runs has no verdict for this experiment".to_owned());
    }
    // The largest possible difference: every repetition passed before, and every one fails now.
    let too_few = fisher((old, 0), (0, new)) * f64::from(tests) >= ALPHA;
    if too_few || pair.milestones.iter().any(|one| one.slower_is_worse && one.finding == Finding::TooFew) {
        return Some("there are too few repetitions to detect a difference; increase --repeat".to_owned());
    }
    let mut measured = before.iter().flat_map(|trial| &trial.milestones);
    let omitted = measured.find(|one| {
        let is_compared = pair.milestones.iter().any(|change| change.name == one.milestone.name);
        one.milestone.decides() && matches!(one.measure, Measure::Measured { .. }) && !is_compared
    });
    omitted.map(|one| format!("{} was not compared", one.milestone.name))
}
