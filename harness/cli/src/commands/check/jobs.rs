//! The clusters of a check: how many there are, and how each one's run begins and ends.

use std::{
    pin::{Pin, pin},
    time::Instant,
};

use anyhow::Result;
use futures::future::{Either, MaybeDone, join, join_all, maybe_done, select};
use recoup_check::{Check, Lab as _};
use recoup_clusters::kind::room_for;
use recoup_engine::{EngineError, Job, signals::Signals};
use recoup_model::plan::Plan;
use recoup_runner::{Run, Runner};
use tokio::sync::Mutex;

use super::{lab::RunningLab, progress::Narration};
use crate::{
    args::check::Args,
    commands::launch,
    exit::{CliError, Exit},
    output::terminal::say,
};

/// With more jobs, the longest trial and the learning decide how long a check takes.
const MOST_BY_DEFAULT: usize = 4;
const WITHOUT_TRIALS: &str = "this job gets no trials";

/// The labs of a check.
pub(super) struct Jobs {
    /// It learns, and its directory is the run's.
    pub first: RunningLab,
    further: Vec<RunningLab>,
}

/// Refuses several jobs where there can be only one cluster.
pub(super) fn validate(args: &Args) -> Result<(), CliError> {
    if args.jobs > Some(1) && (args.options.adopt.is_some() || args.options.disrupt.is_some()) {
        let message = "--jobs creates further clusters, and --adopt and --disrupt name the only one to use";
        return Err(CliError::new(
            Exit::Usage,
            message,
            "leave --jobs out, or give each of your clusters a --shard",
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
        let wanted = settings.wanted(profile)?;
        let mut setup = runner.options().app.iter().flat_map(|app| &app.spec.setup);
        // A process or a kind configuration may claim ports of this machine.
        let is_one_cluster = setup.any(|step| step.process().is_some())
            || settings.name.is_some()
            || settings.kind_config.is_some();
        let count = match args.jobs {
            _ if args.list => 1,
            Some(count) => usize::from(count),
            None if is_one_cluster || !args.only.is_empty() => 1,
            None => room_for(&wanted.profile).await.min(MOST_BY_DEFAULT),
        };
        let start = |runner: &Runner, job: usize| -> Result<RunningLab> {
            let narration = Narration::new(job, count, began);
            let run = runner.start(&[], narration.listener(), Some(signals))?;
            Ok(RunningLab::new(run, runner.options().clone(), args, narration))
        };
        if count == 1 {
            return Ok(Jobs {
                first: start(&runner.for_job(Job::First, settings.name.clone()), 1)?,
                further: Vec::new(),
            });
        }
        say(&format!(
            "{count} jobs, each with a cluster and an installation of its own; --jobs sets their number"
        ));
        let first = start(&runner.for_job(Job::First, Some(wanted.name.clone())), 1)?;
        let mut further = Vec::new();
        for number in 2..=count {
            let job = Job::Further { run: first.run.dir().to_owned() };
            let mut lab = start(&runner.for_job(job, Some(format!("{}-{number}", wanted.name))), number)?;
            lab.out.clone_from(&first.out);
            further.push(lab);
        }
        Ok(Jobs { first, further })
    }

    /// Lets the first job learn while the other clusters start. Each job begins its trials as soon as it can.
    pub async fn run(&mut self, check: &mut Check) -> Result<()> {
        self.first.connect(check.installation(1)).await?;
        let turn: Mutex<()> = Mutex::new(());
        let mut further: Vec<Pin<Box<MaybeDone<_>>>> = (2..)
            .zip(&mut self.further)
            .map(|(job, lab)| Box::pin(maybe_done(install(lab, check.installation(job), &turn))))
            .collect();
        let planned = match select(pin!(check.plan(&mut self.first)), join_all(&mut further)).await {
            Either::Left((planned, _)) => planned,
            Either::Right((_, planning)) => planning.await,
        };
        let ready = further.into_iter().map(|mut lab| async move {
            lab.as_mut().await;
            lab.as_mut().take_output().flatten()
        });
        if planned.is_err() {
            // An installation must not be dropped halfway.
            join_all(ready).await;
            return planned;
        }
        check.search(&mut self.first, ready.collect()).await
    }

    /// Ends the further jobs. Returns the run of the first, and the first error of the others.
    pub async fn finish(self) -> (Run, Result<()>) {
        let finishing = self.further.into_iter().map(|lab| launch::finish_further_job(lab.run));
        let (ended, ()) = join(join_all(finishing), self.first.run.uninstall()).await;
        let error = ended.into_iter().find_map(Result::err);
        (self.first.run, error.map_or(Ok(()), Err))
    }
}

pub(super) fn is_interruption(error: &anyhow::Error) -> bool {
    matches!(error.downcast_ref(), Some(EngineError::Interrupted))
}

/// None if that fails: the check can do without a further job.
async fn install<'l>(lab: &'l mut RunningLab, plan: Plan, turn: &Mutex<()>) -> Option<&'l mut RunningLab> {
    let installing = async {
        // Clusters that start together on a small host come close to kubeadm's timeouts.
        let turn = turn.lock().await;
        lab.connect(plan.clone()).await?;
        drop(turn);
        lab.run(plan).await
    };
    let obstacle = match installing.await {
        Ok(ran) => ran.obstacle(),
        Err(error) if is_interruption(&error) => return None,
        Err(error) => Some(error.to_string()),
    };
    let Some(why) = obstacle else { return Some(lab) };
    lab.say(&format!("{WITHOUT_TRIALS}: {why}"));
    None
}
