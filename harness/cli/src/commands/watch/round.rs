//! One round: the checks before it, the experiment under its guards, and its record.

use std::{
    fs,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

use anyhow::{Context, Result};
use recoup_clusters::{Cluster, ClusterError};
use recoup_engine::{EngineError, Listener, RemoteControl, undo_log};
use recoup_model::{
    objective::RoundOutcome,
    plan::selects,
    record::event::{Event, Phase},
    result::{ExperimentResult, ReasonKind, Topic, Verdict},
};
use recoup_runner::{Prepared, Run, RunnerError};
use tokio::time::sleep;

use super::{
    context::Watch,
    guard::{self, Reason, Suspension},
    rotation,
};
use crate::{
    commands::launch::report_retained_cluster,
    output::{is_verbose, progress, terminal::say},
};

/// How often the local guards are evaluated during a round.
const GUARD_PERIOD: Duration = Duration::from_secs(1);
/// How often the guards that query a server are evaluated during a round.
const REMOTE_GUARD_PERIOD: Duration = Duration::from_secs(3);

/// Converts an error to a suspension. Returns the error itself if waiting cannot resolve it.
fn suspension_of(error: EngineError, is_unhealed: bool) -> Result<Suspension, EngineError> {
    Ok(match &error {
        EngineError::Cluster(ClusterError::InUse { .. }) => Reason::InUse.because(error),
        EngineError::Cluster(ClusterError::Foreign { .. } | ClusterError::Name { .. }) => return Err(error),
        EngineError::Cluster(_) if is_unhealed => {
            Reason::Undo.because(format!("a fault is not undone yet: {error}"))
        }
        EngineError::Cluster(ClusterError::LeftBehind { .. }) | EngineError::Unhealed { .. } => {
            Reason::Undo.because(error)
        }
        EngineError::Cluster(ClusterError::Blocked { .. } | ClusterError::Unusable { .. }) => {
            Reason::Unready.because(error)
        }
        EngineError::Cluster(_) => Reason::Unreachable.because(error),
        _ => return Err(error),
    })
}

impl Watch<'_> {
    /// Runs the round that is due. Returns a suspension if fault injection is not allowed now.
    pub(super) async fn round(&mut self) -> Result<Option<Suspension>> {
        let plan = self.next_plan();
        let began = Arc::new(AtomicBool::new(false));
        let seed = self.settings.seed.wrapping_add(self.state.turn);
        let runner = self.runner.with_seed(seed);
        let plans = std::slice::from_ref(&plan);
        let mut run = runner.start(plans, self.listener(&began), Some(&self.signals))?;
        let dir = run.dir().to_owned();
        rotation::mark(&dir, None)?;
        let admitted = self.admit(&mut run, &plan).await;
        let mut cluster = None;
        let mut stopped = None;
        let mut error = None;
        match admitted {
            Ok(Ok(found)) => {
                let ran;
                (ran, stopped) = self.run_guarded(&mut run, &plan, &*found).await;
                error = ran.err();
                cluster = Some(found);
            }
            Ok(Err(tripped_guard)) => stopped = tripped_guard,
            Err(admission_error) => error = Some(admission_error),
        }
        let mut finished = run.finish().await;
        self.metrics.streams.begin(&[]);
        let run = finished.recorded.take().filter(|_| cluster.is_some());
        if let Some((run, cluster)) = run.as_ref().zip(cluster) {
            let unrecorded = || ExperimentResult::new(&plan.id, Verdict::Inconclusive);
            let result = run.experiments.last().cloned().unwrap_or_else(unrecorded);
            let is_aborted = matches!(error, Some(EngineError::Interrupted));
            let ending =
                ending_of(&result, began.load(Relaxed), is_aborted, stopped.as_ref().map(|one| one.reason));
            if ending == RoundOutcome::Unstarted && stopped.is_none() && error.is_none() {
                stopped = Some(self.unready(&result));
            }
            rotation::mark(&dir, Some(ending))?;
            // Update the shared state before the cluster's lock is released.
            self.count(ending, &result, &dir, &*cluster).await?;
        }
        let error = match finished.keeping_objects().tear_down(say, report_retained_cluster).await {
            Ok(_) => error,
            // The earlier error is more informative than a failed cleanup.
            Err(RunnerError::Engine(late @ (EngineError::Cluster(_) | EngineError::Interrupted))) => {
                error.or(Some(late))
            }
            Err(RunnerError::Engine(worse)) => Some(worse),
            Err(other) => return Err(other.into()),
        };
        let is_unhealed = error.is_some() && !undo_log::find(&self.settings.runs)?.unhealed.is_empty();
        if run.is_none()
            && undo_log::find(&self.settings.runs)?.unhealed.iter().all(|(other, _)| *other != dir)
        {
            // The round only inspected the cluster, so its record is not needed.
            fs::remove_dir_all(&dir).with_context(|| dir.display().to_string())?;
        } else {
            rotation::rotate(&self.settings.runs, self.args.max_size.0, &dir)?;
        }
        Ok(match error {
            None | Some(EngineError::Interrupted) => stopped,
            Some(error) => Some(suspension_of(error, is_unhealed)?),
        })
    }

    fn listener(&self, began: &Arc<AtomicBool>) -> Listener {
        let began = Arc::clone(began);
        let streams = Arc::clone(&self.metrics.streams);
        let status = self.status.clone();
        let details = progress::listener();
        let is_connected = AtomicBool::new(false);
        Arc::new(move |record| {
            streams.count(record);
            match &record.event {
                Event::ExperimentStarted { plan } => streams.begin(&plan.streams),
                Event::PhaseStarted { phase: Phase::Fault } => {
                    began.store(true, Relaxed);
                    status.set(None);
                }
                Event::PhaseStarted { phase: Phase::Cleanup } => streams.begin(&[]),
                Event::ClusterReady { .. } => is_connected.store(true, Relaxed),
                // Messages about creating a cluster, or about undoing the faults of a killed round.
                Event::ClusterProgress { message, .. } | Event::Note { message }
                    if !is_connected.load(Relaxed) && !is_verbose() =>
                {
                    status.say_once(message);
                }
                _ => {}
            }
            if is_verbose() {
                details(record);
            }
        })
    }

    /// Locks and heals the cluster, and returns it if the round may start. `Ok(Err(None))` means that another
    /// replica has just run this round.
    async fn admit(
        &mut self,
        run: &mut Run,
        plan: &Prepared,
    ) -> Result<Result<Arc<dyn Cluster>, Option<Suspension>>, EngineError> {
        let cluster = run.cluster(plan).await?;
        let turn = self.state.turn;
        self.used.insert(cluster.fingerprint().cluster.clone());
        if let Err(error) = self.store.refresh(&mut self.state, &*cluster).await {
            return Ok(Err(Some(
                Reason::Unreachable.because(format!("the shared state cannot be read: {error:#}")),
            )));
        }
        let found = cluster.fingerprint();
        // Different clusters may have the same context name. A cluster that recoup created keeps its identity
        // when it is recreated.
        let identity = if found.instance.is_empty() { &found.cluster } else { &found.instance };
        self.state.switch_cluster(self.own_clusters.as_ref().unwrap_or(identity));
        if self.state.turn != turn {
            return Ok(Err(None));
        }
        let problems = cluster.health().await;
        if !problems.is_empty() {
            return Ok(Err(Some(
                Reason::Unhealthy.because(format!("the cluster is not healthy: {}", problems.join("; "))),
            )));
        }
        Ok(Ok(cluster))
    }

    /// Runs the experiment, and aborts it as soon as a guard trips.
    async fn run_guarded(
        &self,
        run: &mut Run,
        plan: &Prepared,
        cluster: &dyn Cluster,
    ) -> (Result<(), EngineError>, Option<Suspension>) {
        let remote = RemoteControl { abort: self.settings.cancel.child_token(), ..RemoteControl::default() };
        let recorder = run.recorder();
        let mut running = std::pin::pin!(run.experiment(plan, Some(remote.clone())));
        let tripped_guard = tokio::select! {
            biased;
            ran = &mut running => return (ran.map(drop), None),
            tripped_guard = self.poll_local_guards() => tripped_guard,
            tripped_guard = self.poll_remote_guards(cluster) => tripped_guard,
        };
        recorder.note(format!("the round was stopped, because {}", tripped_guard.why));
        remote.abort.cancel();
        (running.await.map(drop), Some(tripped_guard))
    }

    async fn poll_local_guards(&self) -> Suspension {
        loop {
            sleep(GUARD_PERIOD).await;
            if let Some(tripped_guard) =
                self.guards.hours(self.now()).or_else(|| self.guards.outage(&self.metrics.streams))
            {
                return tripped_guard;
            }
        }
    }

    /// Waits until the pause annotation or a query stops the round. Failed requests are ignored, because the
    /// fault itself may make the server unavailable.
    async fn poll_remote_guards(&self, cluster: &dyn Cluster) -> Suspension {
        let pause = async {
            loop {
                sleep(REMOTE_GUARD_PERIOD).await;
                if !self.kind.simulated()
                    && let Ok(Some(tripped_guard)) = guard::pause(cluster).await
                {
                    return tripped_guard;
                }
            }
        };
        let query = async {
            loop {
                sleep(REMOTE_GUARD_PERIOD).await;
                if let Ok(Some(tripped_guard)) = self.guards.queries().await {
                    return tripped_guard;
                }
            }
        };
        tokio::select! {
            tripped_guard = pause => tripped_guard,
            tripped_guard = query => tripped_guard,
        }
    }

    /// Why the engine did not begin an experiment.
    fn unready(&self, result: &ExperimentResult) -> Suspension {
        let why: String = result.explanation();
        let is_about = |name: &String, topic: &Topic| {
            let is_unsteady: bool = matches!(topic.kind, ReasonKind::Unsteady | ReasonKind::LostAttempts);
            *topic == Topic::broken_stream(name) || is_unsteady && selects(name, &topic.subject)
        };
        let is_guard: bool = self
            .guards
            .streams
            .keys()
            .any(|name| result.reasons.iter().any(|reason| is_about(name, &reason.ground.topic)));
        (if is_guard { Reason::Stream } else { Reason::Unready })
            .because(format!("{} cannot start: {why}", result.id))
    }
}

