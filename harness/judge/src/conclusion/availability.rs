//! Decides whether each cluster of a run is highly available.

use recoup_model::{
    cluster::{
        discovery::{FunctionGap, GapState},
        function::ClusterFunction,
        topology::{Fingerprint, NodeRole},
    },
    result::{
        ExperimentResult, ReasonKind, RunResult, Untested, UntestedKind, Verdict,
        availability::{
            Applications, Availability, AvailabilityFailure, AvailabilityVerdict, Cell, CellState,
            Explanation, LossType, Missing, NodeLoss, Row,
        },
        coverage::{Coverage, RiskResult, RiskStatus},
    },
    trials::repetition::{distinct, group},
};

use super::{
    row::{RowResults, is_of_user, of_control_plane},
    untested::decides,
};

/// The results for one cluster. Shards use equal clusters, which count as one.
pub(super) struct ClusterResults<'r> {
    pub cluster: &'r Fingerprint,
    results: Vec<&'r ExperimentResult>,
    pub rows: Vec<RowResults<'r>>,
    pub risks: Vec<&'r RiskResult>,
    coverage: Vec<&'r Coverage>,
}

/// Judges each cluster whose nodes were, or should have been, taken away. Also returns the untested risks and the failed
/// reads of those clusters.
pub(super) fn judge(run: &RunResult) -> (Vec<Availability>, Vec<Untested>) {
    let key = |cluster: &Fingerprint| (cluster.cluster.clone(), cluster.kubernetes.clone());
    let tested = run
        .experiments
        .iter()
        .filter(|result| NodeLoss::of(result).is_some() || result.has_reason(ReasonKind::Quorum));
    let clusters =
        group(tested.filter_map(|result| run.cluster_of(result)).map(|cluster| (key(cluster), cluster)));
    let mut untested: Vec<Untested> = Vec::new();
    let judged = clusters.iter().map(|(own, equal)| {
        // A result from a cluster without lost nodes counts for every cluster.
        let is_another = |cluster: &Fingerprint| {
            key(cluster) != *own && clusters.iter().any(|(other, _)| *other == key(cluster))
        };
        let results = run.experiments.iter().filter(|result| !run.cluster_of(result).is_some_and(is_another));
        ClusterResults::new(run, equal[0], results.collect()).judge(run, &mut untested)
    });
    (judged.collect(), untested)
}

