//! Runs the plans of a check with the one runner, and writes its files.

use std::{
    fs,
    io::{self, IsTerminal as _},
    mem::take,
    path::{Component, Path, PathBuf},
    sync::Arc,
    time::{Duration, Instant},
};

use anyhow::{Context as _, Result};
use recoup_check::{Lab, Progress, Ran};
use recoup_clusters::Cluster;
use recoup_model::{
    actions::{ApiAction, ApiReport},
    faults::Step,
    figure,
    plan::Plan,
    remedy::Remedy,
    suite::SetupStep,
};
use recoup_runner::{Options, Run};

use crate::{
    input::user_file,
    output::{bars::Status, terminal::terminal},
};

pub(super) struct RunningLab {
    pub run: Run,
    /// With the application.
    pub options: Options,
    /// The folder of the files.
    pub out: PathBuf,
    /// The options that a replay needs.
    pub flags: String,
    pub began: Instant,
    /// That of the last experiment.
    pub cluster: Option<Arc<dyn Cluster>>,
}

impl Lab for RunningLab {
    type Error = anyhow::Error;

    async fn run(&mut self, mut plan: Plan) -> Result<Ran> {
        let mut options = self.options.clone();
        // Without a fault, a stream of the application that fails would have it installed again. Candidates may fail.
        if let Some(app) = &mut options.app
            && plan.steps.iter().any(Step::is_fault)
        {
            app.spec.streams = take(&mut plan.declared);
            app.spec.assertions = take(&mut plan.assertions);
        }
        let prepared = tokio::task::spawn_blocking(move || options.prepare(vec![plan])).await??;
        let plan = prepared.first().context("a trial has no plan")?;
        let cluster = self.cluster.insert(self.run.cluster(plan).await?);
        Ok(match self.run.experiment(plan, None).await? {
            Ok(result) => Ran::new(result, self.run.recorder().experiment(), cluster.fingerprint()),
            Err(lacks) => Ran::skipped(lacks),
        })
    }

    async fn read(&mut self, request: ApiAction) -> Option<ApiReport> {
        self.cluster.as_ref()?.request(&request).await.ok()
    }

    fn reinstall(&mut self, why: &str) {
        self.run.reinstall(why);
    }

    fn setup(&self) -> Vec<SetupStep> {
        let mut steps: Vec<SetupStep> =
            self.options.app.iter().flat_map(|app| app.spec.setup.clone()).collect();
        for step in &mut steps {
            let SetupStep::Apply(apply) = step else { continue };
            // A run's directory is often published, as the action does.
            if let Some(helm) = &mut apply.helm
                && self.out == self.run.dir()
            {
                helm.hide_values();
            }
            apply.paths_mut().into_iter().for_each(|path| *path = seen_from(&self.out, Path::new(path)));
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
            user_file::create(&path, text, "name another folder with --out")?;
        }
        Ok(path.display().to_string())
    }

    fn command(&self, path: &str) -> String {
        format!("{}{}", Remedy::RunFile(path.into()), self.flags)
    }

    fn elapsed(&self) -> Duration {
        self.began.elapsed()
    }

    fn show(&self, progress: Progress<'_>) {
        let Progress { trial, trials, fault, .. } = progress;
        let left = figure::duration(Duration::from_secs(progress.left.as_secs()));
        self.say(&format!("trial {trial} of {trials}, {left} left: {fault}"));
        if io::stderr().is_terminal() {
            let state = format!("{}, at most {left} left", figure::count(progress.findings, "finding"));
            terminal().show(Status { experiment: Some((trial, trials, state)), ..Status::default() });
        }
    }

    fn say(&self, progress: &str) {
        terminal().say(&format!("{:>9}  {progress}", self.run.recorder().clock().now().to_string()));
    }
}

/// A path as a file in that folder names it. It begins with a dot, as that of a chart must.
fn seen_from(folder: &Path, path: &Path) -> String {
    let (Ok(from), Ok(to)) = (folder.canonicalize(), path.canonicalize()) else {
        return path.display().to_string();
    };
    let common = from.components().zip(to.components()).take_while(|(one, other)| one == other).count();
    let up = from.components().skip(common).map(|_| Component::ParentDir);
    let relative: PathBuf = up.chain(to.components().skip(common)).collect();
    match relative.starts_with("..") {
        true => relative.display().to_string(),
        false => format!("./{}", relative.display()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_lead_from_the_written_file_to_the_manifests() {
        let root = tempfile::tempdir().unwrap();
        let [deploy, chaos] = ["deploy", "tests/chaos"].map(|name| root.path().join(name));
        [&deploy, &chaos].iter().for_each(|dir| fs::create_dir_all(dir).unwrap());
        assert_eq!(seen_from(&chaos, &deploy), "../../deploy");
        assert_eq!(seen_from(root.path(), &deploy), "./deploy");
    }
}
