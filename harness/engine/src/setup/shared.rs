//! The setup of an application that experiments share. The application is installed once, and reinstalled
//! only if it is broken.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
    sync::{Arc, Mutex},
    time::Duration,
};

use recoup_clusters::{Poll, Provider, application::Application};
use recoup_model::{
    actions::{Action, ApiAction},
    cluster::{
        application::{self, ApplicationState},
        objects::ObjectRef,
    },
    plan::Plan,
    result::{ExperimentResult, StreamResult, Verdict},
    suite::SetupStep,
};

use super::{objects, stores};
use crate::{
    context::Context,
    error::ExperimentError,
    perform::{UNDO_RETRY_TIMEOUT, request_with_retries},
    sync::lock,
    undo::undo_log::{Entry, Scope, UndoLog},
};

/// How long to wait for the application to become healthy. After a kubelet restarts, a pod with a readiness
/// probe is unready for one probe period.
const HEALTHY_TIMEOUT: Duration = Duration::from_secs(45);
const PERIOD: Duration = Duration::from_secs(1);
const SHARED: Range<Scope> = Scope::Session..Scope::Relay;

/// How a run relates to earlier runs on the same installation.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Reuse {
    /// An unhealthy application is installed again.
    Independent,
    /// An unhealthy application is an error, because the previous run may have broken it.
    Continuous,
}

/// The application that is installed, if any. Clones share it.
#[derive(Clone, Default)]
pub struct SharedSetup(Arc<Mutex<Option<Installation>>>);

#[derive(Clone)]
struct Installation {
    name: String,
    cluster: String,
    steps: Vec<SetupStep>,
    /// The undos that remove the application, latest first.
    entries: Vec<Entry>,
    /// Whether the undos are stored only on the cluster, and in no undo log.
    is_handed_over: bool,
    /// The application, and its healthy state right after the installation.
    whole: Option<(Arc<dyn Application>, ApplicationState)>,
    target_workloads: BTreeSet<ObjectRef>,
    /// The reason why the application must be reinstalled, if any.
    damage: Option<String>,
    /// Maps pod names to nodes, for the pods that have restarted since their kubelet last did.
    restarted: BTreeMap<String, String>,
    /// The view of the application that all first passes share. A new view could include the pods of the
    /// previous exercise, which may still be terminating.
    first_pass_view: Option<Arc<dyn Application>>,
}

impl SharedSetup {
    /// Returns the undos that remove the application.
    pub fn entries(&self) -> Vec<Entry> {
        lock(&self.0).iter().flat_map(|installed| installed.entries.clone()).collect()
    }

    /// Makes the next experiment reinstall the application. `why` is shown to the user.
    pub(crate) fn discard(&self, why: &str) {
        // recoup cannot reinstall an application that it did not install.
        if let Some(installed) = lock(&self.0).as_mut().filter(|installed| !installed.entries.is_empty()) {
            installed.damage = Some(why.to_owned());
            installed.restarted.clear();
        }
    }

    /// Forgets the installation, because its cluster was deleted.
    pub(crate) fn forget(&self) {
        *lock(&self.0) = None;
    }

    /// Returns the nodes whose kubelets would delay the application's next restart, each with the reason. The
    /// caller must restart these kubelets.
    pub(crate) fn take_restarted(&self) -> Vec<(String, String)> {
        let restarted = lock(&self.0).as_mut().map(|installed| std::mem::take(&mut installed.restarted));
        restarted.into_iter().flatten().map(|(pod, node)| (node, format!("{pod} restarted"))).collect()
    }

    /// Returns the view of the application that all first passes on this installation share. The first call
    /// stores `new` as that view.
    pub(crate) fn first_pass_view(&self, new: Arc<dyn Application>) -> Arc<dyn Application> {
        match &mut *lock(&self.0) {
            Some(installed) => Arc::clone(installed.first_pass_view.get_or_insert(new)),
            None => new,
        }
    }

