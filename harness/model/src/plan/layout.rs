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
    /// requests until the node is NotReady, so `failover` gives them the same budget as the DNS pods.
    pub fn allow_for_shared_nodes(&mut self, nodes: &[Node]) {
        if !self.id.starts_with("failover/control-plane")
            || nodes.iter().any(|node| node.role == NodeRole::Worker)
        {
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

    /// Makes `node/zone-partition` use the cluster's own zone names. It needs three zones with one control plane
    /// node each, of which two have workers.
    pub fn use_zones_of(&mut self, nodes: &[Node]) {
        let zones_of = |role: NodeRole| {
            nodes.iter().filter(move |node| node.role == role).map(|node| node.zone.as_ref())
        };
        let planes: BTreeSet<&String> = zones_of(NodeRole::ControlPlane).flatten().collect();
        let workers: BTreeSet<&String> = zones_of(NodeRole::Worker).flatten().collect();
        let [first, second, ..] = Vec::from_iter(planes.intersection(&workers))[..] else { return };
        if !self.id.starts_with("node/zone-partition/")
            || planes.len() != 3
            || zones_of(NodeRole::ControlPlane).count() != 3
        {
            return;
        }
        for step in &mut self.steps {
            if let Step::Drop(DropFault { between: Some(Target::Zones(zones)), .. }) = step
                && *zones == ["zone-a", "zone-b"]
                && !zones.iter().all(|zone| planes.contains(zone))
            {
                *zones = [first, second].map(ToString::to_string);
            }
        }
    }
}
