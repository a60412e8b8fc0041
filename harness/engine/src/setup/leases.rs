//! The Leases of static pods that restart with other flags.

use std::time::Duration;

use recoup_clusters::Attempt;
use recoup_model::{
    action::StaticPod,
    actions::{ApiAction, Part, PatchKind},
    cluster::{
        objects::ObjectRef,
        observation::{LEASES, Observation, Observed, holder_node},
    },
    faults::Target,
};
use serde_json::json;

use crate::context::Context;

const ATTEMPT: Attempt = Attempt { number: 0, timeout: Duration::from_secs(2) };

/// The lease that the instances of this pod share, if any.
pub(super) fn lease_of(pod: StaticPod) -> Option<&'static str> {
    LEASES.into_iter().find(|lease| *lease == pod.process().program())
}

/// The node whose instance of this pod holds the lease. It is not restarted first, so that the lease moves
/// only once.
pub(super) async fn lease_holder(context: &Context, pod: StaticPod) -> Option<String> {
    context.targets(&Target::LeaseHolder(lease_of(pod)?.to_owned()), 1).await.ok()?.pop()
}

/// A Lease whose holder is about to restart.
pub(super) struct HeldLease {
    name: &'static str,
    /// The identity of the process: its host name, an underscore and a UUID.
    holder: String,
}

impl HeldLease {
    /// Returns the pod's Lease if the instance on `node` holds it.
    pub async fn find(context: &Context, pod: StaticPod, node: &str) -> Option<HeldLease> {
        let name = lease_of(pod)?;
        match context.cluster.observe(&Observation::Lease { name: name.to_owned() }, ATTEMPT).await {
            Ok(Observed::Lease { holder, .. }) if holder_node(&holder) == node => {
                Some(HeldLease { name, holder })
            }
            _ => None,
        }
    }

    /// Releases the Lease after the holder has exited, unless another process has acquired it. If the request
    /// fails, the Lease expires as usual.
    pub async fn release(self, context: &Context) {
        let path = "/spec/holderIdentity";
        let patch = ApiAction::Patch {
            object: ObjectRef::namespaced("kube-system", "Lease.coordination.k8s.io", self.name),
            part: Part::Whole,
            patch: json!([
                {"op": "test", "path": path, "value": self.holder},
                {"op": "replace", "path": path, "value": ""},
            ]),
            kind: PatchKind::Json,
            dry_run: false,
        };
        if let Err(failure) = context.cluster.request(&patch).await {
            tracing::debug!(%failure, "the Lease {} was not released", self.name);
        }
    }
}
