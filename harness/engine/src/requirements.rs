//! Determines which experiments a cluster cannot run, before anything is changed.

use recoup_clusters::{Cluster, Fixture, Profile};
use recoup_model::{
    cluster::{observation::Observation, topology::ProviderKind},
    plan::{Plan, requirements::requirements},
    streams::StreamSpec,
};

/// What an experiment needs that clusters of this profile do not have.
pub fn profile_lacks(plan: &Plan, profile: &Profile) -> Vec<String> {
    let nodes: Vec<_> = profile.nodes.iter().map(|node| (node.role, node.zone.as_ref())).collect();
    requirements(plan).lacking(&nodes)
}

/// What an experiment needs that this cluster does not have.
pub fn cluster_lacks(plan: &Plan, cluster: &dyn Cluster) -> Vec<String> {
    // Two members are the fewest that can lose their majority while one is left.
    let members = cluster.configuration().control_planes.max(2);
    let needs = requirements(&plan.for_control_planes(members as usize));
    let nodes = cluster.fingerprint().nodes.iter().map(|node| (node.role, node.zone.as_ref()));
    let mut lacks = needs.lacking(&nodes.collect::<Vec<_>>());
    let minor = cluster.configuration().minor;
    if minor < needs.minor {
        lacks.push(format!("it needs Kubernetes 1.{} or later, and this is 1.{minor}", needs.minor));
    }
    if !plan.declared.is_empty() && cluster.fingerprint().provider.simulated() {
        lacks.push("it needs a real cluster: the simulation does not have streams of your own".to_owned());
    }
    let needs_probers = plan.declared.values().any(StreamSpec::is_from_workers);
    if (needs.workload || needs_probers) && !cluster.observes(&Observation::Pods) {
        lacks
            .push("it needs recoup's own pods, and no image is given for them (--workload-image)".to_owned());
    }
    if let Some(what) = needs.real.filter(|_| cluster.fingerprint().provider.simulated()) {
        lacks.push(format!("it needs a real cluster: the simulation does not have {what}"));
    }
    let missing = needs.capabilities.iter().filter(|needed| !cluster.capabilities().contains(needed));
    lacks.extend(missing.map(|needed| match cluster.fingerprint().provider {
        ProviderKind::Sim => format!("it needs {needed}, which the simulation does not have"),
        ProviderKind::Kind => format!("it needs {needed}, which this cluster does not have"),
        ProviderKind::Existing => format!("it needs {needed}, which recoup does not have on this cluster"),
    }));
    lacks
}

/// Why a declared stream cannot be sent from the workers, once the fixture is in place.
pub(crate) fn unobserved_stream(plan: &Plan, cluster: &dyn Cluster, fixture: &Fixture) -> Option<String> {
    let is_observed = |name: &String| {
        let mut all = plan.streams.iter().map(|stream| &stream.observation);
        all.any(|one| {
            matches!(one, Observation::Declared { name: of, .. } if of == name) && cluster.observes(one)
        })
    };
    let name = plan.declared.keys().find(|name| !is_observed(name))?;
    let found = fixture.preconditions.iter().map(|(finding, _)| format!("; {finding}"));
    Some(format!("its stream {name} needs recoup's pods on the workers{}", found.collect::<String>()))
}
