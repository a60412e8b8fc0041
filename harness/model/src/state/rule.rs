//! The names of the rules. The judge implements them.

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The name of a rule about the state of objects. docs/reference/rules.md describes each rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[expect(missing_docs, reason = "the judge has the description of each rule")]
pub enum RuleName {
    PodBinding,
    TerminalPhase,
    TerminalBeforeRemoval,
    InitOrder,
    PendingDuringInit,
    SidecarOrder,
    RestartPolicy,
    ProbeOrder,
    ContainersKeepRunning,
    PodsStayReady,
    PodsStayUnready,
    NodeStaysReady,
    NodeAffinity,
    NodeCapacity,
    TaintEviction,
    StatefulsetIdentity,
    StatefulsetOrder,
    RolloutLimits,
    JobCounters,
    JobConditions,
    JobPods,
    CronjobConcurrency,
    DisruptionBudget,
    ServiceAddresses,
    PodAddresses,
    Endpoints,
    GarbageCollection,
    Quota,
    NamespaceOrder,
    Conntrack,
    UdpFlows,
    Replicas,
    LostNodePods,
    NodeContainers,
    PodProgress,
    ComponentsKeepRunning,
    FinalState,
    LeaseRelease,
    KubeletWithoutApi,
}

impl fmt::Display for RuleName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

/// How firmly Kubernetes promises that a rule holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum Level {
    /// The Kubernetes documentation guarantees the rule.
    Guaranteed,
    /// Users rely on the rule, but the documentation does not guarantee it.
    Expected,
}

impl fmt::Display for Level {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}
