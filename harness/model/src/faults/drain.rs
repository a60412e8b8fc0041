use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Deletion, Effect, Fault, Injection, PodSelector, Site, Target, cordon::cordoning};
use crate::{
    actions::{ApiAction, Pod},
    time::Span,
};

/// `drain:` cordons a node and evicts its pods, beside the next steps. The pods of DaemonSets, static pods and pods
/// without a controller stay. `when: deleted` is reached once the API has accepted every eviction. A
/// PodDisruptionBudget that still blocks one at the time limit fails the experiment.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Drain {
    /// The node.
    pub on: Target,
    /// Evicts only these pods (default all).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub of: Option<PodSelector>,
    /// Time limit of the evictions (default `for`, or else 1m).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub within: Option<Span>,
    /// A PodDisruptionBudget that blocks is reported, but fails nothing (default false).
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub may_block: bool,
    /// How long the node stays cordoned (default: to the end of the experiment).
    #[serde(default, rename = "for", skip_serializing_if = "Option::is_none")]
    pub duration: Option<Span>,
}

impl Drain {
    /// The time limit of the evictions.
    pub fn limit(&self) -> Span {
        self.within.or(self.duration).unwrap_or(Span::seconds(60))
    }
}

impl Fault for Drain {
    fn on(&self) -> Option<&Target> {
        Some(&self.on)
    }

    fn duration(&self) -> Option<Span> {
        self.duration
    }

    fn needs_real(&self) -> Option<&'static str> {
        Some(super::OBJECTS)
    }

    fn set_up(&self) -> Span {
        Span(self.limit().0.saturating_sub(self.duration.unwrap_or_default().0))
    }

    fn effects(&self) -> Vec<Effect> {
        vec![Effect::Cordoned, Effect::Drained]
    }

    fn describe(&self, nodes: &str) -> String {
        format!("{nodes} drained{}", super::lasting(self.duration))
    }

    fn check(&self, refuse: &mut dyn FnMut(bool, &str, &str)) {
        refuse(self.limit().0.is_zero() && self.within.is_some(), ".within", "must be longer than 0 s");
        let longer = self.duration.is_some_and(|duration| self.limit() > duration);
        refuse(longer, ".within", "must not be longer than `for`: evicted pods could return to the node");
        self.of.iter().for_each(|of| of.check(".of", refuse));
    }

    /// The pods are listed once the node is closed, so that none arrives unseen.
    fn phases(&self) -> u32 {
        2
    }

    fn reads(&self, site: &Site<'_>) -> Vec<ApiAction> {
        vec![match (site.phase, &self.of) {
            (0, _) => cordoning(site).dry_run(),
            (_, Some(of)) => ApiAction::Pods { of: Some(of.clone()) },
            (_, None) => ApiAction::PodsOn { node: site.node.to_owned() },
        }]
    }

    fn injection(&self, site: &Site<'_>) -> Result<Injection, String> {
        if site.phase == 0 {
            return cordoning(site).injection(site, site.answer()?, "cordoned");
        }
        let returns = |pod: &&Pod| !matches!(pod.controller.as_deref(), None | Some("DaemonSet" | "Node"));
        let there = site.answer()?.pods.iter().filter(|pod| pod.state.node.as_deref() == Some(site.node));
        let pods: Vec<Pod> = there.filter(|pod| !pod.state.deleting).filter(returns).cloned().collect();
        if pods.is_empty() {
            return Err(format!("{} has no pod to evict", site.node));
        }
        let (names, request) = (Pod::names(&pods), ApiAction::Evict { pods });
        let deletion = Some(Deletion { pods: names, request, within: self.limit(), then: None });
        Ok(Injection { deletion, ..Injection::default() })
    }
}
