//! Runs an experiment in a session: skips it, or retries it until the result is valid.

use std::time::Duration;

use recoup_model::{
    cluster::topology::Fingerprint,
    plan::{EarlierAttempt, Plan},
    record::event::{Activity, Event, Stage},
    result::{ExperimentResult, Reason, ReasonKind, Verdict},
    time::Span,
    trials::repetition::trial_seed,
};

use super::informer_backoff::{note_for_later_runs, remaining_after_runs};
use super::{settings::ClusterKey, state::Session};
use crate::{
    context::ActiveFaults,
    error::EngineError,
    experiment::{
        self,
        leftovers::find_last_leftovers,
        requirements::{cluster_lacks, decide, missing_release, profile_lacks},
    },
    remote::RemoteControl,
    signals::unless_cancelled,
};

/// How long a remote-controlled experiment waits for the cluster to recover from the previous experiment.
const RECOVERY_LIMIT: Duration = Duration::from_secs(150);
const HEALTH_PERIOD: Duration = Duration::from_millis(500);

/// Whether an experiment ran or was skipped.
#[derive(Debug)]
pub enum Execution {
    /// The experiment ran, with this result.
    Ran(Box<ExperimentResult>),
    /// The experiment could not run.
    Skipped {
        /// The requirement that the cluster or the run does not meet.
        why: String,
    },
}

impl Execution {
    /// The experiment's verdict.
    pub fn verdict(&self) -> Verdict {
        match self {
            Execution::Ran(result) => result.verdict,
            Execution::Skipped { .. } => Verdict::Skipped,
        }
    }
}

impl Session {
    /// Runs an experiment, or skips it if the cluster does not meet its requirements.
    ///
    /// # Errors
    /// See [`Session::experiment`].
    pub async fn run_or_skip(&mut self, plan: &Plan) -> Result<Execution, EngineError> {
        let reasons: Vec<Reason> = self.skip_reasons(plan).await?;
        if !reasons.is_empty() {
            return Ok(self.skip(plan, reasons));
        }
        let result = self.experiment(plan).await?;
        self.note_recovery(plan, &result);
        if result.verdict != Verdict::Skipped {
            return Ok(Execution::Ran(Box::new(result)));
        }
        let unmet = self.recorder.experiment().into_iter().find_map(|record| match record.event {
            Event::RequirementUnmet { reason } => Some(reason),
            _ => None,
        });
        Ok(unmet.map_or(Execution::Ran(Box::new(result)), |why| Execution::Skipped { why }))
    }

    /// The reasons why the experiment cannot run.
    pub(super) async fn skip_reasons(&mut self, plan: &Plan) -> Result<Vec<Reason>, EngineError> {
        if let Some((id, _)) = &self.retained_setup {
            let why = format!(
                "stopped by --fail-fast, which --keep-failed implies: the setup of {id} stays in place"
            );
            return Ok(vec![ReasonKind::LeftOut.skip(why)]);
        }
        if let Some(why) = self.unrecovered_node(plan) {
            return Ok(vec![ReasonKind::LeftOut.skip(why)]);
        }
        let mut lacks: Vec<Reason> = Vec::new();
        // The profile says nothing about the nodes of an adopted cluster.
        if !self.settings.adopt {
            let profile = self.profile(&plan.profile)?;
            lacks = profile_lacks(plan, &profile);
            lacks.extend(self.provider.lacks(&profile).map(|why| ReasonKind::Unmet.skip(why)));
        }
        lacks.extend(missing_release(plan));
        if lacks.is_empty() {
            let cluster = self.cluster(&plan.profile).await?;
            lacks = cluster_lacks(plan, &*cluster);
        }
        Ok(lacks)
    }

