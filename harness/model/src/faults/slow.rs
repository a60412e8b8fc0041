use std::{net::SocketAddr, sync::Arc, time::Duration};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{
    Compare, DEADLINE_GRACE, Effect, Evaluation, EvidenceCheck, Fault, Injection, InjectionError, Peers,
    Reading, Site, Target, all, describe_packets, shown,
};
use crate::{
    action::{ActionReport, Capability, NodeAction},
    cluster::{
        ports::{API_PORT, ETCD_CLIENT_PORT, ETCD_PEER_PORT},
        topology::{Node, NodeRole},
    },
    humanize,
    impairment::SlowRule,
    quantity::{Bitrate, Percent},
    time::Span,
};

/// How long to retry until handshakes show the expected delay. A busy host adds delays of its own.
const HANDSHAKE_LIMIT: Duration = Duration::from_secs(10);

/// The maximum number of handshakes from which a median is computed.
const HANDSHAKES: u32 = 11;

/// The time budget for the handshakes of one median. With a long delay, fewer handshakes are made.
const HANDSHAKES_TAKE: Duration = Duration::from_secs(3);

/// The total time for the final handshakes, which delay the undo.
const LAST_HANDSHAKES_TAKE: Duration = Duration::from_millis(400);

/// The longest delay that handshakes can verify. With more, they exceed their 5 s timeout on a busy host.
const LONGEST_HANDSHAKE: Duration = Duration::from_secs(4);

/// Time limit for the rule to count a packet.
const TRAFFIC_LIMIT: Duration = Duration::from_secs(30);

/// Ports on which only control plane nodes listen.
const CONTROL_PLANE_PORTS: [u16; 3] = [ETCD_CLIENT_PORT, ETCD_PEER_PORT, API_PORT];

/// The kubelet's port on every node.
const KUBELET_PORT: u16 = 10250;

/// The fixed part of the tolerance for a handshake's duration, for scheduling delays on a busy host.
const SLACK: Duration = Duration::from_millis(2);

/// The proportional part of the tolerance is the delay divided by this number.
const SHARE: u32 = 5;

/// `slow:` adds delay, packet loss or a bandwidth limit between a node and its peers. It affects one
/// direction, so a delay of 100ms adds 100 ms to a round trip.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct SlowFault {
    /// The target node, for example `worker`.
    pub on: Target,
    /// Affects only traffic with these peers: `controlPlanes` or `nodes` (default: everything except the node
    /// and its own pods).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub peers: Option<Peers>,
    /// TCP source or destination ports, for example `[2380]` for etcd peers or `[6443]` for the API server
    /// (default: all packets).
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ports: Vec<u16>,
    /// The delay of each packet, for example `100ms` (default none).
    #[serde(default)]
    pub delay: Span,
    /// Random variation of the delay. For example, `10ms` means ±10 ms (default none).
    #[serde(default)]
    pub jitter: Span,
    /// The percentage of packets to drop, for example `5%` (default none).
    #[serde(default)]
    pub loss: Percent,
    /// The bandwidth limit, for example `10Mbit` (default none).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bandwidth: Option<Bitrate>,
    /// Duration of the fault, for example `30s`.
    #[serde(rename = "for")]
    pub duration: Span,
}

impl Fault for SlowFault {
    target_and_duration!();

    fn effects(&self) -> Vec<Effect> {
        let is_lossy: bool = self.loss.0 != 0 || self.bandwidth.is_some();
        vec![Effect::Impaired { ports: self.ports.clone(), delay: self.delay, is_lossy }]
    }

    fn needs(&self) -> Vec<Capability> {
        vec![Capability::SlowNetwork]
    }

    fn describe(&self, nodes: &str) -> String {
        let mut how = Vec::new();
        if !self.delay.0.is_zero() {
            let jitter = if self.jitter.0.is_zero() { String::new() } else { format!(" ± {}", self.jitter) };
            how.push(format!("delayed by {}{jitter}", self.delay));
        }
        if self.loss.0 > 0 {
            how.push(format!("{} lost", self.loss));
        }
        how.extend(self.bandwidth.map(|rate| format!("limited to {rate} per second")));
        format!(
            "{} {} for {}",
            describe_packets(&self.ports, nodes, self.peers),
            how.join(", "),
            self.duration
        )
    }

