//! One trial of a batch: installs a copy, changes it under a fault, and judges it.

use std::{pin::pin, time::Duration};

use recoup_model::{
    cluster::request::ApiRequest,
    faults::{ChangeCanaries, RequestsStep, Step},
    history::{Resource, Summary},
    plan::{
        ResolvedPlan,
        batch::{BatchOutcome, BatchTrial, Reference},
    },
    record::event::{Event, Phase},
    result::Violation,
    state::{
        FinalState,
        canaries::{self, Canary, NAMESPACES},
    },
};
use recoup_proxy::RuleGuard;
use tokio::{
    sync::{mpsc, watch},
    time::{Instant, sleep, timeout},
};
use tokio_util::sync::CancellationToken;

use super::{
    copy::{CanaryCopy, PERIOD},
    fault::DELAY,
};
use crate::{
    canaries::{change, conflicts::touch_objects, final_state},
    error::ExperimentError,
    probing::following::RecordFollower,
};

/// A run without a reference is complete when nothing has changed for this long. The PersistentVolume controller acts
/// every 15 s: see `PVClaimBinderSyncPeriod` in
/// <https://github.com/kubernetes/kubernetes/blob/v1.34.3/pkg/controller/volume/persistentvolume/config/v1alpha1/defaults.go>.
const LONGEST_PAUSE: Duration = Duration::from_secs(18);
/// A wrong state is final when nothing has changed for this long.
const STALLED: Duration = Duration::from_secs(45);
/// The errors of a trial stop when the back-off exceeds this time.
const LONGEST_BACKOFF: Duration = Duration::from_secs(6);
/// A correct copy that has been idle for this long lets another copy become active.
const INACTIVE: Duration = Duration::from_secs(3);
/// Objects that keep changing are judged after this time.
const RESTLESS: Duration = Duration::from_secs(180);
/// A change that takes longer is assumed to wait for the component, so the shared faults may end.
const BLOCKED: Duration = Duration::from_secs(8);

/// Coordinates a trial with the faults that its batch shares.
#[derive(Clone)]
pub(super) struct SharedFaults {
    /// Dropped when the trial is ready for the end of the faults, or for the crash.
    pub pending: mpsc::Sender<()>,
    pub killed: CancellationToken,
    pub recovered: CancellationToken,
}

pub(super) struct Trial<'t> {
    copy: CanaryCopy<'t>,
    spec: &'t BatchTrial,
    canary: &'static Canary,
    /// The steps are the shared faults, the trial's rule and its changes.
    plan: ResolvedPlan,
    /// The objects before the changes, or why the installation failed.
    installed: Result<Summary, String>,
}

