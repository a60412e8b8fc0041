//! Collects the impacts of one cause, and defines the recovery times.

use std::time::Duration;

use recoup_model::time::Offset;

use super::impact::{Component, Impact, ImpactType, Nodes, Origin};

/// A component has started and synced within this time after its fault.
pub(super) const STARTUP: Duration = Duration::from_secs(15);
/// An informer waits for up to 30 s plus the same jitter before it retries.
/// <https://github.com/kubernetes/client-go/blob/v0.34.3/tools/cache/reflector.go>
pub(crate) const INFORMER_BACKOFF: Duration = Duration::from_secs(60);
/// Pods run again, and their new addresses are known, within this time after their node or their replacement starts.
pub(super) const POD_RECOVERY: Duration = Duration::from_secs(60);
/// The components have recovered within this time after the last action of a maintenance procedure.
pub(super) const MAINTENANCE: Duration = Duration::from_secs(120);
/// `MaxContainerBackOff` in
/// <https://github.com/kubernetes/kubernetes/blob/master/pkg/kubelet/apis/config/v1beta1/defaults.go>.
pub(crate) const MAX_RESTART_BACKOFF: Duration = Duration::from_secs(300);
/// A healthy node is reported as ready again within this time. `NodeStatusUpdateFrequency` is 10 s.
pub(crate) const STATUS_REPORT: Duration = Duration::from_secs(15);
/// The shortest outage that can cost a leader its Lease. This is half of the default renew deadline, because
/// the last renewal precedes the outage and a request may hang beyond it. See `LeaderElectionConfig` in
/// <https://github.com/kubernetes/client-go/blob/v0.34.3/tools/leaderelection/leaderelection.go>.
pub(super) const RENEWAL: Duration = Duration::from_secs(5);
/// The shortest outage that can make a node not ready: a `node-monitor-grace-period` of 40 s, minus the
/// 10 s between two renewals of the node's Lease. See
/// <https://kubernetes.io/docs/reference/node/node-status/#heartbeats>.
pub(super) const HEARTBEAT: Duration = Duration::from_secs(30);

/// A cause that lasts from `from` to `ended`. Its impacts are added to `impacts`.
pub(super) struct Declaration<'a, 't> {
    pub impacts: &'a mut Vec<Impact<'t>>,
    pub origin: Origin,
    pub nodes: Nodes,
    pub from: Offset,
    pub ended: Offset,
}

impl<'t> Declaration<'_, 't> {
    /// Declares impacts on the cause's nodes, which last for `recovery` after its end.
    pub fn here(&mut self, component: Component<'t>, types: &[ImpactType], recovery: Duration) {
        let Declaration { origin, from, ended, .. } = *self;
        for impact_type in types.iter().copied() {
            let (nodes, to) = (self.nodes.clone(), ended.plus(recovery));
            self.impacts.push(Impact { origin, component, nodes, impact_type, from, ended, to });
        }
    }

    /// Like [`Declaration::here`], on all nodes.
    pub fn everywhere(&mut self, component: Component<'t>, types: &[ImpactType], recovery: Duration) {
        self.on(Nodes::All).here(component, types, recovery);
    }

    /// The same cause on other nodes.
    pub fn on(&mut self, nodes: Nodes) -> Declaration<'_, 't> {
        Declaration { impacts: self.impacts, nodes, ..*self }
    }

    pub fn duration(&self) -> Duration {
        self.ended.since(self.from)
    }
}
