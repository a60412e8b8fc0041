//! The first learning run, which observes the idle application.

use std::time::Duration;

use recoup_model::{
    faults::{Step, Wait},
    plan::Plan,
    result::{ReasonKind, Verdict},
    streams::Streams,
    time::Span,
};

use super::{Behaviour, Stop, requests::Requests, usable};
use crate::{AppModel, ExperimentRun, Ownership, TestEnvironment, app_model::NO_PANIC, manifests::Workload};

/// How long the idle application is observed: enough to see a request with a 10 s period twice.
pub(super) const IDLE_OBSERVATION: Duration = Duration::from_secs(22);
/// The additional time needed to see a request with a period of one minute twice.
const LONGER: Duration = Duration::from_secs(105);

impl AppModel {
    /// Builds a first pass without faults or streams.
    pub(super) fn without_faults(&self, id: &str, steps: Vec<Step>) -> Plan {
        let mut plan = self.first_pass(self.plan(id.to_owned(), steps, Streams::new()), false);
        plan.assertions.extend(self.untouched_assertion(Span::default()));
        plan
    }

    /// Builds a run that only installs the application.
    pub(crate) fn installation(&self, id: &str) -> Plan {
        self.without_faults(id, vec![Step::Wait(Wait(Span::seconds(1)))])
    }

    fn first_run(&self) -> Plan {
        let steps = vec![Step::Wait(Wait(Span(IDLE_OBSERVATION)))];
        let mut plan =
            self.first_pass(self.plan("learn/requests".to_owned(), steps, self.streams_to_try()), false);
        if self.unseen.is_none() {
            plan.assertions.push(NO_PANIC);
        }
        plan
    }

    /// Tests every candidate stream, and records the application's watches and periodic requests.
    pub(super) async fn observe_idle<L: TestEnvironment>(
        &mut self,
        environment: &mut L,
    ) -> Result<Vec<ExperimentRun>, Stop<L::Error>> {
        environment.say("installing the application and observing it without faults");
        let mut first = environment.run(self.first_run()).await?;
        if first.result.verdict == Verdict::Skipped {
            self.unseen = Some(first.reason());
            first = environment.run(self.first_run()).await?;
        }
        let mut runs = vec![usable(first)?];
        self.choose_streams(&runs[0].result);
        let mut assertions = runs[0].result.assertions.iter();
        self.checks_panics = assertions
            .any(|assertion| assertion.kind() == ReasonKind::NoPanic && assertion.verdict == Verdict::Pass);
        if self.ownership == Ownership::Own {
            self.await_operands(&mut runs, environment).await?;
        }
        self.note_behaviour(&runs);
        let requests = Requests::of(&runs);
        // The workload may poll slowly, or be waiting for a Lease that an earlier installation held.
        let may_be_slow = |(workload, seen): &(Workload, Behaviour)| {
            let is_client = workload.has_account() || requests.by(workload).next().is_some();
            is_client && seen.follows_nothing()
        };
        if self.unseen.is_none() && self.workloads.iter().any(may_be_slow) {
            environment.say("observing longer, in case the application polls slowly");
            let plan = self.without_faults("learn/slow-requests", vec![Step::Wait(Wait(Span(LONGER)))]);
            runs.push(usable(environment.run(plan).await?)?);
            self.note_behaviour(&runs);
        }
        Ok(runs)
    }

    /// Discards the periodic requests of a failing controller. They are retries, which backoff makes ever
    /// rarer.
    pub(super) fn forget_retries(&mut self) {
        for (_, seen) in self.workloads.iter_mut().filter(|(_, seen)| !seen.watches.is_empty()) {
            seen.regular.retain(|kind, _| kind.resource == "leases");
        }
    }

    fn note_behaviour(&mut self, runs: &[ExperimentRun]) {
        let requests = Requests::of(runs);
        for (workload, seen) in &mut self.workloads {
            *seen = Behaviour::while_idle(workload, &requests);
        }
    }

    /// Makes the check inconclusive if the absence of requests may be recoup's fault: it could not observe
    /// them, or it closed the application's connections.
    pub(super) fn flag_missing_requests(&mut self, requests: &Requests<'_>) {
        if let Some(why) = &self.unseen {
            if self.ownership == Ownership::Own
                && self.workloads.iter().any(|(workload, _)| workload.has_account())
            {
                self.inconclusive_reasons
                    .push(format!("the application's requests cannot be observed: {why}"));
            }
            return;
        }
        for (workload, seen) in &self.workloads {
            if seen.follows_nothing() && requests.was_interrupted(workload) {
                self.inconclusive_reasons.push(format!(
                    "the workload {} sent no watch or periodic request after recoup closed its connections \
                     to route them through the proxy; it may have stopped working, so restart it",
                    workload.name
                ));
            }
        }
        if !self.exercise.is_empty()
            && self.behaviours().all(|seen| seen.is_silent() && seen.exercised.is_empty())
        {
            self.inconclusive_reasons.push(
                "a controller reacted to the exercise, but its requests bypassed recoup's proxy; list its \
                 pods under `spec.pods` in the Application file, and make them connect through the \
                 `kubernetes` Service"
                    .to_owned(),
            );
        }
    }
}
