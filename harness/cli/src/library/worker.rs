//! The thread that runs a [`Cluster`](crate::Cluster)'s session. It has a runtime of its own, so probes and undos go on
//! whatever the test does to its runtime.

use std::{
    sync::{
        Arc, Mutex, PoisonError,
        mpsc::{Receiver, Sender},
    },
    thread,
    time::Duration,
};

use anyhow::{Result, anyhow};
use recoup_clusters::cluster::kube;
use recoup_engine::{Listener, RemoteControl};
use recoup_model::{plan::Plan, record::event::Event};
use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;

use super::{
    Error, Outcome,
    environment::Environment,
    live::{ActiveRun, assign_drivers, choose},
};
use crate::terminal::terminal;

/// The numbers of the current experiment's steps that were undone on a node.
pub type UndoneSteps = Arc<Mutex<Vec<u32>>>;

/// The cluster that the worker has got.
pub struct Ready {
    pub name: String,
    /// The client's settings, or why there are none.
    pub config: Result<kube::Config, String>,
}

/// An experiment to run.
pub struct Job {
    pub plan: Plan,
    pub remote: RemoteControl,
    /// Cancelled when the test no longer acts during the faults.
    pub released: CancellationToken,
    pub outcome: oneshot::Sender<Result<Outcome, Error>>,
    /// Dropped when the experiment is over, for those who cannot await.
    pub running: Sender<()>,
}

/// Gets the cluster, and runs jobs until their channel is closed. Returns how the run ended.
pub fn work(
    environment: &Environment,
    profile: &str,
    undone: UndoneSteps,
    ready: oneshot::Sender<Result<Ready, Error>>,
    jobs: &Receiver<Job>,
) -> Result<()> {
    // Sending fails only if the test has stopped waiting.
    let mut run = match start(environment, profile, undone) {
        Ok(run) => run,
        Err(error) => {
            ready.send(Err(Error::Run(format!("{error:#}")))).ok();
            return Ok(());
        }
    };
    let connected = run.runtime.block_on(async {
        let name = run.session.cluster(profile).await?.fingerprint().cluster.clone();
        let config = run.provider.client_config(&name).await.map_err(|error| error.to_string());
        anyhow::Ok(Ready { name, config })
    });
    ready.send(connected.map_err(|error| Error::of_run(&error))).ok();
    for mut job in jobs {
        let outcome = carry_out(&mut run, &mut job);
        job.outcome.send(outcome).ok();
        drop(job.running);
    }
    let finished = run.finish(|_| ());
    terminal().finish();
    finished
}

fn start(environment: &Environment, profile: &str, undone: UndoneSteps) -> Result<ActiveRun> {
    let chosen = choose(environment, profile)?.map_err(|missing| anyhow!(missing))?;
    if let Some(warning) = chosen.warning() {
        terminal().say(&warning);
    }
    let listener: Listener = Arc::new(move |record| match record.event {
        Event::ExperimentStarted { .. } => undone.lock().unwrap_or_else(PoisonError::into_inner).clear(),
        Event::Undone { step, .. } => undone.lock().unwrap_or_else(PoisonError::into_inner).push(step),
        _ => {}
    });
    ActiveRun::start(environment, chosen.kind, &[], listener)
}

fn carry_out(run: &mut ActiveRun, job: &mut Job) -> Result<Outcome, Error> {
    assign_drivers(std::slice::from_mut(&mut job.plan)).map_err(|error| Error::of_run(&error))?;
    let Job { plan, remote, released, .. } = job;
    let ActiveRun { session, runtime, provider, dir, .. } = run;
    let ran = runtime.block_on(async {
        if provider.kind().simulated() {
            tokio::spawn(stop_the_clock(remote.clone(), released.clone()));
        }
        let ran = session.run_controlled(plan, remote.clone()).await;
        ran.inspect_err(|error| session.give_up(plan, error))
    });
    let result = ran.map_err(|error| Error::of_run(&error.into()))?.map_err(Error::Skipped)?;
    Ok(Outcome { result: Box::new(result), dir: dir.clone() })
}

/// Blocks the simulation's only thread while the test acts: in virtual time, the faults would be over at once.
async fn stop_the_clock(remote: RemoteControl, released: CancellationToken) {
    remote.injected.cancelled().await;
    while !released.is_cancelled() {
        thread::sleep(Duration::from_millis(1));
    }
}
