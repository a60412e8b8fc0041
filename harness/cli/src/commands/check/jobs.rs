//! The parallel jobs of a check. Each job has its own cluster and run.

use std::{
    pin::{Pin, pin},
    time::Instant,
};

use anyhow::Result;
use futures::future::{Either, MaybeDone, join, join_all, maybe_done, select};
use recoup_check::{Check, TestEnvironment as _};
use recoup_clusters::kind::room_for;
use recoup_engine::{EngineError, WorkerRole, signals::Signals};
use recoup_model::plan::Plan;
use recoup_runner::{Run, Runner};
use tokio::sync::Mutex;

use super::{environment::ClusterEnvironment, progress::JobProgress};
use crate::{
    args::check::Args,
    commands::launch,
    exit::{CliError, Exit},
    output::terminal::say,
};

/// More jobs save little time, because the learning phase and the longest trial then dominate.
const MAX_DEFAULT_JOBS: usize = 4;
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
        let settings = &runner.options().settings;
        let requested = settings.cluster_request(profile)?;
        let mut setup = runner.options().app.iter().flat_map(|app| &app.spec.setup);
        // A local process or a kind configuration may bind host ports.
        let is_one_cluster = setup.any(|step| step.process().is_some())
            || settings.name.is_some()
            || settings.kind_config.is_some();
        let count = match args.jobs {
            _ if args.list => 1,
            Some(count) => usize::from(count),
            None if is_one_cluster || !args.only.is_empty() => 1,
            None => room_for(&requested.profile).await.min(MAX_DEFAULT_JOBS),
        };
        let start = |runner: &Runner, job: usize| -> Result<ClusterEnvironment> {
            let narration = JobProgress::new(job, count, began);
            let run = runner.start(&[], narration.listener(), Some(signals))?;
            Ok(ClusterEnvironment::new(run, runner.options().clone(), args, narration))
        };
        if count == 1 {
            return Ok(Jobs {
                first: start(&runner.for_job(WorkerRole::First, settings.name.clone()), 1)?,
                further: Vec::new(),
            });
        }
        say(&format!(
            "running {count} jobs, each with its own cluster and installation; use --jobs to change this"
        ));
        let first = start(&runner.for_job(WorkerRole::First, Some(requested.name.clone())), 1)?;
        let mut further = Vec::new();
        for number in 2..=count {
            let job = WorkerRole::Additional { run: first.run.dir().to_owned() };
            let mut environment =
                start(&runner.for_job(job, Some(format!("{}-{number}", requested.name))), number)?;
            environment.out.clone_from(&first.out);
            further.push(environment);
        }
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
        let finishing =
            self.further.into_iter().map(|environment| launch::finish_further_job(environment.run));
        let (ended, ()) = join(join_all(finishing), self.first.run.uninstall()).await;
        let error = ended.into_iter().find_map(Result::err);
        (self.first.run, error.map_or(Ok(()), Err))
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
