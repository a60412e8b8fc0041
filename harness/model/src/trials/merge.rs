//! Merges runs, such as the parts of a suite that ran in separate processes or on several hosts.

use super::repetition::repetitions;
use crate::result::{Overhead, RunResult, Selection};

/// Adds the experiments that a parallel worker (`--jobs`) ran on another cluster. `folder` is the worker's
/// directory, relative to the run's directory.
pub fn add_worker_results(run: &mut RunResult, job: RunResult, folder: &str) {
    run.incomplete |= job.incomplete;
    run.clusters.extend(job.clusters);
    for mut experiment in job.experiments {
        if let Some(diagnostics) = &mut experiment.diagnostics {
            diagnostics.folder = format!("{folder}/{}", diagnostics.folder);
        }
        run.experiments.push(experiment);
    }
    run.experiments.sort_by_key(|experiment| experiment.started);
}

/// The merged results, in order; none without runs. The repetitions of each experiment are renumbered
/// consecutively. The judge must then conclude the result again.
pub fn merge(runs: Vec<RunResult>) -> Option<RunResult> {
    let number = runs.len();
    let mut runs = runs.into_iter();
    let mut merged = runs.next()?;
    if number > 1 {
        merged.run += &format!(" and {} more", number - 1);
        merged.shard = None;
    }
    for run in runs {
        merged.format = merged.format.max(run.format);
        merged.started = merged.started.min(run.started);
        merged.simulated |= run.simulated;
        merged.incomplete |= run.incomplete;
        merged.overhead = match (merged.overhead, run.overhead) {
            (Some(one), Some(other)) => Some(Overhead {
                cpu_permille: one.cpu_permille.max(other.cpu_permille),
                rss_kib: one.rss_kib.max(other.rss_kib),
            }),
            (one, other) => one.or(other),
        };
        let new = run.clusters.into_iter().filter(|cluster| !merged.clusters.contains(cluster));
        let new: Vec<_> = new.collect();
        merged.clusters.extend(new);
        merged.add_certificates(&run.certificates);
        if let Some(selection) = run.selection {
            let all: &mut Selection = merged.selection.get_or_insert_default();
            all.names.extend(selection.names);
            // The questions of one run must not hide the failures of another.
            if all.questions != selection.questions {
                all.questions.clear();
            }
        } else if let Some(all) = &mut merged.selection {
            all.questions.clear();
        }
        merged.inspections.extend(run.inspections);
        run.risks.into_iter().for_each(|risk| risk.add_to(&mut merged.risks));
        merged.coverage.extend(run.coverage);
        merged.experiments.extend(run.experiments);
        // The verdict of a check or a search must not hide the failures of a plain run.
        merged.check = merged.check.zip(run.check).map(|(mut one, other)| {
            one.merge(other);
            one
        });
        merged.exploration = merged.exploration.zip(run.exploration).map(|(mut one, other)| {
            one.merge(other);
            one
        });
    }
    for index in 0..merged.experiments.len() {
        let (before, rest) = merged.experiments.split_at_mut(index);
        let one = &mut rest[0];
        let earlier = before.iter().filter(|other| other.id == one.id);
        one.trial = u32::try_from(earlier.count()).unwrap_or(u32::MAX).saturating_add(1);
    }
    merged.repetitions = repetitions(&merged.experiments);
    Some(merged)
}
