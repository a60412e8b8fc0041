//! Runs a control's experiment with its defect and compares the verdict with the expected one.

use std::{
    path::{Path, PathBuf},
    sync::{Arc, Mutex, PoisonError},
};

use anyhow::{Context, Result, bail};
use recoup::internal::explain;
use recoup_clusters::{Provider, select::provider, sim::SimProvider};
use recoup_engine::{EngineError, Execution, Session, Settings, reaper::Reaper, runtime, undo_log::UndoLog};
use recoup_model::{
    cluster::topology::ProviderKind,
    plan::Plan,
    record::event::{Event, Record},
    result::{ExperimentResult, Verdict},
};
use recoup_tests::faulty::{FaultyProvider, Interceptor};

use crate::{
    cluster::ClusterControl,
    control::{Control, Defect},
    harness::HarnessControl,
};

/// The outcome of a control.
pub struct ControlVerdict {
    /// The experiment's verdict.
    pub actual: Verdict,
    /// Both the verdict and its reason are as expected.
    pub caught: bool,
    /// The host had CPU contention during the experiment.
    pub busy: bool,
    /// The verdict's reasons and measurements, for failure messages.
    pub text: String,
    /// The cluster's Kubernetes version.
    pub kubernetes: String,
}

/// How a control ended.
pub enum ControlResult {
    /// The experiment ran and has a verdict.
    Ran(ControlVerdict),
    /// The control was skipped for this reason.
    Skipped(String),
}

/// An interceptor that forwards every call unchanged.
struct Unchanged;

impl Interceptor for Unchanged {}

/// Runs controls and tracks the clusters that they create.
pub struct Runner {
    /// The engine settings for each run.
    pub settings: Settings,
    /// The clusters created so far.
    pub created_clusters: Arc<Mutex<Vec<String>>>,
}

impl Runner {
    /// Runs one control on one provider; `undo_log` is the folder for the undo of the defect itself.
    ///
    /// # Errors
    /// If the experiment could not run.
    pub fn run(&self, control: &Control, kind: ProviderKind, undo_log: &Path) -> Result<ControlResult> {
        let runtime = if kind.simulated() { runtime::virtual_time()? } else { runtime::real_time()? };
        let base = base(kind);
        let settings = self.settings.clone();
        runtime.block_on(async {
            std::fs::create_dir_all(undo_log).with_context(|| undo_log.display().to_string())?;
            let armed = UndoLog::open(undo_log)?;
            let reaper = settings
                .reaper
                .as_ref()
                .map(|command| Reaper::start(command(undo_log), undo_log))
                .transpose();
            let reaper = reaper.context("the reaper of the control's own undo log")?;
            let (interceptor, defect): (Arc<dyn Interceptor>, _) = match &control.spec.defect {
                Defect::Cluster(defect) => {
                    let defect = Arc::new(ClusterControl::new(defect.clone(), armed.clone()));
                    (Arc::<ClusterControl>::clone(&defect), Some(defect))
                }
                Defect::Unsafe | Defect::Script(_) => (Arc::new(Unchanged), None),
                Defect::Harness(defect) => {
                    (Arc::new(HarnessControl::new(defect.clone(), armed.clone())), None)
                }
            };
            let ran = async {
                if let Some(defect) = &defect {
                    let requested = settings.cluster_request(&control.plan.profile)?;
                    let (cluster, created) =
                        base.obtain(&requested, &|message| eprintln!("{message}")).await?;
                    if created && kind == ProviderKind::Kind {
                        self.record_created(&requested.name);
                    }
                    defect.start(&cluster).await?;
                }
                let provider = FaultyProvider::with(Arc::clone(&base), interceptor);
                if let Defect::Script(script) = &control.spec.defect {
                    return self.with_script(control, script, provider).await;
                }
                self.experiment(control, provider).await
            };
            let ran = ran.await;
            if let Some(defect) = &defect
                && let Err(error) = defect.end().await
            {
                let name = settings.cluster_request(&control.plan.profile)?.name;
                anyhow::ensure!(!settings.adopt, "{error:#}: cluster {name} must be repaired manually");
                eprintln!("{}: {error:#}: deleting cluster {name}", control.name);
                base.delete(&name, &|message| eprintln!("{message}")).await?;
            }
            let left = armed.pending();
            if !left.is_empty() {
                bail!("the defect was not fully undone: {} entries in {}", left.len(), undo_log.display());
            }
            if let Some(reaper) = reaper {
                reaper.dismiss().context("the reaper of the control's own undo log")?;
            }
            ran
        })
    }

