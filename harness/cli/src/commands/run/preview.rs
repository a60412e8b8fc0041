//! Previews the first experiment on a simulated cluster while the user waits for kind to create a real one.

use std::{slice, sync::Arc};

use anyhow::{Result, ensure};
use recoup_clusters::{ClusterError, Provider, select::ClusterOption};
use recoup_engine::{Execution, Settings, runtime};
use recoup_model::result::Verdict;
use recoup_report::summarize;
use recoup_runner::{Options, Prepared, Runner};
use tokio::task::spawn_blocking;
use tracing::dispatcher::{Dispatch, with_default};

/// The simulated result of an experiment, if there is no cluster of that name yet.
pub async fn preview(provider: &dyn Provider, cluster: &str, plan: Prepared) -> Option<String> {
    let Err(ClusterError::NoSuchCluster(_)) = provider.nodes(cluster).await else { return None };
    // The run's log describes only real experiments.
    let simulating = move || with_default(&Dispatch::none(), || simulate(&plan));
    let simulated = spawn_blocking(simulating).await.ok()?;
    simulated.inspect_err(|error| tracing::debug!(%error, "there is no preview")).ok()
}

fn simulate(plan: &Prepared) -> Result<String> {
    let runs = tempfile::tempdir()?;
    let settings = Settings { runs: runs.path().to_owned(), tries: 1, ..Settings::default() };
    let runner = Runner::choose(
        Options { settings, cluster: ClusterOption::Sim, ..Options::default() },
        slice::from_ref(plan),
    )?;
    let running = async {
        let mut run = runner.start(slice::from_ref(plan), Arc::new(|_| ()), None)?;
        match run.experiment(plan, None).await? {
            Execution::Ran(result) => Ok(*result),
            Execution::Skipped { why } => Err(anyhow::Error::msg(why)),
        }
    };
    let result = runtime::virtual_time()?.block_on(running)?;
    let id = &result.id;
    let verdict = result.verdict;
    let summary = summarize(&result);
    ensure!(verdict != Verdict::Inconclusive, summary);
    Ok(format!(
        "while kind creates the cluster, here is a simulation of the first experiment (this proves nothing about \
         Kubernetes):\nsimulated {id}: {verdict}. {summary}"
    ))
}

#[cfg(test)]
mod tests {
    use recoup_clusters::{ClusterRequest, sim::SimProvider};
    use recoup_model::plan::builtin::builtin;

    use super::*;

    #[tokio::test]
    async fn an_experiment_is_simulated_only_if_its_cluster_must_be_created() {
        let mut plans = builtin().unwrap();
        plans.retain(|plan| plan.id == "etcd/leader-loss/kill");
        let plan = spawn_blocking(|| Options::default().prepare(plans).unwrap()).await.unwrap().remove(0);
        let provider = SimProvider::default();
        let text = preview(&provider, "recoup-ha", plan.clone()).await.unwrap();
        assert!(text.contains("\nsimulated etcd/leader-loss/kill: PASS. No writes for "), "{text}");
        provider.obtain(&ClusterRequest::new("ha", None).unwrap(), &|_| ()).await.unwrap();
        assert_eq!(preview(&provider, "recoup-ha", plan.clone()).await, None);
    }
}
