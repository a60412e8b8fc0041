//! The rules, one per file. Each file has the rule's source, its exceptions, its checks and its negative control.

mod components_keep_running;
mod conntrack;
mod containers_keep_running;
mod cronjob_concurrency;
mod disruption_budget;
mod endpoints;
mod final_state;
mod garbage_collection;
mod init_order;
mod job_conditions;
mod job_counters;
mod job_pods;
mod kubelet_without_api;
mod lease_release;
mod lost_node_pods;
mod namespace_order;
mod node_affinity;
mod node_capacity;
mod node_containers;
mod node_stays_ready;
mod pending_during_init;
mod pod_addresses;
mod pod_binding;
mod pod_progress;
mod pods_stay_ready;
mod pods_stay_unready;
mod prelude;
mod probe_order;
mod quota;
mod replicas;
mod restart_policy;
mod rollout_limits;
mod service_addresses;
mod sidecar_order;
mod statefulset_identity;
mod statefulset_order;
mod taint_eviction;
mod terminal_before_removal;
mod terminal_phase;
mod udp_flows;

use recoup_model::state::RuleName;

use super::Rule;

/// All rules, in the order of [`RuleName`].
pub const RULES: &[Rule] = &[
    pod_binding::RULE,
    terminal_phase::RULE,
    terminal_before_removal::RULE,
    init_order::RULE,
    pending_during_init::RULE,
    sidecar_order::RULE,
    restart_policy::RULE,
    probe_order::RULE,
    containers_keep_running::RULE,
    pods_stay_ready::RULE,
    pods_stay_unready::RULE,
    node_stays_ready::RULE,
    node_affinity::RULE,
    node_capacity::RULE,
    taint_eviction::RULE,
    statefulset_identity::RULE,
    statefulset_order::RULE,
    rollout_limits::RULE,
    job_counters::RULE,
    job_conditions::RULE,
    job_pods::RULE,
    cronjob_concurrency::RULE,
    disruption_budget::RULE,
    service_addresses::RULE,
    pod_addresses::RULE,
    endpoints::RULE,
    garbage_collection::RULE,
    quota::RULE,
    namespace_order::RULE,
    conntrack::RULE,
    udp_flows::RULE,
    replicas::RULE,
    lost_node_pods::RULE,
    node_containers::RULE,
    pod_progress::RULE,
    components_keep_running::RULE,
    final_state::RULE,
    lease_release::RULE,
    kubelet_without_api::RULE,
];

/// The symptoms of a rule.
pub fn symptoms(name: RuleName) -> &'static [&'static str] {
    RULES.iter().find(|rule| rule.name == name).map_or(&[], |rule| rule.symptoms)
}
