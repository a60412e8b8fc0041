//! Runs the setup steps `process` and `simulateOperands`.

use std::{sync::Arc, time::Duration};

use recoup_clusters::{Provider, cluster::kube, operands::Operands};
use recoup_model::{faults::Apply, plan::Plan, suite::LocalProcess};
use serde_json::{Value, json};
use tokio::{task::JoinSet, time::sleep};

use super::{process::Supervised, stand_ins::StandIn};
use crate::{
    context::Context, error::ExperimentError, forwarding::transparent_client, steps::apply_change,
    undo::controllers::process_marker,
};

/// The time until a new admission policy takes effect. An API server refreshes its policies every second. See
/// `policyRefreshIntervalDefault` in
/// <https://github.com/kubernetes/apiserver/blob/v0.35.0/pkg/admission/plugin/policy/generic/policy_source.go>.
const POLICY_DELAY: Duration = Duration::from_millis(1500);

pub(super) async fn start_process(
    context: &Context,
    provider: &dyn Provider,
    settings: &LocalProcess,
) -> Result<(), ExperimentError> {
    let api = client(context, provider, "process").await?;
    let sign = process_marker();
    let metadata = json!({ "namespace": sign.namespace, "name": sign.name });
    create(context, vec![json!({ "apiVersion": "v1", "kind": sign.kind, "metadata": metadata })]).await?;
    let process = Supervised::start(settings, &context.proxy, api).await?;
    context.setup.stand_ins().add(StandIn::Process(Arc::new(process)));
    Ok(())
}

pub(super) async fn simulate_operands(
    context: &Context,
    provider: &dyn Provider,
    plan: &Plan,
) -> Result<(), ExperimentError> {
    let api = client(context, provider, "simulateOperands").await?;
    let Some(operands) = Operands::of(&plan.setup) else {
        let why = "`simulateOperands` needs to know the chart's pods, but Helm cannot render the chart \
             without a cluster";
        return Err(ExperimentError::Setup(why.to_owned()));
    };
    create(context, operands.policy()).await?;
    sleep(POLICY_DELAY).await;
    let mut task = JoinSet::new();
    task.spawn(operands.simulate(api));
    context.setup.stand_ins().add(StandIn::Operands { _task: task });
    Ok(())
}

async fn create(context: &Context, objects: Vec<Value>) -> Result<(), ExperimentError> {
    apply_change(context, &Apply { objects, loaded: Some(Vec::new()), ..Apply::of_files(Vec::new()) }).await
}

/// Creates an administrator client without retries. Fails unless recoup created the cluster.
pub(crate) async fn client(
    context: &Context,
    provider: &dyn Provider,
    step: &str,
) -> Result<kube::Client, ExperimentError> {
    let cluster = context.cluster.fingerprint();
    if cluster.profile.is_empty() {
        let why = format!(
            "`{step}` needs a cluster that recoup created, because it would also act on other users' objects"
        );
        return Err(ExperimentError::Setup(why));
    }
    let config = provider.client_config(&cluster.cluster).await?;
    transparent_client(config).map_err(|error| ExperimentError::Setup(error.to_string()))
}
