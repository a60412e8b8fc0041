//! The parallel jobs of a search. Each job has its own cluster and run.

use std::time::Instant;

use anyhow::Result;
use futures::future::join_all;
use recoup_clusters::kind::room_for;
use recoup_engine::{WorkerRole, signals::Signals};
use recoup_runner::{Run, Runner};

use super::progress::JobProgress;
use crate::{commands::launch::report_retained_cluster, output::terminal::say};

/// More jobs save little time, because the learning phase and the longest trial then dominate.
const MAX_DEFAULT_JOBS: usize = 4;

/// The number of jobs without `--jobs`. Each job needs `load` times the CPU time of an idle cluster.
pub async fn default_count(runner: &Runner, profile: &str, load: usize) -> Result<usize> {
    let settings = &runner.options().settings;
    // A kind configuration may bind host ports.
    if settings.name.is_some() || settings.kind_config.is_some() {
        return Ok(1);
    }
    Ok((room_for(&settings.cluster_request(profile)?.profile).await / load).clamp(1, MAX_DEFAULT_JOBS))
}

/// Begins a run for each job, without touching a cluster. The additional jobs record in subdirectories of the first
/// job's directory.
pub fn start(
    runner: &Runner,
    count: usize,
    profile: &str,
    began: Instant,
    signals: &Signals,
) -> Result<Vec<(Run, JobProgress)>> {
    let settings = &runner.options().settings;
    let cluster = settings.cluster_request(profile)?.name;
    if count > 1 {
        say(&format!("running {count} jobs, each with its own cluster; use --jobs to change this"));
    }
    let mut jobs: Vec<(Run, JobProgress)> = Vec::new();
    for number in 1..=count {
        let runner = match jobs.first() {
            None if count == 1 => runner.for_job(WorkerRole::First, settings.name.clone()),
            None => runner.for_job(WorkerRole::First, Some(cluster.clone())),
            Some((first, _)) => runner.for_job(
                WorkerRole::Additional { run: first.dir().to_owned() },
                Some(format!("{cluster}-{number}")),
            ),
        };
        let progress = JobProgress::new(number, count, began);
        jobs.push((runner.start(&[], progress.listener(), Some(signals))?, progress));
    }
    Ok(jobs)
}

/// Completes the records of the additional jobs, and cleans up. The reports of the first job include their results.
pub async fn finish_additional(runs: impl Iterator<Item = Run>) -> Result<()> {
    let finish = async |run: Run| run.finish().await.tear_down(say, report_retained_cluster).await;
    Ok(join_all(runs.map(finish)).await.into_iter().try_for_each(|result| result.map(drop))?)
}
