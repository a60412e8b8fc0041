//! Detects that a driver has powered off another host than the node's.

use std::time::Duration;

use tokio::time::sleep;

use super::DriverPower;
use crate::{ClusterError, Poll, kubernetes::state::KubernetesCluster};

/// How long a node may still work after its driver has returned. The agents of some clouds return while the host is
/// shutting down.
const SHUTDOWN: Duration = Duration::from_secs(10);
const PERIOD: Duration = Duration::from_secs(1);

impl DriverPower {
    fn wrong_host(&self, node: &str, sign: &'static str) -> ClusterError {
        ClusterError::WrongHost { node: node.to_owned(), sign, driver: self.driver.clone() }
    }

    /// How long a node has been off. `None` once recoup begins to power it on.
    fn off_for(&self, node: &str) -> Option<Duration> {
        self.off_since().get(node).map(|since| since.elapsed())
    }
}

impl KubernetesCluster {
    /// See [`crate::Cluster::confirm_power_off`]. This needs no API server if the nodes are reachable, and is fast
    /// enough for a fault that is shorter than the interval of the heartbeats.
    pub async fn await_silence(&self, node: &str) -> Result<(), ClusterError> {
        let Some(power) = &self.power else { return Ok(()) };
        let poll = Poll::new(PERIOD, SHUTDOWN);
        while self.responds(power, node).await {
            if !poll.again().await {
                return Err(power.wrong_host(node, "still responded"));
            }
        }
        Ok(())
    }

    async fn responds(&self, power: &DriverPower, node: &str) -> bool {
        match (power.api_server_of(node), self.node(node)) {
            (Some(server), _) => self.listens(server).await == Some(true),
            (None, Ok(node)) if self.placed().is_some() => {
                self.sender_pod.client.get(node.address, "/", PERIOD).await.is_ok()
            }
            _ => false,
        }
    }

    /// See [`crate::Cluster::watch_power_off`].
    pub async fn watch_heartbeats(&self, node: &str) -> Result<(), ClusterError> {
        let Some(power) = &self.power else { return Ok(()) };
        // The wait for the boot needs to know what a machine that is off looks like.
        self.kernel_responds(power, node).await;
        if power.api_server_of(node).is_some() {
            return Ok(());
        }
        let mut first = None;
        while let Some(off_for) = power.off_for(node) {
            if off_for >= SHUTDOWN
                && let Some(renewed) = self.last_heartbeat(node).await
                && *first.get_or_insert_with(|| renewed.clone()) != renewed
                && power.off_for(node).is_some()
            {
                return Err(power.wrong_host(node, "kept sending heartbeats"));
            }
            sleep(self.api.lb.period * 5).await;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU32, Ordering::Relaxed};

    use serde_json::json;
    use tokio::time::{Instant, timeout};
    use wiremock::{Mock, MockServer, Request, ResponseTemplate, matchers::any};

    use super::*;
    use crate::{driver::Drivers, kubernetes::example, subprocess::write_program};

    /// A cluster with a driver, whose Leases advance by `step` seconds with each read.
    async fn cluster(step: u32) -> (KubernetesCluster, MockServer) {
        let api = MockServer::start().await;
        let second = AtomicU32::new(0);
        let lease = move |_: &Request| {
            let time = format!("2026-01-01T00:00:{:02}.000000Z", second.fetch_add(step, Relaxed));
            ResponseTemplate::new(200).set_body_json(json!({ "spec": { "renewTime": time } }))
        };
        Mock::given(any()).respond_with(lease).mount(&api).await;
        let dir = tempfile::tempdir().unwrap();
        write_program(&dir.path().join("driver"), "#!/bin/sh\necho power-off-node");
        let drivers = Drivers::default();
        drivers.allow(&dir.path().join("driver")).unwrap();
        let mut cluster = example::cluster(&api.uri(), false);
        let power = DriverPower::find(&drivers, &cluster.api.lb).await.unwrap().unwrap();
        power.off_since().insert("unreachable".to_owned(), Instant::now() - SHUTDOWN);
        cluster.power = Some(power);
        (cluster, api)
    }

    #[tokio::test]
    async fn only_a_new_heartbeat_shows_that_an_unreachable_machine_has_booted() {
        for (step, expected) in [(0, false), (10, true)] {
            let (cluster, _api) = cluster(step).await;
            assert!(!cluster.shows_life("unreachable").await);
            assert_eq!(cluster.shows_life("unreachable").await, expected);
        }
    }

    /// Watches a node that has been off for some time.
    async fn watch(step: u32) -> Option<Result<(), ClusterError>> {
        let (cluster, _api) = cluster(step).await;
        let limit = Duration::from_secs(if step == 0 { 1 } else { 30 });
        timeout(limit, cluster.watch_heartbeats("unreachable")).await.ok()
    }

    #[tokio::test]
    async fn a_heartbeat_of_a_node_that_should_be_off_shows_a_wrong_host() {
        let error = watch(10).await.unwrap().unwrap_err().to_string();
        assert!(error.starts_with("unreachable kept sending heartbeats"), "{error}");
        assert!(watch(0).await.is_none(), "a silent node is watched until it is powered on");
    }
}