    fn check(&self, reject_if: &mut dyn FnMut(bool, &str, &str)) {
        let nothing = self.delay.0.is_zero() && self.loss.0 == 0 && self.bandwidth.is_none();
        reject_if(nothing, "", "has no effect: set `delay`, `loss` or `bandwidth`");
        let message = format!("{} is more than the delay, {}", self.jitter, self.delay);
        reject_if(self.jitter > self.delay, ".jitter", &message);
        reject_if(self.loss.0 > 1_000_000, ".loss", &format!("{} is more than 100%", self.loss));
    }

    fn build_injection(&self, site: &Site<'_>) -> Result<Injection, InjectionError> {
        let rule = SlowRule {
            tag: site.tag.to_owned(),
            peers: site.peer_addresses(self.peers)?,
            ports: self.ports.clone(),
            delay: self.delay,
            jitter: self.jitter,
            loss: self.loss,
            bandwidth: self.bandwidth,
        };
        let path = path(site.nodes, site.node, site.hit, &rule)
            .filter(|path| !rule.delay.0.is_zero() && path.delay(rule.delay.0) <= LONGEST_HANDSHAKE);
        let mut checks = Vec::new();
        let mut final_checks = Vec::new();
        if let Some(path) = &path {
            checks.push(handshakes_late(path, &rule, HANDSHAKE_LIMIT.min(self.duration.0 / 2)));
            final_checks.push(handshakes_still_late(path, &rule));
        }
        if let Some(counts) = counter(site.node, &rule, path.is_some(), self.duration.0 / 2) {
            final_checks
                .push(counts.again("the network rule also matched packets in the second half of the fault"));
            checks.push(counts);
        }
        let tag = rule.tag.clone();
        let life = Span(self.duration.0 + DEADLINE_GRACE);
        Ok(Injection {
            undo: all([NodeAction::SlowRemove { tag }]),
            actions: all([NodeAction::SlowAdd { rule, life, seed: site.seed, by: None }]),
            checks,
            final_checks,
            ..Injection::default()
        })
    }
}

/// Evidence that handshakes take longer by at least the rule's delay, and not by much more.
fn handshakes_late(path: &Path, rule: &SlowRule, within: Duration) -> EvidenceCheck {
    let expected = path.delay(rule.delay.0);
    let tolerance = path.tolerance(rule);
    EvidenceCheck {
        node: path.from.clone(),
        check: format!("TCP handshakes from {} to {} are delayed", path.from, path.to),
        read: path.handshakes(rule, HANDSHAKES_TAKE).into(),
        within,
        is_outcome: false,
        compare: Compare::Before,
        shows: Arc::new(move |before, now| {
            compare_medians(before, now, |before, now| {
                let [was, is, more] = [before, now, expected].map(humanize::duration);
                let seen = format!("median {was} before, {is} now, {more} more expected");
                let late = now.saturating_sub(before).abs_diff(expected) <= tolerance;
                if late { Evaluation::Met(seen) } else { Evaluation::Unmet(seen) }
            })
        }),
    }
}

/// Evidence that the delay still applies before the undo. There are too few handshakes to check an upper
/// bound.
fn handshakes_still_late(path: &Path, rule: &SlowRule) -> EvidenceCheck {
    let least = path.delay(rule.delay.0).saturating_sub(path.tolerance(rule));
    EvidenceCheck {
        check: format!("TCP handshakes with {} are still delayed at the end of the fault", path.to),
        read: path.handshakes(rule, LAST_HANDSHAKES_TAKE).into(),
        shows: Arc::new(move |before, now| {
            compare_medians(before, now, |before, now| shown(now.saturating_sub(before) >= least))
        }),
        ..handshakes_late(path, rule, Duration::ZERO)
    }
}

