//! Previews the first experiment on a simulated cluster while the user waits for kind to create a real one.

use std::{slice, sync::Arc};

use anyhow::{Result, ensure};
use recoup_clusters::{ClusterError, Provider, sim::SimProvider};
use recoup_engine::{Session, Settings, runtime};
use recoup_model::{plan::Plan, result::Verdict};
use recoup_report::summarize;
use tokio::task::spawn_blocking;
use tracing::dispatcher::{Dispatch, with_default};

/// The simulated result of an experiment, if there is no cluster of that name yet.
pub async fn preview(provider: &dyn Provider, cluster: &str, plan: Plan) -> Option<String> {
    let Err(ClusterError::NoSuchCluster(_)) = provider.nodes(cluster).await else { return None };
    // The run's log describes only real experiments.
    let simulating = move || with_default(&Dispatch::none(), || simulate(&plan));
    let simulated = spawn_blocking(simulating).await.ok()?;
    simulated.inspect_err(|error| tracing::debug!(%error, "there is no preview")).ok()
}

fn simulate(plan: &Plan) -> Result<String> {
    let runs = tempfile::tempdir()?;
    let settings = Settings { runs: runs.path().to_owned(), tries: 1, ..Settings::default() };
    let running = async {
        let provider = Arc::new(SimProvider::default());
        let mut session = Session::start(settings, provider, slice::from_ref(plan), Arc::new(|_| ()))?;
        session.run_or_skip(plan).await?.map_err(anyhow::Error::msg)
    };
    let result = runtime::virtual_time()?.block_on(running)?;
    let (id, verdict, summary) = (&result.id, result.verdict, summarize(&result));
    ensure!(verdict != Verdict::Inconclusive, summary);
    Ok(format!(
        "while kind creates the cluster, the first experiment on a simulated one (this proves nothing about \
         Kubernetes):\nsimulated {id}: {verdict}. {summary}"
    ))
}

#[cfg(test)]
mod tests {
    use recoup_clusters::ClusterRequest;
    use recoup_model::plan::builtin::builtin;

    use super::*;

    #[tokio::test]
    async fn an_experiment_is_simulated_only_if_its_cluster_must_be_created() {
        let plans = builtin().unwrap();
        let plan = plans.iter().find(|plan| plan.id == "etcd/leader-loss/kill").unwrap();
        let provider = SimProvider::default();
        let text = preview(&provider, "recoup-ha", plan.clone()).await.unwrap();
        assert!(text.contains("\nsimulated etcd/leader-loss/kill: PASS. No writes for "), "{text}");
        provider.obtain(&ClusterRequest::new("ha", None).unwrap(), &|_| ()).await.unwrap();
        assert_eq!(preview(&provider, "recoup-ha", plan.clone()).await, None);
    }
}
