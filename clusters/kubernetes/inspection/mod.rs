//! Searches a cluster's configuration for risks to its availability, without changing anything.
//!
//! `facts` and `host` read the configuration. The `rules` are pure functions of those facts. The facts may contain
//! secrets, so only the rules' own sentences leave this module.

mod clients;
#[cfg(test)]
mod example;
mod facts;
mod finding;
mod host;
mod peers;
mod placement;
mod profile;
mod rules;
mod servers;

use recoup_model::{
    cluster::{
        accepted_risks::{AcceptedRisk, accept},
        risk::{Inspection, Risk, SINGLE_NODE},
    },
    time::Span,
};
use tokio::time::Instant;

use self::facts::Facts;
pub use self::{
    profile::inspect_profile,
    rules::{RISK_RULES, RiskRule},
};
use super::state::KubernetesCluster;

/// See [`crate::ClusterHealth::inspect`].
pub async fn inspect(cluster: &KubernetesCluster) -> Inspection {
    let began = Instant::now();
    let facts = Facts::read(cluster).await;
    let mut risks: Vec<Risk> = find_risks(&facts);
    if cluster.fingerprint.provider.shares_host() {
        accept(&mut risks, &[accepted_on_kind()]);
    }
    Inspection {
        cluster: cluster.fingerprint.cluster.clone(),
        risks,
        forecasts: facts.forecasts,
        uninspected: facts.uninspected,
        unread: facts.unread,
        unmatched: Vec::new(),
        duration: Span(began.elapsed()),
    }
}

/// kind's own provisioner is not a part of the configuration that a user tests with kind.
fn accepted_on_kind() -> AcceptedRisk {
    AcceptedRisk {
        rule: SINGLE_NODE.to_owned(),
        object: "Deployment local-path-storage/local-path-provisioner".to_owned(),
        reason: "kind installs its storage provisioner with one replica".to_owned(),
    }
}

fn find_risks(facts: &Facts) -> Vec<Risk> {
    // With a single control plane node, the rule `single-node` reports that node instead of all that depends on it.
    let has_one_plane: bool = facts.control_planes().count() == 1;
    let rules = RISK_RULES.iter().filter(|rule| !(rule.compares_nodes && has_one_plane));
    finding::merge(
        rules
            .flat_map(|rule| {
                (rule.check)(facts).into_iter().map(|found| found.by_rule(rule.name, rule.is_speculative))
            })
            .collect(),
        facts,
    )
}