impl<'t> Trial<'t> {
    pub async fn install(copy: CanaryCopy<'t>, spec: &'t BatchTrial, faults: &[Step]) -> Trial<'t> {
        let mut plan = copy.testbed.plan.clone();
        let changes = spec.changes.iter().map(|change| Step::Change(ChangeCanaries(vec![change.clone()])));
        plan.steps =
            faults.iter().cloned().chain(spec.rule.clone().map(Step::Requests)).chain(changes).collect();
        let mut trial = Trial {
            copy,
            spec,
            canary: &canaries::all()[&spec.canary],
            plan,
            installed: Ok(Summary::default()),
        };
        let problem = match trial.copy.install(trial.canary).await {
            Ok(()) => trial.settle(spec.reference.as_ref().map(|reference| &reference.installed[..])).await,
            Err(error) => Some(error.to_string()),
        };
        trial.installed = problem
            .map_or_else(|| Ok(trial.copy.summary()), |why| Err(format!("the canary did not start: {why}")));
        trial.copy.context.recorder.record(Event::PhaseStarted { phase: Phase::Baseline });
        if !faults.is_empty() {
            trial.copy.deactivate();
        }
        trial
    }

    /// Runs and judges the trial, and removes its copy.
    pub async fn finish(mut self, shared: Option<SharedFaults>) -> BatchOutcome {
        let outcome = match self.installed.clone() {
            Ok(installed) => self.run(installed, shared).await,
            Err(why) => {
                drop(shared);
                BatchOutcome::Unmeasured(why)
            }
        };
        let is_damaged = match &outcome {
            BatchOutcome::Judged { violations, .. } => !violations.is_empty(),
            BatchOutcome::Missed => false,
            BatchOutcome::Unmeasured(_) => true,
        };
        if let Err(error) = self.copy.remove(self.canary, is_damaged).await {
            tracing::debug!(%error, "a copy stays until the end of the pass");
        }
        outcome
    }

    fn expected(&self) -> Option<&'t [Summary]> {
        self.spec.reference.as_ref().map(|reference| &reference.changed[..])
    }

    /// The number of the last step before the changes.
    fn last_fault(&self) -> u32 {
        (self.plan.steps.len() - self.spec.changes.len()) as u32
    }

    async fn run(&mut self, installed: Summary, shared: Option<SharedFaults>) -> BatchOutcome {
        // A component that is down needs no CPU time.
        if shared.is_none() || self.spec.rule.is_some() {
            self.copy.activate().await;
        }
        self.copy.with_slot(|slot| slot.requests.clear());
        let recovered = shared.as_ref().map(|shared| shared.recovered.clone());
        let (changed, has_matched) = match &self.spec.rule {
            Some(rule) => {
                let armed = self.copy.arm(self.last_fault(), rule);
                let touching = touch_objects(&self.copy.context, self.last_fault(), rule, armed.matches());
                let (changed, has_matched, ()) = tokio::join!(
                    self.make_changes(Some(armed.matches())),
                    self.keep_rule(rule, armed, shared),
                    touching
                );
                (changed, has_matched)
            }
            None => {
                let mut changing = pin!(self.make_changes(None));
                let early = timeout(BLOCKED, &mut changing).await;
                drop(shared);
                (if let Ok(changed) = early { changed } else { changing.await }, true)
            }
        };

        if let Some(recovered) = recovered {
            self.copy.deactivate();
            recovered.cancelled().await;
        }
        let problem = match &changed {
            Ok(()) => self.settle(self.expected()).await,
            Err(error) => Some(error.to_string()),
        };
        let summary = self.copy.summary();
        let (violations, final_state) = self.judge(&summary, changed.is_ok());
        if let Some(why) = problem
            && violations
                .iter()
                .all(|violation| !violation.fails && (changed.is_err() || !is_about_canary(violation)))
        {
            return BatchOutcome::Unmeasured(why);
        }
        if !has_matched && violations.iter().all(|violation| !violation.fails) {
            return BatchOutcome::Missed;
        }
        let requests = vec![self.copy.with_slot(|slot| std::mem::take(&mut slot.requests))];
        let learned = if self.expected().is_some() {
            Reference::default()
        } else {
            Reference { installed: vec![installed], changed: vec![summary], requests }
        };
        BatchOutcome::Judged { violations, final_state, learned }
    }

    async fn make_changes(&self, matches: Option<watch::Receiver<u32>>) -> Result<(), ExperimentError> {
        for (index, name) in (0..).zip(&self.spec.changes) {
            match matches.clone() {
                _ if index == 0 => {}
                Some(mut matches) => drop(matches.wait_for(|count| *count > 0).await),
                None => {
                    let began = Instant::now();
                    while self.copy.idle_time(began) < self.spec.pause && began.elapsed() < RESTLESS {
                        sleep(PERIOD).await;
                    }
                }
            }
            change(
                &self.copy.context,
                &self.plan,
                self.last_fault() + 1 + index,
                &ChangeCanaries(vec![name.clone()]),
            )
            .await?;
        }
        Ok(())
    }

    /// Keeps the rule until its fault is over. Returns false if the component did not send the request.
    async fn keep_rule(&self, rule: &RequestsStep, armed: RuleGuard, shared: Option<SharedFaults>) -> bool {
        let (mut matches, began) = (armed.matches(), Instant::now());
        while timeout(PERIOD, matches.wait_for(|count| *count > 0)).await.is_err() {
            if self.copy.idle_time(began) > LONGEST_PAUSE || began.elapsed() > RESTLESS {
                return false;
            }
        }
        if let Some(SharedFaults { pending, killed, .. }) = shared {
            let _fence = self.copy.fence(rule);
            self.copy.deactivate();
            drop(pending);
            killed.cancelled().await;
        }
        if rule.duration.is_none() {
            sleep(if rule.delay.is_some() { DELAY } else { Duration::ZERO }).await;
            return true;
        }
        let resource = rule.matching.resource.iter().map(|names| names.words().concat()).collect();
        let request = ApiRequest { resource, ..ApiRequest::default() };
        // The errors must outlast the last event, which would cause another attempt. However, after too many errors, the
        // controller's back-off would look like a stall.
        let began = Instant::now();
        while self.copy.idle_time(began) < INACTIVE && began.elapsed() < LONGEST_PAUSE {
            if timeout(PERIOD, matches.wait_for(|count| request.backoff_after(*count) > LONGEST_BACKOFF))
                .await
                .is_ok()
            {
                break;
            }
        }
        true
    }

    /// Waits until the objects are idle, satisfy the rules and match `expected`. Returns the remaining problem.
    async fn settle(&self, expected: Option<&[Summary]>) -> Option<String> {
        let context = &self.copy.context;
        let quiet = match expected {
            None => LONGEST_PAUSE,
            Some(_) if self.copy.placement.has_simulated_pods => Duration::from_millis(1500),
            // The nodes must have been inspected since the last change.
            Some(_) => Duration::from_secs(8),
        };
        let mut following = RecordFollower::new(context, &self.plan);
        let began = Instant::now();
        loop {
            sleep(PERIOD).await;
            let (idle, is_overdue) = (self.copy.idle_time(began), began.elapsed() > RESTLESS);
            if idle < quiet.min(INACTIVE) && !is_overdue {
                continue;
            }
            let summary = self.copy.summary();
            let difference = summary.differences(expected.unwrap_or_default()).pop_first();
            let difference = difference.map(|(group, fields)| {
                format!("{group} differs in {}", Vec::from_iter(fields.into_keys()).join(", "))
            });
            let mut objects = self.copy.objects().into_iter();
            let terminating =
                objects.find(|object| object.resource == Resource::Namespace && object.deletion.is_some());
            let difference =
                difference.or(terminating.map(|_| "a namespace is still terminating".to_owned()));
            let problem =
                difference.or_else(|| following.judge().canary_problem(context.recorder.clock().now()));
            if idle >= if problem.is_none() { quiet } else { STALLED } {
                return problem;
            }
            if is_overdue {
                return problem.or(Some("the objects keep changing".to_owned()));
            }
            if problem.is_none() {
                self.copy.deactivate();
            }
            sleep(PERIOD * 4).await;
        }
    }

    /// Applies the rules. If they hold and `compares` is set, also compares the objects with the reference.
    fn judge(&mut self, summary: &Summary, compares: bool) -> (Vec<Violation>, FinalState) {
        let context = &self.copy.context;
        let violations = |plan: &ResolvedPlan| {
            RecordFollower::new(context, plan).judge().final_violations(context.recorder.clock().now())
        };
        let of_rules = violations(&self.plan);
        let differences = summary.differences(self.expected().unwrap_or_default());
        if differences.is_empty() || !compares || of_rules.iter().any(is_about_canary) {
            return (of_rules, FinalState::new());
        }
        tracing::debug!(changes = ?self.spec.changes, ?differences, "the final state differs");
        // Pods and endpoints usually differ as a consequence of another object.
        let is_derived = |group: &str| {
            matches!(
                Resource::of_name(group),
                Some(Resource::Pod | Resource::Endpoints | Resource::EndpointSlice)
            )
        };
        let expected =
            FinalState::from_iter(differences.into_iter().min_by_key(|(group, _)| is_derived(group)));
        final_state::record(context, &expected, summary);
        self.plan.state.final_state.clone_from(&expected);
        (violations(&self.plan), expected)
    }
}

/// False for the violation of a node or a component, which all trials of a batch see.
pub(super) fn is_about_canary(violation: &Violation) -> bool {
    violation.object.contains(NAMESPACES[0])
}
