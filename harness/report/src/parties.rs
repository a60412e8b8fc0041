//! The table with a verdict each for the cluster and the application.

use recoup_model::{
    humanize,
    result::{ExperimentResult, RunResult, Verdict},
};

use crate::{repetition::Group, wording};

pub(crate) const COLUMNS: [&str; 4] = ["experiment", "cluster", "application", "first reason"];

/// The minimum width of the reason column in the terminal, however long the ids are.
const SHORTEST_REASON: usize = 30;

/// Whether the experiments ran with the user's application (`--app`).
pub(crate) fn has_app(run: &RunResult) -> bool {
    run.experiments.iter().any(|one| one.verdicts.is_some())
}

/// The worst verdicts of all repetitions, for the cluster and for the application.
pub(crate) fn verdicts(group: &Group) -> [Verdict; 2] {
    let of_trial = |trial: &ExperimentResult| match &trial.verdicts {
        Some(both) => [both.cluster, both.application],
        None if trial.never_began() => [trial.verdict; 2],
        None => [trial.verdict, Verdict::Skipped],
    };
    [0, 1].map(|party| {
        let all = group.trials.iter().map(|(_, trial)| of_trial(trial)[party]);
        all.filter(|verdict| *verdict != Verdict::Skipped).max().unwrap_or(Verdict::Skipped)
    })
}

/// The first reason for the worst verdict. Empty if both the cluster and the application passed.
pub(crate) fn reason(group: &Group) -> String {
    let reasons = group.worst.reasons.clone();
    match reasons.iter().find(|one| one.ground.verdict == group.worst.verdict).or(reasons.first()) {
        Some(reason) => wording::words(reason).to_owned(),
        None if verdicts(group)[1] == Verdict::Skipped => "the application was not checked".to_owned(),
        None => String::new(),
    }
}

/// The lines of the table as plain text, with reasons that are cut at `width`; none without an application.
pub(crate) fn lines(run: &RunResult, width: usize) -> Vec<String> {
    if !has_app(run) {
        return Vec::new();
    }
    let mut rows = vec![COLUMNS.map(str::to_owned)];
    rows.extend(Group::all(run).iter().map(|group| {
        let [cluster, application] = verdicts(group).map(|verdict| verdict.to_string());
        [group.worst.id.clone(), cluster, application, reason(group)]
    }));
    let [first, second, third] = [0, 1, 2].map(|column| {
        rows.iter().map(|row| row[column].chars().count() + 2).max().unwrap_or_default().min(width)
    });
    let room = width.saturating_sub(first + second + third).max(SHORTEST_REASON);
    let line = |[id, cluster, application, reason]: [String; 4]| {
        let reason = humanize::cut(reason, room);
        format!("{id:<first$}{cluster:<second$}{application:<third$}{reason}").trim_end().to_owned()
    };
    rows.into_iter().map(line).chain([String::new()]).collect()
}
