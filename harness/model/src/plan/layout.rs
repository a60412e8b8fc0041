//! Fits the built-in experiments to clusters whose nodes differ from those of the profile `ha`.

use std::collections::BTreeSet;

use super::Plan;
use crate::{
    cluster::{
        function::ClusterFunction,
        topology::{Node, NodeRole},
    },
    faults::{DropFault, Step, Target},
    suite::Assertion,
};

impl Plan {
    /// Without workers, a lost control plane node takes echo pods with it. These keep their share of the
    /// requests until the node is NotReady, so a test of its loss gives them the same budget as the DNS pods.
    pub fn allow_for_shared_nodes(&mut self, nodes: &[Node]) {
        if !self.tests_rejoin() || nodes.iter().any(|node| node.role == NodeRole::Worker) {
            return;
        }
        let mut dns = None;
        for assertion in &mut self.assertions {
            let Assertion::Available(settings) = assertion else { continue };
            match settings.function() {
                ClusterFunction::Dns => dns = Some(settings.within),
                ClusterFunction::Applications => {
                    settings.within = settings.within.max(dns.unwrap_or_default())
                }
                _ => {}
            }
        }
    }

    /// Makes the steps with [`DropFault::any_zones`] use the cluster's own zones.
    pub fn use_zones_of(&mut self, nodes: &[Node]) {
        let zones_of = |role: NodeRole| {
            nodes.iter().filter(move |node| node.role == role).map(|node| node.zone.as_ref())
        };
        let planes: BTreeSet<&String> = zones_of(NodeRole::ControlPlane).flatten().collect();
        let workers: BTreeSet<&String> = zones_of(NodeRole::Worker).flatten().collect();
        let [first, second, ..] = Vec::from_iter(planes.intersection(&workers))[..] else { return };
        if planes.len() != 3 || zones_of(NodeRole::ControlPlane).count() != 3 {
            return;
        }
        for step in &mut self.steps {
            if let Step::Drop(DropFault { between: Some(Target::Zones(zones)), any_zones: true, .. }) = step
                && !zones.iter().all(|zone| planes.contains(zone))
            {
                *zones = [first, second].map(ToString::to_string);
            }
        }
    }
}
