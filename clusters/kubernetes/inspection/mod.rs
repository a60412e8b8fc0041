//! Searches a cluster's configuration for risks to its availability, without changing anything.
//!
//! `facts` and `host` read the configuration. The other modules are rules, which are pure functions of those
//! facts. The facts may contain secrets, so only the rules' own sentences leave this module.

mod boot;
mod differences;
mod facts;
mod host;
mod placement;
mod servers;
#[cfg(test)]
mod tests;

use recoup_model::{
    cluster::risk::{Inspection, Risk, RiskTrigger},
    credentials::hide_in_urls,
    humanize,
    time::Span,
};
use tokio::time::Instant;

use self::facts::Facts;
use super::state::KubernetesCluster;

/// See [`crate::ClusterHealth::inspect`].
pub async fn inspect(cluster: &KubernetesCluster) -> Inspection {
    let began = Instant::now();
    let facts = Facts::read(cluster).await;
    Inspection {
        cluster: cluster.fingerprint.cluster.clone(),
        risks: find_risks(&facts),
        uninspected: facts.uninspected,
        duration: Span(began.elapsed()),
    }
}

fn find_risks(facts: &Facts) -> Vec<Risk> {
    let mut risks = Risks::default();
    // With a single control plane node, everything is expected to depend on that node.
    if facts.control_planes().count() != 1 {
        servers::check(facts, &mut risks);
        placement::check(facts, &mut risks);
        differences::check(facts, &mut risks);
    }
    boot::check(facts, &mut risks);
    risks.finish(facts)
}

/// In the evidence of a risk, this stands for the nodes on which the rule found it.
const NODES: &str = "\0";

/// Collects risks, and merges those that several nodes have.
#[derive(Default)]
struct Risks(Vec<(Risk, Vec<String>)>);

impl Risks {
    /// Adds a risk that was found on `node`.
    fn add_from(&mut self, node: &str, risk: Risk) {
        match self.0.iter_mut().find(|(known, _)| known.evidence == risk.evidence) {
            Some((known, found_on)) => {
                known.nodes.extend(risk.nodes);
                found_on.push(node.to_owned());
            }
            None => self.0.push((risk, vec![node.to_owned()])),
        }
    }

    /// Adds a risk of the entire cluster.
    fn add(&mut self, risk: Risk) {
        self.add_from("", risk);
    }

    fn finish(self, facts: &Facts) -> Vec<Risk> {
        let finish = |(mut risk, mut found_on): (Risk, Vec<String>)| {
            for nodes in [&mut risk.nodes, &mut found_on] {
                nodes.sort();
                nodes.dedup();
            }
            risk.evidence =
                hide_in_urls(&risk.evidence.replace(NODES, &describe_nodes(&found_on, facts))).into_owned();
            risk
        };
        self.0.into_iter().map(finish).collect()
    }
}

fn describe_nodes(nodes: &[String], facts: &Facts) -> String {
    let is_every_plane = nodes.len() == facts.control_planes().count()
        && facts.control_planes().all(|plane| nodes.contains(&plane.name));
    match nodes.len() {
        1 => nodes.concat(),
        count if count == facts.nodes.len() => "all nodes".to_owned(),
        _ if is_every_plane => "all control plane nodes".to_owned(),
        count @ 6.. => format!("{} and {} more", nodes[..3].join(", "), count - 3),
        _ => humanize::list(nodes),
    }
}

/// Builds a risk. `nodes` are those on which the trigger matters.
fn risk(
    rule: &str,
    trigger: RiskTrigger,
    nodes: impl IntoIterator<Item = impl ToString>,
    evidence: String,
    fix: &str,
) -> Risk {
    let nodes = nodes.into_iter().map(|node| node.to_string()).collect();
    Risk { rule: rule.to_owned(), trigger, nodes, evidence, fix: fix.to_owned() }
}
