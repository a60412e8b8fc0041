//! The options that several commands share.

use std::{ops::RangeInclusive, path::PathBuf};

use anyhow::Result;
use clap::Args;
use recoup_clusters::{ClusterRequest, Profile, select::ClusterOption};
use recoup_engine::profile_of_file;
use recoup_model::plan;

use crate::exit;

/// The values of `--tries` and `RECOUP_TRIES`.
pub const TRIES: RangeInclusive<i64> = 1..=100;

#[derive(Clone, Debug, Args)]
pub struct Runs {
    /// The directory in which runs are recorded.
    #[arg(long = "runs", value_name = "DIR", env = "RECOUP_RUNS", default_value = "recoup-runs")]
    pub dir: PathBuf,
}

/// How a kind cluster is created.
#[derive(Clone, Debug, Args)]
pub struct ClusterArgs {
    /// The cluster's name [default: recoup-PROFILE; for a kind configuration, its `name` or one made from its content].
    #[arg(long)]
    pub name: Option<String>,
    /// The kind node image [default: KIND_NODE_IMAGE, or the image of the Kubernetes version].
    #[arg(long)]
    pub image: Option<String>,
    /// The Kubernetes version, for example 1.36. If recoup does not know it, the message lists the known ones.
    #[arg(long, value_name = "VERSION")]
    pub kubernetes: Option<String>,
}

impl ClusterArgs {
    /// The cluster of a profile.
    pub fn wanted(&self, profile: &str) -> Result<ClusterRequest> {
        Ok(ClusterRequest {
            image: self.image.clone(),
            version: self.kubernetes.clone(),
            ..ClusterRequest::of(Profile::load(profile)?, self.name.clone())
        })
    }
}

/// The user's own cluster.
#[derive(Clone, Debug, Args)]
pub struct KindConfig {
    /// Your own kind configuration, as for `kind create cluster --config`. It replaces the profile of every experiment.
    #[arg(id = "kind_config", long = "kind-config", value_name = "FILE", env = "RECOUP_KIND_CONFIG")]
    pub file: Option<PathBuf>,
}

impl KindConfig {
    /// The profile that stands for the file.
    pub fn profile(&self) -> Option<String> {
        self.file.as_deref().map(profile_of_file)
    }

    /// The plans with that profile.
    pub fn apply(&self, mut plans: Vec<plan::Plan>) -> Vec<plan::Plan> {
        if let Some(profile) = self.profile() {
            plans.iter_mut().for_each(|plan| plan.profile.clone_from(&profile));
        }
        plans
    }
}

/// What a violation of a rule about the state of objects means for the verdict.
#[derive(Clone, Debug, Default, Args)]
pub struct StateOptions {
    /// Fail on every violation of a rule, including known issues of Kubernetes and violations in your own objects.
    #[arg(long, env = "RECOUP_STRICT", value_parser = clap::builder::BoolishValueParser::new())]
    pub strict: bool,
    /// A file of `kind: KnownIssues`. Violations that match it are reported, and do not fail the run. May be repeated.
    #[arg(long, value_name = "FILE", env = "RECOUP_KNOWN_ISSUES")]
    pub known_issues: Vec<PathBuf>,
}

