//! What to fix: the confirmed risks, and then the failures that no risk explains.

use recoup_model::{
    cluster::{function::ClusterFunction, risk::Risk},
    humanize,
    result::{
        ExperimentResult, ReasonKind, Verdict,
        coverage::{FunctionOutage, OutagePhase, RiskResult, RiskStatus},
    },
    trials::repetition::group,
};

use super::{
    conclusion::name_functions,
    row::{Loss, Row, function_of},
    table::Table,
};
use crate::text::sentence;

/// The number of quoted components in one entry.
const COMPONENTS: usize = 3;

/// One cause, and the failures that it explains.
pub(super) struct Fix<'r> {
    pub headline: String,
    pub details: Vec<String>,
    /// The experiment, the function and the phase of each failure.
    failures: Vec<(&'r str, ClusterFunction, OutagePhase)>,
}

impl Fix<'_> {
    /// Whether the entry explains a failure in this cell.
    pub fn explains(&self, row: &Row<'_>, column: ClusterFunction) -> bool {
        self.failures
            .iter()
            .any(|(experiment, function, phase)| is_in_cell(row, column, experiment, *function, *phase))
    }
}

pub(super) fn is_in_cell(
    row: &Row<'_>,
    column: ClusterFunction,
    experiment: &str,
    function: ClusterFunction,
    phase: OutagePhase,
) -> bool {
    row.results.iter().any(|result| result.id == experiment)
        && row.shows(column, function, phase == OutagePhase::AfterUndo)
}

/// Says when which functions failed, with one sentence for each phase of an experiment.
pub(crate) fn describe_outages(
    outages: &[FunctionOutage],
    when: impl Fn(&str, OutagePhase) -> String,
) -> Vec<String> {
    let phases = group(outages.iter().map(|outage| ((&outage.experiment, outage.phase), outage)));
    let sentences = phases.into_iter().map(|((experiment, phase), outages)| {
        let functions = group(outages.iter().map(|outage| (outage.function, ())))
            .into_iter()
            .map(|(function, _)| function);
        let longest = outages.iter().map(|outage| outage.duration).max().unwrap_or_default();
        let bound: &str = if outages.iter().all(|outage| outage.recovered) { "" } else { "at least " };
        (
            format!("{} failed for {bound}", name_functions(&Vec::from_iter(functions))),
            (when(experiment, phase), longest),
        )
    });
    let merged = group(sentences).into_iter().map(|(what, cases)| {
        let shortest = cases.iter().map(|(_, longest)| *longest).min().unwrap_or_default();
        format!(
            "{what}{:.0} s {}",
            shortest.0.as_secs_f64(),
            humanize::list(cases.into_iter().map(|(when, _)| when))
        )
    });
    merged.collect()
}

impl<'r> Table<'r> {
    /// Says when a phase of an experiment was.
    pub fn when(&self, experiment: &str, phase: OutagePhase) -> String {
        self.row_of(experiment).map_or_else(|| format!("in {experiment}"), |row| row.when(phase))
    }

