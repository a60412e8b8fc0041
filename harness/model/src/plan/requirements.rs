//! What an experiment requires of a cluster. recoup checks the requirements against the profile before it
//! creates a cluster.

use super::{Plan, Turns};
use crate::{
    action::{Capability, Process, StaticPod},
    cluster::{function::ClusterFunction, observation::LEASES, topology::NodeRole},
    faults::{Effect, KillPods, Step, Target},
    humanize,
    suite::{Assertion, Milestone, Pattern, Routing, When},
};

/// The requirements of a plan.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Requirements {
    /// What the provider must be able to do.
    pub capabilities: Vec<Capability>,
    /// The minimum number of control plane nodes.
    pub control_planes: usize,
    /// The minimum number of workers.
    pub workers: usize,
    /// Whether the control plane nodes can do the work of the workers, on a cluster that has none.
    pub shares_nodes: bool,
    /// Zones in which there must be a node.
    pub zones: Vec<String>,
    /// The minimum Kubernetes minor version.
    pub minor: u32,
    /// Whether the plan needs echo pods.
    pub workload: bool,
    /// A feature that the plan needs and the simulation lacks, if any.
    pub real: Option<&'static str>,
}

impl Requirements {
    /// Describes each node or zone requirement that `nodes`, given as roles and zones, do not meet.
    pub fn lacking(&self, nodes: &[(NodeRole, Option<&String>)]) -> Vec<String> {
        let count = |role| nodes.iter().filter(|(other, _)| *other == role).count();
        let planes = count(NodeRole::ControlPlane);
        let is_shared = self.shares_nodes && count(NodeRole::Worker) == 0 && planes >= self.workers.max(2);
        let roles = [
            (self.control_planes, "control plane node", count(NodeRole::ControlPlane)),
            (if is_shared { 0 } else { self.workers }, "worker", count(NodeRole::Worker)),
        ];
        let lacking = roles.into_iter().filter(|(expected, _, have)| have < expected);
        let lacking = lacking.map(|(expected, name, have)| {
            let expected = humanize::count(expected, name);
            if nodes.is_empty() {
                format!("the experiment needs {expected}, but the API lists no nodes")
            } else {
                format!("the experiment needs {expected}, but the cluster has {have}")
            }
        });
        let empty =
            self.zones.iter().filter(|expected| nodes.iter().all(|(_, zone)| *zone != Some(expected)));
        lacking
            .chain(
                empty.map(|zone| {
                    format!("the experiment needs nodes in zone {zone}, but the cluster has none")
                }),
            )
            .collect()
    }
}

impl Plan {
    /// Whether the plan cannot run without echo pods or sender pods.
    pub fn needs_own_pods(&self) -> bool {
        requirements(self).workload || self.declared.values().any(crate::streams::StreamSpec::is_from_workers)
    }
}