impl<'r> ClusterResults<'r> {
    fn new(
        run: &'r RunResult,
        cluster: &'r Fingerprint,
        results: Vec<&'r ExperimentResult>,
    ) -> ClusterResults<'r> {
        let rows = group(results.iter().filter_map(|result| Some((NodeLoss::of(result)?, *result))));
        let rows: Vec<RowResults<'r>> =
            rows.into_iter().map(|(loss, results)| RowResults { loss, results }).collect();
        let is_own =
            |risk: &&RiskResult| risk.cluster == cluster.cluster && risk.kubernetes == cluster.kubernetes;
        let is_of_row = |coverage: &&Coverage| {
            rows.iter()
                .flat_map(|row| &row.results)
                .any(|result| result.id == coverage.experiment && result.instance == coverage.instance)
        };
        let coverage: Vec<&Coverage> = run.coverage.iter().filter(is_of_row).collect();
        ClusterResults { cluster, results, risks: run.risks.iter().filter(is_own).collect(), coverage, rows }
    }

    fn judge(&self, run: &RunResult, untested: &mut Vec<Untested>) -> Availability {
        let of_rows = || self.rows.iter().flat_map(|row| &row.results);
        let not_run = self
            .results
            .iter()
            .filter(|result| result.faults.is_empty() && !result.failover_steps.is_empty());
        let not_run: Vec<&ExperimentResult> = not_run.copied().collect();
        let failed = self.results.iter().filter(|result| of_control_plane(result) == Verdict::Fail);
        let open_risks = Vec::from_iter(
            self.risks.iter().filter(|risk| risk.status == RiskStatus::NotTested && risk.is_open()),
        );
        let inspections =
            run.inspections.iter().filter(|inspection| inspection.cluster == self.cluster.cluster);
        let unread: Vec<&String> = distinct(inspections.flat_map(|inspection| &inspection.unread));

        let mut found = Availability::default();
        found.cluster.clone_from(&self.cluster.cluster);
        found.kubernetes.clone_from(&self.cluster.kubernetes);
        found.causes = self.causes();
        found.rows = self.table(&found.causes);
        found.failures = self.failures();
        found.missing = self.missing();
        let tolerated = self.risks.iter().filter(|risk| self.is_only_noted(risk, &found.causes));
        found.accepted = tolerated.map(|risk| (*risk).clone()).collect();
        found.untested_risks = open_risks.len();
        found.partly_inspected = !unread.is_empty();
        found.failed_experiments = distinct(failed.map(|result| &result.id)).len();
        found.busy_host = of_rows().any(|result| result.blames_host());
        found.isolated = of_rows().flat_map(|result| &result.faults).any(|fault| fault.key == "isolate");
        found.gaps = self.gaps();
        found.not_run = distinct(not_run.iter().map(|result| result.id.clone()));

        let is_required =
            |id: &String| run.untested.iter().any(|untested| untested.required && untested.subject == *id);
        let lacks_result: bool = of_rows()
            .chain(&not_run)
            .any(|result| of_control_plane(result) == Verdict::Inconclusive || is_required(&result.id));
        let is_complete: bool = found.missing.is_empty();
        found.control_plane = if found
            .failures
            .iter()
            .any(|failure| !matches!(failure, AvailabilityFailure::Experiment { .. }))
        {
            AvailabilityVerdict::NotHighlyAvailable
        } else if lacks_result || found.failed_experiments > 0 {
            AvailabilityVerdict::NotConfirmed
        } else if !is_complete {
            AvailabilityVerdict::PartlyTested
        } else if found.untested_risks > 0 || found.partly_inspected {
            AvailabilityVerdict::NotConfirmed
        } else {
            AvailabilityVerdict::HighlyAvailable
        };

        found.applications = self.applications();
        found.verdict = match (&found.applications, found.control_plane) {
            _ if found
                .rows
                .iter()
                .flat_map(|row| &row.cells)
                .any(|cell| cell.function.is_of_user() && cell.state == CellState::Failed) =>
            {
                AvailabilityVerdict::NotHighlyAvailable
            }
            (Some(applications), verdict)
                if applications.inconclusive && verdict != AvailabilityVerdict::NotHighlyAvailable =>
            {
                AvailabilityVerdict::NotConfirmed
            }
            (_, verdict) => verdict,
        };

        // A user who selects only some nodes does not ask about the entire cluster.
        let required: bool = is_complete && of_rows().any(|result| decides(run, &result.id));
        untested.extend(open_risks.into_iter().map(|result| {
            let RiskResult { risk, .. } = result;
            let why = format!(
                "{}; fix the risk, select an experiment that tests it, or accept it with --accept-risks",
                result.why_untested()
            );
            Untested::new(
                UntestedKind::Risk,
                format!("{} {}", risk.rule, risk.object).trim_end(),
                why,
                required,
            )
        }));
        untested.extend(
            unread
                .into_iter()
                .map(|what| Untested::new(UntestedKind::Inspection, &found.cluster, what.clone(), required)),
        );
        found
    }

    /// `None` if no row has tested a function of the user.
    fn applications(&self) -> Option<Applications> {
        let functions = ClusterFunction::all().filter(|function| function.is_of_user());
        let verdicts = functions.flat_map(|function| self.rows.iter().map(move |row| row.verdict(function)));
        let verdicts: Vec<Verdict> = verdicts.filter(|verdict| *verdict != Verdict::Skipped).collect();
        let failed = self.coverage.iter().flat_map(|coverage| {
            let workloads =
                coverage.workloads.iter().filter(|outage| outage.failed).map(|outage| outage.object.clone());
            workloads
                .chain(coverage.requests.iter().filter(|loss| loss.failed).map(|loss| loss.workload.clone()))
        });
        let workers = || self.cluster.with_role(NodeRole::Worker);
        (!verdicts.is_empty()).then(|| Applications {
            failed: distinct(failed),
            inconclusive: verdicts.contains(&Verdict::Inconclusive)
                || self
                    .coverage
                    .iter()
                    .flat_map(|coverage| &coverage.gaps)
                    .any(|gap| gap.function.is_of_user() && gap.state == GapState::Broken),
            tested_workers: workers().filter(|worker| self.row_without(&worker.name).is_some()).count(),
            workers: workers().count(),
        })
    }

    /// A discovered function has cells only if some row has tested it.
    fn table(&self, causes: &[Explanation]) -> Vec<Row> {
        let is_tested = |function: &ClusterFunction| {
            self.rows.iter().any(|row| row.verdict(*function) != Verdict::Skipped)
        };
        let functions: Vec<ClusterFunction> = ClusterFunction::all()
            .filter(|function| !function.is_discovered() || is_tested(function))
            .collect();
        let row = |row: &RowResults<'_>| Row {
            loss: row.loss.clone(),
            experiments: distinct(row.results.iter().map(|result| result.id.clone())),
            cells: functions.iter().map(|function| self.cell(row, *function, causes)).collect(),
        };
        self.rows.iter().map(row).collect()
    }

    fn cell(&self, row: &RowResults<'_>, function: ClusterFunction, causes: &[Explanation]) -> Cell {
        let worst = row.worst(function);
        let is_here = |risk: &&&RiskResult| {
            let mut outages = risk.outages.iter();
            risk.is_tolerated()
                && outages
                    .any(|outage| row.covers(function, &outage.experiment, outage.function, outage.phase))
        };
        let is_accepted: Option<bool> =
            self.risks.iter().filter(is_here).map(|risk| risk.risk.accepted.is_some()).min();
        let may_be_cause: bool =
            self.risks.iter().filter(is_here).any(|risk| !self.is_only_noted(risk, causes));
        let mut gaps = self
            .coverage
            .iter()
            .filter(|coverage| row.has(&coverage.experiment))
            .flat_map(|coverage| &coverage.gaps);
        let was_broken: bool = function != ClusterFunction::Rejoin
            && gaps.any(|gap| gap.function == function && gap.state == GapState::Broken);
        let state: CellState = match worst.map_or(Verdict::Skipped, |(verdict, _)| verdict) {
            Verdict::Fail => CellState::Failed,
            Verdict::Inconclusive => CellState::Inconclusive,
            Verdict::Pass if may_be_cause => CellState::Inconclusive,
            Verdict::Pass if is_accepted == Some(true) => CellState::Accepted,
            Verdict::Pass if is_accepted == Some(false) => CellState::Delayed,
            // The other objects of the function have worked.
            Verdict::Pass if !was_broken || function.is_per_object() => CellState::Worked,
            Verdict::Pass | Verdict::Skipped if was_broken => CellState::Broken,
            Verdict::Pass | Verdict::Skipped => CellState::NotTested,
        };
        let explains = |index: &usize| {
            causes[*index]
                .failures
                .iter()
                .any(|failure| row.covers(function, &failure.experiment, failure.function, failure.phase))
        };
        Cell {
            function,
            state,
            outage: worst.map(|(_, assertion)| assertion.duration()).unwrap_or_default(),
            detail: worst.map(|(_, assertion)| assertion.detail.clone()).unwrap_or_default(),
            causes: (0..causes.len()).filter(|_| state == CellState::Failed).filter(explains).collect(),
        }
    }

    /// Each gap once. What an experiment of a row has broken is omitted.
    fn gaps(&self) -> Vec<FunctionGap> {
        let outlasted: Vec<ClusterFunction> =
            self.rows.iter().flat_map(|row| row.failed(ReasonKind::Recovers)).collect();
        let gaps = self.coverage.iter().flat_map(|coverage| &coverage.gaps);
        let gaps = gaps.filter(|gap| gap.state != GapState::Absent && !outlasted.contains(&gap.function));
        let gaps = group(gaps.map(|gap| ((gap.title(), gap.state), gap)));
        let mut gaps: Vec<FunctionGap> = gaps.into_iter().map(|(_, same)| same[0].clone()).collect();
        gaps.sort_by_key(|gap| gap.state != GapState::Broken);
        gaps
    }

    fn row_without(&self, node: &String) -> Option<&RowResults<'r>> {
        self.rows.iter().find(|row| row.loss.r#type == LossType::Nodes && row.loss.nodes.contains(node))
    }

    fn failed_without(&self, node: &String) -> Vec<ClusterFunction> {
        self.row_without(node).map(|row| row.failed(ReasonKind::Available)).unwrap_or_default()
    }

    /// The functions that fail whichever control plane node is lost.
    pub fn fragile(&self) -> Vec<ClusterFunction> {
        let planes = self.cluster.hosts_with_role(NodeRole::ControlPlane);
        let failed: Vec<Vec<ClusterFunction>> = planes.map(|node| self.failed_without(&node.name)).collect();
        ClusterFunction::all()
            .filter(|function| failed.len() > 1 && failed.iter().all(|row| row.contains(function)))
            .collect()
    }

    /// Whether the row is that of a control plane node.
    pub fn is_plane(&self, RowResults { loss, .. }: &RowResults<'_>) -> bool {
        loss.r#type == LossType::Nodes
            && self
                .cluster
                .hosts_with_role(NodeRole::ControlPlane)
                .any(|node| loss.nodes.contains(&node.name))
    }

    fn failures(&self) -> Vec<AvailabilityFailure> {
        let quorum = self
            .results
            .iter()
            .flat_map(|result| &result.reasons)
            .filter(|reason| reason.kind() == ReasonKind::Quorum);
        let mut all: Vec<AvailabilityFailure> =
            distinct(quorum.map(|reason| AvailabilityFailure::QuorumLoss { reason: reason.text.clone() }));
        let fragile: Vec<ClusterFunction> = self.fragile();
        all.extend(
            (!fragile.is_empty())
                .then(|| AvailabilityFailure::AnyControlPlaneNode { functions: fragile.clone() }),
        );
        for (index, row) in self.rows.iter().enumerate() {
            let known: Vec<ClusterFunction> = match row.loss.r#type {
                LossType::Nodes if self.is_plane(row) => fragile.clone(),
                LossType::Overlap => {
                    row.loss.nodes.iter().flat_map(|node| self.failed_without(node)).collect()
                }
                LossType::Nodes | LossType::PowerCut => Vec::new(),
            };
            all.extend(failures_of(index, row, &known));
        }
        all
    }

    /// Every control plane node and one worker need a passed row. The overlap and the power cut are optional, because
    /// other people's clusters need consent for them.
    fn missing(&self) -> Vec<Missing> {
        let planes = || self.cluster.hosts_with_role(NodeRole::ControlPlane);
        let untested = planes().filter(|node| self.row_without(&node.name).is_none());
        let mut all: Vec<Missing> = untested.map(|node| Missing::Node { node: node.name.clone() }).collect();
        all.extend(
            (0..self.rows.len()).filter(|row| !self.rows[*row].has_passed()).map(|row| Missing::Row { row }),
        );
        all.extend(planes().next().is_none().then_some(Missing::ControlPlane));
        let mut workers = self.cluster.with_role(NodeRole::Worker).peekable();
        let lacks_worker: bool =
            workers.peek().is_some() && workers.all(|worker| self.row_without(&worker.name).is_none());
        all.extend(lacks_worker.then_some(Missing::Worker));
        all
    }
}

