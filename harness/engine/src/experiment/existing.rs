//! Decides what an experiment can do on a cluster that recoup reaches through a kubeconfig.

use std::collections::BTreeSet;

use recoup_clusters::{
    Cluster,
    existing::{AGENT_CAPABILITIES, KUBEADM_CAPABILITIES},
};
use recoup_model::{
    action::Capability,
    cluster::{
        discovery::FunctionGap,
        observation::{Conn, Endpoint, Observation},
        topology::NodeRole,
    },
    faults::{Effect, Step, Target},
    humanize,
    plan::{Plan, ResolvedPlan},
    suite::{Assertion, Milestone, Pattern},
};

/// Replaces or omits the parts of a plan that the cluster cannot support.
pub(super) fn adapt(plan: &mut Plan, cluster: &dyn Cluster, capabilities: &[Capability]) {
    plan.substitute_node_loss(capabilities);
    plan.use_zones_of(&cluster.fingerprint().nodes);
    let has_servers = cluster.fingerprint().with_role(NodeRole::ControlPlane).next().is_some()
        && unreachable_servers(cluster).is_empty();
    let is_hidden = |pattern: Pattern| {
        (selects_servers(&pattern) && !has_servers)
            || (pattern.0.starts_with("etcd/") && !capabilities.contains(&Capability::EtcdAccess))
    };
    let omitted = plan
        .milestones
        .extract_if(.., |milestone| milestone.optional && milestone.pattern().is_some_and(is_hidden));
    plan.untested.extend(omitted.map(|milestone| {
        format!("the milestone \"{}\", which needs access to the control plane", milestone.name)
    }));
}

/// Returns the reason if the experiment cannot run, although the cluster has the nodes and capabilities.
pub(super) fn skip_reason(plan: &Plan, cluster: &dyn Cluster) -> Option<String> {
    let unreachable = unreachable_servers(cluster);
    let zones: BTreeSet<&String> =
        cluster.fingerprint().with_role(NodeRole::Worker).filter_map(|node| node.zone.as_ref()).collect();
    let cuts_route = |effect: &Effect| match effect {
        Effect::Unreachable { ports, .. } => ports.is_empty(),
        other => *other == Effect::Partitioned,
    };
    if !unreachable.is_empty() && required_patterns(plan).any(|pattern| selects_servers(&pattern)) {
        Some(format!(
            "the experiment needs a direct connection to each API server, but recoup has none to {}; \
             the Service kubernetes must list each server at an address that this host can reach",
            humanize::list(unreachable)
        ))
    } else if zones.len() < 2
        && plan
            .steps
            .iter()
            .any(|step| step.on() == Some(&Target::WorkloadZone) && step.has(Effect::takes_node))
    {
        Some("the experiment needs workers in two zones (label topology.kubernetes.io/zone)".to_owned())
    } else if cluster.has_private_nodes() && plan.causes(cuts_route) {
        Some(
            "the fault could cut the API server's route to the node agent; run recoup in the nodes' network"
                .to_owned(),
        )
    } else {
        None
    }
}