    /// Like [`Session::run_or_skip`], under remote control. [`crate::Settings::tries`] must be 1, because a
    /// second attempt would inject faults that the caller does not expect.
    ///
    /// # Errors
    /// See [`Session::experiment`]. Returns [`EngineError::Interrupted`] if the caller aborted the
    /// experiment.
    pub async fn run_controlled(
        &mut self,
        plan: &Plan,
        remote: RemoteControl,
    ) -> Result<Execution, EngineError> {
        // An aborted experiment has undone its faults, but has not waited for the recovery.
        let cluster = self.cluster(&plan.profile).await?;
        let recovering = async {
            while !cluster.health().await.is_empty() {
                tokio::time::sleep(HEALTH_PERIOD).await;
            }
        };
        // If the cluster stays unhealthy, the experiment's health check reports that.
        unless_cancelled(&remote.abort, tokio::time::timeout(RECOVERY_LIMIT, recovering)).await?.ok();
        self.remote = Some(remote);
        let ran = self.run_or_skip(plan).await;
        self.remote = None;
        ran
    }

    /// Runs and judges one experiment. An error in recoup makes the result inconclusive.
    ///
    /// Retries the experiment if recoup or its host made it inconclusive, or to confirm a regression against
    /// a baseline file.
    ///
    /// # Errors
    /// If the record cannot be written, the run was cancelled, or there is no usable cluster.
    pub async fn experiment(&mut self, plan: &Plan) -> Result<ExperimentResult, EngineError> {
        let mut plan = Plan { profile: self.settings.profile(&plan.profile), ..plan.clone() };
        let mut earlier = Vec::new();
        loop {
            let result = self.try_experiment(&plan, &earlier).await?;
            let started = result.started;
            let reasons = result.reason_texts();
            let seen = result.seen();
            earlier.push(EarlierAttempt { started, reasons, seen });
            let healthy = self.recorder.experiment().iter().any(
                |record| matches!(&record.event, Event::Health { stage: Stage::After, problems } if problems.is_empty()),
            );
            if let Some(check) = &mut plan.regression {
                check.unconfirmed_regressions.extend(result.suspect.clone());
            }
            let invalid_attempts = earlier.len() - plan.unconfirmed_regressions();
            let may_retry = result.suspect.is_some() || invalid_attempts < self.settings.tries as usize;
            let has_lost_api: bool =
                self.protections.values().any(|protection| protection.api_lost_in().is_some());
            // A drained node has no pods for another attempt.
            let may_retry: bool = may_retry && result.drains.iter().all(|drain| drain.evicted == 0);
            if !may_retry || !result.spoiled() || !healthy || has_lost_api || self.retained_setup.is_some() {
                return Ok(result);
            }
            match self.cluster(&plan.profile).await {
                Ok(_) => {}
                Err(EngineError::Cluster(error)) => {
                    self.recorder.note(format!("recoup cannot retry {}: {error}", plan.id));
                    return Ok(result);
                }
                Err(error) => return Err(error),
            }
        }
    }

    /// Waits until the last vendor operation cannot affect this experiment's operation.
    async fn wait_for_informers(&self, cluster: &str, plan: &Plan) -> Result<(), EngineError> {
        let own: Option<Duration> =
            self.informer_backoff.remaining(cluster, plan, self.recorder.clock().now());
        let of_earlier_runs =
            || plan.has_operation().then(|| remaining_after_runs(&self.settings.runs, cluster))?;
        let Some(pause) = own.or_else(of_earlier_runs) else {
            return Ok(());
        };
        self.recorder.progress_of(Activity::Setup, format!(
            "setup: waiting {} before {}, so that informers reset their back-off after the last operation",
            Span(pause),
            plan.id
        ));
        let cancel = self.remote.as_ref().map_or(&self.settings.cancel, |remote| &remote.abort);
        unless_cancelled(cancel, tokio::time::sleep(pause)).await
    }

