//! Groups the failed functions of a cluster by their causes.

use recoup_model::{
    cluster::function::ClusterFunction::{self, AddOns, Webhooks},
    result::{
        AssertionResult, ExperimentResult, ReasonKind, Verdict,
        availability::{Clue, Explanation, FunctionFailure, LossType, Origin},
        coverage::{FunctionOutage, OutagePhase, RiskResult, RiskStatus},
    },
    trials::repetition::{distinct, group},
};

use super::{availability::ClusterResults, lost_api, row::RowResults};

/// The number of quoted components for one cause.
const COMPONENTS: usize = 3;

impl<'r> ClusterResults<'r> {
    /// The causes in the order of their severity, with the confirmed risks first.
    pub fn causes(&self) -> Vec<Explanation> {
        let confirmed = self.risks.iter().filter(|risk| {
            risk.status == RiskStatus::Confirmed && !risk.is_tolerated() && !risk.risk.is_of_workload()
        });
        let rank = |cause: &Explanation| {
            cause.failures.iter().map(|failure| failure.function.properties().severity_rank).min()
        };
        let mut all: Vec<Explanation> = confirmed.map(|risk| self.of_risk(risk)).collect();
        all.sort_by_key(rank);
        let mut others: Vec<Explanation> = self.unexplained(&all);
        others.sort_by_key(rank);
        // A component that a risk already accounts for would look like the cause of another failure.
        for other in &mut others {
            other
                .components
                .retain(|component| all.iter().all(|cause| !cause.components.contains(component)));
        }
        all.extend(others);
        all
    }

    fn of_risk(&self, result: &RiskResult) -> Explanation {
        let failures = result.outages.iter().map(|outage| FunctionFailure {
            experiment: outage.experiment.clone(),
            function: outage.function,
            phase: outage.phase,
        });
        let failures: Vec<FunctionFailure> = failures.collect();
        // The function that the risk names first has the most specific error.
        let direct: Option<&FunctionFailure> = failures.iter().min_by_key(|failure| {
            result.risk.predicted().iter().position(|own| *own == failure.function).unwrap_or(usize::MAX)
        });
        Explanation {
            origin: Origin::Risk { result: Box::new(result.clone()) },
            error: direct.and_then(|failure| self.assertion(failure)?.error.clone()),
            components: self.components(failures.first()),
            failures,
        }
    }