    /// The entries in the order of their severity, with the confirmed risks first.
    pub fn fixes(&self) -> Vec<Fix<'r>> {
        let confirmed = self
            .risks
            .iter()
            .filter(|risk| risk.status == RiskStatus::Confirmed && risk.risk.accepted.is_none());
        let rank = |fix: &Fix<'_>| fix.failures.iter().map(|(_, function, _)| function.severity_rank()).min();
        let mut all: Vec<Fix<'r>> = confirmed.map(|risk| self.of_risk(risk)).collect();
        all.sort_by_key(rank);
        let mut others: Vec<Fix<'r>> = self.unexplained(&all);
        others.sort_by_key(rank);
        // A component that a risk already accounts for would look like the cause of another failure.
        for other in &mut others {
            other.details.retain(|detail| all.iter().all(|fix| !fix.details.contains(detail)));
        }
        all.extend(others);
        all
    }

    fn of_risk(&self, RiskResult { risk, outages, .. }: &'r RiskResult) -> Fix<'r> {
        let failures: Vec<(&str, ClusterFunction, OutagePhase)> =
            outages.iter().map(|outage| (&*outage.experiment, outage.function, outage.phase)).collect();
        let sentences: Vec<String> =
            describe_outages(outages, |experiment, phase| self.when(experiment, phase));
        let mut details: Vec<String> = vec![format!("Confirmed: {}.", sentences.join("; "))];
        // The function that the risk names first has the most specific error.
        let direct = failures.iter().min_by_key(|(_, function, _)| {
            risk.predicted().iter().position(|own| own == function).unwrap_or(usize::MAX)
        });
        details.extend(
            direct
                .and_then(|failure| self.detail_of(*failure))
                .and_then(|detail| Some(format!("Error: {}", detail.split_once(" failed: ")?.1))),
        );
        details.extend(self.components(&failures));
        details.push(identity(risk));
        Fix { headline: risk.to_string(), details, failures }
    }

    fn result(&self, experiment: &str) -> Option<&'r ExperimentResult> {
        self.rows
            .iter()
            .flat_map(|row| &row.results)
            .copied()
            .find(|result| result.id == experiment && result.verdict == Verdict::Fail)
    }

    fn detail_of(
        &self,
        (experiment, function, phase): (&str, ClusterFunction, OutagePhase),
    ) -> Option<&'r str> {
        let mut failed =
            self.result(experiment)?.assertions.iter().filter(|assertion| assertion.verdict == Verdict::Fail);
        let own = failed.find(|assertion| {
            function_of(assertion) == Some(function)
                && (assertion.kind() == ReasonKind::Recovers) == (phase == OutagePhase::AfterUndo)
        });
        Some(&own?.detail)
    }

    /// The components that were down or stuck in the first experiment of these failures.
    fn components(&self, failures: &[(&str, ClusterFunction, OutagePhase)]) -> Vec<String> {
        let Some(result) = failures.first().and_then(|(experiment, ..)| self.result(experiment)) else {
            return Vec::new();
        };
        // Results without judged risks have their likely causes here.
        let skipped: usize = if self.risks.is_empty() {
            0
        } else {
            result.cures.iter().filter(|fix| fix.risk.is_some()).count()
        };
        result.causes().into_iter().skip(skipped).take(COMPONENTS).collect()
    }

    /// An entry for each failed function that is neither explained, nor a consequence of another failed function.
    fn unexplained(&self, explained: &[Fix<'r>]) -> Vec<Fix<'r>> {
        let mut by_cause: Vec<(ClusterFunction, (&'r str, ClusterFunction, OutagePhase))> = Vec::new();
        for (row, result) in
            self.rows.iter().flat_map(|row| row.results.iter().map(move |result| (row, *result)))
        {
            let during =
                if row.loss == Loss::Overlap { OutagePhase::BetweenUndos } else { OutagePhase::DuringFault };
            for (kind, phase) in
                [(ReasonKind::Available, during), (ReasonKind::Recovers, OutagePhase::AfterUndo)]
            {
                let failure = |function: ClusterFunction| (&*result.id, function, phase);
                let mut failed: Vec<ClusterFunction> = row.failed(kind);
                failed.retain(|function| {
                    self.detail_of(failure(*function)).is_some()
                        && explained.iter().all(|fix| !fix.failures.contains(&failure(*function)))
                });
                for function in &failed {
                    let causes = failed.iter().filter(|cause| function.depends_on(**cause));
                    let root = causes
                        .max_by_key(|cause| failed.iter().filter(|other| other.depends_on(**cause)).count());
                    by_cause.push((*root.unwrap_or(function), failure(*function)));
                }
            }
        }
        group(by_cause.into_iter())
            .into_iter()
            .map(|(cause, failures)| self.of_failures(cause, failures))
            .collect()
    }

    fn of_failures(
        &self,
        cause: ClusterFunction,
        failures: Vec<(&'r str, ClusterFunction, OutagePhase)>,
    ) -> Fix<'r> {
        let own: Vec<(&str, ClusterFunction, OutagePhase)> =
            failures.iter().copied().filter(|(_, function, _)| *function == cause).collect();
        let is_fragile: bool = self.fragile().contains(&cause);
        let times = own.iter().map(|(experiment, _, phase)| match self.row_of(experiment) {
            Some(row) if is_fragile && self.is_plane(row) && *phase == OutagePhase::DuringFault => {
                "whichever control plane node was lost".to_owned()
            }
            _ => self.when(experiment, *phase),
        });
        let times = group(times.map(|time| (time, ()))).into_iter().map(|(time, _)| time);
        let end: &str = if self.unjudged_risks > 0 { "" } else { " No risk explains this." };
        let headline = sentence(&format!("{cause} failed {}.{end}", humanize::list(times)));
        let detail = own.first().and_then(|failure| self.detail_of(*failure)).map(sentence);
        let hint: Option<String> = own.first().and_then(|failure| self.pinned_kubelets(*failure));
        let hint: Option<String> = hint.filter(|_| own.len() == 1 && !is_fragile);
        Fix {
            headline,
            details: detail.into_iter().chain(hint).chain(self.components(&own)).collect(),
            failures,
        }
    }

    /// The likely cause of missing heartbeats while a control plane node was away and the API worked. Without access to
    /// the nodes, no rule can read which server the kubelets use.
    fn pinned_kubelets(
        &self,
        (experiment, function, phase): (&str, ClusterFunction, OutagePhase),
    ) -> Option<String> {
        let row: &Row<'_> = self.row_of(experiment)?;
        let is_pinned: bool = (function, phase) == (ClusterFunction::Heartbeats, OutagePhase::DuringFault)
            && self.is_plane(row)
            && row.cell(ClusterFunction::Api).verdict == Verdict::Pass;
        is_pinned.then(|| {
            format!(
                "The API worked meanwhile, so these kubelets probably reach it only through {}. Point `server` in their \
                 kubeconfig at the load balancer.",
                row.lost
            )
        })
    }
}

/// The names with which a user accepts the risk, and the reason if it is accepted.
pub(crate) fn identity(Risk { rule, object, accepted, .. }: &Risk) -> String {
    let object: String = if object.is_empty() { String::new() } else { format!(", object \"{object}\"") };
    let accepted: String = accepted
        .as_ref()
        .map(|reason| format!("; accepted: {}", reason.trim_end_matches('.')))
        .unwrap_or_default();
    format!("Rule {rule}{object}{accepted}.")
}
