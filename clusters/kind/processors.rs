//! Measures the CPU usage of the host that runs a cluster's nodes, if this process runs on the same kernel.

use std::{fs, path::Path};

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
        Some(ProcessorMeter { containers, runtime: RuntimeMeter::new(ids) })
    }

    /// Reads all counters except recoup's own usage. Returns `None` if /proc/stat cannot be read.
    pub async fn read(&self, docker: &Docker) -> Result<Option<Processors>, ClusterError> {
        let Some(total) = total() else { return Ok(None) };
        let used = try_join_all(self.containers.iter().map(|name| docker.read_processor_ms(name))).await?;
        let runtime_ms = self.runtime.read(Path::new("/proc"));
        Ok(Some(Processors { cluster_ms: used.iter().sum(), runtime_ms, ..total }))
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
