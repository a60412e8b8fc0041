//! Tells the engine when a fault has cost the cluster its API, so that the fault need not last any longer.

use std::time::Duration;

use recoup_model::{
    cluster::{
        function::ClusterFunction,
        observation::{Endpoint, Observation},
        risk::RiskTrigger,
    },
    result::Verdict,
    suite::Assertion,
    time::Offset,
};

use crate::{LiveJudge, analysis::attempt::Attempt, assertion, risk_prediction::triggered_on};

/// The budget of a plan that has none for the API. It equals that of `failover`.
const DEFAULT_BUDGET: Duration = Duration::from_secs(75);
/// The API counts as down if no write has succeeded for this long.
const SILENCE: Duration = Duration::from_secs(10);

impl LiveJudge {
    /// Whether the API is still down although its budget has elapsed. If the kubeconfig names only the server that is
    /// off, the other API servers decide, because the loss of another node cannot have the same effect.
    pub fn has_lost_api(&self, now: Offset) -> bool {
        let timeline = &self.timeline;
        let Some(fault) = timeline.fault() else { return false };
        let is_about_api = |assertion: &&Assertion| matches!(assertion, Assertion::Available(settings) if settings.function() == ClusterFunction::Api);
        let has_lost_own_server: bool = timeline.plan.risks.iter().any(|risk| {
            matches!(&risk.trigger, RiskTrigger::ApiServerLoss(functions) if *functions == [ClusterFunction::Api])
                && !triggered_on(risk, timeline).is_empty()
        });
        // Without a quorum, an API server still serves some reads from its cache.
        let writes = timeline.series.iter().filter(|series| {
            matches!(&series.stream.observation, Observation::ApiWrite { via, .. } if *via == Endpoint::Lb || has_lost_own_server)
        });
        let last_success = |attempts: &[Attempt]| {
            attempts.iter().rfind(|attempt| attempt.response().is_some()).map(|attempt| attempt.done)
        };
        let last: Option<Offset> = writes.filter_map(|series| last_success(&series.attempts)).max();
        last.is_some_and(|last| now.since(last) > SILENCE)
            && match timeline.plan.assertions.iter().find(is_about_api) {
                Some(budget) => assertion::check(timeline, budget).0.verdict == Verdict::Fail,
                None => now.since(fault.at) > DEFAULT_BUDGET,
            }
    }
}