/// Says that a capability is missing, and how to provide it.
pub(super) fn describe_missing(
    needed: Capability,
    plan: &Plan,
    cluster: &dyn Cluster,
    capabilities: &[Capability],
) -> String {
    let needs_kubeadm = KUBEADM_CAPABILITIES.contains(&needed);
    let has_agent = capabilities.contains(&Capability::Signal);
    let support = cluster.pod_support();
    let is_of_agent: bool = needs_kubeadm || AGENT_CAPABILITIES.contains(&needed);
    if let Some(why) = support.without_agent.or(support.undeliverable).filter(|_| !has_agent) {
        if is_of_agent {
            return format!("the experiment needs {needed}, but {why}");
        } else if matches!(needed, Capability::StopNode | Capability::Pause) {
            return format!(
                "the experiment needs {needed}: pass a --driver that can power nodes off, because {why}"
            );
        }
    }
    let advice = match needed {
        Capability::StopNode if plan.tests_absence() => {
            "pass a --driver with the operation power-off-node, or use --node-agent"
        }
        Capability::StopNode => "pass a --driver with the operation power-off-node",
        Capability::Pause if plan.tests_absence() && !plan.needs_old_pods() => {
            "use --node-agent or a --driver with power-off-node, to isolate them or power them off instead"
        }
        Capability::Pause if plan.tests_absence() => {
            "with --node-agent, recoup cuts them off the network instead"
        }
        _ if needs_kubeadm && cluster.fingerprint().with_role(NodeRole::ControlPlane).next().is_none() => {
            "the control plane is hidden, so test it with the acceptance file `managed` and the vendor's --driver"
        }
        _ if !has_agent && is_of_agent => {
            return "the experiment needs recoup's privileged pods on the nodes; allow them with --node-agent".to_owned();
        }
        _ if needs_kubeadm && cluster.has_private_nodes() => "run recoup in the nodes' network",
        _ if needs_kubeadm => {
            "this control plane does not have kubeadm's layout, so test it with the `failover` experiments"
        }
        Capability::Disposable => "it never runs with --disrupt",
        _ => return format!("the experiment needs {needed}, which recoup does not have on this cluster"),
    };
    format!("the experiment needs {needed}: {advice}")
}

/// Says why the experiment could not pass, whichever node becomes the target and however well the cluster recovers.
pub(super) fn why_no_pass(plan: &ResolvedPlan, cluster: &dyn Cluster) -> Option<String> {
    if cluster.capabilities().contains(&Capability::Disposable) || plan.first_pass.is_some() {
        return None;
    }
    let nodes: Vec<String> = cluster.fingerprint().hosts().into_iter().map(|node| node.name).collect();
    let matches = |pattern: &Pattern| {
        let mut targets = [&[], &nodes[..]].into_iter().chain(nodes.chunks(1));
        targets.any(|targets| plan.streams.iter().any(|stream| pattern.fits(&stream.name, targets, &nodes)))
    };
    if let Some(Pattern(unmatched)) = required_patterns(plan).find(|pattern| !matches(pattern)) {
        return Some(format!(
            "the experiment needs the streams {unmatched}, which recoup cannot measure on this cluster"
        ));
    }
    let mut required =
        plan.assertions.iter().filter_map(Assertion::availability).filter(|settings| !settings.optional);
    let unmeasured =
        required.find(|settings| !settings.patterns().first().is_some_and(matches)).map(|settings| {
            let gap: Option<&FunctionGap> = plan.discovery.gaps_of(settings.function()).next();
            gap.map_or_else(
                || format!("recoup cannot measure {} on this cluster", settings.title()),
                ToString::to_string,
            )
        });
    let why: String = unmeasured.or_else(|| plan.required_gaps().next().map(ToString::to_string))?;
    plan.steps
        .iter()
        .any(Step::is_fault)
        .then(|| format!("no fault was injected, because the experiment could not pass: {why}"))
}

/// The patterns without which there is no verdict. Other assertions use whichever of their streams exist.
fn required_patterns(plan: &Plan) -> impl Iterator<Item = Pattern> {
    let milestones =
        plan.milestones.iter().filter(|milestone| milestone.decides()).filter_map(Milestone::pattern);
    let assertions = plan.assertions.iter().filter(|assertion| {
        matches!(
            assertion,
            Assertion::Gap(_) | Assertion::Fails(_) | Assertion::Succeeds(_) | Assertion::Slowdown(_)
        )
    });
    milestones.chain(assertions.flat_map(Assertion::patterns))
}

/// Whether a pattern selects individual API servers, for example `api/write/@others/reused`.
fn selects_servers(Pattern(pattern): &Pattern) -> bool {
    pattern.starts_with("api/") && pattern.contains('@')
}

fn unreachable_servers(cluster: &dyn Cluster) -> Vec<&String> {
    let planes = cluster.fingerprint().with_role(NodeRole::ControlPlane).map(|node| &node.name);
    planes
        .filter(|name| {
            !cluster
                .observes(&Observation::ApiWrite { via: Endpoint::Node(name.to_string()), conn: Conn::New })
        })
        .collect()
}
