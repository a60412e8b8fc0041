use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Deletion, Effect, Fault, Injection, Site};
use crate::{
    action::Capability,
    actions::{ApiAction, Pod},
    defaults::{is_one, number, seconds},
    time::Span,
};

/// `deletePods:` asks the API to delete pods of the workload, repeatedly until it agrees.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct DeletePods {
    /// Number of pods (default 1); at most all of them.
    #[serde(default = "number::<1>", skip_serializing_if = "is_one")]
    pub count: u32,
    /// Time limit for the attempts.
    pub within: Span,
    /// Time for which the pods still respond (default 1s).
    #[serde(default = "seconds::<1>", skip_serializing_if = "is_default_grace")]
    pub grace: Span,
    /// After the deletion, gives the address of one of these pods to a pod of another Service, within the same time
    /// limit. Without this, a node uses an address again only after all its others.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub reuse_address: bool,
}

fn is_default_grace(grace: &Span) -> bool {
    *grace == seconds::<1>()
}

impl Fault for DeletePods {
    /// None: any user may do this at any time.
    fn effects(&self) -> Vec<Effect> {
        Vec::new()
    }

    fn describe(&self, _nodes: &str) -> String {
        let pods = if self.count == 1 { "one pod".to_owned() } else { format!("{} pods", self.count) };
        let reuse = if self.reuse_address { ", an address given to a pod of another Service" } else { "" };
        format!("deletion of {pods} of the workload requested for up to {}{reuse}", self.within)
    }

    fn needs(&self) -> Vec<Capability> {
        self.reuse_address.then_some(Capability::PodAddresses).into_iter().collect()
    }

    fn check(&self, refuse: &mut dyn FnMut(bool, &str, &str)) {
        refuse(self.count == 0, ".count", "must be at least 1");
        refuse(self.within.0.is_zero(), ".within", "must be longer than 0 s");
    }

    /// Goes by the pods that the probes have last seen: the API may be down.
    fn injection(&self, site: &Site<'_>) -> Result<Injection, String> {
        let mut pods: Vec<Pod> =
            site.pods.iter().filter(|pod| pod.serves()).cloned().map(Pod::from).collect();
        // Prefer pods on nodes that no earlier step has hit.
        pods.sort_by_key(|pod| pod.state.node.as_ref().is_some_and(|node| site.hit_earlier.contains(node)));
        pods.truncate(self.count as usize);
        let first = pods.first().ok_or("no ready pod of the workload to delete")?.state.clone();
        let then = self.reuse_address.then_some(ApiAction::ReuseAddress { pod: first, within: self.within });
        let chosen = Pod::names(&pods);
        let request = ApiAction::DeletePods { pods, grace: Some(self.grace), own_grace: false };
        let deletion =
            Some(Deletion { pods: chosen.clone(), request, within: self.within, then, gone: None });
        Ok(Injection { chosen, deletion, ..Injection::default() })
    }
}
