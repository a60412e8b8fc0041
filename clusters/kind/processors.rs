//! Measures the CPU usage of the host that runs a cluster's nodes, if this process runs on the same kernel.

use std::{fs, path::Path};

use bollard::query_parameters::StatsOptionsBuilder;
use futures::{StreamExt, future::try_join_all};
use recoup_model::record::processors::Processors;

use super::{
    containers::Container,
    docker::{Docker, failed},
    runtime_use::{RuntimeMeter, TICK_MS},
};
use crate::ClusterError;

/// Differs between boots of a kernel, and is the same in all its containers.
const BOOT_ID: &str = "/proc/sys/kernel/random/boot_id";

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

/// Reads the host's CPU counters, with the shares of the cluster and of recoup set to 0. Returns `None` on
/// systems without /proc/stat.
pub fn total() -> Option<Processors> {
    sums(&fs::read_to_string("/proc/stat").ok()?)
}

fn sums(text: &str) -> Option<Processors> {
    let mut lines = text.lines();
    let mut ticks = lines.next()?.strip_prefix("cpu ")?.split_whitespace().map(str::parse::<u64>);
    let mut next = || ticks.next()?.ok().map(|ticks| ticks * TICK_MS);
    let user = next()?;
    let nice = next()?;
    let system = next()?;
    let idle_ms = next()? + next()?;
    let interrupts = next()?;
    let soft = next()?;
    let stolen_ms = next()?;
    let count = lines.take_while(|line| line.starts_with("cpu")).count();
    Some(Processors {
        count: u32::try_from(count).unwrap_or(u32::MAX),
        busy_ms: user + nice + system + interrupts + soft,
        idle_ms,
        stolen_ms,
        ..Processors::default()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_kernels_counters_are_read() {
        let text = "cpu  100 5 50 1000 20 3 4 9 0 0\ncpu0 50 5 25 500 10 3 4 9 0 0\ncpu1 50 0 25 500 10 0 0 0 0 0\nintr 77\n";
        let requested =
            Processors { count: 2, busy_ms: 1620, idle_ms: 10_200, stolen_ms: 90, ..Processors::default() };
        assert_eq!(sums(text), Some(requested));
        assert_eq!(sums("intr 77\n"), None);
    }
}
