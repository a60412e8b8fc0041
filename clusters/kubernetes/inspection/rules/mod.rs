//! The rules of the inspection. Each file has one rule and its tests. To add a rule, add its file to [`RISK_RULES`],
//! and run `cargo xtask docs`.

mod api_endpoints;
mod blocked_drain;
mod changed_file;
mod etcd_peers;
mod etcd_quorum;
mod expired_certificate;
mod image_pull;
mod leader_election;
mod load_balancer;
mod missing_file;
mod node_not_ready;
mod nodes_differ;
mod prelude;
mod proxy_deadlock;
mod single_api_server;
mod single_etcd_member;
mod single_node;
mod single_zone;
mod slow_failover;
mod stale_connections;
mod stale_endpoints;
mod static_pod;
mod swap;
mod unit_disabled;
mod unit_stays_down;
mod volatile_storage;
mod webhook_deadlock;
mod workload_outage;

use super::{facts::Facts, finding::Finding};

/// A rule that finds one type of risk.
pub struct RiskRule {
    /// The name in results, and in files of accepted risks.
    pub name: &'static str,
    /// An example for the manual.
    pub example: &'static str,
    /// Whether its findings are often intentional. See [`recoup_model::cluster::risk::Risk::speculative`].
    pub is_speculative: bool,
    /// Whether the rule is about a failover between nodes, which a single control plane node rules out.
    pub(super) compares_nodes: bool,
    pub(super) check: fn(&Facts) -> Vec<Finding>,
}

/// All rules. If two rules report the same file, only the first one counts.
pub static RISK_RULES: [RiskRule; 28] = [
    single_api_server::RULE,
    single_etcd_member::RULE,
    api_endpoints::RULE,
    load_balancer::RULE,
    stale_connections::RULE,
    single_node::RULE,
    single_zone::RULE,
    stale_endpoints::RULE,
    webhook_deadlock::RULE,
    proxy_deadlock::RULE,
    etcd_quorum::RULE,
    etcd_peers::RULE,
    node_not_ready::RULE,
    leader_election::RULE,
    slow_failover::RULE,
    unit_disabled::RULE,
    unit_stays_down::RULE,
    swap::RULE,
    static_pod::RULE,
    image_pull::RULE,
    volatile_storage::RULE,
    missing_file::RULE,
    expired_certificate::RULE,
    nodes_differ::RULE,
    changed_file::RULE,
    workload_outage::RULE,
    workload_outage::ZONE_RULE,
    blocked_drain::RULE,
];
