//! Determines which experiments a cluster cannot run, before anything is changed.

use recoup_clusters::{Cluster, Fixture, Profile, cluster::PodSupport};
use recoup_model::{
    action::Capability,
    cluster::{
        observation::Observation,
        topology::{Node, NodeRole, ProviderKind},
    },
    faults::Step,
    plan::{
        Plan, ResolvedPlan,
        requirements::{requirements, targets_workers},
    },
    result::{Reason, ReasonKind},
    schedule::{missing_consent, missing_overlap_consent},
};

use super::existing;

/// recoup adds no nodes for an experiment that needs more than this many of one role, because all nodes run
/// on one host.
const MOST_NODES: usize = 9;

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

/// Returns a reason for each requirement of the experiment that clusters of this profile do not meet.
pub fn profile_lacks(plan: &Plan, profile: &Profile) -> Vec<Reason> {
    let mut lacks = lacking_nodes(plan, profile);
    if let Some(last) = lacks.last_mut()
        && lacking_nodes(plan, &with_needed_nodes(profile, [plan])).is_empty()
    {
        last.push_str(" (--add-nodes adds the missing nodes)");
    }
    let kind: ReasonKind =
        kind_of_lack(plan, profile.count(NodeRole::ControlPlane), profile.count(NodeRole::Worker));
    lacks.into_iter().map(|lack| kind.skip(lack)).collect()
}

/// Why missing nodes cause a skip. A fault on a worker does not apply to a cluster of only control plane nodes.
fn kind_of_lack(plan: &Plan, planes: usize, workers: usize) -> ReasonKind {
    if planes > 0 && workers == 0 && targets_workers(plan) {
        ReasonKind::Inapplicable
    } else {
        ReasonKind::Unmet
    }
}

fn lacking_nodes(plan: &Plan, profile: &Profile) -> Vec<String> {
    let nodes: Vec<_> = profile.nodes.iter().map(|node| (node.role, node.zone.as_ref())).collect();
    requirements(plan).lacking(&nodes)
}

/// Returns the reason if the experiment needs an option that the run does not have.
pub fn missing_release(plan: &Plan) -> Option<Reason> {
    let why: &str = "the experiment needs a release to upgrade to; set --upgrade-to or RECOUP_UPGRADE_TO";
    // The option is how a user asks for an upgrade, so `--all` passes without it.
    plan.lacks_release().then(|| ReasonKind::Consent.skip(why))
}

/// Returns a reason for each requirement of the experiment that this cluster does not meet.
pub fn cluster_lacks(plan: &Plan, cluster: &dyn Cluster) -> Vec<Reason> {
    decide(plan, cluster, cluster.capabilities()).skipped
}

/// What a run does with an experiment.
pub struct Decision {
    /// The plan as it runs.
    pub plan: Plan,
    /// The reasons why the experiment does not run. Empty if it does.
    pub skipped: Vec<Reason>,
}

/// Decides whether and how an experiment runs on a cluster with these capabilities. `recoup plan` and
/// `recoup run` both call this function.
pub fn decide(plan: &Plan, cluster: &dyn Cluster, capabilities: &[Capability]) -> Decision {
    let mut plan = plan.clone();
    let fingerprint = cluster.fingerprint();
    plan.allow_for_shared_nodes(&fingerprint.nodes);
    plan.limit_reboots(capabilities);
    if fingerprint.provider.needs_context() {
        existing::adapt(&mut plan, cluster, capabilities);
    }
    let mut skipped = unmet(&plan, cluster, capabilities);
    if skipped.is_empty() && fingerprint.provider.needs_context() {
        skipped.extend(existing::skip_reason(&plan, cluster).map(|why| ReasonKind::Unmet.skip(why)));
    }
    if !capabilities.contains(&Capability::Disposable) {
        // The user has not asked for an overlap, whatever else the experiment lacks.
        let missing: Option<String> = if skipped.is_empty() {
            missing_consent(&plan, fingerprint)
        } else {
            missing_overlap_consent(&plan)
        };
        skipped.extend(missing.map(|why| ReasonKind::Consent.skip(why)));
    }
    Decision { plan, skipped }
}

/// Says why an experiment that needs recoup's pods cannot have them.
fn missing_pods(plan: &Plan, cluster: &dyn Cluster) -> Option<String> {
    let PodSupport { is_delivered, undeliverable, .. } = cluster.pod_support();
    if let Some(why) = undeliverable {
        Some(format!("the experiment needs recoup's own pods, but {why}"))
    } else if !cluster.observes(&Observation::Pods) || (is_delivered && !plan.allows_pods) {
        Some(
            "the experiment needs recoup's own pods; add --deliver-binary, or pass their image with --workload-image"
                .to_owned(),
        )
    } else if is_delivered && !plan.state.canaries.is_empty() {
        Some("the experiment's canaries need recoup's image; pass it with --workload-image".to_owned())
    } else {
        None
    }
}