/// Passes the median handshake times of two readings to `compare`, if both readings have handshakes.
fn compare_medians(
    before: Option<&Reading>,
    now: &Reading,
    compare: impl FnOnce(Duration, Duration) -> Evaluation,
) -> Evaluation {
    let median = |reading: &Reading| {
        let times = &reading.report.round_trips;
        times.get(times.len() / 2).map(|middle| middle.0)
    };
    match (before.and_then(median), median(now)) {
        (Some(before), Some(now)) => compare(before, now),
        (None, _) => Evaluation::Unmet("no handshake succeeded before the fault".to_owned()),
        (_, None) => Evaluation::Unmet("no handshake succeeded".to_owned()),
    }
}

/// Evidence from the rule's packet counters, or `None` if handshakes already verify every effect of the rule.
fn counter(node: &str, rule: &SlowRule, handshakes: bool, half: Duration) -> Option<EvidenceCheck> {
    let check = match (rule.loss.0 > 0, handshakes) {
        (true, _) => "the network rule drops packets",
        (false, true) if rule.bandwidth.is_none() => return None,
        (false, _) => "the network rule matches packets",
    };
    let counted = rule.clone();
    Some(EvidenceCheck {
        node: node.to_owned(),
        check: check.into(),
        read: NodeAction::SlowCount { tag: rule.tag.clone() }.into(),
        within: TRAFFIC_LIMIT.min(half),
        is_outcome: false,
        compare: Compare::Since,
        shows: Arc::new(move |earlier, now| {
            let before = earlier.map_or(0, |earlier| count(&counted, &earlier.report).0);
            let (number, delayed) = count(&counted, &now.report);
            shown(delayed && number > before)
        }),
    })
}

/// Returns the number of dropped packets, or of delayed packets if the rule has no loss. The flag is false if
/// the measured delay is too short.
fn count(rule: &SlowRule, seen: &ActionReport) -> (u64, bool) {
    let Some(slowed) = &seen.slowed else { return (0, false) };
    if rule.loss.0 > 0 {
        return (slowed.lost, true);
    }
    let held = slowed.p50.0;
    (slowed.packets, held.is_zero() || held >= rule.delay.0.saturating_sub(rule.jitter.0))
}

/// A handshake between two nodes.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Path {
    /// The node that connects.
    from: String,
    /// `ADDRESS:PORT` of the listening node.
    to: String,
    /// How often a packet of the handshake is delayed: twice if both nodes are slowed.
    times: u32,
}

impl Path {
    /// The action that times as many handshakes as fit into `total`.
    fn handshakes(&self, rule: &SlowRule, total: Duration) -> NodeAction {
        let each = self.delay(rule.delay.0 + rule.jitter.0).max(Duration::from_millis(1));
        let times = u32::try_from(total.as_micros() / each.as_micros()).unwrap_or(HANDSHAKES);
        NodeAction::RoundTrips { to: self.to.clone(), times: times.clamp(1, HANDSHAKES) }
    }

    /// The delay of a handshake, given that of a packet.
    fn delay(&self, packet: Duration) -> Duration {
        packet * self.times
    }

    /// The allowed deviation from the expected handshake delay.
    fn tolerance(&self, rule: &SlowRule) -> Duration {
        SLACK + self.delay(rule.jitter.0) + self.delay(rule.delay.0) / SHARE
    }
}

/// Chooses a handshake that matches the rule on `node`, which is one of the `slowed` nodes. Returns `None` if
/// no node is known to listen on the rule's ports.
///
/// A packet is delayed once at each slowed end, because a rule affects one direction. Preferably, a node that is not slowed
/// connects to the slowed one, as clients do; otherwise the slowed node connects.
fn path(nodes: &[Node], node: &str, slowed: &[String], rule: &SlowRule) -> Option<Path> {
    let own = nodes.iter().find(|known| known.name == node)?;
    let is_peer = |other: &&Node| rule.peers.is_empty() || rule.peers.contains(&other.address.to_string());
    let mut others: Vec<&Node> = nodes.iter().filter(|other| other.name != node).filter(is_peer).collect();
    others.sort_by_key(|other| slowed.contains(&other.name));
    let pairs = others.into_iter().flat_map(|other| [(other, own, other), (own, other, other)]);
    let mut paths = pairs.filter_map(|(from, to, other)| {
        let to = SocketAddr::new(to.address, port(to, &rule.ports)?).to_string();
        Some(Path { from: from.name.clone(), to, times: 1 + u32::from(slowed.contains(&other.name)) })
    });
    paths.next()
}