    /// Runs the same experiment and budgets on a simulated cluster without the defect. Equal plans share one run.
    ///
    /// # Errors
    /// If the experiment could not run.
    pub fn without_defect(&self, control: &Control) -> Result<ExperimentResult> {
        static KNOWN: Mutex<Vec<(Plan, ExperimentResult)>> = Mutex::new(Vec::new());
        let known = || KNOWN.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((_, result)) = known().iter().find(|(plan, _)| *plan == control.plan) {
            return Ok(result.clone());
        }
        let runtime = runtime::virtual_time()?;
        let ran = runtime.block_on(self.run_session(control, Arc::new(SimProvider::default())))?;
        let result = match ran.0 {
            Execution::Ran(result) => *result,
            Execution::Skipped { why } => anyhow::bail!(why),
        };
        known().push((control.plan.clone(), result.clone()));
        Ok(result)
    }

    /// Runs the experiment on a cluster that `script` misconfigures. A script has no undo, so the cluster has its
    /// own name, and is deleted afterwards.
    async fn with_script(
        &self,
        control: &Control,
        script: &str,
        provider: Arc<dyn Provider>,
    ) -> Result<ControlResult> {
        const CLUSTER: &str = "recoup-misconfigured";
        let settings = Settings { name: Some(CLUSTER.to_owned()), adopt: false, ..self.settings.clone() };
        let progress = |message: String| eprintln!("{message}");
        let (_, created) =
            provider.obtain(&settings.cluster_request(&control.plan.profile)?, &progress).await?;
        let ran = async {
            anyhow::ensure!(
                created,
                "a killed test left the cluster {CLUSTER} behind: run the control again"
            );
            let script = [include_str!("script.sh"), script].concat();
            let status = tokio::process::Command::new("sh")
                .args(["-euc", &script])
                .env("CLUSTER", CLUSTER)
                .status()
                .await?;
            anyhow::ensure!(status.success(), "the defect's script failed: {status}");
            Runner { settings, created_clusters: Arc::default() }
                .experiment(control, Arc::clone(&provider))
                .await
        };
        let ran = ran.await;
        provider.delete(CLUSTER, &progress).await?;
        ran
    }

    async fn experiment(&self, control: &Control, provider: Arc<dyn Provider>) -> Result<ControlResult> {
        let kind = provider.kind();
        let (ran, dir, kubernetes) = self.run_session(control, provider).await?;
        let result = match ran {
            Execution::Ran(result) => *result,
            Execution::Skipped { why } => return Ok(ControlResult::Skipped(why)),
        };
        let expected = control.spec.expect.with(kind);
        let causes = result.causes();
        let reasons = result.reason_texts();
        let messages = reasons.iter().chain(&causes).chain(&result.notes);
        let because = control.spec.expect.reason(kind);
        let found = because.is_none_or(|text| messages.clone().any(|reason| reason.contains(text)));
        let mut text = explain(&result, &dir);
        for invariant in &result.invariants {
            text += &format!("\n  {} {}: {}", invariant.verdict, invariant.name, invariant.detail);
        }
        for note in &result.notes {
            text += &format!("\n  note: {note}");
        }
        Ok(ControlResult::Ran(ControlVerdict {
            actual: result.verdict,
            caught: result.verdict == expected && found,
            busy: kind == ProviderKind::Kind && result.machine.is_some_and(|used| used.was_contended()),
            text,
            kubernetes,
        }))
    }

    /// Runs the experiment in its own session, because a reconfigured cluster needs a new connection.
    async fn run_session(
        &self,
        control: &Control,
        provider: Arc<dyn Provider>,
    ) -> Result<(Execution, PathBuf, String)> {
        let plan = &control.plan;
        let created_clusters = Arc::clone(&self.created_clusters);
        let listener = Arc::new(move |record: &Record| {
            if let Event::ClusterReady { fingerprint, created: true, .. } = &record.event
                && fingerprint.provider == ProviderKind::Kind
            {
                created_clusters
                    .lock()
                    .unwrap_or_else(PoisonError::into_inner)
                    .push(fingerprint.cluster.clone());
            }
        });
        let settings = self.settings.clone();
        let mut session = Session::start(settings, provider, std::slice::from_ref(plan), listener)?;
        let dir = session.dir().to_owned();
        let cluster = session.cluster(&plan.profile).await?;
        let kubernetes = cluster.fingerprint().kubernetes.clone();
        let ran = session.run_or_skip(plan).await;
        let (finished, teardown) = session.finish().await;
        // A deliberately skipped undo is not pending: it was reported to the harness as successful.
        if let Err(error @ EngineError::Unhealed { .. }) = finished {
            return Err(error.into());
        }
        recoup_report::write_all(&dir, &finished?)?;
        teardown.tear_down(&|message| eprintln!("{message}"), std::future::pending()).await?;
        Ok((ran?, dir, kubernetes))
    }

    fn record_created(&self, name: &str) {
        self.created_clusters.lock().unwrap_or_else(PoisonError::into_inner).push(name.to_owned());
    }
}

fn base(kind: ProviderKind) -> Arc<dyn Provider> {
    match kind {
        // Each control gets a fresh simulation, so that leftovers cannot affect other controls.
        ProviderKind::Sim => Arc::new(SimProvider::default()),
        ProviderKind::Kind | ProviderKind::Existing => provider(kind),
    }
}