fn unmet(plan: &Plan, cluster: &dyn Cluster, capabilities: &[Capability]) -> Vec<Reason> {
    // Two is the smallest etcd cluster that can lose its quorum while a member is still running.
    let members = cluster.configuration().control_planes.max(2);
    let mut needs = requirements(&plan.for_control_planes(members as usize));
    // A controller supports no fault except a power-off, and recoup must choose it before the step.
    let uses_controllers: bool = plan.steps.iter().all(|step| matches!(step, Step::StopNode(_)))
        && (plan.turns.is_some() || plan.is_overlap());
    let hosts: Vec<Node> =
        if uses_controllers { cluster.fingerprint().hosts() } else { cluster.fingerprint().nodes.clone() };
    let nodes = hosts.iter().map(|node| (node.role, node.zone.as_ref()));
    let has_planes: bool = hosts.iter().any(|host| host.role == NodeRole::ControlPlane);
    let mut lacks: Vec<String> = Vec::new();
    if needs.control_planes > 0 && !has_planes && !cluster.fingerprint().controllers.is_empty() {
        needs.control_planes = 0;
        lacks.push(
            "the experiment needs control plane nodes; recoup can only power controllers off one at a time"
                .into(),
        );
    }
    let count = |role: NodeRole| hosts.iter().filter(|host| host.role == role).count();
    let kind: ReasonKind = kind_of_lack(plan, count(NodeRole::ControlPlane), count(NodeRole::Worker));
    let mut reasons: Vec<Reason> =
        needs.lacking(&nodes.collect::<Vec<_>>()).into_iter().map(|lack| kind.skip(lack)).collect();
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
    lacks.extend(missing_pods(plan, cluster).filter(|_| plan.needs_own_pods()));
    if let Some(what) = needs.real
        && cluster.fingerprint().provider.simulated()
    {
        lacks.push(format!("the experiment needs a real cluster: the simulation does not have {what}"));
    }
    reasons.extend(lacks.into_iter().map(|lack| ReasonKind::Unmet.skip(lack)));
    let provider: ProviderKind = cluster.fingerprint().provider;
    for needed in needs.capabilities.iter().filter(|needed| !capabilities.contains(needed)) {
        let kind: ReasonKind = match needed {
            _ if provider.simulated() => ReasonKind::Unmet,
            // The user consents to permanent changes by letting recoup create the cluster.
            Capability::Disposable => ReasonKind::Consent,
            Capability::KubeProxy => ReasonKind::Inapplicable,
            _ => ReasonKind::Unmet,
        };
        let reason: Reason = kind.skip(match provider {
            ProviderKind::Sim => format!("the experiment needs {needed}, which the simulation does not have"),
            ProviderKind::Kind => format!("the experiment needs {needed}, which this cluster does not have"),
            ProviderKind::Existing => existing::describe_missing(*needed, plan, cluster, capabilities),
        });
        if !reasons.contains(&reason) {
            reasons.push(reason);
        }
    }
    reasons
}

/// Returns the reason if a stream that the verdict needs cannot be measured. Call this once the fixture is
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

    let found = fixture.preconditions.iter().map(|(finding, _)| format!("; {finding}"));
    let missing = match plan.declared.keys().find(|name| !is_observed(name)) {
        Some(name) if cluster.has_private_nodes() => {
            format!("the stream {name} needs a direct connection to recoup's pods on the workers")
        }
        Some(name) => format!("the stream {name} needs recoup's pods on the workers"),
        None => existing::why_no_pass(plan, cluster)?,
    };
    Some(missing + &found.collect::<String>())
}

#[cfg(test)]
mod tests {
    use recoup_model::{
        plan::builtin::builtin,
        result::{ExperimentResult, RunResult, Selection, Verdict},
    };

    use super::*;

    #[test]
    fn an_upgrade_without_a_release_is_missing_only_if_it_is_named() {
        let plans = builtin().unwrap();
        let (plan, reason) = plans.iter().find_map(|plan| Some((plan, missing_release(plan)?))).unwrap();
        let mut skipped = ExperimentResult::because(reason);
        skipped.id.clone_from(&plan.id);
        let verdicts = [vec![], vec!["upgrade".to_owned()]].map(|names| {
            let experiments = vec![ExperimentResult::new("other", Verdict::Pass), skipped.clone()];
            let selection = Some(Selection { names, questions: Vec::new() });
            let mut run = RunResult { experiments, selection, ..RunResult::default() };
            recoup_judge::conclude(&mut run);
            run.verdict
        });
        assert_eq!(verdicts, [Verdict::Pass, Verdict::Inconclusive]);
    }
}