/// Everything that the plan needs in order to run and be judged.
pub fn requirements(plan: &Plan) -> Requirements {
    let mut needs = Requirements::default();
    for step in &plan.steps {
        let fault = step.fault();
        needs.capabilities.extend(fault.needs());
        let count = usize::try_from(fault.count()).unwrap_or(usize::MAX);
        let (control_planes, workers) = match fault.on() {
            Some(Target::RaftFollower) => (count.saturating_add(1), 0),
            Some(Target::ControlPlane) => (count, 0),
            Some(Target::RaftLeader | Target::ControlPlanes | Target::LeaseHolder(_)) => (count.max(1), 0),
            Some(Target::Worker | Target::WorkloadNode) => (0, count),
            _ => (0, 0),
        };
        needs.control_planes = needs.control_planes.max(control_planes);
        needs.workers = needs.workers.max(workers);
        if let Some(Target::Zones(zones)) = fault.on() {
            needs.zones.extend(zones.clone());
        }
        // The remaining members must have quorum while one is replaced.
        if matches!(step, Step::ReplaceMember(_)) {
            needs.control_planes = needs.control_planes.max(3);
        }
        if matches!(fault.on(), Some(Target::RaftLeader | Target::RaftFollower)) {
            needs.capabilities.push(Capability::EtcdAccess);
        }
        let selects = matches!(fault.on(), Some(Target::NodeOf(_))).then_some("pods other than recoup's own");
        needs.real = needs.real.or(fault.needs_real()).or(selects);
        needs.workload |= matches!(
            step,
            Step::DeletePods(_)
                | Step::KillContainer(_)
                | Step::Unready(_)
                | Step::Upgrade(_)
                | Step::Services(_)
                | Step::SlowRequests(_)
                | Step::KillPods(KillPods { of: None, .. })
        ) || matches!(fault.on(), Some(Target::WorkloadNode | Target::WorkloadZone));
    }
    for client in &plan.clients {
        needs.capabilities.extend(client.needs());
        needs.real = Some("the requests of API clients");
    }
    if !plan.setup.is_empty() {
        needs.real = Some("the images and objects in `setup`");
    }
    if plan.workload.routing == Routing::Local {
        // `internalTrafficPolicy` is enabled by default since 1.22:
        // <https://github.com/kubernetes/website/blob/main/content/en/docs/reference/command-line-tools-reference/feature-gates/ServiceInternalTrafficPolicy.md>.
        needs.minor = 22;
    }
    if !plan.state.canaries.is_empty() {
        needs.real = Some("canaries");
        needs.workload = true;
        needs.minor = crate::state::canaries::OLDEST_MINOR;
    } else if !plan.state.rules.is_empty() {
        needs.real = Some("a history of objects");
    }
    if plan.workload.ingress.is_some() {
        needs.capabilities.push(Capability::Ingress);
    }
    if plan.workload.routing == Routing::External {
        needs.workers = needs.workers.max(2);
        // Cilium's kube-proxy replacement routes in-cluster requests to pods on any node, as its documentation says.
        needs.capabilities.push(Capability::KubeProxy);
    }
    if !plan.flags.is_empty() {
        needs.capabilities.push(Capability::StaticPods);
    }
    if plan.kube_proxy_mode.is_some() {
        needs.capabilities.push(Capability::ProxyMode);
        // nftables mode is generally available since 1.33. See `NFTablesProxyMode` in
        // <https://github.com/kubernetes/kubernetes/blob/v1.36.2/pkg/features/kube_features.go>.
        needs.minor = 33;
    }
    for milestone in &plan.milestones {
        match &milestone.when {
            // The user's pods hold this Lease, so no extra control plane node is needed.
            When::NewHolder(lease) if plan.lease_named(lease).is_some() => {}
            // With two members, the loss of one leaves no majority.
            When::NewLeader => needs.control_planes = needs.control_planes.max(3),
            When::NewHolder(_) | When::CaughtUp => needs.control_planes = needs.control_planes.max(2),
            // A replacement needs another worker to run on.
            When::Evicted | When::Replaced if targets_workers(plan) => needs.workers = needs.workers.max(2),
            _ => {}
        }
    }
    add_functions(plan, &mut needs);
    // The functions of a cluster use whichever of their streams exist.
    let assertions = || plan.assertions.iter().filter(|assertion| assertion.availability().is_none());
    let others = |pattern: &str, prefix: &str| pattern.starts_with(prefix) && pattern.contains("@others");
    let milestones = || plan.milestones.iter().filter_map(Milestone::pattern);
    // Every endpoint that receives writes is checked for lost writes.
    let asserted = assertions().filter(|one| !matches!(one, Assertion::NoLostWrites(_)));
    let mut asked = milestones().chain(asserted.flat_map(Assertion::patterns));
    if asked.any(|pattern| pattern.0.starts_with("etcd/")) {
        needs.capabilities.push(Capability::EtcdAccess);
    }
    let decisive = plan.milestones.iter().filter(|one| plan.depends_on(one)).filter_map(Milestone::pattern);
    let decisive: Vec<Pattern> = decisive.chain(assertions().flat_map(Assertion::patterns)).collect();
    needs.workload |= decisive.iter().any(Pattern::is_from_nodes);
    if needs.workload {
        needs.workers = needs.workers.max(1);
    }
    // The pods of these probes may start on any node, even if the API lists none.
    needs.workload |= decisive.iter().any(|pattern| ["converge", "schedule"].contains(&pattern.0.as_str()));
    for pattern in milestones().chain(assertions().flat_map(Assertion::patterns)) {
        if let Some(function) = pattern.function() {
            add_function(function, &mut needs);
        }
        if pattern.0.starts_with("podmesh/") {
            needs.workers = needs.workers.max(2);
        } else if others(&pattern.0, "workload/") || others(&pattern.0, "health/") {
            // The worker of a killed container is a target too, and only workers have pods.
            let kills = plan.steps.iter().any(|step| matches!(step, Step::KillContainer(_)));
            let takes_one = targets_workers(plan) || (kills && others(&pattern.0, "workload/"));
            needs.workers = needs.workers.max(if takes_one { 2 } else { 1 });
        } else if others(&pattern.0, "api/") || others(&pattern.0, "etcd/") {
            // With two members, the loss of one leaves no majority.
            let stops = |effect: &Effect| effect.process() == Some(Process::Etcd) || effect.takes_node();
            let count = if plan.causes(stops) { 3 } else { 2 };
            needs.control_planes = needs.control_planes.max(count);
        }
    }
    for assertion in &plan.assertions {
        if matches!(assertion, Assertion::NoWritesWithoutLease(lease) if LEASES.contains(&lease.as_str())) {
            needs.control_planes = needs.control_planes.max(2);
        }
        // The metrics of etcd and API servers can always be read.
        if let Assertion::MetricMoves(settings) = assertion
            && matches!(settings.component, StaticPod::KubeControllerManager | StaticPod::KubeScheduler)
        {
            needs.capabilities.push(Capability::Metrics);
        }
    }
    needs.shares_nodes = can_share_nodes(plan);
    needs.capabilities.sort();
    needs.capabilities.dedup();
    needs
}

