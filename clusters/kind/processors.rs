//! Measures the CPU usage of the host that runs a cluster's nodes, if this process runs on the same kernel.

use std::{
    fs,
    path::Path,
    sync::{Mutex, PoisonError},
};

use bollard::query_parameters::StatsOptionsBuilder;
use futures::{StreamExt, future::try_join_all};
use recoup_model::record::processors::Processors;

use super::{
    containers::Container,
    docker::{Docker, failed},
    runtime_use::RuntimeMeter,
};
pub use crate::proc_stat::total;
use crate::{ClusterError, proc_stat::BOOT_ID};

/// Measures the CPU time of the containers that count as the cluster.
pub struct ProcessorMeter {
    containers: Vec<String>,
    runtime: RuntimeMeter,
    cluster: Mutex<ClusterTime>,
}

/// The CPU time of the containers. It never decreases, although the counter of a node starts again at each boot.
#[derive(Default)]
struct ClusterTime {
    counters: Vec<u64>,
    total_ms: u64,
}

impl ClusterTime {
    fn add(&mut self, counters: Vec<u64>) -> u64 {
        self.counters.resize(counters.len(), 0);
        let growth =
            counters.iter().zip(&self.counters).map(|(now, last)| now.checked_sub(*last).unwrap_or(*now));
        self.total_ms += growth.sum::<u64>();
        self.counters = counters;
        self.total_ms
    }
}

impl ProcessorMeter {
    /// Returns `None` if the nodes run on another kernel, because the local counters would not include them.
    pub async fn new(docker: &Docker, containers: &[Container]) -> Option<ProcessorMeter> {
        let there = docker.read_file(&containers.first()?.name, BOOT_ID).await.ok()?;
        if fs::read(BOOT_ID).ok()? != there {
            return None;
        }
        let ids = containers.iter().map(|container| container.id.clone()).collect();
        let containers = containers.iter().map(|container| container.name.clone()).collect();
        Some(ProcessorMeter { containers, runtime: RuntimeMeter::new(ids), cluster: Mutex::default() })
    }

    /// Reads all counters except recoup's own usage. Returns `None` if /proc/stat cannot be read.
    pub async fn read(&self, docker: &Docker) -> Result<Option<Processors>, ClusterError> {
        let Some(total) = total() else { return Ok(None) };
        let used = try_join_all(self.containers.iter().map(|name| docker.read_processor_ms(name))).await?;
        let runtime_ms = self.runtime.read(Path::new("/proc"));
        let cluster_ms: u64 = self.cluster.lock().unwrap_or_else(PoisonError::into_inner).add(used);
        Ok(Some(Processors { cluster_ms, runtime_ms, ..total }))
    }
}

impl Docker {
    /// Reads the CPU time that a container has used since it started, in milliseconds.
    async fn read_processor_ms(&self, container: &str) -> Result<u64, ClusterError> {
        let once = StatsOptionsBuilder::default().stream(false).one_shot(true).build();
        let mut responses = std::pin::pin!(self.engine.stats(container, Some(once)));
        let response = responses
            .next()
            .await
            .transpose()
            .map_err(failed(format!("read the CPU usage of {container}")))?;
        let nanos = response.and_then(|response| response.cpu_stats?.cpu_usage?.total_usage);
        nanos.map(|nanos| nanos / 1_000_000).ok_or_else(|| ClusterError::Missing {
            missing: format!("Docker reported no CPU usage for {container}"),
            remedy: "see `docker stats`".into(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_time_of_a_node_stays_counted_when_it_is_powered_off() {
        let mut time = ClusterTime::default();
        let totals = [[50, 70], [55, 0], [60, 3]].map(|counters| time.add(counters.into()));
        assert_eq!(totals, [120, 125, 133]);
    }
}
