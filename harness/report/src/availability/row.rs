//! A row of the availability table: the experiments that took the same nodes away.

use recoup_model::{
    cluster::function::ClusterFunction,
    result::{AssertionResult, ExperimentResult, Measure, Party, ReasonKind, Verdict, coverage::OutagePhase},
};

/// How the experiments of a row took nodes away.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Loss {
    /// The nodes were off or cut off.
    Nodes,
    /// Another node rebooted while the nodes were off.
    Overlap,
    PowerCut,
}

pub(super) struct Row<'r> {
    /// The short names of `nodes`.
    pub lost: String,
    /// The short name of the node that rebooted meanwhile, for [`Loss::Overlap`].
    pub rebooted: String,
    pub loss: Loss,
    pub nodes: &'r [String],
    pub results: Vec<&'r ExperimentResult>,
}

/// The worst result of one function in one row.
pub(super) struct Cell<'r> {
    pub verdict: Verdict,
    pub text: String,
    pub detail: &'r str,
}

/// The nodes that an experiment took away, if it also tested their return.
pub(super) fn lost_nodes(result: &ExperimentResult) -> Option<&[String]> {
    let rejoin = ReasonKind::Recovers.of(ClusterFunction::Rejoin.key());
    let fault = result
        .faults
        .iter()
        .find(|fault| ["stopNode", "pause", "isolate", "powerCut"].contains(&&*fault.key))?;
    result.assertions.iter().any(|assertion| assertion.topic() == rejoin).then_some(&fault.targets)
}

pub(super) fn seconds(assertion: &AssertionResult) -> f64 {
    match assertion.measure {
        Some(Measure::Measured { value, .. }) => value.0.as_secs_f64(),
        _ => 0.0,
    }
}

impl Loss {
    pub fn of(result: &ExperimentResult) -> Loss {
        let rejoin = ReasonKind::Available.of(ClusterFunction::Rejoin.key());
        if result.faults.iter().any(|fault| fault.key == "powerCut") {
            Loss::PowerCut
        } else if result.faults.len() > 1
            && result.assertions.iter().any(|assertion| assertion.topic() == rejoin)
        {
            Loss::Overlap
        } else {
            Loss::Nodes
        }
    }

    /// The column that shows the result of a function in a phase. The column `rejoin` also covers every other
    /// function after the node's return. For a power cut, all columns show the time after the return.
    pub fn column(self, function: ClusterFunction, is_after_undo: bool) -> ClusterFunction {
        if is_after_undo && self != Loss::PowerCut { ClusterFunction::Rejoin } else { function }
    }
}

impl<'r> Row<'r> {
    /// Whether a column shows the result of a function in a phase.
    pub fn shows(&self, column: ClusterFunction, function: ClusterFunction, is_after_undo: bool) -> bool {
        column == self.loss.column(function, is_after_undo)
    }

    /// The text in the first column.
    pub fn label(&self) -> String {
        match self.loss {
            Loss::Nodes => self.lost.clone(),
            Loss::Overlap => format!("{} + {}", self.rebooted, self.lost),
            Loss::PowerCut => "all (power cut)".to_owned(),
        }
    }

    /// Says when a phase was, for example `without cp1`.
    pub fn when(&self, phase: OutagePhase) -> String {
        let Row { lost, rebooted, .. } = self;
        match (self.loss, phase) {
            (Loss::PowerCut, _) => "after the power cut".to_owned(),
            (Loss::Overlap, OutagePhase::AfterUndo) => format!("after {rebooted} and {lost} returned"),
            (Loss::Overlap, _) => format!("after the reboot of {rebooted} without {lost}"),
            (Loss::Nodes, OutagePhase::AfterUndo) => format!("after {lost} returned"),
            (Loss::Nodes, _) => format!("without {lost}"),
        }
    }

