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
use tokio::task::JoinSet;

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
    let saturation = overhead::Saturation::default();
    let host: JoinSet<()> = overhead::watch_host(Arc::clone(&observer), &recorder, false, saturation.clone());
    let mut probes =
        probes::start(&plan.streams, &observer, &recorder, LastResponses::default(), &saturation);
    let ended = tokio::select! {
        () = until(&recorder) => Ok(()),
        // Drop written events regularly, so that memory use stays constant.
        error = recorder.wait_for_write_error(RETENTION, || recorder.begin_experiment()) => Err(error),
    };
    probes.shutdown().await;
    drop((overhead, host, history));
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

#[cfg(test)]
mod tests {
    use recoup_clusters::{Attempt, ClusterError};
    use recoup_model::{
        cluster::{
            observation::{Failure, FailureClass, Observation, Observed},
            topology::Fingerprint,
        },
        plan::Plan,
        probes::{Rate, Stream},
        record::processors::Processors,
        result::Verdict,
        suite::{Assertion, Gap},
        time::Span,
    };
    use tokio::time::{Instant, sleep};

    use super::*;

    /// Times out from second 11 to 14, on a host whose CPUs are always equally busy.
    struct Stalling {
        cluster: Fingerprint,
        began: Instant,
        busy_cpus: u64,
    }

    #[async_trait::async_trait]
    impl Observer for Stalling {
        fn fingerprint(&self) -> &Fingerprint {
            &self.cluster
        }

        async fn observe(&self, _: &Observation, _: Attempt) -> Result<Observed, Failure> {
            match self.began.elapsed().as_secs() {
                11..14 => Err(Failure::new(FailureClass::Timeout, "no response")),
                _ => Ok(Observed::Answered),
            }
        }

        async fn processors(&self) -> Result<Option<Processors>, ClusterError> {
            let elapsed = u64::try_from(self.began.elapsed().as_millis()).unwrap();
            let (busy_ms, idle_ms) = (elapsed * self.busy_cpus, elapsed * (4 - self.busy_cpus));
            Ok(Some(Processors { count: 4, busy_ms, cluster_ms: busy_ms, idle_ms, ..Processors::default() }))
        }
    }

    #[tokio::test(start_paused = true)]
    async fn an_outage_fails_unless_the_shared_host_was_saturated() {
        for (busy_cpus, verdict) in [(1, Verdict::Fail), (4, Verdict::Inconclusive)] {
            let cluster = Fingerprint { cpus: 4, ..probes::tests::cluster() };
            let rate = Rate { period: Span::millis(250), timeout: Span::seconds(2), slow: None };
            let stream = Stream::new(Observation::Pods, rate);
            let assertions = vec![Assertion::Gap(Gap::at_most(&stream.name, Span::seconds(1)))];
            let plan = Plan { id: "observe".into(), trial: 1, assertions, ..Plan::default() };
            let plan = ResolvedPlan { streams: vec![stream], ..plan.into() };
            let runs = tempfile::tempdir().unwrap();
            let observer = Arc::new(Stalling { cluster, began: Instant::now(), busy_cpus });
            let until = async |_: &Recorder| sleep(Duration::from_secs(25)).await;
            let (_, run) = observe(observer, &plan, &[], Vec::new(), runs.path(), Arc::new(|_| {}), until)
                .await
                .unwrap();
            assert_eq!(run.verdict, verdict, "{:?}", run.experiments[0].reasons);
        }
    }
}
