//! Observes a cluster without injecting faults, for any length of time. Probes are recorded and judged like
//! those of an experiment.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use recoup_clusters::Observer;
use recoup_judge::LiveJudge;
use recoup_model::{
    history::WatchTarget,
    plan::ResolvedPlan,
    record::event::{Event, Phase},
    result::RunResult,
};

use super::{
    overhead,
    probes::{self, LastResponses},
};
use crate::{
    error::EngineError,
    record::{
        directory::start_record,
        reader::{Records, read_results},
        recorder::{Listener, Recorder},
    },
};

/// How often events that are already in the file are dropped from memory.
const RETENTION: Duration = Duration::from_secs(10);

/// Probes a cluster until the future `until` completes, then judges the record. `until` may add to the
/// record.
///
/// # Errors
/// If the record cannot be written or read.
pub async fn observe(
    observer: Arc<dyn Observer>,
    plan: &ResolvedPlan,
    watched: &[WatchTarget],
    notes: Vec<String>,
    runs: &Path,
    listener: Listener,
    until: impl AsyncFnOnce(&Recorder),
) -> Result<(PathBuf, RunResult), EngineError> {
    let (dir, recorder) = start_record(runs, 0, std::slice::from_ref(&plan.input), listener)?;
    let fingerprint = Box::new(observer.fingerprint().clone());
    recorder.record(Event::ClusterReady { fingerprint, created: false, configuration: None });
    recorder.record(Event::ExperimentStarted { plan: Box::new(plan.clone()) });
    notes.into_iter().for_each(|note| recorder.note(note));
    let history = super::history::record(&*observer, &recorder, watched).await;
    recorder.record(Event::PhaseStarted { phase: Phase::Baseline });
    let overhead = overhead::watch(&recorder);
    let mut probes = probes::start(&plan.streams, &observer, &recorder, LastResponses::default());
    let ended = tokio::select! {
        () = until(&recorder) => Ok(()),
        // Drop written events regularly, so that memory use stays constant.
        error = recorder.wait_for_write_error(RETENTION, || recorder.begin_experiment()) => Err(error),
    };
    probes.shutdown().await;
    drop((overhead, history));
    ended?;
    recorder.record(Event::PhaseStarted { phase: Phase::Cleanup });
    recorder.begin_experiment();
    recorder.sync().await?;
    let mut live = LiveJudge::new(plan, observer.fingerprint());
    for record in Records::open(&dir)? {
        live.push(&record?);
    }
    recorder.record(Event::ExperimentFinished { result: Box::new(live.result()) });
    recorder.record(Event::RunFinished { interrupted: false });
    recorder.sync().await?;
    Ok((dir.clone(), read_results(&dir)?))
}
