//! Finds the containers in `kube-system` and in recoup's namespace whose next restart the kubelet would
//! delay.
//!
//! The kubelet restarts a killed container immediately the first time, then after 10 s, 20 s and so on
//! (<https://kubernetes.io/docs/concepts/workloads/pods/pod-lifecycle/#restart-policy>). The back-off is
//! reset when the container has run for ten minutes, or when the kubelet restarts.

use std::{collections::BTreeMap, time::Duration};

use futures::future::join_all;
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::Pod;
use recoup_model::{cluster::observation::Failure, time::Span};

use crate::kubernetes::{
    client::api::REQUEST_TIMEOUT,
    objects::states::{containers, deleting, has_ended, name, node_of, started_at},
    state::KubernetesCluster,
    workload::names::{core, pods_in},
};

/// The kubelet resets a container's back-off after twice the maximum back-off of 300 s; see `hasExpired` in
/// <https://github.com/kubernetes/client-go/blob/v0.35.0/util/flowcontrol/backoff.go>.
const BACKOFF_RESET: Duration = Duration::from_secs(600);
/// If the container of a static pod starts within this time after its kubelet, the start is part of the boot
/// and not a restart.
const BOOT: SignedDuration = SignedDuration::from_secs(90);
/// The annotation that marks the mirror pod of a static pod.
const MIRROR: &str = "kubernetes.io/config.mirror";
/// A command that prints the kubelet's start time as a Unix timestamp.
const KUBELET_SINCE: &str =
    "date -d \"$(systemctl show --property ExecMainStartTimestamp --value kubelet.service)\" +%s";

impl KubernetesCluster {
    /// Lists the pods in `kube-system` and in recoup's namespace that are scheduled and not being deleted.
    pub async fn watched_pods(&self) -> Result<Vec<Pod>, Failure> {
        let mut all = Vec::new();
        for path in [pods_in("kube-system"), core("pods")] {
            let pods = self.api.lb.list::<Pod>(path, REQUEST_TIMEOUT).await?;
            all.extend(pods.into_iter().filter(|pod| !deleting(&pod.metadata) && node_of(pod).is_some()));
        }
        Ok(all)
    }

    /// See [`crate::ClusterHealth::in_backoff`].
    pub async fn delayed_restarts(&self) -> Result<Vec<(String, String)>, Failure> {
        let Some(hosts) = &self.hosts else { return Ok(Vec::new()) };
        let now = Timestamp::now();
        let mut found: BTreeMap<String, Vec<Restart>> = BTreeMap::new();
        for pod in self.watched_pods().await? {
            if let (Some(node), Some(restart)) = (node_of(&pod), last_restart(&pod, now)) {
                found.entry(node.to_owned()).or_default().push(restart);
            }
        }
        let described = found.into_iter().map(|(node, mut restarts)| async move {
            // If the start time is unknown, all restarts count. At worst, recoup restarts the kubelet
            // unnecessarily.
            let since = hosts.shell(&node, KUBELET_SINCE).await.ok();
            let since = since.and_then(|text| Timestamp::from_second(text.trim().parse().ok()?).ok());
            restarts.retain(|restart| since.is_none_or(|since| restart.is_remembered_by(since)));
            restarts.sort();
            let described: Vec<String> = restarts.iter().map(|restart| restart.describe(now)).collect();
            (node, described.join(", "))
        });
        Ok(join_all(described).await.into_iter().filter(|(_, restarts)| !restarts.is_empty()).collect())
    }
}

/// A container's exit or start that may count towards the kubelet's back-off.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Restart {
    at: Timestamp,
    pod: String,
    /// True for a start, false for an exit.
    started: bool,
}

impl Restart {
    /// Whether a kubelet that started at `since` remembers this restart. All times are truncated to seconds.
    fn is_remembered_by(&self, since: Timestamp) -> bool {
        if self.started { self.at.duration_since(since) > BOOT } else { self.at >= since }
    }

    fn describe(&self, now: Timestamp) -> String {
        let what = if self.started { "was restarted" } else { "exited" };
        let ago = Duration::from_secs(now.duration_since(self.at).as_secs().unsigned_abs());
        format!("a container of {} {what} {} ago", self.pod, Span(ago))
    }
}

