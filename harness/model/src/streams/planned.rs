//! Declared streams in a plan, and on a cluster.

use super::{StreamType, Streams};
use crate::{
    cluster::{
        objects::ObjectRef,
        observation::Observation,
        topology::{Node, NodeRole},
    },
    plan::Plan,
    probes::Stream,
};

/// Expands declared streams for a cluster into `NAME`, or into `NAME/NODE` for each worker.
///
/// - If there are no workers, the control plane nodes send the requests.
/// - `unrouted` workers could not reach Services before the experiment. They send only if there is no other
///   worker.
pub fn streams(declared: &Streams, nodes: &[Node], unrouted: &[String]) -> Vec<Stream> {
    let rank = |node: &Node| (node.role != NodeRole::Worker, unrouted.contains(&node.name));
    let best = nodes.iter().map(rank).min();
    let senders = nodes.iter().filter(|node| Some(rank(node)) == best).map(|node| Some(node.name.clone()));
    let each = declared.iter().flat_map(|(name, spec)| {
        let operation = spec.kind().is_some_and(StreamType::is_operation);
        let from = if spec.is_from_workers() { senders.clone().collect() } else { vec![None] };
        from.into_iter().map(move |from| {
            Stream::new(Observation::Declared { name: name.clone(), from, operation }, spec.rate())
        })
    });
    each.collect()
}

impl Plan {
    /// The `NAMESPACE/NAME` of the Lease that the declared stream of this name reads.
    pub fn lease_named(&self, stream: &str) -> Option<String> {
        Some(self.declared.get(stream)?.lease.as_ref()?.0.to_string())
    }

    /// The object and the field, as a JSON pointer, that each `reconcile` stream changes.
    pub fn changed_fields(&self) -> Vec<(ObjectRef, String)> {
        let all = self.declared.values().filter_map(|stream| stream.reconcile.as_ref());
        all.map(|one| (one.object.clone(), one.change.pointer().to_owned())).collect()
    }

    /// Describes an outage of a declared stream. Returns `None` for a built-in stream.
    pub fn outage_of(&self, observation: &Observation) -> Option<&'static str> {
        let Observation::Declared { name, .. } = observation else { return None };
        Some(self.declared.get(name)?.kind()?.outage())
    }
}
