//! Finds evidence in the record that a fault took effect, in addition to the checks on the node. For example,
//! the target had the intended role, or a stopped component stopped responding. Each file covers one type of
//! evidence.
//!
//! Evidence is required only where the probes cannot miss it. Each file explains what its probes can miss.

mod load;
pub(crate) mod node_fault;
mod node_lease;
pub(crate) mod quorum;
mod roles;
mod silence;

use node_fault::Evidence;

use crate::analysis::timeline::Timeline;

/// All evidence in the record, in the order of the steps.
pub(crate) fn gather(timeline: &Timeline) -> Vec<Evidence> {
    let losses = quorum::losses(timeline);
    let mut all = roles::roles(timeline);
    all.extend(silence::silence(timeline));
    all.extend(losses.iter().map(|loss| quorum::lost(timeline, loss)));
    all.extend(node_lease::stopped(timeline, &losses));
    all.extend(load::loads(timeline));
    all.sort_by_key(|evidence| evidence.step);
    all
}
