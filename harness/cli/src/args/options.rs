//! The options that several commands share.

use std::{ops::RangeInclusive, path::PathBuf};

use anyhow::Result;
use clap::Args;
use recoup_clusters::{ClusterRequest, Profile, select::ClusterOption};
use recoup_engine::profile_of_file;
use recoup_model::plan;

use crate::exit;

/// The default of `--runs`.
pub const DEFAULT_RUNS: &str = "recoup-runs";

/// The values of `--repeat`.
pub const REPEATS: RangeInclusive<i64> = 1..=10_000;

#[derive(Clone, Debug, Args)]
pub struct Runs {
    /// The directory in which runs are recorded.
    #[arg(long = "runs", value_name = "DIR", env = "RECOUP_RUNS", default_value = DEFAULT_RUNS)]
    pub dir: PathBuf,
}

/// How a kind cluster is created.
#[derive(Clone, Debug, Args)]
pub struct ClusterArgs {
    /// The name of the kind cluster [default: recoup-PROFILE].
    ///
    /// For a kind configuration, the default is its `name`, or a name derived from its content.
    #[arg(long)]
    pub name: Option<String>,
    /// The kind node image [default: from --kubernetes, or KIND_NODE_IMAGE].
    #[arg(long)]
    pub image: Option<String>,
    /// The Kubernetes version, for example 1.36.
    ///
    /// `recoup version` lists the supported versions.
    #[arg(long, value_name = "VERSION")]
    pub kubernetes: Option<String>,
}

impl ClusterArgs {
    /// Describes the cluster to create for `profile` with these options.
    pub fn cluster_request(&self, profile: &str) -> Result<ClusterRequest> {
        Ok(ClusterRequest {
            image: self.image.clone(),
            version: self.kubernetes.clone(),
            ..ClusterRequest::of(Profile::load(profile)?, self.name.clone())
        })
    }
}

/// The `--kind-config` option.
#[derive(Clone, Debug, Args)]
pub struct KindConfig {
    /// Create the cluster from this kind configuration, instead of each experiment's profile.
    #[arg(id = "kind_config", long = "kind-config", value_name = "FILE", env = "RECOUP_KIND_CONFIG")]
    pub file: Option<PathBuf>,
}

impl KindConfig {
    /// The profile name that refers to the configuration file, if one was given.
    pub fn profile(&self) -> Option<String> {
        self.file.as_deref().map(profile_of_file)
    }

    /// Replaces the profile of each plan with the configuration file, if one was given.
    pub fn apply(&self, mut plans: Vec<plan::Plan>) -> Vec<plan::Plan> {
        if let Some(profile) = self.profile() {
            plans.iter_mut().for_each(|plan| plan.profile.clone_from(&profile));
        }
        plans
    }
}

