//! Finds the variations that trigger new types of requests. Only those add trials to the required set.

use std::{collections::BTreeSet, ops::Range, time::Duration};

use recoup_model::{
    faults::{ExerciseAction, Expectation},
    result::TrialSet,
    time::Span,
};

use super::{failure_reason, fields::FieldChange, requests::Requests, samples::patching, variations::Target};
use crate::{AppModel, ExperimentRun, TestEnvironment};

/// The verbs and resources that some actions make the application write.
#[derive(Clone, Debug, Default)]
pub(crate) struct WriteCoverage(BTreeSet<Write>);

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Write {
    operation: String,
    /// Operators handle an update with different code than a creation or deletion, even if they send the same
    /// request.
    follows_change: bool,
}

impl WriteCoverage {
    /// Whether `self` contains a write that `other` lacks.
    pub fn exceeds(&self, other: &WriteCoverage) -> bool {
        !self.0.is_subset(&other.0)
    }

    pub fn add(&mut self, other: WriteCoverage) {
        self.0.extend(other.0);
    }
}

/// The verb of the user's request.
pub(crate) fn verb_of(action: &ExerciseAction) -> &'static str {
    match action {
        ExerciseAction { patch: Some(_), .. } => "patch",
        ExerciseAction { delete: Some(_), .. } => "delete",
        _ => "create",
    }
}

impl AppModel {
    /// The writes of the learned exercise.
    pub(crate) fn reach(&self) -> WriteCoverage {
        let writes =
            self.behaviours().flat_map(|seen| &seen.exercised).filter(|request| request.kind.is_write());
        WriteCoverage(
            writes
                .map(|request| Write {
                    operation: request.kind.operation(),
                    follows_change: self.exercise[request.action].patch.is_some(),
                })
                .collect(),
        )
    }

    /// The writes in `range` of a run of `actions`. Whether a status is written often depends on timing, so that is omitted.
    pub(super) fn reach_in(
        &self,
        ran: &ExperimentRun,
        actions: &[ExerciseAction],
        range: Range<usize>,
    ) -> WriteCoverage {
        let requests = Requests::of([ran]);
        let reactions =
            self.workloads.iter().flat_map(|(workload, seen)| seen.reactions(workload, &requests));
        let writes = reactions.filter(|(action, exchange)| {
            range.contains(action) && exchange.request.is_write() && exchange.request.subresource != "status"
        });
        WriteCoverage(
            writes
                .map(|(action, exchange)| Write {
                    operation: exchange.request.kind(),
                    follows_change: actions[action].patch.is_some(),
                })
                .collect(),
        )
    }

    /// Estimates one reconciliation from the gaps between the first writes of each action.
    fn time_to_reconcile(&self) -> Duration {
        let actions = self
            .usual_writes
            .last()
            .into_iter()
            .flat_map(|run| (0..self.exercise.len()).map(|action| run.in_action(action)));
        let gaps =
            actions.flat_map(|writes| writes.windows(2).take(2).map(|pair| pair[1].sent.since(pair[0].sent)));
        (gaps.max().unwrap_or_default() * 5).clamp(Duration::from_millis(400), Duration::from_secs(4))
    }

    /// Applies and reverts each change in one quick run, and returns the set to which each belongs. If the run fails, the
    /// result has only the changes before the failure.
    pub(super) async fn survey<L: TestEnvironment>(
        &self,
        target: Target<'_>,
        changes: &[FieldChange],
        environment: &mut L,
    ) -> Result<Vec<TrialSet>, L::Error> {
        environment.say(&format!(
            "testing {} changes to {} to find those that trigger new API requests",
            changes.len(),
            target.object()
        ));
        let patches =
            changes.iter().flat_map(|change| [&change.new, &change.old].map(|value| change.patch(value)));
        let own = patches.map(|patch| ExerciseAction {
            expect: Some(Expectation::default()),
            ..patching(&target.object(), patch)
        });
        let all = target.variation("survey", String::new(), own.collect());
        let mut plan = self.exercising(&format!("learn/{}", all.name), all.actions.clone());
        plan.first_pass.iter_mut().for_each(|first_pass| first_pass.quiet = Span(self.time_to_reconcile()));
        let ran = environment.run(plan).await?;
        if failure_reason(&ran).is_some() || !target.is_copy {
            environment.reinstall("a sample was modified");
        }
        let done = ran.exercises().actions(1).count();
        let mut reached = WriteCoverage::default();
        let set_of = |start: usize| {
            let reach = self.reach_in(&ran, &all.actions, start..start + 2);
            let set = if reach.exceeds(&reached) { TrialSet::Required } else { TrialSet::Extended };
            reached.add(reach);
            set
        };
        let sets: Vec<TrialSet> =
            all.own.clone().step_by(2).take_while(|start| start + 2 <= done).map(set_of).collect();
        // Without any reaction, the application may just be slower than this run.
        Ok(if sets.contains(&TrialSet::Required) { sets } else { Vec::new() })
    }
}