/// Returns the most recent exit of a container of `pod`.
///
/// For a static pod without a recent exit, returns the most recent start. If its manifest is removed and
/// restored, the kubelet keeps the back-off, but the pod's status loses the exit.
fn last_restart(pod: &Pod, now: Timestamp) -> Option<Restart> {
    // The containers of a finished Job pod are never restarted.
    if has_ended(pod) {
        return None;
    }
    let remembered = SignedDuration::try_from(BACKOFF_RESET).unwrap_or(SignedDuration::ZERO);
    let recent = |at: &Timestamp| now.duration_since(*at) < remembered;
    let ended = containers(pod).iter().filter_map(|container| {
        let states = [&container.last_state, &container.state].into_iter().flatten();
        let ended =
            states.filter_map(|state| Some(state.terminated.as_ref()?.finished_at.as_ref()?.0)).max()?;
        // After a node restart, the container exited before the kubelet started, but the kubelet remembers
        // restarting it.
        Some(started_at(container).map_or(ended, |started| started.max(ended)))
    });
    let started = containers(pod).iter().filter_map(started_at);
    let is_static = pod.metadata.annotations.as_ref().is_some_and(|all| all.contains_key(MIRROR));
    let restart =
        |at: Option<Timestamp>, started| Some(Restart { at: at?, pod: name(&pod.metadata).into(), started });
    restart(ended.filter(recent).max(), false)
        .or_else(|| restart(started.filter(recent).max().filter(|_| is_static), true))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, from_value, json};

    use super::*;

    fn at(time: &str) -> Timestamp {
        format!("2026-01-01T{time}Z").parse().unwrap()
    }

    /// The last restart of such a pod, as seen at 12:00.
    fn restart(annotations: Value, containers: Value) -> Option<Restart> {
        let metadata = json!({ "name": "etcd-cp1", "annotations": annotations });
        let pod = json!({ "metadata": metadata, "status": { "containerStatuses": containers } });
        last_restart(&from_value(pod).unwrap(), at("12:00:00"))
    }

    #[test]
    fn a_container_that_ended_recently_is_found_and_one_of_long_ago_is_not() {
        let ended = |finished: &str| {
            let last = json!({ "terminated": { "finishedAt": finished, "exitCode": 137 } });
            restart(json!({}), json!([{ "state": { "running": {} } }, { "lastState": last }]))
        };
        let recent = ended("2026-01-01T11:59:00Z").unwrap();
        assert_eq!(recent.describe(at("12:00:00")), "a container of etcd-cp1 exited 60 s ago");
        assert!(recent.is_remembered_by(at("11:00:00")) && recent.is_remembered_by(at("11:59:00")));
        assert!(!recent.is_remembered_by(at("11:59:30")), "a kubelet that started later has no back-off");
        assert_eq!(ended("2026-01-01T11:49:00Z"), None);
        let crashed = json!([{ "state": { "terminated": { "finishedAt": "2026-01-01T11:59:30Z" } } }]);
        assert!(restart(json!({}), crashed).is_some());
        assert_eq!(restart(json!({}), json!([{ "state": { "waiting": {} } }])), None);
    }

    /// Otherwise, a killed etcd would take 11 s to return if its node had been restarted earlier.
    #[test]
    fn a_container_that_was_started_again_after_its_node_is_remembered() {
        let ended = json!({ "terminated": { "finishedAt": "2026-01-01T11:57:00Z" } });
        let running = json!({ "running": { "startedAt": "2026-01-01T11:57:50Z" } });
        let found = restart(json!({}), json!([{ "lastState": ended, "state": running }])).unwrap();
        assert!(found.is_remembered_by(at("11:57:30")));
    }

    /// Otherwise, a CronJob in kube-system would cost its node's kubelet a restart before each experiment.
    #[test]
    fn a_pod_that_has_ended_delays_no_restart() {
        let last = |phase: &str| {
            let ended = json!({ "state": { "terminated": { "finishedAt": "2026-01-01T11:59:00Z" } } });
            let pod = json!({ "metadata": {}, "status": { "phase": phase, "containerStatuses": [ended] } });
            last_restart(&from_value(pod).unwrap(), at("12:00:00"))
        };
        assert!(last("Running").is_some() && last("Succeeded").is_none() && last("Failed").is_none());
    }

    #[test]
    fn a_restored_static_pod_is_recognised_by_its_start_time() {
        let running = json!([{ "state": { "running": { "startedAt": "2026-01-01T11:58:00Z" } } }]);
        let back = restart(json!({ (MIRROR): "x" }), running.clone()).unwrap();
        assert!(back.started && back.is_remembered_by(at("11:30:00")));
        assert!(!back.is_remembered_by(at("11:57:00")), "the container started with its kubelet");
        assert!(!back.is_remembered_by(at("11:59:00")), "the kubelet has been restarted since");
        assert_eq!(restart(json!({}), running), None, "another pod's start says nothing");
    }
}
