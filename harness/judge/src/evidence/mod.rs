//! Evidence of a fault in the record itself, in addition to the checks on the node: the target had its role, and a component
//! that was silenced stopped answering. One file per kind of evidence.
//!
//! A healthy run always shows this evidence: each file says what its probes can miss.

pub(crate) mod hit;
mod load;
mod node_lease;
pub(crate) mod quorum;
mod roles;
mod silence;

use hit::Evidence;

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