    async fn try_experiment(
        &mut self,
        plan: &Plan,
        earlier: &[EarlierAttempt],
    ) -> Result<ExperimentResult, EngineError> {
        let cluster = self.cluster(&plan.profile).await?;
        self.wait_for_informers(&cluster.fingerprint().instance, plan).await?;
        let plan: &mut Plan = &mut decide(plan, &*cluster, cluster.capabilities()).plan;
        self.check_pod_network(plan, &*cluster).await?;
        // The lock is lost if a node restarts or its connection breaks.
        let cancel = self.settings.cancel.clone();
        unless_cancelled(&cancel, self.lock(&cluster.fingerprint().cluster)).await??;
        // An attempt that confirms a regression uses a different seed.
        let seed = trial_seed(self.settings.seed, &plan.id, plan.trial)
            .wrapping_add(plan.unconfirmed_regressions() as u64);
        let risks = unless_cancelled(&cancel, self.current_risks(plan, &*cluster)).await?;
        let idle_permille: u32 = unless_cancelled(&cancel, self.idle_permille(plan, &*cluster)).await?;
        let mut context = self.context(cluster, &plan.steps, seed);
        context.idle_permille = idle_permille;
        context.faults = ActiveFaults::new(plan, self.remote.clone());
        context.follows_pass =
            self.passed_on.take().is_some_and(|instance| instance == context.cluster.fingerprint().instance);
        if let Some(remote) = &self.remote {
            self.stop_relays().await;
            context.cancel = remote.abort.clone();
            context.proxy = remote.proxy.clone().unwrap_or_default();
        }
        let cancel = context.cancel.clone();
        let admission = unless_cancelled(&cancel, self.admit(&mut context, plan, &risks)).await?;
        let result =
            experiment::run(&context, plan, earlier, &risks, &*self.provider, &self.shared, admission).await;
        let Fingerprint { instance, provider, .. } = context.cluster.fingerprint();
        self.passed_on =
            result.as_ref().is_ok_and(|result| result.verdict == Verdict::Pass).then(|| instance.clone());
        if self.informer_backoff.note(instance, plan, || self.recorder.experiment()) && !provider.simulated()
        {
            note_for_later_runs(self.dir(), instance);
        }
        if context.setup.is_left_in_place() {
            self.retained_setup = Some((plan.id.clone(), self.heal_command(context.cluster.fingerprint())));
        }
        if plan.app.is_none() || self.remote.is_some() {
            self.stop_relays().await;
        }
        let key: ClusterKey = self.settings.cluster_key(&plan.profile);
        let failures = self.setup_failures.entry(key.clone()).or_default();
        match &result {
            Ok(_) => failures.note_experiment(plan, &self.recorder.experiment()),
            Err(error) => failures.note_error(error),
        }
        self.undo_the_rest().await;
        if result.as_ref().is_ok_and(|result| result.verdict == Verdict::Inconclusive)
            && plan.first_pass.is_none()
            && let Some(known) = self.clusters.get_mut(&key)
        {
            known.reconnect = true;
            known.leftovers = find_last_leftovers(&self.recorder);
        }
        // The provider replaces a cluster that is still marked as dirty.
        if plan.rebuilds().is_some()
            && let Some(known) = self.clusters.get_mut(&key)
        {
            known.reconnect = true;
        }
        result
    }

    /// Records that an experiment is skipped.
    pub fn skip(&mut self, plan: &Plan, reasons: Vec<Reason>) -> Execution {
        let why: String = Reason::join(&reasons);
        self.recorder.record(Event::ExperimentSkipped {
            id: plan.id.clone(),
            hypothesis: plan.hypothesis.clone(),
            reasons,
            failover_steps: plan.failover_steps(),
        });
        Execution::Skipped { why }
    }

    /// Records the error that aborted an attempt. If the experiment has no result, it is inconclusive, and so
    /// is every later experiment that does not run.
    pub fn give_up(&mut self, plan: &Plan, error: &EngineError) {
        // `Event::RunFinished` already records an interruption.
        if !matches!(error, EngineError::Interrupted) {
            // Record only the first line, because the caller reports the full error.
            let reason = error.to_string().lines().next().unwrap_or_default().to_owned();
            self.recorder.record(Event::ExperimentAborted { id: plan.id.clone(), reason, topic: None });
        }
    }
}
