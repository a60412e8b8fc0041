use std::{sync::Arc, time::Duration};

use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::{
    Compare, Effect, EvidenceCheck, Fault, Injection, InjectionError, Peers, Site, Target, all,
    describe_packets, shown,
};
use crate::{
    action::{Capability, Direction, DropRule, NodeAction},
    time::Span,
};

/// The timeout for the first dropped packet. Control plane nodes exchange packets many times per second.
const TRAFFIC_LIMIT: Duration = Duration::from_secs(10);

/// The shortest fault for which each half must drop packets. Even an idle kubelet renews its Lease every 10
/// s. See <https://kubernetes.io/docs/reference/node/node-status/#heartbeats>.
const TWO_HALVES: Duration = Duration::from_secs(25);

/// `drop:` drops packets between a node and its peers, or between two zones.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct DropFault {
    /// The node whose packets are dropped, in both directions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub on: Option<Target>,
    /// Two zones (`topology.kubernetes.io/zone`) to partition, for example `[zone-a, zone-b]`. Use this
    /// instead of `on`. All packets between the zones' nodes and pods are dropped. Enable the `mesh` probe,
    /// because recoup can verify the fault only if every node sends packets.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(deserialize_with = "read_zones", serialize_with = "write_zones")]
    #[schemars(with = "Option<[String; 2]>")]
    pub between: Option<Target>,
    /// If an existing cluster lacks the zones of `between`, uses two of its own (default false). It needs three zones
    /// with one control plane node each, of which two have workers.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub any_zones: bool,
    /// Drops only packets from the first zone to the second (default both directions). TCP needs both directions, so no
    /// connection works either way.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub one_way: bool,
    /// Drops only traffic with these peers: `controlPlanes` or `nodes` (default: all peers).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub peers: Option<Peers>,
    /// TCP source or destination ports, for example `[2380]` (default: all packets). Without `peers`, 6443
    /// also disconnects the kubelet from an API server that uses a different port.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ports: Vec<u16>,
    /// Duration of the fault, for example `30s`.
    #[serde(rename = "for")]
    pub duration: Span,
}

fn read_zones<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Target>, D::Error> {
    Deserialize::deserialize(deserializer).map(|zones| Some(Target::Zones(zones)))
}

fn write_zones<S: Serializer>(between: &Option<Target>, serializer: S) -> Result<S::Ok, S::Error> {
    zones(between).serialize(serializer)
}

fn zones(between: &Option<Target>) -> Option<&[String; 2]> {
    if let Some(Target::Zones(zones)) = between { Some(zones) } else { None }
}

impl Fault for DropFault {
    fn on(&self) -> Option<&Target> {
        self.on.as_ref().or(self.between.as_ref())
    }

    fn duration(&self) -> Option<Span> {
        Some(self.duration)
    }

    fn effects(&self) -> Vec<Effect> {
        match self.between {
            Some(_) => vec![Effect::Partitioned],
            None => vec![Effect::Unreachable { peers: self.peers, ports: self.ports.clone() }],
        }
    }

    fn needs(&self) -> Vec<Capability> {
        vec![Capability::PacketFilter]
    }

    fn describe(&self, nodes: &str) -> String {
        let packets = match zones(&self.between) {
            Some([from, to]) if self.one_way => format!("all packets from {from} to {to}"),
            Some([one, other]) => format!("all packets between {one} and {other}"),
            None => describe_packets(&self.ports, nodes, self.peers),
        };
        format!("{packets} dropped for {}", self.duration)
    }

    fn check(&self, reject_if: &mut dyn FnMut(bool, &str, &str)) {
        reject_if(self.on.is_some() == self.between.is_some(), "", "needs either `on` or `between`");
        reject_if(self.one_way && self.between.is_none(), ".oneWay", "needs `between`");
        reject_if(self.any_zones && self.between.is_none(), ".anyZones", "needs `between`");
        let limited = self.between.is_some() && (self.peers.is_some() || !self.ports.is_empty());
        reject_if(limited, ".between", "drops all packets between the zones: remove `peers` and `ports`");
        let same = zones(&self.between).is_some_and(|[one, other]| one == other);
        reject_if(same, ".between", "needs two different zones");
    }

    fn build_injection(&self, site: &Site<'_>) -> Result<Injection, InjectionError> {
        let tag = site.tag.to_owned();
        let mut peers = site.peer_addresses(self.peers)?;
        let mut only = None;
        if let Some(zones) = zones(&self.between) {
            let own =
                site.nodes.iter().find(|node| node.name == site.node).and_then(|node| node.zone.as_ref());
            let others = site.nodes.iter().filter(|node| node.is_in(zones) && node.zone.as_ref() != own);
            peers = others.map(|node| node.address.to_string()).collect();
            // A rule without peers would drop all packets.
            if peers.is_empty() {
                let [first, second] = zones.clone();
                return Err(InjectionError::EmptyZone { first, second });
            }
            let sends = own == Some(&zones[0]);
            only = self.one_way.then_some(if sends { Direction::Outgoing } else { Direction::Incoming });
        }
        let rule = DropRule { tag: tag.clone(), peers, ports: self.ports.clone(), only };
        // The other zone already drops these packets when it sends them, so a rule for incoming packets counts none.
        let dropped = (only != Some(Direction::Incoming)).then(|| EvidenceCheck {
            node: site.node.to_owned(),
            check: "the packet filter dropped packets".into(),
            read: NodeAction::DropCount { tag: tag.clone() }.into(),
            within: TRAFFIC_LIMIT.min(self.duration.0),
            is_outcome: false,
            compare: Compare::Since,
            // The counter must grow, which shows that nobody has removed the rules.
            shows: Arc::new(|earlier, now| {
                shown(now.report.packets > earlier.map_or(0, |earlier| earlier.report.packets))
            }),
        });
        let last = dropped.as_ref().filter(|_| self.duration.0 >= TWO_HALVES);
        let last = last
            .map(|sign| sign.again("the packet filter also dropped packets in the second half of the fault"));
        Ok(Injection {
            undo: all([NodeAction::DropRemove { tag }]),
            actions: all([NodeAction::DropAdd { rule }]),
            checks: dropped.into_iter().collect(),
            final_checks: last.into_iter().collect(),
            ..Injection::default()
        })
    }
}
