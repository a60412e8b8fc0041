//! Installs the application for each job of a check, while the first job learns its behaviour.

use std::{
    pin::{Pin, pin},
    time::Instant,
};

use anyhow::Result;
use futures::future::{Either, MaybeDone, join, join_all, maybe_done, select};
use recoup_check::{Check, TestEnvironment as _};
use recoup_engine::{EngineError, signals::Signals};
use recoup_model::plan::Plan;
use recoup_runner::{Run, Runner};
use tokio::sync::Mutex;

use super::environment::ClusterEnvironment;
use crate::{
    args::check::Args,
    commands::search::jobs,
    exit::{CliError, Exit},
};

const WITHOUT_TRIALS: &str = "this job cannot run trials";

/// The test environments of a check, one for each job.
pub(super) struct Jobs {
    /// The job that learns the application's behaviour. Its directory is the run directory.
    pub first: ClusterEnvironment,
    further: Vec<ClusterEnvironment>,
}

/// Rejects `--jobs` above 1 if the check must use one existing cluster.
pub(super) fn validate(args: &Args) -> Result<(), CliError> {
    if args.jobs > Some(1) && (args.options.adopt.is_some() || args.options.disrupt.is_some()) {
        let message =
            "--jobs creates additional clusters, so it cannot be combined with --adopt or --disrupt";
        return Err(CliError::new(
            Exit::Usage,
            message,
            "remove --jobs, or run one --shard on each of your clusters",
        ));
    }
    Ok(())
}

impl Jobs {
    /// Begins a run for each job. No cluster is touched yet.
    pub async fn start(
        runner: &Runner,
        args: &Args,
        profile: &str,
        began: Instant,
        signals: &Signals,
    ) -> Result<Jobs> {
        let mut setup = runner.options().app.iter().flat_map(|app| &app.spec.setup);
        let count = match args.jobs {
            _ if args.list => 1,
            Some(count) => usize::from(count),
            // A local process may bind host ports.
            None if setup.any(|step| step.process().is_some()) || !args.only.is_empty() => 1,
            None => jobs::default_count(runner, profile, 1).await?,
        };
        let started = jobs::start(runner, count, profile, began, signals)?.into_iter();
        let mut further: Vec<ClusterEnvironment> = started
            .map(|(run, progress)| ClusterEnvironment::new(run, runner.options().clone(), args, progress))
            .collect();
        let first = further.remove(0);
        further.iter_mut().for_each(|environment| environment.out.clone_from(&first.out));
        Ok(Jobs { first, further })
    }

    /// Lets the first job learn while the other clusters start. Each job begins its trials as soon as it can.
    pub async fn run(&mut self, check: &mut Check) -> Result<()> {
        self.first.connect(check.installation(1)).await?;
        let turn: Mutex<()> = Mutex::new(());
        let mut further: Vec<Pin<Box<MaybeDone<_>>>> = (2..)
            .zip(&mut self.further)
            .map(|(job, environment)| {
                Box::pin(maybe_done(install(environment, check.installation(job), &turn)))
            })
            .collect();
        let planned = match select(pin!(check.plan(&mut self.first)), join_all(&mut further)).await {
            Either::Left((planned, _)) => planned,
            Either::Right((_, planning)) => planning.await,
        };
        let ready = further.into_iter().map(|mut environment| async move {
            environment.as_mut().await;
            environment.as_mut().take_output().flatten()
        });
        if planned.is_err() {
            // An installation must not be dropped halfway.
            join_all(ready).await;
            return planned;
        }
        check.search(&mut self.first, ready.collect()).await
    }

    /// Finishes the additional jobs. Returns the first job's run, and the first error of any other job.
    pub async fn finish(self) -> (Run, Result<()>) {
        let finishing = jobs::finish_additional(self.further.into_iter().map(|environment| environment.run));
        let (ended, ()) = join(finishing, self.first.run.uninstall()).await;
        (self.first.run, ended)
    }
}

pub(super) fn is_interruption(error: &anyhow::Error) -> bool {
    matches!(error.downcast_ref(), Some(EngineError::Interrupted))
}

/// Installs the application for an additional job. Returns `None` on failure, because the check can continue
/// without that job.
async fn install<'l>(
    environment: &'l mut ClusterEnvironment,
    plan: Plan,
    turn: &Mutex<()>,
) -> Option<&'l mut ClusterEnvironment> {
    let installing = async {
        // Clusters that start together on a small host come close to kubeadm's timeouts.
        let turn = turn.lock().await;
        environment.connect(plan.clone()).await?;
        drop(turn);
        environment.run(plan).await
    };
    let failure_reason = match installing.await {
        Ok(ran) => ran.failure_reason(),
        Err(error) if is_interruption(&error) => return None,
        Err(error) => Some(error.to_string()),
    };
    let Some(why) = failure_reason else { return Some(environment) };
    environment.say(&format!("{WITHOUT_TRIALS}: {why}"));
    None
}
