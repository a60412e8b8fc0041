//! Derives the availability table of each cluster from the results of a run.

use recoup_model::{
    cluster::{
        discovery::{FunctionGap, GapState},
        function::ClusterFunction,
        topology::Fingerprint,
    },
    humanize,
    result::{
        ExperimentResult, ReasonKind, RunResult, Verdict,
        coverage::{Coverage, RiskResult},
    },
    trials::repetition::group,
};

use super::row::{Loss, Row, lost_nodes};

/// The functions of one cluster, without each of its nodes.
pub(super) struct Table<'r> {
    pub cluster: &'r Fingerprint,
    pub rows: Vec<Row<'r>>,
    /// The failover experiments that took no node away.
    pub not_run: Vec<&'r str>,
    pub risks: Vec<&'r RiskResult>,
    /// The number of risks in results that do not say whether they were tested.
    pub unjudged_risks: usize,
    pub coverage: Vec<&'r Coverage>,
    /// The number of failed experiments, including those of other areas.
    pub failed: usize,
    /// Why recoup did not take some nodes away: the cluster would not have survived.
    pub quorum_losses: Vec<&'r str>,
}

/// Whether recoup refused the experiment's fault because etcd would have lost its quorum.
fn protects_quorum(result: &ExperimentResult) -> bool {
    result.grounds.iter().any(|ground| ground.topic.kind == ReasonKind::Quorum)
}

/// A node's name without the cluster's name, which kind puts in front.
pub(super) fn short_name<'a>(cluster: &Fingerprint, node: &'a str) -> &'a str {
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
        let names = |nodes: &[String]| humanize::list(nodes.iter().map(|node| short_name(cluster, node)));
        let rows = group(results().filter_map(|result| {
            let (nodes, loss) = (lost_nodes(result)?, Loss::of(result));
            let rebooted: String =
                if loss == Loss::Overlap { names(&result.faults.last()?.targets) } else { String::new() };
            Some(((rebooted, loss, nodes), result))
        }));
        let not_run =
            results().filter(|result| result.id.starts_with("failover/") && result.faults.is_empty());
        let failed = results().filter(|result| result.verdict == Verdict::Fail);
        let protected = results().filter(|result| protects_quorum(result));
        let is_own =
            |risk: &&RiskResult| risk.cluster == cluster.cluster && risk.kubernetes == cluster.kubernetes;
        let unjudged =
            run.inspections.iter().flat_map(|inspection| &inspection.risks).filter(|_| run.risks.is_empty());
        let is_covered = |coverage: &&Coverage| {
            results().any(|result| {
                result.id == coverage.experiment
                    && result.instance == coverage.instance
                    && lost_nodes(result).is_some()
            })
        };
        Table {
            cluster,
            rows: rows
                .into_iter()
                .map(|((rebooted, loss, nodes), results)| Row {
                    lost: names(nodes),
                    rebooted,
                    loss,
                    nodes,
                    results,
                })
                .collect(),
            not_run: group(not_run.map(|result| (&*result.id, ()))).into_iter().map(|(id, _)| id).collect(),
            risks: run.risks.iter().filter(is_own).collect(),
            unjudged_risks: group(unjudged.map(|risk| (&risk.evidence, ()))).len(),
            coverage: run.coverage.iter().filter(is_covered).collect(),
            failed: group(failed.map(|result| (&result.id, ()))).len(),
            quorum_losses: protected
                .filter_map(|result| result.reasons.first()?.split("; ").next())
                .collect(),
        }
    }

    /// The row of an experiment.
    pub fn row_of(&self, experiment: &str) -> Option<&Row<'r>> {
        self.rows.iter().find(|row| row.results.iter().any(|result| result.id == experiment))
    }

    /// Whether a function was already broken before an experiment of the row.
    pub fn was_broken(&self, row: &Row<'_>, function: ClusterFunction) -> bool {
        let own = self
            .coverage
            .iter()
            .filter(|coverage| row.results.iter().any(|result| result.id == coverage.experiment));
        own.flat_map(|coverage| &coverage.gaps)
            .any(|gap| gap.function == function && gap.state == GapState::Broken)
    }

    /// The gaps in this state, each once. What an experiment of the table has broken is omitted.
    pub fn gaps(&self, state: GapState) -> Vec<&'r FunctionGap> {
        let outlasted: Vec<ClusterFunction> =
            self.rows.iter().flat_map(|row| row.failed(ReasonKind::Recovers)).collect();
        let gaps = self.coverage.iter().flat_map(|coverage| &coverage.gaps);
        let gaps = gaps.filter(|gap| gap.state == state && !outlasted.contains(&gap.function));
        group(gaps.map(|gap| (gap.title(), gap))).into_iter().map(|(_, same)| same[0]).collect()
    }

    /// Whether nodes were cut off the network instead of powered off.
    pub fn has_isolated(&self) -> bool {
        self.rows
            .iter()
            .flat_map(|row| &row.results)
            .flat_map(|result| &result.faults)
            .any(|fault| fault.key == "isolate")
    }
}