    pub fn cell(&self, column: ClusterFunction) -> Cell<'r> {
        let mut found: Vec<(Verdict, &AssertionResult)> = Vec::new();
        for result in &self.results {
            // If the experiment is invalid, its measurements prove nothing.
            let is_invalid: bool = result.grounds.iter().any(|ground| ground.topic.kind.is_doubt());
            for assertion in &result.assertions {
                let topic = assertion.topic();
                let is_own: bool = function_of(assertion).is_some_and(|function| {
                    // The time to rejoin is that of the cluster, and not of its workloads.
                    let counts: bool = function != ClusterFunction::Workloads
                        || column == function
                        || assertion.verdict == Verdict::Fail;
                    counts && self.shows(column, function, topic.kind == ReasonKind::Recovers)
                });
                let is_application: bool = column == ClusterFunction::Applications
                    && assertion.verdict == Verdict::Fail
                    && topic.kind != ReasonKind::Recovers
                    && result
                        .grounds
                        .iter()
                        .any(|ground| ground.topic == topic && ground.party == Some(Party::Application));
                if is_own || is_application {
                    let is_open: bool = is_invalid && assertion.verdict != Verdict::Skipped;
                    found.push((if is_open { Verdict::Inconclusive } else { assertion.verdict }, assertion));
                }
            }
        }
        let rank = |verdict: Verdict| (verdict != Verdict::Skipped, verdict);
        let worst = found
            .into_iter()
            .max_by(|a, b| rank(a.0).cmp(&rank(b.0)).then(seconds(a.1).total_cmp(&seconds(b.1))));
        let (verdict, detail, outage) = worst.map_or((Verdict::Skipped, "", 0.0), |(verdict, assertion)| {
            (verdict, &*assertion.detail, seconds(assertion))
        });
        let text: String = match verdict {
            Verdict::Pass if outage == 0.0 => "ok".to_owned(),
            Verdict::Pass => format!("{:.0} s", outage.ceil()),
            Verdict::Fail => "FAIL".to_owned(),
            Verdict::Inconclusive => "?".to_owned(),
            Verdict::Skipped => "-".to_owned(),
        };
        Cell { verdict, text, detail }
    }

    /// The functions that failed an assertion of this type.
    pub fn failed(&self, kind: ReasonKind) -> Vec<ClusterFunction> {
        let valid = self
            .results
            .iter()
            .filter(|result| !result.grounds.iter().any(|ground| ground.topic.kind.is_doubt()));
        let assertions = valid.flat_map(|result| &result.assertions);
        let failed =
            assertions.filter(|assertion| assertion.verdict == Verdict::Fail && assertion.kind() == kind);
        let mut functions: Vec<ClusterFunction> = failed.filter_map(function_of).collect();
        // The application's own assertions count as its function.
        let is_own = kind == ReasonKind::Available && self.loss != Loss::PowerCut;
        functions.extend(
            (is_own && self.cell(ClusterFunction::Applications).verdict == Verdict::Fail)
                .then_some(ClusterFunction::Applications),
        );
        functions.sort();
        functions.dedup();
        functions
    }

    /// Whether a node came back, but without its data. Any other failure of `rejoin` has a duration.
    pub fn has_lost_data(&self) -> bool {
        self.results.iter().flat_map(|result| &result.assertions).any(|assertion| {
            function_of(assertion) == Some(ClusterFunction::Rejoin)
                && assertion.verdict == Verdict::Fail
                && assertion.measure.is_none()
        })
    }

    pub fn has_passed(&self) -> bool {
        self.results.iter().all(|result| result.verdict == Verdict::Pass)
            && ClusterFunction::CORE.into_iter().all(|function| self.cell(function).verdict == Verdict::Pass)
    }
}

/// The function of an `available` or `recovers` assertion.
pub(super) fn function_of(assertion: &AssertionResult) -> Option<ClusterFunction> {
    let topic = assertion.topic();
    let is_function: bool = matches!(topic.kind, ReasonKind::Available | ReasonKind::Recovers);
    ClusterFunction::from_key(topic.subject.split('/').next()?).filter(|_| is_function)
}
