//! Compares etcd's member list with the control plane nodes. Learners and members without a node change the
//! size of the quorum.

use std::{
    collections::BTreeMap,
    net::{IpAddr, SocketAddr},
};

use serde::{Deserialize, Serialize};

pub use super::data_hash::DataHash;
use super::{
    observation::Failure,
    topology::{Node, NodeRole},
};

/// An entry of etcd's member list. A member has no name and no client URLs until it first starts.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[expect(missing_docs, reason = "fields of etcd's API")]
pub struct ListedMember {
    /// The member ID in hexadecimal.
    pub id: String,
    /// The member's name. kubeadm uses the name of the node.
    pub name: String,
    pub peer_urls: Vec<String>,
    pub client_urls: Vec<String>,
    /// Whether the member is a learner, which cannot vote.
    pub learner: bool,
    /// Whether the member accepts connections, or `None` if this was not tested.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reachable: Option<bool>,
}

impl ListedMember {
    /// The node that the member runs on, found by name or address.
    pub fn node<'a>(&self, nodes: &[&'a Node]) -> Option<&'a Node> {
        let named = nodes.iter().find(|node| node.name == self.name);
        named.or_else(|| nodes.iter().find(|node| self.has_address(node))).copied()
    }

    fn has_address(&self, node: &Node) -> bool {
        self.peer_urls.iter().any(|url| address(url) == Some(node.address))
    }

    /// Says why a voting member does not count towards the quorum, and how to fix that. `None` if the member works.
    pub fn outage(&self) -> Option<String> {
        let state: &str = match self.reachable {
            _ if self.name.is_empty() => "was added but never started",
            Some(false) => "does not respond",
            _ => return None,
        };
        Some(format!("{} {state}: start it, or run `etcdctl member remove {}`", self.describe(), self.id))
    }

    fn describe(&self) -> String {
        let name = if self.name.is_empty() { "without a name" } else { &self.name };
        format!("member {name} ({} at {})", self.id, self.peer_urls.join(", "))
    }
}

/// The host of a URL, if it is an IP address.
fn address(url: &str) -> Option<IpAddr> {
    let rest = url.split_once("://").map_or(url, |(_, rest)| rest);
    let authority = rest.split('/').next()?;
    authority.parse::<SocketAddr>().map(|socket| socket.ip()).or_else(|_| authority.parse()).ok()
}

/// etcd's member list, as read from one of the members.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Membership {
    /// The members; empty if the list could not be read.
    pub members: Vec<ListedMember>,
    /// Why the list could not be read.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failure: Option<Failure>,
}

/// The data hash of each member, or the error from requesting it, by node.
pub type Hashes = BTreeMap<String, Result<DataHash, Failure>>;

/// Describes each mismatch between etcd's member list and the control plane nodes. The result is empty if
/// every control plane node has exactly one voting member and no other member exists.
pub fn findings(membership: &Membership, nodes: &[Node]) -> Vec<String> {
    let Membership { members, failure } = membership;
    if let Some(failure) = failure {
        return vec![format!("etcd's member list cannot be read: {failure}")];
    }
    let planes: Vec<&Node> = nodes.iter().filter(|node| node.role == NodeRole::ControlPlane).collect();
    let mut found: Vec<String> = members.iter().filter_map(|member| finding(member, &planes)).collect();
    for plane in &planes {
        let own = members.iter().filter(|member| member.node(&planes) == Some(*plane));
        let ids: Vec<&str> = own.map(|member| member.id.as_str()).collect();
        match ids.len() {
            0 => found.push(format!("{} has no etcd member", plane.name)),
            1 => {}
            n => found.push(format!("{} has {n} etcd members ({})", plane.name, ids.join(", "))),
        }
    }
    let voters = members.iter().filter(|member| !member.learner).count();
    if !found.is_empty() && voters != planes.len() {
        let majority = voters / 2 + 1;
        found.push(format!(
            "etcd has {voters} voting members for {} control plane nodes, so a quorum needs {majority}",
            planes.len()
        ));
    }
    found
}

