//! Records the state of the user's application during an experiment, and waits for it to recover afterwards.

use std::{sync::Arc, time::Duration};

use futures::future::join;
use recoup_clusters::{application::Application, kubernetes::is_rejection};
use recoup_judge::analysis::application::History;
use recoup_model::{
    cluster::application::{ApplicationPod, ApplicationState, PodStatus},
    plan::ResolvedPlan,
    record::event::{Activity, Event},
};
use tokio::{sync::mpsc, task::JoinSet, time::sleep};

use crate::{context::Context, record::recorder::Recorder};

/// The time between two readings. It grows by this amount for every [`PODS`] pods.
const PERIOD: Duration = Duration::from_secs(1);
/// Replaces [`PERIOD`] while the first pass of a trial waits for a pod to become ready.
const AWAITED_PERIOD: Duration = Duration::from_millis(400);
const PODS: usize = 50;
/// The minimum time between two downloads of logs, because each costs CPU time on a node.
const SAVE_PERIOD: Duration = Duration::from_secs(4);

/// A guard that records each change of the application's state until it is dropped.
pub(crate) struct Tracker(JoinSet<((), ())>);

struct Readings {
    application: Arc<dyn Application>,
    recorder: Recorder,
    last: ApplicationState,
    is_unseen: bool,
}

impl Readings {
    /// Reads the state, and records it if it is new. Returns the pods that may have changed.
    async fn next(&mut self) -> Vec<ApplicationPod> {
        // The first reading bypasses the watch cache, because it must include the changes of the setup.
        let is_first = self.last.parts.is_empty();
        let state = if is_first { self.application.state() } else { self.application.watched_state() }.await;
        let was_unseen = std::mem::replace(&mut self.is_unseen, state.is_err());
        match state {
            Ok(state) => {
                let changed =
                    state.pods.iter().filter(|pod| !self.last.pods.contains(pod)).cloned().collect();
                if was_unseen || state != self.last {
                    self.last.clone_from(&state);
                    self.recorder.record(Event::ApplicationSeen { state });
                }
                changed
            }
            Err(failure) => {
                if !was_unseen {
                    self.recorder.record(Event::ApplicationUnseen {
                        forbidden: is_rejection(&failure),
                        why: failure.message,
                    });
                }
                self.last.pods.clone()
            }
        }
    }
}

impl Tracker {
    /// Starts a tracker that also saves the logs of pods that change.
    pub(crate) async fn with_logs(context: &Context, plan: &ResolvedPlan) -> Option<Tracker> {
        Tracker::start(context, plan, true, PERIOD).await
    }

    /// Starts a tracker that notices sooner when a pod becomes ready.
    pub(crate) async fn fast(context: &Context, plan: &ResolvedPlan) -> Option<Tracker> {
        Tracker::start(context, plan, false, AWAITED_PERIOD).await
    }

    /// Records the initial state and starts tracking. Returns `None` if the experiment has no application.
    async fn start(
        context: &Context,
        plan: &ResolvedPlan,
        keeps_logs: bool,
        awaited_period: Duration,
    ) -> Option<Tracker> {
        // The players of a game day may change anything.
        let application = Arc::clone(context.setup.application().filter(|_| plan.gameday.is_none())?);

        if keeps_logs {
            application.hold_logs().await;
        }
        let recorder = context.recorder.clone();
        let last = ApplicationState::default();
        let mut readings =
            Readings { application: Arc::clone(&application), recorder, last, is_unseen: false };
        readings.next().await;
        if readings.last.parts.is_empty() && !readings.is_unseen {
            return None;
        }
        let (changed, mut to_save) = mpsc::unbounded_channel();
        let reading = async move {
            loop {
                let is_awaited = readings.last.pods.iter().any(|pod| pod.status != PodStatus::Ready);
                let period = if is_awaited { awaited_period } else { PERIOD };
                sleep(period.mul_f64((1 + readings.last.pods.len() / PODS) as f64)).await;
                readings.next().await.into_iter().for_each(|pod| drop(changed.send(pod)));
            }
        };
        let saving = async move {
            let mut pods: Vec<ApplicationPod> = Vec::new();
            while keeps_logs && to_save.recv_many(&mut pods, usize::MAX).await > 0 {
                pods.sort_by(|a, b| a.uid.cmp(&b.uid));
                pods.dedup_by(|a, b| a.uid == b.uid);
                application.save_logs(&std::mem::take(&mut pods)).await;
                sleep(SAVE_PERIOD).await;
            }
        };
        let mut task = JoinSet::new();
        task.spawn(join(reading, saving));
        Some(Tracker(task))
    }

    /// Waits until the application has recovered or has definitely failed to. Does not wait if the cluster is
    /// unhealthy (`is_healthy` is false).
    pub(crate) async fn finish(mut self, recorder: &Recorder, is_healthy: bool) {
        let since = recorder.clock().now();
        let mut history = History::default();
        let mut read = 0;
        let mut said = None;
        loop {
            let new = recorder.experiment_from(read);
            read += new.len();
            new.iter().for_each(|record| history.push(record));
            if !is_healthy || history.is_decided(since, recorder.clock().now()) {
                break;
            }
            if let Some(wait) = history.describe_wait().filter(|wait| Some(wait) != said.as_ref()) {
                recorder.progress_of(Activity::Application, format!("application: {wait}"));
                said = Some(wait);
            }
            sleep(PERIOD).await;
        }
        self.0.shutdown().await;
        recorder.record(Event::ApplicationChecked);
    }
}
