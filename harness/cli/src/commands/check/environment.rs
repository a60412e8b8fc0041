//! The test environment of a check: runs its plans on a cluster, and writes its files.

use std::{
    fs,
    mem::take,
    path::{Component, Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use anyhow::{Context as _, Result};
use recoup_check::{ExperimentRun, LogLine, Progress, TestEnvironment};
use recoup_clusters::Cluster;
use recoup_engine::Execution;
use recoup_model::{
    actions::{ApiAction, ApiReport},
    cluster::redaction::is_plain_word,
    faults::Step,
    humanize::count,
    plan::Plan,
    record::event::Event,
    remedy::Remedy,
    secrets,
    suite::SetupStep,
};
use recoup_runner::{Options, Run};

use crate::{
    args::check::Args,
    commands::{launch::prepare_generated, replay::Flags, search::progress::JobProgress},
    input::user_file,
};

const PAUSE: Duration = Duration::from_millis(250);

pub(super) struct ClusterEnvironment {
    pub run: Run,
    /// The directory for the Application file and the suites of findings.
    pub out: PathBuf,
    /// Redact all Helm values, and not only those that may be secret. Set if `out` is the run directory, which CI jobs often publish.
    hides_values: bool,
    /// The runner options, including the application.
    options: Options,
    /// The options that a replay needs.
    flags: Flags,
    narration: JobProgress,
    /// The cluster of the most recent experiment.
    cluster: Option<Arc<dyn Cluster>>,
    will_install: bool,
}

impl ClusterEnvironment {
    pub fn new(run: Run, options: Options, args: &Args, narration: JobProgress) -> ClusterEnvironment {
        ClusterEnvironment {
            out: args.out.clone().unwrap_or_else(|| run.dir().to_owned()),
            hides_values: args.out.is_none(),
            flags: Flags::replay_check(&args.options, options.consent.programs),
            run,
            options,
            narration,
            cluster: None,
            will_install: true,
        }
    }

    /// Whether the check may run commands, because of `--allow-programs` or the paths that the user passed.
    pub fn allows_commands(&self) -> bool {
        self.options.consent.programs
    }

    /// Connects to the plan's cluster, and creates the cluster if it does not exist.
    pub async fn connect(&mut self, plan: Plan) -> Result<()> {
        let plan = prepare_generated(self.options.clone(), plan).await?;
        self.cluster = Some(self.run.cluster(&plan).await?);
        Ok(())
    }
}

impl TestEnvironment for ClusterEnvironment {
    type Error = anyhow::Error;

    async fn run(&mut self, mut plan: Plan) -> Result<ExperimentRun> {
        let mut options = self.options.clone();
        // Plans without a fault keep their streams. They test candidate streams, which may fail, and a
        // failing application stream would trigger a reinstallation.
        if let Some(app) = &mut options.app
            && plan.steps.iter().any(Step::is_fault)
        {
            app.spec.streams = take(&mut plan.declared);
            app.spec.assertions = take(&mut plan.assertions);
        }
        let plan = &prepare_generated(options, plan).await?;
        let cluster = self.cluster.insert(self.run.cluster(plan).await?);
        self.will_install = false;
        Ok(match self.run.experiment(plan, None).await? {
            Execution::Ran(result) => {
                ExperimentRun::new(*result, self.run.recorder().experiment(), cluster.fingerprint())
            }
            Execution::Skipped { why } => {
                let is_start = |event: &Event| matches!(event, Event::ExperimentStarted { plan: started } if started.id == plan.id);
                let has_started =
                    self.run.recorder().experiment().iter().any(|record| is_start(&record.event));
                if has_started { ExperimentRun::abandoned(why) } else { ExperimentRun::skipped(why) }
            }
        })
    }

    async fn read(&mut self, request: ApiAction) -> Option<ApiReport> {
        self.cluster.as_ref()?.request(&request).await.ok()
    }

    async fn logs(&mut self) -> Vec<LogLine> {
        let logs = self.run.application_logs().await.into_iter().flat_map(|log| log.lines);
        let mut lines: Vec<LogLine> = logs.map(|(at, text)| LogLine { at, text }).collect();
        lines.sort_by_key(|line| line.at);
        lines
    }

    fn reinstall(&mut self, why: &str) {
        self.run.reinstall(why);
        self.will_install = true;
    }

    fn will_install(&self) -> bool {
        self.will_install
    }

    async fn pause(&self) {
        tokio::time::sleep(PAUSE).await;
    }

    fn setup(&self) -> Vec<SetupStep> {
        let mut steps: Vec<SetupStep> =
            self.options.app.iter().flat_map(|app| app.spec.setup.clone()).collect();
        for apply in steps.iter_mut().filter_map(SetupStep::applied_mut) {
            if let Some(helm) = &mut apply.helm {
                helm.hide_values(|key, value| self.hides_values || !is_plain_setting(key, value));
            }
            apply.paths_mut().into_iter().for_each(|path| *path = relative_to(&self.out, Path::new(path)));
        }
        for process in steps.iter_mut().filter_map(SetupStep::process_mut) {
            process.dir = relative_to(&self.out, Path::new(&process.dir));
            process.hide_secrets();
        }
        steps
    }

    fn keep(&mut self, stem: &str, text: &str) -> Result<String> {
        let names = (1..)
            .map(|n| self.out.join(if n == 1 { format!("{stem}.yaml") } else { format!("{stem}-{n}.yaml") }));
        let is_same = |path: &Path| fs::read_to_string(path).is_ok_and(|has| has == text);
        let path = names
            .take(1000)
            .find(|path| !path.exists() || is_same(path))
            .context("--out has too many files")?;
        if !path.exists() {
            user_file::create(&path, text, "pass another directory to --out")?;
        }
        Ok(path.display().to_string())
    }

    fn command(&self, path: &str) -> String {
        format!("{}{}", Remedy::RunFile(path.into()), self.flags)
    }

    fn elapsed(&self) -> Duration {
        self.narration.elapsed()
    }

    fn show(&self, progress: Progress<'_>) {
        let Progress { trial, done, trials, fault, findings, left } = progress;
        let left = format!("about {} min left", left.as_secs() / 60 + 1);
        self.say(&format!("trial {trial} of {trials}, {left}: {fault}"));
        self.narration.show(done, trials, format!("trials done, {}, {left}", count(findings, "finding")));
    }

    fn say(&self, text: &str) {
        self.narration.say(text);
    }
}

/// Whether a Helm value is too ordinary for a secret, such as `image.tag=dev` or `image.repository=example.com/shop`.
fn is_plain_setting(key: &str, value: &str) -> bool {
    value.parse::<bool>().is_ok()
        || value.split('/').all(|word| is_plain_word(key, word)) && secrets::hide(value) == value
}

/// Makes `path` relative to `folder`. The result starts with a dot, which a local chart path requires.
fn relative_to(folder: &Path, path: &Path) -> String {
    let (Ok(from), Ok(to)) = (folder.canonicalize(), path.canonicalize()) else {
        return path.display().to_string();
    };
    let common = from.components().zip(to.components()).take_while(|(left, right)| left == right).count();
    let up = from.components().skip(common).map(|_| Component::ParentDir);
    let relative: PathBuf = up.chain(to.components().skip(common)).collect();
    let dot = if relative.starts_with("..") { "" } else { "./" };
    format!("{dot}{}", relative.display())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_lead_from_the_written_file_to_the_manifests() {
        let root = tempfile::tempdir().unwrap();
        let [deploy, chaos] = ["deploy", "tests/chaos"].map(|name| root.path().join(name));
        [&deploy, &chaos].iter().for_each(|dir| fs::create_dir_all(dir).unwrap());
        assert_eq!(relative_to(&chaos, &deploy), "../../deploy");
        assert_eq!(relative_to(root.path(), &deploy), "./deploy");
    }
}
