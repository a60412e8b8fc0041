//! `recoup run --rerun-failed`: selects the experiments that did not pass in an earlier run.

use std::{collections::BTreeSet, path::Path};

use anyhow::{Result, bail};
use recoup_clusters::kind::Versions;
use recoup_model::{
    cluster::topology::{Fingerprint, ProviderKind},
    humanize::count,
    plan::{Plan, builtin::with_unsafe},
    remedy::{Remedy, command_line},
    result::{ExperimentResult, ReasonKind, RunResult, UntestedKind, Verdict},
};

use super::{choose, saved_options::SavedOptions};
use crate::{
    args,
    commands::{observe, replay::Flags},
    exit::{CliError, Exit},
    input::records::{find_run_or_latest, read},
    output::{tell, terminal::say},
};

/// The experiments to run again.
pub struct Rerun {
    /// The command line, completed with the options of the earlier run.
    pub args: args::Run,
    /// The experiments, loaded from the current suite files.
    pub plans: Vec<Plan>,
    /// The clusters on which the experiments did not pass.
    pub clusters: Vec<Fingerprint>,
}

impl Rerun {
    /// Selects the experiments of `run`, or of the latest run, and prints the selection. Returns `None` if
    /// nothing failed.
    pub fn select(args: &args::Run, run: Option<&Path>) -> Result<Option<Rerun>> {
        let dir = find_run_or_latest(&args.options.runs.dir, run)?;
        if !dir.is_dir() {
            let help = "pass a run directory to --rerun-failed, and put suite files before that flag";
            bail!(CliError::new(Exit::Usage, format!("{} is not a run directory", dir.display()), help));
        }
        let earlier = read(&dir, false)?.recorded;
        let saved = SavedOptions::read(&dir)?;
        if saved.is_none() {
            reject_other_commands(&earlier)?;
        }
        let failed: Vec<&ExperimentResult> =
            earlier.experiments.iter().filter(|result| needs_rerun(&earlier, result)).collect();
        if failed.is_empty() {
            require_a_pass(&earlier)?;
            tell(&format!(
                "nothing to rerun: no experiment failed or was inconclusive in run {}",
                earlier.run
            ));
            return Ok(None);
        }
        let ids: BTreeSet<&str> = failed.iter().map(|result| result.id.as_str()).collect();
        let clusters: Vec<Fingerprint> =
            failed.iter().filter_map(|result| earlier.cluster_of(result)).cloned().collect();

        let mut args = args.clone();
        let mut saved = match saved {
            Some(saved) => saved,
            None => {
                tell(
                    "warning: the earlier run did not save its options; pass the same suite files and flags \
                     again",
                );
                let built_in = with_unsafe()?.into_iter().map(|plan| plan.id);
                args.selection.suites.extend(built_in.filter(|id| ids.contains(id.as_str())));
                infer_options(&earlier)
            }
        };
        // The default version depends on the host's images. A kind configuration may set an image for each node.
        if saved.kubernetes.is_none() && args.options.kind_config.file.is_none() {
            saved.kubernetes =
                version_of_images(&Vec::from_iter(clusters.iter().map(|cluster| cluster.image.as_str())))?;
        }
        saved.apply(&mut args)?;
        args.options.seed = args.options.seed.or(Some(earlier.seed));

        let rerun = Rerun { plans: load_plans(&args, &ids)?, args, clusters };
        rerun.announce(&earlier.run);
        Ok(Some(rerun))
    }

    /// The IDs of the selected experiments.
    pub fn ids(&self) -> Vec<String> {
        self.plans.iter().map(|plan| plan.id.clone()).collect()
    }

    fn announce(&self, run: &str) {
        let experiments = count(self.plans.len(), "experiment");
        say(&format!("selected {experiments} that did not pass in run {run}: {}", self.ids().join(", ")));
        let options = &self.args.options;
        let flags = Flags::replay(options)
            .values("--baseline", &self.args.baseline)
            .switch("--mesh", self.args.mesh)
            .values("--repeat", options.repeat.map(|repeat| repeat.to_string()))
            .values("--seed", options.seed.map(|seed| seed.to_string()));
        let words: Vec<String> = [self.args.selection.suites.clone(), flags.words()].concat();
        say(&format!("using: {}", command_line(&words)));
    }
}

/// Whether an experiment failed or was inconclusive, or was skipped although the run needs its result.
pub fn needs_rerun(run: &RunResult, result: &ExperimentResult) -> bool {
    let mut required =
        run.untested.iter().filter(|untested| untested.required && untested.kind == UntestedKind::Experiment);
    match result.verdict {
        Verdict::Pass => false,
        Verdict::Fail | Verdict::Inconclusive => true,
        Verdict::Skipped => {
            result.has_reason(ReasonKind::LeftOut) || required.any(|untested| untested.subject == result.id)
        }
    }
}

/// The command that reruns the failures of the run in `dir`, which was started with `args`.
pub fn command(args: &args::Run, dir: &Path) -> String {
    let flags = Flags::consent(&args.options)
        .switch("--allow-driver", args.allow_driver)
        .with_runs_and_cleanup(&args.options);
    format!("{}{flags}", Remedy::RerunFailed(dir.to_owned()))
}

/// A warning if `cluster` has another Kubernetes version than the `earlier` cluster that it replaces.
pub fn version_warning(earlier: &[Fingerprint], cluster: &Fingerprint) -> Option<String> {
    let before = earlier.iter().find(|before| before.profile == cluster.profile).or(earlier.first())?;
    (before.kubernetes != cluster.kubernetes).then(|| {
        format!(
            "warning: cluster {} runs Kubernetes {}, but the earlier run tested {}",
            cluster.cluster, cluster.kubernetes, before.kubernetes
        )
    })
}