/// Where and how experiments run.
#[derive(Clone, Debug, Args)]
pub struct RunOptions {
    #[command(flatten)]
    pub runs: Runs,
    #[command(flatten)]
    pub creation: ClusterArgs,
    #[command(flatten)]
    pub kind_config: KindConfig,
    #[command(flatten)]
    pub state: StateOptions,
    /// Add the control planes and workers that the experiments need to your kind configuration. The file is not changed.
    #[arg(long, env = "RECOUP_ADD_NODES", value_parser = clap::builder::BoolishValueParser::new())]
    pub add_nodes: bool,
    /// Put your application, a file of `kind: Application`, under every experiment. It is installed once, and gets a verdict
    /// of its own.
    #[arg(long, value_name = "FILE", env = "RECOUP_APP")]
    pub app: Option<PathBuf>,
    /// Run every experiment on this built-in profile, for example ha-hardened.
    #[arg(long, value_name = "PROFILE", conflicts_with_all = ["kind_config", "adopt", "disrupt"], value_parser = clap::builder::PossibleValuesParser::new(recoup_model::cluster::topology::PROFILES))]
    pub profile: Option<String>,
    /// The release for upgrade experiments: a version as for --kubernetes, or a kind node image. Without it, they are left
    /// out.
    #[arg(long, value_name = "VERSION|IMAGE", env = "RECOUP_UPGRADE_TO")]
    pub upgrade_to: Option<String>,
    /// Apply these manifests before the set-up of every experiment, for example a pod network. A file or a folder; may be
    /// repeated.
    #[arg(long, value_name = "FILE")]
    pub setup: Vec<PathBuf>,
    /// Let suite files run `helm`, `kubectl` and the `process` of a set-up on this machine, and the commands of `exec` streams in pods.
    #[arg(long, env = "RECOUP_ALLOW_PROGRAMS", value_parser = clap::builder::BoolishValueParser::new())]
    pub allow_programs: bool,
    /// Let the kind configurations that suite files name mount files of this machine, and run node images other than kind's.
    /// Nodes are privileged containers.
    #[arg(long)]
    pub allow_host_access: bool,
    /// Where to run: `kind` on a real cluster, `sim` on a simulated one, which proves nothing about Kubernetes. `auto` uses
    /// kind if it is installed, and otherwise the simulation; in CI it fails instead.
    #[arg(long, value_name = "auto|kind|sim", env = "RECOUP_CLUSTER", default_value_t)]
    pub cluster: ClusterOption,
    /// Use an existing kind cluster that recoup did not create. Its control plane will be broken.
    #[arg(long, value_name = "NAME", conflicts_with_all = ["name", "delete"])]
    pub adopt: Option<String>,
    /// The IngressClass for experiments with an ingress controller [default: the cluster's only or default one].
    #[arg(long, value_name = "NAME")]
    pub ingress_class: Option<String>,
    /// Use the cluster of this kubeconfig context, and disturb its users. Experiments that need access to its nodes are
    /// skipped unless you add --node-agent.
    #[arg(long, value_name = "CONTEXT", conflicts_with_all = ["adopt", "name", "image", "kubernetes", "delete", "kind_config"])]
    pub disrupt: Option<String>,
    /// The kubeconfig of --disrupt [default: the files in KUBECONFIG, or ~/.kube/config].
    #[arg(long, value_name = "FILE", requires = "disrupt")]
    pub kubeconfig: Option<PathBuf>,
    /// The image of recoup's own pods on the cluster of --disrupt. `image save` writes it; push it to your registry.
    #[arg(long, visible_alias = "agent-image", value_name = "IMAGE", requires = "disrupt")]
    pub workload_image: Option<String>,
    /// Also run a privileged pod of recoup's on every node of the cluster of --disrupt, for faults of kubelets, container
    /// runtimes and networks.
    #[arg(long, requires = "workload_image")]
    pub node_agent: bool,
    /// The vendor's own program for operations on its control plane. It runs on this machine.
    #[arg(long, value_name = "FILE")]
    pub driver: Option<PathBuf>,
    /// The seed of all random choices, to repeat those of an earlier run [default: a new one, which is recorded].
    #[arg(long)]
    pub seed: Option<u64>,
    /// Run each experiment N times, in rounds (A B C, A B C, ...), and report percentiles with confidence intervals
    /// [default: 1; for `accept`, `repeats` in its file].
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=10_000))]
    pub repeat: Option<u32>,
    /// How often to retry an experiment that gave no result because the machine was busy, the cluster was unsteady before
    /// the fault, or the fault had no effect. Failures are never retried [default: 1, or 0 if --repeat is more than 1].
    #[arg(long, value_name = "N", env = "RECOUP_RETRIES", value_parser = clap::value_parser!(u32).range(0..100))]
    pub retries: Option<u32>,
    /// The former spelling of --retries, which counts the first try too.
    #[arg(long, hide = true, value_parser = clap::value_parser!(u32).range(TRIES))]
    pub tries: Option<u32>,
    /// Delete the clusters that this run creates when it ends, even if it is killed.
    #[arg(long)]
    pub delete: bool,
    /// Stop after the first experiment that does not pass.
    #[arg(long)]
    pub fail_fast: bool,
    /// If an experiment with a set-up does not pass, undo its faults, leave the set-up in place, and stop.
    #[arg(long, conflicts_with = "delete")]
    pub keep_failed: bool,
}

impl RunOptions {
    /// For a command that runs each experiment once, whatever its verdict.
    pub fn without_repeats(&self) -> Result<RunOptions, exit::CliError> {
        if self.repeat.is_some() {
            let message = "this command runs one experiment at a time, so it has no --repeat";
            return Err(exit::CliError::new(exit::Exit::Usage, message, "leave it out"));
        }
        Ok(RunOptions { retries: Some(0), ..self.clone() })
    }
}

/// Hides the options that a command takes over from `run`, and has no use for.
pub fn hidden<const N: usize>(names: [&str; N]) -> impl Fn(clap::Arg) -> clap::Arg {
    move |option| if names.contains(&option.get_id().as_str()) { option.hide(true) } else { option }
}
