//! Resource limits throttle a component and can be removed. A full etcd rejects writes until space is freed.

use std::{collections::BTreeMap, time::Duration};

use recoup_clusters::{Attempt, Cluster};
use recoup_model::{
    action::{Capability, NodeAction, Process, StaticPod},
    cluster::observation::{FailureClass, Observation},
    impairment::{EtcdSpace, Limit, Limited},
    quantity::Millicores,
};

use crate::{actions::NodeHandle, healthy, note, until};

const ETCD: Process = Process::Etcd;
/// An etcd quota, in bytes, that is small enough to fill within seconds.
const QUOTA: u64 = 64 << 20;

impl NodeHandle {
    async fn limited(&self) -> Option<Limited> {
        self.act(NodeAction::LimitCount { process: ETCD }).await.limited
    }

    async fn space(&self) -> EtcdSpace {
        self.act(NodeAction::ReadEtcdSpace).await.space.expect("etcd's database size")
    }
}

pub async fn limits(handle: &NodeHandle, capabilities: &[Capability]) {
    let clear = NodeAction::LimitClear { process: ETCD };
    let cpu = Limit { cpu: Some(Millicores(50)), ..Limit::default() };
    let disk = Limit { write_iops: Some(20), ..Limit::default() };
    assert_eq!(handle.limited().await, None, "nothing is limited");
    assert!(!handle.act(clear.clone()).await.changed, "there is nothing to lift");
    let before = handle.act(NodeAction::Snapshot).await.snapshot;
    for (needed, limit) in [(Capability::CpuLimit, cpu), (Capability::IoLimit, disk)] {
        if !capabilities.contains(&needed) {
            note(format!("skipped: the nodes do not support {needed:?}"));
            continue;
        }
        // Replace an existing limit: clearing it must restore the original settings.
        let generous = Limit { cpu: Some(Millicores(900)), ..Limit::default() };
        let set = |limit| NodeAction::LimitSet { process: ETCD, limit };
        if needed == Capability::CpuLimit {
            handle.act(set(generous)).await;
        }
        assert_eq!(handle.act(set(limit)).await.processes.len(), 1);
        let first = handle.limited().await.expect("it is limited");
        assert!(first.in_force && !first.cgroup.is_empty(), "{first:?}");
        let held = |now: &Option<Limited>| {
            now.as_ref().is_some_and(|now| {
                now.throttled > first.throttled && now.throttled_for > first.throttled_for
                    || now.writes > first.writes
            })
        };
        until("the limit to show in its counters", || handle.limited(), held).await;
        assert_ne!(handle.act(NodeAction::Snapshot).await.snapshot, before, "the limit does not show");
        assert!(handle.act(clear.clone()).await.changed);
        assert!(!handle.act(clear.clone()).await.changed, "lifted twice");
        assert_eq!(handle.limited().await, None);
        assert_eq!(
            handle.act(NodeAction::Snapshot).await.snapshot,
            before,
            "the limit was not fully removed"
        );
    }
}

pub async fn a_full_etcd(handle: &NodeHandle, cluster: &dyn Cluster) {
    let first = handle.space().await;
    assert!(first.alarms.is_empty() && first.quota > first.size && first.in_use <= first.size, "{first:?}");
    assert!(!handle.act(NodeAction::EtcdFree).await.changed, "there is nothing to free");
    if first.size + first.size / 4 > QUOTA {
        note(format!("skipped: etcd's database of {} bytes does not fit into {QUOTA}", first.size));
        return;
    }
    if first.quota >= 1 << 30 {
        let rejected = handle.try_act(NodeAction::EtcdFill).await;
        assert!(
            rejected.unwrap_err().to_string().contains("quota-backend-bytes"),
            "gigabytes would be written"
        );
    }
    let pod = StaticPod::Etcd;
    let args = BTreeMap::from([("quota-backend-bytes".to_owned(), QUOTA.to_string())]);
    let runs_with = NodeAction::RunsWith { pod, args: args.clone() };
    assert_eq!(handle.act(runs_with.clone()).await.processes, [], "the quota is not set yet");
    let before = handle.wait_for_process(ETCD).await;
    handle.act(NodeAction::ManifestArgs { pod, args }).await;
    let poll = || handle.act(runs_with.clone());
    let found = until("etcd with a small quota", poll, |found| !found.processes.is_empty()).await;
    assert!(found.processes.iter().all(|process| !before.contains(&process.id)), "{found:?}");
    healthy(cluster).await;
    assert_eq!(handle.space().await.quota, QUOTA);

    let snapshot = handle.act(NodeAction::Snapshot).await.snapshot;
    assert!(handle.act(NodeAction::EtcdFill).await.changed);
    assert_eq!(handle.space().await.alarms, ["NOSPACE"]);
    assert_ne!(handle.act(NodeAction::Snapshot).await.snapshot, snapshot, "a full etcd does not show");
    assert!(handle.try_act(NodeAction::EtcdFill).await.is_err(), "an alarm is raised already");
    let put = Observation::EtcdPut { member: handle.node.clone() };
    let write = |number| cluster.observe(&put, Attempt { number, timeout: Duration::from_secs(5) });
    let rejection = write(900_001).await.unwrap_err();
    assert_eq!(rejection.class, FailureClass::Rejected, "{rejection:?}");
    assert!(handle.act(NodeAction::EtcdFree).await.changed);
    assert!(!handle.act(NodeAction::EtcdFree).await.changed, "freed twice");
    let freed = handle.space().await;
    assert!(freed.alarms.is_empty() && freed.size < QUOTA / 2, "{freed:?}");
    write(900_002).await.unwrap();
    assert_eq!(
        handle.act(NodeAction::Snapshot).await.snapshot,
        snapshot,
        "the filler data was not fully removed"
    );

    assert!(handle.act(NodeAction::ManifestRestore { pod }).await.changed);
    let quota = || async { handle.act(runs_with.clone()).await.processes.is_empty() };
    until("etcd with its own quota", quota, |gone| *gone).await;
    handle.wait_for_process(ETCD).await;
    healthy(cluster).await;
}