fn ending_of(
    result: &ExperimentResult,
    began: bool,
    is_aborted: bool,
    guard: Option<Reason>,
) -> RoundOutcome {
    match result.verdict {
        Verdict::Pass => RoundOutcome::Pass,
        Verdict::Fail => RoundOutcome::Fail,
        Verdict::Skipped if !is_aborted => RoundOutcome::Skipped,
        _ if !began => RoundOutcome::Unstarted,
        _ if matches!(guard, Some(Reason::Stream | Reason::Query)) => RoundOutcome::Tripped,
        _ if is_aborted => RoundOutcome::Stopped,
        _ => RoundOutcome::Inconclusive,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cluster_that_is_away_or_unhealed_suspends_and_a_foreign_one_ends_the_watch() {
        let reason = |error: ClusterError, is_unhealed| {
            suspension_of(error.into(), is_unhealed).ok().map(|one| one.reason)
        };
        let away = || ClusterError::Kubeconfig { why: "cannot connect".into(), source: None };
        assert_eq!(reason(away(), false), Some(Reason::Unreachable));
        assert_eq!(reason(away(), true), Some(Reason::Undo));
        assert_eq!(reason(ClusterError::Foreign { name: "theirs".into() }, false), None);
    }

    #[test]
    fn only_a_guard_that_saw_a_failure_during_the_steps_makes_a_bad_round() {
        let result = ExperimentResult::new("", Verdict::Inconclusive);
        let objective: recoup_model::objective::Objective = "99% within 30s over 1h".parse().unwrap();
        let met = |began, guard| objective.is_met_by(ending_of(&result, began, true, Some(guard)), &result);
        assert_eq!([met(true, Reason::Stream), met(true, Reason::Query)], [Some(false); 2]);
        assert_eq!(
            [met(true, Reason::Pause), met(true, Reason::Hours), met(false, Reason::Stream)],
            [None; 3]
        );
    }
}
