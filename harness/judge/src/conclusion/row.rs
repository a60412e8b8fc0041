//! The results of the experiments that took the same nodes away.

use recoup_model::{
    cluster::function::ClusterFunction,
    result::{
        AssertionResult, ExperimentResult, Party, Reason, ReasonKind, Verdict,
        availability::{LossType, NodeLoss},
        coverage::OutagePhase,
    },
};

pub(super) struct RowResults<'r> {
    pub loss: NodeLoss,
    pub results: Vec<&'r ExperimentResult>,
}

impl<'r> RowResults<'r> {
    pub fn has(&self, experiment: &str) -> bool {
        self.results.iter().any(|result| result.id == experiment)
    }

    /// Whether a cell of this row covers a function in a phase of an experiment.
    pub fn covers(
        &self,
        cell: ClusterFunction,
        experiment: &str,
        function: ClusterFunction,
        phase: OutagePhase,
    ) -> bool {
        self.has(experiment) && cell == self.loss.cell_of(function, phase == OutagePhase::AfterUndo)
    }

    /// The worst assertion of a cell, with its verdict. The measurements of an invalid experiment prove nothing.
    pub fn worst(&self, cell: ClusterFunction) -> Option<(Verdict, &'r AssertionResult)> {
        let found = self.results.iter().flat_map(|result| {
            let own =
                result.assertions.iter().filter(move |assertion| self.belongs_to(cell, result, assertion));
            own.map(|assertion| match assertion.verdict {
                verdict if verdict == Verdict::Skipped || result.is_valid() => (verdict, assertion),
                _ => (Verdict::Inconclusive, assertion),
            })
        });
        found
            .max_by_key(|(verdict, assertion)| (*verdict != Verdict::Skipped, *verdict, assertion.duration()))
    }

    fn belongs_to(
        &self,
        cell: ClusterFunction,
        result: &ExperimentResult,
        assertion: &AssertionResult,
    ) -> bool {
        let (has_failed, is_after_undo) =
            (assertion.verdict == Verdict::Fail, assertion.kind() == ReasonKind::Recovers);
        let is_own: bool = assertion.function().is_some_and(|function| {
            // The time to rejoin is that of the cluster, and not of its applications.
            if function.is_of_user() {
                cell == function
            } else {
                cell == self.loss.cell_of(function, is_after_undo)
            }
        });
        let is_of_application = |reason: &Reason| {
            reason.ground.topic == assertion.topic && reason.ground.party == Some(Party::Application)
        };
        is_own
            || cell == ClusterFunction::Applications
                && has_failed
                && !is_after_undo
                && result.reasons.iter().any(is_of_application)
    }

    pub fn verdict(&self, cell: ClusterFunction) -> Verdict {
        self.worst(cell).map_or(Verdict::Skipped, |(verdict, _)| verdict)
    }

    /// The functions of the cluster itself that failed an assertion of this type.
    pub fn failed(&self, kind: ReasonKind) -> Vec<ClusterFunction> {
        let assertions =
            self.results.iter().filter(|result| result.is_valid()).flat_map(|result| &result.assertions);
        let failed =
            assertions.filter(|assertion| assertion.verdict == Verdict::Fail && assertion.kind() == kind);
        let mut functions: Vec<ClusterFunction> =
            failed.filter_map(AssertionResult::function).filter(|function| !function.is_of_user()).collect();
        // The application's own assertions count as its function.
        let is_own: bool = kind == ReasonKind::Available && self.loss.r#type != LossType::PowerCut;
        functions.extend(
            (is_own && self.verdict(ClusterFunction::Applications) == Verdict::Fail)
                .then_some(ClusterFunction::Applications),
        );
        functions.sort();
        functions.dedup();
        functions
    }

    /// Whether a node came back, but without its data. Any other failure of `rejoin` has a duration.
    pub fn has_lost_data(&self) -> bool {
        self.results.iter().flat_map(|result| &result.assertions).any(|assertion| {
            assertion.function() == Some(ClusterFunction::Rejoin)
                && assertion.verdict == Verdict::Fail
                && assertion.measure.is_none()
        })
    }

    pub fn has_passed(&self) -> bool {
        self.results.iter().all(|result| of_control_plane(result) == Verdict::Pass)
            && ClusterFunction::core().all(|function| self.verdict(function) == Verdict::Pass)
    }
}

/// Whether a reason is about the user's workloads, Services or load balancers.
pub(super) fn is_of_user(reason: &Reason) -> bool {
    matches!(reason.kind(), ReasonKind::Available | ReasonKind::Recovers | ReasonKind::Unmeasured)
        && ClusterFunction::from_key(&reason.ground.topic.subject).is_some_and(ClusterFunction::is_of_user)
}

/// The verdict of an experiment without the reasons that are [about the user's applications](is_of_user).
pub(super) fn of_control_plane(result: &ExperimentResult) -> Verdict {
    if !result.reasons.iter().any(is_of_user) {
        return result.verdict;
    }
    let others = result.reasons.iter().filter(|reason| !is_of_user(reason));
    others.map(|reason| reason.ground.verdict).fold(Verdict::Pass, Verdict::max)
}
