//! Learns which candidate streams work, and how long a container restart interrupts them.

use std::time::Duration;

use recoup_model::{
    result::{ExperimentResult, Measure, ReasonKind, Verdict},
    streams::{StreamSpec, Streams},
    suite::{Assertion, Gap},
    time::Span,
};

use crate::{AppModel, TestEnvironment, app_model::RESTART, catalogue::restart_of};

/// A candidate may fail for this long after the installation.
const STARTING: Duration = Duration::from_secs(15);
/// The longest startup time that can be measured.
const LONGEST_START: Span = Span::seconds(150);
/// The seconds that the kubelet's restart backoff and a probe period may add to the startup time.
const BACK_OFF: u64 = 15;

impl AppModel {
    /// Returns the streams of the Application file and all candidate streams.
    pub(super) fn streams_to_try(&self) -> Streams {
        let mut streams = self.streams.clone();
        for candidates in &self.candidates {
            for (number, way) in candidates.ways.iter().enumerate() {
                // A candidate does not have to succeed before the baseline starts.
                streams.insert(
                    format!("{}-{number}", candidates.name),
                    StreamSpec { fails_at_first: true, ..way.clone() },
                );
            }
        }
        streams
    }

    /// Keeps, for each port, the first candidate stream that had no outage after startup.
    pub(super) fn choose_streams(&mut self, result: &ExperimentResult) {
        let started = result.started.plus(STARTING);
        let responds = |name: &str| {
            let mut parts =
                result.streams.iter().filter(|part| part.name.split('/').next() == Some(name)).peekable();
            parts.peek().is_some()
                && parts.all(|part| {
                    part.attempts > part.failed
                        && part.outages.iter().all(|outage| outage.to.is_some_and(|to| to <= started))
                })
        };
        for candidates in std::mem::take(&mut self.candidates) {
            let mut ways = candidates.ways.into_iter().enumerate();
            if let Some((_, way)) =
                ways.find(|(number, _)| responds(&format!("{}-{number}", candidates.name)))
            {
                self.streams.insert(candidates.name, way);
            }
        }
    }

    /// Measures the downtime of a restart on a healthy cluster, unless the Application file sets a limit.
    /// Trials that kill containers then allow that downtime plus [`BACK_OFF`].
    pub(super) async fn time_restart<L: TestEnvironment>(
        &mut self,
        environment: &mut L,
    ) -> Result<(), L::Error> {
        let stated = self.file.spec.assertions.iter().filter_map(|assertion| match assertion {
            Assertion::Gap(gap) => gap.restart,
            _ => None,
        });
        if let Some(restart) = stated.max() {
            self.restart = restart;
            return Ok(());
        }
        if self.served().next().is_none() || self.workloads.iter().any(|(workload, _)| workload.is_local) {
            return Ok(());
        }
        environment.say("restarting the application's containers to measure their startup time");
        let steps = self.workloads.iter().map(|(workload, _)| restart_of(workload)).collect();
        let mut plan = self.plan("learn/restart".to_owned(), steps, self.streams.clone());
        plan.hypothesis = format!("{} serves again after a restart.", self.name());
        plan.assertions =
            self.served().map(|stream| Assertion::Gap(Gap::at_most(stream, LONGEST_START))).collect();
        plan.observe = LONGEST_START;
        let result = environment.run(self.first_pass(plan, false)).await?.result;
        if result.verdict > Verdict::Skipped {
            // The restart trial will report the failure.
            environment.reinstall("the application did not recover from a restart");
            return Ok(());
        }
        let gaps = result.assertions.iter().filter(|assertion| assertion.kind() == ReasonKind::Gap);
        let outages = gaps.filter_map(|gap| match gap.measure? {
            Measure::Measured { value, .. } => Some(value),
            _ => None,
        });
        let start = outages.max().unwrap_or_default();
        self.restart = RESTART.max(Span::seconds(start.0.as_secs() + BACK_OFF));
        if start > RESTART {
            self.advice.push(format!(
                "the application was unavailable for {start} after a restart, so trials that kill its \
                 containers allow up to {} of downtime",
                self.restart
            ));
        }
        Ok(())
    }
}
