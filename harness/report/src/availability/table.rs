//! Derives the availability table and its conclusion from the results of a run.

use recoup_model::{
    cluster::{
        function::ClusterFunction,
        topology::{Fingerprint, NodeRole},
    },
    humanize,
    result::{AssertionResult, ExperimentResult, Measure, Party, ReasonKind, RunResult, Verdict},
    trials::repetition::group,
};

/// The functions of one cluster, without each of its nodes.
pub(super) struct Table<'r> {
    pub cluster: &'r Fingerprint,
    pub rows: Vec<Row<'r>>,
    /// The failover experiments that took no node away.
    pub not_run: Vec<&'r str>,
    risks: usize,
    /// The number of failed experiments, including those of other areas.
    failed: usize,
    /// Why recoup did not take some nodes away: the cluster would not have survived.
    quorum_losses: Vec<&'r str>,
}

/// The experiments that took the same nodes away.
pub(super) struct Row<'r> {
    pub label: String,
    nodes: &'r [String],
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

/// Whether recoup refused the experiment's fault because etcd would have lost its quorum.
fn protects_quorum(result: &ExperimentResult) -> bool {
    result.grounds.iter().any(|ground| ground.topic.kind == ReasonKind::Quorum)
}

pub(super) fn seconds(assertion: &AssertionResult) -> f64 {
    match assertion.measure {
        Some(Measure::Measured { value, .. }) => value.0.as_secs_f64(),
        _ => 0.0,
    }
}

impl<'r> Row<'r> {
    fn is_power_cut(&self) -> bool {
        self.results.iter().flat_map(|result| &result.faults).any(|fault| fault.key == "powerCut")
    }

    /// The cell of a function. The column `rejoin` also covers every other function after the node's return. For
    /// a power cut, all columns show the time after the return.
    pub fn cell(&self, function: ClusterFunction) -> Cell<'r> {
        let is_power_cut = self.is_power_cut();
        let kind = if is_power_cut || function == ClusterFunction::Rejoin {
            ReasonKind::Recovers
        } else {
            ReasonKind::Available
        };
        let covers_all = function == ClusterFunction::Rejoin && !is_power_cut;
        let mut found: Vec<(Verdict, &AssertionResult)> = Vec::new();
        for result in &self.results {
            // If the experiment is invalid, its measurements prove nothing.
            let is_invalid = result.grounds.iter().any(|ground| ground.topic.kind.is_doubt());
            for assertion in &result.assertions {
                let topic = assertion.topic();
                let is_own = topic.kind == kind
                    && (covers_all || topic.subject.split('/').next() == Some(function.key()));
                let is_application = function == ClusterFunction::Applications
                    && assertion.verdict == Verdict::Fail
                    && topic.kind != ReasonKind::Recovers
                    && result
                        .grounds
                        .iter()
                        .any(|ground| ground.topic == topic && ground.party == Some(Party::Application));
                if is_own || is_application {
                    found.push((
                        if is_invalid { Verdict::Inconclusive } else { assertion.verdict },
                        assertion,
                    ));
                }
            }
        }
        let worst =
            found.into_iter().max_by(|a, b| a.0.cmp(&b.0).then(seconds(a.1).total_cmp(&seconds(b.1))));
        let (verdict, detail, outage) = worst.map_or((Verdict::Skipped, "", 0.0), |(verdict, assertion)| {
            (verdict, &*assertion.detail, seconds(assertion))
        });
        let text = match verdict {
            Verdict::Pass if outage == 0.0 => "ok".to_owned(),
            Verdict::Pass => format!("{:.0} s", outage.ceil()),
            Verdict::Fail => "FAIL".to_owned(),
            Verdict::Inconclusive => "?".to_owned(),
            Verdict::Skipped => "-".to_owned(),
        };
        Cell { verdict, text, detail }
    }

    /// The clauses of the conclusion about the functions that failed in this row.
    fn failures(&self) -> Vec<String> {
        let label = &self.label;
        let failed = |function: &ClusterFunction| self.cell(*function).verdict == Verdict::Fail;
        let mut during: Vec<ClusterFunction> = ClusterFunction::ALL.into_iter().filter(failed).collect();
        if self.is_power_cut() {
            return Vec::from_iter(clause(during, ["does", "do"], "not recover from a power cut"));
        }
        let mut after: Vec<ClusterFunction> = Vec::new();
        if during.pop_if(|function| *function == ClusterFunction::Rejoin).is_some() {
            after
                .extend(self.results.iter().flat_map(|result| result.failed_functions(ReasonKind::Recovers)));
            after.sort();
            after.dedup();
            // The user's own streams have no function of their own.
            after.extend(after.is_empty().then_some(ClusterFunction::Applications));
        }
        let stays_away: bool = after.pop_if(|function| *function == ClusterFunction::Rejoin).is_some();
        let clauses = [
            clause(during, ["depends", "depend"], &format!("on {label}")),
            stays_away.then(|| format!("{label} does not rejoin the cluster")),
            clause(after, ["does", "do"], &format!("not recover when {label} returns")),
        ];
        clauses.into_iter().flatten().collect()
    }

    /// Describes an experiment that failed although all its functions worked, for example because of a side effect.
    fn other_failure(&self) -> Option<String> {
        let result = self.results.iter().find(|result| result.verdict == Verdict::Fail)?;
        let reason =
            result.typed_reasons().into_iter().find(|reason| reason.ground.verdict == Verdict::Fail)?;
        let what: &str = reason.text.split("; ").next()?;
        self.failures().is_empty().then(|| format!("{} failed ({what})", result.id))
    }

    fn has_passed(&self) -> bool {
        self.results.iter().all(|result| result.verdict == Verdict::Pass)
            && ClusterFunction::ALL.into_iter().all(|function| self.cell(function).verdict == Verdict::Pass)
    }
}