/// Rejects the runs of commands that generate their experiments.
fn reject_other_commands(run: &RunResult) -> Result<(), CliError> {
    let replay = Remedy::RunFile("FILE".into());
    let replay = format!("to reproduce a finding, run its suite file with `{replay}`");
    let (what, help) = if run.check.is_some() {
        ("a check", format!("{replay}; to repeat some trials, run the check again with --only"))
    } else if run.exploration.is_some() {
        ("an exploration", replay)
    } else if run.experiments.iter().any(|result| result.id == observe::ID) {
        ("an observation", "observe the cluster again, or pass another run".to_owned())
    } else if run.experiments.iter().any(|result| result.debrief.is_some()) {
        ("a game day", format!("start another game with `{}`", Remedy::GameStart))
    } else {
        return Ok(());
    };
    Err(CliError::new(
        Exit::Usage,
        format!("run {} is {what}, which --rerun-failed cannot repeat", run.run),
        help,
    ))
}

/// A run may lack a result without having a failed experiment, and must not turn into a success when a CI job reruns it.
fn require_a_pass(run: &RunResult) -> Result<(), CliError> {
    if run.verdict == Verdict::Pass {
        return Ok(());
    }
    let message =
        format!("nothing to rerun: no experiment failed in run {}, but the run did not pass", run.run);
    Err(CliError::new(
        Exit::Inconclusive,
        message,
        "see the run's report for the reason, and start a new run",
    ))
}

/// What the results reveal about the options of a run that did not save them.
fn infer_options(run: &RunResult) -> SavedOptions {
    let is_adopted =
        |cluster: &Fingerprint| cluster.provider == ProviderKind::Kind && cluster.profile.is_empty();
    let required = Flags::default()
        .switch("--disrupt", run.clusters.iter().any(|cluster| cluster.provider == ProviderKind::Existing))
        .switch("--adopt", run.clusters.iter().any(is_adopted))
        .switch("--app", run.experiments.iter().any(|result| result.verdicts.is_some()));
    SavedOptions { required_flags: required.names(), simulated: run.simulated, ..SavedOptions::default() }
}

/// The value of `--kubernetes` that selects all of these node images, if there is one. Any other recorded
/// image is ignored, because it would run as a privileged container.
fn version_of_images(images: &[&str]) -> Result<Option<String>> {
    let version = Versions::load()?.versions.into_iter().find(|version| {
        !images.is_empty()
            && images.iter().all(|image| image.split('@').next() == Some(version.image.as_str()))
    });
    Ok(version.map(|version| version.kubernetes))
}

/// Loads the experiments with these IDs. A missing experiment is an error, because omitting it would hide a
/// failure.
fn load_plans(args: &args::Run, ids: &BTreeSet<&str>) -> Result<Vec<Plan>> {
    let mut plans = Vec::new();
    for plan in choose(args, false)?.0 {
        plans.extend(ids.iter().filter_map(|id| plan.turn_with_id(id)));
        plans.extend(ids.contains(plan.id.as_str()).then_some(plan));
    }
    let missing: Vec<&str> =
        ids.iter().copied().filter(|id| plans.iter().all(|plan| plan.id != *id)).collect();
    if !missing.is_empty() {
        let message = format!("the selected suites do not define these experiments: {}", missing.join(", "));
        let help = "pass the suites that define them before --rerun-failed; nothing was run";
        bail!(CliError::new(Exit::Usage, message, help));
    }
    Ok(plans)
}

#[cfg(test)]
mod tests {
    use recoup_model::result::{AppVerdicts, CheckResult};

    use super::*;
    use crate::exit::explain;

    #[test]
    fn only_a_supported_node_image_pins_the_version() {
        let version = Versions::load().unwrap().versions.remove(0);
        let pinned = version.pinned();
        assert_eq!(version_of_images(&[&pinned, &version.image]).unwrap(), Some(version.kubernetes));
        assert_eq!(version_of_images(&[&pinned, "example/node:dev"]).unwrap(), None);
        assert_eq!(version_of_images(&[]).unwrap(), None);
    }

    #[test]
    fn a_check_is_rejected_with_the_alternatives() {
        let run = RunResult { check: Some(CheckResult::default()), ..RunResult::default() };
        let text = explain(&reject_other_commands(&run).unwrap_err().into());
        assert!(text.contains("is a check") && text.contains("--only"), "{text}");
    }

    #[test]
    fn a_run_that_skipped_everything_is_neither_rerun_nor_a_success() {
        let skipped = ExperimentResult::new("", Verdict::Skipped);
        assert!(!needs_rerun(&RunResult::default(), &skipped));
        assert!(require_a_pass(&RunResult { experiments: vec![skipped], ..RunResult::default() }).is_err());
    }

    #[test]
    fn a_run_without_saved_options_still_requires_its_application() {
        let verdicts =
            AppVerdicts { app: "shop".to_owned(), cluster: Verdict::Pass, application: Verdict::Fail };
        let mut result = ExperimentResult::default();
        result.verdicts = Some(verdicts);
        let run = RunResult { experiments: vec![result], ..RunResult::default() };
        let apply = |flags: &str| infer_options(&run).apply(&mut args::Run::from_flags(flags));
        assert!(apply("").unwrap_err().to_string().contains("--app"));
        apply("--app shop.yaml").unwrap();
    }

    #[test]
    fn the_suggested_command_repeats_the_flags_that_are_not_saved() {
        let args = args::Run::from_flags("etcd --disrupt staging --allow-driver --strict --runs out");
        assert_eq!(
            command(&args, Path::new("out/1")),
            "recoup run --rerun-failed out/1 --disrupt staging --allow-driver --runs out"
        );
    }
}
