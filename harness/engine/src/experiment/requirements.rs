//! Determines which experiments a cluster cannot run, before anything is changed.

use recoup_clusters::{Cluster, Fixture, Profile};
use recoup_model::{
    action::Capability,
    cluster::{observation::Observation, topology::ProviderKind},
    plan::{Plan, ResolvedPlan, requirements::requirements},
    streams::StreamSpec,
};

/// recoup adds no nodes for an experiment that needs more than this many of one role, because all nodes run
/// on one host.
const MOST_NODES: usize = 9;

/// The capabilities that the node agent provides on every node of an existing cluster.
const AGENT: [Capability; 3] = [Capability::Signal, Capability::Systemd, Capability::PacketFilter];

/// Adds the nodes that `plans` need to a user's kind configuration. Returns a built-in profile unchanged.
pub fn with_needed_nodes<'a>(profile: &Profile, plans: impl IntoIterator<Item = &'a Plan>) -> Profile {
    let mut control_planes = 0;
    let mut workers = 0;
    for needs in plans.into_iter().map(requirements) {
        if needs.control_planes <= MOST_NODES && needs.workers <= MOST_NODES {
            control_planes = needs.control_planes.max(control_planes);
            workers = needs.workers.max(workers);
        }
    }
    profile.with_nodes(control_planes, workers)
}

/// Returns a message for each requirement of the experiment that clusters of this profile do not meet.
pub fn profile_lacks(plan: &Plan, profile: &Profile) -> Vec<String> {
    let mut lacks = lacking_nodes(plan, profile);
    if let Some(last) = lacks.last_mut()
        && lacking_nodes(plan, &with_needed_nodes(profile, [plan])).is_empty()
    {
        last.push_str(" (--add-nodes adds the missing nodes)");
    }
    lacks
}

fn lacking_nodes(plan: &Plan, profile: &Profile) -> Vec<String> {
    let nodes: Vec<_> = profile.nodes.iter().map(|node| (node.role, node.zone.as_ref())).collect();
    requirements(plan).lacking(&nodes)
}

/// Returns a message for each requirement of the experiment that this cluster does not meet.
pub fn cluster_lacks(plan: &Plan, cluster: &dyn Cluster) -> Vec<String> {
    // Two is the smallest etcd cluster that can lose its quorum while a member is still running.
    let members = cluster.configuration().control_planes.max(2);
    let needs = requirements(&plan.for_control_planes(members as usize));
    let nodes = cluster.fingerprint().nodes.iter().map(|node| (node.role, node.zone.as_ref()));
    let mut lacks = needs.lacking(&nodes.collect::<Vec<_>>());
    let minor = cluster.configuration().minor;
    if minor < needs.minor {
        lacks.push(format!(
            "the experiment needs Kubernetes 1.{} or later, but the cluster runs 1.{minor}",
            needs.minor
        ));
    }
    if !plan.declared.is_empty() && cluster.fingerprint().provider.simulated() {
        lacks.push(
            "the experiment needs a real cluster: the simulation does not support custom streams".to_owned(),
        );
    }
    let needs_probers = plan.declared.values().any(StreamSpec::is_from_workers);
    if (needs.workload || needs_probers) && !cluster.observes(&Observation::Pods) {
        lacks.push(
            "the experiment needs recoup's own pods; pass their image with --workload-image".to_owned(),
        );
    }
    if let Some(what) = needs.real
        && cluster.fingerprint().provider.simulated()
    {
        lacks.push(format!("the experiment needs a real cluster: the simulation does not have {what}"));
    }
    let missing = needs.capabilities.iter().filter(|needed| !cluster.capabilities().contains(needed));
    lacks.extend(missing.map(|needed| {
        match cluster.fingerprint().provider {
            ProviderKind::Sim => format!("the experiment needs {needed}, which the simulation does not have"),
            ProviderKind::Kind => format!("the experiment needs {needed}, which this cluster does not have"),
            ProviderKind::Existing
                if AGENT.contains(needed) && !cluster.capabilities().contains(&Capability::Signal) =>
            {
                "the experiment needs recoup's privileged pods on the nodes; allow them with --node-agent"
                    .to_owned()
            }
            ProviderKind::Existing => {
                format!("the experiment needs {needed}, which recoup does not have on this cluster")
            }
        }
    }));
    lacks.dedup();
    lacks
}

/// Returns the reason if a declared stream cannot be sent from the workers. Call this once the fixture is
/// ready.
pub(crate) fn unobserved_stream(
    plan: &ResolvedPlan,
    cluster: &dyn Cluster,
    fixture: &Fixture,
) -> Option<String> {
    let is_observed = |name: &String| {
        plan.streams.iter().any(|stream| {
            matches!(&stream.observation, Observation::Declared { name: of, .. } if of == name)
                && cluster.observes(&stream.observation)
        })
    };
    let name = plan.declared.keys().find(|name| !is_observed(name))?;
    let found = fixture.preconditions.iter().map(|(finding, _)| format!("; {finding}"));
    Some(format!("the stream {name} needs recoup's pods on the workers{}", found.collect::<String>()))
}

#[cfg(test)]
mod tests {
    use recoup_model::plan::builtin::builtin;

    use super::*;

    #[test]
    fn added_nodes_carry_every_experiment_whose_skip_names_the_option() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("kind.yaml");
        std::fs::write(&file, "kind: Cluster\napiVersion: kind.x-k8s.io/v1alpha4").unwrap();
        let small = Profile::load(file.to_str().unwrap()).unwrap();
        let mut plans = builtin().unwrap();
        let names_it =
            |plan: &Plan, profile: &Profile| profile_lacks(plan, profile).concat().contains("--add-nodes");
        plans.retain(|plan| names_it(plan, &small));
        assert!(plans.iter().any(|plan| plan.id == "etcd/leader-loss/kill"));
        let large = with_needed_nodes(&small, &plans);
        let built_in = Profile::load("single").unwrap();
        assert_eq!(large.nodes.len(), 5);
        assert!(
            plans.iter().all(|plan| profile_lacks(plan, &large).is_empty() && !names_it(plan, &built_in))
        );
    }
}