/// The failures in the row with the index `row`. The functions in `known` have an entry elsewhere.
fn failures_of(row: usize, results: &RowResults<'_>, known: &[ClusterFunction]) -> Vec<AvailabilityFailure> {
    let [mut during, mut after] =
        [ReasonKind::Available, ReasonKind::Recovers].map(|kind| results.failed(kind));
    if during.is_empty() && after.is_empty() {
        let failed = results.results.iter().find_map(|result| {
            let reason = result
                .reasons
                .iter()
                .find(|reason| reason.ground.verdict == Verdict::Fail && !is_of_user(reason))?;
            Some(AvailabilityFailure::Experiment {
                experiment: result.id.clone(),
                reason: reason.text.clone(),
            })
        });
        return Vec::from_iter(failed);
    }
    during.retain(|function| !known.contains(function) && !known.contains(&ClusterFunction::Api));
    let has_lost_data: bool = results.has_lost_data();
    let has_own_entry: bool = match results.loss.r#type {
        LossType::Nodes => true,
        LossType::PowerCut => has_lost_data,
        LossType::Overlap => {
            after.retain(|function| !during.contains(function));
            false
        }
    };
    let rejoin = after.pop_if(|function| has_own_entry && *function == ClusterFunction::Rejoin);
    let all = [
        (!during.is_empty()).then_some(AvailabilityFailure::DuringLoss { row, functions: during }),
        rejoin.map(|_| {
            if has_lost_data {
                AvailabilityFailure::DataLoss { row }
            } else {
                AvailabilityFailure::NoRejoin { row }
            }
        }),
        (!after.is_empty()).then_some(AvailabilityFailure::AfterReturn { row, functions: after }),
    ];
    all.into_iter().flatten().collect()
}
