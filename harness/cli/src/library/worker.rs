//! The thread that runs a [`Cluster`](crate::Cluster)'s session. The thread has its own runtime, so probes
//! and undos continue even if the test blocks or drops the test's runtime.

use std::{
    sync::{
        Arc, Mutex, PoisonError,
        mpsc::{Receiver, Sender},
    },
    thread,
    time::Duration,
};

use anyhow::Result;
use recoup_clusters::{ClusterError, cluster::kube};
use recoup_engine::{Execution, Listener, RemoteControl};
use recoup_model::{plan::Plan, record::event::Event};
use recoup_runner::{Options, Prepared};
use tokio::{runtime::Handle, sync::oneshot};
use tokio_util::sync::CancellationToken;

use super::{
    Error, Outcome,
    active_run::{ActiveRun, choose},
    environment::reworded,
};
use crate::output::terminal::terminal;

/// The numbers of the current experiment's steps that were undone, or whose rule has ended.
pub type UndoneSteps = Arc<Mutex<Vec<u32>>>;

/// The cluster that the worker connected to.
pub struct Ready {
    pub name: String,
    /// The client configuration, or why it is unavailable.
    pub config: Result<kube::Config, ClusterError>,
    /// The runtime of the experiments.
    pub runtime: Handle,
}

/// An experiment to run.
pub struct RunRequest {
    pub plan: Plan,
    pub remote: RemoteControl,
    /// Cancelled when the test no longer acts during the faults.
    pub released: CancellationToken,
    pub outcome: oneshot::Sender<Result<Outcome, Error>>,
    /// Dropped when the experiment is over, so that synchronous code can wait for that.
    pub running: Sender<()>,
}

/// Connects to the cluster, and runs experiments until the channel is closed. Returns any error from
/// finishing the run.
pub fn work(
    options: &Options,
    profile: &str,
    undone: UndoneSteps,
    ready: oneshot::Sender<Result<Ready, Error>>,
    jobs: &Receiver<RunRequest>,
) -> Result<()> {
    // Sending fails only if the test has stopped waiting.
    let (mut active, stand_in) = match start(options, profile, undone) {
        Ok(started) => started,
        Err(error) => {
            ready.send(Err(error)).ok();
            return Ok(());
        }
    };
    let connected = active.runtime.block_on(async {
        let name = active.run.cluster(&stand_in).await?.fingerprint().cluster.clone();
        let config = active.run.provider().client_config(&name).await;
        anyhow::Ok(Ready { name, config, runtime: Handle::current() })
    });
    ready.send(connected.map_err(|error| Error::of_run(&error))).ok();
    for job in jobs {
        let outcome = run_request(options, &mut active, &job);
        job.outcome.send(outcome).ok();
        drop(job.running);
    }
    active.finish(|_| ())
}

fn prepare(options: &Options, plan: Plan) -> Result<Prepared, Error> {
    Ok(options.prepare(vec![plan]).map_err(|error| Error::of_run(&reworded(error)))?.remove(0))
}

/// Starts the run. Also returns a plan without steps, which only identifies the cluster.
fn start(options: &Options, profile: &str, undone: UndoneSteps) -> Result<(ActiveRun, Prepared), Error> {
    let stand_in = prepare(options, Plan { profile: profile.to_owned(), ..Plan::default() })?;
    let runner = choose(options, std::slice::from_ref(&stand_in))
        .map_err(|error| Error::of_run(&error))?
        .map_err(|error| Error::Run(error.to_string()))?;
    if let Some(warning) = runner.selected().warning() {
        terminal().say(&warning);
    }
    let listener: Listener = Arc::new(move |record| match record.event {
        Event::ExperimentStarted { .. } => undone.lock().unwrap_or_else(PoisonError::into_inner).clear(),
        Event::Undone { step, .. } | Event::RuleEnded { step } => {
            undone.lock().unwrap_or_else(PoisonError::into_inner).push(step)
        }
        _ => {}
    });
    Ok((ActiveRun::start(&runner, &[], listener, false).map_err(|error| Error::of_run(&error))?, stand_in))
}

fn run_request(options: &Options, active: &mut ActiveRun, job: &RunRequest) -> Result<Outcome, Error> {
    let (RunRequest { remote, released, .. }, ActiveRun { run, runtime, .. }) = (job, active);
    let plan = prepare(options, job.plan.clone())?;
    let ran = runtime.block_on(async {
        if run.provider().kind().simulated() {
            tokio::spawn(stop_the_clock(remote.clone(), released.clone()));
        }
        run.experiment(&plan, Some(remote.clone())).await
    });
    match ran.map_err(|error| Error::of_run(&error.into()))? {
        Execution::Ran(result) => Ok(Outcome { result, dir: run.dir().to_owned() }),
        Execution::Skipped { why } => Err(Error::Skipped(why)),
    }
}

/// Blocks the simulation's only thread while the test acts: in virtual time, the faults would be over at once.
async fn stop_the_clock(remote: RemoteControl, released: CancellationToken) {
    remote.injected.cancelled().await;
    while !released.is_cancelled() {
        thread::sleep(Duration::from_millis(1));
    }
}