/// A port of the rule on which `node` listens. The kubelet is preferred because it has the fewest
/// dependencies.
fn port(node: &Node, ports: &[u16]) -> Option<u16> {
    let control_plane = CONTROL_PLANE_PORTS.into_iter().filter(|_| node.role == NodeRole::ControlPlane);
    let mut listens = [KUBELET_PORT].into_iter().chain(control_plane);
    listens.find(|port| ports.is_empty() || ports.contains(port))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::time::Offset;

    fn rule(peers: &[u8], ports: &[u16]) -> SlowRule {
        SlowRule {
            tag: "t".into(),
            peers: peers.iter().map(|number| format!("172.18.0.{number}")).collect(),
            ports: ports.to_vec(),
            delay: Span::millis(100),
            jitter: Span::millis(10),
            loss: Percent::default(),
            bandwidth: None,
        }
    }

    /// Chooses a path among three control plane nodes, `n1` to `n3`, and the worker `n4`.
    fn found(slowed: &[&str], rule: &SlowRule) -> Option<(String, String, u32)> {
        let node = |number: u8| Node {
            name: format!("n{number}"),
            role: if number < 4 { NodeRole::ControlPlane } else { NodeRole::Worker },
            zone: None,
            address: [172, 18, 0, number].into(),
        };
        let nodes: Vec<Node> = (1..=4).map(node).collect();
        let slowed: Vec<String> = slowed.iter().map(ToString::to_string).collect();
        path(&nodes, &slowed[0], &slowed, rule).map(|path| (path.from, path.to, path.times))
    }

    #[test]
    fn handshakes_pass_the_rule_and_preferably_one_slowed_node() {
        let all = &["n1", "n2", "n3"][..];
        for (slowed, rule, from, to, times) in [
            (&["n2"][..], rule(&[1, 3], &[2380]), "n1", "172.18.0.2:2380", 1),
            (all, rule(&[], &[6443]), "n4", "172.18.0.1:6443", 1),
            (all, rule(&[2, 3], &[2380]), "n2", "172.18.0.1:2380", 2),
            // Only control plane nodes listen on this port.
            (&["n4"][..], rule(&[], &[6443]), "n4", "172.18.0.1:6443", 1),
            (&["n4"][..], rule(&[], &[]), "n1", "172.18.0.4:10250", 1),
        ] {
            assert_eq!(found(slowed, &rule), Some((from.into(), to.into(), times)), "{slowed:?}");
        }
        assert_eq!(found(&["n2"], &rule(&[], &[12380])), None, "nobody is known to listen there");
        assert_eq!(found(&["n2"], &rule(&[9], &[2380])), None, "the peer is not a node");
    }

    #[test]
    fn handshakes_must_be_late_by_about_the_delay() {
        let rule = rule(&[1], &[2380]);
        let reading = |millis: u64| Reading {
            api: Default::default(),
            at: Offset(0),
            report: ActionReport { round_trips: vec![Span::millis(millis)], ..ActionReport::default() },
        };
        let late = |times, millis: u64| {
            let path = Path { from: "a".into(), to: "b".into(), times };
            let sign = handshakes_late(&path, &rule, Duration::ZERO);
            (sign.shows)(Some(&reading(1)), &reading(1 + millis)).is_met()
        };
        for (millis, good) in [(0, false), (60, false), (68, true), (100, true), (132, true), (140, false)] {
            assert_eq!(late(1, millis), good, "{millis} ms");
        }
        assert!(late(2, 200));
    }
}