    /// Returns the application that first passes observe, if it is installed.
    pub(crate) fn application(&self) -> Option<Arc<dyn Application>> {
        lock(&self.0).as_ref()?.first_pass_view.clone()
    }

    /// Ensures that the plan's application is installed and healthy, and removes any other shared
    /// application.
    pub(crate) async fn provide(
        &self,
        context: &Context,
        provider: &dyn Provider,
        plan: &Plan,
        reuse: Reuse,
    ) -> Result<(), ExperimentError> {
        self.take_over(context).await?;
        let Some(app) = &plan.app else { return self.remove(context).await };
        let installed =
            lock(&self.0).clone().filter(|one| one.name == app.name && one.steps == plan.shared_setup());
        if let Some(installed) = installed {
            let Some(why) = installed.problem(context).await? else {
                context.targeting.init_workloads(installed.target_workloads);
                if reuse == Reuse::Independent {
                    objects::spread_images(context, plan).await?;
                }
                return Ok(());
            };
            if installed.entries.is_empty() {
                return Err(ExperimentError::Setup(format!(
                    "{} is broken, and recoup did not install it, so it cannot reinstall it: {why}",
                    app.name
                )));
            }
            if reuse == Reuse::Continuous && installed.damage.is_none() {
                return Err(ExperimentError::BrokenApplication(why));
            }
            context.recorder.progress(format!("reinstalling {}, because {why}", app.name));
        }
        self.remove(context).await?;
        context.proxy.forget_requests();
        // Until the setup is complete, it has `Scope::Experiment`, so that it is removed after an error.
        objects::put(context, provider, plan, &app.name, plan.shared_setup()).await?;
        let whole = read(context, plan.app_scope()).await;
        let clients = read(context, plan.app_clients()).await.map(|(_, state)| state).unwrap_or_default();
        let target_workloads =
            whole.as_ref().map(|(_, state)| state.main_parts(&clients)).unwrap_or_default();
        context.changes.undo_log().set_scope(Scope::Session);
        context.setup.stand_ins().set_scope(Scope::Session);
        *lock(&self.0) = Some(Installation {
            name: app.name.clone(),
            cluster: context.cluster.fingerprint().cluster.clone(),
            steps: plan.shared_setup().to_vec(),
            entries: context.changes.undo_log().pending_in(SHARED),
            is_handed_over: false,
            whole,
            target_workloads: context.targeting.init_workloads(target_workloads).clone(),
            damage: None,
            restarted: BTreeMap::new(),
            first_pass_view: None,
        });
        Ok(())
    }

    /// Remembers whether an experiment broke the application, and which of its pods restarted.
    pub(crate) fn note(&self, plan: &Plan, result: &ExperimentResult) {
        let (Some(installed), Some(app)) = (&mut *lock(&self.0), &plan.app) else { return };
        // Check the streams, because ready pods may still not work. Without a fault, any outage counts as
        // damage.
        let is_down = |stream: &&StreamResult| {
            app.declares(&stream.name)
                && stream.outages.iter().any(|outage| outage.to.is_none() || result.faults.is_empty())
        };
        let down = result
            .streams
            .iter()
            .find(is_down)
            .map(|stream| format!("its stream {} was still failing", stream.name));
        let unhealthy = result.application.as_ref().filter(|own| own.whole.verdict == Verdict::Fail);
        let damage = down.or(unhealthy.map(|_| "it was not healthy".to_owned()));
        // If recoup cannot reinstall the application, give it until the next baseline to recover.
        let damage = damage.filter(|_| !installed.entries.is_empty());
        installed.damage =
            installed.damage.take().or(damage.map(|what| format!("{what} at the end of {}", plan.id)));
        for pod in result.application.iter().flat_map(|own| &own.pods) {
            if pod.status == "Deleted" || installed.damage.is_some() {
                installed.restarted.remove(&pod.name);
            } else if pod.restarts > 0 {
                installed.restarted.insert(pod.name.clone(), pod.node.clone());
            }
        }
    }