    fn failed_result(&self, experiment: &str) -> Option<&'r ExperimentResult> {
        let mut results = self.rows.iter().flat_map(|row| &row.results).copied();
        results.find(|result| result.id == experiment && result.verdict == Verdict::Fail)
    }

    fn assertion(&self, failure: &FunctionFailure) -> Option<&'r AssertionResult> {
        self.failed_result(&failure.experiment)?.assertions.iter().find(|assertion| {
            assertion.verdict == Verdict::Fail
                && assertion.function() == Some(failure.function)
                && (assertion.kind() == ReasonKind::Recovers) == (failure.phase == OutagePhase::AfterUndo)
        })
    }

    /// The components that were down or stuck in the experiment of a failure.
    fn components(&self, failure: Option<&FunctionFailure>) -> Vec<String> {
        let Some(result) = failure.and_then(|failure| self.failed_result(&failure.experiment)) else {
            return Vec::new();
        };
        // Results without judged risks have their likely causes here.
        let risks: usize =
            result.cures.iter().filter(|fix| fix.risk.is_some() && !self.risks.is_empty()).count();
        result.causes().into_iter().skip(risks).take(COMPONENTS).collect()
    }

    /// A cause for each failed function that is neither explained, nor a consequence of another failed function.
    fn unexplained(&self, explained: &[Explanation]) -> Vec<Explanation> {
        let mut by_cause: Vec<(ClusterFunction, FunctionFailure)> = Vec::new();
        for (row, result) in
            self.rows.iter().flat_map(|row| row.results.iter().map(move |result| (row, *result)))
        {
            let during = if row.loss.r#type == LossType::Overlap {
                OutagePhase::BetweenUndos
            } else {
                OutagePhase::DuringFault
            };
            for (kind, phase) in
                [(ReasonKind::Available, during), (ReasonKind::Recovers, OutagePhase::AfterUndo)]
            {
                let failure = |function: ClusterFunction| FunctionFailure {
                    experiment: result.id.clone(),
                    function,
                    phase,
                };
                let mut failed: Vec<ClusterFunction> = row.failed(kind);
                failed.retain(|function| {
                    let failure: FunctionFailure = failure(*function);
                    self.assertion(&failure).is_some()
                        && explained.iter().all(|cause| !cause.failures.contains(&failure))
                });
                // If a webhook has rejected a probe's own request, that says nothing about the probed component.
                let is_rejected = |function: &ClusterFunction| {
                    let error =
                        self.assertion(&failure(*function)).and_then(|assertion| assertion.error.as_ref());
                    failed.contains(&Webhooks)
                        && *function != Webhooks
                        && error.is_some_and(|error| error.contains("failed calling webhook"))
                };
                let (rejected, failed): (Vec<ClusterFunction>, Vec<ClusterFunction>) =
                    failed.iter().copied().partition(is_rejected);
                let root = |function: ClusterFunction| {
                    let causes = failed.iter().copied().filter(|cause| function.depends_on(*cause));
                    causes
                        .max_by_key(|cause| failed.iter().filter(|other| other.depends_on(*cause)).count())
                        .unwrap_or(function)
                };
                by_cause.extend(failed.iter().map(|function| (root(*function), failure(*function))));
                by_cause.extend(rejected.into_iter().map(|function| (root(Webhooks), failure(function))));
            }
        }
        group(by_cause.into_iter())
            .into_iter()
            .map(|(function, failures)| self.of_function(function, failures))
            .collect()
    }

    fn of_function(&self, function: ClusterFunction, failures: Vec<FunctionFailure>) -> Explanation {
        let own: Vec<&FunctionFailure> =
            failures.iter().filter(|failure| failure.function == function).collect();
        let without_plane = |failure: &FunctionFailure| -> Option<&RowResults<'r>> {
            let row: &RowResults<'r> = self.rows.iter().find(|row| row.has(&failure.experiment))?;
            (failure.phase == OutagePhase::DuringFault && self.is_plane(row)).then_some(row)
        };
        let is_fragile: bool = self.fragile().contains(&function);
        let with_any_node = own.iter().filter(|failure| is_fragile && without_plane(failure).is_some());
        // Without access to the nodes, no rule can read which server the kubelets use.
        let pinned: Option<&RowResults<'r>> = match own[..] {
            [only] if function == ClusterFunction::Heartbeats && !is_fragile => {
                without_plane(only).filter(|row| row.verdict(ClusterFunction::Api) == Verdict::Pass)
            }
            _ => None,
        };
        let of_api = own.iter().filter(|_| function == ClusterFunction::Api).filter_map(|failure| {
            let lost: &[String] = &without_plane(failure)?.loss.nodes;
            lost_api::clue(self.failed_result(&failure.experiment)?, self.cluster, lost)
        });
        let mut clues: Vec<Clue> = distinct(of_api);
        clues.extend(pinned.map(|row| Clue::KubeletsPinned { nodes: row.loss.nodes.clone() }));
        let likely_causes = own.iter().flat_map(|failure| self.likely_causes(failure));
        let workloads: Vec<String> = distinct(likely_causes.map(|result| result.risk.object.clone()));
        if !workloads.is_empty() {
            clues.push(Clue::AddOnsDown { workloads });
        }
        Explanation {
            origin: Origin::Function {
                function,
                with_any_node: with_any_node.map(|failure| failure.experiment.clone()).collect(),
                clues,
            },
            error: own.first().and_then(|failure| Some(self.assertion(failure)?.detail.clone())),
            components: self.components(own.first().copied()),
            failures,
        }
    }

    /// Whether the risk is tolerated, and not the likely cause of a failure.
    pub fn is_only_noted(&self, risk: &RiskResult, causes: &[Explanation]) -> bool {
        let unexplained = causes.iter().filter(|cause| matches!(cause.origin, Origin::Function { .. }));
        let mut failures = unexplained.flat_map(|cause| &cause.failures);
        risk.is_tolerated() && !failures.any(|failure| self.likely_causes(failure).contains(&risk))
    }

    /// The minor risks whose add-on was down throughout a failure. recoup does not know what needs these add-ons, so
    /// each may be the cause.
    fn likely_causes(&self, failure: &FunctionFailure) -> Vec<&'r RiskResult> {
        let is_likely = |result: &&RiskResult| {
            let is_down = |outage: &FunctionOutage| {
                outage.experiment == failure.experiment && outage.phase == failure.phase && !outage.recovered
            };
            result.risk.minor
                && result.risk.accepted.is_none()
                && *result.risk.predicted() == [AddOns]
                && result.outages.iter().any(is_down)
        };
        self.risks.iter().copied().filter(is_likely).collect()
    }
}
