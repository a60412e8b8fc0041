//! Names for the nodes, rows and functions of a cluster.

use recoup_model::{
    cluster::function::ClusterFunction,
    humanize,
    result::{
        availability::{Availability, LossType, NodeLoss},
        coverage::OutagePhase,
    },
};

/// The number of functions that a clause names.
const NAMED: usize = 4;

/// Lists nodes without the cluster's name, which kind puts in front.
pub(super) fn nodes(found: &Availability, nodes: &[String]) -> String {
    let prefix = format!("{}-", found.cluster);
    humanize::list(nodes.iter().map(|node| node.strip_prefix(&prefix).unwrap_or(node)))
}

/// The text in the first column of a row.
pub(crate) fn label(found: &Availability, loss: &NodeLoss) -> String {
    match loss.r#type {
        LossType::Nodes => nodes(found, &loss.nodes),
        LossType::Overlap => format!("{} + {}", nodes(found, &loss.rebooted), nodes(found, &loss.nodes)),
        LossType::PowerCut => "all (power cut)".to_owned(),
    }
}

/// Says when a phase of an experiment was, for example `without cp1`.
pub(super) fn when(found: &Availability, experiment: &str, phase: OutagePhase) -> String {
    let Some(loss) = found.row_of(experiment).map(|row| &row.loss) else { return format!("in {experiment}") };
    let (lost, rebooted) = (nodes(found, &loss.nodes), nodes(found, &loss.rebooted));
    match (loss.r#type, phase) {
        (LossType::PowerCut, _) => "after the power cut".to_owned(),
        (LossType::Overlap, OutagePhase::AfterUndo) => format!("after {rebooted} and {lost} returned"),
        (LossType::Overlap, _) => format!("after the reboot of {rebooted} without {lost}"),
        (LossType::Nodes, OutagePhase::AfterUndo) => format!("after {lost} returned"),
        (LossType::Nodes, _) => format!("without {lost}"),
    }
}

/// Lists a few functions, beginning with those that do not depend on the others.
pub(super) fn functions(functions: &[ClusterFunction]) -> String {
    let mut ordered: Vec<ClusterFunction> = functions.to_vec();
    ordered.sort_by_key(|function| functions.iter().any(|cause| function.depends_on(*cause)));
    let mut names: Vec<String> = ordered.iter().map(ToString::to_string).collect();
    if names.len() > NAMED {
        let others: usize = names.drain(NAMED - 1..).count();
        names.push(format!("{others} other functions"));
    }
    humanize::list(names)
}