/// Options that decide which violations of state rules fail a run.
#[derive(Clone, Debug, Default, Args)]
pub struct StateOptions {
    /// Fail on every violation of a state rule.
    ///
    /// This includes known Kubernetes issues, and violations in your own objects. In `failover`, a workload without a
    /// ready pod fails too. `recoup plan` exits with 1 if the cluster has a risk that is not accepted.
    #[arg(long, env = "RECOUP_STRICT", value_parser = clap::builder::BoolishValueParser::new())]
    pub strict: bool,
    /// Tolerate the violations listed in this file of `kind: KnownIssues` (repeatable).
    ///
    /// Matching violations are reported, but do not fail the run.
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
    /// Add the nodes that the experiments need to your kind configuration, in memory only.
    #[arg(long, env = "RECOUP_ADD_NODES", value_parser = clap::builder::BoolishValueParser::new())]
    pub add_nodes: bool,
    /// Also test your application in every experiment.
    ///
    /// FILE is a file of `kind: Application`. recoup installs the application once, and reports a separate
    /// verdict for it.
    #[arg(long, value_name = "FILE", env = "RECOUP_APP")]
    pub app: Option<PathBuf>,
    /// Run every experiment on this built-in cluster profile.
    #[arg(long, value_name = "PROFILE", conflicts_with_all = ["kind_config", "adopt", "disrupt"], value_parser = clap::builder::PossibleValuesParser::new(recoup_model::cluster::topology::PROFILES))]
    pub profile: Option<String>,
    /// The Kubernetes version or node image to upgrade to. Required by upgrade experiments.
    #[arg(long, value_name = "VERSION|IMAGE", env = "RECOUP_UPGRADE_TO")]
    pub upgrade_to: Option<String>,
    /// Apply this manifest file or directory first, for example a CNI plugin (repeatable).
    #[arg(long, value_name = "FILE")]
    pub setup: Vec<PathBuf>,
    /// Allow suite files to run commands.
    ///
    /// This covers `helm`, `kubectl` and a setup's `process` on this host, and the commands of `exec` streams
    /// in pods.
    #[arg(long, env = "RECOUP_ALLOW_PROGRAMS", value_parser = clap::builder::BoolishValueParser::new())]
    pub allow_programs: bool,
    /// Allow a suite's kind configuration to mount host paths and use unofficial node images.
    ///
    /// kind nodes are privileged containers, so allow this only for files that you trust.
    #[arg(long)]
    pub allow_host_access: bool,
    /// Run on a real kind cluster or on a simulated one.
    ///
    /// The simulation proves nothing about Kubernetes. `auto` uses kind if it is installed, and otherwise the
    /// simulation. In CI, `auto` fails instead of simulating.
    #[arg(long, value_name = "auto|kind|sim", env = "RECOUP_CLUSTER", default_value_t)]
    pub cluster: ClusterOption,
    /// Use an existing kind cluster that recoup did not create, and disrupt its control plane.
    #[arg(long, value_name = "NAME", conflicts_with_all = ["name", "delete"])]
    pub adopt: Option<String>,
    /// The IngressClass to test [default: the cluster's only or default class].
    #[arg(long, value_name = "NAME")]
    pub ingress_class: Option<String>,
    /// Inject faults into the cluster of this kubeconfig context. This affects its users.
    ///
    /// Without a selection, `run` disrupts only recoup's own pods. Experiments that need node access are skipped unless
    /// you add --node-agent.
    #[arg(long, value_name = "CONTEXT", conflicts_with_all = ["adopt", "name", "image", "kubernetes", "delete", "kind_config"])]
    pub disrupt: Option<String>,
    /// The kubeconfig for --disrupt [default: KUBECONFIG, or ~/.kube/config].
    #[arg(long, value_name = "FILE", requires = "disrupt")]
    pub kubeconfig: Option<PathBuf>,
    /// Run recoup's pods from this image, instead of delivering their binary.
    ///
    /// Export the image with `recoup image save`, and push it to your registry.
    #[arg(long, value_name = "IMAGE", requires = "disrupt")]
    pub workload_image: Option<String>,
    /// The Secret with the credentials for --workload-image.
    #[arg(long, value_name = "[NAMESPACE/]NAME", requires = "workload_image")]
    pub image_pull_secret: Option<String>,
    /// With --disrupt, let any experiment run recoup's pods, without a registry.
    ///
    /// recoup puts its binary into ConfigMaps, and runs it in an image that the nodes already have. Without this flag,
    /// only experiments that you name in `recoup run` do that.
    #[arg(long, requires = "disrupt", conflicts_with = "workload_image")]
    pub deliver_binary: bool,
    /// Run a privileged pod on every node, to inject kubelet, runtime and network faults.
    ///
    /// Without --workload-image, this implies --deliver-binary.
    #[arg(long, requires = "disrupt")]
    pub node_agent: bool,
    /// With --disrupt or --adopt, let any experiment power off or isolate nodes.
    ///
    /// Without this flag, only experiments that you name in `recoup run` do that.
    #[arg(long)]
    pub allow_node_loss: bool,
    /// Let any experiment disrupt a majority of etcd or all API servers.
    ///
    /// With --disrupt or --adopt and without this flag, only experiments that you name in `recoup run` do that.
    #[arg(long)]
    pub allow_api_outage: bool,
    /// Allow experiments to drain the nodes of your cluster.
    ///
    /// With --disrupt or --adopt and without this flag, only experiments that you name in `recoup run` do that.
    #[arg(long)]
    pub allow_drain: bool,
    /// Let `drain` also evict pods with an emptyDir, which lose its data.
    #[arg(long)]
    pub delete_emptydir_data: bool,
    /// If your cluster has no workers, use its control plane nodes instead.
    ///
    /// Without this flag, only experiments that you name in `recoup run` use the control plane nodes as workers.
    #[arg(long)]
    pub allow_no_workers: bool,
    /// On a cluster that recoup did not create, let `failover` take more nodes away.
    ///
    /// It then takes up to three workers with risks away in turn, and reboots a worker while a control plane node is
    /// off. On its own clusters, recoup always does that.
    #[arg(long)]
    pub full_failover: bool,
    /// Accept the risks in this file of `kind: AcceptedRisks` (repeatable).
    ///
    /// The outages that they predict are reported, but do not fail the run.
    #[arg(long, value_name = "FILE", env = "RECOUP_ACCEPT_RISKS")]
    pub accept_risks: Vec<PathBuf>,
    /// A file of `kind: PowerDriver`, or a vendor executable for operations.
    ///
    /// The fence agent or the executable runs on this host.
    #[arg(long, value_name = "FILE")]
    pub driver: Option<PathBuf>,
    /// The random seed, to repeat the choices of an earlier run [default: a new seed].
    #[arg(long)]
    pub seed: Option<u64>,
    /// Run each experiment N times, and report percentiles.
    ///
    /// Experiments run in rounds (A B C, A B C, ...), and percentiles have confidence intervals. The default
    /// is 1, or `repeats` in an acceptance file.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(REPEATS))]
    pub repeat: Option<u32>,
    /// Retry an inconclusive experiment up to N times.
    ///
    /// recoup retries if the host was busy, the cluster was unstable before the fault, or the fault had no
    /// effect. Failures are never retried. The default is 1, or 0 if --repeat is more than 1.
    #[arg(long, value_name = "N", env = "RECOUP_RETRIES", value_parser = clap::value_parser!(u32).range(0..100))]
    pub retries: Option<u32>,
    /// Afterwards, delete the clusters that this run created, even if the run is killed.
    #[arg(long)]
    pub delete: bool,
    /// Stop after the first experiment that does not pass.
    #[arg(long)]
    pub fail_fast: bool,
    /// Stop and keep the setup for debugging if an experiment with a setup does not pass.
    ///
    /// The faults are still undone.
    #[arg(long, conflicts_with = "delete")]
    pub keep_failed: bool,
}

impl RunOptions {
    /// Rejects `--repeat` and disables retries, for commands that schedule experiments themselves.
    pub fn without_repeats(&self) -> Result<RunOptions, exit::CliError> {
        if self.repeat.is_some() {
            let message = "this command does not support --repeat, because it runs one experiment at a time";
            return Err(exit::CliError::new(exit::Exit::Usage, message, "remove --repeat"));
        }
        Ok(RunOptions { retries: Some(0), ..self.clone() })
    }
}

/// Hides options that a command inherits from `run` but does not use.
pub fn hidden<const N: usize>(names: [&str; N]) -> impl Fn(clap::Arg) -> clap::Arg {
    move |option| if names.contains(&option.get_id().as_str()) { option.hide(true) } else { option }
}
