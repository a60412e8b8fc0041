use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{
    Deletion, Effect, EvidenceCheck, Fault, Hazard, Injection, InjectionError, PodSelector, Site, Target,
    cordon::cordoning,
};
use crate::{
    actions::{ApiAction, Pod},
    time::Span,
};

/// `drain:` cordons a node and evicts its pods while the next steps run. It skips DaemonSet pods, static pods
/// and pods without a controller. The milestone `when: deleted` is reached when the API server has accepted
/// every eviction, and `when: gone` when the pods have terminated. The experiment fails if a
/// PodDisruptionBudget still blocks an eviction at the time limit.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Drain {
    /// The target node, for example `worker`.
    pub on: Target,
    /// Evicts only the selected pods, for example `{namespace: shop}` (default: all pods).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub of: Option<PodSelector>,
    /// Time limit for the evictions (default: the value of `for`, or 1m without `for`).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub within: Option<Span>,
    /// If `true`, an eviction that a PodDisruptionBudget blocks is reported, but does not fail the experiment
    /// (default false).
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub may_block: bool,
    /// Whether to `evict` or `keep` pods with an `emptyDir` volume. By default, recoup rejects the step if it
    /// would evict such a pod that recoup did not create.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub empty_dir: Option<EmptyDir>,
    /// How long the node stays cordoned (default: until the experiment ends).
    #[serde(default, rename = "for", skip_serializing_if = "Option::is_none")]
    pub duration: Option<Span>,
}

/// How a drain treats pods that have an `emptyDir` or a generic ephemeral volume.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum EmptyDir {
    /// Evicts the pods, which lose their data, like `kubectl drain --delete-emptydir-data`.
    Evict,
    /// Leaves the pods on the node.
    Keep,
}

impl Drain {
    fn list(&self, site: &Site<'_>) -> ApiAction {
        match &self.of {
            Some(of) => ApiAction::Pods { of: Some(of.clone()) },
            None => ApiAction::PodsOn { node: site.node.to_owned() },
        }
    }

    fn evicts(&self, pod: &Pod, node: &str) -> bool {
        let returns = !matches!(pod.controller.as_deref(), None | Some("DaemonSet" | "Node"));
        let is_kept = pod.has_empty_dir && self.empty_dir == Some(EmptyDir::Keep);
        pod.state.node.as_deref() == Some(node) && !pod.state.deleting && returns && !is_kept
    }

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
        format!("{nodes} drained{}", super::duration_suffix(self.duration))
    }

    fn check(&self, reject_if: &mut dyn FnMut(bool, &str, &str)) {
        reject_if(self.limit().0.is_zero() && self.within.is_some(), ".within", "must be longer than 0 s");
        let longer = self.duration.is_some_and(|duration| self.limit() > duration);
        reject_if(longer, ".within", "must not be longer than `for`: evicted pods could return to the node");
        self.of.iter().for_each(|of| of.check(".of", reject_if));
    }

    /// The second phase lists the pods again after the cordon, to include pods that were scheduled in
    /// between.
    fn phases(&self) -> u32 {
        2
    }

    fn reads(&self, site: &Site<'_>) -> Vec<ApiAction> {
        std::iter::once(self.list(site)).chain((site.phase == 0).then(|| cordoning(site).dry_run())).collect()
    }

    fn build_injection(&self, site: &Site<'_>) -> Result<Injection, InjectionError> {
        let pods: Vec<Pod> =
            site.first_report()?.pods.iter().filter(|pod| self.evicts(pod, site.node)).cloned().collect();
        if pods.is_empty() {
            return Err(InjectionError::NothingToEvict { node: site.node.to_owned() });
        }
        let with_data = pods.iter().filter(|pod| pod.has_empty_dir).cloned().collect();
        let hazard = self.empty_dir.is_none().then_some(Hazard::Eviction(with_data));
        if let [_, tried] = site.found {
            return Ok(Injection { hazard, ..cordoning(site).injection(site, tried, "cordoned")? });
        }
        let gone = Some(EvidenceCheck::of_termination(&pods, None, self.list(site)));
        let names = Pod::names(&pods);
        let request = ApiAction::Evict { pods };
        let deletion = Some(Deletion { pods: names, request, within: self.limit(), then: None, gone });
        Ok(Injection { hazard, deletion, ..Injection::default() })
    }
}