/// Most budgets assume that a fault on a node disrupts either the control plane or the echo pods, but not both.
fn can_share_nodes(plan: &Plan) -> bool {
    let affects_pods = |effect: &Effect| {
        effect.takes_node() || matches!(effect, Effect::Unreachable { .. } | Effect::Impaired { .. })
    };
    !targets_workers(plan)
        && matches!(plan.workload.routing, Routing::Even | Routing::SessionAffinity)
        && (plan.tests_rejoin() || !plan.causes(affects_pods))
}

/// Whether a fault of the plan disrupts a worker.
pub fn targets_workers(plan: &Plan) -> bool {
    // A killed container does not affect its node.
    let affects_node = |step: &&Step| !step.has(|effect| *effect == Effect::ContainerEnds);
    use Target::{Worker, WorkloadNode, WorkloadZone, Zones};
    let on = |step: &Step| matches!(step.on(), Some(Worker | WorkloadNode | WorkloadZone | Zones(_)));
    plan.steps.iter().filter(affects_node).any(on)
}

/// Adds the requirements of `forEach`, and of the functions that the plan must measure.
fn add_functions(plan: &Plan, needs: &mut Requirements) {
    if let Some(Turns { role, number: Some(number), .. }) = plan.turns {
        let nodes = if role == NodeRole::Worker { &mut needs.workers } else { &mut needs.control_planes };
        *nodes = number.get().max(*nodes);
    }
    for assertion in &plan.assertions {
        let Some(settings) = assertion.availability().filter(|settings| !settings.optional) else { continue };
        add_function(settings.function(), needs);
        // The function is tested on the remaining workers.
        if matches!(assertion, Assertion::Available(_)) && targets_workers(plan) {
            needs.workers = needs.workers.max(2);
        }
    }
}

