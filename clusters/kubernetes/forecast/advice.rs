//! What to do about pods that share a node. Replicas corrupt the state of some software, so recoup suggests more of
//! them only on evidence that the software supports them.

/// The fix for a workload whose `ready` pods are all lost together.
pub fn against_one_place(ready: usize, supports_replicas: bool) -> &'static str {
    match (ready, supports_replicas) {
        (2.., _) => "Spread the replicas with topologySpreadConstraints, and restart the pods",
        (_, true) => "Run two replicas, and spread them with topologySpreadConstraints",
        (_, false) => {
            "Check in its documentation whether it supports several replicas. If it does not, keep one, and accept this risk"
        }
    }
}