    /// Removes the application from the cluster, if its undos are in this session's undo log.
    pub(crate) async fn remove(&self, context: &Context) -> Result<(), ExperimentError> {
        let Some(Installation { name, steps, entries, .. }) = lock(&self.0).take() else { return Ok(()) };
        if !context.changes.undo_log().pending_in(SHARED).is_empty() {
            context.recorder.progress(format!("{name}: removing the setup"));
        }
        context.changes.undo_log().set_scope(Scope::Experiment);
        context.setup.stand_ins().set_scope(Scope::Experiment);
        objects::remove(context).await?;
        if has_removed_controller(&entries, &steps) {
            stores::delete(context, &steps).await?;
        }
        Ok(())
    }

    /// Removes the application's undos from the undo log of a finishing session. Returns false if that
    /// failed. The undos stay stored on the cluster, so `recoup heal` or another run removes the application.
    pub(crate) async fn hand_over(&self, undo_log: &UndoLog) -> bool {
        lock(&self.0).iter_mut().for_each(|installed| installed.is_handed_over = true);
        let write = |log: &UndoLog| log.pending_in(SHARED).iter().try_for_each(|entry| log.done(entry.id));
        undo_log.write_within_limit(write).await.is_ok()
    }

    /// Adds the undos that an earlier session handed over to this session's undo log.
    async fn take_over(&self, context: &Context) -> Result<(), ExperimentError> {
        let handed = lock(&self.0).take_if(|installed| installed.is_handed_over);
        let Some(installed) = handed.filter(|one| one.cluster == context.cluster.fingerprint().cluster)
        else {
            return Ok(());
        };
        let entries = installed.entries.clone();
        let write = |log: &UndoLog| entries.into_iter().rev().try_for_each(|entry| log.adopt(entry));
        context.changes.undo_log().write_within_limit(write).await?;
        context.changes.undo_log().set_scope(Scope::Session);
        *lock(&self.0) = Some(Installation { is_handed_over: false, ..installed });
        Ok(())
    }
}

impl Installation {
    /// Returns the reason why the next experiment cannot use this installation, if any.
    async fn problem(&self, context: &Context) -> Result<Option<String>, ExperimentError> {
        if self.damage.is_some() {
            return Ok(self.damage.clone());
        }
        let notes =
            request_with_retries(&*context.cluster, &ApiAction::Notes, UNDO_RETRY_TIMEOUT).await?.notes;
        let is_noted = |entry: &Entry| notes.iter().any(|(id, _)| entry.deadline.as_ref() == Some(id));
        if !self.entries.iter().all(is_noted) {
            return Ok(Some("the application was removed, or its cluster was replaced".to_owned()));
        }
        let Some((application, whole)) = &self.whole else { return Ok(None) };
        let poll = Poll::new(PERIOD, HEALTHY_TIMEOUT);
        loop {
            let problem = match application.state().await {
                Ok(now) => now.less_than(whole),
                Err(failure) => Some(format!("the application's pods could not be read: {failure}")),
            };
            if problem.is_none() || !poll.again().await {
                return Ok(problem);
            }
        }
    }
}

/// Returns whether removing the setup also removes the controller. A controller that ran before the setup
/// still needs its state.
fn has_removed_controller(entries: &[Entry], steps: &[SetupStep]) -> bool {
    let removes_pods = |entry: &Entry| match &entry.undo {
        Action::Api(ApiAction::Remove { object, .. }) => object.kind.ends_with(".apps"),
        Action::Api(ApiAction::Uninstall { .. }) => true,
        _ => false,
    };
    steps.iter().any(|step| step.process().is_some()) || entries.iter().any(removes_pods)
}

/// Reads the application's state. Returns `None` if the pods cannot be read, which the experiment reports
/// later.
async fn read(
    context: &Context,
    scope: application::Scope,
) -> Option<(Arc<dyn Application>, ApplicationState)> {
    let application = context.cluster.application(scope)?;
    let state = application.state().await.ok()?;
    Some((application, state))
}