/// Describes the problem with `member`, if it has one.
fn finding(member: &ListedMember, planes: &[&Node]) -> Option<String> {
    let what = member.describe();
    if member.name.is_empty() || member.client_urls.is_empty() {
        return Some(format!("{what} was added but never started"));
    }
    let Some(node) = member.node(planes) else {
        return Some(format!("{what} does not belong to any node of the cluster"));
    };
    if member.learner {
        return Some(format!("{what} is a learner and cannot vote"));
    }
    if let Some(other) = planes.iter().find(|other| !member.has_address(node) && member.has_address(other)) {
        return Some(format!("{what} is listed with the address of {}", other.name));
    }
    (member.reachable == Some(false)).then(|| format!("{what} does not accept connections"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        cluster::observation::FailureClass,
        faults::{PauseFault, Step, Target},
        plan::{builtin::builtin, majority::depends_on_majority},
        time::Span,
    };

    fn nodes() -> Vec<Node> {
        use NodeRole::{ControlPlane, Worker};
        let all = [("cp1", ControlPlane), ("cp2", ControlPlane), ("cp3", ControlPlane), ("w1", Worker)];
        let node = |((name, role), last): ((&str, _), u8)| Node {
            name: name.into(),
            role,
            zone: Some("zone-a".into()),
            address: [172, 18, 0, last].into(),
        };
        all.into_iter().zip(2..).map(node).collect()
    }

    fn member(id: &str, name: &str, last: u8) -> ListedMember {
        ListedMember {
            id: id.into(),
            name: name.into(),
            peer_urls: vec![format!("https://172.18.0.{last}:2380")],
            client_urls: vec![format!("https://172.18.0.{last}:2379")],
            learner: false,
            reachable: Some(true),
        }
    }

    /// The findings after changing a correct member list.
    fn found(change: impl FnOnce(&mut Vec<ListedMember>)) -> Vec<String> {
        let mut members = vec![member("a", "cp1", 2), member("b", "cp2", 3), member("c", "cp3", 4)];
        change(&mut members);
        findings(&Membership { members, failure: None }, &nodes())
    }

    #[test]
    fn one_voting_member_per_control_plane_has_no_findings() {
        assert!(found(|_| {}).is_empty());
        assert!(found(|members| members[1].name = "etcd-two".into()).is_empty(), "found by its address");
        assert!(found(|members| members[0].reachable = None).is_empty());
    }

    #[test]
    fn every_problem_of_a_member_is_found() {
        let started = found(|members| {
            members.push(ListedMember { client_urls: Vec::new(), ..member("d", "", 9) });
        });
        assert_eq!(
            started,
            [
                "member without a name (d at https://172.18.0.9:2380) was added but never started",
                "etcd has 4 voting members for 3 control plane nodes, so a quorum needs 3",
            ]
        );
        assert_eq!(
            found(|members| members[2].learner = true),
            [
                "member cp3 (c at https://172.18.0.4:2380) is a learner and cannot vote",
                "etcd has 2 voting members for 3 control plane nodes, so a quorum needs 2",
            ]
        );
        type Change = fn(&mut Vec<ListedMember>);
        let cases: [(Change, &str); 5] = [
            (
                |members| members.push(member("d", "gone", 9)),
                "member gone (d at https://172.18.0.9:2380) does not belong to any node of the cluster",
            ),
            (
                |members| members[0].reachable = Some(false),
                "member cp1 (a at https://172.18.0.2:2380) does not accept connections",
            ),
            (|members| drop(members.remove(1)), "cp2 has no etcd member"),
            (|members| members.push(member("d", "cp2", 3)), "cp2 has 2 etcd members (b, d)"),
            (
                |members| members[0].peer_urls = vec!["https://172.18.0.3:2380".into()],
                "member cp1 (a at https://172.18.0.3:2380) is listed with the address of cp2",
            ),
        ];
        for (change, finding) in cases {
            assert_eq!(found(change)[0], finding);
        }
        let failure = Some(Failure::new(FailureClass::Timeout, "no response"));
        let found = findings(&Membership { members: Vec::new(), failure }, &nodes());
        assert!(found.len() == 1 && found[0].starts_with("etcd's member list cannot be read: "), "{found:?}");
    }

    #[test]
    fn addresses_are_read_from_urls_of_both_families() {
        assert_eq!(address("https://172.18.0.2:2380"), Some([172, 18, 0, 2].into()));
        assert_eq!(address("https://[fc00::2]:2380/"), "fc00::2".parse().ok());
        assert_eq!(address("http://etcd-1.example:2380"), None);
        assert_eq!(address(""), None);
    }

    #[test]
    fn faults_of_etcd_depend_on_a_majority_and_others_do_not() {
        let plans = builtin().unwrap_or_else(|e| panic!("{e}"));
        for plan in &plans {
            // Every zone contains an etcd member.
            let areas = [
                "etcd/",
                "state/etcd/",
                "node/zone-",
                "certificates/expiry/etcd",
                "upgrade/",
                "failover/control-plane",
                "failover/overlap",
                "failover/power-cut",
            ];
            let etcd = areas.iter().any(|area| plan.id.starts_with(area));
            assert_eq!(depends_on_majority(plan, &nodes()), etcd, "{}", plan.id);
        }
    }

    #[test]
    fn a_paused_control_plane_pauses_its_member() {
        let plans = builtin().unwrap_or_else(|e| panic!("{e}"));
        let mut plan = plans.into_iter().find(|plan| plan.id == "kubelet/down").unwrap();
        let pause = |on| Step::Pause(PauseFault { on, duration: Span::seconds(9) });
        for (on, rests) in [
            (Target::Worker, false),
            (Target::Node("w1".into()), false),
            (Target::Node("cp1".into()), true),
            (Target::ControlPlane, true),
        ] {
            plan.steps = vec![pause(on), pause(Target::SameAs(1))];
            assert_eq!(depends_on_majority(&plan, &nodes()), rests);
        }
        plan.steps = vec![pause(Target::SameAs(1))];
        assert!(!depends_on_majority(&plan, &nodes()));
    }
}