/// Says something about some functions, with the verb in the singular or the plural.
fn clause(mut functions: Vec<ClusterFunction>, verb: [&str; 2], rest: &str) -> Option<String> {
    // Every other function may be a consequence.
    if functions.contains(&ClusterFunction::Api) {
        functions.truncate(1);
    }
    let verb: &str = verb[usize::from(functions.len() > 1)];
    (!functions.is_empty()).then(|| format!("{} {verb} {rest}", humanize::list(functions)))
}

/// A node's name without the cluster's name, which kind puts in front.
fn short_name<'a>(cluster: &Fingerprint, node: &'a str) -> &'a str {
    node.strip_prefix(&cluster.cluster).and_then(|rest| rest.strip_prefix('-')).unwrap_or(node)
}

impl<'r> Table<'r> {
    /// A table for each cluster on which nodes were, or should have been, taken away. Shards use equal clusters, and
    /// share a table.
    pub fn all(run: &'r RunResult) -> Vec<Table<'r>> {
        let key = |cluster: &'r Fingerprint| (&cluster.cluster, &cluster.kubernetes);
        let tested =
            run.experiments.iter().filter(|result| lost_nodes(result).is_some() || protects_quorum(result));
        let clusters =
            group(tested.filter_map(|result| run.cluster_of(result)).map(|cluster| (key(cluster), cluster)));
        let tables = clusters.iter().map(|(own, equal)| {
            // A result from a cluster without a table counts for every table.
            let belongs_to_another = |cluster: &'r Fingerprint| {
                key(cluster) != *own && clusters.iter().any(|(other, _)| *other == key(cluster))
            };
            let results = run
                .experiments
                .iter()
                .filter(|result| !run.cluster_of(result).is_some_and(belongs_to_another));
            Table::new(run, equal[0], &Vec::from_iter(results))
        });
        tables.collect()
    }