fn add_function(function: ClusterFunction, needs: &mut Requirements) {
    needs.real = Some("probes for the functions of a cluster");
    needs.workload |= function.needs_image();
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::{builtin::builtin, from_suite::load};

    fn of(id: &str) -> Requirements {
        let plans = builtin().unwrap_or_else(|e| panic!("{e}"));
        let plan = plans.iter().find(|plan| plan.id == id).unwrap_or_else(|| panic!("no {id}"));
        requirements(plan)
    }

    #[test]
    fn requirements_follow_from_steps_and_milestones() {
        let quorum = of("etcd/quorum-loss");
        assert_eq!((quorum.control_planes, quorum.workers), (3, 2));
        assert!(quorum.capabilities.contains(&Capability::StaticPods));
        let kubelet = of("kubelet/down");
        assert_eq!((kubelet.control_planes, kubelet.workers), (0, 2));
        assert!(kubelet.capabilities.contains(&Capability::Systemd));
        // Nodes with another runtime have no such unit.
        assert!(of("runtime/containerd-crash").capabilities.contains(&Capability::Systemd));
        assert_eq!(of("etcd/leader-loss/kill").control_planes, 3);
        let daemon = of("cni/daemon-down");
        assert!(daemon.workers == 2 && daemon.capabilities.contains(&Capability::PodNetworkDaemon));
    }

    #[test]
    fn another_mode_of_kube_proxy_needs_a_version_that_has_it() {
        let needs = ["nftables", "one-endpoint"].map(|variant| {
            let needs = of(&format!("kube-proxy/many-services/{variant}"));
            (needs.minor, needs.capabilities.contains(&Capability::ProxyMode))
        });
        assert_eq!(needs, [(33, true), (0, false)]);
    }

    #[test]
    fn a_policy_for_connections_from_outside_is_tested_with_kube_proxy_only() {
        let needs = |variant: &str| {
            of(&format!("kube-proxy/balance/{variant}")).capabilities.contains(&Capability::KubeProxy)
        };
        assert_eq!(["external", "local", "even"].map(needs), [true, false, false]);
    }

    #[test]
    fn only_plans_that_kill_or_probe_the_workload_need_it() {
        for id in ["workload/kill/one", "kube-proxy/balance/even", "kubelet/down"] {
            assert!(of(id).workload, "{id}");
        }
        let pods = include_str!("../../../../suites/acceptance/provider/pods.yaml");
        let plans = load("pods.yaml", pods).unwrap_or_else(|e| panic!("{e}"));
        assert!(plans.iter().map(requirements).all(|needs| needs.workload && needs.workers == 0));
        let operation = include_str!("../../../../suites/acceptance/provider/operation.yaml");
        let plans = load("operation.yaml", operation).unwrap_or_else(|e| panic!("{e}"));
        for plan in &plans {
            assert_eq!(requirements(plan).lacking(&[]), [""; 0], "a kubeconfig and a driver are enough");
        }
        assert!(plans.iter().all(|plan| !requirements(plan).workload));
    }

    #[test]
    fn a_small_profile_lacks_nodes_and_zones() {
        let zone = "zone-a".to_owned();
        let single = [(NodeRole::ControlPlane, Some(&zone)), (NodeRole::Worker, None)];
        let both = [
            "the experiment needs 3 control plane nodes, but the cluster has 1",
            "the experiment needs 2 workers, but the cluster has 1",
        ];
        assert_eq!(of("etcd/quorum-loss").lacking(&single), both);
        assert!(of("kubelet/crash-patterns/one").lacking(&single).is_empty());
        let unlisted = of("workload/kill/one").lacking(&[]);
        assert_eq!(unlisted, ["the experiment needs 1 worker, but the API lists no nodes"]);
        let lacking = of("node/zone-partition/short").lacking(&single);
        assert_eq!(
            lacking.last().unwrap(),
            "the experiment needs nodes in zone zone-b, but the cluster has none"
        );
    }
}
