//! Runs batches of trials in a session.

use recoup_model::{
    plan::{Plan, batch::BatchSource},
    result::Reason,
};

use super::state::Session;
use crate::{
    batches,
    error::{EngineError, ExperimentError},
    signals::unless_cancelled,
};

impl Session {
    /// Runs the batches of `source` against the only client of `plan`, with copies of the plan's canaries. Returns the
    /// reason if they stopped early.
    ///
    /// # Errors
    /// If the run was cancelled, or there is no usable cluster.
    pub async fn run_batches(
        &mut self,
        plan: &Plan,
        source: &dyn BatchSource,
    ) -> Result<Option<String>, EngineError> {
        let reasons: Vec<Reason> = self.skip_reasons(plan).await?;
        if !reasons.is_empty() {
            return Ok(Some(Reason::join(&reasons)));
        }
        let cluster = self.cluster(&plan.profile).await?;
        let cancel = self.settings.cancel.clone();
        unless_cancelled(&cancel, self.lock(&cluster.fingerprint().cluster)).await??;
        let context = self.context(cluster, &[], self.settings.seed);
        let outcome = batches::run_all(&context, plan, &*self.provider, &self.shared, source).await;
        self.undo_the_rest().await;
        match outcome {
            Err(ExperimentError::Run(error)) => Err(error),
            outcome => Ok(outcome.err().map(|error| error.to_string())),
        }
    }
}
