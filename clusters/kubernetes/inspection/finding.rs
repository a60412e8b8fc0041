//! What a rule has found, and how findings with one cause become one risk.

use std::collections::{BTreeSet, HashMap};

use recoup_model::{
    cluster::{
        function::ClusterFunction,
        risk::{Risk, RiskTrigger},
    },
    credentials::hide_in_urls,
    humanize,
};

use super::facts::Facts;

/// In the evidence of a finding, this stands for the nodes on which the rule found it.
pub(super) const NODES: &str = "\0";

/// A risk as a rule has found it, possibly on one of several nodes.
pub(super) struct Finding {
    risk: Risk,
    /// The nodes for which [`NODES`] stands.
    found_on: BTreeSet<String>,
    /// The files that the finding is about, each with its node.
    files: BTreeSet<(String, String)>,
}

impl Finding {
    /// `nodes` are those on which the trigger matters.
    pub fn new(
        object: impl ToString,
        trigger: RiskTrigger,
        nodes: impl IntoIterator<Item = impl ToString>,
        evidence: String,
        fix: &str,
    ) -> Finding {
        let nodes: Vec<String> = nodes.into_iter().map(|node| node.to_string()).collect();
        let risk = Risk {
            object: object.to_string(),
            trigger,
            nodes,
            evidence,
            fix: fix.to_owned(),
            ..Risk::default()
        };
        Finding { risk, found_on: BTreeSet::new(), files: BTreeSet::new() }
    }

    /// A finding on `node` that keeps `component` from working there after the trigger.
    pub fn of_component(
        component: &str,
        trigger: RiskTrigger,
        node: &str,
        evidence: String,
        fix: &str,
    ) -> Finding {
        let functions = [&[ClusterFunction::Rejoin], ClusterFunction::provided_by(component)].concat();
        Finding::new(component, trigger, [node], evidence, fix).breaks(&functions).on(node)
    }

    /// Sets the node on which the rule has found this.
    pub fn on(mut self, node: &str) -> Finding {
        self.found_on.insert(node.to_owned());
        self
    }

    /// Whether the trigger matters on this node.
    pub fn is_on(&self, node: &str) -> bool {
        self.risk.nodes.iter().any(|own| own == node)
    }

    /// Sets [`Risk::functions`].
    pub fn breaks(mut self, functions: &[ClusterFunction]) -> Finding {
        self.risk.functions = functions.to_vec();
        self
    }

    /// Sets [`Risk::affects`].
    pub fn affects(mut self, objects: Vec<String>) -> Finding {
        self.risk.affects = objects;
        self
    }

    /// Makes the risk [minor](Risk::minor) if there is a sentence about its `effect`.
    pub fn minor(mut self, effect: Option<String>) -> Finding {
        self.risk.minor = effect.is_some();
        self.risk.evidence.extend(effect.map(|effect| format!(". {effect}")));
        self
    }

    /// Says that the finding is about these files of a node. If an earlier rule has reported all of them, the finding
    /// is dropped.
    pub fn about<'a>(mut self, node: &str, paths: impl IntoIterator<Item = &'a String>) -> Finding {
        self.files.extend(paths.into_iter().map(|path| (node.to_owned(), path.clone())));
        self
    }

    /// Records which rule has found the risk.
    pub fn by_rule(mut self, name: &str, is_speculative: bool) -> Finding {
        (self.risk.rule, self.risk.speculative) = (name.to_owned(), is_speculative);
        self
    }
}

/// Turns findings into risks. Findings that differ only in their node become one risk.
pub(super) fn merge(findings: Vec<Finding>, facts: &Facts) -> Vec<Risk> {
    let mut merged: Vec<Finding> = Vec::new();
    let mut by_evidence: HashMap<String, usize> = HashMap::new();
    for found in findings {
        let is_covered =
            |known: &Finding| known.risk.rule != found.risk.rule && known.files.is_superset(&found.files);
        if !found.files.is_empty() && merged.iter().any(is_covered) {
            continue;
        }
        let index: usize = *by_evidence.entry(found.risk.evidence.clone()).or_insert(merged.len());
        match merged.get_mut(index) {
            Some(known) => {
                known.risk.nodes.extend(found.risk.nodes);
                known.found_on.extend(found.found_on);
                known.files.extend(found.files);
            }
            None => merged.push(found),
        }
    }
    let finish = |Finding { mut risk, found_on, .. }: Finding| {
        risk.nodes.sort();
        risk.nodes.dedup();
        let nodes: String = describe_nodes(&Vec::from_iter(found_on), facts);
        risk.evidence = hide_in_urls(&risk.evidence.replace(NODES, &nodes)).into_owned();
        risk
    };
    merged.into_iter().map(finish).collect()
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