    fn new(run: &'r RunResult, cluster: &'r Fingerprint, results: &[&'r ExperimentResult]) -> Table<'r> {
        let results = || results.iter().copied();
        let rows = group(results().filter_map(|result| Some((lost_nodes(result)?, result))));
        let rows = rows.into_iter().map(|(nodes, results)| {
            let label = humanize::list(nodes.iter().map(|node| short_name(cluster, node)));
            let row = Row { label, nodes, results };
            if row.is_power_cut() { Row { label: "all (power cut)".to_owned(), ..row } } else { row }
        });
        let not_run =
            results().filter(|result| result.id.starts_with("failover/") && result.faults.is_empty());
        let failed = results().filter(|result| result.verdict == Verdict::Fail);
        let protected = results().filter(|result| protects_quorum(result));
        let risks = run.inspections.iter().flat_map(|inspection| &inspection.risks);
        Table {
            cluster,
            rows: rows.collect(),
            not_run: group(not_run.map(|result| (&*result.id, ()))).into_iter().map(|(id, _)| id).collect(),
            risks: group(risks.map(|risk| (&risk.evidence, ()))).len(),
            failed: group(failed.map(|result| (&result.id, ()))).len(),
            quorum_losses: protected
                .filter_map(|result| result.reasons.first()?.split("; ").next())
                .collect(),
        }
    }

    /// Whether nodes were cut off the network instead of powered off.
    pub fn has_isolated(&self) -> bool {
        self.rows
            .iter()
            .flat_map(|row| &row.results)
            .flat_map(|result| &result.faults)
            .any(|fault| fault.key == "isolate")
    }

    /// Says whether the cluster is highly available. That requires a passed row for every control plane node,
    /// and for one worker.
    pub fn conclusion(&self) -> String {
        let losses = self.quorum_losses.iter().map(ToString::to_string);
        let failures: Vec<String> = losses.chain(self.rows.iter().flat_map(Row::failures)).collect();
        let others: String = Vec::from_iter(self.rows.iter().filter_map(Row::other_failure)).join("; ");
        match (failures.join("; ").as_str(), others.as_str()) {
            ("", "") => {}
            ("", _) => {
                return format!("High availability is not confirmed: no function failed, but {others}.");
            }
            (failures, "") => return format!("Not highly available: {failures}."),
            (failures, _) => return format!("Not highly available: {failures}. In addition, {others}."),
        }
        let planes = self.cluster.with_role(NodeRole::ControlPlane);
        let untested = planes.filter(|node| {
            !self.rows.iter().any(|row| !row.is_power_cut() && row.nodes.contains(&node.name))
        });
        let mut open: Vec<&str> = untested.map(|node| short_name(self.cluster, &node.name)).collect();
        open.extend(
            self.rows
                .iter()
                .filter(|row| !row.has_passed())
                .map(|row| if row.is_power_cut() { "the power cut" } else { &*row.label }),
        );
        if self.cluster.with_role(NodeRole::ControlPlane).next().is_none() {
            open.push("the control plane");
        }
        // The power cut is optional, because it runs only on clusters that recoup created.
        let workers: Vec<&String> = self.cluster.with_role(NodeRole::Worker).map(|node| &node.name).collect();
        let has_worker =
            |row: &Row<'_>| !row.is_power_cut() && row.nodes.iter().any(|node| workers.contains(&node));
        if !workers.is_empty() && !self.rows.iter().any(has_worker) {
            open.push("a worker");
        }
        if !open.is_empty() {
            let blames_host =
                self.rows.iter().flat_map(|row| &row.results).any(|result| result.blames_host());
            let host: &str = if blames_host { "the host was busy or too small, and " } else { "" };
            return format!(
                "High availability is not confirmed: {host}there is no complete result for {}.",
                humanize::list(open)
            );
        }
        let reboots = if self.has_isolated() { " Reboots were not tested." } else { "" };
        let risks = match self.risks {
            0 => String::new(),
            count => format!(" However, the inspection found {}.", humanize::count(count, "risk")),
        };
        let result = "no function depends on a single tested node, and every node came back";
        match self.failed {
            0 => format!("Highly available: {result}.{reboots}{risks}"),
            count => format!(
                "{} failed, but {result}.{reboots}{risks}",
                humanize::count(count, "other experiment")
            ),
        }
    }
}
